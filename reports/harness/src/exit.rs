//! Exit codes.

/// Exit status of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// All invariants hold, or the command checks none.
    Holds,
    /// An invariant is broken, or a threshold is missed.
    Broken,
    /// There is no verdict on at least one run.
    CouldNotJudge,
    /// Invalid arguments or input files.
    Usage,
    /// A bug in this program. Never a verdict on the run.
    Internal,
    /// A file or standard output could not be written.
    Unwritable,
    /// Stopped by Ctrl-C.
    Interrupted,
    /// Stopped by SIGTERM.
    Terminated,
}

impl ExitStatus {
    /// Returns the exit code of the process.
    pub const fn code(self) -> u8 {
        match self {
            ExitStatus::Holds => 0,
            ExitStatus::Broken => 1,
            ExitStatus::CouldNotJudge => 2,
            ExitStatus::Usage => 64,
            ExitStatus::Internal => 70,
            ExitStatus::Unwritable => 74,
            ExitStatus::Interrupted => 130,
            ExitStatus::Terminated => 143,
        }
    }
}
