// The space-time diagram, the inspector's "why", History and Metrics, as a person uses them. Every wait is for something
// to be seen; the moment of each test is reached and not slept for.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { until } from "./cluster.mjs";
import { pages, showView } from "./pages.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { viewport: { width: 360, height: 780 }, hasTouch: true, isMobile: true };

const onPage = pages({ pace: "1/10" });

async function type(page, line) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
}

const answered = (page, what) =>
  page.locator(".console .history li", { hasText: what }).last().locator(".outcome", { hasText: "ok" }).waitFor({ state: "attached" });

/** A write that D cannot be told of, for nothing reaches it. */
async function missedWrite(page) {
  await type(page, "split D");
  await type(page, "put cart milk");
  await answered(page, "put cart milk");
  await page.locator("#command-line").blur();
  await page.keyboard.press("Space");
  await page.getByRole("button", { name: "Play", exact: true }).waitFor();
}

/** Lets a paused cluster go on until its clock has moved. */
async function letTimePass(page) {
  const clock = page.locator(".now b");
  const before = await clock.textContent();
  await page.keyboard.press("Space");
  await until("the clock moves", async () => (await clock.textContent()) !== before);
  await page.keyboard.press("Space");
  await page.getByRole("button", { name: "Play", exact: true }).waitFor();
}

const lanes = (page) => page.locator(".lanes");
const focused = (page) => page.locator("#focused-event").textContent();
const saidOther = (page, old) =>
  page.waitForFunction((said) => !["", said].includes(document.querySelector("#focused-event").textContent), old);

/** Waits for the frame after the next one: by then what was just done is drawn. */
const drawn = (page) => page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));

describe("the space-time diagram", () => {
  test("is walked by keyboard: along lanes, to causes, and into the inspector", async () => {
    await onPage(DESK, async (page) => {
      await missedWrite(page);
      await lanes(page).focus();
      await page.keyboard.press("ArrowLeft");
      await saidOther(page, "");
      const first = await focused(page);
      await page.keyboard.press("ArrowLeft");
      await saidOther(page, first);
      await page.keyboard.press("Enter");
      await page.locator(".inspector .eyebrow", { hasText: "Event" }).waitFor();
      await page.locator(".inspector .account h2").first().waitFor();
    });
  });

  test("shows only what is asked for, and searches backwards with Enter", async () => {
    await onPage(DESK, async (page) => {
      await missedWrite(page);
      const filter = page.locator(".lanes-filter");
      const copies = (pressed) => page.getByRole("button", { name: "copy", exact: true, pressed });
      await filter.fill("kind:copy key:cart");
      await copies(true).waitFor();
      await filter.press("Enter");
      await saidOther(page, "");
      const found = await focused(page);
      assert.match(found, /cart/u);
      await filter.press("Enter");
      await saidOther(page, found);
      await copies(true).click();
      await copies(false).waitFor();
      assert.equal(await filter.inputValue(), "key:cart");
      await filter.fill("key:cart stored");
      await page.getByRole("button", { name: "as text" }).click();
      await page.locator(".event-list li").first().waitFor();
      const rows = page.locator(".event-list button");
      await rows.first().waitFor();
      for (const row of await rows.allTextContents()) assert.match(row, /stored cart/u);
    });
  });

  test("is zoomed, moved and turned to the order of events, by mouse and by keyboard", async () => {
    await onPage(DESK, async (page) => {
      await missedWrite(page);
      const now = page.getByRole("button", { name: "now", exact: true });
      assert.ok(await now.isDisabled(), "it follows the clock");
      await lanes(page).focus();
      await page.keyboard.press("PageUp");
      await page.waitForFunction(() => !document.querySelector(".follow").disabled);
      await page.keyboard.press("End");
      await page.waitForFunction(() => document.querySelector(".follow").disabled);
      await lanes(page).hover();
      await page.mouse.wheel(0, -300);
      await page.getByRole("button", { name: "Zoom in (+)" }).click();
      await page.waitForFunction(() => !document.querySelector(".follow").disabled);
      await page.getByRole("button", { name: "by order" }).click();
      await page.locator('.family[aria-pressed="true"]', { hasText: "by order" }).waitFor();
      await now.click();
      await page.waitForFunction(() => document.querySelector(".follow").disabled);
    });
  });

  test("folds gossip by order, and shows by time what is pressed of it", async () => {
    await onPage(DESK, async (page) => {
      await missedWrite(page);
      await page.getByRole("button", { name: "by order" }).click();
      const byOrder = page.locator('.family[aria-pressed="true"]', { hasText: "by order" });
      await byOrder.waitFor();
      const box = await lanes(page).boundingBox();
      await until("a stretch of gossip is there to be pressed", async () => {
        // Above the lanes there is nothing else to press.
        for (let x = box.x + box.width - 16; x > box.x; x -= 10) {
          await page.mouse.click(x, box.y + 3);
          if ((await byOrder.count()) === 0) return true;
        }
        await letTimePass(page);
        return false;
      });
      assert.ok(await page.getByRole("button", { name: "now", exact: true }).isEnabled(), "it shows that stretch");
    });
  });

  test("shows what an event came of and what came of it while the pointer is on it", async () => {
    await onPage(DESK, async (page) => {
      await missedWrite(page);
      const picture = () => page.locator(".lanes canvas").evaluate((canvas) => canvas.toDataURL());
      // The first lane is that of alice, who has just written.
      const box = await lanes(page).boundingBox();
      // What a busy browser draws late changes the picture, too: only then is there another round.
      await until("the picture changes with the pointer, and back", async () => {
        await page.locator(".app h1").hover();
        await drawn(page);
        const calm = await picture();
        for (let x = box.x + box.width - 20; x > box.x && (await picture()) === calm; x -= 15) {
          await page.mouse.move(x, box.y + 22);
          await drawn(page);
        }
        const lit = await picture();
        // A busy machine pauses so late that the write has left the window.
        if (lit === calm) await page.getByRole("button", { name: "Earlier (Page up)" }).click();
        await page.locator(".app h1").hover();
        await drawn(page);
        return lit !== calm && (await picture()) === calm;
      });
    });
  });

  test("has a place for every finger at 360 pixels", async () => {
    await onPage(PHONE, async (page) => {
      await page.getByRole("button", { name: "Diagram", exact: true }).tap();
      await lanes(page).waitFor();
      const right = await page.locator(".space-time").evaluate((pane) => pane.getBoundingClientRect().right);
      assert.ok(right <= 360, `it ends at ${right} pixels`);
      const small = await page.locator(".lanes-bar button").evaluateAll((buttons) =>
        buttons.filter((button) => button.offsetHeight < 44).map((button) => button.textContent));
      assert.deepEqual(small, []);
    });
  });
});

