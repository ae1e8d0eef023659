// The start page: the course, and a student's progress through it.
import assert from "node:assert/strict";
import { readFile, readdir } from "node:fs/promises";
import { test } from "node:test";
import { audit } from "./axe.mjs";
import { open } from "./harness.mjs";
import { shared } from "./pages.mjs";

const PROJECTOR = { viewport: { width: 1280, height: 720 } };
const PHONE = { viewport: { width: 390, height: 664 }, colorScheme: "dark" };

async function visit(options, body, initScript = () => {}) {
  const { page, problems, close } = await open(shared.browser, { reducedMotion: "reduce", ...options });
  // Leaving a page aborts its downloads, and turning JavaScript off blocks the program.
  const isExpected = (problem) => problem.startsWith(options.javaScriptEnabled === false ? "csp" : "net::ERR_ABORTED");
  try {
    await page.addInitScript(initScript);
    await page.goto(shared.files.address);
    await body(page);
    assert.deepEqual(problems.filter((problem) => !isExpected(problem)), []);
  } finally {
    await close();
  }
}

async function assertAccessible(page) {
  assert.deepEqual((await audit(page)).map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
}

async function finishDemo(page, id) {
  await page.locator(`.lectures [href="#demo=${id}"]`).click();
  await page.locator('.demo[data-state="still"]').waitFor();
  await page.keyboard.press("End");
  await page.locator(".demo-summary").waitFor();
  await page.goBack();
}

async function assertProgress(page, completed, next) {
  await page.locator("#course-progress", { hasText: `${completed.length} of ` }).locator(`a[href="${next}"]`).waitFor();
  const addresses = (links) => links.evaluateAll((all) => all.map((link) => link.hash));
  assert.deepEqual(await addresses(page.locator(".lectures a:has(.completed)")), completed);
  assert.deepEqual(await addresses(page.getByRole("link", { name: "Continue · " })), [next, next]);
}

test("without JavaScript, it lists every demo, handout, lesson, exercise and lab once", () =>
  visit({ ...PROJECTOR, javaScriptEnabled: false }, async (page) => {
    await page.getByText("Quorate is a replicated key-value store").waitFor();
    const expected = [];
    for (const kind of ["demo", "lesson", "exercise", "lab"]) {
      const directory = new URL(`../${kind}s/`, import.meta.url);
      for (const name of (await readdir(directory)).filter((file) => file.endsWith(".json"))) {
        const { title, summary, minutes, level } = JSON.parse(await readFile(new URL(name, directory), "utf8"));
        const address = `#${kind}=${name.replace(".json", "")}`;
        expected.push(`${address} ${title} ${{ demo: summary, lesson: `${minutes} min`, exercise: level, lab: level }[kind]}`);
        if (kind === "demo") expected.push(`${address}&print Handout`);
      }
    }
    const listed = await page.locator(".lectures a").evaluateAll((all) => all.map((link) => `${link.hash} ${link.textContent}`));
    assert.deepEqual(listed.sort(), expected.sort());
  }));

test("it shows a running cluster, and leads to demos, lessons, the sandbox and the manual", () =>
  visit({ ...PROJECTOR, reducedMotion: "no-preference" }, async (page) => {
    await page.locator(".live-cluster .score", { hasText: /[2-9] acknowledged/ }).waitFor();
    await page.getByRole("button", { name: "Pause" }).click();
    await assertAccessible(page);
    for (const [name, goal] of [
      ["Start the course", '.demo[data-state="still"]'],
      ["Lessons", "dialog[open]"],
      ["Open the sandbox", '.app[data-state="ready"]'],
      ["Install", "h1#installation"],
    ]) {
      await page.locator(".start").getByRole("link", { name, exact: true }).click();
      await page.locator(goal).waitFor();
      await page.waitForLoadState();
      assert.equal(await page.locator(".start").isVisible(), false, name);
      if (name === "Install") await assertAccessible(page);
      else await page.goBack();
    }
  }));

test("progress survives a reload, follows other tabs, and can be reset", () =>
  visit(PHONE, async (page) => {
    await finishDemo(page, "quorums");
    await page.reload();
    await assertProgress(page, ["#demo=quorums"], "#lesson=a-fair-ring");
    const other = await page.context().newPage();
    await other.goto(`${shared.files.address}manual/index.html`);
    await other.evaluate(() => localStorage.setItem("quorate.lessons", "old-news=3 my-own=1"));
    await assertProgress(page, ["#demo=quorums", "#lesson=old-news"], "#lesson=any-two-may-die");
    await other.evaluate(() => localStorage.setItem("quorate.completed", "#exercise=figure-8"));
    await assertProgress(page, ["#lesson=old-news", "#exercise=figure-8"], "#lab=consensus");
    await other.close();
    await assertAccessible(page);
    assert.equal(await page.evaluate(() => document.body.scrollWidth), PHONE.viewport.width);
    page.once("dialog", (dialog) => dialog.accept());
    await page.getByRole("button", { name: "Reset progress" }).click();
    await page.getByRole("link", { name: "Start the course" }).waitFor();
    assert.equal(await page.locator(".completed").count(), 0);
  }));

test("with storage blocked, progress lasts for the visit", () =>
  visit(
    PROJECTOR,
    async (page) => {
      await finishDemo(page, "quorums");
      await assertProgress(page, ["#demo=quorums"], "#lesson=a-fair-ring");
    },
    () => Object.defineProperty(window, "localStorage", { get() { throw new DOMException("blocked", "SecurityError"); } }),
  ));
