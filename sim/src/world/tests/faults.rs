//! Tests of faults on datagrams, single messages and links, and of invalid injections.

use super::*;
use crate::fault::{ArmedId, FaultError, Impairment, Links, MessageAction};
use crate::node::ConnId;
use crate::world::Ended;

/// Sends eight numbered datagrams to B, one per millisecond.
fn ticker(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start => {
            cx.set_timer(Lane(0), Span::millis(1), 0);
        }
        Event::Timer { .. } if me.memory.len() < 8 => {
            let number = me.memory.len() as u64;
            me.memory.push(number);
            cx.send(B, numbered(number));
            cx.set_timer(Lane(0), Span::millis(1), 0);
        }
        _ => {}
    }
}

/// Replies to each datagram with twice its number.
fn doubler(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if let Event::Datagram { from, message } = event {
        cx.send(from, numbered(message.number * 2));
    }
}

fn with_message_fault(nth: u64, action: MessageAction) -> TestWorld {
    let mut lab = lab(ticker, doubler);
    let effect = lab.apply_fault(Fault::Message { from: A, to: B, nth, action });
    assert_eq!((effect.took_effect, effect.armed), (false, Some(ArmedId(0))));
    assert_eq!(lab.armed_hits(ArmedId(0)), 0);
    assert_eq!(lab.run_until(ms(100)), Ended::Idle);
    assert_eq!(lab.armed_hits(ArmedId(0)), 1);
    lab
}

#[test]
fn one_datagram_is_dropped_delayed_doubled_or_never_answered() {
    let dropped = with_message_fault(3, MessageAction::Drop);
    assert_eq!(dropped.received(B), [0, 1, 3, 4, 5, 6, 7]);
    let delayed = with_message_fault(1, MessageAction::Delay(Span::micros(2_500)));
    assert_eq!(delayed.received(B), [1, 2, 0, 3, 4, 5, 6, 7]);
    let doubled = with_message_fault(8, MessageAction::Duplicate);
    assert_eq!(doubled.received(B), [0, 1, 2, 3, 4, 5, 6, 7, 7]);
    let unanswered = with_message_fault(2, MessageAction::LoseReply);
    assert_eq!(unanswered.received(B), [0, 1, 2, 3, 4, 5, 6, 7]);
    // The next reply, which is dropped, answers the previous datagram and was still pending.
    assert_eq!(unanswered.received(A).len(), 7);
}

fn requester(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start => me.memory.push(cx.connect(B).0),
        Event::Opened { conn, .. } | Event::Received { conn, .. } => {
            let number = me.memory.len() as u64;
            me.memory.push(number);
            if number <= 5 {
                assert!(cx.write(conn, numbered(number)).is_ok());
            }
        }
        _ => {}
    }
}

fn echo(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if let Event::Received { conn, message, .. } = event {
        assert!(cx.write(conn, message).is_ok());
    }
}

#[test]
fn one_message_of_a_connection_is_retransmitted_delayed_or_never_answered() {
    let run = |action| {
        let mut lab = lab(requester, echo);
        lab.apply_fault(Fault::Message { from: A, to: B, nth: 3, action });
        lab.run_until(ms(1_000));
        assert_eq!(lab.armed_hits(ArmedId(0)), 1);
        lab
    };
    for action in [MessageAction::Drop, MessageAction::Delay(Span::millis(200))] {
        let lab = run(action);
        assert_eq!(lab.received(A), [1, 2, 3, 4, 5]);
        let last = lab.watcher().lines.last().expect("an echo").0.time;
        assert_eq!(last, ms(2 + 10 + 200));
    }
    assert_eq!(run(MessageAction::Duplicate).received(B), [1, 2, 3, 4, 5]);
    let broken = run(MessageAction::LoseReply);
    assert_eq!((broken.received(B), broken.received(A)), (Vec::from([1, 2, 3]), Vec::from([1, 2])));
    for node in [A, B] {
        assert!(broken.seen(node).last().is_some_and(|text| text.contains("Reset")));
    }
    assert_eq!(broken.connections(), 0);
}

#[test]
fn datagrams_meet_a_cut_at_departure_in_flight_and_at_arrival() {
    let mut lab = lab(ticker, quiet);
    // 0 leaves at 1 and arrives at 2; 1 leaves at 2; 2 at 3; 3 at 4; 4 at 5
    lab.run_until(Instant(2_100_000));
    let effect = lab.cut(MA, MB, false, Span::micros(100));
    assert_eq!((effect.took_effect, effect.messages_lost), (true, 1));
    lab.run_until(Instant(3_900_000));
    assert_eq!(lab.cut(MA, MB, false, Span::micros(200)).messages_lost, 1);
    lab.run_until(ms(50));
    assert_eq!(lab.received(B), [0, 4, 5, 6, 7]);
}

#[test]
fn cuts_of_a_link_add_up_and_one_way_is_one_way() {
    let mut lab = lab(ticker, doubler);
    lab.run_until(Instant(500_000));
    lab.cut(MA, MB, false, Span::millis(2));
    lab.cut(MA, MB, true, Span::millis(4));
    lab.run_until(ms(50));
    assert_eq!(lab.received(B), [4, 5, 6, 7]);
    assert_eq!(lab.received(A), [8, 10, 12, 14]);
    let mut back = super::lab(ticker, doubler);
    back.cut(MB, MA, false, Span::secs(1));
    back.run_until(ms(50));
    assert_eq!((back.received(B).len(), back.received(A).len()), (8, 0));
}

