//! Reads text files.

use std::path::Path;

use stormglass_format::problem::Diagnostic;
use stormglass_harness::command::guard::check_input;
use stormglass_harness::output::describe_io_error;

/// Reads a text file that an argument names. All line ends become `\n`.
///
/// # Errors
/// If it cannot be read, is not text, or is an output of the command.
pub fn read(path: &Path) -> Result<String, Diagnostic> {
    check_input(path).map_err(|problem| Diagnostic::new("", problem))?;
    let bytes = std::fs::read(path).map_err(|error| unreadable(path, &error))?;
    stormglass_text::decode(&bytes)
        .map_err(|error| Diagnostic::new(&path.display().to_string(), error.to_string()))
}

pub(super) fn unreadable(path: &Path, error: &std::io::Error) -> Diagnostic {
    let message = format!("cannot be read: {}", describe_io_error(error));
    Diagnostic::new(&path.display().to_string(), message)
}
