//! Injects the same fault at several times, into a job whose input outlasts each recovery.
//!
//! The job runs once without faults. Each failure is forked from a copy of that run, uses that run
//! as its baseline, and ends when a checkpoint has covered its recovery.

use std::sync::Arc;

use stormglass_format::plan::{PlannedFault, Trigger};
use stormglass_format::scenario::Target;
use stormglass_sim::time::{Instant, Span};

use crate::metrics::Timeliness;
use crate::outcome::{RecoveryFacts, RestartFacts, RunOutcome};
use crate::run::faults::FaultInjector;
use crate::run::setup::Setup;
use crate::run::{Run, baseline};

/// Number of copies of the run without faults.
const COPIES: u64 = 8;
/// Minimum time for which a recovery must stay unchanged.
const MIN_STEP: Span = Span::secs(2);
/// Maximum number of steps into which the input is divided, so that each step contains records.
const MAX_STEPS: u64 = 400;

/// A run whose only fault is not injected yet. Methods return `None` if only a complete run can
/// give the answer.
#[derive(Clone, Debug)]
pub struct FaultBranches {
    /// In chronological order.
    copies: Vec<Arc<Run>>,
    /// The furthest state of the run, of which only the timing is used.
    head: Arc<Run>,
}

fn timeliness(run: &Run) -> &Timeliness {
    run.observer().metrics.timeliness.as_deref().expect("it is tracked")
}

impl FaultBranches {
    /// Runs a setup with one timed fault up to a time, without that fault.
    pub fn new(setup: Setup, until: Instant) -> Option<Self> {
        baseline::branch_time(&setup).filter(|_| setup.plan.faults.len() == 1)?;
        let uses_checksums = setup.uses_checksums();
        let mut run = Run::start(setup);
        baseline::track_timeliness(&mut run.first);
        if uses_checksums {
            run.observer_mut().checkers.recovery.keep_only_checksums();
        }
        run.observer_mut().metrics.backlog.end_at(until);
        run.first.faults.cancel_from(Instant::ZERO);
        // A skip would have to end before the fault.
        run.first.quiet.is_on = false;
        let mut copies = Vec::new();
        for part in 1..=COPIES {
            copies.push(Arc::new(run.clone()));
            run.try_advance(Instant::ZERO + until.since(Instant::ZERO).scale(part, COPIES))?;
        }
        Some(FaultBranches { copies, head: Arc::new(run) })
    }

    /// Returns the measurements of a job that keeps up, after the end of the checkpoints that are
    /// now in progress. The setup must record the history. The verdict has no meaning.
    pub fn steady_outcome(&mut self) -> Option<RunOutcome> {
        let run = Arc::make_mut(&mut self.head);
        let (end, mut step) = (run.now(), MIN_STEP);
        while run.observer().metrics.backlog.growth().is_none() {
            let outcome = Some(run.cut_short(None)).filter(|so_far| so_far.restarts.is_empty())?;
            let checkpoints = &outcome.recording.as_ref()?.checkpoints;
            if checkpoints.iter().all(|times| times.end.is_some() || times.triggered >= end) {
                return Some(outcome);
            }
            run.try_advance(end + step)?;
            step = step * 2;
        }
        None
    }

