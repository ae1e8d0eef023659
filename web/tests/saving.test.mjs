// A run survives a reload and Back, and the address never names another run.
import assert from "node:assert/strict";
import { test } from "node:test";
import { faulty, pages, ready, shared } from "./pages.mjs";
import { touch } from "./stage.mjs";

const onPage = pages();
const DESK = { viewport: { width: 1440, height: 900 } };

/** Crashes a node, and waits until the history entry has changed. */
async function crash(page, node) {
  const before = await page.evaluate(() => JSON.stringify(history.state));
  await touch(page, `Node ${node}`, "Crash");
  await page.waitForFunction((old) => JSON.stringify(history.state) !== old, before);
}

test("the sandbox keeps its run over a reload and Back", () =>
  onPage(DESK, async (page) => {
    await crash(page, "B");
    await page.reload();
    await faulty(page, "B crashed");
    await page.evaluate(() => (location.hash = "demo=quorums"));
    await page.locator('.demo[data-step="1"]').waitFor();
    await page.goBack();
    await ready(page);
    await faulty(page, "B crashed");
  }));

test("an address that names a run is dropped once the run changes", () =>
  onPage(
    DESK,
    async (page) => {
      await crash(page, "B");
      assert.equal(new URL(page.url()).hash, "#sandbox");
    },
    `${shared.files.address}#seed=7`,
  ));

test("a lesson keeps the attempt over a reload", () =>
  onPage(
    DESK,
    async (page) => {
      await page.locator('.lesson[aria-busy="false"]').waitFor();
      const before = await page.evaluate(() => JSON.stringify(history.state));
      await touch(page, "Node D", "Isolate");
      await page.waitForFunction((old) => JSON.stringify(history.state) !== old, before);
      await page.reload();
      await page.locator(".sheet-words", { hasText: "Network: split" }).waitFor({ state: "attached" });
      assert.equal(new URL(page.url()).hash, "#lesson=old-news");
    },
    `${shared.files.address}#lesson=old-news`,
  ));
