use stormglass_api::ids::ComponentId;
use stormglass_cluster::observation::Suspicion;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;

use super::*;

fn at(second: u64) -> Instant {
    Instant::ZERO + Span::secs(second)
}

fn fault(number: usize, from: u64, until: u64) -> ActiveFault {
    ActiveFault { number, at: at(from), until: at(until) }
}

/// Builds a restart in which each phase takes one second.
fn restart(fault: usize, began: u64) -> RestartFacts {
    let second = Span::secs(1);
    RestartFacts {
        spared: None,
        generation: fault as u32 + 1,
        reason: RestartReason::Suspected(Name("worker-1".into()), Suspicion::ConnectionLost),
        fault: Some(fault),
        checkpoint: None,
        checkpoint_age: None,
        began: at(began),
        detection: second,
        rescheduling: second,
        restore: second,
        replay: second,
        interrupted: false,
    }
}

fn late([pending, due, done]: [u64; 3], kind: OverdueKind) -> Overdue {
    Overdue { waiting_since: at(pending), due: at(due), done: at(done), kind }
}

fn history<'a>(faults: &'a [ActiveFault], restarts: &'a [RestartFacts]) -> FaultHistory<'a> {
    let (input_ended, ended) = (at(90), at(100));
    let (finished, unfinished) = (at(95), None);
    FaultHistory { faults, restarts, restarts_stop: true, finished, input_ended, ended, unfinished }
}

/// Returns the fault and the seconds per phase of every recovery, without the phase "stalled".
fn phases(history: FaultHistory<'_>, late: &[Overdue]) -> Vec<(Option<usize>, [i64; 6])> {
    let all = history.recoveries_from(late.iter().copied(), &[], None);
    let seconds = |recovery: &RecoveryFacts| {
        [0, 1, 2, 4, 5, 6].map(|phase| recovery.phases()[phase].as_millis() / 1_000)
    };
    all.iter().map(|recovery| (recovery.fault, seconds(recovery))).collect()
}

#[test]
fn a_recovery_lasts_until_the_last_late_output_or_the_end_of_the_replay() {
    let (faults, restarts) = ([fault(1, 10, 10)], [restart(1, 10)]);
    let crash = history(&faults, &restarts);
    assert_eq!(phases(crash, &[]), [(Some(1), [1, 1, 1, 1, 0, 0])]);
    let outputs = [late([5, 15, 25], OverdueKind::Output), late([24, 34, 35], OverdueKind::Output)];
    assert_eq!(phases(crash, &outputs), [(Some(1), [1, 1, 1, 1, 21, 0])]);
    let copies = FaultHistory { restarts_stop: false, ..crash };
    assert_eq!(phases(copies, &[]), [(Some(1), [0; 6])]);
}

#[test]
fn a_fault_during_a_recovery_prolongs_it_and_a_later_one_has_its_own() {
    let faults = [fault(1, 10, 10), fault(2, 20, 20), fault(3, 50, 55)];
    let restarts = [restart(1, 10), restart(2, 20)];
    let outputs = [late([5, 15, 30], OverdueKind::Output), late([29, 52, 56], OverdueKind::Output)];
    let expected = [(Some(1), [2, 2, 2, 2, 12, 0]), (Some(3), [0, 0, 0, 0, 6, 0])];
    assert_eq!(phases(history(&faults, &restarts), &outputs), expected);
}

#[test]
fn a_recovery_begins_with_the_first_fault_that_has_delayed_its_outputs() {
    let faults = [fault(1, 10, 11), fault(2, 30, 31)];
    let outputs = [[12, 13, 35], [9, 14, 40]].map(|times| late(times, OverdueKind::VeryLateOutput));
    assert_eq!(phases(history(&faults, &[]), &outputs), [(Some(1), [0, 0, 0, 0, 30, 0])]);
}

#[test]
fn a_delay_long_after_all_faults_counts_only_if_chance_does_not_explain_it() {
    let faults = [fault(1, 10, 12)];
    let pause = history(&faults, &[]);
    assert_eq!(phases(pause, &[late([50, 51, 52], OverdueKind::Output)]), []);
    assert_eq!(phases(pause, &[late([10, 11, 13], OverdueKind::Execution)]), []);
    let very = [late([50, 51, 60], OverdueKind::VeryLateOutput)];
    assert_eq!(phases(pause, &very), [(Some(1), [0, 0, 0, 0, 50, 0])]);
}

#[test]
fn a_machine_that_stays_away_or_returns_after_all_work_prolongs_nothing() {
    let spread = RestartFacts { reason: RestartReason::Spread, fault: None, ..restart(2, 96) };
    let (faults, restarts) = ([fault(1, 10, 96)], [restart(1, 10), spread]);
    let slight = [late([50, 51, 52], OverdueKind::Output)];
    assert_eq!(phases(history(&faults, &restarts), &slight), [(Some(1), [1, 1, 1, 1, 0, 0])]);
}

