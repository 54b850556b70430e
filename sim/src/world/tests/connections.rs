//! Tests of connections: order, buffers, cuts, timeouts and resets.

use super::*;
use crate::net::conn::SegmentBody;
use crate::node::{CloseReason, ConnId, WriteError};
use crate::world::kernel::Envelope;
use crate::world::{Ended, WorldStep};

/// Connects to B and writes `0..20` when the connection opens.
fn caller(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start => me.memory.push(cx.connect(B).0),
        Event::Opened { conn, .. } => {
            (0..20).for_each(|n| assert!(cx.write(conn, numbered(n)).is_ok()));
        }
        _ => {}
    }
}

fn lossy() -> NetworkSpec {
    let mut network = NetworkSpec::uniform(Span::millis(1), Span::millis(9));
    network.loss_ppm = 300_000;
    network
}

fn numbers(to: u64) -> Vec<u64> {
    (0..to).collect()
}

#[test]
fn opening_takes_a_round_trip_and_early_writes_leave_then() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                let conn = cx.connect(B);
                assert!(cx.write(conn, numbered(0)).is_ok());
                assert!(cx.write(conn, numbered(1)).is_ok());
            }
        },
        |_, _, event, cx| {
            if let Event::Received { conn, .. } = event {
                assert!(cx.write(conn, numbered(9)).is_ok());
            }
        },
    );
    lab.run_until(ms(10));
    assert_eq!(lab.time_of(B, "Accepted"), ms(1));
    assert_eq!(lab.time_of(A, "Opened"), ms(2));
    assert_eq!(lab.time_of(B, "Received"), ms(3));
    assert_eq!(lab.received(B), [0, 1]);
    assert_eq!(lab.received(A), [9, 9]);
}

#[test]
fn connecting_to_an_unused_address_is_refused() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                let conn = cx.connect(C);
                assert!(cx.write(conn, numbered(0)).is_ok());
            }
        },
        quiet,
    );
    assert_eq!(lab.run_until(ms(10)), Ended::Idle);
    assert!(lab.seen(A)[1].contains("Refused"));
    assert_eq!((lab.time_of(A, "Closed"), lab.connections()), (ms(2), 0));
}

#[test]
fn messages_arrive_once_and_in_order_whatever_is_lost() {
    for seed in 0..20 {
        let mut lab = lab_with(lossy(), caller, quiet);
        lab.kernel.rng = crate::draw::rng::RngRoot::new(seed);
        lab.run_until(ms(60_000));
        assert_eq!(lab.received(B), numbers(20), "seed {seed}");
    }
}

#[test]
fn a_cut_holds_what_is_in_flight_and_healing_sends_it_again_in_order() {
    for start in 0..8 {
        for symmetric in [false, true] {
            let mut lab = lab_with(lossy(), caller, quiet);
            lab.run_until(ms(start * 5));
            lab.cut(MA, MB, symmetric, Span::secs(3));
            lab.run_until(ms(1_000));
            let before = lab.received(B).len();
            lab.cut(MA, MB, symmetric, Span::secs(3));
            lab.run_until(ms(3_900));
            assert_eq!(lab.received(B).len(), before, "the second cut still holds");
            lab.run_until(ms(60_000));
            assert_eq!(lab.received(B), numbers(20));
            assert!(!lab.seen(A).iter().any(|text| text.starts_with("Closed")));
        }
    }
}

/// On Linux, a connection with a timeout of 200 ms retransmits after 0.2, 0.6, 1.4, ... seconds.
#[test]
fn with_back_off_data_waits_for_its_next_retransmission() {
    for (cut, resumes) in [(1, 1_400), (20, 25_400), (75, 102_200), (250, 324_600)] {
        let network = NetworkSpec::uniform(Span::millis(1), Span::millis(1));
        let network = NetworkSpec { backs_off: true, ack_timeout: Span::mins(15), ..network };
        let mut lab = lab_with(network, caller, quiet);
        lab.run_until(Instant(2_500_000));
        lab.cut(MA, MB, true, Span::secs(cut));
        lab.run_until(ms(resumes));
        assert_eq!(lab.received(B), Vec::<u64>::new());
        lab.run_until(ms(resumes + 5));
        assert_eq!(lab.received(B), numbers(20));
    }
}

#[test]
fn the_cut_says_how_many_messages_it_met() {
    let mut lab = lab(caller, quiet);
    lab.run_until(Instant(2_500_000));
    assert_eq!(lab.cut(MA, MB, true, Span::millis(10)).messages_lost, 20);
    lab.run_until(ms(13));
    assert_eq!(lab.received(B), Vec::<u64>::new());
    lab.run_until(ms(14));
    assert_eq!(lab.received(B), numbers(20));
}

