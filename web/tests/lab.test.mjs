// What a person tries out in headless Chromium: what clients can rely on, what would have been, and those who act by themselves.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { cluster, faulty, pages, ready, shared, speedUp } from "./pages.mjs";

const onPage = pages({ pace: "1/10" });
/** Most messages that arrive before the first question of a write does: gossip goes on beside it. */
const MESSAGES_MAX = 200;
/** Operations in a row that are reads once nothing else is asked for. */
const READS = 12;
const DESK = { viewport: { width: 1440, height: 900 }, acceptDownloads: true };

async function type(page, line) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
}

const ended = (page, what) => page.locator(".console .history li", { hasText: what }).last().locator(".outcome:not(.open)").waitFor();

async function change(page, fields, button) {
  await page.locator("#command-line").blur();
  await page.keyboard.press("n");
  for (const [label, value] of fields) await page.getByLabel(label, { exact: true }).fill(value);
  await page.getByRole("button", { name: button }).click();
  await page.locator("dialog[open]").waitFor({ state: "detached" });
}

/** Lets the next message arrive, and waits until time stands still there. */
async function untilDelivered(page) {
  const before = await page.locator(".now b").getAttribute("title");
  await page.keyboard.press("m");
  await page.waitForFunction((old) => {
    const isOnTheWay = document.querySelector(".transport").ariaBusy === "true";
    return !isOnTheWay && document.querySelector(".now b").title !== old;
  }, before);
}

test("what broke a guarantee is one press away", () =>
  onPage(DESK, async (page) => {
    await change(page, [["Read quorum R", "1"], ["Write quorum W", "1"]], "Begin");
    await page.locator(".quorums", { hasText: "write W 1" }).waitFor({ state: "attached" });
    await ready(page);
    await page.locator(".chip.verdict.unknown").waitFor();
    await type(page, "put cart milk @A");
    await ended(page, "put cart milk");
    await type(page, "split D");
    await type(page, "put cart eggs @A");
    await ended(page, "put cart eggs");
    await type(page, "get cart @D");
    await ended(page, "get cart");
    await page.getByRole("button", { name: "linearizable" }).first().click();
    await page.locator(".inspector", { hasText: "from alice to D" }).waitFor();
  }));

test("another setting is another branch of the same run", () =>
  onPage(DESK, async (page) => {
    await type(page, "put cart milk");
    await ended(page, "put cart milk");
    await change(page, [["Write quorum W", "3"]], "Change this run");
    await page.locator(".branches [aria-pressed=true]", { hasText: "what if N 3, R 2, W 3" }).waitFor({ state: "attached" });
    await page.locator(".quorums", { hasText: "write W 3" }).waitFor({ state: "attached" });
    await page.locator(".console .history li", { hasText: "put cart milk" }).waitFor();
    await page.locator(".transport .more summary").click();
    await page.getByRole("button", { name: "main" }).click();
    await page.locator(".quorums", { hasText: "write W 2" }).waitFor({ state: "attached" });
  }));

test("whatever a cluster is set to can be changed while it runs", () =>
  onPage(DESK, async (page) => {
    const values = [["Replicas N", "4"], ["Read quorum R", "3"], ["Write quorum W", "1"], ["How many", "128"]];
    await page.keyboard.press("n");
    await page.getByLabel("Placement").selectOption("partitions");
    for (const [label, value] of values) await page.getByLabel(label, { exact: true }).fill(value);
    await page.getByLabel("Conflicts").selectOption("newest");
    await page.getByLabel("Strict quorum: owners only", { exact: true }).check();
    await page.getByRole("button", { name: "Change this run" }).click();
    await page.locator(".quorums", { hasText: "replicas N 4" }).waitFor({ state: "attached" });
    await page.keyboard.press("n");
    for (const [label, value] of values) assert.equal(await page.getByLabel(label, { exact: true }).inputValue(), value);
    assert.equal(await page.getByLabel("Placement").inputValue(), "partitions");
    assert.equal(await page.getByLabel("Conflicts").inputValue(), "newest");
    assert.ok(await page.getByLabel("Strict quorum: owners only", { exact: true }).isChecked());
  }));

test("N, R and W change on the running cluster, and the replicas follow", () =>
  onPage(DESK, async (page) => {
    // By keyboard, because a crash moves the toolbar and the menu's items, possibly in the middle of a click.
    async function reconfigure(...numbers) {
      await page.locator(".cluster-menu summary").press("Enter");
      for (const [index, number] of numbers.entries()) {
        const select = page.locator(".replication-form select").nth(index);
        await select.selectOption(number);
        await select.locator("option[selected]", { hasText: number }).waitFor({ state: "attached" });
      }
      await page.getByRole("button", { name: "Apply to the running cluster" }).press("Enter");
    }
    await type(page, "put cart milk");
    await ended(page, "put cart milk");
    await page.locator("#command-line").blur();
    await speedUp(page, "1×");
    await reconfigure("5", "3", "3");
    await page.locator(".quorums", { hasText: "replicas N 5read R 3write W 3" }).waitFor({ state: "attached" });
    await page.getByText("N has changed from 3 to 5: 2 replicas added.").waitFor({ state: "attached" });
    await type(page, "crash E");
    await faulty(page, "E crashed");
    await reconfigure("5", "1", "5");
    await page.locator(".remark", { hasText: "could not complete without E" }).waitFor();
  }));

