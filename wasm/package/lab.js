// @ts-check
// `runLab`: grades a student's code in this process, without a sandbox.
import { inBrowser, play } from "./lab-host.js";
import { LabEngine } from "./quorate.js";

/** @typedef {import("./lab.d.ts").LabResult} LabResult */

/** @typedef {(event: string, listener: (...values: unknown[]) => void) => unknown} Subscription */
/** The globals of Node.js, which a browser lacks. */
const { process, setImmediate } = /** @type {{ process?: { on: Subscription, off: Subscription }, setImmediate: (run: (value?: unknown) => void) => void }} */ (
  /** @type {unknown} */ (globalThis)
);

/** Rejections that are not handled do not say whose they are, so labs run one after the other. @type {Promise<unknown>} */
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
  const engine = new LabEngine(JSON.stringify({ lab, scope: { seeds: { first: first_seed, count: seeds } }, explain: true }));
  const platform = process?.on ? inNode(process) : inBrowser();
  try {
    await play((call) => engine.call(call), source, platform);
    return engine.report();
  } finally {
    platform.close();
    engine.free();
  }
}

/**
 * @param {{ on: Subscription, off: Subscription }} events
 * @returns {ReturnType<typeof inBrowser>}
 */
function inNode(events) {
  const rejections = new Map();
  const add = (/** @type {unknown} */ reason, /** @type {unknown} */ promise) => rejections.set(promise, reason);
  const remove = (/** @type {unknown} */ promise) => rejections.delete(promise);
  events.on("unhandledRejection", add);
  events.on("rejectionHandled", remove);
  return {
    nextTask: () => new Promise((resolve) => setImmediate(resolve)),
    async takeRejections() {
      const reasons = [...rejections.values()];
      rejections.clear();
      return reasons;
    },
    locate: () => undefined,
    close() {
      events.off("unhandledRejection", add);
      events.off("rejectionHandled", remove);
    },
  };
}
