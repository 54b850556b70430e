//! The command `corpus`, which grows and distils the jobs that come first in `general`.
//!
//! It runs fresh jobs, and then mutants of those that reach something rare. From this pool it
//! repeatedly takes the job with the most new coverage per second. Coverage is measured on the
//! unchanged engine, and never includes the sites of planted bugs.
//!
//! A stored job runs with its position as the seed. It is therefore run again with that seed, and
//! only that run counts towards the coverage of the corpus.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

use stormglass_cluster::probes::Probe;
use stormglass_generators::jobs::choice::hash;
use stormglass_generators::jobs::{Feature, GeneratedJob, Recipe};
use stormglass_scenarios::outcome::audit::AuditCounts;
use stormglass_scenarios::outcome::steps::StepKind;
use stormglass_scenarios::outcome::{DuplicateFacts, RunOutcome};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use crate::Fallible;
use crate::generated::{JobFailure, checked_outcome, setup_of};
use crate::runs::map_in_parallel;
use crate::sources::root;

const CORPUS_FILE: &str = "scenarios/generators/src/jobs/corpus.txt";
/// Number of mutants between two choices of parents.
const GENERATION: usize = 100;
/// Number of jobs that are placed at once, so that they can run in parallel.
const BATCH: usize = 4;
/// Number of first positions for which `COMPETITORS` jobs run, of which the best is kept.
const CONTESTED: usize = 100;
const COMPETITORS: usize = 24;
const MAX_MUTATIONS: usize = 6;
/// Number of seeds that one job may take, while it reaches a probe that is below its quota.
const MAX_COPIES: u32 = 8;
/// Leaves a margin for later changes of the engine.
const PROBE_QUOTA: u32 = MIN_JOBS_PER_PROBE as u32 + 3;
/// Maximum time between two events that count as a coincidence.
const COINCIDENCE: Span = Span::millis(500);
/// Seconds that are added to the cost of each job: in the first part of the corpus, where speed
/// matters, and in the rest, which is meant to reach as much as it can.
const OVERHEAD: [f64; 2] = [0.005, 0.3];

/// Grows the corpus of `general` by mutation, and distils it by coverage per unit of cost.
#[derive(clap::Args)]
pub struct CorpusArgs {
    /// Number of fresh jobs that join the stored ones in the pool.
    #[arg(long, default_value_t = 2_000)]
    fresh: u64,
    /// Number of the first fresh job.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Number of mutants to try.
    #[arg(long, default_value_t = 3_000)]
    mutants: usize,
    /// Number of jobs to store.
    #[arg(long, default_value_t = 1_000)]
    size: usize,
    /// Folder for the scenarios of jobs that fail.
    #[arg(long, default_value = "target/corpus")]
    failures: PathBuf,
}

/// Something that a run can reach.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Goal {
    /// Hash of its description.
    id: u64,
    weight: u32,
    /// Number of the corpus's jobs that should reach it.
    quota: u32,
}

/// A job that has passed, with what it reached and the seconds that it took.
struct Candidate {
    recipe: Recipe,
    goals: Vec<Goal>,
    seconds: f64,
}

/// The number of runs that have reached each goal.
#[derive(Clone, Default)]
struct Coverage {
    runs: BTreeMap<u64, u32>,
    /// Multiple of its quota up to which a goal keeps its full worth.
    quotas: u32,
}

impl Coverage {
    fn add(&mut self, candidate: &Candidate) {
        candidate.goals.iter().for_each(|goal| *self.runs.entry(goal.id).or_default() += 1);
    }

    fn runs_of(&self, goal: &Goal) -> u32 {
        self.runs.get(&goal.id).copied().unwrap_or(0)
    }

    /// Whether a goal is below its quota.
    fn lacks(&self, goal: &Goal) -> bool {
        self.runs_of(goal) < goal.quota * self.quotas
    }

    /// Returns the new coverage of a job per second. A goal is worth less with each run that has
    /// reached it, but never nothing, because reaching a branch need not show its bug.
    fn gain(&self, candidate: &Candidate) -> u64 {
        let worth = candidate.goals.iter().map(|goal| {
            let runs = if self.lacks(goal) { 0 } else { self.runs_of(goal) };
            f64::from(goal.weight) / f64::from(1 + runs).powf(1.5)
        });
        let cost = candidate.seconds + OVERHEAD[usize::from(self.quotas == 1)];
        (1_000.0 * worth.sum::<f64>() / cost) as u64
    }
}

