//! Tests of whole runs: clones, forks, watchers and digests.

use super::*;
use crate::fault::{Impairment, Links};
use crate::world::divergence::first_divergence;
use crate::world::{Ended, WorldStep};

/// Sends random numbers to random processes, forever.
fn gossip(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start => {
            cx.connect(if cx.me() == A { B } else { A });
            cx.set_timer(Lane(0), Span::micros(700), 0);
        }
        Event::Timer { .. } => {
            let to = [A, B][cx.below(2) as usize];
            let number = cx.random();
            cx.send(to, numbered(number));
            cx.set_timer(Lane(0), Span(1 + number % 1_000_000), 0);
        }
        Event::Opened { conn, .. } | Event::Received { conn, .. } => {
            let number = cx.random();
            let _ = cx.write(conn, numbered(number));
        }
        _ => {}
    }
}

fn lossy_world(seed: u64) -> TestWorld {
    let mut network = NetworkSpec::uniform(Span::micros(500), Span::millis(9));
    network.loss_ppm = 50_000;
    network.duplicate_ppm = 50_000;
    network.reorder_ppm = 50_000;
    let mut lab = World::new(seed, network, Log::default());
    for _ in 0..3 {
        lab.add_machine(MachineSpec::default());
    }
    lab.boot(A, actor(gossip));
    lab.boot(B, actor(gossip));
    lab
}

#[test]
fn the_same_seed_gives_the_same_run_and_another_does_not() {
    let digest = |seed| {
        let mut lab = lossy_world(seed);
        assert_eq!(lab.run_until(ms(300)), Ended::Reached);
        (lab.digest(), lab.events())
    };
    assert_eq!(digest(1), digest(1));
    assert_ne!(digest(1), digest(2));
}

#[test]
fn slices_and_single_steps_make_no_difference() {
    let mut whole = lossy_world(3);
    whole.run_until(ms(200));
    let mut sliced = lossy_world(3);
    for slice in 1..=2_000 {
        sliced.run_until(Instant(slice * 100_000));
    }
    assert_eq!(whole.digest(), sliced.digest());
    let mut stepped = lossy_world(3);
    while stepped.events() < whole.events() {
        assert_eq!(stepped.step(), WorldStep::Handled);
    }
    assert_eq!(whole.digest(), stepped.digest());
}

#[test]
fn a_clone_continues_identically_in_either_order() {
    for at in (0..200).step_by(7) {
        let mut one = lossy_world(4);
        one.run_until(ms(at));
        let mut other = one.clone();
        let crash = Fault::Crash { node: A };
        if at % 2 == 0 {
            one.apply_fault(crash.clone());
            one.run_until(ms(250));
            other.apply_fault(crash);
            other.run_until(ms(250));
        } else {
            other.run_until(ms(250));
            one.run_until(ms(250));
        }
        assert_eq!(one.digest(), other.digest());
        assert_eq!(one.watcher().lines, other.watcher().lines);
    }
}

#[test]
fn forks_share_a_past_and_differ_in_their_future() {
    let mut lab = lossy_world(5);
    lab.run_until(ms(50));
    let digest_at = |mut lab: TestWorld, at| {
        lab.run_until(ms(at));
        lab.digest()
    };
    assert_eq!(digest_at(lab.fork(1), 50), lab.digest());
    assert_eq!(digest_at(lab.fork(1), 150), digest_at(lab.fork(1), 150));
    assert_ne!(digest_at(lab.fork(1), 150), digest_at(lab.fork(2), 150));
    assert_ne!(digest_at(lab.fork(1), 150), digest_at(lab.clone(), 150));
}

#[test]
fn describing_events_does_not_change_them() {
    let (mut plain, mut described) = (lossy_world(6), lossy_world(6));
    described.describe_events(true);
    plain.run_until(ms(100));
    described.run_until(ms(100));
    assert_eq!(plain.digest(), described.digest());
    assert_eq!(plain.last_event(), None);
    assert!(described.last_event().is_some_and(|text| !text.is_empty()));
}

#[test]
fn the_first_divergence_shows_both_sides() {
    let mut one = lossy_world(7);
    one.run_until(ms(50));
    let mut other = one.clone();
    assert_eq!(first_divergence(one.clone(), other.clone(), ms(120)), None);
    let impairment = Impairment::slow(Span::millis(3));
    other.apply_fault(Fault::Impair { links: Links::Of(MB), impairment, duration: Span::secs(1) });
    other.kernel.mixer = one.kernel.mixer;
    let found = first_divergence(one.clone(), other, ms(120)).expect("they differ");
    assert!(found.event > one.events());
    assert_ne!(found.left, found.right);
    assert!(found.left.text.is_some() && found.right.text.is_some());
}

#[test]
fn a_watcher_that_yields_stops_time_after_the_handler() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                cx.send(B, numbered(1));
            }
        },
        |_, _, event, cx| {
            if let Event::Datagram { .. } = event {
                note(cx, "after");
                cx.send(A, numbered(2));
            }
        },
    );
    lab.watcher_mut().pause = Some("Datagram { from: m0:0");
    assert_eq!(lab.run_until(ms(10)), Ended::Yielded);
    assert_eq!(lab.now(), ms(1));
    assert_eq!(lab.seen(B).last(), Some(&"\"after\""));
    lab.watcher_mut().pause = None;
    assert_eq!(lab.run_until(ms(10)), Ended::Idle);
    assert_eq!(lab.received(A), [2]);
}

