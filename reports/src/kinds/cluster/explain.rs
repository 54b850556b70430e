//! `explain`: what is wrong, the lineage of the records, the faults that a failure depends on, and
//! the point of no return. `query` answers `--record` and `--key` for any run. `wrong_query`
//! shows the SQL behind wrong rows, and `protocol` the steps of a checkpoint or an election.
//!
//! The *lineage* is the path of records through the job, and the *causal chain* the events that led
//! to the violation. A *fork* repeats the run up to some time and continues with other random
//! choices; the *point of no return* is the time from which all forks fail.

use serde::Serialize;
use serde_json::json;
use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::wait::Wait;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::help::heading;
use stormglass_harness::text::forks;
use stormglass_harness::text::lines::LineKind;
use stormglass_harness::values;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Instant;
use stormglass_studies::failure::explain::chain::{self, CausalChain, ChainEvent};
use stormglass_studies::failure::explain::critical::{self, FaultSensitivity, TIME_SHIFT};
use stormglass_studies::failure::explain::instance::Instance;
use stormglass_studies::failure::explain::likelihood::{self, ForkResults};
use stormglass_studies::failure::explain::{RerunResult, record_lineage, state, waits};
use stormglass_studies::failure::shrink::Shrinkage;
use stormglass_verdict::finding::{Finding, Invariant, Subject, Violation};

use crate::command::progress::StatusLine;
use crate::command::result::CommandResult;
use crate::page::{Style, Table, Terminal};
use crate::report::{Page, PagePart};
use crate::summary::{Report, failure};
use crate::text;
use crate::text::lineage::difference::Difference;
use crate::text::lineage::{EventLine, LineageWriter};
use crate::text::words::{self, Names, join_with_and};

mod protocol;
mod query;
mod state_query;
mod wrong_query;

use protocol::ProtocolSteps;
use wrong_query::WrongQuery;

/// Maximum number of lineage lines without `--all`, in a short and in a verbose report.
const SHORT_LINES: usize = 24;
const VERBOSE_LINES: usize = 80;
/// Maximum number of lines of a query, and of its plan, without `--all`.
const QUERY_LINES: usize = 10;
/// Maximum number of operations beside a causal chain. The latest are kept.
const MAX_OPERATIONS: usize = 4;
const DEFAULT_FORKS: u64 = 8;
const DEFAULT_POINTS: u64 = 8;

/// The ids of the options that conflict with `--query` and `--tables`.
const NOT_WITH_TABLES: [&str; 6] = ["records", "key", "forks", "points", "all", "state"];

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExplainArgs {
    /// The path of the job or the case, for errors.
    #[arg(skip)]
    pub(super) scenario: String,
    #[arg(skip)]
    pub(super) is_case: bool,
    /// The command that repeats the run.
    #[arg(skip)]
    pub(super) command: String,
    #[arg(skip)]
    pub(super) json: bool,
    /// Follow a record instead of a failure, e.g. orders:0:17; may be repeated
    #[arg(long = "record", value_name = "TOPIC:PARTITION:OFFSET", conflicts_with = "state")]
    #[arg(help_heading = heading::EXPLAIN)]
    pub(super) records: Vec<String>,
    /// Follow the records of a key, e.g. berlin or berlin,7
    #[arg(long, value_name = "VALUES", conflicts_with_all = ["state", "records"])]
    #[arg(allow_hyphen_values = true, help_heading = heading::EXPLAIN)]
    pub(super) key: Option<String>,
    /// Number of random continuations of the run to try from each point in time [default: 8 with
    /// --verbose or --json]
    #[arg(long, value_name = "N", conflicts_with_all = ["records", "key"])]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1000))]
    #[arg(help_heading = heading::EXPLAIN, hide_short_help = true)]
    pub(super) forks: Option<u64>,
    /// Number of instants to fork from, besides those before and after each fault [default: 8]
    #[arg(long, value_name = "N", conflicts_with_all = ["records", "key"])]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=200))]
    #[arg(help_heading = heading::EXPLAIN, hide_short_help = true)]
    pub(super) points: Option<u64>,
    /// Show all events, also the state of SQL operators and the control plane
    #[arg(long, help_heading = heading::OUTPUT, hide_short_help = true)]
    pub(super) all: bool,
    /// Show the internal state of a process instead, e.g. worker-2
    #[arg(
        long,
        value_name = "NODE",
        conflicts_with = "json",
        help_heading = heading::EXPLAIN,
        hide_short_help = true
    )]
    pub(super) state: Option<String>,
    /// Query the state and the sinks with SELECT instead
    ///
    /// Each keyed component is a table with its key and its states, as of the last completed
    /// checkpoint. Each sink is a table of its visible rows; `publish` is the result of
    /// `topology.sql`. The whole run is checked, and the exit code is that of `run`.
    #[arg(long, value_name = "SQL", conflicts_with_all = NOT_WITH_TABLES)]
    #[arg(help_heading = heading::EXPLAIN)]
    pub(super) query: Option<String>,
    /// List the tables that --query can read
    #[arg(long, conflicts_with = "query", conflicts_with_all = NOT_WITH_TABLES)]
    #[arg(help_heading = heading::EXPLAIN, hide_short_help = true)]
    pub(super) tables: bool,
    /// Virtual time of --state or --query, e.g. 12.5s [default: the failure for --state, else the
    /// end]
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = values::instant)]
    #[arg(help_heading = heading::EXPLAIN, hide_short_help = true)]
    pub(super) at: Option<Instant>,
}

