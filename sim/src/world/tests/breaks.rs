//! Tests of connections that break while both processes live, and of replayed or corrupted
//! messages.

use super::*;
use crate::fault::{ArmedId, Break, Links, MessageAction, Party, Tampering};
use crate::node::ConnId;

/// Connects to B and writes one number per millisecond, 50 in total.
fn writer(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start => {
            me.memory = Vec::from([cx.connect(B).0, 0]);
            cx.set_timer(Lane(0), Span::millis(1), 0);
        }
        Event::Timer { .. } => {
            let _ = cx.write(ConnId(me.memory[0]), numbered(me.memory[1]));
            me.memory[1] += 1;
            if me.memory[1] < 50 {
                cx.set_timer(Lane(0), Span::millis(1), 0);
            }
        }
        _ => {}
    }
}

/// Accepts a connection, and writes one number to it for each datagram that arrives.
fn responder(me: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Accepted { conn, .. } => me.memory.push(conn.0),
        Event::Datagram { .. } => {
            let _ = cx.write(ConnId(me.memory[0]), numbered(999));
        }
        _ => {}
    }
}

fn run_with_break(one: Party, other: Party, how: Break) -> (TestWorld, Effect) {
    let mut lab = lab(writer, responder);
    lab.run_until(Instant(10_500_000));
    let effect = lab.apply_fault(Fault::Break { one, other, how });
    lab.run_until(ms(60_000));
    (lab, effect)
}

fn close_reasons(lab: &TestWorld, node: NodeId) -> Vec<&str> {
    let mut seen = lab.seen(node);
    seen.retain(|text| text.starts_with("Closed"));
    seen.iter().map(|text| text.rsplit("reason: ").next().expect("a reason")).collect()
}

#[test]
fn a_reset_is_seen_by_both_and_loses_what_is_under_way() {
    let (lab, effect) = run_with_break(Party::Machine(MA), Party::Node(B), Break::Reset);
    assert_eq!((effect.took_effect, effect.messages_lost), (true, 1));
    assert_eq!(
        (close_reasons(&lab, A), close_reasons(&lab, B)),
        (Vec::from(["Reset }"]), Vec::from(["Reset }"]))
    );
    assert_eq!(lab.received(B).len(), 9);
    assert_eq!(lab.connections(), 0);
}

#[test]
fn a_break_spares_connections_of_other_parties() {
    for (one, other) in [(Party::Node(C), Party::Node(B)), (Party::Node(A), Party::Node(A))] {
        let mut lab = lab(writer, responder);
        lab.boot(C, actor(quiet));
        lab.run_until(Instant(10_500_000));
        let effect = lab.apply_fault(Fault::Break { one, other, how: Break::Reset });
        assert_eq!(effect, Effect::default());
        lab.run_until(ms(100));
        assert_eq!(lab.received(B).len(), 50);
    }
}

#[test]
fn a_half_open_connection_is_found_out_by_writing() {
    // The reader forgets the connection, and answers the writer's next message with a reset.
    let (lab, effect) = run_with_break(Party::Node(B), Party::Node(A), Break::HalfOpen);
    assert!(effect.took_effect);
    assert_eq!(
        (close_reasons(&lab, A), close_reasons(&lab, B)),
        (Vec::from(["Reset }"]), Vec::from(["Reset }"]))
    );
    assert_eq!((lab.time_of(B, "Closed"), lab.time_of(A, "Closed")), (Instant(10_500_000), ms(12)));
    assert_eq!(lab.connections(), 0);
    // The writer forgets the connection. The reader notices only when it writes.
    let (mut lab, effect) = run_with_break(Party::Node(A), Party::Node(B), Break::HalfOpen);
    assert!(effect.took_effect);
    assert_eq!((close_reasons(&lab, A).len(), close_reasons(&lab, B).len()), (1, 0));
    assert_eq!(lab.received(B).len(), 10, "what had left arrives");
    assert_eq!(lab.connections(), 1);
    lab.boot(
        NodeId::new(1, 5),
        actor(|_, _, event, cx| {
            if let Event::Start = event {
                cx.send(B, numbered(0));
            }
        }),
    );
    lab.run_until(ms(61_000));
    assert_eq!(close_reasons(&lab, B), ["Reset }"]);
    assert_eq!(lab.connections(), 0);
}

#[test]
fn a_silent_connection_ends_by_the_tcp_timeout_at_the_writer_and_never_at_the_reader() {
    let (lab, effect) = run_with_break(Party::Node(A), Party::Node(B), Break::Silent);
    assert_eq!((effect.took_effect, effect.messages_lost), (true, 1));
    assert_eq!(
        (close_reasons(&lab, A), close_reasons(&lab, B).len()),
        (Vec::from(["TimedOut }"]), 0)
    );
    // The oldest unacknowledged message departed at 9 ms; its acknowledgement was lost.
    let gone = lab.time_of(A, "Closed");
    assert!((ms(15_008)..=ms(15_010)).contains(&gone), "{gone}");
    assert_eq!(lab.received(B).len(), 9);
    // The reader still holds the connection.
    assert_eq!(lab.connections(), 1);
}

