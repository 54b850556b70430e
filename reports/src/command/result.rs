//! The output and exit status of a command, and its errors.

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::exit::CommandError;
pub use stormglass_harness::exit::{CommandResult, ExitStatus};
use stormglass_harness::output::Unwritable;
use stormglass_scenarios::outcome::Verdict;

pub const fn exit_status(verdict: &Verdict) -> ExitStatus {
    match verdict {
        Verdict::Holds => ExitStatus::Holds,
        Verdict::Broken { .. } => ExitStatus::Broken,
        Verdict::CouldNotJudge(_) => ExitStatus::CouldNotJudge,
    }
}

pub(crate) fn junit_status(exit: ExitStatus) -> TestCaseStatus {
    match exit {
        ExitStatus::Holds => TestCaseStatus::success(),
        ExitStatus::Broken => TestCaseStatus::non_success(NonSuccessKind::Failure),
        _ => TestCaseStatus::skipped(),
    }
}

pub(crate) fn junit_case(name: &str, exit: ExitStatus, message: &str, text: String) -> TestCase {
    let mut status = junit_status(exit);
    status.set_message(message).set_description(&text);
    let mut case = TestCase::new(name, status);
    case.set_system_out(text);
    case
}

/// Renders the test cases of a job as one suite.
pub(crate) fn junit_xml(job: &str, cases: Vec<TestCase>) -> String {
    let mut suite = TestSuite::new(job);
    for mut case in cases {
        case.set_classname(job);
        suite.add_test_case(case);
    }
    Report::unnamed().add_test_suite(suite).to_string().expect("writing to memory cannot fail")
}

/// Error that prevents a command from producing a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub problem: Box<Diagnostic>,
    pub exit: ExitStatus,
}

impl From<Diagnostic> for Error {
    fn from(problem: Diagnostic) -> Error {
        let exit = if problem.is_unjudged { ExitStatus::CouldNotJudge } else { ExitStatus::Usage };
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
        let exit = if problem.is_unjudged { ExitStatus::CouldNotJudge } else { status };
        Error { problem, exit }
    }
}
