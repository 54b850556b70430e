//! Reads text files.

use std::path::Path;

use stormglass_format::problem::Diagnostic;
use stormglass_harness::output::describe_io_error;

/// Reads a text file that an argument names. Windows line endings become `\n`.
///
/// # Errors
/// If it cannot be read.
pub fn read(path: &Path) -> Result<String, Diagnostic> {
    std::fs::read_to_string(path)
        .map(|text| text.replace("\r\n", "\n"))
        .map_err(|error| unreadable(path, &error))
}

pub(super) fn unreadable(path: &Path, error: &std::io::Error) -> Diagnostic {
    let message = format!("cannot be read: {}", describe_io_error(error));
    Diagnostic::new(&path.display().to_string(), message)
}
