//! The end of a command: its output or its error, and its exit code.

use std::error::Error;
use std::fmt::Display;
use std::io::{ErrorKind, Write};
use std::path::Path;

use stormglass_runner::verdict::Verdict;

use crate::output::{self, Unwritable};

/// The ways in which a command ends. Help, manual and guide print [`ExitStatus::meaning`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    Holds = 0,
    Broken = 1,
    CouldNotJudge = 2,
    Usage = 64,
    Internal = 70,
    Unwritable = 74,
    Interrupted = 130,
    Terminated = 143,
}

impl ExitStatus {
    pub const ALL: [ExitStatus; 8] = [
        ExitStatus::Holds,
        ExitStatus::Broken,
        ExitStatus::CouldNotJudge,
        ExitStatus::Usage,
        ExitStatus::Internal,
        ExitStatus::Unwritable,
        ExitStatus::Interrupted,
        ExitStatus::Terminated,
    ];

    pub const fn label(self) -> &'static str {
        match self {
            ExitStatus::Holds => "holds",
            ExitStatus::Broken => "broken",
            ExitStatus::CouldNotJudge => "not judged",
            ExitStatus::Usage => "usage",
            ExitStatus::Internal => "internal error",
            ExitStatus::Unwritable => "not written",
            ExitStatus::Interrupted => "interrupted",
            ExitStatus::Terminated => "terminated",
        }
    }

    pub const fn meaning(self) -> &'static str {
        match self {
            ExitStatus::Holds => "All checks hold, or the command checks nothing.",
            ExitStatus::Broken => {
                "Broken: a wrong result, a hazard, or a missed threshold or goal."
            }
            ExitStatus::CouldNotJudge => {
                "Not judged: a run, or too many of several runs, have no verdict."
            }
            ExitStatus::Usage => "The command line or a file that it reads is invalid.",
            ExitStatus::Internal => {
                "Stormglass has an internal error. This is no verdict on your code."
            }
            ExitStatus::Unwritable => "A file or standard output could not be written.",
            ExitStatus::Interrupted => "Ctrl-C stopped the command.",
            ExitStatus::Terminated => "SIGTERM stopped the command.",
        }
    }

    pub const fn code(self) -> u8 {
        self as u8
    }
}

impl From<Verdict> for ExitStatus {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Holds => ExitStatus::Holds,
            Verdict::CouldNotJudge => ExitStatus::CouldNotJudge,
            Verdict::Hazard | Verdict::Broken => ExitStatus::Broken,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandResult {
    /// Text for standard output.
    pub text: String,
    pub exit: ExitStatus,
    /// Text for standard error, printed after `text`.
    pub notes: String,
}

impl CommandResult {
    pub fn new(text: String, verdict: Verdict) -> CommandResult {
        CommandResult { text, exit: verdict.into(), notes: String::new() }
    }

    /// Returns the result of a command that checks nothing.
    pub fn plain(text: String) -> CommandResult {
        CommandResult::new(text, Verdict::Holds)
    }

    /// Prints the text and the notes, and returns the exit status. A closed pipe is no error.
    pub fn print(mut self) -> ExitStatus {
        match std::io::stdout().lock().write_all(self.text.as_bytes()) {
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

    /// Records the error, if any, from writing an output. A broken invariant still determines the
    /// exit code.
    pub fn record_write_error(&mut self, result: Result<(), impl Display>) {
        if let Err(problem) = result {
            self.notes.push_str(&format!("{problem}\n"));
            if self.exit != ExitStatus::Broken {
                self.exit = ExitStatus::Unwritable;
            }
        }
    }
}

/// A reason why a command has no result.
#[derive(Debug)]
pub struct CommandError {
    pub status: ExitStatus,
    pub cause: Box<dyn Error + Send + Sync>,
}

impl CommandError {
    pub fn new(status: ExitStatus, text: String) -> CommandError {
        CommandError { status, cause: text.into() }
    }

    /// Returns the text to print. An error that is a verdict is complete already.
    pub fn text(&self) -> String {
        match self.status {
            ExitStatus::Broken | ExitStatus::CouldNotJudge => self.cause.to_string(),
            _ => format!("error: {}\n", self.cause),
        }
    }
}

/// Any other error is a mistake in the arguments or in an input file.
impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for CommandError {
    fn from(mistake: E) -> Self {
        CommandError { status: ExitStatus::Usage, cause: mistake.into() }
    }
}

impl From<Unwritable> for CommandError {
    fn from(error: Unwritable) -> Self {
        CommandError::new(ExitStatus::Unwritable, error.to_string())
    }
}
