// Runs at each start of each node, also after a crash.
export default function (node) {
  const peers = node.ids.filter((id) => id !== node.id);
  let sum = 0;

  function add(delta) {
    sum += delta;
    node.show(sum);
  }

  node.on("add", (request) => {
    const { delta } = request.body;
    add(delta);
    for (const peer of peers) {
      node.send(peer, { type: "added", delta });
    }
    node.reply(request, { type: "add_ok" });
  });

  node.on("added", ({ body }) => add(body.delta));

  node.on("read", (request) => {
    node.reply(request, { type: "read_ok", value: sum });
  });
}
