// Each value has a random name. A context lists names, and a put records them as removed for good.
export default function (node) {
  const state = node.disk.get("state") ?? { values: {}, removed: {} };
  const live = (key) => Object.keys(state.values).filter((name) => state.values[name].key === key && !state.removed[name]);
  node.on("get", (request) => {
    const names = live(request.body.key);
    node.reply(request, { type: "get_ok", values: names.map((name) => state.values[name].value), context: names });
  });
  node.on("put", async (request) => {
    const { key, value, context } = request.body;
    state.values[`${node.id} ${Math.random()}`] = { key, value };
    for (const name of context ?? []) state.removed[name] = true;
    node.disk.set("state", state);
    await node.disk.sync();
    node.reply(request, { type: "put_ok" });
  });
  node.on("state", ({ body }) => {
    Object.assign(state.values, body.values);
    Object.assign(state.removed, body.removed);
  });
  node.every(200, () => node.ids.forEach((peer) => peer !== node.id && node.send(peer, { type: "state", ...state })));
}
