// The dashboard's Keys page on real nodes: it lists, edits and deletes keys without losing or changing any data.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, afterEach, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { audit } from "./axe.mjs";
import { ask, serveCluster, until } from "./cluster.mjs";
import { launch, open, serveQuorate } from "./harness.mjs";

const DESK = { width: 1366, height: 800 };
const JSON_TYPE = "application/json";
const KEYSPACES = ["eventual", "strong"];

let browser, cluster, page, problems;
/** The node that the tests' own requests go to. */
let api;

async function post(path, body, headers = {}) {
  return (await fetch(api.address + path, { method: "POST", body: JSON.stringify(body), headers })).json();
}

/** Executes one operation on a key, as another client. */
async function execute(keyspace, operation) {
  if (keyspace === "eventual") {
    const { results } = await post("/api/v1/batch", { operations: [operation] });
    assert.equal(results[0].status, 200, JSON.stringify(results));
  } else {
    await until("the transaction succeeds", async () => (await post("/api/v1/strong/transaction", { then: [operation] })).succeeded);
  }
}

/** Stores exactly these bytes. */
const store = (keyspace, key, bytes, options = {}) =>
  execute(keyspace, { put: key, value_base64: Buffer.from(bytes).toString("base64"), content_type: JSON_TYPE, ...options });

/** Reads a key as JSON; `undefined` if it is absent. */
async function read(keyspace, key) {
  if (keyspace === "strong") return (await post("/api/v1/strong/transaction", { then: [{ get: key }] })).results[0] ?? undefined;
  const response = await fetch(`${api.address}/kv/get?key=${encodeURIComponent(key)}`);
  return response.status === 404 ? undefined : response.json();
}

/** Reads the exact bytes of a key, with its content type and TTL. */
async function readRaw(keyspace, key) {
  const path = keyspace === "strong" ? "strong/data" : "data";
  const response = await fetch(`${api.address}/api/v1/${path}/${encodeURIComponent(key)}`, { headers: { accept: "application/octet-stream" } });
  const { headers } = response;
  return { bytes: Buffer.from(await response.arrayBuffer()), type: headers.get("content-type"), ttl: Number(headers.get("x-quorate-ttl-s")) };
}

const button = (name) => page.getByRole("button", { name, exact: true });
const editor = () => page.locator("#key-value");
const shows = (text, selector = ".key-detail") => page.locator(selector, { hasText: text }).first().waitFor();
const visit = (fragment) => page.evaluate((hash) => (location.hash = hash), fragment);
const confirm = (name) => page.getByRole("dialog").getByRole("button", { name, exact: true }).click();

/** Opens a key through the empty page, so that nothing of the previous one is left, and waits for its read. */
async function openKey(keyspace, key) {
  await visit(`#/keys/${keyspace}`);
  await page.locator(".key-detail").waitFor({ state: "detached" });
  await visit(`#/keys/${keyspace}/${encodeURIComponent(key)}`);
  await page.locator(".key-editor, .key-crdt, .key-siblings, .key-absent").first().waitFor();
}

async function save(name = "Save") {
  await button(name).click();
  await shows("Saved.", ".key-status");
}

async function discard() {
  await button("Discard…").click();
  await confirm("Discard");
}

async function mergeAllItems() {
  await button("Edit a merge").click();
  await page.getByLabel("All items").check();
  await button("Continue").click();
}

async function assertAccessible() {
  const violations = await audit(page, ".keys-page");
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(" ")}`), []);
}

before(async () => {
  [browser, cluster] = await Promise.all([launch(), serveCluster(3, ["--dashboard-write", "--strategy", "lww:=lww"])]);
  api = cluster.nodes[1];
  ({ page, problems } = await open(browser, { viewport: DESK }));
  await page.goto(`${cluster.nodes[0].address}/#/keys`);
  await page.locator(".keys-page").waitFor();
});

afterEach(async () => {
  await page.unrouteAll({ behavior: "ignoreErrors" });
  assert.deepEqual(problems.splice(0).filter((problem) => /uncaught|panicked/.test(problem)), []);
});

