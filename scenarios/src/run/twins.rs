//! Twins: the plainer runs that the shortcuts of a run must equal, if the scenario asks for them.
//! The guide lists them in `find-a-bug.md`. Those of operations need no cluster: the references
//! evaluate them.
//!
//! Other second runs may differ, and so measure a cause: the `baseline` and its `branches` have no
//! faults, the trial of `overload` is faster, and [`results_without_expiry`] keeps all state.
//! The rehearsals of `aim` find the times of operations.

use std::sync::Arc;

use stormglass_format::budget::Name;
use stormglass_format::scenario::AuditScope;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{Finding, Subject};

use super::Run;
use super::setup::{RecordOptions, Setup};
use crate::outcome::results::ResultFacts;
use crate::outcome::{LoadFacts, RunOutcome, Verdict};

mod aim;
pub(super) mod baseline;
pub(super) mod branches;
mod overload;
mod shortfall;

/// Time for which a branch runs before its digest is compared.
const BRANCH_TRIAL: Span = Span::secs(1);
/// Skipped time that a twin simulates in full.
const WHOLE_SKIPS: Span = Span::mins(10);
/// The twin simulates one of this many later skips. Days would take minutes.
const LATER_SKIPS_ONE_IN: u64 = 100;
/// Share by which the load of a component may depend on the scale.
const SCALE_TOLERANCE: f64 = 0.125;
/// Difference of two busy shares, in millionths, that rounding can cause.
const BUSY_ROUNDING: f64 = 50.0;

impl Run {
    /// Returns the setup from which twins start. Rehearsals and copies have none.
    fn origin_of_twins(&self) -> Option<&Setup> {
        self.origin.as_deref().filter(|origin| origin.scenario.twins)
    }

    /// Returns a copy of the run of which only the timing is used.
    fn unjudged_copy(&mut self) -> Run {
        let observer = self.observer_mut();
        let (trace, rows) = (observer.trace.take(), observer.rows.take());
        let mut copy =
            Run { origin: None, baseline_at: None, branch: None, unskipped: None, ..self.clone() };
        let observer = self.observer_mut();
        (observer.trace, observer.rows) = (trace, rows);
        Arc::make_mut(&mut copy.first.cluster.setup).fail_fast = false;
        baseline::keep_only_timing(&mut copy.first);
        copy
    }

    /// Branches off before the first fault, for the recovery time and for its own twin.
    pub(super) fn branch_without_faults(&mut self) {
        if self.first.faults.states.iter().any(|fault| fault.resolved.is_some()) {
            return;
        }
        let mut branch = self.unjudged_copy();
        branch.observer_mut().cancel_triggers();
        branch.first.faults.cancel_from(self.now());
        self.check_branch(&branch);
        let is_baseline = baseline::branch_time(&self.first.cluster.setup).is_some();
        if is_baseline && self.observer().metrics.timeliness.is_some() {
            self.branch = Some(Arc::new(branch));
            baseline::defer(&mut self.first);
        }
    }

    fn check_branch(&mut self, branch: &Run) {
        let Some(origin) = self.origin_of_twins() else { return };
        let mut twin = Run::start(origin.clone().without_faults());
        baseline::keep_only_timing(&mut twin.first);
        let (mut branch, until) = (branch.clone(), self.now() + BRANCH_TRIAL);
        // Skips end before planned faults, so only runs without any have the same events.
        let simulate = |run: &mut Run| run.advance(until) && run.first.quiet.facts.is_empty();
        if simulate(&mut branch) && simulate(&mut twin) {
            let finding = Finding::BranchDiffers { branched: self.now().since(Instant::ZERO) };
            self.on_twin_compared(branch.digest() == twin.digest(), finding);
        }
    }

    /// Compares the branches of studies, which run jobs of vertices, with a whole run.
    pub(super) fn check_fault_branch(&mut self) {
        let origin = self.origin_of_twins().filter(|it| !it.scenario.topology.vertices.is_empty());
        if let Some((branched, is_equal)) = origin.and_then(branches::compare_with_whole_run) {
            self.on_twin_compared(is_equal, Finding::BranchDiffers { branched });
        }
    }

    /// Compares the load of each component at two scales. Replays would add to it by chance.
    pub(super) fn check_scale(&mut self) {
        let twins = self.origin_of_twins().into_iter().flat_map(|origin| &origin.scale_twins);
        let mut calm = Vec::from_iter(twins.map(|twin| twin.clone().run()));
        let broken = Vec::from_iter(calm.iter().filter(|run| run.verdict == Verdict::Broken));
        if let [only] = broken[..] {
            let scale = only.input.scale.unwrap_or(1);
            self.on_twin_compared(false, Finding::ScaleBreaks { scale });
        }
        calm.retain(|run| run.holds_or_is_vacuous() && run.flow.replayed == 0);
        let [coarse, fine] = &calm[..] else { return };
        for (own, other) in coarse.components.iter().zip(&fine.components) {
            let (load, expected) = (offered_load(coarse, &own.all), offered_load(fine, &other.all));
            let is_equal = (load - expected).abs() <= expected * SCALE_TOLERANCE + BUSY_ROUNDING;
            let (place, percent) =
                (Name(own.component.clone()), (100.0 * load / expected.max(1.0)) as u64);
            self.on_twin_compared(is_equal, Finding::ScaleDiffers { place, percent });
        }
    }

