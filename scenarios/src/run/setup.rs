//! Inputs and options of a run. `prepare` creates them from a scenario.

use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::connectors::kafka::model::error::TopicResult;
use stormglass_engine::model::log::InputLog;
use stormglass_engine::planted::{BugSwitches, PlantedBug};
use stormglass_format::input;
use stormglass_format::plan::Plan;
use stormglass_format::rows::ExpectedRows;
use stormglass_format::scenario::{Guarantee, InputSource, Metric, Scenario};
use stormglass_sim::hash::Digest;
use stormglass_sim::time::Instant;

use crate::outcome::TopicFacts;
use crate::outcome::rows::{RowRecorder, RowRecording};
use crate::run::published_topic::compact_partition;
use crate::run::savepoint::Savepoint;

/// Inputs and options of a run.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The scenario, with its random choices drawn for the seed.
    pub scenario: Arc<Scenario>,
    pub topology: Arc<Topology>,
    /// The input.
    pub log: InputLog,
    /// All published records, if the input topic was compacted.
    pub published: Option<InputLog>,
    /// The topic that the input comes from, if another scenario publishes it.
    pub topic: Option<TopicFacts>,
    /// Seed and faults.
    pub plan: Plan,
    /// Planted bugs to switch on.
    pub bugs: Vec<PlantedBug>,
    pub record: RecordOptions,
    /// The rows that sinks must have published in the end.
    pub expected: Arc<[ExpectedRows]>,
    /// Whether the run ends soon after the first violation. The final checks still run, and may
    /// find other violations.
    pub fail_fast: bool,
    /// The savepoint from which the job starts, if any.
    pub savepoint: Option<Arc<Savepoint>>,
    /// With `rescaled-from`: the run that took the savepoint. It is repeated to obtain its rows.
    pub predecessor: Option<Arc<Setup>>,
    /// Topologies that are submitted to the running cluster.
    pub submitted: Vec<Submission>,
}

/// Selects the optional parts of an outcome. No option changes the run or its digest.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordOptions {
    /// Control-plane observations, for a timeline.
    pub control_events: bool,
    /// The cause of each kernel event.
    pub causes: bool,
    /// Time series, checkpoints and process lifetimes, for plots.
    pub history: bool,
    /// Omits checkpoints from the history, because their memory use grows with the run's length.
    pub brief_history: bool,
    /// The rows that sinks publish.
    pub rows: RowRecording,
    /// The checkers' state at each retained checkpoint, which
    /// [`Run::retained`](super::Run::retained) needs.
    pub snapshots: bool,
    /// The number of times that each disabled planted bug was reached.
    pub disabled_bugs: bool,
    /// The recovery time, which needs a second run without faults. A threshold on the recovery
    /// time implies it.
    pub recovery_time: bool,
}

/// A topology that is submitted to the running cluster.
#[derive(Clone, Debug)]
pub struct Submission {
    /// Time of submission.
    pub at: Instant,
    /// The topology, with its input and its operations.
    pub setup: Setup,
}

impl Setup {
    /// Returns the setup with changed [`RecordOptions`].
    #[must_use]
    pub fn recording(mut self, change: impl FnOnce(&mut RecordOptions)) -> Setup {
        change(&mut self.record);
        self
    }

    /// Returns the digest of the records, unless they were generated.
    pub fn file_digest(&self) -> Option<Digest> {
        let is_generated = matches!(self.scenario.input.source, InputSource::Words { .. });
        (!is_generated).then(|| input::digest(self.published.as_ref().unwrap_or(&self.log)))
    }

    /// Whether the caller or a threshold needs the recovery time.
    pub(super) fn needs_recovery_time(&self) -> bool {
        let mut thresholds = self.scenario.thresholds.iter();
        self.record.recovery_time
            || thresholds.any(|threshold| threshold.metric == Metric::RecoveryTimeMax)
            || self.submitted.iter().any(|other| other.setup.needs_recovery_time())
    }

