// The pages Overview and Nodes on three real nodes, which the cases share and run in order. Each failure is real,
// unless a case calls `rewrite`. The table of all alerts is in web/src/dashboard/health/tests.rs.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { audit } from "./axe.mjs";
import { ask, put, quorate, serveCluster, until } from "./cluster.mjs";
import { launch, open, required, skip } from "./harness.mjs";
import { network } from "./proxy.mjs";

const HEALTH = "**/api/v1/cluster/health";
const SIBLINGS_KEY = "<b>it's $HOME";
const proxies = network();
let browser, cluster, page, problems, first, second, third, disk;

const mount = (...options) => spawnSync("mount", [...options, disk]).status === 0;
const text = async (selector) => (await page.locator(selector).allInnerTexts()).join(" ").replace(/\s+/g, " ");
const cell = (node, column) => `[data-node="${node}"] [data-column="${column}"]`;
const button = (name) => page.getByRole("button", { name, exact: true });
const go = (fragment) => page.goto(`${first.address}/#/${fragment}`);

/** Waits until the elements' text matches every pattern, and returns it. */
async function shows(selector, ...patterns) {
  let seen = "";
  const matches = async () => {
    seen = await text(selector);
    return patterns.every((pattern) => pattern.test(seen));
  };
  await until(`${selector} matches ${patterns}`, matches).catch((error) => assert.fail(`${error.message}: ${seen}`));
  return seen;
}

const banner = (...patterns) => shows(".health-banner", ...patterns);
const titled = (pattern) => until(`the title matches ${pattern}`, async () => pattern.test(await page.title()));
const recovered = () => banner(/3 of 3 nodes are up\. All keys are available\./, /^(?!.*(Warning|Outage))/);

/** Runs a command of the banner in a shell, as it is printed. */
async function run(part) {
  const command = await page.locator(".shell-command code", { hasText: part }).first().innerText();
  const env = { PATH: `${dirname(required("QUORATE_BINARY"))}:${process.env.PATH}` };
  return new Promise((resolve) => {
    execFile("sh", ["-c", command], { env }, (error, out, err) => resolve({ code: error?.code ?? 0, output: out + err }));
  });
}

/** Waits until a command's output, from the first node, matches. */
const prints = (command, pattern) =>
  until(`${command} prints ${pattern}`, async () => {
    return pattern.test((await quorate(...command.split(" "), "--endpoint", `127.0.0.1:${first.port}`)).text);
  });

const readsOneReplica = (key) =>
  until(`r=1 reads ${key}`, async () => !(await ask(first, `/api/v1/data/${encodeURIComponent(key)}?r=1`)).error);

/** Asserts that every page and command gives node-3 this state, and that no drawing contradicts it. */
async function assertStateEverywhere(state, contradiction) {
  await prints("status", new RegExp(`0 suspected, \\d ${state}\n`));
  await prints("members", new RegExp(`node-3 +\\S+ +${state}`));
  await prints("members --json", /"status":"dead"/);
  const agrees = new RegExp(`^(?!.*(${contradiction})).*${state}`, "i");
  for (const [path, selector] of [
    ["nodes", cell("node-3", "State")],
    ["nodes/node-3", ".node-heading"],
    ["keys/eventual/key-1", ".key-replicas"],
    ["raft", ".raft-members"],
    ["ring", ".inspector .sub"],
  ]) {
    await go(path);
    await shows(selector, agrees);
  }
  await page.getByLabel("Locate an eventual key").fill("key-1");
  await page.keyboard.press("Enter");
  await shows(".inspector .replicas", new RegExp(`is ${state}`));
  for (const path of ["ring/gossip", "ring/quorums", "raft", "ring"]) {
    await go(path);
    await until(`${path} draws ${agrees}`, async () => agrees.test(await page.evaluate(paintedText)));
  }
  await page.keyboard.press("Escape");
  await go("");
  await banner(/node-3/);
}

/** Runs in the page, and returns the text that its canvases paint in the next frames. */
async function paintedText() {
  const frame = () => new Promise((resolve) => window.requestAnimationFrame(resolve));
  const { prototype } = window.CanvasRenderingContext2D;
  const { fillText } = prototype;
  const labels = [];
  await frame();
  prototype.fillText = function (label, ...place) {
    labels.push(label);
    fillText.call(this, label, ...place);
  };
  for (let frames = 0; frames < 60 && labels.length === 0; frames++) await frame();
  prototype.fillText = fillText;
  return labels.join(" ");
}

