//! Shares one fault-free run between the steady-state measurement of a job and all of its failures,
//! which are forked from that run.
//!
//! A job that falls behind, restarts again or violates an invariant gets complete runs instead.
//!
//! A *branch* is one such fork. The *scale* is the number of real records that one simulated record
//! stands for. It depends on the length of the input, and a branch needs a shared run of the same
//! scale. Times are in seconds.

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::FaultBranches;
use stormglass_sim::time::Instant;

use super::{FailoverStudy, MAX_LOAD, Outage, SteadyState, at_scale_of, peak_load, span};

/// Largest ratio between the lengths of two inputs for which the same scale is chosen.
const SCALE_STEP: f64 = 2.5;

#[derive(Clone, Debug)]
pub(super) struct SharedRun {
    branches: FaultBranches,
    scale: u64,
    /// Duration of the input.
    input: f64,
}

fn instant(seconds: f64) -> Instant {
    Instant::ZERO + span(seconds)
}

impl FailoverStudy<'_> {
    /// Runs a job without faults for `seconds`, and returns the shared run and its outcome. The
    /// scale of `scenario` is that for an input of `planned` seconds. Returns `None` if the job
    /// needs complete runs instead.
    pub(super) fn start_shared_run(
        &self,
        scenario: &Scenario,
        planned: f64,
        seconds: f64,
    ) -> Result<Option<(SharedRun, RunOutcome)>, Diagnostic> {
        if peak_load(scenario) > MAX_LOAD || scenario.checkpoint.are_off() {
            return Ok(None);
        }
        let input = planned * SCALE_STEP;
        // A stated scale can leave too many records for a longer input.
        let longer = self.scenario_of(scenario, seconds, input);
        let Ok(job) = longer.and_then(|longer| at_scale_of(&longer, scenario)) else {
            return Ok(None);
        };
        let setup = self.setup(&job)?.recording(|record| record.history = true);
        Ok(FaultBranches::new(setup, instant(seconds)).and_then(|mut branches| {
            let outcome = branches.steady_outcome().filter(|run| run.checkpoints.completed > 0)?;
            let busiest = outcome.components.iter().map(|component| component.busiest).max()?;
            let shared = SharedRun { branches, scale: job.effective_scale(), input };
            (busiest as f64 <= MAX_LOAD * 1e6).then_some((shared, outcome))
        }))
    }

    /// Simulates a failure as a branch of `shared`, which is replaced if it has another scale.
    pub(super) fn branched_outage(
        &self,
        steady: &SteadyState,
        at: f64,
        input: f64,
        shared: &mut Option<SharedRun>,
    ) -> Result<Option<Outage>, Diagnostic> {
        // The return of the worker can restart a job that has recovered.
        if steady.scenario.cluster.spread_tasks {
            return Ok(None);
        }
        let job = self.scenario_of(&steady.scenario, at, input)?;
        (self.on_run)(&job);
        let scale = job.effective_scale();
        if !shared.as_ref().is_some_and(|run| run.scale == scale && run.input >= input) {
            let branches = FaultBranches::new(self.setup(&job)?, instant(at));
            *shared = branches.map(|branches| SharedRun { branches, scale, input });
        }
        Ok(shared.as_mut().and_then(|run| {
            let (recovery, restarts) = run.branches.recover(instant(at), instant(input))?;
            let outage = Outage::new(at, input, scale, &recovery, &restarts)?;
            Some(Outage { is_branch: true, ..outage })
        }))
    }
}

#[cfg(test)]
mod tests {
    use stormglass_topologies::Registry;

    use super::*;
    use crate::failover::{FailureKind, NoRecovery};

    const JOB: &str = "name = 'job'
        input = { rate = '10/s', partitions = 2, for = '2min' }
        cluster = { profile = 'flink', workers = 2, restart-delay = '25s' }
        checkpoint = { interval = '15s', timeout = '10min' }
        [topology]
        name = 'job'
        vertices.read = { tasks = 2 }
        vertices.sum = { tasks = 2, inputs.read = 'hash', cpu = '80ms', state = '10MB' }";

    fn job(setting: &str) -> Scenario {
        Scenario::parse_with(JOB, "job.toml", &[setting]).unwrap()
    }

    #[test]
    #[ignore = "slow: a few seconds"]
    fn medium_a_branch_recovers_as_a_whole_run_does() {
        let registry = Registry::default();
        for (loss, setting) in [
            (FailureKind::Machine, "checkpoint.interval=15s"),
            (FailureKind::Process, "checkpoint.interval=1s"),
            (FailureKind::Process, "topology.vertices.sum.sink=idempotent"),
        ] {
            let study = FailoverStudy::new(&registry, loss, 1, &|_| {});
            let steady = study.steady_state(&job(setting)).unwrap().0.unwrap();
            let mut shared = steady.shared.clone();
            assert!(shared.is_some(), "{setting}");
            for at in [steady.latest_at, steady.moment(2)] {
                let whole = study.whole_outage(&steady, at).unwrap().unwrap();
                let branch = study.branched_outage(&steady, at, whole.input, &mut shared);
                let branch = branch.unwrap().expect(setting);
                let error = (branch.recovery / whole.recovery - 1.0).abs();
                assert!(branch.resumed == whole.resumed && error < 0.01, "{branch:?} {whole:?}");
            }
        }
    }

    #[test]
    fn the_first_input_outlasts_a_recovery_that_snapshots_slow_down() {
        let registry = Registry::default();
        let study = FailoverStudy::new(&registry, FailureKind::Machine, 1, &|_| {});
        let tried = study.probe(job("topology.vertices.sum.snapshot-cpu=7s")).unwrap();
        let (worst, allowed) =
            (tried.worst.unwrap(), tried.steady.unwrap().estimate_recovery(&study.failure));
        assert!(worst.recovery < allowed, "{worst:?} {allowed}");
    }

    #[test]
    fn a_whole_run_corrects_a_branch() {
        let registry = Registry::default();
        let study = FailoverStudy::new(&registry, FailureKind::Machine, 1, &|_| {});
        let mut tried = study.probe(job("checkpoint.interval=15s")).unwrap();
        let branch = tried.worst.unwrap();
        tried.worst = Ok(Outage { recovery: 1.0, ..branch });
        let whole = study.confirm(tried).unwrap().worst.unwrap();
        assert!(branch.is_branch && !whole.is_branch);
        assert!((whole.recovery / branch.recovery - 1.0).abs() < 0.05, "{branch:?} {whole:?}");
    }

    #[test]
    #[ignore = "slow: many or long runs"]
    fn a_branch_does_not_hide_a_transaction_that_expires() {
        let registry = Registry::default();
        let study = FailoverStudy::new(&registry, FailureKind::Machine, 1, &|_| {});
        let job = job("sink.transaction-timeout=20s");
        let steady = study.steady_state(&job).unwrap().0.unwrap();
        // The checkpoint completes, and the worker is lost before it commits.
        let at = steady.settled_at - 0.001;
        let outage = study.outage(&steady, at, &mut steady.shared.clone()).unwrap();
        assert_eq!(outage.err(), Some(NoRecovery::InvariantViolated));
    }
}
