// Runs at each start of each node, also after a crash.
export default function (node) {
  const peers = node.ids.filter((id) => id !== node.id);
  const known = new Set();

  function learn(message) {
    known.add(message);
    node.show(known);
  }

  node.on("broadcast", (request) => {
    const { message } = request.body;
    learn(message);
    for (const peer of peers) {
      node.send(peer, { type: "gossip", message });
    }
    node.reply(request, { type: "broadcast_ok" });
  });

  node.on("gossip", ({ body }) => learn(body.message));

  node.on("read", (request) => {
    node.reply(request, { type: "read_ok", messages: [...known] });
  });
}