after(() => Promise.all([browser?.close(), cluster?.stop()]));

test("the list follows the change feed", async () => {
  const names = () => page.locator(".key-rows .key-name").allTextContents();
  const lists = (expected) => until(`it lists ${expected}`, async () => String(await names()) === String(expected));
  await store("eventual", "live:b", "1");
  await page.locator("#key-prefix").fill("live:");
  await lists(["live:b"]);
  await page.getByLabel("Follow changes").check();
  await shows("--feed-retention", ".key-scan .callout");
  await until("the feed is enabled", async () => {
    const { version } = await ask(api, "/api/v1/layout");
    return (await post("/api/v1/layout/apply", { base: version, feed_retention_s: 3600 })).version;
  });
  await page.locator(".key-scan .callout").waitFor({ state: "detached" });
  await Promise.all(["live:a", "live:c", "lively"].map((key) => store("eventual", key, "2")));
  await lists(["live:a", "live:b", "live:c"]);
  await execute("eventual", { delete: "live:b" });
  await lists(["live:a", "live:c"]);
  await page.getByLabel("Follow changes").uncheck();
  await shows(/retention 60 min, log \d/, ".key-follow");
  await assertAccessible();
  await visit("#/keys/eventual");
});

for (const keyspace of KEYSPACES) {
  describe(`${keyspace} keys`, () => {
    test("an edit keeps the other bytes, the content type and the expiry time", async () => {
      const text = '\uFEFF{"z": 12345678901234567890123,\r\n\t"a":1.50,\n "plan": "free"}\r\n';
      await store(keyspace, "exact", text, { ttl_s: 5000 });
      await openKey(keyspace, "exact");
      assert.equal(await editor().inputValue(), text.replaceAll("\r\n", "\n"));
      assert.ok(await button("Save").isDisabled());
      await editor().fill((await editor().inputValue()).replace("free", "team"));
      await save();
      const { bytes, type, ttl } = await readRaw(keyspace, "exact");
      assert.deepEqual([bytes.toString(), type], [text.replace("free", "team"), JSON_TYPE]);
      assert.ok(ttl > 4700 && ttl <= 5001, `the TTL is ${ttl}`);
    });

    test("changing only the TTL keeps the bytes", async () => {
      const values = [["null", JSON_TYPE], ["", "text/plain"], ["{broken", JSON_TYPE], [[0xff, 0, 0xfe], "image/png"]];
      for (const [index, [value, content_type]] of values.entries()) {
        await store(keyspace, `ttl:${index}`, value, { content_type });
        await openKey(keyspace, `ttl:${index}`);
        await page.locator("#key-ttl").selectOption("set");
        await save();
        const { bytes, type, ttl } = await readRaw(keyspace, `ttl:${index}`);
        assert.deepEqual([bytes, type, ttl > 3000], [Buffer.from(value), content_type, true]);
      }
    });

    test("Save and Delete do not replace a write that the operator has not seen", async () => {
      await store(keyspace, "plan", '"first"');
      await openKey(keyspace, "plan");
      await editor().fill('"operator"');
      await store(keyspace, "plan", '"application"');
      await button("Save").click();
      await shows("Not saved");
      await shows('"application"', ".key-compare del");
      await shows('"operator"', ".key-compare ins");
      assert.equal((await read(keyspace, "plan")).value, "application");
      await assertAccessible();
      await save("Overwrite with my edit");
      const saved = await read(keyspace, "plan");
      assert.deepEqual([saved.value, saved.siblings], ["operator", undefined]);

      await button("Delete…").click();
      await store(keyspace, "plan", '"newer"');
      await confirm("Delete");
      await shows("Not deleted");
      assert.equal((await read(keyspace, "plan")).value, "newer");
      await button("Delete…").click();
      await confirm("Delete");
      await shows("Deleted.", ".key-status");
      assert.equal(await read(keyspace, "plan"), undefined);
    });

    test("a write between the check and the save is kept", async () => {
      await store(keyspace, "race", '["first"]');
      await openKey(keyspace, "race");
      await editor().fill('["operator"]');
      await page.route(/\/(batch|transaction)$/, async (route) => {
        await store(keyspace, "race", '["application"]');
        await route.continue();
      }, { times: 1 });
      await button("Save").click();
      if (keyspace === "strong") {
        await shows("Not saved");
        assert.deepEqual((await read(keyspace, "race")).value, ["application"]);
        return discard();
      }
      await shows("2 siblings");
      await mergeAllItems();
      await save();
      const merged = await read(keyspace, "race");
      assert.deepEqual([merged.value.sort(), merged.siblings], [["application", "operator"], undefined]);
    });

    test("a lost response is reported as unknown, and a retry writes once", async () => {
      await store(keyspace, "lost", "1");
      await openKey(keyspace, "lost");
      await editor().fill("2");
      await page.route(/\/(batch|transaction)$/, (route) => route.abort(), { times: 1 });
      await button("Save").click();
      await shows("Outcome unknown");
      assert.equal(await editor().inputValue(), "2");
      await page.route(/\/(batch|transaction)$/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
      await button("Retry").click();
      await shows("The key now has the value that you saved");
      const found = await read(keyspace, "lost");
      assert.deepEqual([found.value, found.siblings], [2, undefined]);
    });

    test("any key has an address, and is shown as text", async () => {
      const markup = '<img src=x onerror="window.injected=1">';
      for (const key of ["..", `odd/../a b%2F#?&\n${markup}`, "é".repeat(512)]) {
        await store(keyspace, key, JSON.stringify(markup));
        await visit(`#/keys/${keyspace}?prefix=${encodeURIComponent(key.slice(0, 2))}`);
        await page.locator(".key-rows a", { hasText: key.slice(0, 2) }).click();
        await shows(key.replace("\n", "␊"), "#key-title");
        await editor().fill("7");
        await save();
        assert.equal((await read(keyspace, key)).value, 7);
      }
      await page.goBack();
      await page.goBack();
      await shows(markup, "#key-title");
      if (keyspace === "strong") await page.reload();
      assert.equal(await editor().inputValue(), "7");
      assert.equal(await page.evaluate(() => window.injected), undefined);
    });

    test("a new key does not overwrite an existing one", async () => {
      await visit(`#/keys/${keyspace}`);
      const name = async () => {
        await button("New key").click();
        await page.locator("#key-name").fill(`new:${keyspace}`);
        await page.keyboard.press("Enter");
      };
      await name();
      await editor().fill('"mine"');
      await store(keyspace, `new:${keyspace}`, '"theirs"');
      await button("Create").click();
      await shows("Not saved");
      await discard();
      await name();
      await shows("This key already exists");
      assert.equal((await read(keyspace, `new:${keyspace}`)).value, "theirs");
    });
  });
}

describe("counters, sets and maps", () => {
  const change = (key, change) => execute("eventual", { post: key, change });

  /** Fills in fields by their labels, presses a button, and waits for the page's response. */
  async function send(fields, name, response) {
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text);
    await button(name).click();
    await shows(response);
  }

  test("each type is created and edited by changes, which keep those of other clients", async () => {
    for (const [type, other, edits, expected] of [
      ["counter", { add: 100 }, [[{ Amount: "7" }, "Add", "Added 7."], [{ Amount: "2" }, "Subtract", "Subtracted 2."]], 105],
      ["set", { insert: ["eggs"] }, [[{ Member: "milk" }, "Insert", "Inserted."], [{}, "Remove milk", "Removed."]], ["eggs"]],
      ["map", { set: { age: 36 } }, [[{ Field: "id", "JSON value": "[1]" }, "Set field", "Field set."], [{}, "Remove id", "Removed."]], { age: 36 }],
    ]) {
      const key = `typed:${type}`;
      await openKey("eventual", key);
      await button(`New ${type}`).click();
      await send(...edits[0]);
      await change(key, other);
      await send(...edits[1]);
      await send({ "TTL in seconds": "5000" }, "Set TTL", "TTL set.");
      const found = await read("eventual", key);
      assert.deepEqual([found.type, found.value, found.ttl_s > 4000], [type, expected, true]);
      await send({}, "Remove TTL", "TTL removed.");
      await shows(new RegExp(`${type} · .* · no TTL`), ".key-heading");
      await shows(`${type} ${JSON.stringify(expected)}`, ".key-replicas");
      assert.equal(await page.locator("#key-value, .key-siblings").count(), 0);
      assert.doesNotMatch(await page.locator(".key-replicas").textContent(), /concurrent/);
      await assertAccessible();
    }
    await visit("#/keys/eventual?prefix=typed:");
    for (const text of ["counter 105", 'set ["eggs"]', 'map {"age":36}']) await shows(text, ".key-rows");
  });

  test("input is checked, and numbers keep their digits", async () => {
    await change("exact:map", { set: { a: 1 } });
    await openKey("eventual", "exact:map");
    await send({ Field: "id", "JSON value": "Ada" }, "Set field", "Not changed: the value must be JSON");
    await send({ "JSON value": "12345678901234567890123" }, "Set field", "Field set.");
    await shows("12345678901234567890123", ".key-entries");
    await button("Delete…").click();
    await confirm("Delete");
    await shows("Deleted.", ".key-status");
    await button("New counter").click();
    await send({ Amount: "1.5" }, "Add", "Not changed: the amount must be");
    await send({ Amount: "9223372036854775807" }, "Add", "Added");
    await shows("9223372036854775807", ".key-counter");
    await send({ Amount: "1" }, "Add", "Not changed");
  });

  test("an increment whose response is lost is not retried", async () => {
    await change("lost:counter", { add: 1 });
    await openKey("eventual", "lost:counter");
    let sent = 0;
    await page.route(/\/batch$/, (route) => {
      if (!route.request().postDataJSON().operations[0].post) return route.continue();
      sent += 1;
      return route.fetch().then(() => route.abort());
    });
    await send({}, "Add", "Outcome unknown");
    await shows("2", ".key-counter");
    await shows("Outcome unknown");
    assert.deepEqual([sent, await button("Retry").count()], [1, 0]);
  });

  test("a CRDT among siblings cannot be saved as a plain value", async () => {
    const { context } = await (await fetch(`${api.address}/kv/get?key=mixed`)).json();
    await change("mixed", { insert: ["milk"] });
    await store("eventual", "mixed", '["tea"]', { context });
    await openKey("eventual", "mixed");
    await shows("2 siblings from concurrent writes of different types");
    assert.deepEqual([await button("Keep this…").count(), await button("Edit a merge").count()], [1, 0]);
  });

  test("a plain value's TTL is saved as a change", async () => {
    await store("eventual", "session", '"token"');
    await openKey("eventual", "session");
    const sent = [];
    await page.route(/\/batch$/, (route) => {
      const [{ post, put }] = route.request().postDataJSON().operations;
      if (post ?? put) sent.push(post ? "post" : "put");
      return route.continue();
    });
    await page.locator("#key-ttl").selectOption("set");
    await save();
    await page.unrouteAll();
    assert.deepEqual([sent, (await read("eventual", "session")).ttl_s > 3000], [["post"], true]);
  });
});

