//! The help as a page of the guide.

use clap::{Arg, Command};
use stormglass_harness::help::{CommandExample, CommandHelp};

use super::help::{HELP, usage};

pub(super) fn page(root: &Command) -> String {
    let mut page = "# Commands\n\n\
                    `stormglass COMMAND -h` shows the common options of a command, and `--help`\n\
                    all of them.\n\n| purpose | command | what it does |\n| --- | --- | --- |\n"
        .to_string();
    for group in HELP.groups() {
        for (index, command) in group.commands.iter().enumerate() {
            let purpose = if index == 0 { group.purpose } else { "" };
            let name = command.name;
            page += &format!("| {purpose} | [`{name}`](#{name}) | {} |\n", command.about(root));
        }
    }
    let global = Vec::from_iter(root.get_arguments().filter(|option| option.is_global_set()));
    page += &format!("\nAll commands have these options:\n{}", table(&global));
    for group in HELP.groups() {
        page += &format!("\n## {}\n", group.purpose);
        page.extend(group.commands.iter().map(|command| section(command, root)));
    }
    page
}

fn section(help: &CommandHelp, root: &Command) -> String {
    let command = help.definition(root);
    let about = command.get_long_about().map_or(help.about(root), ToString::to_string);
    let mut text = format!("\n### {}\n\n", help.name);
    for paragraph in sentences(&about) {
        text += &(crate::page::wrap(&paragraph, crate::page::WIDTH).join("\n") + "\n\n");
    }
    text += "```sh\n";
    for CommandExample { purpose, arguments } in help.examples {
        text += &format!("# {purpose}\nstormglass {arguments}\n");
    }
    text + "```\n" + &arguments(command)
}

fn arguments(command: &Command) -> String {
    if command.has_subcommands() {
        return command.get_subcommands().map(arguments).collect();
    }
    let own = command.get_arguments().filter(|arg| !arg.is_hide_set() && !arg.is_global_set());
    let mut own = Vec::from_iter(own);
    own.sort_by_key(|argument| argument.get_help_heading().is_some());
    format!("\nUsage: `{}`\n{}", usage(command), table(&own))
}

fn table(arguments: &[&Arg]) -> String {
    if arguments.is_empty() {
        return String::new();
    }
    let mut text = "\n| argument | meaning |\n| --- | --- |\n".to_string();
    for group in arguments.chunk_by(|a, b| a.get_help_heading() == b.get_help_heading()) {
        text.extend(group[0].get_help_heading().map(|heading| format!("| **{heading}** | |\n")));
        text.extend(group.iter().copied().map(row));
    }
    text
}

fn row(argument: &Arg) -> String {
    let short = argument.get_short().map_or(String::new(), |letter| format!("`-{letter}`, "));
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string);
    let mut meaning = sentences(&help.unwrap_or_default());
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let names = Vec::from_iter(values.iter().map(|value| value.get_name()));
        meaning.extend((!names.is_empty()).then(|| format!("Values: {}.", names.join(", "))));
        let default = argument.get_default_values().first();
        meaning.extend(default.map(|value| format!("Default: {}.", value.to_string_lossy())));
    }
    // Markdown takes brackets for a link, and two hyphens for a dash.
    let meaning = meaning.join(" ").replace('[', "(").replace(']', ")");
    let is_prose = [true, false].into_iter().cycle();
    let parts = meaning.split('`').zip(is_prose).map(|(part, is_prose)| match is_prose {
        true => part.replace("--", r"\-\-"),
        false => format!("`{part}`"),
    });
    format!("| {short}`{argument}` | {} |\n", String::from_iter(parts))
}

/// Returns the paragraphs of a help text, each with a full stop.
fn sentences(text: &str) -> Vec<String> {
    text.split("\n\n").map(|paragraph| format!("{}.", paragraph.trim_end_matches('.'))).collect()
}
