//! Drives a shard, and matches its replies to the waiting callers.

use std::collections::HashMap;
use std::task::Waker;

use quorate_core::error::RequestError;
use quorate_core::event::OperationKind;
use quorate_core::id::Token;
use quorate_core::shard::{Input, Output, Request, Shard};
use quorate_core::storage::Seq;
use quorate_core::time::Time;
use quorate_storage::{Store, Writer};
use tokio::sync::mpsc;

use super::arrival::Arrival;
use super::callers::{Callers, respond};
use super::clock::{Clock, WallClock};
use super::early::Early;
use super::event_sink::EventSink;
use super::fatal::die;
use super::input::{ControlInput, PageSender, Regions, ShardInput};
use super::machine::{Due, Machine};
use super::outbox::Outbox;
use super::peer_spans::PeerSpans;
use super::turn::{Turn, send_or_block};
use super::waiters::{Waiter, Waiters};
use crate::epoch;
use crate::observability::spans::Recording;
use crate::observability::trace;

pub(super) struct ShardMachine {
    pub(super) shard: Shard<Store>,
    pub(super) clock: Clock,
    pub(super) outbox: Outbox,
    pub(super) control: mpsc::Sender<ControlInput>,
    callers: Callers,
    waiters: Waiters,
    /// Clients that wait for a page of keys.
    listed: HashMap<Token, PageSender>,
    next_list: u64,
    wall: WallClock,
    /// True once the current turn has read the wall clock.
    has_read_wall: bool,
    log: trace::Data,
    witness: EventSink,
    spans: PeerSpans,
    turn: Turn,
    early: Early<Arrival>,
}

impl ShardMachine {
    pub(super) fn new(
        mut shard: Shard<Store>,
        clock: Clock,
        outbox: Outbox,
        control: mpsc::Sender<ControlInput>,
        waiters: Waiters,
        witness: EventSink,
    ) -> Self {
        if shard.storage_mut().enable_prefetch() {
            shard.enable_prefetch();
        }
        let (callers, listed, log, spans, turn, early) = Default::default();
        let next_list = 0;
        let wall = WallClock::default();
        Self {
            shard,
            clock,
            outbox,
            control,
            callers,
            waiters,
            listed,
            next_list,
            wall,
            has_read_wall: false,
            log,
            witness,
            spans,
            turn,
            early,
        }
    }

    fn step(&mut self, now: Time, input: Input) -> Due {
        self.turn.next_step().run(|| self.execute(now, input))
    }

    /// Gives the shard any step of the system's clock, before the first input of a turn. A write with a timestamp from
    /// before a correction would hide its later siblings.
    fn follow_wall(&mut self, now: Time) -> Due {
        if std::mem::replace(&mut self.has_read_wall, true) {
            return Due::default();
        }
        self.wall.read(&self.clock, now).map(|wall| self.step(now, Input::Wall(wall))).unwrap_or_default()
    }

    fn receive(&mut self, now: Time, arrival: &Arrival) -> Due {
        let mut due = Due::default();
        for envelope in arrival.envelopes() {
            trace::log_peer_request(&arrival.from, &envelope);
            self.spans.on_receive(&arrival.from, &envelope);
            due.add(self.step(now, Input::Message { from: arrival.from.clone(), envelope }));
        }
        due
    }

    fn request(&mut self, now: Time, token: Token, request: Request, regions: Regions, waiter: &Waiter) -> Due {
        if request.kind() != OperationKind::Get && !self.waiters.add(token, waiter.clone()) {
            self.callers.record_reply(now, token, Box::new(Err(RequestError::Abandoned)));
            return Due::default();
        }
        match regions {
            Regions::Local => self.step(now, Input::Request { token, request }),
            Regions::All => self.step(now, Input::RequestInAllRegions { token, request }),
        }
    }

    fn await_page(&mut self, page: PageSender, recording: Option<Recording>) -> Token {
        self.spans.add_listing(recording);
        let token = Token(self.next_list);
        self.next_list += 1;
        self.listed.insert(token, page);
        token
    }

