// A client for Quorate 0.4 or later. Copy this file into your project: it needs `fetch` and nothing else.
//
// It fails over between nodes, and retries a request only where that is safe. Integers beyond 2^53 in values are rounded.

export type Json = null | boolean | number | string | Json[] | { [name: string]: Json };
/** Parameters of the HTTP API, such as `r`, `w` and `ttl_s`. */
export type Query = Record<string, string | number | boolean | undefined>;
/** Combines the siblings of an eventual key, newest first. It is called only if there are several. */
export type Merge<T> = (siblings: T[]) => T;

/** A value as the HTTP API has it: JSON, or bytes in Base64. */
interface Stored {
  type?: string;
  value?: Json;
  value_base64?: string;
  content_type?: string;
  ttl_s?: number;
  deadline_ms?: number;
}

/** A strong key. */
export interface Entry extends Omit<Stored, "type" | "deadline_ms"> {
  key: string;
  revision: number;
  created_revision: number;
}

export type Condition = { key: string } & (
  | { revision: number }
  | { exists: boolean }
  | { value: Json }
  | { at_least: number; at_most?: number }
  | { at_most: number }
);

export type Step =
  | { get: string }
  | { put: string; value: Json; ttl_s?: number }
  | { put: string; value_base64: string; content_type?: string; ttl_s?: number }
  | { delete: string }
  | { add: string; amount?: number }
  | { renew: string; ttl_s: number | null };

/** The outcome of a transaction, with one result for each step that ran. */
export interface Outcome {
  succeeded: boolean;
  revision: number;
  results: ((Partial<Entry> & { deleted?: boolean; sum?: number; renewed?: boolean }) | null)[];
}

/** A change of a counter, set, map or TTL. */
export interface Change {
  add?: number;
  insert?: string[];
  set?: Record<string, Json>;
  remove?: string[];
  ttl_s?: number | null;
}

/** With `reset`, all watched keys. Otherwise those that one revision has changed. */
export interface WatchEvent {
  revision: number;
  reset: boolean;
  changes: (Entry | { key: string; deleted: true; expired?: true })[];
}

/** An eventual key. A `lost` one has no readable replica. After `deadline_ms`, the value is no longer valid. */
export interface Item<T> {
  key: string;
  value: T | undefined;
  deleted: boolean;
  lost: boolean;
  deadline_ms: number | undefined;
}

/** With `reset`, forget all keys first. Save a `cursor` after applying the items; there is none during a listing. */
export interface FeedPage<T> {
  reset: boolean;
  items: Item<T>[];
  cursor: string | undefined;
}

export interface RequestOptions {
  query?: Query;
  body?: unknown;
  headers?: Record<string, string>;
  /** Sends an `Idempotency-Key`. Only then, or for a GET, is a request repeated after an unknown outcome. */
  isIdempotent?: boolean;
  /** The time for which the node may wait before it responds. */
  waitMs?: number;
  signal?: AbortSignal | undefined;
}

interface Listed {
  key: string;
  values: Stored[];
  deleted?: boolean;
  lost?: boolean;
}

/** A node that is silent this long is skipped. The time doubles once all nodes have been tried. */
const ATTEMPT_MS = 2_000;
/** For a request that must not be repeated. */
const ONLY_ATTEMPT_MS = 5_000;
const PAUSE_MS = 100;
const FEED_WAIT_MS = 5_000;
/** A node sends an event at least every 20 s. */
const WATCH_SILENCE_MS = 25_000;

/** A failed request. `code` is that of the HTTP API, or `unreachable`. */
export class QuorateError extends Error {
  code: string;
  retryable: boolean;
  mayHaveTakenEffect: boolean;
  context: string | null = null;

  constructor(code: string, message: string, retryable = false, mayHaveTakenEffect = false) {
    super(`${message} (${code})`);
    this.code = code;
    this.retryable = retryable;
    this.mayHaveTakenEffect = mayHaveTakenEffect;
  }
}

/** A cluster. An endpoint is `host:port` or a URL, and `timeoutMs` covers a request with all its retries. */
export class Client {
  token: string | undefined;
  readonly #urls: string[];
  readonly #timeoutMs: number;
  #node = 0;

