//! Reference runs, which test the simulator's own shortcuts.
//!
//! A run may skip quiet time, branch off another run, be scaled down or check only samples. If the
//! scenario asks for it, each shortcut is compared with a simpler run that does not take it. The
//! guide lists them in `find-a-bug.md`. The reference runs for operations need no cluster, because
//! the oracles evaluate them.
//!
//! The other additional runs here are expected to differ, and measure the effect of one cause: the
//! `baseline` and its `branches` have no faults, the run of `fault_model` has none that are out of
//! scope, the experiment of `overload` has faster machines, that of `timeouts` has no timeouts, and
//! [`results_without_expiry`] disables state TTL. The preliminary runs of `aim` find the times of
//! operations, and those of `suspicions` settle warnings. The `fault_free` runs show which are the
//! `stable_rows` of a job and its `running_totals`, for the `comparison` with a run that has
//! faults.
//!
//! A branch is a copy of a run that continues with other faults. A skip jumps over a stretch of
//! virtual time in which the job is idle.

use std::sync::Arc;

use stormglass_format::budget::Name;
use stormglass_format::scenario::AuditScope;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{Finding, Subject};

use super::Run;
use super::setup::{RecordOptions, Setup};
use super::trial::TrialPhase;
use crate::outcome::results::ResultFacts;
use crate::outcome::{LoadFacts, RunOutcome, Verdict};

mod aim;
pub(super) mod baseline;
pub(super) mod branches;
pub(super) mod comparison;
pub(super) mod fault_free;
pub(super) mod fault_model;
mod overload;
pub(super) mod repeated_rows;
mod running_totals;
mod shortfall;
pub(super) mod stable_rows;
pub(super) mod suspicions;
pub(super) mod timeouts;

/// Time for which a branch runs before its digest is compared.
const BRANCH_TRIAL: Span = Span::secs(1);
/// Skipped time that a reference run simulates in full.
const WHOLE_SKIPS: Span = Span::mins(10);
/// The reference run simulates one in this many later skips, because simulating days of idle time
/// would take minutes.
const LATER_SKIPS_ONE_IN: u64 = 100;
/// Share by which the load of a component may depend on the scale.
const SCALE_TOLERANCE: f64 = 0.125;
/// Difference of two busy shares, in millionths, that rounding can cause.
const BUSY_ROUNDING: f64 = 50.0;

impl Run {
    /// Returns the setup from which reference runs start. Returns `None` in preliminary runs and
    /// copies, and if the scenario asks for no reference runs.
    fn origin_of_references(&self) -> Option<&Setup> {
        self.origin.as_deref().filter(|origin| origin.scenario.reference_runs)
    }

    /// Returns a copy that starts no further runs, and does not end as a trial.
    pub(super) fn plain_copy(&self) -> Run {
        let (origin, baseline_at, branch, unskipped) = Default::default();
        Run { origin, baseline_at, branch, unskipped, trial: TrialPhase::Inactive, ..self.clone() }
    }

    /// Returns a copy of the run of which only the timing is used.
    pub(super) fn unchecked_copy(&mut self) -> Run {
        let observer = self.observer_mut();
        let (trace, rows) = (observer.trace.take(), observer.rows.take());
        let mut copy = self.plain_copy();
        let observer = self.observer_mut();
        (observer.trace, observer.rows) = (trace, rows);
        Arc::make_mut(&mut copy.first.cluster.setup).fail_fast = false;
        baseline::keep_only_timing(&mut copy.first);
        copy
    }

    /// Forks a fault-free branch before a fault, as the baseline of the recovery time if that is
    /// measured. The branch before the first fault is checked against a reference run.
    pub(super) fn branch_without_faults(&mut self) {
        let is_first = self.first.faults.states.iter().all(|fault| fault.resolved.is_none());
        if !is_first && self.first.rejoined_at.is_none() {
            return;
        }
        let mut branch = self.unchecked_copy();
        branch.observer_mut().cancel_triggers();
        branch.first.faults.cancel_from(self.now());
        if is_first {
            self.check_branch(&branch);
        }
        let is_baseline = baseline::branch_time(&self.first.cluster.setup).is_some();
        if is_baseline && self.observer().metrics.timeliness.is_some() {
            self.branch = Some(Arc::new(branch));
            baseline::defer(&mut self.first);
        }
    }

