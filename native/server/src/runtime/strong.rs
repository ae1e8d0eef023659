//! Drives the strong keys' state machine, and matches its replies to the waiting callers.

use std::sync::Arc;
use std::task::Waker;

use quorate_core::id::Token;
use quorate_core::storage::Seq;
use quorate_core::strong::{Input, Output, Strong};
use quorate_core::time::{Time, WallTime};
use quorate_core::transaction::{Evaluated, Evaluation, StrongError, StrongReply};
use quorate_storage::{Store, Writer};
use rustc_hash::FxHashMap;
use tokio::sync::{mpsc, oneshot};

use super::callers::{deliver, respond};
use super::evaluators::{COLLECT_INTERVAL, Evaluators};
use super::event_sink::EventSink;
use super::fatal::die;
use super::input::{ControlInput, StrongInput};
use super::machine::{Due, Machine};
use super::outbox::Outbox;
use super::peer_spans::PeerSpans;
use super::turn::{Turn, send_or_block};
use super::waiters::Waiters;
use crate::epoch;
use crate::observability::leaders::LeaderLog;
use crate::observability::trace;

pub(super) struct StrongMachine {
    strong: Strong<Store>,
    outbox: Outbox,
    control: mpsc::Sender<ControlInput>,
    callers: FxHashMap<Token, oneshot::Sender<StrongReply>>,
    waiters: Waiters,
    next_token: u64,
    /// Replies that have not been delivered yet.
    replies: Vec<(oneshot::Sender<StrongReply>, StrongReply)>,
    evaluators: Arc<Evaluators>,
    /// Evaluations that have not been started yet.
    evaluations: Vec<Evaluation>,
    /// Notified once another node can lead.
    stopping: Option<oneshot::Sender<()>>,
    log: trace::Data,
    leaders: LeaderLog,
    /// The corruption that was logged last.
    corruption: Option<String>,
    witness: EventSink,
    spans: PeerSpans,
    turn: Turn,
}

impl StrongMachine {
    pub(super) fn new(
        mut strong: Strong<Store>,
        outbox: Outbox,
        control: mpsc::Sender<ControlInput>,
        evaluators: Arc<Evaluators>,
        waiters: Waiters,
        witness: EventSink,
        leaders: LeaderLog,
    ) -> Self {
        if strong.storage_mut().enable_prefetch() {
            strong.enable_prefetch();
        }
        let (callers, next_token, replies, evaluations, stopping, log, corruption) = Default::default();
        Self {
            strong,
            outbox,
            control,
            callers,
            waiters,
            next_token,
            replies,
            evaluators,
            evaluations,
            stopping,
            log,
            leaders,
            corruption,
            witness,
            spans: PeerSpans::default(),
            turn: Turn::default(),
        }
    }

    fn step(&mut self, now: Time, input: Input) -> Due {
        self.turn.next_step().run(|| self.execute(now, input))
    }

    fn execute(&mut self, now: Time, input: Input) -> Due {
        let mut due = Due::default();
        self.strong.set_wall_time(WallTime(epoch::now_ms()));
        for output in self.strong.step_in_turn(now, input) {
            match output {
                Output::Send { to, envelope } => {
                    self.spans.on_send(now, &to, &envelope);
                    self.outbox.add(to, &envelope);
                }
                Output::Reply { token, reply } => {
                    self.spans.end_strong(token);
                    self.waiters.remove(token);
                    self.replies.extend(self.callers.remove(&token).map(|caller| (caller, *reply)));
                }
                Output::Sync { upto } => due.sync = Some(upto),
                Output::Wake { at } => due.wake = Some(at),
                Output::Control(event) => {
                    // Cannot deadlock: the control plane never blocks on another state machine.
                    send_or_block(&self.control, ControlInput::Shard(event));
                }
                Output::MayStop => respond(self.stopping.take(), ()),
                Output::Evaluate(evaluation) => self.evaluations.push(*evaluation),
                Output::Failed(error) => die(&error),
                Output::Event(event) => {
                    self.log.log(&event);
                    self.witness.note(event);
                }
            }
        }
        self.log_corruption();
        Due { wake: self.spans.end_step(now, due.wake), ..due }
    }

