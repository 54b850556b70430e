//! The smallest run that fails for the same reason.
//!
//! A failing case is made smaller step by step, and a step is kept if *the same invariant is broken
//! by the same component*: faults first (delta debugging, and where many are left, each in a few
//! other futures of the run), then rare events, operations and planted
//! bugs, then records, machines, tasks and settings, then triggers, durations and instants as a
//! person would write them; and again from the start until nothing more can be left out.
//!
//! Where a bug is planted and the engine passes without it, each smaller run has to pass without
//! it, too: a failure that has another cause, such as a cluster too small for its faults, is no
//! smaller one of the same kind.
//!
//! Faults are tried by their triggers: the observation that fired one in the whole run has another
//! number when another fault is missing. A candidate runs no further than to its first violation.
//!
//! It is a pure function: the same case and the same budget give the same result, however many
//! candidates are run side by side.
//!
//! In reading order: `lists` (what may be left out), `numbers` (what there may be less of), `rounding`
//! (what may be written more plainly), `search` (what has been tried), `ddmin` (delta debugging
//! itself), `text` (a scenario's keys).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::planted::PlantedBug;
use stormglass_format::json;
use stormglass_format::plan::{Fork, Plan};
use stormglass_format::problem::Problem;
use stormglass_format::scenario::Scenario;
use stormglass_sim::time::Instant;
use stormglass_topologies::Registry;

use crate::campaign::{Next, SharedLoader};
use crate::checkers::finding::Invariant;
use crate::failure::case::Case;
use crate::failure::signature::{Reason, Signature};
use crate::outcome::{Cause, RunOutcome, Verdict};
use crate::run::placement::Places;
use crate::run::{Run, Setup};
use crate::studies::planted_bugs;
use crate::trial::Failure;

mod ddmin;
mod lists;
mod numbers;
mod rounding;
mod search;
#[cfg(test)]
mod tests;
mod text;

use search::Search;
use text::Text;

/// How much may be spent on a case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// So many candidates are run at most.
    pub runs: u64,
    /// How many of them side by side; at least one. It changes no result.
    pub jobs: usize,
}

stormglass_sim::settings! {
    /// How large a run is.
    #[derive(Copy, Eq)]
    pub struct PlanSize {
        /// Faults of its plan.
        pub faults: u64,
        /// Rare events that are switched on.
        pub rare_events: u64,
        /// Operations that are asked for.
        pub operations: u64,
        /// Planted bugs.
        pub bugs: u64,
        /// Records of its input.
        pub records: u64,
        /// Machines.
        pub machines: u64,
        /// Tasks of its topology.
        pub tasks: u64,
    }
}

stormglass_sim::settings! {
    /// How far a case was shrunk.
    #[derive(Copy, Eq)]
    pub struct Shrinkage {
        /// Candidates that were run.
        pub runs: u64,
        /// What it was.
        pub before: PlanSize,
        /// What it is.
        pub after: PlanSize,
        /// Whether the budget ended before nothing more could be left out.
        pub ended_early: bool,
    }
}

json::in_rows!(Shrinkage);

/// How far shrinking has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Candidates that were run.
    pub runs: u64,
    /// What is being tried to leave out.
    pub trying: &'static str,
    /// Faults of the best candidate.
    pub faults: usize,
}

/// A shrunk case, and its run.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// It as a file; it says how far it was shrunk.
    pub case: Case,
    /// How far it was shrunk.
    pub shrinkage: Shrinkage,
    /// Its scenario.
    pub scenario: Arc<Scenario>,
    /// Its topology.
    pub topology: Arc<Topology>,
    /// Its run.
    pub outcome: RunOutcome,
    /// By what its failure is known.
    pub signature: Signature,
}

