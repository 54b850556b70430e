//! The layout of a command line's help.
//!
//! `clap` has no groups of commands and no examples, and it orders the headings of options by their
//! first use.

use clap::builder::styling::Style;
use clap::{Arg, ArgAction, Command};

use crate::exit::ExitStatus;

/// Headings of options that several commands have. A command's own headings are shown before them.
pub mod heading {
    pub const JOB: &str = "Job";
    pub const JAR: &str = "Jars";
    pub const KAFKA: &str = "Kafka and Storm applications";
    pub const FLUX: &str = "Flux files";
    pub const FAULTS: &str = "Seeds and faults";
    pub const EXPLAIN: &str = "Explanation";
    pub const VERDICT: &str = "Verdict";
    pub const EXECUTION: &str = "Execution";
    pub const OUTPUT: &str = "Output";
    pub const GENERAL: &str = "General";

    pub(super) const ORDER: [&str; 10] =
        [EXPLAIN, JOB, JAR, KAFKA, FLUX, FAULTS, VERDICT, EXECUTION, OUTPUT, GENERAL];
}

const HEADING: Style = Style::new().bold().underline();
const LITERAL: Style = Style::new().bold();
const COMMENT: Style = Style::new().dimmed();

/// The parts of a program's help that `clap` does not derive.
pub struct ProgramHelp {
    /// Groups whose commands `-h` describes.
    pub everyday: &'static [CommandGroup],
    /// Groups whose commands `-h` only names.
    pub occasional: &'static [CommandGroup],
    /// First steps.
    pub examples: &'static [CommandExample],
}

pub struct CommandGroup {
    pub purpose: &'static str,
    pub commands: &'static [CommandHelp],
}

pub struct CommandHelp {
    pub name: &'static str,
    pub examples: &'static [CommandExample],
}

pub struct CommandExample {
    pub purpose: &'static str,
    /// The text after the name of the program, quoted for a shell.
    pub arguments: &'static str,
}

impl ProgramHelp {
    pub fn groups(&self) -> impl Iterator<Item = &CommandGroup> {
        self.everyday.iter().chain(self.occasional)
    }

    pub fn commands(&self) -> impl Iterator<Item = &CommandHelp> {
        self.groups().flat_map(|group| group.commands)
    }

    /// Adds the help to a command line. The examples start with `program`.
    ///
    /// # Panics
    /// Unless each command is in exactly one group.
    pub fn apply(&self, mut root: Command, program: &str) -> Command {
        for name in root.get_subcommands().map(Command::get_name) {
            let groups = self.commands().filter(|command| command.name == name).count();
            assert_eq!(groups, 1, "the command `{name}` must be in one group of the help");
        }
        for command in self.commands() {
            let examples = examples_section(command.examples, program);
            root = root.mut_subcommand(command.name, |command| arrange(command, &examples));
        }
        let described = |group| self.describe(group, &root);
        let short = Vec::from_iter(self.everyday.iter().map(described).chain(self.more_commands()));
        let long = Vec::from_iter(self.groups().map(described));
        let template = format!(
            "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{{before-help}}\
             {HEADING}Options:{HEADING:#}\n{{options}}{{after-help}}"
        );
        with_footer(root, &examples_section(self.examples, program))
            .help_template(template)
            .before_help(short.join("\n\n"))
            .before_long_help(long.join("\n\n"))
            .max_term_width(crate::text::page::WIDTH)
            .disable_help_flag(true)
            .arg(help_flag())
    }

    fn describe(&self, group: &CommandGroup, root: &Command) -> String {
        let width = self.commands().map(|command| command.name.len()).max().unwrap_or(0);
        let line = |command: &CommandHelp| {
            format!("{LITERAL}{:width$}{LITERAL:#}  {}", command.name, command.about(root))
        };
        section(group.purpose, group.commands.iter().map(line))
    }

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

/// Replaces the flag of `clap`, which cannot have a heading.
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

fn with_footer(command: Command, examples: &str) -> Command {
    let codes = ExitStatus::ALL.map(|status| format!("{:<3}  {}", status.code(), status.meaning()));
    let long = format!("{examples}\n\n{}", section("Exit codes", codes));
    command.after_help(examples.to_string()).after_long_help(long)
}

fn examples_section(examples: &[CommandExample], program: &str) -> String {
    let lines = examples.iter().flat_map(|CommandExample { purpose, arguments }| {
        [format!("{COMMENT}# {purpose}{COMMENT:#}"), format!("{program} {arguments}")]
    });
    section(if examples.len() == 1 { "Example" } else { "Examples" }, lines)
}

fn section(title: &str, lines: impl IntoIterator<Item = String>) -> String {
    let lines = String::from_iter(lines.into_iter().map(|line| format!("\n  {line}")));
    format!("{HEADING}{title}:{HEADING:#}{lines}")
}
