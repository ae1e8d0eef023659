//! Validation errors for decoded version vectors and sibling sets.

use super::Dot;
use crate::id::ActorId;
use crate::limits;

/// The reason why well-formed bytes are not a valid version vector or sibling set. No state changes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// A dot range is empty or exceeds the maximum counter.
    #[error(
        "a span of actor {actor} covers {count} dots after {after}: it must cover at least one, up to {}",
        limits::COUNTER_MAX
    )]
    Span {
        /// The dot range's actor.
        actor: ActorId,
        /// The exclusive start of the dot range.
        after: u64,
        /// The number of dots in the dot range.
        count: u64,
    },
    /// Dot ranges are unsorted, overlapping or adjacent.
    #[error("the spans of actor {actor} are unsorted, overlapping or adjacent at {after}")]
    SpanOrder {
        /// The dot ranges' actor.
        actor: ActorId,
        /// The exclusive start of the second dot range.
        after: u64,
    },
    /// The vector has more dot ranges than a correct node produces.
    #[error("{found} spans in one version vector: the limit is {}", limits::ACTORS_MAX)]
    SpanCount {
        /// The number of dot ranges.
        found: usize,
    },
    /// A live version's dot is outside the dot range that it refers to.
    #[error("a live version has offset {offset} in span {span}, which is out of range")]
    UnknownDot {
        /// The index of the dot range.
        span: u32,
        /// The dot's offset in the dot range.
        offset: u64,
    },
    /// Live versions are unsorted, or two have the same dot.
    #[error("the live versions are not sorted by dot at {dot}")]
    DotOrder {
        /// The first dot that is not greater than its predecessor.
        dot: Dot,
    },
    /// The set has more live versions than a correct node produces.
    #[error("{found} live versions in one sibling set: the limit is {}", limits::SIBLINGS_WIRE_MAX)]
    SiblingCount {
        /// The number of versions.
        found: usize,
    },
    /// An idempotency key is remembered for a dot that is live or unknown.
    #[error("an idempotency key is remembered for {dot}, which is not superseded")]
    NotSuperseded {
        /// The dot.
        dot: Dot,
    },
    /// The set remembers more idempotency keys of superseded versions than a correct node does.
    #[error("{found} idempotency keys in one sibling set: the limit is {}", limits::REQUESTS_WIRE_MAX)]
    RequestCount {
        /// The number of idempotency keys.
        found: usize,
    },
    /// A value is larger than any configuration allows.
    #[error("a value of {length} bytes: the limit is {}", limits::VALUE_BYTES_MAX)]
    ValueLength {
        /// The length in bytes.
        length: usize,
    },
    /// A counter's runs are out of order, or too many.
    #[error("the counter of {dot} has unsorted runs, or more than {}", limits::COUNTER_RUNS_WIRE_MAX)]
    Counter {
        /// The dot of its version.
        dot: Dot,
    },
}
