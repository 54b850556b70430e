//! `run --rescale`: two runs; the second one resumes from the savepoint of the first with another
//! parallelism.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::savepoint::{Savepoint, stop_halfway};
use stormglass_scenarios::run::{Run, Setup};
use stormglass_topologies::Registry;

use super::run::{command_result, print_panic_location, rerun_args};
use crate::command::result::{CommandResult, ExitStatus, exit_status};
use crate::command::run::RunArgs;
use crate::summary::Report;
use crate::{files, shell};

/// A value of `--rescale`.
#[derive(Clone, Debug)]
pub struct ComponentTasks {
    component: String,
    tasks: u64,
}

impl FromStr for ComponentTasks {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<ComponentTasks, Self::Err> {
        const HELP: &str = "write the component and its number of tasks: count=7";
        let (component, tasks) = text.split_once('=').ok_or(HELP)?;
        let tasks = tasks.trim().parse().map_err(|_| HELP)?;
        Ok(ComponentTasks { component: component.trim().into(), tasks })
    }
}

impl fmt::Display for ComponentTasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.component, self.tasks)
    }
}

/// Runs a scenario up to half of its input, then resumes from a savepoint for the rest.
///
/// # Errors
/// If the arguments, or a file that they name, are invalid.
pub(super) fn run(args: &RunArgs, registry: &Registry) -> Result<CommandResult, Diagnostic> {
    args.outputs.check()?;
    let (scenario, files) = files::load_job(&args.scenario, &args.settings, registry)?;
    let rerun_command = shell::command(&rerun_args(args));
    let parallelism = args.rescale.iter().map(|ComponentTasks { component, tasks }| {
        Override::at(&["topology", "parallelism", component], *tasks).with_origin("--rescale")
    });
    let rescaled = scenario.set_all(&Vec::from_iter(parallelism))?;
    let new_tasks = Vec::from_iter(args.rescale.iter().map(ToString::to_string)).join(" ");
    let load = |name: &str| files.load(name);
    let mut first = Setup::new(&Arc::new(stop_halfway(&scenario)), registry, &load, args.seed)?;
    first.bugs = super::bugs(&args.bugs)?;
    first.record.control_events = args.timeline;
    (first.record.history, first.record.recovery_time) = (true, true);
    // The expected rows cover both runs together, so only the second run checks them.
    let expected = std::mem::take(&mut first.expected);
    let rows = if expected.is_empty() { args.outputs.row_recording() } else { RowRecording::All };
    first.record.rows = rows;
    let (first_scenario, topology) = (Arc::clone(&first.scenario), Arc::clone(&first.topology));
    let (outcome, savepoint) = Run::new(first).finish_with_savepoint();
    print_panic_location(&outcome);
    let mut before = Report::new(&first_scenario, &topology, &outcome, &rerun_command);
    before.show_timeline = args.timeline;
    let Some(savepoint) = savepoint else {
        let mut result = command_result(&before, false);
        if result.exit == ExitStatus::Holds {
            result.exit = ExitStatus::CouldNotJudge;
            result
                .text
                .insert_str(0, "not judged: the job was not rescaled\n\nBefore the savepoint\n");
        }
        result.text += &format!(
            "\n\nNot resumed with {}: the job did not end with a savepoint.\nTry another seed: \
             --seed {}\n",
            new_tasks,
            args.seed.wrapping_add(1)
        );
        args.outputs.write_rows(&before, &mut result);
        return Ok(result);
    };
    let seed = args.seed;
    let mut second = Setup::from_savepoint(&Arc::new(rescaled), registry, &load, seed, &savepoint)?;
    second.bugs = super::bugs(&args.bugs)?;
    second.record.control_events = args.timeline;
    (second.record.history, second.record.recovery_time) = (true, true);
    second.record.rows = rows;
    let (second_scenario, topology) = (Arc::clone(&second.scenario), Arc::clone(&second.topology));
    let outcome = second.run();
    print_panic_location(&outcome);
    let after =
        Report { scenario: &second_scenario, topology: &topology, outcome: &outcome, ..before };
    // The worse verdict decides: broken before not judged.
    let severity = |half: &Report<'_>| match half.outcome.verdict {
        Verdict::Holds => 0,
        Verdict::CouldNotJudge(_) => 1,
        Verdict::Broken { .. } => 2,
    };
    let (decisive, when) = match (severity(&before), severity(&after)) {
        (0, 0) => (&after, "before and after"),
        (earlier, later) if earlier >= later => (&before, "before"),
        _ => (&after, "after"),
    };
    let text = format!(
        "{}: {when} the savepoint\n\n{}\n{}\n\n{}",
        decisive.terminal.styled(decisive.verdict_sentence().0, decisive.verdict_label()),
        before.page(),
        describe_savepoint(&savepoint, &new_tasks),
        after.page()
    );
    let mut result = CommandResult::new(text, exit_status(&decisive.outcome.verdict));
    args.outputs.write_rows(&after, &mut result);
    Ok(result)
}

fn describe_savepoint(savepoint: &Savepoint, to: &str) -> String {
    let tasks: Vec<String> = savepoint.tasks().map(|(name, n)| format!("{name}={n}")).collect();
    let (id, from) = (savepoint.checkpoint(), tasks.join(" "));
    format!("Resumed from savepoint {id}: parallelism was {from}, is now {to}")
}
