//! Runs generated jobs on all cores, and counts their verdicts and features.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::Write;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use stormglass::words::{Names, instant};
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::run::placement::Places;

use super::{Feature, GeneratedJob};

/// The variable of the environment that has the seeds, such as `5000` or `17..18`.
pub const SEEDS: &str = "GENERATED_JOBS";

/// The result of a run that does not hold, in words.
#[derive(Clone, Debug)]
pub enum Unheld {
    /// An invariant is broken.
    Broken(String),
    /// The run is not judged.
    NotJudged(String),
    /// Stormglass panicked outside of the run, or refused what it had accepted.
    Internal(String),
}

/// Counts of a campaign.
#[derive(Debug, Default)]
pub struct JobCounts {
    /// Number of jobs that ran.
    pub jobs: u64,
    /// Number of jobs that hold and published something.
    pub published: u64,
    /// Number of draws that were refused. They are no jobs.
    pub refused: u64,
    /// The jobs that do not hold, by seed.
    pub unheld: BTreeMap<u64, Unheld>,
    offered: BTreeSet<Feature>,
    /// Features of the jobs that were judged.
    judged: BTreeSet<Feature>,
}

impl JobCounts {
    /// Number of jobs that are broken, not judged, and internal errors.
    pub fn verdicts(&self) -> [u64; 3] {
        let mut counts = [0; 3];
        for unheld in self.unheld.values() {
            counts[match unheld {
                Unheld::Broken(_) => 0,
                Unheld::NotJudged(_) => 1,
                Unheld::Internal(_) => 2,
            }] += 1;
        }
        counts
    }

    /// The alternatives that no job had which was judged.
    pub fn never_judged(&self) -> Vec<Feature> {
        self.offered.difference(&self.judged).copied().collect()
    }
}

impl fmt::Display for JobCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let JobCounts { jobs, published, refused, .. } = self;
        let [broken, not_judged, internal] = self.verdicts();
        write!(
            f,
            "jobs={jobs} holds={} broken={broken} not-judged={not_judged} internal={internal} \
             with-output={published} refused-draws={refused} alternatives={}/{}",
            jobs - self.unheld.len() as u64,
            self.judged.len(),
            self.offered.len(),
        )
    }
}

/// Runs a setup, and returns the number of outputs if it holds.
///
/// # Errors
/// If it does not hold.
pub fn judge(setup: Setup) -> Result<u64, Unheld> {
    let (places, topology) = (Places::new(&setup.scenario), Arc::clone(&setup.topology));
    let (names, outcome) = (Names { places, topology: &topology }, setup.run());
    match &outcome.verdict {
        Verdict::Holds => Ok(outcome.published.values().sum()),
        Verdict::CouldNotJudge(unjudged) => Err(Unheld::NotJudged(names.why(&unjudged.why))),
        Verdict::Broken { violations } => {
            let first = &violations[0];
            let (name, at) = (first.finding.name(), instant(first.at));
            Err(Unheld::Broken(format!("{name} at {at}: {}", names.finding(&first.finding))))
        }
    }
}

/// Runs the jobs of these seeds. Writes progress and each job that does not hold to standard error,
/// past the capture of the test harness.
pub fn run(seeds: Range<u64>) -> JobCounts {
    let all = seeds.end.saturating_sub(seeds.start);
    let (seeds, counts) = (Mutex::new(seeds), Mutex::new(JobCounts::default()));
    let next = || seeds.lock().expect("no panic holds it").next();
    let work = || {
        while let Some(seed) = next() {
            let (job, verdict) = run_one(seed);
            let mut counts = counts.lock().expect("no panic holds it");
            counts.add(seed, job.as_ref(), verdict);
            if counts.jobs.is_multiple_of(500) || counts.jobs == all {
                _ = writeln!(std::io::stderr(), "{} of {all}: {counts}", counts.jobs);
            }
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..cores).for_each(|_| _ = scope.spawn(work)));
    counts.into_inner().expect("no panic holds it")
}

fn run_one(seed: u64) -> (Option<GeneratedJob>, Result<u64, Unheld>) {
    let mut drawn = None;
    let verdict = catch_unwind(AssertUnwindSafe(|| {
        let setup = drawn.insert(GeneratedJob::draw(seed)).setup(&[]);
        judge(setup.map_err(|problem| Unheld::Internal(problem.to_string()))?)
    }));
    let verdict = verdict.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
        Err(Unheld::Internal(format!("panic: {text}")))
    });
    (drawn, verdict)
}

impl JobCounts {
    fn add(&mut self, seed: u64, job: Option<&GeneratedJob>, verdict: Result<u64, Unheld>) {
        self.jobs += 1;
        self.published += u64::from(verdict.as_ref().is_ok_and(|outputs| *outputs > 0));
        if let Some(job) = job {
            self.refused += u64::from(job.refused);
            self.offered.extend(&job.offered);
            if matches!(verdict, Ok(_) | Err(Unheld::Broken(_))) {
                self.judged.extend(&job.features);
            }
        }
        let Err(unheld) = verdict else { return };
        let (verdict, text) = match &unheld {
            Unheld::Broken(text) => ("broken", text),
            Unheld::NotJudged(text) => ("not judged", text),
            Unheld::Internal(text) => ("internal error", text),
        };
        _ = writeln!(
            std::io::stderr(),
            "job {seed}: {verdict}: {text}\n{}repeat: {SEEDS}={seed}..{} cargo test -p \
             stormglass-tests --test it generated_jobs\nor save it as job.toml: cargo run -p \
             stormglass-tests -- run job.toml --seed {seed}\n",
            job.map(GeneratedJob::text).unwrap_or_default(),
            seed + 1,
        );
        self.unheld.insert(seed, unheld);
    }
}
