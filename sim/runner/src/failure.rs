//! Analysis of a failed protocol run: shrinks its case, and forks it to find when the failure
//! became inevitable.
//!
//! [`causal_history`] selects the events that led to a failure, and [`repeat`] detects
//! nondeterminism.
//!
//! A protocol is a user's own distributed system, written against the `host` API. To fork a run is
//! to continue it with other random draws.

use stormglass_sim::time::{Instant, Span};

use self::likelihood::ForkResults;
use crate::case::ProtocolCase;
use crate::fault::{FaultKind, ProtocolFault};
use crate::outcome::{FailureEvidence, ProtocolOutcome};
use crate::parallel::Next;
use crate::run::{RunMode, Runner};
use crate::shrink::{Search, ShrinkBudget, ShrinkProgress};
use crate::signature::Signature;
use crate::trial::{Failure, ForkableRun};

pub mod causal_history;
pub mod likelihood;
pub mod repeat;

/// Number of forks with which a simpler case is tried. Any change shifts all later events, so a
/// failure can depend on the timing effect of a fault that is not its cause.
const FORKS: u64 = 40;

/// The goal of shrinking: a case that fails with the same signature as `failed`.
struct SameReason<'a> {
    runner: &'a Runner,
    failed: &'a ProtocolOutcome,
}

impl Failure for SameReason<'_> {
    type Input = ProtocolCase;

    fn key(&self, case: &ProtocolCase) -> String {
        format!("{case:?}")
    }

    fn is_valid(&self, _: &ProtocolCase) -> bool {
        true
    }

    fn is_reproduced(&self, case: &ProtocolCase) -> bool {
        // Removing the command that starts a system also makes it stuck, but for a different
        // reason.
        let never_works = |outcome: &ProtocolOutcome| {
            outcome.counts.operations == 0
                && outcome.failure.iter().any(|failure| {
                    matches!(
                        failure.evidence,
                        FailureEvidence::Stuck(_) | FailureEvidence::Unsettled(..)
                    )
                })
        };
        // Two panics in one file can have the same message, as those of `unwrap` do.
        let panic_location = |outcome: &ProtocolOutcome| match &outcome.failure.as_ref()?.evidence {
            FailureEvidence::Panic { location, .. } => Some(location.clone()),
            _ => None,
        };
        self.runner.run(case).is_ok_and(|outcome| {
            outcome.signature() == self.failed.signature()
                && panic_location(&outcome) == panic_location(self.failed)
                && never_works(&outcome) == never_works(self.failed)
        })
    }
}

impl ProtocolCase {
    /// Returns the fault plan, which is empty if it has not been generated yet.
    pub fn plan(&self) -> &[ProtocolFault] {
        self.faults.as_deref().unwrap_or_default()
    }

    /// Returns the case with another fault at `index`, or without that fault.
    #[must_use]
    pub fn replacing(&self, index: usize, fault: Option<ProtocolFault>) -> ProtocolCase {
        let mut faults = self.plan().to_vec();
        faults.splice(index..=index, fault);
        ProtocolCase { faults: Some(faults), ..self.clone() }
    }
}

/// Removes faults, resets settings and simplifies faults while the run fails for the same reason.
/// Returns the smallest case and the number of runs.
pub fn shrink(
    runner: &Runner,
    failed: &ProtocolOutcome,
    budget: ShrinkBudget,
    progress: &mut dyn FnMut(ShrinkProgress) -> Next,
) -> (ProtocolCase, u64) {
    let mut report = |runs, _, best: &ProtocolCase| {
        progress(ShrinkProgress { runs, pass: "faults", faults: best.plan().len() })
    };
    let original = failed.case.clone();
    let mut search = Search::new(SameReason { runner, failed }, original, budget, &mut report);
    search.shrink_list(
        |case| case.plan().to_vec(),
        |case, kept| ProtocolCase { faults: Some(kept.to_vec()), ..case.clone() },
    );
    // The cases with one fault less, or with one setting reset to its default.
    let smaller = |case: &ProtocolCase| {
        let mut cases =
            Vec::from_iter((0..case.plan().len()).map(|index| case.replacing(index, None)));
        for (name, default) in
            failed.defaults.iter().filter(|&(name, default)| case.settings[name] != *default)
        {
            let mut reset = case.clone();
            reset.settings.insert(name.clone(), default.clone());
            cases.push(reset);
        }
        cases
    };
    // First remove what can be removed, trying each candidate with other random draws too.
    loop {
        let candidates = smaller(&search.best);
        let forks = (1..=FORKS).flat_map(|fork| {
            candidates.iter().map(move |case| ProtocolCase { fork, ..case.clone() })
        });
        if search.accept_first(candidates.iter().cloned().chain(forks).collect()).is_none() {
            break;
        }
    }
    // Then simplify the remaining faults.
    loop {
        let best = &search.best;
        let faults = best.plan().iter().enumerate();
        let simpler = faults.flat_map(|(index, fault)| {
            simplified(fault).map(move |fault| best.replacing(index, Some(fault)))
        });
        if search.accept_first(smaller(best).into_iter().chain(simpler).collect()).is_none() {
            return (search.best, search.runs);
        }
    }
}

