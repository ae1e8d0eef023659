// Time travel, branches, and runs that are opened elsewhere: what a person sees is exactly what was.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { describe, test } from "node:test";
import { load, open } from "./harness.mjs";
import { faulty, pages, ready, shared, showView, speedUp } from "./pages.mjs";
import { touch } from "./stage.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { viewport: { width: 360, height: 780 }, hasTouch: true, isMobile: true };

const moment = (page) => page.locator(".now b").getAttribute("title");
const more = (page) => page.locator(".transport .more summary");

const onPage = pages({ pace: "1/10" });

async function command(page, line) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
}

/** Presses a key and waits until the moment is another one. */
async function pressAndMove(page, key) {
  const before = await moment(page);
  await page.keyboard.press(key);
  await page.waitForFunction((old) => document.querySelector(".now b").title !== old, before);
  return moment(page);
}

const outcome = (page, value) => page.locator(".console .history li", { hasText: value }).last().locator(".outcome", { hasText: "ok" });

/** All that the page tells of the past: the versions of a key, the operations of clients, and the story. */
async function past(page) {
  await outcome(page, "eggs").waitFor();
  await page.locator(".console .history li", { hasText: "eggs" }).last().locator("button").first().click();
  await showView(page, "Vector clocks");
  await page.locator("#sheet-about", { hasText: "cart" }).waitFor();
  // A jump shows the newest events first, and those of the first write a moment later.
  const versions = await page.locator(".sheet-words", { hasText: "milk" }).textContent();
  await showView(page, "History");
  const operations = await page.locator(".intervals .interval").evaluateAll((all) => all.map((one) => one.getAttribute("aria-label") ?? one.textContent));
  await page.keyboard.press("Escape");
  const story = await page.locator(".story").textContent();
  await showView(page, "Ring");
  // Keys mean the run again, not the tabs.
  await page.evaluate(() => document.activeElement.blur());
  return { versions, operations, story };
}

/** A run in which B crashed, was written past, and time stands still. */
async function crashAndStop(page) {
  await command(page, "crash B");
  await faulty(page, "B crashed");
  await command(page, "put cart milk");
  await page.locator(".console .history .outcome", { hasText: "ok" }).waitFor();
  await page.locator("#command-line").blur();
  await page.keyboard.press(" ");
  await page.getByRole("button", { name: "Play", exact: true }).waitFor();
}

/** The address of the moment, as the dialog shows it. */
async function share(page) {
  await page.keyboard.press("s");
  await page.locator("#share-address").waitFor();
  const address = await page.locator("#share-address").inputValue();
  await page.keyboard.press("Escape");
  await page.locator("dialog[open]").waitFor({ state: "detached" });
  return address;
}

test("the default speed skips to the consequences of a crash, and Undo takes it back", () =>
  pages()({ ...DESK, defaultPanes: true }, async (page) => {
    // A busy machine could miss a sentence by polling.
    await page.locator(".narration").evaluate((narration) => {
      window.sentences = new Set();
      const record = () => window.sentences.add(narration.textContent);
      new MutationObserver(record).observe(narration, { subtree: true, childList: true, characterData: true });
    });
    await touch(page, "Node C", "Crash");
    await page.waitForFunction(() => [...window.sentences].some((sentence) => sentence.includes("dead")));
    const story = await page.evaluate(() => [...window.sentences].join(" "));
    assert.match(story, /C crashed\..* later \w suspects C.* s later \w declares C dead/);
    await page.getByRole("button", { name: "Undo" }).click();
    await faulty(page);
    await page.getByRole("button", { name: "Undo", disabled: true }).waitFor();
    await page.getByLabel("Speed").selectOption("1×");
    await page.locator('.speed[title*="1 s of cluster"]').blur();
    await page.keyboard.press("=");
    await page.waitForFunction(() => document.querySelector(".speed").value === "Auto");
  }));

