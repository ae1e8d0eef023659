//! TypeScript declarations of the plain objects. Times are nanoseconds since the cluster started.

use wasm_bindgen::prelude::*;

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"
/** Options for a new cluster. Defaults: five nodes, three replicas, quorums of two, and `tokens:8`. */
export interface ClusterOptions {
  /** Initial number of nodes, 1 to 64. They are named `A`, `B`, … */
  nodes?: number;
  /** Seed for all randomness. */
  seed?: number;
  /** Replication factor, 1 to 16. */
  n?: number;
  /** Read quorum: the responses that a read waits for, 1 to n. */
  r?: number;
  /** Write quorum: the durable replicas that a write waits for, 1 to n. */
  w?: number;
  /** Division of the ring: `tokens:K` or `partitions:K`. */
  placement?: string;
  /** Settings for all links. `loss` is a fraction, 0 to 1. */
  network?: { latency_min_ms?: number; latency_max_ms?: number; loss?: number };
  /** Strict quorums: only owners count, not fallback nodes. */
  strict?: boolean;
  /** If true, the cluster also bootstraps a Raft group for strong keys. */
  strong?: boolean;
}
export interface RequestOptions {
  /** The client's name. */
  client?: string;
  /** If true, a write replaces exactly the versions of the key that this client last saw. */
  informed?: boolean;
  /** Read quorum, 1 to n. Defaults to the cluster's r. */
  r?: number;
  /** Write quorum in durable replicas, 1 to n. Defaults to the cluster's w. */
  w?: number;
  /** Strict quorum: only owners count. */
  strict?: boolean;
  /** For a put: the TTL in whole seconds, 1 to 315,360,000. By default the value never expires. */
  ttl_s?: number;
}
export interface CrashOptions { disk?: "kept" | "lost" }
/** `latency` is in milliseconds, and is added to the network's latency. */
export interface LinkOptions { down?: boolean; loss?: number; latency?: number }

/** Nanoseconds since the cluster started. */
export type Time = number;
export type MemberState = "Alive" | "Suspect" | "Dead" | "Left";
export type OperationKind = "get" | "put" | "delete";
export type MessageKind =
  | "client" | "client_answer" | "write" | "write_answer" | "read" | "read_answer" | "forward" | "forward_answer"
  | "hint" | "hand_off" | "repair" | "exchange" | "exchange_answer" | "collection" | "transfer" | "transfer_answer"
  | "gossip" | "probe" | "probe_answer" | "join" | "life" | "layout" | "talk"
  | "request_vote" | "vote" | "append_entries" | "appended" | "seat" | "snapshot" | "strong_request" | "strong_answer"
  | "lease";
export type LossReason = "loss" | "cut" | "down" | "full";
export type Endpoint = { node: string } | { client: string };
export interface EventId { origin: number; number: number }

