//! Tests of time inside a handler, lanes, cores, timers and pauses.

use super::*;
use crate::world::Ended;

#[test]
fn effects_after_work_wait_until_it_is_done() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                cx.send(B, numbered(1));
                cx.spend(Lane(0), Span::millis(3));
                cx.send(B, numbered(2));
                cx.set_timer(Lane(0), Span::millis(1), 9);
            }
        },
        quiet,
    );
    lab.run_until(ms(20));
    let times: Vec<Instant> =
        lab.watcher().lines.iter().filter(|l| l.0.node == B).map(|l| l.0.time).collect();
    assert_eq!(times, [ms(0), ms(1), ms(4)]);
    assert_eq!(lab.time_of(A, "Timer"), ms(4));
}

#[test]
fn a_crash_during_work_loses_unsent_effects() {
    let script: Script = |_, _, event, cx| {
        if let Event::Start = event
            && cx.incarnation() == 1
        {
            cx.send(B, numbered(1));
            cx.spend(Lane(0), Span::millis(10));
            cx.send(B, numbered(2));
            cx.send(A, numbered(3));
            cx.post(Lane(1), numbered(4));
            cx.set_timer(Lane(0), Span::millis(1), 9);
            cx.launch(5, actor(quiet));
        }
    };
    let mut lab = lab(script, quiet);
    lab.run_until(ms(9));
    assert!(lab.apply_fault(Fault::Crash { node: A }).took_effect);
    assert!(!lab.apply_fault(Fault::Crash { node: A }).took_effect);
    lab.apply_fault(Fault::Start { node: A });
    assert_eq!(lab.run_until(ms(100)), Ended::Idle);
    assert_eq!(lab.received(B), [1]);
    assert_eq!(lab.seen(A), ["Start", "Start"]);
    assert_eq!(lab.incarnation(A), 2);
    assert!(!lab.is_up(NodeId::new(0, 5)));

    let mut later = super::lab(script, quiet);
    later.run_until(ms(10));
    later.apply_fault(Fault::Crash { node: A });
    later.run_until(ms(100));
    assert_eq!(later.received(B), [1, 2]);
}

#[test]
fn a_busy_lane_keeps_its_events_in_order_and_others_do_not_wait() {
    let mut lab = lab(
        |_, lane, event, cx| match event {
            Event::Start => {
                for number in 0..3 {
                    cx.post(Lane(1), numbered(number));
                    cx.post(Lane(2), numbered(10 + number));
                }
            }
            Event::Posted { .. } if lane == Lane(1) => cx.spend(lane, Span::millis(5)),
            _ => {}
        },
        quiet,
    );
    lab.run_until(ms(4));
    assert_eq!(lab.received(A), [0, 10, 11, 12]);
    assert_eq!(lab.run_until(ms(50)), Ended::Idle);
    assert_eq!(lab.received(A), [0, 10, 11, 12, 1, 2]);
    assert_eq!(lab.now(), ms(50));
    let last = lab.watcher().lines.last().expect("something was seen").0.time;
    assert_eq!(last, ms(10));
    // The end of work needs no event if nothing is queued on the lane.
    assert_eq!(lab.events(), 2 + 6 + 2);
}

#[test]
fn work_waits_for_a_core() {
    let mut lab = World::new(1, reliable_network(), Log::default());
    lab.add_machine(MachineSpec { cores: 2, ..MachineSpec::default() });
    lab.boot(
        A,
        actor(|_, lane, event, cx| match event {
            Event::Start => (1..=3).for_each(|lane| cx.post(Lane(lane), numbered(0))),
            Event::Posted { .. } if lane != Lane(0) => {
                cx.spend(lane, Span::millis(10));
                cx.post(Lane(0), numbered(u64::from(lane.0)));
            }
            _ => {}
        }),
    );
    lab.run_until(ms(10));
    assert_eq!(lab.received(A), [0, 0, 0, 1, 2]);
    lab.run_until(ms(20));
    assert_eq!(lab.received(A), [0, 0, 0, 1, 2, 3]);
    lab.apply_fault(Fault::SlowCpu { machine: MA, factor_percent: 300, duration: Span::secs(1) });
}

#[test]
fn a_thread_that_works_in_steps_occupies_one_core() {
    let mut lab = World::new(1, reliable_network(), Log::default());
    lab.add_machine(MachineSpec { cores: 2, ..MachineSpec::default() });
    lab.boot(
        A,
        actor(|_, lane, event, cx| match event {
            Event::Start => (1..=2).for_each(|lane| cx.post(Lane(lane), numbered(0))),
            Event::Posted { .. } if lane != Lane(0) => {
                (0..4).for_each(|_| cx.spend(lane, Span::millis(10)));
                cx.post(Lane(0), numbered(u64::from(lane.0)));
            }
            _ => {}
        }),
    );
    lab.run_until(ms(40));
    assert_eq!(lab.received(A), [0, 0, 1, 2]);
}

