// Dotted version vectors: a version has its own dot, and the vector of what its writer had seen.
export default function (node) {
  const keys = {};
  let issued = node.disk.get("issued") ?? 0;
  const written = node.disk.get("written") ?? [];
  const covers = (version, other) => (version.seen[other.node] ?? 0) >= other.count;
  function merge(version) {
    const versions = keys[version.key] ?? [];
    const isKnown = versions.some((other) => (other.node === version.node && other.count === version.count) || covers(other, version));
    if (!isKnown) keys[version.key] = [...versions.filter((other) => !covers(version, other)), version];
  }
  written.forEach(merge);
  node.on("get", (request) => {
    const versions = keys[request.body.key] ?? [];
    const context = {};
    for (const { seen, node: id, count } of versions) {
      for (const [writer, upTo] of [...Object.entries(seen), [id, count]]) context[writer] = Math.max(context[writer] ?? 0, upTo);
    }
    node.reply(request, { type: "get_ok", values: versions.map(({ value }) => value), context });
  });
  node.on("put", async (request) => {
    const { key, value, context } = request.body;
    const version = { key, value, node: node.id, count: ++issued, seen: context ?? {} };
    written.push(version);
    node.disk.set("issued", issued);
    node.disk.set("written", written);
    await node.disk.sync();
    merge(version);
    node.reply(request, { type: "put_ok" });
  });
  node.on("versions", ({ body }) => body.versions.forEach(merge));
  node.every(200, () => node.ids.forEach((peer) => peer !== node.id && node.send(peer, { type: "versions", versions: Object.values(keys).flat() })));
}
