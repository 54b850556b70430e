//! Builds shell commands that users can copy.
//!
//! `shlex` cannot leave `=`, `%` and `,` unquoted, so it would quote every `--set key=value`.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Options that printed commands must include to run the current job again, such as
/// `--allow-programs`.
#[derive(Debug)]
pub struct NeededOptions {
    /// Words to append to `run` commands.
    pub run: Vec<String>,
    /// Words to append to `replay`, `explain` and `shrink` commands.
    pub replay: Vec<String>,
}

static NEEDED_OPTIONS: OnceLock<NeededOptions> = OnceLock::new();

/// Adds options to all later commands that run a job or a case. Only the first call counts.
pub fn set_needed_options(options: NeededOptions) {
    let _ = NEEDED_OPTIONS.set(options);
}

/// Returns the command prefix that invokes this executable, e.g. `stormglass` or `cargo run --`.
pub fn invocation() -> String {
    let path = invoked_path();
    // `cargo run` invokes the binary by path and sets this variable. The variable alone is not
    // enough, because child processes inherit it.
    if path.components().count() > 1 && std::env::var_os("CARGO_MANIFEST_DIR").is_some() {
        // Suggest the profile in use, to avoid a rebuild.
        let release = if cfg!(debug_assertions) { "" } else { " --release" };
        return format!("cargo run{release} --");
    }
    match find_by_name(&path).is_some_and(|found| found == path) {
        true => quote(&executable_name()),
        false => quote(&path.to_string_lossy()),
    }
}

/// Returns the name of this executable: `stormglass`, or that of a user's crate.
pub fn executable_name() -> String {
    let path = invoked_path();
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    file.strip_suffix(std::env::consts::EXE_SUFFIX).unwrap_or(&file).to_string()
}

fn invoked_path() -> PathBuf {
    std::env::args_os().next().filter(|path| !path.is_empty()).unwrap_or("stormglass".into()).into()
}

/// Returns the first file in `PATH` that has the name of `executable`.
fn find_by_name(executable: &Path) -> Option<PathBuf> {
    let name = executable.file_name()?;
    let folders = std::env::var_os("PATH")?;
    std::env::split_paths(&folders).map(|folder| folder.join(name)).find(|file| file.is_file())
}

/// Returns the command that invokes this executable with the given arguments.
pub fn command(words: &[String]) -> String {
    let needed: &[String] = match (NEEDED_OPTIONS.get(), words.first().map(String::as_str)) {
        _ if words.iter().any(|word| word == "--allow-programs") => &[],
        (Some(needed), Some("run")) => &needed.run,
        (Some(needed), Some("replay" | "explain" | "shrink")) => &needed.replay,
        _ => &[],
    };
    let words = words.iter().chain(needed).map(|word| quote(word));
    std::iter::once(invocation()).chain(words).collect::<Vec<_>>().join(" ")
}

/// Returns the words `--NAME VALUE` for each value.
pub fn options(name: &str, values: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    values.into_iter().flat_map(|value| [format!("--{name}"), value.to_string()]).collect()
}

/// Returns the command that replays a case file.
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

#[cfg(test)]
mod tests {
    use super::quote;

    #[test]
    fn plain_words_stay_as_they_are() {
        for word in ["run", "--seed", "input.rate=5k/s", "fault.1.at=20%..40%", "a/b.case.json"] {
            assert_eq!(quote(word), word);
        }
    }

    #[test]
    fn everything_else_is_quoted_so_that_a_shell_gives_it_back() {
        for word in ["", "two words", "it's", "$HOME", "a;b", "input={ rate = \"1/s\" }", "*"] {
            let script = format!("printf %s {}", quote(word));
            let shell = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(shell.stdout).unwrap(), word);
        }
    }
}
