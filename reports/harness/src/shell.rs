//! Builds shell commands that users can copy.
//!
//! `shlex` cannot leave `=`, `%` and `,` unquoted, so it would quote every `--set key=value`.

use std::path::Path;

#[cfg(test)]
mod tests;

/// Returns the command prefix that invokes this program, e.g. `stormglass` or `cargo run --`.
pub fn program() -> String {
    // `cargo run` sets this variable.
    if std::env::var_os("CARGO_MANIFEST_DIR").is_some() {
        // Suggest the profile in use, to avoid a rebuild.
        let release = if cfg!(debug_assertions) { "" } else { " --release" };
        return format!("cargo run{release} --");
    }
    let argv0 = std::env::args().next().unwrap_or_default();
    match argv0.is_empty() {
        true => "stormglass".to_string(),
        false => quote(&argv0),
    }
}

/// Returns the command that invokes this program with the given arguments.
pub fn command(words: &[String]) -> String {
    let words = words.iter().map(|word| quote(word));
    std::iter::once(program()).chain(words).collect::<Vec<_>>().join(" ")
}

/// Returns the words `--NAME VALUE` for each value.
pub fn options(name: &str, values: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    values.into_iter().flat_map(|value| [format!("--{name}"), value.to_string()]).collect()
}

pub fn replay(case: &Path) -> String {
    command(&["replay".to_string(), case.display().to_string()])
}

/// Quotes a word for a POSIX shell, if necessary.
pub fn quote(word: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_./=:,+@%".contains(c);
    match !word.is_empty() && word.chars().all(is_safe) {
        true => word.to_string(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}
