//! Tests of the causal log.

use super::*;
use crate::world::causality::CausalKind;

/// Sends its peer numbered datagrams and zeros over a connection, and spends CPU time on each.
fn chatter(actor: &mut Actor, lane: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    let peer = if cx.me() == A { B } else { A };
    match event {
        Event::Start => {
            cx.connect(peer);
            cx.set_timer(lane, Span::millis(1), 0);
        }
        Event::Timer { .. } => {
            actor.memory.push(0);
            cx.spend(lane, Span::micros(300));
            cx.send(peer, numbered(actor.memory.len() as u64));
            cx.set_timer(lane, Span::micros(900), 0);
        }
        Event::Opened { conn, .. } | Event::Received { conn, .. } => {
            cx.spend(lane, Span::micros(200));
            let _ = cx.write(conn, numbered(0));
        }
        _ => {}
    }
}

/// Runs for 200 ms with a link cut, a pause, and a crash with restart.
fn run_with_faults(mut lab: TestWorld) -> TestWorld {
    lab.run_until(ms(30));
    lab.cut(MA, MB, true, Span::millis(20));
    lab.run_until(ms(80));
    lab.apply_fault(Fault::Pause { node: A, duration: Span::millis(9) });
    lab.run_until(ms(120));
    lab.apply_fault(Fault::Crash { node: B });
    lab.run_until(ms(140));
    lab.apply_fault(Fault::Start { node: B });
    lab.run_until(ms(200));
    lab
}

fn world() -> TestWorld {
    let mut network = NetworkSpec::uniform(Span::micros(500), Span::millis(3));
    network.duplicate_ppm = 50_000;
    network.reorder_ppm = 50_000;
    lab_with(network, chatter, chatter)
}

#[test]
fn a_message_is_caused_by_its_sender_and_a_timer_by_its_owner() {
    let mut lab = world();
    lab.record_causality();
    let lab = run_with_faults(lab);
    let log = lab.causal_log().expect("it is kept");
    let mut seen = [0; 4];
    for (number, event) in log.all() {
        let Some(node) = event.node else { continue };
        let cause = event.cause.map(|cause| {
            assert!(cause < number, "causes come first");
            *log.get(cause).expect("all of it is kept")
        });
        match event.kind {
            CausalKind::Message => {
                let cause = cause.expect("somebody sent it");
                assert_eq!(cause.node, Some(if node == A { B } else { A }), "event {number}");
                // Zeros are written when the connection opens or delivers. Timers send the rest.
                let zero = log.message(number).expect("messages have names") == "0";
                seen[usize::from(zero)] += 1;
                let sent = matches!(cause.kind, CausalKind::Connection | CausalKind::Message);
                assert!(
                    sent == zero && (zero || cause.kind == CausalKind::Timer),
                    "event {number}"
                );
            }
            CausalKind::Timer => {
                assert_eq!(cause.and_then(|cause| cause.node), Some(node), "event {number}");
                seen[2] += 1;
            }
            CausalKind::Start => {
                assert_eq!(cause, None);
                seen[3] += 1;
            }
            _ => {}
        }
    }
    assert!(seen[..3].iter().all(|&times| times > 20) && seen[3] == 3, "{seen:?}");
}

#[test]
fn recording_causality_changes_nothing_and_may_begin_at_any_time() {
    let plain = run_with_faults(world());
    let mut recorded = world();
    recorded.run_until(ms(20));
    let before = recorded.events();
    recorded.record_causality();
    let kept = run_with_faults(recorded);
    assert_eq!(plain.digest(), kept.digest());
    let log = kept.causal_log().expect("it is kept");
    assert_eq!(log.get(before), None);
    assert_eq!(log.get(kept.events() + 1), None);
    assert!(log.get(before + 1).is_some() && log.get(kept.events()).is_some());
    assert_eq!(log.all().count() as u64, kept.events() - before);
}

#[test]
fn events_from_a_fault_have_no_causing_event() {
    let mut lab = world();
    lab.record_causality();
    lab.run_until(ms(50));
    let before = lab.events();
    lab.apply_fault(Fault::Crash { node: B });
    lab.run_until(ms(60));
    let log = lab.causal_log().expect("it is kept");
    let reset = log.all().find(|(number, event)| {
        *number > before && event.node == Some(A) && event.kind == CausalKind::Connection
    });
    assert_eq!(reset.expect("the connection is reset").1.cause, None);
}
