//! The traits that a kind of job implements in order to work with all commands.
//!
//! A [`JobKind`] recognises a path and opens it as a [`Job`]. A job plus a seed, or a case file,
//! yields a [`Case`]. Running a case yields a [`Run`], which the commands report, save and shrink.
//!
//! The required methods are enough for all commands; the provided ones can be overridden to add
//! detail. A kind reads its own options from [`Options`] when it opens a job or a case. See
//! `tests/replicas/toy.rs` for a complete example.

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
use crate::campaign::row::{InconclusiveSummary, RunFailure, RunRow};
use crate::campaign::tally::Coverage;
use crate::case_file::CaseFile;
use crate::command::options::{Options, OutputOptions};
use crate::exit::{CommandError, CommandResult};
use crate::html::document::{Document, Section};
use crate::output::{self, to_json};
use crate::report::json::{ResultJson, SinkJson};
use crate::report::{Page, PagePart};
use crate::text::page::Terminal;

/// The file with the generated input in the folder of `--snapshot`.
pub const SNAPSHOT_INPUT: &str = "generated.txt";

/// The result of a step of a command.
pub type Result<T> = std::result::Result<T, CommandError>;
/// Callback that receives the progress of shrinking, and can stop it.
pub type OnProgress<'a> = &'a mut dyn FnMut(ShrinkProgress) -> Next;

/// A kind of job, such as a SQL script or a Kafka application.
pub trait JobKind {
    /// The value of `kind` in case files and campaign manifests, such as `sql`.
    fn name(&self) -> &'static str;
    /// The name in messages, with its article: "a SQL script".
    fn noun(&self) -> &'static str;
    /// Returns the options that this kind adds to a command. Options of other kinds are rejected.
    fn options(&self, _command: &str) -> Vec<Arg> {
        Vec::new()
    }
    /// Whether a path or name belongs to this kind. `name` is empty if the command line names no
    /// job.
    fn recognizes(&self, name: &str, options: &Options) -> bool;
    /// Opens a path or name that this kind recognises. It can contain several jobs, which run
    /// separately.
    ///
    /// # Errors
    /// If the job or one of its options is invalid.
    fn open(&self, name: &str, options: &Options) -> Result<Vec<Box<dyn Job>>>;
    /// Reopens a job from a campaign manifest, with the named planted bugs enabled.
    ///
    /// # Errors
    /// If the saved job is invalid or unknown to this binary.
    fn restore(&self, saved: &SavedJob, bugs: &[String], options: &Options)
    -> Result<Box<dyn Job>>;
    /// Reads a case file. `job` has the options that open today's job, to which the case applies.
    /// Without it, the case runs as it was recorded. It may start a program only after
    /// [`Options::ask_consent`].
    ///
    /// # Errors
    /// If the case or the job is invalid, or the user does not consent.
    fn read_case(
        &self,
        file: &CaseFile,
        job: Option<&Options>,
        options: &Options,
    ) -> Result<Box<dyn Case>>;
}

/// A job with its settings, its explicit faults and its planted bugs.
pub trait Job: Send + Sync {
    /// Returns the name used in reports and in the names of case files.
    fn name(&self) -> &str;
    /// Returns the manifest entry that identifies this job and allows reopening it.
    ///
    /// # Errors
    /// If the job cannot be serialized.
    fn saved(&self) -> Result<SavedJob>;
    /// Returns the case for a seed.
    ///
    /// # Errors
    /// If no input or fault plan can be generated for it.
    fn case(&self, seed: u64) -> Result<Box<dyn Case>>;
    /// Returns the arguments of the command that runs one seed.
    fn run_arguments(&self, seed: u64) -> Vec<String>;

    /// Returns the title of the job's report, which is shown if a path contains several jobs.
    fn heading(&self) -> String {
        self.name().to_string()
    }
    /// Returns the default number of seeds and the shrink budget of a campaign.
    fn campaign_size(&self) -> CampaignSize {
        CampaignSize::default()
    }
    /// Returns the number of parallel runs, given the `requested` one.
    fn parallel_runs(&self, requested: Option<usize>) -> usize {
        job_count(requested)
    }
    /// Does the setup that all seeds of a campaign share. Returns any run that makes the campaign
    /// pointless, such as a fault-free run that already fails.
    ///
    /// # Errors
    /// If the job cannot be started.
    fn prepare(&self, _first_seed: u64) -> Result<Option<Box<dyn Run>>> {
        Ok(None)
    }
    /// Returns the presenter of the counters that a campaign sums.
    fn coverage(&self) -> Box<dyn Coverage> {
        Box::default()
    }
    /// Sorts the next seeds of a campaign into the order in which they cost least. The order must
    /// depend only on the seeds.
    fn schedule(&self, _seeds: &mut [u64]) {}
    /// Runs one seed of a campaign. The run need only provide its row and its case file.
    ///
    /// # Errors
    /// If the seed cannot be run.
    fn campaign_run(&self, seed: u64) -> Result<Box<dyn Run>> {
        self.rerun(seed)
    }
    /// Repeats a seed that has failed.
    ///
    /// # Errors
    /// If the seed cannot be run. An error with the status "inconclusive" ends the campaign.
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
    /// Runs the case.
    ///
    /// # Errors
    /// If the run cannot be executed. A violated invariant is not an error.
    fn run(&self) -> Result<Box<dyn Run>>;

