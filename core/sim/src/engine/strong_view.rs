//! The view state of the strong keys: client requests, the Raft members with their logs, and the leader. It has no
//! effect on the run.

use alloc::format;
use alloc::string::{String, ToString};

use quorate_core::event::{EventKind, MessageKind, OperationKind};
use quorate_core::id::{Key, Token};
use quorate_core::raft::{Index, RaftConfiguration};
use quorate_core::strong::Strong;
use quorate_core::time::Time;
use quorate_core::transaction::{
    Op, OpResult, Outcome, ResponsePayload, StrongKey, StrongQuery, StrongReply, StrongResponse,
};
use quorate_core::view::{Endpoint, MessageView, OperationView, OutcomeView, RaftMemberView, StrongView, value_text};

use super::World;
use crate::check::voters_for;
use crate::clients::StrongInFlight;
use crate::world::{Host, HostIndex};
use crate::{Finding, Guarantee, GuaranteeStatus, SimStore};

impl World {
    /// Records the view of a client's request, and returns its id.
    pub(super) fn show_strong_request(&mut self, host: HostIndex, request: &StrongInFlight) -> Option<u64> {
        let (kind, key, value) = operation_of(&request.query)?;
        let key = Key::new(core::str::from_utf8(key.as_bytes()).ok()?).ok()?;
        let node = self.cluster.host_name(host).clone();
        self.clients.begin_strong(self.cluster.now, &request.client, node, (kind, key, value))
    }

    /// Traces the arrival of a request at its node.
    pub(super) fn trace_strong_request(&mut self, host: HostIndex, token: Token) {
        let Some((id, OperationView { operation, key, .. })) = self.shown_request(token) else { return };
        let kind = EventKind::Requested { operation: *operation, key: key.clone() };
        if let Some(event) = self.own_event(host, None, kind) {
            self.clients.note_arrival(id, event);
        }
    }

    /// Traces a node's response.
    pub(super) fn trace_strong_reply(&mut self, token: Token, reply: &StrongReply) {
        let Some((_, shown)) = self.shown_request(token) else { return };
        let error = match outcome_of(reply) {
            OutcomeView::Failed { code, .. } => Some(code),
            OutcomeView::Written | OutcomeView::Found(_) => None,
        };
        let (kind, cause) =
            (EventKind::Replied { operation: shown.operation, key: shown.key.clone(), error }, shown.event);
        if let Some(host) = self.strong.open.get(&token).map(|(host, _)| *host) {
            self.own_event(host, cause, kind);
        }
    }

    /// Records the response that a client received; `None` if the connection closed without one.
    pub(super) fn show_strong_reply(&mut self, host: HostIndex, request: &StrongInFlight, reply: Option<&StrongReply>) {
        let Some(id) = request.shown else { return };
        let outcome = reply.map_or_else(
            || OutcomeView::Failed {
                code: "unreachable".into(),
                message: "the node went down before it responded".into(),
            },
            outcome_of,
        );
        let revision = reply.and_then(|reply| reply.as_ref().ok()).map(|response| response.revision.0);
        let leader = self.cluster.hosts[host].strong().and_then(|strong| strong.status().leader);
        self.clients.end_strong(self.cluster.now, id, outcome, (revision, leader));
    }

    fn shown_request(&self, token: Token) -> Option<(u64, &OperationView)> {
        let id = self.strong.open.get(&token)?.1.shown?;
        Some((id, self.clients.operations().rfind(|operation| operation.id == id)?))
    }

    /// Returns the view of an in-flight client request, or of its response if `responded_at` is set.
    pub(super) fn strong_message_view(
        &self,
        token: Token,
        due_at: Time,
        responded_at: Option<Time>,
    ) -> Option<MessageView> {
        let (id, shown) = self.shown_request(token)?;
        let (client, node) = (Endpoint::Client(shown.client.clone()), Endpoint::Node(shown.node.clone()));
        let [request, response] = OperationView::messages(id);
        let (id, from, to, kind) = match responded_at {
            None => (request, client, node, MessageKind::Client),
            Some(_) => (response, node, client, MessageKind::ClientResponse),
        };
        let sent_at = responded_at.unwrap_or(shown.started_at);
        Some(MessageView { id, from, to, kind, key: Some(shown.key.clone()), sent_at, due_at, lost: None, cause: None })
    }

