// Regions in the sandbox, and on the dashboard of real nodes. The details are in web/src/views/ring/region_tests.rs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, quorate, serveCluster, until } from "./cluster.mjs";
import { assertAccessible } from "./dashboard.mjs";
import { open } from "./harness.mjs";
import { cluster, pages, shared, speedUp } from "./pages.mjs";
import { request, touch } from "./stage.mjs";

const LINK = "Link default–us";

test("a region is added, and its backlog grows while the link is cut", () =>
  pages()({ viewport: { width: 1440, height: 900 }, defaultPanes: true }, async (page) => {
    const says = (text) => page.locator(".sheet-words li", { hasText: text }).waitFor({ state: "attached" });
    await cluster(page, "Add region us");
    await speedUp(page, "1×");
    await says("The region us has the owners F, G and H.");
    await page.locator('.spot[data-node="F"].alive').waitFor();
    await touch(page, LINK, "Cut");
    await says(`${LINK}, cut.`);
    await request(page, "alice", "Write", { key: "cart", via: "A" });
    await says(/\d pending keys? for us, lag/);
    await touch(page, LINK, "Heal");
    await says(`${LINK}, up. No backlog for us.`);
  }));

test("the dashboard groups nodes by region, and shows the backlog for each", async (context) => {
  const { nodes, add, stop } = await serveCluster(1, ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"]);
  context.after(stop);
  const [home] = nodes;
  // A node is not ready until its region is added.
  const joining = add(() => ["--region", "us"]);
  const apply = ["layout", "apply", "--add-region", "us", "--yes", "--endpoint", `127.0.0.1:${home.port}`];
  const [remote] = await Promise.all([joining, until("us is added", async () => (await quorate(...apply)).code === 0)]);
  const { page, problems, close } = await open(shared.browser);
  context.after(close);
  const cell = (row, column, text) => page.locator(`${row} [data-column="${column}"]`, { hasText: text });
  await page.goto(`${home.address}/#/ring`);
  await page.locator('.spot[data-node="node-2"][aria-label*="In us"]').waitFor();
  await page.goto(`${home.address}/#/`);
  await cell('[data-node="node-2"]', "Region", "us").waitFor();
  await cell('[data-region="us"]', "Lag", "none").waitFor();

  await remote.kill();
  await put(home, "cart", "milk");
  await cell('[data-region="us"]', "Pending keys", /^1$/).waitFor();
  await cell('[data-region="default"]', "Lag", "unknown").waitFor();
  await page.route("**/api/v1/cluster/health", async (route) => {
    const json = await (await route.fetch()).json();
    json.regions[1].lag_ms = 120_000;
    await route.fulfill({ json });
  });
  await cell('[data-region="us"]', "Lag", "2 min, lagging").waitFor();
  await assertAccessible(page);
  await page.unrouteAll({ behavior: "ignoreErrors" });
  assert.deepEqual(problems, []);
});
