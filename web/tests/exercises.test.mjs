// "Find the bug", as a student solves an exercise and a teacher opens the link.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { audit } from "./axe.mjs";
import { load, open, serveFiles } from "./harness.mjs";
import { shared } from "./pages.mjs";
import { entries, request, spot, touch } from "./stage.mjs";

const LAPTOP = { viewport: { width: 1280, height: 720 }, permissions: ["clipboard-read", "clipboard-write"] };
const PHONE = { viewport: { width: 390, height: 664 }, hasTouch: true, isMobile: true, colorScheme: "dark" };
const STUDENT = "<b>zoë</b> & 007";

async function visit(options, address, body) {
  const { page, problems, close } = await open(shared.browser, { defaultPanes: true, reducedMotion: "reduce", ...options });
  try {
    await page.goto(new URL(address, shared.files.address).href);
    await body(page);
    // Leaving a page aborts its downloads.
    assert.deepEqual(problems.filter((problem) => !problem.startsWith("net::ERR_ABORTED")), []);
  } finally {
    await close();
  }
}

const shows = (page, state) => page.locator(`.exercise[data-state="${state}"]`).waitFor();
const button = (page, name) => page.getByRole("button", { name, exact: true });
const narrates = (page, hasText) => page.locator(".exercise-status", { hasText }).waitFor();
const handedIn = (page) => page.locator(".hand-in input").inputValue();