    /// Whether the case file contains the job, so that it runs without the job's files.
    fn has_copy(&self) -> bool {
        false
    }
    /// Describes the user's own data in the case file, such as "12 lines of orders.jsonl".
    fn stored_data(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns the job that the case file recorded, checked against today's expected rows. `None`
    /// unless the file has all of the job's logic, and so keeps its bug after a fix.
    fn recorded_job(&self) -> Option<Box<dyn Case>> {
        None
    }
    /// Whether today's job may expect other rows than the case file does.
    fn has_new_expected_rows(&self) -> bool {
        false
    }
    /// Whether an input file of today's `job` is missing, so that only the case's copy can run.
    fn lacks_input_of(&self, _job: &Options) -> bool {
        false
    }
    /// Returns the case with the same input and faults, but slightly different timing, for each
    /// `number` from 1 to [`NEARBY_RUNS`](crate::command::regression::NEARBY_RUNS). `None` if
    /// [`Case::check_pinned`] does not depend on one timing.
    fn nearby(&self, _number: u64) -> Option<Box<dyn Case>> {
        None
    }
    /// Returns the planned faults, each in the form of `--fault`.
    ///
    /// # Errors
    /// If the fault plan cannot be generated.
    fn faults(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }
    /// Returns the output of `run --dry-run`.
    ///
    /// # Errors
    /// If the fault plan cannot be generated.
    fn describe_plan(&self, is_json: bool) -> Result<String> {
        let faults = self.faults()?;
        Ok(match is_json {
            true => to_json(&json!({ "faults": faults })),
            false if faults.is_empty() => "none\n".into(),
            false => faults.join("\n") + "\n",
        })
    }
    /// Runs a saved case, trying to reproduce its `recorded` result.
    ///
    /// # Errors
    /// As [`Case::run`].
    fn replay(&self, _recorded: &CaseHeader) -> Result<Replay> {
        Ok(Replay::of(self.run()?))
    }
    /// Returns the smallest run that fails like the saved case.
    ///
    /// # Errors
    /// If the case cannot be run, or does not fail.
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
    ///
    /// # Errors
    /// If the case cannot be run, or there is nothing to explain.
    fn explain(&self, is_json: bool) -> Result<CommandResult> {
        let run = self.run()?;
        let mut page = run.contents(Terminal::of_stdout());
        page.add(PagePart::quoting("History", &run.history()));
        Ok(explanation(&*run, page, is_json))
    }
    /// Runs a saved case as a regression test, which passes once its bug is fixed.
    ///
    /// # Errors
    /// As [`Case::run`].
    fn check_pinned(&self, recorded: &CaseHeader) -> Result<PinnedResult> {
        Ok(PinnedResult::of(&*self.replay(recorded)?.run))
    }
}

/// Renders the explanation of a run as text or JSON.
pub fn explanation(run: &dyn Run, page: Page, is_json: bool) -> CommandResult {
    let text = match is_json {
        true => ResultJson::new(&page, run.seed()).document(&run.details()),
        false => page.text(Terminal::of_stdout()),
    };
    CommandResult::new(text, page.verdict)
}

/// Converts a JSON object to the map that [`Run::details`] returns. Any other value is stored under
/// the key `value`.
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
    /// The result of running the case exactly as recorded. `run` may be a later attempt.
    pub header: CaseHeader,
    /// Text about additional attempts; may be empty.
    pub remark: String,
}

impl Replay {
    /// Wraps the run of a replay that needed no additional attempts.
    pub fn of(run: Box<dyn Run>) -> Replay {
        Replay { header: run.header(), run, remark: String::new() }
    }
}

/// The result of a case as a regression test.
#[derive(Debug, Default)]
pub struct PinnedResult {
    /// Verdict of the regression test.
    pub verdict: Verdict,
    /// Why the test does not pass.
    pub reason: String,
    /// The planted bugs. The test passes if the case fails with them, and only with them.
    pub bugs: Vec<String>,
    /// A description of these bugs.
    pub description: Option<String>,
    /// The [`Signature::id`] of each failure that the case has today.
    pub signatures: Vec<String>,
    /// The seed of the case, if it is a run of a job.
    pub seed: Option<u64>,
    /// Whether [nearby runs](Case::nearby) were searched for the failure.
    pub has_nearby_runs: bool,
    /// The part of the test that could not run, if it passes nevertheless.
    pub untested: Option<String>,
}

impl PinnedResult {
    /// Returns the result of a test that consists of one run.
    pub fn of(run: &dyn Run) -> PinnedResult {
        let Page { verdict, label, sentence, .. } = run.contents(Terminal::NONE.short());
        let failures = run.row("").failures;
        PinnedResult {
            verdict,
            reason: format!("{label}: {sentence}"),
            signatures: failures.iter().map(|failure| failure.signature.id()).collect(),
            seed: run.seed(),
            ..PinnedResult::default()
        }
    }
}