test("a retry does not create a strong key twice", async () => {
  await openKey("strong", "once");
  await button("Create it").click();
  await editor().fill("1");
  let sent;
  await page.route(/\/transaction$/, (route) => route.abort().then(() => (sent = route.request())), { times: 1 });
  // The page misses both the delayed write and the deletion.
  await page.route(/\/strong\/list\?prefix=once&to/, async (route) => {
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), keys: [] } });
  });
  await button("Create").click();
  await shows("Outcome unknown");
  assert.deepEqual(sent.postDataJSON().if, [{ key: "once", revision: 0 }]);
  const headers = { "idempotency-key": sent.headers()["idempotency-key"] };
  assert.ok((await post("/api/v1/strong/transaction", sent.postDataJSON(), headers)).succeeded);
  await execute("strong", { delete: "once" });
  const response = page.waitForResponse(/\/transaction$/);
  await button("Retry").click();
  assert.equal((await response).status(), 200);
  assert.equal(await read("strong", "once"), undefined);
});

test("a merge marks each field that differs, and makes the user choose", async () => {
  await store("eventual", "shirt", '{"id":7,"color":"red","size":1,"sale":true}');
  const { context } = await read("eventual", "shirt");
  await store("eventual", "shirt", '{"id":7,"color":"blue","size":1,"sale":true}', { context });
  await store("eventual", "shirt", '{"id":7,"color":"red","size":2}', { context });
  await openKey("eventual", "shirt");
  await button("Edit a merge").click();
  await shows("3 differences undecided", ".key-merge");
  assert.deepEqual(await page.locator(".key-merge legend").allTextContents(), ["color", "size", "sale"]);
  await assertAccessible();
  for (const [field, hasText] of Object.entries({ color: "blue", size: /Sibling \d2$/, sale: "no such field" })) {
    assert.ok(await button("Continue").isDisabled());
    await page.getByRole("group", { name: field }).locator("div", { hasText }).getByRole("radio").check();
  }
  await button("Continue").click();
  await save();
  const { value, siblings } = await read("eventual", "shirt");
  assert.deepEqual([value, siblings], [{ id: 7, color: "blue", size: 2 }, undefined]);
});

