// @ts-check
// `runLab`: plays the runs of a lab with a student's code, one input at a time.
import { Host, Process, compile, describe } from "./lab-node.js";
import { LabEngine } from "./quorate.js";

/** @typedef {import("./lab.d.ts").LabResult} LabResult */

/** @typedef {(event: "unhandledRejection", listener: (error: unknown) => void) => unknown} Subscription */
/** The globals of Node.js, which a browser lacks. */
const { process, setImmediate } = /** @type {{ process?: { on: Subscription, off: Subscription }, setImmediate?: (run: (value?: unknown) => void) => void }} */ (
  /** @type {unknown} */ (globalThis)
);

/** Rejections that nobody handles do not say whose they are, so labs run one after the other. @type {Promise<unknown>} */
let latest = Promise.resolve();

/** @type {typeof import("./lab.d.ts").runLab} */
export function runLab(lab, source, options = {}) {
  const result = latest.then(() => grade(lab, source, options));
  latest = result.catch(() => {});
  return result;
}

/**
 * @param {string} lab
 * @param {string} source
 * @param {import("./lab.d.ts").LabOptions} options
 * @returns {Promise<LabResult>}
 */
async function grade(lab, source, { seeds = 50, first_seed = 0, ...unknown }) {
  if (Object.keys(unknown).length > 0) throw new Error(`the options are seeds and first_seed, not ${Object.keys(unknown)}`);
  if (![seeds, first_seed].every((number) => number === number >>> 0)) throw new Error("seeds and first_seed are whole numbers from 0");
  if (typeof source !== "string") throw new Error("the source is the text of a module");
  const engine = new LabEngine(lab, first_seed, seeds);
  const fail = (/** @type {unknown} */ error) => engine.fail(describe(error));
  const stopListening = onUnhandledRejection(fail);
  try {
    // Compiled by the first start, so that a syntax error is a verdict like any other exception.
    /** @type {import("./lab-node.js").Program | undefined} */
    let program;
    const load = () => (program ??= compile(source));
    for (let ids = engine.next_run(); ids.length > 0; ids = engine.next_run()) await play(engine, ids, load, fail);
    return engine.report();
  } finally {
    stopListening();
    engine.free();
  }
}

/**
 * @param {LabEngine} engine
 * @param {string[]} ids
 * @param {() => import("./lab-node.js").Program} load
 * @param {(error: unknown) => void} fail
 */
async function play(engine, ids, load, fail) {
  const hosts = ids.map(() => new Host());
  /** @type {Process[]} */
  const processes = [];
  for (let next = engine.next_input(); next; next = engine.next_input()) {
    const [index, { kind, src, body, msg_id, number }] = next;
    const dest = ids[index];
    const deliver = () => {
      switch (kind) {
        case "start":
          processes[index] = new Process(engine, hosts[index], dest, ids);
          return processes[index].start(load());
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
    // The next task begins only after every promise that can settle has, so they all belong to this input.
    await nextTask();
  }
}

/** @returns {Promise<unknown>} */
function nextTask() {
  if (setImmediate) return new Promise((resolve) => setImmediate(resolve));
  const { port1, port2 } = (channel ??= new MessageChannel());
  return new Promise((resolve) => {
    port1.onmessage = resolve;
    port2.postMessage(null);
  });
}

/** A browser delays `setTimeout` by milliseconds. @type {MessageChannel | undefined} */
let channel;

/**
 * @param {(error: unknown) => void} listener
 * @returns {() => void} What removes the listener.
 */
function onUnhandledRejection(listener) {
  if (process?.on) {
    process.on("unhandledRejection", listener);
    return () => process.off("unhandledRejection", listener);
  }
  const relay = (/** @type {PromiseRejectionEvent} */ event) => {
    event.preventDefault();
    listener(event.reason);
  };
  addEventListener("unhandledrejection", relay);
  return () => removeEventListener("unhandledrejection", relay);
}
