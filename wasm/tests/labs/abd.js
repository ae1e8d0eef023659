// The register of Attiya, Bar-Noy and Dolev: ask a majority, then store at a majority.
export default function (node) {
  const majority = Math.floor(node.ids.length / 2) + 1;
  const held = (key) => node.disk.get(key) ?? { stamp: [0, 0], value: null };
  const isNewer = (a, b) => (a.stamp[0] - b.stamp[0] || a.stamp[1] - b.stamp[1]) > 0;
  function ask(body) {
    return new Promise((resolve) => {
      const responses = [];
      async function call(peer) {
        while (responses.length < majority) {
          const response = await node.rpc(peer, body, 500).catch(() => null);
          if (!response) continue;
          if (responses.push(response.body) === majority) resolve([...responses]);
          return;
        }
      }
      node.ids.forEach(call);
    });
  }
  const newest = async (key) => (await ask({ type: "query", key })).reduce((a, b) => (isNewer(b, a) ? b : a));
  node.on("query", (request) => node.reply(request, { type: "query_ok", ...held(request.body.key) }));
  node.on("store", async (request) => {
    const { key, stamp, value } = request.body;
    if (isNewer({ stamp }, held(key))) node.disk.set(key, { stamp, value });
    await node.disk.sync();
    node.reply(request, { type: "store_ok" });
  });
  node.on("write", async (request) => {
    const { key, value } = request.body;
    const { stamp } = await newest(key);
    await ask({ type: "store", key, value, stamp: [stamp[0] + 1, node.random()] });
    node.reply(request, { type: "write_ok" });
  });
  node.on("read", async (request) => {
    const { key } = request.body;
    const { stamp, value } = await newest(key);
    await ask({ type: "store", key, stamp, value });
    node.reply(request, { type: "read_ok", value });
  });
}
