// Raft, with reads in the log. Every node responds to its own clients once it has applied their entries.
export default function (node) {
  const peers = node.ids.filter((id) => id !== node.id);
  const majority = Math.floor(node.ids.length / 2) + 1;
  let { term, votedFor, log } = node.disk.get("raft") ?? { term: 0, votedFor: null, log: [{ term: 0 }] };
  let role = "follower";
  let leader = null;
  let committed = 0;
  let votes, next, match, deadline;
  const values = {};
  const applied = new Set();
  const clients = new Map();
  const last = () => log.length - 1;
  const resetTimer = () => (deadline = node.now() + 150 + 150 * node.random());
  function save() {
    node.disk.set("raft", { term, votedFor, log });
    return node.disk.sync();
  }
  function observe(other) {
    if (other > term) [term, votedFor, role, leader] = [other, null, "follower", null];
  }
  function commit(index) {
    while (committed < index) {
      const { name, body } = log[++committed];
      if (applied.has(name)) continue;
      applied.add(name);
      const fails = body.type === "cas" && values[body.key] !== body.from;
      if (body.type !== "read" && !fails) values[body.key] = body.type === "cas" ? body.to : body.value;
      if (clients.has(name)) node.reply(clients.get(name), fails ? { type: "error", code: 22 } : { type: `${body.type}_ok`, value: values[body.key] ?? null });
      clients.delete(name);
    }
  }
  function advance() {
    const index = Object.values(match).sort((a, b) => b - a)[majority - 1];
    if (role === "leader" && log[index].term === term) commit(index);
  }
  function replicate(peer) {
    const previous = next[peer] - 1;
    node.send(peer, { type: "append", term, previous, previousTerm: log[previous].term, entries: log.slice(previous + 1), committed });
  }
  async function stand() {
    [term, votedFor, role, leader, votes] = [term + 1, node.id, "candidate", null, new Set([node.id])];
    resetTimer();
    const request = { type: "vote", term, last: last(), lastTerm: log[last()].term };
    await save();
    peers.forEach((peer) => node.send(peer, request));
  }
  node.on("vote", async ({ src, body }) => {
    observe(body.term);
    const isUpToDate = (body.lastTerm - log[last()].term || body.last - last()) >= 0;
    const granted = body.term === term && (votedFor ?? src) === src && isUpToDate;
    if (granted) [votedFor] = [src, resetTimer()];
    const response = { type: "voted", term, granted };
    await save();
    node.send(src, response);
  });
  node.on("voted", ({ src, body }) => {
    observe(body.term);
    if (role !== "candidate" || body.term !== term || !body.granted || votes.add(src).size < majority) return;
    [role, leader] = ["leader", node.id];
    next = Object.fromEntries(peers.map((peer) => [peer, log.length]));
    match = Object.fromEntries(node.ids.map((id) => [id, 0]));
    peers.forEach(replicate);
  });
  node.on("append", async ({ src, body }) => {
    observe(body.term);
    const ok = body.term === term && log[body.previous]?.term === body.previousTerm;
    if (body.term === term) [role, leader] = ["follower", src, resetTimer()];
    const end = body.previous + body.entries.length;
    if (ok) {
      body.entries.forEach((entry, offset) => {
        const index = body.previous + 1 + offset;
        if (log[index]?.term !== entry.term) log = [...log.slice(0, index), entry];
      });
      commit(Math.min(body.committed, end));
    }
    const response = { type: "appended", term, ok, end, committed };
    await save();
    node.send(src, response);
  });
  node.on("appended", ({ src, body }) => {
    observe(body.term);
    if (role !== "leader" || body.term !== term) return;
    if (body.ok) match[src] = Math.max(match[src], Math.min(body.end, last()));
    next[src] = Math.min(body.ok ? match[src] : body.committed, last()) + 1;
    advance();
  });
  node.on("propose", async ({ body: { name, request } }) => {
    // An entry of an older term commits only behind one of this term.
    if (role !== "leader" || log.some((entry) => entry.name === name && entry.term === term)) return;
    const [index, proposedIn] = [log.push({ term, name, body: request }) - 1, term];
    peers.forEach(replicate);
    await save();
    if (role !== "leader" || term !== proposedIn) return;
    match[node.id] = index;
    advance();
  });
  const forward = (request, name) => leader && node.send(leader, { type: "propose", name, request: request.body });
  function serve(request) {
    const name = `${request.src} ${request.body.msg_id}`;
    clients.set(name, request);
    forward(request, name);
  }
  for (const type of ["read", "write", "cas"]) node.on(type, serve);
  resetTimer();
  node.every(20, () => role !== "leader" && node.now() >= deadline && stand());
  node.every(50, () => role === "leader" && peers.forEach(replicate));
  node.every(200, () => clients.forEach(forward));
}
