//! Reads the source tree as text, and blanks out comments and strings in Rust code.

use std::fs;
use std::path::{Path, PathBuf};

/// Text file of the source tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Path from the workspace root, with forward slashes.
    pub path: String,
    /// Content of the file.
    pub text: String,
}

/// Returns the workspace root.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crates share a folder").to_path_buf()
}

/// Returns all text files, sorted by path. Skips build and run artifacts, and the files that
/// earlier releases have stored.
///
/// # Panics
/// If the tree cannot be read.
pub fn tree() -> Vec<Source> {
    let mut found = Vec::new();
    walk(&root(), "", &mut found);
    found.sort_by(|a, b| a.path.cmp(&b.path));
    assert!(found.len() > 100, "only {} files: is this the whole tree?", found.len());
    found
}

fn walk(folder: &Path, path: &str, found: &mut Vec<Source>) {
    for entry in fs::read_dir(folder).expect("the folders of the tree can be read") {
        let entry = entry.expect("and so can their entries");
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_build = name == "target" || name.starts_with("target-") || name == "node_modules";
        let is_artifact = is_build || name == ".git" || name == "stormglass-runs";
        let inner = if path.is_empty() { name.clone() } else { format!("{path}/{name}") };
        if is_artifact || inner == "tests/stored/files" {
            continue;
        }
        if entry.path().is_dir() {
            walk(&entry.path(), &inner, found);
        } else if let Ok(text) = fs::read_to_string(entry.path())
            && !name.ends_with(".new")
        {
            found.push(Source { path: inner, text });
        }
    }
}

impl Source {
    /// Creates an in-memory file for a test.
    pub fn new(path: &str, text: &str) -> Source {
        Source { path: path.to_string(), text: text.to_string() }
    }
    /// Whether the file is Rust source.
    pub fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }
    /// Returns the first folder of the path, which is usually a crate.
    pub fn top_folder(&self) -> &str {
        self.path.split('/').next().unwrap_or_default()
    }
    /// Returns whether the file is production code, as opposed to a test, benchmark or example.
    pub fn is_product(&self) -> bool {
        let mut parts = self.path.split('/').skip(1);
        // A top-level folder may contain nested crates.
        let in_src = self.is_rust() && parts.any(|part| part == "src");
        in_src && !parts.any(|part| part == "tests" || part == "tests.rs")
    }
    /// Returns the lines, numbered from 1.
    pub fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        (1..).zip(self.text.lines())
    }
    /// Returns the lines with comments and string contents blanked out, numbered from 1.
    pub fn code(&self) -> Vec<(usize, String)> {
        (1..).zip(code(&self.text).lines().map(str::to_string)).collect()
    }
}

/// Blanks out comments and the contents of literals in Rust code, keeping all line breaks.
pub fn code(text: &str) -> String {
    let chars: Vec<char> = text.chars().collect();
    let mut out = String::with_capacity(text.len());
    let mut at = 0;
    while at < chars.len() {
        let end = match chars[at] {
            '/' if chars.get(at + 1) == Some(&'/') => line_end(&chars, at),
            '/' if chars.get(at + 1) == Some(&'*') => block_end(&chars, at),
            '"' => string_end(&chars, at, hashes_before(&chars, at)),
            '\'' => char_end(&chars, at),
            _ => at,
        };
        if end == at {
            out.push(chars[at]);
            at += 1;
            continue;
        }
        let quote = matches!(chars[at], '"' | '\'');
        for (position, letter) in chars.iter().enumerate().take(end).skip(at) {
            let edge = quote && (position == at || position + 1 == end);
            out.push(if *letter == '\n' || edge { *letter } else { ' ' });
        }
        at = end;
    }
    out
}

fn line_end(chars: &[char], at: usize) -> usize {
    chars[at..].iter().position(|l| *l == '\n').map_or(chars.len(), |length| at + length)
}

fn block_end(chars: &[char], at: usize) -> usize {
    let (mut depth, mut position) = (0, at);
    while position + 1 < chars.len() {
        match (chars[position], chars[position + 1]) {
            ('/', '*') => depth += 1,
            ('*', '/') => depth -= 1,
            _ => {
                position += 1;
                continue;
            }
        }
        position += 2;
        if depth == 0 {
            return position;
        }
    }
    chars.len()
}

/// Returns the number of `#` of the raw string that opens at `quote`, or `None` if it is not raw.
fn hashes_before(chars: &[char], quote: usize) -> Option<usize> {
    let hashes = chars[..quote].iter().rev().take_while(|l| **l == '#').count();
    let r = quote.checked_sub(hashes + 1)?;
    let word_before = |at: usize| chars[at].is_alphanumeric() || chars[at] == '_';
    let prefix = chars[r] == 'r'
        && (r == 0 || !word_before(r - 1) || chars[r - 1] == 'b' || chars[r - 1] == 'c');
    prefix.then_some(hashes)
}

fn string_end(chars: &[char], at: usize, raw: Option<usize>) -> usize {
    let mut position = at + 1;
    while position < chars.len() {
        match (chars[position], raw) {
            ('\\', None) => position += 1,
            ('"', None) => return position + 1,
            ('"', Some(hashes)) => {
                let closing = chars[position + 1..].iter().take_while(|l| **l == '#').count();
                if closing >= hashes {
                    return position + 1;
                }
            }
            _ => {}
        }
        position += 1;
    }
    chars.len()
}

/// Returns the end of a character literal, or `at` for a lifetime.
fn char_end(chars: &[char], at: usize) -> usize {
    match chars.get(at + 1) {
        Some('\\') => {
            let close = chars[at + 3..].iter().position(|l| *l == '\'');
            close.map_or(chars.len(), |length| at + 3 + length + 1)
        }
        Some(_) if chars.get(at + 2) == Some(&'\'') => at + 3,
        _ => at,
    }
}

#[cfg(test)]
mod tests {
    use super::code;

    #[test]
    fn comments_and_strings_are_blanked() {
        for (text, left) in [
            ("a // b", "a     "),
            ("a /* b /* c */ d */ e", "a                   e"),
            (r#"f("x // \" y") // z"#, r#"f("         ")     "#),
            ("r#\"a \" b\"# c", "r#\"     \"# c"),
            ("'\"' 'x 'static '\\'' d", "' ' 'x 'static '  ' d"),
            ("\"a\nb\" c", "\" \n \" c"),
        ] {
            assert_eq!(code(text), left);
        }
    }
}
