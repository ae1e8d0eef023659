//! The simulated network: latency, bandwidth, loss, duplication and faulty links. It carries whole messages, and may
//! drop, duplicate and reorder them, but never alters one.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::event::LossReason;
use quorate_core::id::{NodeId, Region};
use quorate_core::message::Lane;
use quorate_core::rng::Rng;
use quorate_core::time::Time;
use quorate_core::view::LinkView;

use super::bandwidth::Downlinks;
use crate::schedule::action;

/// The extra latency between two regions, in each direction.
const REGION_LATENCY: Duration = Duration::from_millis(40);

/// The index of a host in the simulation.
pub(crate) type HostIndex = usize;

/// The faults of one direction of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) cut: bool,
    pub(crate) loss_per_million: u32,
    pub(crate) latency: Duration,
}

/// The traffic on one direction of a link.
#[derive(Clone, Copy, Debug, Default)]
struct Traffic {
    in_flight: u32,
    /// The highest message number delivered so far.
    arrived: u64,
}

/// The sending side of one node. It has its own random stream, so that other nodes' traffic does not shift its draws.
#[derive(Clone, Debug)]
struct Sender {
    rng: Rng,
    traffic: Vec<Traffic>,
}

/// The outcome of sending a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeliveryOutcome {
    /// The time at which it arrives, or would have.
    pub(crate) due_at: Time,
    /// The time and reason of its loss, if it is lost.
    pub(crate) lost: Option<(Time, LossReason)>,
    /// The time of its second delivery, if it is duplicated.
    pub(crate) again_at: Option<Time>,
}

/// The network.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    setting: action::Network,
    seed: u64,
    /// The regions of the hosts that were started in one.
    pub(crate) regions: BTreeMap<HostIndex, Region>,
    links: BTreeMap<(HostIndex, HostIndex), (Time, Link)>,
    senders: Vec<Sender>,
    clients: Rng,
    /// `None` while the bandwidth is unlimited.
    pub(crate) downlinks: Option<Downlinks>,
    /// Bytes of repair traffic between two nodes, keyed with the lower index first.
    repair_bytes: BTreeMap<(HostIndex, HostIndex), u64>,
}

impl Network {
    pub(crate) fn new(setting: action::Network, seed: u64) -> Self {
        let clients = Rng::labelled(seed, "network of clients");
        let repair_bytes = BTreeMap::new();
        Self {
            setting,
            seed,
            regions: BTreeMap::new(),
            links: BTreeMap::new(),
            senders: Vec::new(),
            clients,
            downlinks: None,
            repair_bytes,
        }
    }

    /// Connects another node, which gets the next index.
    pub(crate) fn connect(&mut self, node: &NodeId) {
        let rng = Rng::labelled(self.seed, &alloc::format!("network of {node}"));
        self.senders.push(Sender { rng, traffic: Vec::new() });
    }

    /// Replaces the randomness of a sender's next messages.
    pub(crate) fn reseed(&mut self, sender: HostIndex, rng: Rng) {
        self.senders[sender].rng = rng;
    }

    /// Draws the latency of a message between a client and a node.
    pub(crate) fn client_latency(&mut self) -> Duration {
        self.setting.latency(&mut self.clients)
    }

    /// Decides the outcome of a message between two nodes. Every message draws the same amount of randomness, so that a
    /// fault on one link does not shift the draws for the others.
    pub(crate) fn send(&mut self, now: Time, from: HostIndex, to: HostIndex) -> DeliveryOutcome {
        let link = self.links.get(&(from, to)).map(|(_, link)| *link).unwrap_or_default();
        let distance = if self.regions.get(&from) == self.regions.get(&to) { Duration::ZERO } else { REGION_LATENCY };
        let (setting, link) = (self.setting, Link { latency: link.latency + distance, ..link });
        let sender = &mut self.senders[from];
        let latency = setting.latency(&mut sender.rng) + link.latency;
        let (network, lossy) = (sender.rng.below(1_000_000), sender.rng.below(1_000_000));
        let again = sender.rng.chance(setting.duplicate_per_million);
        let again_after = setting.latency(&mut sender.rng) + link.latency;
        let full = sender.traffic_to(to).in_flight >= setting.link_messages_max;
        let reason = if link.cut {
            Some(LossReason::Cut)
        } else if network < u64::from(setting.loss_per_million) || lossy < u64::from(link.loss_per_million) {
            Some(LossReason::Loss)
        } else if full {
            Some(LossReason::Full)
        } else {
            None
        };
        let due_at = now + latency;
        let lost = reason.map(|reason| (now + latency / 2, reason));
        let again_at = (again && lost.is_none()).then(|| now + again_after);
        if lost.is_none() {
            sender.traffic_to(to).in_flight += 1 + u32::from(again_at.is_some());
        }
        DeliveryOutcome { due_at, lost, again_at }
    }

