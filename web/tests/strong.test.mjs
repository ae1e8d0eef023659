// Strong keys as a person uses them: asked for by the command line and by the form, and seen in the logs of their nodes.
// Every wait is for something to be seen.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { pages, showView, speedUp } from "./pages.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };

const onPage = pages();

const sentence = (page, text) => page.locator(".sheet-view :is(#sheet-about, .sheet-words li)", { hasText: text });
const stated = (page, text, times = 1) => sentence(page, text).nth(times - 1).waitFor({ state: "attached" });
const outcome = (page, what, told) =>
  page.locator(".console .history li", { hasText: what }).last().locator(".outcome", { hasText: told }).waitFor();

async function command(page, line) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
}

describe("strong keys", () => {
  test("are written, read and refused by the command line, and each log has the change", () =>
    onPage(DESK, async (page) => {
      await speedUp(page, "1/10");
      await page.keyboard.press("7");
      await stated(page, "A leads in term 1. Quorum: 3 of 5.");
      await command(page, "strong put lock alice @B");
      await outcome(page, "strong put lock alice", "ok");
      await stated(page, "put lock alice, applied", 5);
      await command(page, "bob: strong put lock bob");
      await outcome(page, "strong put lock bob", "ok");
      await command(page, "strong put lock alice if-unchanged");
      await outcome(page, "strong put lock alice", "precondition failed");
      await command(page, "strong get lock @D");
      await outcome(page, "strong get lock", "bob");
      await page.locator(".console .history button").last().click();
      await page.locator(".inspector", { hasText: "Why is this the latest value?" }).waitFor();
    }));

  test("are asked for by the form, apart from other keys of the same name", () =>
    onPage(PHONE, async (page) => {
      await page.getByRole("button", { name: "Requests", exact: true }).tap();
      await page.getByLabel("Key", { exact: true }).fill("cart");
      await page.getByLabel("Value", { exact: true }).fill("milk");
      await page.getByLabel("Strong key").check();
      await page.getByRole("button", { name: "Send", exact: true }).tap();
      await outcome(page, "strong put cart milk", "ok");
      await page.getByLabel("Strong key").uncheck();
      await page.getByRole("button", { name: "get", exact: true }).tap();
      await page.getByRole("button", { name: "Send", exact: true }).tap();
      await outcome(page, "get cart", "nothing");
    }));

  test("wait for a majority, and say for whom", () =>
    onPage(DESK, async (page) => {
      // The entry waits only until A steps down. At this speed, that leaves a busy machine a minute.
      await page.getByLabel("Speed").selectOption("1/100");
      await showView(page, "Raft");
      await command(page, "split A B");
      await command(page, "strong put lock alice @A");
      await stated(page, /Entry \d+ \(put lock\) at A waits for one more ack from C, D and E/);
      assert.equal(await sentence(page, "put lock alice, applied").count(), 0);
      await page.locator(".console .history button").last().click();
      await page.locator(".inspector", { hasText: "What is alice waiting for?" }).waitFor();
      await page.locator(".inspector .back").click();
      await page.evaluate(() => document.activeElement.blur());
      await speedUp(page, "1×");
      await stated(page, /[CDE] leads in term \d+/);
      await stated(page, /at A is not in the log of [CDE], which replaces it/);
      await page.locator(".inspector", { hasText: /[CDE] is the Raft leader in term/ }).waitFor();
    }));
});

test("an eventual and a strong lock are seen side by side after one cut", () =>
  onPage(DESK, async (page) => {
    await showView(page, "Raft");
    await page.getByRole("button", { name: "Beside eventual keys" }).click();
    await page.getByRole("button", { name: "Example: one lock, a network partition" }).click();
    const row = (request) => page.locator(".compare tbody tr", { hasText: request }).locator("td");
    await row("carol at D: get lock").first().waitFor();
    assert.deepEqual(await row("alice at A: put lock Alice").allTextContents(), ["ok", "failed: no majority"]);
    assert.deepEqual(await row("bob at E: put lock Bob").allTextContents(), ["ok", "ok"]);
    const [eventual, strong] = await row("carol at D: get lock").allTextContents();
    assert.deepEqual([eventual.split(" | ").sort(), strong], [["Alice", "Bob"], "Bob"]);
    await row("alice at A").last().getByRole("button").click();
    await page.locator(".inspector", { hasText: "Why did alice’s request fail?" }).waitFor();
  }));