#[test]
fn clogs_and_slow_links_add_their_latency_for_their_time() {
    let mut lab = lab(ticker, quiet);
    let extra = Span::millis(10);
    let (impairment, duration) = (Impairment::slow(extra), Span::micros(1_500));
    let clog = Fault::Impair { links: Links::Of(MB), impairment, duration };
    assert!(lab.apply_fault(clog).took_effect);
    let (links, duration) = (Links::one(MB, MA), Span::secs(1));
    lab.apply_fault(Fault::Impair { links, impairment, duration });
    lab.run_until(ms(50));
    assert_eq!(lab.received(B), [1, 2, 3, 4, 5, 6, 7, 0]);
    assert_eq!(lab.watcher().lines.last().expect("seen").0.time, ms(12));
}

#[test]
fn nics_queue() {
    let mut lab = World::new(1, reliable_network(), Log::default());
    let slow = MachineSpec { nic: Some(100_000), ..MachineSpec::default() };
    lab.add_machine(slow);
    lab.add_machine(MachineSpec::default());
    lab.boot(B, actor(quiet));
    lab.boot(
        A,
        actor(|_, _, event, cx| {
            if let Event::Start = event {
                (0..4).for_each(|n| cx.send(B, numbered(n)));
            }
        }),
    );
    lab.run_until(ms(50));
    let times: Vec<Instant> = lab.watcher().lines[2..].iter().map(|l| l.0.time).collect();
    assert_eq!(times, [ms(2), ms(3), ms(4), ms(5)]);
}

/// Records both of its clocks once per local millisecond.
fn clock_logger(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if matches!(event, Event::Start | Event::Timer { .. }) {
        cx.observe(Note(format!("shows {} and {}", cx.now(), cx.wall_clock())));
        cx.set_timer(Lane(0), Span::millis(1), 0);
    }
}

#[test]
fn a_drifting_clock_runs_faster_for_its_time() {
    let mut lab = lab(clock_logger, quiet);
    lab.run_until(Instant(1_500_000));
    let duration = Span::millis(2);
    let drift = Fault::DriftClock { machine: MA, ppm: 1_000_000, duration };
    assert!(lab.apply_fault(drift).took_effect);
    lab.run_until(Instant(5_000_000));
    let shown = lab.watcher().lines.iter().filter(|line| line.1.contains("shows"));
    let seen: Vec<(u64, &str)> =
        shown.map(|line| (line.0.time.nanos() / 1_000, line.1.as_str())).collect();
    let expected = [
        (0, "shows 0s and 0s"),
        (1_000, "shows 1ms and 1ms"),
        // The timer was set before the drift, but follows the clock's current rate.
        (1_750, "shows 2ms and 2ms"),
        (2_250, "shows 3ms and 3ms"),
        (2_750, "shows 4ms and 4ms"),
        (3_250, "shows 5ms and 5ms"),
        (4_000, "shows 6ms and 6ms"),
        (5_000, "shows 7ms and 7ms"),
    ];
    assert_eq!(seen, expected);
}

#[test]
fn invalid_faults_are_refused_or_have_no_effect() {
    let mut lab = lab(quiet, quiet);
    lab.run_until(ms(1));
    let before = lab.digest();
    let (no_machine, no_node) = (MachineId(9), NodeId::new(0, 9));
    let machine = FaultError::UnknownMachine(no_machine);
    let refused = |lab: &mut TestWorld, fault| lab.inject(&fault).expect_err("it aims at nothing");
    assert_eq!(refused(&mut lab, Fault::CrashMachine { machine: no_machine }), machine);
    assert_eq!(refused(&mut lab, Fault::Crash { node: no_node }), FaultError::UnknownNode(no_node));
    let action = MessageAction::Drop;
    let zeroth = Fault::Message { from: A, to: B, nth: 0, action };
    assert_eq!(refused(&mut lab, zeroth), FaultError::Zero);
    let stopped_clock = Fault::DriftClock { machine: MA, ppm: -1_000_000, duration: Span::secs(1) };
    assert_eq!(refused(&mut lab, stopped_clock), FaultError::InvalidClockRate);
    let cut = Fault::Cut { links: Links::one(MA, no_machine), duration: Span::secs(1) };
    assert_eq!(refused(&mut lab, cut), machine);
    assert_eq!(lab.digest(), before);
    assert!(!lab.apply_fault(Fault::Start { node: A }).took_effect);
    assert!(!lab.apply_fault(Fault::StartMachine { machine: MA }).took_effect);
    assert!(!lab.cut(MA, MA, true, Span::secs(1)).took_effect);
    lab.apply_fault(Fault::CrashMachine { machine: MA });
    let start = Fault::Start { node: A };
    assert_eq!(refused(&mut lab, start), FaultError::MachineDown(MA));
    assert_eq!(ConnId(1), ConnId(1));
}