export interface ClusterView {
  now: Time;
  /** The true wall-clock time, in milliseconds since the Unix epoch. */
  wall_ms: number;
  nodes: NodeView[];
  ring: RingView;
  messages: MessageView[];
  links: LinkView[];
  machines: MachineView[];
  handover: HandoverView | null;
  /** Bytes that nodes have sent each other for anti-entropy, repair and handoff. */
  repair_bytes: number;
  operations: OperationView[];
  /** The Raft group of the strong keys; null if the cluster has none. */
  strong: StrongView | null;
  /** Election timers, votes and messages of that group, as the web UI draws them. Its fields may change. */
  raft_activity: { [name: string]: unknown } | null;
}
export interface StrongView {
  is_open: boolean;
  /** Number of voters in a quorum. */
  majority: number;
  seats: SeatView[];
  /** Raft members that are not running. */
  down: string[];
}
export interface SeatView {
  node: string;
  role: "follower" | "candidate" | "leader" | "learner";
  term: number;
  vote: string | null;
  leader: string | null;
  /** Log indexes as seen by this member: the last entry, and the last persisted, committed and applied ones. */
  last: number;
  saved: number;
  committed: number;
  applied: number;
  revision: number;
  /** The tail of the log. `content` and `wait` are a name, or an object with the name as its only field. */
  log: { index: number; term: number; content: string | { [name: string]: unknown }; wait: string | { [name: string]: unknown } | null }[];
}
export interface NodeView {
  node: string;
  address: string;
  zone: string;
  process: "running" | "crashed" | "stopped";
  not_ready: string | null;
  incarnation: number;
  boot: number;
  actor: string;
  layout_version: number;
  /** Pending hints in this node's store, by target owner. */
  hints: Record<string, number>;
  keys: number;
  members: MemberView[];
}
export interface MemberView {
  node: string;
  state: MemberState;
  stopped: boolean;
  incarnation: number;
  last_seen: Time | null;
}
export interface RingView {
  layout_version: number;
  n: number;
  owners: string[];
  tokens: { hash: number; owner: number }[];
}
export interface MessageView {
  id: number;
  from: Endpoint;
  to: Endpoint;
  kind: MessageKind;
  key: string | null;
  sent_at: Time;
  due_at: Time;
  lost: [Time, LossReason] | null;
  cause: EventId | null;
}
export interface LinkView { from: string; to: string; cut: boolean; loss_per_million: number; since: Time }
/** A host with a fault: its process is paused or slow, or its clock is skewed. */
export interface MachineView {
  node: string;
  paused: boolean;
  slow_by: { secs: number; nanos: number };
  clock_ahead_ms: number;
}
/** Progress of a rebalancing, in slices out of 64. */
export interface HandoverView { layout_version: number; passed: number; synced: Record<string, number> }
export interface OperationView {
  id: number;
  client: string;
  node: string;
  operation: OperationKind;
  key: string;
  /** True for a strong key, which is unrelated to an eventual key of the same name. */
  is_strong: boolean;
  value: string | null;
  /** The quorum, if the client specified one. */
  quorum: number | null;
  started_at: Time;
  ended_at: Time | null;
  outcome: "written" | { found: string[] } | { failed: { code: string; message: string } } | null;
  /** The reason why a read found nothing: `ended` means expired, `unknown` that no responding node had a version. */
  absence: "unknown" | "deleted" | "ended" | null;
  /** The value's expiry time, and the coordinator's clock, which decides expiry; null if the value never expires. */
  deadline: { deadline_ms: number; clock_ms: number; clock_ahead_ms: number } | null;
  coordinator: string | null;
  votes: VoteView[];
  event: EventId | null;
  /** The revision of the strong keys in the response. */
  revision: number | null;
  /** The causal context in the response, as ranges of dots: the actor, the counter before the range, and its length. */
  context: [string, number, number][] | null;
  /** True for a change to a counter, set, map or TTL. `value` then describes the change. */
  is_change: boolean;
  /** The type of the CRDT that a read returned or a change left; null for a plain value or an absent key. */
  type: CrdtType | null;
  /** The merged value of that CRDT. A counter beyond 2^53 is rounded; `outcome.found` has its digits. */
  merged: number | string[] | Record<string, Json> | null;
}
export type CrdtType = "counter" | "set" | "map";
/** Options of a change. `ttl_s` also sets the key's TTL. */
export type ChangeOptions = Pick<RequestOptions, "client" | "w" | "strict" | "ttl_s">;
export interface VoteView { node: string; at: Time; count: number; decisive: boolean }
export interface KeyView {
  key: string;
  hash: number;
  primaries: string[];
  fallbacks: string[];
  replicas: { node: string; versions: VersionView[] }[];
}
export interface VersionView {
  issuer: string | null;
  actor: string;
  counter: number;
  value: string | null;
  wall_ms: number;
  /** Expiry time, in wall-clock milliseconds. */
  deadline_ms: number | null;
  /** Set for a part of a CRDT, or a changed TTL. Parts merge into one value, and are not siblings. */
  part?: "counter" | "counter_reset" | "member" | "field" | "expiry";
}
/** A trace event. `kind` is a name, or an object with the name as its only field. */
export interface TraceEvent {
  id: EventId;
  cause: EventId | null;
  at: Time;
  node: string;
  kind: string | { [name: string]: unknown };
}
/** The verdict on one consistency guarantee. */
export interface Finding {
  guarantee: "writes_are_kept" | "read_your_writes" | "monotonic_reads" | "linearizable" | "converged" | "strong_answers";
  judgement: "holds" | "unknown" | "broken";
  /** True if the cluster guarantees it regardless of the quorums. */
  promised: boolean;
  at: Time | null;
  /** The operation that demonstrates the verdict. */
  operation: number | null;
  key: string | null;
  /** A one-sentence explanation. */
  detail: string;
}
export interface EventPage { next: number; events: TraceEvent[] }
"#;

