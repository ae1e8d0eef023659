// Counters, sets, maps and changed TTLs in the sandbox.
import assert from "node:assert/strict";
import { test } from "node:test";
import { pages, shared, showView, speedUp } from "./pages.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };

const onPage = pages();

/** Types a command, and waits for its row in the list of requests. */
async function command(page, line, request, outcome) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
  const row = page.locator(".console .history li", { hasText: request }).last();
  await row.locator(".outcome", { hasText: outcome }).waitFor();
  return row;
}

test("the console changes CRDTs, and their parts are not called siblings or stale", () =>
  onPage(DESK, async (page) => {
    await speedUp(page, "1×");
    await showView(page, "Vector clocks");
    for (const [key, lines, merged, part] of [
      ["visits", [["incr visits 5", "add 5"], ["decr visits", "add -1"]], "4", "counter +4"],
      ["user", [["field user name Ada", "set name"], ["expire user 600", "set the TTL"]], '{"name":"Ada"}', "TTL"],
      ["tags", [["insert tags a, b, c", "insert a"], ["remove tags b", "remove b"]], '["a","c"]', "the member “c”"],
    ]) {
      for (const [line, change] of lines) await command(page, line, `change ${key} ${change}`, "ok");
      const read = await command(page, `get ${key}`, `get ${key}`, merged);
      assert.equal(await read.locator(".outcome").textContent(), merged);
      await read.getByRole("button").click();
      await page.locator(".inspector .key-link", { hasText: key }).click();
      await page.locator(".inspector", { hasText: "are in sync" }).waitFor();
      await page.locator(".sheet-words li", { hasText: part }).first().waitFor({ state: "attached" });
      assert.doesNotMatch((await page.locator(".inspector, .sheet-words, #sheet-about").allTextContents()).join(), /sibling/i);
    }
    await command(page, "incr tags", "change tags add 1", "wrong type");
  }));

test("a link of `quorate sim --crdt` opens its run", () =>
  onPage(
    DESK,
    async (page) => {
      await page.locator(".chip", { hasText: "seed 42" }).waitFor();
      await page.locator('.now b[title^="10.000"]').waitFor();
    },
    `${shared.files.address}#seed=42&mode=crdt&at=10000`,
  ));
