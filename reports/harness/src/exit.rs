//! Results and errors of commands, and the exit codes that they map to.

use std::error::Error;
use std::fmt::Display;
use std::io::{ErrorKind, Write};
use std::path::Path;

use stormglass_runner::verdict::Verdict;

use crate::output::{self, Unwritable};
use crate::text::page::for_terminal;

/// Exit status of a command. The help, the manual and the guide print [`ExitStatus::meaning`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// All checks passed, or the command checks nothing.
    Passed = 0,
    /// A check failed, or a hazard was found.
    Failed = 1,
    /// The checks neither passed nor failed.
    Inconclusive = 2,
    /// The command line or an input file is invalid (`EX_USAGE`).
    Usage = 64,
    /// Stormglass itself has a bug (`EX_SOFTWARE`).
    Internal = 70,
    /// An output could not be written (`EX_IOERR`).
    Unwritable = 74,
    /// The command was stopped by SIGINT.
    Interrupted = 130,
    /// The command was stopped by SIGTERM.
    Terminated = 143,
}

impl ExitStatus {
    /// All statuses, in the order of their codes.
    pub const ALL: [ExitStatus; 8] = [
        ExitStatus::Passed,
        ExitStatus::Failed,
        ExitStatus::Inconclusive,
        ExitStatus::Usage,
        ExitStatus::Internal,
        ExitStatus::Unwritable,
        ExitStatus::Interrupted,
        ExitStatus::Terminated,
    ];

    /// Returns the short name of the status.
    pub const fn label(self) -> &'static str {
        match self {
            ExitStatus::Passed => "passed",
            ExitStatus::Failed => "failed",
            ExitStatus::Inconclusive => "inconclusive",
            ExitStatus::Usage => "usage",
            ExitStatus::Internal => "internal error",
            ExitStatus::Unwritable => "not written",
            ExitStatus::Interrupted => "interrupted",
            ExitStatus::Terminated => "terminated",
        }
    }

    /// Returns the sentence that documents the status.
    pub const fn meaning(self) -> &'static str {
        match self {
            ExitStatus::Passed => "All checks pass, or the command checks nothing.",
            ExitStatus::Failed => {
                "Failed: a wrong result, a hazard, or a missed threshold or goal."
            }
            ExitStatus::Inconclusive => {
                "Inconclusive: a run, or too many of several runs, neither passed nor failed."
            }
            ExitStatus::Usage => "The command line or a file that it reads is invalid.",
            ExitStatus::Internal => {
                "Internal error in Stormglass. This says nothing about your code."
            }
            ExitStatus::Unwritable => "A file or standard output could not be written.",
            ExitStatus::Interrupted => "Ctrl-C stopped the command.",
            ExitStatus::Terminated => "SIGTERM stopped the command.",
        }
    }

    /// Returns the exit code of the process.
    pub const fn code(self) -> u8 {
        self as u8
    }
}

impl From<Verdict> for ExitStatus {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Passed => ExitStatus::Passed,
            Verdict::Inconclusive => ExitStatus::Inconclusive,
            Verdict::Hazard | Verdict::Failed => ExitStatus::Failed,
        }
    }
}

/// The output and the exit status of a command that ran to completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandResult {
    /// Text for standard output.
    pub text: String,
    /// Exit status of the process.
    pub exit: ExitStatus,
    /// Text for standard error, printed after `text`.
    pub notes: String,
}

impl CommandResult {
    /// Creates a result whose exit status follows from the verdict.
    pub fn new(text: String, verdict: Verdict) -> CommandResult {
        CommandResult { text, exit: verdict.into(), notes: String::new() }
    }

    /// Returns the result of a command that checks nothing.
    pub fn plain(text: String) -> CommandResult {
        CommandResult::new(text, Verdict::Passed)
    }

    /// Prints the text and the notes, and returns the exit status. A closed pipe is not an error.
    pub fn print(mut self) -> ExitStatus {
        match std::io::stdout().lock().write_all(for_terminal(&self.text).as_bytes()) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                self.record_write_error(Err(Unwritable::new("standard output".as_ref(), &error)));
            }
            _ => {}
        }
        crate::stderr::write(format_args!("{}", self.notes));
        self.exit
    }

    /// Writes a file that accompanies the text, and records the error, if any.
    pub fn write_file(&mut self, path: &Path, text: &str) {
        self.record_write_error(output::write(path, text.as_bytes()));
    }

    /// Records the error, if any, from writing an output. A violated invariant still determines the
    /// exit code.
    pub fn record_write_error(&mut self, result: Result<(), impl Display>) {
        if let Err(problem) = result {
            self.notes.push_str(&format!("{problem}\n"));
            if self.exit != ExitStatus::Failed {
                self.exit = ExitStatus::Unwritable;
            }
        }
    }
}

/// An error that ends a command without a result.
#[derive(Debug)]
pub struct CommandError {
    /// Exit status of the process.
    pub status: ExitStatus,
    /// The message to print.
    pub cause: Box<dyn Error + Send + Sync>,
}

impl CommandError {
    /// Creates an error with a specific exit status.
    pub fn new(status: ExitStatus, text: String) -> CommandError {
        CommandError { status, cause: text.into() }
    }

    /// Returns the text to print. An error with the status "failed" or "inconclusive" is already a
    /// complete report, and gets no `error:` prefix.
    pub fn text(&self) -> String {
        match self.status {
            ExitStatus::Failed | ExitStatus::Inconclusive => self.cause.to_string(),
            _ => format!("error: {}\n", self.cause),
        }
    }
}

/// Any other error is caused by the arguments or by an input file.
impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for CommandError {
    fn from(error: E) -> Self {
        CommandError { status: ExitStatus::Usage, cause: error.into() }
    }
}

impl From<Unwritable> for CommandError {
    fn from(error: Unwritable) -> Self {
        CommandError::new(ExitStatus::Unwritable, error.to_string())
    }
}