#[test]
fn each_end_times_out_by_its_own_data_and_the_other_learns_when_it_sends() {
    let idle: Script = |me, _, event, cx| match event {
        Event::Start => me.memory.push(cx.connect(B).0),
        Event::Opened { .. } => {
            cx.set_timer(Lane(0), Span::millis(8), 0);
        }
        Event::Timer { .. } => {
            assert!(cx.write(ConnId(me.memory[0]), numbered(1)).is_ok());
        }
        _ => {}
    };
    let mut lab = lab(idle, |_, _, event, cx| match event {
        Event::Accepted { conn, .. } => {
            cx.set_timer(Lane(0), Span::secs(30), conn.0);
        }
        Event::Timer { token, .. } => {
            assert!(cx.write(ConnId(token), numbered(2)).is_ok());
        }
        _ => {}
    });
    lab.run_until(ms(5));
    lab.cut(MA, MB, true, Span::secs(40));
    lab.run_until(ms(39_000));
    assert!(lab.seen(A).last().is_some_and(|text| text.contains("TimedOut")));
    assert_eq!(lab.time_of(A, "Closed"), ms(15_010));
    assert!(!lab.seen(B).iter().any(|text| text.starts_with("Closed")));
    assert_eq!(lab.run_until(ms(50_000)), Ended::Idle);
    assert!(lab.seen(B).last().is_some_and(|text| text.contains("Reset")));
    assert_eq!((lab.time_of(B, "Closed"), lab.connections()), (ms(40_006), 0));
}

#[test]
fn without_acknowledgements_data_arrives_and_its_sender_times_out() {
    let mut lab = lab(caller, quiet);
    lab.run_until(Instant(2_500_000));
    lab.cut(MB, MA, false, Span::secs(60));
    lab.run_until(ms(59_000));
    assert_eq!(lab.received(B), numbers(20));
    assert_eq!(lab.time_of(A, "Closed"), ms(15_002));
    assert!(lab.time_of(B, "Closed") < ms(15_010), "the reset passes the way that is open");
}

#[test]
fn a_request_that_never_passes_times_out() {
    let mut lab = lab(caller, quiet);
    lab.cut(MA, MB, true, Span::secs(60));
    assert_eq!(lab.run_until(ms(70_000)), Ended::Idle);
    assert_eq!(lab.time_of(A, "Closed"), ms(15_000));
    assert_eq!((lab.seen(B), lab.connections()), (Vec::from(["Start"]), 0));
}

/// Regression test. A worker wrote a few bytes and then a megabyte of state. The buffer was less
/// than half full, so `Writable` and a refused write alternated forever at the same instant.
#[test]
fn a_refused_write_waits_until_it_fits() {
    const SIZES: [u64; 8] = [450, 600, 450, 900, 450, 1_000, 450, 50_000];
    let mut network = reliable_network();
    network.send_buffer = 1_000;
    let mut lab = lab_with(
        network,
        |me, _, event, cx| {
            if let Event::Opened { conn, .. } | Event::Writable { conn } = event {
                while let Some(size) = SIZES.get(me.memory.len()) {
                    let number = me.memory.len() as u64;
                    let Ok(()) = cx.write(conn, Numbered { number, size: *size, lane: 0 }) else {
                        return;
                    };
                    me.memory.push(number);
                }
            } else if let Event::Start = event {
                cx.connect(B);
            }
        },
        quiet,
    );
    assert_eq!(lab.run_until(ms(100)), Ended::Idle);
    assert_eq!(lab.received(B), numbers(8));
}

#[test]
fn a_full_buffer_refuses_and_says_when_there_is_room() {
    let mut network = reliable_network();
    network.send_buffer = 1_000;
    let mut lab = lab_with(
        network,
        |me, _, event, cx| {
            if let Event::Opened { conn, .. } | Event::Writable { conn } = event {
                loop {
                    let next = me.memory.len() as u64;
                    match cx.write(conn, numbered(next)) {
                        Ok(()) => me.memory.push(next),
                        Err(WriteError::Full(back)) => return assert_eq!(back, numbered(next)),
                        Err(WriteError::Gone(_)) => panic!("it is open"),
                    }
                }
            } else if let Event::Start = event {
                cx.connect(B);
            }
        },
        quiet,
    );
    lab.run_until(Instant(3_100_000));
    assert_eq!(lab.received(B), numbers(10));
    let after = lab.run_until(ms(103));
    assert_eq!(after, Ended::Reached);
    let received = lab.received(B);
    assert_eq!(received, numbers(received.len() as u64));
    // One full buffer per round trip of 2 ms.
    assert!((450..=520).contains(&received.len()), "{}", received.len());
    // A cut stops the flow, and healing resumes it.
    lab.cut(MA, MB, true, Span::millis(50));
    lab.run_until(ms(153));
    let during = lab.received(B).len();
    lab.run_until(ms(203));
    assert!(during <= received.len() + 10 && lab.received(B).len() > during + 200);
}