/// Shrinks a failing case. `progress` is called after every few runs, and may end the search.
///
/// # Errors
/// If the case is none of a failure, or does not fail any more, or this program does not understand
/// it.
pub fn shrink(
    case: &Case,
    registry: &Registry,
    loader: &SharedLoader<'_>,
    budget: Budget,
    progress: &mut dyn FnMut(Progress) -> Next,
) -> Result<Shrunk, Problem> {
    let (scenario, outcome) = reproduced(case, registry, loader)?;
    let drawn = scenario.drawn(outcome.seed);
    let wanted = Reason::of(&outcome.violations()[0]);
    let mut text = Text::of(&drawn.origin).expect("a case has a text");
    if wanted.invariant != Invariant::ExpectedRows {
        // They are the rows of the whole input.
        text.remove("expected-rows");
    }
    if scenario.cluster.coordinators != drawn.cluster.coordinators {
        text.set("cluster.coordinators", u64::from(drawn.cluster.coordinators.min));
    }
    let bugs = case.bugs.iter().map(|bug| planted_bugs::bug(bug)).collect::<Result<_, _>>()?;
    let whole = Candidate { text, plan: case.plan.by_triggers(), bugs };
    let source = &case.source;
    let mut bench = Bench { wanted, source, registry, loader, clean_passes: false, max_size: None };
    bench.clean_passes = !whole.bugs.is_empty() && bench.passes(&whole);
    let size = PlanSize::of(&bench.setup(&whole)?);
    bench.max_size = Some(size);
    // What was shrunk before was shrunk from what that was.
    let (earlier, before) = case.shrunk.map_or((0, size), |shrunk| (shrunk.runs, shrunk.before));
    let mut tell = |runs, trying, best: &Candidate| {
        progress(Progress { runs, trying, faults: best.plan.faults.len() })
    };
    let mut shrinker = Shrinker::new(bench, whole.clone(), budget, &mut tell);
    // A plan that somebody has edited may fail only with what became of it before.
    if !shrinker.failure.is_reproduced(&whole) {
        shrinker.best.plan = case.plan.clone();
    }
    shrinker.all(&outcome);
    shrinker.shrunk(before, earlier)
}

/// The run of a case that fails.
fn reproduced(
    case: &Case,
    registry: &Registry,
    loader: &SharedLoader<'_>,
) -> Result<(Arc<Scenario>, RunOutcome), Problem> {
    let no_failure = |message: String, help: &str| Err(Problem::new("", message).help(help));
    if case.law.is_none() {
        let message =
            format!("there is nothing to shrink: the case was recorded as `{}`", { &case.verdict });
        return no_failure(message, "shrink the case of a broken run");
    }
    let scenario = Arc::new(case.scenario()?);
    let outcome = case.setup(registry, &|file| loader(file))?.run();
    if outcome.violations().is_empty() {
        let law = case.law.as_deref().unwrap_or_default();
        let message = format!(
            "the case broke `{law}` when it was recorded by {}, and now the run is judged `{}`",
            case.program,
            outcome.verdict.name()
        );
        return no_failure(message, "`stormglass replay` shows what is different");
    }
    Ok((scenario, outcome))
}

/// A run that may fail for the same reason.
#[derive(Clone, Debug, PartialEq)]
struct Candidate {
    text: Text,
    plan: Plan,
    bugs: Vec<PlantedBug>,
}

impl Candidate {
    /// It with these faults alone.
    fn with_faults(&self, numbers: &[usize]) -> Candidate {
        let mut next = self.clone();
        next.plan.faults = numbers.iter().map(|at| self.plan.faults[*at].clone()).collect();
        next
    }

    /// It with other draws from an instant on.
    fn with_fork(&self, at: Instant, n: u64) -> Candidate {
        let mut next = self.clone();
        next.plan.forks.retain(|fork| fork.at < at);
        next.plan.forks.push(Fork { at, n });
        next
    }
}

/// Where candidates are run.
struct Bench<'a> {
    wanted: Reason,
    source: &'a str,
    registry: &'a Registry,
    loader: &'a SharedLoader<'a>,
    /// Whether each candidate has to pass without its planted bugs.
    clean_passes: bool,
    /// Size of the best candidate when the current pass began. A larger one is not run.
    max_size: Option<PlanSize>,
}

impl Bench<'_> {
    fn scenario(&self, candidate: &Candidate) -> Result<Scenario, Problem> {
        Scenario::parse(&candidate.text.print(), self.source)
    }

    fn setup(&self, candidate: &Candidate) -> Result<Setup, Problem> {
        let scenario = Arc::new(self.scenario(candidate)?);
        let (load, plan) = (|file: &str| (self.loader)(file), candidate.plan.clone());
        let mut setup = Setup::with_plan(&scenario, self.registry, &load, plan)?;
        setup.bugs.clone_from(&candidate.bugs);
        Ok(setup)
    }

    /// Whether it passes without its planted bugs.
    fn passes(&self, candidate: &Candidate) -> bool {
        let clean = Candidate { bugs: Vec::new(), ..candidate.clone() };
        match self.run(&clean).map(|outcome| outcome.verdict) {
            Some(Verdict::Holds) => true,
            // It may be the bug without which nothing is hit.
            Some(Verdict::CouldNotJudge(unjudged)) => unjudged.cause == Cause::Vacuous,
            Some(Verdict::Broken { .. }) | None => false,
        }
    }

    fn run(&self, candidate: &Candidate) -> Option<RunOutcome> {
        self.setup(candidate).ok().map(Setup::run)
    }
}

