//! Keeps the words of `terms.txt` out of the sources, in favour of the field's standard terms.

use stormglass_tests::sources::Source;

const TERMS: &str = include_str!("terms.txt");
const EXTENSIONS: [&str; 7] = [".rs", ".java", ".py", ".js", ".html", ".md", ".toml"];
/// This file, the files of other systems, and the table of former names.
const EXEMPT_PATHS: [&str; 4] =
    ["tidy/terms.rs", "/golden/", "/vendor/", "scenarios/format/src/renamed"];
/// Established terms, and the names of a shipped scenario and a planted bug.
const ALLOWED: [&str; 7] = [
    "in-doubt",
    "IN_DOUBT",
    "Little's law",
    "\"calm\"",
    "calm.toml",
    "savepoints-not-mended",
    "SAVEPOINTS_NOT_MENDED",
];

pub(super) fn find_private_terms(tree: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in tree.iter().filter(|source| is_checked(&source.path)) {
        let text = format!("{} {}", source.path, source.text);
        let text = split_words(&ALLOWED.iter().fold(text, |text, name| text.replace(name, "")));
        for (words, term) in TERMS.lines().filter_map(|line| line.split_once(" => ")) {
            for word in words.split(", ") {
                if let Some(offset) = text.find(&format!(" {word} ")) {
                    let line = text[..offset].matches('\n').count() + 1;
                    complaints.push(format!("{}:{line}: for `{word}`, write {term}", source.path));
                }
            }
        }
    }
    complaints
}

fn is_checked(path: &str) -> bool {
    EXTENSIONS.iter().any(|extension| path.ends_with(extension))
        && !EXEMPT_PATHS.iter().any(|exempt| path.contains(exempt))
}

/// Returns the text in lower case, with a space before and after each word or part of a name.
fn split_words(text: &str) -> String {
    let (mut words, mut previous) = (String::new(), ' ');
    for letter in text.chars() {
        match letter {
            'A'..='Z' if previous.is_ascii_lowercase() => {
                words.extend([' ', letter.to_ascii_lowercase()]);
            }
            'a'..='z' | 'A'..='Z' | '0'..='9' => words.push(letter.to_ascii_lowercase()),
            '\n' => words.push_str(" \n "),
            ' ' | '_' | '-' => words.push(' '),
            _ => words.push_str(" . "),
        }
        previous = letter;
    }
    words + " "
}
