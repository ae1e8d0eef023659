// A page for each test of a file: one browser and one server of the built page for all of them. It never says what a test
// looks at.
import assert from "node:assert/strict";
import { after, before } from "node:test";
import { launch, load, open, serveFiles } from "./harness.mjs";

/** What the tests of this file share; there is nothing in it before the first of them runs. */
export const shared = { browser: undefined, files: undefined };

before(async () => {
  shared.browser = await launch();
  shared.files = await serveFiles();
});

after(async () => {
  await shared.browser.close();
  await shared.files.stop();
});

/**
 * Makes what runs `body` on a page whose cluster is ready, and fails on every problem that the browser tells of.
 * `prepare` is done before the page is loaded. `pace` is the speed at which `body` begins, as the page says it.
 */
export function pages({ prepare = async () => {}, pace = null } = {}) {
  return async function onPage(options, body, address = shared.files.address) {
    const { page, problems, close } = await open(shared.browser, options);
    // A page that is left open keeps its cluster running, and slows down every later test.
    try {
      await prepare(page);
      await load(page, address);
      await ready(page);
      if (pace) await speedUp(page, pace);
      await body(page);
      assert.deepEqual(problems, []);
    } finally {
      await close();
    }
  };
}

/** Waits until the cluster of the page is ready. */
export function ready(page) {
  return page.locator('.app[data-state="ready"]').waitFor();
}

/** Puts a view on the stage. */
export async function showView(page, name) {
  await page.locator(".view-menu summary").click();
  await page.locator(".view-menu").getByRole("button", { name, exact: true }).click();
  await page.locator(`.stage[data-view="${name}"]`).waitFor();
}

/** Chooses an item of the Cluster menu, such as "Add node" or "Restart: B crashed". */
export async function cluster(page, name) {
  await page.locator(".cluster-menu summary").click();
  await page.locator(".cluster-menu").getByRole("button", { name }).click();
}

/** Waits until exactly these faults are active, such as "B crashed". */
export function faulty(page, ...titles) {
  return page.waitForFunction((wanted) => {
    const items = [...document.querySelectorAll(".active-faults button")];
    return items.map((item) => item.firstChild.textContent.replace(/^\w+: /, "")).join() === wanted;
  }, titles.join());
}

/** The speeds that the page offers, as it says them. */
const PACES = ["1/1000", "1/100", "1/10", "1×", "10×", "100×", "max"];

const shownSpeed = () => document.querySelector(".speed")?.value ?? document.querySelector(".pace")?.textContent ?? "Auto";

/** Presses a key that changes the speed, until the speed that the page shows passes a test. */
async function pressUntil(page, key, isReached) {
  for (;;) {
    const before = await page.evaluate(shownSpeed);
    if (isReached(PACES.indexOf(before))) return;
    await page.keyboard.press(key);
    while ((await page.evaluate(shownSpeed)) === before) await page.evaluate(() => new Promise(requestAnimationFrame));
  }
}

/** Presses the key for the next faster speed until time passes at least so fast. */
export const speedUp = (page, wanted) => pressUntil(page, "]", (pace) => pace >= PACES.indexOf(wanted));

/** Sets the speed by its keys. */
export async function setSpeed(page, wanted) {
  await speedUp(page, wanted);
  await pressUntil(page, "[", (pace) => pace <= PACES.indexOf(wanted));
}
