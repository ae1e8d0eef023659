// Measures the page against its budgets, and fails where one is exceeded. Run by `cargo xtask budgets`, which names the directory
// of the components' tests.
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { put, serveCluster, until } from "./cluster.mjs";
import { runComponents } from "./components.mjs";
import { launch, load, open, serveFiles } from "./harness.mjs";
import { compressed, servePhone } from "./phone.mjs";

const TIMEOUT_MS = 180_000;
const KB = 1_000;
const MB = 1_000_000;
const NANOSECONDS = 1_000_000_000;
const FRAME_SAMPLE_MS = 4_000;
const LONG_TASK_MS = 50;
// Nodes still join then: with the latency below, some more is on its way than the 500 messages of the budget.
const FULL_RING_S = 4;
const TEN_MINUTES_S = 600;
const SOME_MINUTES_S = 300;
/** How long clients work at full speed, in minutes of the cluster's time. */
const BUSY_MINUTES = Number(process.env.QUORATE_BUSY_MINUTES ?? 10);
const SEEKS = [0.05, 0.93, 0.31, 0.77, 0.5, 0.12, 0.88, 0.64, 0.99, 0.4];
const CHANGES = 45;
const DESK = { viewport: { width: 1440, height: 900 }, everyFrame: true };
const PHONE = { viewport: { width: 360, height: 780 }, hasTouch: true, isMobile: true, everyFrame: true };
const PHONE_VISITS = 5;
/** What a new visitor waits for, and for how many seconds at most. */
const SIGHTS = [
  { what: "the start page's first picture", fragment: "", selector: ".first-picture .machine", most: 1 },
  { what: "there is something to read", fragment: "#sandbox", selector: ".shell h2:visible, .app main", most: 1 },
  { what: "the page is drawn", fragment: "#sandbox", selector: ".app main", most: 3.5 },
  { what: "the cluster runs", fragment: "#sandbox", selector: '.app[data-state="ready"]', most: 8.5 },
];

const rows = [];

/** `known` is the value that other programs on the machine may cause: more than that is a failure. */
function hold(what, value, most, unit, known = most) {
  const held = value <= most ? "yes" : value <= known ? "no, as is known" : "NO";
  rows.push({ what, value: `${value.toFixed(1)} ${unit}`, budget: `${most} ${unit}`, held });
}

const median = (values) => values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)];

/** The size of all that has to arrive before a new visitor sees a running cluster. */
async function sizes(browser, { address, served }) {
  const { page, close } = await open(browser, DESK);
  await load(page, address);
  await page.locator('.app[data-state="ready"]').waitFor();
  await close();
  const total = { wasm: 0, rest: 0 };
  for (const name of [...served].filter((name) => /\.(wasm|js|css)$/.test(name))) {
    total[name.endsWith(".wasm") ? "wasm" : "rest"] += (await compressed(join(process.env.QUORATE_PAGE, name))).length;
  }
  hold("WebAssembly before the cluster runs, with rust-src and wasm-opt, Brotli", total.wasm / KB, 2_000, "kB");
  hold("JavaScript and CSS, Brotli", total.rest / KB, 60, "kB");
}

/** What a new visitor with a phone waits for. */
async function phoneVisits(browser, names) {
  const { address, stop } = await servePhone(names);
  for (const { what, fragment, selector, most } of SIGHTS) {
    const waits = [];
    for (let visit = 0; visit < PHONE_VISITS; visit += 1) {
      const { page, close } = await open(browser, PHONE);
      const began = Date.now();
      await page.goto(address + fragment, { waitUntil: "commit" });
      await page.locator(selector).first().waitFor();
      waits.push((Date.now() - began) / 1_000);
      await close();
    }
    hold(`phone: ${what}, median`, median(waits), most, "s");
  }
  await stop();
}

