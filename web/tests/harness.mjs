// What every browser test needs: a browser, somebody who serves the page, and an ear for problems.
// It never waits by sleeping: each wait is for a condition, with a bound.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFile, mkdtemp, readFile, rm } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { extname, join, normalize, sep } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { chromium } from "playwright-core";

/** The longest wait for what must come about, also on a machine that is busy with other things. */
export const PATIENCE_MS = 120_000;
/** True under `cargo xtask test --all`, where a test repeats its check with every variant. */
export const IS_EXHAUSTIVE = "EXHAUSTIVE_TESTS" in process.env;
const STOP_TIMEOUT_MS = 12_000;
const POLL_INTERVAL_MS = 50;
const FRAME_INTERVAL_MS = 150;

const CHROMIUM_ARGUMENTS = [
  "--headless",
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

const CONTENT_TYPES = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".wasm": "application/wasm",
  ".svg": "image/svg+xml",
  ".png": "image/png",
  ".webp": "image/webp",
  ".json": "application/json",
};

/** The type of a file of the page. */
export const contentType = (name) => CONTENT_TYPES[extname(name)];

/** A variable that `cargo xtask test` sets. */
export function required(name) {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set: run \`cargo xtask test --only browser\``);
  return value;
}

/** Starts the browser. */
export function launch() {
  return chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium", args: CHROMIUM_ARGUMENTS });
}

/**
 * Runs in the page, and spaces its animation frames. Without a GPU and optimisation, drawing every frame occupies a whole core,
 * and each click waits for several of them. Playwright's own frames are not affected.
 */
function limitFrameRate(intervalMs) {
  const request = requestAnimationFrame.bind(window);
  const callbacks = new Map();
  let lastId = 0;
  let isScheduled = false;
  function run(nowMs) {
    isScheduled = false;
    for (const [id, callback] of [...callbacks]) if (callbacks.delete(id)) callback(nowMs);
  }
  window.requestAnimationFrame = (callback) => {
    if (!isScheduled) setTimeout(() => request(run), intervalMs);
    isScheduled = true;
    callbacks.set(++lastId, callback);
    return lastId;
  };
  window.cancelAnimationFrame = (id) => callbacks.delete(id);
}

/**
 * Opens a tab of its own, with nothing kept from others, and listens for everything that goes wrong in it.
 * `options` are Playwright's for a browser context: `viewport`, `colorScheme`, `reducedMotion`, …
 * A wide window has all panes open, unless `defaultPanes` asks for those of a first visit.
 * The frame rate is limited, unless `everyFrame` is set.
 */
export async function open(browser, { defaultPanes = false, everyFrame = false, ...options } = {}) {
  const context = await browser.newContext(options);
  if (!everyFrame) await context.addInitScript(limitFrameRate, FRAME_INTERVAL_MS);
  if (!defaultPanes && (options.viewport?.width ?? Infinity) >= 1100) {
    await context.addInitScript(() => {
      if (!location.protocol.startsWith("http")) return;
      for (const key of ["quorate.panes", "quorate.dashboard.panes"]) localStorage.setItem(key, "controls diagram inspector");
    });
  }
  const page = await context.newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  const problems = [];
  page.on("console", (message) => {
    // Chromium gives this warning by the clock, so any page gets it on a busy machine.
    if (message.text().includes("was preloaded using link preload but not used within a few seconds")) return;
    if (["error", "warning"].includes(message.type())) problems.push(`console ${message.type()}: ${message.text()}`);
  });
  page.on("pageerror", (error) => problems.push(`uncaught: ${error.stack ?? error}`));
  page.on("response", (response) => {
    if (response.status() >= 400) problems.push(`${response.status()}: ${response.url()}`);
  });
  page.on("requestfailed", (request) => problems.push(`${request.failure()?.errorText}: ${request.url()}`));
  return { page, problems, close: () => context.close() };
}

/** Loads the sandbox, unless the address has a fragment or is a dashboard's, and waits until the program has drawn it. */
export async function load(page, address) {
  const isBare = !address.includes("#") && (/\/(somewhere\/|playground)$/.test(address) || address.endsWith("/index.html"));
  await page.goto(isBare ? `${address}#sandbox` : address);
  await page.locator(".app main, .dashboard main, .demo main, .live-cluster").first().waitFor({ state: "visible" });
}

let portsTried = 0;

/**
 * A port nobody listens on. Not one of those that the system gives to outgoing connections: such a connection could hold it just
 * when its node starts again.
 */
export async function freePort() {
  for (;;) {
    const port = 11_000 + ((process.pid * 100 + portsTried++) % 9_000);
    const socket = connect(port, "127.0.0.1");
    const isTaken = await once(socket, "connect").then(
      () => true,
      () => false,
    );
    socket.destroy();
    if (!isTaken) return port;
  }
}

/**
 * Runs one real node with data of its own.
 * `flags` are further ones of `quorate serve`. Gives its address (`http://…`, without a slash at the end) and `stop`.
 */
export async function serveQuorate(flags = []) {
  const port = await freePort();
  const directory = await mkdtemp(join(tmpdir(), "quorate-page-"));
  const address = `http://127.0.0.1:${port}`;
  const all = ["serve", "--node-id", "node-1", "--port", String(port), "--data-dir", join(directory, "data"), ...flags];
  const node = spawn(required("QUORATE_BINARY"), all, { stdio: ["ignore", "pipe", "pipe"] });
  const exited = once(node, "exit");
  let log = "";
  for (const stream of [node.stdout, node.stderr]) stream.on("data", (text) => (log += text));
  const stop = async () => {
    node.kill("SIGTERM");
    const late = setTimeout(() => node.kill("SIGKILL"), STOP_TIMEOUT_MS);
    await exited;
    clearTimeout(late);
    await rm(directory, { recursive: true });
  };
  const deadline = Date.now() + PATIENCE_MS;
  for (;;) {
    const answer = await fetch(`${address}/ready`).catch(() => null);
    if (answer?.ok) return { address, stop };
    if (node.exitCode !== null || Date.now() > deadline) {
      await stop();
      throw new Error(`the node is not ready (exit code ${node.exitCode}):\n${log}`);
    }
    await delay(POLL_INTERVAL_MS);
  }
}

/**
 * Serves a directory of files, the built page unless said otherwise, under a path, as a static host would. `served` are the
 * names of all that were asked for.
 */
export async function serveFiles(prefix = "/somewhere/", root = required("QUORATE_PAGE")) {
  const served = new Set();
  const server = createHttpServer(async (request, response) => {
    const path = decodeURIComponent(new URL(request.url, "http://localhost").pathname);
    const name = path === prefix ? "index.html" : path.slice(prefix.length);
    const file = normalize(join(root, name));
    const type = contentType(file);
    const bytes = path.startsWith(prefix) && file.startsWith(root + sep) && type ? await readFile(file).catch(() => null) : null;
    if (bytes) served.add(name);
    response.writeHead(bytes ? 200 : 404, { "content-type": bytes ? type : "text/plain" }).end(bytes ?? "not found");
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const stop = async () => {
    server.closeAllConnections();
    server.close();
    await once(server, "close");
  };
  return { address: `http://127.0.0.1:${server.address().port}${prefix}`, served, stop };
}

/**
 * Skips a test, and has `cargo xtask test` list it.
 * @param {import("node:test").TestContext} context
 * @param {string} reason
 */
export async function skip(context, reason) {
  if (process.env.SKIPPED_TESTS) await appendFile(process.env.SKIPPED_TESTS, `${context.name}\t${reason}\n`);
  context.skip(reason);
}
