//! The interface between the commands and a kind of job.
//!
//! A [`JobKind`] recognises a path and opens it as a [`Job`]. A job and a seed give a [`Case`], as
//! does a case file. A case gives a [`Run`], which the commands report, save and shrink.
//!
//! Methods with a default add detail; the others are enough for all commands. A kind reads its own
//! options from [`Options`] when it opens a job or a case. `tests/replicas/toy.rs` is a whole kind.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Arg;
use serde_json::{Map, Value, json};
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::parallel::Next;
use stormglass_runner::shrink::{ShrinkBudget, ShrinkProgress};
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;

use crate::campaign::job_count;
use crate::campaign::manifest::SavedJob;
use crate::campaign::row::{FirstViolation, RunRow};
use crate::campaign::tally::{Coverage, NoCoverage};
use crate::case_file::CaseFile;
use crate::command::options::{Options, OutputOptions};
use crate::exit::{CommandError, CommandResult};
use crate::html::document::{Document, Section};
use crate::output::{self, to_json};
use crate::report::json::{ResultJson, SinkJson};
use crate::report::{Page, PagePart};
use crate::text::page::Terminal;

pub type Result<T> = std::result::Result<T, CommandError>;
pub type OnProgress<'a> = &'a mut dyn FnMut(ShrinkProgress) -> Next;

/// A kind of job, such as a SQL script or a Kafka application.
pub trait JobKind {
    /// The value of `kind` in case files and campaign manifests, such as `sql`.
    fn name(&self) -> &'static str;
    /// The name in messages, with its article: "a SQL script".
    fn noun(&self) -> &'static str;
    /// Returns the options of its own that act on a command. Those of other kinds are refused.
    fn options(&self, _command: &str) -> Vec<Arg> {
        Vec::new()
    }
    /// Whether a path or name is of this kind. It is empty if the command line names no job.
    fn recognizes(&self, name: &str, options: &Options) -> bool;
    /// Opens what it has recognised. That can be several jobs, which then have a run each.
    fn open(&self, name: &str, options: &Options) -> Result<Vec<Box<dyn Job>>>;
    /// Opens a job of a campaign manifest, with the planted bugs of these names.
    fn restore(&self, saved: &SavedJob, bugs: &[String], options: &Options)
    -> Result<Box<dyn Job>>;
    /// Reads a case file. The case may start a program only after [`Options::ask_consent`].
    fn read_case(&self, file: &CaseFile, options: &Options) -> Result<Box<dyn Case>>;
}

/// A job with its settings, its written faults and its planted bugs.
pub trait Job: Sync {
    fn name(&self) -> &str;
    /// Returns what a manifest needs to tell this job from others, and to open it again.
    fn saved(&self) -> Result<SavedJob>;
    /// Returns the case that a seed draws.
    fn case(&self, seed: u64) -> Result<Box<dyn Case>>;
    /// Returns the arguments of the command that runs one seed.
    fn run_arguments(&self, seed: u64) -> Vec<String>;

    /// Returns the title of its report, if a path has several jobs.
    fn heading(&self) -> String {
        self.name().to_string()
    }
    fn campaign_size(&self) -> CampaignSize {
        CampaignSize::default()
    }
    /// Returns the number of parallel runs, given the `requested` one.
    fn parallel_runs(&self, requested: Option<usize>) -> usize {
        job_count(requested)
    }
    /// Does the work that all seeds of a campaign share. Returns a run that makes them pointless,
    /// such as a failure without faults.
    fn prepare(&self, _first_seed: u64) -> Result<Option<Box<dyn Run>>> {
        Ok(None)
    }
    /// Returns the coverage of no runs.
    fn coverage(&self) -> Box<dyn Coverage> {
        Box::new(NoCoverage)
    }
    /// Runs a seed of a campaign.
    fn row(&self, seed: u64) -> Result<RunRow> {
        let run = self.case(seed)?.run()?;
        let (header, page) = (run.header(), run.contents(Terminal::NONE));
        let violation = header.invariant.map(|invariant| FirstViolation {
            signature: Signature { invariant, ..Signature::default() },
            sentence: page.sentence,
        });
        let (scenario, verdict) = (self.name().into(), page.verdict);
        Ok(RunRow {
            scenario,
            seed,
            verdict,
            violation,
            digest: header.digest,
            ..RunRow::default()
        })
    }
    /// Repeats a seed that has failed. An error with the status "not judged" ends the campaign.
    fn rerun(&self, seed: u64) -> Result<Box<dyn Run>> {
        self.case(seed)?.run()
    }
}

