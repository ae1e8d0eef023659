//! Write leases: a write takes effect only while its client waits for it. A client that has given up may have sent a
//! newer write since, and the late one would replace it.
//!
//! Only the node that received the write knows whether its client waits. When it forwards the write, it grants the
//! coordinator or leader a short lease. The wall clocks time that lease, because nothing else shows how long a message
//! was in flight. Once it has expired, or if the clocks disagree, the holder asks for a renewal, which it times by its
//! own monotonic clock. So a wrong clock costs a round trip, and no write.
//!
//! The two terms promise different things. In the first, the client cannot have given up yet. A renewal proves only
//! that it had not when the renewal was requested, so it covers nothing that its holder reads afterwards.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::id::{NodeId, RequestId};
use crate::limits::WRITE_LEASE;
use crate::sorted::SortedMap;
use crate::time::{Time, WallTime};

/// The most by which the grantor's clock may be ahead. Beyond that, its grants say nothing about their age.
const SKEW_MAX: Duration = Duration::from_millis(20);
/// The time for which a grantor's clock is distrusted after it was ahead. A delay as long as its lead would go unnoticed.
const DISTRUST: Duration = Duration::from_secs(600);
/// The time after which a request for a renewal is repeated.
pub(crate) const RENEWAL_RETRY: Duration = Duration::from_millis(250);
/// The time without a response after which a grantor counts as unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// The lease that travels with a forwarded write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The node that received the write from its client.
    pub(crate) node: NodeId,
    /// The id of the write on that node.
    pub request: RequestId,
    /// The end of the lease, by the sender's clock; `None` if it needs a renewal in any case.
    pub(crate) until: Option<WallTime>,
}

/// A request to renew a lease. The response repeats it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The id of the write on the grantor.
    pub(crate) request: RequestId,
    /// The id under which the holder coordinates it.
    pub(crate) holder: RequestId,
    /// The time of the request, by the holder's clock.
    requested_at: Time,
    /// The end of the renewed lease, by the holder's clock.
    until: Time,
    /// The term that the holder asks for.
    pub(crate) term: Term,
}

/// A period in which a write may take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Term {
    /// The one that begins when a node receives the write from its client.
    First,
    /// A later one, which begins with the holder's request.
    Renewed,
}

/// Who knows whether the client of a write still waits.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Grantor {
    /// This node, whose runtime reports a client that gives up.
    Local,
    /// The node that received the write, under this id.
    Node(NodeId, RequestId),
    /// No node: the request is a read, or was forwarded below `ClusterVersion::KEPT_WRITES`.
    Absent,
}

/// A node's permission to let one write take effect.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    grantor: Grantor,
    /// The end of the first term; for a local client, of the one that this node grants.
    until: Time,
    renewed_until: Time,
    /// Renewals that were requested before this time are void.
    renewable_from: Time,
    /// True if a holder must ask even for the first term.
    is_withheld: bool,
    /// The earliest time of the next request for a renewal.
    request_at: Time,
    is_revoked: bool,
}

impl Lease {
    const fn new(grantor: Grantor, until: Time) -> Self {
        Self {
            grantor,
            until,
            renewed_until: Time::ZERO,
            renewable_from: Time::ZERO,
            is_withheld: false,
            request_at: Time::ZERO,
            is_revoked: false,
        }
    }

    /// Returns the lease of a request that a client has just sent to this node.
    pub(crate) fn local(now: Time, timeout: Duration) -> Self {
        Self::new(Grantor::Local, now + WRITE_LEASE.min(timeout))
    }

    /// Returns what to send with the write, whose id is `request` on this node, `me`.
    pub(crate) fn grant(&self, me: &NodeId, request: RequestId, now: Time, wall: WallTime) -> Option<Grant> {
        let (node, request) = match &self.grantor {
            Grantor::Local => (me.clone(), request),
            Grantor::Node(node, request) => (node.clone(), *request),
            Grantor::Absent => return None,
        };
        let left = self.first_term_left(now);
        let until = (!self.is_revoked && !self.is_withheld && !left.is_zero()).then(|| wall.after(left));
        Some(Grant { node, request, until })
    }

    pub(crate) fn first_term_left(&self, now: Time) -> Duration {
        self.until.since(now)
    }

    /// Makes the node to which the write is forwarded ask for its lease.
    pub(crate) const fn withhold(&mut self) {
        self.is_withheld = true;
    }

    /// Voids the renewals so far, also those whose responses are in flight.
    pub(crate) const fn end_renewal(&mut self, now: Time) {
        self.renewed_until = Time::ZERO;
        self.renewable_from = now;
    }

    /// Stops waiting for the renewal in flight, whose response will not find this lease.
    pub(crate) const fn forget_request(&mut self) {
        self.request_at = Time::ZERO;
    }

