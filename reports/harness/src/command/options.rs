//! The parsed command line, and the options that all job kinds share.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use stormglass_runner::fault::line::without_none;
use stormglass_sim::settings::TreeNode;

use super::project_file::{CAMPAIGN_IDS, JOB_IDS};
use crate::exit::CommandError;
use crate::help::heading;
use crate::text::page::{self, printable};
use crate::text::words::unless_empty;
use crate::{progress, shell, stderr, values};

/// The options of all commands.
#[derive(Clone, Debug, Args)]
#[command(about = None, long_about = None)]
pub struct GlobalOptions {
    /// Print the full report
    #[arg(short, long, global = true, help_heading = heading::GENERAL)]
    pub verbose: bool,
    /// Show no progress
    #[arg(short, long, global = true, help_heading = heading::GENERAL, hide_short_help = true)]
    pub quiet: bool,
    /// Let a scenario, a project file or a case start the programs that it names
    ///
    /// A project file may then also name paths outside its repository.
    #[arg(long, global = true, help_heading = heading::GENERAL, hide_short_help = true)]
    pub allow_programs: bool,
}

impl GlobalOptions {
    /// Sets the detail of all later output.
    pub fn apply(&self) {
        if self.verbose {
            page::set_verbose();
        }
        if self.quiet {
            progress::set_quiet();
        }
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct FaultOption {
    /// Inject only this, e.g. "crash worker-1 at 2s", or `none`; may be repeated
    ///
    /// FAULT is the one-line form of a [[fault]] table, or an inline TOML table.
    #[arg(long = "fault", value_name = "FAULT", help_heading = heading::FAULTS)]
    faults: Vec<String>,
}

/// The options that select one run of a job: its seed and faults.
#[derive(Clone, Debug, Args)]
pub(super) struct SeedOptions {
    /// Seed of all random choices
    ///
    /// It is decimal, or hexadecimal after 0x. The same seed gives the same run on any machine.
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(allow_negative_numbers = true, help_heading = heading::FAULTS)]
    pub(super) seed: u64,
    #[command(flatten)]
    faults: FaultOption,
}

/// The option of all commands that read a case.
#[derive(Clone, Debug, Args)]
pub(super) struct RecordedOption {
    /// Run the copy of the job that the case keeps, instead of today's files
    #[arg(long, help_heading = heading::EXECUTION)]
    recorded: bool,
}

/// Output options of `run` and `replay`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct OutputOptions {
    /// Print the result as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
    /// Print what happened, event by event
    #[arg(long, conflicts_with = "json", help_heading = heading::OUTPUT, hide_short_help = true)]
    pub timeline: bool,
    /// Print the faults, elections, restarts and recoveries as stable text
    #[arg(long, conflicts_with_all = ["json", "timeline"], help_heading = heading::OUTPUT)]
    pub history: bool,
    /// Compare the rows and the history with the snapshots in this folder
    ///
    /// The command fails if rows.txt or history.txt differs from the run, or is missing.
    #[arg(long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub snapshot: Option<PathBuf>,
    /// With --snapshot: store the rows and the history of this run
    #[arg(long, requires = "snapshot", help_heading = heading::OUTPUT)]
    pub accept: bool,
    /// Write the run as an HTML report
    ///
    /// The report is a single file that works offline.
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub html: Option<PathBuf>,
    /// Also write the verdict as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT, hide_short_help = true)]
    pub junit: Option<PathBuf>,
    /// Write the sink rows as JSON lines; `-` is standard output
    ///
    /// Each line contains the sink and the fields. On the simulated cluster it also contains the
    /// time at which the row became visible, and the kind of change.
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub rows: Option<PathBuf>,
    /// With --rows: write the sorted final table instead of the changes
    #[arg(long = "final", requires = "rows", help_heading = heading::OUTPUT)]
    pub final_table: bool,
}

/// An argument that the user or a project file has given.
#[derive(Clone, Debug)]
pub struct GivenOption {
    /// The `clap` definition of the argument.
    pub definition: Arg,
    /// The values as they are repeated in printed commands. Empty for a flag.
    pub values: Vec<String>,
}

impl GivenOption {
    /// Returns the `clap` id of the argument.
    pub fn id(&self) -> &str {
        self.definition.get_id().as_str()
    }

