//! The output and exit status of a command, and its errors.

use stormglass_format::problem::Diagnostic;
pub use stormglass_harness::exit::ExitStatus;
use stormglass_scenarios::outcome::Verdict;

/// Returns the exit status for a verdict.
pub const fn exit_status(verdict: &Verdict) -> ExitStatus {
    match verdict {
        Verdict::Holds => ExitStatus::Holds,
        Verdict::Broken { .. } => ExitStatus::Broken,
        Verdict::CouldNotJudge(_) => ExitStatus::CouldNotJudge,
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandResult {
    /// Text for standard output.
    pub text: String,
    pub exit: ExitStatus,
    /// Text for standard error, printed after `text`.
    pub notes: String,
}

impl CommandResult {
    /// Creates a result without notes.
    pub fn new(text: String, exit: ExitStatus) -> CommandResult {
        CommandResult { text, exit, notes: String::new() }
    }

    /// Records the error, if any, from writing an output. A broken invariant still determines the
    /// exit code.
    pub fn record_write_error(&mut self, result: Result<(), Diagnostic>) {
        if let Err(problem) = result {
            self.notes.push_str(&format!("{problem}\n"));
            if self.exit != ExitStatus::Broken {
                self.exit = ExitStatus::Unwritable;
            }
        }
    }
}

/// Error that prevents a command from producing a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub problem: Box<Diagnostic>,
    pub exit: ExitStatus,
}

impl Error {
    /// Creates the error for an output that could not be written.
    pub fn unwritable(problem: Diagnostic) -> Error {
        Error { problem: Box::new(problem), exit: ExitStatus::Unwritable }
    }
}

impl From<Diagnostic> for Error {
    fn from(problem: Diagnostic) -> Error {
        Error { problem: Box::new(problem), exit: ExitStatus::Usage }
    }
}
