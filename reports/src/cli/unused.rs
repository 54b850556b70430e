//! Shared options that have no effect on some commands. Those commands hide and refuse them.
//!
//! `clap` can add a group of options to a command, but cannot remove a member of the group.

use clap::{Arg, Command};
use stormglass_harness::command::options::Options;
use stormglass_harness::exit::CommandError;

use crate::command::studies::sweep::SweepArgs;

/// Returns the ids of the options that a command, such as `import jar`, does not use.
fn unused_by(command: &str) -> Vec<&'static str> {
    const FLUX: &[&str] = &["filter", "env_filter"];
    const VERDICT: &[&str] = &["expected", "always", "allowed", "audit", "facts"];
    const JAR: &[&str] = &["class", "replace", "arguments", "stubs", "idempotency_key"];
    const JVM: &[&str] = &["class_path", "database", "backend", "allow_access"];
    match command {
        "check" => [FLUX, JAR].concat(),
        "review" | "import jar" => FLUX.to_vec(),
        "advise" => vec!["expected", "always", "audit"],
        "import failures" => [FLUX, VERDICT, JAR, JVM, &["flink"]].concat(),
        "import flink" | "new" | "list" | "generate" => vec!["flink", "allow_programs"],
        _ => Vec::new(),
    }
}

/// Hides the unused options of each command from its help.
pub(super) fn hide(root: Command) -> Command {
    let globals = Vec::from_iter(root.get_arguments().cloned());
    root.mut_subcommands(|command| hide_in(command, "", &globals))
}

/// Hides the unused options of `command` and its subcommands. `prefix` is the names of its parent
/// commands, each followed by a space.
fn hide_in(mut command: Command, prefix: &str, globals: &[Arg]) -> Command {
    let name = format!("{prefix}{}", command.get_name());
    for id in unused_by(&name) {
        command = match globals.iter().find(|global| global.get_id() == id) {
            // A command's own definition takes the place of the global one.
            Some(global) => command.arg(global.clone().hide(true)),
            None => command.mut_args(|option| match option.get_id() == id {
                true => option.hide(true),
                false => option,
            }),
        };
    }
    command.mut_subcommands(|inner| hide_in(inner, &format!("{name} "), globals))
}

/// Returns the ids of the options that the command, in the form that is asked for, does not use.
///
/// # Errors
/// If the command line has one of them.
pub(super) fn refuse(options: &Options) -> Result<Vec<&'static str>, CommandError> {
    let (unused, subject) = match options.command.as_str() {
        "sweep" if options.parsed::<SweepArgs>()?.is_comparison() => {
            (vec!["figure", "vary", "measure", "resume", "shard"], "a comparison".into())
        }
        "sweep" => (vec!["time_limit", "max_inconclusive", "bugs"], "a grid".into()),
        command => (unused_by(command), format!("`{command}`")),
    };
    match options.given.iter().find(|given| unused.contains(&given.id())) {
        Some(given) => Err(given.no_effect_on(&subject)),
        None => Ok(unused),
    }
}
