//! Layout of the command-line help: command groups, examples and the order of option headings.
//!
//! `clap` supports neither command groups nor examples, and it orders headings by their first use.

use clap::builder::styling::Style;
use clap::{Arg, ArgAction, Command};

use crate::exit::ExitStatus;

/// Option headings that several commands share. A command's own headings are shown before them.
pub mod heading {
    /// Options that define the job.
    pub const JOB: &str = "Job";
    /// Options for Flink jars.
    pub const JAR: &str = "Jars";
    /// Options for Kafka and Storm applications.
    pub const KAFKA: &str = "Kafka and Storm applications";
    /// Options for Storm Flux files.
    pub const FLUX: &str = "Flux files";
    /// Options that select seeds and faults.
    pub const FAULTS: &str = "Seeds and faults";
    /// Options that select what to explain.
    pub const EXPLAIN: &str = "Explanation";
    /// Options that affect the verdict.
    pub const VERDICT: &str = "Verdict";
    /// Options for parallelism, limits and sharding.
    pub const EXECUTION: &str = "Execution";
    /// Options for output formats and files.
    pub const OUTPUT: &str = "Output";
    /// Options of every command.
    pub const GENERAL: &str = "General";

    pub(super) const ORDER: [&str; 10] =
        [EXPLAIN, JOB, JAR, KAFKA, FLUX, FAULTS, VERDICT, EXECUTION, OUTPUT, GENERAL];
}

const HEADING: Style = Style::new().bold().underline();
const LITERAL: Style = Style::new().bold();
const COMMENT: Style = Style::new().dimmed();

/// The parts of a binary's help that `clap` does not derive.
pub struct CliHelp {
    /// Groups whose commands `-h` describes.
    pub everyday: &'static [CommandGroup],
    /// Groups whose commands `-h` only names.
    pub occasional: &'static [CommandGroup],
    /// Examples in the top-level help.
    pub examples: &'static [CommandExample],
}

/// Commands that the help lists under one heading.
pub struct CommandGroup {
    /// The heading.
    pub purpose: &'static str,
    /// The commands, in display order.
    pub commands: &'static [CommandHelp],
}

/// The examples of one command.
pub struct CommandHelp {
    /// Name of the subcommand.
    pub name: &'static str,
    /// Examples at the end of its help.
    pub examples: &'static [CommandExample],
}

/// An example invocation in the help.
pub struct CommandExample {
    /// The purpose of the example; shown as a shell comment above it.
    pub purpose: &'static str,
    /// The text after the name of the binary, quoted for a shell.
    pub arguments: &'static str,
}

impl CliHelp {
    /// Iterates over all groups, everyday ones first.
    pub fn groups(&self) -> impl Iterator<Item = &CommandGroup> {
        self.everyday.iter().chain(self.occasional)
    }

    /// Iterates over the commands of all groups.
    pub fn commands(&self) -> impl Iterator<Item = &CommandHelp> {
        self.groups().flat_map(|group| group.commands)
    }

    /// Adds the help to a command line. The examples start with `invocation`.
    ///
    /// # Panics
    /// Unless each command is in exactly one group.
    pub fn apply(&self, mut root: Command, invocation: &str) -> Command {
        for name in root.get_subcommands().map(Command::get_name) {
            let groups = self.commands().filter(|command| command.name == name).count();
            assert_eq!(groups, 1, "the command `{name}` must be in one group of the help");
        }
        for command in self.commands() {
            let examples = examples_section(command.examples, invocation);
            root = root.mut_subcommand(command.name, |command| arrange(command, &examples));
        }
        let described = |group| self.describe(group, &root);
        let short = Vec::from_iter(self.everyday.iter().map(described).chain(self.more_commands()));
        let long = Vec::from_iter(self.groups().map(described));
        let template = format!(
            "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{{before-help}}\
             {HEADING}Options:{HEADING:#}\n{{options}}{{after-help}}"
        );
        with_footer(root, &examples_section(self.examples, invocation))
            .help_template(template)
            .before_help(short.join("\n\n"))
            .before_long_help(long.join("\n\n"))
            .max_term_width(crate::text::page::WIDTH)
            .disable_help_flag(true)
            .arg(help_flag())
    }

