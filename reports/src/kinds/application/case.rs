//! One run of an application, and its case file, which stores the job, its input, the fault plan
//! and the checked run.
//!
//! An *application* is a Kafka or Storm program that runs in its own processes. *Baseline* runs
//! without faults yield its reference results, which a `Testbed` holds. It runs either on the
//! virtual clock, which is repeatable, or in real time, which is not.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use stormglass_applications::checker::CheckedRun;
use stormglass_applications::input::read;
use stormglass_applications::job::ApplicationJob;
use stormglass_applications::plan::{ApplicationPlan, Target};
use stormglass_applications::run::OnLine;
use stormglass_applications::testbed::{Preparation, StoredRun, Testbed, Unprepared};
use stormglass_format::secrets::Secrets;
use stormglass_harness::campaign::job_count;
use stormglass_harness::campaign::row::RunRow;
use stormglass_harness::case_file::{BUILD, CaseFile};
use stormglass_harness::command::options::Options;
use stormglass_harness::job::{
    Case, OnProgress, Replay, Result, Run, ShrinkSummary, SinkRows, explanation,
};
use stormglass_harness::report::obligation::{Level, Policy};
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::fault::{FaultKind, ProtocolFault};
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::shrink::ShrinkBudget;
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;
use stormglass_sim::time::Instant;

use super::cache::CacheEntry;
use super::report::ApplicationReport;
use super::{history, options, sentences};
use crate::cli::script::ScriptArgs;
use crate::command::progress::StatusLine;
use crate::command::result::CommandResult;
use crate::files::copies::with_headers;
use crate::kinds::classify::Kind;
use crate::page::{Terminal, printable};
use crate::report::{Page, PagePart};
use crate::shell;
use crate::stderr::note;
use crate::text::words::{instant, plural};

/// Number of times that `replay` runs a real-time case, which need not be deterministic.
const REPLAYS: u64 = 5;
/// An application that runs in real time is mostly idle, so several can share a CPU.
const RUNS_PER_CPU: usize = 2;

/// The job with its reference results, or the baseline run if that failed.
type Prepared = std::result::Result<Testbed, Box<CheckedRun>>;

/// A job whose reference results are computed lazily, from baseline runs without faults.
pub(super) struct Application {
    pub(super) kind: Kind,
    pub(super) job: ApplicationJob,
    /// The file that names the job, unless the command line does. It needs the user's consent.
    source: Option<String>,
    options: Options,
    /// The reference from the cached runs of an earlier command.
    cached: OnceLock<Option<Prepared>>,
    /// The reference from runs of this command, which replaces it.
    fresh: OnceLock<Prepared>,
    /// Is held while a reference is prepared, so that parallel runs wait for one.
    preparing: Mutex<()>,
}

fn print_line(at: Instant, instance: usize, line: &str) {
    note!("{} instance-{}: {}", instant(at), instance + 1, printable(line));
}

impl Application {
    pub(super) fn new(
        kind: Kind,
        mut job: ApplicationJob,
        source: Option<String>,
        options: &Options,
    ) -> Arc<Self> {
        // This takes the missing values from the environment, so that they are hidden in outputs.
        for value in job.variables.values() {
            for missing in Secrets::names_in(&job.secrets.reveal(value)) {
                note!("note: secrets are not saved; if the application needs it, export {missing}");
            }
        }
        Arc::new(Application {
            kind,
            job,
            source,
            options: options.clone(),
            cached: OnceLock::new(),
            fresh: OnceLock::new(),
            preparing: Mutex::default(),
        })
    }

    /// Returns the number of parallel runs. A job that needs a fixed port can run only once at a
    /// time.
    pub(super) fn parallel_runs(&self, requested: Option<usize>) -> usize {
        match (self.job.has_fixed_port(), self.job.is_repeatable()) {
            (true, _) => 1,
            (_, true) => job_count(requested),
            (_, false) => requested.unwrap_or(RUNS_PER_CPU * job_count(None)),
        }
    }

