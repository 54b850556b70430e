//! `update-pairs`: writes the covering array of generated jobs, and prints the table of pairs.

use std::path::PathBuf;

use clap::Args;
use stormglass_generators::jobs::{
    ARRAY_SEEDS, CoverageGoal, CoveringArray, FIRST_SEEDS, GoalGroup,
};
use stormglass_harness::help::heading;

use crate::command::progress::is_quiet;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::files;
use crate::stderr::note;

#[derive(Clone, Debug, Args)]
pub struct UpdatePairsArgs {
    /// File of the array, which the next build embeds
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Tries to force a pair, before it counts as one that cannot meet
    #[arg(long, default_value = "1", value_name = "N", help_heading = "Search")]
    pub tries: u32,
    /// List the alternatives and pairs that the first 300 seeds lack
    #[arg(long, help_heading = heading::OUTPUT)]
    pub missing: bool,
}

pub fn update(args: &UpdatePairsArgs) -> Result<CommandResult, Error> {
    let on_stage = |stage: &str| {
        if !is_quiet() {
            note!("{stage}");
        }
    };
    let CoveringArray { text, groups, failures } = CoveringArray::search(args.tries, &on_stage);
    files::write(&args.file, text.as_bytes()).map_err(Error::unwritable)?;
    let mut report = String::new();
    if args.missing {
        report.extend(groups.iter().flat_map(|group| &group.goals).filter_map(missing_line));
    }
    report += &format!(
        "| pairs | all | can meet | in {FIRST_SEEDS} seeds | in {ARRAY_SEEDS} seeds |\n\
         | --- | --- | --- | --- | --- |\n"
    );
    report.extend(groups.iter().map(table_row));
    if failures.is_empty() {
        return Ok(CommandResult::new(report, ExitStatus::Holds));
    }
    report += &format!("\ndraws that gave no valid job: {}\n", failures.len());
    report.extend(failures.iter().take(10).map(|problem| format!("{problem}\n")));
    Ok(CommandResult::new(report, ExitStatus::Broken))
}

fn missing_line(goal: &CoverageGoal) -> Option<String> {
    let state = match goal.first_seed {
        Some(seed) if seed < FIRST_SEEDS => return None,
        Some(seed) => format!("seed {seed}"),
        None if goal.is_possible => "no seed".to_string(),
        None => "no job".to_string(),
    };
    Some(format!("{state:<9} {}\n", goal.name.replace('\n', " ")))
}

fn table_row(GoalGroup { name, goals }: &GoalGroup) -> String {
    let possible = goals.iter().filter(|goal| goal.is_possible).count();
    let seeds = Vec::from_iter(goals.iter().filter_map(|goal| goal.first_seed));
    let early = seeds.iter().filter(|seed| **seed < FIRST_SEEDS).count();
    format!("| {name} | {} | {possible} | {early} | {} |\n", goals.len(), seeds.len())
}