    /// Returns true if the write may take effect now.
    pub(crate) fn is_valid(&self, now: Time) -> bool {
        match self.grantor {
            _ if self.is_revoked => false,
            Grantor::Local | Grantor::Absent => true,
            Grantor::Node(..) => now < self.until.max(self.renewed_until),
        }
    }

    /// Records that the client has given up, or that no node can confirm that it waits.
    pub(crate) const fn revoke(&mut self) {
        self.is_revoked = true;
    }

    pub(crate) const fn is_revoked(&self) -> bool {
        self.is_revoked
    }

    /// Returns true if a client of this node waits for the write.
    pub(crate) fn has_waiting_client(&self) -> bool {
        self.grantor == Grantor::Local && !self.is_revoked
    }

    /// Returns the node that can renew the lease.
    pub(crate) const fn grantor(&self) -> Option<&NodeId> {
        match &self.grantor {
            Grantor::Node(node, _) => Some(node),
            Grantor::Local | Grantor::Absent => None,
        }
    }

    /// Applies a node's response, if it concerns this lease. `left` is the longest that the term may last.
    pub(crate) fn renew(&mut self, from: &NodeId, renewal: Renewal, left: Option<Duration>) {
        if !matches!(&self.grantor, Grantor::Node(node, request) if node == from && *request == renewal.request) {
            return;
        }
        let Some(left) = left else { return self.revoke() };
        // The response may have been delayed for any time, so the lease counts from the request.
        let until = renewal.until.min(renewal.requested_at + left);
        match renewal.term {
            Term::First => self.until = self.until.max(until),
            Term::Renewed if renewal.requested_at < self.renewable_from => return,
            Term::Renewed => self.renewed_until = self.renewed_until.max(until),
        }
        self.request_at = Time::ZERO;
    }
}

/// What a holder knows about the link to one grantor.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    /// The duration of the last renewal.
    round_trip: Duration,
    /// The times of the first and of the last request since the last response.
    pending: Option<(Time, Time)>,
}

/// Accepts and renews the leases of one state machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Renewals {
    /// The grantors that are slow, or owe a response.
    links: SortedMap<NodeId, Link>,
    /// The grantors whose clocks were ahead, and until when their grants are void.
    distrusted: SortedMap<NodeId, Time>,
}

impl Renewals {
    /// Returns the lease of a forwarded request that has just arrived.
    pub(crate) fn accept(&mut self, grant: Option<Grant>, now: Time, wall: WallTime) -> Lease {
        let Some(Grant { node, request, until }) = grant else { return Lease::new(Grantor::Absent, now) };
        let left = Duration::from_millis(until.map_or(0, |until| until.0.saturating_sub(wall.0)));
        if left > WRITE_LEASE + SKEW_MAX {
            self.distrusted.insert(node.clone(), now + DISTRUST);
        }
        self.distrusted.retain(|_, until| now < *until);
        let until = if self.distrusted.contains_key(&node) { now } else { now + left.min(WRITE_LEASE) };
        Lease::new(Grantor::Node(node, request), until)
    }

    /// Returns the request that renews a lease, and its receiver, unless the lease needs none or one is in flight.
    pub(crate) fn request(
        &mut self,
        lease: &mut Lease,
        holder: RequestId,
        term: Term,
        now: Time,
    ) -> Option<(NodeId, Renewal)> {
        let Grantor::Node(node, request) = &lease.grantor else { return None };
        if lease.is_revoked || lease.is_valid(now) || now < lease.request_at {
            return None;
        }
        lease.request_at = now + RENEWAL_RETRY;
        let link = self.links.entry(node.clone()).or_default();
        link.pending = match link.pending {
            Some((first, last)) if now.since(last) < SILENCE_MAX => Some((first, now)),
            _ => Some((now, now)),
        };
        // A lease that ends before its response arrives would be of no use.
        let until = now + WRITE_LEASE.max(2 * link.round_trip);
        Some((node.clone(), Renewal { request: *request, holder, requested_at: now, until, term }))
    }

    /// Records a response.
    pub(crate) fn note_response(&mut self, from: &NodeId, renewal: Renewal, now: Time) {
        let round_trip = now.since(renewal.requested_at).min(SILENCE_MAX);
        if 2 * round_trip <= WRITE_LEASE {
            self.links.remove(from);
        } else {
            self.links.insert(from.clone(), Link { round_trip, pending: None });
        }
    }

