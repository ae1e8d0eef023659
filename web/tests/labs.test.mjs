// The page of a lab: its editor, its sandbox, the replay of a failure, and the way from a student's link to the gradebook.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { audit } from "./axe.mjs";
import { open, required, serveFiles, serveQuorate } from "./harness.mjs";
import { shared } from "./pages.mjs";

const { runLab } = await import(pathToFileURL(join(required("QUORATE_PACKAGE"), "node.js")).href);
const read = (path) => readFile(new URL(path, import.meta.url), "utf8");
const [STARTER, GOSSIP] = await Promise.all([read("../labs/broadcast.js"), read("../../wasm/tests/labs/broadcast-gossip.js")]);
const LAPTOP = { viewport: { width: 1366, height: 650 } };
const LAB = "#lab=broadcast&seeds=2";

async function visit(address, body, options = LAPTOP) {
  const { page, problems, close } = await open(shared.browser, { defaultPanes: true, ...options });
  try {
    await page.goto(address.startsWith("#") ? shared.files.address + address : address);
    const result = await body(page, problems);
    // Leaving a page, or stopping a run, aborts its downloads.
    assert.deepEqual(problems.filter((problem) => !problem.startsWith("net::ERR_ABORTED") && !problem.includes("link preload")), []);
    return result;
  } finally {
    await close();
  }
}

const editor = (page) => page.getByRole("textbox", { name: "Code" });
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
const main = (body) => `export default function (node) {\n  ${body}\n}\n`;

/** Runs code, and returns the sentence of its verdict. */
async function verdict(page, code, button = "Run") {
  await editor(page).fill(code);
  await press(page, button);
  await page.locator('.lab main:is([data-state="passed"], [data-state="failed"])').waitFor();
  return page.locator(".lab-verdict").textContent();
}

