// The dashboard when nodes go: it switches or links to the others, and claims nothing about those that do not respond.
// The cases of each group share its nodes and its tab, and run in order.
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { ask, put, quorate, serveCluster, until } from "./cluster.mjs";
import { assertAccessible } from "./dashboard.mjs";
import { freePort, launch, open } from "./harness.mjs";
import { reverseProxy } from "./reverse-proxy.mjs";
import { createCertificates } from "./tls.mjs";

const ADMIN = "admin-token-0123456789";
const SHOP = "shop-token-0123456789";
let browser, directory, tls, cluster, nodes, tab, page;

const shows = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const state = (name) => page.locator(`.dashboard[data-state="${name}"]`).waitFor();
const button = (name) => page.getByRole("button", { name, exact: true });
const endpoint = (node) => ["--endpoint", `127.0.0.1:${node.port}`];

/** Waits until the page has been told of so many members. */
const learns = (count) =>
  page.waitForResponse(async (response) => {
    return response.url().includes("/whoami") && (await response.json().catch(() => ({}))).members?.length === count;
  });

/** Waits until these nodes own all keys, and no rebalancing is in progress. */
const settled = (owners, send = fetch) =>
  until("all data has moved", async () => {
    const layouts = await Promise.all(owners.map(async (node) => (await send(`${node.address}/api/v1/layout`)).json()));
    return layouts.every((layout) => layout.owners.length === owners.length && layout.active_versions.length === 1);
  });

/** Asserts that the page blames only its own node, and follows its link to another. */
async function continueOn(node, finding) {
  await shows(".banner.stranded", finding);
  assert.equal(await page.locator(".banner.critical, .health-verdict.critical").count(), 0);
  assert.match(await page.title(), /Unknown/);
  const { hash } = new URL(page.url());
  await page.locator(".banner").getByRole("link", { name: node.name }).click();
  await page.waitForURL(`${node.address}/${hash}`);
}

/** Gives a group of cases its nodes and a tab. */
function useCluster(start) {
  before(async () => {
    cluster = await start();
    nodes = cluster.nodes;
    tab = await open(browser, { viewport: { width: 1366, height: 650 }, ignoreHTTPSErrors: true });
    page = tab.page;
  });
  after(async () => {
    await tab?.close();
    await cluster?.stop();
    assert.deepEqual(tab.problems.filter((problem) => /uncaught|panicked/.test(problem)), []);
  });
}

before(async () => {
  directory = await mkdtemp(join(tmpdir(), "quorate-failover-"));
  tls = createCertificates(directory, ADMIN);
  browser = await launch();
});

after(async () => {
  await browser?.close();
  await rm(directory, { recursive: true, force: true });
});

