// The start page and the guided demos, as a student, a lecturer and an author of demos use them.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { describe, test } from "node:test";
import { audit } from "./axe.mjs";
import { open } from "./harness.mjs";
import { shared } from "./pages.mjs";

const PROJECTOR = { viewport: { width: 1280, height: 720 } };
const LAPTOP = { viewport: { width: 1366, height: 650 } };
const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };
const IDS = ["consistent-hashing", "quorums", "vector-clocks", "merkle-trees", "gossip", "hinted-handoff", "raft", "crdts"];

const read = (/** @type {string} */ path) => readFile(new URL(path, import.meta.url), "utf8");
const demos = Object.fromEntries(await Promise.all(IDS.map(async (id) => [id, JSON.parse(await read(`../demos/${id}.json`))])));
/** The example of the manual. */
const example = /```json\n(.*?)```/s.exec(await read("../../docs/demos.md"))[1];

async function visit(options, fragment, body, prepare = async () => {}) {
  const { page, problems, close } = await open(shared.browser, { reducedMotion: "reduce", ...options });
  // Leaving a page aborts its downloads, and turning JavaScript off blocks the program.
  const isExpected = (problem) => problem.startsWith(options.javaScriptEnabled === false ? "csp" : "net::ERR_ABORTED");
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

async function assertAccessible(page) {
  const violations = await audit(page);
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
}

/** Fails if a part of the page is outside the window, or the drawing has less than half of it. */
async function assertFits(page, what) {
  const { outside, share } = await page.evaluate(() => {
    const parts = document.querySelectorAll(".demo :is(header > *, .demo-sentence, .frame-control *, .frame-navigation > *)");
    const isOutside = ({ left, top, right, bottom }) => left < 0 || top < 0 || right > innerWidth + 1 || bottom > innerHeight + 1;
    const { width, height } = document.querySelector(".demo-stage").getBoundingClientRect();
    const outside = [...parts].filter((part) => isOutside(part.getBoundingClientRect())).map((part) => part.outerHTML);
    return { outside, share: (width * height) / (innerWidth * innerHeight) };
  });
  assert.deepEqual(outside, [], what);
  assert.ok(share >= 0.5, `${what}: the drawing has ${share} of the window`);
}

describe("the start page", () => {
  test("is readable without JavaScript, and lists every demo", () =>
    visit({ ...PROJECTOR, javaScriptEnabled: false }, "", async (page) => {
      await page.getByText("Quorate is a replicated key-value store").waitFor();
      for (const [id, { title, summary }] of Object.entries(demos)) {
        assert.ok((await page.locator(`.cards [href="#demo=${id}"]`).textContent()).endsWith(title + summary), id);
      }
    }));

  test("shows a running cluster, and leads to demos, lessons, the sandbox and the manual", () =>
    visit({ ...PROJECTOR, reducedMotion: "no-preference" }, "", async (page) => {
      const canvas = page.locator(".live-cluster canvas");
      const first = await canvas.evaluate((element) => element.toDataURL());
      await page.waitForFunction((old) => document.querySelector(".live-cluster canvas").toDataURL() !== old, first);
      await page.getByRole("button", { name: "Pause" }).click();
      await assertAccessible(page);
      for (const [name, goal] of [
        ["Start with consistent hashing", '.demo[data-state="still"]'],
        ["Lessons", "dialog[open]"],
        ["Open the sandbox", '.app[data-state="ready"]'],
        ["Install", "h1#installation"],
      ]) {
        await page.getByRole("link", { name, exact: true }).click();
        await page.locator(goal).waitFor();
        assert.equal(await page.locator(".start").isVisible(), false, name);
        if (name === "Install") await assertAccessible(page);
        else await page.goBack();
      }
    }));
});

describe("every step is true, and fits each screen", () => {
  IDS.forEach((id, index) => {
    test(id, () =>
      visit({ ...PHONE, colorScheme: index % 2 ? "dark" : "light" }, `#demo=${id}`, async (page) => {
        const { steps, lessons } = demos[id];
        for (let step = 1; step <= steps.length; step += 1) {
          await shows(page, step);
          assert.deepEqual(await page.locator(".demo-problem").allTextContents(), []);
          assert.notEqual(await page.locator("#sheet-about:not(:empty)").textContent(), "", "the drawing has a text alternative");
          // The phone is the tightest fit for a sentence, and `rehearsal` checks the drawings at every size.
          for (const { viewport } of steps[step - 1].controls ? [PROJECTOR, LAPTOP, PHONE] : [PHONE]) {
            await page.setViewportSize(viewport);
            await assertFits(page, `step ${step} at ${viewport.width}`);
          }
          if (step === steps.length) await assertAccessible(page);
          await page.getByRole("button", { name: "Next", exact: true }).tap();
        }
        await shows(page, steps.length + 1);
        await assertAccessible(page);
        assert.equal(await page.locator('.demo-summary [href^="#lesson="]').count(), lessons.length);
        assert.notEqual(lessons.length, 0);
        await page.getByRole("link", { name: "Keep going with this cluster" }).tap();
        await page.locator('.app[data-state="ready"]').waitFor();
        await page.locator(`.stage[data-view^="${steps.at(-1).view.replace("versions", "vector")}" i]`).waitFor();
      }),
    );
  });
});

describe("presenting", () => {
  test("arrow keys and a clicker move both ways, also during an animation, and each step has an address", () =>
    visit({ ...PROJECTOR, reducedMotion: "no-preference" }, "#demo=quorums", async (page) => {
      await shows(page, 1);
      const first = await sentence(page);
      for (const key of ["ArrowRight", "PageDown", "PageDown", "ArrowLeft", "Space"]) await page.keyboard.press(key);
      await shows(page, 4);
      assert.match(page.url(), /#demo=quorums&step=4$/);
      const fourth = [await sentence(page), await page.locator("canvas").evaluate((canvas) => canvas.width)];
      await page.reload();
      await shows(page, 4);
      assert.deepEqual([await sentence(page), await page.locator("canvas").evaluate((canvas) => canvas.width)], fourth);
      for (const key of ["PageUp", "PageUp", "PageUp", "PageUp"]) await page.keyboard.press(key);
      await shows(page, 1);
      assert.equal(await sentence(page), first);
    }));

  test("slides embed a demo and drive it by messages", () =>
    visit(PROJECTOR, "manual/docs/demos.html", async (page) => {
      await page.evaluate((address) => {
        window.heard = [];
        addEventListener("message", ({ data }) => window.heard.push(data));
        document.body.innerHTML = `<iframe src="${address}?embed=1#demo=quorums&step=2" width="800" height="450"></iframe>`;
      }, shared.files.address);
      const frame = page.frameLocator("iframe");
      await shows(frame, 2);
      assert.equal(await frame.getByRole("navigation", { name: "Site" }).count(), 0);
      await page.evaluate(() => frames[0].postMessage("quorate next", "*"));
      await shows(frame, 3);
      await page.waitForFunction((line) => window.heard.includes(line), `quorate step 3 of ${demos.quorums.steps.length}`);
    }));
});

describe("a teacher's own demo", () => {
  const host = (text) => (page) => page.route("**/course/mine.json", (route) => route.fulfill({ body: text }));

  test("is hosted beside the page; its control changes the run, and its terms are explained", () =>
    visit(
      PROJECTOR,
      "#demo=course/mine.json&step=2",
      async (page) => {
        await shows(page, 2);
        assert.match(await sentence(page), /is acknowledged/);
        await page.locator(".demo-term").click();
        await page.locator(".demo-definition", { hasText: JSON.parse(example).terms.quorum }).waitFor();
        await page.getByRole("slider").press("End");
        await page.locator(".demo-sentence", { hasText: "fails" }).waitFor();
        await page.reload();
        await page.locator(".demo-sentence", { hasText: "fails" }).waitFor();
        assert.deepEqual(await page.locator(".demo-problem").allTextContents(), []);
      },
      host(example),
    ));

  test("is dropped on the page, and its text stays text", () =>
    visit(PROJECTOR, "#demo=quorums", async (page) => {
      await shows(page, 1);
      const say = "<img src=x> is text";
      for (const title of ["First draft", "Second draft"]) {
        const dataTransfer = await page.evaluateHandle((text) => {
          const data = new DataTransfer();
          data.items.add(new File([text], "mine.json"));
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
    ["an unknown id", "paxos", "", /no demo called “paxos”/],
    ["a file on another site", "//127.0.0.1:1/mine.json", "", /is on another site/],
  ]) {
    test(`${name} is reported`, () =>
      visit(PROJECTOR, `#demo=${source}`, async (page) => assert.match(await page.getByRole("alert").textContent(), message), host(text)));
  }
});