async function assertAccessible(page) {
  assert.deepEqual((await audit(page)).map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
}

test("a failure is that of Node.js, can be stepped through, and passes after an edit", () =>
  visit("#lab=broadcast", async (page) => {
    assert.equal(await editor(page).inputValue(), STARTER);
    await page.getByRole("button", { name: "Tip 1 of" }).click();
    await assertAccessible(page);
    const { failure } = await runLab("broadcast", STARTER);
    assert.equal(await verdict(page, STARTER), `Failed with seed ${failure.seed}. ${failure.reason}`);
    assert.deepEqual(await page.locator("[data-stage]").evaluateAll((all) => all.map((it) => it.dataset.stage)), ["passed", "failed", "idle", "idle"]);
    assert.match(await page.locator(".lab-steps p").textContent(), /broadcast of \d+ at \w .* begins/);
    await page.locator(".lab-events li", { hasText: /lost: gossip \{message: \d/ }).first().click();
    await page.locator(".lab-steps p", { hasText: "lost" }).waitFor();
    await page.keyboard.press("End");
    await page.locator(".lab-steps p", { hasText: "returns" }).waitFor();
    const states = await page.locator(".lab-stage code").allTextContents();
    assert.ok(states.includes("") && states.some((state) => /^\[\d+\]$/.test(state)), String(states));
    await assertAccessible(page);

    assert.match(await verdict(page, STARTER, "Rerun this failure"), /^This run still fails/);
    assert.match(await verdict(page, GOSSIP, "Rerun this failure"), /^This run passes now/);
    await page.getByLabel("Seeds per stage").fill("1");
    const { runs, messages_per_operation } = await runLab("broadcast", GOSSIP, { seeds: 1 });
    assert.equal(await verdict(page, GOSSIP), `Passed all ${runs} runs, with ${messages_per_operation.toFixed(1)} messages per request.`);
    await editor(page).fill(STARTER);
    await page.getByText("The code has changed since this run").waitFor();
    await editor(page).fill(GOSSIP);
    await page.getByRole("link", { name: "Course" }).click();
    await page.locator('.lectures [href="#lab=broadcast"] .completed').waitFor();
    await page.goBack();
    assert.equal(await editor(page).inputValue(), GOSSIP);
  }));

test("the editor indents, and its code survives a reload and goes to and from a file", () =>
  visit(LAB, async (page) => {
    await editor(page).fill("");
    await page.keyboard.type("if (a) {\nb();\n}");
    await page.keyboard.press("Control+a");
    await page.keyboard.press("Tab");
    await page.reload();
    const code = "  if (a) {\n    b();\n  }";
    assert.equal(await editor(page).inputValue(), code);
    assert.equal(await page.locator(".editor pre").textContent(), "1\n2\n3");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Save")]);
    assert.deepEqual([download.suggestedFilename(), await readFile(await download.path(), "utf8")], ["broadcast.js", code]);
    const choose = (buffer) => page.getByLabel("Open …").setInputFiles({ name: "a.js", mimeType: "text/javascript", buffer });
    await choose(Buffer.from("// café", "latin1"));
    await page.getByRole("alert").filter({ hasText: "not UTF-8" }).waitFor();
    await choose(Buffer.from("\ufeff// café\r\n1;", "utf16le"));
    await page.waitForFunction(() => document.querySelector("textarea").value === "// café\n1;");
    await editor(page).press("Escape");
    await page.keyboard.press("Tab");
    assert.equal(await editor(page).evaluate((area) => area === document.activeElement), false);
  }));

test("a mistake is marked in its line", () =>
  visit(LAB, async (page) => {
    for (const [code, reason, line] of [
      [main("\n\n  let 1x;"), /does not compile: SyntaxError/, 4],
      [main("node.on('broadcast', async () => {\n await 0;\n missing(); });"), /threw ReferenceError: missing is not defined/, 4],
      [`${GOSSIP}\n(async () => null.x)();`, /nothing caught it: TypeError/, GOSSIP.split("\n").length + 1],
    ]) {
      assert.match(await verdict(page, code), reason);
      assert.equal(await page.locator(".error-line").getAttribute("data-line"), String(line));
    }
  }));

test("an endless loop and a flood end with a verdict, and the page responds meanwhile", () =>
  visit(LAB, async (page) => {
    await editor(page).fill(main("for (;;);"));
    await press(page, "Run");
    await page.locator(".lab progress").waitFor();
    await press(page, "Stop");
    await page.locator(".lab-verdict", { hasText: "Stopped" }).waitFor();
    assert.equal(await page.locator("iframe").count(), 0);
    assert.match(await verdict(page, main("for (;;) try { node.send('Z', { type: 'x' }); } catch {}")), /endless loop/);
    assert.match(await verdict(page, main("for (;;) node.send('B', { type: 'x', text: 'x'.repeat(300_000) });")), /sent too much/);
  }));

test("the code reaches no network, storage or document, and its nodes share no object", async () => {
  const files = await serveFiles();
  const names = "XMLHttpRequest WebSocket EventSource WebTransport importScripts Worker indexedDB caches navigator localStorage document postMessage Function eval Blob";
  const escapes = [
    ...names.split(" "),
    "fetch('x')",
    "(() => {}).constructor('return this')().postMessage('')",
    "(async () => {}).constructor('return 1')()",
    "Object.prototype.shared = 1",
    "Array.shared = 1",
    "Array = 1",
    "Object.getPrototypeOf(Math).shared = 1",
    "Object.getPrototypeOf([].values()).shared = 1",
    "({}).toString.shared = 1",
    "Object.getPrototypeOf(Date).shared = 1",
    "RegExp.input = 'x'",
    "KEPT",
  ];
  const attempts = `[${escapes.map((escape) => `() => ${escape}`)}].filter((attempt) => { try { attempt(); return true; } catch { return false; } })`;
  try {
    await visit(files.address + LAB, async (page, problems) => {
      assert.match(await verdict(page, main(`const error = new Error(); error.name = "Open"; error.message = \`[\${${attempts}}]\`; throw error;`)), /threw Open: \[\] \(line/);
      assert.match(await verdict(page, main(`import /**/ ("${files.address}icon.svg");`)), /cannot import/);

      // The frame is a second wall, for code that gets hold of the global object.
      await editor(page).fill(GOSSIP);
      await page.getByLabel("Seeds per stage").fill("10000");
      await press(page, "Run");
      await page.locator(".lab progress").waitFor();
      const frame = await (await page.locator("iframe").elementHandle()).contentFrame();
      const errors = await frame.evaluate(async (url) => {
        const script = `fetch("${url}").then(() => postMessage("open"), (error) => postMessage(error.name));`;
        const worker = new Worker(URL.createObjectURL(new Blob([script], { type: "text/javascript" })));
        const inWorker = new Promise((resolve) => (worker.onmessage = ({ data }) => resolve(data)));
        const attempt = async (run) => run();
        const others = [() => localStorage.length, () => indexedDB.open("x"), () => parent.document.title];
        return Promise.all([inWorker, ...others.map((run) => attempt(run).catch((error) => error.name))]);
      }, `${files.address}manual.css`);
      assert.deepEqual(errors, ["TypeError", "SecurityError", "SecurityError", "SecurityError"]);
      assert.equal(files.served.has("manual.css"), false);
      await press(page, "Stop");
      assert.deepEqual(problems.splice(0).filter((problem) => !problem.includes("manual.css")), []);
    });
  } finally {
    await files.stop();
  }
});

test("a node serves the labs too, also to a phone", async () => {
  const node = await serveQuorate();
  try {
    const policy = (await fetch(`${node.address}/lab-sandbox.html`)).headers.get("content-security-policy");
    assert.equal(policy, "sandbox allow-scripts");
    const body = async (page) => {
      assert.match(await verdict(page, STARTER), /must reach every node/);
      assert.equal(await page.locator(".lab main").evaluate((element) => element.scrollWidth), 390);
    };
    await visit(`${node.address}/playground#lab=broadcast`, body, { viewport: { width: 390, height: 664 } });
  } finally {
    await node.stop();
  }
});

test("other pages download nothing of the labs", async () => {
  const files = await serveFiles();
  try {
    await visit(`${files.address}#demo=quorums`, (page) => page.locator(".demo main").waitFor());
    assert.deepEqual([...files.served].filter((name) => name.startsWith("lab")), []);
  } finally {
    await files.stop();
  }
});

test("links are graded with the teacher's seeds, and summed up for each student", async () => {
  const [passing, failing, stuck] = await visit(LAB, async (page) => {
    const links = [];
    for (const [student, code] of [["007", GOSSIP], ["8", STARTER], ["9", main("for (;;);")]]) {
      await editor(page).fill(code);
      await press(page, "Hand in");
      await page.getByLabel("Student ID").fill(student);
      await page.waitForFunction((id) => document.querySelector("[readonly]")?.value.includes(`student=${id}&`), student);
      links.push(await page.getByLabel("Hand in this link").inputValue());
    }
    await page.goto(links[0]);
    await page.getByText("This code is from a link of 007").waitFor();
    assert.equal(await editor(page).inputValue(), GOSSIP);
    await editor(page).fill("// The teacher's edit.");
    await page.goBack();
    await page.waitForFunction(() => document.querySelector("textarea")?.value.includes("for (;;)"));
    return links;
  });
  await visit("#grade", async (page) => {
    await page.getByRole("textbox").fill(`Name,ID,Link\nEve,9,${stuck}\n=Ada,007,${passing}\nBob,8,${failing}`);
    await press(page, "Grade this list");
    await page.getByLabel("Seeds per stage").fill("3");
    await page.getByLabel("First seed").fill("700");
    await page.keyboard.press("Enter");
    const { failure } = await runLab("broadcast", STARTER, { seeds: 3, first_seed: 700 });
    await page.getByRole("heading", { name: "Results" }).waitFor();
    await page.reload();
    await page.getByRole("heading", { name: "Results" }).waitFor();
    assert.deepEqual(await page.locator("[data-result]").allTextContents(), ["failed", "passed", "failed"]);
    const replay = await page.getByRole("link", { name: "Replay" }).last().evaluate((link) => link.href);

    await press(page, "Gradebook");
    await assertAccessible(page);
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download for Moodle")]);
    const lines = (await readFile(await download.path(), "utf8")).replaceAll('"', "").trim().split("\r\n");
    assert.deepEqual(lines, ["Name,ID,Graded ID,broadcast,Total", "Eve,9,9,0,0", "'=Ada,007,007,1,1", "Bob,8,8,0,0"]);

    await page.goto(replay);
    await page.locator('.lab main[data-state="failed"]').waitFor();
    assert.equal(await page.locator(".lab-verdict").textContent(), `Failed with seed ${failure.seed}. ${failure.reason}`);
  });
});