describe("a dashboard that was opened on a lone node", () => {
  useCluster(() => serveCluster(1, ["--dashboard-write"]));

  test("says how to add a node, and links to those that joined when its own dies", async () => {
    await page.goto(`${nodes[0].address}/#/nodes`);
    await shows(".join-panel", `quorate serve --node-id NAME --port PORT --seed-nodes 127.0.0.1:${nodes[0].port}`);
    await Promise.all([learns(3), cluster.add().then(() => cluster.add())]);
    await settled(nodes);
    await nodes[0].kill();
    await state("stranded");
    await assertAccessible(page);
    await continueOn(nodes[1], /No contact with node-1, which served this page\. The other nodes may be running/);
    await shows("header .source", "via node-2");
  });

  test("withdraws the planned removal of a node that has returned", async () => {
    await shows('[data-node="node-1"]', "dead");
    await page.goto(`${nodes[1].address}/#/nodes/node-1`);
    await button("Remove node-1…").waitFor();
    nodes[0].start();
    await button("Remove node-1…").waitFor({ state: "detached" });
    assert.equal(await page.getByRole("checkbox", { name: "Remove node-1" }).isChecked(), false);
    await nodes[0].ready();
  });

  test("stops waiting for a save once it has left a node that hangs", async () => {
    await until("it is written", async () => !(await put(nodes[1], "plan?w=all", 1)).error);
    await Promise.all([learns(3), page.goto(`${nodes[0].address}/#/keys/eventual/plan`)]);
    await page.locator("#key-value").fill("2");
    await page.route(/\/batch$/, (route) => nodes[0].process.kill("SIGSTOP") && route.continue(), { times: 1 });
    await button("Save").click();
    await shows(".banner", "Lost contact with node-1, and switched to node-2.");
    // The request's own timeout is 30 s.
    await button("Retry").click({ timeout: 15_000 });
    await shows(".key-status", "Saved.");
    assert.equal((await ask(nodes[1], "/api/v1/data/plan")).value, 2);
  });

  test("keeps working after its dead node is removed", async () => {
    await nodes[0].kill();
    await page.getByRole("link", { name: "Nodes", exact: true }).click();
    await shows('[data-node="node-1"]', "dead");
    await until("it is removed", async () => (await quorate("remove", "node-1", "--yes", ...endpoint(nodes[1]))).code === 0);
    await settled(nodes.slice(1));
    await page.locator('[data-node="node-1"]').waitFor({ state: "detached" });
    await state("connected");
  });

  test("links to the others after it has removed its running node, whose address they then reject", async () => {
    await page.goto(`${nodes[1].address}/#/nodes`);
    await page.getByRole("checkbox", { name: "Remove node-2" }).check();
    for (const name of ["Preview", "Remove node-2…", "Remove node-2"]) await button(name).click();
    await continueOn(nodes[2], /No contact with node-2, .* node-3 responds, but not to a page from this address/);
    await state("connected");
    const response = await fetch(`${nodes[2].address}/api/v1/status`, { headers: { origin: nodes[1].address } });
    assert.equal(response.status, 403);
  });
});

describe("a dashboard with TLS and a prefix token", () => {
  useCluster(async () => {
    await writeFile(join(directory, "tokens"), `admin ${ADMIN}\nwrite ${SHOP} prefix=shop:\n`, { mode: 0o600 });
    const flags = [...tls.flags, "--tokens-file", join(directory, "tokens"), "--dashboard-write"];
    return serveCluster(1, flags, { scheme: "https", send: tls.send });
  });

  test("switches to a node that joined later, and saves its edit there", async () => {
    await tls.send(`${nodes[0].address}/api/v1/data/shop:1`, { method: "PUT", body: '{"value":1}' });
    await page.goto(`${nodes[0].address}/#/keys/eventual/shop:1`);
    await page.locator("#token").fill(SHOP);
    await page.keyboard.press("Enter");
    await page.locator("#key-value").fill("2");
    await Promise.all([learns(3), cluster.add().then(() => cluster.add())]);
    await settled(nodes, tls.send);
    await nodes[0].kill();
    await shows(".banner", "Lost contact with node-1, and switched to node-2.");
    await button("Save").click();
    await shows(".key-status", "Saved.");
    assert.equal((await (await tls.send(`${nodes[2].address}/api/v1/data/shop:1`)).json()).value, 2);
  });
});

