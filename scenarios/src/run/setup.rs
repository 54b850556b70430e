//! Inputs and options of a run. `prepare` creates them from a scenario.
//!
//! A run can involve several jobs: an upstream job that publishes the input topic, jobs that are
//! submitted later, and the successive deployments of an upgraded job. A topic is sealed when its
//! publisher has finished, which ends the input of its reader.

use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::{InputLog, PartitionEnd, PartitionLog};
use stormglass_api::planted::PlantedBug;
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::deployments::{DeployedJob, Deployments};
use stormglass_cluster::cluster::topics_between_jobs::PublishedTopic;
use stormglass_format::host::Hosting;
use stormglass_format::plan::{Plan, PlannedOperation};
use stormglass_format::scenario::{
    Guarantee, InputSource, JobIdentity, Metric, Redeployment, Scenario,
};
use stormglass_inputs::records;
use stormglass_inputs::rows::ExpectedRows;
use stormglass_runner::signature::Signature;
use stormglass_sim::hash::Digest;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::Invariant;

use crate::outcome::TopicFacts;
use crate::outcome::rows::{RowRecorder, RowRecording};
use crate::run::host::{Host, HostedOperators};
use crate::run::inspect::memory::process::NewProcess;
use crate::run::reference_runs::fault_free::results::FaultFreeRuns;
use crate::run::savepoint::Savepoint;
use crate::run::savepoint::old_run::OldRun;
use crate::trace::Focus;

/// Number of records from which a run compares results by their checksums.
const MIN_RECORDS_FOR_CHECKSUMS: u64 = 10_000;

/// Inputs and options of a run.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The scenario, with its random choices drawn for the seed.
    pub scenario: Arc<Scenario>,
    /// The topology that the scenario describes.
    pub topology: Arc<Topology>,
    /// The input. It lacks the records of `upstream`, which [`Setup::read_input`] adds.
    pub log: InputLog,
    /// All published records, if the input topic was compacted.
    pub published: Option<InputLog>,
    /// Facts about the topic of another job, once `log` has its records.
    pub topic: Option<TopicFacts>,
    /// The job that publishes the input during the run.
    pub upstream: Option<Arc<Upstream>>,
    /// The notes about the job that publishes the input.
    pub upstream_notes: UpstreamNotes,
    /// Seed and faults.
    pub plan: Plan,
    /// For each `[[fault]]` of the scenario, the number of faults that it has added to the start of
    /// `plan`. Empty if the plan was given instead of generated.
    pub repetitions: Vec<usize>,
    /// The planted bugs that are enabled.
    pub bugs: Vec<PlantedBug>,
    /// The optional parts of the outcome to record.
    pub record: RecordOptions,
    /// The steps that [`RecordOptions::trace`] keeps even in a long run.
    pub focus: Focus,
    /// The rows that sinks must have published in the end.
    pub expected: Arc<[ExpectedRows]>,
    /// Whether the job has rules that must hold after each commit, and this run checks them.
    pub has_always_rules: bool,
    /// The runs without faults with which the rows are compared, if they are.
    pub fault_free: Option<Arc<FaultFreeRuns>>,
    /// The means to execute the job's code in a new process, if it is the user's Rust code.
    pub new_process: Option<Arc<dyn NewProcess>>,
    /// Whether the run ends soon after the first violation. The final checks still run, and may
    /// find other violations.
    pub fail_fast: bool,
    /// The failure to list first if the run has several. `fail_fast` then ignores the others.
    pub leading: Option<Signature>,
    /// Within a run: the state from which the current deployment has started, if any.
    pub savepoint: Option<Arc<Savepoint>>,
    /// With the operation `upgrade`: all deployments. `topology` is that of the last, or within a
    /// run that of the current one.
    pub upgrade: Option<UpgradeSetup>,
    /// The host that executes user code outside the simulator, if the job has such code.
    pub host: Option<Arc<dyn Host>>,
    /// Whether a hosted script runs without a time to live, to find the rows that expiry changes.
    pub suspends_expiry: bool,
    /// With `reference-runs`: a scaled job without faults and operations, at its scale and at half
    /// of it.
    pub scale_references: Vec<Setup>,
    /// Topologies that are submitted to the running cluster.
    pub submitted: Vec<Submission>,
}

