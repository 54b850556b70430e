//! Verifies, for each leader and generation of a job with barriers:
//!
//! * A checkpoint begins soon after its interval and the minimum pause have passed, never earlier,
//!   and only while fewer than `max-concurrent` are pending. It ends within its timeout
//!   (`checkpoint-schedule`). Flink's timers catch up on delayed triggers, so with them the
//!   interval only bounds the number of checkpoints.
//! * If checkpoints are off, none begins before the end of the input.
//! * The generation ends when more checkpoints fail in a row than it tolerates (`tolerance`).
//!
//! Does not verify: that an adaptive interval is optimal within its bounds (the engine's formula
//! tests check that), or why a checkpoint expires (see `reference_runs::timeouts`).
//!
//! A *cluster snapshot* is a periodic view of the true state of all processes; it is unrelated to
//! checkpoints. Late triggers and missed timeouts are detected at these snapshots, and early
//! triggers when they are observed.

use stormglass_api::ids::{CheckpointId, Generation};
use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::cluster::control::CheckpointTimer;
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{AbortReason, Observation};
use stormglass_cluster::quiet::QuietSkip;
use stormglass_format::budget::Name;
use stormglass_inputs::records;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::tolerated_failures::is_failure;
use crate::checkers::checker::{Checker, ClusterSnapshot, FaultEffects, Frequent, RunDescription};
use crate::checkers::deadlines::Deadlines;
use crate::checkers::serving_leader::ServingLeader;

/// Allowed delay of a timer.
const SLACK: Span = Span::millis(200);

#[derive(Clone, Debug)]
pub(crate) struct ScheduleChecker {
    has_barriers: bool,
    settings: CheckpointSettings,
    /// If checkpoints are off: the duration of the input, within which none may begin.
    off_for: Option<Span>,
    deadlines: Deadlines,
    leader: ServingLeader,
    current: Schedule,
    /// Whether the leader knows of a source that reads the initial backlog.
    has_backlog: bool,
    /// Time of the first snapshot after the end of the backlog; `None` until then.
    backlog_ended: Option<Instant>,
}

/// The checkpoints of one leader in one generation.
#[derive(Clone, Debug, Default)]
struct Schedule {
    /// First sign that the generation runs; `None` if no checkpoint is expected.
    running: Option<Witness>,
    pending: SortedMap<CheckpointId, PendingCheckpoint>,
    /// Last trigger that was not for a savepoint.
    last_trigger: Option<Witness>,
    last_completion: Option<Witness>,
    /// Earliest time at which the leader can have started its timer.
    timer_started: Option<Witness>,
    /// Number of triggers since then that were on schedule.
    periodic_triggers: u64,
    /// Number of checkpoints that may still begin early, each for a rebalance.
    requested: u32,
    failures_in_a_row: u32,
}

#[derive(Clone, Copy, Debug)]
struct PendingCheckpoint {
    kind: CheckpointKind,
    trigger: Witness,
    failures_before: u32,
}