describe("a dashboard behind a reverse proxy", () => {
  let allowedPort;
  useCluster(async () => {
    allowedPort = await freePort();
    return serveCluster(3, ["--allow-origin", `https://localhost:${allowedPort}`]);
  });

  test("links to the nodes if they do not allow its address, and the proxy stops", async (context) => {
    const port = await freePort();
    const proxy = await reverseProxy(port, nodes, tls);
    context.after(proxy.stop);
    await page.goto(`https://localhost:${port}/#/nodes`);
    await shows(".banner", "--allow-origin");
    proxy.stop();
    await continueOn(nodes[2], new RegExp(`No contact with localhost:${port}, .* node-1, node-2 and node-3 respond`));
  });

  test("reports a switch only when its stream's node dies, and outlives the proxy", async (context) => {
    const proxy = await reverseProxy(allowedPort, nodes, tls);
    context.after(proxy.stop);
    await put(nodes[0], "plan?w=all", 1);
    await page.goto(`https://localhost:${allowedPort}/#/keys/eventual/plan`);
    await state("connected");
    const [serving] = proxy.streams;
    await until("another node has reported the rights", async () => {
      const response = page.waitForResponse(/whoami/);
      // A failed request makes the page ask at once.
      await page.route(/\/api\/v1\/keys/, (route) => route.abort(), { times: 1 });
      await button("Refresh").click();
      return (await (await response).json()).node_id !== serving.name;
    });
    await page.locator("#key-value").fill("2");
    await button("Save").click();
    await shows(".key-status", "Saved.");
    await shows("header .source", `via ${serving.name}`);
    assert.equal(await page.locator(".banner").count(), 0);

    await serving.kill();
    await shows(".banner", `Lost contact with ${serving.name}, and switched to`);
    const direct = page.waitForEvent("websocket", (socket) => socket.url().startsWith("ws://127.0.0.1"));
    proxy.stop();
    await direct;
    await state("connected");
  });
});

describe("the drawings of four nodes with three replicas", () => {
  const words = async () => (await page.locator(".sheet-view :is(#sheet-about, .sheet-words li)").allTextContents()).join("\n");
  const says = (pattern) => until(`the drawing says ${pattern}`, async () => (await words()).match(pattern));
  let owners;

  async function compare(pair) {
    await page.evaluate(() => (location.hash = "#/ring/merkle"));
    for (const [side, { name }] of pair.entries()) await page.locator(".sheet-choice select").nth(side).selectOption(name);
  }

  useCluster(() => serveCluster(4));

  test("compare only the keys that both nodes own", async () => {
    await settled(nodes);
    const operations = Array.from({ length: 640 }, (_, number) => ({ put: `key-${number}`, value: number }));
    const headers = { "content-type": "application/json" };
    await ask(nodes[0], "/api/v1/batch", { method: "POST", headers, body: JSON.stringify({ operations }) });
    const { replicas } = await ask(nodes[0], "/api/v1/ring?key=key-0");
    const [owner, peer] = nodes.slice(1).filter((node) => replicas.includes(node.name));
    owners = [owner, peer];
    await until("they are identical", async () => (await ask(owner, `/api/v1/merkle-tree/compare/${peer.name}`)).identical);
    const [one, other] = await Promise.all(owners.map((node) => ask(node, "/api/v1/merkle-tree?depth=0")));
    const root = ({ trees }, slice) => trees.find((tree) => tree.slice === slice)?.nodes[0].digest;
    const unequal = one.trees.map(({ slice }) => slice).filter((slice) => root(one, slice) !== root(other, slice));
    assert.ok(unequal.length >= 3, "each also holds keys that the other does not own");

    await page.goto(nodes[0].address);
    await compare(owners);
    for (const slice of unequal.slice(0, 3)) {
      await page.locator(".sheet-choice select").nth(2).selectOption(String(slice));
      await says(`Slice ${slice}: ${owner.name} and ${peer.name} agree on`);
    }
  });

  test("claim nothing about a node that does not respond", async () => {
    const [owner, silent] = owners;
    await page.getByLabel("Locate an eventual key").fill("key-0");
    await page.keyboard.press("Enter");
    await page.locator(".inspector .replicas li", { hasText: "replica 3" }).waitFor();
    await compare(owners);
    await says(`${owner.name} and ${silent.name} agree on [1-9]`);
    await silent.kill();
    await says(`cannot be compared\\. ${silent.name} is `);
    assert.doesNotMatch(await words(), /agree|missing|nothing at/);
    await page.getByRole("link", { name: "Quorums" }).click();
    await says(`Node ${silent.name}.*: replica, unknown`);
  });
});