test("a delete discards the key's unsaved edit, and says so first", async () => {
  await store("eventual", "doomed", "1");
  await openKey("eventual", "doomed");
  await editor().fill("2");
  await button("Delete…").click();
  await shows("Your unsaved edit is discarded too", "dialog");
  await confirm("Delete");
  await shows("Deleted.", ".key-status");
  assert.equal(await page.locator(".key-conflict, .key-editor").count(), 0);
});

test("a delete that fails after the user has left its key is reported", async () => {
  await store("strong", "kept", "1");
  await openKey("strong", "kept");
  const sent = new Promise((resolve) => page.route(/\/transaction$/, resolve, { times: 1 }));
  await button("Delete…").click();
  await confirm("Delete");
  const route = await sent;
  await openKey("eventual", "doomed");
  await store("strong", "kept", "2");
  await route.continue();
  await shows("kept: Your delete failed: the key changed after you read it.", ".banner");
  await page.locator(".banner").getByRole("link", { name: "kept" }).click();
  await shows("kept", "#key-title");
  await button("Dismiss").click();
  await page.locator(".banner").waitFor({ state: "detached" });
});

test("a merge of large siblings can be edited", async () => {
  const { context } = await (await fetch(`${api.address}/kv/get?key=ids`)).json();
  const ids = (first) => JSON.stringify(Array.from({ length: 15_000 }, (_, index) => first + index));
  for (const first of [100_000, 200_000]) await store("eventual", "ids", ids(first), { context });
  await openKey("eventual", "ids");
  await mergeAllItems();
  assert.equal(JSON.parse(await editor().inputValue()).length, 30_000);
  await discard();
});

