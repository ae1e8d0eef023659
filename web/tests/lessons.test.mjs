// Lessons as a learner meets them: by their addresses, by mouse, by keyboard alone, on a phone, and from a teacher's file.
// Few pages are loaded: a lesson begins without a new one.
import assert from "node:assert/strict";
import { readFile, readdir } from "node:fs/promises";
import { describe, test } from "node:test";
import { IS_EXHAUSTIVE } from "./harness.mjs";
import { pages, setSpeed, shared, speedUp } from "./pages.mjs";
import { entries, request, touch } from "./stage.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { viewport: { width: 390, height: 664 }, hasTouch: true, isMobile: true };
const DIRECTORY = new URL("../lessons/", import.meta.url);

const onPage = pages();
const lesson = (page) => page.locator('.lesson[aria-busy="false"]');
const solved = (page) => lesson(page).locator(".lesson-line .done");
const closed = (page) => page.locator("dialog[open]").waitFor({ state: "detached" });

async function lessons() {
  const names = (await readdir(DIRECTORY)).filter((name) => name.endsWith(".json"));
  return Promise.all(names.sort().map(async (name) => JSON.parse(await readFile(new URL(name, DIRECTORY), "utf8"))));
}

/** Usually one lesson for each view: the protocol tests play the solutions and mistakes of all. */
async function playedLessons() {
  const all = await lessons();
  return all.filter((each) => IS_EXHAUSTIVE || each === all.findLast(({ view }) => view === each.view));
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
    await page.getByRole("button", { name: `Tip ${index + 1} of ${hints.length}` }).click();
    await lesson(page).locator(".tips li", { hasText: hint.replaceAll("`", "") }).waitFor();
  }
  await page.getByRole("button", { name: "Show me" }).click();
}

/** Waits until this much simulated time has passed. */
async function pass(page, seconds) {
  const clock = await page.locator(".exercise-status").elementHandle();
  const end = Number(await clock.getAttribute("data-now")) + 1_000 * seconds;
  await page.waitForFunction(([status, until]) => Number(status.dataset.now) >= until, [clock, end]);
}

/** Reads the lesson's key, or writes a value to it, and waits for the response. */
async function send(page, client, via, value) {
  const row = page.locator(".console .history li").last();
  const before = await row.elementHandles();
  await request(page, client, value ? "Write" : "Read", { via, value });
  await page.waitForFunction(([old]) => document.querySelector(".console .history li:last-child") !== (old ?? null), before);
  // Time stops at the goal, which may precede the response.
  await row.locator(".outcome:not(.open)").or(solved(page)).first().waitFor({ state: "attached" });
}

const tap = (page, name) => page.locator(".frame-controls").getByRole("button", { name }).tap();

/** Taps a slider at this share of its length. */
async function slide(page, label, share) {
  const { width, height } = await page.getByRole("slider", { name: label }).boundingBox();
  await page.getByRole("slider", { name: label }).tap({ position: { x: width * share, y: height / 2 } });
}

const SPLIT = [[touch, "Node A", "Partition with B"], [pass, 8]];
const HEAL = [[tap, "Heal all"], [pass, 40]];
/** A solution of each lesson, as steps of a function and its arguments. */
const TAPS = {
  "a-fair-ring": [[slide, "virtual nodes", 0.99], [tap, "Try this"]],
  "a-note-at-the-neighbours": [[send, "alice", "A", "eggs"], [touch, "Node D", "Restart"]],
  "any-two-may-die": [[slide, "replicas N", 0.99], [slide, "read R", 0.5], [slide, "write W", 0.5], [tap, "Try this"]],
  framed: [[touch, "Node C", "Pause"], [pass, 3], [touch, "Node C", "Resume"]],
  "lose-a-write": [[touch, "Node A", "Isolate"], [send, "alice", "A", "eggs"], [touch, "Node A", "Lose disk"]],
  "merge-the-carts": [[send, "alice", "A"], [send, "alice", "A", "milk, eggs, beer"]],
  "nothing-is-decided": [...SPLIT, [touch, "Node C", "Partition with D"], [tap, "Add node"], [pass, 14], [tap, "Heal all"]],
  "old-news": [[touch, "Node D", "Isolate"], [send, "alice", "A", "eggs"], [send, "bob", "D"]],
  "one-in-five-hundred": [[touch, "Node D", "Heal link to A"]],
  "the-clock-decides": [...SPLIT, [send, "alice", "A", "eggs"], [send, "bob", "E", "beer"], ...HEAL, [send, "bob", "E"]],
  "the-item-that-came-back": [[send, "bob", "B"], [send, "bob", "B", "milk, beer, eggs"]],
  "the-leader-who-was-not-told": [...SPLIT, [send, "alice", "D", "20"], [send, "bob", "A"]],
  // The order of the last tip, which differs from that of the stored solution.
  "two-hold-one-lock": [...SPLIT, [send, "alice", "A"], [send, "alice", "A", "alice"], [send, "bob", "E"], [send, "bob", "E", "bob"], ...HEAL, [send, "bob", "D"]],
  "who-may-lead": [[tap, "Heal all"], [pass, 5], [touch, "Node E", "Elect"]],
};
const VIEWS = { ring: "Ring", quorum: "Quorums", versions: "Vector clocks", merkle: "Merkle", gossip: "Gossip", raft: "Raft" };

