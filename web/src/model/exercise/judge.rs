//! Judges a submission: it passes if its replay violates the invariant with the bug, and not without it.

use std::time::Duration;

use quorate_core::id::Key;
use quorate_core::time::Time;
use quorate_sim::lesson::forbidden;
use quorate_sim::{Action, ClientOperation, RequestOptions, StrongOperation};

use super::evidence;
use super::file::Exercise;
use super::protocol::{Rejection, Submission, Verdict};
use super::replay::Replay;

pub(super) const STEPS_MAX: usize = 200;
const TEXT_BYTES_MAX: usize = 64;
const SECONDS_MAX: usize = 300;
/// How much longer the correct cluster runs: until every request has ended, so that merely being slower does not count.
const GRACE: Duration = Duration::from_secs(11);

pub(super) fn judge(submission: &Submission) -> Verdict {
    let exercise = admit(submission)?;
    let buggy = Replay::new(exercise, submission, None);
    if buggy.world.hash() != submission.hash {
        return Err(Rejection::Foreign);
    }
    let anomaly = exercise.property.anomaly(&buggy.world).ok_or(Rejection::NoViolation)?;
    let mut correct = Replay::new(exercise, submission, Some(&buggy));
    for delay in [Duration::ZERO, GRACE] {
        correct.world.run_until(correct.world.now() + delay);
        if exercise.property.anomaly(&correct.world).is_some() {
            return Err(Rejection::AlsoWithoutBug);
        }
    }
    Ok(evidence::collect(exercise, &anomaly, &buggy, &correct))
}

/// Returns the exercise of a submission that is within the limits, and has only actions that the page offers.
pub(super) fn admit(submission: &Submission) -> Result<&'static Exercise, Rejection> {
    let Submission { exercise, steps, end, .. } = submission;
    let exercise = Exercise::find(exercise).ok_or(Rejection::UnknownExercise)?;
    if steps.len() > STEPS_MAX {
        Err(Rejection::Oversized(STEPS_MAX, "actions".into()))
    } else if *end > Time::ZERO + Duration::from_secs(SECONDS_MAX as u64) {
        Err(Rejection::Oversized(SECONDS_MAX, "s of simulated time".into()))
    } else if !steps.iter().map(|step| step.at).chain([*end]).is_sorted() {
        Err(Rejection::Forbidden("actions that are out of order".into()))
    } else {
        steps.iter().find_map(|step| rejection(exercise, &step.action)).map_or(Ok(exercise), Err)
    }
}

fn rejection(exercise: &Exercise, action: &Action) -> Option<Rejection> {
    let is_strong = exercise.setting.strong;
    // A tool covers more variants of an action than a menu has.
    let texts: Option<[&str; 3]> = match action {
        Action::Message { .. } => return None,
        Action::Client { client, operation, options, .. } => match operation {
            _ if is_strong || *options != RequestOptions::default() => None,
            ClientOperation::Get { key } => Some([client, key.as_str(), ""]),
            ClientOperation::Put { key, value, .. } => Some([client, key.as_str(), value]),
            _ => None,
        },
        Action::Strong { client, operation, retry, .. } => match operation {
            _ if !is_strong || !retry.is_empty() => None,
            StrongOperation::Get { key } => Some([client.as_str(), key, ""]),
            StrongOperation::Put { key, value, informed: false, ttl_ms: None } => Some([client.as_str(), key, value]),
            _ => None,
        }
        .filter(|[_, key, _]| Key::new(key).is_ok()),
        Action::Link { loss_per_million, latency, .. } if *loss_per_million > 0 || !latency.is_zero() => None,
        Action::Stop { .. } => None,
        _ => Some([""; 3]),
    };
    match (forbidden(&exercise.tools, action), texts) {
        (None, Some(texts)) if texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX) => None,
        (None, Some(_)) => Some(Rejection::Oversized(TEXT_BYTES_MAX, "bytes in a key or value".into())),
        (what, _) => Some(Rejection::Forbidden(what.unwrap_or("this action").into())),
    }
}
