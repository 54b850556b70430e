//! The last line of a report on many runs: the command that repeats it.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use stormglass_format::scenario::Override;
use stormglass_format::secrets::{Secrets, hide_arguments};

use crate::shell;

/// Options that do not change a result. Some refuse to write their files a second time.
const LEFT_OUT: [&str; 9] =
    ["out", "markdown", "sarif", "resume", "case", "junit", "jobs", "quiet", "verbose"];

/// Returns the id and the words of each argument that the user has given to the subcommand. Those
/// after `--` are last.
pub(super) fn given(
    mut program: Command,
    matches: &ArgMatches,
) -> Option<Vec<(String, Vec<String>)>> {
    program.build();
    let (name, matches) = matches.subcommand()?;
    let command = program.find_subcommand(name)?;
    let given = matches
        .ids()
        .filter_map(|id| command.get_arguments().find(|argument| argument.get_id() == id))
        .filter(|argument| {
            matches.value_source(argument.get_id().as_str()) == Some(ValueSource::CommandLine)
        });
    let mut given = Vec::from_iter(given);
    given.sort_by_key(|argument| argument.is_last_set());
    let with_words =
        |argument: &Arg| (argument.get_id().to_string(), argument_words(argument, matches));
    Some(given.into_iter().map(with_words).collect())
}

/// Returns the command line for the subcommand of `matches`, or `None` if that prints JSON.
pub(super) fn command(program: Command, matches: &ArgMatches) -> Option<String> {
    let mut words = vec![matches.subcommand_name()?.to_string()];
    for (_, given) in given(program, matches)? {
        match given.first().and_then(|word| word.strip_prefix("--")) {
            Some("json") => return None,
            Some(option) if LEFT_OUT.contains(&option) => {}
            _ => words.extend(given),
        }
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
            let hidden = hide_arguments("jar.arguments", &words, &mut Secrets::default());
            [vec!["--".to_string()], hidden].concat()
        }
        None => values.collect(),
        Some(option @ ("set" | "against")) => shell::options(option, values.map(Override::from)),
        Some(option) if argument.get_action().takes_values() => shell::options(option, values),
        Some(flag) => vec![format!("--{flag}")],
    }
}