  constructor(endpoints: string[], { token, timeoutMs = 15_000 }: { token?: string; timeoutMs?: number } = {}) {
    if (endpoints.length === 0) throw new TypeError("endpoints must have at least one address");
    this.#urls = endpoints.map((one) => new URL(one.includes("://") ? one : `http://${one}`).href.replace(/\/$/, ""));
    this.token = token;
    this.#timeoutMs = timeoutMs;
  }

  // Eventual keys. A value is any JSON, or a `Uint8Array`.

  /** Returns the value of a key, or `undefined`. */
  async get<T>(key: string, merge: Merge<T>, query: Query = {}): Promise<T | undefined> {
    return merged((await this.#read(key, query)).versions, merge);
  }

  /** Replaces whatever the key holds. To edit a value, use `update`. */
  async put(key: string, value: unknown, query: Query = {}): Promise<void> {
    await this.#write(key, value, query, {});
  }

  /**
   * Writes `edit(value)` and returns it. A concurrent write becomes a sibling, so none is lost.
   * The remaining TTL and the content type of bytes are kept, unless `query` has others.
   */
  async update<T>(key: string, edit: (value: T | undefined) => T, merge: Merge<T>, query: Query = {}): Promise<T> {
    const { r, ...rest } = query;
    const { versions, context } = await this.#read(key, { r, sloppy: query["sloppy"] });
    if (versions.some((one) => one.type)) throw new QuorateError("wrong_type", `"${key}" is a counter, set or map: use change`);
    const edited = await edit(merged(versions, merge));
    const ttl_s = Math.max(...versions.map((one) => one.ttl_s ?? Infinity));
    const bytes = edited instanceof Uint8Array && versions[0]?.value === undefined ? versions[0] : undefined;
    const kept = { ttl_s: Number.isFinite(ttl_s) ? ttl_s : undefined, content_type: bytes?.content_type };
    await this.#write(key, edited, { ...kept, ...rest, merged: true }, { "X-Quorate-Context": context });
    return edited;
  }

  /** Deletes a key, which need not exist. */
  async delete(key: string, query: Query = {}): Promise<void> {
    await this.request("DELETE", `/api/v1/data/${encoded(key)}`, { query, isIdempotent: true });
  }

  /** Changes a counter, set, map or TTL, and returns the value. After an unknown outcome it is not retried. */
  async change(key: string, change: Change, query: Query = {}): Promise<Json | undefined> {
    return (await this.request<Stored>("POST", `/api/v1/data/${encoded(key)}`, { query, body: change })).value;
  }

  /** Yields the keys with a prefix. Add `order: "key"` to sort them. */
  async *items<T>(prefix: string, merge: Merge<T>, query: Query = {}): AsyncGenerator<Item<T>> {
    for await (const page of this.#pages({ prefix, values: true, ...query })) {
      yield* page.map((entry) => item(entry, merge));
    }
  }

  /** Follows the change feed through outages. It starts with all keys, and again if changes may be missing. */
  async *follow<T>(prefix: string, merge: Merge<T>, cursor?: string, signal?: AbortSignal): AsyncGenerator<FeedPage<T>> {
    const changes = (since: string, waitMs: number) => {
      const options = { query: { prefix, since, wait_ms: waitMs }, waitMs, signal };
      return this.request<{ changes: Listed[]; cursor: string }>("GET", "/api/v1/changes", options);
    };
    for (;;) {
      try {
        if (cursor === undefined) {
          const start = await changes("now", 0);
          let reset = true;
          for await (const page of this.#pages({ prefix, feed: true }, signal)) {
            yield { reset, items: page.map((entry) => item(entry, merge)), cursor };
            reset = false;
          }
          cursor = start.cursor;
          yield { reset, items: [], cursor };
        }
        const feed = await changes(cursor, FEED_WAIT_MS);
        cursor = feed.cursor;
        yield { reset: false, items: feed.changes.map((entry) => item(entry, merge)), cursor };
      } catch (error) {
        if (hasCode(error, "compacted")) cursor = undefined;
        else if (!isRetryable(error)) throw error;
      }
    }
  }

  // Strong keys

  /** Returns a strong key, or `undefined`. */
  async strongGet(key: string, query: Query = {}): Promise<Entry | undefined> {
    try {
      return await this.request<Entry>("GET", `/api/v1/strong/data/${encoded(key)}`, { query });
    } catch (error) {
      if (hasCode(error, "not_found")) return undefined;
      throw error;
    }
  }

  /** Runs `then` if all conditions hold, and `otherwise` if not. However often it is retried, it runs once. */
  transaction(conditions: Condition[], then: Step[], otherwise: Step[] = []): Promise<Outcome> {
    const body = { if: conditions, then, else: otherwise };
    return this.request("POST", "/api/v1/strong/transaction", { body, isIdempotent: true });
  }

  /** Yields the strong keys with a prefix in key order, all at one revision. Add `reverse: true` to descend. */
  async *strongList(prefix: string, query: Query = {}): AsyncGenerator<Entry> {
    type Page = { keys: Entry[]; next: string | null; revision: number };
    for (;;) {
      const page = await this.request<Page>("GET", "/api/v1/strong/list", { query: { prefix, ...query } });
      yield* page.keys;
      if (page.next === null) return;
      query = { ...query, [query["reverse"] ? "to" : "from"]: page.next, at: page.revision, stale: undefined };
    }
  }

  /** Yields the strong keys with a prefix, and then every change, through outages. */
  async *watch(prefix: string, signal?: AbortSignal): AsyncGenerator<WatchEvent> {
    const path = target("/api/v1/strong/watch", { prefix, initial: true });
    const headers: Record<string, string> = {};
    for (;;) {
      const node = this.#node;
      const initial: WatchEvent["changes"] = [];
      try {
        for await (const { id, data } of this.#events(node, path, headers, signal)) {
          const event = data ? (JSON.parse(data) as WatchEvent & { initial?: true; ready?: true }) : undefined;
          if (event?.initial) initial.push(...event.changes);
          else if (event?.ready) yield { revision: event.revision, reset: true, changes: initial };
          else if (event) yield { ...event, reset: false };
          if (id) headers["Last-Event-ID"] = id;
        }
      } catch (error) {
        if (!isRetryable(error)) throw error;
      }
      this.#skip(node);
      await pause();
    }
  }

  /** Acquires a lock, and renews it until it is released. Fails with the code `locked` after `wait_s`. */
  async lock(key: string, { ttl_s = 15, wait_s = Infinity } = {}): Promise<Lock> {
    const deadline = performance.now() + wait_s * 1_000;
    for (;;) {
      try {
        const lock = await this.#tryLock(key, ttl_s);
        if (lock) return lock;
      } catch (error) {
        if (!isRetryable(error) || performance.now() >= deadline) throw error;
      }
      if (performance.now() >= deadline) throw new QuorateError("locked", `another process holds the lock "${key}"`);
      await pause();
    }
  }

  /** Sends any request of the HTTP API. */
  async request<T>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
    const { query = {}, body, isIdempotent = false, waitMs = 0, signal } = options;
    const headers = { ...options.headers };
    const init: RequestInit = { method, headers };
    if (isIdempotent) headers["Idempotency-Key"] = crypto.getRandomValues(new Uint32Array(4)).join("-");
    if (body instanceof Uint8Array) {
      init.body = new Uint8Array(body);
    } else if (body !== undefined) {
      headers["Content-Type"] = "application/json";
      init.body = JSON.stringify(body, exactly);
    }
    const canRepeat = isIdempotent || method === "GET";
    const deadline = performance.now() + this.#timeoutMs + waitMs;
    let mayHaveTakenEffect = false;
    for (let attempts = 0; ; attempts++) {
      const node = this.#node;
      const round = Math.floor(attempts / this.#urls.length);
      const silenceMs = canRepeat ? ATTEMPT_MS * 2 ** round : ONLY_ATTEMPT_MS;
      const timeoutMs = Math.min(waitMs + silenceMs, Math.max(deadline - performance.now(), PAUSE_MS));
      const attempt = new Attempt(timeoutMs, signal);
      try {
        return (await (await this.#send(node, target(path, query), init, attempt)).json()) as T;
      } catch (cause) {
        const error = attempt.failure(cause);
        // An earlier attempt may still take effect, whatever a later one reports.
        mayHaveTakenEffect ||= error.mayHaveTakenEffect && method !== "GET";
        error.mayHaveTakenEffect = mayHaveTakenEffect;
        if (error.retryable || mayHaveTakenEffect) this.#skip(node);
        error.retryable &&= canRepeat || !mayHaveTakenEffect;
        if (!error.retryable || performance.now() >= deadline) throw error;
      } finally {
        attempt.end();
      }
      if ((attempts + 1) % this.#urls.length === 0) await pause();
    }
  }

  async #read(key: string, query: Query): Promise<{ versions: Stored[]; context: string }> {
    type Found = Stored & { siblings?: Stored[]; context: string };
    try {
      const found = await this.request<Found>("GET", `/api/v1/data/${encoded(key)}`, { query });
      return { versions: found.siblings ?? [found], context: found.context };
    } catch (error) {
      if (hasCode(error, "not_found") && error.context !== null) return { versions: [], context: error.context };
      throw error;
    }
  }

  async #write(key: string, value: unknown, query: Query, headers: Record<string, string>): Promise<void> {
    const body = value instanceof Uint8Array ? value : { value };
    headers = { Prefer: "return=minimal", ...headers };
    await this.request("PUT", `/api/v1/data/${encoded(key)}`, { query, body, headers, isIdempotent: true });
  }

  async *#pages(query: Query, signal?: AbortSignal): AsyncGenerator<Listed[]> {
    for (;;) {
      const page = await this.request<{ keys: Listed[]; after: string | null }>("GET", "/api/v1/keys", { query, signal });
      yield page.keys;
      if (page.after === null) return;
      query = { ...query, after: page.after };
    }
  }

  async #tryLock(key: string, ttl_s: number): Promise<Lock | undefined> {
    // Unlike a transaction, a read costs the cluster no write.
    if (await this.strongGet(key)) return undefined;
    const sentAt = performance.now();
    const outcome = await this.transaction([{ key, exists: false }], [{ put: key, value: "held", ttl_s }]);
    return outcome.succeeded ? new Lock(this, key, ttl_s, outcome.revision, sentAt) : undefined;
  }

  #skip(node: number): void {
    this.#node = (node + 1) % this.#urls.length;
  }

