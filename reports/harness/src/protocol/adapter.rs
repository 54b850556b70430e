//! Implements the job traits for a user's protocol, which gives it the standard commands.
//!
//! A *protocol* is a distributed algorithm under test, described by a `Harness`. `ProtocolKind`
//! implements `JobKind`, `ProtocolJob` implements `Job`, `PlannedRun` implements `Case`, and
//! `ProtocolRun` implements `Run`.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, Command};
use serde_json::{Map, Value, json};
use stormglass_runner::case::ProtocolCase;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::fault::{FaultKind, ProtocolFault};
use stormglass_runner::outcome::{FaultEffect, ProtocolOutcome};
use stormglass_runner::shrink::ShrinkBudget;
use stormglass_runner::trace::EntryKind;
use stormglass_runner::verdict::Verdict;

use super::case::{self, KIND, SavedCase};
use super::coverage::{CheckCoverage, fault_kinds, run_row};
use super::help::HELP;
use super::{Harness, ProtocolReport, SHRINK_RUNS};
use crate::campaign::manifest::SavedJob;
use crate::campaign::row::{RunRow, add_given_faults};
use crate::campaign::tally::Coverage;
use crate::case_file::CaseFile;
use crate::command::kinds::Kinds;
use crate::command::options::{Options, definitions};
use crate::exit::{CommandResult, ExitStatus};
use crate::export::{Export, ExportOptions};
use crate::job::{
    self, CampaignSize, Case, Job, JobKind, OnProgress, PinnedResult, Result, Run, ShrinkSummary,
    SinkRows,
};
use crate::report::Page;
use crate::stderr::note;
use crate::text::page::Terminal;
use crate::{command, shell};

const DEFAULT_SEEDS: u64 = 1_000;

#[derive(clap::Args)]
#[command(next_help_heading = "Protocol")]
struct ProtocolOptions {
    /// Fix a setting; may be repeated
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = crate::values::pair)]
    settings: Vec<(String, String)>,
    /// Enable a planted bug; may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    bugs: Vec<String>,
}

impl Harness {
    /// Runs the command line of a protocol's binary, and returns its exit code.
    pub fn main(self) -> ExitCode {
        command::main(&Kinds(vec![Box::new(ProtocolKind(self))]), Some(&HELP), adjust)
    }
}

/// Adapts the standard commands to a binary with a single job. By default its campaign stops at the
/// first failure, tolerates no inconclusive run, and shows the coverage.
fn adjust(root: Command) -> Command {
    let root = root.about("Test a protocol under faults, in a deterministic simulation");
    root.mut_subcommands(|command| {
        let takes_case = ["explain", "shrink"].contains(&command.get_name());
        command.mut_args(|argument| match argument.get_id().as_str() {
            "scenario" | "scenarios" => argument.help("A case file").hide(!takes_case),
            "seeds" => argument.help(format!("N or A..B [default: {DEFAULT_SEEDS}]")),
            "max_fail" => argument.default_value("1"),
            "max_inconclusive" => argument.default_value("0%"),
            "coverage" => argument.default_value("true").hide(true),
            "runs" => argument.default_value("3000"),
            "recorded" => argument.hide(true),
            "into" | "pinned" => {
                argument.default_value("tests/cases").help("The folder of pinned cases")
            }
            _ => argument,
        })
    })
}

struct ProtocolKind(Harness);

impl ProtocolKind {
    fn job(&self, options: &Options) -> ProtocolJob {
        let harness = Harness { terminal: Terminal::of_stdout(), ..self.0.clone() };
        ProtocolJob { harness, exports: options.values("exports") }
    }
}

