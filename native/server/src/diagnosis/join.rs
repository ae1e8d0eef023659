//! Explains a failed join. The core knows which addresses have not responded, and the links know why.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::id::{Address, NodeId};
use quorate_core::node::Node;
use quorate_storage::Store;

use crate::peer::{Dial, DialOutcome};
use crate::runtime::{NoResponse, Runtime};

/// The time within which a node that has received a request connects back.
const CONNECTS_BACK_WITHIN: Duration = Duration::from_secs(3);
/// The time after which a connection error is a warning. Nodes that start together come up sooner.
const WARNING_AFTER: Duration = Duration::from_secs(5);
/// The most addresses that are named for one cause.
const SHOWN_MAX: usize = 8;

/// Puts the failed connections before the core's reason why the node is not ready.
pub(super) async fn explain(runtime: &Runtime, reason: Option<String>) -> Result<Option<String>, NoResponse> {
    let faults = Faults::of(runtime, Duration::ZERO).await?;
    Ok(match (faults.describe(), reason) {
        (Some(causes), Some(reason)) => Some(format!("{causes}. Meanwhile, {reason}")),
        // The first write would make it a second cluster beside that of its seed.
        (causes, None) if faults.is_empty_node && !faults.one_way.is_empty() => causes,
        (_, reason) => reason,
    })
}

/// Describes the connections that have kept this node from joining for a while, if any.
pub(super) async fn warning(runtime: &Runtime) -> Result<Option<String>, NoResponse> {
    let faults = Faults::of(runtime, WARNING_AFTER).await?;
    Ok(faults.describe().map(|causes| format!("this node cannot join its cluster: {causes}")))
}

/// The failed connections with the nodes that this one waits for.
struct Faults {
    advertised: Address,
    /// True if this node has neither data nor other members.
    is_empty_node: bool,
    /// The addresses that accept this node's connections, but open none to it.
    one_way: Vec<Address>,
    /// The unreachable addresses, by their last error.
    unreachable: BTreeMap<String, Vec<Address>>,
}

impl Faults {
    /// Collects the faults that have lasted for `age_min`.
    async fn of(runtime: &Runtime, age_min: Duration) -> Result<Self, NoResponse> {
        let of_node = |node: &Node<Store>| {
            let members = node.membership();
            let is_alone = members.members().nth(1).is_none();
            (node.awaited_addresses(), members.me().address.clone(), is_alone, !node.is_established())
        };
        let (awaited, advertised, is_alone, is_empty_node) = runtime.node(of_node).await?;
        // A seed may ignore polls. An owner always responds, and may keep idle connections to this node's old address.
        let has_connected_back = |peer: &NodeId| is_alone && runtime.is_connected(peer);
        let mut faults = Self { advertised, is_empty_node, one_way: Vec::new(), unreachable: BTreeMap::new() };
        for address in awaited {
            let dial = runtime.last_dial(&address).filter(|dial| dial.since.elapsed() >= age_min);
            let Some(Dial { outcome, since }) = dial else { continue };
            match outcome {
                DialOutcome::Failed(error) => faults.unreachable.entry(error).or_default().push(address),
                DialOutcome::Connected(peer)
                    if since.elapsed() >= CONNECTS_BACK_WITHIN && !has_connected_back(&peer) =>
                {
                    faults.one_way.push(address);
                }
                DialOutcome::Connected(_) | DialOutcome::Rejected => {}
            }
        }
        Ok(faults)
    }

    fn describe(&self) -> Option<String> {
        match (self.describe_one_way(), self.describe_unreachable()) {
            (Some(one_way), Some(unreachable)) => Some(format!("{one_way}. Also, {unreachable}")),
            (one_way, unreachable) => one_way.or(unreachable),
        }
    }

    fn describe_one_way(&self) -> Option<String> {
        let is_remote = |address: &Address| !is_loopback(address);
        let remedy = if is_loopback(&self.advertised) && self.one_way.iter().any(is_remote) {
            "other machines cannot reach a loopback address, so set --listen or --advertise to one that they can"
        } else {
            "correct --advertise or --listen, or open that port in the firewall"
        };
        (!self.one_way.is_empty()).then(|| {
            let (reached, advertised) = (list(&self.one_way), &self.advertised);
            format!(
                "it has reached {reached}, but no connection came back to its advertised address {advertised}: {remedy}"
            )
        })
    }

    fn describe_unreachable(&self) -> Option<String> {
        let errors = self.unreachable.iter().map(|(error, addresses)| format!("{} ({error})", list(addresses)));
        let errors: Vec<String> = errors.collect();
        (!errors.is_empty()).then(|| {
            let remedy = "start the nodes there, or check these addresses, their --listen and the firewall";
            format!("it cannot reach {}: {remedy}", errors.join(", "))
        })
    }
}

fn is_loopback(address: &Address) -> bool {
    let address = address.as_str();
    address.starts_with("localhost:") || address.parse().is_ok_and(|socket: SocketAddr| socket.ip().is_loopback())
}

fn list(addresses: &[Address]) -> String {
    let shown: Vec<&str> = addresses.iter().take(SHOWN_MAX).map(Address::as_str).collect();
    match addresses.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_is_blamed_only_for_a_seed_on_another_machine() {
        for (advertised, seed, is_blamed) in [
            ("127.0.0.1:8080", "10.0.0.1:8080", true),
            ("[::1]:8080", "seed:8080", true),
            ("127.0.0.1:8080", "localhost:8081", false),
            ("10.0.0.2:8080", "10.0.0.1:8080", false),
        ] {
            let [advertised, seed] = [advertised, seed].map(|text| Address::new(text).expect("an address"));
            let faults = Faults { advertised, is_empty_node: true, one_way: vec![seed], unreachable: BTreeMap::new() };
            let message = faults.describe().expect("a fault");
            assert_eq!(message.contains("loopback"), is_blamed, "{message}");
        }
    }
}
