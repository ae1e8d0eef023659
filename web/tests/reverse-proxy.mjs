// A reverse proxy that terminates TLS, and balances requests and WebSockets over the running nodes in turn.
import { once } from "node:events";
import { request } from "node:http";
import { createServer } from "node:https";
import { connect } from "node:net";
import { pipeline } from "node:stream";

/** Listens on `port`. `streams` are the nodes to which it has passed a WebSocket. */
export async function reverseProxy(port, nodes, { cert, key }) {
  const streams = [];
  const sockets = new Set();
  let turn = 0;
  const next = () => {
    const running = nodes.filter((node) => !node.process.killed);
    return running[turn++ % running.length];
  };
  const server = createServer({ cert, key }, (incoming, outgoing) => {
    const { method, url: path, headers } = incoming;
    const upstream = request({ host: "127.0.0.1", port: next().port, method, path, headers, agent: false }, (response) => {
      pipeline(response, outgoing.writeHead(response.statusCode, response.headers), () => {});
    });
    upstream.on("error", () => (outgoing.headersSent ? outgoing.destroy() : outgoing.writeHead(502).end("Bad Gateway")));
    outgoing.on("close", () => upstream.destroy());
    incoming.pipe(upstream);
  });
  server.on("upgrade", ({ url, headers }, client) => {
    streams.push(next());
    const upstream = connect(streams.at(-1).port, "127.0.0.1");
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    upstream.write(`GET ${url} HTTP/1.1\r\n${lines.join("")}\r\n`);
    pipeline(client, upstream, client, () => [client, upstream].forEach((socket) => socket.destroy()));
  });
  server.on("connection", (socket) => sockets.add(socket));
  await once(server.listen(port, "127.0.0.1"), "listening");
  const stop = () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  return { streams, stop };
}
