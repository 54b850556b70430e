//! `generate`: JSON schemas, shell completions and manual pages, as in `rg --generate`.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{Args, Command, ValueEnum};
use clap_complete::Shell;
use stormglass_format::problem::Diagnostic;
use stormglass_format::schema::scenario_schema;
use stormglass_harness::help::heading;
use stormglass_harness::output::to_json;
use stormglass_scenarios::catalog;
use stormglass_studies::planted_bugs::ALL;
use stormglass_studies::sweep::facts::Measure;
use stormglass_topologies::Registry;

use super::manual::manual;
use crate::command::list::special_scenarios;
use crate::command::result::{CommandResult, Error};
use crate::text::facts;
use crate::{figure, shell};

/// Arguments of `generate`.
#[derive(Clone, Debug, Args)]
pub struct GenerateArgs {
    /// The file to print
    kind: GeneratedFile,
    /// For `man`: write the main page and one page per command into a folder
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum GeneratedFile {
    /// The JSON schema of scenario files, for editors
    Schema,
    /// The JSON schema of the observations that `--export jsonl=FILE` writes
    ObservationSchema,
    /// The manual page
    Man,
    CompleteBash,
    CompleteZsh,
    CompleteFish,
    CompleteElvish,
    CompletePowershell,
}

/// Generates a file. `root` is the whole command line.
///
/// # Errors
/// If a manual page cannot be written, or `--out` is given for another kind of file.
pub(super) fn generate(
    args: &GenerateArgs,
    root: Command,
    registry: &Registry,
) -> Result<CommandResult, Error> {
    let text = match args.kind {
        GeneratedFile::Man => return manual(args.out.as_deref(), &root),
        _ if args.out.is_some() => {
            let problem = Diagnostic::new("--out", "only `man` writes a folder");
            return Err(problem.help("redirect standard output to a file").into());
        }
        GeneratedFile::Schema => to_json(&scenario_schema(registry)),
        GeneratedFile::ObservationSchema => to_json(&facts::schema()),
        GeneratedFile::CompleteBash => completions(Shell::Bash, root),
        GeneratedFile::CompleteZsh => completions(Shell::Zsh, root),
        GeneratedFile::CompleteFish => completions(Shell::Fish, root),
        GeneratedFile::CompleteElvish => completions(Shell::Elvish, root),
        GeneratedFile::CompletePowershell => completions(Shell::PowerShell, root),
    };
    Ok(CommandResult::plain(text))
}

/// Generates shell completions, including the names of scenarios, planted bugs, measures and
/// figures.
fn completions(shell: Shell, root: Command) -> String {
    let mut text = Vec::new();
    let mut cli = with_possible_values(root);
    clap_complete::generate(shell, &mut cli, shell::executable_name(), &mut text);
    String::from_utf8_lossy(&text).into_owned()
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
    cli.mut_subcommands(|command| {
        command.mut_args(with_values).mut_subcommands(|inner| inner.mut_args(with_values))
    })
}
