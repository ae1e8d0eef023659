// Counters, sets, maps and changes of TTLs, as a program in Node uses them.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

const path = process.env.QUORATE_PACKAGE;
if (!path) throw new Error("QUORATE_PACKAGE is not set: run `cargo xtask test --only wasm`");
const { Cluster } = await import(pathToFileURL(join(path, "node.js")).href);

/** Advances simulated time until a condition holds, and returns its value. */
function runUntil(cluster, condition) {
  const deadline = cluster.now + 60_000;
  while (!condition()) {
    assert.ok(cluster.now < deadline, `timed out: ${condition}`);
    cluster.run(50);
  }
  return condition();
}

/** Sends a request, and returns its operation once it has an outcome. */
function call(cluster, method, ...rest) {
  const sent = cluster[method](...rest);
  return runUntil(cluster, () => cluster.view().operations.find(({ id, outcome }) => id === sent && outcome));
}

const typed = ({ type, merged }) => [type, merged];

// Each test works on a fork.
const formed = new Cluster({ nodes: 3 });
runUntil(formed, () => formed.view().handover === null && formed.view().nodes.every((node) => node.not_ready === null));

test("a change and a later read return the type and the merged value", () => {
  const cluster = formed.fork();
  const long = "x".repeat(300);
  for (const [method, key, argument, expected] of [
    ["increment", "n", 42, ["counter", 42]],
    ["increment", "n", -3, ["counter", 39]],
    ["insert", "s", ["milk", long, "eggs"], ["set", ["eggs", "milk", long]]],
    ["remove", "s", [long, "milk"], ["set", ["eggs"]]],
    ["remove", "s", ["eggs"], [null, null]],
    ["setFields", "m", { name: "Ada", tags: [1, null] }, ["map", { name: "Ada", tags: [1, null] }]],
    ["remove", "m", ["tags"], ["map", { name: "Ada" }]],
    ["put", "n", "39", [null, null]],
  ]) {
    assert.deepEqual(typed(call(cluster, method, "A", key, argument)), expected, `${method} ${key}`);
    assert.deepEqual(typed(call(cluster, "get", "B", key)), expected, `get ${key}`);
  }
  assert.equal(call(cluster, "increment", "A", "m", 1).outcome.failed.code, "wrong_type");
  assert.deepEqual(cluster.wait(cluster.list("C", { prefix: "m", values: true })).keys, [
    { key: "m", type: "map", values: [{ name: "Ada" }] },
  ]);
  assert.equal(Cluster.import(cluster.export()).hash(), cluster.hash());
});

test("changes on both sides of a partition merge", () => {
  const cluster = formed.fork();
  call(cluster, "insert", "A", "cart", ["eggs", "milk"], { w: 3 });
  cluster.partition([["A", "B"], ["C"]]);
  for (const [node, method, key, argument] of [
    ["A", "increment", "visits", 2],
    ["C", "increment", "visits", 3],
    ["A", "remove", "cart", ["milk"]],
    ["C", "insert", "cart", ["bread"]],
    ["A", "setFields", "user", { name: "Ada" }],
    ["C", "setFields", "user", { age: 36 }],
  ]) {
    assert.equal(call(cluster, method, node, key, argument, { w: 1 }).outcome, "written");
  }
  assert.deepEqual(call(cluster, "get", "C", "cart", { r: 1 }).merged, ["bread", "eggs", "milk"]);
  cluster.heal();
  for (const [key, expected] of [["visits", 5], ["cart", ["bread", "eggs"]], ["user", { age: 36, name: "Ada" }]]) {
    const read = runUntil(cluster, () => call(cluster, "get", "B", key, { r: 3 }).merged);
    assert.deepEqual(read, expected);
  }
  assert.deepEqual(cluster.verdicts().filter(({ judgement, promised }) => promised && judgement === "broken"), []);
});

test("the TTL of any key can be set and removed", () => {
  const cluster = formed.fork();
  call(cluster, "put", "A", "plain", "milk");
  call(cluster, "expire", "B", "plain", 2);
  call(cluster, "increment", "A", "kept", 1, { ttl_s: 2 });
  call(cluster, "persist", "B", "kept");
  assert.deepEqual(call(cluster, "get", "C", "plain").outcome, { found: ["milk"] });
  cluster.run(3000);
  assert.equal(call(cluster, "get", "C", "plain").absence, "ended");
  assert.equal(call(cluster, "get", "C", "kept").merged, 1);
});

test("invalid input throws, and sends nothing", () => {
  const cluster = formed.fork();
  for (const [method, rest, message] of [
    ...[1.5, 2 ** 53, NaN].map((amount) => ["increment", [amount], /the amount/]),
    ...["1", 1n, undefined].map((amount) => ["increment", [amount], /must be a number/]),
    ...["milk", [], [1], undefined].map((members) => ["insert", [members], /array of one or more strings/]),
    ...[["a"], {}, "a", null].map((fields) => ["setFields", [fields], /fields are an object/]),
    ...[undefined, 1n, NaN, () => 1].map((value) => ["setFields", [{ value }], /must be JSON/]),
    ["expire", [0], /ttl_s/],
    ["expire", [5, { ttl_s: 6 }], /omit the option ttl_s/],
    ["persist", [{ ttl_s: 6 }], /omit the option ttl_s/],
    ["remove", [["a"], { informed: true }], /no context/],
    ["increment", [1, { quorum: 1 }], /quorum/],
  ]) {
    assert.throws(() => cluster[method]("A", "k", ...rest), message, method);
  }
  assert.deepEqual(cluster.view().operations, []);
});

test("the README's example returns what its comment says", () => {
  const [, code] = /## Counters.*?```js\n(.*?)```/s.exec(readFileSync(join(path, "README.md"), "utf8"));
  assert.deepEqual(new Function("Cluster", `${code}\nreturn [type, merged];`)(Cluster), ["counter", 5]);
});