/** A page that has opened this schedule and stands at its last moment. */
async function opened(browser, address, schedule) {
  const tab = await open(browser, DESK);
  const { page } = tab;
  page.setDefaultTimeout(TIMEOUT_MS);
  await page.addInitScript(() => {
    for (const name of ["instantiate", "instantiateStreaming"]) {
      const original = WebAssembly[name];
      WebAssembly[name] = async (...all) => {
        const result = await original.apply(WebAssembly, all);
        window.wasmMemory = (result.instance ?? result).exports.memory;
        return result;
      };
    }
  });
  await load(page, address);
  await page.locator('.app[data-state="ready"]').waitFor();
  await page.keyboard.press("s");
  await page.locator("#share-address").waitFor();
  const buffer = Buffer.from(JSON.stringify(schedule));
  await page.locator("#open-file").setInputFiles({ name: "run.json", mimeType: "application/json", buffer });
  await page.locator("dialog[open]").waitFor({ state: "detached" });
  // The run before it was playing; this one stands still, and has an end to go to.
  await page.getByRole("button", { name: "Play", exact: true }).waitFor();
  const end = schedule.steps.at(-1).at / NANOSECONDS;
  await page.keyboard.press("End");
  await page.waitForFunction((wanted) => Number.parseFloat(document.querySelector(".now b").title) >= wanted, end);
  return tab;
}

/** Main-thread work a frame, with 64 nodes and more than 500 messages on their way; and no task that is felt. */
async function frames(browser, address) {
  const latency = (ms) => ({ secs: 0, nanos: ms * 1_000_000 });
  const setting = { seed: 1, nodes: 64, network: { latency_min: latency(100), latency_max: latency(400) } };
  const { page, close } = await opened(browser, address, { setting, steps: [{ at: FULL_RING_S * NANOSECONDS, action: "heal" }] });
  await page.keyboard.press("Escape");
  const messages = Number.parseInt(await page.locator(".inspector dd", { hasText: "messages" }).textContent(), 10);
  await page.evaluate((longest) => {
    window.long = [];
    new PerformanceObserver((list) => window.long.push(...list.getEntries().map(({ duration }) => duration).filter((ms) => ms > longest))).observe({
      type: "longtask",
    });
    window.frames = 0;
    const count = () => requestAnimationFrame(() => ((window.frames += 1), count()));
    count();
  }, LONG_TASK_MS);
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable");
  const work = async () => {
    const { metrics } = await session.send("Performance.getMetrics");
    const { value } = metrics.find(({ name }) => name === "TaskDuration");
    return { busy_s: value, frames: await page.evaluate(() => window.frames) };
  };
  await page.getByLabel("Speed").selectOption("1/100");
  await page.keyboard.press(" ");
  const before = await work();
  await page.evaluate((span) => new Promise((done) => setTimeout(done, span)), FRAME_SAMPLE_MS);
  const after = await work();
  hold(`main thread a frame, 64 nodes, ${messages} messages`, ((after.busy_s - before.busy_s) * 1_000) / (after.frames - before.frames), 8, "ms");
  const long = await page.evaluate(() => window.long);
  hold("longest task after load", Math.max(0, ...long), LONG_TASK_MS, "ms");
  await close();
}

/** What a look at the largest cluster takes that somebody watches: more nodes than the playground has, so made up. */
async function thousandNodes(browser, components) {
  const { passed, output, measured } = await runComponents(browser, components);
  if (!passed) throw new Error(output);
  for (const look of new Set(measured.map(({ name }) => name))) {
    const all = measured.filter(({ name }) => name === look).map(({ duration }) => duration);
    hold(`${look}, median`, median(all), LONG_TASK_MS, "ms");
  }
}

