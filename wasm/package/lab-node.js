// @ts-check
// One node of a lab: the object that a student's code is given, on top of the engine's network, timers and disk.

/** @typedef {import("./quorate.js").LabEngine} LabEngine */
/** @typedef {{ type: string, msg_id?: number, in_reply_to?: number, [field: string]: unknown }} Body */
/** @typedef {{ src: string, dest: string, body: Body }} Message */
/** @typedef {(...globals: unknown[]) => unknown} Program */

const FILE = "student.js";
/** `new Function` puts two lines before its body. */
const LINES_BEFORE = 2;
/** Through these, nodes could share state, or see real time. */
const ABSENT = ["globalThis", "self", "window", "global", "process", "fetch", "crypto", "performance", "setImmediate"];
const SIMULATED = ["Math", "Date", "console", "setTimeout", "setInterval", "clearTimeout", "clearInterval"];

/**
 * Compiles a module. Each call of the result evaluates it afresh, and returns its default export.
 * @param {string} source
 * @returns {Program}
 */
export function compile(source) {
  // No line is added or removed before the end, so that errors keep their line numbers.
  const body = source.replace(/^(\s*)export\s+default\b/m, "$1const default_export =");
  if (body === source) throw new SyntaxError("the code needs a line that starts with `export default`");
  const text = `"use strict"; ${body}\n;return default_export;\n//# sourceURL=${FILE}`;
  return /** @type {Program} */ (new Function(...SIMULATED, ...ABSENT, text));
}

/**
 * Describes an exception, with its line in the student's code.
 * @param {unknown} error
 * @returns {string}
 */
export function describe(error) {
  const line = error instanceof Error ? /student\.js:(\d+)/.exec(error.stack ?? "")?.[1] : undefined;
  return `threw ${String(error)}${line ? ` in line ${Number(line) - LINES_BEFORE}` : ""}`;
}

/** What outlasts the processes of a node. */
export class Host {
  /** The synced values as JSON, by name. @type {Map<string, string>} */
  disk = new Map();
  /** Counts on across crashes, so that a late response never matches a new request. */
  lastNumber = 0;
}

/** A node from its start until its crash. */
export class Process {
  /** @type {Map<string, (message: Message) => unknown>} */
  #handlers = new Map();
  /** What to do when the timer, the sync or the response with a number arrives. @type {Map<number, (message?: Message) => unknown>} */
  #waiting = new Map();
  #engine;
  #host;
  #id;
  #ids;
  #values;

  /**
   * @param {LabEngine} engine
   * @param {Host} host
   * @param {string} id
   * @param {string[]} ids
   */
  constructor(engine, host, id, ids) {
    this.#engine = engine;
    this.#host = host;
    this.#id = id;
    this.#ids = ids;
    this.#values = new Map(host.disk);
  }

  /** @param {Program} program */
  start(program) {
    const node = this.#interface();
    /** @param {typeof node.after} set */
    const timer = (set) => (/** @type {() => unknown} */ run, ms = 0) => set(ms, run);
    const cancel = (/** @type {(() => void) | undefined} */ stop) => stop?.();
    const math = Object.create(Math, { random: { value: node.random } });
    const console = { log: node.log, error: node.log, warn: node.log };
    const main = program(math, { now: node.now }, console, timer(node.after), timer(node.every), cancel, cancel);
    if (typeof main !== "function") throw new TypeError("the default export must be a function");
    return main(node);
  }

  /** Continues after a timer or a sync. @param {number} number */
  resume(number) {
    return this.#take(number)?.();
  }

  /** @param {Message} message */
  receive(message) {
    const { type, in_reply_to } = message.body;
    const waiter = in_reply_to === undefined ? undefined : this.#take(in_reply_to);
    const handler = waiter ?? this.#handlers.get(type);
    // A response may be late, or a duplicate.
    if (!handler && in_reply_to === undefined) this.#engine.fail(`has no handler for “${type}”; add one with node.on`);
    return handler?.(message);
  }