#[derive(Serialize)]
struct ExplanationJson<'a> {
    violation: serde_json::Value,
    differences: &'a [Difference],
    #[serde(skip_serializing_if = "Option::is_none")]
    query: Option<&'a WrongQuery>,
    lineage: &'a [EventLine],
    answers: &'a [EventLine],
    waits: &'a [EventLine],
    protocol: Option<&'a ProtocolSteps>,
    chain: Vec<ChainLinkJson>,
    faults: &'a [FaultSensitivity],
    without_any_fault: RerunResult,
    curve: Vec<serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    inevitable_from_ns: Option<u64>,
}

#[derive(Serialize)]
struct ChainLinkJson {
    at_ns: u64,
    node: Option<String>,
    what: String,
    after: Vec<usize>,
    message: Option<String>,
}

/// Runs `explain`: explains the first violation, or answers the query in `args`.
///
/// # Errors
/// If the run does not fail, and the arguments ask for nothing else.
pub(super) fn explain(
    setup: Setup,
    shrunk: Option<Shrinkage>,
    args: &ExplainArgs,
) -> Result<CommandResult, Diagnostic> {
    if args.tables || args.query.is_some() {
        let (query, at) = (args.query.as_deref(), args.at.unwrap_or(Instant::FAR));
        return state_query::query_state(&setup, query, at, args.json, &args.command);
    }
    if args.at.is_some() && args.state.is_none() {
        let problem = Diagnostic::new("--at", "there is no state to show at this time");
        return Err(problem.help("add --state NODE or --query SQL"));
    }
    let Some(old) = job_before_upgrade(&setup, args) else {
        return explain_job(setup, shrunk, args);
    };
    let mut result = explain_job(old, shrunk, args)?;
    result.notes += "note: this is the job before the upgrade\n";
    Ok(result)
}

/// Returns the old job of an upgrade, if the failure or the query concerns it.
fn job_before_upgrade(setup: &Setup, args: &ExplainArgs) -> Option<Setup> {
    let outcome = setup.upgrade.is_some().then(|| setup.clone().run())?;
    let old = setup.old_job_at(args.at.unwrap_or(Instant::FAR), &outcome)?;
    (has_query(args) || !outcome.violations().is_empty()).then_some(old)
}

fn has_query(args: &ExplainArgs) -> bool {
    args.key.is_some() || args.state.is_some() || !args.records.is_empty()
}