    /// Returns the status of linearizability for strong keys; `None` if they are disabled.
    pub(super) fn strong_finding(&self) -> Option<Finding> {
        if !self.cluster.setting.strong {
            return None;
        }
        let finding = |judgement, detail: &str| Finding {
            promised: !self.cluster.setting.blind_leaders,
            ..Finding::new(Guarantee::StrongResponses, judgement, detail)
        };
        let Some((at, id)) = self.strong_checker.wrong else {
            return Some(match self.strong.last_success {
                None => finding(GuaranteeStatus::Unknown, "No strong key has been accessed yet."),
                Some(_) => finding(GuaranteeStatus::Holds, "Every response reflected all previously observed changes."),
            });
        };
        let shown = self.clients.operations().find(|operation| Some(operation.id) == id);
        let who = shown.map_or_else(|| "A client".into(), |shown| format!("{} at {}", shown.client, shown.node));
        let detail = format!("{who} got a stale response: a newer change had already replaced the value.");
        let key = shown.map(|shown| shown.key.clone());
        Some(Finding { at: Some(at), operation: id, key, ..finding(GuaranteeStatus::Broken, &detail) })
    }

    /// Returns the view of the Raft group; `None` if strong keys are disabled.
    pub(crate) fn strong_view(&self) -> Option<StrongView> {
        if !self.cluster.setting.strong {
            return None;
        }
        let running = || self.cluster.hosts().filter_map(Host::strong);
        let newest = running().max_by_key(|strong| strong.last_index());
        let last = newest.and_then(Strong::last_index).unwrap_or_default();
        let from = Index(RaftMemberView::first_shown(last.0));
        let named = newest.and_then(Strong::configuration).map(|(_, configuration)| configuration);
        let is_down = |host: &&Host| {
            !host.is_running()
                && named.zip(host.member_id()).is_some_and(|(configuration, id)| configuration.node(id).is_some())
        };
        Some(StrongView {
            is_open: running().any(|strong| strong.status().is_open),
            majority: named.map_or(0, majority),
            members: running().filter_map(|strong| strong.member_view(Some(from))).collect(),
            down: self.cluster.hosts().filter(is_down).map(|host| host.node.clone()).collect(),
        })
    }

    /// Returns true if the Raft group has all its voters and a leader, or if strong keys are disabled.
    pub(crate) fn has_all_voters(&self) -> bool {
        let voters = voters_for(self.cluster.hosts().count());
        let settled = |strong: &Strong<SimStore>| Some(strong.committed_configuration()?.1.voters().count());
        let has_all = || self.cluster.hosts().filter_map(Host::strong).any(|strong| settled(strong) == Some(voters));
        // A snapshot in flight means that a new member is still catching up.
        let is_copying = || self.in_flight().iter().any(|message| message.kind == MessageKind::Snapshot);
        !self.cluster.setting.strong || has_all() && !is_copying()
    }
}

/// Returns the displayable part of a request; `None` unless it concerns a single key.
fn operation_of(query: &StrongQuery) -> Option<(OperationKind, &StrongKey, Option<String>)> {
    match query {
        StrongQuery::Get { key, .. } => Some((OperationKind::Get, key, None)),
        StrongQuery::Transact { transaction, .. } => match transaction.then.as_slice() {
            [Op::Put { key, value, .. }] => Some((OperationKind::Put, key, Some(value_text(value)))),
            [Op::Delete(key)] => Some((OperationKind::Delete, key, None)),
            _ => None,
        },
        StrongQuery::List { .. }
        | StrongQuery::ListDescending { .. }
        | StrongQuery::Watch { .. }
        | StrongQuery::Events { .. }
        | StrongQuery::Recover { .. }
        | StrongQuery::Advance { .. }
        | StrongQuery::Read { .. }
        | StrongQuery::Catalog(_)
        | StrongQuery::Run { .. } => None,
    }
}