/// The deployments of a job that is upgraded.
#[derive(Clone, Debug)]
pub struct UpgradeSetup {
    pub(super) topologies: Vec<Arc<Topology>>,
    /// The operations of all deployments. Each upgrade ends one.
    pub(super) operations: Vec<PlannedOperation>,
    /// Index of the current deployment.
    pub(super) index: usize,
    /// The deployments before it.
    pub(super) old_run: Option<Arc<OldRun>>,
}

impl UpgradeSetup {
    pub(super) fn operations_of(&self, deployment: usize) -> &[PlannedOperation] {
        let mut slices = self.operations.split_inclusive(|planned| planned.operation.is_upgrade());
        slices.nth(deployment).unwrap_or_default()
    }

    fn redeployments(&self) -> impl Iterator<Item = Redeployment> {
        self.operations.iter().filter_map(|planned| planned.operation.redeployment())
    }
}

/// Selects the optional parts of an outcome. No option changes the run or its digest.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordOptions {
    /// Control-plane observations, for a timeline.
    pub control_events: bool,
    /// The period whose protocol steps are kept.
    pub steps: Option<Between<Instant>>,
    /// The cause of each kernel event.
    pub causes: bool,
    /// Time series, checkpoints and process lifetimes, for plots.
    pub history: bool,
    /// Omits checkpoints from the history, because their memory use grows with the run's length.
    pub brief_history: bool,
    /// The steps of all tasks, for the lineage of records.
    pub trace: bool,
    /// Limits the trace to what the HTML report of a passing run shows.
    pub brief_trace: bool,
    /// The rows that sinks publish.
    pub rows: RowRecording,
    /// The whole tables of sinks, for the checkers. Otherwise a large run keeps their checksums,
    /// and repeats itself with this option if one is wrong.
    pub tables: bool,
    /// The number of times that each disabled planted bug was reached.
    pub disabled_bugs: bool,
    /// The number of times that each edge case has arrived at a built-in operator.
    pub edge_cases: bool,
    /// The recovery time, which needs a second run without faults. A threshold on the recovery
    /// time implies it.
    pub recovery_time: bool,
    /// Panics if a run without planted bugs violates an identity. Our own tests set it.
    pub asserts_identities: bool,
    /// Skips the repetitions that check whether subprocesses and a failed run are reproducible.
    pub skips_repetitions: bool,
    /// Leaves out [`Setup::file_digest`], which reads the whole input again. A case needs it.
    pub omits_file_digest: bool,
}

/// A topology that is submitted to the running cluster.
#[derive(Clone, Debug)]
pub struct Submission {
    /// Time of the submission.
    pub at: Instant,
    /// The topology, with its input and its operations.
    pub setup: Setup,
}

/// The job that publishes the input of another.
#[derive(Clone, Debug)]
pub struct Upstream {
    pub(super) setup: Setup,
    pub(super) topic: PublishedTopic,
    /// Time for which records arrive at the first job of the chain, or in another topic. Fault
    /// times refer to it.
    pub(super) duration: Span,
    /// The moment at which the topic was sealed in the preliminary run.
    pub(super) seal: Option<Seal>,
}

/// Facts about the job that publishes the input, whether the reader gets a copy or not.
#[derive(Clone, Debug, Default)]
pub struct UpstreamNotes {
    pub(super) file_digest: Option<Digest>,
    /// Warnings about its settings that have no effect.
    pub(super) warnings: Vec<Warning>,
}

/// The time at which a topic was sealed, and the world's digest at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seal {
    pub(super) at: Instant,
    pub(super) digest: Digest,
}

/// Returns `log` with `records` in its first partitions.
pub(super) fn with_topic(log: &InputLog, records: Vec<Vec<Record>>, end: PartitionEnd) -> InputLog {
    let others = log.partitions[records.len()..].iter().cloned();
    let topic = records.into_iter().map(|records| PartitionLog::part(0, records, end));
    InputLog { partitions: topic.chain(others).collect(), ..log.clone() }
}

