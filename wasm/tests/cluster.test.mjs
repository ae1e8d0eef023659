// The package as a program in Node uses it: a whole cluster, made of plain objects.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";

const [path, fingerprints] = ["QUORATE_PACKAGE", "QUORATE_FINGERPRINTS"].map((name) => {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set: run \`cargo xtask test --only wasm\``);
  return value;
});
const url = pathToFileURL(join(path, "node.js")).href;
const { Cluster } = await import(url);

const SEEDS = "EXHAUSTIVE_TESTS" in process.env ? 100 : 20;
const READY_MS_MAX = 10_000;
const ANSWER_MS_MAX = 10_000;

/** A cluster whose nodes are all ready, and where no part of the ring is on its way to another owner. */
function ready(options) {
  const cluster = new Cluster(options);
  const isSettled = ({ nodes, handover }) => handover === null && nodes.every((node) => node.not_ready === null);
  while (!isSettled(cluster.view())) {
    assert.ok(cluster.now < READY_MS_MAX, "it should be ready by now");
    cluster.run(50);
  }
  return cluster;
}

/** Runs until the operation has ended, and gives its outcome. */
function outcome(cluster, id) {
  const until = cluster.now + ANSWER_MS_MAX;
  for (;;) {
    const operation = cluster.view().operations.find((operation) => operation.id === id);
    if (operation.outcome) return operation.outcome;
    assert.ok(cluster.now < until, `operation ${id} should have ended by now`);
    cluster.run(10);
  }
}

test("what is written at one node is read at another", () => {
  const cluster = ready({ nodes: 5, seed: 7 });
  assert.equal(outcome(cluster, cluster.put("A", "cart", "milk")), "written");
  assert.deepEqual(outcome(cluster, cluster.get("D", "cart")), { found: ["milk"] });
  assert.equal(outcome(cluster, cluster.delete("B", "cart", { client: "bob" })), "written");
  assert.deepEqual(outcome(cluster, cluster.get("E", "cart")), { found: [] });
});

test("a value with a time to live ends, and a read says so", () => {
  const cluster = ready({ nodes: 3 });
  assert.equal(outcome(cluster, cluster.put("A", "session", "open", { ttl_s: 10 })), "written");
  assert.deepEqual(outcome(cluster, cluster.get("B", "session")), { found: ["open"] });
  const { versions } = cluster.key("session").replicas[0];
  const left = versions[0].deadline_ms - cluster.view().wall_ms;
  assert.ok(left > 9_000 && left <= 10_000, `${left} ms are left of 10 s`);
  cluster.run(10_000);
  const read = cluster.get("B", "session");
  assert.deepEqual(outcome(cluster, read), { found: [] });
  const { absence, deadline } = cluster.view().operations.find(({ id }) => id === read);
  assert.equal(absence, "ended");
  assert.ok(deadline.clock_ms >= deadline.deadline_ms);
  assert.throws(() => cluster.put("A", "session", "open", { ttl_s: 0.5 }), /whole number from 1 to 315360000, not 0.5/);
  assert.throws(() => cluster.get("A", "session", { ttl_s: 10 }), /ttl_s is for put/);
});

test("a key shows its owners and what they hold", () => {
  const cluster = ready({ nodes: 5, n: 3 });
  outcome(cluster, cluster.put("A", "cart", "milk"));
  cluster.run(1_000);
  const key = cluster.key("cart");
  assert.equal(new Set(key.primaries).size, 3);
  assert.deepEqual(key.replicas.map((replica) => replica.node).sort(), [...key.primaries].sort());
  for (const replica of key.replicas) assert.deepEqual(replica.versions.map((version) => version.value), ["milk"]);
});

test("a crashed node is found dead, and is back after its restart", () => {
  const cluster = ready({ nodes: 3 });
  const seenByA = () => cluster.view().nodes[0].members.find((member) => member.node === "B").state;
  cluster.crash("B", { disk: "kept" });
  assert.equal(cluster.view().nodes[1].process, "crashed");
  cluster.run(20_000);
  assert.equal(seenByA(), "Dead");
  cluster.restart("B");
  cluster.run(20_000);
  assert.equal(seenByA(), "Alive");
});