fn explain_job(
    setup: Setup,
    shrunk: Option<Shrinkage>,
    args: &ExplainArgs,
) -> Result<CommandResult, Diagnostic> {
    if args.key.is_some() || !args.records.is_empty() {
        return query::answer(setup, args);
    }
    if let Some(node) = &args.state {
        return show_state(&setup, args, node);
    }
    let progress = StatusLine::start();
    progress.show("repeating the run");
    let (mut outcome, chain) = chain::chain(&record_lineage::traced(setup.clone()), args.all);
    if !outcome.violations().is_empty() {
        record_lineage::complete_trace(&setup, &mut outcome);
    }
    let Some(violation) = outcome.violations().first() else {
        let message = format!("the run does not fail: {}", outcome.verdict.name());
        let help = match args.is_case {
            true => "`replay` says whether the code has changed since the case was written",
            false => "follow a record with --record TOPIC:PARTITION:OFFSET, or a key with --key",
        };
        return Err(Diagnostic::new(&args.scenario, message).help(help));
    };
    let mut runs = 0;
    let faults = critical::test_faults(&setup, &outcome, violation.invariant(), || {
        runs += 1;
        progress.show(&format!("without each fault: run {runs}"));
    });
    // If the plan has a single fault, the run without it has just been done.
    let without_any = match (&faults[..], setup.plan.faults.len()) {
        ([only], 1) => only.without,
        _ => critical::run_without_faults(&setup, violation.invariant()),
    };
    // Forks need many runs, so a short report leaves them out unless they are requested.
    let is_asked = args.forks.is_some() || args.points.is_some();
    let forks = args.forks.unwrap_or(DEFAULT_FORKS);
    let points = match is_asked || args.json || Terminal::of_stdout().is_verbose() {
        true => likelihood::points(&outcome, violation.at, args.points.unwrap_or(DEFAULT_POINTS)),
        false => Vec::new(),
    };
    let total_runs = points.len() as u64 * forks;
    let mut runs = 0;
    let curve = likelihood::failure_curve(&setup, violation.invariant(), &points, forks, || {
        runs += 1;
        progress.show(&format!("forks: run {runs} of {total_runs}"));
    });
    drop(progress);
    let report = Report { shrunk, ..Report::of_run(&setup, &outcome, &args.command) };
    let waits = oldest_waits(&setup, violation);
    let mut explanation = Explanation {
        report,
        records: WrongRecords::find(&report, args.all).unwrap_or_default(),
        query: WrongQuery::find(&report),
        waits: wait_lines(&waits, &report.names()),
        protocol: None,
        violation,
        chain: &chain,
        faults: &faults,
        without_any,
        failure_curve: &curve,
        shows_all: args.all,
    };
    let instance = Instance::of(violation, waits.first().map(|&(_, task, wait)| (task, wait)));
    if args.all || explanation.is_about_protocol() && instance.is_subject_of(violation.invariant())
    {
        explanation.protocol =
            Some(ProtocolSteps::find(&setup, &report, violation, &faults, instance));
    }
    let text =
        if args.json { explanation.json() } else { explanation.page().text(report.terminal) };
    Ok(CommandResult::new(text, outcome.verdict))
}

/// Returns what each blocked task waits for, and since when, if the job has stalled.
fn oldest_waits(setup: &Setup, violation: &Violation) -> Vec<(Instant, TaskId, Wait)> {
    if !matches!(violation.invariant(), Invariant::Progress | Invariant::NoStall)
        || matches!(violation.finding, Finding::Submitted { .. })
    {
        return Vec::new();
    }
    waits::unbroken_until(setup, violation.at)
}

fn wait_lines(waits: &[(Instant, TaskId, Wait)], names: &Names<'_>) -> Vec<EventLine> {
    let lines = waits.iter().map(|&(since, task, wait)| {
        let mut facts = Vec::new();
        wait.facts(&mut |name, fact| facts.push((name, fact)));
        let text = format!("waits for {}", names.fill(wait.kind().text, &facts, None));
        let kind = match wait {
            Wait::Deployment
            | Wait::Start
            | Wait::Restart
            | Wait::Operation { .. }
            | Wait::BatchCommit { .. }
            | Wait::Commit { is_complete: false, .. } => LineKind::Control,
            _ => LineKind::Data,
        };
        EventLine { at_ns: since.nanos(), place: names.task(task), text, kind }
    });
    lines.collect()
}

/// Renders a lineage under a heading. Of many lines only the first and the last are shown.
fn lineage_section(
    title: &str,
    lines: &[EventLine],
    shows_all: bool,
    terminal: Terminal,
) -> PagePart {
    let render = |lines| crate::text::lineage::render(lines, terminal);
    let max_lines = if terminal.is_verbose() { VERBOSE_LINES } else { SHORT_LINES };
    let omitted = lines.len().saturating_sub(max_lines);
    let body = if shows_all || omitted <= 1 {
        render(lines)
    } else {
        let (first, rest) = lines.split_at(max_lines / 4);
        let note = format!("  ({} omitted; see --all)\n", words::plural(omitted as u64, "line"));
        render(first) + &note + &render(&rest[omitted..])
    };
    PagePart::of_text(title, body)
}