impl Checker for ScheduleChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::CheckpointSchedule, Invariant::Tolerance];
    const READS: &[Frequent] = &[Frequent::Raft, Frequent::Applied];

    fn new(run: &RunDescription) -> Self {
        ScheduleChecker {
            has_barriers: run.scenario.recovery.takes_checkpoints(),
            settings: CheckpointSettings {
                tolerated_failures: run.scenario.tolerated_failures(),
                ..run.scenario.checkpoint
            },
            off_for: run.scenario.checkpoint.are_off().then(|| records::duration(&run.log)),
            deadlines: Deadlines::new(run),
            leader: ServingLeader::default(),
            current: Schedule::default(),
            has_backlog: false,
            backlog_ended: Some(Instant::ZERO),
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        if let Detail::Backlog { has_readers } = *detail
            && self.leader.is(node)
        {
            self.has_backlog = has_readers;
            self.backlog_ended.take_if(|_| has_readers);
        }
        self.current.requested += u32::from(matches!(detail, Detail::CheckpointRequested));
    }

    fn on_skip(&mut self, skip: QuietSkip) {
        let Schedule { last_trigger, last_completion, timer_started, .. } = &mut self.current;
        for witness in [last_trigger, last_completion, timer_started].into_iter().flatten() {
            witness.at += skip.checkpoint_delay;
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        if !self.has_barriers {
            return;
        }
        self.leader.on_observation(event);
        match event.observation {
            // Any coordinator can be the first to report a decision.
            Observation::Granted { .. }
            | Observation::FailureCounted { .. }
            | Observation::Killed { .. } => self.current = Schedule::default(),
            Observation::CheckpointCompleted { checkpoint, generation, .. } => {
                self.on_completed(checkpoint, generation, event)
            }
            _ if !self.leader.is(event.node) => {}
            // The leader can apply a grant, and an earlier trigger, after another coordinator.
            Observation::Leads { .. }
            | Observation::CheckpointAborted { reason: AbortReason::Superseded, .. } => {
                self.current = Schedule { timer_started: Some(**event), ..Schedule::default() }
            }
            Observation::Running { .. } => {
                self.current.running = Some(**event);
                self.current.timer_started = Some(**event);
            }
            Observation::CheckpointTriggered { checkpoint, kind, .. } => {
                self.on_triggered(checkpoint, kind, event)
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                self.on_aborted(checkpoint, reason)
            }
            Observation::JobFailed { .. } => self.current.failures_in_a_row = 0,
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        if !self.has_backlog {
            self.backlog_ended.get_or_insert(snapshot.now);
        }
        let (Some(leader), Some(running)) = (self.leader.if_idle(), self.current.running) else {
            return;
        };
        let CheckpointSettings { timeout, min_pause, adaptive, interval, .. } = self.settings;
        let has_passed = |span: Span, since: Instant| {
            let waited = snapshot.now.since(since.max(snapshot.healthy_since(leader)));
            waited > self.deadlines.longest(span) + SLACK
        };
        if let Some((&checkpoint, oldest)) = self.current.pending.iter().next()
            && has_passed(timeout, oldest.trigger.at)
        {
            let finding = ClusterFinding::NotExpired { checkpoint, timeout };
            findings.report(Subject::COORDINATOR, finding.for_process(leader), [oldest.trigger]);
        }
        let interval = adaptive.map_or(interval, |adaptive| adaptive.max);
        let last = self.current.last_trigger.unwrap_or(running);
        let pause_start = self.current.last_completion.or(self.has_fixed_rate().then_some(running));
        // A checkpoint is overdue once both the interval and the minimum pause have passed, unless
        // one of the conditions below holds it back.
        let is_due = has_passed(interval, last.at)
            && pause_start.is_none_or(|start| has_passed(min_pause, start.at));
        let awaits_savepoint =
            self.current.pending.values().any(|pending| pending.kind.is_savepoint());
        let awaits_backlog = match self.backlog_ended {
            Some(ended) => !has_passed(interval, ended),
            None => (self.settings.interval_during_backlog)
                .is_some_and(|longer| longer.is_zero() || !has_passed(longer, last.at)),
        };
        if is_due
            && !awaits_backlog
            && !self.is_full()
            && !awaits_savepoint
            && self.off_for.is_none()
        {
            let waited = snapshot.now.since(last.at);
            let finding = ClusterFinding::NotTriggered { waited, interval };
            findings.report(Subject::COORDINATOR, finding.for_process(leader), [last]);
        }
    }
}

impl ScheduleChecker {
    /// Whether the timer triggers at a fixed rate, as Flink's does, instead of waiting a full
    /// interval after each trigger.
    fn has_fixed_rate(&self) -> bool {
        self.settings.timer != CheckpointTimer::FullInterval
    }

    fn is_full(&self) -> bool {
        self.current.pending.len() >= usize::from(self.settings.max_concurrent)
    }

    fn on_triggered(
        &mut self,
        checkpoint: CheckpointId,
        kind: CheckpointKind,
        event: &mut CheckedEvent<'_>,
    ) {
        if !kind.is_savepoint() {
            if let Some(finding) = self.check_trigger(checkpoint, event.at) {
                let finding = finding.for_process(event.node);
                event.report(Subject::COORDINATOR, finding, self.current.last_trigger);
            }
            self.current.last_trigger = Some(**event);
        }
        self.current.running.get_or_insert(**event);
        let failures_before = self.current.failures_in_a_row;
        let pending = PendingCheckpoint { kind, trigger: **event, failures_before };
        self.current.pending.insert(checkpoint, pending);
    }

    /// Returns a finding if a checkpoint that is triggered `now` is too early or exceeds
    /// `max-concurrent`. Each checkpoint requested for a rebalance excuses one early trigger.
    fn check_trigger(&mut self, checkpoint: CheckpointId, now: Instant) -> Option<ClusterFinding> {
        let CheckpointSettings { interval, adaptive, min_pause, max_concurrent, .. } =
            self.settings;
        if self.is_full() {
            return Some(ClusterFinding::TooManyCheckpoints { checkpoint, most: max_concurrent });
        }
        if let Some(least) = self.off_for {
            let (waited, setting) = (now.since(Instant::ZERO), Name("checkpoint.interval".into()));
            let early = ClusterFinding::TriggeredEarly { checkpoint, waited, setting, least };
            // A database runs its statements by its own clock.
            return (waited < self.deadlines.shortest(least)).then_some(early);
        }
        let check_wait = |setting: &str, least: Span, since: Option<Witness>| {
            let waited = now.since(since?.at);
            (waited < self.deadlines.shortest(least)).then(|| ClusterFinding::TriggeredEarly {
                checkpoint,
                waited,
                setting: Name(setting.into()),
                least,
            })
        };
        let (intervals, since) = match self.has_fixed_rate() {
            true => (self.current.periodic_triggers, self.current.timer_started),
            false => (1, self.current.last_trigger),
        };
        let by_interval = match adaptive {
            Some(adaptive) => {
                check_wait("checkpoint.adaptive.min", adaptive.min * intervals, since)
            }
            None => check_wait("checkpoint.interval", interval * intervals, since),
        };
        // A concurrent checkpoint can complete while the id of this one is being reserved.
        let completion = self.current.last_completion.filter(|_| max_concurrent == 1);
        let early =
            by_interval.or_else(|| check_wait("checkpoint.min-pause", min_pause, completion));
        self.current.periodic_triggers += u64::from(early.is_none());
        if early.is_none() || self.current.requested == 0 {
            return early;
        }
        self.current.requested -= 1;
        None
    }

    fn on_aborted(&mut self, checkpoint: CheckpointId, reason: AbortReason) {
        let Some(aborted) = self.current.pending.remove(&checkpoint) else { return };
        self.current.failures_in_a_row +=
            u32::from(is_failure(reason) && !aborted.kind.is_savepoint());
    }

    /// Records a completion, and reports it if the generation had already exceeded its tolerated
    /// failures when it triggered the checkpoint.
    fn on_completed(
        &mut self,
        checkpoint: CheckpointId,
        generation: Generation,
        event: &mut CheckedEvent<'_>,
    ) {
        let Some(completed) = self.current.pending.remove(&checkpoint) else { return };
        // A generation that is being replaced does not fail over. It can still trigger a
        // checkpoint, but cannot complete it.
        if let Some(tolerated) = self.settings.tolerated_failures
            && completed.failures_before > tolerated
        {
            let finding = ClusterFinding::NotFailedOver { generation, tolerated };
            let finding = finding.for_process(completed.trigger.node);
            event.report(Subject::COORDINATOR, finding, [completed.trigger]);
        }
        self.current.failures_in_a_row = 0;
        self.current.last_completion = Some(**event);
        self.current.running.take_if(|_| completed.kind.stops_job());
    }
}
