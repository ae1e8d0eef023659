// The playground's frame as a newcomer finds it: a large stage, panes that close, and ways to the rest of the site.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { cluster, faulty, pages, ready, shared, showView, speedUp } from "./pages.mjs";
import { choose, entries, press } from "./stage.mjs";

const LAPTOP = { viewport: { width: 1366, height: 650 }, defaultPanes: true };
const PROJECTOR = { viewport: { width: 1280, height: 720 }, defaultPanes: true };
const PHONE = { viewport: { width: 390, height: 664 }, hasTouch: true, isMobile: true };
const DRAWINGS = ["Ring", "Quorums", "Gossip", "Vector clocks", "Merkle", "Raft"];
const CONTROLS_MAX = 20;
/** Everything that the sandbox offers, by the control whose click reveals it. */
const OFFERS = {
  "": ["Course", "Lessons", "Docs", "Share", "Light or dark", "Help", "Write sample keys", "Play", "Undo", "Moment of the run", "Speed"],
  "View:": [...DRAWINGS, "History", "Metrics", "Layers of the drawing"],
  Cluster: ["Add node", "Heal all", "Start chaos", "New run", "replicas N"],
  "More playback controls": ["Step back", "Step", "a node is suspected"],
  Requests: [
    ...["Client", "Target node", "put", "get", "delete", "Key", "Value", "TTL", "Strong key", "Send", "Send the command"],
    ...["read quorum R", "write quorum W", "strict quorum", "a write replaces", "operations", "reads", "keys", "skew", "Start workload"],
  ],
  Diagram: ["by order", "as text", "Zoom in"],
  Inspector: ["What happened, newest first"],
  Help: ["Search commands"],
};
const SPOT_OFFERS = {
  "Node A": ["Crash", "Stop", "Pause", "Slow", "Clock +", "Clock −", "Lose disk", "Copy disk", "Leave", "Isolate", "Partition with B", "Inspect"],
  "Node B": ["Elect", "Cut link to A"],
  "Link A–D": ["Cut", "Cut A→D", "Lossy", "Slow link"],
  "Client bob": ["Read", "Write"],
};

const onPage = pages();
const toggle = (page, name) => page.locator(".pane-toggles").getByRole("button", { name });
const canvas = (page) => page.locator(".stage canvas").boundingBox();

async function writeSamples(page) {
  await speedUp(page, "1/10");
  await page.getByRole("button", { name: "Write sample keys" }).click();
  await page.locator(".console .history li", { hasText: "put cart milk" }).locator(".outcome.ok").waitFor({ state: "attached" });
}

async function assertLargeStage(page, what) {
  // In one script, because controls that come or go move the canvas.
  const [{ width, height, y }, ...controls] = await page.evaluate(() => {
    const parts = [document.querySelector(".stage canvas"), ...document.querySelectorAll(".stage-head, .sheet-choice")];
    return parts.map((part) => part.getBoundingClientRect().toJSON());
  });
  const size = page.viewportSize();
  assert.ok(width * height >= (size.width * size.height) / 2, `${what}: the canvas is ${width} by ${height}`);
  for (const box of controls) {
    assert.ok(box.y + box.height <= y + 0.5, `${what}: the controls are above the canvas`);
  }
}

describe("the drawing has half of the window", () => {
  for (const options of [LAPTOP, PROJECTOR]) {
    test(`at ${options.viewport.width} by ${options.viewport.height}, in the sandbox and in lessons`, () =>
      onPage(options, async (page) => {
        await writeSamples(page);
        for (const name of DRAWINGS) {
          await showView(page, name);
          await assertLargeStage(page, name);
        }
        for (const id of ["old-news", "one-in-five-hundred", "who-may-lead"]) {
          const before = await page.locator(".lesson h2").allTextContents();
          await page.evaluate((hash) => (location.hash = hash), `lesson=${id}`);
          await page.locator('.lesson[aria-busy="false"] h2').filter(before[0] ? { hasNotText: before[0] } : {}).waitFor();
          await assertLargeStage(page, id);
        }
      }));
  }
});

describe("a pane", () => {
  test("is closed and opened by keyboard, and stays as it was left", () =>
    onPage(LAPTOP, async (page) => {
      const panes = [["Requests", ".left", "visible"], ["Diagram", ".space-time", "visible"], ["Inspector", ".right", "visible"]];
      for (const [name, part, state] of panes) {
        assert.equal(await page.locator(part).isVisible(), state === "hidden", `${name} at first`);
        await toggle(page, name).press("Enter");
        await page.locator(part).waitFor({ state });
        await toggle(page, name).and(page.locator(`[aria-pressed="${state === "visible"}"]`)).waitFor();
      }
      await page.reload();
      await ready(page);
      for (const [, part, state] of panes) await page.locator(part).waitFor({ state });
      for (const key of ["A", "T", "I"]) await page.keyboard.press(key);
      await page.locator(".right").waitFor({ state: "hidden" });
      assert.equal((await page.locator(".stage").boundingBox()).width, LAPTOP.viewport.width);
      await page.keyboard.press("c");
      await page.locator(".sentence").getByText("Pick a node first").waitFor();
    }));

  test("does not open under the pointer, but for a request that is selected", () =>
    onPage(LAPTOP, async (page) => {
      const before = await canvas(page);
      await press(page, "Node B");
      assert.deepEqual(await canvas(page), before);
      await choose(page, "Inspect");
      await page.locator(".inspector", { hasText: "Node B" }).waitFor();
      await page.keyboard.press("Escape");
      await page.locator(".right").waitFor({ state: "hidden" });

      await writeSamples(page);
      await toggle(page, "Requests").click();
      await page.locator(".console .history button").last().click();
      await page.locator(".inspector", { hasText: "W = 2 met" }).waitFor();
      await page.locator(".pane-close").click();
      await page.locator(".right").waitFor({ state: "hidden" });
    }));
});