fn show_state(setup: &Setup, args: &ExplainArgs, node: &str) -> Result<CommandResult, Diagnostic> {
    let until = match args.at {
        Some(at) => at,
        None => {
            let outcome = setup.clone().run();
            outcome.violations().first().map_or(outcome.ended, |violation| violation.at)
        }
    };
    let at = words::instant(until);
    let text = match state::state(setup, until, node)? {
        Some(state) => format!("{node} at {at}\n{state}"),
        None => format!("{node} at {at}\nis down\n"),
    };
    Ok(CommandResult::plain(text))
}

/// The wrong rows and the lineage of the first violation that is about records.
#[derive(Default)]
struct WrongRecords {
    differences: Vec<Difference>,
    title: String,
    lines: Vec<EventLine>,
    messages: Vec<EventLine>,
    is_guess: bool,
}

impl WrongRecords {
    fn find(report: &Report<'_>, shows_all: bool) -> Option<WrongRecords> {
        let writer = LineageWriter::new(report, shows_all)?;
        let mut violations = report.outcome.violations().iter();
        let violation = violations.find(|candidate| record_lineage::is_about_data(candidate))?;
        let lineage = match writer.wrong_edge() {
            Some((_, steps)) => writer.finder.of_steps(&steps),
            None => writer.finder.of_violation(violation),
        };
        let (title, lines) = (writer.title(&lineage), writer.lines(&lineage));
        Some(WrongRecords {
            differences: writer.differences(),
            title,
            lines,
            messages: writer.messages(violation, &lineage),
            is_guess: lineage.is_guess,
        })
    }
}

struct Explanation<'a> {
    report: Report<'a>,
    violation: &'a Violation,
    records: WrongRecords,
    waits: Vec<EventLine>,
    protocol: Option<ProtocolSteps>,
    query: Option<WrongQuery>,
    chain: &'a CausalChain,
    faults: &'a [FaultSensitivity],
    without_any: RerunResult,
    failure_curve: &'a [ForkResults],
    shows_all: bool,
}

