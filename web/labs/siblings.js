// Runs at each start of each node, also after a crash.
export default function (node) {
  const peers = node.ids.filter((id) => id !== node.id);
  let versions = [];
  let puts = 0;

  // A context lists the names of the versions that a get returned.
  function store({ version, context }) {
    versions = versions.filter(({ name }) => !context.includes(name));
    versions.push(version);
    node.show(...versions.map(({ key, value }) => `${key}=${value}`));
  }

  node.on("put", (request) => {
    const { key, value, context } = request.body;
    const version = { name: `${node.id}${++puts}`, key, value };
    const body = { type: "store", version, context: context ?? [] };
    store(body);
    for (const peer of peers) node.send(peer, body);
    node.reply(request, { type: "put_ok" });
  });

  node.on("store", ({ body }) => store(body));

  node.on("get", (request) => {
    const found = versions.filter(({ key }) => key === request.body.key);
    node.reply(request, {
      type: "get_ok",
      values: found.map(({ value }) => value),
      context: found.map(({ name }) => name),
    });
  });
}