  async #send(node: number, path: string, init: RequestInit, attempt: Attempt): Promise<Response> {
    const headers = new Headers(init.headers);
    // The error of `Headers` would contain the token.
    if (/[^!-~]/.test(this.token ?? "")) throw new QuorateError("invalid_argument", "the token contains whitespace or is not ASCII");
    if (this.token) headers.set("Authorization", `Bearer ${this.token}`);
    const response = await fetch(this.#urls[node] + path, { ...init, headers, signal: attempt.signal });
    if (!response.ok) throw await errorOf(response);
    return response;
  }

  /** Yields server-sent events, until the connection ends. Unlike `EventSource`, it can send a token. */
  async *#events(node: number, path: string, headers: Record<string, string>, signal?: AbortSignal) {
    const attempt = new Attempt(2 * ATTEMPT_MS, signal);
    try {
      const response = await this.#send(node, path, { headers }, attempt);
      const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
      let text = "";
      for (;;) {
        attempt.timeOutIn(WATCH_SILENCE_MS);
        const chunk = await reader?.read();
        if (!chunk || chunk.done) return;
        const events = (text + chunk.value).split("\n\n");
        text = events.pop() ?? "";
        for (const lines of events.map((event) => event.split("\n"))) {
          const field = (name: string) => lines.filter((line) => line.startsWith(name)).map((line) => line.slice(name.length));
          yield { id: field("id: ")[0], data: field("data: ").join("\n") };
        }
      }
    } catch (cause) {
      throw attempt.failure(cause);
    } finally {
      attempt.abort();
    }
  }
}

