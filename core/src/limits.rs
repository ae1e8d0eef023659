//! The limits of this crate. Every queue, loop and message is bounded.

use core::ops::RangeInclusive;
use core::time::Duration;

/// Longest node id, zone and cluster name, in bytes.
pub const NODE_ID_BYTES_MAX: usize = 64;
/// Longest address, in bytes: a DNS name and a port.
pub(crate) const ADDRESS_BYTES_MAX: usize = 260;
/// Longest key, in bytes of UTF-8.
pub const KEY_BYTES_MAX: usize = 1_024;
/// Largest value that any configuration may allow, in bytes.
pub const VALUE_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// Largest value by default, in bytes.
pub const VALUE_BYTES_DEFAULT: usize = 1_024 * 1_024;
/// Longest content type, in bytes.
pub const CONTENT_TYPE_BYTES_MAX: usize = 255;
/// Most actors in a decoded version vector or sibling set.
pub const ACTORS_MAX: usize = 1_000;
/// Sibling count at which a write that would add another is rejected. Repair is exempt.
pub const SIBLINGS_MAX: usize = 100;
/// Total size of two or more siblings above which a write that would add another is rejected. All siblings travel with
/// each read and write of the key, and delay the messages behind them.
pub const SIBLING_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// Most live versions in a decoded set. Repair may exceed [`SIBLINGS_MAX`], but no input may exceed this.
pub(crate) const SIBLINGS_WIRE_MAX: usize = 30_000;
/// Sibling count from which a key is reported: a client keeps writing without merging.
pub const SIBLINGS_WARN: usize = 25;
/// Most memory of the sets and maps that a shard keeps decoded, in bytes.
pub(crate) const DECODED_BYTES_MAX: u64 = 8 * 1_024 * 1_024;
/// The size of a row from which a change reads no more replicas than its quorum needs.
pub(crate) const LARGE_CRDT_ROW_BYTES: usize = 16 * 1_024;
/// The number of versions from which a set or map is worth keeping decoded.
pub(crate) const DECODED_VERSIONS_MIN: usize = 32;
/// Most keys with siblings that a shard lists, and that a node reports.
pub const CONFLICTS_LISTED_MAX: usize = 1_000;
/// Most members of a set, or fields of a map. Concurrent additions may exceed it, and removals are always allowed.
pub const CRDT_ENTRIES_MAX: usize = 1_000;
/// Most bytes of the members of a set, or of the names and values of a map. The same exceptions apply.
pub const CRDT_BYTES_MAX: usize = 64 * 1_024;
/// The factor by which a restored set or map may exceed those limits, as concurrent additions can.
pub const CRDT_RESTORE_FACTOR: usize = 9;
/// Most expiry times whose data a key keeps while an owner cannot confirm that it has expired.
pub const UNCONFIRMED_EXPIRIES_MAX: usize = 8;
/// Most bytes of that data, besides what expired first. [`CRDT_ENTRIES_MAX`] limits its versions likewise.
pub(crate) const UNCONFIRMED_BYTES_MAX: usize = 1_024 * 1_024;
/// Most keys that a shard reads in all regions at once, to confirm that data has expired.
pub(crate) const CONFIRMATIONS_MAX: usize = 64;
/// Most keys for which it remembers the result.
pub(crate) const CONFIRMED_KEYS_MAX: usize = 4_096;
/// Most keys for which a shard remembers that it has issued a dot without storing it.
pub const UNSTORED_KEYS_MAX: usize = 1_024;
/// Most runs of a counter. Each new store can add one; beyond the limit, such a store rejects increments.
pub const COUNTER_RUNS_MAX: usize = ACTORS_MAX;
/// Most times at which a run of a counter records its sum, for a TTL that its store has missed.
pub const COUNTER_STEPS_MAX: usize = 6;
/// Most runs of a decoded counter. Concurrent increments may exceed [`COUNTER_RUNS_MAX`].
pub(crate) const COUNTER_RUNS_WIRE_MAX: usize = 10_000;
/// The number of runs from which a store that has restarted resumes an old run, if it can, instead of adding one.
pub(crate) const COUNTER_RUNS_GROWN: usize = 16;
/// Most versions that combined changes to one key write.
pub(crate) const COMBINED_VERSIONS_MAX: usize = 1_024;
/// Most bytes of sets and maps that are built for the responses to combined changes. The rest share the final value.
pub(crate) const COMBINED_RENDERED_BYTES_MAX: usize = 1_024 * 1_024;
/// Most idempotency keys of superseded versions that a store retains per key. The oldest are evicted first.
pub(crate) const REQUESTS_REMEMBERED_MAX: usize = 128;
/// Most idempotency keys of superseded versions in a decoded set.
pub(crate) const REQUESTS_WIRE_MAX: usize = 10_000;
/// Most idempotency keys that a context carries. Each adds 43 characters to it.
pub(crate) const CONTEXT_REQUESTS_MAX: usize = 3;
/// Greatest counter of a dot. It is unreachable in practice, so a larger one is malformed.
pub const COUNTER_MAX: u64 = 1 << 62;
/// Dots reserved durably at a time: after a crash at most this many counters of a slice are skipped.
pub const DOT_LEASE: u64 = 10_000;
/// Maximum lead over the wall clock of a timestamp that the hybrid logical clock adopts.
pub(crate) const CLOCK_DRIFT_MAX: Duration = Duration::from_secs(60);
/// Longest TTL, in seconds: ten years.
pub const TTL_S_MAX: u64 = 315_360_000;
/// The number of databases of a Redis port.
pub const REDIS_DATABASES: u8 = 16;
/// Members that a node compares its clock with at a time.
pub(crate) const CLOCKS_POLLED: usize = 5;
/// Most horizons of a slice. There is more than one only after clocks were set back.
pub(crate) const HORIZONS_MAX: usize = 4;
/// Most dot ranges of one actor in one sibling set. Each crash can add one; beyond the limit the actor closes its
/// oldest gap.
pub const DOT_RANGES_PER_ACTOR_MAX: usize = 64;
/// Number of dot ranges in a sibling set above which its slice requests a higher GC watermark, so that the dot ranges
/// can be pruned.
pub const DOT_RANGES_GROWN: usize = 16;
/// Most key prefixes with their own strategy.
pub const STRATEGIES_MAX: usize = 64;
/// Most tokens of one node, whatever its weight: about a hundred times the usual share.
pub(crate) const TOKENS_PER_NODE_MAX: u32 = 16_384;
/// Most partitions of a ring.
pub(crate) const PARTITIONS_MAX: u16 = 1_024;
/// Greatest replication factor.
pub const REPLICATION_MAX: u8 = 16;
/// Most members a node remembers.
pub(crate) const MEMBERS_MAX: usize = 10_000;
/// Most layout versions that are active at once in one region. Its further changes wait.
pub(crate) const LAYOUTS_ACTIVE_MAX: usize = 4;
/// Most layout versions that a node retains, including those that only its own store still needs.
pub const LAYOUTS_MAX: usize = 8;
/// The same if regions rebalance independently.
pub(crate) const LAYOUTS_IN_REGIONS_MAX: usize = 16;
/// Most stores that are remembered as excluded.
pub(crate) const EXCLUSIONS_MAX: usize = 1_000;
/// Most regions of a cluster.
pub const REGIONS_MAX: usize = 3;
/// Most anti-entropy turns of a slice from one comparison with the other regions to the next.
pub const REMOTE_EXCHANGE_TURNS: u8 = 10;
/// Most keys in a page of the outbox.
pub(crate) const OUTBOX_PAGE_ROWS_MAX: u32 = 64;
/// Most pushes of a shard in flight, and their bytes, at which a new write is still sent to the other regions at once.
pub(crate) const EAGER_PUSHES_MAX: usize = 1_024;
pub(crate) const EAGER_PUSH_BYTES_MAX: u64 = 1_024 * 1_024;
/// Most tags of a member.
pub const TAGS_MAX: usize = 16;
/// Longest name or value of a tag, in bytes.
pub const TAG_BYTES_MAX: usize = 128;
/// Most client requests in flight per shard. Further requests are rejected as overloaded.
pub const REQUESTS_MAX: usize = 4_096;
/// Most forwarded strong writes that a node remembers as rejected, and as proposed, to recognise duplicates.
pub(crate) const STRONG_FORWARDED_MAX: usize = 16_384;
/// Most bytes of values that a shard holds for requests in flight, from clients and from replicas. At the limit, new
/// requests are rejected as overloaded; reads already in flight may exceed it.
pub const VALUE_BYTES_IN_FLIGHT_MAX: u64 = 64 * 1_024 * 1_024;
/// The bytes of those values at which even a read in flight is rejected, unless it has a value already. Each replica's
/// response counts, although equal ones share their memory.
pub const READ_BYTES_IN_FLIGHT_MAX: u64 = 3 * VALUE_BYTES_IN_FLIGHT_MAX;
/// The bytes of objects after which one step serves no further request that has waited for the disk. All responses of
/// a step are in memory at once.
pub(crate) const STEP_LOADED_BYTES_MAX: u64 = 8 * 1_024 * 1_024;
/// Most writes without a context that may queue on one key. Further writes are rejected as overloaded.
pub const KEY_WAITERS_MAX: usize = 256;
/// Like [`KEY_WAITERS_MAX`], for changes, which are combined.
pub const KEY_CHANGES_MAX: usize = 2_048;
/// Most times that a request is forwarded before it is rejected. A stable cluster needs one hop.
pub(crate) const HOPS_MAX: u8 = 3;
/// Most fallback nodes that a request tries, in turn, for each unreachable owner.
pub(crate) const FALLBACKS_PER_OWNER_MAX: usize = 3;
/// Most hint handoffs in flight per shard.
pub(crate) const HAND_OFFS_MAX: u32 = 64;
/// Most bytes of hints in flight (a single hint may exceed it).
pub(crate) const HAND_OFF_BYTES_MAX: u32 = 1_024 * 1_024;
/// Most objects that a shard's background jobs push at a time, and most that it awaits from other nodes.
pub(crate) const PUSHES_MAX: usize = 4_096;
/// The size of a shard's pushes in flight at which it starts no further one.
pub(crate) const PUSH_BYTES_MAX: u64 = 64 * 1_024 * 1_024;
/// Most messages and requests that wait for a shard's disk. Their values take at most [`VALUE_BYTES_IN_FLIGHT_MAX`].
pub const LOADING_MAX: usize = 4 * REQUESTS_MAX;
/// Most inventories of [`PAGE_ROWS_MAX`] keys that a shard keeps until their pulls arrive.
pub(crate) const INVENTORIES_MAX: usize = 32;
/// Most nodes whose responses to seed polls a node keeps, and most addresses in one response.
pub(crate) const SEED_REPORTS_MAX: usize = 256;
/// Most forwarded writes that a shard remembers in order to deduplicate retries. While this many may still be retried,
/// further ones are rejected as overloaded.
pub(crate) const FORWARDS_MAX: usize = 65_536;
/// Most bytes of cached responses to forwarded writes. The oldest are evicted first; a retry of an evicted one gets no
/// response.
pub(crate) const FORWARD_REPLY_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// Objects in one page of a transfer: the receiver merges and writes them in one step.
pub(crate) const PAGE_ROWS_MAX: u32 = 128;
/// Bytes of objects in one page of a transfer (a single object may exceed it).
pub const PAGE_BYTES_MAX: u32 = 1_024 * 1_024;
/// Most arcs of one slice in one message: far more than a slice has.
pub(crate) const ARCS_MAX: usize = 65_536;
/// Most deleted keys of a slice that one tombstone scan processes.
pub(crate) const TOMBSTONES_PER_SCAN: u32 = 500;
/// Rows of a slice that an owner reads for one request before the GC watermark is raised. Each part of the slice is
/// read whole.
pub(crate) const SURVEY_ROWS: u32 = 1_024;
/// Most rows that one step of background work reads, so that requests are delayed by only a few milliseconds on a slow
/// disk.
pub const STEP_ROWS_MAX: u32 = 256;
/// Rows that one step of background work reads and then writes or removes.
pub(crate) const STEP_WRITES_MAX: u32 = 100;
/// Most anti-entropy exchanges in progress per shard, with at most one per peer.
pub(crate) const ANTI_ENTROPY_EXCHANGES_MAX: usize = 8;
/// Most Merkle tree nodes, and most entry listings, in one anti-entropy request.
pub(crate) const ANTI_ENTROPY_NODES_MAX: usize = 64;
/// Most leaf entries in one anti-entropy request, and most entries examined for its response.
pub const ANTI_ENTROPY_ENTRIES_MAX: u32 = 1_024;
/// Most differing keys in one anti-entropy round. The search continues once these are repaired.
pub(crate) const ANTI_ENTROPY_KEYS_MAX: usize = 1_024;
/// Most rows summed at once for a leaf that an arc boundary splits. A larger leaf is listed instead.
pub(crate) const CUT_LEAF_ROWS_MAX: u32 = 512;
/// Most bytes of rows summed at once for such a leaf.
pub(crate) const CUT_LEAF_BYTES_MAX: u32 = 2 * 1_024 * 1_024;
/// Most partial leaves per slice whose sums are cached.
pub(crate) const CUT_LEAVES_MAX: usize = 4_096;
/// Most corrupt objects that a shard repairs from their other owners at a time.
pub(crate) const CORRUPTION_REPAIRS_MAX: usize = 64;
/// Most key listings in flight per shard; further ones are rejected as overloaded. Each holds a page from every owner.
pub const LISTINGS_MAX: usize = 16;
/// Most sorted listings in flight per node; further ones wait. Each may have a page in flight for every slice.
pub const SORTED_LISTINGS_MAX: usize = 8;
/// Most keys that an owner returns for one index scan of a slice.
pub(crate) const INDEX_RUN_ROWS_MAX: u32 = 64;
/// Most bytes of those keys (a single key may exceed it).
pub(crate) const INDEX_RUN_BYTES_MAX: u32 = 16 * 1_024;
/// Most keys with a prefix that an owner looks up in its index of a slice. With more, it scans the slice.
pub(crate) const NARROW_PREFIX_ROWS_MAX: u32 = 256;
/// Most parts of a slice, each with different owners, in one list request. The page ends after this many.
pub(crate) const LIST_PARTS_MAX: usize = 256;
/// Most rows that one owner reads for one list response to a client (a single page may exceed it).
pub const LIST_ROWS_MAX: u32 = 10_000;
/// Most bytes that one owner reads for one list response (a single page may exceed it).
pub const LIST_BYTES_MAX: u32 = 8 * 1_024 * 1_024;
/// The time after which a list response fetches no further page.
pub const LIST_TIME_MAX: Duration = Duration::from_millis(250);
/// The same for a sorted listing, which needs three round trips for a full response.
pub(crate) const SORTED_TIME_MAX: Duration = Duration::from_secs(1);
/// Longest retention of the change feed, in seconds: a year.
pub const FEED_RETENTION_S_MAX: u64 = 31_536_000;
/// Size of a store's change log above which its oldest rows are trimmed.
pub const FEED_LOG_BYTES_MAX: u64 = 256 * 1_024 * 1_024;
/// The retention of the change log on a full disk. Consumers that keep up still see the deletes that free it.
pub const FEED_RETENTION_ON_FULL_DISK: Duration = Duration::from_secs(60);
/// Most rows in a page of a shard's change log.
pub(crate) const FEED_PAGE_ROWS_MAX: u32 = 256;
/// Rows that one round requests from one shard of every store together, and the least from each.
pub(crate) const FEED_ROUND_ROWS: usize = 2_048;
pub(crate) const FEED_PAGE_ROWS_MIN: usize = 16;
/// Bytes of keys in such a page, per row that was requested (the last key may exceed them).
pub(crate) const FEED_BYTES_PER_ROW: usize = 128;
/// Most log queries in flight per shard. Further stores count as unreachable.
pub(crate) const FEED_POLLS_MAX: usize = 4_096;
/// Pages with values that a walk of the feed reads at a time, unless it is granted more.
pub(crate) const FEED_VALUE_PAGES: usize = 4;
/// Most keys that one shared read for waiting consumers passes.
pub(crate) const FEED_TAIL_KEYS_MAX: usize = 16_384;
/// Most conditions and steps of one transaction on strong keys.
pub const TRANSACTION_KEYS_MAX: usize = 128;
/// Most bytes of keys and values in one transaction: a value of the default maximum size, its key, and some headroom.
pub const TRANSACTION_BYTES_MAX: usize = 1_024 * 1_024 + 64 * 1_024;
/// Most bytes of existing values that one transaction tests, reads, replaces, renews or deletes. Each key counts once.
pub const TRANSACTION_READ_BYTES_MAX: usize = 8 * 1_024 * 1_024;
/// Most bytes of values that one transaction returns.
pub const TRANSACTION_RETURNED_BYTES_MAX: usize = 4 * 1_024 * 1_024;
/// Most keys of one program, most keys that it watches, and most keys of one read of several strong keys.
pub const PROGRAM_KEYS_MAX: usize = 10_000;
/// Most bytes of a program's code, of the names of its keys, and of the keys and values that one log entry writes.
pub const PROGRAM_BYTES_MAX: usize = 4 * 1_024 * 1_024;
/// Most bytes of the replies in one log entry of programs.
pub const PROGRAM_RETURNED_BYTES_MAX: usize = 8 * 1_024 * 1_024;
/// Most programs that are evaluated together, and so share a log entry.
pub(crate) const EVALUATION_PROGRAMS_MAX: usize = 256;
/// Most bytes of values and effects that a leader holds for evaluations. It starts no further one above half of this.
pub(crate) const EVALUATION_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// The bytes read and written after which one step applies no further entry of the log.
pub(crate) const STRONG_STEP_BYTES: usize = 2 * 1_024 * 1_024;
/// Most keys of the requests that are admitted between two timers: those of the largest, and of many small ones.
pub(crate) const STRONG_ADMITTED_KEYS_MAX: usize = PROGRAM_KEYS_MAX + REQUESTS_MAX;
/// The bytes of their values after which no further request is admitted until the next timer.
pub(crate) const STRONG_ADMITTED_BYTES: usize = 2 * TRANSACTION_READ_BYTES_MAX;
/// Most bytes of large values that are recorded for retries of transactions.
pub const STRONG_RESULTS_BYTES_MAX: u64 = 64 * 1_024 * 1_024;
/// Most expired strong keys that one command removes.
pub(crate) const STRONG_EXPIRED_MAX: u32 = 128;
/// Bytes of values after which a command removes no further expired key.
pub(crate) const STRONG_EXPIRED_BYTES_MAX: usize = 1_024 * 1_024;
/// Most old revisions, and most old idempotency keys of transactions, that are removed at once.
pub(crate) const STRONG_DROPPED_MAX: u32 = 128;
/// Most idempotency keys of transactions that a voter caches, to find the old ones without reading from storage.
pub(crate) const STRONG_IDEMPOTENCY_CACHE_MAX: usize = 2_048;
/// Changes to strong keys between two compactions. It is less than one compaction removes, so that a backlog shrinks.
pub(crate) const STRONG_COMPACTION_INTERVAL: u64 = 64;
/// Raft log entries that are kept for inspection even though every member has them.
pub const STRONG_SHOWN_MAX: u64 = 10;
/// Most changes that the history of the strong keys retains, regardless of their age.
pub const STRONG_HISTORY_MAX: u64 = 1_000_000;
/// Most bytes of keys and replaced values that the history retains.
pub const STRONG_HISTORY_BYTES_MAX: u64 = 256 * 1_024 * 1_024;
/// The retentions of the history of the strong keys that may be configured.
pub(crate) const STRONG_HISTORY_RETENTIONS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(168);
/// The heartbeat intervals of Raft that may be configured.
pub const RAFT_HEARTBEAT_INTERVALS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(5);
/// Longest election timeout of Raft. A recovery from quorum loss must outwait an election within its own timeout.
pub const RAFT_ELECTION_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// The sizes of the Raft log that may be configured, in bytes. The log is held in memory.
pub(crate) const RAFT_LOG_SIZES: RangeInclusive<usize> = 1 << 20..=1 << 30;
/// Bytes of unapplied Raft entries on a leader above which puts wait. Other transactions wait above 1.5 times this.
pub(crate) const STRONG_UNAPPLIED_BYTES_MAX: usize = 8 * 1_024 * 1_024;
/// Bytes of one page of a snapshot of the strong keys (two rows may exceed it).
pub(crate) const SNAPSHOT_PAGE_BYTES_MAX: usize = 512 * 1_024;
/// Most bytes of changes that a snapshot in progress buffers. Beyond that, it restarts.
pub(crate) const SNAPSHOT_BUFFER_BYTES_MAX: usize = 32 * 1_024 * 1_024;
/// Longest timeout that a client may request.
pub const TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// The time for which a node serves forwarded requests after it has announced its shutdown.
pub const SHUTDOWN_DRAIN_MAX: Duration = Duration::from_millis(200);
/// The time for which a forwarded write may take effect without a new confirmation that its client waits.
pub const WRITE_LEASE: Duration = Duration::from_millis(100);
/// Age up to which a proposed write may still be widened to replace more versions.
pub(crate) const PROPOSAL_AGE_MAX: Duration = Duration::from_secs(10);
/// Longest name of a user event or query, in bytes.
pub const EVENT_NAME_BYTES_MAX: usize = 128;
/// Most control-plane outputs that wait for the disk. Beyond that, the oldest messages are dropped.
pub(crate) const OUTPUTS_HELD_MAX: usize = 4_096;
/// Largest payload of an event, query or reply, in bytes.
pub const EVENT_BYTES_MAX: usize = 8 * 1_024;
/// Events that a node retains, for anti-entropy and deduplication.
pub const EVENTS_REMEMBERED: usize = 512;
/// Most events of its own that a node is still gossiping. Further ones are rejected.
pub const EVENTS_UNSENT_MAX: usize = 256;
/// Events in one message.
pub(crate) const EVENTS_PER_MESSAGE_MAX: usize = 64;
/// Most bytes of events in one gossip message (a single event may exceed it).
pub(crate) const EVENTS_GOSSIP_BYTES_MAX: usize = 8 * 1_024;
/// Most bytes of events in one anti-entropy message.
pub(crate) const EVENTS_LATE_BYTES_MAX: usize = 64 * 1_024;
/// Most bytes of events that one anti-entropy step sends. The next round picks up the rest.
pub(crate) const EVENTS_COMPARED_BYTES_MAX: usize = 1_024 * 1_024;
/// Most outgoing queries in flight per node. A receiver works on the same number per sender.
pub const OUTGOING_QUERIES_MAX: usize = 16;
/// Most incoming queries that a node tracks. At the limit, a new one evicts a finished one, or is ignored.
pub(crate) const INCOMING_QUERIES_MAX: usize = 256;
/// Most members to which one query is sent at once.
pub(crate) const QUERIES_SENT_AT_ONCE: usize = 64;

