// Listings and strong keys, as a program in Node uses them.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

const path = process.env.QUORATE_PACKAGE;
if (!path) throw new Error("QUORATE_PACKAGE is not set: run `cargo xtask test --only wasm`");
const { Cluster } = await import(pathToFileURL(join(path, "node.js")).href);

const NODES = ["A", "B", "C"];

/** Advances simulated time until a condition holds. */
function runUntil(cluster, condition) {
  const deadline = cluster.now + 60_000;
  while (!condition()) {
    assert.ok(cluster.now < deadline, `timed out: ${condition}`);
    cluster.run(100);
  }
}

// Three voters that agree on a leader. Each test works on a fork.
const formed = new Cluster({ nodes: 3, strong: true });
runUntil(formed, () => formed.view().handover === null && NODES.every((node) => formed.strongStatus(node).votes));
const leader = formed.strongStatus("A").leader;
const followers = NODES.filter((node) => node !== leader);

/** Defines a test on a fork, after which the simulator's checker must accept every response for strong keys. */
function scenario(name, body) {
  test(name, () => {
    const cluster = formed.fork();
    body(cluster, (method, ...rest) => cluster.wait(cluster[method](...rest)));
    const { judgement, detail } = cluster.verdicts().find(({ guarantee }) => guarantee === "strong_answers");
    assert.notEqual(judgement, "broken", detail);
  });
}

/** Sends `[method, ...arguments, expected response]` in order, to the nodes in turn. Ignores the text of messages. */
function expectResponses(call, rows) {
  for (const [index, [method, ...rest]] of rows.entries()) {
    const expected = rest.pop();
    const response = call(method, NODES[index % NODES.length], ...rest);
    if (response.failed) {
      assert.match(response.failed.message, /\w/);
      delete response.failed.message;
    }
    assert.deepEqual(response, expected, `${method} ${JSON.stringify(rest)}`);
  }
}

const entry = (key, value, revision, created_revision = revision) => ({ key, value, revision, created_revision });
const failed = (code, details) => ({ failed: { code, ...details } });

scenario("a listing returns the live eventual keys with a prefix", (cluster, call) => {
  for (const key of ["user:ann", "user:bob", "user:eve", "cart"]) cluster.put("A", key, `"${key}"`);
  cluster.put("A", "user:tmp", "soon gone", { ttl_s: 1 });
  call("strongPut", "A", "user:strong", 1);
  cluster.run(200);
  cluster.delete("B", "user:eve");
  cluster.run(1_000);
  for (const [options, keys] of [
    [undefined, ["cart", "user:ann", "user:bob"]],
    [{ prefix: "user:" }, ["user:ann", "user:bob"]],
    [{ prefix: "nobody" }, []],
    [{ prefix: "cart", values: true }, [{ key: "cart", values: ['"cart"'] }]],
  ]) {
    assert.deepEqual(call("list", "C", options).keys.sort(), keys, JSON.stringify(options));
  }
});

scenario("a listing returns every sibling", (cluster, call) => {
  cluster.put("A", "cart", "milk", { client: "ann" });
  cluster.put("B", "cart", "eggs", { client: "bob" });
  cluster.run(500);
  assert.deepEqual(call("list", "C", { values: true }).keys[0].values.sort(), ["eggs", "milk"]);
});

scenario("strong keys support reads, writes and compare-and-swap", (_, call) => {
  const value = { tags: ["é", null, 1.5] };
  expectResponses(call, [
    ["strongGet", "k", failed("not_found", { revision: 0 })],
    ["strongPut", "k", value, { if_revision: 0 }, { key: "k", revision: 1, created_revision: 1 }],
    ["strongGet", "k", entry("k", value, 1)],
    ["strongPut", "k", 2, { if_revision: 0 }, failed("precondition_failed", { found: entry("k", value, 1), revision: 1 })],
    ["strongPut", "k", null, { if_revision: 1 }, { key: "k", revision: 2, created_revision: 1 }],
    ["strongGet", "k", { at: 1 }, entry("k", value, 1)],
    ["strongGet", "k", { at: 9 }, failed("future_revision")],
    ["strongDelete", "k", { if_revision: 1 }, failed("precondition_failed", { found: entry("k", null, 2, 1), revision: 2 })],
    ["strongDelete", "k", { if_revision: 2 }, { key: "k", revision: 3, deleted: true }],
    ["strongDelete", "k", { key: "k", revision: 3, deleted: false }],
    ["strongPut", "k", 3, { if_revision: 2 }, failed("precondition_failed", { found: null, revision: 3 })],
  ]);
});

