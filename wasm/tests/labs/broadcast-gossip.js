// Every node tells all others what it knows, again and again.
export default function (node) {
  const known = new Set(node.disk.get("known") ?? []);
  const peers = node.ids.filter((id) => id !== node.id);
  node.on("broadcast", async (request) => {
    known.add(request.body.message);
    node.disk.set("known", [...known]);
    await node.disk.sync();
    node.reply(request, { type: "broadcast_ok" });
  });
  node.on("read", (request) => node.reply(request, { type: "read_ok", messages: [...known] }));
  node.on("gossip", ({ body }) => body.messages.forEach((message) => known.add(message)));
  node.every(200, () => peers.forEach((peer) => node.send(peer, { type: "gossip", messages: [...known] })));
}
