// Lessons as a learner meets them: by their addresses, by mouse, by keyboard alone, on a phone, and from a teacher's file.
// Few pages are loaded: a lesson begins without a new one.
import assert from "node:assert/strict";
import { readFile, readdir } from "node:fs/promises";
import { describe, test } from "node:test";
import { pages, shared, speedUp } from "./pages.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };
const DIRECTORY = new URL("../lessons/", import.meta.url);

const onPage = pages();
const lesson = (page) => page.locator('.left .lesson[aria-busy="false"]');
const solved = (page) => lesson(page).locator(".lesson-line .done");
const closed = (page) => page.locator("dialog[open]").waitFor({ state: "detached" });

async function lessons() {
  const names = (await readdir(DIRECTORY)).filter((name) => name.endsWith(".json"));
  return Promise.all(names.sort().map(async (name) => JSON.parse(await readFile(new URL(name, DIRECTORY), "utf8"))));
}

/** A pattern for a text of a lesson whose places in braces are filled by what happened. */
function filled(text) {
  const parts = text.replaceAll("`", "").split(/\{\w+\}/);
  return new RegExp(parts.map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, "\\$&").replaceAll(" ", "\\s")).join(".+"));
}

/** Begins a lesson by its address, without loading the page again. */
async function begin(page, { id, task }, more = "") {
  await page.evaluate((hash) => (location.hash = hash), `lesson=${id}${more}`);
  await lesson(page).locator("h2", { hasText: task.replaceAll("`", "") }).waitFor();
}

/** Opens a lesson from a file, as teachers give it. */
async function openFile(page, content) {
  await page.keyboard.press("s");
  const buffer = Buffer.from(typeof content === "string" ? content : JSON.stringify(content));
  await page.locator("#open-file").setInputFiles({ name: "lesson.json", mimeType: "application/json", buffer });
}

/** Takes every tip, and lets the page play the stored solution. */
async function showMe(page, { hints }) {
  for (const [index, hint] of hints.entries()) {
    await lesson(page).getByRole("button", { name: `Tip ${index + 1} of ${hints.length}` }).click();
    await lesson(page).locator(".tips li", { hasText: hint.replaceAll("`", "") }).waitFor();
  }
  await lesson(page).getByRole("button", { name: "Show me" }).click();
}

/** Applies a tool to these nodes. */
async function use(page, tool, nodes = "") {
  for (const node of nodes) await page.locator(".picks button", { hasText: node }).click();
  await page.locator(".tools").getByRole("button", { name: tool }).click();
}

/** Waits until this much simulated time has passed. */
async function pass(page, seconds) {
  const clock = await page.locator(".transport .now b").elementHandle();
  const end = Number((await clock.getAttribute("title")).replace(/[^\d.]/g, "")) + seconds;
  await page.waitForFunction(([now, until]) => Number(now.title.replace(/[^\d.]/g, "")) >= until, [clock, end]);
}

/** Reads the lesson's key, or writes a value to it, and waits for the response. */
async function request(page, client, node, value) {
  const responses = page.locator(".console .history li .outcome:not(.open)");
  const before = await responses.count();
  await page.getByLabel("Client", { exact: true }).selectOption(client);
  await page.getByLabel("Target node").selectOption(node);
  await page.getByRole("button", { name: value ? "put" : "get", exact: true }).click();
  if (value) await page.getByLabel("Value", { exact: true }).fill(value);
  await page.getByRole("button", { name: "Send", exact: true }).click();
  await responses.nth(before).waitFor();
}