    /// Returns the error for an option that does not apply to `subject`, such as "a scenario".
    pub fn no_effect_on(&self, subject: &str) -> CommandError {
        format!("`{}` has no effect on {subject}\nhelp: leave it out", self.words()[0]).into()
    }

    /// Returns the argument as it is written on a command line.
    pub fn words(&self) -> Vec<String> {
        match self.definition.get_long() {
            None if self.definition.is_last_set() => [&["--".into()], &self.values[..]].concat(),
            None => self.values.clone(),
            Some(flag) if self.values.is_empty() => vec![format!("--{flag}")],
            // As a separate word, such a value would be parsed as the next option.
            Some(name) if self.values.iter().any(|value| value.starts_with('-')) => {
                self.values.iter().map(|value| format!("--{name}={value}")).collect()
            }
            Some(name) => shell::options(name, &self.values),
        }
    }
}

/// Whether an argument describes the job itself, as opposed to the seeds, the execution or the
/// report.
pub(super) fn describes_job(argument: &Arg) -> bool {
    let id = argument.get_id().as_str();
    let is_about_seeds = ["seed", "dry_run", "update_baseline", "recorded"].contains(&id)
        || CAMPAIGN_IDS.contains(&id);
    match argument.get_help_heading() {
        Some(heading::OUTPUT | heading::EXECUTION | heading::EXPLAIN) => false,
        // The only general option with a value is `--flink`, which selects the engine.
        Some(heading::GENERAL) => argument.get_action().takes_values(),
        _ => !is_about_seeds,
    }
}

/// Returns the definitions of a group of options, for [`JobKind::options`].
///
/// [`JobKind::options`]: crate::job::JobKind::options
pub fn definitions<T: Args>() -> Vec<Arg> {
    T::augment_args(Command::new("")).get_arguments().cloned().collect()
}

/// Returns the definition of a command, such as `run` or `import jar`.
///
/// # Panics
/// If `root` has no such command.
pub fn find_command<'a>(root: &'a Command, name: &str) -> &'a Command {
    name.split(' ').fold(root, |parent, word| parent.find_subcommand(word).expect("it exists"))
}

/// A function for [`Options::expand`].
pub type Expand = fn(Options) -> Result<Options, CommandError>;

/// The parsed arguments of a command. Getters look up an argument by its `clap` id, and treat an id
/// that the command does not define as not given.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The name of the command, such as `run` or `import jar`.
    pub command: String,
    /// The whole command line, including the keys of the project file.
    pub words: Vec<OsString>,
    /// The top-level matches, above those of the command.
    pub all_matches: ArgMatches,
    /// The arguments that were given explicitly. Those after `--` come last.
    pub given: Vec<GivenOption>,
    /// The arguments as the user wrote them. A project file is named, and its keys are left out.
    pub typed: Vec<GivenOption>,
    /// The definition of all commands.
    pub root: Arc<Command>,
    /// Adds the keys of a project file to a parsed command line. `None` if no job of this binary
    /// has files.
    pub expand: Option<Expand>,
    /// Whether the user has consented to the job's programs without `--allow-programs`.
    pub is_trusted: bool,
    /// The project file or the case that added arguments, if any.
    pub file: Option<PathBuf>,
    /// The paths named by that project file.
    pub file_paths: Vec<String>,
    /// Whether the process exits after this command, so that memory need not be freed.
    pub ends_process: bool,
}

impl Options {
    /// Parses a command line whose first word is the executable.
    ///
    /// # Errors
    /// If the words are invalid, or ask for help.
    pub fn parse(root: &Arc<Command>, words: Vec<OsString>) -> Result<Options, clap::Error> {
        let (definition, mut root) = (Arc::clone(root), Command::clone(root));
        let all_matches = root.try_get_matches_from_mut(&words)?;
        let (mut names, mut matches) = (Vec::new(), &all_matches);
        while let Some((name, inner)) = matches.subcommand() {
            names.push(name);
            matches = inner;
        }
        let name = names.join(" ");
        let (command, mut given) = (find_command(&root, &name), Vec::new());
        for id in matches.ids().map(|id| id.as_str()) {
            if let Some(definition) = command.get_arguments().find(|known| known.get_id() == id)
                && matches.value_source(id) == Some(ValueSource::CommandLine)
            {
                let raw = matches.get_raw(id).filter(|_| definition.get_action().takes_values());
                let values = raw.into_iter().flatten().map(|value| value.to_string_lossy().into());
                given
                    .push(GivenOption { definition: definition.clone(), values: values.collect() });
            }
        }
        given.sort_by_key(|option| option.definition.is_last_set());
        let (typed, root) = (given.clone(), definition);
        Ok(Options { command: name, words, given, typed, root, all_matches, ..Options::default() })
    }

