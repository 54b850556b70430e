//! Texts for users and comments in the code avoid phrases that readers did not understand, and
//! words that the project has replaced by standard terms.

use std::path::{Path, PathBuf};

use clap::CommandFactory;
use stormglass::cli::Cli;

use crate::program::Folder;

/// Banned phrases and their replacements.
const PHRASES: &[(&str, &str)] = &[
    ("so many", "maximum, minimum or number of"),
    ("so much", "this amount of"),
    ("so long", "this long, or until"),
    ("whoever", "the process or person"),
    ("whatever becomes of", "regardless of"),
    ("what becomes of", "the result of"),
    ("what comes of it", "the result"),
    ("at large", "not caught"),
    ("go on", "continue"),
    ("goes on", "continues"),
    ("went on", "continued"),
    ("take part", "participate"),
    ("takes part", "participates"),
    ("is told", "receives"),
    ("are told", "receive"),
    ("there is nobody", "there is no, and the noun"),
    ("how-manieth", "which occurrence"),
    ("by which laws", "random generators"),
    ("every law", "every invariant"),
    ("a law", "an invariant"),
    ("laws", "invariants"),
    ("the judge", "the checker"),
    ("judges", "checkers"),
    ("weather", "fault"),
    ("cue", "trigger"),
    ("chronicle", "observations"),
    ("twist", "planted bug or rare event"),
];

/// Words that must not begin a comment. A comment begins with a noun or a verb.
const OPENERS: &[&str] = &[
    "What", "Who", "Whom", "Whose", "It", "Its", "They", "Their", "Them", "That", "Those",
    "The same", "Likewise", "Somebody", "Nobody",
];

/// Design papers that are not in the repository. A comment cites the public source instead.
const PRIVATE_NOTES: &[&str] = &["SEMANTICS", "DESIGN.md", "WORDS.md", "BUGS.md", "FAULTS.md"];

/// Text to check.
struct Text {
    /// File name or command line.
    name: String,
    text: String,
}

/// Returns a message for each banned phrase in a text, with its line. Line breaks and leading
/// comment or list markers count as a blank.
fn complaints(Text { name, text }: &Text) -> Vec<String> {
    let (mut words, mut lines) = (String::from(" "), vec![1]);
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim_start_matches(|c: char| c.is_whitespace() || "#/|*>".contains(c));
        for c in line.to_lowercase().chars().chain([' ']) {
            let c = if c.is_alphanumeric() || "-'_".contains(c) { c } else { ' ' };
            if c != ' ' || !words.ends_with(' ') {
                words.push(c);
                lines.resize(words.len(), number);
            }
        }
    }
    let mut found = Vec::new();
    for (phrase, better) in PHRASES {
        for (at, _) in words.match_indices(&format!(" {phrase} ")) {
            found.push((lines[at + 1], format!("`{phrase}`: write {better}")));
        }
    }
    found.sort();
    found.into_iter().map(|(line, phrase)| format!("{name}:{line}: {phrase}")).collect()
}

/// Collects all files below a folder, except in `target` and hidden folders.
fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy();
        match path.is_dir() {
            true if name == "target" || name.starts_with('.') => {}
            true => files(&path, found),
            false => found.push(path),
        }
    }
}

/// Returns the files of the repository whose path is `wanted`.
fn read_files(wanted: impl Fn(&str) -> bool) -> Vec<Text> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().unwrap();
    let mut all = Vec::new();
    files(&root, &mut all);
    all.sort();
    let names = all.iter().map(|path| path.strip_prefix(&root).unwrap().display().to_string());
    let chosen = names.zip(&all).filter(|(name, _)| wanted(name));
    chosen.map(|(name, path)| Text { name, text: std::fs::read_to_string(path).unwrap() }).collect()
}

