//! Implements `Run` for a finished run on the simulated cluster: its reports, its case file and
//! shrinking.

use std::sync::Arc;

use serde_json::{Map, Value, json};
use stormglass_api::topology::Topology;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::GENERATED_SCRIPT;
use stormglass_harness::campaign::row::RunRow;
use stormglass_harness::case_file::BUILD;
use stormglass_harness::command::options::{Options, OutputOptions};
use stormglass_harness::job::{OnProgress, Result, Run, ShrinkSummary, keys_of};
use stormglass_harness::report::obligation::{Obligations, Policy, Untested};
use stormglass_inputs::records::rows_to_store;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::signature::Signature;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::explain::record_lineage;
use stormglass_studies::failure::shrink::{self, ShrinkBudget, ShrunkCase};
use stormglass_topologies::Registry;

use super::export::{OutputArgs, Outputs};
use super::row;
use crate::command::panics;
use crate::command::result::CommandResult;
use crate::files::{self, Files, copies};
use crate::html;
use crate::kinds::classify::Kind;
use crate::page::{Terminal, printable};
use crate::report::json::ResultJson;
use crate::report::{Page, PagePart};
use crate::stderr::note;
use crate::summary::{Report, failure, obligations, snapshot};
use crate::text::json::OutcomeJson;

/// The state that the jobs, cases and runs of one command share.
pub(super) struct Context {
    pub(super) kind: Kind,
    pub(super) registry: Registry,
    pub(super) options: Options,
}

pub(super) struct ClusterRun {
    context: Arc<Context>,
    files: Files,
    /// The scenario, with the settings that the seed drew.
    scenario: Arc<Scenario>,
    topology: Arc<Topology>,
    pub(super) outcome: RunOutcome,
    /// The case that was replayed or that shrinking found. If `None`, one is created on demand.
    pub(super) case: Option<Case>,
    /// Whether a case file may open the input files.
    pub(super) can_replay: bool,
    /// Whether this command produced the run by shrinking.
    is_shrunk: bool,
    /// Empty for the run of a case, whose faults are not those that the job declares.
    obligations: Obligations,
    untested: Untested,
    /// The files that `run` or `replay` has begun to write.
    outputs: Option<(OutputArgs, Outputs)>,
    /// The setup, if the command has snapshots.
    snapshot_setup: Option<Setup>,
}

impl ClusterRun {
    pub(super) fn new(
        context: &Arc<Context>,
        files: &Files,
        setup: &Setup,
        outcome: RunOutcome,
    ) -> Self {
        let (scenario, topology) = (setup.scenario.clone(), setup.topology.clone());
        Self::of_parts(context, files.clone(), scenario, topology, outcome)
    }

    fn of_parts(
        context: &Arc<Context>,
        files: Files,
        scenario: Arc<Scenario>,
        topology: Arc<Topology>,
        outcome: RunOutcome,
    ) -> Self {
        let (context, case, outputs) = (context.clone(), None, None);
        ClusterRun {
            context,
            files,
            scenario,
            topology,
            outcome,
            case,
            can_replay: true,
            is_shrunk: false,
            obligations: Obligations::default(),
            untested: Untested::default(),
            outputs,
            snapshot_setup: None,
        }
    }

    /// Adds the obligations of the run of a seed, which `setup` has drawn from `job`.
    pub(super) fn with_obligations(mut self, job: &Scenario, setup: &Setup) -> Self {
        self.obligations = obligations::of_run(job, setup, &self.outcome);
        // A requirement may be about a sink of another job of the script.
        let mut policy = Policy::of(&self.context.options);
        if let Some(script) =
            job.origin.script().filter(|script| script.script().options.job.is_some())
        {
            let is_named = |entry: &str| {
                entry.split_once(':').is_some_and(|(_, sink)| script.text().contains(sink))
            };
            policy.require.retain(|entry| self.obligations.has(entry) || !is_named(entry));
        }
        self.untested = self.obligations.untested(None, &policy);
        self
    }

