//! Replays, shrinks and explains a case file, which is a saved run on the simulated cluster.

use std::sync::Arc;

use stormglass_format::host::Hosting;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_generators::DrawScenario;
use stormglass_harness::case_file::CaseFile;
use stormglass_harness::command::options::Options;
use stormglass_harness::command::regression::NEARBY_RUNS;
use stormglass_harness::job::{self, OnProgress, PinnedResult, Replay, Result, Run};
use stormglass_multilang::Programs;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::shrink::ShrinkBudget;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::regression::{self, RegressionResult};

use super::explain;
use super::run::{ClusterRun, Context};
use crate::command::case_setup;
use crate::command::result::CommandResult;
use crate::files::hosts::Hosts;
use crate::files::{self, Files, copies};
use crate::shell;
use crate::text::describe_pinned;
use crate::text::words::{Names, plural};

/// The most by which a nearby run delays a fault, which must still meet a short input.
const MAX_SHIFT: Span = Span::secs(5);

pub(super) struct SavedCase {
    context: Arc<Context>,
    case: Case,
    /// The path of the file.
    source: String,
    /// `None` unless `case` has today's job.
    today: Option<TodaysJob>,
}

/// The differences between a case file and today's job.
struct TodaysJob {
    /// The case as its file has it, but with today's expected rows.
    recorded: Case,
    has_new_expected_rows: bool,
    lacks_input: bool,
}

impl SavedCase {
    pub(super) fn recorded(context: Context, mut case: Case, source: &str) -> SavedCase {
        // The digest guards only files without a copy. It also changes with the job's own types.
        let has_copies = |scenario: Scenario| {
            copies::inputs(&scenario).all(|(name, _)| case.files.contains_key(name))
        };
        if !case.files.is_empty() && case.scenario().is_ok_and(has_copies) {
            case.input = None;
        }
        SavedCase { context: Arc::new(context), case, source: source.into(), today: None }
    }

    /// Returns another `case` with the same source and options.
    fn variant(&self, case: Case) -> Box<dyn job::Case> {
        let context = self.context.clone();
        Box::new(SavedCase { context, case, source: self.source.clone(), today: None })
    }

    /// Replaces the recorded scenario by today's `job`.
    pub(super) fn with_job(self, job: &Scenario, files: &Files) -> Result<SavedCase> {
        let mut omitted = self.case.omitted_headers.iter();
        if let Some((name, headers)) = omitted.find(|(name, _)| copies::reads_headers(job, name)) {
            let message = format!(
                "today's job reads the headers of `{name}`, but it was saved without them ({})",
                headers.join(", ")
            );
            let problem = Diagnostic::new(&self.source, message)
                .help("save a new case from today's job, or add --recorded");
            return Err(Diagnostic { is_inconclusive: true, ..problem }.into());
        }
        let topology = job.topology(&self.context.registry)?;
        let has_component = |name: &str| topology.find(name).is_some();
        let mut case = self.case.with_job(job, &has_component)?;
        let scenario = case.scenario()?;
        let inputs = Vec::from_iter(copies::inputs(&scenario).map(|(name, _)| name));
        let mut recorded = self.case.clone();
        // The user may have corrected the expected rows, but they fit only today's input.
        if inputs.iter().all(|name| copies::is_current(&case, &scenario, files, name)) {
            for name in job.expected_files() {
                case.files.remove(name);
                case.files.extend(copies::copy(files, name, None).map(|copy| (name.clone(), copy)));
            }
        }
        for (sink, name) in &self.case.scenario()?.expected_rows {
            if let Some(rows) = job.expected_rows.get(sink).and_then(|name| case.files.get(name)) {
                recorded.files.insert(name.clone(), rows.clone());
            }
        }
        // Generated rows change with the job's own types.
        case.input.take_if(|_| inputs.iter().all(|name| case.files.contains_key(*name)));
        // A file that is too large for a copy can have changed, too.
        let has_copies = job.expected_files().all(|name| case.files.contains_key(name));
        let today = TodaysJob {
            has_new_expected_rows: recorded.files != self.case.files || !has_copies,
            recorded,
            lacks_input: copies::inputs(job).any(|(name, _)| files.load(name).is_err()),
        };
        Ok(SavedCase { case, today: Some(today), ..self })
    }

    fn setup(&self) -> Result<Setup> {
        let mut registry = self.context.registry.clone();
        // The recorded answers of subprocesses are the case's copy of their code.
        let is_recorded = matches!(registry.programs(), Programs::Refused)
            || self.context.options.is_given("recorded");
        if let Some(answers) = self.case.answers.as_ref().filter(|_| is_recorded) {
            registry = registry.with_programs(Programs::recorded(answers));
        }
        Ok(case_setup(&self.case, &registry)?)
    }

    fn run_setup(&self, setup: Setup) -> Result<ClusterRun> {
        let mut run = ClusterRun::with_outputs(&self.context, &Files::of_case(&self.case), setup)?;
        run.case = Some(self.case.clone());
        Ok(run)
    }
}

impl job::Case for SavedCase {
    fn run(&self) -> Result<Box<dyn Run>> {
        Ok(Box::new(self.run_setup(self.setup()?)?))
    }