test("a partition stops messages until it is healed", () => {
  const cluster = ready({ nodes: 3 });
  cluster.partition([["A"], ["B", "C"]]);
  assert.equal(cluster.view().links.filter((link) => link.cut).length, 4);
  assert.ok("failed" in outcome(cluster, cluster.put("A", "cart", "milk")), "one of three is no quorum of two");
  cluster.heal();
  assert.deepEqual(cluster.view().links, []);
  cluster.run(30_000);
  assert.equal(outcome(cluster, cluster.put("A", "cart", "milk")), "written");
});

test("one direction of one link can be cut or made lossy", () => {
  const cluster = ready({ nodes: 3 });
  cluster.link("A", "B", { down: true });
  cluster.link("B", "C", { loss: 0.25 });
  const links = cluster.view().links.map(({ from, to, cut, loss_per_million }) => ({ from, to, cut, loss_per_million }));
  assert.deepEqual(links, [
    { from: "A", to: "B", cut: true, loss_per_million: 0 },
    { from: "B", to: "C", cut: false, loss_per_million: 250_000 },
  ]);
});

test("events are numbered, so that each is seen once", () => {
  const cluster = ready({ nodes: 2 });
  const first = cluster.events();
  assert.equal(first.next, first.events.length);
  assert.ok(first.events.some((event) => "founded" in Object(event.kind)));
  cluster.crash("B");
  const second = cluster.events(first.next);
  assert.deepEqual(second.events.map((event) => event.kind), ["crashed"]);
  assert.deepEqual(cluster.events(second.next).events, []);
});

test("a fork goes its own way from the same moment", () => {
  const cluster = ready({ nodes: 3 });
  const same = cluster.fork();
  const other = cluster.fork();
  other.put("A", "cart", "milk");
  for (const each of [cluster, same, other]) each.run(1_000);
  assert.equal(cluster.hash(), same.hash());
  assert.notEqual(cluster.hash(), other.hash());
  assert.deepEqual(cluster.view(), same.view());
});

test("each write and read may say how many answers it waits for", () => {
  const cluster = ready({ nodes: 3, n: 3, r: 2, w: 2 });
  cluster.partition([["A"], ["B", "C"]]);
  assert.deepEqual(outcome(cluster, cluster.get("A", "cart", { r: 1 })), { found: [] });
  // Informed: a write of somebody who has not looked looks first, and for that a read quorum must answer.
  assert.equal(outcome(cluster, cluster.put("A", "cart", "milk", { w: 1, informed: true })), "written");
  assert.deepEqual(outcome(cluster, cluster.get("A", "cart", { r: 1 })), { found: ["milk"] });
  assert.equal(outcome(cluster, cluster.get("A", "cart")).failed.code, "quorum_not_met");
  assert.equal(outcome(cluster, cluster.get("A", "cart", { r: 4 })).failed.code, "invalid_argument");
});

test("a process that stands still answers nobody until it goes on", () => {
  const cluster = ready({ nodes: 3 });
  cluster.pause("A");
  const write = cluster.put("A", "cart", "milk");
  cluster.run(1_000);
  assert.equal(cluster.view().operations.find(({ id }) => id === write).outcome, null);
  cluster.resume("A");
  assert.equal(outcome(cluster, write).failed.code, "not_ready");
  cluster.run(200);
  assert.equal(outcome(cluster, cluster.put("A", "cart", "milk")), "written");
});

