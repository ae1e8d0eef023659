// Redis collections on the dashboard's Keys page, beside a Redis client.
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { after, afterEach, before, test } from "node:test";
import { until } from "./cluster.mjs";
import { assertAccessible } from "./dashboard.mjs";
import { freePort, launch, open, serveQuorate } from "./harness.mjs";

const [READER, WRITER] = ["reader-token-0123456789", "writer-token-0123456789"];
const [DESK, PHONE] = [{ width: 1366, height: 800 }, { width: 360, height: 740 }];
const ports = {};
let browser, directory, node, page, problems;

/** Encodes a RESP array. Each character stands for one byte. */
const array = (...items) => `*${items.length}\r\n${items.map((item) => `$${item.length}\r\n${item}\r\n`).join("")}`;

/** Runs a Redis command, and returns its reply in RESP. */
async function redis(keyspace, ...command) {
  const socket = connect(ports[keyspace], "127.0.0.1");
  socket.write(array("AUTH", WRITER) + array(...command) + array("QUIT"), "latin1");
  return (await buffer(socket)).toString("latin1").slice("+OK\r\n".length, -"+OK\r\n".length);
}

const strong = (...command) => redis("strong", ...command);
const button = (name) => page.getByRole("button", { name, exact: true });
const field = (name) => page.getByLabel(name, { exact: true });
const shows = (text, selector = ".key-detail") => page.locator(selector, { hasText: text }).first().waitFor();

async function signIn(token) {
  ({ page, problems } = await open(browser, { viewport: DESK }));
  await page.goto(`${node.address}/#/keys`);
  await page.locator("#token").fill(token);
  await page.keyboard.press("Enter");
  await page.locator(".keys-page").waitFor();
}

async function openKey(key, keyspace = "strong") {
  await page.evaluate((hash) => (location.hash = hash), `#/keys/${keyspace}/redis%2F0%2F${key}`);
  await shows(`redis/0/${key}`, "#key-title");
}

/** Adds an element with the keyboard. */
async function add(name, ...texts) {
  // Unlike a click, a key does not wait until a save has unlocked the button.
  await button(name).and(page.locator(":enabled")).press("Enter");
  await page.locator(".current textarea:focus").waitFor();
  for (const text of texts) {
    await page.keyboard.type(text);
    await page.keyboard.press("Tab");
  }
}

/** Presses a button that saves, and waits until the page has the new version. */
async function save(name = "Save") {
  await button(name).click();
  await shows("Saved.", ".key-status");
}

before(async () => {
  directory = await mkdtemp(join(tmpdir(), "quorate-tokens-"));
  await writeFile(join(directory, "tokens"), `read ${READER}\nadmin ${WRITER}\n`, { mode: 0o600 });
  [ports.strong, ports.eventual] = [await freePort(), await freePort()];
  const flags = ["--redis-port", ports.strong, "--redis-eventual-port", ports.eventual, "--tokens-file", join(directory, "tokens")];
  [browser, node] = await Promise.all([launch(), serveQuorate(flags.map(String))]);
  await until("the strong port serves keys", async () => (await strong("EXISTS", "absent")) === ":0\r\n");
  await signIn(WRITER);
});

afterEach(() => assert.deepEqual(problems.splice(0).filter((problem) => /uncaught|panicked/.test(problem)), []));

after(async () => {
  await Promise.all([browser?.close(), node?.stop()]);
  await rm(directory, { recursive: true });
});

test("an edit of a hash keeps the other bytes and the TTL", async () => {
  const kept = ["\xff\0\\", "a\r\nb\nc\r", "", "\\x41"];
  await strong("HSET", "user", "plan", "basic", "lines", "a\r\nb", "blob", "\x80\n", "old", "1", ...kept);
  await strong("EXPIRE", "user", "5000");
  await openKey("user");
  await field("Value 0").fill("premium");
  await field("Value 1").press("Control+Home");
  await page.keyboard.type("xy");
  await field("Value 2").fill("\\x8");
  await shows("invalid escape", "#key-check");
  await field("Value 2").fill("\\x81\\n");
  await button("Remove field 3").click();
  await page.locator(".key-element-rows:focus").waitFor();
  await add("Add field", "plan", "Ada");
  await button("Save").click();
  await shows('Not saved: "plan" occurs more than once');
  await field("Field 5").fill("name");
  await page.locator("#key-check", { hasText: "more than once" }).waitFor({ state: "detached" });
  await page.keyboard.press("Control+Enter");
  await shows("Saved.", ".key-status");
  assert.equal(await strong("HGETALL", "user"), array("plan", "premium", "lines", "xya\r\nb", "blob", "\x81\n", ...kept, "name", "Ada"));
  const ttl = Number((await strong("TTL", "user")).slice(1));
  assert.ok(Math.abs(ttl - 5000) < 300, `the TTL is ${ttl}`);
  await page.locator(".key-history button", { hasText: "plan: basic, lines: a\\r\\nb" }).click();
  await shows("plan: premium", ".key-compare ins");
  await assertAccessible(page);
});

