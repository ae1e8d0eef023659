// The load of ioredis in cluster mode, with its default settings. `failover.py` describes its arguments and output.
const { writeSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Cluster } = require("ioredis");

const RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";
const INTERVAL_MS = 10;

const [name, strongPorts, eventualPorts] = process.argv.slice(2);
// Each round has its own lock, which outlasts the round, so it never expires.
const [LOCK, LOCK_TTL_MS] = [`${name.split(":")[0]}:lock`, 600_000];

const now = () => Number(process.hrtime.bigint()) / 1e9;
const report = (kind, detail) => writeSync(1, `${kind} ${now()} ${detail}\n`);

async function retry(command) {
  for (;;) {
    try {
      return await command();
    } catch (error) {
      report("error", error.name);
      await sleep(INTERVAL_MS);
    }
  }
}

function connect(ports) {
  // Failed commands are reported, and connection errors are expected.
  return new Cluster(ports.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }))).on("error", () => {});
}

async function write(kind, ports) {
  const cluster = connect(ports);
  for (let number = 0; ; number++) {
    const key = `${name}:${number}`;
    await retry(() => cluster.set(key, key));
    report(kind, key);
    await sleep(INTERVAL_MS);
  }
}

// An attempt whose response was lost may have taken the lock, even after its token was released.
async function acquire(cluster, token) {
  const holder = await retry(() => cluster.set(LOCK, token, "NX", "PX", LOCK_TTL_MS, "GET"));
  if (holder !== token && holder?.startsWith(name)) await retry(() => cluster.eval(RELEASE, 1, LOCK, holder));
  return holder === null || holder === token;
}

async function contend(ports) {
  const cluster = connect(ports);
  for (let number = 0; ; number++) {
    const token = `${name}:${number}`;
    while (!(await acquire(cluster, token))) await sleep(INTERVAL_MS);
    const since = now();
    await sleep(2 * INTERVAL_MS);
    report("lock", since);
    await retry(() => cluster.eval(RELEASE, 1, LOCK, token));
    await sleep(2 * INTERVAL_MS);
  }
}

write("strong", strongPorts);
write("eventual", eventualPorts);
contend(strongPorts);
process.stdin.on("end", () => process.exit(0)).resume();