impl JobKind for ProtocolKind {
    fn name(&self) -> &'static str {
        KIND
    }

    fn noun(&self) -> &'static str {
        "a protocol"
    }

    fn options(&self, command: &str) -> Vec<Arg> {
        match command {
            "run" => [definitions::<ProtocolOptions>(), definitions::<ExportOptions>()].concat(),
            "replay" => definitions::<ExportOptions>(),
            "campaign" | "explain" | "shrink" => definitions::<ProtocolOptions>(),
            _ => Vec::new(),
        }
    }

    fn recognizes(&self, name: &str, _: &Options) -> bool {
        name.is_empty()
    }

    fn open(&self, _: &str, options: &Options) -> Result<Vec<Box<dyn Job>>> {
        let (ProtocolOptions { settings, bugs }, mut job) = (options.parsed()?, self.job(options));
        job.harness.base.settings.extend(settings);
        job.harness.base.bugs.extend(bugs);
        job.harness.policy.allow_untested.extend(options.values("allow_untested"));
        job.harness.policy.require = options.values("require");
        if let Some(faults) = options.faults()? {
            let faults = faults.iter().map(|fault| ProtocolFault::read(fault, FaultKind::ALL));
            job.harness.base.faults = Some(faults.collect::<std::result::Result<_, _>>()?);
        }
        Ok(vec![Box::new(job)])
    }

    fn restore(
        &self,
        saved: &SavedJob,
        bugs: &[String],
        options: &Options,
    ) -> Result<Box<dyn Job>> {
        let (name, mut job) = (&self.0.name, self.job(options));
        if saved.name != *name {
            return Err(format!("this is a campaign of `{}`, not of `{name}`", saved.name).into());
        }
        let base = &mut job.harness.base;
        base.bugs.extend(bugs.iter().cloned());
        base.settings.extend(saved.settings.iter().flat_map(|text| crate::values::pair(text)));
        if let Some(lines) = serde_json::from_str::<Option<Vec<String>>>(&saved.text)? {
            let faults = lines.iter().map(|line| ProtocolFault::parse(line));
            base.faults = Some(faults.collect::<std::result::Result<_, _>>()?);
        }
        Ok(Box::new(job))
    }

    fn read_case(
        &self,
        file: &CaseFile,
        _: Option<&Options>,
        options: &Options,
    ) -> Result<Box<dyn Case>> {
        Ok(Box::new(PlannedRun { case: self.0.load(file)?.case, job: self.job(options) }))
    }
}

#[derive(Clone)]
struct ProtocolJob {
    harness: Harness,
    exports: Vec<Export>,
}

impl ProtocolJob {
    fn settings(&self) -> Vec<String> {
        let settings = self.harness.base.settings.iter();
        settings.map(|(name, value)| format!("{name}={value}")).collect()
    }

    fn faults(&self) -> Option<Vec<String>> {
        self.harness.base.faults.as_deref().map(lines)
    }
}

fn lines(faults: &[ProtocolFault]) -> Vec<String> {
    faults.iter().map(ToString::to_string).collect()
}

impl Job for ProtocolJob {
    fn name(&self) -> &str {
        &self.harness.name
    }

    fn saved(&self) -> Result<SavedJob> {
        let (name, text) = (self.name().to_string(), serde_json::to_string(&self.faults())?);
        let (kind, source) = (KIND.into(), name.clone());
        Ok(SavedJob { kind, source, name, settings: self.settings(), text, files: Vec::new() })
    }

    fn case(&self, seed: u64) -> Result<Box<dyn Case>> {
        Ok(Box::new(PlannedRun { job: self.clone(), case: self.harness.case(seed) }))
    }

    fn run_arguments(&self, seed: u64) -> Vec<String> {
        let faults = match self.faults() {
            Some(none) if none.is_empty() => vec!["none".to_string()],
            faults => faults.unwrap_or_default(),
        };
        let words = [
            shell::options("set", self.settings()),
            shell::options("bug", &self.harness.base.bugs),
            shell::options("fault", faults),
        ];
        command::options::run_arguments(&words.concat(), seed)
    }

    fn campaign_size(&self) -> CampaignSize {
        CampaignSize { seeds: DEFAULT_SEEDS, shrink_runs: SHRINK_RUNS }
    }

    fn prepare(&self, first_seed: u64) -> Result<Option<Box<dyn Run>>> {
        self.harness.checked(&self.harness.case(first_seed)).map(|_| None)
    }

    fn coverage(&self) -> Box<dyn Coverage> {
        Box::new(CheckCoverage)
    }

    /// Records no journal.
    fn campaign_run(&self, seed: u64) -> Result<Box<dyn Run>> {
        let outcome = self.harness.run_seed(seed)?;
        Ok(Box::new(ProtocolRun { job: self.clone(), outcome, shrunk: None }))
    }
}

struct PlannedRun {
    job: ProtocolJob,
    case: ProtocolCase,
}

impl PlannedRun {
    fn traced(&self) -> Result<ProtocolRun> {
        let outcome = self.job.harness.traced(&self.case)?;
        Ok(ProtocolRun { job: self.job.clone(), outcome, shrunk: None })
    }
}

impl Case for PlannedRun {
    fn run(&self) -> Result<Box<dyn Run>> {
        Ok(Box::new(self.traced()?))
    }

    fn faults(&self) -> Result<Vec<String>> {
        Ok(lines(self.job.harness.checked(&self.case)?.case.plan()))
    }

    fn explain(&self, is_json: bool) -> Result<CommandResult> {
        let run = self.traced()?;
        if run.outcome.failure.is_none() {
            return Err("the run does not fail\nhelp: --timeline shows its events".into());
        }
        Ok(job::explanation(&run, run.report().explanation(&self.job.harness.runner), is_json))
    }