/** How long it takes to see another moment of so long a run, and the memory of it. */
async function seeks(browser, address, span, most) {
  const setting = { seed: 1, nodes: 5 };
  const keys = ["cart", "wishlist", "basket", "order"];
  const put = (second) => ({
    at: second * NANOSECONDS,
    action: { client: { client: "alice", node: "A", operation: { put: { key: keys[second % 4], value: `at ${second}`, informed: false } } } },
  });
  const steps = Array.from({ length: span / 2 }, (_, index) => put(2 + index * 2));
  const { page, close } = await opened(browser, address, { setting, steps });
  const waits = [];
  for (const share of SEEKS) {
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
    waits.push(
      await page.getByLabel("Moment of the run").evaluate(
        (slider, place) =>
          new Promise((done) => {
            const clock = document.querySelector(".now b");
            const began = performance.now();
            new MutationObserver((_, observer) => {
              observer.disconnect();
              done(performance.now() - began);
            }).observe(clock, { attributes: true });
            slider.value = String(place);
            slider.dispatchEvent(new Event("input", { bubbles: true }));
          }),
        Math.round(share * 1_000),
      ),
    );
  }
  hold(`jump in ${span / 60} simulated minutes, median`, median(waits), most, "ms", 150);
  hold(`jump in ${span / 60} simulated minutes, longest`, Math.max(...waits), most, "ms", 300);
  const worker = await page.workers()[0].evaluate(async () => {
    const { default: init } = await import(new URL("./worker.js", self.location.href).href);
    return (await init()).memory.buffer.byteLength;
  });
  const own = await page.evaluate(() => window.wasmMemory.buffer.byteLength + (performance.memory?.usedJSHeapSize ?? 0));
  hold(`memory after ${span / 60} simulated minutes`, (worker + own) / MB, 200, "MB");
  await close();
}

/** The memory that the process of a tab has for itself, on Linux. */
async function tabMemory(browser) {
  const session = await browser.newBrowserCDPSession();
  const { processInfo } = await session.send("SystemInfo.getProcessInfo");
  await session.detach();
  const statuses = await Promise.all(processInfo.filter(({ type }) => type === "renderer").map(({ id }) => readFile(`/proc/${id}/status`, "utf8")));
  return Math.max(...statuses.map((status) => Number(/RssAnon:\s+(\d+)/.exec(status)[1]) * 1_024));
}

/** What a tab weighs in which clients ask a hundred times a second, as fast as it goes. */
async function busy(browser, address) {
  const { page, close } = await open(browser, DESK);
  page.setDefaultTimeout(BUSY_MINUTES * TIMEOUT_MS);
  await load(page, address);
  await page.locator('.app[data-state="ready"]').waitFor();
  await page.keyboard.press("K");
  for (const key of "]]]]]]") await page.keyboard.press(key);
  await page.waitForFunction((end) => Number.parseFloat(document.querySelector(".now b").title) >= end, BUSY_MINUTES * 60, { polling: 200 });
  hold(`memory of a tab after ${BUSY_MINUTES} minutes of 100 requests a second`, (await tabMemory(browser)) / MB, 250, "MB");
  await close();
}

/** How soon the dashboard shows what happened at any node of a real cluster. */
async function changes(browser) {
  const { nodes, stop } = await serveCluster(3);
  try {
    const { page, close } = await open(browser, DESK);
    await load(page, `${nodes[0].address}/#/ring`);
    await page.locator('.dashboard[data-state="connected"]').waitFor();
    await page.getByRole("button", { name: "requests", exact: true }).click();
    await page.evaluate(() => {
      window.seen = {};
      new MutationObserver(() => {
        for (const [name] of document.querySelector(".story")?.textContent.matchAll(/beat-\d+x/g) ?? []) window.seen[name] ??= Date.now();
      }).observe(document.body, { subtree: true, childList: true, characterData: true });
    });
    const waits = [];
    for (let number = 0; number < CHANGES; number += 1) {
      const name = `beat-${number}x`;
      await put(nodes[number % 3], name, number);
      const done = Date.now();
      waits.push((await until(`${name} is seen`, () => page.evaluate((wanted) => window.seen[wanted], name))) - done);
    }
    hold("a change is on the dashboard, median", median(waits), 100, "ms");
    await close();
  } finally {
    await stop();
  }
}

const browser = await launch();
const files = await serveFiles();
try {
  await sizes(browser, files);
  await phoneVisits(browser, ["index.html", ...files.served]);
  await frames(browser, files.address);
  await thousandNodes(browser, process.argv[2]);
  await seeks(browser, files.address, SOME_MINUTES_S, 50);
  await seeks(browser, files.address, TEN_MINUTES_S, 80);
  await busy(browser, files.address);
  await changes(browser);
} finally {
  await browser.close();
  await files.stop();
}
console.table(rows);
if (rows.some(({ held }) => held === "NO")) {
  console.error("a budget is exceeded");
  process.exitCode = 1;
}
