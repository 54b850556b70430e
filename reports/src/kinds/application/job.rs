//! Implements `Job` for an application, opened from the command line, a campaign manifest or a case
//! file.
//!
//! An *application* is a Kafka or Storm program that runs in its own processes. Its `Testbed` holds
//! the reference results of runs without faults, and the rules by which each sink is compared.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::Value;
use stormglass_applications::checker::CheckedRun;
use stormglass_applications::job::ApplicationJob;
use stormglass_applications::plan::{parse_fault, read_fault};
use stormglass_harness::campaign::fingerprint;
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_harness::campaign::tally::{Coverage, Tally};
use stormglass_harness::case_file::CaseFile;
use stormglass_harness::command::options::{Options, run_arguments};
use stormglass_harness::job::{CampaignSize, Case, Job, Result, Run};
use stormglass_runner::fault::ProtocolFault;

use super::case::{self, Application, ApplicationCase, Origin};
use super::{options, sentences};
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
    let job = options::job(kind, name, &ScriptArgs::of(given), &given.parsed()?, &[])?;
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

/// Reads a case. If there are options for today's job, only the input and the plan are the case's.
pub(super) fn read_case(
    kind: Kind,
    (file, today): (&CaseFile, Option<&Options>),
    given: &Options,
) -> Result<Box<dyn Case>> {
    let (mut job, origin) = case::parse(file).map_err(|why| format!("{}: {why}", file.source))?;
    if let Some(today) = today {
        let (script, args) = (ScriptArgs::of(today), today.parsed()?);
        job = options::job(kind, &today.job_name(), &script, &args, &job.inputs)?;
    }
    let application = Application::new(kind, job, Some(file.source.clone()), given);
    Ok(Box::new(ApplicationCase { application, origin }))
}

struct JobAdapter {
    application: Arc<Application>,
    /// The faults given with `--fault`, which replace the random faults of each seed.
    faults: Option<Vec<ProtocolFault>>,
    /// The arguments that describe the job.
    words: Vec<String>,
    /// Failed runs by seed: those in real time, because a rerun might not fail, and those that have
    /// been rerun, because one run can have several failures.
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

impl Job for JobAdapter {
    fn name(&self) -> &str {
        &self.application.job.name
    }

    fn saved(&self) -> Result<SavedJob> {
        let lines = self.faults.as_deref().map(case::lines);
        let text = serde_json::to_string(&(&self.application.job, lines))?;
        let (kind, name) = (self.application.kind.name().into(), self.name().to_string());
        let files = fingerprint::of_paths(options::named_files(&self.application.job));
        Ok(SavedJob { kind, source: name.clone(), name, settings: self.words.clone(), text, files })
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
        Ok(self.application.testbed()?.err().map(|unfit| self.application.finished(*unfit, false)))
    }

    fn coverage(&self) -> Box<dyn Coverage> {
        let engine = sentences::engine(&self.application.job);
        Box::new(ApplicationCoverage { engine })
    }

    fn campaign_run(&self, seed: u64) -> Result<Box<dyn Run>> {
        let testbed = self.application.testbed()?.expect("the campaign has prepared the job");
        let run = testbed.run(&testbed.plan(seed, self.faults.as_deref()), &|_, _, _| {})?;
        if run.finding().is_some() && !testbed.job.is_repeatable() {
            self.failures.lock().unwrap_or_else(PoisonError::into_inner).insert(seed, run.clone());
        }
        Ok(self.application.finished(run, self.faults.is_some()))
    }

    fn rerun(&self, seed: u64) -> Result<Box<dyn Run>> {
        let failures = || self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let known = failures().get(&seed).cloned();
        let run = match (known, self.application.testbed()?) {
            (Some(run), _) => run,
            (None, Ok(testbed)) => {
                testbed.run(&testbed.plan(seed, self.faults.as_deref()), &|_, _, _| {})?
            }
            (None, Err(unfit)) => *unfit,
        };
        failures().insert(seed, run.clone());
        Ok(self.application.finished(run, self.faults.is_some()))
    }
}

#[derive(Debug)]
struct ApplicationCoverage {
    engine: &'static str,
}

impl Coverage for ApplicationCoverage {
    fn text(&self, tally: &Tally, terminal: Terminal) -> String {
        let faults = tally.counts["faults"].as_object().into_iter().flatten();
        let line = |(kind, count): (&String, &Value)| {
            terminal.line(kind, &plural(count.as_u64().unwrap_or(0), "fault"))
        };
        faults.map(line).collect()
    }

    fn engine(&self) -> Option<&str> {
        Some(self.engine)
    }

    fn assumption<'a>(&self, tally: &'a Tally) -> Option<&'a str> {
        tally.counts["compared"].as_str()
    }
}