    /// Compares the run with a twin that has not skipped, before the run skips until `end`.
    pub(super) fn check_skip(&mut self, end: Instant) {
        // A copy must not leave the rehearsal of an upstream job, or meet losses that skips omit.
        let has_twin = self.origin_of_twins().is_some_and(|origin| origin.upstream.is_none())
            && !self.first.quiet.facts.omits_lost_heartbeats;
        if !has_twin {
            return;
        }
        let (now, skipped) = (self.now(), self.first.quiet.facts.skipped);
        let followed = (now + WHOLE_SKIPS).since(now + skipped);
        let is_drawn = self.world().events().is_multiple_of(LATER_SKIPS_ONE_IN);
        let followed = if is_drawn { end.since(now) } else { followed };
        if followed.is_zero() {
            self.unskipped = None;
            return;
        }
        let is_whole = end <= now + followed;
        let end = end.min(now + followed);
        // Random delays decide a recovery, so each disturbance is followed by a new twin.
        let disturbances =
            |run: &Run| (run.first.faults.healed_at, run.observer().activity.disturbed_at);
        let kept = self.unskipped.take().filter(|twin| disturbances(twin) == disturbances(self));
        let mut twin = kept.map_or_else(|| self.copy_without_skips(), Arc::unwrap_or_clone);
        let shift = self.first.quiet.max_shift(&self.first.cluster.setup.scenario);
        let stepped_at = self.observer().activity.stepped_at;
        if stepped_at + shift * 2 <= end
            && (twin.advance(end - shift) || twin.world().exceeded().is_none())
        {
            let other = twin.observer().activity.stepped_at;
            let is_equal = stepped_at.max(other) <= stepped_at.min(other) + shift;
            let [until, worked, twin_worked] =
                [end, stepped_at, other].map(|at| at.since(Instant::ZERO));
            self.on_twin_compared(is_equal, Finding::SkipDiffers { until, worked, twin_worked });
        }
        self.unskipped = is_whole.then(|| Arc::new(twin));
    }

    fn copy_without_skips(&mut self) -> Run {
        let mut copy = self.unjudged_copy();
        copy.first.quiet.is_on = false;
        // Skipped time has no rare events.
        for event in &self.first.cluster.setup.plan.rare_events {
            copy.first.cluster.world.enable_rare_event(*event, 0);
        }
        copy
    }

    fn on_twin_compared(&mut self, is_equal: bool, finding: Finding) {
        self.has_met_twin = true;
        if !is_equal {
            self.observer_mut().checkers.report(Subject::Cluster, finding);
        }
    }

    /// Returns the same run with whole tables: as the twin of one that has checked samples, or
    /// because a wrong checksum does not tell which rows differ.
    pub(super) fn unsampled(&self) -> Option<Setup> {
        let is_twin = self.origin_of_twins().is_some_and(|origin| {
            origin.uses_checksums() || !origin.scenario.audits_all(origin.log.len())
        });
        let origin = self
            .origin
            .as_deref()
            .filter(|_| is_twin || self.observer().checkers.needs_tables())?;
        let mut setup = Setup { fail_fast: self.first.cluster.setup.fail_fast, ..origin.clone() };
        setup.record.tables = true;
        if is_twin {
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
        if is_failed && is_final && whole.verdict == Verdict::Holds {
            return Some(Finding::SampleDiffers { seed });
        }
        let is_repeated = sampled.is_some_and(|outcome| outcome.digest == whole.digest);
        (!is_repeated && whole.violations().is_empty())
            .then_some(Finding::RehearsalDiffers { seed })
    }
}

/// Returns the busy time of a component in millionths of the input's duration.
fn offered_load(run: &RunOutcome, load: &LoadFacts) -> f64 {
    let seconds = 1e3 * load.executed as f64 / load.throughput.max(1) as f64;
    load.busy as f64 * seconds / run.input.duration.max(Span::millis(1)).as_secs_f64()
}

/// Runs a SQL job again with state that does not expire, to find the rows that expiry changes.
pub(super) fn results_without_expiry(origin: Setup) -> Option<Vec<ResultFacts>> {
    let mut setup = Setup { record: RecordOptions::default(), fail_fast: false, ..origin };
    if let Some(hosted) = &JobOracle::of(&setup.topology)?.hosted {
        setup.suspends_expiry = hosted.engine.can_suspend_expiry().ok()?;
        return setup.suspends_expiry.then(|| setup.run().results);
    }
    let deployed = setup.upgrade.iter_mut().flat_map(|life| &mut life.topologies);
    for topology in deployed.chain([&mut setup.topology]) {
        let lasting = JobOracle::of(topology).map(|oracle| oracle.without_expiry(topology));
        if let Some(lasting) = lasting {
            *topology = Arc::new(lasting);
        }
    }
    setup.record.tables = true;
    Arc::make_mut(&mut setup.scenario).audit = AuditScope::All;
    Some(Run::start(setup).finish().results)
}
