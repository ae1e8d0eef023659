// The dashboard on three real processes: what a person sees of a write, a death, a conflict, a newcomer.
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { ask, begin, put, quorate, serveCluster, until } from "./cluster.mjs";
import { launch, load, open } from "./harness.mjs";

/** Every copy has an owner and one who can stand in: else nobody could keep anything for a dead node. */
const WITH_STAND_INS = ["--replication-factor", "2"];
const RULES = { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"] };
const DESK = { viewport: { width: 1440, height: 900 } };

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

/** A cluster and a page that its first node has served. */
async function onDashboard(flags, use, count = 3) {
  const cluster = await serveCluster(count, flags);
  const tab = await open(browser, DESK);
  try {
    await load(tab.page, cluster.nodes[0].address);
    await connected(tab.page);
    await use(tab.page, cluster, tab.problems);
  } finally {
    await tab.close();
    await cluster.stop();
  }
}

const connected = (page) => page.locator('.app[data-state="connected"]').waitFor();
const trouble = (page, text) => page.locator(".troubles li", { hasText: text });
const figure = (page, name) => page.locator(".figure", { hasText: name }).locator("b");

describe("the dashboard", () => {
  test("shows a write that it made, and another node has it", () =>
    onDashboard(["--dashboard-write"], async (page, { nodes }, problems) => {
      await page.locator(".node").nth(2).waitFor();
      await page.locator("#data-key").fill("cart");
      await page.locator("#data-value").fill("milk");
      await page.getByRole("button", { name: "Put", exact: true }).click();
      await page.locator(".said", { hasText: "Written" }).waitFor();
      assert.equal((await ask(nodes[2], "/api/v1/data/cart")).value, "milk");
      // Every owner is seen to hold it.
      await page.locator(".inspector .replicas li", { hasText: "milk" }).nth(2).waitFor();
      assert.deepEqual(problems, []);
    }));

  test("shows the logs of the strong keys, and the node that lacks what the others have", () =>
    onDashboard([], async (page, { nodes }, problems) => {
      await page.getByRole("tab", { name: "Raft" }).click();
      const sentence = (text) => page.locator(".raft-view :is(#sheet-about, .sheet-words li)", { hasText: text });
      await sentence(/node-\d leads in term \d+\. Quorum: 2 of 3\./).waitFor({ state: "attached" });
      const write = (value) =>
        ask(nodes[0], "/api/v1/strong/data/lock", {
          method: "PUT",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ value }),
        });
      await write("alice");
      const entry = sentence(/put lock \w+, applied/);
      await entry.nth(2).waitFor({ state: "attached" });
      assert.deepEqual(problems, []);
      await nodes[2].kill();
      await write("bob");
      // Nobody can see the log of a process that has ended.
      await sentence("node-3 is down: its log is not known").waitFor({ state: "attached" });
      await until("two logs have both writes", async () => (await entry.count()) === 4);
    }));

  test("only reads unless it was said that pages may write", () =>
    onDashboard([], async (page) => {
      await page.getByText("Read-only access").waitFor();
      assert.ok(await page.getByRole("button", { name: "Put", exact: true }).isDisabled());
      assert.ok(await page.getByRole("button", { name: "Get", exact: true }).isEnabled());
    }));

  test("follows a death from the suspicion to the last copy that was kept, and says who noticed", () =>
    onDashboard(WITH_STAND_INS, async (page, { nodes }) => {
      const victim = nodes[2];
      await victim.kill();
      await trouble(page, "node-3 is suspected").waitFor();
      await trouble(page, "node-3 is dead").waitFor();
      for (let number = 0; number < 20; number += 1) await put(nodes[0], `k${number}`, number);
      await until("copies are kept for it", async () => Number.parseInt(await figure(page, "Pending hints").textContent(), 10) > 0);
      // Two clicks from the alarm to its reason: the alarm, and the event that tells it.
      await trouble(page, "node-3 is dead").getByRole("button").click();
      await page.locator(".inspector .account").first().waitFor();
      await page.locator(".inspector section", { hasText: "Hints for node-3" }).waitFor();
      victim.start();
      await victim.ready();
      await until("nothing is wrong with it", async () => (await trouble(page, "node-3").count()) === 0);
      await until("nothing is kept any more", async () => (await figure(page, "Pending hints").textContent()) === "0");
    }));

  test("says how many keys cannot be read while two of five nodes are dead, and where they lie", () =>
    onDashboard(
      [],
      async (page, { nodes }) => {
        const keys = Array.from({ length: 100 }, (_, number) => `k${number}`);
        for (const key of keys) await put(nodes[0], key, 1);
        for (const victim of nodes.slice(3)) await victim.kill();
        for (const name of ["node-4", "node-5"]) await trouble(page, `${name} is dead`).waitFor();
        const answers = await Promise.all(keys.map((key) => fetch(`${nodes[0].address}/api/v1/data/${key}`)));
        const refused = answers.filter(({ status }) => status === 503).length;
        assert.ok(refused > 0, "two of the three owners of some keys are dead");
        await trouble(page, `${refused} of 100 keys cannot be read until they are written again`).waitFor();
        await page.locator(".affected summary", { hasText: "parts of the ring are affected" }).click();
        await page.locator(".affected li", { hasText: " to " }).first().waitFor();
        for (const victim of nodes.slice(3)) victim.start();
        await trouble(page, "cannot be read").waitFor({ state: "detached" });
      },
      5,
    ));

  test("goes on through another node when the one that served it dies", () =>
    onDashboard([], async (page, { nodes }) => {
      await nodes[0].kill();
      await page.locator(".remark-chip", { hasText: "node-1 stopped responding" }).waitFor();
      await connected(page);
      await trouble(page, "node-1 is dead").waitFor();
    }));

  test("raises a conflict, and resolves it with what was read", () =>
    onDashboard(["--dashboard-write"], async (page, { nodes }) => {
      const { context } = await put(nodes[0], "cart", []);
      await put(nodes[0], "cart", ["milk"], context);
      await put(nodes[1], "cart", ["eggs"], context);
      await trouble(page, "cart has 2 siblings").getByRole("button").click();
      await page.getByRole("button", { name: "Get", exact: true }).click();
      await page.getByRole("button", { name: "Keep all" }).click();
      await page.locator(".said", { hasText: "Written" }).waitFor();
      await trouble(page, "cart has").waitFor({ state: "detached" });
      const read = await ask(nodes[2], "/api/v1/data/cart");
      assert.deepEqual([...read.value].sort(), ["eggs", "milk"]);
      assert.equal(read.siblings, undefined);
    }));

  test("says which node collection has waited for, for an hour, and how much waits", () =>
    onDashboard([], async (page) => {
      await page.locator(".troubles h2", { hasText: "No alerts" }).waitFor();
      // A real answer, in which only the hour is not real.
      await page.route("**/api/v1/cluster/health", async (route) => {
        const response = await route.fetch();
        const health = await response.json();
        const waits = { ended_keys: 12, ended_bytes: 3_100_000, held_up: { by: "node-3", for_s: 7_200 } };
        Object.assign(health.nodes["node-2"].collection, waits);
        await route.fulfill({ response, json: health });
      });
      await page.reload();
      const words = "tombstone GC blocked for 2 h: node-3 is down or its clock is behind; 12 expired replicas (3.1 MB) waiting";
      await trouble(page, words).getByRole("button").click();
      await page.locator(".inspector", { hasText: "node-3" }).waitFor();
    }));

  test("keeps one of several values as it was stored, whatever it is", () =>
    onDashboard(["--dashboard-write"], async (page, { nodes }) => {
      const at = (node, key) => `${node.address}/api/v1/data/${key}`;
      const write = async (key, type, values) => {
        const read = await fetch(at(nodes[0], key));
        const headers = { "content-type": type, "x-quorate-context": read.headers.get("x-quorate-context") };
        for (const body of values) assert.equal((await fetch(at(nodes[0], key), { method: "PUT", headers, body })).status, 200);
      };
      const pictures = [1, 2].map((last) => new Uint8Array([0x89, 0x50, 0xff, last]));
      const numbers = ["12345678901234567890123", "12345678901234567890124"];
      await write("picture", "image/png", pictures);
      await write("number", "application/json", numbers.map((number) => `{"value":${number}}`));
      for (const [key, type, kept] of [
        ["picture", "image/png", pictures[0]],
        ["number", "application/json", new TextEncoder().encode(numbers[0])],
      ]) {
        await page.locator("#data-key").fill(key);
        await page.getByRole("button", { name: "Get", exact: true }).click();
        // The newest stands first.
        await page.getByRole("button", { name: "Keep this" }).nth(1).click();
        await page.locator(".said", { hasText: "Written" }).waitFor();
        const read = await fetch(at(nodes[2], key), { headers: { accept: "application/octet-stream" } });
        assert.equal(read.headers.get("content-type"), type);
        assert.deepEqual(new Uint8Array(await read.arrayBuffer()), kept);
      }
    }));

  test("shows a newcomer, and its share until all of it has passed", () =>
    onDashboard([], async (page, { nodes, add }) => {
      for (let number = 0; number < 50; number += 1) await put(nodes[0], `k${number}`, number);
      const version = async () => Number.parseInt((await page.locator(".layout-panel h2").textContent()).match(/\d+/)[0], 10);
      const before = await version();
      await add();
      await page.locator('.node[data-node="node-4"]').waitFor();
      await page.locator(".layout-panel tr", { hasText: "node-4" }).waitFor();
      assert.ok((await version()) > before);
      await page.locator(".transfer", { hasText: "No rebalancing in progress" }).waitFor();
      const { progress } = await ask(nodes[0], "/api/v1/layout");
      assert.equal(progress.passed, progress.slices);
    }));

  test("plans another share for a node, shows what would move, and applies it", () =>
    onDashboard(["--dashboard-write"], async (page, { nodes }) => {
      const { version } = await ask(nodes[0], "/api/v1/layout");
      await page.getByLabel("Weight of node-1").fill("2");
      await page.getByRole("button", { name: "Plan", exact: true }).click();
      await page.locator(".moves li", { hasText: "node-1" }).waitFor();
      assert.equal((await ask(nodes[0], "/api/v1/layout")).version, version, "a plan changes nothing");
      await page.getByRole("button", { name: "Apply", exact: true }).click();
      await until("it is decided", async () => {
        const { owners } = await ask(nodes[2], "/api/v1/layout");
        return owners.find((owner) => owner.node_id === "node-1").weight === 2;
      });
      await page.locator(".layout-panel h2", { hasText: `version ${version + 1}` }).waitFor();
    }));

  test("shows what each node writes without being asked", () =>
    onDashboard([], async (page, { nodes }) => {
      await page.getByRole("button", { name: "requests", exact: true }).click();
      for (const node of nodes) {
        await put(node, `written-at-${node.name}`, 1);
        await page.locator(".story", { hasText: `written-at-${node.name}` }).waitFor();
      }
    }));

  for (const colorScheme of ["light", "dark"]) {
    test(`has nothing wrong for those who see or hear it otherwise, in the ${colorScheme}`, () =>
      onDashboard([], async (page) => {
        // Colours that are on their way to others are no colours to be judged.
        await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
        await page.evaluate(await readFile(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8"));
        for (const lead of [() => {}, () => page.getByRole("button", { name: "Clock timeline" }).click()]) {
          await lead();
          const { violations } = await page.evaluate((rules) => window.axe.run(document, rules), RULES);
          const said = violations.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes.map(({ html }) => html.slice(0, 120)).join(" · ")}`);
          assert.deepEqual(said, []);
        }
      }));
  }

  test("is for pages of the cluster alone", () =>
    onDashboard([], async (page, { nodes }) => {
      const stranger = await open(browser);
      await stranger.page.goto("data:text/html,<title>elsewhere</title>");
      const outcome = await stranger.page.evaluate(
        (url) =>
          new Promise((done) => {
            const socket = new WebSocket(url);
            socket.onopen = () => done("let in");
            socket.onclose = () => done("refused");
          }),
        `${nodes[0].address.replace("http", "ws")}/ws`,
      );
      assert.equal(outcome, "refused");
      await stranger.close();
    }));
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
      await page.keyboard.press("End");
      await page.locator(".verdict", { hasText: verdict }).waitFor();
    }
  } finally {
    await tab.close();
    await cluster.stop();
  }
});
