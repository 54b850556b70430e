//! The output and exit status of a command, and its errors.

use stormglass_format::problem::Diagnostic;
use stormglass_harness::exit::CommandError;
pub use stormglass_harness::exit::{CommandResult, ExitStatus};
use stormglass_harness::output::Unwritable;

/// Error that prevents a command from producing a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The message, with its source location and help text.
    pub problem: Box<Diagnostic>,
    /// The status with which the process should exit.
    pub exit: ExitStatus,
}

impl From<Diagnostic> for Error {
    fn from(problem: Diagnostic) -> Error {
        let exit =
            if problem.is_inconclusive { ExitStatus::Inconclusive } else { ExitStatus::Usage };
        Error { problem: Box::new(problem), exit }
    }
}

impl From<Unwritable> for Error {
    fn from(Unwritable { path, message }: Unwritable) -> Error {
        Error { problem: Box::new(Diagnostic::new(&path, message)), exit: ExitStatus::Unwritable }
    }
}

impl From<CommandError> for Error {
    fn from(CommandError { status, cause }: CommandError) -> Error {
        let plain = |other: Box<_>| Box::new(Diagnostic::new("", format!("{other}")));
        let problem: Box<Diagnostic> = cause.downcast().unwrap_or_else(plain);
        let exit = if problem.is_inconclusive { ExitStatus::Inconclusive } else { status };
        Error { problem, exit }
    }
}

impl From<Error> for CommandError {
    fn from(Error { problem, exit }: Error) -> CommandError {
        CommandError { status: exit, cause: problem }
    }
}
