//! Causality tracking for the versions of a key: which are concurrent siblings and which are superseded. Clocks play no
//! part in that decision. A merge never creates a dot, and a version is dropped only after a writer has seen it.
//!
//! The design is dotted version vectors (Preguiça, Baquero, Almeida, Fonte and Gonçalves, "Dotted version vectors:
//! efficient causality tracking for distributed key-value stores", 2012; with one set per key: Almeida, Baquero,
//! Gonçalves, Preguiça and Fonte, "Scalable and accurate causality tracking for eventually consistent stores", 2014),
//! which add explicit dots to the vector clocks of DeCandia et al., "Dynamo" (2007), section 4.4:
//!
//! * Each write is one event, identified by its [`Dot`]: the actor that accepted it and that actor's counter.
//! * For each key, a replica holds a [`SiblingSet`]: the *known* dots (a [`VersionVector`]) and the *live* versions
//!   among them. A dot that is known but not live has been superseded.
//! * A read returns the live versions, and the known dots as a causal *context*. The client passes the context with its
//!   write, which then replaces exactly the versions that were read.
//!
//! **Dot ranges instead of single counters.** A plain version vector entry means "all writes of this actor up to 9",
//! which holds only if an actor never loses a write. Suppose an actor crashes after a write has reached other replicas
//! but before its own fsync, and then writes again. The new dot would imply the lost one, so a client that reads only
//! the new version would overwrite the older one unseen. The vector therefore stores dot ranges with both bounds
//! (interval version vectors: Mukund, Shenoy and Suresh, "Optimized OR-sets without ordering constraints", 2014; the
//! exceptions of Malkhi and Terry, "Concise version vectors in WinFS", 2005). An actor covers the gap between two of
//! its dots for a key only if its store has lost nothing since the earlier one ([`Issuer`]). Without crashes, each
//! actor still has a single range.

mod by_dot;
mod cohort;
mod content;
mod counter;
mod coverage;
mod dot;
mod encoding;
mod fold;
mod gc_watermark;
mod idempotency;
mod idempotency_key;
mod issuer;
mod lifetime;
mod malformed;
mod part;
mod resolve;
mod scope;
mod siblings;
mod stripped;
mod timestamp;
mod token;
mod vector;

pub(crate) use cohort::{Cohort, Cuts};
pub use content::Content;
pub use counter::Counter;
pub(crate) use counter::{Dating, Latest, Step};
pub use dot::Dot;
pub use gc_watermark::GcWatermark;
pub use idempotency_key::IdempotencyKey;
pub use issuer::{FreshDot, IssueError, Issuer};
pub(crate) use lifetime::{CohortState, Lifetime, Timeline};
pub use malformed::Malformed;
pub use part::{CrdtType, Part};
pub(crate) use scope::{Generation, Scope, TtlDates, TtlScope};
pub use siblings::{SetLimit, SiblingSet, UpdateError, Version};
pub use timestamp::{HybridClock, Timestamp};
pub(crate) use token::ClientContext;
#[cfg(feature = "inspection")]
pub use token::decode_unverified;
pub use token::{ContextError, ContextSecret, decode, encode};
pub use vector::{DotRange, VersionVector};