    /// Checks that a branch has the same digest as a fault-free run from the start, shortly after
    /// the fork.
    fn check_branch(&mut self, branch: &Run) {
        let Some(origin) = self.origin_of_references() else { return };
        let mut reference = Run::start(origin.clone().without_faults());
        baseline::keep_only_timing(&mut reference.first);
        let (mut branch, until) = (branch.clone(), self.now() + BRANCH_TRIAL);
        // Skips end before planned faults, so only runs without any have the same events.
        let simulate = |run: &mut Run| run.advance(until) && run.first.quiet.facts.is_empty();
        if simulate(&mut branch) && simulate(&mut reference) {
            let finding = Finding::BranchDiffers { branched: self.now().since(Instant::ZERO) };
            self.on_reference_compared(branch.digest() == reference.digest(), finding);
        }
    }

    /// Compares a branch into which a fault is injected with a whole run. Only studies use such
    /// branches, and their jobs are described by `topology.vertices`.
    pub(super) fn check_fault_branch(&mut self) {
        let origin = self
            .origin_of_references()
            .filter(|origin| !origin.scenario.topology.vertices.is_empty());
        if let Some((branched, is_equal)) = origin.and_then(branches::compare_with_whole_run) {
            self.on_reference_compared(is_equal, Finding::BranchDiffers { branched });
        }
    }

    /// Compares the load of each component at two scales. Runs with replays are left out, because
    /// replays add a random amount of load.
    pub(super) fn check_scale(&mut self) {
        let references =
            self.origin_of_references().into_iter().flat_map(|origin| &origin.scale_references);
        let mut runs = Vec::from_iter(references.map(|reference| reference.clone().run()));
        let failing = Vec::from_iter(runs.iter().filter(|run| run.verdict == Verdict::Failed));
        if let [only] = failing[..] {
            let scale = only.input.scale.unwrap_or(1);
            self.on_reference_compared(false, Finding::ScaleFails { scale });
        }
        runs.retain(|run| run.passes_or_is_vacuous() && run.flow.replayed == 0);
        let [coarse, fine] = &runs[..] else { return };
        for (coarse_facts, fine_facts) in coarse.components.iter().zip(&fine.components) {
            let (load, expected) =
                (offered_load(coarse, &coarse_facts.all), offered_load(fine, &fine_facts.all));
            let is_equal = (load - expected).abs() <= expected * SCALE_TOLERANCE + BUSY_ROUNDING;
            let (place, percent) =
                (Name(coarse_facts.component.clone()), (100.0 * load / expected.max(1.0)) as u64);
            self.on_reference_compared(is_equal, Finding::ScaleDiffers { place, percent });
        }
    }

    /// Compares the run with a reference run that has not skipped, before the run skips until
    /// `end`.
    pub(super) fn check_skip(&mut self, end: Instant) {
        // A copy must not leave the rehearsal of an upstream job, or meet losses that skips omit.
        let has_reference =
            self.origin_of_references().is_some_and(|origin| origin.upstream.is_none())
                && !self.first.quiet.facts.omits_lost_heartbeats;
        if !has_reference {
            return;
        }
        let (now, skipped) = (self.now(), self.first.quiet.facts.skipped);
        // `followed` is how much of this skip the reference run simulates: what is left of
        // `WHOLE_SKIPS`, or all of it for a sample of the skips.
        let followed = (now + WHOLE_SKIPS).since(now + skipped);
        let is_sampled = self.world().events().is_multiple_of(LATER_SKIPS_ONE_IN);
        let followed = if is_sampled { end.since(now) } else { followed };
        if followed.is_zero() {
            self.unskipped = None;
            return;
        }
        let is_whole = end <= now + followed;
        let end = end.min(now + followed);
        // Random delays decide a recovery, so each disturbance is followed by a new reference run.
        let disturbances =
            |run: &Run| (run.first.faults.healed_at, run.observer().activity.disturbed_at);
        let reusable =
            self.unskipped.take().filter(|reference| disturbances(reference) == disturbances(self));
        let mut reference =
            reusable.map_or_else(|| self.copy_without_skips(), Arc::unwrap_or_clone);
        // Both runs must have taken their last step at the same time, give or take the shift that
        // skips can cause. Clocks do not drift in skipped time.
        let scenario = &self.first.cluster.setup.scenario;
        let drift = (skipped + end.since(now)).scale(scenario.clock.drift.0.into(), 1_000_000);
        let shift = self.first.quiet.max_shift(scenario) + drift;
        let stepped_at = self.observer().activity.stepped_at;
        if stepped_at + shift * 2 <= end
            && (reference.advance(end - shift) || reference.world().exceeded().is_none())
            // Retention can drop a record early if the clocks of the brokers drift apart.
            && (drift.is_zero() || !reference.observer().checkers.has_lost_needed_records())
        {
            let reference_stepped_at = reference.observer().activity.stepped_at;
            let is_equal = stepped_at.max(reference_stepped_at)
                <= stepped_at.min(reference_stepped_at) + shift;
            let [until, worked, reference_worked] =
                [end, stepped_at, reference_stepped_at].map(|at| at.since(Instant::ZERO));
            self.on_reference_compared(
                is_equal,
                Finding::SkipDiffers { until, worked, reference_worked },
            );
        }
        self.unskipped = is_whole.then(|| Arc::new(reference));
    }