const _: () = assert!(STRONG_COMPACTION_INTERVAL < STRONG_DROPPED_MAX as u64);
const _: () = assert!(EVENTS_UNSENT_MAX < EVENTS_REMEMBERED);
const _: () = assert!(VALUE_BYTES_DEFAULT <= VALUE_BYTES_MAX);
const _: () = assert!(ANTI_ENTROPY_NODES_MAX * 16 <= ANTI_ENTROPY_KEYS_MAX);
const _: () = assert!(LAYOUTS_ACTIVE_MAX <= LAYOUTS_MAX);
const _: () = assert!(LAYOUTS_ACTIVE_MAX * REGIONS_MAX < LAYOUTS_IN_REGIONS_MAX);
const _: () = assert!(SIBLINGS_WARN < SIBLINGS_MAX);
const _: () = assert!(DOT_RANGES_GROWN < DOT_RANGES_PER_ACTOR_MAX);
const _: () = assert!(REQUESTS_REMEMBERED_MAX < REQUESTS_WIRE_MAX);
const _: () = assert!(SIBLINGS_MAX < SIBLINGS_WIRE_MAX);
const _: () = assert!(3 * CRDT_RESTORE_FACTOR * CRDT_ENTRIES_MAX < SIBLINGS_WIRE_MAX);
const _: () = assert!(((CRDT_RESTORE_FACTOR * CRDT_ENTRIES_MAX + SIBLINGS_MAX) as u64) < DOT_LEASE);
const _: () = assert!(DOT_LEASE < COUNTER_MAX);
