//! A campaign as JUnit XML.
//!
//! Each scenario is a suite. The first test case is the scenario itself, and each kind of failure
//! adds another. Test case names do not depend on seeds or shards, so that CI can track their
//! history.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::subject::ReportedFailure;
use super::tally::{FailureGroup, Tally};
use crate::text::words::plural;

#[cfg(test)]
mod tests;

pub(super) fn xml(suites: impl Iterator<Item = TestSuite>) -> String {
    let mut report = Report::unnamed();
    report.add_test_suites(suites);
    report.to_string().expect("writing to memory cannot fail")
}

pub(super) fn suite(tally: &Tally, time: Duration, failures: &[ReportedFailure]) -> TestSuite {
    let mut suite = TestSuite::new(&tally.scenario);
    suite.set_time(time);
    let mut add = |name: &str, time, status| {
        let mut case = TestCase::new(name, status);
        case.set_classname(&tally.scenario).set_time(time);
        suite.add_test_case(case);
    };
    add(&tally.scenario, time, scenario_status(tally));
    for failure in failures {
        add(&failure.name(), Duration::ZERO, failure_status(tally, failure));
    }
    if !tally.missing.is_empty() {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_message(format!("no result of seeds {}", tally.missing));
        add("all shards", Duration::ZERO, status);
    } else if let Some((_, gap)) = tally.gap().filter(|_| tally.broken == 0) {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        status.set_message(gap);
        add("coverage", Duration::ZERO, status);
    }
    suite
}

fn scenario_status(tally: &Tally) -> TestCaseStatus {
    match (tally.holds, tally.broken) {
        (0, 0) => {
            let mut status = TestCaseStatus::skipped();
            status.set_message(
                tally.unjudged.first().map_or("nothing ran", |group| &group.reason.why),
            );
            status
        }
        (_, 0) => TestCaseStatus::success(),
        (_, broken) => {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
            let message = format!("{broken} of {} broken", plural(tally.runs, "run"));
            status.set_type("broken").set_message(message);
            status
        }
    }
}

fn failure_status(tally: &Tally, failure: &ReportedFailure) -> TestCaseStatus {
    let (FailureGroup { signature, seed, sentence, .. }, replay) =
        (&failure.group, &failure.replay);
    let text = format!("{}, e.g. seed {seed}\n{sentence}\n{replay}", failure.format_runs(tally));
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
    status.set_type(signature.invariant.to_string()).set_message(sentence).set_description(text);
    status
}