/// The effort of a campaign, which depends on the cost of a run.
#[derive(Clone, Copy, Debug)]
pub struct CampaignSize {
    /// Default number of seeds.
    pub seeds: u64,
    /// Maximum number of runs for shrinking one failure.
    pub shrink_runs: u64,
}

impl Default for CampaignSize {
    fn default() -> Self {
        CampaignSize { seeds: 100, shrink_runs: 200 }
    }
}

/// The input of one run: a job, a seed and faults.
pub trait Case {
    fn run(&self) -> Result<Box<dyn Run>>;

    /// Returns the planned faults, each in the form of `--fault`.
    fn faults(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }
    /// Returns the output of `fault-plan`.
    fn describe_plan(&self, is_json: bool) -> Result<String> {
        let faults = self.faults()?;
        Ok(match is_json {
            true => to_json(&json!({ "faults": faults })),
            false if faults.is_empty() => "none\n".into(),
            false => faults.join("\n") + "\n",
        })
    }
    /// Runs a saved case, and tries to get its `recorded` result again.
    fn replay(&self, _recorded: &CaseHeader) -> Result<Replay> {
        Ok(Replay::of(self.run()?))
    }
    /// Returns the smallest run with the failure of a saved case.
    fn shrink(
        &self,
        file: &CaseFile,
        budget: ShrinkBudget,
        on_progress: OnProgress<'_>,
    ) -> Result<Box<dyn Run>> {
        let run = self.replay(&file.header)?.run;
        if run.header().invariant.is_none() {
            let help = "`replay` shows its result";
            return Err(format!("{}: the run does not fail\nhelp: {help}", file.source).into());
        }
        run.shrink(budget, on_progress)
    }
    /// Returns the output of `explain`.
    fn explain(&self, is_json: bool) -> Result<CommandResult> {
        let run = self.run()?;
        let mut page = run.contents(Terminal::of_stdout());
        page.add(PagePart::quoting("History", &run.story()));
        Ok(explanation(&*run, page, is_json))
    }
    /// Runs a saved case as a regression test, which passes once its bug is fixed.
    fn check_pinned(&self, recorded: &CaseHeader) -> Result<PinnedResult> {
        let page = self.replay(recorded)?.run.contents(Terminal::NONE.short());
        let reason = format!("{}: {}", page.label, page.sentence);
        Ok(PinnedResult { verdict: page.verdict, reason, ..PinnedResult::default() })
    }
}

/// Renders the page that explains a run, as text or JSON.
pub fn explanation(run: &dyn Run, page: Page, is_json: bool) -> CommandResult {
    let text = match is_json {
        true => ResultJson::new(&page, run.seed()).document(&run.details()),
        false => page.text(Terminal::of_stdout()),
    };
    CommandResult::new(text, page.verdict)
}

/// Returns the keys of an object, for [`Run::details`]. Any other value is under `value`.
pub fn keys_of(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(keys) => keys,
        other => Map::from_iter([("value".to_string(), other)]),
    }
}

/// The result of [`Case::replay`].
pub struct Replay {
    /// The run to report.
    pub run: Box<dyn Run>,
    /// The result of the case as it was recorded. The `run` can be a further attempt.
    pub header: CaseHeader,
    /// Lines about further attempts.
    pub remark: String,
}

impl Replay {
    pub fn of(run: Box<dyn Run>) -> Replay {
        Replay { header: run.header(), run, remark: String::new() }
    }
}

/// The result of a case as a regression test.
#[derive(Debug, Default)]
pub struct PinnedResult {
    pub verdict: Verdict,
    /// Why the test does not pass.
    pub reason: String,
    /// The planted bugs. The test passes if the case fails with them, and only with them.
    pub bugs: Vec<String>,
    /// A description of these bugs.
    pub story: Option<String>,
    /// The files that the test reads besides the case.
    pub files: BTreeSet<String>,
}

/// The cost and the result of shrinking.
#[derive(Clone, Debug, Default)]
pub struct ShrinkSummary {
    pub runs: u64,
    /// Whether the budget ran out before the case was minimal.
    pub ended_early: bool,
    pub faults: u64,
    /// Size of the input, such as a number of records.
    pub input: u64,
    /// The kinds of faults that take effect.
    pub fault_kinds: BTreeSet<String>,
    /// The value of `shrunk` in the JSON of a campaign.
    pub json: Value,
}

