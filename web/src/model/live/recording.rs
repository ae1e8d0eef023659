//! Plays a recording of a real cluster like a simulated run: at any speed, forwards and backwards. It shows only what
//! the nodes reported while recording. Pure; reads no clock.

use std::time::Duration;

use quorate_core::event::Event;
use quorate_core::id::Key;
use quorate_core::time::Time;
use quorate_core::view::{LiveKind, LiveMessage, ServerView, TreePair};
use quorate_sim::TraceChecker;
use quorate_sim::player::{Command, Condition, Frame, Playback, Speed, Update};

use super::cluster::Cluster;

/// The most real time that one tick catches up on.
const ELAPSED_MAX: Duration = Duration::from_millis(100);

/// The reason why a file is not a valid recording.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct TapeError(String);

/// Returns true if a text looks like a recording: its first line is a hello message.
#[must_use]
pub(crate) fn is_recording(text: &str) -> bool {
    text.trim_start().starts_with("{\"type\":\"hello\"")
}

/// A recording and its playback position.
#[derive(Clone, Debug)]
pub(crate) struct Tape {
    /// The messages and their times, without their events.
    messages: Vec<(Time, LiveMessage)>,
    events: Vec<Event>,
    zone_ms: i64,
    /// The number of messages and of events played so far.
    played: (usize, usize),
    cluster: Cluster,
    checker: TraceChecker,
    fresh: Vec<Event>,
    skipped: u64,
    playback: Playback,
    key: Option<Key>,
    trees: Option<TreePair>,
    has_changed: bool,
}

