//! Whether a run is as timely as the same job is without faults.
//!
//! The run without faults comes first, and leaves a [`Baseline`]. The run with faults compares
//! three things with it, and keeps only the times at which it was late:
//!
//! * the latency of each sink's outputs;
//! * the time between two outputs, for those of timers have no record and so no latency;
//! * the age of the records that each component executes, which shows a backlog between two outputs
//!   of a window.
//!
//! A latency is compared with the highest one of records that arrived at about the same time, so a
//! peak of load or a growing state elsewhere in the run hides nothing.

use std::sync::Arc;

use stormglass_engine::model::ids::ComponentId;
use stormglass_format::scenario::{RecoveryMechanism, Scenario, UnknownRecovery};
use stormglass_sim::time::{Instant, Span};

/// Delays up to this time are not told apart from chance.
pub(super) const RESOLUTION: Span = Span::millis(100);
/// Records that arrive within this time and a checkpoint interval count as simultaneous.
const NEIGHBOURHOOD: Span = Span::secs(10);
/// Number of buckets of an [`Envelope`] in that time.
const BUCKETS: u64 = 4;

/// The state of the measurement of a run's recovery time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Measuring {
    Off,
    /// The run has no faults: it is its own baseline.
    WithoutFaults,
    /// The run is compared with a baseline.
    On,
    /// The run without faults is of no use as a baseline.
    Impossible(UnknownRecovery),
}

/// The highest latency of a component, by the arrival time of the record.
#[derive(Clone, Debug, Default)]
struct Envelope {
    buckets: Vec<Option<Span>>,
    highest: Option<Span>,
}

impl Envelope {
    fn add(&mut self, bucket: usize, latency: Span) {
        if self.buckets.len() <= bucket {
            self.buckets.resize(bucket + 1, None);
        }
        self.buckets[bucket] = self.buckets[bucket].max(Some(latency));
        self.highest = self.highest.max(Some(latency));
    }

    /// The highest latency around a bucket, or of all if there is none.
    fn around(&self, bucket: usize) -> Option<Span> {
        let (reach, all) = (BUCKETS as usize, self.buckets.len());
        let near = bucket.saturating_sub(reach).min(all)..(bucket + reach + 1).min(all);
        self.buckets[near].iter().copied().max().flatten().or(self.highest)
    }
}

/// The timing of a job without faults.
#[derive(Clone, Debug, Default)]
pub(crate) struct Baseline {
    /// By component: from the arrival of a record to its execution, and to its visible output.
    executions: Vec<Envelope>,
    outputs: Vec<Envelope>,
    /// The longest time between two outputs; none without any output.
    silence: Option<Span>,
}

impl Baseline {
    pub(crate) fn has_outputs(&self) -> bool {
        self.silence.is_some()
    }
}

/// A time during which something was overdue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Late {
    /// When its record arrived, or the output before it became visible.
    pub(super) pending: Instant,
    /// The latest time at which it would have been on time.
    pub(super) due: Instant,
    pub(super) done: Instant,
    pub(super) kind: LateKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LateKind {
    Execution,
    Output,
    /// An output that took more than twice as long as it may: chance does not explain that.
    VeryLateOutput,
}

/// Records a baseline, or compares a run with one.
#[derive(Clone, Debug)]
pub(crate) struct Timeliness {
    /// The baseline to compare with; none while one is recorded.
    baseline: Option<Arc<Baseline>>,
    recorded: Baseline,
    /// The time that a bucket of an envelope covers.
    width: Span,
    /// The longest wait of a record for the checkpoint that covers it.
    interval: Span,
    mechanism: RecoveryMechanism,
    /// When the last completed checkpoint was triggered.
    pub(super) triggered: Instant,
    last_output: Option<Instant>,
    pub(super) late_executions: Vec<Late>,
    pub(super) late_outputs: Vec<Late>,
    /// The end of each silence that was longer than all of the baseline, and by how much.
    pub(super) silences: Vec<(Instant, Span)>,
}

impl Timeliness {
    /// Compares with a baseline, or records one if there is none.
    pub(crate) fn new(scenario: &Scenario, components: usize, with: Option<Arc<Baseline>>) -> Self {
        let empty = vec![Envelope::default(); components];
        let interval = scenario.checkpoint.interval * scenario.checkpoints_per_record();
        Timeliness {
            baseline: with,
            recorded: Baseline { executions: empty.clone(), outputs: empty, silence: None },
            width: (NEIGHBOURHOOD + interval).scale(1, BUCKETS),
            interval,
            mechanism: scenario.recovery,
            triggered: Instant::ZERO,
            last_output: None,
            late_executions: Vec::new(),
            late_outputs: Vec::new(),
            silences: Vec::new(),
        }
    }

