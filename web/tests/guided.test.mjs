// The guided demos and their handouts, as a student, a lecturer and an author of demos use them.
import assert from "node:assert/strict";
import { readdir, readFile } from "node:fs/promises";
import { describe, test } from "node:test";
import { audit } from "./axe.mjs";
import { IS_EXHAUSTIVE, open } from "./harness.mjs";
import { shared } from "./pages.mjs";

const PROJECTOR = { viewport: { width: 1280, height: 720 } };
const LAPTOP = { viewport: { width: 1366, height: 650 } };
const PHONE = { viewport: { width: 390, height: 664 }, hasTouch: true, isMobile: true };
/** The views whose label in the sandbox does not start with their name. */
const LABELS = { versions: "Vector clocks", causality: "Happens-before", linearization: "Linearizability" };
const IDS = (await readdir(new URL("../demos", import.meta.url))).map((name) => name.replace(".json", ""));

const read = (/** @type {string} */ path) => readFile(new URL(path, import.meta.url), "utf8");
const demos = Object.fromEntries(await Promise.all(IDS.map(async (id) => [id, JSON.parse(await read(`../demos/${id}.json`))])));
/** The example of the manual. */
const example = /```json\n(.*?)```/s.exec(await read("../../docs/demos.md"))[1];

async function visit(options, fragment, body, prepare = async () => {}) {
  const { page, problems, close } = await open(shared.browser, { reducedMotion: "reduce", ...options });
  // Leaving a page aborts its downloads.
  const isExpected = (problem) => problem.startsWith("net::ERR_ABORTED");
  try {
    await prepare(page);
    await page.goto(shared.files.address + fragment);
    await body(page);
    assert.deepEqual(problems.filter((problem) => !isExpected(problem)), []);
  } finally {
    await close();
  }
}

const shows = (page, step) => page.locator(`.demo[data-state="still"][data-step="${step}"]`).waitFor();
const sentence = (page) => page.locator(".demo-sentence").textContent();
const asks = (page, step) => page.locator(`.demo[data-state="still"][data-step="${step}"][data-asking]`).waitFor();
const host = (text) => (page) => page.route("**/course/mine.json", (route) => route.fulfill({ body: text }));

async function assertAccessible(page) {
  const violations = await audit(page);
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
}

/** Fails if a part of the page is outside the window, or the drawing has less than half of it. Returns that share. */
async function assertFits(page, what) {
  const { outside, share } = await page.evaluate(() => {
    const parts = document.querySelectorAll(".demo :is(header > *, .demo-sentence, .demo-prompt *, .frame-control *, .frame-navigation > *)");
    const isOutside = ({ left, top, right, bottom }) => left < 0 || top < 0 || right > innerWidth + 1 || bottom > innerHeight + 1;
    const { width, height } = document.querySelector(".demo-stage").getBoundingClientRect();
    const outside = [...parts].filter((part) => isOutside(part.getBoundingClientRect())).map((part) => part.outerHTML);
    return { outside, share: (width * height) / (innerWidth * innerHeight) };
  });
  assert.deepEqual(outside, [], what);
  assert.ok(share >= 0.5, `${what}: the drawing has ${share} of the window`);
  return share;
}

describe("every step is true, and fits each screen", () => {
  IDS.forEach((id, index) => {
    const { steps, lessons } = demos[id];
    const isNewView = id === IDS.find((other) => demos[other].steps.at(-1).view === steps.at(-1).view);
    // Usually one demo for each view: `rehearsal` plays the steps of all.
    if (!isNewView && !IS_EXHAUSTIVE) return;
    test(id, () =>
      visit({ ...PHONE, colorScheme: index % 2 ? "dark" : "light" }, `#demo=${id}`, async (page) => {
        for (let step = 1; step <= steps.length; step += 1) {
          await shows(page, step);
          const { question } = steps[step - 1];
          if (question) {
            const share = await assertFits(page, `question ${step}`);
            // A wrong choice has the longest verdict.
            await page.keyboard.press(question.correct ? "1" : "2");
            await page.locator(".demo-verdict.incorrect").waitFor();
            assert.equal(await assertFits(page, `answer ${step}`), share, `step ${step}: the drawing keeps its size`);
          }
          assert.deepEqual(await page.locator(".demo-problem").allTextContents(), []);
          assert.notEqual(await page.locator("#sheet-about:not(:empty)").textContent(), "", "the drawing has a text alternative");
          // The phone is the tightest fit for a sentence, and `rehearsal` checks the drawings at every size.
          for (const { viewport } of steps[step - 1].controls ? [PROJECTOR, LAPTOP, PHONE] : [PHONE]) {
            await page.setViewportSize(viewport);
            await assertFits(page, `step ${step} at ${viewport.width}`);
          }
          if (step === steps.length && isNewView) await assertAccessible(page);
          await (step === 1 ? page.getByRole("button", { name: "Next", exact: true }).tap() : page.keyboard.press("PageDown"));
        }
        await shows(page, steps.length + 1);
        assert.equal(await page.locator('.demo-summary [href^="#lesson="]').count(), lessons.length);
        assert.notEqual(lessons.length, 0);
        assert.equal(await page.locator(".demo-summary ol li").count(), 3, "it ends with its rule");
        if (!isNewView) return;
        await assertAccessible(page);
        await page.getByRole("link", { name: "Keep going with this cluster" }).tap();
        await page.locator('.app[data-state="ready"]').waitFor();
        await page.locator(`.stage[data-view^="${LABELS[steps.at(-1).view] ?? steps.at(-1).view}" i]`).waitFor();
      }),
    );
  });
});

