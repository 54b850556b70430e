//! Runs generated jobs on all cores, and counts their verdicts and features.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::Write;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use stormglass::text::words::{Names, instant};
use stormglass_audit::edge_case::EdgeCase;
use stormglass_format::plan::Trigger;
use stormglass_format::problem::Diagnostic;
use stormglass_generators::jobs::{Feature, GeneratedJob};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::audit::{AuditCounts, declared_edge_cases};
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;
use stormglass_verdict::layout::ClusterLayout;

/// Environment variable that selects the seeds, such as `5000` or `17..18`.
pub const SEEDS: &str = "GENERATED_JOBS";
/// Limits the time spent on a probe that never fires.
const MAX_FURTHER_JOBS: u64 = 100;

/// Verdict and description of a run that does not pass.
#[derive(Clone, Debug)]
pub enum JobFailure {
    /// An invariant is violated.
    Failed(String),
    /// The run is inconclusive.
    Inconclusive(String),
    /// Stormglass panicked outside the run, or refused a scenario that it had accepted before.
    Internal(String),
}

/// Counts of a campaign.
#[derive(Debug, Default)]
pub struct JobCounts {
    /// Number of jobs that ran.
    pub jobs: u64,
    /// Number of jobs that passed and published output.
    pub published: u64,
    /// Number of refused draws, which do not count as jobs.
    pub refused: u64,
    /// Jobs that do not pass, by seed.
    pub failures: BTreeMap<u64, JobFailure>,
    /// Audit counts of all jobs, whatever their verdict.
    pub audit: AuditCounts,
    /// Number of passing jobs that reach each probe of the engine.
    pub jobs_by_probe: BTreeMap<&'static str, usize>,
    offered: BTreeSet<Feature>,
    /// Features of the jobs that passed or failed.
    checked: BTreeSet<Feature>,
    /// The probes of the drawn alternatives, and whether each has fired in a checked job with that
    /// alternative.
    probes: BTreeMap<(Feature, &'static str), bool>,
    /// The edge cases that have arrived at an operator in a job that passes.
    edge_cases: BTreeSet<EdgeCase>,
}

impl JobCounts {
    /// Returns the numbers of failed jobs, inconclusive jobs, and internal errors.
    pub fn verdicts(&self) -> [u64; 3] {
        let mut counts = [0; 3];
        for failure in self.failures.values() {
            counts[match failure {
                JobFailure::Failed(_) => 0,
                JobFailure::Inconclusive(_) => 1,
                JobFailure::Internal(_) => 2,
            }] += 1;
        }
        counts
    }

    /// Returns the alternatives whose probe never fired.
    pub fn silent_probes(&self) -> Vec<(Feature, &'static str)> {
        self.probes.iter().filter(|(_, has_fired)| !**has_fired).map(|(probe, _)| *probe).collect()
    }

    /// Returns the declared edge cases that have not arrived at their operator.
    pub fn missing_edge_cases(&self) -> Vec<String> {
        let mut missing = declared_edge_cases();
        missing.retain(|input| !self.edge_cases.contains(input));
        missing.iter().map(EdgeCase::to_string).collect()
    }

    /// Runs jobs of further seeds to close gaps in coverage, up to `MAX_FURTHER_JOBS`. While an
    /// edge case is missing, it runs every job, because any job's records may produce one. Then it
    /// runs only jobs with an alternative that was never checked or whose probe never fired.
    pub fn complete(&mut self, mut seeds: Range<u64>) {
        while !self.missing_edge_cases().is_empty()
            && let Some(seed) = seeds.next()
        {
            self.run_further(seed);
        }
        let max_jobs = self.jobs + MAX_FURTHER_JOBS;
        for seed in seeds {
            let silent = self.silent_probes().into_iter().map(|(feature, _)| feature);
            let missing = Vec::from_iter(silent.chain(self.never_checked()));
            if missing.is_empty() || self.jobs == max_jobs {
                return;
            }
            let job = GeneratedJob::draw(seed);
            if missing.iter().any(|feature| job.features.contains(feature)) {
                self.run_further(seed);
            }
        }
    }

    /// Runs the job of one more seed.
    fn run_further(&mut self, seed: u64) {
        let (job, run) = run_one(seed);
        self.add(seed, job.as_ref(), run);
    }

    /// Returns the offered alternatives that appeared in no checked job.
    pub fn never_checked(&self) -> Vec<Feature> {
        self.offered.difference(&self.checked).copied().collect()
    }
}

impl fmt::Display for JobCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let JobCounts { jobs, published, refused, .. } = self;
        let [failed, inconclusive, internal] = self.verdicts();
        write!(
            f,
            "jobs={jobs} passed={} failed={failed} inconclusive={inconclusive} internal={internal} \
             with-output={published} refused-draws={refused} alternatives={}/{}",
            jobs - self.failures.len() as u64,
            self.checked.len(),
            self.offered.len(),
        )
    }
}