    fn on_line(&self) -> OnLine<'static> {
        if self.options.is_given("logs") { &print_line } else { &|_, _, _| {} }
    }

    /// Performs the baseline runs on first use. If one fails, the inner error is that
    /// run.
    pub(super) fn testbed(&self) -> Result<std::result::Result<&Testbed, Box<CheckedRun>>> {
        if self.cached.get().is_none() {
            let stored = self.cache_entry().as_ref().and_then(CacheEntry::read);
            let prepared = stored.map(|runs| self.prepare(&runs)).transpose()?;
            self.cached.get_or_init(|| prepared);
        }
        let prepared = self.prepared().map_or_else(|| self.prepare_afresh(), Ok)?;
        Ok(prepared.as_ref().map_err(Clone::clone))
    }

    fn prepared(&self) -> Option<&Prepared> {
        self.fresh.get().or(self.cached.get().and_then(Option::as_ref))
    }

    fn prepare_afresh(&self) -> Result<&Prepared> {
        let _preparing = self.preparing.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(prepared) = self.fresh.get() {
            return Ok(prepared);
        }
        let prepared = self.prepare(&[])?;
        Ok(self.fresh.get_or_init(|| prepared))
    }

    fn cache_entry(&self) -> Option<CacheEntry> {
        // The logs of a cached run are gone.
        let is_bypassed = ["no_cache", "logs"].iter().any(|id| self.options.is_given(id));
        if is_bypassed { None } else { CacheEntry::of(&self.job) }
    }

    /// Learns the reference. Runs that are not `stored` are made.
    fn prepare(&self, stored: &[StoredRun]) -> Result<Prepared> {
        let replay = vec!["--allow-programs".into()];
        shell::set_needed_options(shell::NeededOptions { run: Vec::new(), replay });
        if let Some(source) = &self.source {
            self.options.ask_consent(source, &sentences::command(&self.job))?;
        }
        let (status, jobs) = (StatusLine::start(), self.parallel_runs(self.options.value("jobs")));
        let entry = stored.is_empty().then(|| self.cache_entry()).flatten();
        let activity = format!("{}: learning its output from runs without faults", self.job.name);
        if stored.is_empty() {
            status.show_and_log(&activity);
        }
        let new_runs = Mutex::new(Vec::new());
        let on_run = |run| {
            let mut runs = new_runs.lock().unwrap_or_else(PoisonError::into_inner);
            runs.push(run);
            status.show_or_log(&format!("{activity}: {} done", runs.len()));
        };
        let preparation = Preparation { stored, on_run: &on_run, on_line: self.on_line() };
        match Testbed::prepare(self.job.clone(), jobs, &preparation) {
            Ok(testbed) => {
                if let Some(entry) = entry {
                    entry.write(new_runs.into_inner().unwrap_or_default(), testbed.read_files());
                }
                options::check_names(&testbed).and(Ok(Ok(testbed)))
            }
            Err(Unprepared::Invalid(error)) => Err(error.into()),
            Err(Unprepared::Unfit(run)) => Ok(Err(run)),
        }
    }

    /// Wraps a run. `has_given_faults` says that `--fault` names its faults.
    pub(super) fn finished(
        self: &Arc<Self>,
        run: CheckedRun,
        has_given_faults: bool,
    ) -> Box<dyn Run> {
        Box::new(ApplicationRun { application: self.clone(), run, has_given_faults, shrunk: None })
    }
}

/// The source of a plan.
pub(super) enum Origin {
    /// A seed, and optionally the faults that replace its random ones.
    Seed(u64, Option<Vec<ProtocolFault>>),
    /// A case file. Its run lacks the rows of the sinks.
    File(ApplicationPlan, Box<CheckedRun>),
}

pub(super) struct ApplicationCase {
    pub(super) application: Arc<Application>,
    pub(super) origin: Origin,
}

fn take<T: DeserializeOwned>(
    keys: &mut Map<String, Value>,
    key: &str,
) -> std::result::Result<T, String> {
    let value = keys.remove(key).ok_or(format!("`{key}` is missing"))?;
    serde_json::from_value(value).map_err(|error| format!("`{key}`: {error}"))
}

pub(super) fn parse(file: &CaseFile) -> std::result::Result<(ApplicationJob, Origin), String> {
    let mut keys = file.keys.clone();
    let (job, plan) = (take(&mut keys, "application")?, take(&mut keys, "plan")?);
    let run: Box<CheckedRun> = take(&mut keys, "run")?;
    run.outcome.check_indexes()?;
    Ok((job, Origin::File(plan, run)))
}

pub(super) fn lines(faults: &[ProtocolFault]) -> Vec<String> {
    faults.iter().map(ToString::to_string).collect()
}

/// Returns the digest of a run; empty for a real-time run, which is not reproducible.
pub(super) fn digest(job: &ApplicationJob, run: &CheckedRun) -> String {
    if job.is_repeatable() { run.outcome.digest.clone() } else { String::new() }
}

/// Returns the word that identifies a fault in the name of a failure.
pub(super) fn kind_of(fault: &ProtocolFault) -> String {
    let action = if fault.kind == FaultKind::Command {
        fault.command.clone()
    } else {
        fault.kind.to_string()
    };
    match Target::of(fault) {
        Target::Instance(_) => action,
        Target::Broker(_) => format!("{action}-broker"),
        Target::Service => format!("{action}-service"),
        Target::Coordinator => format!("{action}-coordinator"),
    }
}

