// The grading page, with links that students made on an exercise's page.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { before, describe, test } from "node:test";
import { audit } from "./axe.mjs";
import { open } from "./harness.mjs";
import { shared } from "./pages.mjs";
import { request, touch } from "./stage.mjs";

async function visit(fragment, body) {
  const { page, problems, close } = await open(shared.browser, { defaultPanes: true, reducedMotion: "reduce" });
  try {
    await page.goto(shared.files.address + fragment);
    const result = await body(page, problems);
    assert.deepEqual(problems, []);
    return result;
  } finally {
    await close();
  }
}

const solve = (student) =>
  visit("#exercise=early-ack", async (page) => {
    await page.getByRole("textbox", { name: "Student ID" }).fill(student);
    await page.keyboard.press("Enter");
    await touch(page, "Node A", "Isolate");
    await request(page, "alice", "Write", { value: "tea", via: "A" });
    await page.locator(".exercise-status", { hasText: "acknowledged" }).waitFor();
    await touch(page, "Node A", "Lose disk");
    return page.locator(".hand-in input").inputValue();
  });

const press = (page, name) => page.getByRole("button", { name }).click();
const choose = (page, buffer) => page.locator(".grade input").setInputFiles({ name: "class.csv", mimeType: "text/csv", buffer });
const alerts = (page, hasText) => page.getByRole("alert").filter({ hasText }).waitFor();

async function paste(page, lines) {
  await page.getByRole("textbox").fill(lines.join("\n"));
  await press(page, "Grade this list");
}

async function results(page) {
  await page.getByRole("heading", { name: "Results" }).waitFor();
  return page.locator("[data-result]").allTextContents();
}

describe("grading", () => {
  let bond;
  let zoe;
  before(async () => {
    [bond, zoe] = await Promise.all(["007", "ZOE\u0308"].map(solve));
  });

  test("a spreadsheet's file is graded row by row, and exported with text as text", () =>
    visit("#grade", async (page) => {
      const elsewhere = `https://elsewhere.example/${new URL(bond).hash}`;
      const rows = ["Name;ID;Link", `=1+1;7;${elsewhere}`, `Cut;8;${zoe.slice(0, -3)}`, `<i>Eve;9;${bond}`, `"Müller; Z";Zoë;${zoe}`, "Ill;10;"];
      await choose(page, Buffer.from(rows.join("\r\n"), "latin1"));
      await alerts(page, "not text in the chosen encoding");
      await page.getByRole("combobox", { name: "File encoding" }).selectOption({ label: "Western European (Windows-1252)" });
      await results(page);
      await page.reload();
      assert.deepEqual(await results(page), ["passed", "broken", "foreign", "passed", "missing"]);
      assert.match(await page.getByRole("row", { name: "<i>Eve" }).textContent(), /under “9”.*Same solution as no\. 1/);
      assert.equal(await page.getByRole("link", { name: "Replay" }).first().evaluate((link) => link.href), bond);
      assert.deepEqual(await audit(page), []);

      const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download CSV")]);
      const lines = (await readFile(await download.path(), "utf8")).split("\r\n");
      assert.match(lines[0], /^\ufeff"No\.";"Name";"ID";"ID in link";"Exercise";"Result";"Reason";/);
      assert.match(lines[1], /^"1";"'=1\+1";"7";"'007";"early-ack";"passed";/);
      assert.match(lines[3], /"foreign";.*"Same solution as no\. 1\."/);
      assert.match(lines[4], /^"4";"Müller; Z";"Zoë";/);

      await press(page, "2 passed");
      await page.getByRole("button", { name: "2 passed", pressed: true }).waitFor();
      assert.deepEqual(await results(page), ["passed", "passed"]);
      const column = page.getByRole("combobox", { name: "Check IDs against" });
      assert.equal(await column.locator(":checked").textContent(), "ID");
      await column.selectOption({ label: "Name" });
      await page.getByRole("button", { name: "3 foreign" }).waitFor();
    }));

  test("a dropped UTF-16 file of 3,000 links is listed in pages, which an unusable input leaves in place", () =>
    visit("#grade", async (page) => {
      const text = `\ufeff${`李${`\t${bond}\t${zoe}`.repeat(5)}\r`.repeat(300)}`;
      const dataTransfer = await page.evaluateHandle((content) => {
        const transfer = new DataTransfer();
        transfer.items.add(new File([Uint16Array.from(content, (it) => it.charCodeAt(0))], "class.txt"));
        return transfer;
      }, text);
      await page.locator(".grade").dispatchEvent("drop", { dataTransfer });
      await press(page, "3000 passed");
      await press(page, "Next");
      await choose(page, Buffer.from("PK\x03\x04\x14\x00"));
      await alerts(page, "save the sheet as CSV");
      await paste(page, ["My solution"]);
      await alerts(page, "No solution link");
      assert.equal((await results(page)).length, 50);
      assert.match(await page.locator("tbody tr").first().textContent(), /^6passed李007/);
    }));

  for (const fault of ["crashes", "hangs"]) {
    test(`a replay that ${fault} does not stop the rest`, () =>
      visit("#grade", async (page) => {
        await page.clock.install();
        const injected = page.evaluate((kind) => new Promise((resolve) => {
          const { postMessage } = Worker.prototype;
          Worker.prototype.postMessage = function () {
            Worker.prototype.postMessage = postMessage;
            if (kind === "crashes") setTimeout(() => this.dispatchEvent(new Event("error")));
            resolve();
          };
        }), fault);
        await paste(page, [bond, zoe]);
        await injected;
        if (fault === "hangs") await page.clock.fastForward("01:01");
        assert.deepEqual(await results(page), ["not graded", "passed"]);
      }));
  }

  test("a simulator that fails to load is not blamed on the links", () =>
    visit("#grade", async (page, problems) => {
      await page.context().route("**/homework_bg.wasm", (route) => route.abort(), { times: 1 });
      await paste(page, [bond]);
      await alerts(page, "could not be loaded");
      assert.equal(await page.locator("[data-result]").textContent(), "pending");
      await press(page, "Grade this list");
      assert.deepEqual(await results(page), ["passed"]);
      problems.length = 0;
    }));
});
