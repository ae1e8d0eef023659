//! Judges a submission: it passes if its replay violates the invariant with the bug, and not without it.

use std::time::Duration;

use quorate_core::id::Key;
use quorate_core::sim::lesson::forbidden;
use quorate_core::sim::{Action, ClientOperation, RequestOptions, StrongOperation};
use quorate_core::time::Time;

use super::evidence;
use super::file::Exercise;
use super::protocol::{DURATION_MAX, STEPS_MAX, Submission, TEXT_BYTES_MAX, Verdict};
use super::replay::Replay;

/// How much longer the correct cluster runs: until every request has ended, so that merely being slower does not count.
const GRACE: Duration = Duration::from_secs(11);

pub(super) fn judge(submission: &Submission) -> Verdict {
    let exercise = match admit(submission) {
        Ok(exercise) => exercise,
        Err(verdict) => return *verdict,
    };
    let buggy = Replay::new(exercise, submission, None);
    if buggy.world.hash() != submission.hash {
        return Verdict::Foreign;
    }
    let Some(anomaly) = exercise.property.anomaly(&buggy.world) else { return Verdict::NoViolation };
    let mut correct = Replay::new(exercise, submission, Some(&buggy));
    for delay in [Duration::ZERO, GRACE] {
        correct.world.run_until(correct.world.now() + delay);
        if exercise.property.anomaly(&correct.world).is_some() {
            return Verdict::AlsoWithoutBug;
        }
    }
    Verdict::Passed(evidence::collect(exercise, &anomaly, &buggy, &correct))
}

/// Returns the exercise of a submission that is within the limits, and has only actions that the page offers.
pub(super) fn admit(submission: &Submission) -> Result<&'static Exercise, Box<Verdict>> {
    let Submission { exercise, steps, end, .. } = submission;
    let exercise = Exercise::find(exercise).ok_or(Verdict::UnknownExercise)?;
    let rejection = if steps.len() > STEPS_MAX || *end > Time::ZERO + DURATION_MAX {
        Some(Verdict::Oversized)
    } else if !steps.iter().map(|step| step.at).chain([*end]).is_sorted() {
        Some(Verdict::Forbidden("actions that are out of order".into()))
    } else {
        steps.iter().find_map(|step| rejection(exercise, &step.action))
    };
    rejection.map_or(Ok(exercise), |verdict| Err(verdict.into()))
}

fn rejection(exercise: &Exercise, action: &Action) -> Option<Verdict> {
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
        (None, Some(texts)) => texts.iter().any(|text| text.len() > TEXT_BYTES_MAX).then_some(Verdict::Oversized),
        (what, _) => Some(Verdict::Forbidden(what.unwrap_or("this action").into())),
    }
}