scenario("exactly one of several concurrent compare-and-swaps wins", (cluster) => {
  const requests = NODES.map((node) => cluster.strongPut(node, "lock", node, { if_revision: 0, client: node }));
  assert.deepEqual(requests.map((request) => cluster.response(request)), [null, null, null]);
  const codes = requests.map((request) => cluster.wait(request).failed?.code ?? "won");
  assert.deepEqual(codes.sort(), ["precondition_failed", "precondition_failed", "won"]);
});

scenario("a transaction runs one of its branches atomically", (_, call) => {
  const outcome = (succeeded, revision, ...results) => ({ succeeded, revision, results });
  const rows = [
    [{ then: [{ put: "a", value: "x" }, { add: "n" }, { add: "n", amount: -5 }] }, outcome(true, 1, { created_revision: 1 }, { sum: 1 }, { sum: -4 })],
    [{ if: [{ key: "a", value: "x" }, { key: "n", revision: 1 }], then: [{ get: "n" }, { get: "b" }] }, outcome(true, 1, entry("n", -4, 1), null)],
    [{ if: [{ key: "a", exists: false }], then: [{ get: "a" }], else: [{ delete: "n" }] }, outcome(false, 2, { deleted: true })],
    [{ then: [{ renew: "a", ttl_s: 60 }, { renew: "n", ttl_s: null }] }, outcome(true, 2, { renewed: true }, { renewed: false })],
    [{ then: [{ renew: "a", ttl_s: 5 }, { get: "a" }] }, outcome(true, 2, { renewed: true }, { ...entry("a", "x", 1), ttl_s: 5 })],
    [{ then: [{ put: "b", value: 1 }, { add: "a" }] }, failed("invalid_argument")],
    [{ then: [{ put: "b", value: 9.223e18 }, { add: "b", amount: 9e15 }] }, failed("invalid_argument")],
    [{ then: Array(129).fill({ get: "a" }) }, failed("invalid_argument")],
    [{ if: [{ key: "b", revision: 0 }] }, outcome(true, 2)],
  ];
  expectResponses(call, rows.map((row) => ["strongTransaction", ...row]));
});

scenario("strong keys are listed in order, in pages of one snapshot", (_, call) => {
  call("strongTransaction", "A", { then: ["job/3", "job/1", "job/2", "k"].map((put) => ({ put, value: 0 })) });
  const first = call("strongList", "B", { prefix: "job/", limit: 2, from: undefined });
  assert.deepEqual(first.keys, [entry("job/1", 0, 1), entry("job/2", 0, 1)]);
  call("strongDelete", "A", "job/3");
  expectResponses(call, [
    ["strongList", { prefix: "job/", from: first.next, at: first.revision }, { revision: 1, keys: [entry("job/3", 0, 1)], next: null }],
    ["strongList", { from: "job/3" }, { revision: 2, keys: [entry("k", 0, 1)], next: null }],
  ]);
});

