// Every fault that the stage offers, by mouse and by keyboard alone: it does what its name says, the page says so, and one
// press mends it. Every wait is for something to be seen.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { cluster, faulty, pages } from "./pages.mjs";
import { press, touch } from "./stage.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };

const onPage = pages({ pace: "1/10" });
/** Here the page always has more to do, and lets the browser go on in between. */
const onBusyPage = pages({
  prepare: (page) =>
    page.addInitScript(() => {
      const [now, wait] = [Date.now, setTimeout];
      let passed = 0;
      Date.now = () => now() + (passed += 100);
      globalThis.setTimeout = (then, ms, ...rest) => wait(then, ms || 50, ...rest);
    }),
});

/** A menu entry, its key, the nodes it is for, and how the page says what is wrong then. */
const FAULTS = [
  ["Crash", "c", ["B"], "B crashed"],
  ["Stop", "o", ["B"], "B stopped"],
  ["Pause", "z", ["B"], "B paused"],
  ["Slow", "w", ["B"], "B slow by 50.0 ms"],
  ["Clock +", "+", ["B"], "B clock ahead by 300 ms"],
  ["Clock −", "-", ["B"], "B clock behind by 300 ms"],
  ["Cut", "x", ["B", "D"], "B ↔ D cut"],
  ["Cut B→D", "X", ["B", "D"], "B → D cut"],
  ["Lossy", "y", ["B", "D"], "B ↔ D loses 30 %"],
  ["Slow link", "Y", ["B", "D"], "B ↔ D slow"],
  ["Partition with D", "p", ["B", "D"], "split A C E | B D"],
  ["Lose disk", "d", ["B"], "B crashed"],
];

const happened = (page, text) => page.locator(".story", { hasText: text }).first().waitFor();

/** Goes round the ring with the arrow keys and marks these nodes. */
async function markByKeyboard(page, names) {
  await page.keyboard.press("Escape");
  await page.keyboard.press("g");
  await page.locator(".node:focus").waitFor();
  await page.keyboard.press("Home");
  for (const name of ["A", "B", "C", "D"]) {
    await page.locator(`.node:focus[data-node="${name}"]`).waitFor();
    if (names.includes(name)) await page.keyboard.press("Space");
    await page.keyboard.press("ArrowRight");
  }
}

describe("each fault is done, said and mended", () => {
  test("by mouse", () =>
    onPage(DESK, async (page) => {
      for (const [name, , nodes, said] of FAULTS) {
        await touch(page, /[↔→]/u.test(said) ? `Link ${nodes.join("–")}` : `Node ${nodes[0]}`, name);
        await faulty(page, said);
        await cluster(page, said);
        await faulty(page);
      }
    }));

  test("by keyboard alone", () =>
    onPage(DESK, async (page) => {
      for (const [, key, nodes, said] of FAULTS) {
        await markByKeyboard(page, nodes);
        await page.keyboard.press(key);
        await faulty(page, said);
        await page.locator(".cluster-menu summary").press("Enter");
        await page.locator(".active-faults li button").first().press("Enter");
        await faulty(page);
      }
    }));
});

test("a key that means something on the ring means nothing else, however busy the page is", () =>
  onBusyPage(DESK, async (page) => {
    await markByKeyboard(page, ["B", "D"]);
    await page.keyboard.press("x");
    await faulty(page, "B ↔ D cut");
    assert.equal(await page.locator("button.play").getAttribute("aria-label"), "Pause", "time still passes");
  }));

test("a node that stands still says so on the ring and in the inspector, where it can be told to go on", () =>
  onPage(DESK, async (page) => {
    await touch(page, "Node C", "Pause");
    await page.locator('.node.paused[data-node="C"]').waitFor();
    const inspector = page.locator(".inspector");
    await inspector.locator(".ailment", { hasText: "Paused" }).waitFor();
    await inspector.getByRole("button", { name: "Resume" }).click();
    await page.locator('.node.alive[data-node="C"]').waitFor();
  }));

test("an old copy of a disk takes its place, once one was put aside", () =>
  onPage(DESK, async (page) => {
    await press(page, "Node B");
    await page.keyboard.press("O");
    await page.locator(".remark", { hasText: "There is no copy of its disk" }).waitFor();
    await touch(page, "Node B", "Copy disk");
    await page.keyboard.press("Escape");
    await happened(page, "you copied B’s disk");
    await touch(page, "Node B", "Old disk");
    await page.keyboard.press("Escape");
    await happened(page, "restored from an old backup");
    await faulty(page, "B crashed");
  }));

test("a newcomer is seen to take its part of the ring, and a node that leaves hands over its own", () =>
  onPage(DESK, async (page) => {
    await cluster(page, "Add node");
    await page.getByLabel(/Syncing, \d+ of 64 slices/u).first().waitFor();
    await page.locator(".inspector .facts", { hasText: "of 64 slices" }).waitFor();
    await page.locator(".inspector .facts", { hasText: "of 64 slices" }).waitFor({ state: "detached" });
    await touch(page, "Node E", "Leave");
    await page.locator('.node.leaving[data-node="E"]').waitFor();
    await page.keyboard.press("Escape");
    await happened(page, "E left");
  }));
