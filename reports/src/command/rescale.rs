//! `run --rescale`: two runs; the second one resumes from the savepoint of the first with another
//! parallelism.

use std::sync::Arc;

use stormglass_scenarios::problem::Problem;
use stormglass_scenarios::rows::RowRecording;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_scenarios::savepoint::{Savepoint, halfway};
use stormglass_scenarios::topologies::Registry;

use super::run::{answer, note_panic, repeat, report};
use crate::cli::{CommandResult, ExitStatus, RunArgs};
use crate::{files, shell};

/// Runs a scenario up to half of its input, and the rest from a savepoint.
///
/// # Errors
/// What is wrong with the arguments, or with a file that they name.
pub(super) fn run(args: &RunArgs, registry: &Registry) -> Result<CommandResult, Problem> {
    args.outputs.check()?;
    let again = shell::command(&repeat(args));
    let (scenario, files) = files::scenario(&args.scenario, &args.settings)?;
    let mut settings = args.settings.clone();
    settings.extend(args.rescale.iter().map(|to| format!("topology.parallelism.{to}")));
    let (rescaled, _) = files::scenario(&args.scenario, &settings)?;
    let load = |name: &str| files.load(name);
    let mut first = Setup::new(&Arc::new(halfway(&scenario)), registry, &load, args.seed)?;
    first.bugs = super::bugs(&args.bugs)?;
    first.record = args.timeline;
    (first.chronicle, first.recovery_time) = (true, true);
    // Expected rows are those of both runs together.
    let expected = std::mem::take(&mut first.expected);
    let rows = if expected.is_empty() { args.outputs.row_recording() } else { RowRecording::All };
    first.rows = rows;
    let (one, topology) = (Arc::clone(&first.scenario), Arc::clone(&first.topology));
    let (outcome, savepoint) = Run::new(first).finish_with_savepoint();
    note_panic(&outcome);
    let mut before = answer(&report(&one, &topology, &outcome, &again, args.timeline), false);
    let Some(savepoint) = savepoint else {
        let to = args.rescale.join(" ");
        before.text += &format!(
            "\n\nNot resumed with {to}: the job did not end with a savepoint.\nTry another seed: \
             --seed {}\n",
            args.seed.wrapping_add(1)
        );
        args.outputs.write_rows(&outcome.rows, &mut before);
        return Ok(before);
    };
    let seed = args.seed;
    let mut second = Setup::from_savepoint(&Arc::new(rescaled), registry, seed, &savepoint)?;
    second.bugs = super::bugs(&args.bugs)?;
    second.record = args.timeline;
    (second.chronicle, second.recovery_time) = (true, true);
    (second.rows, second.expected) = (rows, expected);
    let (two, topology) = (Arc::clone(&second.scenario), Arc::clone(&second.topology));
    let outcome = second.run();
    note_panic(&outcome);
    let after = answer(&report(&two, &topology, &outcome, &again, args.timeline), false);
    let exit = if before.exit == ExitStatus::Holds { after.exit } else { before.exit };
    let text = format!("{}\n{}\n\n{}", before.text, between(&savepoint, args), after.text);
    let mut answer = CommandResult::new(text, exit);
    args.outputs.write_rows(&outcome.rows, &mut answer);
    Ok(answer)
}

/// Describes the savepoint between the two runs.
fn between(savepoint: &Savepoint, args: &RunArgs) -> String {
    let tasks: Vec<String> = savepoint.tasks().map(|(name, n)| format!("{name}={n}")).collect();
    let (id, from, to) = (savepoint.checkpoint(), tasks.join(" "), args.rescale.join(" "));
    format!("Resumed from savepoint {id}: parallelism was {from}, is now {to}")
}