/// Prepares a run of a job, with overrides.
///
/// # Errors
/// If an override is invalid.
pub fn setup_of(job: &GeneratedJob, settings: &[&str]) -> Result<Setup, Diagnostic> {
    let scenario = Arc::new(job.scenario(settings)?);
    let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, job.seed)?;
    Ok(setup.recording(|record| record.asserts_identities = true))
}

/// Runs a setup, and returns the number of outputs if it passes.
///
/// # Errors
/// If the run does not pass.
pub fn run_and_check(setup: Setup) -> Result<u64, JobFailure> {
    checked_outcome(setup, &mut AuditCounts::default())
        .map(|outcome| outcome.published.values().sum())
}

fn has_fired(probe: &str, outcome: &RunOutcome) -> bool {
    let mut faults =
        outcome.faults.iter().filter(|fault| fault.took_effect).map(|fault| &fault.planned);
    probe == "time-skipped" && !outcome.quiet.is_empty()
        || outcome
            .probes
            .iter()
            .chain(&outcome.bug_occasions)
            .any(|(name, times)| *name == probe && *times > 0)
        || faults.any(|fault| {
            fault.action.kind().name() == probe
                || matches!(&fault.trigger, Trigger::On(on) if on.event_name() == probe)
        })
}

pub(crate) fn checked_outcome(
    setup: Setup,
    audit: &mut AuditCounts,
) -> Result<RunOutcome, JobFailure> {
    let (places, topology) = (ClusterLayout::new(&setup.scenario), Arc::clone(&setup.topology));
    let (names, outcome) =
        (Names { places, topology: &topology, trace: None, script: None }, setup.run());
    *audit += outcome.audit_counts();
    match (outcome.violations(), outcome.inconclusive_reason()) {
        ([], None) => Ok(outcome),
        ([], Some(reason)) => Err(JobFailure::Inconclusive(names.inconclusive_reason(reason))),
        ([first, ..], _) => {
            let (name, at) = (first.finding.name(), instant(first.at));
            Err(JobFailure::Failed(format!("{name} at {at}: {}", names.finding(&first.finding))))
        }
    }
}

/// Runs the jobs of these seeds. Writes progress and failures directly to standard error, so that
/// the test harness does not capture them.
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

struct JobRun {
    verdict: Result<RunOutcome, JobFailure>,
    audit: AuditCounts,
}

fn run_one(seed: u64) -> (Option<GeneratedJob>, JobRun) {
    let mut audit = AuditCounts::default();
    let mut drawn = None;
    let verdict = catch_unwind(AssertUnwindSafe(|| {
        let setup = setup_of(drawn.insert(GeneratedJob::draw(seed)), &[]);
        let mut setup = setup.map_err(|problem| JobFailure::Internal(problem.to_string()))?;
        setup.record.disabled_bugs = true;
        setup.record.edge_cases = true;
        setup.record.recovery_time = true;
        checked_outcome(setup, &mut audit)
    }));
    let verdict = verdict.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
        Err(JobFailure::Internal(format!("panic: {text}")))
    });
    (drawn, JobRun { verdict, audit })
}

impl JobCounts {
    fn add(&mut self, seed: u64, job: Option<&GeneratedJob>, JobRun { verdict, audit }: JobRun) {
        self.jobs += 1;
        self.audit += audit;
        if let Ok(outcome) = &verdict {
            self.edge_cases.extend(outcome.edge_cases.keys());
            for (probe, times) in &outcome.probes {
                *self.jobs_by_probe.entry(probe).or_default() += usize::from(*times > 0);
            }
        }
        self.published += u64::from(
            verdict
                .as_ref()
                .is_ok_and(|outcome| outcome.published.values().any(|outputs| *outputs > 0)),
        );
        if let Some(job) = job {
            self.refused += u64::from(job.refused);
            self.offered.extend(&job.offered);
            for probe in &job.probes {
                *self.probes.entry(*probe).or_default() |=
                    verdict.as_ref().is_ok_and(|outcome| has_fired(probe.1, outcome));
            }
            if matches!(verdict, Ok(_) | Err(JobFailure::Failed(_))) {
                self.checked.extend(&job.features);
            }
        }
        let Err(failure) = verdict else { return };
        let (verdict, text) = match &failure {
            JobFailure::Failed(text) => ("failed", text),
            JobFailure::Inconclusive(text) => ("inconclusive", text),
            JobFailure::Internal(text) => ("internal error", text),
        };
        _ = writeln!(
            std::io::stderr(),
            "job {seed}: {verdict}: {text}\n{}repeat: stormglass run general --seed {seed}\n",
            job.map(GeneratedJob::text).unwrap_or_default(),
        );
        self.failures.insert(seed, failure);
    }
}