async function assertAccessible() {
  const violations = await audit(page);
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.target)}`), []);
}

/** Rewrites the health that the page receives. */
async function rewrite(change) {
  const health = await ask(first, "/api/v1/cluster/health");
  change(health);
  await page.unroute(HEALTH);
  await page.route(HEALTH, (route) => route.fulfill({ json: health }));
}

before(async () => {
  [browser, cluster] = await Promise.all([launch(), serveCluster(0, ["--dashboard-write"])]);
  disk = join(cluster.directory, "node-3");
  await mkdir(disk);
  if (!mount("-t", "tmpfs", "-o", "size=8g", "tmpfs")) disk = null;
  for (let added = 0; added < 3; added++) await cluster.add(proxies.front);
  [first, second, third] = cluster.nodes;
  await until("there are three voters", async () => {
    return (await ask(first, "/api/v1/strong/status")).seats.filter((member) => member.votes).length === 3;
  });
  for (let number = 0; number < 20; number++) await put(cluster.nodes[number % 3], `key-${number}`, number);
  await until("the history has the writes", async () => {
    const { intervals } = await ask(first, "/api/v1/cluster/history");
    return intervals.reduce((sum, interval) => sum + (interval?.requests?.eventual ?? 0), 0) === 20;
  });
  const permissions = ["clipboard-read", "clipboard-write"];
  ({ page, problems } = await open(browser, { viewport: { width: 1366, height: 650 }, permissions }));
  await go("");
});

after(async () => {
  await browser?.close();
  if (disk) spawnSync("umount", ["--lazy", disk]);
  await cluster?.stop();
  proxies.stop();
});

test("a healthy cluster has a verdict, a full table, and charts of the time before the page was opened", async () => {
  await recovered();
  await titled(/Healthy/);
  await shows('[data-metric="Requests"] figcaption', /peak [0-9.]*[1-9]/);
  await shows('[data-node="node-2"]', /node-2 alive 127\.0\.0\.1:\d+ \S+ \d\.\d\.\d \d+ s 33 % 20 [\d.]+ .?B \/ [\d.]+ .B (leader|follower)/);
  const slider = page.getByRole("slider", { name: /^Requests/ });
  await slider.press("Home");
  await until("the oldest interval is a gap", async () => /14 min 55 s ago: – no data/.test(await slider.getAttribute("aria-valuetext")));
  await slider.blur();
  await assertAccessible();
  assert.deepEqual(problems, []);
});

test("a key with siblings is named as text, with a command that reads it", async () => {
  const key = encodeURIComponent(SIBLINGS_KEY);
  const { context } = await put(second, key, "base");
  for (const value of ["left", "right"]) await put(second, key, value, context);
  await banner(/<b>it's \$HOME had 2 siblings/);
  assert.match((await run("quorate get")).output, /left[^]*right|right[^]*left/);
  await put(first, key, "resolved");
  await banner(/^(?!.*siblings)/);
});

test("a full disk is shown with its node", async (context) => {
  if (!disk && !process.env.CI) return skip(context, "this user may not mount a file system");
  assert.ok(mount("-o", "remount,size=150m"));
  await banner(/All keys are available/, /The disk of node-3 is full/);
  assert.equal(await text(cell("node-3", "State")), "disk full");
  assert.ok(mount("-o", "remount,size=8g"));
  await recovered();
});

test("a node that only this node cannot query is not called dead", async () => {
  proxies.block(({ target, opening }) => target === "node-3" && /^GET \/(api|health)/.test(opening));
  await banner(/node-3 does not respond to node-1/, /node-2 still sees node-3 as alive/, /is unknown/);
  await shows(".key-findings", /Unavailable eventual keys unknown/);
  assert.equal(await text(cell("node-3", "Keys")), "unknown");
});

test("the minority of a partition does not claim that the others are down", async () => {
  proxies.block(({ target, opening }) => target === "node-1" || opening.includes("node-1"));
  const said = await banner(/node-1 cannot reach node-2 and node-3/, /network partition/, /no Raft leader through node-1/);
  assert.doesNotMatch(said, /dead/);
  assert.equal((await run("quorate status")).code, 0, "the other side responds");
  assert.equal((await put(second, "key-0", "majority")).error, undefined);
  await assertStateEverywhere("unreachable", "dead|down|crashed");
  await prints("status", /no leader is known[^]*reaches no majority/);
  await readsOneReplica("key-1");
  proxies.block(() => false);
  await recovered();
});

test("with one node dead, keys are under-replicated, and the alert's commands work", async () => {
  await third.kill();
  await banner(/All keys are available; 100 % of eventual keys have 2 of 3 replicas/, /node-3 has been dead for/, /quorum is at risk/);
  await titled(/Degraded/);
  await shows(".key-findings", /Under-replicated eventual keys 100 % 21 keys/, /2 of 3 voters up/);
  await shows(".history-charts", /no data from node-3 \(down or unreachable\)/);
  assert.equal((await run("strong status")).code, 0);
  assert.match((await run("quorate remove")).output, /--yes/, "it shows the plan, and asks first");
  await page.getByRole("button", { name: /^Copy: quorate remove/ }).press("Enter");
  await until("it is copied", () => page.evaluate(() => navigator.clipboard.readText()));
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), `quorate remove node-3 --endpoint 127.0.0.1:${first.port}`);
  await assertAccessible();
  await page.getByRole("link", { name: "Preview what moves" }).click();
  await shows(".layout-plan", /node-3 33\.3 % → 0\.0 %/, /2 replicas instead of 3/);
  await button("Remove node-3…").press("Enter");
  await shows("dialog[open]", /Remove node-3\?/);
  await page.keyboard.press("Escape");
  await assertAccessible();
  await assertStateEverywhere("dead", "unreachable|down|crashed");
});

test("with a majority dead, both kinds of keys are unavailable, and the survivor is alive", async () => {
  await second.kill();
  await banner(/All eventual and strong keys are unavailable/, /no Raft leader/, /1 of 3 voters reachable, 2 needed/);
  await titled(/Unavailable/);
  assert.equal(await text(cell("node-1", "State")), "alive, no quorum");
  assert.match((await run("quorate members")).output, /node-2.*unreachable/);
  assert.match((await run("layout force")).output, /--yes/, "it shows the risk, and asks first");
  for (const node of [second, third]) node.start();
  await recovered();
});

test("a layout change is previewed, and then applied", async () => {
  await go("nodes");
  await page.getByLabel("Weight of node-2").fill("0");
  await shows(".layout-editor", /must be a whole number from 1 to 100/);
  await page.getByLabel("Weight of node-2").fill("2");
  await page.getByRole("button", { name: "Preview", exact: true, disabled: false }).waitFor();
  assert.equal(await button("Apply").count(), 0);
  await button("Preview").press("Enter");
  await shows(".layout-plan", /nothing has moved yet/);
  await assertAccessible();
  await button("Apply").press("Enter");
  await shows(".layout-editor", /Applied as layout version/);
  assert.equal((await ask(first, "/api/v1/layout")).owners[1].weight, 2);
  const { version } = await ask(first, "/api/v1/layout");
  await rewrite(({ layout }) => (layout.version = version + 1));
  await shows(".layout-editor", /^(?!.*Applied as)/);
  await page.unroute(HEALTH);
  await shows(".layout-editor", new RegExp(`^Layout version ${version} `));
});

test("a change of the quorums is previewed with what it weakens, and then applied", async () => {
  for (const [r, w, preview] of [["1", "3", /N=3 R=1 W=3.*down for a strict write falls from 1 to 0/], ["2", "2", /N=3 R=2 W=2/]]) {
    await shows(".layout-editor", /No rebalancing/);
    await page.getByLabel("Read quorum R").fill("4");
    await shows(".layout-editor", /quorums must be 1 to the replication factor/);
    await page.getByLabel("Read quorum R").fill(r);
    await page.getByLabel("Write quorum W").fill(w);
    await button("Preview").click();
    await shows(".layout-plan", preview);
    await button("Apply").click();
    await prints("layout show", new RegExp(`replication: n=3 r=${r} w=${w}`));
    const { version } = await ask(first, "/api/v1/layout");
    await shows(".layout-editor", new RegExp(`^Layout version ${version} `));
  }
});

test("a layout change that timed out is not called failed", async () => {
  await page.route("**/layout/apply", (route) => route.fulfill({ status: 504, body: "Gateway Timeout" }), { times: 1 });
  await until("the rebalancing ends", async () => /No rebalancing/.test(await text(".layout-editor")));
  await page.getByLabel("Weight of node-2").fill("3");
  await button("Preview").click();
  await button("Apply").click();
  await shows(".layout-editor", /Outcome unknown\. The change may still take effect/);
  await button("Discard").click();
});

test("with two of five nodes dead, the page counts the keys that clients cannot read", async () => {
  const newcomers = [await cluster.add(), await cluster.add()];
  await shows(cell("node-5", "Data share"), /^[12]\d %/);
  await until("all data has moved", async () => {
    const layouts = await Promise.all(cluster.nodes.map((node) => ask(node, "/api/v1/layout")));
    return layouts.every((layout) => layout.owners.length === 5 && layout.active_versions.length === 1);
  });
  await go("");
  await Promise.all(newcomers.map((node) => node.kill()));
  await banner(/node-4 and node-5 have been dead for at least/, /\d+ % of eventual keys are unavailable/, /layout force node-4 node-5/);
  const keys = [SIBLINGS_KEY, ...Array.from({ length: 20 }, (_, number) => `key-${number}`)];
  const reads = await Promise.all(keys.map((key) => ask(first, `/api/v1/data/${encodeURIComponent(key)}`)));
  const failed = reads.filter((read) => read.error).length;
  assert.ok(failed > 0);
  await shows(".key-findings", new RegExp(`Unavailable eventual keys \\d+ % ${failed} keys?, no quorum`));
  const advice = /cannot be read until enough owners return[^]*r=1 reads its replica/;
  await banner(advice);
  await prints("status", advice);
  for (const key of keys) await readsOneReplica(key);
  await put(first, encodeURIComponent(keys[reads.findIndex((read) => read.error)]), "kept by fallback nodes");
  await banner(/they catch up from 2 hints/);
  await assertAccessible();
  await go("nodes");
});

test("finishing an upgrade asks first", async () => {
  await rewrite(({ upgrade }) => Object.assign(upgrade, { level: upgrade.newest - 1, finished: false }));
  const finishes = [];
  page.on("request", (request) => request.url().endsWith("/upgrade/finish") && finishes.push(request));
  await button("Finish the upgrade…").press("Enter");
  await shows("dialog[open]", /no node can be downgraded/);
  await page.keyboard.press("Enter");
  await button("Finish the upgrade…").press("Enter");
  assert.equal(finishes.length, 0, "the default is to cancel");
  await button("Finish the upgrade").click();
  assert.equal((await (await until("it is sent", () => finishes[0])).response()).status(), 200);
});

test("with 100 nodes, problems come first, and the table can be filtered and sorted, also on a phone", async () => {
  await rewrite((health) => {
    for (let number = 4; number <= 100; number++) health.nodes[`node-${number}`] = { ...health.nodes["node-1"], strong_keys: undefined };
    health.nodes["node-77"] = { address: "127.0.0.1:1", status: "dead", state: "dead", lag: { hints_for_it: 0 }, error: "not queried" };
    health.layout.owners = Object.keys(health.nodes).map((node_id) => ({ ...health.layout.owners[0], node_id }));
    Object.assign(health, { members: 100, answered: 99, affected: null });
  });
  await go("");
  await shows(".node-table tbody th", /^node-77 node-1 node-2 node-3 node-4 /);
  await button("Node").press("Enter");
  await page.locator('.node-table th[aria-sort="ascending"]', { hasText: "Node" }).waitFor();
  await button("Node").press("Enter");
  await shows(".node-table tbody th", /^node-100 node-99 /);
  await page.getByLabel("Filter nodes").fill("dead");
  await shows(".node-filter", /1 of 100 nodes/);
  await page.setViewportSize({ width: 360, height: 780 });
  await page.emulateMedia({ colorScheme: "dark" });
  assert.equal(await page.locator("main").evaluate((main) => main.scrollWidth - main.clientWidth), 0);
  await assertAccessible();
});

test("without a current report, the verdict is unknown and the table is marked as stale", async () => {
  await page.unroute(HEALTH);
  await page.route(HEALTH, (route) => route.abort());
  await banner(/health is unknown/);
  await shows("main", /states below are stale/);
  assert.equal(await page.locator(".key-findings").count(), 0);
  assert.deepEqual(problems.filter((problem) => problem.startsWith("uncaught")), []);
});