describe("time travel", () => {
  test("goes to the beginning and to the latest moment, by keyboard alone", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      const latest = await moment(page);
      await pressAndMove(page, "Home");
      await faulty(page);
      assert.equal(await page.locator(".console .history").count(), 0, "nobody has asked yet");
      assert.equal(await pressAndMove(page, "End"), latest);
      await faulty(page, "B crashed");
    }));

  test("goes back one event at a time, and on again", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      const latest = await moment(page);
      const before = await pressAndMove(page, "ArrowLeft");
      assert.ok(before < latest, `${before} is before ${latest}`);
      const earlier = await pressAndMove(page, "ArrowLeft");
      assert.ok(earlier < before, `${earlier} is before ${before}`);
    }));

  test("goes to the moments that a person marked", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      const marked = await moment(page);
      await page.keyboard.press("B");
      await page.locator(".scrubber .bookmark").waitFor({ state: "attached" });
      await pressAndMove(page, "Home");
      assert.equal(await pressAndMove(page, ">"), marked);
      await page.keyboard.press(">");
      await page.locator(".remark", { hasText: "No bookmark in that direction" }).waitFor();
      await page.keyboard.press("B");
      await page.locator(".scrubber .bookmark").waitFor({ state: "detached" });
    }));

  test("goes on to the end of an operation, and stands there", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press(" ");
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      await command(page, "put cart milk");
      await page.locator("#command-line").blur();
      await page.locator(".console .history .outcome.open").waitFor();
      await page.keyboard.press("Shift+ArrowRight");
      await page.getByRole("button", { name: "requests", exact: true }).click();
      await page.locator(".story", { hasText: "acknowledged cart" }).waitFor();
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
    }));

  test("is what the keys mean after something was clicked", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      const latest = await moment(page);
      await touch(page, "Node A", "Inspect");
      await pressAndMove(page, "ArrowLeft");
      assert.equal(await pressAndMove(page, "End"), latest);
      await page.locator(".inspector").getByRole("button", { name: "Pause", exact: true }).click();
      await page.keyboard.press(" ");
      await page.waitForFunction((old) => document.querySelector(".now b").title !== old, latest);
    }));

  test("is what Space means after a slider was moved", () =>
    onPage(DESK, async (page) => {
      await page.getByLabel("Moment of the run").click();
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      await page.keyboard.press(" ");
      await page.locator('.play[aria-label="Pause"]').waitFor();
      await page.keyboard.press(" ");
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      const slider = page.getByLabel("Moment of the run");
      await slider.focus();
      await slider.press("Home");
      for (const place of ["1", "2", "3"]) {
        await slider.press("ArrowRight");
        await page.waitForFunction((place) => document.querySelector(".scrubber input").value === place, place);
      }
    }));

  test("forgets nothing of what was seen before the moment that is gone back to", () =>
    onPage(DESK, async (page) => {
      await command(page, "crash B");
      await page.locator("#command-line").blur();
      for (const key of ["]", "]"]) await page.keyboard.press(key);
      await page.locator(".story", { hasText: "declares B dead" }).waitFor();
      await page.keyboard.press(" ");
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      await pressAndMove(page, "ArrowLeft");
      await page.locator(".story li", { hasText: "B crashed" }).waitFor();
      assert.equal(await page.locator(".story li", { hasText: "B crashed" }).count(), 1, "and nothing is told twice");
    }));

  test("goes anywhere by the slider, and shows what was done where", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      const slider = page.getByLabel("Moment of the run");
      assert.equal(await page.locator(".scrubber .marks .fault").count(), 1);
      assert.equal(await page.locator(".scrubber .marks .client").count(), 1);
      const latest = await moment(page);
      await slider.fill("200");
      await page.waitForFunction((old) => document.querySelector(".now b").title !== old, latest);
      assert.match(await slider.getAttribute("aria-valuetext"), /^\d+\.\d{3} s of \d+\.\d{3} s$/);
      await slider.press("End");
      await page.waitForFunction((old) => document.querySelector(".now b").title === old, latest);
    }));

  test("runs until a condition is met, and stops there", () =>
    onPage(DESK, async (page) => {
      await command(page, "crash B");
      await more(page).click();
      await page.getByRole("button", { name: "a node is suspected" }).click();
      await page.locator(".story", { hasText: /suspects B|B may be/ }).waitFor();
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
    }));
});

