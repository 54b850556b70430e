//! `explain`: the causes of a failure, the faults that it depends on, and the point of no return.

use std::path::{Path, PathBuf};

use serde::Serialize;
use stormglass_format::problem::Problem;
use stormglass_scenarios::checkers::finding::Violation;
use stormglass_scenarios::failure::explain::chain::{Chain, What};
use stormglass_scenarios::failure::explain::critical::{Critical, MOVED};
use stormglass_scenarios::failure::explain::likelihood::Chance;
use stormglass_scenarios::failure::explain::{Ending, chain, critical, likelihood, state};
use stormglass_scenarios::failure::shrink::Shrinkage;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Instant;
use stormglass_topologies::Registry;

use super::progress::Status;
use crate::cli::{CommandResult, ExitStatus, values};
use crate::files::{self, Files};
use crate::page::{Align, Style, Table, Terminal};
use crate::summary::Report;
use crate::words::{self, Names};
use crate::{failure, shell, text};

#[cfg(test)]
mod tests;

/// Arguments of `explain`.
#[derive(Clone, Debug, clap::Args)]
pub struct ExplainArgs {
    /// A case file
    pub case: PathBuf,
    /// Continuations to try from each instant
    #[arg(long, value_name = "N", default_value = "8")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub forks: u64,
    /// Number of instants, besides those before and after each fault
    #[arg(long, value_name = "N", default_value = "8")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=200))]
    pub points: u64,
    /// Show all earlier causes, up to 64, instead of the latest of each kind
    #[arg(long)]
    pub all_causes: bool,
    /// Show the engine's own data of a process instead, e.g. of worker-2
    #[arg(long, value_name = "NODE")]
    pub state: Option<String>,
    /// Virtual time of --state, e.g. 12.5s [default: the time of the failure]
    #[arg(long, value_name = "TIME", requires = "state", alias = "until")]
    #[arg(value_parser = values::instant)]
    pub at: Option<Instant>,
    /// Print the explanation as JSON
    #[arg(long, conflicts_with = "state")]
    pub json: bool,
}

/// An explanation as JSON.
#[derive(Serialize)]
struct Explained<'a> {
    violation: serde_json::Value,
    chain: Vec<Step>,
    faults: &'a [Critical],
    without_any_fault: Ending,
    curve: &'a [Chance],
    #[serde(skip_serializing_if = "Option::is_none")]
    inevitable_from_ns: Option<u64>,
}

/// A link of the causal chain as JSON.
#[derive(Serialize)]
struct Step {
    at_ns: u64,
    node: Option<String>,
    what: String,
    after: Vec<usize>,
    message: Option<String>,
}

/// Explains a case.
///
/// # Errors
/// If it is not a case, not one that this program can read, or one that does not fail.
pub fn explain(args: &ExplainArgs, registry: &Registry) -> Result<CommandResult, Problem> {
    let (setup, shrunk) = setup(&args.case, registry)?;
    if let Some(node) = &args.state {
        return show_state(&setup, args, node);
    }
    let progress = Status::new();
    progress.show("repeating the run");
    let (outcome, chain) = chain::chain(&setup, args.all_causes);
    let Some(violation) = outcome.violations().first() else {
        let message = format!("the run does not fail: {}", outcome.verdict.name());
        let help = "`replay` says whether the code has changed since the case was written";
        return Err(Problem::new(&args.case.display().to_string(), message).help(help));
    };
    let faults = {
        let mut runs = 0;
        critical::critical(&setup, &outcome, violation.invariant(), || {
            runs += 1;
            progress.show(&format!("without each fault: run {runs}"));
        })
    };
    let without_any = critical::without_any(&setup, violation.invariant());
    let points = likelihood::points(&outcome, violation.at, args.points);
    let all = points.len() as u64 * args.forks;
    let mut runs = 0;
    let curve = likelihood::fate(&setup, violation.invariant(), &points, args.forks, || {
        runs += 1;
        progress.show(&format!("continuations: run {runs} of {all}"));
    });
    drop(progress);
    let terminal = Terminal::of_stdout();
    let repeat = shell::replay(&args.case);
    let report = Report {
        scenario: &setup.scenario,
        topology: &setup.topology,
        outcome: &outcome,
        repeat: &repeat,
        timeline: false,
        shrunk,
        terminal,
    };
    let told = Told {
        report,
        violation,
        chain: &chain,
        faults: &faults,
        without_any,
        curve: &curve,
        all_causes: args.all_causes,
    };
    let text = if args.json { told.json() } else { told.page() };
    Ok(CommandResult::new(text, ExitStatus::Broken))
}