test("the sandbox says what to touch, and has few controls at any size", () =>
  onPage({ viewport: { width: 2560, height: 1440 }, defaultPanes: true }, async (page) => {
    await page.locator(".sentence", { hasText: "a node to crash it" }).waitFor();
    for (const prepare of [ready, writeSamples]) {
      await prepare(page);
      for (const viewport of [page.viewportSize(), PHONE.viewport, PROJECTOR.viewport]) {
        await page.setViewportSize(viewport);
        // The drawing has one tab stop, and counts as one control.
        const controls = await page.locator(":is(a, button, input, select, summary, [role=button], [role=tab], [role=toolbar]):not(.spot):visible").count();
        assert.ok(controls <= CONTROLS_MAX, `${controls} controls at ${viewport.width} pixels`);
      }
    }
  }));

test("everything that the sandbox offers is within two clicks", () =>
  onPage({ ...PROJECTOR, reducedMotion: "reduce" }, async (page) => {
    const control = (name) =>
      page.locator(":is(a, button, summary, select)", { hasText: new RegExp(name) }).or(page.getByLabel(new RegExp(`^${name}`))).and(page.locator(".app :visible:not(.spot)")).first();
    for (const [name, wanted] of Object.entries(SPOT_OFFERS)) {
      const offered = await entries(page, name);
      assert.deepEqual(wanted.filter((entry) => !offered.includes(entry)), [], name);
    }
    for (const [opener, names] of Object.entries(OFFERS)) {
      if (opener) await control(opener).click();
      for (const name of names) await control(name).waitFor();
      await page.keyboard.press("Escape");
    }
  }));

test("nodes are marked for a fault in every drawing", () =>
  onPage(PROJECTOR, async (page) => {
    await writeSamples(page);
    await page.keyboard.press("Space");
    for (const name of DRAWINGS) {
      await showView(page, name);
      for (const [node, isMarked] of [["A", true], ["E", true], ["A", false]]) {
        await press(page, `Node ${node}`, { shift: true });
        await page.locator(`.spot[data-node="${node}"][aria-pressed="${isMarked}"]`).waitFor({ state: "attached" });
      }
      await page.keyboard.press("z");
      await faulty(page, "E paused");
      await cluster(page, "Resume: E paused");
      await faulty(page);
    }
  }));

test("the layers of a drawing are chosen from a menu, until another view is shown", () =>
  onPage(PROJECTOR, async (page) => {
    const [menu, layer] = [page.locator(".view-menu summary"), page.locator(".view-menu input").first()];
    await menu.press("Enter");
    const isDefault = await layer.isChecked();
    await layer.press("Space");
    await page.keyboard.press("Escape");
    await layer.waitFor({ state: "hidden" });
    assert.equal(await layer.isChecked(), !isDefault);
    await showView(page, "History");
    await showView(page, "Ring");
    assert.equal(await layer.isChecked(), isDefault);
  }));

test("Esc and / move the focus before the next key arrives, however busy the page is", () =>
  onPage(PROJECTOR, async (page) => {
    await page.keyboard.press("/");
    await page.locator("#command-line:focus").waitFor();
    // Nothing renders during one script, as on a busy page.
    const focused = await page.evaluate(() =>
      ["Escape", "/", "Escape"].map((key) => {
        document.activeElement.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
        return document.activeElement.id;
      }),
    );
    assert.deepEqual(focused, ["", "command-line", ""]);
  }));

test("the header and the palette lead to the rest of the site", () =>
  onPage(
    PROJECTOR,
    async (page) => {
      await page.getByRole("dialog", { name: "Lessons" }).waitFor();
      await page.keyboard.press("Escape");
      await page.locator("dialog[open]").waitFor({ state: "detached" });
      const links = await page.locator(".app header a").evaluateAll((all) => all.map((link) => link.getAttribute("href")));
      assert.deepEqual(links, ["#", "#demos", "#lessons", "./manual/index.html"]);
      await page.keyboard.press("Control+k");
      await page.locator(".palette input").fill("demo merkle");
      await page.keyboard.press("Enter");
      await page.waitForURL(/#demo=merkle-trees/);
    },
    `${shared.files.address}#lessons`,
  ));

test("every menu fits a phone", () =>
  onPage(PHONE, async (page) => {
    const menus = await page.locator("details.menu").all();
    assert.equal(menus.length, 3);
    for (const menu of menus) {
      await menu.locator("summary").tap();
      await menu.locator(".menu-items").waitFor();
      const { x, y, width, height } = await menu.locator(".menu-items").boundingBox();
      assert.ok(x >= 0 && y >= 0 && x + width <= PHONE.viewport.width && y + height <= PHONE.viewport.height, await menu.textContent());
      await page.touchscreen.tap(200, 20);
      await menu.locator(".menu-items").waitFor({ state: "hidden" });
    }
  }));