#[test]
fn a_thread_that_has_slept_gets_a_turn_for_short_work() {
    let mut lab = World::new(1, reliable_network(), Log::default());
    lab.add_machine(MachineSpec { cores: 1, ..MachineSpec::default() });
    lab.boot(
        A,
        actor(|_, lane, event, cx| match event {
            Event::Start => {
                for (lane, at, work) in [(1, 5, 10_000), (2, 6, 1), (3, 6, 1_000)] {
                    cx.set_timer(Lane(lane), Span::secs(at), work);
                }
            }
            Event::Timer { token: work, .. } => {
                cx.spend(lane, Span::millis(work));
                cx.post(Lane(0), numbered(work));
            }
            _ => {}
        }),
    );
    for (until, expected) in [
        (6_100, &[][..]),
        (6_101, &[1]),
        (15_000, &[1, 10_000]),
        (16_000, &[1, 10_000]),
        (16_001, &[1, 10_000, 1_000]),
    ] {
        lab.run_until(ms(until));
        assert_eq!(lab.received(A), expected, "{until}");
    }
}

#[test]
fn a_cancelled_timer_is_never_seen_even_if_it_waited_for_its_lane() {
    let mut lab = lab(
        |me, lane, event, cx| match event {
            Event::Start => {
                let early = cx.set_timer(Lane(1), Span::millis(2), 1);
                let never = cx.set_timer(Lane(0), Span::millis(2), 2);
                assert!(cx.cancel_timer(never) && !cx.cancel_timer(never));
                me.memory.push(early.0);
                cx.post(Lane(1), numbered(0));
                cx.set_timer(Lane(0), Span::millis(3), 3);
            }
            Event::Posted { .. } => cx.spend(lane, Span::millis(5)),
            Event::Timer { token: 3, .. } => {
                let waiting = crate::node::TimerId(me.memory[0]);
                assert!(cx.cancel_timer(waiting) && !cx.cancel_timer(waiting));
            }
            other => panic!("{other:?}"),
        },
        quiet,
    );
    lab.run_until(ms(50));
    assert_eq!(lab.seen(A).len(), 3);
}

#[test]
fn clocks_run_at_their_own_rates() {
    let mut lab = World::new(1, reliable_network(), Log::default());
    let wall_offset = Span::secs(1_000);
    lab.add_machine(MachineSpec { clock_ppm: 100_000, wall_offset, ..MachineSpec::default() });
    lab.boot(
        A,
        actor(|_, _, event, cx| {
            let clocks = (cx.now(), cx.wall_clock());
            note(cx, clocks);
            if let Event::Start = event {
                cx.set_timer(Lane(0), Span::millis(11), 0);
            }
        }),
    );
    lab.run_until(ms(9));
    let step = crate::fault::ClockStep::Back(Span::secs(500));
    lab.apply_fault(Fault::StepClock { machine: MA, step });
    lab.run_until(ms(20));
    assert_eq!(lab.time_of(A, "Timer"), ms(10));
    assert_eq!(lab.seen(A)[3], "(11ms, 500.011s)");
}

#[test]
fn a_paused_process_resumes_with_its_timers() {
    let mut lab = lab(
        |_, _, event, cx| match event {
            Event::Start => {
                cx.set_timer(Lane(0), Span::millis(5), 1);
                cx.set_timer(Lane(3), Span::millis(6), 2);
            }
            _ => cx.spend(Lane(0), Span::millis(1)),
        },
        quiet,
    );
    lab.run_until(ms(1));
    // Of overlapping pauses, the longest wins.
    for millis in [15, 20, 10] {
        assert!(
            lab.apply_fault(Fault::Pause { node: A, duration: Span::millis(millis) }).took_effect
        );
    }
    lab.run_until(ms(60));
    assert_eq!(lab.time_of(A, "Timer"), ms(21));
    assert!(lab.watcher().lines.iter().skip(2).all(|(at, _)| at.time >= ms(21)));
    assert_eq!(lab.seen(A).len(), 3);
}

#[test]
fn a_pause_delays_work_in_progress() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                cx.spend(Lane(0), Span::millis(10));
                cx.send(B, numbered(1));
            }
        },
        quiet,
    );
    lab.run_until(ms(5));
    lab.apply_fault(Fault::Pause { node: A, duration: Span::millis(20) });
    lab.run_until(ms(60));
    assert_eq!(lab.time_of(B, "Datagram"), ms(31));
}

#[test]
fn an_external_message_waits_for_a_busy_lane() {
    let script: Script = |_, lane, event, cx| {
        if let Event::Start = event {
            cx.spend(lane, Span::millis(5));
        }
    };
    let mut lab = lab(script, quiet);
    lab.run_until(ms(1));
    assert!(lab.post(A, numbered(7)));
    lab.run_until(ms(4));
    assert_eq!(lab.received(A), [0; 0], "it is at work");
    lab.run_until(ms(6));
    assert_eq!((lab.received(A), lab.time_of(A, "Posted")), (Vec::from([7]), ms(5)));
    lab.apply_fault(Fault::Crash { node: A });
    assert!(!lab.post(A, numbered(8)), "nobody is there");
}
