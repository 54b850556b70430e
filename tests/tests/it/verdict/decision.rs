//! Tests how findings determine the verdict and the exit code.

use stormglass::cli::ExitStatus;
use stormglass_api::ids::{ComponentId, Root};
use stormglass_format::budget::Name;
use stormglass_harness::text::page::{Style, Terminal};
use stormglass_runner::verdict::Verdict::{Failed, Hazard, Inconclusive, Passed};
use stormglass_runner::verdict::{Verdict, decide};
use stormglass_scenarios::excuses::EXCUSES;
use stormglass_scenarios::excuses::general::{NotSimulated, OwnData};
use stormglass_scenarios::outcome::{Cause, InconclusiveReason, RunFindings, Why};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Share;
use stormglass_verdict::checks::Skipped;
use stormglass_verdict::decision;
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation};
use stormglass_verdict::pending::{Pending, UnfinishedRun};

#[test]
fn the_first_of_the_worst_findings_decides() {
    // The findings, the verdict, the number of the finding that decides, and the exit code.
    let table: [(&[Verdict], _, _, _); 8] = [
        (&[], Passed, 0, 0),
        (&[Passed], Passed, 0, 0),
        (&[Passed, Inconclusive, Inconclusive], Inconclusive, 2, 2),
        (&[Inconclusive, Passed], Inconclusive, 1, 2),
        (&[Inconclusive, Hazard], Hazard, 2, 1),
        (&[Hazard, Inconclusive], Hazard, 1, 1),
        (&[Hazard, Failed, Failed], Failed, 2, 1),
        (&[Failed, Hazard, Inconclusive, Passed], Failed, 1, 1),
    ];
    for (findings, verdict, number, code) in table {
        assert_eq!(decide(0, findings.iter().copied().zip(1..)), (verdict, number), "{findings:?}");
        assert_eq!(ExitStatus::from(verdict).code(), code);
    }
    for (inconclusive, runs, verdict) in
        [(0, 0, Inconclusive), (1, 9, Inconclusive), (1, 10, Passed)]
    {
        assert_eq!(Verdict::of_inconclusive(inconclusive, runs, Share(100_000)), verdict);
    }
}

fn findings(names: &str) -> RunFindings {
    let mut all = RunFindings::default();
    let text = || UserText(String::new());
    let refusal = |rule: &str| Finding::OutcomeRefused {
        rule: Name(rule.into()),
        count: 1,
        effect: Name("record lost".into()),
        place: Name("orders".into()),
        detail: None,
    };
    for name in names.split_whitespace() {
        let mut found = |finding| {
            let (subject, at) = (Subject::Cluster, Instant::ZERO);
            all.violations.push(Violation { subject, finding, at, events: Vec::new() });
        };
        let mut add_reason =
            |cause, why| all.inconclusive_reasons.push(InconclusiveReason::new(cause, why));
        match name {
            "loss" => found(Finding::SkippedRecord { root: Root(1) }),
            "stuck" => {
                let (after, pending) = (Span::secs(60), Pending::Waiting { batches: 1 });
                let what = UnfinishedRun { after, pending, crash_loop: None, obstacle: None };
                found(Finding::Unfinished { what });
            }
            "hazard" => found(Finding::NoCheckpoints { effects: text() }),
            "random" => found(Finding::RehearsalDiffers { seed: 1 }),
            "destroyed" => add_reason(Cause::OutOfBudget, Why::NeverDisturbed),
            "overloaded" => add_reason(Cause::Overloaded, Why::NeverDisturbed),
            "removal" => found(refusal("retention")),
            "input-loss" => found(refusal("parse-errors")),
            "own" => all.evidence.add(OwnData),
            "vacuous" => add_reason(Cause::Vacuous, Why::NeverDisturbed),
            "other-job" => {
                let input = NotSimulated(Name(name.into()));
                all.inconclusive_reasons.push(input.reason());
                all.evidence.add(input);
            }
            "random-child" => add_reason(
                Cause::Undecided,
                Why::NotRepeatable { component: ComponentId(0), why: text() },
            ),
            _ => panic!("{name}"),
        }
    }
    all
}

#[test]
fn causes_come_first_and_reasons_excuse_only_what_rests_on_them() {
    for (found, verdict, reported) in [
        ("", Passed, ""),
        ("vacuous", Inconclusive, "vacuous"),
        ("vacuous other-job", Inconclusive, "other-job vacuous"),
        ("own removal vacuous", Hazard, "removal vacuous"),
        ("own removal hazard", Hazard, "removal hazard"),
        ("input-loss stuck", Failed, "stuck"),
        ("own removal overloaded", Inconclusive, "overloaded"),
        ("input-loss overloaded", Hazard, "input-loss overloaded"),
        ("own removal destroyed", Hazard, "removal destroyed"),
        ("removal destroyed", Inconclusive, "destroyed"),
        ("input-loss other-job", Inconclusive, "other-job"),
        ("hazard vacuous", Hazard, "hazard vacuous"),
        ("hazard stuck loss random", Failed, "random loss stuck hazard"),
        ("hazard other-job", Inconclusive, "other-job"),
        ("hazard loss other-job", Failed, "loss other-job"),
        ("loss other-job random-child", Inconclusive, "random-child other-job"),
    ] {
        let (decided, all) = decision::decide(findings(found), EXCUSES);
        let expected = findings(reported);
        assert_eq!(decided, verdict, "{found}");
        assert_eq!(all.violations, expected.violations, "{found}");
        assert_eq!(all.inconclusive_reasons, expected.inconclusive_reasons, "{found}");
        let kept = all.violations.len() + all.excused.len();
        assert_eq!(kept, findings(found).violations.len(), "{found}: nothing is deleted");
        assert_eq!(decision::decide(all.clone(), EXCUSES), (verdict, all), "{found}");
    }
}

#[test]
fn a_verdict_has_at_most_two_lines_and_loses_no_word() {
    for clause in ["some word; ", "some word: ", "word ", "(a, word) "] {
        for times in 1..80 {
            let sentence = clause.repeat(times) + "end";
            let text = Terminal::NONE.headline(Style::Plain, "failed", &sentence);
            assert!(text.lines().take_while(|line| !line.starts_with("details")).count() <= 2);
            assert_eq!(text.matches("word").count(), times);
            let first = text.split("details").next().unwrap();
            assert_eq!(first.matches('(').count(), first.matches(')').count(), "{text}");
        }
    }
}

/// A new situation needs a general rule that covers it, not a reason of its own.
#[test]
fn there_are_at_most_40_reasons_to_be_inconclusive_or_to_skip() {
    let reasons = [Why::NAMES, Skipped::NAMES].concat();
    assert!(reasons.len() <= 40, "{}: {reasons:?}", reasons.len());
}

#[test]
fn a_run_without_faults_explains_a_stall_and_hides_no_loss() {
    for (found, fault_free, verdict) in [
        ("stuck", "vacuous", Inconclusive),
        ("loss", "vacuous", Failed),
        ("stuck", "hazard", Failed),
        ("", "stuck vacuous", Failed),
    ] {
        let mut all = findings(found);
        all.adopt_fault_free(findings(fault_free));
        assert_eq!(decision::decide(all, EXCUSES).0, verdict, "{found}; {fault_free}");
    }
}