test("an absent key links to the key of that name in the other keyspace", async () => {
  await store("strong", "flag", '"switched-on"');
  await visit("#/keys/eventual");
  await page.locator("#key-prefix").fill("flag");
  await page.keyboard.press("Enter");
  await shows("A strong key of this name exists");
  await button("Create it").click();
  await editor().waitFor();
  await shows("A strong key of this name exists");
  await discard();
  await page.getByRole("link", { name: "Open the strong key" }).click();
  assert.equal(await editor().inputValue(), '"switched-on"');
});

test("the time of the write is shown, not the time of the read", async () => {
  await store("eventual", "old", "1");
  await page.route(/\/kv\/get\?key=old/, async (route) => {
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), timestamp: Date.UTC(2020, 5, 15, 12) / 1000 } });
  });
  await openKey("eventual", "old");
  await shows(/written 2020-06-1\d/, ".key-heading");
});

test("invalid JSON is located, and stored as text only on request", async () => {
  await store("eventual", "config", '{"b":12345678901234567890123,"a":[]}');
  await openKey("eventual", "config");
  await button("Format").click();
  await until("it is formatted", async () => (await editor().inputValue()).includes("\n"));
  assert.equal(await editor().inputValue(), '{\n  "b": 12345678901234567890123,\n  "a": []\n}');
  await editor().fill('{\n  "a": 1,}');
  await shows("line 2, column 10", "#key-check");
  await editor().press("Control+Enter");
  await shows("This is not valid JSON", "dialog");
  await assertAccessible();
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.equal((await readRaw("eventual", "config")).type, JSON_TYPE);
  await button("Save").click();
  await confirm("Save as text");
  await shows("Saved.", ".key-status");
  assert.match((await readRaw("eventual", "config")).type, /^text\/plain/);
});

