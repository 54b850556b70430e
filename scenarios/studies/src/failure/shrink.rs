//! Shrinking: finds the smallest run that fails for the same reason.
//!
//! A *case* is a saved run: a scenario, a plan and the enabled planted bugs. The plan lists
//! *faults*, such as crashes, and *operations*, which are requests to the cluster, such as a
//! rebalance. It also lists *forks*, times from which the run makes different random choices. A
//! *candidate* is a reduced version of the case that is yet to be tested.
//!
//! A failing case is reduced step by step. A step is accepted if *the same component violates the
//! same invariant*, and no earlier violation explains that. A run that fails only because of a
//! fault outside the fault model has no violation, so no step can lead to one.
//!
//! Faults are reduced first: by delta debugging and, if many remain, by dropping each in several
//! forks of the run. Then come buggify points, operations and planted bugs; then records, machines,
//! tasks and settings. Finally, triggers are simplified and durations and times are rounded. The
//! passes repeat until none makes progress. Then they repeat with one more, which removes records
//! from anywhere in the input.
//!
//! A step must add no finding that the original run lacks, such as a record that is late only
//! because others are gone. The case then passes once its bug is fixed.
//!
//! If the case has a planted bug and passes without it, each candidate must also pass without it.
//! This rejects failures with another cause, such as a cluster that is too small for its faults.
//!
//! Candidates inject faults by their triggers, because removing one fault renumbers the
//! observations that fired the others. A candidate runs only until it shows the failure.
//!
//! Shrinking is deterministic: the same case and budget give the same result for any number of
//! parallel jobs.
//!
//! In reading order: `lists` (removing elements), `job` (removing parts of a job), `numbers`
//! (lowering counts), `rounding` (simplifying triggers and times), `text` (editing keys).

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_api::topology::Topology;
use stormglass_format::plan::{Fork, Plan};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_format::secrets::Secrets;
use stormglass_generators::DrawScenario;
use stormglass_runner::rule::is_query;
pub use stormglass_runner::shrink::ShrinkBudget;
use stormglass_runner::shrink::{Search, ShrinkProgress};
use stormglass_runner::signature::Signature;
use stormglass_runner::trial::Failure;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Instant;
use stormglass_topologies::Registry;

use crate::campaign::{Next, SharedLoader};
use crate::failure::case::{Case, Lines};
use crate::failure::signature::{FailureKey, signature};
use crate::planted_bugs;
use stormglass_scenarios::outcome::{Cause, RunOutcome};
use stormglass_scenarios::run::{Run, Setup};
use stormglass_verdict::finding::{Finding, Invariant, Violation};
use stormglass_verdict::layout::ClusterLayout;

mod job;
mod lists;
mod numbers;
mod rounding;
#[cfg(test)]
mod tests;
mod text;

pub(super) use text::ScenarioKeys;

/// Size of a run.
#[settings(no_schema)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlanSize {
    /// Number of faults in the plan.
    pub faults: u64,
    /// Number of enabled buggify points.
    pub buggify_points: u64,
    /// Number of operations in the plan.
    pub operations: u64,
    /// Number of enabled planted bugs.
    pub bugs: u64,
    /// Number of input records.
    pub records: u64,
    /// Number of machines in the cluster.
    pub machines: u64,
    /// Number of tasks in the topology.
    pub tasks: u64,
}

/// Result of shrinking a case.
#[settings(no_schema)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shrinkage {
    /// Number of candidates that were run.
    pub runs: u64,
    /// Size of the original run.
    pub before: PlanSize,
    /// Size of the shrunk run.
    pub after: PlanSize,
    /// Whether the budget ran out before the case was minimal.
    pub ended_early: bool,
}

/// The smallest failing run that the shrinker found.
#[derive(Clone, Debug)]
pub struct ShrunkCase {
    /// The case to save, which includes `shrinkage`.
    pub case: Case,
    /// Sizes before and after shrinking, and the number of runs spent.
    pub shrinkage: Shrinkage,
    /// The scenario of the shrunk run.
    pub scenario: Arc<Scenario>,
    /// Its topology.
    pub topology: Arc<Topology>,
    /// Its outcome.
    pub outcome: RunOutcome,
    /// The signature of its failure.
    pub signature: Signature,
}

