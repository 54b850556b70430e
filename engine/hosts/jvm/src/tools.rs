//! Runs external tools to completion: those of the JDK, and Python.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_multilang::process::{ChildProcess, Framing, PipeError};
use stormglass_sim::time::Span;

const TIMEOUT: Span = Span::mins(10);
const FRAMING: Framing = Framing { terminator: "", max_exchange_megabytes: 8 };

/// Returns a path as a word of a command.
pub fn word(path: &Path) -> String {
    path.display().to_string()
}

/// Returns the standard output of a program, followed by its standard error.
pub fn run(program: &Path, arguments: &[&str], folder: &Path) -> Result<String, String> {
    let name = word(program);
    let mut words = vec![name.clone()];
    words.extend(arguments.iter().map(|argument| argument.to_string()));
    let mut process = ChildProcess::start(&words, &BTreeMap::new(), folder, FRAMING)
        .map_err(|error| format!("`{name}` cannot be started: {error}"))?;
    process.begin_exchange(TIMEOUT);
    let mut output = String::new();
    loop {
        match process.read_line() {
            Ok(line) => output += &format!("{}\n", String::from_utf8_lossy(line)),
            Err(PipeError::Closed) => break,
            Err(PipeError::TimedOut) => return Err(format!("`{name}` has not ended in {TIMEOUT}")),
            Err(PipeError::Flooded) => return Err(format!("`{name}` prints endless output")),
        }
    }
    let status = process.await_exit();
    output += &process.take_errors();
    match status {
        Some(status) if status.success() => Ok(output),
        _ => Err(format!("`{name}` has failed:\n{}", output.trim_end())),
    }
}
