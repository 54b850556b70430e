//! Measures the steady state of a job without faults, and chooses the checkpoint before which
//! failures are injected.

use std::ops::Range;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_scenarios::outcome::recording::CheckpointEnd;
use stormglass_scenarios::outcome::{RunOutcome, Shortfall};
use stormglass_sim::time::Span;

use super::{
    ATTEMPTS, FailoverStudy, LEAD_SHARE, Measurement, NoRecovery, SteadyState, at_scale_of, median,
    with_fault,
};

/// Fewest checkpoints from which the steady state is measured.
const MIN_CHECKPOINTS: usize = 4;
/// Length of the first input, in checkpoint intervals.
const INTERVALS: f64 = 6.0;
/// Number of intervals that are run if checkpoints are full ones, which are all alike.
const FULL_INTERVALS: f64 = MIN_CHECKPOINTS as f64 + 0.2;
/// Shortest input.
const MIN_SECS: f64 = 120.0;
/// Length of the input with which the latency to a sink is measured. It is short, because that
/// latency grows with the scale.
const TRANSIT_SECS: f64 = 60.0;
/// Share of the interval below which the gap before a trigger shows that it was queued.
const QUEUED_GAP: f64 = 0.9;
/// Multiple of the median duration from which the first checkpoint counts as slow.
const SLOW_FACTOR: f64 = 1.25;
/// Outputs count as on time if others within this time were as late without the failure.
const NEIGHBOURHOOD: f64 = 10.0;
/// Minimum time by which the latest failure precedes the completion of a checkpoint, unless that is
/// over half of the checkpoint's duration.
const MIN_LEAD: f64 = 2.0;

/// Trigger and completion of a checkpoint.
type CheckpointTimes = Range<f64>;

fn duration(times: &CheckpointTimes) -> f64 {
    times.end - times.start
}

/// Returns the completed checkpoints from the first one that has all state.
pub(crate) fn completed_checkpoints(outcome: &RunOutcome) -> Vec<CheckpointTimes> {
    let mut completed = Vec::new();
    for checkpoint in outcome.recording.iter().flat_map(|recording| &recording.checkpoints) {
        if let Some((end, CheckpointEnd::Completed { .. })) = checkpoint.end {
            completed.push(checkpoint.triggered.as_secs_f64()..end.as_secs_f64());
        }
    }
    // A checkpoint at the very start precedes the state.
    if matches!(&completed[..], [first, second, ..] if 2.0 * duration(first) < duration(second)) {
        completed.remove(0);
    }
    completed
}

/// Removes the checkpoints that have queued up behind the first, except the last of them.
fn remove_queued(completed: &mut Vec<CheckpointTimes>, interval: f64) {
    let was_queued =
        |index: usize| completed[index].start - completed[index - 1].start < QUEUED_GAP * interval;
    let Some(mut last) = (1..completed.len()).find(|index| was_queued(*index)) else { return };
    while last + 1 < completed.len() && was_queued(last + 1) {
        last += 1;
    }
    completed.drain(1..last);
}

/// Returns the longest latency of the outputs that became visible from a time on.
fn longest_latency(outcome: &RunOutcome, from: f64) -> f64 {
    let series = &outcome.recording.as_ref().expect("the history is recorded").series;
    let later = series.buckets.iter().skip(libm::ceil(from / series.width.as_secs_f64()) as usize);
    later.map(|bucket| bucket.latency.max.as_secs_f64()).fold(0.0, f64::max)
}

