//! `list`, `schema` and `completions`: the names and keys that this program knows.

use clap::builder::PossibleValuesParser;
use clap::{Args, Command, CommandFactory};
use serde::Serialize;
use stormglass_format::catalog::CatalogEntry;
use stormglass_format::scenario::{ActionEntry, ActionKind};
use stormglass_format::{catalog, schema};
use stormglass_scenarios::studies::planted_bugs::{ALL, Bug, Plant};
use stormglass_scenarios::studies::sweep::facts::Measure;
use stormglass_topologies::Registry;

use crate::cli::{Cli, CommandResult, ExitStatus};
use crate::page::{Style, Terminal, labelled};
use crate::{facts, figure, shell};

/// Arguments of `list`.
#[derive(Clone, Debug, Args)]
pub struct ListArgs {
    /// List the planted bugs
    #[arg(long)]
    pub bugs: bool,
    /// List the faults that a scenario can inject
    #[arg(long, conflicts_with = "bugs")]
    pub faults: bool,
    /// Print the list as JSON
    #[arg(long)]
    pub json: bool,
}

/// An entry of a list.
#[derive(Serialize)]
struct Item {
    name: &'static str,
    description: String,
    /// The scenario in which `campaign --bug` catches a planted bug, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    scenario: Option<&'static str>,
}

/// Lists scenarios, planted bugs or faults.
pub fn list(args: &ListArgs) -> CommandResult {
    let (title, first, others, help) = match args {
        ListArgs { bugs: true, .. } => (
            "Planted bugs",
            bugs(),
            Vec::new(),
            "See one caught: PROGRAM bugs --directed NAME\n\
             Shrink a failure: PROGRAM campaign SCENARIO --bug NAME --seeds 300 --max-fail 1",
        ),
        ListArgs { faults: true, .. } => {
            ("Faults", faults(), Vec::new(), "The keys of each fault: PROGRAM schema")
        }
        _ => {
            let others = scenarios(special());
            (
                "General catalog",
                scenarios(catalog::list().iter()),
                others,
                "Run one: PROGRAM run NAME",
            )
        }
    };
    if args.json {
        let all: Vec<Item> = first.into_iter().chain(others).collect();
        return CommandResult::new(super::json(&all), ExitStatus::Holds);
    }
    let terminal = Terminal::of_stdout();
    let widest = first.iter().chain(&others).map(|item| item.name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (title, items) in [(title, first), ("For one planted bug or figure each", others)] {
        if items.is_empty() {
            continue;
        }
        text.push_str(&format!("{}\n", terminal.text(Style::Bold, title)));
        for item in items {
            let place = item.scenario.map_or(String::new(), |name| format!(" (in {name})"));
            let words = format!("{}{place}", item.description);
            text.push_str(&labelled(item.name, &words, 2, widest + 2, terminal));
        }
        text.push('\n');
    }
    let help = help.replace("PROGRAM", &shell::program());
    CommandResult::new(format!("{text}{help}\n"), ExitStatus::Holds)
}

/// Scenarios outside of the general catalog.
fn special() -> impl Iterator<Item = &'static CatalogEntry> + Clone {
    catalog::of_bugs().iter().chain(catalog::of_figures())
}

fn scenarios(entries: impl Iterator<Item = &'static CatalogEntry>) -> Vec<Item> {
    let item = |entry: &CatalogEntry| {
        let scenario = entry.scenario().expect("shipped scenarios are tested");
        Item { name: entry.name, description: scenario.summary, scenario: None }
    };
    entries.map(item).collect()
}

fn bugs() -> Vec<Item> {
    let item = |bug: &Bug| Item {
        name: bug.name,
        description: bug.story.to_string(),
        scenario: match bug.plant {
            Plant::Bug(_) if bug.settings.is_empty() && bug.harmless.is_none() => {
                Some(bug.scenario)
            }
            _ => None,
        },
    };
    ALL.iter().map(item).collect()
}

fn faults() -> Vec<Item> {
    let entries = ActionKind::ALL.iter().map(|kind| kind.entry());
    let item = |entry: ActionEntry| Item {
        name: entry.kind.name(),
        description: entry.doc.to_string(),
        scenario: None,
    };
    entries.map(item).collect()
}

/// The JSON schema of scenario files.
pub fn schema(registry: &Registry) -> CommandResult {
    CommandResult::new(super::json(&schema::of_scenarios(registry)), ExitStatus::Holds)
}

/// The JSON schema of observations.
pub fn observations() -> CommandResult {
    CommandResult::new(super::json(&facts::schema()), ExitStatus::Holds)
}

/// Completions for a shell, with the names of scenarios, planted bugs, measures and figures.
pub fn completions(shell: clap_complete::Shell) -> CommandResult {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut with_names(Cli::command()), "stormglass", &mut text);
    CommandResult::new(String::from_utf8_lossy(&text).into_owned(), ExitStatus::Holds)
}

/// The command line with the known values of arguments.
fn with_names(cli: Command) -> Command {
    let scenarios = catalog::list().iter().chain(special()).map(|entry| entry.name);
    // The command line keeps static names only; this happens once in a process.
    let figures = figure::presets().into_iter().map(|preset| &*preset.name.leak());
    let names: [(&str, Vec<&'static str>); 5] = [
        ("scenario", scenarios.clone().collect()),
        ("scenarios", scenarios.collect()),
        ("bugs", ALL.iter().map(|bug| bug.name).collect()),
        ("measure", Measure::ALL.iter().map(|measure| measure.name()).collect()),
        ("figure", figures.collect()),
    ];
    let commands: Vec<String> =
        cli.get_subcommands().map(|command| command.get_name().to_string()).collect();
    commands.iter().fold(cli, |cli, name| {
        cli.mut_subcommand(name, |command| {
            command.mut_args(|arg| {
                let known = names.iter().find(|(id, _)| arg.get_id().as_str() == *id);
                match known.filter(|_| arg.get_action().takes_values()) {
                    Some((_, values)) => {
                        arg.value_parser(PossibleValuesParser::new(values.clone()))
                    }
                    None => arg,
                }
            })
        })
    })
}
