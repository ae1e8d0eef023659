// Runs at each start of each node, also after a crash.
export default function (node) {
  const primary = node.ids[0];
  const values = {};

  function apply({ type, key, value, from, to }) {
    if (type === "read") {
      return { type: "read_ok", value: values[key] ?? null };
    }
    if (type === "cas" && values[key] !== from) {
      return { type: "error", code: 22 };
    }
    values[key] = type === "cas" ? to : value;
    node.show(values);
    return { type: `${type}_ok` };
  }

  node.on("apply", (request) => {
    node.reply(request, apply(request.body.command));
  });

  async function forward(request) {
    const body = { type: "apply", command: request.body };
    // An rpc rejects at its timeout. The client then gets no response.
    const response = await node.rpc(primary, body, 500).catch(() => null);
    if (response) node.reply(request, response.body);
  }

  node.on("read", forward);
  node.on("write", forward);
  node.on("cas", forward);
}