test("a binary value is previewed, downloaded and uploaded", async () => {
  const bytes = Buffer.from(Array.from({ length: 600_000 }, (_, index) => index % 256));
  await store("eventual", "avatar", bytes, { content_type: "image/png" });
  await openKey("eventual", "avatar");
  await shows("0000  00 01 02 03", ".key-preview");
  const [download] = await Promise.all([page.waitForEvent("download"), button("Download").click()]);
  assert.ok(bytes.equals(await readFile(await download.path())));
  await page.locator(".key-upload input").setInputFiles({ name: "new", mimeType: "a/b", buffer: bytes.subarray(200) });
  await save();
  const stored = await readRaw("eventual", "avatar");
  assert.ok(stored.bytes.equals(bytes.subarray(200)) && stored.type === "image/png");
});

test("a kept sibling keeps its own type and TTL", async () => {
  const { context } = await (await fetch(`${api.address}/kv/get?key=cart`)).json();
  await store("eventual", "cart", "milk\r\n", { context, content_type: "text/csv", ttl_s: 900 });
  await store("eventual", "cart", '["eggs"]', { context });
  await openKey("eventual", "cart");
  await shows("2 siblings", ".key-rows");
  await assertAccessible();
  await page.locator(".key-siblings li", { hasText: "text/csv" }).getByRole("button", { name: "Keep this…" }).click();
  await confirm("Keep it");
  await shows("Saved.", ".key-status");
  const { bytes, type, ttl } = await readRaw("eventual", "cart");
  assert.deepEqual([bytes.toString(), type, ttl > 600 && ttl <= 901], ["milk\r\n", "text/csv", true]);
});

test("a last-writer-wins key is checked before a save, and says what remains at risk", async () => {
  await store("eventual", "lww:a", "1");
  await openKey("eventual", "lww:a");
  await shows("last-writer-wins");
  await editor().fill("2");
  await store("eventual", "lww:a", "3");
  await button("Save").click();
  await shows("Not saved");
  assert.equal((await read("eventual", "lww:a")).value, 3);
  await discard();
});

test("the curl commands work as printed", async () => {
  await store("strong", "it's $(x)", '"old"');
  await openKey("strong", "it's $(x)");
  await editor().fill(`{"it's": "$HOME"}`);
  await button("Copy as curl").click();
  await page.locator(".key-command").nth(1).waitFor();
  const [get, put] = await page.locator(".key-command pre").allTextContents();
  const { stdout } = await promisify(execFile)("sh", ["-c", `${put} >/dev/null && ${get}`], { env: { ...process.env, no_proxy: "*" } });
  assert.deepEqual(JSON.parse(stdout).value, { "it's": "$HOME" });
  await confirm("Close");
  await discard();
});