    fn has_copy(&self) -> bool {
        self.case.scenario().is_ok_and(|scenario| scenario.hosting() != Hosting::Job)
    }

    fn stored_data(&self) -> Vec<String> {
        let scenario = self.case.scenario();
        scenario.map_or(Vec::new(), |scenario| copies::describe(&self.case, &scenario))
    }

    fn recorded_job(&self) -> Option<Box<dyn job::Case>> {
        let recorded = &self.today.as_ref()?.recorded;
        let origin = recorded.scenario().ok()?.origin;
        let is_only_sql = origin.script().is_some() && !origin.has_key("topology.functions");
        is_only_sql.then(|| self.variant(recorded.clone()))
    }

    fn has_new_expected_rows(&self) -> bool {
        self.today.as_ref().is_some_and(|today| today.has_new_expected_rows)
    }

    fn lacks_input_of(&self, _: &Options) -> bool {
        self.today.as_ref().is_some_and(|today| today.lacks_input)
    }

    /// The runs move the faults through one checkpoint interval.
    fn nearby(&self, number: u64) -> Option<Box<dyn job::Case>> {
        let interval = self.case.scenario().ok()?.checkpoint.interval.min(MAX_SHIFT);
        let plan = self.case.plan.nearby(number, interval.scale(number - 1, NEARBY_RUNS));
        Some(self.variant(Case { plan, ..self.case.clone() }))
    }

    fn replay(&self, recorded: &CaseHeader) -> Result<Replay> {
        let (case, mut setup) = (&self.case, self.setup()?);
        let mut run = self.run_setup(setup.clone())?;
        let (header, mut remark) = (run.header(), String::new());
        let has_changed = header.digest != recorded.digest && recorded.invariant.is_some();
        if has_changed && !violates_again(case, &run.outcome) {
            // After a change of the code, the recorded fault times may no longer hit the same
            // protocol steps. Retry with each fault fired by its original trigger.
            setup.plan = setup.plan.unresolved();
            let retried = setup.clone().run();
            remark = describe_retry(case, &retried);
            // An export on standard output cannot be replaced.
            if violates_again(case, &retried) && !run.has_printed() {
                drop(run);
                run = self.run_setup(setup)?;
            }
        }
        Ok(Replay { run: Box::new(run), header, remark })
    }

    fn shrink(
        &self,
        _: &CaseFile,
        budget: ShrinkBudget,
        on_progress: OnProgress<'_>,
    ) -> Result<Box<dyn Run>> {
        let (case, context) = (&self.case, &self.context);
        if let Ok(scenario) = case.scenario() {
            files::note_missing_secrets(&scenario, &context.registry);
        }
        let shrunk = ClusterRun::shrunk(context, case, Files::of_case(case), budget, on_progress);
        Ok(Box::new(shrunk.map_err(|problem| files::with_source(problem, &self.source))?))
    }

    fn explain(&self, is_json: bool) -> Result<CommandResult> {
        let mut args: explain::ExplainArgs = self.context.options.parsed()?;
        (args.scenario, args.json, args.is_case) = (self.source.clone(), is_json, true);
        args.command = shell::replay(self.source.as_ref());
        let setup = case_setup(&self.case, &self.context.registry)?;
        Ok(explain::explain(setup, self.case.shrunk, &args)?)
    }

    fn check_pinned(&self, _: &CaseHeader) -> Result<PinnedResult> {
        let (case, registry) = (&self.case, &self.context.registry);
        let inputs = Files::of_case(case);
        let result = regression::check(case, registry, &|name: &str| inputs.load(name));
        let result = result.map_err(|problem| files::with_source(problem, &self.source))?;
        let (description, bugs) = (regression::describe_bugs(case), case.bugs.clone());
        let seed = Some(case.plan.run_seed());
        let mut pinned = PinnedResult { description, bugs, seed, ..Default::default() };
        pinned.verdict = match &result {
            RegressionResult::Passed => return Ok(pinned),
            RegressionResult::Regressed { violations } => {
                pinned.signatures.extend(violations.iter().map(|found| found.signature().id()));
                Verdict::Failed
            }
            _ => Verdict::Inconclusive,
        };
        let scenario = case.scenario()?.drawn(case.plan.seed);
        let topology = scenario.topology(registry)?;
        pinned.reason = describe_pinned(&result, &Names::new(&scenario, &topology));
        Ok(pinned)
    }
}

/// Whether the recorded invariant is among those that a run violates.
fn violates_again(case: &Case, outcome: &RunOutcome) -> bool {
    let recorded = case.header.invariant.as_deref();
    outcome.violations().iter().any(|violation| Some(violation.invariant().name()) == recorded)
}

/// Describes the run of a case whose faults were fired by their triggers.
fn describe_retry(case: &Case, outcome: &RunOutcome) -> String {
    let result = match Case::header_of(outcome).invariant {
        Some(_) if violates_again(case, outcome) => "still fails".to_string(),
        Some(invariant) => format!("another invariant is violated ({invariant})"),
        None => match outcome.own_faults().filter(|fault| fault.at.is_none()).count() {
            0 => format!("no invariant is violated: {}", outcome.verdict.name()),
            n => format!("no invariant is violated; not reached: {}", plural(n as u64, "fault")),
        },
    };
    format!("replayed by triggers instead of fixed times: {result}\n")
}
