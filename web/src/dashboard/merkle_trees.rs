//! Polls the two Merkle trees of the drawing. Each covers only the keys that both nodes own, as in anti-entropy.

use std::time::Duration;

use quorate_api::{MerkleTree, MerkleTreeNode, MerkleTreeResponse, encoded};
use quorate_core::id::NodeId;
use quorate_core::merkle::DEPTH;
use quorate_core::view::{MerkleNodeView, MerkleView, TreePair, TreePairView};
use yew::platform::time::sleep;
use yew::prelude::*;

use super::live::is_hidden;
use super::session::Session;
use super::task::Task;

/// The pause between two polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of keys above which a tree is polled without its leaves.
const LEAVES_MAX: u64 = 1_000;

/// The poller's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The trees to poll.
    pub(crate) pair: TreePair,
    /// Receives the result of each poll, and `None` when polling ends.
    pub(crate) on_poll: Callback<Option<Box<TreePairView>>>,
}

/// Polls the trees while it is mounted, and renders nothing.
#[component]
pub(crate) fn MerkleTrees(props: &Props) -> Html {
    use_effect_with((props.session.clone(), props.pair.clone(), props.on_poll.clone()), |(session, pair, on_poll)| {
        let task = Task::spawn(poll(session.clone(), pair.clone(), on_poll.clone()));
        let on_poll = on_poll.clone();
        move || {
            drop(task);
            on_poll.emit(None);
        }
    });
    Html::default()
}

async fn poll(session: Session, pair: TreePair, on_poll: Callback<Option<Box<TreePairView>>>) {
    let [one, other] = &pair.nodes;
    let mut depth = DEPTH;
    loop {
        if !is_hidden() {
            let trees = [
                fetch(&session, [one, other], pair.slice, depth).await,
                fetch(&session, [other, one], pair.slice, depth).await,
            ];
            let is_large =
                trees.iter().flatten().any(|tree| tree.nodes.first().is_some_and(|root| root.keys > LEAVES_MAX));
            depth = DEPTH - u8::from(is_large);
            on_poll.emit(Some(Box::new(TreePairView { pair: pair.clone(), trees, bytes: None, comparison: None })));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the tree of `node` over the keys that it shares with `other`, or `None` if it does not respond.
async fn fetch(session: &Session, [node, other]: [&NodeId; 2], slice: u8, depth: u8) -> Option<MerkleView> {
    let path = format!("/api/v1/merkle-tree?shared_with={}&slice={slice}&depth={depth}", encoded(other.as_str()));
    let response: MerkleTreeResponse = session.get_from(node.as_str(), &path).await.ok()?;
    let MerkleTree { slice, whole, nodes } = response.trees?.pop()?;
    let view = |MerkleTreeNode { level, index, digest, keys }| MerkleNodeView { level, index, digest, keys };
    Some(MerkleView { slice, whole, nodes: nodes.into_iter().map(view).collect() })
}
