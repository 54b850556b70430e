//! The last line of a report on many runs: the command that repeats it.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use stormglass_format::scenario::Override;
use stormglass_format::secrets::{Secrets, hide_arguments};

use crate::shell;

/// Options that do not change a result. Some refuse to write their files a second time.
const LEFT_OUT: [&str; 9] =
    ["out", "markdown", "sarif", "resume", "case", "junit", "jobs", "quiet", "verbose"];

/// Returns the command line for the subcommand of `matches`, or `None` if that prints JSON.
pub(super) fn command(mut program: Command, matches: &ArgMatches) -> Option<String> {
    program.build();
    let (name, matches) = matches.subcommand()?;
    let command = program.find_subcommand(name)?;
    let given = matches
        .ids()
        .filter_map(|id| command.get_arguments().find(|argument| argument.get_id() == id))
        .filter(|argument| {
            matches.value_source(argument.get_id().as_str()) == Some(ValueSource::CommandLine)
        });
    let mut words = vec![name.to_string()];
    let mut last = Vec::new();
    for argument in given {
        match argument.get_long() {
            None if argument.is_last_set() => last = argument_words(argument, matches),
            Some("json") => return None,
            Some(option) if LEFT_OUT.contains(&option) => {}
            _ => words.extend(argument_words(argument, matches)),
        }
    }
    if !last.is_empty() {
        words.push("--".to_string());
        words.append(&mut last);
    }
    Some(shell::command(&words))
}

fn argument_words(argument: &Arg, matches: &ArgMatches) -> Vec<String> {
    let values = matches.get_raw(argument.get_id().as_str()).into_iter().flatten();
    let values = values.map(|value| value.to_string_lossy().into_owned());
    match argument.get_long() {
        None if argument.is_last_set() => {
            let values = Vec::from_iter(values);
            let words = Vec::from_iter(values.iter().map(String::as_str));
            hide_arguments("jar.arguments", &words, &mut Secrets::default())
        }
        None => values.collect(),
        Some(option @ ("set" | "against")) => shell::options(option, values.map(Override::from)),
        Some(option) if argument.get_action().takes_values() => shell::options(option, values),
        Some(flag) => vec![format!("--{flag}")],
    }
}
