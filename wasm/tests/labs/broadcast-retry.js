// Every node stores each message, and then offers it to its successor until that has stored it too.
export default function (node) {
  const stored = new Set(node.disk.get("stored") ?? []);
  const next = node.ids[(node.ids.indexOf(node.id) + 1) % node.ids.length];
  async function offer(message) {
    for (;;) {
      try {
        return await node.rpc(next, { type: "broadcast", message }, 150);
      } catch {
        // The request or its response was lost.
      }
    }
  }
  node.on("broadcast", async (request) => {
    const { message } = request.body;
    const isNew = !stored.has(message);
    stored.add(message);
    node.disk.set("stored", [...stored]);
    await node.disk.sync();
    node.reply(request, { type: "broadcast_ok" });
    if (isNew) await offer(message);
  });
  node.on("read", (request) => node.reply(request, { type: "read_ok", messages: [...stored] }));
  stored.forEach(offer);
}