  /** @param {number} number */
  #take(number) {
    const waiter = this.#waiting.get(number);
    this.#waiting.delete(number);
    return waiter;
  }

  /** @param {(message?: Message) => unknown} waiter */
  #await(waiter) {
    this.#waiting.set(++this.#host.lastNumber, waiter);
    return this.#host.lastNumber;
  }

  /**
   * @param {number} ms
   * @param {() => unknown} run
   */
  #after(ms, run) {
    if (typeof ms !== "number" || typeof run !== "function") throw new TypeError("a timer takes milliseconds, then a function");
    const number = this.#await(run);
    this.#engine.set_timer(number, ms);
    return () => void this.#take(number);
  }

  /**
   * @param {string} dest
   * @param {Body} body
   */
  #send(dest, body) {
    if (typeof body?.type !== "string") throw new TypeError("the body of a message needs a type");
    const json = JSON.stringify(body, withoutCollections);
    if (this.#ids.includes(dest) || body.in_reply_to === undefined) return this.#engine.send(String(dest), json);
    // The engine only passes a context on.
    this.#engine.respond(body.in_reply_to, { ...JSON.parse(json), context: JSON.stringify(body.context ?? null) });
  }

  /**
   * @param {string} dest
   * @param {Body} body
   * @param {number} timeout
   * @returns {Promise<Message | undefined>}
   */
  #rpc(dest, body, timeout) {
    // Made now, so that it has the line of the call.
    const error = new Error(`no response from ${dest} to “${body?.type}” within ${timeout} ms`);
    return new Promise((resolve, reject) => {
      const msg_id = this.#await(resolve);
      this.#after(timeout, () => this.#take(msg_id) && reject(error));
      this.#send(dest, { ...body, msg_id });
    });
  }

  /** @returns {Promise<void>} */
  #sync() {
    const values = new Map(this.#values);
    return new Promise((resolve) => {
      const end = () => {
        this.#host.disk = values;
        resolve();
      };
      this.#engine.sync(this.#await(end));
    });
  }

  #interface() {
    const engine = this.#engine;
    const log = (/** @type {unknown[]} */ ...parts) =>
      engine.log(parts.map((part) => (typeof part === "string" ? part : JSON.stringify(part))).join(" "));
    return {
      id: this.#id,
      ids: [...this.#ids],
      on: (/** @type {string} */ type, /** @type {(message: Message) => unknown} */ handler) => void this.#handlers.set(type, handler),
      send: this.#send.bind(this),
      reply: (/** @type {Message} */ request, /** @type {Body} */ body) => this.#send(request.src, { ...body, in_reply_to: request.body.msg_id }),
      rpc: (/** @type {string} */ dest, /** @type {Body} */ body, timeout = 1_000) => this.#rpc(dest, body, timeout),
      after: this.#after.bind(this),
      every: (/** @type {number} */ ms, /** @type {() => unknown} */ run) => {
        const tick = () => {
          stop = this.#after(ms, tick);
          return run();
        };
        let stop = this.#after(ms, typeof run === "function" ? tick : run);
        return () => stop();
      },
      now: () => engine.now(),
      random: () => engine.random() / 2 ** 32,
      disk: {
        get: (/** @type {string} */ name) => (this.#values.has(name) ? JSON.parse(this.#values.get(name) ?? "null") : undefined),
        set: (/** @type {string} */ name, /** @type {unknown} */ value) => void this.#values.set(name, JSON.stringify(value, withoutCollections)),
        sync: this.#sync.bind(this),
      },
      show: log,
      log,
    };
  }
}

/**
 * JSON would turn these into `{}` without a word.
 * @param {string} _name
 * @param {unknown} value
 */
function withoutCollections(_name, value) {
  if (value instanceof Set || value instanceof Map) throw new TypeError("JSON has no Set or Map: use an array or an object");
  return value;
}