test("scores are checked, and saved in order", async () => {
  await strong("ZADD", "scores", "1", "a", "2", "b");
  await openKey("scores");
  for (const score of ["", "NaN", "1e999"]) {
    await field("Score 0").fill(score);
    await shows('the score of "a" is not a number', "#key-check");
  }
  await field("Score 0").fill("1");
  await page.keyboard.type(".0e1");
  await add("Add member", "c", "-inf");
  await save();
  assert.equal(await strong("ZRANGE", "scores", "0", "-1", "WITHSCORES"), array("c", "-inf", "b", "2", "a", "10"));
});

test("a set is created, meets a concurrent change, and is deleted with its last member", async () => {
  await openKey("tags");
  await button("Create it").click();
  await page.locator("#key-value:focus").waitFor();
  await page.locator("#key-type").fill("application/x-redis-set");
  await add("Add member", "b");
  await save("Create");
  await add("Add member", "b");
  await shows('"b" occurs more than once', "#key-check");
  await field("Member 1").fill("a");
  await strong("SADD", "tags", "theirs");
  await button("Save").click();
  await shows("Not saved.", ".key-conflict");
  await shows("theirs", ".key-compare del");
  assert.equal(await strong("SMEMBERS", "tags"), array("b", "theirs"));
  await save("Overwrite with my edit");
  for (const row of [1, 0]) await button(`Remove member ${row}`).click();
  await button("Save").click();
  await button("Delete").click();
  await shows("Deleted.", ".key-status");
  assert.deepEqual([await strong("EXISTS", "tags"), await page.locator(".key-elements").count()], [":0\r\n", 0]);
});

test("the longest list is paged and filtered, on a phone", async (context) => {
  const items = Array.from({ length: 1000 }, (_, index) => `job-${index}`);
  await strong("RPUSH", "jobs", ...items);
  await page.setViewportSize(PHONE);
  context.after(() => page.setViewportSize(DESK));
  await openKey("jobs");
  await page.locator("#key-title:focus").waitFor();
  await add("Insert before element 0", "new");
  await shows("more than 1000 elements", "#key-check");
  await button("Last").click();
  await button("Remove element 1000").click();
  await assertAccessible(page);
  await field("Filter elements").fill("job-500");
  await field("Element 501").fill("n");
  await page.keyboard.type("ew");
  await save();
  assert.equal(await strong("LRANGE", "jobs", "0", "-1"), array("new", ...items.with(500, "new").slice(0, -1)));
});

test("a large collection is read page by page, and follows its changes", async () => {
  const members = Array.from({ length: 5000 }, (_, rank) => [String(rank), `player-${rank}`]);
  await strong("ZADD", "players", ...members.flat());
  await openKey("players");
  await shows("A Redis sorted set of 5,000 members");
  await button("Next").click();
  await shows("player-39", ".key-preview");
  await button("Last").click();
  await shows("player-4999", ".key-preview");
  await strong("ZADD", "players", "9000", "player-1");
  await shows("9000", ".key-preview");
  await assertAccessible(page);
  assert.equal(await button("Save").count(), 0);
});

test("a malformed collection of an earlier release is explained", async () => {
  const keys = [{ key: "redis/0/broken", value_base64: btoa("*1\r\n$5\r\npremium\r\n"), content_type: "application/x-redis-list", revision: 1, created_revision: 1 }];
  await page.route(/strong\/list.*broken/, (route) => route.fulfill({ json: { revision: 1, keys, next: null } }));
  await openKey("broken");
  await shows("Malformed Redis list: bulk string 1", "#key-check");
  assert.equal(await page.locator(".key-editor textarea").count(), 0);
});

test("a strong key with the content type of a CRDT is edited as a strong key", async () => {
  const headers = { authorization: `Bearer ${WRITER}`, "content-type": "application/vnd.quorate.set+json" };
  await fetch(`${node.address}/api/v1/strong/data/redis%2F0%2Fcopy`, { method: "PUT", headers, body: '["a"]' });
  await openKey("copy");
  await field("Value").fill('["b"]');
  await save();
  assert.equal(await strong("SMEMBERS", "copy"), array("b"));
});

test("the hashes, sets and counters of the eventual port are edited by element", async () => {
  for (const [write, buttons, fields, send, read, expected] of [
    [["HSET", "cart", "", "1", "b", "\xff"], ["Edit (empty)"], { "JSON value": '"2"' }, "Set field", "HGETALL", array("", "2", "b", "\xff")],
    [["SADD", "seen", "a\r\n", "\xff"], [], {}, "Remove quorate-base64:/w==", "SMEMBERS", array("a\r\n")],
    [["INCR", "visits"], [], { Amount: "4" }, "Add", "GET", "$1\r\n5\r\n"],
  ]) {
    await redis("eventual", ...write);
    await openKey(write[1], "eventual");
    for (const name of buttons) await button(name).click();
    for (const [name, text] of Object.entries(fields)) await field(name).fill(text);
    await button(send).click();
    await until(`${read} shows the change`, async () => (await redis("eventual", read, write[1])) === expected);
  }
});

test("a read-only token can filter, but not edit", async () => {
  await strong("HSET", "config", "a", "1", "b", "2");
  await page.close();
  await signIn(READER);
  await openKey("config");
  await field("Filter elements").fill("b");
  await shows("1 of 2 fields");
  assert.ok(!(await field("Value 1").isEditable()));
  for (const name of ["Add field", "Remove field 1", "Save"]) assert.ok(await button(name).isDisabled(), name);
});