    /// Delays a message by the bandwidth of its link, or drops it if the queue is full.
    pub(crate) fn throttle(
        &mut self,
        outcome: &mut DeliveryOutcome,
        path @ (from, to, _): (HostIndex, HostIndex, Lane),
        bytes: usize,
    ) {
        let Some(downlinks) = self.downlinks.as_mut().filter(|_| outcome.lost.is_none() && from != to) else { return };
        let arrival = downlinks.enqueue(outcome.due_at, path, bytes as u64);
        if arrival.is_none() {
            self.senders[from].traffic_to(to).in_flight -= 1 + u32::from(outcome.again_at.is_some());
            outcome.lost = Some((outcome.due_at, LossReason::Full));
        }
        (outcome.due_at, outcome.again_at) = (arrival.unwrap_or(outcome.due_at), outcome.again_at.and(arrival));
    }

    /// Counts bytes of anti-entropy, repair or handoff traffic between two nodes.
    pub(crate) fn count_repair(&mut self, from: HostIndex, to: HostIndex, bytes: usize) {
        let count = self.repair_bytes.entry((from.min(to), from.max(to))).or_default();
        *count += u64::try_from(bytes).expect("a length fits 64 bits");
    }

    /// Returns the bytes of repair traffic between two nodes so far.
    pub(crate) fn repair_bytes_between(&self, one: HostIndex, other: HostIndex) -> u64 {
        self.repair_bytes.get(&(one.min(other), one.max(other))).copied().unwrap_or_default()
    }

    /// Returns the bytes of repair traffic between all nodes so far.
    pub(crate) fn repair_bytes(&self) -> u64 {
        self.repair_bytes.values().sum()
    }

    /// Counts an extra in-flight message on a link: a duplicate that no node sent.
    pub(crate) fn add_in_flight(&mut self, from: HostIndex, to: HostIndex) {
        self.senders[from].traffic_to(to).in_flight += 1;
    }

    /// Records that a message has reached the end of its link. Returns true if a later one overtook it.
    pub(crate) fn arrived(&mut self, from: HostIndex, to: HostIndex, number: u64) -> bool {
        let traffic = self.senders[from].traffic_to(to);
        traffic.in_flight -= 1;
        let overtaken = number < traffic.arrived;
        traffic.arrived = traffic.arrived.max(number);
        overtaken
    }

    /// Returns the highest number of in-flight messages on one direction of any link.
    pub(crate) fn longest_queue(&self) -> u32 {
        self.senders.iter().flat_map(|sender| &sender.traffic).map(|traffic| traffic.in_flight).max().unwrap_or(0)
    }

    pub(crate) fn is_cut(&self, from: HostIndex, to: HostIndex) -> bool {
        !self.links.is_empty() && self.links.get(&(from, to)).is_some_and(|(_, link)| link.cut)
    }

    /// Returns true if no link has a fault.
    pub(crate) fn is_healed(&self) -> bool {
        self.links.is_empty()
    }

    /// Returns true if no message is dropped, delayed or duplicated anywhere.
    pub(crate) fn is_fault_free(&self) -> bool {
        self.is_healed() && self.has_no_random_faults()
    }

    /// Returns true if intact links lose, delay and duplicate nothing at random.
    pub(crate) const fn has_no_random_faults(&self) -> bool {
        self.downlinks.is_none()
            && self.setting.loss_per_million == 0
            && self.setting.duplicate_per_million == 0
            && self.setting.tail_per_million == 0
    }

    /// Returns true if intact links deliver every message on time, even in a burst.
    pub(crate) fn is_reliable(&self) -> bool {
        self.has_no_random_faults() && self.setting.link_messages_max >= action::Network::default().link_messages_max
    }

    /// Returns true if a link drops nothing and adds at most the given latency.
    pub(crate) fn delivers_within(&self, from: HostIndex, to: HostIndex, latency: Duration) -> bool {
        self.links
            .get(&(from, to))
            .is_none_or(|(_, link)| !link.cut && link.loss_per_million == 0 && link.latency <= latency)
    }

    /// Returns the highest extra latency of any link.
    pub(super) fn longest_latency(&self) -> Duration {
        let distance = if self.regions.is_empty() { Duration::ZERO } else { REGION_LATENCY };
        self.links.values().map(|(_, link)| link.latency).max().unwrap_or_default() + distance
    }

    /// Stops all loss, delay and duplication.
    pub(crate) fn stop_message_faults(&mut self) {
        self.links.clear();
        self.downlinks = None;
        self.setting.loss_per_million = 0;
        self.setting.duplicate_per_million = 0;
        self.setting.tail_per_million = 0;
    }

    /// Reconfigures one direction of a link. Returns true if that changed it.
    pub(crate) fn set_link(&mut self, now: Time, from: HostIndex, to: HostIndex, link: Link) -> bool {
        let before = self.links.get(&(from, to)).map(|(_, link)| *link).unwrap_or_default();
        if link == Link::default() {
            self.links.remove(&(from, to));
        } else {
            self.links.insert((from, to), (now, link));
        }
        before != link
    }

    pub(crate) fn heal(&mut self) {
        self.links.clear();
    }

