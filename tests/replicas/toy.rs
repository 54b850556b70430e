//! A minimal but complete job kind, which shows what the commands require: a counter that is saved
//! every 10 records.
//!
//! The fault `crash counter at N` loses the unsaved count after record N.

use std::process::ExitCode;

use serde_json::{from_value, json};
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_harness::case_file::CaseFile;
use stormglass_harness::command::kinds::Kinds;
use stormglass_harness::command::options::{Options, run_arguments};
use stormglass_harness::job::{Case, Job, JobKind, OnProgress, Result, Run, SinkRows};
use stormglass_harness::report::Page;
use stormglass_harness::runner::case_header::CaseHeader;
use stormglass_harness::runner::fault::{FaultKind, ProtocolFault};
use stormglass_harness::runner::shrink::ShrinkBudget;
use stormglass_harness::runner::verdict::Verdict;
use stormglass_harness::text::page::Terminal;

const RECORDS: u64 = 100;

fn main() -> ExitCode {
    stormglass_harness::command::main(&Kinds(vec![Box::new(ToyKind)]), None, |root| root)
}

struct ToyKind;

impl JobKind for ToyKind {
    fn name(&self) -> &'static str {
        "toy"
    }
    fn noun(&self) -> &'static str {
        "a toy"
    }
    fn recognizes(&self, name: &str, _: &Options) -> bool {
        name == "counter"
    }
    fn open(&self, _: &str, options: &Options) -> Result<Vec<Box<dyn Job>>> {
        let mut job = ToyJob { crashes: None, words: options.job_words() };
        if let Some(faults) = options.faults()? {
            let crashes = job.crashes.insert(Vec::new());
            for fault in faults {
                let at = ProtocolFault::read(&fault, &[FaultKind::Crash])?.at;
                crashes.push(at.nanos() / 1_000_000_000);
            }
        }
        Ok(vec![Box::new(job)])
    }
    fn restore(&self, saved: &SavedJob, _: &[String], _: &Options) -> Result<Box<dyn Job>> {
        let crashes = serde_json::from_str(&saved.text)?;
        Ok(Box::new(ToyJob { crashes, words: saved.settings.clone() }))
    }
    fn read_case(
        &self,
        file: &CaseFile,
        _: Option<&Options>,
        _: &Options,
    ) -> Result<Box<dyn Case>> {
        let (seed, crashes) = from_value(file.keys.get("plan").cloned().into())?;
        Ok(Box::new(Counter { seed, crashes }))
    }
}

struct ToyJob {
    /// Explicit crashes, which replace the random ones of a seed.
    crashes: Option<Vec<u64>>,
    words: Vec<String>,
}

impl Job for ToyJob {
    fn name(&self) -> &str {
        "counter"
    }
    fn saved(&self) -> Result<SavedJob> {
        let (kind, name, source) = ("toy".into(), self.name().into(), self.name().into());
        let (settings, text) = (self.words.clone(), json!(self.crashes).to_string());
        Ok(SavedJob { kind, name, source, settings, text, files: Vec::new() })
    }
    fn case(&self, seed: u64) -> Result<Box<dyn Case>> {
        let crashes = self.crashes.clone().unwrap_or(vec![10, seed % RECORDS]);
        Ok(Box::new(Counter { seed, crashes }))
    }
    fn run_arguments(&self, seed: u64) -> Vec<String> {
        run_arguments(&self.words, seed)
    }
}

/// Serves as both the case and its run. One record arrives each second.
#[derive(Clone)]
struct Counter {
    seed: u64,
    crashes: Vec<u64>,
}

impl Counter {
    fn count(&self) -> u64 {
        RECORDS.saturating_sub(self.crashes.iter().map(|record| record % 10).sum())
    }
    fn verdict(&self) -> Verdict {
        if self.count() == RECORDS { Verdict::Passed } else { Verdict::Failed }
    }
}

impl Case for Counter {
    fn run(&self) -> Result<Box<dyn Run>> {
        Ok(Box::new(self.clone()))
    }
    fn faults(&self) -> Result<Vec<String>> {
        Ok(self.crashes.iter().map(|at| format!("crash counter at {at}s down 1s")).collect())
    }
}

impl Run for Counter {
    fn header(&self) -> CaseHeader {
        let invariant = self.verdict().is_failure().then_some("no-loss");
        CaseHeader::new("toy", self.count().to_string(), self.verdict().name(), invariant)
    }
    fn seed(&self) -> Option<u64> {
        Some(self.seed)
    }
    fn case_file(&self) -> Result<String> {
        let input = json!({ "plan": (self.seed, &self.crashes) });
        Ok(self.header().to_json(&format!("{input:#}")))
    }
    fn contents(&self, _: Terminal) -> Page {
        let sentence = format!("{} of {RECORDS} records are counted", self.count());
        Page::new(self.verdict(), self.verdict().name(), sentence)
    }
    fn history(&self) -> String {
        self.crashes.iter().map(|record| format!("crash after record {record}\n")).collect()
    }
    fn rows(&self, _: bool) -> SinkRows {
        SinkRows::from([("total".into(), vec![json!({ "count": self.count() })])])
    }
    fn shrink(&self, _: ShrinkBudget, _: OnProgress<'_>) -> Result<Box<dyn Run>> {
        let harmful = self.crashes.iter().copied().find(|record| record % 10 > 0);
        Ok(Box::new(Counter { crashes: Vec::from_iter(harmful), ..*self }))
    }
}