    fn on_evaluated(&mut self, now: Time, results: Vec<Evaluated>) -> Due {
        let mut due = Due::default();
        results.into_iter().for_each(|evaluated| due.add(self.step(now, Input::Evaluated(evaluated))));
        due
    }

    fn log_corruption(&mut self) {
        let found = self.strong.corruption();
        if found != self.corruption.as_deref() {
            match found {
                Some(corruption) => tracing::error!("{corruption}"),
                None => tracing::info!("this node's strong keys no longer have corrupt rows"),
            }
            self.corruption = found.map(String::from);
        }
    }
}

impl Machine for StrongMachine {
    type Input = StrongInput;

    const WRITER: Option<Writer> = Some(Writer::Strong);

    fn report_abandoned(&mut self, now: Time) -> Due {
        let mut due = Due::default();
        for token in self.waiters.take_abandoned(now) {
            due.add(self.step(now, Input::Abandoned { token }));
        }
        due
    }

    fn on_input(&mut self, now: Time, input: StrongInput) -> Due {
        match input {
            StrongInput::Messages(arrival) => {
                let mut due = Due::default();
                for envelope in arrival.envelopes() {
                    self.spans.on_receive(&arrival.from, &envelope);
                    due.add(self.step(now, Input::Message { from: arrival.from.clone(), envelope }));
                }
                due
            }
            StrongInput::Request { request, reply, waiter, recording } => {
                let token = Token(self.next_token);
                self.next_token += 1;
                if request.query.is_proposal() && !self.waiters.add(token, waiter) {
                    self.replies.push((reply, Err(StrongError::Abandoned)));
                    return Due::default();
                }
                self.callers.insert(token, reply);
                self.spans.add_strong(token, request.query.writes(), recording);
                self.step(now, Input::Request { token, request })
            }
            StrongInput::Evaluated(results) => self.on_evaluated(now, results),
            StrongInput::Control(event) => self.step(now, Input::Control(event)),
            StrongInput::Inspect(inspect) => {
                inspect(&self.strong);
                Due::default()
            }
            StrongInput::Stop { notify } => {
                // Without another voter there is no other leader to wait for.
                let status = self.strong.status();
                if status.members.iter().any(|member| member.votes && Some(member.member_id) != status.member_id) {
                    self.stopping = Some(notify);
                }
                self.step(now, Input::Stop)
            }
        }
    }

    fn on_time(&mut self, now: Time) -> Due {
        self.strong.storage().collect_loads();
        let mut due = self.step(now, Input::Timer);
        let (results, is_backlogged) = self.evaluators.exchange(std::mem::take(&mut self.evaluations));
        if !results.is_empty() {
            due.add(self.on_evaluated(now, results));
            // Proposes the effects in this turn, so that they share its fsync.
            due.add(self.step(now, Input::Timer));
        }
        self.leaders.update(now, self.strong.known_leadership());
        if !self.evaluations.is_empty() {
            due.wake = Some(now);
        } else if is_backlogged {
            due.wake = due.wake.into_iter().chain([now + COLLECT_INTERVAL]).min();
        }
        due
    }

    fn on_durable(&mut self, now: Time, upto: Seq) -> Due {
        self.step(now, Input::Durable { upto })
    }

    fn has_loads(&self) -> bool {
        self.strong.storage().has_loads()
    }

    fn start_loads(&self, waker: &Waker) {
        self.strong.storage().start_loads(waker);
    }

    fn flush_outputs(&mut self) {
        self.turn.end();
        self.outbox.flush();
        deliver(&mut self.replies);
    }
}