/// Runs the command `corpus`.
///
/// # Errors
/// If a file cannot be written, or a job fails. The corpus is written even then.
pub fn run(args: &CorpusArgs) -> Fallible<()> {
    std::fs::create_dir_all(&args.failures)?;
    let mut search = Search { args, failed: 0 };
    let pool = search.grow();
    let corpus = search.distil(&pool);
    let path = root().join(CORPUS_FILE);
    let header = std::fs::read_to_string(&path)?.lines().next().unwrap_or_default().to_string();
    let lines = corpus.iter().map(|candidate| format!("{}\n", candidate.recipe));
    std::fs::write(path, header + "\n" + &String::from_iter(lines))?;
    for probe in Probe::ALL {
        let jobs = corpus.iter().filter(|job| job.goals.contains(&probe_goal(*probe))).count();
        if jobs < MIN_JOBS_PER_PROBE {
            println!("{}: only {jobs} jobs reach it", probe.name());
        }
    }
    match search.failed {
        0 => Ok(()),
        failed => Err(format!("{failed} jobs fail; see {}", args.failures.display()).into()),
    }
}

/// Number of the corpus's jobs that should reach each probe.
pub const MIN_JOBS_PER_PROBE: usize = 10;

struct Search<'a> {
    args: &'a CorpusArgs,
    failed: usize,
}

