//! Tests of the explanations against a full simulation.

use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::view::OperationView;
use quorate_sim::player::{Command, Player, Speed};
use quorate_sim::{Action, Setting};

use super::*;
use crate::fixture::{crash, get, key, put};
use crate::model::Selection;

/// A simulated cluster and the UI model that watches it.
struct Run {
    player: Player,
    model: Model,
}

impl Run {
    fn new(setting: &Setting) -> Self {
        let mut run = Self { player: Player::new(setting), model: Model::default() };
        run.player.command(Command::Watch(Some(key("cart"))));
        run.player.command(Command::Speed(Speed::Real));
        run.until("the cluster has formed", |model| model.frames > 0 && !model.playback.settling);
        run.model.selection = Selection::Key(key("cart"));
        run.until("the key is seen", |model| model.watched_key().is_some());
        run
    }

    fn see(&mut self, ms: u64) {
        self.player.turn(Duration::from_millis(ms), || false);
        self.player.update().into_iter().for_each(|update| self.model.absorb(update, 0.0));
    }

    fn until(&mut self, what: &str, is_so: impl Fn(&Model) -> bool) {
        for _ in 0..60_000 {
            if is_so(&self.model) {
                return;
            }
            self.see(1);
        }
        panic!("timed out after a minute waiting until {what}");
    }

    fn owners(&self) -> Vec<NodeId> {
        self.model.watched_key().expect("it is watched").primaries.clone()
    }

    fn act(&mut self, action: Action) {
        self.player.command(Command::Act(action));
        self.see(0);
    }

    /// Waits for the newest operation of a client to complete, and returns it.
    fn ended(&mut self, client: &str) -> OperationView {
        let newest = |model: &Model| model.operations.values().rfind(|operation| operation.client == client).cloned();
        self.until("the client has a response", |model| newest(model).is_some_and(|seen| seen.ended_at.is_some()));
        newest(&self.model).expect("it has completed")
    }
}

#[test]
fn a_read_that_overlaps_a_write_may_show_either_value_and_is_explained() {
    let mut run = Run::new(&Setting::default().with_optimistic_writes());
    let owners = run.owners();
    run.act(put("alice", owners[0].as_str(), "cart", "milk"));
    run.ended("alice");
    run.act(put("alice", owners[0].as_str(), "cart", "eggs"));
    run.act(get("bob", owners[1].as_str(), "cart"));
    let (write, read) = (run.ended("alice"), run.ended("bob"));
    assert!(read.started_at < write.ended_at.expect("it has completed"), "they overlap");
    let accounts = operation(&run.model, &read);
    let [account] = accounts.as_slice() else { panic!("{accounts:?}") };
    let shown = matches!(&read.outcome, Some(quorate_core::view::OutcomeView::Found(values)) if values.contains(&"eggs".to_owned()));
    let question = if shown { "Why did bob see eggs already?" } else { "Why did bob not see eggs yet?" };
    assert_eq!(account.question, question);
    assert!(
        account.answer.starts_with("The read and the write were concurrent: alice got “ok” "),
        "{}",
        account.answer
    );
    assert!(account.steps.is_sorted_by_key(|step| step.at), "{:?}", account.steps);

    run.act(get("bob", owners[1].as_str(), "cart"));
    let later = run.ended("bob");
    assert_eq!(operation(&run.model, &later), [], "no write was in flight");
}

#[test]
fn no_hint_is_kept_for_an_owner_that_is_not_yet_declared_dead() {
    let mut run = Run::new(&Setting::default().with_optimistic_writes());
    let owners = run.owners();
    let (by, down) = (&owners[0], &owners[2]);
    run.act(crash(down.as_str()));
    run.act(put("alice", by.as_str(), "cart", "milk"));
    let early = run.ended("alice");
    let why =
        |model: &Model, write: &OperationView| explain_missing_hint(model, write, down).map(|account| account.answer);
    run.until("late responses have had time to arrive", |model| {
        model.playback.now.since(early.started_at) > Duration::from_secs(1)
    });
    let answer = why(&run.model, &early).expect("it is explained");
    assert!(
        answer.contains(&format!("did not know that {down} was unreachable: it has not declared {down} dead yet")),
        "{answer}"
    );

    run.until("it is declared dead", |model| why(model, &early).is_some_and(|answer| answer.contains("it declared")));
    run.act(put("alice", by.as_str(), "cart", "eggs"));
    let late = run.ended("alice");
    run.until("a hint is kept", |model| model.view.nodes.iter().any(|node| node.hints.contains_key(down)));
    assert_eq!(why(&run.model, &late), None, "a hint is kept");
}
