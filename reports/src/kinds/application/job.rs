//! Implements `Job` for an application, opened from the command line, a campaign manifest or a case
//! file.
//!
//! An *application* is a Kafka or Storm program that runs in its own processes. Its `Testbed` holds
//! the reference results of runs without faults, and the rules by which each sink is compared.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::{Map, Value, json};
use stormglass_applications::checker::{CheckedRun, InconclusiveKind};
use stormglass_applications::job::ApplicationJob;
use stormglass_applications::plan::{parse_fault, read_fault};
use stormglass_applications::testbed::Testbed;
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_harness::campaign::row::{FirstViolation, InconclusiveSummary, RunRow};
use stormglass_harness::campaign::tally::{Coverage, Tally};
use stormglass_harness::case_file::CaseFile;
use stormglass_harness::command::options::{Options, run_arguments};
use stormglass_harness::job::{CampaignSize, Case, Job, Result, Run};
use stormglass_runner::fault::ProtocolFault;
use stormglass_runner::verdict::Verdict;

use super::case::{self, Application, ApplicationCase, Origin};
use super::report::{ApplicationReport, describe_rule};
use super::{options, sentences, storm};
use crate::cli::script::ScriptArgs;
use crate::kinds::classify::Kind;
use crate::page::Terminal;
use crate::text::words::plural;

/// The default campaign is small, because each run of an application takes seconds.
const CAMPAIGN_SIZE: CampaignSize = CampaignSize { seeds: 20, shrink_runs: 12 };

pub(super) fn open(kind: Kind, name: &str, given: &Options) -> Result<Box<dyn Job>> {
    if given.is_given("flink") {
        return Err(
            format!("`--flink` has no effect on {}\nhelp: leave it out", kind.noun()).into()
        );
    }
    let job = options::job(kind, name, &ScriptArgs::of(given), &given.parsed()?)?;
    let mut faults = None;
    if let Some(written) = given.faults()? {
        let read = written.iter().map(|fault| read_fault(fault, job.platform.rules().faults));
        faults = Some(read.collect::<std::result::Result<_, _>>()?);
    }
    let source = given.file.as_ref().map(|file| file.display().to_string());
    let application = Application::new(kind, job, source, given);
    Ok(JobAdapter::boxed(application, faults, given.job_words()))
}

pub(super) fn restore(kind: Kind, saved: &SavedJob, given: &Options) -> Result<Box<dyn Job>> {
    let (job, lines): (ApplicationJob, Option<Vec<String>>) = serde_json::from_str(&saved.text)?;
    let faults = lines.map(|lines| {
        lines.iter().map(|line| parse_fault(line)).collect::<std::result::Result<_, _>>()
    });
    let application = Application::new(kind, job, Some("campaign.json".into()), given);
    Ok(JobAdapter::boxed(application, faults.transpose()?, saved.settings.clone()))
}

pub(super) fn read_case(kind: Kind, file: &CaseFile, given: &Options) -> Result<Box<dyn Case>> {
    let (job, origin) = case::parse(file).map_err(|why| format!("{}: {why}", file.source))?;
    let application = Application::new(kind, job, Some(file.source.clone()), given);
    Ok(Box::new(ApplicationCase { application, origin }))
}

struct JobAdapter {
    application: Arc<Application>,
    /// The faults given with `--fault`, which replace the random faults of each seed.
    faults: Option<Vec<ProtocolFault>>,
    /// The arguments that describe the job.
    words: Vec<String>,
    /// Failed real-time runs by seed. They are kept because a rerun might not fail.
    failures: Mutex<BTreeMap<u64, CheckedRun>>,
}

impl JobAdapter {
    fn boxed(
        application: Arc<Application>,
        faults: Option<Vec<ProtocolFault>>,
        words: Vec<String>,
    ) -> Box<dyn Job> {
        Box::new(JobAdapter { application, faults, words, failures: Mutex::default() })
    }
}

/// Describes what is checked, and how each sink is compared.
fn describe_rules(Testbed { job, reference, .. }: &Testbed) -> String {
    let mut rules = storm::claims(job, reference);
    rules.extend(reference.rules.iter().map(|(sink, rule)| describe_rule(job, sink, rule)));
    if reference.run.plan.is_in_step {
        rules.push(sentences::IN_STEP.into());
    }
    rules.join("; ")
}

impl Job for JobAdapter {
    fn name(&self) -> &str {
        &self.application.job.name
    }

    fn saved(&self) -> Result<SavedJob> {
        let lines = self.faults.as_deref().map(case::lines);
        let text = serde_json::to_string(&(&self.application.job, lines))?;
        let (kind, name) = (self.application.kind.name().into(), self.name().to_string());
        Ok(SavedJob { kind, source: name.clone(), name, settings: self.words.clone(), text })
    }