    /// Formats a group as a section with one line per command.
    fn describe(&self, group: &CommandGroup, root: &Command) -> String {
        let width = self.commands().map(|command| command.name.len()).max().unwrap_or(0);
        let line = |command: &CommandHelp| {
            format!("{LITERAL}{:width$}{LITERAL:#}  {}", command.name, command.about(root))
        };
        section(group.purpose, group.commands.iter().map(line))
    }

    /// Formats the section of `-h` that only names the occasional commands, if there are any.
    fn more_commands(&self) -> Option<String> {
        let width = self.occasional.iter().map(|group| group.purpose.len()).max()?;
        let line = |group: &CommandGroup| {
            let names = Vec::from_iter(group.commands.iter().map(|command| command.name));
            format!("{:width$}  {LITERAL}{}{LITERAL:#}", group.purpose, names.join(", "))
        };
        Some(section("More commands (see --help)", self.occasional.iter().map(line)))
    }
}

impl CommandHelp {
    /// Returns the `clap` definition of the command.
    ///
    /// # Panics
    /// If `root` has no such command.
    pub fn definition<'a>(&self, root: &'a Command) -> &'a Command {
        root.find_subcommand(self.name).expect("the help names only commands that exist")
    }

    /// Returns the summary of the command, in one line.
    pub fn about(&self, root: &Command) -> String {
        self.definition(root).get_about().map(ToString::to_string).unwrap_or_default()
    }
}

/// Replaces `clap`'s built-in help flag, which cannot have a heading.
fn help_flag() -> Arg {
    Arg::new("help")
        .short('h')
        .long("help")
        .action(ArgAction::Help)
        .global(true)
        .help_heading(heading::GENERAL)
        .help("Print a summary (-h), or the full help (--help)")
}

/// Sorts the options of a command and of its subcommands by heading, and appends the examples.
fn arrange(mut command: Command, examples: &str) -> Command {
    let used = command.get_arguments().filter_map(Arg::get_help_heading);
    let mut headings = Vec::from_iter(used.map(String::from));
    headings.sort_by_key(|heading| heading::ORDER.iter().position(|common| common == heading));
    headings.dedup();
    for heading in headings.iter().map(String::as_str) {
        let options = command.get_arguments().filter(|arg| arg.get_help_heading() == Some(heading));
        for id in Vec::from_iter(options.map(|option| option.get_id().clone())) {
            // This moves the option to the end.
            command = command.mut_arg(id, |option| option);
        }
    }
    with_footer(command, examples).mut_subcommands(|command| arrange(command, examples))
}

/// Appends the examples to a command's help, and also the exit codes to its long help.
fn with_footer(command: Command, examples: &str) -> Command {
    let codes = ExitStatus::ALL.map(|status| format!("{:<3}  {}", status.code(), status.meaning()));
    let long = format!("{examples}\n\n{}", section("Exit codes", codes));
    command.after_help(examples.to_string()).after_long_help(long)
}

fn examples_section(examples: &[CommandExample], invocation: &str) -> String {
    let lines = examples.iter().flat_map(|CommandExample { purpose, arguments }| {
        [format!("{COMMENT}# {purpose}{COMMENT:#}"), format!("{invocation} {arguments}")]
    });
    section(if examples.len() == 1 { "Example" } else { "Examples" }, lines)
}

fn section(title: &str, lines: impl IntoIterator<Item = String>) -> String {
    let lines = String::from_iter(lines.into_iter().map(|line| format!("\n  {line}")));
    format!("{HEADING}{title}:{HEADING:#}{lines}")
}
