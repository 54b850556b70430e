//! `list`: the scenarios, faults and planted bugs that this binary knows.

use clap::Args;
use serde::Serialize;
use stormglass_format::scenario::{ActionEntry, ActionKind};
use stormglass_harness::help::heading;
use stormglass_scenarios::catalog::{self, CatalogEntry};
use stormglass_studies::planted_bugs::{ALL, Bug};

use crate::command::result::CommandResult;
use crate::page::{Terminal, labelled};
use crate::shell;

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

/// Arguments of `list`.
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
    /// Show which faults a cluster must tolerate
    #[arg(long, conflicts_with_all = ["all", "bugs", "faults", "json"])]
    #[arg(help_heading = "Instead of scenarios")]
    pub fault_budget: bool,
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

/// Runs the `list` command. Without options, it lists the example scenarios.
pub fn list(args: &ListArgs) -> CommandResult {
    if args.fault_budget {
        return super::budget::budget();
    }
    let (sections, help) = if args.bugs {
        let help =
            "See one caught: STORMGLASS campaign SCENARIO --bug NAME --seeds 300 --max-fail 1";
        (vec![("Planted bugs", bug_items())], help)
    } else if args.faults {
        (vec![("Faults", fault_items())], "The keys of each fault: STORMGLASS generate schema")
    } else {
        let (examples, tests): (Vec<_>, Vec<_>) =
            catalog::list().iter().partition(|entry| EXAMPLES.contains(&entry.name));
        let mut sections = vec![("Examples", scenario_items(examples))];
        if args.all {
            sections.push(("Tests of the engine", scenario_items(tests)));
            sections
                .push(("For one planted bug or figure each", scenario_items(special_scenarios())));
            (sections, "Run one: STORMGLASS run NAME")
        } else {
            (sections, "Run one: STORMGLASS run NAME\nTests of the engine: STORMGLASS list --all")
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
            let location =
                item.scenario.map_or(String::new(), |name| format!(" (scenario: {name})"));
            let words = format!("{}{location}", item.description);
            text.push_str(&labelled(item.name, &words, 2, widest + 2, terminal));
        }
        text.push('\n');
    }
    let help = help.replace("STORMGLASS", &shell::invocation());
    CommandResult::plain(format!("{text}{help}\n"))
}

/// Returns the scenarios outside the general catalog.
pub(crate) fn special_scenarios() -> impl Iterator<Item = &'static CatalogEntry> + Clone {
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
        description: entry.doc.replace("Not drawn:", "Never chosen at random:"),
        scenario: None,
    };
    entries.map(item).collect()
}