    fn execute(&mut self, now: Time, input: Input) -> Due {
        let mut due = Due::default();
        // A turn ends with one of these.
        let outputs = match input {
            Input::Timer | Input::Durable { .. } => self.shard.step(now, input),
            _ => self.shard.step_in_turn(now, input),
        };
        for output in outputs {
            match output {
                Output::Send { to, envelope } => {
                    self.spans.on_send(now, &to, &envelope);
                    self.outbox.add(to, &envelope);
                }
                Output::Reply { token, reply } => {
                    self.waiters.remove(token);
                    self.callers.record_reply(now, token, reply);
                }
                // A page contains only durable rows, so it need not wait for the end of the turn.
                Output::Listed { token, result } => respond(self.listed.remove(&token), *result),
                Output::Sync { upto } => due.sync = Some(upto),
                Output::Wake { at } => due.wake = Some(at),
                Output::Control(event) => {
                    // Cannot deadlock: the control plane never blocks on a shard.
                    send_or_block(&self.control, ControlInput::Shard(event));
                }
                Output::Failed(error) => die(&error),
                Output::Event(event) => {
                    self.log.log(&event);
                    self.witness.note(event);
                }
            }
        }
        Due { wake: self.spans.end_step(now, due.wake), ..due }
    }
}

impl Machine for ShardMachine {
    type Input = ShardInput;

    const WRITER: Option<Writer> = Some(Writer::Eventual);

    fn report_abandoned(&mut self, now: Time) -> Due {
        let mut due = Due::default();
        for token in self.waiters.take_abandoned(now) {
            due.add(self.step(now, Input::Abandoned { token }));
        }
        due
    }

    fn on_input(&mut self, now: Time, input: ShardInput) -> Due {
        let mut due = self.follow_wall(now);
        due.add(match input {
            ShardInput::Messages(arrival) => {
                self.early.hold(now, arrival).map(|arrival| self.receive(now, &arrival)).unwrap_or_default()
            }
            ShardInput::Request { mut request, regions, caller, waiter, recording } => {
                self.spans.add_eventual(&mut request, recording.as_ref());
                let (is_affordable, token) = (self.callers.can_afford(&caller), self.callers.add(caller));
                if !is_affordable {
                    self.callers.record_reply(now, token, Box::new(Err(RequestError::Overloaded)));
                    return due;
                }
                self.request(now, token, request, regions, &waiter)
            }
            ShardInput::Batch { requests, regions, budget, waiter, replies, recording } => {
                let tokens = self.callers.add_batch(now, &requests, budget.clone(), replies);
                let mut due = Due::default();
                for (token, mut request) in tokens.zip(requests) {
                    self.spans.add_eventual(&mut request, recording.as_ref());
                    if budget.is_spent() && request.kind() == OperationKind::Get {
                        self.callers.record_reply(now, token, Box::new(Err(RequestError::Overloaded)));
                    } else {
                        due.add(self.request(now, token, request, regions, &waiter));
                    }
                }
                due
            }
            ShardInput::List { request, page, recording } => {
                let token = self.await_page(page, recording);
                self.step(now, Input::List { token, request })
            }
            ShardInput::Control(event) => self.step(now, Input::Control(event)),
            ShardInput::Inspect(inspect) => {
                inspect(&self.shard);
                Due::default()
            }
            ShardInput::Stop { notify } => {
                let due = self.step(now, Input::Stop);
                respond(Some(notify), ());
                due
            }
            ShardInput::Follow(interval) => {
                self.shard.follow_events(interval);
                Due::default()
            }
        });
        due
    }

    fn on_time(&mut self, now: Time) -> Due {
        self.shard.storage().collect_loads();
        let mut due = self.follow_wall(now);
        epoch::set_correction(self.shard.clock_correction_ms());
        for arrival in self.early.release(now, self.shard.routing().is_some()) {
            due.add(self.receive(now, &arrival));
        }
        due.add(self.step(now, Input::Timer));
        Due { wake: due.wake.into_iter().chain(self.early.deadline).min(), ..due }
    }

    fn on_durable(&mut self, now: Time, upto: Seq) -> Due {
        self.step(now, Input::Durable { upto })
    }

    fn has_loads(&self) -> bool {
        self.shard.storage().has_loads()
    }

    fn start_loads(&self, waker: &Waker) {
        self.shard.storage().start_loads(waker);
    }

    fn flush_outputs(&mut self) {
        self.has_read_wall = false;
        self.turn.end();
        self.outbox.flush();
        self.callers.deliver();
    }
}