impl Explanation<'_> {
    /// Whether the finding is about a step of the engine, and not about the job's records.
    fn is_about_protocol(&self) -> bool {
        let Violation { finding, subject, .. } = self.violation;
        match finding {
            Finding::Hangs { .. } | Finding::Raft { .. } | Finding::Cluster { .. } => true,
            Finding::AssertionFailed { .. } | Finding::Unfinished { .. } => true,
            Finding::Submitted { .. } => false,
            _ => {
                matches!(subject, Subject::Role(_))
                    || self.violation.invariant() == Invariant::ConsistentCut
            }
        }
    }

    fn page(&self) -> Page {
        let terminal = self.report.terminal;
        let WrongRecords { differences, title, lines, messages, is_guess } = &self.records;
        // The causal chain is left out if the records alone explain the failure.
        let records_suffice = record_lineage::is_about_data(self.violation)
            && (!differences.is_empty() || !lines.is_empty() && !is_guess)
            && self.violation.invariant() != Invariant::Progress;
        // A stall is explained by its oldest wait, unless that is a wait for the control plane.
        // Without waits, the requests of the sink explain it.
        let is_stall_explained = match self.waits.first() {
            Some(oldest) => oldest.kind != LineKind::Control,
            None => self.violation.invariant() == Invariant::Progress && !messages.is_empty(),
        };
        let (mut page, mut failure) = (self.report.headline(), failure::section(&self.report));
        failure.title = "First violation".into();
        failure.each("job", terminal.is_verbose().then(|| self.job_line()));
        page.extend([failure, Difference::section(differences)]);
        let query_lines = if self.shows_all { usize::MAX } else { QUERY_LINES };
        page.extend(self.query.iter().flat_map(|query| query.sections(query_lines, terminal)));
        let mut is_explained = records_suffice || is_stall_explained;
        if let Finding::OperatorDiverged { operator, steps, .. } = &self.violation.finding {
            let mut part = PagePart::titled(format!("The first wrong output of {}", operator.0));
            steps.0.lines().for_each(|step| part.paragraph(step));
            page.add(part);
            is_explained |= !steps.0.is_empty();
        }
        let mut add = |title: &str, lines: &[EventLine]| {
            page.add(lineage_section(title, lines, self.shows_all, terminal))
        };
        add("Blocked tasks, and since when", &self.waits);
        if let Some(protocol) = &self.protocol {
            add(&protocol.title, &protocol.steps);
            let passing_run = protocol.passing_run.as_deref().unwrap_or_default();
            add(
                &format!("First differences from the passing run {passing_run}"),
                &protocol.differences,
            );
            is_explained |= !protocol.steps.is_empty();
        }
        // A guess at records would distract from the steps of a protocol.
        if self.shows_all || !(*is_guess && self.protocol.is_some()) {
            add(title, lines);
        }
        add("Requests of the sink, and their replies", messages);
        if self.shows_all || !is_explained {
            page.extend([self.operations_section(), self.chain_section()]);
        }
        if !self.faults.is_empty() {
            page.add(self.faults_section());
        }
        if !self.failure_curve.is_empty() {
            page.add(self.curve_section());
        }
        self.report.add_footer(&mut page);
        page
    }

    /// Names the mechanism, the guarantee and the components, which a shrunk case does not show.
    fn job_line(&self) -> String {
        let Report { scenario, topology, .. } = self.report;
        let components =
            Vec::from_iter(topology.in_order().map(|component| component.name.as_str())).join(", ");
        format!("{components}; {} by {}", scenario.guarantee, scenario.recovery.name())
    }

    fn operations_section(&self) -> PagePart {
        let planned = self.report.outcome.plan.operations.iter();
        let mut earlier = Vec::from_iter(planned.filter(|planned| planned.at <= self.violation.at));
        earlier.sort_by_key(|planned| planned.at);
        let mut table = Table::default().numbers(&["at"]).texts(&["request"]);
        for planned in &earlier[earlier.len().saturating_sub(MAX_OPERATIONS)..] {
            table.row([words::instant(planned.at), planned.operation.describe()]);
        }
        PagePart::of_table("Last operations before the failure", table)
    }

    /// Renders the causal chain: one line per event, causes first.
    fn chain_section(&self) -> PagePart {
        let names = self.report.names();
        let mut table = Table::default().numbers(&["", "at"]).texts(&["process", "event", "after"]);
        for (number, link) in self.chain.links.iter().enumerate() {
            let process = link.node.map(|node| names.node(node)).unwrap_or_default();
            let event = match (&link.event, link.node) {
                (ChainEvent::Observed(event), Some(node)) => {
                    names.observation_in_words(node, event)
                }
                (event, _) => self.describe_event(&names, event),
            };
            let mut causes: Vec<String> =
                link.predecessors.iter().map(|cause| (cause + 1).to_string()).collect();
            if let Some(message) = &link.message {
                let links = &self.chain.links;
                let is_sender_listed =
                    link.predecessors.iter().any(|cause| links[*cause].node == Some(message.from));
                let from = if is_sender_listed { String::new() } else { names.node(message.from) };
                causes.push(format!("{} {from}", message.name).trim_end().to_string());
            }
            let style = match link.event {
                ChainEvent::Fault(_) => Style::Yellow,
                ChainEvent::Observed(_) => Style::Plain,
            };
            let cells = [
                (number + 1).to_string(),
                words::instant(link.at),
                process,
                event,
                causes.join(", "),
            ];
            table.styled_row(cells.map(|cell| (cell, style)));
        }
        let table = table.wrapping(3, self.report.terminal.width() - 2);
        let heading = "Causal chain (\"after\" lists the direct causes)";
        let mut part = PagePart::of_table(heading, table);
        if self.chain.omitted > 0 {
            let omitted = words::plural(self.chain.omitted as u64, "earlier cause");
            let hint = if self.shows_all { "" } else { "; see --all" };
            part.paragraph(&format!("({omitted} omitted{hint})"));
        }
        part
    }

    fn describe_event(&self, names: &Names<'_>, event: &ChainEvent) -> String {
        match event {
            ChainEvent::Fault(index) => {
                let fault = &self.report.outcome.faults[*index];
                let affected = match fault.files_affected {
                    0 => String::new(),
                    files => format!(", {} affected", words::plural(files, "file")),
                };
                format!("fault {}: {}{affected}", fault.number, fault.planned.action.words())
            }
            ChainEvent::Observed(observation) => names.observation(observation),
        }
    }

    /// Shows how the run ends without each fault, and with the fault slightly earlier or later.
    fn faults_section(&self) -> PagePart {
        let is_verbose = self.report.terminal.is_verbose();
        let shift = words::span(TIME_SHIFT);
        let (sooner, later) = (format!("{shift} earlier"), format!("{shift} later"));
        let columns = ["action", "target", "without it", &sooner, &later];
        let mut table = Table::default().numbers(&["fault"]).texts(&columns);
        for critical in self.faults.iter().filter(|fault| is_verbose || fault.is_needed()) {
            let fault = &self.report.outcome.faults[critical.fault - 1];
            let plain = |text: &str| (text.to_string(), Style::Plain);
            table.styled_row([
                plain(&critical.fault.to_string()),
                plain(&fault.planned.action.words()),
                plain(&fault.target.0),
                ending_cell(Some(critical.without)),
                ending_cell(critical.sooner),
                ending_cell(critical.later),
            ]);
        }
        let mut part = PagePart::of_table("Required faults", table);
        part.paragraph(&self.faults_conclusion());
        part
    }

    fn faults_conclusion(&self) -> String {
        let needed: Vec<&FaultSensitivity> =
            self.faults.iter().filter(|fault| fault.is_needed()).collect();
        let other_failure = needed.iter().find_map(|fault| match fault.without {
            RerunResult::Other(invariant) => Some((fault.fault, invariant.name())),
            RerunResult::Passes | RerunResult::Same => None,
        });
        let numbers = Vec::from_iter(needed.iter().map(|needed| needed.fault.to_string()));
        if let Some((fault, invariant)) = other_failure {
            let faults = if numbers.len() == 1 { "fault" } else { "faults" };
            return format!(
                "This failure needs {faults} {}, but the run also fails without fault {fault}: \
                 then it violates {invariant}.",
                join_with_and(&numbers)
            );
        }
        match &needed[..] {
            [] if self.without_any == RerunResult::Same => {
                "No fault is required: it also fails without faults.".to_string()
            }
            [] => "No single fault is required: it fails without any one of them, but not without \
                   all."
                .to_string(),
            [only] => {
                let timing =
                    if only.is_timing_critical() { ", and its timing matters" } else { "" };
                format!("Fault {} is required for the failure{timing}.", only.fault)
            }
            _ => format!("Faults {} are required together.", join_with_and(&numbers)),
        }
    }

    fn curve_section(&self) -> PagePart {
        let effective = self.report.outcome.faults.iter().filter(|fault| fault.took_effect);
        let times = Vec::from_iter(effective.filter_map(|fault| Some((fault.at?, fault.number))));
        forks::section(self.failure_curve, &times)
    }

    fn json(&self) -> String {
        let names = self.report.names();
        let chain = self.chain.links.iter().map(|link| ChainLinkJson {
            at_ns: link.at.nanos(),
            node: link.node.map(|node| names.node(node)),
            what: self.describe_event(&names, &link.event),
            after: link.predecessors.iter().map(|at| at + 1).collect(),
            message: link.message.as_ref().map(|message| message.name.clone()),
        });
        let point = |&ForkResults { at, forks, same, other }| {
            let at = at.nanos();
            json!({ "at_ns": at, "forks": forks, "same": same, "other": other })
        };
        crate::command::to_json(&ExplanationJson {
            violation: text::json::violation(self.violation, &names),
            differences: &self.records.differences,
            query: self.query.as_ref(),
            lineage: &self.records.lines,
            answers: &self.records.messages,
            waits: &self.waits,
            protocol: self.protocol.as_ref(),
            chain: chain.collect(),
            faults: self.faults,
            without_any_fault: self.without_any,
            curve: self.failure_curve.iter().map(point).collect(),
            inevitable_from_ns: likelihood::inevitable_from(self.failure_curve).map(Instant::nanos),
        })
    }
}

fn ending_cell(ending: Option<RerunResult>) -> (String, Style) {
    match ending {
        None => ("-".to_string(), Style::Dim),
        Some(RerunResult::Passes) => ("passes".to_string(), Style::Green),
        Some(RerunResult::Same) => ("same failure".to_string(), Style::Plain),
        Some(RerunResult::Other(invariant)) => {
            (format!("violates {}", invariant.name()), Style::Yellow)
        }
    }
}