#[wasm_bindgen(typescript_custom_section)]
const REQUESTS: &str = r#"
export interface Cluster {
  /** Starts a listing of the eventual keys with a prefix, in hash order. `values` has one element per sibling. */
  list(node: string, options: ListOptions & { values: true }): Pending<{ keys: (ListedKey | ListedCrdt)[] }>;
  list(node: string, options?: ListOptions & { values?: false }): Pending<{ keys: string[] }>;
  list(node: string, options?: ListOptions): Pending<{ keys: string[] | ListedKey[] }>;
  /** Returns the response to a request, or null while it is in flight. */
  response<T>(request: Pending<T>): T | Failure | null;
  /** Advances simulated time until the response has arrived, and returns it. Throws after a simulated minute. */
  wait<T>(request: Pending<T>): T | Failure;
}
/** The handle of a request whose response is a `T`. `__response` only carries that type, and is never set. */
export interface Pending<T> { readonly id: number; readonly method: string; readonly __response?: T }
export interface Failure {
  failed: {
    /** An error code of the HTTP API, or `unreachable` if the node went down. */
    code: string;
    message: string;
    /** For `not_found` and `precondition_failed`: the revision of the strong keys. */
    revision?: number;
    /** For `precondition_failed`: the current state of the key. */
    found?: StrongKey | null;
  };
}
export interface ListOptions { prefix?: string; values?: boolean }
export interface ListedKey { key: string; values: string[]; type?: undefined }
/** A listed counter, set or map. The first value is its merged value. */
export interface ListedCrdt { key: string; values: Json[]; type: CrdtType }

export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };
export interface ClientOptions { client?: string }
export interface StrongGetOptions extends ClientOptions {
  /** Reads as of this revision. */
  at?: number;
  /** Reads the state that this node has applied, which may be stale. */
  stale?: boolean;
}
export interface StrongDeleteOptions extends ClientOptions {
  /** Compare-and-swap: the revision of the key's last change; 0 if the key must not exist. */
  if_revision?: number;
}
export interface StrongPutOptions extends StrongDeleteOptions {
  /** The TTL in whole seconds, 1 to 315,360,000. By default the key never expires. */
  ttl_s?: number;
}
export interface StrongListOptions extends StrongGetOptions {
  prefix?: string;
  /** The first key. For the next page, pass `next`, and the first page's `revision` as `at`. */
  from?: string;
  /** Maximum number of keys, 1 to 10,000; defaults to 1,000. A page may have fewer and still have a `next`. */
  limit?: number;
}
export interface WatchOptions extends ClientOptions {
  prefix?: string;
  /** The last revision that the client has seen. */
  since: number;
}
export interface Transaction { if?: Condition[]; then?: Step[]; else?: Step[] }
export type Condition = { key: string } & (
  | { revision: number } | { value: Json } | { exists: boolean } | { at_least: number; at_most?: number } | { at_most: number }
);
/** `renew` with `ttl_s: null` removes the TTL. */
export type Step =
  | { get: string }
  | { put: string; value: Json; ttl_s?: number | null }
  | { delete: string }
  | { add: string; amount?: number }
  | { renew: string; ttl_s: number | null };

export interface StrongKey {
  key: string;
  value: Json;
  /** The revision of the key's last change. */
  revision: number;
  /** The revision at which the key was created, which can serve as a fencing token. */
  created_revision: number;
  /** The remaining TTL in seconds, rounded up. */
  ttl_s?: number;
}
export interface StrongPutResponse { key: string; revision: number; created_revision: number }
export interface StrongDeleteResponse { key: string; revision: number; deleted: boolean }
export interface StrongListResponse { revision: number; keys: StrongKey[]; next: string | null }
export type StepResult =
  | StrongKey | null | { created_revision: number } | { deleted: boolean } | { sum: number } | { renewed: boolean };
export interface TransactionResponse { succeeded: boolean; revision: number; results: StepResult[] }
/** The changes of one revision. */
export interface WatchEvent { revision: number; changes: (StrongKey | { key: string; deleted: true; expired?: true })[] }
export interface WatchResponse { revision: number; events: WatchEvent[] }
/** The Raft group as one node sees it. `votes` and the revisions are null on a node without a replica. */
export interface StrongStatus {
  node_id: string;
  /** True if the node serves strong keys. */
  open: boolean;
  not_ready_reason: string | null;
  leader: string | null;
  term: number;
  votes: boolean | null;
  revision: number | null;
  /** The compaction revision: the oldest one that can be read. */
  first_revision: number | null;
  /** The Raft members. `votes` is false for a learner. */
  seats: { node_id: string; votes: boolean }[];
}
"#;
