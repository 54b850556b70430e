//! `list`, `schema` and `completions`: the names and keys that this program knows.

use clap::builder::PossibleValuesParser;
use clap::{Args, Command};
use serde::Serialize;
use stormglass_format::scenario::{ActionEntry, ActionKind};
use stormglass_format::schema;
use stormglass_harness::help::heading;
use stormglass_scenarios::catalog::{self, CatalogEntry};
use stormglass_studies::planted_bugs::{ALL, Bug};
use stormglass_studies::sweep::facts::Measure;
use stormglass_topologies::Registry;

use crate::cli;
use crate::command::result::CommandResult;
use crate::page::{Terminal, labelled};
use crate::text::facts;
use crate::{figure, shell};

/// The scenarios that show a job or an incident. The others test the engine itself.
const EXAMPLES: &[&str] = &[
    "accounts",
    "ad-clicks",
    "auctions",
    "brokers",
    "card-fraud",
    "database",
    "elastic",
    "failover",
    "flight-delays",
    "hot-spot",
    "interval",
    "machine-load",
    "outage",
    "page-views",
    "pipeline",
    "queue",
    "rolling-restart",
    "stateful-bolts",
    "swarm",
    "word-count",
];

#[derive(Clone, Debug, Args)]
pub struct ListArgs {
    /// Also list the scenarios that test the engine itself
    #[arg(long, conflicts_with_all = ["bugs", "faults"], help_heading = heading::OUTPUT)]
    pub all: bool,
    /// List the planted bugs
    #[arg(long, help_heading = "Instead of scenarios")]
    pub bugs: bool,
    /// List the faults that a scenario can inject
    #[arg(long, conflicts_with = "bugs", help_heading = "Instead of scenarios")]
    pub faults: bool,
    /// Print the list as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

#[derive(Serialize)]
struct Item {
    name: &'static str,
    description: String,
    /// The scenario in which `campaign --bug` catches a planted bug, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    scenario: Option<&'static str>,
}

pub fn list(args: &ListArgs) -> CommandResult {
    let (sections, help) = if args.bugs {
        let help = "See one caught: PROGRAM campaign SCENARIO --bug NAME --seeds 300 --max-fail 1";
        (vec![("Planted bugs", bug_items())], help)
    } else if args.faults {
        (vec![("Faults", fault_items())], "The keys of each fault: PROGRAM schema")
    } else {
        let (examples, tests): (Vec<_>, Vec<_>) =
            catalog::list().iter().partition(|entry| EXAMPLES.contains(&entry.name));
        let mut sections = vec![("Examples", scenario_items(examples))];
        if args.all {
            sections.push(("Tests of the engine", scenario_items(tests)));
            sections
                .push(("For one planted bug or figure each", scenario_items(special_scenarios())));
            (sections, "Run one: PROGRAM run NAME")
        } else {
            (sections, "Run one: PROGRAM run NAME\nTests of the engine: PROGRAM list --all")
        }
    };
    let all_items = Vec::from_iter(sections.iter().flat_map(|(_, items)| items));
    if args.json {
        return CommandResult::plain(super::to_json(&all_items));
    }
    let terminal = Terminal::of_stdout();
    let widest = all_items.iter().map(|item| item.name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (title, items) in sections {
        text += &terminal.heading(title);
        for item in items {
            let location = item.scenario.map_or(String::new(), |name| format!(" (in {name})"));
            let words = format!("{}{location}", item.description);
            text.push_str(&labelled(item.name, &words, 2, widest + 2, terminal));
        }
        text.push('\n');
    }
    let help = help.replace("PROGRAM", &shell::program());
    CommandResult::plain(format!("{text}{help}\n"))
}

/// Returns the scenarios outside the general catalog.
fn special_scenarios() -> impl Iterator<Item = &'static CatalogEntry> + Clone {
    catalog::bug_scenarios().iter().chain(catalog::figure_scenarios())
}

fn scenario_items(entries: impl IntoIterator<Item = &'static CatalogEntry>) -> Vec<Item> {
    let item = |entry: &CatalogEntry| {
        let scenario = entry.scenario().expect("shipped scenarios are tested");
        Item { name: entry.name, description: scenario.summary, scenario: None }
    };
    entries.into_iter().map(item).collect()
}

fn bug_items() -> Vec<Item> {
    let item = |bug: &Bug| Item {
        name: bug.planted.name(),
        description: bug.planted.declaration.description.to_string(),
        scenario: (bug.settings.is_empty() && bug.harmless.is_none()).then_some(bug.scenario),
    };
    ALL.iter().map(item).collect()
}

fn fault_items() -> Vec<Item> {
    let entries = ActionKind::ALL.iter().map(|kind| kind.entry());
    let item = |entry: ActionEntry| Item {
        name: entry.kind.name(),
        description: entry.doc.to_string(),
        scenario: None,
    };
    entries.map(item).collect()
}

/// Returns the JSON schema of scenario files.
pub fn schema(registry: &Registry) -> CommandResult {
    CommandResult::plain(super::to_json(&schema::scenario_schema(registry)))
}

pub fn observation_schema() -> CommandResult {
    CommandResult::plain(super::to_json(&facts::schema()))
}

/// Generates shell completions, including the names of scenarios, planted bugs, measures and
/// figures.
pub fn completions(shell: clap_complete::Shell) -> CommandResult {
    let mut text = Vec::new();
    let mut cli = with_possible_values(cli::with_all_options());
    clap_complete::generate(shell, &mut cli, shell::program_name(), &mut text);
    CommandResult::plain(String::from_utf8_lossy(&text).into_owned())
}

/// Adds the known names as possible values of the arguments.
fn with_possible_values(cli: Command) -> Command {
    let scenarios = catalog::list().iter().chain(special_scenarios()).map(|entry| entry.name);
    // clap needs static strings. The leak happens only once per process.
    let figures = figure::presets().into_iter().map(|preset| &*preset.name.leak());
    let names: [(&str, Vec<&'static str>); 5] = [
        ("scenario", scenarios.clone().collect()),
        ("scenarios", scenarios.collect()),
        ("bugs", ALL.iter().map(|bug| bug.planted.name()).collect()),
        ("measure", Measure::ALL.iter().map(|measure| measure.name()).collect()),
        ("figure", figures.collect()),
    ];
    let with_values = |arg: clap::Arg| {
        let known = names.iter().find(|(id, _)| arg.get_id().as_str() == *id);
        match known.filter(|_| arg.get_action().takes_values()) {
            Some((_, values)) => arg.value_parser(PossibleValuesParser::new(values.clone())),
            None => arg,
        }
    };
    cli.mut_subcommands(|command| command.mut_args(with_values))
}
