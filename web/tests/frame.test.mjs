// The playground's frame as a newcomer finds it: a large stage, panes that close, and ways to the rest of the site.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { pages, ready, shared, speedUp } from "./pages.mjs";

const LAPTOP = { viewport: { width: 1366, height: 650 }, defaultPanes: true };
const PROJECTOR = { viewport: { width: 1280, height: 720 }, defaultPanes: true };
const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };
const DRAWINGS = ["Ring", "Quorums", "Gossip", "Vector clocks", "Merkle", "Raft"];
/** The most controls on the first screen, around the drawing, counting each tab and each node. */
const CONTROLS_MAX = 50;

const onPage = pages();
const tab = (page, name) => page.getByRole("tab", { name, exact: true });
const toggle = (page, name) => page.locator(".pane-toggles").getByRole("button", { name });
const canvas = (page) => page.locator(".stage canvas").boundingBox();

async function show(page, name) {
  await tab(page, name).click();
  await page.getByRole("tab", { name, exact: true, selected: true }).waitFor();
}

async function writeSamples(page) {
  await speedUp(page, "1/10");
  await page.getByRole("button", { name: "Write sample keys" }).click();
  await page.locator(".console .history li", { hasText: "put cart milk" }).locator(".outcome.ok").waitFor();
}

async function assertLargeStage(page, what) {
  const { width, height, y } = await canvas(page);
  const size = page.viewportSize();
  assert.ok(width * height >= (size.width * size.height) / 2, `${what}: the canvas is ${width} by ${height}`);
  for (const part of await page.locator(".stage-head, .sheet-choice").all()) {
    const box = await part.boundingBox();
    assert.ok(box.y + box.height <= y + 0.5, `${what}: the tabs and the controls are above the canvas`);
  }
}

describe("the drawing has half of the window", () => {
  for (const options of [LAPTOP, PROJECTOR]) {
    test(`at ${options.viewport.width} by ${options.viewport.height}, in the sandbox and in lessons`, () =>
      onPage(options, async (page) => {
        await writeSamples(page);
        for (const name of DRAWINGS) {
          await show(page, name);
          await assertLargeStage(page, name);
        }
        for (const id of ["old-news", "one-in-five-hundred", "who-may-lead"]) {
          const before = await page.locator(".left .lesson h2").allTextContents();
          await page.evaluate((hash) => (location.hash = hash), `lesson=${id}`);
          await page.locator('.left .lesson[aria-busy="false"] h2').filter(before[0] ? { hasNotText: before[0] } : {}).waitFor();
          await assertLargeStage(page, id);
          const overflowing = await page.locator(".history .who").evaluateAll((all) => all.filter((who) => who.scrollWidth > who.clientWidth && getComputedStyle(who).overflow === "visible").length);
          assert.equal(overflowing, 0, "no client's name runs into its request");
        }
        const [heading, tools] = [await page.locator(".faults h2").boundingBox(), await page.locator(".tools").boundingBox()];
        assert.ok(heading.y < tools.y, "the heading is above the tools, also after a lesson without tools");
      }));
  }
});