/// Returns the source of a script's table, and its records with their positions in the topic.
pub(super) fn table_input<'a>(
    scenario: &'a Scenario,
    topology: &'a Topology,
    log: &'a InputLog,
    table: &str,
) -> Option<(&'a InputSource, impl Iterator<Item = (Record, Root)> + use<'a>)> {
    let spout = topology.find(table)?;
    let logs = log.partitions.get(spout.partitions.start.into()..spout.partitions.end.into())?;
    let records = spout.partitions.clone().zip(logs).flat_map(move |(number, log)| {
        log.records()
            .zip((0..).map(move |offset| spout.position_of(Root::new(Partition(number), offset))))
    });
    Some((&scenario.place_of(Partition(spout.partitions.start)).settings.source, records))
}

impl Setup {
    /// Returns the setup with modified recording options.
    #[must_use]
    pub fn recording(mut self, change: impl FnOnce(&mut RecordOptions)) -> Setup {
        change(&mut self.record);
        self
    }

    /// Returns the number from which the run draws its random values.
    pub(crate) fn random_seed(&self) -> u64 {
        self.scenario.offset_seed(self.plan.seed)
    }

    /// Returns the digest of the records, unless they were generated. For a topic, these are the
    /// records that the first job of the chain reads.
    pub fn file_digest(&self) -> Option<Digest> {
        match self.scenario.input.source {
            InputSource::Words { .. } => None,
            _ if self.scenario.has_recorded_source() => None,
            InputSource::Topic { .. } => self.upstream_notes.file_digest,
            _ => Some(records::digest(&self.log)),
        }
    }

    /// Returns the duration of the input, to which the times of the scenario refer.
    pub fn input_duration(&self) -> Span {
        let own = || self.scenario.working_time(records::duration(&self.log));
        self.upstream.as_ref().map_or_else(own, |upstream| upstream.duration)
    }

    /// Whether the job cannot be checked, because the job that publishes its input has failed or
    /// has not run yet.
    pub(super) fn lacks_input(&self) -> bool {
        self.topic.as_ref().map_or(self.upstream.is_some(), |topic| !topic.held)
    }

    pub(crate) fn hosted_operators(&self) -> Option<HostedOperators> {
        self.host.as_ref()?.describe(&self.topology)
    }

    /// Returns the index of the current deployment.
    pub(super) fn deployment(&self) -> usize {
        self.upgrade.as_ref().map_or(0, |upgrade| upgrade.index)
    }

    /// Returns the step to the next deployment, if there is one.
    pub(super) fn next_redeployment(&self) -> Option<Redeployment> {
        let upgrade =
            self.upgrade.as_ref().filter(|upgrade| upgrade.index + 1 < upgrade.topologies.len())?;
        upgrade.redeployments().nth(upgrade.index)
    }

    pub(super) fn deployments(&self) -> Deployments {
        let drains = |operations: &[PlannedOperation]| {
            operations.iter().any(|planned| planned.operation.drains())
        };
        let Some(upgrade) = &self.upgrade else {
            let (topology, drains) = (Arc::clone(&self.topology), drains(&self.plan.operations));
            return Deployments(Arc::new([DeployedJob { topology, job_id: 0, drains }]));
        };
        let jobs = upgrade.topologies.iter().enumerate().map(|(index, topology)| {
            let earlier = upgrade.redeployments().take(index);
            DeployedJob {
                topology: Arc::clone(topology),
                job_id: earlier.filter(|how| how.job_id == JobIdentity::New).count() as u16,
                drains: drains(upgrade.operations_of(index)),
            }
        });
        Deployments(jobs.collect())
    }

    pub(super) fn old_run(&self) -> Option<&OldRun> {
        self.upgrade.as_ref()?.old_run.as_deref()
    }

    /// Whether the job cannot run, because it lacks its input or the savepoint of an upgrade.
    pub(super) fn cannot_start(&self) -> bool {
        self.lacks_input() || self.old_run().is_some_and(|old| !old.facts.has_started)
    }

    /// Whether this job or one before it has faults or buggify points.
    pub fn has_faults(&self) -> bool {
        !(self.plan.faults.is_empty() && self.plan.buggify_points.is_empty())
            || self.upstream.as_ref().is_some_and(|upstream| upstream.setup.has_faults())
    }

