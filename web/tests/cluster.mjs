// Several real nodes for a test: processes of their own that can be killed and started again, with data that goes away.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { PATIENCE_MS, freePort } from "./harness.mjs";

const POLL_INTERVAL_MS = 50;

/** Waits until `condition` gives something that is not false, and gives that. */
export async function until(what, condition, patience = PATIENCE_MS) {
  const deadline = Date.now() + patience;
  for (;;) {
    const found = await Promise.resolve()
      .then(condition)
      .catch(() => null);
    if (found) return found;
    if (Date.now() > deadline) throw new Error(`within ${patience} ms it did not come about that ${what}`);
    await delay(POLL_INTERVAL_MS);
  }
}

/** Asks a node for JSON; `options` are those of `fetch`. */
export async function ask(node, path, options = {}) {
  const answer = await fetch(node.address + path, options);
  return answer.json();
}

/** Writes a JSON value; `context` says what it replaces. */
export const put = (node, key, value, context) =>
  ask(node, `/api/v1/data/${key}`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ value, context }),
  });

/** Runs `quorate` to its end and gives what it printed; `code` is its exit code. */
export async function quorate(...all) {
  const { said, ended } = begin(...all);
  return { code: await ended, text: said() };
}

/** Begins to run the program: what it has said so far, and its exit code once there is one. */
export function begin(...all) {
  const command = spawn(process.env.QUORATE_BINARY, all, { stdio: ["ignore", "pipe", "pipe"] });
  let text = "";
  for (const stream of [command.stdout, command.stderr]) stream.on("data", (part) => (text += part));
  return { said: () => text, ended: once(command, "close").then(([code]) => code) };
}

/** Runs so many nodes, `node-1` and so on, as one cluster. `flags` are further ones of `quorate serve`. */
export async function serveCluster(count, flags = [], { scheme = "http", send = fetch } = {}) {
  const directory = await mkdtemp(join(tmpdir(), "quorate-cluster-"));
  const nodes = [];
  const add = async (flagsOf = () => []) => {
    const port = await freePort();
    const node = { name: `node-${nodes.length + 1}`, port, address: `${scheme}://127.0.0.1:${port}`, log: "" };
    const seeds = nodes.map((other) => `127.0.0.1:${other.port}`);
    const ownFlags = await flagsOf(node);
    node.start = () => {
      const own = ["serve", "--node-id", node.name, "--port", String(port), "--data-dir", join(directory, node.name)];
      const seeding = seeds.length > 0 ? ["--seed-nodes", seeds.join(",")] : [];
      node.process = spawn(process.env.QUORATE_BINARY, [...own, ...seeding, ...flags, ...ownFlags], { stdio: ["ignore", "pipe", "pipe"] });
      node.exited = once(node.process, "exit");
      for (const stream of [node.process.stdout, node.process.stderr]) stream.on("data", (text) => (node.log += text));
    };
    node.ready = () => until(`${node.name} is ready`, async () => (await send(`${node.address}/ready`)).ok);
    node.kill = async () => {
      node.process.kill("SIGKILL");
      await node.exited;
    };
    nodes.push(node);
    node.start();
    await node.ready();
    return node;
  };
  while (nodes.length < count) await add();
  await until("all know each other as owners", async () => {
    const rings = await Promise.all(nodes.map(async (node) => (await send(`${node.address}/api/v1/ring`)).json()));
    return rings.every((ring) => ring.nodes.length === count);
  });
  const stop = async () => {
    for (const node of nodes) node.process.kill("SIGKILL");
    await Promise.all(nodes.map((node) => node.exited));
    await rm(directory, { recursive: true, force: true });
  };
  return { nodes, add, stop, directory };
}
