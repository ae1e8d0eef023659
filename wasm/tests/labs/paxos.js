// Paxos on the whole state, without a log or a leader. The state keeps each response, so a retry has no second effect.
export default function (node) {
  const majority = Math.floor(node.ids.length / 2) + 1;
  const acceptor = node.disk.get("acceptor") ?? { promised: 0, ballot: 0, state: { values: {}, responses: {} } };
  const pending = new Map();
  let isProposing = false;
  async function respond(request, ok) {
    const body = { type: "paxos_ok", ok, ...acceptor };
    node.disk.set("acceptor", acceptor);
    await node.disk.sync();
    node.reply(request, body);
  }
  node.on("prepare", (request) => {
    acceptor.promised = Math.max(acceptor.promised, request.body.ballot);
    return respond(request, acceptor.promised === request.body.ballot);
  });
  node.on("accept", (request) => {
    const { ballot, state } = request.body;
    if (ballot >= acceptor.promised) Object.assign(acceptor, { promised: ballot, ballot, state });
    return respond(request, acceptor.ballot === ballot);
  });
  function ask(body) {
    return new Promise((resolve) => {
      const granted = [];
      const count = ({ body: response }) => (!response.ok ? resolve(null) : granted.push(response) === majority && resolve([...granted]));
      node.ids.forEach((peer) => node.rpc(peer, body, 80).then(count, () => {}));
      node.after(80, () => resolve(null));
    });
  }
  function apply({ values }, { type, key, value, from, to }) {
    if (type === "read") return { type: "read_ok", value: values[key] ?? null };
    if (type === "cas" && values[key] !== from) return { type: "error", code: 22 };
    values[key] = type === "cas" ? to : value;
    return { type: `${type}_ok` };
  }
  async function propose() {
    const ballot = node.now() + node.random();
    const promises = await ask({ type: "prepare", ballot });
    if (!promises) return false;
    const { state } = promises.reduce((a, b) => (b.ballot > a.ballot ? b : a));
    // A request that arrived after the prepare could see a state that is older than itself.
    const batch = [...pending].filter(([, { since }]) => since < Math.floor(ballot));
    for (const [name, { request }] of batch) state.responses[name] ??= apply(state, request.body);
    if (!(await ask({ type: "accept", ballot, state }))) return false;
    for (const [name, { request }] of batch) {
      node.reply(request, state.responses[name]);
      pending.delete(name);
    }
    return true;
  }
  const pause = (ms) => new Promise((resolve) => node.after(ms, resolve));
  async function serve(request) {
    pending.set(`${request.src} ${request.body.msg_id}`, { request, since: node.now() });
    if (isProposing) return;
    isProposing = true;
    while (pending.size > 0) {
      // Yields to a rival that has just begun.
      const wait = () => acceptor.promised + 60 - node.now();
      do await pause(Math.max(wait(), 1) + 15 * node.random());
      while (wait() > 0);
      await propose();
    }
    isProposing = false;
  }
  for (const type of ["read", "write", "cas"]) node.on(type, serve);
}
