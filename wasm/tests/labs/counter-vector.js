// A grow-only counter: one entry for each node, merged by maximum.
export default function (node) {
  let own = node.disk.get("own") ?? 0;
  // Only what is synced may be told to others, or a crash would take back a number that they keep.
  const counts = { [node.id]: own };
  node.on("add", async (request) => {
    own += request.body.delta;
    const reached = own;
    node.disk.set("own", own);
    await node.disk.sync();
    counts[node.id] = reached;
    node.reply(request, { type: "add_ok" });
  });
  node.on("read", (request) => node.reply(request, { type: "read_ok", value: Object.values(counts).reduce((a, b) => a + b) }));
  node.on("counts", ({ body }) => {
    for (const [id, count] of Object.entries(body.counts)) counts[id] = Math.max(counts[id] ?? 0, count);
  });
  node.every(100, () => node.ids.forEach((peer) => peer !== node.id && node.send(peer, { type: "counts", counts })));
}