    /// Runs a setup for `run` or `replay`, and records what their options ask for.
    pub(super) fn with_outputs(
        context: &Arc<Context>,
        files: &Files,
        mut setup: Setup,
    ) -> Result<Self> {
        let common: OutputOptions = context.options.parsed()?;
        setup.record.control_events = common.timeline;
        setup.record.history = !common.json;
        let has_snapshots = common.snapshot.is_some();
        if has_snapshots {
            setup.record.rows = RowRecording::All;
        }
        let OutputOptions { html, rows, final_table, .. } = common;
        let args = OutputArgs { html, rows, final_table, ..context.options.parsed()? };
        let (outcome, outputs) = args.run(setup.clone())?;
        let outcome = outcome.unless_rule_is_invalid()?;
        panics::print_location(&outcome);
        if context.options.is_given("logs") {
            for (at, task, text) in outcome.subprocesses.logs() {
                let task = setup.topology.task_name(task);
                note!("{:9.3} s  {task}  {}", at.as_secs_f64(), printable(text.trim_end()));
            }
        }
        Ok(ClusterRun {
            outputs: Some((args, outputs)),
            snapshot_setup: has_snapshots.then(|| setup.clone()),
            ..Self::new(context, files, &setup, outcome)
        })
    }

    pub(super) fn shrunk(
        context: &Arc<Context>,
        case: &Case,
        files: Files,
        budget: ShrinkBudget,
        on_progress: OnProgress<'_>,
    ) -> std::result::Result<Self, Diagnostic> {
        let registry = &context.registry;
        let ShrunkCase { case, scenario, topology, outcome, .. } =
            shrink::shrink(case, registry, &|name| files.load(name), budget, on_progress)?;
        files::jar::complete_commands(&scenario, registry);
        let run = Self::of_parts(context, files, scenario, topology, outcome);
        Ok(ClusterRun { case: Some(case), is_shrunk: true, ..run })
    }

    /// Whether an export has gone to standard output.
    pub(super) fn has_printed(&self) -> bool {
        self.outputs.as_ref().is_some_and(|(args, _)| args.stdout_output_count() > 0)
    }

    fn case(&self) -> Result<Case> {
        Ok(self.case.clone().map_or_else(|| Case::new(&self.scenario, &self.outcome), Ok)?)
    }

    fn report<'a>(&'a self, command: &'a str, terminal: Terminal) -> Report<'a> {
        Report {
            terminal,
            shrunk: self.case.as_ref().and_then(|case| case.shrunk),
            show_timeline: self.context.options.is_given("timeline"),
            has_usable_case: self.can_replay,
            untested: Some(&self.untested),
            ..Report::new(&self.scenario, &self.topology, &self.outcome, command)
        }
    }
}

/// Returns the report of `shrink`.
fn shrunk_page(report: Report<'_>, case: &Case) -> Page {
    let (scenario, terminal) = (report.scenario, report.terminal);
    let shrinkage = case.shrunk.as_ref().expect("the run is the result of shrinking");
    // Shrinking changes only a script that was generated.
    let keys = case.scenario.lines().filter(|line| !line.starts_with("scripts."));
    let script = scenario.origin.script().filter(|script| script.file == GENERATED_SCRIPT);
    let lines = keys.chain(script.into_iter().flat_map(|script| script.text().lines()));
    let mut page =
        Page::new(report.outcome.verdict, "shrunk", failure::describe_shrinkage(shrinkage));
    if terminal.is_verbose() {
        page.add(PagePart::quoting(
            "Smallest scenario that fails",
            &Vec::from_iter(lines).join("\n"),
        ));
    }
    page.extend([failure::section(&report), report.faults_section(), report.operations_section()]);
    report.add_footer(&mut page);
    page
}

impl Run for ClusterRun {
    fn header(&self) -> CaseHeader {
        CaseHeader { program: BUILD.clone(), ..Case::header_of(&self.outcome) }
    }

    fn seed(&self) -> Option<u64> {
        Some(self.outcome.seed)
    }

    fn case_file(&self) -> Result<String> {
        let mut case = self.case()?;
        copies::add_to(&mut case, &self.scenario, &self.files, &self.context.registry);
        Ok(files::case_text(case, self.context.kind.name()))
    }