/// The run of a case, and how far it was shrunk.
fn setup(path: &Path, registry: &Registry) -> Result<(Setup, Option<Shrinkage>), Problem> {
    let case = files::case(path)?;
    let files = Files::of_case(&case);
    let setup = case.setup(registry, &|name| files.load(name))?;
    Ok((setup, case.shrunk))
}

fn show_state(setup: &Setup, args: &ExplainArgs, node: &str) -> Result<CommandResult, Problem> {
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
    Ok(CommandResult::new(text, ExitStatus::Holds))
}

/// What has been found.
struct Told<'a> {
    report: Report<'a>,
    violation: &'a Violation,
    chain: &'a Chain,
    faults: &'a [Critical],
    without_any: Ending,
    curve: &'a [Chance],
    all_causes: bool,
}

impl Told<'_> {
    fn page(&self) -> String {
        let parts = [failure::page(&self.report), self.came(), self.needed(), self.curve()];
        let tail = format!(
            "digest  {}\nseed    {}\nreplay  {}\n",
            self.report.outcome.digest, self.report.outcome.seed, self.report.repeat
        );
        let parts = parts.into_iter().chain([tail]).filter(|part| !part.is_empty());
        parts.collect::<Vec<_>>().join("\n")
    }

    /// The chain: a line an event, causes first.
    fn came(&self) -> String {
        let names = self.report.names();
        let mut table = Table::new(&[
            ("", Align::Right),
            ("at", Align::Right),
            ("process", Align::Left),
            ("event", Align::Left),
            ("after", Align::Left),
        ]);
        for (number, link) in self.chain.links.iter().enumerate() {
            let who = link.node.map(|node| names.node(node)).unwrap_or_default();
            let what = match (&link.what, link.node) {
                (What::Observed(what), Some(node)) => names.observation_by(node, what),
                (what, _) => self.what(&names, what),
            };
            let mut after: Vec<String> = link.after.iter().map(|at| (at + 1).to_string()).collect();
            if let Some(letter) = &link.by {
                let links = &self.chain.links;
                let known = link.after.iter().any(|at| links[*at].node == Some(letter.from));
                let from = if known { String::new() } else { names.node(letter.from) };
                after.push(format!("{} {from}", letter.name).trim_end().to_string());
            }
            let style = match link.what {
                What::Fault(_) => Style::Yellow,
                What::Observed(_) => Style::Plain,
            };
            let cells =
                [(number + 1).to_string(), words::instant(link.at), who, what, after.join(", ")];
            table.styled_row(cells.map(|cell| (cell, style)));
        }
        if self.chain.links.is_empty() {
            return String::new();
        }
        let mut out = self.heading("Causal chain (\"after\" lists the direct causes)");
        out.push_str(&table.render(2, self.report.terminal));
        if self.chain.left_out > 0 {
            let left = words::plural(self.chain.left_out as u64, "earlier cause");
            let more = if self.all_causes { "" } else { "; see --all-causes" };
            let line = format!("  ({left} omitted{more})");
            out.push_str(&self.report.terminal.text(Style::Dim, &line));
            out.push('\n');
        }
        out
    }

    fn what(&self, names: &Names<'_>, what: &What) -> String {
        match what {
            What::Fault(place) => {
                let fault = &self.report.outcome.faults[*place];
                let damage = match fault.files_damaged {
                    0 => String::new(),
                    files => format!(", {} damaged", words::plural(files, "file")),
                };
                format!("fault {}: {}{damage}", fault.number, fault.planned.action.words())
            }
            What::Observed(observation) => names.observation(observation),
        }
    }

    /// The faults that the failure depends on, and whether their timing matters.
    fn needed(&self) -> String {
        if self.faults.is_empty() {
            return String::new();
        }
        let moved = words::span(MOVED);
        let (sooner, later) = (format!("{moved} earlier"), format!("{moved} later"));
        let mut table = Table::new(&[
            ("fault", Align::Right),
            ("action", Align::Left),
            ("target", Align::Left),
            ("without it", Align::Left),
            (&sooner, Align::Left),
            (&later, Align::Left),
        ]);
        for critical in self.faults {
            let fault = &self.report.outcome.faults[critical.fault - 1];
            let plain = |text: &str| (text.to_string(), Style::Plain);
            table.styled_row([
                plain(&critical.fault.to_string()),
                plain(&fault.planned.action.words()),
                plain(&fault.target.0),
                ending(Some(critical.without)),
                ending(critical.sooner),
                ending(critical.later),
            ]);
        }
        let mut out = self.heading("Required faults");
        out.push_str(&table.render(2, self.report.terminal));
        out + &self.report.terminal.paragraph(&self.verdict_of_faults())
    }

    /// The required faults in a sentence.
    fn verdict_of_faults(&self) -> String {
        let needed: Vec<&Critical> = self.faults.iter().filter(|fault| fault.is_needed()).collect();
        let other = needed.iter().find_map(|fault| match fault.without {
            Ending::Other(invariant) => Some((fault.fault, invariant.name())),
            Ending::Passes | Ending::Same => None,
        });
        if let Some((fault, invariant)) = other {
            let numbers: Vec<String> = needed.iter().map(|one| one.fault.to_string()).collect();
            let faults = if numbers.len() == 1 { "fault" } else { "faults" };
            return format!(
                "This failure needs {faults} {}, but the run also fails without fault {fault}: \
                 then it breaks {invariant}.",
                listed(&numbers)
            );
        }
        match &needed[..] {
            [] if self.without_any == Ending::Same => {
                "No fault is required: it also fails without faults.".to_string()
            }
            [] => "No single fault is required: it fails without any one of them, but not without \
                   all."
                .to_string(),
            [one] => {
                let timing = if one.is_exact() { ", and its timing matters" } else { "" };
                format!("Fault {} is required{timing}.", one.fault)
            }
            many => {
                let numbers: Vec<String> = many.iter().map(|one| one.fault.to_string()).collect();
                format!("Faults {} are required together.", listed(&numbers))
            }
        }
    }

    /// The probability of the failure over time.
    fn curve(&self) -> String {
        let names: Vec<(Instant, usize)> = self
            .report
            .outcome
            .faults
            .iter()
            .filter(|fault| fault.took_effect)
            .filter_map(|fault| Some((fault.at?, fault.number)))
            .collect();
        let forks = self.curve.first().map_or(0, |chance| chance.forks);
        let title = format!("Point of no return: {forks} reseeded continuations from each instant");
        let mut table = Table::new(&[
            ("at", Align::Right),
            ("same failure", Align::Right),
            ("another", Align::Right),
            ("", Align::Left),
            ("", Align::Left),
        ]);
        let mut before = Instant::ZERO;
        for chance in self.curve {
            let struck = names.iter().filter(|(at, _)| *at >= before && *at < chance.at);
            let struck: Vec<String> = struck.map(|(_, fault)| fault.to_string()).collect();
            let note = match &struck[..] {
                [] => String::new(),
                [one] => format!("after fault {one}"),
                many => format!("after faults {}", listed(many)),
            };
            let bar = (chance.same + chance.other) as usize * BAR / forks.max(1) as usize;
            table.row([
                words::instant(chance.at),
                chance.same.to_string(),
                chance.other.to_string(),
                format!("{}{}", "█".repeat(bar), "·".repeat(BAR - bar)),
                note,
            ]);
            before = chance.at;
        }
        let mut out = self.heading(&title);
        out.push_str(&table.render(2, self.report.terminal));
        out + &self.report.terminal.paragraph(&self.verdict_of_fate())
    }

    fn verdict_of_fate(&self) -> String {
        let all = |chance: &Chance| chance.same + chance.other == chance.forks;
        match likelihood::inevitable_from(self.curve) {
            Some(at) => {
                format!("All continuations fail from {} on.", words::instant(at))
            }
            None if self.curve.iter().all(all) => {
                "All continuations fail from the start: chance plays no part.".to_string()
            }
            None => "Some continuations pass until the end: chance plays a part.".to_string(),
        }
    }

    fn heading(&self, text: &str) -> String {
        self.report.terminal.text(Style::Bold, text) + "\n"
    }

    fn json(&self) -> String {
        let names = self.report.names();
        let chain = self.chain.links.iter().map(|link| Step {
            at_ns: link.at.nanos(),
            node: link.node.map(|node| names.node(node)),
            what: self.what(&names, &link.what),
            after: link.after.iter().map(|at| at + 1).collect(),
            message: link.by.as_ref().map(|letter| letter.name.clone()),
        });
        super::json(&Explained {
            violation: text::json::violation(self.violation, &names),
            chain: chain.collect(),
            faults: self.faults,
            without_any_fault: self.without_any,
            curve: self.curve,
            inevitable_from_ns: likelihood::inevitable_from(self.curve).map(Instant::nanos),
        })
    }
}

/// Columns of a bar of the curve.
const BAR: usize = 24;

fn ending(ending: Option<Ending>) -> (String, Style) {
    match ending {
        None => ("-".to_string(), Style::Dim),
        Some(Ending::Passes) => ("passes".to_string(), Style::Green),
        Some(Ending::Same) => ("same failure".to_string(), Style::Plain),
        Some(Ending::Other(law)) => (format!("breaks {}", law.name()), Style::Yellow),
    }
}

/// `1, 2 and 4`.
fn listed(words: &[String]) -> String {
    match words {
        [] => String::new(),
        [one] => one.clone(),
        [many @ .., last] => format!("{} and {last}", many.join(", ")),
    }
}
