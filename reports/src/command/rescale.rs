//! `run --rescale`: two runs; the second one resumes from the savepoint of the first with another
//! parallelism.

use std::sync::Arc;

use stormglass_format::problem::Problem;
use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::savepoint::{Savepoint, halfway};
use stormglass_scenarios::run::{Run, Setup};
use stormglass_topologies::Registry;

use super::run::{answer, note_panic, repeat, report};
use crate::cli::{CommandResult, ExitStatus, RunArgs};
use crate::summary::Report;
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
    let before = report(&one, &topology, &outcome, &again, args.timeline);
    let Some(savepoint) = savepoint else {
        let mut answer = answer(&before, false);
        if answer.exit == ExitStatus::Holds {
            answer.exit = ExitStatus::CouldNotJudge;
            answer
                .text
                .insert_str(0, "not judged: the job was not rescaled\n\nBefore the savepoint\n");
        }
        answer.text += &format!(
            "\n\nNot resumed with {}: the job did not end with a savepoint.\nTry another seed: \
             --seed {}\n",
            args.rescale.join(" "),
            args.seed.wrapping_add(1)
        );
        args.outputs.write_rows(&outcome.rows, &mut answer);
        return Ok(answer);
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
    let after = report(&two, &topology, &outcome, &again, args.timeline);
    // A broken half decides, then one that is not judged.
    let weight = |half: &Report<'_>| match half.outcome.verdict {
        Verdict::Holds => 0,
        Verdict::CouldNotJudge(_) => 1,
        Verdict::Broken { .. } => 2,
    };
    let (decisive, when) = match weight(&before) >= weight(&after) {
        true if weight(&before) == 0 => (&after, "before and after"),
        true => (&before, "before"),
        false => (&after, "after"),
    };
    let text = format!(
        "{}: {when} the savepoint\n\n{}\n{}\n\n{}",
        decisive.terminal.text(decisive.sentence().0, decisive.verdict()),
        before.page(),
        between(&savepoint, args),
        after.page()
    );
    let mut answer = CommandResult::new(text, ExitStatus::of(&decisive.outcome.verdict));
    args.outputs.write_rows(&outcome.rows, &mut answer);
    Ok(answer)
}

/// Describes the savepoint between the two runs.
fn between(savepoint: &Savepoint, args: &RunArgs) -> String {
    let tasks: Vec<String> = savepoint.tasks().map(|(name, n)| format!("{name}={n}")).collect();
    let (id, from, to) = (savepoint.checkpoint(), tasks.join(" "), args.rescale.join(" "));
    format!("Resumed from savepoint {id}: parallelism was {from}, is now {to}")
}