    /// Returns true if a grantor has ignored requests for so long that other writes should not wait for it.
    pub(crate) fn is_silent(&self, node: &NodeId, now: Time) -> bool {
        let pending = self.links.get(node).and_then(|link| link.pending);
        pending.is_some_and(|(first, _)| now.since(first) >= SILENCE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_000_000_000_000;
    const TIMEOUT: Duration = Duration::from_secs(5);

    fn grantor() -> NodeId {
        NodeId::new("a").expect("a valid name")
    }

    /// Returns the lease of a write that was received at noon, and arrives when the holder's clock is at `wall`.
    fn arrived(timeout: Duration, wall: u64) -> Lease {
        let grant = Lease::local(Time::ZERO, timeout).grant(&grantor(), RequestId(7), Time::ZERO, WallTime(NOON));
        Renewals::default().accept(grant, Time::ZERO, WallTime(wall))
    }

    fn valid_ms(lease: &Lease) -> usize {
        (0..5_000).filter(|ms| lease.is_valid(Time::from_ms(*ms))).count()
    }

    #[test]
    fn a_grant_ends_after_its_term_or_at_the_timeout_and_is_void_if_the_clocks_disagree() {
        for (case, timeout_ms, wall, expected_ms) in [
            ("prompt", 5_000, NOON + 1, 99),
            ("a short timeout", 30, NOON + 1, 29),
            ("late, or the holder's clock is ahead", 5_000, NOON + 100, 0),
            ("the grantor's clock is slightly ahead", 5_000, NOON - 20, 100),
            ("the grantor's clock is far ahead", 5_000, NOON - 21, 0),
        ] {
            assert_eq!(valid_ms(&arrived(Duration::from_millis(timeout_ms), wall)), expected_ms, "{case}");
        }
    }

    #[test]
    fn a_clock_that_was_ahead_cannot_make_a_late_grant_look_prompt() {
        let grant = || Some(Grant { node: grantor(), request: RequestId(7), until: Some(WallTime(NOON + 1_100)) });
        let mut renewals = Renewals::default();
        for delay_ms in [0, 1_020] {
            let now = Time::from_ms(delay_ms);
            assert!(!renewals.accept(grant(), now, WallTime(NOON + delay_ms)).is_valid(now), "{delay_ms}");
        }
    }

    #[test]
    fn a_renewal_counts_from_its_request_and_ends_with_the_timeout() {
        for (left_ms, expected_ms) in [(Some(4_000), 1_100), (Some(30), 1_030), (None, 0)] {
            let mut lease = arrived(TIMEOUT, NOON + 500);
            let (_, renewal) = Renewals::default()
                .request(&mut lease, RequestId(1), Term::Renewed, Time::from_ms(1_000))
                .expect("due");
            lease.renew(&grantor(), renewal, left_ms.map(Duration::from_millis));
            assert_eq!(valid_ms(&lease), expected_ms, "{left_ms:?}");
        }
    }

    #[test]
    fn only_the_first_term_is_passed_on_to_another_holder() {
        for (term, is_passed_on) in [(Term::First, true), (Term::Renewed, false)] {
            let mut lease = arrived(TIMEOUT, NOON + 500);
            let (_, renewal) = Renewals::default().request(&mut lease, RequestId(1), term, Time::ZERO).expect("due");
            lease.renew(&grantor(), renewal, Some(WRITE_LEASE));
            let grant = lease.grant(&grantor(), RequestId(1), Time::ZERO, WallTime(NOON)).expect("it has a grantor");
            assert_eq!(grant.until.is_some(), is_passed_on, "{term:?}");
        }
    }

    #[test]
    fn a_repeated_response_does_not_restore_a_renewal_that_was_ended() {
        let mut lease = arrived(TIMEOUT, NOON + 500);
        let (_, renewal) =
            Renewals::default().request(&mut lease, RequestId(1), Term::Renewed, Time::ZERO).expect("due");
        lease.renew(&grantor(), renewal, Some(TIMEOUT));
        lease.end_renewal(Time::from_ms(10));
        lease.renew(&grantor(), renewal, Some(TIMEOUT));
        assert_eq!(valid_ms(&lease), 0);
    }

    #[test]
    fn the_second_renewal_over_a_slow_link_outlasts_its_round_trip() {
        let mut lease = arrived(TIMEOUT, NOON + 200);
        let mut renewals = Renewals::default();
        for (requested_ms, is_valid) in [(0, false), (400, true)] {
            let (_, renewal) =
                renewals.request(&mut lease, RequestId(1), Term::Renewed, Time::from_ms(requested_ms)).expect("due");
            let now = Time::from_ms(requested_ms + 400);
            renewals.note_response(&grantor(), renewal, now);
            lease.renew(&grantor(), renewal, Some(TIMEOUT));
            assert_eq!(lease.is_valid(now), is_valid, "asked at {requested_ms}");
        }
    }

    #[test]
    fn a_grantor_is_silent_after_a_second_of_unanswered_requests() {
        let mut lease = arrived(TIMEOUT, NOON + 200);
        let mut renewals = Renewals::default();
        for (ms, is_silent) in [(0, false), (500, false), (1_000, true), (1_500, true), (9_000, false)] {
            let now = Time::from_ms(ms);
            renewals.request(&mut lease, RequestId(1), Term::Renewed, now).expect("due");
            assert_eq!(renewals.is_silent(&grantor(), now), is_silent, "at {ms}");
        }
    }
}