impl FailoverStudy<'_> {
    /// Runs the job until it has enough checkpoints. Also returns the shortfall of the last run.
    pub(super) fn steady_state(
        &self,
        scenario: &Scenario,
    ) -> Result<(Measurement<SteadyState>, Option<Shortfall>), Diagnostic> {
        let settings = &scenario.checkpoint;
        let interval = settings.interval.max(settings.min_pause).as_secs_f64();
        let shortest = settings.adaptive.map_or(interval, |rule| rule.min.as_secs_f64());
        let (mut seconds, mut shortfall) = (MIN_SECS.max(INTERVALS * interval), None);
        for attempt in 0..ATTEMPTS {
            let (scenario, planned) = (with_fault(scenario, seconds, None)?, seconds);
            if attempt == 0 && !scenario.state.incremental {
                seconds = MIN_SECS.max(FULL_INTERVALS * interval);
            }
            (self.on_run)(&scenario);
            let (shared, outcome) = match self.start_shared_run(&scenario, planned, seconds)? {
                Some((shared, outcome)) => (Some(shared), outcome),
                None => {
                    let job = at_scale_of(&with_fault(&scenario, seconds, None)?, &scenario)?;
                    (None, self.setup(&job)?.recording(|record| record.history = true).run())
                }
            };
            shortfall = outcome.shortfall;
            if settings.interval.is_zero() {
                return Ok((Err(NoRecovery::CheckpointsOff), shortfall));
            }
            let mut completed = completed_checkpoints(&outcome);
            let Some(full_duration) = completed.first().map(duration) else { break };
            completed.retain(|checkpoint| checkpoint.start < seconds);
            remove_queued(&mut completed, shortest);
            if completed.len() >= MIN_CHECKPOINTS {
                let steady = self.summarize(scenario, &completed, outcome)?;
                return Ok((Ok(SteadyState { shared, ..steady }), shortfall));
            }
            seconds += seconds.max((MIN_CHECKPOINTS + 1) as f64 * full_duration);
        }
        Ok((Err(NoRecovery::NoCheckpoints), shortfall))
    }

    /// Derives the steady state from the completed checkpoints of a run without faults.
    fn summarize(
        &self,
        scenario: Scenario,
        completed: &[CheckpointTimes],
        outcome: RunOutcome,
    ) -> Result<SteadyState, Diagnostic> {
        // The first checkpoint is a full one, and can delay the second.
        let (first, later) = (&completed[0], &completed[1..]);
        let checkpoint = median(later.iter().map(duration));
        let period = median(later.windows(2).map(|pair| pair[1].start - pair[0].start));

        // Choose the checkpoint before which failures are injected. It must be more than one
        // checkpoint plus `NEIGHBOURHOOD` away from a slow first checkpoint.
        let mut next = 2;
        if duration(first) >= SLOW_FACTOR * checkpoint || period <= NEIGHBOURHOOD {
            while next + 1 < completed.len()
                && completed[next - 2].start <= first.end + NEIGHBOURHOOD
            {
                next += 1;
            }
        }
        let lead = (LEAD_SHARE * period).max(MIN_LEAD.min(duration(&completed[next]) / 2.0));

        let is_transactional =
            (self.topology(&scenario)?.sinks()).any(|sink| sink.has_transactions());
        let (latency, commit_wait) = if is_transactional {
            let wait = later.windows(2).map(|pair| pair[1].end - pair[0].start).fold(0.0, f64::max);
            // An initialization and the only full checkpoint delay the first two commits once.
            let starts_slowly = scenario.state.incremental || !scenario.cluster.init_time.is_zero();
            let from = if starts_slowly { later[0].end + period / 2.0 } else { 0.0 };
            (longest_latency(&outcome, from).max(wait), wait)
        } else {
            let brief = with_fault(&scenario, TRANSIT_SECS, None)?
                .set_all(&[Override::new("cluster.init-time", Span::ZERO)])?;
            (self.setup(&brief)?.run().flow.latency.p99.as_secs_f64(), 0.0)
        };
        Ok(SteadyState {
            checkpoint,
            period,
            latency,
            commit_wait,
            is_transactional,
            components: outcome.components,
            scenario,
            shared: None,
            first_checkpoint: duration(first),
            settled_at: completed[next - 1].end,
            latest_at: completed[next].end - lead,
        })
    }
}