impl Tape {
    /// Parses a recording with one message per line. `zone_ms` is the local time zone's offset from UTC.
    ///
    /// # Errors
    /// Returns a [`TapeError`] if the recording is empty, lacks a hello, or has an invalid line, which it names.
    pub(crate) fn read(text: &str, zone_ms: i64) -> Result<Self, TapeError> {
        let mut scratch = Cluster::new(zone_ms);
        let (mut messages, mut events) = (Vec::new(), Vec::new());
        let (mut skipped, mut at) = (0, Time::ZERO);
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
            let message: LiveMessage = serde_json::from_str(line)
                .map_err(|error| TapeError(format!("Line {number} of the recording cannot be read: {error}.")))?;
            if messages.is_empty() && message.kind != LiveKind::Hello {
                return Err(TapeError("The recording does not begin with a full snapshot.".into()));
            }
            events.append(&mut scratch.apply(message.clone()));
            skipped += message.events_skipped;
            at = scratch.now();
            messages.push((at, LiveMessage { events: Vec::new(), events_skipped: 0, ..message }));
        }
        let Some((begin, _)) = messages.first() else { return Err(TapeError("The recording is empty.".into())) };
        let begin = *begin;
        // Include the events whose cause never arrived.
        events.append(&mut scratch.flush());
        events.sort_by_key(|event| event.at);
        let playback =
            Playback { run: 1, now: begin, playing: true, speed: Speed::Real, begin, end: at, ..Playback::default() };
        let mut tape = Self {
            messages,
            events,
            zone_ms,
            played: (0, 0),
            cluster: Cluster::new(zone_ms),
            checker: TraceChecker::default(),
            fresh: Vec::new(),
            skipped,
            playback,
            key: None,
            trees: None,
            has_changed: true,
        };
        tape.advance(begin);
        Ok(tape)
    }

    /// Returns the node that served the recorded stream.
    #[must_use]
    pub(crate) const fn server(&self) -> Option<&ServerView> {
        self.cluster.server.as_ref()
    }

    /// Describes what the recording omits.
    #[must_use]
    pub(crate) fn missing(&self) -> String {
        let mut whole = self.cluster.clone();
        self.messages.iter().for_each(|(_, message)| drop(whole.apply(message.clone())));
        let sampling_ratio = whole.sampling.ratio().unwrap_or(1.0);
        let followed = if sampling_ratio < 1.5 {
            "Every request was traced".to_owned()
        } else {
            format!("About one in {sampling_ratio:.0} requests was traced")
        };
        format!("{followed}; {} events were dropped under load.", self.skipped)
    }

    /// Executes a playback command. Commands that would change the run are ignored.
    pub(crate) fn command(&mut self, command: Command) {
        match command {
            Command::Play => self.playback.playing = self.playback.now < self.playback.end,
            Command::Pause => self.playback.playing = false,
            Command::Speed(speed) => self.playback.speed = speed,
            Command::Step => self.until(|_| true),
            Command::Until(Condition::Broken) => {
                let (mut checker, broken) = (self.checker.clone(), self.checker.violations().len());
                self.until(|event| {
                    checker.see(event);
                    checker.violations().len() > broken
                });
            }
            Command::Until(condition) => self.until(|event| Condition::is_met_by(condition, &event.kind)),
            Command::Seek(moment) => self.seek(moment),
            Command::Watch(key) => self.key = key,
            Command::WatchTrees(trees) => self.trees = trees,
            _ => {}
        }
        self.has_changed = true;
    }

    /// Advances playback by `elapsed` of real time.
    pub(crate) fn turn(&mut self, elapsed: Duration) {
        if self.playback.playing {
            let goal = self.playback.now + self.playback.speed.cluster_time(elapsed.min(ELAPSED_MAX));
            self.advance(goal);
            self.playback.playing = self.playback.now < self.playback.end;
        }
    }

    /// Returns the changes since the last call.
    pub(crate) fn update(&mut self) -> Option<Update> {
        if !std::mem::take(&mut self.has_changed) {
            return self.playback.playing.then_some(Update::Clock(self.playback));
        }
        let events = std::mem::take(&mut self.fresh);
        let mut frame = self.cluster.frame(events, self.key.as_ref(), self.trees.as_ref());
        frame.view.now = self.playback.now;
        let violations = self.checker.violations().to_vec();
        Some(Update::Frame(Box::new(Frame { playback: self.playback, violations, ..frame })))
    }

    fn advance(&mut self, goal: Time) {
        let goal = goal.min(self.playback.end);
        loop {
            let message = self.messages.get(self.played.0).filter(|(at, _)| *at <= goal);
            let event = self.events.get(self.played.1).filter(|event| event.at <= goal);
            match (message, event) {
                (Some((at, message)), event) if event.is_none_or(|event| *at <= event.at) => {
                    drop(self.cluster.apply(message.clone()));
                    self.played.0 += 1;
                }
                (_, Some(event)) => {
                    self.cluster.see(event);
                    self.checker.see(event);
                    self.fresh.push(event.clone());
                    self.played.1 += 1;
                }
                _ => break,
            }
            self.has_changed = true;
        }
        self.playback.now = goal;
    }

    fn until(&mut self, mut is_it: impl FnMut(&Event) -> bool) {
        self.playback.playing = false;
        let next = self.events.iter().skip(self.played.1).find(|event| is_it(event)).map(|event| event.at);
        self.advance(next.unwrap_or(self.playback.end));
    }

    fn seek(&mut self, moment: Time) {
        let moment = moment.clamp(self.playback.begin, self.playback.end);
        if moment < self.playback.now {
            (self.cluster, self.checker) = (Cluster::new(self.zone_ms), TraceChecker::default());
            (self.played, self.fresh) = ((0, 0), Vec::new());
            self.playback.jumps += 1;
        }
        self.advance(moment);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{event, key, server};
    use quorate_core::event::{EventKind, OperationKind};

    /// Returns a recording with a request at 20 ms, a response at 30 ms reported late, and a second one at 40 ms.
    fn recording() -> String {
        let hello = LiveMessage { server: Some(server(0)), ..LiveMessage::new(LiveKind::Hello, 0, Time::from_ms(10)) };
        let requested = EventKind::Requested { operation: OperationKind::Put, key: key("cart") };
        let replied = || EventKind::Replied { operation: OperationKind::Put, key: key("cart"), error: None };
        let events = vec![event(2, Some(1), 30, "A", replied()), event(1, None, 20, "A", requested)];
        let update = LiveMessage { events, ..LiveMessage::new(LiveKind::View, 1, Time::from_ms(50)) };
        let more = vec![event(3, Some(2), 40, "A", replied())];
        let last = LiveMessage { events: more, ..LiveMessage::new(LiveKind::View, 2, Time::from_ms(60)) };
        let line = |message| serde_json::to_string(&message).expect("JSON");
        [line(hello), line(update), line(last)].join("\n")
    }

    fn shown(tape: &mut Tape) -> (u64, Vec<u32>, usize) {
        let Some(Update::Frame(frame)) = tape.update() else { panic!("something changed") };
        let events = frame.events.iter().map(|event| event.id.number).collect();
        (frame.playback.now.as_ms(), events, frame.violations.len())
    }

    #[test]
    fn events_play_when_they_happened_not_when_they_were_reported() {
        let text = recording();
        assert!(is_recording(&text));
        let mut tape = Tape::read(&text, 0).expect("a recording");
        assert_eq!(shown(&mut tape), (10, vec![], 0));
        tape.turn(Duration::from_millis(12));
        assert_eq!(shown(&mut tape), (22, vec![1], 0));
        tape.command(Command::Step);
        assert_eq!(shown(&mut tape), (30, vec![2], 0));
        tape.command(Command::Seek(Time::from_ms(60)));
        assert_eq!(shown(&mut tape), (60, vec![3], 1), "the request got two responses");
        tape.command(Command::Seek(Time::from_ms(25)));
        assert_eq!(shown(&mut tape), (25, vec![1], 0), "and back");
        tape.command(Command::Until(Condition::Broken));
        assert_eq!(shown(&mut tape), (40, vec![2, 3], 1), "to the second response");
    }

    #[test]
    fn an_invalid_recording_is_rejected_with_a_reason() {
        for (text, part) in [
            ("", "empty"),
            ("{\"type\":\"hello\"", "Line 1"),
            ("{\"type\":\"view\",\"seq\":1,\"now\":1}", "does not begin"),
        ] {
            let error = Tape::read(text, 0).expect_err(text).to_string();
            assert!(error.contains(part), "{error}");
        }
        assert!(!is_recording("{\"setting\":{}}"));
    }
}