/// The rows of each sink. A row is an object with a key for each column.
pub type SinkRows = BTreeMap<String, Vec<Value>>;

/// A finished run. In its reports, `command` is the command line that repeats it.
pub trait Run {
    /// Returns its result. The digest is empty if the same case can give another run.
    fn header(&self) -> CaseHeader;
    fn seed(&self) -> Option<u64>;
    /// Returns the text of its case file.
    fn case_file(&self) -> Result<String>;
    /// Returns its report, without the command.
    fn contents(&self, terminal: Terminal) -> Page;
    /// Returns its faults and their effects, as text that a small change of the job hardly changes.
    fn story(&self) -> String;
    /// Returns the smallest run that fails for the same reason.
    fn shrink(&self, budget: ShrinkBudget, on_progress: OnProgress<'_>) -> Result<Box<dyn Run>>;

    /// Returns `None` unless this run is the result of shrinking.
    fn shrink_summary(&self) -> Option<ShrinkSummary> {
        None
    }
    /// Returns all rows that were written, or those that a reader sees in the end.
    fn rows(&self, _is_final: bool) -> SinkRows {
        SinkRows::new()
    }
    /// Whether it violates an invariant, first or later.
    fn violates(&self, invariant: &str) -> bool {
        self.header().invariant.as_deref() == Some(invariant)
    }
    /// Whether `replay` can run its case file.
    fn is_replayable(&self) -> bool {
        true
    }
    fn page(&self, command: &str, terminal: Terminal) -> Page {
        let mut page = self.contents(terminal);
        page.rerun =
            Some((if page.verdict.is_failure() { "replay" } else { "rerun" }, command.into()));
        page
    }
    /// Renders the failure for the report of a campaign.
    fn failure_text(&self, _command: &str, terminal: Terminal) -> String {
        self.contents(terminal).text(terminal)
    }
    /// Returns the text that `--timeline` adds after the report.
    fn timeline(&self) -> String {
        self.story()
    }
    /// Renders the run for a browser.
    fn html(&self, command: &str) -> Result<String> {
        let story = Section::new("history", "History", "").with_text(&self.story());
        let page = self.page(command, Terminal::NONE);
        Ok(Document::new("Run".into(), page, String::new(), vec![story]).html())
    }
    /// Fills the fields of `--json` that do not follow from the report.
    fn describe<'a>(&'a self, result: &mut ResultJson<'a>) {
        let sinks = self.rows(true);
        result.sinks = sinks.iter().map(|(name, rows)| SinkJson::untyped(name, rows)).collect();
    }
    /// Returns the keys of `--json` that have no version.
    fn details(&self) -> Map<String, Value> {
        Map::new()
    }
    /// Returns the final rows for `--snapshot`, one on each line.
    fn rows_snapshot(&self) -> String {
        let mut text = String::new();
        for (sink, rows) in self.rows(true) {
            text.extend(rows.iter().map(|row| format!("{sink} {row}\n")));
        }
        text
    }
    /// Describes how the rows of two snapshots differ, if it can do better than by lines.
    fn describe_changed_rows(&self, _old: &[&str], _new: &[&str], _part: &mut PagePart) -> bool {
        false
    }
    /// Returns the paths and contents of the files that its own options ask for.
    fn exports(&self) -> Vec<(PathBuf, Vec<u8>)> {
        Vec::new()
    }
    /// Writes the page, the rows and the exports, and records errors in the `result`.
    fn write_files(
        self: Box<Self>,
        outputs: &OutputOptions,
        command: &str,
        result: &mut CommandResult,
    ) -> Result<()> {
        let mut files = self.exports();
        if let Some(path) = &outputs.html {
            files.push((path.clone(), self.html(command)?.into()));
        }
        if let Some(path) = &outputs.rows {
            let mut text = String::new();
            for (sink, rows) in self.rows(outputs.final_table) {
                let sink = json!(sink);
                text.extend(rows.iter().map(|row| format!("{{\"sink\":{sink},\"row\":{row}}}\n")));
            }
            files.push((path.clone(), text.into()));
        }
        for (path, bytes) in files {
            if path == *output::STDOUT {
                result.notes += &std::mem::take(&mut result.text);
            }
            result.record_write_error(output::write(&path, &bytes));
        }
        Ok(())
    }
}