    pub(crate) fn into_baseline(self) -> Baseline {
        self.recorded
    }

    fn bucket(&self, arrival: Instant) -> usize {
        (arrival.nanos() / self.width.as_nanos()) as usize
    }

    /// The time for which a record may wait for the next checkpoint. A restart shifts the times of
    /// checkpoints, so the whole interval is on time, whatever the baseline happened to meet.
    fn wait(&self, is_transaction: bool) -> Span {
        match is_transaction || self.mechanism == RecoveryMechanism::MicroBatches {
            true => self.interval,
            false => Span::ZERO,
        }
    }

    /// Notes that a component executed a tuple of a record that arrived at `arrival`.
    /// `failed` is when the job failed last.
    pub(super) fn executed(
        &mut self,
        now: Instant,
        ComponentId(component): ComponentId,
        arrival: Instant,
        failed: Option<Instant>,
    ) {
        let (component, bucket) = (usize::from(component), self.bucket(arrival));
        let wait = self.wait(false);
        let Some(baseline) = &self.baseline else {
            return self.recorded.executions[component].add(bucket, now.since(arrival).max(wait));
        };
        // A copy that is behind delays nothing as long as another one is not.
        let counts = failed.is_some() && self.mechanism != RecoveryMechanism::ActiveReplication;
        let usual = counts.then(|| baseline.executions[component].around(bucket)).flatten();
        if let Some(late) = usual.and_then(|usual| Late::of(arrival, now, usual, wait)) {
            let late = Late { kind: LateKind::Execution, ..late.after(failed) };
            late.add_to(&mut self.late_executions);
        }
    }

    /// Notes that outputs of a sink became visible, the oldest of a record that arrived at
    /// `arrival`. `failed` is when the job failed last.
    pub(super) fn visible(
        &mut self,
        now: Instant,
        (ComponentId(sink), is_transaction): (ComponentId, bool),
        arrival: Option<Instant>,
        failed: Option<Instant>,
    ) {
        let (sink, wait) = (usize::from(sink), self.wait(is_transaction));
        let bucket = arrival.map_or(0, |arrival| self.bucket(arrival));
        let before = self.last_output.replace(now).unwrap_or(now);
        let Some(baseline) = &self.baseline else {
            self.recorded.silence = self.recorded.silence.max(Some(now.since(before)));
            let commit = if is_transaction { now.since(self.triggered) } else { Span::ZERO };
            if let Some(arrival) = arrival {
                self.recorded.outputs[sink].add(bucket, now.since(arrival).max(wait + commit));
            }
            return;
        };
        let silence = baseline.silence.unwrap_or_default();
        if now.since(before) > silence + RESOLUTION {
            self.silences.push((now, now.since(before) - silence));
        }
        let overdue = Late::of(before, now, silence + wait, wait);
        overdue.into_iter().for_each(|late| late.add_to(&mut self.late_outputs));
        let usual = arrival.zip(baseline.outputs[sink].around(bucket));
        if let Some(late) = usual.and_then(|(arrival, usual)| Late::of(arrival, now, usual, wait)) {
            // Outside of transactions, a restart repeats outputs that were on time before.
            late.after(failed.filter(|_| !is_transaction)).add_to(&mut self.late_outputs);
        }
    }
}

impl Late {
    /// The delay of an output, if it took a quarter longer than usual. The part `wait` of the
    /// usual time is exact, and gets no allowance.
    fn of(pending: Instant, done: Instant, usual: Span, wait: Span) -> Option<Late> {
        let allowed = usual + (usual - wait.min(usual)).scale(1, 4) + RESOLUTION;
        let kind = match done.since(pending) {
            took if took <= allowed => return None,
            took if took <= allowed * 2 => LateKind::Output,
            _ => LateKind::VeryLateOutput,
        };
        Some(Late { pending, due: pending + allowed, done, kind })
    }

    /// The same for work that may be a repetition, which is not overdue before the failure.
    fn after(self, failed: Option<Instant>) -> Late {
        let failed = failed.unwrap_or(Instant::ZERO);
        Late { pending: self.pending.max(failed), due: self.due.max(failed), ..self }
    }

    /// Adds it to a list, as a part of the last entry if it continues that.
    fn add_to(self, all: &mut Vec<Late>) {
        match all.last_mut().filter(|last| (last.due..=last.done).contains(&self.due)) {
            Some(last) => {
                last.done = self.done;
                last.kind = if self.kind == LateKind::Output { last.kind } else { self.kind };
            }
            None => all.push(self),
        }
    }
}