describe("why", () => {
  test("a write was missed is said in words, and its causes can be gone to", async () => {
    await onPage(DESK, async (page) => {
      await missedWrite(page);
      await page.locator(".console .history button").last().click();
      const account = page.locator(".inspector .account", { hasText: "Why did D miss it?" });
      await account.waitFor();
      assert.match(await account.locator(".answer").textContent(), /^D missed this write because the link . → D was cut [\d.]+ m?s earlier\.$/u);
      await account.locator("button.cause").first().click();
      await page.locator(".inspector .eyebrow", { hasText: "Event" }).waitFor();
      await page.keyboard.press("Escape");
    });
  });
});

describe("the views", () => {
  test("History shows every operation with its verdict, and a click or an arrow selects", async () => {
    await onPage(DESK, async (page) => {
      await type(page, "put cart milk");
      await answered(page, "put cart milk");
      await type(page, "get cart");
      await page.locator(".console .history li", { hasText: "get cart" }).last().locator(".outcome", { hasText: "milk" }).waitFor({ state: "attached" });
      await page.locator("#command-line").blur();
      await page.keyboard.press("Space");
      await showView(page, "History");
      const intervals = page.locator(".intervals .interval");
      await intervals.nth(1).waitFor();
      for (const label of await intervals.evaluateAll((all) => all.map((one) => one.getAttribute("aria-label")))) {
        assert.match(label, /: (?:ok|in flight)$/u);
      }
      await intervals.first().click();
      await page.locator('.intervals [aria-current="true"]').waitFor();
      await page.keyboard.press("ArrowRight");
      await page.locator(".inspector .title", { hasText: "get" }).waitFor();
    });
  });

  test("Metrics show small multiples with their values in words, and what was done", async () => {
    await onPage(DESK, async (page) => {
      await missedWrite(page);
      await showView(page, "Metrics");
      const charts = page.locator(".chart svg");
      await charts.first().waitFor();
      assert.equal(await charts.count(), 9);
      const labels = await charts.evaluateAll((all) => all.map((one) => one.getAttribute("aria-label")));
      assert.match(labels[0], /^Latency: p99 \d+.* ms now, p50 \d+.* ms now/u);
      assert.match(labels[1], /^Success: {2}100 % now/u);
      await page.locator(".deeds li", { hasText: "cut" }).first().waitFor();
    });
  });
});