/// Returns the README, the guide, the catalog scenarios and the snapshots.
fn documents() -> Vec<Text> {
    read_files(|name| {
        let catalog = name.starts_with("scenarios/catalog/") && name.ends_with(".toml");
        let guide = ["README.md", "CONTRIBUTING.md"].contains(&name)
            || name.starts_with("reports/guide/") && name.ends_with(".md");
        catalog || guide || name.ends_with(".snap")
    })
}

/// Returns a message for each comment of a Rust file that breaks a rule. Comments behind code and
/// quotations in backticks are not read.
fn comment_complaints(Text { name, text }: &Text) -> Vec<String> {
    let (mut found, mut prose, mut previous) = (Vec::new(), String::new(), "");
    for (number, line) in (1..).zip(text.lines().map(str::trim_start)) {
        let marker = ["//!", "///", "//"].into_iter().find(|marker| line.starts_with(marker));
        let comment = marker.map_or("", |marker| line[marker.len()..].trim_start());
        let begins_with = |opener: &&&str| {
            let rest = comment.strip_prefix(**opener);
            rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
        };
        let opener = OPENERS.iter().find(begins_with).filter(|_| marker != Some(previous));
        found.extend(opener.map(|word| format!("{name}:{number}: begins with `{word}`")));
        let note = PRIVATE_NOTES.iter().find(|note| comment.contains(**note));
        found.extend(note.map(|note| format!("{name}:{number}: cites `{note}`")));
        prose.extend(comment.split('`').step_by(2).chain(["\n"]));
        previous = marker.unwrap_or_default();
    }
    found.extend(complaints(&Text { name: name.clone(), text: prose }));
    found
}

/// Returns the help of each command, and the schemas.
fn printed() -> Vec<Text> {
    let folder = Folder::new("wording");
    let command = Cli::command();
    let names = command.get_subcommands().map(|command| command.get_name().to_string());
    let mut calls: Vec<Vec<String>> = names.map(|name| vec![name, "--help".into()]).collect();
    calls.push(vec!["--help".into()]);
    calls.push(vec!["schema".into()]);
    calls.push(vec!["schema".into(), "--observations".into()]);
    let text = |call: Vec<String>| {
        let words: Vec<&str> = call.iter().map(String::as_str).collect();
        Text { name: format!("stormglass {}", call.join(" ")), text: folder.run(&words).out }
    };
    calls.into_iter().map(text).collect()
}

#[test]
fn texts_for_users_avoid_unclear_phrases() {
    let texts = documents().into_iter().chain(printed());
    let found: Vec<String> = texts.flat_map(|text| complaints(&text)).collect();
    assert!(found.is_empty(), "{}\n{} phrases", found.join("\n"), found.len());
}

#[test]
fn comments_are_plain_english() {
    let sources = read_files(|name| name.ends_with(".rs"));
    assert!(sources.len() > 500, "only {} files were read", sources.len());
    let found: Vec<String> = sources.iter().flat_map(comment_complaints).collect();
    assert!(found.is_empty(), "{}\n{} comments", found.join("\n"), found.len());
}

#[test]
fn each_rule_for_comments_finds_its_example() {
    let text = "/// What it has.\nlet so_many = \"so many\";\n// Items.\n// It goes\n// on, see \
                SEMANTICS 1.4 and `laws`.\n";
    assert_eq!(
        comment_complaints(&Text { name: "a.rs".into(), text: text.into() }),
        [
            "a.rs:1: begins with `What`",
            "a.rs:5: cites `SEMANTICS`",
            "a.rs:4: `goes on`: write continues"
        ]
    );
}

#[test]
fn a_phrase_is_found_across_lines_of_a_comment() {
    let text = "# Runs at most so\n# many seeds.\n\nWhoever reads this, Zipf's law stays.\n";
    let text = Text { name: "a.toml".into(), text: text.into() };
    assert_eq!(
        complaints(&text),
        [
            "a.toml:1: `so many`: write maximum, minimum or number of",
            "a.toml:4: `whoever`: write the process or person"
        ]
    );
}