describe("every lesson", () => {
  test("is solved by its stored solution, at its address", () =>
    onPage(DESK, async (page) => {
      for (const each of await lessons()) {
        await begin(page, each);
        await speedUp(page, "max");
        await showMe(page, each);
        await solved(page).waitFor();
        await lesson(page).locator("h2", { hasText: each.solved.replaceAll("`", "") }).waitFor();
        assert.match(await lesson(page).locator(".lesson-line").textContent(), filled(each.goal.reached), each.id);
        await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      }
      await page.keyboard.press("L");
      await page.locator(".lessons li").first().waitFor();
      assert.equal(await page.locator(".lessons .done").count(), 0, "a solution that was shown is not one's own");
    }));

  test("opens its own view, links to its demo, and keeps its task in sight on a small screen", () =>
    onPage({ viewport: { width: 1366, height: 650 } }, async (page) => {
      for (const each of await lessons()) {
        await begin(page, each);
        await page.locator(`#tab-${each.view}[aria-selected="true"]`).waitFor();
        assert.match(await lesson(page).getByRole("link", { name: "Demo" }).getAttribute("href"), /^#demo=/);
        for (const index of each.hints.keys()) await lesson(page).getByRole("button", { name: `Tip ${index + 1} of` }).click();
        const isInSight = await lesson(page).locator("h2").evaluate((task) => {
          const column = task.closest("aside");
          column.scrollTop = column.scrollHeight;
          const { x, y, width, height } = task.getBoundingClientRect();
          return task.contains(document.elementFromPoint(x + width / 2, y + height / 2));
        });
        assert.ok(isInSight, each.id);
      }
    }));

  test("answers a common mistake, and is not solved by it", () =>
    onPage(DESK, async (page) => {
      for (const each of await lessons()) {
        const [near] = each.near;
        const { example: solution, chosen, say } = near;
        // The mistake in place of the solution: the page plays it in the same way.
        await openFile(page, { ...each, id: `${each.id}-wrong`, hints: ["None."], solution, chosen: chosen ?? {} });
        await closed(page);
        await lesson(page).locator("h2", { hasText: each.task.replaceAll("`", "") }).waitFor();
        await speedUp(page, "max");
        await showMe(page, { hints: ["None."] });
        const answer = lesson(page).locator(".near", { hasText: filled(say) });
        await answer.waitFor();
        assert.equal(await solved(page).count(), 0, each.id);
      }
    }));
});

describe("a learner", () => {
  test("solves one by mouse, bets, shares the solution, and goes on", () =>
    onPage(DESK, async (page) => {
      const run = await page.locator(".app header", { hasText: "seed 1" }).count();
      assert.equal(run, 1);
      await page.keyboard.press("L");
      await page.getByRole("dialog", { name: "Lessons" }).getByRole("button", { name: "Quorums: stale reads" }).click();
      await lesson(page).locator("h2", { hasText: "Cause a stale read" }).waitFor();
      assert.deepEqual(await page.locator(".tools button").allTextContents(), ["Cut link", "Partition", "Heal all"]);
      await page.locator(".picks button", { hasText: "D" }).click();
      await page.locator(".tools").getByRole("button", { name: "Partition" }).click();
      await page.locator(".active-faults li", { hasText: "D" }).first().waitFor();
      await page.getByLabel("Value", { exact: true }).fill("eggs");
      await page.getByRole("button", { name: "Send", exact: true }).click();
      await page.locator(".console .history li", { hasText: "put cart eggs" }).locator(".outcome.ok").waitFor();
      await page.getByLabel("Client", { exact: true }).selectOption("bob");
      await page.getByLabel("Target node").selectOption("D");
      await page.getByRole("button", { name: "get", exact: true }).click();
      await page.getByRole("button", { name: "Send", exact: true }).click();
      await solved(page).waitFor();
      await page.locator(".inspector", { hasText: "Why did bob get a stale value?" }).waitFor();
      await lesson(page).locator("small", { hasText: "3 actions, no tips" }).waitFor();
      await page.locator("[role=status].unseen", { hasText: "That was a stale read" }).waitFor({ state: "attached" });

      const bet = lesson(page).locator(".bet");
      await bet.getByRole("button", { name: "R=2, W=1" }).click();
      await bet.getByText("In the replay, Bob’s read fails.").waitFor();
      await bet.getByRole("button", { name: "Side by side" }).click();
      await page.locator(".stages .stage + .stage").waitFor();
      await bet.getByRole("button", { name: "Side by side" }).click();
      await page.locator(".stages .stage + .stage").waitFor({ state: "detached" });

      await page.keyboard.press("s");
      await page.getByRole("button", { name: "My solution" }).click();
      const solution = await page.locator("#share-address").inputValue();
      await page.getByLabel("as a frame for slides").check();
      assert.match(await page.locator("#share-address").inputValue(), /^<iframe src="http.*\?embed=1#lesson=old-news&solution=/);
      await page.keyboard.press("Escape");
      await closed(page);

      await lesson(page).getByRole("button", { name: "Next lesson" }).click();
      await lesson(page).locator("h2", { hasText: "tolerate two failures" }).waitFor();
      await page.getByLabel("replicas N").fill("5");
      await page.getByLabel("read R").fill("3");
      await page.getByLabel("write W").fill("3");
      await page.getByRole("button", { name: "Try this" }).click();
      await solved(page).waitFor();

      await page.keyboard.press("L");
      await page.locator(".lessons li").first().waitFor();
      assert.equal(await page.locator(".lessons .done").count(), 2);
      await page.getByRole("button", { name: "Reset progress" }).click();
      await page.locator(".lessons .done").first().waitFor({ state: "detached" });
      await page.keyboard.press("Escape");
      await closed(page);

      await page.getByRole("button", { name: "Leave the lesson" }).click();
      await lesson(page).waitFor({ state: "detached" });
      await page.locator(".app header", { hasText: "seed 1" }).waitFor();

      await page.goto(solution);
      await solved(page).waitFor();
      await lesson(page).locator("small", { hasText: "3 actions, replayed from the link" }).waitFor();
    }));

  test("follows a tip in another order than the stored solution", () =>
    onPage(DESK, async (page) => {
      await begin(page, { id: "two-hold-one-lock", task: "Give one lock" });
      await speedUp(page, "10×");
      await use(page, "Partition", "AB");
      await pass(page, 8);
      for (const [client, node] of [["alice", "A"], ["bob", "E"]]) {
        await request(page, client, node);
        await request(page, client, node, client);
      }
      await use(page, "Heal all");
      await pass(page, 40);
      await request(page, "carol", "D");
      await solved(page).waitFor();
    }));

  test("is offered no action that the lesson forbids", () =>
    onPage(DESK, async (page) => {
      await begin(page, { id: "who-may-lead", task: "Make E the Raft leader" });
      await page.locator(".active-faults .fault-sign.down").waitFor();
      await page.keyboard.press("Control+k");
      const search = page.getByRole("combobox", { name: "Find a command" });
      await search.fill("restart");
      assert.equal(await page.getByRole("option", { name: "Restart:" }).count(), 0);
      await search.fill("Inspect node A");
      await page.getByRole("option", { name: "Inspect node A" }).click();
      await page.locator(".inspector").getByRole("button", { name: "Mark" }).waitFor();
      assert.equal(await page.getByRole("button", { name: /^Restart/ }).count(), 0);
      await page.keyboard.press("r");
      await page.locator(".faults .remark", { hasText: "not available in this lesson" }).waitFor();
      await page.keyboard.press("Escape");
      await speedUp(page, "100×");
      await page.locator(".active-faults").getByRole("button", { name: /^Heal/ }).first().click();
      await pass(page, 4);
      await use(page, "Elect", "E");
      await solved(page).waitFor();
    }));

  test("solves one by keyboard alone", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("L");
      await page.getByRole("dialog", { name: "Lessons" }).waitFor();
      const focused = (text) => page.waitForFunction((wanted) => document.activeElement.textContent.includes(wanted), text);
      while (!(await page.evaluate(() => document.activeElement.textContent.includes("Quorums: stale reads")))) await page.keyboard.press("Tab");
      await focused("Quorums: stale reads");
      await page.keyboard.press("Enter");
      await lesson(page).waitFor();
      await page.keyboard.press("g");
      await page.locator(".node:focus").waitFor();
      while ((await page.evaluate(() => document.activeElement.dataset.node)) !== "D") await page.keyboard.press("ArrowRight");
      for (const key of [" ", "p"]) await page.keyboard.press(key);
      await page.locator(".active-faults li").first().waitFor();
      for (const [client, asked, at, outcome] of [["alice", "put cart eggs", "A", "ok"], ["bob", "get cart", "D", "milk"]]) {
        await page.keyboard.press("/");
        await page.locator("#command-line:focus").waitFor();
        await page.keyboard.type(`${client}: ${asked} @${at}`);
        await page.keyboard.press("Enter");
        await page.locator(".console .history li", { hasText: asked }).locator(".outcome", { hasText: outcome }).waitFor();
        await page.keyboard.press("Escape");
      }
      await solved(page).waitFor();
    }));

  test("solves one with a thumb, with the goal above every pane", () =>
    onPage(PHONE, async (page) => {
      await page.evaluate(() => (location.hash = "lesson=old-news"));
      const strip = page.locator(".lesson-strip");
      await strip.getByRole("button", { name: "Tip", exact: true }).tap();
      const sheet = page.getByRole("dialog", { name: "Lesson" });
      await sheet.locator(".tips li").waitFor();
      await sheet.getByRole("button", { name: "Back to the cluster" }).tap();
      await closed(page);
      await page.getByRole("button", { name: "Controls", exact: true }).tap();
      await page.locator(".picks button", { hasText: "D" }).tap();
      await page.locator(".tools").getByRole("button", { name: "Partition" }).tap();
      await page.getByLabel("Value", { exact: true }).fill("eggs");
      await page.getByRole("button", { name: "Send", exact: true }).tap();
      await page.locator(".console .history li", { hasText: "put cart eggs" }).locator(".outcome.ok").waitFor();
      await page.getByLabel("Target node").selectOption("D");
      await page.getByRole("button", { name: "get", exact: true }).tap();
      await page.getByRole("button", { name: "Send", exact: true }).tap();
      await strip.locator(".done").waitFor();
      for (const pane of ["Diagram", "Inspector", "Stage"]) {
        await page.getByRole("button", { name: pane, exact: true }).tap();
        assert.ok(await strip.isVisible(), `on ${pane}`);
      }
      await strip.getByRole("button", { name: "Takeaway" }).tap();
      await sheet.getByRole("button", { name: "Next lesson" }).waitFor();
    }));
});