pub(super) fn fault_kinds(run: &CheckedRun) -> impl Iterator<Item = String> {
    run.outcome.faults().map(|(index, _)| kind_of(&run.outcome.plan.faults[index]))
}

impl ApplicationCase {
    fn plan(&self, testbed: &Testbed) -> ApplicationPlan {
        match &self.origin {
            Origin::Seed(seed, faults) => testbed.plan(*seed, faults.as_deref()),
            Origin::File(plan, _) => plan.clone(),
        }
    }

    /// A cached reference can be stale, since the cache cannot know all that a job reads. So a run
    /// that does not pass against one is checked again with a fresh one.
    fn checked_run(&self) -> Result<CheckedRun> {
        let was_fresh =
            self.application.testbed().map(|_| self.application.fresh.get().is_some())?;
        let run = self.run_once()?;
        if was_fresh || run.verdict() == Verdict::Passed {
            return Ok(run);
        }
        match self.application.prepare_afresh()? {
            // In real time, a second run could miss the race that the first has met.
            Ok(testbed) if !testbed.job.is_repeatable() => Ok(testbed.check(run.outcome)?),
            _ => self.run_once(),
        }
    }

    fn run_once(&self) -> Result<CheckedRun> {
        let testbed = match self.application.testbed()? {
            Ok(testbed) => testbed,
            Err(unfit) => return Ok(*unfit),
        };
        let plan = self.plan(testbed);
        if self.application.options.is_given("logs") {
            note!("seed {}:", plan.seed);
        }
        let mut run = testbed.run(&plan, self.application.on_line())?;
        if let Origin::File(_, recorded) = &self.origin
            && let Some(signature) = recorded.signature()
        {
            run.lead_with(&signature);
        }
        Ok(run)
    }
}

impl Case for ApplicationCase {
    fn lacks_input_of(&self, job: &Options) -> bool {
        ScriptArgs::of(job).inputs.iter().any(|(_, file)| !file.exists())
    }

    fn run(&self) -> Result<Box<dyn Run>> {
        let has_given_faults = matches!(self.origin, Origin::Seed(_, Some(_)));
        Ok(self.application.finished(self.checked_run()?, has_given_faults))
    }

    /// Performs the baseline runs first, because the faults of a seed target the requests seen
    /// there.
    fn faults(&self) -> Result<Vec<String>> {
        let help = "help: `run` says why";
        let testbed = self.application.testbed()?;
        let testbed =
            testbed.map_err(|_| format!("the job does not work without faults\n{help}"))?;
        Ok(lines(&self.plan(testbed).faults))
    }

    fn stored_data(&self) -> Vec<String> {
        let job = &self.application.job;
        let mut data = Vec::new();
        for input in &job.inputs {
            let records = read(std::slice::from_ref(input)).unwrap_or_default();
            let headers = records.iter().flat_map(|input| &input.record.headers);
            let headers = with_headers(headers.map(|(name, _)| name.clone()).collect());
            let count = plural(records.len() as u64, "record");
            data.push(format!("{count} of {}{headers}", input.file));
        }
        data.extend(job.services.database.iter().map(|(name, _)| format!("a copy of {name}")));
        data.push("the wrong rows and the last log lines of its run".into());
        data
    }

    fn nearby(&self, number: u64) -> Option<Box<dyn Case>> {
        let Origin::File(plan, run) = &self.origin else { return None };
        // A case in real time has other timing in each of its replays anyway.
        if !self.application.job.is_repeatable() {
            return None;
        }
        let plan = ApplicationPlan { seed: plan.seed.wrapping_add(number), ..plan.clone() };
        let origin = Origin::File(plan, run.clone());
        Some(Box::new(ApplicationCase { application: self.application.clone(), origin }))
    }

    /// A real-time case runs several times, and the worst verdict counts.
    fn replay(&self, recorded: &CaseHeader) -> Result<Replay> {
        let application = &self.application;
        if application.job.is_repeatable() || application.testbed()?.is_err() {
            return Ok(Replay::of(self.run()?));
        }
        let (mut runs, threads) = (Vec::new(), application.parallel_runs(None));
        parallel::run(&|_| self.checked_run(), threads, 0..REPLAYS, &|_| true, |run| {
            runs.push(run);
            Next::Continue
        })?;
        let is_same = |run: &CheckedRun| {
            run.signature().map(|signature| signature.invariant) == recorded.invariant
        };
        let same = runs.iter().filter(|run| is_same(run)).count();
        let worst = runs.into_iter().max_by_key(|run| (run.verdict(), is_same(run)));
        let remark = format!("the recorded result was reproduced in {same} of {REPLAYS} runs\n");
        Ok(Replay {
            remark,
            ..Replay::of(application.finished(worst.expect("one has run"), false))
        })
    }