/// Shrinks a failing case. `progress` is called every few runs and can stop the search.
///
/// # Errors
/// If the case did not record a failure, no longer fails, or is not valid for this version of
/// Stormglass.
pub fn shrink(
    case: &Case,
    registry: &Registry,
    loader: &SharedLoader<'_>,
    budget: ShrinkBudget,
    progress: &mut dyn FnMut(ShrinkProgress) -> Next,
) -> Result<ShrunkCase, Diagnostic> {
    let (scenario, outcome) = reproduce(case, registry, loader)?;
    // Shrink the concrete job and settings that this seed has chosen.
    let drawn = scenario.drawn(outcome.plan.seed);
    let reason = FailureKey::of(&outcome.violations()[0]);
    let mut text = ScenarioKeys::from_source(&drawn.origin).expect("a case has a text");
    // Expected rows apply only to the complete input and job. Those of the failing sink stay.
    text.remove("expected-rows");
    let mut has_fixed_rows = false;
    if let Finding::RowsDiffer { sink, file, .. } = &outcome.violations()[0].finding
        && scenario.expected_rows.get(&sink.0) == Some(&file.0)
    {
        *text.0.at("expected-rows").child(&sink.0) = file.0.clone().into();
        has_fixed_rows = !is_query(&file.0);
    }
    if scenario.cluster.coordinators != drawn.cluster.coordinators {
        text.set("cluster.coordinators", u64::from(drawn.cluster.coordinators.min));
    }
    let bugs = planted_bugs::find_engine_bugs(&case.bugs)?;
    // `unresolved` drops the recorded times and targets, so that each fault fires on its trigger.
    let original = Candidate { text, plan: case.plan.unresolved(), bugs };
    let source = &case.source;
    let mut runner = CandidateRunner {
        reason,
        source,
        secrets: scenario.origin.secrets(),
        registry,
        loader,
        must_pass_without_bugs: false,
        has_fixed_rows,
        known_findings: None,
        max_size: None,
        required_finding: None,
    };
    runner.must_pass_without_bugs =
        !original.bugs.is_empty() && runner.passes_without_bugs(&original);
    let setup = runner.setup(&original)?;
    let size = PlanSize::from_setup(&setup);
    // A planted bug is removed as a whole, which the test above covers.
    if !runner.must_pass_without_bugs {
        let mut known = findings_of(&outcome, &setup.topology);
        known.extend(findings_in_run(setup.without_faults()).into_iter().flatten());
        runner.known_findings = Some(known);
    }
    runner.max_size = Some(size);
    // If the case was shrunk before, keep its original size and add up the runs.
    let (earlier_runs, before) =
        case.shrunk.map_or((0, size), |shrunk| (shrunk.runs, shrunk.before));
    let mut report = |runs, pass, best: &Candidate| {
        progress(ShrinkProgress { runs, pass, faults: best.plan.faults.len() })
    };
    let mut shrinker =
        Shrinker { search: Search::new(runner, original.clone(), budget, &mut report) };
    // A hand-edited plan may fail only with its recorded fault times and targets.
    if !shrinker.search.failure.is_reproduced(&original) {
        shrinker.search.best.plan = case.plan.clone();
    }
    shrinker.run_passes(&drawn, &outcome);
    let mut shrunk = shrinker.finish(before, earlier_runs)?;
    shrunk.case.inherit(case)?;
    Ok(shrunk)
}

