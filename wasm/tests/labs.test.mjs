// The labs' checkers are fair to correct solutions, and catch typical mistakes. `QUORATE_LAB_SEEDS` tries more seeds.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

const path = process.env.QUORATE_PACKAGE;
if (!path) throw new Error("QUORATE_PACKAGE is not set: run `cargo xtask test --only wasm`");
const { runLab } = await import(pathToFileURL(join(path, "node.js")).href);

const IS_EXHAUSTIVE = "EXHAUSTIVE_TESTS" in process.env;
const SEEDS = Number(process.env.QUORATE_LAB_SEEDS ?? 5);
const source = (name) => readFileSync(new URL(`labs/${name}.js`, import.meta.url), "utf8");

const CORRECT = {
  broadcast: ["broadcast-gossip", "broadcast-retry"],
  counter: ["counter-vector", "counter-log"],
  siblings: ["siblings-tombstones", "siblings-dots"],
  register: ["abd", "paxos"],
  consensus: ["raft", "paxos"],
};

const SYNC = "await node.disk.sync();";
const NO_WAIT = "node.disk.sync();";
/** Each is a lab, a correct solution, the mistake, the edit that makes it, and the guarantee that it breaks. */
const WRONG = [
  ["broadcast", "broadcast-gossip", "never tells the others", "node.every(200", "node.after(9e9", /must reach every node/],
  ["broadcast", "broadcast-gossip", "acknowledges before the sync", SYNC, NO_WAIT, /must reach every node/],
  ["broadcast", "broadcast-gossip", "gossips positions", "forEach((message) =>", "forEach((_, message) =>", /Nothing may be invented/],
  ["broadcast", "broadcast-retry", "sends only once", "// The request or", "return; //", /must reach every node|must converge/],
  ["broadcast", "broadcast-retry", "forgets its offers in a crash", "stored.forEach(offer);", "", /must reach every node|must converge/],
  ["counter", "counter-vector", "adds what it hears", "Math.max(counts[id] ?? 0, count)", "(counts[id] ?? 0) + count % 99", /count twice|must converge/],
  ["counter", "counter-vector", "takes the latest that it hears", "Math.max(counts[id] ?? 0, count)", "count", /must converge|must reach the sum/],
  ["counter", "counter-vector", "acknowledges before the sync", SYNC, NO_WAIT, /must reach the sum/],
  ["counter", "counter-vector", "restarts from zero", 'node.disk.get("own") ?? 0', "0", /must reach the sum/],
  ["counter", "counter-log", "names an add by its client alone", " ${request.body.msg_id}", "", /must reach the sum|must converge/],
  ["siblings", "siblings-tombstones", "ignores the context", "context ?? []", "[]", /must remove what its context saw/],
  ["siblings", "siblings-tombstones", "replaces all that the node has", "context ?? []", "live(key).slice(0, -1)", /must stay until a put has seen it/],
  ["siblings", "siblings-tombstones", "keeps no tombstones for others", "Object.assign(state.removed, body.removed);", "", /must remove|must converge/],
  ["siblings", "siblings-dots", "uses plain version vectors", "seen: context ?? {}", "seen: { ...context, [node.id]: issued - 1 }", /must stay until/],
  ["siblings", "siblings-dots", "reuses dots after a crash", 'node.disk.get("issued") ?? 0', "0", /must stay until|must converge/],
  ["register", "abd", "reads without write-back", 'await ask({ type: "store", key, stamp, value });', "", /linearizable/],
  ["register", "abd", "does not wait for its write-back", 'await ask({ type: "store", key, stamp, value });', 'ask({ type: "store", key, stamp, value });', /linearizable/],
  ["register", "abd", "orders writes by its clock", "stamp[0] + 1", "node.now()", /linearizable/],
  ["register", "abd", "reads its own replica", "{ stamp, value } = await newest(key)", "{ stamp, value } = held(key)", /linearizable/],
  ["register", "abd", "stores an older value", "if (isNewer({ stamp }, held(key)))", "", /linearizable/],
  ["register", "abd", "acknowledges before the sync", SYNC, NO_WAIT, /linearizable/],
  ["register", "abd", "waits for all nodes", "Math.floor(node.ids.length / 2) + 1", "node.ids.length", /stable majority must serve/],
  ["consensus", "raft", "does not sync its vote", '{ term, votedFor, log });', '{ term, votedFor: null, log });', /linearizable/],
  ["consensus", "raft", "votes for a shorter log", " && isUpToDate", "", /linearizable|TypeError/],
  ["consensus", "raft", "lets the leader read alone", "clients.set(name, request);", 'if (role === "leader" && request.body.type === "read") return node.reply(request, { type: "read_ok", value: values[request.body.key] }); clients.set(name, request);', /linearizable/],
  ["consensus", "raft", "commits without a majority", "[majority - 1]", "[0]", /linearizable|TypeError/],
  ["consensus", "paxos", "applies a retry again", "??= apply", "= apply", /linearizable/],
];

for (const [lab, names] of Object.entries(CORRECT)) {
  for (const name of names) {
    test(`${lab}: ${name} passes`, async () => {
      const result = await runLab(lab, source(name), { seeds: SEEDS, first_seed: 1_000 });
      assert.equal(result.failure, null);
      assert.ok(result.passed && result.runs > 4 * SEEDS && result.messages_per_operation > 1);
    });
  }
}

/** Usually the last two mistakes of each lab. */
const isTried = (row) => IS_EXHAUSTIVE || WRONG.filter(([lab]) => lab === row[0]).slice(-2).includes(row);