    fn row(&self, _: &str) -> RunRow {
        row::run_row(&self.report("", Terminal::NONE), self.obligations.clone())
    }

    fn lead_with(&mut self, signature: &Signature) {
        self.outcome.lead_with(signature, &self.topology);
    }

    fn contents(&self, terminal: Terminal) -> Page {
        self.report("", terminal).contents()
    }

    fn history(&self) -> String {
        snapshot::history(&self.report("", Terminal::NONE))
    }

    fn shrink(&self, budget: ShrinkBudget, on_progress: OnProgress<'_>) -> Result<Box<dyn Run>> {
        let (case, files) = (self.case()?, self.files.clone());
        Ok(Box::new(ClusterRun::shrunk(&self.context, &case, files, budget, on_progress)?))
    }

    fn shrink_summary(&self) -> Option<ShrinkSummary> {
        let effective = self.outcome.faults.iter().filter(|fault| fault.took_effect);
        self.case.as_ref()?.shrunk.map(|shrunk| ShrinkSummary {
            json: json!(shrunk),
            runs: shrunk.runs,
            ended_early: shrunk.ended_early,
            faults: shrunk.after.faults,
            input: shrunk.after.records,
            fault_kinds: effective.map(|fault| fault.planned.action.name().into()).collect(),
        })
    }

    fn violates(&self, invariant: &str) -> bool {
        self.outcome.violations().iter().any(|violation| violation.invariant().name() == invariant)
    }

    fn is_replayable(&self) -> bool {
        self.can_replay
    }

    fn page(&self, command: &str, terminal: Terminal) -> Page {
        match &self.case {
            Some(case) if self.is_shrunk => shrunk_page(self.report(command, terminal), case),
            _ => self.report(command, terminal).page(),
        }
    }

    fn failure_text(&self, command: &str, terminal: Terminal) -> String {
        failure::section(&self.report(command, terminal)).text(terminal)
    }

    /// Returns nothing, because the report already contains the timeline as a section.
    fn timeline(&self) -> String {
        String::new()
    }

    fn html(&self, command: &str) -> Result<String> {
        let setup = self.case()?.setup(&self.context.registry, &|name| self.files.load(name))?;
        let mut outcome = html::recording(setup.clone()).run();
        record_lineage::complete_trace(&setup, &mut outcome);
        Ok(html::page(&Report::of_run(&setup, &outcome, command)))
    }

    fn describe<'a>(&'a self, result: &mut ResultJson<'a>) {
        self.report("", Terminal::NONE).describe(result);
    }

    fn details(&self) -> Map<String, Value> {
        let report = self.report("", Terminal::NONE);
        let json = OutcomeJson::new(&self.outcome, &report.names()).with_script(&self.scenario);
        keys_of(json!(json))
    }

    fn stable_rows_snapshot(&self) -> String {
        match &self.snapshot_setup {
            Some(setup) => snapshot::stable_rows(setup, &self.outcome),
            None => self.rows_snapshot(),
        }
    }

    fn generated_input(&self) -> Option<String> {
        // A case has its own input.
        let setup = self.snapshot_setup.as_ref().filter(|_| self.case.is_none())?;
        let rows = rows_to_store(&setup.scenario, setup.plan.seed, &|name| self.files.load(name));
        rows.ok().filter(|rows| !rows.is_empty())
    }

    fn rows_snapshot(&self) -> String {
        snapshot::rows(&self.outcome)
    }

    fn write_files(
        mut self: Box<Self>,
        _: &OutputOptions,
        command: &str,
        result: &mut CommandResult,
    ) -> Result<()> {
        if let Some((args, outputs)) = self.outputs.take() {
            args.finish(&self.report(command, Terminal::of_stdout()), outputs, result);
        }
        if self.context.options.ends_process {
            // Exiting is faster than dropping many small values, which own nothing but memory.
            let RunOutcome { rows, trace, .. } = self.outcome;
            std::mem::forget((rows, trace.map(|trace| Arc::clone(&trace.entries))));
        }
        Ok(())
    }
}
