// A set of uniquely named adds, which each node pulls from the others.
export default function (node) {
  const adds = node.disk.get("adds") ?? {};
  node.on("add", async (request) => {
    adds[`${request.src} ${request.body.msg_id}`] = request.body.delta;
    node.disk.set("adds", adds);
    await node.disk.sync();
    node.reply(request, { type: "add_ok" });
  });
  node.on("read", (request) => node.reply(request, { type: "read_ok", value: Object.values(adds).reduce((a, b) => a + b, 0) }));
  node.on("pull", (request) => node.reply(request, { type: "pull_ok", adds }));
  node.on("pull_ok", ({ body }) => Object.assign(adds, body.adds));
  setInterval(() => node.ids.forEach((peer) => node.send(peer, { type: "pull" })), 300);
}