#[test]
fn closing_in_good_order_delivers_everything_first() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                let conn = cx.connect(B);
                (0..5).for_each(|n| assert!(cx.write(conn, numbered(n)).is_ok()));
                cx.close(conn);
                assert!(matches!(cx.write(conn, numbered(9)), Err(WriteError::Gone(_))));
            }
        },
        |_, _, event, cx| {
            if let Event::Received { conn, .. } = event {
                let _ = cx.write(conn, numbered(77));
            }
        },
    );
    assert_eq!(lab.run_until(ms(20)), Ended::Idle);
    assert_eq!(lab.received(B), numbers(5));
    assert!(lab.seen(B).last().is_some_and(|text| text.contains("reason: Closed")));
    assert_eq!((lab.seen(A), lab.connections()), (Vec::from(["Start"]), 0));
}

#[test]
fn a_crash_resets_after_what_was_sent_and_the_next_incarnation_gets_no_old_data() {
    let mut lab = lab(caller, |_, _, event, cx| match event {
        Event::Accepted { conn, .. } if cx.incarnation() == 1 => {
            (0..3).for_each(|n| assert!(cx.write(conn, numbered(n)).is_ok()));
            cx.spend(Lane(0), Span::millis(5));
            assert!(cx.write(conn, numbered(3)).is_ok());
        }
        _ => {}
    });
    lab.run_until(ms(1));
    lab.apply_fault(Fault::Crash { node: B });
    lab.apply_fault(Fault::Start { node: B });
    assert_eq!(lab.run_until(ms(100)), Ended::Idle);
    assert_eq!(lab.received(A), [0, 1, 2]);
    assert!(lab.seen(A).last().is_some_and(|text| text.contains("Reset")));
    assert_eq!(lab.time_of(A, "Closed").since(lab.time_of(A, "Received")), Span(3));
    assert_eq!(lab.seen(B).len(), 3, "start, accepted, start");
    assert_eq!(lab.connections(), 0);
}

#[test]
fn processes_of_one_machine_see_resets_too() {
    let peer = NodeId::new(0, 1);
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                cx.connect(NodeId::new(0, 1));
            }
        },
        quiet,
    );
    lab.boot(peer, actor(quiet));
    lab.run_until(ms(1));
    lab.cut(MA, MA, true, Span::secs(9));
    lab.apply_fault(Fault::Crash { node: peer });
    lab.run_until(ms(2));
    assert!(lab.seen(A).last().is_some_and(|text| text.contains("Reset")));
}

#[test]
fn a_crash_behind_a_cut_is_learnt_when_it_heals() {
    let mut lab = lab(caller, quiet);
    lab.run_until(ms(50));
    lab.cut(MA, MB, true, Span::secs(5));
    lab.apply_fault(Fault::Crash { node: B });
    lab.run_until(ms(5_049));
    assert!(!lab.seen(A).iter().any(|text| text.starts_with("Closed")));
    lab.run_until(ms(5_052));
    assert_eq!(lab.time_of(A, "Closed"), ms(5_051));
}

#[test]
fn a_machine_dies_silently_and_answers_with_resets_when_it_is_back() {
    let mut lab = lab(caller, quiet);
    lab.run_until(Instant(2_500_000));
    let effect = lab.apply_fault(Fault::CrashMachine { machine: MB });
    assert_eq!((effect.processes_lost, effect.messages_lost), (1, 20));
    let mut other = lab.clone();
    lab.run_until(ms(5_000));
    assert!(!lab.seen(A).iter().any(|text| text.starts_with("Closed")));
    lab.apply_fault(Fault::StartMachine { machine: MB });
    lab.run_until(ms(5_010));
    assert!(lab.seen(A).last().is_some_and(|text| text.contains("Reset")));
    assert_eq!((lab.seen(B).len(), lab.incarnation(B)), (3, 2));
    assert_eq!(lab.connections(), 0);
    // If the machine stays down, the connection times out.
    other.run_until(ms(60_000));
    assert_eq!(other.time_of(A, "Closed"), ms(15_002));
    assert!(other.seen(A).last().is_some_and(|text| text.contains("TimedOut")));
}