scenario("a watch reports writes, deletes and expiries under its prefix", (cluster, call) => {
  const watch = cluster.strongWatch("B", { prefix: "job/", since: 0 });
  call("strongPut", "A", "job/1", "x");
  assert.deepEqual(cluster.wait(watch), { revision: 1, events: [{ revision: 1, changes: [entry("job/1", "x", 1)] }] });
  call("strongTransaction", "A", { then: [{ delete: "job/1" }, { put: "other", value: 0 }] });
  call("strongPut", "A", "job/2", "y", { ttl_s: 2 });
  assert.equal(call("strongGet", "C", "job/2").ttl_s, 2);
  cluster.run(4_000);
  const events = [
    { revision: 2, changes: [{ key: "job/1", deleted: true }] },
    { revision: 3, changes: [{ ...entry("job/2", "y", 3), ttl_s: 0 }] },
    { revision: 4, changes: [{ key: "job/2", deleted: true, expired: true }] },
  ];
  expectResponses(call, [
    ["strongGet", "job/2", failed("not_found", { revision: 4 })],
    ["strongWatch", { prefix: "job/", since: 1 }, { revision: 4, events }],
    ["strongWatch", { since: 4 }, { revision: 4, events: [] }],
  ]);
});

scenario("an acknowledged write survives a crash of the leader", (cluster, call) => {
  const before = cluster.strongStatus(leader);
  assert.deepEqual(before.seats.filter(({ votes }) => votes).map(({ node_id }) => node_id).sort(), NODES);
  call("strongPut", leader, "k", "kept");
  const inFlight = [cluster.strongGet(leader, "k"), cluster.list(leader)];
  cluster.crash(leader);
  for (const request of [...inFlight, cluster.strongGet(leader, "k"), cluster.list(leader)]) {
    assert.equal(cluster.wait(request).failed.code, "unreachable", request.method);
  }
  assert.equal(cluster.strongStatus(leader), null);
  assert.throws(() => cluster.elect(leader), /not a running voter/);
  runUntil(cluster, () => followers.includes(cluster.strongStatus(followers[0]).leader));
  assert.ok(cluster.strongStatus(followers[0]).term > before.term);
  assert.deepEqual(call("strongGet", followers[0], "k"), entry("k", "kept", 1));
});

scenario("a minority serves only stale reads, while the majority continues", (cluster, call) => {
  call("strongPut", leader, "k", "old");
  cluster.partition([[leader]]);
  runUntil(cluster, () => followers.includes(cluster.strongStatus(followers[0]).leader));
  assert.equal(call("strongPut", followers[0], "k", "new").revision, 2);
  for (const [method, ...rest] of [["strongGet", "k"], ["strongPut", "other", 1], ["strongList"], ["strongWatch", { since: 1 }], ["list"]]) {
    assert.equal(call(method, leader, ...rest).failed?.code, "quorum_not_met", method);
  }
  assert.equal(call("strongGet", leader, "k", { stale: true }).value, "old");
  cluster.heal();
  runUntil(cluster, () => cluster.strongStatus(leader).revision >= 2);
  assert.equal(call("strongGet", leader, "k").value, "new");
});

scenario("a voter that starts an election becomes the leader", (cluster) => {
  cluster.run(500);
  cluster.elect(followers[0]);
  runUntil(cluster, () => NODES.every((node) => cluster.strongStatus(node).leader === followers[0]));
});

scenario("waiting for a paused node times out, and can be repeated", (cluster) => {
  cluster.pause("A");
  const request = cluster.strongPut("A", "k", 1);
  assert.throws(() => cluster.wait(request), /no response in 60s: if the node is paused, resume it/);
  cluster.resume("A");
  assert.ok(cluster.wait(request));
});

scenario("forks and imported runs have the same responses", (cluster) => {
  const requests = [cluster.strongPut("A", "k", ["é"], { ttl_s: 9 }), cluster.strongList("B", { prefix: "k" }), cluster.list("C")];
  cluster.wait(requests[0]);
  const copies = [cluster.fork(), Cluster.import(cluster.export())];
  const finish = (each) => [...[...requests, each.strongGet("C", "k")].map((request) => each.wait(request)), each.hash()];
  const expected = finish(cluster);
  for (const copy of copies) assert.deepEqual(finish(copy), expected);
});