fn with_message_fault(network: NetworkSpec, action: MessageAction) -> TestWorld {
    let mut lab = lab_with(
        network,
        |me, _, event, cx| {
            let number = me.memory.len() as u64;
            if matches!(event, Event::Start | Event::Timer { .. }) && number < 4 {
                me.memory.push(number);
                cx.send(B, numbered(number));
                cx.set_timer(Lane(0), Span::millis(1), 0);
            }
        },
        quiet,
    );
    lab.apply_fault(Fault::Message { from: A, to: B, nth: 2, action });
    lab
}

#[test]
fn an_old_datagram_arrives_again_after_a_cut_and_the_senders_death() {
    let mut lab = with_message_fault(reliable_network(), MessageAction::Replay(Span::secs(5)));
    lab.run_until(ms(100));
    assert_eq!(lab.armed_hits(ArmedId(0)), 1);
    assert_eq!((lab.received(B).len(), lab.pending_events()), (4, 1));
    lab.cut(MA, MB, true, Span::secs(1));
    lab.apply_fault(Fault::Crash { node: A });
    lab.run_until(ms(10_000));
    assert_eq!(lab.received(B), [0, 1, 2, 3, 1]);
    assert_eq!(arrival(&lab, 5), Instant(5_002_000_000));
    let mut cut = with_message_fault(reliable_network(), MessageAction::Replay(Span::secs(5)));
    cut.run_until(ms(4_000));
    cut.apply_fault(Fault::Cut { links: Links::Of(MB), duration: Span::secs(3) });
    cut.run_until(ms(10_000));
    assert_eq!(cut.received(B).len(), 4, "a copy meets cuts as any packet does");
}

fn arrival(lab: &TestWorld, nth: usize) -> Instant {
    let mut lines = lab.watcher().lines.iter().filter(|line| line.0.node == B);
    lines.nth(nth).expect("so many arrived").0.time
}

#[test]
fn one_bit_of_one_message_flips() {
    for (checksums, expected) in [(true, Vec::from([0, 2, 3])), (false, Vec::from([0, 9, 2, 3]))] {
        let mut lab = with_message_fault(
            NetworkSpec { checksums, ..reliable_network() },
            MessageAction::Corrupt(3),
        );
        lab.run_until(ms(100));
        assert_eq!(lab.received(B), expected);
        assert_eq!(lab.armed_hits(ArmedId(0)), 1);
        assert_eq!(lab.corrupted().detected + lab.corrupted().delivered, 1);
    }
}

#[test]
fn tampering_changes_a_message_of_a_connection() {
    for (how, expected) in [
        (Tampering::Flip, [0, 9, 2, 3]),
        (Tampering::Truncate, [0, 1_003, 2, 3]),
        (Tampering::Replay, [0, 1, 1, 2]),
    ] {
        let mut lab = lab_with(reliable_network(), writer, quiet);
        let action = MessageAction::Tamper { how, at: 3 };
        lab.apply_fault(Fault::Message { from: A, to: B, nth: 2, action });
        lab.run_until(ms(30));
        assert_eq!(lab.received(B)[..4], expected, "{how}");
    }
}

/// Injects a fault at 20 ms, and returns the time and text of the close event at an end that only
/// reads.
fn reader_close_event(
    keepalive: Option<Span>,
    inject: impl Fn(&mut TestWorld),
) -> Option<(Instant, String)> {
    fn opens(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
        if let Event::Start = event {
            cx.connect(B);
        }
    }
    let network = NetworkSpec { keepalive, ..reliable_network() };
    let mut lab = lab_with(network, opens, quiet);
    lab.run_until(ms(20));
    inject(&mut lab);
    lab.run_until(ms(500));
    let mut lines = lab.watcher().lines.iter();
    let closed = lines.rfind(|(at, text)| at.node == A && text.starts_with("Closed"));
    closed.map(|(at, text)| (at.time, text.clone()))
}

#[test]
fn an_end_that_only_reads_learns_by_its_probes_that_nothing_more_comes() {
    let (a, b) = (Party::Node(A), Party::Node(B));
    let breaks = |how| {
        move |lab: &mut TestWorld| {
            let fault = Fault::Break { one: b, other: a, how };
            assert!(lab.apply_fault(fault).took_effect);
        }
    };
    let keepalive = Some(Span::millis(100));
    for how in [Break::Silent, Break::HalfOpen] {
        assert_eq!(reader_close_event(None, breaks(how)), None, "{how:?}");
    }
    let (at, text) = reader_close_event(keepalive, breaks(Break::Silent)).expect("it learns");
    assert!(at == ms(120) && text.contains("TimedOut"), "{at:?} {text}");
    let (at, text) = reader_close_event(keepalive, breaks(Break::HalfOpen)).expect("it learns");
    assert!(at == ms(120) && text.contains("Reset"), "{at:?} {text}");

    // A cut is detected in the same way, unless it heals before the timeout.
    let cut = |span| {
        move |lab: &mut TestWorld| {
            lab.cut(MA, MB, false, span);
        }
    };
    assert_eq!(reader_close_event(keepalive, cut(Span::millis(99))), None);
    let (at, text) = reader_close_event(keepalive, cut(Span::millis(200))).expect("it learns");
    assert!(at == ms(120) && text.contains("TimedOut"), "{at:?} {text}");
}