    /// Returns the matches of the command itself.
    pub fn matches(&self) -> &ArgMatches {
        let mut matches = &self.all_matches;
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        matches
    }

    /// Parses a group of options.
    ///
    /// # Errors
    /// If the command does not define a required argument of the group.
    pub fn parsed<T: FromArgMatches>(&self) -> Result<T, clap::Error> {
        T::from_arg_matches(self.matches())
    }

    /// Whether the command line or the project file gives this argument explicitly.
    pub fn is_given(&self, id: &str) -> bool {
        self.given.iter().any(|option| option.id() == id)
    }

    /// Returns the values of an argument whose parser gives a `T`.
    pub fn values<T: Clone + Send + Sync + 'static>(&self, id: &str) -> Vec<T> {
        self.matches().try_get_many(id).ok().flatten().into_iter().flatten().cloned().collect()
    }

    /// Returns the last value of an argument whose parser gives a `T`.
    pub fn value<T: Clone + Send + Sync + 'static>(&self, id: &str) -> Option<T> {
        self.values(id).pop()
    }

    /// Returns the values of `--fault`, which replace all faults of the job, or `None` if the
    /// option is not given.
    ///
    /// # Errors
    /// If `none` is combined with a fault, or an inline table is not valid TOML.
    pub fn faults(&self) -> Result<Option<Vec<TreeNode>>, CommandError> {
        let (texts, mut faults) = (self.values::<String>("faults"), Vec::new());
        for text in without_none(&texts)? {
            faults.push(match text.starts_with('{') {
                true => toml::de::ValueDeserializer::parse(text)
                    .and_then(serde::Deserialize::deserialize)
                    .map_err(|error| format!("fault `{text}`: {}", error.message()))?,
                false => text.as_str().into(),
            });
        }
        Ok((!texts.is_empty()).then_some(faults))
    }

    /// Returns the name of the first job on the command line; empty if there is none.
    pub fn job_name(&self) -> String {
        JOB_IDS.iter().find_map(|id| self.values(id).into_iter().next()).unwrap_or_default()
    }

    /// Returns the words of the arguments that describe the job.
    pub fn job_words(&self) -> Vec<String> {
        let given = self.given.iter().filter(|option| describes_job(&option.definition));
        given.flat_map(GivenOption::words).collect()
    }

    /// Checks that the user allows the untrusted file `source` to start `program`. Prompts if
    /// attached to a terminal.
    ///
    /// # Errors
    /// If `--allow-programs` is not given and the user does not answer "y".
    pub fn ask_consent(&self, source: &str, program: &str) -> Result<(), CommandError> {
        let others = self
            .file_paths
            .iter()
            .filter(|path| !program.contains(*path) && Path::new(path).exists());
        let others = unless_empty(", with ", &Vec::from_iter(others.cloned()).join(", "), "");
        let problem = printable(&format!("{source}: this file starts {program}{others}"));
        let mut answer = String::new();
        let is_allowed = self.is_trusted || self.is_given("allow_programs");
        if !is_allowed && std::io::stdin().is_terminal() && std::io::stderr().is_terminal() {
            stderr::write(format_args!("{problem}. Do you trust it? [y/N] "));
            std::io::stdin().read_line(&mut answer)?;
        }
        match is_allowed || ["y", "yes"].contains(&answer.trim()) {
            true => Ok(()),
            false => Err(format!("{problem}\nhelp: if you trust it, add --allow-programs").into()),
        }
    }
}

/// Returns the arguments of `run` for one seed of the job that `job_words` describe.
pub fn run_arguments(job_words: &[String], seed: u64) -> Vec<String> {
    [vec!["run".to_string()], shell::options("seed", [seed]), job_words.to_vec()].concat()
}