/// Replays the case and checks that it still has the recorded failure.
fn reproduce(
    case: &Case,
    registry: &Registry,
    loader: &SharedLoader<'_>,
) -> Result<(Arc<Scenario>, RunOutcome), Diagnostic> {
    let no_failure = |message: String, help: &str| Err(Diagnostic::new("", message).help(help));
    let Some(invariant) = &case.header.invariant else {
        let verdict = &case.header.verdict;
        let message = format!("there is nothing to shrink: the case was recorded as `{verdict}`");
        return no_failure(message, "shrink the case of a failed run");
    };
    let scenario = Arc::new(case.scenario()?);
    let outcome = case.setup(registry, loader)?.run();
    let is_recorded = |found: Signature| {
        found.invariant == *invariant
            && case.header.component.as_ref().is_none_or(|recorded| *recorded == found.component)
    };
    if !signature(&outcome).is_some_and(is_recorded) {
        let message = format!(
            "the case violated `{invariant}` when it was recorded by {}, and now the verdict is \
             `{}`",
            case.header.program,
            outcome.summary()
        );
        return no_failure(message, "`stormglass replay` shows what is different");
    }
    Ok((scenario, outcome))
}

/// Names everything that keeps a run from passing, or would once its leading failure is fixed.
fn findings_of(outcome: &RunOutcome, topology: &Topology) -> BTreeSet<String> {
    let failures = outcome.signatures(topology).into_iter().map(|(signature, _)| signature.id());
    // A failure of the engine excuses these as its symptoms.
    let refused = outcome.record_outcomes.harms().filter(|harm| harm.accepted.is_none());
    let refused = refused.map(|harm| format!("{} at {}", harm.rule, harm.place));
    let reasons = outcome.findings.inconclusive_reasons.iter();
    let reasons = reasons.filter(|reason| reason.cause != Cause::Vacuous);
    failures.chain(refused).chain(reasons.map(|reason| reason.why.name().into())).collect()
}

/// Returns the [`findings_of`] a run; `None` if it panics.
fn findings_in_run(setup: Setup) -> Option<BTreeSet<String>> {
    let topology = Arc::clone(&setup.topology);
    let setup = setup.recording(|record| record.skips_repetitions = true);
    let outcome = catch_unwind(AssertUnwindSafe(|| setup.run())).ok()?;
    Some(findings_of(&outcome, &topology))
}

/// Input of a run that may reproduce the failure.
#[derive(Clone, Debug, PartialEq)]
struct Candidate {
    text: ScenarioKeys,
    plan: Plan,
    bugs: Vec<PlantedBug>,
}

impl Candidate {
    fn with_setting(&self, path: &str, value: u64) -> Candidate {
        let mut next = self.clone();
        next.text.set(path, value);
        next
    }

    fn with_faults(&self, indices: &[usize]) -> Candidate {
        let mut next = self.clone();
        next.plan.faults = indices.iter().map(|index| self.plan.faults[*index].clone()).collect();
        next
    }

    /// Returns a copy that uses random stream `n` from time `at` on.
    fn with_fork(&self, at: Instant, n: u64) -> Candidate {
        let mut next = self.clone();
        next.plan.forks.retain(|fork| fork.at < at);
        next.plan.forks.push(Fork { at, n });
        next
    }
}

/// Runs candidates and checks whether they reproduce the failure.
struct CandidateRunner<'a> {
    reason: FailureKey,
    source: &'a str,
    secrets: Secrets,
    registry: &'a Registry,
    loader: &'a SharedLoader<'a>,
    must_pass_without_bugs: bool,
    /// Whether the failure is a difference from rows that are right only for the whole input.
    has_fixed_rows: bool,
    /// The [`findings_of`] the original run. A candidate with another would fail after the fix.
    known_findings: Option<BTreeSet<String>>,
    /// Size of the best candidate when the current pass began. A larger one is not run.
    max_size: Option<PlanSize>,
    /// The exact finding that a candidate must have in the current pass.
    required_finding: Option<Finding>,
}

