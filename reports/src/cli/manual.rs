//! `generate man`: the help as pages for `man`.

use std::path::Path;

use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};
use stormglass_harness::help::CommandExample;
use stormglass_harness::output::{self, Unwritable};

use super::help::HELP;
use crate::command::result::{CommandResult, Error, ExitStatus};

struct ManualPage {
    file: String,
    roff: String,
}

/// Writes the overview and one page per command into `folder`. Without a folder, returns the
/// overview as text.
///
/// # Errors
/// If a page cannot be written.
pub(super) fn manual(folder: Option<&Path>, root: &Command) -> Result<CommandResult, Error> {
    let options_together = root.clone().mut_args(|option| option.help_heading(None));
    let overview = page(root, &options_together, &groups(root), HELP.examples);
    let Some(folder) = folder else {
        return Ok(CommandResult::plain(overview.roff));
    };
    let mut pages = vec![overview];
    for help in HELP.commands() {
        let command = help.definition(root);
        let family = std::iter::once(command).chain(command.get_subcommands());
        pages.extend(family.map(|command| page(root, command, &Roff::new(), help.examples)));
    }
    std::fs::create_dir_all(folder).map_err(|error| Unwritable::new(folder, &error))?;
    for page in &pages {
        output::write(&folder.join(&page.file), page.roff.as_bytes())?;
    }
    let text = format!("Wrote {} manual pages into {}\n", pages.len(), folder.display());
    Ok(CommandResult::plain(text))
}

/// Renders the page of one command. `groups` is the list of commands, which only the overview has.
fn page(
    root: &Command,
    command: &Command,
    groups: &Roff,
    examples: &[CommandExample],
) -> ManualPage {
    // `clap_mangen` would not describe the options that `-h` leaves out.
    let man = Man::new(command.clone().mut_args(|option| option.hide_short_help(false)))
        .title(page_name(command).to_uppercase())
        .source(concat!("Stormglass ", env!("CARGO_PKG_VERSION")));
    let render = |roff: &mut Vec<u8>| {
        man.render_title(roff)?;
        man.render_name_section(roff)?;
        synopsis(command).to_writer(roff)?;
        man.render_description_section(roff)?;
        groups.to_writer(roff)?;
        man.render_options_section(roff)?;
        examples_section(examples, page_name(root)).to_writer(roff)?;
        exit_codes().to_writer(roff)?;
        see_also(root, command).to_writer(roff)
    };
    let mut roff = Vec::new();
    render(&mut roff).expect("writing to memory cannot fail");
    ManualPage { file: man.get_filename(), roff: String::from_utf8_lossy(&roff).into_owned() }
}

/// Returns the name for `man`, e.g. `stormglass-run`.
fn page_name(command: &Command) -> &str {
    command.get_display_name().unwrap_or(command.get_name())
}

fn section(title: &str) -> Roff {
    let mut roff = Roff::new();
    roff.control("SH", [title]);
    roff
}

/// Builds a short synopsis, because that of `clap_mangen` would repeat all options.
fn synopsis(command: &Command) -> Roff {
    let mut roff = section("SYNOPSIS");
    roff.text([roman(super::help::usage(command))]);
    roff
}

fn groups(root: &Command) -> Roff {
    let mut roff = section("COMMANDS");
    for group in HELP.groups() {
        roff.control("SS", [group.purpose]);
        for command in group.commands {
            roff.control("TP", ["18"]).text([bold(command.name)]);
            roff.text([roman(command.about(root))]);
        }
    }
    roff
}

fn examples_section(examples: &[CommandExample], invocation: &str) -> Roff {
    let mut roff = section("EXAMPLES");
    for CommandExample { purpose, arguments } in examples {
        roff.control("TP", ["2"]).text([roman(format!("{purpose}:"))]);
        roff.control("nf", []).text([bold(format!("{invocation} {arguments}"))]).control("fi", []);
    }
    roff
}

fn exit_codes() -> Roff {
    let mut roff = section("EXIT STATUS");
    for status in ExitStatus::ALL {
        roff.control("TP", []).text([bold(status.code().to_string())]);
        roff.text([roman(status.meaning())]);
    }
    roff
}

fn see_also(root: &Command, command: &Command) -> Roff {
    let related = std::iter::once(root).chain(command.get_subcommands()).map(page_name);
    let others = related.filter(|name| *name != page_name(command));
    let references = Vec::from_iter(others.map(|name| format!("{name}(1)")));
    let mut roff = section("SEE ALSO");
    roff.control("nh", []).control("ad", ["l"]).text([roman(references.join(", "))]);
    roff
}