test("verdicts say what holds, what broke, and which operation shows it", () => {
  const cluster = ready({ nodes: 5, r: 1, w: 1, seed: 3 });
  const judged = () => Object.fromEntries(cluster.verdicts().map((finding) => [finding.guarantee, finding]));
  assert.ok(cluster.verdicts().every(({ judgement }) => judgement === "unknown"), "nothing has happened");
  const { primaries } = cluster.key("cart");
  outcome(cluster, cluster.put(primaries[0], "cart", "milk"));
  cluster.run(1_000);
  assert.equal(judged().writes_are_kept.judgement, "holds");
  assert.equal(judged().converged.judgement, "holds");
  // The last owner hears nothing of the next write, and is asked alone.
  cluster.partition([[primaries[2]]]);
  outcome(cluster, cluster.put(primaries[0], "cart", "eggs", { client: "alice" }));
  const read = cluster.get(primaries[2], "cart", { client: "alice" });
  assert.deepEqual(outcome(cluster, read), { found: ["milk"] });
  for (const guarantee of ["read_your_writes", "linearizable"]) {
    const { judgement, promised, operation } = judged()[guarantee];
    assert.deepEqual({ judgement, promised, operation }, { judgement: "broken", promised: false, operation: read }, guarantee);
  }
  assert.equal(judged().converged.judgement, "unknown");
});

test("a run that was exported is the same run where it is imported", () => {
  const cluster = ready({ nodes: 3, seed: 11 });
  cluster.put("A", "cart", "milk");
  cluster.crash("B", { disk: "lost" });
  cluster.run(1_234.5);
  const bytes = cluster.export();
  const again = Cluster.import(bytes);
  assert.equal(again.hash(), cluster.hash());
  for (const each of [cluster, again]) each.run(500);
  assert.equal(again.hash(), cluster.hash());
  assert.equal(JSON.parse(new TextDecoder().decode(bytes)).setting.seed, 11);
  assert.throws(() => Cluster.import(new Uint8Array([1, 2, 3])), /import takes what export gave/);
});

test("everything it gives is plain: no BigInt, no Map, nothing that JSON loses", () => {
  const cluster = ready({ nodes: 3 });
  cluster.put("A", "cart", "milk");
  cluster.run(5);
  for (const value of [cluster.view(), cluster.key("cart"), cluster.events(), cluster.verdicts()]) {
    assert.deepEqual(JSON.parse(JSON.stringify(value)), value);
  }
  assert.match(cluster.hash(), /^[0-9a-f]{16}$/);
  assert.equal(typeof cluster.step(), "number");
});

test("an error says what was wrong and what would be right", () => {
  const cluster = new Cluster({ nodes: 3 });
  for (const [wrong, message] of [
    [() => new Cluster({ nodes: 65 }), /whole number from 1 to 64, not 65/],
    [() => new Cluster({ node: 3 }), /have no "node"; there are nodes, seed/],
    [() => new Cluster("five"), /an object with any of nodes/],
    [() => new Cluster({ seed: "x" }), /options of a cluster/],
    [() => new Cluster({ r: 9 }), /quorums must be 1 to the replication factor/],
    [() => cluster.put("Z", "cart", "milk"), /no node "Z"; there are A, B, C/],
    [() => cluster.put("A", "", "milk"), /a key must be 1 to 1024 bytes/],
    [() => cluster.get("A", "k".repeat(1_025)), /this one has 1025/],
    [() => cluster.crash("A", { disk: "burnt" }), /burnt/],
    [() => cluster.link("A", "B", { delay: 5 }), /have no "delay"; there are down, loss/],
    [() => cluster.partition("A"), /lists of node names/],
    [() => cluster.run(-1), /0 to 86400000 milliseconds, not -1/],
    [() => cluster.run(Number.NaN), /milliseconds/],
  ]) {
    assert.throws(wrong, (error) => error instanceof Error && message.test(error.message), String(wrong));
  }
});

test(`${SEEDS} seeds make the same runs here and natively`, async () => {
  // All at the same time, for they take minutes; WebAssembly takes the longest.
  const lines = async (program, ...all) => (await promisify(execFile)(program, all)).stdout.trim().split("\n");
  const script = "const { hashes } = await import(process.argv[1]); console.log(hashes(+process.argv[2], +process.argv[3]).join('\\n'))";
  const half = (first) => lines(process.execPath, "--input-type=module", "--eval", script, url, String(first), String(SEEDS / 2));
  const [natively, ...halves] = await Promise.all([lines(fingerprints, "0", String(SEEDS)), half(0), half(SEEDS / 2)]);
  assert.equal(natively.length, SEEDS);
  assert.deepEqual(halves.flat(), natively);
});