/// Returns variants of a fault that are milder or easier to read.
fn simplified(fault: &ProtocolFault) -> impl Iterator<Item = ProtocolFault> {
    fn rounded(nanos: &mut u64, digits: u32) {
        let length = nanos.checked_ilog10().unwrap_or(0) + 1;
        *nanos -= *nanos % 10u64.pow(length.saturating_sub(digits));
    }
    let changes: [fn(&mut ProtocolFault); 10] = [
        |fault| fault.kind = if fault.kind.kills() { FaultKind::Crash } else { fault.kind },
        |fault| (fault.point, fault.nth) = (None, 1),
        |fault| fault.nth = 1,
        |fault| {
            let half = Span::millis(fault.duration.as_millis().max(2) as u64 / 2);
            fault.duration = fault.duration.min(half);
        },
        |fault| rounded(&mut fault.at.0, 1),
        |fault| rounded(&mut fault.at.0, 2),
        |fault| rounded(&mut fault.duration.0, 1),
        |fault| rounded(&mut fault.duration.0, 2),
        |fault| {
            let mut step = fault.step.0.unsigned_abs();
            rounded(&mut step, 1);
            fault.step.0 = fault.step.0.signum() * step as i64;
            rounded(&mut fault.late.0, 1);
        },
        |fault| rounded(&mut fault.after.0, 2),
    ];
    changes
        .into_iter()
        .map(|change| {
            let mut changed = fault.clone();
            change(&mut changed);
            changed
        })
        .chain(shorter(&fault.target).map(|target| ProtocolFault { target, ..fault.clone() }))
        .chain(shorter(&fault.peers).map(|peers| ProtocolFault { peers, ..fault.clone() }))
}

/// Returns a list of targets without each of its items in turn.
fn shorter(list: &str) -> impl Iterator<Item = String> {
    let items = Vec::from_iter(list.split(','));
    let lists = (0..items.len())
        .map(move |index| [&items[..index], &items[index + 1..]].concat().join(","));
    lists.filter(|list| !list.is_empty())
}

/// A forkable view of a run that cannot be cloned: each fork replays the run up to `at`, and
/// reseeds it there.
struct Replay<'a> {
    runner: &'a Runner,
    case: &'a ProtocolCase,
    at: Instant,
    fork: u64,
}

impl ForkableRun for Replay<'_> {
    type Reason = Signature;

    fn advance_to(&mut self, until: Instant) {
        self.at = until;
    }

    fn fork_future(&self, fork: u64) -> Self {
        Replay { fork, ..*self }
    }

    fn first_failure(self) -> Option<Signature> {
        let mode = RunMode { branch: Some((self.at, self.fork)), ..RunMode::default() };
        match self.runner.run_as(self.case, mode) {
            Ok(outcome) => outcome.signature(),
            Err(error) => Some(Signature { invariant: error, ..Signature::default() }),
        }
    }
}

/// Forks a failed run `forks` times at each of `points` evenly spaced times and around its faults,
/// and counts the forks that fail.
pub fn failure_curve(
    runner: &Runner,
    failed: &ProtocolOutcome,
    points: u64,
    forks: u64,
) -> Vec<ForkResults> {
    let Some(failure) = &failed.failure else { return Vec::new() };
    let points = likelihood::points(
        failed.effects.iter().filter_map(|effect| effect.at),
        failure.at,
        points,
    );
    let replay = Replay { runner, case: &failed.case, at: Instant::ZERO, fork: 0 };
    likelihood::curve(replay, &failure.signature(), &points, forks, || {})
}