for (const [lab, name, mistake, right, wrong, reason] of WRONG.filter(isTried)) {
  test(`${lab}: a node that ${mistake} fails`, async () => {
    assert.ok(source(name).includes(right));
    const { passed, failure } = await runLab(lab, source(name).replace(right, wrong));
    assert.equal(passed, false);
    assert.match(failure.reason, reason);
  });
}

for (const lab of Object.keys(CORRECT)) {
  test(`${lab}: the starter code passes the first stage, and no other`, async () => {
    const starter = readFileSync(new URL(`../../web/labs/${lab}.js`, import.meta.url), "utf8");
    assert.equal((await runLab(lab, starter)).failure.stage, "unreliable network");
  });
}

test("a failure among random faults is minimised to a few requests", async () => {
  const { failure } = await runLab("register", source("abd").replace("if (isNewer({ stamp }, held(key)))", ""));
  const finalReads = 6;
  assert.ok(failure.log.filter((line) => line.endsWith("begins")).length <= 4 + finalReads, failure.log.join("\n"));
});

test("a failure is minimised, has the node's log lines, and is the same each time", async () => {
  const code = source("broadcast-gossip").replace(SYNC, `${NO_WAIT} console.log("has", [...known]);`);
  const [{ failure }, again] = await Promise.all([runLab("broadcast", code), runLab("broadcast", code)]);
  assert.deepEqual(again.failure, failure);
  assert.equal(failure.stage, "crashes");
  const beforeTheEnd = failure.log.slice(0, failure.log.findIndex((line) => line.endsWith("all faults end")));
  const expected = [/broadcast of \d+ at \w .* begins/, /\w: has \[\d+\]/, /returns ok/, /\w crash/];
  assert.equal(beforeTheEnd.length, expected.length, beforeTheEnd.join("\n"));
  expected.forEach((line, index) => assert.match(beforeTheEnd[index], line));
});

test("a mistake in the program has a verdict that names it", async () => {
  const main = (body) => `// A comment.\r\nexport default function (node) {\n  ${body}\n}`;
  for (const [code, reason] of [
    [main("node.on('broadcast', async () => missing);"), /threw ReferenceError: missing is not defined \(line 3\)\./],
    [main("node.on('broadcast', () => node.rpc('B', { type: 'ask' }, 9)); node.on('ask', () => {});"), /no response from B to “ask” within 9 ms \(line 3\)/],
    [main("node.on('broadcast', (request) => node.reply(request, { type: 'ok' }));"), /malformed response, ok: unknown variant `ok`/],
    [main("node.on('broadcast', (request) => node.reply(request, { type: 'add_ok' }));"), /must respond to .* with broadcast_ok, but sent add_ok/],
    [main("node.on('broadcast', () => {}); node.on('read', () => {});"), /must serve a request within 1 s/],
    [main("node.on('x', () => node.ids.forEach((id) => node.send(id, { type: 'x' }))); node.send('B', { type: 'x' });"), /exceeded the limit/],
    [main("node.disk.set('seen', new Set());"), /JSON has no Set or Map.* \(line 3\)/],
    [main("node.send('B', { type: 'x', sum: 1 + undefined });"), /“sum” is NaN/],
    [main("node.send('Z', { type: 'x' });"), /“Z”, which is no node/],
    [main("globalThis.shared = 1;"), /TypeError.* \(line 3\)/],
    [main(""), /no handler for “broadcast”/],
    [main("const url = '//'; import /**/ (url);"), /cannot import/],
    [main("if ("), /SyntaxError/],
    ["function main() {}", /export default/],
  ]) {
    const { failure } = await runLab("broadcast", `\ufeff${code}`);
    assert.match(failure.reason, reason, code);
  }
});

test("the default export may have any usual form", async () => {
  const [head, body] = source("broadcast-gossip").split("export default function (node) {");
  for (const code of [
    `export default function (node) {${body}[1].forEach(String);`,
    `main.title = "x";\nexport default async function main(node) {${body}`,
    `export default (node) => {${body};`,
    `function main(node) {${body}export default main;`,
  ]) {
    assert.equal((await runLab("broadcast", head + code, { seeds: 0 })).failure, null, code);
  }
});

test("ordinary JavaScript beside the node changes nothing", async () => {
  for (const code of [
    "const process = 1, self = 2; let console = 3;",
    "// no import (yet)",
    "/*\nexport default function old(node) {}\n*/",
    "export const N = 3;\nexport function helper() {}",
    "console.info(new Uint16Array(1)); if (new Date().getTime() !== Date.now() || new Date(5) - 5) throw new Error();",
  ]) {
    assert.equal((await runLab("counter", `${code}\n${source("counter-vector")}`, { seeds: 0 })).failure, null, code);
  }
});

test("a read that is wrong only together with another names both", async () => {
  const { failure } = await runLab("register", source("abd").replace("node.random()", "0"), { seeds: 0 });
  assert.match(failure.reason, /read of x at .* returned \d after .*read of x at .* returned \d/);
});

test("nodes share no variable of the module", async () => {
  const code = source("broadcast-gossip").replace("node.every(200", "node.after(9e9").replace(/const known = .*/, "");
  const { failure } = await runLab("broadcast", `const known = new Set();\n${code}`);
  assert.match(failure.reason, /must reach every node/);
});

test("invalid arguments are rejected with their names", async () => {
  for (const [lab, options, message] of [
    ["raft", {}, /expected one of `broadcast`/],
    ["counter", { seed: 1 }, /not seed/],
    ["counter", { seeds: -1 }, /whole numbers/],
    ["counter", { seeds: 1e6 }, /at most 100000 seeds/],
  ]) {
    await assert.rejects(runLab(lab, "", options), message);
  }
});