scenario("a node can be slowed, skewed and decommissioned", (cluster) => {
  cluster.slow("A", 20);
  cluster.skew("A", -300);
  assert.deepEqual(cluster.view().machines, [{ node: "A", paused: false, slow_by: { secs: 0, nanos: 20e6 }, clock_ahead_ms: -300 }]);
  assert.throws(() => cluster.leave("A"), /A cannot leave: each key has 3 replicas, and there are only 3 owners/);
  cluster.add();
  runUntil(cluster, () => cluster.view().ring.owners.length === 4 && cluster.view().handover === null);
  cluster.leave("B");
  runUntil(cluster, () => !cluster.view().ring.owners.includes("B"));
});

scenario("an invalid argument throws its cause and fix, and sends nothing", (cluster) => {
  const transaction = (body) => () => cluster.strongTransaction("A", body);
  const before = cluster.export();
  for (const [call, message] of [
    [() => new Cluster().strongGet("A", "k"), /create it with new Cluster\(\{ strong: true \}\)/],
    [() => new Cluster().strongStatus("A"), /no strong keys/],
    [() => cluster.list("Z"), /no node "Z"; there are A, B, C/],
    [() => cluster.list("A", "user:"), /an object with any of prefix, values/],
    [() => cluster.strongGet("A", ""), /a key must be 1 to 1024 bytes/],
    [() => cluster.strongGet("A", "k", { at: 1, stale: true }), /pass only one/],
    [() => cluster.strongGet("A", "k", { ttl_s: 1 }), /have no "ttl_s"; there are client, at, stale/],
    [() => cluster.strongPut("A", "k"), /a value must be JSON/],
    [() => cluster.strongPut("A", "k", 1n), /a value must be JSON/],
    [() => cluster.strongPut("A", "k", 1, { ttl_s: 0 }), /ttl_s must be a whole number from 1/],
    [() => cluster.strongPut("A", "k", 1, { if_revision: undefined }), /if_revision must be a whole number/],
    [() => cluster.strongDelete("A", "k", { if_revision: -1 }), /from 0 to \d+, not -1/],
    [() => cluster.strongList("A", { limit: 0 }), /limit must be a whole number from 1 to 10000/],
    [() => cluster.strongWatch("A", { prefix: "k" }), /a watch needs since/],
    [transaction({}), /needs at least one step/],
    [transaction({ than: [] }), /have no "than"; there are if, then, else/],
    [transaction({ then: { get: "k" } }), /"then" of a transaction must be an array/],
    [transaction({ then: [{ put: "k", value: 1, ttl: 5 }] }), /have no "ttl"/],
    [transaction({ then: [{ get: "k", value: 1 }] }), /a step must be/],
    [transaction({ then: [{ add: "k", amount: 0.5 }] }), /amount must be a whole number/],
    [transaction({ if: [{ key: "k", revision: 1, exists: true }] }), /exactly one of revision, value and exists/],
    [() => cluster.wait(0), /The outcome of put, get and delete is in view\(\).operations/],
    [() => cluster.response(formed.fork().list("A")), /not a request of this cluster/],
    [() => cluster.slow("A", -1), /0 to 60000 milliseconds/],
    [() => cluster.skew("A", Infinity), /must be a whole number/],
  ]) {
    assert.throws(call, message, String(call));
  }
  assert.deepEqual(cluster.export(), before);
});

test("the README's examples of listing and strong keys return what their comments say", () => {
  const readme = readFileSync(join(path, "README.md"), "utf8");
  const examples = [...readme.slice(readme.indexOf("## Listing keys"), readme.indexOf("## Labs")).matchAll(/```js\n(.*?)```/gs)].map(([, code]) => code);
  assert.equal(examples.length, 2);
  for (const code of examples) {
    const checked = code.replace(/^(cluster\.wait\((?:.*|.*\n(?: .*\n)+\}.*)); +\/\/ (\{.*\}|"\w+").*$/gm, "assert.deepEqual($1, $2);");
    assert.equal(checked.match(/assert\.deepEqual/g).length, 2);
    new Function("Cluster", "assert", checked)(Cluster, assert);
  }
});

scenario("a renewal needs its TTL", (_, call) => {
  assert.throws(() => call("strongTransaction", "A", { then: [{ renew: "a" }] }), /renew: KEY, ttl_s/);
});