impl Failure for Bench<'_> {
    type Input = Candidate;

    fn key(&self, Candidate { text, plan, bugs }: &Candidate) -> String {
        let bugs: Vec<&str> = bugs.iter().map(|bug| bug.name()).collect();
        format!("{}{}{}", text.print(), bugs.join(" "), plan.to_json())
    }
    fn makes_sense(&self, candidate: &Candidate) -> bool {
        self.scenario(candidate).is_ok_and(|scenario| scenario.topology(self.registry).is_ok())
    }

    fn is_reproduced(&self, candidate: &Candidate) -> bool {
        let Ok(setup) = self.setup(candidate) else { return false };
        // The default of a key that was removed can be larger than its value was.
        if self.max_size.is_some_and(|max| !PlanSize::of(&setup).fits(max)) {
            return false;
        }
        // A plan that makes no sense in a smaller cluster may have no run at all.
        let violation = catch_unwind(AssertUnwindSafe(|| match self.wanted.invariant {
            Invariant::NoPanic => setup.run().violations().first().cloned(),
            _ => Run::new(setup).first_violation(),
        }));
        let Ok(Some(violation)) = violation else { return false };
        Reason::of(&violation) == self.wanted && (!self.clean_passes || self.passes(candidate))
    }
}

/// The search for a smaller run of the stream engine.
type Shrinker<'a> = Search<'a, Bench<'a>>;

impl Shrinker<'_> {
    fn all(&mut self, outcome: &RunOutcome) {
        type Pass<'a> = (&'static str, fn(&mut Shrinker<'a>));
        let passes: [Pass<'_>; 11] = [
            ("faults", Shrinker::faults),
            ("other futures", Shrinker::futures),
            ("forks", Shrinker::forks),
            ("rare events", Shrinker::rare_events),
            ("operations", Shrinker::operations),
            ("planted bugs", Shrinker::bugs),
            ("records", Shrinker::records),
            ("machines", Shrinker::machines),
            ("tasks", Shrinker::tasks),
            ("settings", Shrinker::settings),
            ("times", Shrinker::plain),
        ];
        // Less input, a smaller cluster or other settings have other metrics: such a run would miss
        // a threshold for another reason. Likewise, less input gives other rows than the expected.
        let passes = match self.failure.wanted.invariant {
            Invariant::Threshold | Invariant::ExpectedRows => &passes[..6],
            _ => &passes[..],
        };
        self.trying = "faults";
        self.guess_faults(outcome);
        loop {
            let before = self.accepted;
            for (trying, pass) in passes {
                let accepted = self.accepted;
                self.trying = trying;
                pass(self);
                if self.accepted > accepted
                    && let Ok(setup) = self.failure.setup(&self.best)
                {
                    self.failure.max_size = Some(PlanSize::of(&setup));
                }
            }
            if self.accepted == before || self.is_spent() {
                return;
            }
        }
    }

    /// The best candidate's scenario.
    fn scenario(&self) -> Option<Scenario> {
        self.failure.scenario(&self.best).ok()
    }

    /// Runs the best candidate to its end.
    fn shrunk(self, before: PlanSize, earlier: u64) -> Result<Shrunk, Problem> {
        let setup = self.failure.setup(&self.best)?;
        let after = PlanSize::of(&setup);
        let (runs, ended_early) = (earlier + self.runs, self.is_spent());
        let shrinkage = Shrinkage { runs, before, after, ended_early };
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        let outcome = setup.run();
        let signature = Signature::of(&outcome);
        let signature = signature.expect("the best candidate fails");
        let case = Case { shrunk: Some(shrinkage), ..Case::new(&scenario, &outcome)? };
        Ok(Shrunk { case, shrinkage, scenario, topology, outcome, signature })
    }
}

impl PlanSize {
    /// Whether none of its numbers is above that of `max`.
    pub fn fits(self, max: PlanSize) -> bool {
        let numbers = |size| {
            let PlanSize { faults, rare_events, operations, bugs, records, machines, tasks } = size;
            [faults, rare_events, operations, bugs, records, machines, tasks]
        };
        numbers(self).into_iter().zip(numbers(max)).all(|(number, max)| number <= max)
    }

    fn of(setup: &Setup) -> PlanSize {
        let count = |n: usize| n as u64;
        PlanSize {
            faults: count(setup.plan.faults.len()),
            rare_events: count(setup.plan.rare_events.len()),
            operations: count(setup.plan.operations.len()),
            bugs: count(setup.bugs.len()),
            records: setup.log.len(),
            machines: count(Places::new(&setup.scenario).machines().len()),
            tasks: setup.topology.components().iter().map(|c| c.tasks().count() as u64).sum(),
        }
    }
}