impl Search<'_> {
    /// Returns the pool: the stored jobs, fresh jobs, and mutants of the most valuable.
    fn grow(&mut self) -> Vec<Candidate> {
        let CorpusArgs { first, fresh, mutants, .. } = *self.args;
        let stored = (0..Recipe::stored()).map(Recipe::of_seed);
        let recipes = stored.chain((first..first + fresh).map(Recipe::fresh));
        let mut unrun = Vec::from_iter(recipes.zip(0..));
        let (mut pool, mut coverage) = (Vec::new(), Coverage { quotas: 3, ..Coverage::default() });
        let mut children = BTreeMap::<usize, u64>::new();
        for generation in 0..=mutants / GENERATION {
            if generation > 0 {
                let mut parents = Vec::from_iter(0..pool.len());
                parents.retain(|index| can_mutate(&pool[*index]));
                parents.sort_by_cached_key(|index| {
                    let tries = 1 + children.get(index).unwrap_or(&0);
                    std::cmp::Reverse(coverage.gain(&pool[*index]) / tries)
                });
                for parent in parents.into_iter().take(GENERATION) {
                    let tries = children.entry(parent).or_default();
                    *tries += 1;
                    let seed = hash(first + parent as u64, *tries) % 1_000_000;
                    let mut recipe: Recipe = pool[parent].recipe.clone();
                    recipe.mutations.push(seed);
                    unrun.push((recipe, seed));
                }
            }
            for candidate in self.measure(&std::mem::take(&mut unrun)).into_iter().flatten() {
                coverage.add(&candidate);
                pool.push(candidate);
            }
            eprintln!("{} jobs in the pool reach {} goals", pool.len(), coverage.runs.len());
        }
        pool
    }

    /// Takes the best jobs one after another (lazy greedy set cover).
    fn distil(&mut self, pool: &[Candidate]) -> Vec<Candidate> {
        let (mut corpus, mut coverage) = (Vec::<Candidate>::new(), Coverage::default());
        let mut copies = vec![0; pool.len()];
        let all_jobs = || BinaryHeap::from_iter((0..pool.len()).map(|index| (u64::MAX, index)));
        let mut queue = all_jobs();
        while corpus.len() < self.args.size && !queue.is_empty() {
            // Variety comes first. Later jobs also fill the quotas, which raises gains.
            if coverage.quotas == 0 && corpus.len() >= self.args.size / 3 {
                (coverage.quotas, queue) = (1, all_jobs());
            }
            // The first positions matter most, so several jobs compete for each.
            let is_contested = corpus.len() < CONTESTED;
            let count =
                if is_contested { COMPETITORS } else { BATCH.min(self.args.size - corpus.len()) };
            // Assume that the jobs of a batch reach the same as before.
            let (mut expected, mut batch) = (coverage.clone(), Vec::new());
            while batch.len() < count
                && let Some((_, index)) = queue.pop()
            {
                let mut goals = pool[index].goals.iter();
                let is_needed = goals.any(|goal| goal.quota == PROBE_QUOTA && expected.lacks(goal));
                if copies[index] >= if is_needed { MAX_COPIES } else { 1 } {
                    continue;
                }
                // Gains only fall, so a job that still leads after an update is the best.
                let gain = expected.gain(&pool[index]);
                if queue.peek().is_some_and(|(next, _)| *next > gain) {
                    queue.push((gain, index));
                    continue;
                }
                if !is_contested {
                    expected.add(&pool[index]);
                }
                batch.push(index);
            }
            let seeds =
                (0..).map(|number| corpus.len() as u64 + if is_contested { 0 } else { number });
            let recipes = batch.iter().map(|index| pool[*index].recipe.clone());
            let results = self.measure(&Vec::from_iter(recipes.zip(seeds)));
            // A job that does not pass is dropped. The others may get a later position.
            for (result, index) in results.iter().zip(&batch) {
                queue.extend(result.as_ref().map(|_| (u64::MAX, *index)));
            }
            let results =
                results.into_iter().zip(batch).map(|(result, index)| Some((result?, index)));
            let placed = match is_contested {
                true => Vec::from_iter(results.flatten().max_by_key(|(job, _)| coverage.gain(job))),
                // The jobs after one that does not pass would move to other seeds.
                false => Vec::from_iter(results.map_while(|result| result)),
            };
            for (candidate, index) in placed {
                coverage.add(&candidate);
                copies[index] += 1;
                corpus.push(candidate);
                if corpus.len().is_multiple_of(GENERATION) {
                    let seconds: f64 = corpus.iter().map(|candidate| candidate.seconds).sum();
                    let (jobs, goals) = (corpus.len(), coverage.runs.len());
                    eprintln!("{jobs} jobs in the corpus reach {goals} goals in {seconds:.0} s");
                }
            }
        }
        corpus
    }

    /// Runs recipes with their seeds. A job that does not pass gives `None`, and is saved if it
    /// fails.
    fn measure(&mut self, recipes: &[(Recipe, u64)]) -> Vec<Option<Candidate>> {
        let results = map_in_parallel(recipes, |(recipe, seed)| {
            let mut text = String::new();
            let result = catch_unwind(AssertUnwindSafe(|| measure(recipe, *seed, &mut text)));
            match result.unwrap_or_else(|_| Err(JobFailure::Internal("panic".into()))) {
                Ok(candidate) => Ok(Some(candidate)),
                Err(JobFailure::Inconclusive(_)) => Ok(None),
                Err(JobFailure::Failed(why) | JobFailure::Internal(why)) => {
                    let name = format!("{}.toml", recipe.to_string().replace(' ', "-"));
                    let path = self.args.failures.join(name);
                    println!("stormglass run {} --seed {seed}: {why}", path.display());
                    Err(std::fs::write(path, text))
                }
            }
        });
        self.failed += results.iter().filter(|result| result.is_err()).count();
        results.into_iter().map(|result| result.ok().flatten()).collect()
    }
}

fn can_mutate(parent: &Candidate) -> bool {
    parent.recipe.mutations.len() < MAX_MUTATIONS && parent.goals.contains(&goal("has faults", 0))
}

/// Runs one job, and leaves its scenario in `text`.
fn measure(recipe: &Recipe, seed: u64, text: &mut String) -> Result<Candidate, JobFailure> {
    let began = std::time::Instant::now();
    let job = GeneratedJob::of_recipe(recipe, seed);
    *text = job.text();
    let mut setup = setup_of(&job, &[]).map_err(|error| JobFailure::Internal(error.to_string()))?;
    setup.record.edge_cases = true;
    setup.record.steps = Some(Between { min: Instant::ZERO, max: Instant::FAR });
    let outcome = checked_outcome(setup, &mut AuditCounts::default())?;
    let seconds = began.elapsed().as_secs_f64();
    let mut goals = [job_goals(&job, recipe, &outcome), step_goals(&job, &outcome)].concat();
    goals.sort_unstable();
    goals.dedup();
    Ok(Candidate { recipe: recipe.clone(), goals, seconds })
}