test("clients work and things break by themselves, until they are stopped", () =>
  onPage(DESK, async (page) => {
    for (const key of ["K", "C", "]", "]"]) await page.keyboard.press(key);
    await page.locator(".console .history li").nth(5).waitFor();
    await page.locator(".scrubber .marks .fault").first().waitFor({ state: "attached" });
    await cluster(page, "Stop chaos");
    await page.getByText("Start chaos").waitFor({ state: "attached" });
    await page.getByLabel("skew").selectOption("zipfian");
    await page.getByLabel("reads").fill("100");
    await page.waitForFunction((newest) => {
      const rows = [...document.querySelectorAll(".console .history .what")].slice(-newest);
      return rows.length === newest && rows.every((row) => row.textContent.startsWith("get "));
    }, READS);
    await page.getByRole("button", { name: "Stop workload" }).click();
    await page.getByRole("button", { name: "Start workload", exact: true }).waitFor();
  }));

test("how clients ask is changed while they work, from one moment to the next", () =>
  onPage(DESK, async (page) => {
    await page.keyboard.press("K");
    await page.locator(".console .history li").nth(2).waitFor();
    await page.locator(".asking [role=status]", { hasText: "sees the newest write" }).waitFor();
    await page.getByLabel("read quorum R").selectOption("1 response");
    await page.locator(".quorums", { hasText: "read R 1" }).waitFor({ state: "attached" });
    await page.getByLabel("write quorum W").selectOption("3 responses");
    await page.locator(".quorums", { hasText: "read R 1write W 3" }).waitFor({ state: "attached" });
    await page.getByLabel("write quorum W").selectOption("1 response");
    await page.locator(".asking [role=status]", { hasText: "may miss the newest write" }).waitFor();
    // What was asked before the change waits for two.
    await page.waitForFunction(() => {
      const rows = [...document.querySelectorAll(".console .history button")].slice(-1);
      rows.forEach((row) => row.click());
      return /[RW] = 1 met/.test(document.querySelector(".inspector .big")?.textContent ?? "");
    });
  }));

/** Stops time while the answer of a replica is on its way, and shows that message in the inspector. */
async function answerOnItsWay(page) {
  // Time stands still before anything is asked: what is on its way is decided by what is pressed, not by how soon.
  await page.keyboard.press("Space");
  await page.getByRole("button", { name: "Play", exact: true }).waitFor();
  await type(page, "get cart");
  await page.locator("#command-line").blur();
  await page.getByRole("button", { name: "as text" }).click();
  await page.locator(".lanes-filter").fill("key:cart");
  await page.locator(".lanes-filter").blur();
  // Whoever has just received a replica read has just sent its answer.
  const received = page.locator(".event-list button", { hasText: "received a replica read" });
  for (let messages = 0; (await received.count()) === 0; messages += 1) {
    assert.ok(messages < MESSAGES_MAX, "nobody was asked for cart");
    await untilDelivered(page);
  }
  await received.click();
  await page.locator(".inspector button", { hasText: "a read response" }).first().click();
}

test("a message on its way can be held back, and let go on", () =>
  onPage(DESK, async (page) => {
    await answerOnItsWay(page);
    const hold = page.getByRole("button", { name: "Delay", exact: true });
    await hold.click();
    await page.getByRole("button", { name: "Release", exact: true }).click();
    await hold.waitFor();
  }));

test("a message on its way can be dropped", () =>
  onPage(DESK, async (page) => {
    await answerOnItsWay(page);
    await page.getByRole("button", { name: "Drop", exact: true }).click();
    await page.locator(".event-list button", { hasText: "a read response" }).filter({ hasText: "was lost" }).waitFor();
  }));

test("a message on its way can be delivered at once", () =>
  onPage(DESK, async (page) => {
    await answerOnItsWay(page);
    const before = await page.locator(".now b").getAttribute("title");
    await page.getByRole("button", { name: "Deliver now" }).click();
    await page.keyboard.press("m");
    await page.locator(".event-list button", { hasText: "received a read response" }).waitFor();
    assert.equal(await page.locator(".now b").getAttribute("title"), before, "no time has passed");
  }));

test("a message on its way can be sent twice", () =>
  onPage(DESK, async (page) => {
    await answerOnItsWay(page);
    await page.getByRole("button", { name: "Duplicate", exact: true }).click();
    const received = page.locator(".event-list button", { hasText: "received a read response" });
    for (let messages = 0; (await received.count()) < 2; messages += 1) {
      assert.ok(messages < MESSAGES_MAX, "it arrived once");
      await untilDelivered(page);
    }
  }));

test("a moment is kept as a picture, sharp or made of pixels", () =>
  onPage(DESK, async (page) => {
    await page.keyboard.press(" ");
    for (const [format, begins] of [["SVG", "<svg xmlns="], ["PNG", "\u0089PNG"]]) {
      await page.keyboard.press("s");
      const download = page.waitForEvent("download");
      await page.getByRole("button", { name: `Save a picture (${format})` }).click();
      const bytes = await readFile(await (await download).path());
      assert.equal(bytes.subarray(0, begins.length).toString("latin1"), begins);
      assert.ok(bytes.length > 5_000, `${bytes.length} bytes`);
      await page.keyboard.press("Escape");
    }
  }));

test("a seed of the simulator opens at the moment that its address names", async () => {
  await onPage(
    DESK,
    async (page) => {
      await page.locator(".chip", { hasText: "seed 42" }).waitFor();
      await page.locator('.now b[title^="10.000"]').waitFor();
    },
    `${shared.files?.address}#seed=42&mode=reconfiguration&at=10000`,
  );
});
