//! The audit: uses the [`Auditor`] to verify that built-in operators emit what their specifications
//! compute.
//!
//! Does not verify: a user's own bolts, which have no specification. The oracle executes them
//! again, and `whole_input` and `expected-rows` check their logic.
//!
//! A *specification* is a simple, independent model of an operator. This module feeds the
//! operators' events to the auditor, and reports the first mismatch of each operator.

use std::ops::Deref;
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_api::operators::audit::{AuditEvent, AuditEventKind};
use stormglass_api::time::{BEGINNING, TimeDomain};
use stormglass_api::topology::Component;
use stormglass_audit::auditor::{Auditor, Occasion};
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::Name;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::finding::{Finding, OutputRow, UserText};
use stormglass_verdict::report::Findings;

use crate::checkers::checker::RunDescription;
use crate::protocol_state::retention::Retention;

#[derive(Clone, Debug)]
pub(crate) struct AuditCheck {
    pub(crate) auditor: Auditor,
    /// Whether the audit is disabled, because the run's verdict is not used.
    pub(crate) is_off: bool,
    dataflow: Arc<Dataflow>,
    retained: Retention<()>,
    saves_event_time: bool,
    /// For each task that has emitted from a timer: its first snapshot after the last such time.
    timer_outputs: SortedMap<TaskId, Option<CheckpointId>>,
    watermarks: SortedMap<TaskId, TaskWatermark>,
}

/// The watermark up to which the newest instance of a task has fired its timers.
#[derive(Clone, Debug)]
struct TaskWatermark {
    node: NodeId,
    generation: Generation,
    time: i64,
}

impl Deref for AuditCheck {
    type Target = Auditor;
    fn deref(&self) -> &Auditor {
        &self.auditor
    }
}

impl AuditCheck {
    pub(crate) fn new(run: &RunDescription) -> Self {
        let topology = Arc::clone(&run.dataflow.topology);
        AuditCheck {
            auditor: Auditor::new(topology, run.audited_keys, stormglass_audit_sql::specification),
            dataflow: Arc::clone(&run.dataflow),
            is_off: false,
            timer_outputs: SortedMap::new(),
            watermarks: SortedMap::new(),
            retained: Retention::new(run.scenario.checkpoint.retained),
            saves_event_time: run.scenario.checkpoint.event_time,
        }
    }

    pub(crate) fn on_event(&mut self, node: NodeId, event: &AuditEvent, findings: &mut Findings) {
        if self.is_off {
            return;
        }
        self.track_timer_outputs(event);
        self.track_watermark(node, event);
        let known = self.auditor.violations().len();
        self.auditor.on_event(Some(node), event);
        let Some(violation) = self.auditor.violations().get(known) else { return };
        let root = match violation.occasion {
            Occasion::Tuple(root) if !root.is_timer() => Some(root),
            _ => None,
        };
        let (task, difference) = (violation.task, UserText(violation.to_string()));
        let finding = Finding::OperatorDiffers { task, difference, root };
        findings.report(self.dataflow.subject(task), finding, []);
    }

    fn track_watermark(&mut self, node: NodeId, event: &AuditEvent) {
        if let AuditEventKind::TimersFired { domain: TimeDomain::Event, until } = event.kind
            && let Some(watermark) = self.watermarks.get_mut(&event.task)
            && watermark.node == node
        {
            watermark.time = until;
        }
    }

    /// Returns the lowest watermark that the tasks of a bolt have reported since they started.
    pub(crate) fn watermark(&self, bolt: &Component) -> i64 {
        let time = |task: TaskId| self.watermarks.get(&task).map_or(BEGINNING, |last| last.time);
        bolt.tasks().map(time).min().unwrap_or(BEGINNING)
    }

    fn track_timer_outputs(&mut self, event: &AuditEvent) {
        match &event.kind {
            AuditEventKind::Call(call)
                if call.origin.is_none() && call.effects.emitted().next().is_some() =>
            {
                self.timer_outputs.insert(event.task, None);
            }
            AuditEventKind::Saved { checkpoint, .. } => {
                if let Some(first) = self.timer_outputs.get_mut(&event.task) {
                    *first = first.or(*checkpoint);
                }
            }
            _ => {}
        }
    }

    /// Whether a bolt has emitted from a processing-time timer after the last completed checkpoint.
    pub(crate) fn has_uncommitted_timers(&self, bolt: &Component) -> bool {
        // The checkpoint from which a deployment started precedes all of its own checkpoints.
        let completed = self.retained.newest().map(|(checkpoint, ())| checkpoint);
        let mut snapshots = bolt.tasks().filter_map(|task| self.timer_outputs.get(&task));
        bolt.timing.has_processing_timers
            && snapshots.any(|first| first.is_none() || *first > completed)
    }

    pub(crate) fn on_observation(&mut self, node: NodeId, observation: &Observation) {
        match *observation {
            Observation::Restored { task, generation, checkpoint, .. }
                if self.watermarks.get(&task).is_none_or(|last| last.generation <= generation) =>
            {
                self.watermarks.insert(task, TaskWatermark { node, generation, time: BEGINNING });
                if let Some(checkpoint) = checkpoint.filter(|_| !self.saves_event_time)
                    && let bolt = self.dataflow.topology.component_of(task)
                    && !bolt.timing.saves_watermark
                {
                    self.auditor.on_watermark_lost(bolt.id, checkpoint);
                }
            }
            Observation::CheckpointCompleted { checkpoint, kind, .. } => {
                if kind.is_savepoint() {
                    self.auditor.pin_states();
                }
                // Keep one more than is retained, because a stateful bolt rolls back to it until
                // its commit.
                if let Some(oldest) = self.retained.oldest_if_full() {
                    self.auditor.forget_before(oldest);
                }
                self.retained.push(checkpoint, kind, ());
            }
            Observation::CheckpointUnreadable { checkpoint } => self.retained.remove(checkpoint),
            _ => {}
        }
    }

    /// Records the check for each sink behind a built-in operator.
    pub(crate) fn finish(&self, findings: &mut Findings) {
        let check = if self.is_sampled() { CheckKind::SampledAudit } else { CheckKind::Audit };
        for sink in self.dataflow.topology.sinks() {
            let upstream = self.dataflow.upstream(sink);
            let operators = Vec::from_iter(upstream.filter(|bolt| self.has_specification(bolt.id)));
            if !operators.is_empty() {
                let result = self.coverage(&operators);
                findings.checks.push(CheckFacts::new(check, result).with_subject(&sink.name));
            }
        }
    }

    /// Returns why the audit of these operators is incomplete, if it is: it did not know the state
    /// of a key.
    fn coverage(&self, operators: &[&Component]) -> Result<(), Skipped> {
        let is_wrong =
            |bolt: &&Component| self.violations().iter().any(|found| found.component == bolt.id);
        if operators.iter().any(is_wrong) {
            return Ok(());
        }
        let gap = operators.iter().find_map(|bolt| {
            let key = OutputRow(self.unknown_key(bolt.id)?.to_vec());
            Some(Skipped::UnknownState { bolt: Name(bolt.name.to_string()), key })
        });
        gap.map_or(Ok(()), Err)
    }
}
