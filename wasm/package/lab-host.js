// @ts-check
// Runs a student's nodes against a lab's engine, whose calls `core/sim/src/lab/session.rs` defines. It imports nothing,
// so that the page's sandbox can load it too.

/** @typedef {(call: unknown) => any} Call */
/**
 * What differs between Node.js and a browser.
 * @typedef {object} Platform
 * @property {() => Promise<unknown>} nextTask Resolves after every promise that can settle has.
 * @property {() => Promise<unknown[]>} takeRejections Gives the reasons of the promises that were rejected since the last call, and never handled.
 * @property {(error: unknown) => number | undefined} locate Gives the line of a syntax error, as `new Function` counts it.
 */
/** @typedef {{ type: string, msg_id?: number, in_reply_to?: number, [field: string]: unknown }} Body */
/** @typedef {{ src: string, dest: string, body: Body }} Message */
/** @typedef {(...globals: unknown[]) => unknown} Program */

const FILE = "student.js";
/** `new Function` puts two lines before its body. */
const LINES_BEFORE = 2;
/** Through these, nodes could share state, or see real time. */
const ABSENT = ["globalThis", "self", "window", "global", "process", "fetch", "crypto", "performance", "setImmediate"];
const DEFAULT_EXPORT = /^(\s*)export +default\b(\s*)(?:((?:async +)?function\b) *([\p{L}\d_$]*))?/gmu;
const NAMED_EXPORT = /^([ \t]*)export +(?=(?:async|class|const|function|let|var)\b)/gm;
const IMPORT = /\bimport(?=\s*(?:\(|\/[/*]|<!--|-->))/g;
/** The sandbox removes the global. */
const Compiler = Function;
/** More than the engine keeps. */
const TEXT_CHARS_MAX = 600;
const SIMULATED = ["Math", "Date", "console", "setTimeout", "setInterval", "clearTimeout", "clearInterval"];

/**
 * Plays all runs of an engine.
 * @param {(json: string) => string} engine
 * @param {string} source
 * @param {Platform} platform
 */
export async function play(engine, source, platform) {
  /** @type {Call} */
  const call = (request) => JSON.parse(engine(JSON.stringify(request)));
  /** @type {Program | undefined} */
  let program;
  let mistake;
  try {
    program = compile(source);
  } catch (error) {
    const line = platform.locate(error);
    mistake = { sentence: `The code does not compile: ${textOf(error)}`, line: line && line > LINES_BEFORE ? line - LINES_BEFORE : null };
  }
  for (let run = call("next"); run; run = call("next")) {
    if (mistake) call({ reject: mistake });
    await playRun(call, run.ids, program, platform);
    // Engines report these at different moments, so they are judged once the run has ended.
    for (const error of (await platform.takeRejections()).slice(0, 1)) {
      call({ reject: { sentence: `A promise was rejected, and nothing caught it: ${textOf(error)}`, line: lineOf(error) } });
    }
  }
}

/**
 * @param {Call} call
 * @param {string[]} ids
 * @param {Program | undefined} program
 * @param {Platform} platform
 */
async function playRun(call, ids, program, platform) {
  const hosts = ids.map(() => new Host());
  /** @type {Process[]} */
  const processes = [];
  const fail = (/** @type {unknown} */ error) => call({ fail: { what: `threw ${textOf(error)}`, line: lineOf(error) } });
  for (let next = call("next"); next; next = call("next")) {
    const [index, now, { kind, src, body, msg_id, number }] = next;
    const dest = ids[index];
    hosts[index].now = now;
    const deliver = () => {
      switch (kind) {
        case "start":
          processes[index] = new Process(call, hosts[index], dest, ids);
          return program && processes[index].start(program);
        case "message":
          return processes[index].receive({ src, dest, body: JSON.parse(body) });
        case "request":
          if (body.context) body.context = JSON.parse(body.context);
          return processes[index].receive({ src, dest, body: { ...body, msg_id } });
        default:
          return processes[index].resume(number);
      }
    };
    new Promise((resolve) => resolve(deliver())).catch(fail);
    // All that the promises do until then belongs to this input.
    await platform.nextTask();
  }
}

/**
 * Returns the platform of a page or a Worker, and what releases it.
 * @returns {Platform & { close: () => void }}
 */
export function inBrowser() {
  const [listen, unlisten, report] = [addEventListener.bind(self), removeEventListener.bind(self), reportError.bind(self)];
  // Unlike `setTimeout`, a message is not delayed by milliseconds.
  const { port1, port2 } = new MessageChannel();
  const nextTask = () =>
    new Promise((resolve) => {
      port1.onmessage = resolve;
      port2.postMessage(null);
    });
  /** @type {Map<Promise<unknown>, unknown>} */
  const rejections = new Map();
  const add = (/** @type {PromiseRejectionEvent} */ event) => {
    event.preventDefault();
    rejections.set(event.promise, event.reason);
  };
  const remove = (/** @type {PromiseRejectionEvent} */ event) => rejections.delete(event.promise);
  listen("unhandledrejection", add);
  listen("rejectionhandled", remove);
  return {
    nextTask,
    async takeRejections() {
      // Those of the last input are reported in a task of their own.
      await nextTask();
      const reasons = [...rejections.values()];
      rejections.clear();
      return reasons;
    },
    locate(error) {
      // Chromium has the position only in the event.
      let line;
      const read = (/** @type {ErrorEvent} */ event) => {
        event.preventDefault();
        line = event.lineno;
      };
      listen("error", read, { once: true });
      report(error);
      return error instanceof SyntaxError ? line : undefined;
    },
    close() {
      unlisten("unhandledrejection", add);
      unlisten("rejectionhandled", remove);
      port1.close();
    },
  };
}

/**
 * Compiles a module. Each call of the result evaluates it afresh, and returns its default export.
 * @param {string} source
 * @returns {Program}
 */
function compile(source) {
  // No line is added or removed before the end, so that errors keep their line numbers.
  // A comment may hold an export too, so the name of each is tried.
  /** @type {string[]} */
  const names = [];
  const body = source.replace(NAMED_EXPORT, "$1").replace(DEFAULT_EXPORT, (_, indentation, gap, keyword, own) => {
    const name = own || "default_export";
    names.push(`typeof ${name} === "function" && ${name}`);
    // As an expression, the function would be called by a next line that starts with a bracket.
    return keyword ? `${indentation}${gap}${keyword} ${name}` : `${indentation}const ${name} =${gap}`;
  });
  if (names.length === 0) throw new Error("it needs a line that starts with `export default`");
  // In a block, the code may declare the names of the parameters anew.
  const build = (/** @type {string} */ code) =>
    new Compiler(...SIMULATED, ...ABSENT, `"use strict"; { ${code}\n;return ${names.join(" || ")}; }\n//# sourceURL=${FILE}`);
  const program = build(body);
  // All nodes would share an imported module. A lone `#` compiles only in a comment or a string.
  try {
    build(body.replace(IMPORT, "#"));
  } catch {
    throw new Error("it cannot import modules");
  }
  return /** @type {Program} */ (program);
}

/**
 * Returns the line of the student's code in which an exception was created.
 * @param {unknown} error
 */
function lineOf(error) {
  const line = error instanceof Error ? /student\.js:(\d+)/.exec(error.stack ?? "")?.[1] : undefined;
  return line ? Number(line) - LINES_BEFORE : null;
}

/**
 * Returns a string or an error as it is, and anything else as JSON.
 * @param {unknown} value
 */
function textOf(value) {
  const listed = (/** @type {string} */ _, /** @type {unknown} */ it) => {
    if (it instanceof Set || it instanceof Map) return [...it];
    return Number.isNaN(it) ? "NaN" : it;
  };
  const isData = typeof value === "object" && !(value instanceof Error);
  return (isData ? JSON.stringify(value, listed) : String(value)).slice(0, TEXT_CHARS_MAX).toWellFormed();
}

/** What outlasts the processes of a node. */
class Host {
  /** The synced values as JSON, by name. @type {Map<string, string>} */
  disk = new Map();
  /** Counts on across crashes, so that a late response never matches a new request. */
  lastNumber = 0;
  /** The time of its latest input, in milliseconds. */
  now = 0;
}

/** A node from its start until its crash. */
class Process {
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
   * @param {Call} engine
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

  /**
   * Calls the engine. Throws once the run has failed, which ends a loop that floods it.
   * @param {unknown} request
   */
  #call(request) {
    const reply = this.#engine(request);
    if (reply === "failed") throw new Error("the run has failed");
    return reply;
  }

  /** @param {Program} program */
  start(program) {
    const node = this.#interface();
    /** @param {typeof node.after} set */
    const timer = (set) => (/** @type {() => unknown} */ run, ms = 0) => set(ms, run);
    const cancel = (/** @type {(() => void) | undefined} */ stop) => stop?.();
    const math = Object.create(Math, { random: { value: node.random } });
    const console = { log: node.log, debug: node.log, error: node.log, info: node.log, warn: node.log };
    class SimulatedDate extends Date {
      /** @override */
      static now = node.now;
      /** @param {[] | [number]} parts */
      constructor(...parts) {
        super(.../** @type {[number]} */ (parts.length > 0 ? parts : [node.now()]));
      }
    }
    const main = program(math, SimulatedDate, console, timer(node.after), timer(node.every), cancel, cancel);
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
    if (!handler && in_reply_to === undefined) this.#call({ fail: { what: `has no handler for “${textOf(type)}”; add one with node.on` } });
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
    if (!Number.isFinite(ms) || typeof run !== "function") throw new TypeError("a timer takes milliseconds, then a function");
    const number = this.#await(run);
    this.#call({ timer: { number, ms } });
    return () => void this.#take(number);
  }

  /**
   * @param {string} dest
   * @param {Body} body
   */
  #send(dest, body) {
    if (typeof body?.type !== "string") throw new TypeError("the body of a message needs a type");
    const json = JSON.stringify(body, rejectingLosses);
    if (this.#ids.includes(dest) || body.in_reply_to === undefined) return void this.#call({ send: { dest: textOf(dest), body: json } });
    // The engine only passes a context on.
    const context = JSON.stringify(body.context ?? null);
    this.#call({ respond: { msg_id: body.in_reply_to, body: { ...JSON.parse(json), context } } });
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
      this.#call({ sync: { number: this.#await(end) } });
    });
  }

  #interface() {
    const line = (/** @type {unknown[]} */ parts) => textOf(parts.map(textOf).join(" "));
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
      now: () => this.#host.now,
      random: () => this.#call("random") / 2 ** 32,
      disk: {
        get: (/** @type {string} */ name) => (this.#values.has(name) ? JSON.parse(this.#values.get(name) ?? "null") : undefined),
        set: (/** @type {string} */ name, /** @type {unknown} */ value) => void this.#values.set(name, JSON.stringify(value, rejectingLosses)),
        sync: this.#sync.bind(this),
      },
      show: (/** @type {unknown[]} */ ...parts) => void this.#call({ show: line(parts) }),
      log: (/** @type {unknown[]} */ ...parts) => void this.#call({ log: line(parts) }),
    };
  }
}

/**
 * JSON would turn these into `{}` and `null` without a word.
 * @param {string} name
 * @param {unknown} value
 */
function rejectingLosses(name, value) {
  if (value instanceof Set || value instanceof Map) throw new TypeError("JSON has no Set or Map: use an array or an object");
  if (Number.isNaN(value)) throw new TypeError(`“${name}” is NaN, which JSON cannot hold`);
  return value;
}
