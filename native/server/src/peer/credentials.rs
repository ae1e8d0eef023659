//! Peer authentication for clusters that require client tokens but have neither a cluster secret nor certificates.
//! Members prove that they have the member key, which they received when they joined. A new node proves that it has an
//! admin token.
//!
//! Older releases cannot authenticate. Until the cluster reaches [`ClusterVersion::PEER_AUTHENTICATION`], a known
//! member is therefore admitted by its name and address alone.

use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::NodeId;

use super::handshake::Hello;
use super::secret::Key;
use super::{Shared, locked};
use crate::security::tokens::Tokens;

/// The maximum number of keys that a node tries. Their proofs must fit in one handshake frame.
const KEYS_MAX: usize = 101;
/// The maximum number of unauthenticated seeds that are remembered.
const SEEDS_MAX: usize = 1_024;

/// The credentials of this node.
#[derive(Default)]
pub(super) struct Credentials {
    tokens: Option<Arc<Tokens>>,
    member_key: Mutex<Option<Key>>,
    /// Unauthenticated peers that this node has connected to. They respond on connections of their own.
    dialed: Mutex<HashSet<NodeId>>,
}

impl Credentials {
    pub(super) fn new(tokens: Option<Arc<Tokens>>) -> Self {
        Self { tokens, ..Self::default() }
    }

    /// Returns true if peers must authenticate.
    pub(super) const fn are_required(&self) -> bool {
        self.tokens.is_some()
    }

    pub(super) fn set_member_key(&self, key: [u8; 32]) {
        *locked(&self.member_key) = Some(Key::new(&key));
    }

    /// Returns the keys that authenticate a peer. One in common is enough.
    pub(super) fn keys(&self) -> Vec<Key> {
        let of_tokens = self.tokens.iter().flat_map(|tokens| tokens.join_keys()).map(|key| Key::new(&key));
        locked(&self.member_key).clone().into_iter().chain(of_tokens).take(KEYS_MAX).collect()
    }
}

impl<R> Shared<R> {
    /// Returns true if a peer is exempt from authentication: it runs an older release, and either the upgrade is
    /// unfinished or this node has neither data nor peers.
    fn tolerates(&self, max_cluster_version: ClusterVersion) -> bool {
        let needed = ClusterVersion::new(self.needed.load(Ordering::Relaxed));
        max_cluster_version.max(needed) < ClusterVersion::PEER_AUTHENTICATION
    }

    /// Returns true if an inbound connection is admitted without authentication.
    pub(super) fn admits_unauthenticated(&self, hello: &Hello, max_cluster_version: ClusterVersion) -> bool {
        let is_known = || match locked(&self.book).get(&hello.node) {
            Some(address) => *address == hello.address,
            None => locked(&self.credentials.dialed).contains(&hello.node),
        };
        !self.credentials.are_required() || self.tolerates(max_cluster_version) && is_known()
    }

    /// Returns true if an outbound connection may be used without authentication.
    pub(super) fn dials_unauthenticated(&self, peer: &NodeId, max_cluster_version: ClusterVersion) -> bool {
        if !self.credentials.are_required() {
            return true;
        }
        let (is_tolerated, mut dialed) = (self.tolerates(max_cluster_version), locked(&self.credentials.dialed));
        if is_tolerated && dialed.len() < SEEDS_MAX && dialed.insert(peer.clone()) {
            tracing::warn!(
                "{peer} runs an older release, and is trusted without authentication until the upgrade is finished"
            );
        }
        is_tolerated
    }
}

/// Returns the reason why `guarded`, which requires tokens, rejects `other`.
pub(super) fn rejection(guarded: &NodeId, other: &NodeId) -> String {
    format!(
        "{guarded} requires tokens, and {other} has not proven that it is a member or has one of its admin tokens: start \
         both with the same --tokens-file. A release before 0.2.0 is admitted only as a member, at its known address"
    )
}