fn goal(description: impl Hash, weight: u32) -> Goal {
    let mut hasher = DefaultHasher::new();
    description.hash(&mut hasher);
    Goal { id: hasher.finish(), weight, quota: 0 }
}

/// Whether a wrong result would show: none was excused as a duplicate, a loss or not comparable.
fn is_strict(outcome: &RunOutcome) -> bool {
    let DuplicateFacts { updates, outputs, lost, .. } = outcome.duplicates;
    updates + outputs + lost == 0 && outcome.uncompared().is_none()
}

fn probe_goal(probe: Probe) -> Goal {
    Goal { quota: PROBE_QUOTA, ..goal(probe, 4_000) }
}

/// Returns the goals in a job's features, its faults, and the edge cases of its operators.
fn job_goals(job: &GeneratedJob, recipe: &Recipe, outcome: &RunOutcome) -> Vec<Goal> {
    let mut goals = Vec::new();
    let is_main = |(dimension, name): &Feature| {
        ["recovery", "fault", "operation", "backstops"].contains(dimension) && *name != "none"
    };
    let has_restored = outcome.restored_checkpoints() > 0;
    for feature in &job.features {
        goals.extend([goal(feature, 600), goal((feature, has_restored), 100)]);
        goals.extend(is_strict(outcome).then(|| goal(("strict", feature), 600)));
        // Further faults can hide what a feature should show, and mutants resemble each other.
        if recipe.mutations.is_empty() {
            let (weight, quota) =
                if feature.0.starts_with("edge case") { (1_000, 8) } else { (200, 4) };
            goals.push(Goal { quota, ..goal(("fresh", feature), weight) });
        }
        for main in job.features.iter().filter(|main| is_main(main)) {
            goals.push(goal((main, feature), if is_main(feature) { 100 } else { 5 }));
        }
    }
    for case in outcome.edge_cases.keys().map(ToString::to_string) {
        goals.extend([goal(&case, 900), goal((case, has_restored), 100)]);
    }
    for fault in outcome.faults.iter().filter(|fault| fault.took_effect) {
        let hit = (fault.planned.action.name(), fault.part.map(|role| role.name()));
        goals.extend([goal("has faults", 0), goal(hit, 100)]);
        let phases = fault.phases.into_iter().flat_map(|phases| phases.all());
        goals.extend(phases.map(|phase| goal((hit, phase), 20)));
    }
    goals
}

/// Returns the goals in a run's steps: probes, the phases in which they and other events occur, and
/// pairs of events that nearly coincide.
fn step_goals(job: &GeneratedJob, outcome: &RunOutcome) -> Vec<Goal> {
    let recovery = job.features.iter().find(|(dimension, _)| *dimension == "recovery");
    let (mut goals, mut last_seen) = (BTreeSet::new(), BTreeMap::new());
    let (mut last_phases, is_strict) = (None, is_strict(outcome));
    for step in &outcome.steps {
        if last_phases.replace(step.phases) != Some(step.phases) {
            goals.insert(goal(step.phases, 30));
        }
        let name = match step.kind {
            StepKind::Probe(probe) => {
                goals.extend([probe_goal(probe), goal((probe, recovery), 100)]);
                goals.extend(is_strict.then(|| goal(("strict", probe), 1_000)));
                goals.extend(step.phases.all().map(|phase| goal((probe, phase), 50)));
                probe.name()
            }
            StepKind::Observed(observation) => observation.kind().name,
            StepKind::Received(..) | StepKind::Failure(_) => continue,
        };
        // An event that has just occurred adds few new pairs, and is frequent.
        let is_new = last_seen.get(name).is_none_or(|at| step.at.since(*at) > COINCIDENCE);
        if is_new {
            goals.insert(goal(name, 200));
            let recent = last_seen.iter().filter(|(_, at)| step.at.since(**at) <= COINCIDENCE);
            goals.extend(recent.map(|(earlier, _)| goal((earlier, name), 10)));
        }
        last_seen.insert(name, step.at);
    }
    goals.into_iter().collect()
}