describe("branches", () => {
  test("changing the past begins one, the other future stays, and both stand side by side", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      await pressAndMove(page, "Home");
      await command(page, "crash C");
      await faulty(page, "C crashed");
      const branches = page.locator(".branches");
      await branches.getByText("main").waitFor({ state: "attached" });
      await page.locator("#command-line").blur();
      await page.keyboard.press("b");
      await page.locator(".stages .stage").nth(1).waitFor();
      assert.equal(await page.locator('.stages .stage:nth-child(1) .node.crashed').count(), 1);
      assert.equal(await page.locator('.stages .stage:nth-child(2) .node.crashed').count(), 0, "B crashes later there");
      const [begun, other] = await page.locator(".stages .branch").allTextContents();
      assert.match(begun, /^from \d\.\d{3} s$/);
      assert.equal(other, "main");
      await page.keyboard.press("b");
      await page.locator(".stages .stage").nth(1).waitFor({ state: "detached" });
      await more(page).click();
      await branches.getByRole("button", { name: "main" }).click();
      await faulty(page);
      await page.keyboard.press("End");
      await faulty(page, "B crashed");
    }));
});

describe("a new run", () => {
  test("leaves the run before to be gone back to", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      const there = await moment(page);
      await page.keyboard.press("n");
      await page.getByLabel("Nodes", { exact: true }).fill("3");
      await page.getByRole("button", { name: "Begin" }).click();
      await page.locator(".chip.nodes", { hasText: "3 nodes" }).waitFor();
      await page.keyboard.press("N");
      await faulty(page, "B crashed");
      assert.equal(await moment(page), there);
    }));
});