describe("presenting", () => {
  test("arrow keys and a clicker move both ways, also during an animation, and each step has an address", () =>
    visit({ ...PROJECTOR, reducedMotion: "no-preference" }, "#demo=quorums", async (page) => {
      await shows(page, 1);
      const first = await sentence(page);
      for (const [key, step] of [["ArrowRight", 2], ["PageDown", 3], ["PageDown", 4], ["ArrowLeft"], ["Space"]]) {
        await page.keyboard.press(key);
        if (demos.quorums.steps[step - 1]?.question) await page.keyboard.press(key);
      }
      await shows(page, 4);
      assert.match(page.url(), /#demo=quorums&slide=4$/);
      const [fourth, width] = [await sentence(page), await page.locator("canvas[width]").getAttribute("width")];
      await page.reload();
      await shows(page, 4);
      assert.equal(await sentence(page), fourth);
      await page.locator(`canvas[width="${width}"]`).waitFor();
      for (const key of ["PageUp", "PageUp", "PageUp", "PageUp"]) await page.keyboard.press(key);
      await shows(page, 1);
      assert.equal(await sentence(page), first);
    }));

  test("slides embed a demo and drive it by messages", () =>
    visit(PROJECTOR, "manual/docs/demos.html", async (page) => {
      await page.evaluate((address) => {
        window.heard = [];
        addEventListener("message", ({ data }) => window.heard.push(data));
        document.body.innerHTML = `<iframe src="${address}?embed=1#demo=quorums&slide=2" width="800" height="450"></iframe>`;
      }, shared.files.address);
      const frame = page.frameLocator("iframe");
      await shows(frame, 2);
      assert.equal(await frame.getByRole("navigation", { name: "Site" }).count(), 0);
      await page.evaluate(() => frames[0].postMessage("quorate next", "*"));
      await shows(frame, 3);
      await page.waitForFunction((line) => window.heard.includes(line), `quorate step 3 of ${demos.quorums.steps.length}`);
      const before = demos.quorums.steps.findIndex((step) => step.question);
      const send = (...lines) => page.evaluate((all) => all.forEach((line) => frames[0].postMessage(`quorate ${line}`, "*")), lines);
      await send(`step ${before}`, "advance");
      await asks(frame, before + 1);
      await send(`choose ${demos.quorums.steps[before].question.correct + 1}`);
      await frame.locator(".demo-verdict.correct").waitFor();
      await send("back", "next", "next");
      await shows(frame, before + 2);
    }));

  test("a question hides its outcome until a finger, a key or a clicker answers it", () =>
    visit(
      PHONE,
      "#demo=course/mine.json&step=2",
      async (page) => {
        const drawing = () => page.locator("#sheet-about").textContent();
        for (const [answer, verdict] of [
          [() => page.locator(".demo-choices button").last().tap(), "Correct."],
          [() => page.keyboard.press("1"), "Not quite. The answer is “No”."],
          [() => page.keyboard.press("PageDown"), "The answer is “No”."],
        ]) {
          await shows(page, 2);
          // The drawing follows the step by a frame.
          const before = await page.locator("#sheet-about", { hasText: "2 of 3 replicas up to date, 1 of the 3 down" }).textContent();
          // There is no third choice.
          for (const key of ["PageDown", "3"]) await page.keyboard.press(key);
          await asks(page, 3);
          assert.deepEqual([await sentence(page), await drawing()], [JSON.parse(example).steps[2].question.text, before]);
          if (verdict === "Correct.") await assertAccessible(page);
          await answer();
          assert.equal(await page.locator(".demo-verdict").textContent(), `${verdict} Only A can store it.`);
          assert.equal(await sentence(page), "With B and C down, the next write fails.");
          await page.waitForFunction((old) => document.querySelector("#sheet-about").textContent !== old, before);
          await page.keyboard.press("PageUp");
        }
      },
      host(example),
    ));
});

describe("a teacher's own demo", () => {
  test("is hosted beside the page; its control changes the run, and its terms are explained", () =>
    visit(
      PROJECTOR,
      "#demo=course/mine.json&step=2",
      async (page) => {
        await shows(page, 2);
        assert.match(await sentence(page), /is acknowledged/);
        await page.locator(".demo-term").click();
        await page.locator(".demo-definition", { hasText: JSON.parse(example).terms.quorum }).waitFor();
        await page.getByRole("slider", { name: "Write quorum W" }).press("End");
        await page.locator(".demo-sentence", { hasText: "fails" }).waitFor();
        await page.reload();
        await page.locator(".demo-sentence", { hasText: "fails" }).waitFor();
        assert.deepEqual(await page.locator(".demo-problem").allTextContents(), []);
      },
      host(example),
    ));

  test("has a handout, whose essay, questions and solutions print on separate pages", () =>
    visit(
      { ...PHONE, colorScheme: "dark" },
      "#demo=course/mine.json",
      async (page) => {
        await page.getByRole("link", { name: "Handout" }).tap();
        await page.locator(".handout[data-ready]").waitFor();
        assert.match(await page.locator(".handout-essay").textContent(), /is acknowledged.*W = 3\. Alice’s write fails.*<img>/);
        const figures = await page.locator(".handout-figure").evaluateAll((all) => all.map((figure) => figure.innerHTML));
        assert.deepEqual(figures.map((figure) => figures.indexOf(figure)), [0, 1, 2, 1], "the question has the figure before its step");
        const solution = page.getByText("(b) No. Only A can store it.");
        assert.equal(await solution.isVisible(), false);
        await assertAccessible(page);
        await page.emulateMedia({ media: "print" });
        await solution.waitFor();
        assert.equal(await page.evaluate(() => getComputedStyle(document.body).backgroundColor), "rgb(255, 255, 255)");
        assert.equal(String(await page.pdf()).match(/\/Type \/Page\b/g).length, 4, "the essay’s three rows take two pages");
      },
      host(example.replace("milk", "<img>")),
    ));

  test("is dropped on the page, and its text stays text", () =>
    visit(PROJECTOR, "#demo=quorums", async (page) => {
      await shows(page, 1);
      const say = "<img src=x> is text";
      for (const title of ["First draft", "Second draft"]) {
        const dataTransfer = await page.evaluateHandle((text) => {
          const data = new DataTransfer();
          // Notepad writes a byte-order mark.
          data.items.add(new File(["\ufeff", text], "mine.json"));
          return data;
        }, JSON.stringify({ title, steps: [{ view: "ring", say }] }));
        await page.dispatchEvent(".demo", "drop", { dataTransfer });
        await page.getByRole("heading", { name: title }).waitFor();
        await shows(page, 1);
        assert.equal(await sentence(page), say);
      }
    }));

  for (const [name, source, text, message] of [
    ["a false sentence", "course/mine.json", example.replace('"check": ["', '"check": ["1 > 2", "'), /the check `1 > 2` fails/],
    ["a misspelt field", "course/mine.json", example.replace('"view"', '"veiw"'), /step 1: unknown field `veiw`/],
    ["a false sentence in a handout", "course/mine.json&print", example.replace("== C", "== B"), /the check .* fails/],
    ["an unknown id", "paxos", "", /no demo called “paxos”/],
    ["a file on another site", "//127.0.0.1:1/mine.json", "", /is on another site/],
  ]) {
    test(`${name} is reported`, () =>
      visit(PROJECTOR, `#demo=${source}`, async (page) => assert.match(await page.getByRole("alert").textContent(), message), host(text)));
  }
});

test("time can be dragged back and forth through a step", () =>
  visit(LAPTOP, "#demo=quorums&slide=3", async (page) => {
    await shows(page, 3);
    const drawing = page.locator("#sheet-about:not(:empty)");
    const atEnd = await drawing.textContent();
    const slider = page.getByRole("slider", { name: "Time in this step" });
    await slider.press("Home");
    await page.waitForFunction((old) => document.querySelector("#sheet-about").textContent !== old, atEnd);
    assert.equal(await page.locator(".demo").getAttribute("data-state"), "moving");
    await slider.press("End");
    await shows(page, 3);
    await page.waitForFunction((old) => document.querySelector("#sheet-about").textContent === old, atEnd);
  }));