describe("a teacher", () => {
  test("opens a lesson of one's own, and is told what is wrong with it", () =>
    onPage(DESK, async (page) => {
      const [first] = await lessons();
      await openFile(page, { ...first, id: "my-own", title: "My own", task: "Do as I say" });
      await closed(page);
      await lesson(page).locator("h2", { hasText: "Do as I say" }).waitFor();
      await lesson(page).locator(".eyebrow", { hasText: "My own" }).waitFor();
      await openFile(page, JSON.stringify({ ...first, goal: { said: "Nothing" } }));
      // The message stands in the dialog, and not behind it.
      await page.locator("dialog .remark", { hasText: "missing field" }).waitFor();
      await page.keyboard.press("Escape");
      await closed(page);
      for (const [hash, reason] of [
        ["lesson=no-such", "No lesson here is called “no-such”"],
        ["lesson=old-news&solution=2AAA", "This link is truncated or corrupt"],
      ]) {
        await page.evaluate((to) => (location.hash = to), hash);
        await page.locator(".faults .remark", { hasText: reason }).waitFor();
      }
    }));

  test("shows one alone in a frame", () =>
    onPage(
      { viewport: { width: 960, height: 600 } },
      async (page) => {
        await lesson(page).waitFor();
        assert.equal(await page.locator(".app header").isVisible(), false);
        assert.equal(await lesson(page).getByRole("button", { name: /Tip/ }).count(), 0);
        assert.equal(await page.locator(".bars").count(), 0);
        assert.ok(await page.locator(".tools").getByRole("button", { name: "Partition" }).isVisible());
        for (const part of [".app main", ".stage", ".left .lesson-body"]) {
          const { height } = await page.locator(part).first().boundingBox();
          assert.ok(height > 120, `${part} is ${height} pixels high`);
        }
      },
      `${shared.files?.address}?embed=1#lesson=old-news&hints=no&alone=yes`,
    ));
});