describe("a shared run", () => {
  test("is the same run where its address is opened, hash for hash", async () => {
    let address;
    let there;
    await onPage(DESK, async (page) => {
      await crashAndStop(page);
      await touch(page, "Node D", "Inspect");
      await page.keyboard.press("2");
      there = await moment(page);
      await page.keyboard.press("B");
      address = await share(page);
    });
    assert.ok(address.length < 2_000, `${address.length} letters`);
    await onPage(
      DESK,
      async (page) => {
        await page.locator(".remark", { hasText: "same hash" }).waitFor();
        await faulty(page, "B crashed");
        assert.equal(await moment(page), there);
        await page.locator(".scrubber .bookmark").waitFor({ state: "attached" });
        await page.locator(".inspector", { hasText: "Node D" }).waitFor();
        await page.locator('.stage[data-view="Gossip"]').waitFor();
        assert.equal(await share(page), address, "and it is shared by the same address");
      },
      address,
    );
  });

  test("shows who opens it the past that its author saw, and so does a jump", async () => {
    let address;
    let seen;
    await onPage(DESK, async (page) => {
      await command(page, "put cart milk");
      await outcome(page, "milk").waitFor();
      await command(page, "split B");
      await page.locator("#command-line").blur();
      await speedUp(page, "10×");
      await page.waitForFunction((seconds) => Number.parseFloat(document.querySelector(".now b").title) > seconds, 20);
      // Time goes on while the page is slow.
      await page.keyboard.press("[");
      await command(page, "heal");
      await command(page, "put cart eggs");
      await outcome(page, "eggs").waitFor();
      await page.locator("#command-line").blur();
      await page.keyboard.press(" ");
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      seen = await past(page);
      assert.match(seen.versions, /milk/, "a version that was replaced");
      assert.match(seen.story, /B/);
      address = await share(page);
      await pressAndMove(page, "Home");
      await pressAndMove(page, "End");
      assert.deepEqual(await past(page), seen, "after a jump there and back");
    });
    await onPage(
      DESK,
      async (page) => {
        await page.locator(".remark", { hasText: "same hash" }).waitFor();
        const again = await past(page);
        // The newest line is the first; the founding of the cluster may stand below what the author saw.
        assert.ok(again.story.startsWith(seen.story), again.story);
        assert.deepEqual({ ...again, story: seen.story }, seen, "in another tab");
      },
      address,
    );
  });

  test("that is damaged is refused in words, and the page goes on", () =>
    onPage(DESK, async (page) => {
      await page.evaluate(() => (location.hash = "#2AAAA"));
      await page.locator(".remark", { hasText: "truncated or corrupt" }).waitFor();
      await page.evaluate(() => (location.hash = "#9"));
      await page.locator(".remark", { hasText: "names no page or run" }).waitFor();
      assert.equal(await page.locator(".node").count(), 5);
    }));

  test("is saved as a file and opened again", () =>
    onPage(DESK, async (page) => {
      await crashAndStop(page);
      const download = page.waitForEvent("download");
      await page.keyboard.press("f");
      const saved = await (await download).path();
      const { setting, steps } = JSON.parse(await readFile(saved, "utf8"));
      assert.deepEqual([setting.seed, steps.length], [1, 2]);
      await page.keyboard.press("F");
      await page.locator("#open-file").setInputFiles(saved);
      await page.locator("dialog[open]").waitFor({ state: "detached" });
      await page.keyboard.press("End");
      await faulty(page, "B crashed");
    }));

  test("whose cluster broke off is still saved", async () => {
    const { page, close } = await open(shared.browser, DESK);
    await load(page, shared.files.address);
    await ready(page);
    await crashAndStop(page);
    // What a panic of the core looks like from here.
    await page.workers()[0].evaluate(() => void setTimeout(() => { throw new Error("on purpose"); }));
    await page.locator(".notice.bad", { hasText: "The simulator crashed at" }).waitFor();
    const download = page.waitForEvent("download");
    await page.keyboard.press("f");
    const { steps } = JSON.parse(await readFile(await (await download).path(), "utf8"));
    assert.equal(steps.length, 2);
    await close();
  });

  test("that the simulator wrote is opened", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("s");
      const schedule = new URL("../../core/tests/schedules/two_stores_lost_at_once.json", import.meta.url);
      await page.locator("#open-file").setInputFiles(schedule.pathname);
      // The run before it was playing; this one stands still, and has an end to go to.
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      const before = await moment(page);
      await page.keyboard.press("End");
      await page.waitForFunction((old) => document.querySelector(".now b").title !== old, before);
      assert.notEqual(await page.locator(".scrubber .marks i").count(), 0);
    }));
});

describe("inside another page", () => {
  test("there is the stage and the transport alone, and it says where it stands", () =>
    onPage(
      DESK,
      async (page) => {
        assert.ok(await page.locator(".stage").isVisible());
        assert.ok(await page.locator(".transport").isVisible());
        assert.equal(await page.locator(".app header").isVisible(), false);
        await page.evaluate(() => {
          window.said = [];
          window.addEventListener("message", ({ data }) => window.said.push(data));
          window.postMessage("quorate pause", "*");
        });
        await page.waitForFunction(() => window.said.some((line) => /^quorate at \d+ paused$/.test(line)));
      },
      `${shared.files.address}?embed=1`,
    ));
});

describe("the palette", () => {
  test("finds a command by its words and takes it, by keyboard alone", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("Control+k");
      await page.locator(".palette input:focus").waitFor();
      await page.keyboard.type("crash e");
      await page.keyboard.press("Enter");
      await faulty(page, "E crashed");
    }));
});

describe("a phone", () => {
  test("goes back in time by thumb", () =>
    onPage(PHONE, async (page) => {
      await page.getByRole("button", { name: "Pause", exact: true }).first().tap();
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      const before = await moment(page);
      await more(page).tap();
      await page.getByRole("button", { name: "Step back" }).tap();
      await page.waitForFunction((old) => document.querySelector(".now b").title !== old, before);
      const wide = await page.evaluate(() => document.documentElement.scrollWidth > window.innerWidth);
      assert.equal(wide, false);
    }));
});