#[test]
fn both_ends_may_die_at_once() {
    let mut lab = lab(caller, quiet);
    lab.run_until(Instant(2_500_000));
    lab.apply_fault(Fault::Crash { node: A });
    lab.apply_fault(Fault::Crash { node: B });
    assert_eq!(lab.connections(), 0);
    assert_eq!(lab.run_until(ms(100)), Ended::Idle);
    let reason = CloseReason::Reset;
    assert_ne!(reason, CloseReason::TimedOut);
}

#[test]
fn an_acceptor_learns_of_a_crash_whenever_it_comes() {
    let eager: Script = |me, _, event, cx| match event {
        Event::Start if cx.incarnation() == 1 => {
            me.memory.push(cx.connect(B).0);
            cx.set_timer(Lane(0), Span::micros(300), 0);
        }
        Event::Timer { .. } => {
            let _ = cx.write(ConnId(me.memory[0]), numbered(1));
            cx.set_timer(Lane(0), Span::micros(300), 0);
        }
        _ => {}
    };
    for at in 1..200 {
        let mut lab =
            lab_with(NetworkSpec::uniform(Span::millis(1), Span::millis(9)), eager, quiet);
        lab.kernel.rng = crate::draw::rng::RngRoot::new(at);
        lab.run_until(Instant(at * 100_000));
        lab.apply_fault(Fault::Crash { node: A });
        assert_eq!(lab.run_until(ms(100)), Ended::Idle);
        assert_eq!(lab.connections(), 0, "crashed at {at}00 us");
        let count = |what: &str| lab.seen(B).iter().filter(|t| t.starts_with(what)).count();
        assert_eq!(count("Accepted"), count("Closed"), "crashed at {at}00 us");
    }
}

/// Most messages take a fast path that bypasses the kernel's general handling of segments.
#[test]
fn the_fast_path_agrees_with_the_general_path() {
    let slow: Script = |me, _, event, cx| {
        if let Event::Received { conn, .. } = event {
            cx.spend(Lane(0), Span::micros(400));
            me.memory.push(conn.0);
            if me.memory.len() == 12 {
                cx.close(conn);
            }
        }
    };
    let (mut fast, mut general) = (0, 0);
    for crash_after in 0..40 {
        let mut lab = lab_with(lossy(), caller, slow);
        while lab.step() != WorldStep::Idle {
            if lab.events() == crash_after {
                lab.apply_fault(Fault::Crash { node: B });
                lab.apply_fault(Fault::Start { node: B });
            }
            for envelope in lab.kernel.queue.items() {
                let Envelope::Segment { conn, pipe, body } = envelope else { continue };
                let SegmentBody::Data(message) = body else { continue };
                let Some(taken) = lab.kernel.ready_receiver(*conn, *pipe, message) else {
                    general += 1;
                    continue;
                };
                fast += 1;
                let delivery = lab.kernel.clone().on_segment(*conn, (*pipe).into(), body.clone());
                let Some((slot, lane, Event::Received { peer, .. })) = delivery else {
                    panic!("after a crash at event {crash_after}: {delivery:?}");
                };
                assert_eq!((slot, lane, peer), taken);
                assert!(!lab.is_lane_busy(B, lane));
            }
        }
    }
    assert!(fast > 0 && general > 0, "{fast} and {general} messages");
}

/// Writes 0 after 10 ms of work. Meanwhile, an idle lane writes 1.
fn two_writers(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start => me.memory.push(cx.connect(B).0),
        Event::Opened { conn, .. } => {
            cx.set_timer(Lane(1), Span::millis(1), 9);
            cx.spend(Lane(0), Span::millis(10));
            assert!(cx.write(conn, numbered(0)).is_ok());
        }
        Event::Timer { .. } => assert!(cx.write(ConnId(me.memory[0]), numbered(1)).is_ok()),
        _ => {}
    }
}

#[test]
fn a_message_behind_an_unsent_one_is_unsent() {
    let received_after = |fault: Fault| {
        let mut lab = lab(two_writers, quiet);
        lab.run_until(ms(5));
        assert_eq!(lab.time_of(A, "Timer"), ms(3));
        lab.apply_fault(fault);
        lab.run_until(ms(100));
        lab.received(B)
    };
    assert!(received_after(Fault::Crash { node: A }).is_empty());
    assert_eq!(received_after(Fault::Pause { node: A, duration: Span::millis(20) }), [0, 1]);
}