/** A held lock. A process can be paused for longer than the TTL, so only `guard` and `fencingToken` are proof. */
export class Lock {
  /** Higher for each new holder. */
  readonly fencingToken: number;
  /** A condition for transactions, which holds only while this lock is held. */
  readonly guard: Condition;
  readonly #client: Client;
  readonly #ttlMs: number;
  #renewedAt: number;
  #hasEnded = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(client: Client, key: string, ttl_s: number, revision: number, sentAt: number) {
    this.fencingToken = revision;
    this.guard = { key, revision };
    this.#client = client;
    this.#ttlMs = ttl_s * 1_000;
    // The cluster starts the TTL later than this.
    this.#renewedAt = sentAt;
    this.#schedule();
  }

  /** Returns false once the lock may have expired. */
  isHeld(): boolean {
    this.#hasEnded ||= performance.now() >= this.#renewedAt + this.#ttlMs;
    return !this.#hasEnded;
  }

  /** Releases the lock, unless another process holds it by now. */
  async release(): Promise<void> {
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    await this.#client.transaction([this.guard], [{ delete: this.guard.key }]);
  }

  #schedule(): void {
    const delayMs = Math.max(this.#renewedAt + this.#ttlMs / 3 - performance.now(), PAUSE_MS);
    this.#timer = setTimeout(() => void this.#renew(), delayMs);
  }

  async #renew(): Promise<void> {
    const sentAt = performance.now();
    const renewal = this.#client.transaction([this.guard], [{ renew: this.guard.key, ttl_s: this.#ttlMs / 1_000 }]);
    const outcome = await renewal.catch(() => undefined);
    if (outcome?.succeeded) this.#renewedAt = sentAt;
    else if (outcome) this.#hasEnded = true;
    if (this.isHeld()) this.#schedule();
  }
}

