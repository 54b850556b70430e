//! The step from findings to the verdict and the exit code.

use stormglass::cli::ExitStatus;
use stormglass_api::ids::{ComponentId, Root};
use stormglass_format::budget::Name;
use stormglass_harness::text::page::{Style, Terminal};
use stormglass_runner::verdict::Verdict::{Broken, CouldNotJudge, Hazard, Holds};
use stormglass_runner::verdict::{Verdict, decide};
use stormglass_scenarios::outcome::{Cause, Findings, RefusedFate, Unjudged, Why};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Share;
use stormglass_verdict::checks::Skipped;
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation};
use stormglass_verdict::pending::{Pending, UnfinishedRun};

#[test]
fn the_first_of_the_worst_findings_decides() {
    // The findings, the verdict, the number of the finding that decides, and the exit code.
    let table: [(&[Verdict], _, _, _); 8] = [
        (&[], Holds, 0, 0),
        (&[Holds], Holds, 0, 0),
        (&[Holds, CouldNotJudge, CouldNotJudge], CouldNotJudge, 2, 2),
        (&[CouldNotJudge, Holds], CouldNotJudge, 1, 2),
        (&[CouldNotJudge, Hazard], Hazard, 2, 1),
        (&[Hazard, CouldNotJudge], Hazard, 1, 1),
        (&[Hazard, Broken, Broken], Broken, 2, 1),
        (&[Broken, Hazard, CouldNotJudge, Holds], Broken, 1, 1),
    ];
    for (findings, verdict, number, code) in table {
        assert_eq!(decide(0, findings.iter().copied().zip(1..)), (verdict, number), "{findings:?}");
        assert_eq!(ExitStatus::from(verdict).code(), code);
    }
    for (unjudged, runs, verdict) in [(0, 0, CouldNotJudge), (1, 9, CouldNotJudge), (1, 10, Holds)]
    {
        assert_eq!(Verdict::of_unjudged(unjudged, runs, Share(100_000)), verdict);
    }
}

fn findings(names: &str) -> Findings {
    let (mut all, text) = (Findings::default(), || UserText(String::new()));
    for name in names.split_whitespace() {
        let mut found = |finding| {
            let (subject, at) = (Subject::Cluster, Instant::ZERO);
            all.violations.push(Violation { subject, finding, at, events: Vec::new() });
        };
        let mut doubt = |cause, why| all.doubts.push(Unjudged::new(cause, why));
        match name {
            "loss" => found(Finding::SkippedRecord { root: Root(1) }),
            "stuck" => {
                let (after, pending) = (Span::secs(60), Pending::Waiting { batches: 1 });
                let what = UnfinishedRun { after, pending, crash_loop: None, obstacle: None };
                found(Finding::Unfinished { what });
            }
            "hazard" => found(Finding::NoCheckpoints { effects: text() }),
            "random" => found(Finding::RehearsalDiffers { seed: 1 }),
            "destroyed" => doubt(Cause::OutOfBudget, Why::NeverDisturbed),
            "overloaded" => doubt(Cause::Overloaded, Why::NeverDisturbed),
            "own-fate" | "drawn-fate" | "input-fate" => all.refused.push(RefusedFate {
                hazard: findings("hazard").violations.remove(0),
                follows_from_input: name == "input-fate",
                has_own_data: name != "drawn-fate",
            }),
            "vacuous" => doubt(Cause::Vacuous, Why::NeverDisturbed),
            "other-job" => {
                doubt(Cause::NotSimulated, Why::NotSimulated { reason: Name(name.into()) })
            }
            "random-child" => doubt(
                Cause::Undecided,
                Why::NotRepeatable { component: ComponentId(0), why: text() },
            ),
            _ => panic!("{name}"),
        }
    }
    all
}

#[test]
fn causes_come_first_and_doubts_void_only_what_rests_on_them() {
    for (found, verdict, reported) in [
        ("", Holds, ""),
        ("vacuous", CouldNotJudge, "vacuous"),
        ("vacuous other-job", CouldNotJudge, "other-job vacuous"),
        ("own-fate vacuous", Hazard, "hazard vacuous"),
        ("own-fate hazard", Hazard, "hazard"),
        ("input-fate stuck", Broken, "stuck"),
        ("own-fate overloaded", CouldNotJudge, "overloaded"),
        ("input-fate overloaded", Hazard, "hazard overloaded"),
        ("own-fate destroyed", Hazard, "hazard destroyed"),
        ("drawn-fate destroyed", CouldNotJudge, "destroyed"),
        ("input-fate other-job", CouldNotJudge, "other-job"),
        ("hazard vacuous", Hazard, "hazard vacuous"),
        ("hazard stuck loss random", Broken, "random loss stuck hazard"),
        ("hazard other-job", CouldNotJudge, "other-job"),
        ("hazard loss other-job", Broken, "loss other-job"),
        ("loss other-job random-child", CouldNotJudge, "random-child other-job"),
    ] {
        let mut all = findings(found);
        assert_eq!((all.decide(), all), (verdict, findings(reported)), "{found}");
    }
}

#[test]
fn a_verdict_has_at_most_two_lines_and_loses_no_word() {
    for clause in ["some word; ", "some word: ", "word "] {
        for times in 1..80 {
            let sentence = clause.repeat(times) + "end";
            let text = Terminal::NONE.headline(Style::Plain, "broken", &sentence);
            assert!(text.lines().take_while(|line| !line.starts_with("details")).count() <= 2);
            assert_eq!(text.matches("word").count(), times);
        }
    }
}

/// A new case needs a law that covers it, not an excuse of its own.
#[test]
fn there_are_at_most_40_reasons_not_to_judge_or_to_skip() {
    let reasons = [Why::NAMES, Skipped::NAMES].concat();
    assert!(reasons.len() <= 40, "{}: {reasons:?}", reasons.len());
}

#[test]
fn a_run_without_faults_explains_a_standstill_and_hides_no_loss() {
    for (found, fault_free, verdict) in [
        ("stuck", "vacuous", CouldNotJudge),
        ("loss", "vacuous", Broken),
        ("stuck", "hazard", Broken),
        ("", "stuck vacuous", Broken),
    ] {
        let mut all = findings(found);
        all.adopt_fault_free(findings(fault_free));
        assert_eq!(all.decide(), verdict, "{found}; {fault_free}");
    }
}