#[test]
fn a_slightly_longer_silence_belongs_to_the_last_fault_before_it() {
    let (faults, restarts) = ([fault(1, 10, 10), fault(2, 60, 61)], [restart(1, 10)]);
    let silences = [LongGap { ended: at(70), excess: Span::secs(6), earliest_cause: at(20) }];
    let all = history(&faults, &restarts).recoveries_from([].into_iter(), &silences, None);
    let lengths: Vec<_> = all.iter().map(|recovery| (recovery.fault, recovery.length())).collect();
    assert_eq!(lengths, [(Some(1), Span::secs(4)), (Some(2), Span::secs(6))]);
}

#[test]
fn a_missed_checkpoint_long_after_a_recovery_does_not_prolong_it() {
    let text = "name = 'job'
        topology.name = 'word-count'
        input = { rate = '20/s', words = { count = 3_000, vocabulary = 20 } }
        checkpoint.interval = '5s'";
    let settings: &[&str] = &[];
    let scenario = Scenario::parse_with(text, "", settings).unwrap();
    let publish = |timeliness: &mut Timeliness, seconds: [u64; 2]| {
        for second in seconds {
            timeliness.on_visible(at(second), ComponentId(0), true, None, None);
        }
    };
    let recovery_seconds = |healed: u64, outputs: [u64; 2]| {
        let [mut baseline, mut run] = [(); 2].map(|()| Timeliness::new(&scenario, 1));
        publish(&mut baseline, [0, 10]);
        run.compare_with(baseline.baseline());
        publish(&mut run, outputs);
        let all = history(&[fault(1, 10, healed)], &[restart(1, 10)]).recoveries(&run);
        all[0].length().as_millis() / 1_000
    };
    assert_eq!(recovery_seconds(10, [75, 90]), 4);
    assert_eq!(recovery_seconds(10, [74, 89]), 5, "the recovery is too recent");
    assert_eq!(recovery_seconds(15, [75, 90]), 5, "the fault is too recent");
    assert_eq!(recovery_seconds(10, [75, 91]), 6, "one interval does not explain the gap");
}

#[test]
fn the_last_recovery_of_a_job_that_does_not_finish_is_unknown() {
    let faults = [fault(1, 10, 10), fault(2, 50, 50)];
    let restarts = [restart(1, 10), restart(2, 50)];
    let unfinished = Some(UnknownRecovery::NotRecovered);
    for (restarts, expected) in [(&restarts[..], &[None, unfinished][..]), (&[], &[unfinished])] {
        let history = FaultHistory { unfinished, ..history(&faults, restarts) };
        let all = history.recoveries_from([].into_iter(), &[], None);
        assert_eq!(all.iter().map(|recovery| recovery.unknown).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn the_commit_wait_begins_when_the_tasks_have_caught_up() {
    let last_two = |faults: &[ActiveFault], restarts: &[RestartFacts], work: &[[u64; 3]]| {
        let work = Vec::from_iter(work.iter().map(|times| late(*times, OverdueKind::Execution)));
        let commit = [late([5, 15, 60], OverdueKind::VeryLateOutput)].into_iter();
        let all = history(faults, restarts).recoveries_from(commit, &[], Some(&work));
        [5, 6].map(|phase| all[0].phases()[phase].as_millis() / 1_000)
    };
    let (crash, restarts) = (fault(1, 10, 10), [restart(1, 10), restart(2, 40)]);
    let work = [[10, 10, 20], [40, 41, 45]];
    assert_eq!(last_two(&[crash], &restarts[..1], &[]), [0, 46]);
    assert_eq!(last_two(&[crash], &restarts[..1], &work), [6, 40], "the second delay is noise");
    assert_eq!(last_two(&[crash, fault(2, 40, 43)], &restarts[..1], &work), [31, 15]);
    assert_eq!(last_two(&[crash, fault(2, 40, 40)], &restarts, &work), [7, 35]);
    assert_eq!(last_two(&[fault(1, 10, 15)], &[], &[[11, 12, 20]]), [10, 40]);
}

#[test]
fn a_stall_is_taken_out_of_the_phases_after_the_restore() {
    let (faults, restarts) = ([fault(1, 10, 10)], [restart(1, 10)]);
    let output = [late([5, 15, 40], OverdueKind::Output)].into_iter();
    let recovery = &history(&faults, &restarts).recoveries_from(output, &[], None)[0];
    let stages = stages_with_stalls(recovery, &[at(10)..at(13), at(20)..at(32)]);
    let seconds = |stage: &[Span; 7]| stage.map(|phase| phase.as_millis() / 1_000);
    let expected = [[1, 1, 1, 0, 1, 6, 0], [0, 0, 0, 12, 0, 8, 0]];
    assert_eq!(Vec::from_iter(stages.iter().map(seconds)), expected);
}
