// The dashboard's frame and its pages Ring, Raft and Trace, on three real nodes that the cases share and fail in order.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { ask, begin, put, quorate, serveCluster, until } from "./cluster.mjs";
import { assertAccessible, enlarge } from "./dashboard.mjs";
import { launch, load, open } from "./harness.mjs";
import { choose, press } from "./stage.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { width: 390, height: 844 };

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

describe("the dashboard", () => {
  let cluster, nodes, tab, page;

  const connected = (on = page) => on.locator('.dashboard[data-state="connected"]').waitFor();
  const shows = (selector, hasText, on = page) => on.locator(selector, { hasText }).first().waitFor();
  const go = (path, on = page) => on.evaluate((hash) => (location.hash = hash), `#/${path}`);
  const sentence = (hasText) => page.locator(".sheet-view :is(#sheet-about, .sheet-words li)", { hasText });
  const putStrong = (value) =>
    ask(nodes[0], "/api/v1/strong/data/lock", {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ value }),
    });

  async function locate(key) {
    await go("ring");
    await page.getByLabel("Locate an eventual key").fill(key);
    await page.keyboard.press("Enter");
  }

  async function inNewTab(use) {
    const other = await open(browser, DESK);
    await use(other.page, other.problems).finally(other.close);
  }

  before(async () => {
    cluster = await serveCluster(3);
    nodes = cluster.nodes;
    tab = await open(browser, { ...DESK, reducedMotion: "reduce" });
    page = tab.page;
    await load(page, nodes[0].address);
    await connected();
  });
  after(async () => {
    await tab?.close();
    await cluster?.stop();
  });

  test("has an address for each page, reached by keyboard, with the verdict in every title", async () => {
    await shows("header .source", "cluster quorate · via node-1");
    await shows(".health-verdict", "Healthy");
    await page.getByRole("link", { name: "Overview", exact: true }).focus();
    for (const name of ["Keys", "Nodes", "Ring", "Raft", "Trace"]) {
      await page.keyboard.press("Tab");
      await page.keyboard.press("Enter");
      await until(`${name} is the title`, async () => (await page.title()) === `● Healthy · quorate · ${name} · Quorate`);
      await page.locator(".pages [aria-current]", { hasText: name }).focus();
    }
    await page.goBack();
    await shows(".pages [aria-current]", "Raft");
    for (const [key, view] of Object.entries({ 2: "Gossip", 4: "Merkle", 5: "History", T: "Messages", g: "Ring" })) {
      await page.keyboard.press(key);
      await shows(".views [aria-current]", view);
    }
    await page.keyboard.press("/");
    await page.locator("#key-prefix:focus").waitFor();
    await go("nowhere");
    await shows("main", "There is no page at this address");
    assert.deepEqual(tab.problems.filter((problem) => !problem.includes("ERR_ABORTED")), []);
  });

  test("starts each page at its top", async () => {
    await page.setViewportSize({ width: 390, height: 500 });
    const main = page.locator("main");
    // The title changes together with the scroll position, which can be after the page has appeared.
    const titled = (name) => until(`${name} is the title`, async () => (await page.title()).includes(name));
    await go("");
    await page.locator(".node-table").waitFor();
    await titled("Overview");
    await main.evaluate((element) => element.scrollTo(0, 100));
    assert.ok(await main.evaluate((element) => element.scrollTop));
    await go("nodes/node-2");
    await page.locator(".node-facts").waitFor();
    await titled("Nodes");
    assert.equal(await main.evaluate((element) => element.scrollTop), 0);
    await page.setViewportSize(DESK.viewport);
  });

  test("does not call an idle cluster too fast to follow", () =>
    inNewTab(async (other) => {
      await other.goto(`${nodes[0].address}/#/ring`);
      await other.locator(".sheet-words li", { hasText: "Links show traffic, not single messages." }).waitFor({ state: "attached" });
    }));

  test("shows each replica of a key, and a read is not a change", async () => {
    await put(nodes[1], "cart?w=all", "milk");
    await locate("cart");
    await page.locator(".inspector .replicas li", { hasText: "milk" }).nth(2).waitFor();
    await ask(nodes[0], "/api/v1/data/cart");
    await shows(".inspector .history", "get");
    assert.doesNotMatch(await page.locator(".inspector").textContent(), /Last change/);
    await put(nodes[1], "cart", "eggs");
    await shows(".inspector", /Last change seen at.*holds "?eggs/);
    assert.equal(await page.getByRole("link", { name: "Open in Keys" }).getAttribute("href"), "#/keys/eventual/cart");
    await page.keyboard.press("Escape");
  });

  test("traces the writes through every node, and shows their vector clocks", async () => {
    await go("trace/clocks");
    await page.getByRole("button", { name: "requests", exact: true }).click();
    for (const node of nodes) {
      await put(node, `<i>${node.name}`, 1);
      await shows(".story", `<i>${node.name}`);
      await page.locator(".clocks select").selectOption(node.name);
      await shows(".clock-line li", `<i>${node.name}`);
    }
  });

  test("saves a recording that the command line accepts", async () => {
    await go("trace");
    const snapshot = page.waitForEvent("websocket").then((socket) => socket.waitForEvent("framereceived"));
    await page.getByRole("button", { name: "Record", exact: true }).click();
    await snapshot;
    await put(nodes[0], "recorded", 1);
    await shows(".story", "recorded");
    await go("nodes");
    const download = page.waitForEvent("download");
    await page.getByRole("button", { name: "Save recording" }).click();
    const file = await (await download).path();
    assert.match(await readFile(file, "utf8"), /"recorded"/);
    assert.equal((await quorate("record", "--check", file)).code, 0);
  });

  test("shows the Raft members and their logs", async () => {
    await go("raft");
    await sentence(/node-\d leads in term \d+\. Quorum: 2 of 3\./).waitFor({ state: "attached" });
    await putStrong("alice");
    await sentence(/put lock \w+, applied/).nth(2).waitFor({ state: "attached" });
    const roles = await page.locator(".raft-members tbody td:first-of-type").allTextContents();
    assert.deepEqual(roles.sort(), ["follower", "follower", "leader"]);
  });

  test("passes axe in both themes and on a phone, where the inspector opens and closes", async () => {
    for (const [colorScheme, paths] of Object.entries({ light: ["raft", "trace"], dark: ["ring", "trace/clocks"] })) {
      await page.emulateMedia({ colorScheme });
      for (const path of paths) {
        await go(path);
        await page.locator(path === "raft" ? ".raft-members" : `.views [aria-current][href="#/${path}"]`).waitFor();
        await assertAccessible(page);
      }
    }
    await page.setViewportSize(PHONE);
    await go("ring");
    await page.getByRole("button", { name: "Hide the details" }).click();
    await page.locator(".inspector").waitFor({ state: "detached" });
    await press(page, "Node node-2");
    assert.deepEqual(await page.getByRole("menuitem").allTextContents(), ["Inspect"]);
    await assertAccessible(page);
    await choose(page, "Inspect");
    await shows(".inspector", "running and ready");
    await page.setViewportSize(DESK.viewport);
  });

  test("works through a port forward, and says how to get live events and writes there", async (context) => {
    const forward = createServer((client) => {
      const upstream = connect(nodes[0].port, "127.0.0.1");
      for (const socket of [client, upstream]) socket.on("error", () => [client, upstream].forEach((end) => end.destroy()));
      client.pipe(upstream).pipe(client);
    });
    await once(forward.listen(0, "127.0.0.1"), "listening");
    context.after(() => forward.close());
    const origin = `http://127.0.0.1:${forward.address().port}`;
    await inNewTab(async (other) => {
      const hosts = new Set();
      other.on("request", (request) => hosts.add(new URL(request.url()).origin));
      await other.goto(`${origin}/#/raft`);
      await shows(".banner", `--allow-origin '${origin}'`, other);
      await other.locator(".raft-members tr", { hasText: /leader|follower/ }).nth(2).waitFor();
      await shows(".health-verdict", "Healthy", other);
      await go("keys/eventual/cart", other);
      await shows(".read-only", `--allow-origin '${origin}'`, other);
      assert.deepEqual([...hosts], [origin]);
    });
  });

  test("stays usable with 100 nodes", () =>
    inNewTab(async (other, problems) => {
      await other.routeWebSocket(/\/ws/, (socket) => {
        socket.connectToServer().onMessage((text) => {
          const message = JSON.parse(text);
          socket.send(JSON.stringify(message.server ? enlarge(message, 100) : { ...message, nodes: [], events: [] }));
        });
      });
      await other.route(/merkle-tree/, (route) => route.fulfill({ json: { node_id: "node-1", trees: [] } }));
      await other.goto(`${nodes[0].address}/#/ring`);
      await shows(".inspector", /99\s*of 100 nodes alive/, other);
      await other.locator('.node[data-node="node-100"]').press("Enter");
      await choose(other, "Inspect");
      await shows(".inspector", /unreachable.*keys\s*unknown/, other);
      assert.ok((await other.locator(".inspector .sub").first().textContent()).length < 200, "99 names are not listed");
      for (const path of ["ring/gossip", "ring/merkle", "trace", "trace/clocks"]) {
        await go(path, other);
        await other.locator(`.views [aria-current][href="#/${path}"]`).waitFor();
      }
      assert.equal(await other.locator(".clocks option").count(), 100);
      assert.deepEqual(problems, []);
    }));

  test("is closed to other sites, and runs neither inline scripts nor stored values", () =>
    inNewTab(async (other) => {
      await other.goto("data:text/html,<title>elsewhere</title>");
      const tryStream = (url) =>
        new Promise((done) => Object.assign(new WebSocket(url), { onopen: () => done("open"), onclose: () => done("refused") }));
      assert.equal(await other.evaluate(tryStream, `${nodes[0].address.replace("http", "ws")}/ws`), "refused");
      const script = "<script>window.ran = true</script>";
      const svg = `<svg xmlns="http://www.w3.org/2000/svg">${script}</svg>`;
      await other.setExtraHTTPHeaders({ accept: "application/octet-stream" });
      for (const [type, body] of Object.entries({ "text/html": script, "image/svg+xml": svg })) {
        const url = `${nodes[0].address}/api/v1/data/page`;
        await fetch(url, { method: "PUT", headers: { "content-type": type }, body });
        const raw = await fetch(url, { headers: { accept: "application/octet-stream" } });
        assert.deepEqual([raw.headers.get("content-type"), await raw.text()], [type, body]);
        assert.match(raw.headers.get("content-security-policy"), /^sandbox;/);
        await other.goto(url);
        assert.equal(await other.evaluate(() => window.ran), undefined);
      }
      await assert.rejects(page.addScriptTag({ content: "window.ran = true" }), /Content Security Policy/);
    }));

  test("fails over when its node dies, and claims nothing about the dead node's data", async () => {
    await locate("cart");
    await page.locator(".inspector .replicas li", { hasText: "eggs" }).nth(2).waitFor();
    await nodes[0].kill();
    await shows(".banner", "Lost contact with node-1, and switched to node-2.");
    await connected();
    await shows(".inspector", /node-[23] and node-[23] are in sync\. node-1 is dead\./);
    assert.doesNotMatch(await page.locator(".inspector").textContent(), /no longer holds "?eggs|holds nothing/);
    await shows(".health-verdict", "Degraded");
    await go("raft");
    await sentence("node-1 is dead: its log is not known").waitFor({ state: "attached" });
    await shows(".raft-members tr", /node-1unknown \(dead\)/);
  });

  test("calls a survivor without a quorum not ready, and reports when no node responds", async () => {
    await nodes[2].kill();
    await go("ring");
    await page.locator('.node[data-node="node-2"][aria-label*="not ready"]').waitFor();
    await inNewTab(async (other) => {
      await other.goto(`${nodes[1].address}/#/ring`);
      await shows(".inspector", /1\s*of 3 nodes alive.*1 not ready/, other);
    });
    await nodes[1].kill();
    await shows(".banner", /No contact with the cluster.*may be stale/);
    await until("the title says so", async () => (await page.title()).includes("No contact"));
    for (const node of nodes) node.start();
    await shows(".health-verdict", "Healthy");
    assert.equal(await page.locator(".banner.critical").count(), 0);
  });
});