describe("a pane", () => {
  test("is closed and opened by keyboard, and stays as it was left", () =>
    onPage(LAPTOP, async (page) => {
      const controls = await page.locator("button, a, input, select, summary").evaluateAll((all) => all.filter((one) => one.checkVisibility() && !one.closest(".stage-view")).length);
      assert.ok(controls <= CONTROLS_MAX, `${controls} controls`);
      await page.getByRole("button", { name: "More options" }).press("Enter");
      await page.getByLabel("Strong key").waitFor();
      const panes = [["Controls", ".left", "hidden"], ["Diagram", ".space-time", "visible"], ["Inspector", ".right", "visible"]];
      for (const [name, part, state] of panes) {
        assert.equal(await page.locator(part).isVisible(), state === "hidden", `${name} at first`);
        await toggle(page, name).press("Enter");
        await page.locator(part).waitFor({ state });
        assert.equal(await toggle(page, name).getAttribute("aria-pressed"), String(state === "visible"));
      }
      await page.reload();
      await ready(page);
      for (const [, part, state] of panes) await page.locator(part).waitFor({ state });
      for (const key of ["T", "I"]) await page.keyboard.press(key);
      await page.locator(".right").waitFor({ state: "hidden" });
      assert.equal((await canvas(page)).width, LAPTOP.viewport.width);
      await page.keyboard.press("c");
      await page.locator(".status-line").getByText("Pick a node first").waitFor();
    }));

  test("does not open under the pointer, but for a request that is selected", () =>
    onPage(LAPTOP, async (page) => {
      const before = await canvas(page);
      await page.locator('.node[data-node="B"]').click();
      const inspect = page.getByRole("button", { name: "Inspect node B" });
      await inspect.waitFor();
      assert.deepEqual(await canvas(page), before);
      await inspect.click();
      await page.locator(".inspector", { hasText: "Node B" }).waitFor();
      await page.keyboard.press("Escape");
      await page.locator(".right").waitFor({ state: "hidden" });

      await writeSamples(page);
      await page.locator(".console .history button").last().click();
      await page.locator(".inspector", { hasText: "W = 2 met" }).waitFor();
      await page.locator(".pane-close").click();
      await page.locator(".right").waitFor({ state: "hidden" });
    }));
});

test("a node is picked for a fault in every view", () =>
  onPage(PROJECTOR, async (page) => {
    await writeSamples(page);
    await show(page, "History");
    await page.locator(".picks").getByRole("button", { name: "C" }).click();
    await page.locator(".tools").getByRole("button", { name: "Crash" }).click();
    await page.locator(".active-faults li", { hasText: "C crashed" }).waitFor();
    await page.getByRole("button", { name: "Restart: C crashed" }).click();
    await page.keyboard.press("Space");
    for (const name of ["Quorums", "Gossip", "Raft"]) {
      await show(page, name);
      await page.locator(".picks").getByRole("button", { name: "A" }).click();
      await page.locator(".picks").getByRole("button", { name: "E" }).click();
      await page.locator(".sheet-target.marked").first().click({ force: true, modifiers: ["Shift"] });
      await page.locator(".targets", { hasText: /^Applies to [AE]$/ }).waitFor();
      await page.keyboard.press("Escape");
    }
  }));

test("the layers of a drawing are chosen from a menu, until another view is shown", () =>
  onPage(PROJECTOR, async (page) => {
    const [menu, layer] = [page.locator(".layer-menu summary"), page.locator(".layer-menu input").first()];
    await menu.press("Enter");
    const isDefault = await layer.isChecked();
    await layer.press("Space");
    await page.keyboard.press("Escape");
    await layer.waitFor({ state: "hidden" });
    assert.equal(await layer.isChecked(), !isDefault);
    await show(page, "History");
    await show(page, "Ring");
    assert.equal(await layer.isChecked(), isDefault);
  }));

test("the header and the palette lead to the rest of the site", () =>
  onPage(
    PROJECTOR,
    async (page) => {
      await page.getByRole("dialog", { name: "Lessons" }).waitFor();
      await page.keyboard.press("Escape");
      await page.locator("dialog[open]").waitFor({ state: "detached" });
      const links = await page.locator(".app header a").evaluateAll((all) => all.map((link) => link.getAttribute("href")));
      assert.deepEqual(links, ["#", "#demos", "./manual/index.html"]);
      await page.keyboard.press("Control+k");
      await page.locator(".palette input").fill("demo merkle");
      await page.keyboard.press("Enter");
      await page.waitForURL(/#demo=merkle-trees/);
    },
    `${shared.files.address}#lessons`,
  ));

test("a phone shows every tab and the site's navigation at once", () =>
  onPage(PHONE, async (page) => {
    const parts = await page.locator('[role="tab"], .site-nav > *').all();
    assert.equal(parts.length, 11);
    for (const part of parts) {
      const { x, width } = await part.boundingBox();
      assert.ok(x >= 0 && x + width <= PHONE.viewport.width, await part.textContent());
    }
  }));