impl CandidateRunner<'_> {
    fn scenario(&self, candidate: &Candidate) -> Result<Scenario, Diagnostic> {
        let ScenarioKeys(tree) = candidate.text.clone();
        let mut scenario = Scenario::from_tree(tree, self.source, &[])?;
        scenario.origin.add_secrets(&self.secrets);
        Ok(scenario)
    }

    fn setup(&self, candidate: &Candidate) -> Result<Setup, Diagnostic> {
        let scenario = Arc::new(self.scenario(candidate)?);
        candidate.plan.check(&scenario, self.source)?;
        let mut setup =
            Setup::with_plan(&scenario, self.registry, self.loader, candidate.plan.clone())?;
        setup.bugs.clone_from(&candidate.bugs);
        setup.leading = Some(self.reason.signature.clone());
        Ok(setup)
    }

    fn passes_without_bugs(&self, candidate: &Candidate) -> bool {
        let clean = Candidate { bugs: Vec::new(), ..candidate.clone() };
        // Without the bug, possibly no fault takes effect. Such a vacuous run counts as passing.
        self.run(&clean)
            .is_some_and(|outcome| outcome.passes_or_is_vacuous() || outcome.is_outside_model())
    }

    fn first_violation(&self, setup: Setup) -> Option<Violation> {
        // A plan that does not fit a smaller cluster may make the run panic.
        let violation = catch_unwind(AssertUnwindSafe(|| {
            Run::new(setup.recording(|record| record.skips_repetitions = true)).first_violation()
        }));
        violation.ok().flatten()
    }

    fn has_new_finding(&self, setup: Setup) -> bool {
        let Some(known) = &self.known_findings else { return false };
        // The oracle stops at a violation, so only the run without faults shows what comes after.
        let fault_free = (!setup.plan.faults.is_empty()).then(|| setup.clone().without_faults());
        let mut runs = [setup].into_iter().chain(fault_free);
        runs.any(|setup| !findings_in_run(setup).is_some_and(|found| found.is_subset(known)))
    }

    fn run(&self, candidate: &Candidate) -> Option<RunOutcome> {
        self.setup(candidate).ok().map(Setup::run)
    }
}

impl Failure for CandidateRunner<'_> {
    type Input = Candidate;

    fn key(&self, Candidate { text, plan, bugs }: &Candidate) -> String {
        let bugs: Vec<&str> = bugs.iter().map(|bug| bug.name()).collect();
        format!("{}{}{}", text.to_toml(), bugs.join(" "), plan.to_json())
    }
    fn is_valid(&self, candidate: &Candidate) -> bool {
        self.scenario(candidate).is_ok_and(|scenario| scenario.topology(self.registry).is_ok())
    }

    fn is_reproduced(&self, candidate: &Candidate) -> bool {
        let Ok(setup) = self.setup(candidate) else { return false };
        // Removing a key can enlarge the run, because its default may exceed the old value.
        if self.max_size.is_some_and(|max| !PlanSize::from_setup(&setup).fits(max)) {
            return false;
        }
        let Some(violation) = self.first_violation(setup.clone()) else { return false };
        FailureKey::of(&violation) == self.reason
            && self.required_finding.as_ref().is_none_or(|required| *required == violation.finding)
            && (!self.must_pass_without_bugs || self.passes_without_bugs(candidate))
            && !self.has_new_finding(setup)
    }
}

/// The search for a smaller run of the stream engine.
struct Shrinker<'a> {
    search: Search<'a, CandidateRunner<'a>>,
}