fn outcome_of(reply: &StrongReply) -> OutcomeView {
    let StrongResponse { found, .. } = match reply {
        Ok(response) => response,
        Err(error) => return OutcomeView::Failed { code: error.code().into(), message: error.to_string() },
    };
    match found {
        ResponsePayload::Key(stored) => {
            OutcomeView::Found(stored.iter().map(|stored| value_text(&stored.value)).collect())
        }
        ResponsePayload::Outcome(Outcome { succeeded: false, results, .. }) => {
            let there = results.iter().find_map(|result| match result {
                OpResult::Found(stored) => stored.as_ref(),
                _ => None,
            });
            let there =
                there.map_or_else(|| "does not exist".into(), |stored| format!("is {}", value_text(&stored.value)));
            let message = format!("the key has changed since this client saw it: it {there}");
            OutcomeView::Failed { code: "precondition_failed".into(), message }
        }
        ResponsePayload::Outcome(_)
        | ResponsePayload::Keys(_)
        | ResponsePayload::Changes(_)
        | ResponsePayload::Events { .. }
        | ResponsePayload::Recovered { .. }
        | ResponsePayload::Catalog(_)
        | ResponsePayload::Values(_) => OutcomeView::Written,
    }
}

/// Returns the size of a majority of the voters.
fn majority(configuration: &RaftConfiguration) -> u64 {
    u64::try_from(configuration.voters().count() / 2 + 1).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::time::Duration;

    use quorate_core::id::NodeId;
    use quorate_core::view::{ClusterView, ContentView, RaftRole, WaitView};

    use super::*;
    use crate::fixtures::name;
    use crate::{Action, Setting, StrongOperation};

    /// The time limit for a condition to become true.
    const SOON: Duration = Duration::from_secs(30);

    fn run_until(world: &mut World, condition: impl Fn(&ClusterView) -> bool) -> ClusterView {
        let deadline = world.now() + SOON;
        while !condition(&world.view()) {
            assert!(world.now() < deadline, "the condition did not become true in time: {:?}", world.view().strong);
            world.run_until(world.now() + Duration::from_millis(5));
        }
        world.view()
    }

    fn group(view: &ClusterView) -> &StrongView {
        view.strong.as_ref().expect("strong keys are enabled")
    }

    /// Returns a cluster of five voters, and its leader.
    fn led(setting: &Setting) -> (World, NodeId) {
        let mut world = World::new(setting);
        let is_served = |view: &ClusterView| {
            // The last entry completes the configuration change.
            let Some(last) = group(view).leader().map(|leader| leader.last) else { return false };
            let has_vote = |member: &RaftMemberView| member.role != RaftRole::Learner && member.applied == last;
            group(view).majority == 3 && group(view).members.iter().all(has_vote)
        };
        let view = run_until(&mut world, is_served);
        let leader = group(&view).leader().expect("there is a leader").node.clone();
        (world, leader)
    }

    fn request(world: &mut World, at: &NodeId, operation: StrongOperation) -> OperationView {
        world.apply(&Action::Strong { client: "alice".into(), node: at.clone(), operation, retry: Vec::new() });
        let last = |view: &ClusterView| view.operations.last().cloned().expect("it was begun");
        last(&run_until(world, |view| last(view).outcome.is_some()))
    }

    fn put(value: &str, informed: bool) -> StrongOperation {
        StrongOperation::Put { key: "lock".into(), value: value.into(), informed, ttl_ms: None }
    }

    fn lock(world: &mut World, at: &NodeId) -> OperationView {
        request(world, at, StrongOperation::Get { key: "lock".into() })
    }

    #[test]
    fn requests_for_strong_keys_are_shown_with_their_responses() {
        let (mut world, leader) = led(&Setting::playground());
        let written = request(&mut world, &name("B"), put("alice", false));
        assert_eq!(
            (written.is_strong, written.outcome, written.coordinator),
            (true, Some(OutcomeView::Written), Some(leader))
        );
        assert!(written.event.is_some() && written.revision.is_some());
        assert_eq!(lock(&mut world, &name("D")).outcome, Some(OutcomeView::Found(["alice".into()].into())));
        let operation = put("bob", false);
        world.apply(&Action::Strong { client: "bob".into(), node: name("A"), operation, retry: Vec::new() });
        run_until(&mut world, |view| view.operations.last().is_some_and(|last| last.outcome.is_some()));
        let refused = request(&mut world, &name("C"), put("alice", true)).outcome;
        let Some(OutcomeView::Failed { code, message }) = refused else { panic!("{refused:?}") };
        assert_eq!((code.as_str(), message.ends_with("it is bob")), ("precondition_failed", true));
    }

    #[test]
    fn an_uncommitted_entry_shows_what_it_waits_for() {
        let (mut world, leader) = led(&Setting::playground());
        let partner = world.view().nodes.iter().map(|seen| seen.node.clone()).find(|other| *other != leader);
        let partner = partner.expect("five nodes");
        world.apply(&Action::Partition { groups: [[leader.clone(), partner.clone()].into()].into() });
        let operation = put("alice", false);
        world.apply(&Action::Strong { client: "alice".into(), node: leader.clone(), operation, retry: Vec::new() });
        let entry = |view: &ClusterView| group(view).member(&leader).and_then(|member| member.log.last().cloned());
        let waits_for_one = |view: &ClusterView| {
            let wait = entry(view).and_then(|entry| entry.wait);
            matches!(wait, Some(WaitView::Votes { needed: 1, of }) if of.len() == 3 && !of.contains(&partner))
        };
        let view = run_until(&mut world, waits_for_one);
        let content = entry(&view).expect("it is there").content;
        assert!(matches!(content, ContentView::Transaction { key, .. } if key == "lock"));
        let view = run_until(&mut world, |view| group(view).leader().is_some_and(|other| other.node != leader));
        assert_eq!(group(&view).majority, 3);
        let elected = world.take_events().into_iter().rev().find_map(|event| match event.kind {
            EventKind::Led { .. } => Some(event.node),
            _ => None,
        });
        assert_eq!(elected, group(&view).leader().map(|member| member.node.clone()));
    }

    #[test]
    fn a_leader_that_does_not_confirm_its_leadership_serves_stale_reads() {
        let (mut world, leader) = led(&Setting { blind_leaders: true, ..Setting::playground() });
        request(&mut world, &leader, put("alice", false));
        world.apply(&Action::Partition { groups: [[leader.clone()].into()].into() });
        let view = run_until(&mut world, |view| group(view).leader().is_some_and(|other| other.node != leader));
        let next = group(&view).leader().expect("there is a leader").node.clone();
        assert_eq!(request(&mut world, &next, put("bob", false)).outcome, Some(OutcomeView::Written));
        assert_eq!(lock(&mut world, &leader).outcome, Some(OutcomeView::Found(["alice".into()].into())));
        assert_eq!(
            world.strong_finding().map(|found| (found.judgement, found.promised)),
            Some((GuaranteeStatus::Broken, false))
        );
        world.apply(&Action::Heal);
        run_until(&mut world, |view| {
            group(view).member(&leader).is_some_and(|member| member.role == RaftRole::Follower)
        });
        assert_eq!(lock(&mut world, &leader).outcome, Some(OutcomeView::Found(["bob".into()].into())));
    }

    #[test]
    fn a_triggered_election_succeeds_only_with_an_up_to_date_log() {
        let (mut world, leader) = led(&Setting::playground());
        let old = world.view().nodes.iter().map(|seen| seen.node.clone()).find(|other| *other != leader);
        let old = old.expect("five nodes");
        world.apply(&Action::Partition { groups: [[old.clone()].into()].into() });
        request(&mut world, &leader, put("alice", false));
        world.apply(&Action::Heal);
        world.apply(&Action::Elect { node: old.clone() });
        let highest = |view: &ClusterView| group(view).members.iter().map(|member| member.term).max();
        let before = highest(&world.view());
        let leads = |view: &ClusterView| {
            group(view).leader().is_some_and(|member| Some(member.term) > before && member.node != old)
        };
        let view = run_until(&mut world, leads);
        let has_it =
            |view: &ClusterView| group(view).member(&old).is_some_and(|member| member.last == group(view).committed());
        assert_eq!(group(&view).leader().map(|member| member.last >= group(&view).committed()), Some(true));
        run_until(&mut world, has_it);
        world.apply(&Action::Elect { node: old.clone() });
        run_until(&mut world, |view| group(view).leader().is_some_and(|member| member.node == old));
    }
}