async function assertUsable(page, state) {
  await shows(page, state);
  assert.deepEqual((await audit(page)).map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
  const clipped = await page.locator(".exercise .button").evaluateAll((all) =>
    all.filter((it) => it.getBoundingClientRect().right > innerWidth || it.getBoundingClientRect().bottom > innerHeight).map((it) => it.textContent),
  );
  assert.deepEqual(clipped, []);
}

async function loseAWrite(page) {
  await page.locator(".exercise-page:focus").waitFor();
  await page.getByRole("textbox", { name: "Student ID" }).fill(` ${STUDENT.toUpperCase()}`);
  await page.keyboard.press("Enter");
  await touch(page, "Node A", "Isolate");
  await request(page, "alice", "Write", { value: "<i>tea", via: "A" });
  await narrates(page, "acknowledged");
  await spot(page, "Node A").press("Enter");
  await page.getByRole("menuitem", { name: "Lose disk" }).press("Enter");
  await assertUsable(page, "solved");
}

async function assertRemembered(page, link) {
  await page.reload();
  assert.equal(await handedIn(page), link);
  await button(page, "Start over").click();
  await button(page, "Task").click();
  await page.getByRole("link", { name: "Open your solution" }).click();
  assert.equal(await handedIn(page), link);
  assert.match(await page.evaluate(() => localStorage.getItem("quorate.completed")), /early-ack/);
}

async function assertOnlyWatched(page, link) {
  assert.equal(await page.locator(".hand-in label").textContent(), `The solution of ${STUDENT}`);
  await button(page, "Replay").click();
  assert.deepEqual(await entries(page, "Node B"), ["Inspect"]);
  const under = (rule, hasText) => page.getByRole("region", { name: `Under the ${rule} rule` }).locator(".sheet-words", { hasText });
  await Promise.all([under("wrong", /tea.*(ok|acknowledged)/), under("right", /tea.*waiting/)].map((words) => words.waitFor({ state: "attached" })));
  await shows(page, "solved");
  assert.deepEqual(await page.evaluate(() => Object.keys(localStorage)), []);
  await page.goto(link.slice(0, -5));
  assert.match(await page.getByRole("alert").textContent(), /cut off/);
}

describe("exercises", { concurrency: true }, () => {
  test("a solution is explained, survives a reload, and replays in another browser without a trace", () =>
    visit(LAPTOP, "#exercise=early-ack", async (page) => {
      await loseAWrite(page);
      assert.match(await page.locator(":focus h2").textContent(), /“<i>tea” was acknowledged/);
      assert.match(await page.locator("p.rule-right").textContent(), /never acknowledged/);
      const labels = await page.locator(".counterexample svg:visible text").allTextContents();
      const moments = await page.locator(".exercise-solved li").allTextContents();
      assert.ok(moments.length > 1);
      assert.deepEqual(labels.filter((label) => /^\d+$/.test(label)), moments.map((_, index) => `${index + 1}`));
      await button(page, "Copy link").click();
      await button(page, "Copied").waitFor();
      const copied = await page.evaluate(() => navigator.clipboard.readText());
      await Promise.all([assertRemembered(page, copied), visit(LAPTOP, copied, (other) => assertOnlyWatched(other, copied))]);
    }));

  test("the wrong line lights up when it runs, and the disks lack what it has acknowledged", () =>
    visit(LAPTOP, "#exercise=no-fsync", async (page) => {
      await button(page, "Practise without an ID").click();
      await spot(page, "Node A").waitFor();
      assert.equal(await page.locator(".is-running").count(), 0);
      await request(page, "alice", "Write", { value: "tea", via: "A" });
      await page.locator(".rule-wrong.is-running", { hasText: "B ran the wrong line" }).waitFor();
      await page.locator(".sheet-words", { hasText: "B’s memory: tea.B’s disk: milk." }).waitFor({ state: "attached" });
      await page.locator(".exercise-ran .mention-node", { hasText: "B" }).waitFor();
    }));

  test("an unsolved attempt survives a reload", () =>
    visit(LAPTOP, "#exercise=early-ack", async (page) => {
      await button(page, "Practise without an ID").click();
      await touch(page, "Node A", "Isolate");
      await request(page, "alice", "Write", { value: "tea", via: "A" });
      await narrates(page, /acknowledged.*Your turn/);
      await page.reload();
      await touch(page, "Node A", "Lose disk");
      await shows(page, "solved");
    }));

  test("a practice run on a phone has tips and Undo, but no link", () =>
    visit(PHONE, "#exercise=stale-leader", async (page) => {
      await assertUsable(page, "briefing");
      await button(page, "Practise without an ID").tap();
      await touch(page, "Node C", "Crash");
      await button(page, "Undo").tap();
      await narrates(page, "undone");
      await touch(page, "Node A", "Isolate");
      await button(page, "Task").tap();
      await button(page, "Continue practising").tap();
      await button(page, "Tip 1 of 3").tap();
      await page.getByRole("log", { name: "Tips" }).waitFor();
      await assertUsable(page, "running");
      await touch(page, "Node B", "Elect");
      await narrates(page, /B .*leader/);
      await request(page, "alice", "Write", { via: "B" });
      await narrates(page, "acknowledged");
      await request(page, "bob", "Read", { via: "A" });
      await assertUsable(page, "solved");
      assert.match(await page.locator(".hand-in").textContent(), /cannot be handed in/);
      assert.equal(new URL(page.url()).hash, "#exercise=stale-leader");
    }));

  test("only an exercise loads the exercises' Worker, and wiping all disks does not solve it", async (t) => {
    const files = await serveFiles();
    t.after(files.stop);
    await visit(LAPTOP, `${files.address}#exercise=no-such`, async (page) => {
      assert.match(await page.getByRole("alert").textContent(), /no such exercise/);
      for (const [fragment, part] of [["#demos", ".live-cluster"], ["#lesson=old-news", ".app.learning .spot"], ["#demo=quorums", ".demo .spot"]]) {
        await load(page, files.address + fragment);
        await page.locator(part).first().waitFor();
      }
      assert.ok(!files.served.has("homework_bg.wasm"));
      await page.goto(`${files.address}#exercise=early-ack`);
      await button(page, "Practise without an ID").click();
      for (const node of "ABC") await touch(page, `Node ${node}`, "Lose disk");
      await narrates(page, /Not solved.*without the bug/);
      await page.keyboard.press("Control+z");
      await narrates(page, "undone");
      assert.ok(files.served.has("homework_bg.wasm"));
    });
  });
});