#[test]
fn a_watcher_that_stops_crashes_exactly_there() {
    let mut lab = lab(quiet, |_, _, event, cx| {
        if let Event::Start = event
            && cx.incarnation() == 1
        {
            cx.send(A, numbered(1));
            cx.spend(Lane(0), Span::millis(1));
            cx.send(A, numbered(2));
            note(cx, "vote");
            note(cx, "unseen");
            cx.send(A, numbered(3));
            cx.disk(Lane(0), crate::node::DiskOp::SyncDir);
            cx.set_timer(Lane(0), Span::millis(1), 0);
            cx.launch(4, actor(quiet));
            cx.exit();
        }
    });
    lab.watcher_mut().stop = Some("\"vote\"");
    assert_eq!(lab.run_until(ms(50)), Ended::Stopped(B));
    assert!(!lab.is_up(B) && lab.process(B).is_none());
    assert_eq!(lab.run_until(ms(50)), Ended::Idle);
    assert_eq!(lab.seen(B), ["Start", "\"vote\""]);
    assert_eq!(lab.received(A), [1]);
    lab.apply_fault(Fault::Start { node: B });
    lab.run_until(ms(60));
    assert_eq!((lab.incarnation(B), lab.is_up(B)), (2, true));
}

#[test]
fn planted_bugs_act_only_where_they_are_enabled_and_probes_count() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                cx.probe(TestName::Odd);
                cx.probe(TestName::Odd);
                let answers =
                    (cx.bug(TestName::Odd), cx.bug(TestName::Even), cx.bug(TestName::Even));
                note(cx, answers);
            }
        },
        quiet,
    );
    lab.enable_bug(TestName::Even);
    lab.run_until(ms(1));
    assert_eq!(lab.seen(A)[1], "(false, true, true)");
    assert_eq!((lab.bug_occasions(TestName::Odd), lab.bug_occasions(TestName::Even)), (1, 2));
    assert_eq!((lab.probe_hits(TestName::Odd), lab.probe_hits(TestName::Even)), (2, 0));
}

#[test]
fn buggify_points_are_drawn_by_name_process_and_number() {
    let fired = |seed, ppm, nodes: &[NodeId]| {
        let script: Script = |_, _, event, cx| {
            if let Event::Start = event {
                let answers: Vec<bool> = (0..64).map(|_| cx.buggify(TestName::Odd)).collect();
                note(cx, answers);
            }
        };
        let mut lab: TestWorld = World::new(seed, reliable_network(), Log::default());
        lab.add_machine(MachineSpec::default());
        lab.add_machine(MachineSpec::default());
        lab.enable_buggify_point(TestName::Odd, ppm);
        nodes.iter().for_each(|node| lab.boot(*node, actor(script)));
        lab.run_until(ms(1));
        let results: Vec<String> =
            nodes.iter().map(|node| lab.seen(*node)[1].to_string()).collect();
        (results, lab.buggify_point_fired(TestName::Odd))
    };
    let (results, times) = fired(1, 250_000, &[A, B]);
    assert!((10..=60).contains(&times), "{times} of 128");
    assert_eq!(
        results.iter().map(|told| told.matches("true").count()).sum::<usize>() as u64,
        times
    );
    assert_ne!(results[0], results[1], "each process has draws of its own");
    assert_eq!(fired(1, 250_000, &[B]).0[0], results[1], "other processes change nothing");
    assert_ne!(fired(2, 250_000, &[A]).0[0], results[0], "another seed");
    assert_eq!((fired(1, 0, &[A]).1, fired(1, 1_000_000, &[A]).1), (0, 64));
}

#[test]
fn memory_follows_what_is_alive() {
    let mut lab = lab_with(
        reliable_network(),
        |_, _, event, cx| match event {
            Event::Start => {
                cx.connect(B);
                cx.send(B, numbered(1));
            }
            Event::Opened { conn, .. } | Event::Received { conn, .. } => {
                let far = cx.set_timer(Lane(0), Span::secs(100), 0);
                assert!(cx.write(conn, numbered(1)).is_ok());
                assert!(cx.cancel_timer(far));
            }
            Event::Datagram { from, .. } => cx.send(from, numbered(1)),
            _ => {}
        },
        |_, _, event, cx| match event {
            Event::Received { conn, .. } => assert!(cx.write(conn, numbered(2)).is_ok()),
            Event::Datagram { from, .. } => cx.send(from, numbered(2)),
            _ => {}
        },
    );
    let mut capacity = 0;
    for second in 1..=20 {
        lab.run_until(ms(second * 1_000));
        lab.watcher_mut().lines.clear();
        if second == 2 {
            capacity = lab.event_capacity();
        }
    }
    assert!(lab.events() > 35_000);
    assert_eq!(lab.event_capacity(), capacity);
    assert!(capacity < 10 && lab.connections() == 1);
}