test("a strong key shows its history and follows changes", async () => {
  for (const value of ['"one"', '"two"']) await store("strong", "mode", value);
  await openKey("strong", "mode");
  await shows(/created\s*"one"/, ".key-history li");
  await store("strong", "mode:other", "0");
  await store("strong", "mode", '"three"');
  await until("the editor follows", async () => (await editor().inputValue()) === '"three"');
  await page.locator(".key-history li button", { hasText: '"one"' }).click();
  await shows('"one"', ".key-history del");
  await assertAccessible();
  await execute("strong", { delete: "mode" });
  await shows("No strong key has this name");
  assert.deepEqual(await page.locator(".key-history .key-type").allTextContents(), ["deleted", "updated", "updated", "created"]);

  await store("strong", "ttl:0", "1");
  await post("/api/v1/strong/advance?beyond=1000000");
  await openKey("strong", "ttl:0");
  await shows("Earlier revisions have been compacted");
});

test("the list pages through all keys, and works by keyboard and on a phone", async () => {
  const keys = Array.from({ length: 230 }, (_, index) => `user:${index}`);
  await post("/api/v1/batch", { operations: keys.map((put) => ({ put, value: 1, ttl_s: 3000 })) });
  await visit("#/keys/eventual?prefix=user:");
  await shows("Page 1: 200 keys", ".key-scan");
  const names = () => page.locator(".key-rows .key-name").allTextContents();
  const first = await names();
  await button("Next").click();
  await shows("Page 2, the last: 30 keys", ".key-scan");
  const second = await names();
  assert.deepEqual([...first, ...second], keys.sort());
  const bound = (label, key) => page.getByLabel(label).fill(key).then(() => page.getByLabel(label).press("Enter"));
  await bound("From key", "user:228");
  await bound("Before key", "user:24");
  await shows(/^3 keys\./, ".key-scan");
  assert.deepEqual(await names(), ["user:228", "user:229", "user:23"]);
  await bound("From key", "user:72");
  await shows("No keys are in this range.", ".key-scan");
  await bound("Before key", "");
  await shows(/^30 keys\./, ".key-scan");
  await shows(/JSON · TTL \d+ min\s*1 B/, ".key-rows a");
  await page.locator(".key-rows a").first().press("ArrowDown");
  await page.keyboard.press("Enter");
  await shows(second[1], "#key-title");
  await page.setViewportSize({ width: 390, height: 844 });
  await page.emulateMedia({ colorScheme: "dark", reducedMotion: "reduce" });
  await shows("up to date", ".key-replicas");
  await assertAccessible();
  assert.ok(await page.locator(".key-detail").evaluate((pane) => pane.scrollWidth <= pane.clientWidth));
  await page.setViewportSize(DESK);
  await bound("From key", "");
});

test("each page of the list starts at its top, and is part of the address", async () => {
  const keys = Array.from({ length: 410 }, (_, index) => `row:${String(index).padStart(3, "0")}`);
  await post("/api/v1/batch", { operations: keys.map((put) => ({ put, value: 1 })) });
  const rows = page.locator(".key-rows");
  await visit("#/keys/eventual?prefix=row:&from=row:001");
  await shows("Page 1: 200 keys", ".key-scan");
  await rows.evaluate((list) => list.scrollTo(0, list.scrollHeight));
  await button("Next").click();
  await shows("Page 2: 200 keys", ".key-scan");
  assert.equal(await rows.evaluate((list) => list.scrollTop), 0);
  await rows.getByRole("link").first().click();
  await shows("row:201", "#key-title");
  await page.reload();
  await shows("Page 2: 200 keys", ".key-scan");
  assert.equal(await page.getByLabel("From key").inputValue(), "row:001");
  await button("Previous").click();
  await shows(/^row:001/, ".key-rows");
  await page.goBack();
  await shows(/^row:201/, ".key-rows");
});