    /// Injects the fault at a time. Returns its recovery and the restarts, if the job recovers
    /// before `limit` and violates no invariant.
    pub fn recover(
        &mut self,
        at: Instant,
        limit: Instant,
    ) -> Option<(RecoveryFacts, Vec<RestartFacts>)> {
        let mut run = self.branch(at)?;
        run.try_advance(at)?;
        let limit = limit.min(Instant::ZERO + run.first.progress.input_duration);
        let step = MIN_STEP.max(limit.since(Instant::ZERO).scale(1, MAX_STEPS));
        // Advance in steps until a checkpoint has been triggered after the job caught up
        // (`covered`), and the recovery has then stayed the same for one more step.
        let (mut caught_up, mut covered) = (None, None);
        while run.now() + step < limit {
            let until = run.now() + step;
            // The baseline covers all records that can be late for the tasks.
            self.extend_baseline(caught_up.map_or(until, |at: Instant| at + step))?;
            baseline::compare_with(&mut run.first, Ok(timeliness(&self.head).continued()?));
            run.try_advance(until)?;
            let restarts = run.first.cluster.restarts();
            let Some(recovery) = recovery_so_far(&mut run, &restarts) else { continue };
            let [.., commit_wait] = recovery.phases();
            let on_time = recovery.began + (recovery.length() - commit_wait);
            caught_up = Some(on_time);
            if covered.as_ref() == Some(&recovery) {
                return passes_so_far(&mut run, step).then_some((recovery, restarts));
            }
            covered = (timeliness(&run).last_trigger > on_time).then_some(recovery);
        }
        None
    }

    /// Returns a copy in which the fault is due at a time.
    fn branch(&self, at: Instant) -> Option<Run> {
        let mut run = Run::clone(self.copies.iter().rfind(|copy| copy.now() < at)?);
        run.observer_mut().metrics.recorder = None;
        let plan = &mut Arc::make_mut(&mut run.first.cluster.setup).plan;
        plan.faults[0].trigger = Trigger::At(at);
        run.first.faults = FaultInjector::new(plan, 1);
        Some(run)
    }

    /// Advances the fault-free run to `until`. Returns `None` if it ends or restarts.
    fn extend_baseline(&mut self, until: Instant) -> Option<()> {
        if self.head.now() < until {
            let head = Arc::make_mut(&mut self.head);
            baseline::keep_only_timing(&mut head.first);
            head.try_advance(until)?;
        }
        self.head.first.cluster.restarts().is_empty().then_some(())
    }
}

/// Injects one fault alone into the first job: into a branch, and into a whole run. Returns its
/// time, and whether both then have the same events.
pub(super) fn compare_with_whole_run(origin: &Setup) -> Option<(Span, bool)> {
    let needs_no_event =
        |fault: &&PlannedFault| !matches!(fault.target, Target::Reporter | Target::Other(_));
    let fault = origin.plan.faults.iter().find(needs_no_event)?;
    // A branch needs a fixed time at which the input still arrives.
    let halfway = Instant::ZERO + origin.input_duration().scale(1, 2);
    let at = fault.at().map_or(halfway, |at| at.min(halfway));
    let mut setup =
        Setup { upgrade: None, submitted: Vec::new(), ..origin.clone() }.without_faults();
    setup.plan.operations.clear();
    setup.plan.faults.push(PlannedFault {
        trigger: Trigger::At(at),
        resolved: None,
        ..fault.clone()
    });
    let mut branch = FaultBranches::new(setup.clone(), at)?.branch(at)?;
    let mut whole = Run::start(setup);
    whole.first.quiet.is_on = false;
    branch.try_advance(at + MIN_STEP)?;
    whole.try_advance(at + MIN_STEP)?;
    Some((at.since(Instant::ZERO), branch.digest() == whole.digest()))
}

/// Returns the only recovery of a job that runs again, as if no further record were late.
fn recovery_so_far(run: &mut Run, restarts: &[RestartFacts]) -> Option<RecoveryFacts> {
    restarts.last().filter(|last| !last.interrupted)?;
    let complete_at = run.first.progress.complete_at.replace(Instant::FAR);
    let (mut recoveries, _) = baseline::recoveries(&run.first, restarts);
    run.first.progress.complete_at = complete_at;
    recoveries.pop().filter(|last| last.unknown.is_none() && recoveries.is_empty())
}

/// Runs the final checks on all that is committed. A commit may take as long as `timeout`.
fn passes_so_far(run: &mut Run, timeout: Span) -> bool {
    let overdue_before = run.now() - timeout;
    let checkers = &mut run.observer_mut().checkers;
    checkers.recovery.on_cut_short(overdue_before);
    checkers.finish();
    checkers.findings().is_empty() && !checkers.needs_tables()
}
