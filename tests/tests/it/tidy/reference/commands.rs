//! Renders the command-line help as a page of the guide.

use clap::{Arg, Command};
use stormglass::cli::{HELP, usage};
use stormglass_harness::help::{CommandExample, CommandHelp};

use super::markdown::{code, code_list, escaped, paragraph, table};

pub(super) fn page(root: &Command) -> String {
    let global = Vec::from_iter(root.get_arguments().filter(|option| option.is_global_set()));
    let mut page = format!("# Commands\n\n{}", overview(root));
    page += &format!("All commands have these options:\n\n{}", arguments(&global));
    for group in HELP.groups() {
        page += &format!("## {}\n\n", group.purpose);
        page.extend(group.commands.iter().map(|command| section(command, root)));
    }
    page
}

fn overview(root: &Command) -> String {
    let mut rows = Vec::new();
    for group in HELP.groups() {
        rows.push(heading_row(group.purpose));
        for command in group.commands {
            rows.push([format!("[`{0}`](#{0})", command.name), command.about(root)]);
        }
    }
    table(["command", "what it does"], rows)
}

fn section(help: &CommandHelp, root: &Command) -> String {
    let command = help.definition(root);
    let about = command.get_long_about().map_or(help.about(root), ToString::to_string);
    let mut text = format!("### {}\n\n", help.name);
    text.extend(paragraphs(&about).iter().map(|words| paragraph(words)));
    text += "```sh\n";
    for CommandExample { purpose, arguments } in help.examples {
        text += &format!("# {purpose}\nstormglass {arguments}\n");
    }
    text + "```\n\n" + &syntax(command)
}

fn syntax(command: &Command) -> String {
    if command.has_subcommands() {
        return command.get_subcommands().map(syntax).collect();
    }
    let own = command.get_arguments().filter(|arg| !arg.is_hide_set() && !arg.is_global_set());
    let mut own = Vec::from_iter(own);
    own.sort_by_key(|argument| !argument.is_positional());
    format!("Usage: {}\n\n{}", code(&usage(command)), arguments(&own))
}

fn arguments(arguments: &[&Arg]) -> String {
    let mut rows = Vec::new();
    for group in arguments.chunk_by(|a, b| a.get_help_heading() == b.get_help_heading()) {
        rows.extend(group[0].get_help_heading().map(heading_row));
        rows.extend(group.iter().copied().map(argument_row));
    }
    table(["argument", "meaning"], rows)
}

fn heading_row(heading: &str) -> [String; 2] {
    [format!("**{heading}**"), String::new()]
}

fn argument_row(argument: &Arg) -> [String; 2] {
    let short = argument.get_short().map_or(String::new(), |letter| format!("`-{letter}`, "));
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string);
    let mut meaning = paragraphs(&help.unwrap_or_default());
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let names = code_list(values.iter().map(|value| value.get_name()));
        if !values.is_empty() {
            meaning.push(format!("Values: {names}."));
        }
        let default = argument.get_default_values().first();
        meaning.extend(default.map(|value| format!("Default: `{}`.", value.to_string_lossy())));
    }
    [format!("{short}`{argument}`"), meaning.join(" ")]
}

/// Splits a help text, and ends each paragraph with a full stop.
fn paragraphs(text: &str) -> Vec<String> {
    text.split("\n\n").map(|words| escaped(words.trim_end_matches('.')) + ".").collect()
}