test("without a key index, a scan of a million keys is bounded, and ends when the prefix changes", async () => {
  const requests = [];
  await page.route(/\/api\/v1\/keys\?prefix=rare/, async (route) => {
    const query = new URL(route.request().url()).searchParams;
    if (query.has("order")) return route.fulfill({ status: 503, json: { error: { code: "not_ready", message: "no index yet", retryable: true, may_have_taken_effect: false } } });
    requests.push(query.get("prefix"));
    // Each response scans 10,000 keys, a hundredth of the ring.
    const after = (BigInt(`0x${query.get("after") ?? 0}`) + 2n ** 64n / 100n + 1n).toString(16).padStart(16, "0");
    if (requests.length === 27) await page.locator("#key-prefix").fill("rarer").then(() => shows("25 %", ".key-scan"));
    await route.fulfill({ json: { keys: [], after } });
  });
  await visit("#/keys/eventual?prefix=rare");
  await shows("0 keys so far, 25 % of the ring scanned. There may be more.", ".key-scan");
  assert.equal(requests.length, 25);
  await button("Scan further").click();
  await until("the new prefix is scanned", () => requests.filter((prefix) => prefix === "rarer").length === 25);
  await button("Scan further").waitFor();
  assert.equal(requests.filter((prefix) => prefix === "rare").length, 27);
});

test("an unsaved edit survives navigation and a failover, and an outage is reported as such", async () => {
  await store("strong", "draft", "1");
  await openKey("strong", "draft");
  await editor().fill("2");
  await visit("#/nodes");
  await page.locator(".keys-page").waitFor({ state: "detached" });
  assert.ok(await page.evaluate(() => !window.dispatchEvent(new Event("beforeunload", { cancelable: true }))));
  await visit("#/keys");
  await page.locator(".key-unsaved a", { hasText: "draft" }).click();
  await page.locator(".key-live").waitFor();
  await until("all nodes vote", async () => {
    const statuses = await Promise.all(cluster.nodes.map((node) => ask(node, "/api/v1/strong/status")));
    return statuses.every((status) => status.votes);
  });
  await cluster.nodes[0].kill();
  await store("strong", "draft", "3");
  await shows("Conflict");
  assert.equal(await editor().inputValue(), "2");
  await save("Overwrite with my edit");

  await openKey("eventual", "old");
  await shows(/node-1\s*unknown/, ".key-replicas tr");
  assert.equal(await page.locator(".key-replicas tr", { hasText: "up to date" }).count(), 2);
  await cluster.nodes[2].kill();
  await page.goto(`${api.address}/#/keys/eventual/never-written`);
  await shows("Cannot read this key");
  await shows(/node-2\s*the only response/, ".key-replicas tr");
  await shows("The list is incomplete", ".key-scan");
  assert.equal(await page.locator(".key-absent").count(), 0);
});

test("a prefix-limited token starts at its prefixes, and a read token cannot edit", async (context) => {
  const directory = await mkdtemp(join(tmpdir(), "quorate-tokens-"));
  const [reader, admin] = ["reader-token-0123456789", "admin-token-0123456789"];
  await writeFile(join(directory, "tokens"), `read ${reader} prefix=shop: prefix=cart:\nadmin ${admin}\n`, { mode: 0o600 });
  api = await serveQuorate(["--tokens-file", join(directory, "tokens")]);
  context.after(() => api.stop().then(() => rm(directory, { recursive: true })));
  const put = (key, value) => post("/api/v1/strong/transaction", { then: [{ put: key, value }] }, { authorization: `Bearer ${admin}` });
  await until("strong keys are available", async () => (await put("shop:1", 1)).succeeded);
  await page.goto(`${api.address}/#/keys/strong`);
  await page.locator("#token").fill(reader);
  await page.keyboard.press("Enter");
  await page.locator(".key-rows a", { hasText: "shop:1" }).click();
  await shows("Read-only");
  assert.ok(!(await editor().isEditable()) && (await button("Delete…").isDisabled()) && (await button("New key").isDisabled()));
  await page.locator(".key-live").waitFor();
  await put("shop:1", 2);
  await until("the editor follows", async () => (await editor().inputValue()) === "2");
  await button("Copy as curl").click();
  const commands = await page.getByRole("dialog").textContent();
  assert.ok(commands.includes("$QUORATE_TOKEN") && !commands.includes(reader));
  await page.goto("about:blank");
});