/** Asserts that the drawing is large, and that nothing covers or clips it, the scenario, the goal or the buttons. */
async function assertInSight(page, id) {
  const hidden = await page.locator(".stage, .lesson > p, .practice-controls").evaluateAll((parts) =>
    parts.filter((part) => {
      const { left, top, right, bottom } = part.getBoundingClientRect();
      return ![[left + 4, top + 4], [right - 4, bottom - 4]].every(([x, y]) => part.contains(document.elementFromPoint(x, y)));
    }).map((part) => part.className));
  assert.deepEqual(hidden, [], id);
  const { height } = await page.locator(".stage").boundingBox();
  assert.ok(height >= 0.4 * page.viewportSize().height, `${id}: the drawing is ${height} pixels high`);
}

describe("every lesson", () => {
  test("is solved by taps on a phone, with its drawing, scenario and goal in sight", () =>
    onPage(PHONE, async (page) => {
      for (const each of await playedLessons()) {
        await begin(page, each);
        await page.locator(`.stage[data-view="${VIEWS[each.view]}"]`).waitFor();
        assert.match(await page.getByRole("link", { name: "Demo", exact: true }).getAttribute("href"), /^#demo=/);
        await page.getByRole("button", { name: "Tip 1 of" }).tap();
        for (const [step, ...values] of TAPS[each.id]) {
          await assertInSight(page, each.id);
          // Time must not race between two taps: a clock that is 30 s fast only wins for that long.
          await setSpeed(page, step === pass ? "100×" : "1×");
          await step(page, ...values);
        }
        await speedUp(page, "100×");
        await lesson(page).locator("h2", { hasText: each.solved.replaceAll("`", "") }).waitFor();
        assert.match(await lesson(page).locator(".lesson-line").textContent(), filled(each.goal.reached), each.id);
        await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      }
    }));

  test("on merging draws both siblings on a phone", () =>
    onPage(PHONE, async (page) => {
      await page.evaluate(() => {
        const { prototype } = CanvasRenderingContext2D;
        const { fillText, clearRect } = prototype;
        prototype.clearRect = function (...values) {
          this.canvas.texts = [];
          clearRect.apply(this, values);
        };
        prototype.fillText = function (...values) {
          this.canvas.texts?.push(values[0]);
          fillText.apply(this, values);
        };
      });
      for (const [id, task, siblings] of [
        ["merge-the-carts", "without losing", ["milk, eggs", "milk, beer"]],
        ["the-item-that-came-back", "by their union", ["milk", "milk, beer, eggs"]],
      ]) {
        await begin(page, { id, task });
        await page.waitForFunction((values) => values.every((value) => document.querySelector(".stage canvas").texts?.includes(value)), siblings);
      }
    }));

  test("answers a common mistake, and is not solved by it", () =>
    onPage(DESK, async (page) => {
      for (const each of await playedLessons()) {
        const [near] = each.near;
        const { example: solution, chosen, say } = near;
        // The mistake in place of the solution: the page plays it in the same way.
        await openFile(page, { ...each, id: `${each.id}-wrong`, hints: ["None."], solution, chosen: chosen ?? {} });
        await closed(page);
        await lesson(page).locator("h2", { hasText: each.task.replaceAll("`", "") }).waitFor();
        await speedUp(page, "max");
        await showMe(page, { hints: ["None."] });
        const answer = page.locator(".near", { hasText: filled(say) });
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
      assert.deepEqual(await page.locator(".frame-controls button").allTextContents(), ["Heal all"]);
      assert.equal(await page.locator(":is(.left, .right, .space-time):visible").count(), 0, "the panes are set aside");
      await speedUp(page, "1/10");
      await touch(page, "Node B", "Isolate");
      await page.getByRole("button", { name: "Undo" }).click();
      for (const [step, ...values] of TAPS["old-news"]) await step(page, ...values);
      await lesson(page).getByRole("button", { name: "Why?" }).click();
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
      await page.getByRole("button", { name: "My solution", pressed: true }).waitFor();
      const solution = await page.locator("#share-address").inputValue();
      await page.getByLabel("as a frame for slides").check();
      await page.getByLabel("HTML of the frame").waitFor();
      assert.match(await page.locator("#share-address").inputValue(), /^<iframe src="http.*\?embed=1#lesson=old-news&solution=/);
      await page.keyboard.press("Escape");
      await closed(page);

      await page.getByRole("button", { name: "Next lesson" }).click();
      await lesson(page).locator("h2", { hasText: "tolerate two failures" }).waitFor();
      // Until then, the sliders have the numbers of the lesson before, and are about to be reset.
      await page.getByRole("button", { name: "Try this", disabled: true }).waitFor();
      await page.getByLabel("replicas N").fill("5");
      await page.getByRole("slider", { name: "read R" }).fill("3");
      await page.getByLabel("write W").fill("3");
      await page.getByRole("button", { name: "Try this" }).click();
      await solved(page).waitFor();

      await page.keyboard.press("L");
      await page.locator(".lessons li").first().waitFor();
      assert.equal(await page.locator(".lessons .done").count(), 2);
      page.once("dialog", (dialog) => dialog.accept());
      await page.getByRole("button", { name: "Reset progress" }).click();
      await page.locator(".lessons .done").first().waitFor({ state: "detached" });
      await page.keyboard.press("Escape");
      await closed(page);

      await page.locator(".lesson-menu summary").click();
      await page.getByRole("button", { name: "Leave the lesson" }).click();
      await lesson(page).waitFor({ state: "detached" });
      await page.locator(".app header", { hasText: "seed 1" }).waitFor();

      await page.goto(solution);
      await solved(page).waitFor();
      await lesson(page).locator("small", { hasText: "3 actions, replayed from the link" }).waitFor();
    }));

  test("watches the stored solution, which does not count as their own", () =>
    onPage({ viewport: { width: 1366, height: 650 } }, async (page) => {
      for (const each of (await lessons()).slice(0, 2)) {
        await begin(page, each);
        await speedUp(page, "max");
        await showMe(page, each);
        await solved(page).waitFor();
        await assertInSight(page, each.id);
      }
      await page.keyboard.press("L");
      await page.locator(".lessons li").first().waitFor();
      assert.equal(await page.locator(".lessons .done").count(), 0);
    }));

  test("is offered no action that the lesson forbids", () =>
    onPage(DESK, async (page) => {
      await begin(page, { id: "who-may-lead", task: "Make E the Raft leader" });
      assert.ok(!(await entries(page, "Node A")).includes("Restart"));
      await page.keyboard.press("Control+k");
      const search = page.getByRole("combobox", { name: "Find a command" });
      await search.fill("restart");
      assert.equal(await page.getByRole("option", { name: "Restart:" }).count(), 0);
      await search.fill("Inspect node A");
      await page.getByRole("option", { name: "Inspect node A" }).click();
      await page.locator(".inspector").getByRole("button", { name: "Mark" }).waitFor();
      assert.equal(await page.getByRole("button", { name: /^Restart/ }).count(), 0);
      await page.keyboard.press("r");
      await page.locator(".exercise-status .remark", { hasText: "not available in this lesson" }).waitFor();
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
      await speedUp(page, "1/10");
      await page.keyboard.press("g");
      await page.locator(".node:focus").waitFor();
      while ((await page.evaluate(() => document.activeElement.dataset.node)) !== "D") await page.keyboard.press("ArrowRight");
      for (const key of [" ", "p"]) await page.keyboard.press(key);
      await page.locator('button[aria-disabled="false"]', { hasText: "Undo" }).waitFor();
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
});

describe("a teacher", () => {
  test("opens a lesson of one's own, and is told what is wrong with it", () =>
    onPage(DESK, async (page) => {
      const [first] = await lessons();
      await openFile(page, { ...first, id: "my-own", title: "My own", task: "Do as I say" });
      await closed(page);
      await lesson(page).locator("h2", { hasText: "Do as I say" }).waitFor();
      await page.locator(".app h1", { hasText: "My own" }).waitFor();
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
        await page.locator(".exercise-status .remark", { hasText: reason }).waitFor();
      }
    }));

  test("keeps an own lesson over a reload, and hears that its solution misses the goal", () =>
    onPage(DESK, async (page) => {
      const builtIn = (await lessons()).find(({ id }) => id === "old-news");
      await openFile(page, { ...builtIn, task: "Do as I say", solution: builtIn.solution.slice(0, 1) });
      await page.locator(".remark", { hasText: "does not reach its “goal”" }).waitFor();
      await page.reload();
      await lesson(page).locator("h2", { hasText: "Do as I say" }).waitFor();
      await begin(page, builtIn);
    }));

  test("links to a lesson's file beside the page", () =>
    onPage(DESK, async (page) => {
      const [first] = await lessons();
      await page.route("**/week/1.json", (route) => route.fulfill({ json: { ...first, task: "Do as I say" } }));
      await begin(page, { id: "week/1.json", task: "Do as I say" });
      await page.reload();
      await lesson(page).locator("h2", { hasText: "Do as I say" }).waitFor();
    }));

  test("shows one alone in a frame", () =>
    onPage(
      { viewport: { width: 960, height: 600 } },
      async (page) => {
        await lesson(page).waitFor();
        assert.equal(await page.locator(".app header").isVisible(), false);
        assert.equal(await page.getByRole("button", { name: /Tip/ }).count(), 0);
        assert.equal(await page.getByText("All lessons").count(), 0);
        assert.ok((await entries(page, "Node D")).includes("Isolate"));
        await assertInSight(page, "old-news");
      },
      `${shared.files?.address}?embed=1#lesson=old-news&hints=no&alone=yes`,
    ));
});
