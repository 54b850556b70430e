//! Runs a job without faults under several schedules, and keeps the results for its other seeds.
//!
//! A result depends only on the job, its input and the schedule, so keeping it changes no verdict.

use std::sync::{Arc, PoisonError};

use stormglass_api::component::{Bolt, BoltContext, LookupRequest, Outcome};
use stormglass_api::ids::TaskId;
use stormglass_api::topology::ComponentKind;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_inputs::records;
use stormglass_sim::hash::Mixer;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::Invariant;

pub use self::results::FaultFreeRuns;
pub(super) use self::results::{FaultFreeRun, Schedule};
use crate::outcome::rows::{RowRecording, SinkRows};
use crate::run::{Run, Setup};

pub(crate) mod results;

/// Number of results that are kept. One job needs about ten.
const MAX_KEPT: usize = 24;

/// The runs without faults of one job and input.
pub(super) struct RunsOfJob<'a> {
    pub(super) setup: &'a Setup,
    kept: &'a FaultFreeRuns,
    /// Identifies the job and its input; `None` if the scenario has no text.
    key: Option<u64>,
}

impl<'a> RunsOfJob<'a> {
    /// Returns `None` if the job is not compared with runs without faults.
    pub(super) fn of(setup: &'a Setup) -> Option<Self> {
        Some(RunsOfJob { setup, kept: setup.fault_free.as_ref()?, key: key_of(setup) })
    }

    pub(super) fn get(&self, schedule: Schedule) -> Arc<FaultFreeRun> {
        let Some(key) = self.key else { return Arc::new(run(self.setup, schedule)) };
        let lock = || self.kept.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((.., known)) = lock().iter().find(|kept| (kept.0, kept.1) == (key, schedule)) {
            return Arc::clone(known);
        }
        let result = Arc::new(run(self.setup, schedule));
        let mut kept = lock();
        kept.push_front((key, schedule, Arc::clone(&result)));
        kept.truncate(MAX_KEPT);
        result
    }
}

fn key_of(setup: &Setup) -> Option<u64> {
    let Setup { scenario, plan, log, bugs, .. } = setup;
    let text = scenario.origin.text_and_settings()?;
    let script = scenario.origin.script().map(|parsed| parsed.text());
    let job = (text, script, scenario.cluster.coordinators, &plan.operations, bugs, &log.repeats);
    let mut key = Mixer::new();
    key.text(0, format!("{job:?} {}", records::digest(log)).as_bytes());
    for arrival in log.partitions.iter().flat_map(|partition| partition.arrivals()) {
        key.word(arrival.nanos());
    }
    Some(key.finish64())
}

fn run(origin: &Setup, schedule: Schedule) -> FaultFreeRun {
    let mut setup = origin.clone().without_faults();
    (setup.record.rows, setup.record.skips_repetitions) = (RowRecording::All, true);
    setup.record.omits_file_digest = true;
    (setup.plan.seed, setup.leading) = (0, None);
    setup.plan.forks.clear();
    let scenario = Arc::make_mut(&mut setup.scenario);
    scenario.thresholds.clear();
    scenario.reference_runs = false;
    match schedule {
        Schedule::Seed(seed) => setup.plan.seed = seed,
        Schedule::DaysLater(days) => scenario.clock_shift += Span::hours(24 * days),
        Schedule::Twice(id) => {
            if let ComponentKind::Bolt(bolt) = &setup.topology.component(id).kind {
                let twice = Box::new(Twice(bolt.clone()));
                setup.topology = Arc::new(setup.topology.with_bolt(id, twice));
            }
        }
    }
    let (outcome, (states, _)) = Run::new(setup).finish_with_tables(Instant::FAR);
    let mut invariants = outcome.violations().iter().map(|violation| violation.invariant());
    FaultFreeRun {
        is_comparable: outcome.findings.inconclusive_reasons.is_empty()
            && invariants.all(|invariant| invariant == Invariant::Hazard),
        rows: outcome.rows.iter().map(SinkRows::with_json_members).collect(),
        states,
        harms: outcome.record_outcomes.harms().cloned().collect(),
        results: outcome.results,
    }
}

/// A bolt without timers that executes each tuple twice.
#[derive(Clone, Debug)]
struct Twice(Box<dyn Bolt>);

impl Bolt for Twice {
    fn declare(&self, declarer: &mut Declarer) {
        self.0.declare(declarer);
    }

    fn prepare(&mut self, task: TaskId) {
        self.0.prepare(task);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.0.execute(tuple, cx)?;
        self.0.execute(tuple, cx)
    }

    fn request(&mut self, tuple: &Tuple<'_>) -> Option<LookupRequest> {
        self.0.request(tuple)
    }
}