    pub(crate) fn views(&self, name: impl Fn(HostIndex) -> NodeId) -> Vec<LinkView> {
        let view = |(&(from, to), (since, link)): (&(HostIndex, HostIndex), &(Time, Link))| LinkView {
            from: name(from),
            to: name(to),
            cut: link.cut,
            loss_per_million: link.loss_per_million,
            since: *since,
        };
        self.links.iter().map(view).collect()
    }
}

impl Sender {
    fn traffic_to(&mut self, to: HostIndex) -> &mut Traffic {
        if self.traffic.len() <= to {
            self.traffic.resize(to + 1, Traffic::default());
        }
        &mut self.traffic[to]
    }
}

impl action::Network {
    /// Draws the latency of a message: uniform for most, with a long tail for a few.
    pub fn latency(&self, rng: &mut Rng) -> Duration {
        let ns = |duration: Duration| u64::try_from(duration.as_nanos()).expect("a latency of less than 500 years");
        let (low, high) = (ns(self.latency_min), ns(self.latency_max));
        let usual = rng.between(low.min(high), low.max(high));
        let late = rng.chance(self.tail_per_million);
        let longer = rng.between(0, ns(self.tail_max));
        Duration::from_nanos(if late { usual + longer } else { usual })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_name;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn network(setting: action::Network) -> Network {
        let mut network = Network::new(setting, 1);
        (0..3).for_each(|index| network.connect(&node_name(index)));
        network
    }

    /// Sends many messages from the first node to the second. Returns the loss reasons, the number of duplicates, the
    /// highest latency and the number of overtaken messages.
    fn send(network: &mut Network, messages: u64) -> (Vec<LossReason>, usize, Duration, usize) {
        let mut outcomes = Vec::new();
        for number in 0..messages {
            outcomes.push((number, network.send(Time::from_ms(number), 0, 1)));
        }
        let lost = outcomes.iter().filter_map(|(_, outcome)| outcome.lost.map(|(_, reason)| reason)).collect();
        let again = outcomes.iter().filter(|(_, outcome)| outcome.again_at.is_some()).count();
        let longest = outcomes.iter().map(|(number, outcome)| outcome.due_at.since(Time::from_ms(*number))).max();
        let mut arriving: Vec<_> = outcomes.iter().filter(|(_, outcome)| outcome.lost.is_none()).collect();
        arriving.sort_by_key(|(_, outcome)| outcome.due_at);
        let overtaken = arriving.into_iter().filter(|(number, _)| network.arrived(0, 1, *number)).count();
        (lost, again, longest.expect("the list is not empty"), overtaken)
    }

    #[test]
    fn a_healthy_network_delivers_everything_once_within_its_latency() {
        let mut network = network(action::Network::default());
        let (lost, again, longest, overtaken) = send(&mut network, 1_000);
        assert_eq!((lost.len(), again), (0, 0));
        assert!(longest <= Duration::from_millis(8) && overtaken > 0, "latencies are independent");
    }

    #[test]
    fn every_fault_has_its_effect() {
        let fault = |change: fn(&mut action::Network)| {
            let mut setting = action::Network::default();
            change(&mut setting);
            send(&mut network(setting), 1_000)
        };
        let (lost, ..) = fault(|network| network.loss_per_million = 100_000);
        assert!((50..150).contains(&lost.len()) && lost.iter().all(|reason| *reason == LossReason::Loss));
        let (_, again, ..) = fault(|network| network.duplicate_per_million = 100_000);
        assert!((50..150).contains(&again));
        let (_, _, longest, _) = fault(|network| (network.tail_per_million, network.tail_max) = (10_000, HOUR));
        assert!(longest > HOUR / 4);
        let (lost, ..) = fault(|network| network.link_messages_max = 10);
        assert_eq!((lost.len(), lost.iter().all(|reason| *reason == LossReason::Full)), (990, true));
    }

    #[test]
    fn a_link_fault_affects_one_direction_and_shifts_no_other_draws() {
        let link = |link: Link| {
            let mut network = network(action::Network::default());
            assert!(network.set_link(Time::ZERO, 0, 1, link));
            assert!(!network.set_link(Time::ZERO, 0, 1, link), "that changes nothing");
            let there = network.send(Time::ZERO, 0, 1);
            let (back, aside) = (network.send(Time::ZERO, 1, 0), network.send(Time::ZERO, 0, 2));
            let mut good = self::network(action::Network::default());
            good.send(Time::ZERO, 0, 1);
            assert_eq!((back, aside), (good.send(Time::ZERO, 1, 0), good.send(Time::ZERO, 0, 2)));
            there
        };
        let cut = link(Link { cut: true, ..Link::default() });
        assert_eq!(cut.lost.map(|(_, reason)| reason), Some(LossReason::Cut));
        let lossy = link(Link { loss_per_million: 1_000_000, ..Link::default() });
        assert_eq!(lossy.lost.map(|(_, reason)| reason), Some(LossReason::Loss));
        assert!(link(Link { latency: HOUR, ..Link::default() }).due_at > Time::ZERO + HOUR);
    }
}