/// The cost and the result of shrinking.
#[derive(Clone, Debug, Default)]
pub struct ShrinkSummary {
    /// Number of candidate runs that were tried.
    pub runs: u64,
    /// Whether the budget ran out before the case was minimal.
    pub ended_early: bool,
    /// Number of faults in the shrunk case.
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

/// A finished run. Where a method takes `command`, that is the command line that reproduces the
/// run.
pub trait Run {
    /// Returns the result as recorded in a case file. The digest is empty if the job is not
    /// deterministic.
    fn header(&self) -> CaseHeader;
    /// Returns the seed, or `None` if the run has none.
    fn seed(&self) -> Option<u64>;
    /// Returns the contents of the run's case file.
    ///
    /// # Errors
    /// If the case cannot be serialized.
    fn case_file(&self) -> Result<String>;
    /// Returns the report, without the rerun command.
    fn contents(&self, terminal: Terminal) -> Page;
    /// Returns the faults and their effects, as text that stays stable under small changes to the
    /// job.
    fn history(&self) -> String;
    /// Returns the smallest run that fails for the same reason.
    ///
    /// # Errors
    /// If the failure cannot be reproduced.
    fn shrink(&self, budget: ShrinkBudget, on_progress: OnProgress<'_>) -> Result<Box<dyn Run>>;

    /// Reduces the run to what a campaign of the job `name` sums.
    fn row(&self, name: &str) -> RunRow {
        let (header, Page { verdict, sentence, .. }) =
            (self.header(), self.contents(Terminal::NONE));
        let mut row = RunRow { scenario: name.into(), verdict, ..RunRow::default() };
        (row.seed, row.digest) = (self.seed().unwrap_or(0), header.digest);
        if let Some(invariant) = header.invariant {
            let signature =
                Signature { invariant, component: header.component.unwrap_or_default() };
            row.failures.push(RunFailure { signature, sentence, rows: None });
        } else if verdict == Verdict::Inconclusive {
            row.inconclusive = Some(InconclusiveSummary::new("", "", sentence));
        }
        row
    }
    /// Makes one of the failures in the run's row the subject of its report, its case and
    /// shrinking.
    fn lead_with(&mut self, _signature: &Signature) {}
    /// Returns `None` unless this run is the result of shrinking.
    fn shrink_summary(&self) -> Option<ShrinkSummary> {
        None
    }
    /// Returns all rows that were written or, with `is_final`, only those that a reader sees at the
    /// end.
    fn rows(&self, _is_final: bool) -> SinkRows {
        SinkRows::new()
    }
    /// Whether the run violates this invariant, not necessarily as its first violation.
    fn violates(&self, invariant: &str) -> bool {
        self.header().invariant.as_deref() == Some(invariant)
    }
    /// Whether `replay` can run the case file.
    fn is_replayable(&self) -> bool {
        true
    }
    /// Returns the report, including the rerun command.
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
        self.history()
    }
    /// Renders the HTML report.
    ///
    /// # Errors
    /// If the run must be repeated to record it, and that fails.
    fn html(&self, command: &str) -> Result<String> {
        let history = Section::new("history", "History", "").with_text(&self.history());
        let page = self.page(command, Terminal::NONE);
        Ok(Document::new("Run".into(), page, String::new(), vec![history]).html())
    }
    /// Fills in the fields of `--json` that cannot be derived from the report.
    fn describe<'a>(&'a self, result: &mut ResultJson<'a>) {
        let sinks = self.rows(true);
        result.sinks = sinks.iter().map(|(name, rows)| SinkJson::untyped(name, rows)).collect();
    }
    /// Returns additional keys for `--json`, which are not part of the versioned format.
    fn details(&self) -> Map<String, Value> {
        Map::new()
    }
    /// As [`Run::rows_snapshot`], without the values on which runs without faults disagree.
    fn stable_rows_snapshot(&self) -> String {
        self.rows_snapshot()
    }

    /// Returns the contents of [`SNAPSHOT_INPUT`], if the run has generated its input.
    fn generated_input(&self) -> Option<String> {
        None
    }

    /// Returns the final rows for `--snapshot`, one on each line.
    fn rows_snapshot(&self) -> String {
        let mut text = String::new();
        for (sink, rows) in self.rows(true) {
            text.extend(rows.iter().map(|row| format!("{sink} {row}\n")));
        }
        text
    }
    /// Returns the paths and contents of the files that the job kind's own options request.
    fn exports(&self) -> Vec<(PathBuf, Vec<u8>)> {
        Vec::new()
    }
    /// Writes the HTML report, the rows and the exports. Write errors are recorded in `result`.
    ///
    /// # Errors
    /// As [`Run::html`].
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
            // When a file goes to standard output, the report moves to standard error.
            if path == *output::STDOUT {
                result.notes += &std::mem::take(&mut result.text);
            }
            result.record_write_error(output::write(&path, &bytes));
        }
        Ok(())
    }
}