    /// Returns the same job, input, seed and operations without faults and rare events.
    pub(super) fn without_faults(mut self) -> Setup {
        self.plan.faults.clear();
        self.plan.rare_events.clear();
        for other in &mut self.submitted {
            other.setup = other.setup.clone().without_faults();
        }
        (self.record, self.expected) = Default::default();
        self.fail_fast = false;
        self
    }

    /// Compacts the input topic if the scenario asks for compaction.
    ///
    /// # Panics
    /// If the broker refuses records that it has accepted before.
    pub(super) fn compact(&mut self) {
        let source = &self.scenario.input.source;
        let InputSource::Topic { compacted_until: Some(share), .. } = source else { return };
        let start = input::duration(&self.log).scale(share.0.into(), 1_000_000);
        let planted = BugSwitches::new(self.bugs.iter().copied());
        let partitions = (0..).zip(self.log.partitions.iter()).map(|(at, log)| {
            // Higher partition numbers belong to other topics.
            match at < self.scenario.input.partitions {
                true => compact_partition(log, Instant::ZERO + start, planted.clone()),
                false => Ok(log.records().to_vec()),
            }
        });
        let partitions = partitions.collect::<TopicResult<_>>().expect("they come from a topic");
        let (repeats, endless) = (Arc::clone(&self.log.repeats), self.log.is_unbounded);
        let remaining = InputLog { repeats, is_unbounded: endless, ..InputLog::new(partitions) };
        if let Some(facts) = &mut self.topic {
            facts.compacted = self.log.len() - remaining.len();
        }
        self.published = Some(std::mem::replace(&mut self.log, remaining));
    }

    /// Whether all rows of at least one sink are needed.
    fn needs_all_rows(&self) -> bool {
        self.record.rows == RowRecording::All
            || !self.expected.is_empty()
            || self.compares_visible_rows()
    }

    /// Whether this run records every row that it publishes to `sink`.
    fn keeps_all_rows(&self, sink: &str) -> bool {
        self.record.rows == RowRecording::All
            || self.expected.iter().any(|of| of.sink == sink)
            || self.compares_visible_rows()
    }

    /// Whether the recorded rows of `sink` are complete, including those from before the savepoint.
    pub(super) fn has_all_rows(&self, sink: &str) -> bool {
        let inherited = self.savepoint.as_ref().filter(|_| self.predecessor.is_none());
        self.keeps_all_rows(sink) && inherited.is_none_or(|of| of.check_has_rows(sink).is_ok())
    }

    /// Whether visible rows are compared with the whole input, because no oracle computes them.
    pub(super) fn compares_visible_rows(&self) -> bool {
        let Scenario { recovery, barriers, .. } = &*self.scenario;
        let has_oracle = recovery.takes_checkpoints() && barriers.mode == Guarantee::ExactlyOnce;
        self.topology.whole_input().is_some() && !has_oracle
    }

    /// Creates a recorder of the requested and expected rows; `None` if no rows are needed.
    pub(super) fn row_recorder(&self) -> Option<Box<RowRecorder>> {
        let keeps_first = self.record.rows >= RowRecording::First;
        if !keeps_first && !self.needs_all_rows() {
            return None;
        }
        let keeps_all = |sink: &str| self.keeps_all_rows(sink);
        let mut recorder = RowRecorder::new(&self.scenario, &self.topology, keeps_first, keeps_all);
        if let Some(savepoint) = self.savepoint.as_ref().filter(|_| self.needs_all_rows()) {
            let rerun = |run: &Setup| {
                run.clone().recording(|record| record.rows = RowRecording::All).run().rows
            };
            let repeated = self.predecessor.as_deref().map(rerun);
            recorder.inherit(repeated.as_ref().unwrap_or(&savepoint.rows));
        }
        Some(Box::new(recorder))
    }
}
