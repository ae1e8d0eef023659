// @ts-check
// The Worker that runs a student's code, inside `lab-sandbox.html`. It has an engine of its own, because a round trip to
// the page for each message would be too slow. It posts its calls, one a line, and the page's engine gives the verdict.
"use strict";

// A student's code sees the top level of a script, so everything is inside this block.
{
  /** The longest time between two posts, which are also the signs of life. */
  const POST_INTERVAL_MS = 100;
  /** The globals that a student's code may use. All others are removed. */
  const KEPT = `AggregateError Array ArrayBuffer BigInt BigInt64Array BigUint64Array Boolean DataView Date Error EvalError
    Float32Array Float64Array Infinity Int16Array Int32Array Int8Array Iterator JSON Map Math NaN Number Object Promise Proxy
    RangeError ReferenceError Reflect RegExp Set String Symbol SyntaxError TypeError URIError Uint16Array Uint32Array Uint8Array
    Uint8ClampedArray WeakMap WeakSet decodeURI decodeURIComponent encodeURI encodeURIComponent isFinite isNaN parseFloat
    parseInt queueMicrotask structuredClone undefined`.split(/\s+/);

  addEventListener("message", ({ data }) => run(data.files, data.job, data.source), { once: true });

  /**
   * @param {Blob[]} files This script, the host, and the engine's module and WebAssembly.
   * @param {string} job
   * @param {string} source
   */
  async function run([, hostFile, engineFile, wasm], job, source) {
    const [host, { initSync, LabEngine }] = await Promise.all([hostFile, engineFile].map((file) => import(URL.createObjectURL(file))));
    initSync({ module: await wasm.arrayBuffer() });
    const engine = new LabEngine(job);
    const platform = host.inBrowser();
    const [post, now] = [postMessage.bind(self), Date.now];
    /** @type {string[]} */
    const calls = [];
    let postedAt = now();
    let hasFailed = false;
    const flush = () => {
      post(calls.splice(0).join("\n"));
      postedAt = now();
    };
    const record = (/** @type {string} */ call) => {
      // A loop that goes on calling after a failure must not look alive.
      if (hasFailed && call !== '"next"') return '"failed"';
      const reply = engine.call(call);
      hasFailed = reply === '"failed"';
      calls.push(call);
      // A new run is posted at once, so that the page knows the stage of an endless loop.
      if (reply.startsWith('{"ids"') || now() - postedAt > POST_INTERVAL_MS) flush();
      return reply;
    };
    lockDown();
    flush();
    await host.play(record, source, platform);
    flush();
  }

  /** Leaves no object through which two nodes could share state, and none that does IO. */
  function lockDown() {
    const global = /** @type {Record<string, unknown>} */ (/** @type {unknown} */ (self));
    const kept = KEPT.filter((name) => name in global).map((name) => ({ name, value: global[name] }));
    for (let holder = global; holder !== Object.prototype; holder = Object.getPrototypeOf(holder)) {
      for (const name of Object.getOwnPropertyNames(holder)) if (!KEPT.includes(name)) Reflect.deleteProperty(holder, name);
    }
    for (const { name, value } of kept) Object.defineProperty(global, name, { value, writable: false, configurable: false });
    const functions = [() => {}, async () => {}, function* () {}, async function* () {}].map(Object.getPrototypeOf);
    // They compile code that is not strict, which can reach the global object.
    for (const prototype of functions) delete prototype.constructor;
    // Such as `RegExp.input`.
    for (const [name, { set }] of Object.entries(Object.getOwnPropertyDescriptors(RegExp))) if (set) Reflect.deleteProperty(RegExp, name);
    for (const prototype of [Object.prototype, Error.prototype]) allowOverriding(prototype);
    const iterators = [[].values(), new Map().values(), new Set().values(), ""[Symbol.iterator](), "".matchAll(/./g)];
    const wrappers = typeof Iterator === "function" ? [[].values().map(String), Iterator.from({ next: () => ({ done: true, value: 0 }) })] : [];
    const reachable = new Set([...kept.map(({ value }) => value), ...functions, ...iterators, ...wrappers]);
    for (const value of reachable) {
      if (Object(value) !== value) continue;
      reachable.add(Object.getPrototypeOf(Object.freeze(value)));
      for (const key of Reflect.ownKeys(Object(value))) {
        for (const part of Object.values(Object.getOwnPropertyDescriptor(value, key) ?? {})) reachable.add(part);
      }
    }
  }

  /**
   * A frozen prototype would reject `error.name = …` and `table["constructor"] = …` on its heirs.
   * @param {object} prototype
   */
  function allowOverriding(prototype) {
    for (const [name, { value, writable }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (!writable) continue;
      if (value !== Object && value !== Error) Object.freeze(value);
      Object.defineProperty(prototype, name, {
        get: () => value,
        set(own) {
          Object.defineProperty(this, name, { value: own, writable: true, enumerable: true, configurable: true });
        },
      });
    }
  }
}