test("a recording opens in the playground, whose verdict is that of the command line", async () => {
  const cluster = await serveCluster(3);
  const tab = await open(browser, DESK);
  try {
    const { page } = tab;
    const file = join(cluster.directory, "run.jsonl");
    const recording = begin("record", "--out", file, "--for", "4s", "--endpoint", `127.0.0.1:${cluster.nodes[0].port}`);
    await until("it records", () => recording.said().includes("recording for 4 s"));
    for (let number = 0; number < 10; number += 1) await put(cluster.nodes[number % 3], "cart", number);
    const code = await recording.ended;
    const text = recording.said();
    assert.equal(code, 0, text);
    assert.match(text, /no violations/);
    assert.match(text, /not captured: the steps of \d+ of \d+ requests/);

    // The same with all answers given twice, for of some requests the beginning was missed: both must find it.
    const lines = (await readFile(file, "utf8")).trim().split("\n").map((line) => JSON.parse(line));
    let number = 0;
    const twice = (event) => (event.kind.replied ? [event, { ...event, id: { origin: 1, number: (number += 1) } }] : [event]);
    for (const message of lines) if (message.events) message.events = message.events.flatMap(twice);
    const forged = join(cluster.directory, "forged.jsonl");
    await writeFile(forged, lines.map((line) => JSON.stringify(line)).join("\n"));
    const judged = await quorate("record", "--check", forged);
    assert.equal(judged.code, 1);
    assert.match(judged.text, /A request gets at most one response/);

    for (const [name, verdict] of [
      [file, "no violations"],
      [forged, "violation at"],
    ]) {
      await load(page, `${cluster.nodes[0].address}/playground`);
      await page.locator('.app[data-state="ready"]').waitFor();
      await page.keyboard.press("s");
      await page.locator("#open-file").setInputFiles(name);
      await page.locator(".chip", { hasText: "Recording of a real cluster" }).waitFor();
      // The end is not known before the first frame.
      await page.locator('.app[data-state="ready"]').waitFor();
      await page.keyboard.press("End");
      await page.locator(".verdict", { hasText: verdict }).waitFor();
    }
  } finally {
    await tab.close();
    await cluster.stop();
  }
});