    fn copy_without_skips(&mut self) -> Run {
        let mut copy = self.unchecked_copy();
        copy.first.quiet.is_on = false;
        // Skipped time has no buggify points.
        for event in &self.first.cluster.setup.plan.buggify_points {
            copy.first.cluster.world.enable_buggify_point(*event, 0);
        }
        copy
    }

    fn on_reference_compared(&mut self, is_equal: bool, finding: Finding) {
        self.has_compared_reference = true;
        if !is_equal {
            self.observer_mut().checkers.report(Subject::Cluster, finding);
        }
    }

    /// Returns the setup of the same run with whole tables. It serves as the reference run for one
    /// that checked only samples, or finds the rows behind a wrong checksum.
    pub(super) fn unsampled(&self) -> Option<Setup> {
        let is_reference = self.origin_of_references().is_some_and(|origin| {
            origin.uses_checksums() || !origin.scenario.audits_all(origin.log.len())
        });
        let origin = self
            .origin
            .as_deref()
            .filter(|_| is_reference || self.observer().checkers.needs_tables())?;
        let mut setup = Setup { fail_fast: self.first.cluster.setup.fail_fast, ..origin.clone() };
        setup.record.tables = true;
        if is_reference {
            Arc::make_mut(&mut setup.scenario).audit = AuditScope::All;
        }
        Some(setup)
    }

    /// Compares the outcome of this run, unless it has panicked, with that of [`Run::unsampled`].
    pub(super) fn difference_of_sample(
        &self,
        sampled: Option<&RunOutcome>,
        whole: &RunOutcome,
    ) -> Option<Finding> {
        let seed = whole.seed;
        let is_failed = sampled.is_none_or(|outcome| !outcome.violations().is_empty());
        let is_final = !self.observer().checkers.needs_tables();
        if is_failed && is_final && whole.verdict == Verdict::Passed {
            return Some(Finding::SampleDiffers { seed });
        }
        let is_repeated = sampled.is_some_and(|outcome| outcome.digest == whole.digest);
        (!is_repeated && whole.violations().is_empty() && !whole.is_outside_model())
            .then_some(Finding::RehearsalDiffers { seed })
    }
}

/// Returns the busy time of a component in millionths of the input's duration.
fn offered_load(run: &RunOutcome, load: &LoadFacts) -> f64 {
    let seconds = 1e3 * load.executed as f64 / load.throughput.max(1) as f64;
    load.busy as f64 * seconds / run.input.duration.max(Span::millis(1)).as_secs_f64()
}

impl Setup {
    /// Runs a SQL job again with state that does not expire, to find the rows that expiry changes.
    pub(super) fn results_without_expiry(self) -> Option<Vec<ResultFacts>> {
        let mut setup = Setup { record: RecordOptions::default(), fail_fast: false, ..self };
        if let Some(hosted) = &JobOracle::of(&setup.topology)?.hosted {
            setup.suspends_expiry = hosted.engine.can_suspend_expiry().ok()?;
            return setup.suspends_expiry.then(|| setup.run().results);
        }
        let deployed = setup.upgrade.iter_mut().flat_map(|upgrade| &mut upgrade.topologies);
        for topology in deployed.chain([&mut setup.topology]) {
            let without_ttl = JobOracle::of(topology).map(|oracle| oracle.without_expiry(topology));
            if let Some(without_ttl) = without_ttl {
                *topology = Arc::new(without_ttl);
            }
        }
        setup.record.tables = true;
        Arc::make_mut(&mut setup.scenario).audit = AuditScope::All;
        Some(Run::start(setup).finish().results)
    }
}