/** One use of a node, which ends with its timeout or the caller's signal. */
class Attempt {
  readonly #controller = new AbortController();
  readonly signal = this.#controller.signal;
  readonly #caller: AbortSignal | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(timeoutMs: number, caller: AbortSignal | undefined) {
    caller?.throwIfAborted();
    caller?.addEventListener("abort", this.abort);
    this.#caller = caller;
    this.timeOutIn(timeoutMs);
  }

  readonly abort = (): void => {
    this.end();
    this.#controller.abort(new Error("the node did not respond in time"));
  };

  timeOutIn(timeoutMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.abort, timeoutMs);
  }

  end(): void {
    clearTimeout(this.#timer);
    this.#caller?.removeEventListener("abort", this.abort);
  }

  failure(error: unknown): QuorateError {
    this.#caller?.throwIfAborted();
    if (error instanceof QuorateError) return error;
    // Only Node.js tells whether the request was sent at all.
    const { cause } = error as { cause?: { code?: string } };
    const wasNotSent = ["ECONNREFUSED", "ENOTFOUND", "UND_ERR_CONNECT_TIMEOUT"].includes(cause?.code ?? "");
    return new QuorateError("unreachable", String(cause ?? error), true, !wasNotSent);
  }
}

function hasCode(error: unknown, code: string): error is QuorateError {
  return error instanceof QuorateError && error.code === code;
}

function isRetryable(error: unknown): boolean {
  return error instanceof QuorateError && error.retryable;
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, PAUSE_MS * (1 + Math.random())));
}

function encoded(key: string): string {
  // `fetch` would resolve them, even if they are encoded.
  if (key === "." || key === "..") throw new QuorateError("invalid_argument", `the key "${key}" cannot be part of a URL`);
  return encodeURIComponent(key);
}

/** Rejects what `JSON.stringify` would turn into `null` or `{}`. */
function exactly(_: string, value: unknown): unknown {
  const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
  const isExact = kind === "Number" ? Number.isFinite(value) : ["Null", "Undefined", "Boolean", "String", "Array", "Object"].includes(kind);
  if (!isExact) throw new QuorateError("invalid_argument", `${kind === "Number" ? String(value) : kind} has no form in JSON`);
  return value;
}

function target(path: string, query: Query): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  return `${path}?${new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString()}`;
}

async function errorOf(response: Response): Promise<QuorateError> {
  type Body = { error?: { code?: string; message: string; retryable: boolean; may_have_taken_effect: boolean } } | null;
  const fields = ((await response.json().catch(() => null)) as Body)?.error;
  if (!fields?.code) {
    // It comes from a proxy, which may have passed the request on.
    const isOutage = response.status >= 500;
    return new QuorateError("unreachable", `status ${response.status} is not from a node`, isOutage, isOutage);
  }
  const error = new QuorateError(fields.code, fields.message, fields.retryable, fields.may_have_taken_effect);
  error.context = response.headers.get("X-Quorate-Context");
  return error;
}

function merged<T>(versions: Stored[], merge: Merge<T>): T | undefined {
  const bytes = (base64: string) => Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
  const values = versions.map((one) => ("value" in one ? one.value : bytes(one.value_base64 ?? "")) as T);
  return values.length > 1 ? merge(values) : values[0];
}

function item<T>({ key, values, deleted = false, lost = false }: Listed, merge: Merge<T>): Item<T> {
  const deadlines = values.flatMap((one) => one.deadline_ms ?? []);
  const deadline_ms = deadlines.length > 0 ? Math.min(...deadlines) : undefined;
  return { key, value: merged(values, merge), deleted, lost, deadline_ms };
}
