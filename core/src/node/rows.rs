//! The control plane's durable state, and the checks that a store is usable at startup.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::store_identities::StoreIdentities;
use super::{Identity, Start};
#[cfg(feature = "inspection")]
use crate::cluster_version::ClusterVersion;
use crate::config::ClusterConfig;
use crate::id::{ActorId, NodeId};
use crate::layout::{Acceptor, History, HistoryRow};
use crate::membership::{INCARNATION_MAX, Member};
use crate::rng::Rng;
use crate::sorted::SortedMap;
use crate::storage::{Batch, PageLimit, Space, Storage, StorageError};
#[cfg(feature = "inspection")]
use crate::wire;

pub(super) const STORE: &[u8] = b"node/store";
pub(super) const FORMER: &[u8] = b"node/former";
/// The actor that the store minted when it last turned out to be a stale copy.
pub(super) const STALE: &[u8] = b"node/stale";
/// Present from a salvage that lost rows until the store has a new actor.
pub(super) const SALVAGED: &[u8] = b"node/salvaged";
pub(super) const IDENTITY: &[u8] = b"node/identity";
pub(super) const MEMBERS: &[u8] = b"node/members";
pub(super) const LAYOUT: &[u8] = b"node/layout";
pub(super) const ACCEPTOR: &[u8] = b"node/acceptor";
/// The prefix of the rows that hold other nodes' store identities, followed by the node name.
const IDENTITIES: &str = "node/life/";

/// An error that prevents a node from starting with its store. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The store cannot be read or written.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A row is not in the format that this release writes.
    #[error("the row {0} of the data directory is corrupt, or was written by another release")]
    Row(&'static str),
    /// The store belongs to another node.
    #[error("the data directory belongs to node {owner}; start with --node-id {owner}, or with another --data-dir")]
    OtherNode {
        /// The owner of the store.
        owner: NodeId,
    },
    /// The store's cluster has another configuration.
    #[error(
        "the cluster in the data directory has {stored}; this node was started with {given}: start it with the cluster's own. \
         If the layout has changed them while this node was down, start it once with the former ones"
    )]
    OtherConfig {
        /// The configuration that the cluster agreed on.
        stored: ConfigText,
        /// The configuration that the node was started with.
        given: ConfigText,
    },
}

/// A cluster's configuration, as text for error messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigText(pub Box<ClusterConfig>);

/// The control plane's part of a recovery.
pub(crate) struct Renewal {
    pub(crate) other_owners: usize,
    pub(crate) replicas: usize,
    /// False if the store presents itself as a stale copy, which gives up all its votes.
    pub(crate) keeps_votes: bool,
    pub(crate) has_feed: bool,
    pub(crate) batch: Batch,
}