    /// Whether further runs may look for a violation of this invariant. A candidate of the shrinker
    /// looks only for the failure that it must keep.
    pub(super) fn searches_for(&self, invariant: Invariant) -> bool {
        !self.record.skips_repetitions
            || self.leading.as_ref().is_some_and(|leading| leading.invariant == invariant.name())
    }

    pub(super) fn needs_recovery_time(&self) -> bool {
        let mut thresholds = self.scenario.thresholds.iter();
        self.record.recovery_time
            || thresholds.any(|threshold| threshold.metric == Metric::RecoveryTimeMax)
            || self.submitted.iter().any(|other| other.setup.needs_recovery_time())
    }

    /// Returns the same job, input, seed and operations without faults and buggify points.
    pub fn without_faults(mut self) -> Setup {
        self.plan.faults.clear();
        self.plan.buggify_points.clear();
        self.plan.trial = None;
        for other in &mut self.submitted {
            other.setup = other.setup.clone().without_faults();
        }
        if let Some(upstream) = self.upstream.as_mut().map(Arc::make_mut) {
            upstream.setup = upstream.setup.clone().without_faults();
        }
        (self.record, self.expected) = Default::default();
        self.has_always_rules = false;
        (self.fault_free, self.new_process) = (None, None);
        self.fail_fast = false;
        self
    }

    /// Whether the checkers keep only checksums of the sinks' rows. If so, no other run may
    /// continue from their state.
    pub(super) fn uses_checksums(&self) -> bool {
        let has_operations = !self.plan.operations.is_empty();
        let records = self.log.len();
        let is_large = records >= MIN_RECORDS_FOR_CHECKSUMS || !self.scenario.audits_all(records);
        is_large
            && !(self.record.tables || has_operations || self.compares_visible_rows())
            && !self.evaluates_queries()
            && self.upgrade.is_none()
    }

    /// Whether SQL sinks keep their rows, to be compared with their batch results.
    fn evaluates_queries(&self) -> bool {
        self.topology.is_sql()
            && (self.record.tables
                || self.scenario.hosting() == Hosting::Script
                || self.scenario.audits_all(self.log.len()))
    }

    /// Whether this run records every row that it publishes to `sink`.
    pub(super) fn has_all_rows(&self, sink: &str) -> bool {
        self.record.rows == RowRecording::All
            || self.plan.trial.is_some()
            || self.topology.externals().next().is_some()
            || self.expected.iter().any(|rows| rows.sink == sink)
            || self.has_always_rules
            // Few scripts need the comparison, so those are repeated to get their rows.
            || self.fault_free.is_some() && self.has_faults() && !self.topology.is_sql()
            || self.compares_visible_rows()
    }

    /// Whether visible rows are compared with the whole input, because no oracle has all of them.
    pub(super) fn compares_visible_rows(&self) -> bool {
        let Scenario { recovery, checkpoint, .. } = &*self.scenario;
        let has_oracle = recovery.takes_checkpoints() && checkpoint.mode == Guarantee::ExactlyOnce;
        // The upsert sink of a script can keep rows that a failed attempt wrote.
        let has_upserts = self.scenario.origin.script().is_some()
            && self.scenario.topology.sinks.values().any(|delivery| delivery.is_keyed());
        let shows_replays =
            self.evaluates_queries() && self.topology.sinks().any(|sink| !sink.has_transactions());
        self.topology.whole_input().is_some() && (!has_oracle || has_upserts || shows_replays)
    }

    /// Creates a recorder of the requested and expected rows; `None` if no rows are needed.
    /// `read` is a sink whose topic another job reads.
    pub(super) fn row_recorder(&self, read: Option<&str>) -> Option<Box<RowRecorder>> {
        let keeps_first = self.record.rows >= RowRecording::First;
        let keeps_all = |sink: &str| self.has_all_rows(sink) || read == Some(sink);
        if !keeps_first && !self.topology.sinks().any(|sink| keeps_all(&sink.name)) {
            return None;
        }
        let recorder = RowRecorder::new(&self.scenario, &self.topology, keeps_first, keeps_all);
        Some(Box::new(recorder))
    }
}