/// One kind of reduction, with its name for progress reports.
type Pass<'a> = (&'static str, fn(&mut Shrinker<'a>));

impl<'a> Shrinker<'a> {
    fn run_passes(&mut self, scenario: &Scenario, outcome: &RunOutcome) {
        let mut passes: Vec<Pass<'_>> = vec![
            ("faults", Shrinker::shrink_faults),
            ("faults (by forking)", Shrinker::replace_faults_with_forks),
            ("forks", |shrinker| shrinker.shrink_field(|next| &mut next.plan.forks)),
            ("buggify points", |shrinker| {
                shrinker.shrink_field(|next| &mut next.plan.buggify_points)
            }),
            ("operations", Shrinker::shrink_operations),
            ("planted bugs", |shrinker| shrinker.shrink_field(|next| &mut next.bugs)),
        ];
        let job: Pass<'_> = ("job", Shrinker::shrink_job);
        let records: Pass<'_> = ("records", Shrinker::shrink_records);
        // A smaller input, a smaller cluster or other settings change the metrics, so the run would
        // miss a threshold for another reason. A smaller input also changes the expected rows.
        // Only an upper limit on failures also applies to any part of the job.
        let limits_failures = scenario.thresholds.iter().all(|limit| limit.limits_failures());
        let CandidateRunner { has_fixed_rows, reason, .. } = &self.search.failure;
        let has_fixed_rows = *has_fixed_rows;
        let invariant = reason.invariant;
        match invariant {
            Invariant::Threshold => {
                if limits_failures {
                    passes.push(job);
                }
            }
            _ if has_fixed_rows => passes.push(("job", Shrinker::shrink_job_with_same_rows)),
            // Each candidate starts subprocesses, which is slow, so the other passes are skipped.
            Invariant::SameRows => passes.extend([job, records]),
            _ => passes.extend_from_slice(&[
                job,
                records,
                ("machines", Shrinker::shrink_machines),
                ("tasks", Shrinker::shrink_tasks),
                ("settings", Shrinker::shrink_settings),
                ("times", Shrinker::simplify),
            ]),
        }
        self.search.pass = "faults";
        self.leave_trunk();
        self.guess_faults(outcome);
        self.repeat(&passes);
        if invariant != Invariant::Threshold && !has_fixed_rows {
            passes.insert(0, ("single records", Shrinker::remove_records));
            self.repeat(&passes);
        }
    }

    /// Runs passes until none makes progress or the budget is exhausted.
    fn repeat(&mut self, passes: &[Pass<'a>]) {
        loop {
            let before = self.search.accepted;
            for (name, pass) in passes {
                let accepted = self.search.accepted;
                self.search.pass = name;
                pass(self);
                if self.search.accepted > accepted
                    && let Ok(setup) = self.search.failure.setup(&self.search.best)
                {
                    self.search.failure.max_size = Some(PlanSize::from_setup(&setup));
                }
            }
            if self.search.accepted == before || self.search.is_exhausted() {
                return;
            }
        }
    }

    /// Runs the best candidate to completion and builds the result.
    fn finish(self, before: PlanSize, earlier_runs: u64) -> Result<ShrunkCase, Diagnostic> {
        let setup = self.search.failure.setup(&self.search.best)?;
        let after = PlanSize::from_setup(&setup);
        let (runs, ended_early) = (earlier_runs + self.search.runs, self.search.is_exhausted());
        let shrinkage = Shrinkage { runs, before, after, ended_early };
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        let outcome = setup.run();
        // Candidates skip the check that subprocesses are deterministic, so this run can still end
        // without the failure.
        let wanted = &self.search.failure.reason.signature;
        let signature = signature(&outcome).filter(|found| found == wanted).ok_or_else(|| {
            let message = format!("the shrunk run does not fail again: {}", outcome.summary());
            Diagnostic::new("", message).help("use the case as it is")
        })?;
        let text = Lines(self.search.best.text.to_toml());
        let case =
            Case { scenario: text, shrunk: Some(shrinkage), ..Case::new(&scenario, &outcome)? };
        let scenario = Arc::new(case.scenario()?);
        Ok(ShrunkCase { case, shrinkage, scenario, topology, outcome, signature })
    }
}

impl PlanSize {
    /// Whether no count exceeds the corresponding count of `max`.
    pub fn fits(self, max: PlanSize) -> bool {
        let numbers = |size| {
            let PlanSize { faults, buggify_points, operations, bugs, records, machines, tasks } =
                size;
            [faults, buggify_points, operations, bugs, records, machines, tasks]
        };
        numbers(self).into_iter().zip(numbers(max)).all(|(number, max)| number <= max)
    }

    fn from_setup(setup: &Setup) -> PlanSize {
        let count = |n: usize| n as u64;
        PlanSize {
            faults: count(setup.plan.faults.len()),
            buggify_points: count(setup.plan.buggify_points.len()),
            operations: count(setup.plan.operations.len()),
            bugs: count(setup.bugs.len()),
            records: setup.read_input().len(),
            machines: count(ClusterLayout::new(&setup.scenario).machines().len()),
            tasks: setup.topology.components().iter().map(|c| c.tasks().count() as u64).sum(),
        }
    }
}