impl core::fmt::Display for ConfigText {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let ClusterConfig { name, replication, placement, strategies } = &*self.0;
        let (n, r, w) = (replication.n, replication.r, replication.w);
        write!(f, "cluster {name}, replication factor {n}, read quorum {r}, write quorum {w}, ")?;
        write!(f, "placement {placement}, strategy {strategies}")
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoreRow {
    pub(super) node: NodeId,
    pub(super) actor: ActorId,
    pub(super) boot: u64,
    pub(super) ticks: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct IdentityRow {
    pub(super) identity: Identity,
    pub(super) config: ClusterConfig,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct MembersRow {
    /// An upper bound of the incarnations advertised so far.
    pub(super) incarnation: u64,
    pub(super) others: Vec<Member>,
}

/// The contents of all rows, read at startup.
pub(super) struct Rows {
    pub(super) actor: ActorId,
    pub(super) boot: u64,
    pub(super) ticks: u64,
    pub(super) former: Option<ActorId>,
    pub(super) found_stale: Option<ActorId>,
    /// True if the actor was minted for this start.
    pub(super) minted: bool,
    pub(super) is_salvaged: bool,
    pub(super) incarnation: u64,
    pub(super) identity: Option<Identity>,
    pub(super) members: Vec<Member>,
    pub(super) peer_stores: SortedMap<NodeId, StoreIdentities>,
    /// `None` if the node never had a cluster.
    pub(super) history: Option<History>,
    pub(super) acceptor: Acceptor,
}

impl Rows {
    /// Reads the store and increments the boot number, if it has a cluster. The store gets a new actor if it is empty, or if no other node
    /// knows it.
    pub(super) fn read<S: Storage>(storage: &S, start: &mut Start, rng: &mut Rng) -> Result<Self, StartError> {
        let fresh = ActorId(rng.u128());
        let row: Option<HistoryRow> = read(storage, LAYOUT, "node/layout")?;
        start.adopt_replication(row.as_ref().and_then(HistoryRow::newest));
        let history = row.map(|row| History::from_row(row, &start.node, &start.config.cluster));
        let history = history.map(|history| history.ok_or(StartError::Row("node/layout"))).transpose()?;
        let store = read::<_, StoreRow>(storage, STORE, "node/store")?;
        let (actor, boot, ticks) = match (store, &history) {
            (Some(row), _) if row.node != start.node => return Err(StartError::OtherNode { owner: row.node }),
            (Some(row), Some(history)) if history.layout().is_alone(&start.node) => {
                (fresh, row.boot.saturating_add(1), row.ticks)
            }
            (Some(row), Some(_)) => (row.actor, row.boot.saturating_add(1), row.ticks),
            // A store that has joined no cluster is as good as empty. With a higher boot number, a member that remembers
            // an earlier store of this node would take it for an old copy.
            _ => (fresh, 1, 0),
        };
        let identity = read::<_, IdentityRow>(storage, IDENTITY, "node/identity")?;
        let fits = |config: &ClusterConfig| match &history {
            Some(history) => history.layout().fits(config, &start.config.cluster),
            None => *config == start.config.cluster,
        };
        if let Some(row) = &identity
            && !fits(&row.config)
        {
            let (stored, given) = (row.config.clone(), start.config.cluster.clone());
            return Err(StartError::OtherConfig { stored: ConfigText(stored.into()), given: ConfigText(given.into()) });
        }
        let members: MembersRow = read(storage, MEMBERS, "node/members")?.unwrap_or_default();
        // With a higher incarnation, it would replace that earlier store's record before it could inherit its boot number.
        let members = if history.is_some() { members } else { MembersRow::default() };
        let incarnation = members.incarnation.checked_add(1).filter(|next| *next <= INCARNATION_MAX);
        let incarnation = incarnation.ok_or(StartError::Row("node/members"))?;
        Ok(Self {
            actor,
            boot,
            ticks,
            former: read(storage, FORMER, "node/former")?.filter(|_| actor != fresh),
            found_stale: read(storage, STALE, "node/stale")?,
            minted: actor == fresh,
            is_salvaged: storage.get(Space::Meta, SALVAGED)?.is_some(),
            incarnation,
            identity: identity.map(|row| row.identity),
            members: members.others,
            peer_stores: read_identities(storage)?,
            history,
            acceptor: read(storage, ACCEPTOR, "node/acceptor")?.unwrap_or_default(),
        })
    }
}

/// Returns the key of the row that holds a node's store identities.
pub(super) fn identities_key(node: &NodeId) -> Vec<u8> {
    [IDENTITIES, node.as_str()].concat().into_bytes()
}

fn read_identities<S: Storage>(storage: &S) -> Result<SortedMap<NodeId, StoreIdentities>, StartError> {
    let corrupt = || StartError::Row("node/life");
    let limit = PageLimit { rows: u32::MAX, bytes: u32::MAX };
    let mut peer_stores = SortedMap::new();
    // `0` follows `/` in ASCII, so this is the end of the prefix range.
    let page = storage.scan(Space::Meta, IDENTITIES.as_bytes(), Some(b"node/life0"), limit)?;
    for (key, row) in page.rows {
        let name = core::str::from_utf8(&key[IDENTITIES.len()..]).map_err(|_| corrupt())?;
        let node = NodeId::new(name).map_err(|_| corrupt())?;
        peer_stores.insert(node, postcard::from_bytes(&row).map_err(|_| corrupt())?);
    }
    Ok(peer_stores)
}

pub(super) fn read<S: Storage, T: DeserializeOwned>(
    storage: &S,
    key: &[u8],
    name: &'static str,
) -> Result<Option<T>, StartError> {
    storage.get(Space::Meta, key)?.map(|row| postcard::from_bytes(&row).map_err(|_| StartError::Row(name))).transpose()
}

/// Returns the cluster version that a binary must support to read the control plane's rows.
#[cfg(feature = "inspection")]
pub fn version_required_by_rows<S: Storage>(storage: &S) -> ClusterVersion {
    let layouts = read::<S, HistoryRow>(storage, LAYOUT, "node/layout").ok().flatten();
    let acceptor = read::<S, Acceptor>(storage, ACCEPTOR, "node/acceptor").ok().flatten();
    let cluster_versions =
        [layouts.as_ref().map(wire::required_version), acceptor.as_ref().map(wire::required_version)];
    cluster_versions.into_iter().flatten().fold(ClusterVersion::OLDEST, ClusterVersion::max)
}

pub(super) fn encode(row: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(row).expect("every row serialises")
}

/// Returns a batch that writes one row.
pub(super) fn batch(key: &'static [u8], row: &impl Serialize) -> Batch {
    let mut batch = Batch::default();
    batch.put(Space::Meta, key, encode(row));
    batch
}

impl Renewal {
    /// Plans a new actor for a store that has lost rows. Returns `None` if the store's cluster cannot be determined.
    ///
    /// A store that may have lost a vote is reset to boot 0, so that the members treat it as a stale copy.
    pub(crate) fn plan(storage: &impl Storage, has_lost_votes: bool) -> Option<Self> {
        let store: StoreRow = read(storage, STORE, "node/store").ok()??;
        let IdentityRow { config, .. } = read(storage, IDENTITY, "node/identity").ok()??;
        let history = History::from_row(read(storage, LAYOUT, "node/layout").ok()??, &store.node, &config)?;
        let (layout, is_other) = (history.layout(), |owner: &&NodeId| **owner != store.node);
        let local = layout.roles_in(layout.region_id_of(&store.node)).map(|(owner, _)| owner).filter(is_other).count();
        // Only the sole owner of a region recovers from the others.
        let other_owners = if local > 0 { local } else { layout.owners().filter(is_other).count() };
        let keeps_votes = !has_lost_votes && store.boot > 0;
        let mut batch = Batch::default();
        batch.put(Space::Meta, SALVAGED, Vec::new());
        if !keeps_votes {
            batch.put(Space::Meta, STORE, encode(&StoreRow { boot: 0, ticks: 0, ..store }));
        }
        let replicas = usize::from(history.newest().replication().n.get());
        Some(Self { other_owners, replicas, keeps_votes, has_feed: layout.feed().is_some(), batch })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::tests::check;

    #[test]
    fn stored_forms_have_not_changed() {
        check::<StoreRow>("node/store");
        check::<ActorId>("node/former");
        check::<IdentityRow>("node/identity");
        check::<MembersRow>("node/members");
        check::<HistoryRow>("node/layout");
        check::<Acceptor>("node/acceptor");
        check::<StoreIdentities>("node/life");
    }
}
