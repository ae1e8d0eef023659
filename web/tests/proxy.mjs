// TCP proxies that nodes advertise instead of their own ports, so that a test can partition the cluster.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { freePort } from "./harness.mjs";

/** A peer's HTTP upgrade and its greeting, which names it, are the first chunks of a connection. */
const OPENING_CHUNKS = 2;

/** Creates a network. `block(rule)` drops the connections for which `rule({ target, opening })` is true. */
export function network() {
  const servers = [];
  const links = new Set();
  let isBlocked = () => false;
  const enforce = (link) => isBlocked(link) && link.close();
  const accept = (node, client) => {
    const upstream = connect(node.port, "127.0.0.1");
    const link = { target: node.name, opening: "", chunks: 0 };
    link.close = () => {
      links.delete(link);
      client.destroy();
      upstream.destroy();
    };
    links.add(link);
    client.on("data", (chunk) => {
      if (link.chunks++ < OPENING_CHUNKS) link.opening += chunk.toString("latin1");
      enforce(link);
    });
    for (const socket of [client, upstream]) socket.setNoDelay().on("error", link.close);
    client.on("close", link.close).pipe(upstream).pipe(client);
  };
  return {
    /** Starts a proxy for a node, and returns the flags with which the node advertises it. */
    async front(node) {
      const port = await freePort();
      const server = createServer((client) => accept(node, client)).listen(port, "127.0.0.1");
      servers.push(server);
      await once(server, "listening");
      return ["--advertise", `127.0.0.1:${port}`];
    },
    block(rule) {
      isBlocked = rule;
      for (const link of links) enforce(link);
    },
    stop() {
      for (const link of links) link.close();
      for (const server of servers) server.close();
    },
  };
}