    fn check_pinned(&self, recorded: &CaseHeader) -> Result<PinnedResult> {
        let (harness, case) = (&self.job.harness, self.case.clone());
        let saved = SavedCase { protocol: harness.name.clone(), case, header: recorded.clone() };
        let bugs = Vec::from_iter(self.case.bugs.clone());
        let mut result = PinnedResult { bugs, ..PinnedResult::default() };
        if let Err(error) = harness.check_pinned(&saved) {
            let has_failed = error.status == ExitStatus::Failed;
            result.verdict = if has_failed { Verdict::Failed } else { Verdict::Inconclusive };
            result.reason = error.cause.to_string();
            let clean = ProtocolCase { bugs: Default::default(), ..self.case.clone() };
            let failure = harness.runner.run(&clean)?.failure;
            result.signatures.extend(failure.map(|failure| failure.signature().id()));
        }
        Ok(result)
    }
}

/// A run with its journal.
struct ProtocolRun {
    job: ProtocolJob,
    outcome: ProtocolOutcome,
    /// The result of shrinking, and its description.
    shrunk: Option<(ShrinkSummary, String)>,
}

impl ProtocolRun {
    fn report(&self) -> ProtocolReport<'_> {
        self.job.harness.report(&self.outcome)
    }
}

impl Run for ProtocolRun {
    fn header(&self) -> CaseHeader {
        case::header(&self.outcome)
    }

    fn seed(&self) -> Option<u64> {
        Some(self.outcome.case.seed)
    }

    fn case_file(&self) -> Result<String> {
        Ok(case::to_json(self.job.name(), &self.outcome))
    }

    fn contents(&self, terminal: Terminal) -> Page {
        let mut page = ProtocolReport { terminal, ..self.report() }.page();
        let checks = page.parts.last_mut().expect("the page ends with its settings and checks");
        checks.each("shrunk", self.shrunk.as_ref().map(|(_, sentence)| sentence));
        let Harness { name, policy, .. } = &self.job.harness;
        self.row(name).details.obligations.untested(None, policy).report_to(&mut page);
        page
    }

    fn row(&self, _: &str) -> RunRow {
        let mut row = run_row(self.report());
        let given = self.job.harness.base.faults.as_deref().unwrap_or_default();
        let has_effect = |index| {
            self.outcome.effects.get(index).is_some_and(|effect: &FaultEffect| effect.took_effect)
        };
        add_given_faults(&mut row.details.obligations, given, has_effect);
        row
    }

    fn history(&self) -> String {
        let entries = self.outcome.journal.entries.iter().zip(self.report().lines());
        let landmarks = entries.filter(|(entry, _)| entry.kind.is_landmark());
        landmarks.map(|(_, line)| format!("{} {}\n", line.place, line.text)).collect()
    }

    /// The rows of a protocol are the operations that its clients have completed.
    fn rows(&self, _: bool) -> SinkRows {
        let mut rows = Vec::new();
        for entry in &self.outcome.journal.entries {
            if entry.kind == EntryKind::Completes {
                let process = &self.outcome.processes[entry.process];
                rows.push(json!({ "process": process, "operation": entry.text }));
            }
        }
        SinkRows::from([("operations".to_string(), rows)])
    }

    fn shrink(&self, budget: ShrinkBudget, on_progress: OnProgress<'_>) -> Result<Box<dyn Run>> {
        let shrunk = self.job.harness.shrink(&self.outcome, budget, on_progress)?;
        let summary = ShrinkSummary {
            runs: shrunk.runs,
            ended_early: shrunk.ended_early,
            faults: shrunk.outcome.effects.len() as u64,
            input: shrunk.outcome.events,
            fault_kinds: fault_kinds(self.job.harness.report(&shrunk.outcome)),
            json: json!({ "runs": shrunk.runs }),
        };
        let (sentence, outcome) = (shrunk.sentence(), shrunk.outcome);
        let shrunk = Some((summary, sentence));
        Ok(Box::new(ProtocolRun { job: self.job.clone(), outcome, shrunk }))
    }

    fn shrink_summary(&self) -> Option<ShrinkSummary> {
        self.shrunk.as_ref().map(|(summary, _)| summary.clone())
    }

    fn timeline(&self) -> String {
        self.report().timeline()
    }

    fn html(&self, command: &str) -> Result<String> {
        Ok(self.report().html(command))
    }

    fn details(&self) -> Map<String, Value> {
        let CaseHeader { digest, invariant, .. } = self.header();
        job::keys_of(json!({ "digest": digest, "invariant": invariant }))
    }

    fn exports(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let export = |Export { format, path }: &Export| {
            if let Some(omission) = self.report().omission() {
                note!("{}: {omission}", path.display());
            }
            (path.clone(), self.report().export(*format))
        };
        self.job.exports.iter().map(export).collect()
    }
}