    /// A case file has the history of its run, so no application starts.
    fn explain(&self, is_json: bool) -> Result<CommandResult> {
        let run = match &self.origin {
            Origin::File(_, run) => (**run).clone(),
            Origin::Seed(..) => self.checked_run()?,
        };
        let history = history::explanation(&run, self.application.options.is_given("all"));
        let run = self.application.finished(run, false);
        let mut page = run.contents(Terminal::of_stdout());
        page.add(PagePart::of_table("History", history));
        Ok(explanation(&*run, page, is_json))
    }
}

struct ApplicationRun {
    application: Arc<Application>,
    run: CheckedRun,
    has_given_faults: bool,
    shrunk: Option<ShrinkSummary>,
}

impl ApplicationRun {
    fn report(&self) -> ApplicationReport<'_> {
        let testbed = self.application.prepared().and_then(|prepared| prepared.as_ref().ok());
        let reference = testbed.map(|testbed| &testbed.reference);
        ApplicationReport { job: &self.application.job, reference, run: &self.run }
    }
}

impl Run for ApplicationRun {
    fn header(&self) -> CaseHeader {
        let (Application { kind, job, .. }, run) = (&*self.application, &self.run);
        let header = CaseHeader::new(kind.name(), digest(job, run), run.verdict().name(), None);
        CaseHeader { program: BUILD.clone(), ..header.with_signature(run.signature()) }
    }

    fn seed(&self) -> Option<u64> {
        Some(self.run.outcome.plan.seed)
    }

    /// Pretty-prints the plan and the job, which users may edit, and keeps the run on one line.
    fn case_file(&self) -> Result<String> {
        let indented = |value: Value| format!("{value:#}").replace('\n', "\n  ");
        let plan = indented(json!(self.run.outcome.plan));
        let job = indented(json!(self.application.job));
        let mut saved = self.run.clone();
        saved.outcome.sinks.clear();
        saved.outcome.table_changes.clear();
        let run = json!(saved);
        let input =
            format!("{{\n  \"plan\": {plan},\n  \"application\": {job},\n  \"run\": {run}\n}}");
        Ok(self.header().to_json(&input))
    }

    fn contents(&self, _: Terminal) -> Page {
        let mut page = self.report().page();
        if let Some(shrunk) = &self.shrunk {
            page.lead.line("shrunk", format!("in {}", plural(shrunk.runs, "run")));
        }
        let policy = Policy::of(&self.application.options);
        self.report()
            .obligations(self.has_given_faults, Level::Supporting)
            .untested(None, &policy)
            .report_to(&mut page);
        page
    }

    fn row(&self, _: &str) -> RunRow {
        self.report().row(self.has_given_faults)
    }

    fn lead_with(&mut self, signature: &Signature) {
        self.run.lead_with(signature);
    }

    fn history(&self) -> String {
        history::snapshot(&self.run.outcome)
    }

    fn shrink(&self, budget: ShrinkBudget, on_progress: OnProgress<'_>) -> Result<Box<dyn Run>> {
        let application = self.application.clone();
        let help = "help: `explain` shows the failure";
        let testbed = self.application.testbed()?;
        let testbed = testbed.map_err(|_| format!("the job fails without any fault\n{help}"))?;
        let budget = ShrinkBudget { jobs: application.parallel_runs(Some(budget.jobs)), ..budget };
        let (run, runs) = testbed.shrink(&self.run, budget, on_progress);
        let summary = ShrinkSummary {
            runs,
            ended_early: runs >= budget.runs,
            faults: run.outcome.faults().count() as u64,
            input: testbed.input_records() as u64,
            fault_kinds: fault_kinds(&run).collect(),
            json: json!({ "runs": runs }),
        };
        Ok(Box::new(ApplicationRun {
            application,
            run,
            has_given_faults: false,
            shrunk: Some(summary),
        }))
    }

    fn shrink_summary(&self) -> Option<ShrinkSummary> {
        self.shrunk.clone()
    }

    fn rows(&self, is_final: bool) -> SinkRows {
        self.report().rows(is_final)
    }

    /// Omits how the sinks are compared, which the campaign report states once.
    fn failure_text(&self, _: &str, terminal: Terminal) -> String {
        ApplicationReport { reference: None, ..self.report() }.page().text(terminal)
    }

    fn timeline(&self) -> String {
        history::timeline(&self.run.outcome)
    }

    fn html(&self, command: &str) -> Result<String> {
        Ok(self.report().html(self.page(command, Terminal::NONE)))
    }

    fn details(&self) -> Map<String, Value> {
        self.report().details()
    }

    fn rows_snapshot(&self) -> String {
        self.report().rows_text()
    }
}
