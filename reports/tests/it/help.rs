//! Tests of the help, its examples, and the manual.

use std::path::Path;
use std::process::Command;

use stormglass::cli::{Cli, HELP, definition};

use crate::executable::{CliOutput, EXECUTABLE, Folder, flights_with_bug};
use crate::flink::imports;

/// Returns all commands, also nested ones.
fn commands(parent: &clap::Command) -> Vec<clap::Command> {
    let family = |command: &clap::Command| [vec![command.clone()], commands(command)].concat();
    parent.get_subcommands().flat_map(family).collect()
}

/// Returns the words that a shell passes to the binary.
fn words(arguments: &str) -> Vec<String> {
    let script = format!("words() {{ printf '%s\\n' \"$@\" >&2; }}; words stormglass {arguments}");
    Folder::new("help-words").shell(&script).err.lines().map(String::from).collect()
}

/// Runs a binary without Cargo, with only `folder` in `PATH`.
fn run_installed(binary: &str, folder: &Path, arguments: &[&str]) -> String {
    let output = Command::new(binary).env_clear().env("PATH", folder).args(arguments).output();
    CliOutput::from(output.unwrap()).out
}

#[test]
fn the_summaries_of_an_installed_binary() {
    let run =
        |arguments| run_installed(EXECUTABLE, Path::new(EXECUTABLE).parent().unwrap(), arguments);
    insta::assert_snapshot!(format!("{}\n{}", run(&["-h"]), run(&["run", "-h"])));
}

#[test]
fn each_command_is_listed_in_one_line() {
    let mut root = definition("stormglass");
    let help = root.render_long_help().to_string();
    for name in root.get_subcommands().map(clap::Command::get_name) {
        let lines = help.lines().filter(|line| line.starts_with(&format!("  {name} ")));
        assert!(matches!(Vec::from_iter(lines)[..], [line] if line.len() <= 80), "{name}\n{help}");
    }
}

#[test]
#[should_panic = "`extra` must be in one group"]
fn a_command_needs_a_group() {
    let root = <Cli as clap::CommandFactory>::command().subcommand(clap::Command::new("extra"));
    HELP.apply(root, "stormglass");
}

#[test]
fn each_option_has_a_heading_and_a_description() {
    for command in commands(&definition("stormglass")) {
        for argument in command.get_arguments() {
            let is_placed = argument.is_positional() || argument.get_help_heading().is_some();
            assert!(is_placed && argument.get_help().is_some(), "{command} {argument}");
        }
    }
}

#[test]
fn there_are_at_most_sixteen_commands() {
    assert!(definition("stormglass").get_subcommands().count() <= 16);
}

#[test]
fn each_summary_fits_on_a_screen() {
    for mut command in commands(&definition("stormglass")) {
        let help = command.render_help().to_string();
        assert!(help.lines().count() <= 42 && help.contains("\nExample"), "{help}");
    }
}

#[test]
fn each_command_has_an_example_that_parses() {
    for command in HELP.commands() {
        let lines = Vec::from_iter(command.examples.iter().map(|example| words(example.arguments)));
        assert!(lines.iter().any(|line| line[1] == command.name), "{}", command.name);
        for line in lines {
            let parsed = definition("stormglass").try_get_matches_from(&line);
            parsed.unwrap_or_else(|error| panic!("{line:?}: {error}"));
        }
    }
}

#[test]
#[ignore = "slow: every example of the help"]
fn the_examples_run() {
    const FIND_A_FAILURE: [&str; 6] = [
        "review sales.sql sales-filtered.sql --markdown review.md",
        "check example-ttl.sql",
        "review sales.sql sales-filtered.sql --savepoint-only",
        "explain failure.case.json",
        "replay failure.case.json --html run.html",
        "shrink failure.case.json",
    ];
    let folder = Folder::new("help-examples");
    folder.run(&flights_with_bug(&["--case", "failure.case.json"]));
    folder.write("failures.csv", "ckpt_age_ms,caught_up_ms\n8924,14288\n107,4431\n");
    let cluster = imports::cluster_arguments();
    for example in HELP.commands().flat_map(|command| command.examples).chain(HELP.examples) {
        // The tests of jars run this one, since it needs Flink.
        if example.arguments == "import jar job.jar" {
            continue;
        }
        let arguments = example.arguments.replace("http://localhost:8081", &cluster);
        let output = folder.shell(&format!("stormglass {arguments}"));
        let code = i32::from(FIND_A_FAILURE.contains(&example.arguments));
        assert_eq!(output.code, Some(code), "{arguments}\n{}{}", output.out, output.err);
    }
}

#[test]
fn a_binary_of_a_user_has_its_own_name() {
    let folder = Folder::new("help-name");
    let binary = folder.path("parcels");
    std::fs::hard_link(EXECUTABLE, &binary).unwrap();
    let run = |arguments| run_installed(&binary, Path::new(&folder.path("")), arguments);
    assert!(run(&["check", "--help"]).contains("\n  parcels check "));
    assert!(run(&["generate", "complete-fish"]).contains("complete -c parcels "));
    assert!(run(&["generate", "man"]).contains(r"parcels\-run(1)"));
    let off_the_path = run_installed(&binary, Path::new("elsewhere"), &["list", "-h"]);
    assert!(off_the_path.contains(&binary), "{off_the_path}");
}

#[test]
fn the_manual_has_a_page_for_each_command() {
    let folder = Folder::new("help-manual");
    assert_eq!(folder.run(&["generate", "man", "--out", "man/man1"]).code, Some(0));
    assert_eq!(folder.run(&["generate", "man"]).out, folder.read("man/man1/stormglass.1"));
    for command in commands(&definition("stormglass")) {
        let page = folder.read(&format!("man/man1/{}.1", command.get_display_name().unwrap()));
        assert!(page.contains(".SH EXAMPLES") && !page.contains("cargo run"), "{page}");
        let shown = command.get_arguments().filter(|option| !option.is_hide_set());
        for option in shown.filter_map(clap::Arg::get_long) {
            assert!(page.contains(&format!("--{option}").replace('-', r"\-")), "{option}");
        }
    }
    assert!(folder.read("man/man1/stormglass-run.1").contains("Plant a bug"));
    assert_eq!(folder.run(&["generate", "man", "--out", "man/man1/stormglass.1"]).code, Some(64));
}