    fn case(&self, seed: u64) -> Result<Box<dyn Case>> {
        let origin = Origin::Seed(seed, self.faults.clone());
        Ok(Box::new(ApplicationCase { application: self.application.clone(), origin }))
    }

    fn run_arguments(&self, seed: u64) -> Vec<String> {
        run_arguments(&self.words, seed)
    }

    fn campaign_size(&self) -> CampaignSize {
        CAMPAIGN_SIZE
    }

    fn parallel_runs(&self, requested: Option<usize>) -> usize {
        self.application.parallel_runs(requested)
    }

    fn prepare(&self, _: u64) -> Result<Option<Box<dyn Run>>> {
        Ok(self.application.testbed()?.err().map(|unfit| self.application.finished(*unfit)))
    }

    fn coverage(&self) -> Box<dyn Coverage> {
        let engine = sentences::engine(&self.application.job);
        Box::new(ApplicationCoverage { engine, ..ApplicationCoverage::default() })
    }

    fn row(&self, seed: u64) -> Result<RunRow> {
        let testbed = self.application.testbed()?.expect("the campaign has prepared the job");
        let run = testbed.run(&testbed.plan(seed, self.faults.as_deref()), &|_, _, _| {})?;
        let (job, report) = (&testbed.job, ApplicationReport::new(testbed, &run));
        let inconclusive =
            run.inconclusive.as_ref().filter(|_| run.finding.is_none()).map(|reason| {
                let (why, remedy, name) = sentences::inconclusive(reason, job, &run.outcome);
                let why = if remedy.is_empty() { why } else { format!("{why}; {remedy}") };
                InconclusiveSummary {
                    cause: "application".into(),
                    reason: name.into(),
                    why,
                    proofs: Vec::new(),
                }
            });
        let row = RunRow {
            scenario: job.name.clone(),
            seed,
            verdict: run.verdict(),
            violation: run
                .signature()
                .map(|signature| FirstViolation { signature, sentence: report.sentence() }),
            inconclusive,
            digest: case::digest(job, &run),
            vacuous: run.inconclusive == Some(InconclusiveKind::NoFaultTookEffect),
            effective_faults: run.outcome.faults().count() as u64,
            counts: Map::from_iter([
                ("faults".to_string(), Value::from_iter(case::fault_kinds(&run))),
                ("compared".to_string(), describe_rules(testbed).into()),
            ]),
            reached: BTreeMap::new(),
            warnings: report
                .excuses()
                .into_iter()
                .filter(|_| run.verdict() == Verdict::Passed)
                .collect(),
        };
        if run.finding.is_some() && !job.is_repeatable() {
            self.failures.lock().unwrap_or_else(PoisonError::into_inner).insert(seed, run);
        }
        Ok(row)
    }

    fn rerun(&self, seed: u64) -> Result<Box<dyn Run>> {
        let failed_run = self.failures.lock().unwrap_or_else(PoisonError::into_inner).remove(&seed);
        match failed_run {
            Some(run) => Ok(self.application.finished(run)),
            None => self.case(seed)?.run(),
        }
    }
}

#[derive(Debug, Default)]
struct ApplicationCoverage {
    engine: &'static str,
    /// How the sinks are compared. Each row has it, so that `merge` needs no reference run.
    rules: String,
    /// Number of faults of each kind that took effect.
    faults: BTreeMap<String, u64>,
    /// Number of runs that pass although some values were not compared.
    excused: u64,
}

impl Coverage for ApplicationCoverage {
    fn add(&mut self, row: &RunRow) -> serde_json::Result<()> {
        let kinds: Vec<String> = serde_json::from_value(row.counts.get("faults").cloned().into())?;
        for kind in kinds {
            *self.faults.entry(kind).or_default() += 1;
        }
        self.rules = serde_json::from_value(row.counts.get("compared").cloned().into())?;
        self.excused += u64::from(!row.warnings.is_empty());
        Ok(())
    }

    fn text(&self, _: &Tally, terminal: Terminal) -> String {
        self.faults
            .iter()
            .map(|(kind, count)| terminal.line(kind, &plural(*count, "fault")))
            .collect()
    }

    fn json(&self, _: &Tally) -> Value {
        json!({ "faults": self.faults, "compared": self.rules })
    }

    fn caveats(&self, _: &Tally) -> Vec<(u64, &str)> {
        vec![(self.excused, "with values that were not compared")]
    }

    fn engine(&self) -> Option<&str> {
        Some(self.engine)
    }

    fn assumption(&self) -> Option<&str> {
        Some(&self.rules)
    }
}
