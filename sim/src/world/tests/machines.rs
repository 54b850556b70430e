//! Tests of crash loops, failure domains, wiped disks, wall clocks and memory limits.

use super::*;
use crate::fault::{ArmedId, ClockStep, FaultError, Thaw};
use crate::machine::Domain;
use crate::node::DiskOp;
use crate::payload::Payload;

const CHILD: NodeId = NodeId::new(0, 5);

/// Returns the start time of each incarnation of `node`, in milliseconds.
fn starts(lab: &TestWorld, node: NodeId) -> Vec<u64> {
    let lines = lab.watcher.lines.iter();
    let starts = lines.filter(|(at, text)| at.node == node && text == "Start");
    starts.map(|(at, _)| at.time.nanos() / 1_000_000).collect()
}

fn crash_loop(node: NodeId, times: u32, after: u64, restart: u64) -> Fault {
    let (after, restart) = (Span::millis(after), Span::millis(restart));
    Fault::CrashLoop { node, times, after, restart }
}

#[test]
fn a_crash_loop_ends_each_incarnation_up_to_its_limit() {
    let mut lab = lab(quiet, quiet);
    lab.run_until(ms(1));
    let effect = lab.apply_fault(crash_loop(B, 3, 2, 1));
    assert_eq!((effect.took_effect, effect.armed), (false, Some(ArmedId(0))));
    for (until, hits) in [(2, 0), (3, 1), (5, 1), (6, 2), (100, 3)] {
        lab.run_until(ms(until));
        assert_eq!(lab.armed_hits(ArmedId(0)), hits, "at {until} ms");
    }
    assert_eq!(starts(&lab, B), [0, 4, 7, 10]);
    assert!(lab.is_up(B));
}

#[test]
fn a_crash_loop_ignores_other_crashes_and_waits_for_a_restart() {
    let mut lab = lab(quiet, quiet);
    lab.run_until(ms(1));
    lab.apply_fault(crash_loop(B, 2, 4, 1));
    lab.run_until(ms(3));
    lab.apply_fault(Fault::Crash { node: B });
    lab.run_until(ms(10));
    assert_eq!((lab.is_up(B), lab.armed_hits(ArmedId(0))), (false, 0));
    lab.apply_fault(Fault::Start { node: B });
    // The machine is off when the restart after the loop's first crash is due.
    lab.run_until(ms(14));
    lab.apply_fault(Fault::CrashMachine { machine: MB });
    lab.run_until(ms(20));
    lab.apply_fault(Fault::StartMachine { machine: MB });
    lab.run_until(ms(100));
    assert_eq!(starts(&lab, B), [0, 10, 20, 25]);
    assert_eq!(lab.armed_hits(ArmedId(0)), 2);
}

/// Launches a child, and relaunches it one millisecond after each exit.
fn parent(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    match event {
        Event::Start | Event::Timer { .. } => assert!(cx.launch(CHILD.port, actor(quiet))),
        Event::Exited { .. } => drop(cx.set_timer(Lane(0), Span::millis(1), 0)),
        _ => {}
    }
}

#[test]
fn a_child_in_a_crash_loop_is_started_by_its_parent_alone() {
    let mut lab = lab(parent, quiet);
    lab.run_until(ms(1));
    lab.apply_fault(crash_loop(CHILD, 2, 1, 0));
    lab.run_until(ms(100));
    assert_eq!(starts(&lab, CHILD), [0, 3, 5]);
    assert_eq!(lab.seen(A)[1], "Exited { node: m0:5, exit: Crashed }");
    let zero = crash_loop(CHILD, 0, 1, 1);
    assert_eq!(lab.inject(&zero).expect_err("never is not so many times"), FaultError::Zero);
}

/// Builds six machines with one process each: two machines per rack, two racks per zone.
fn racks() -> TestWorld {
    let mut lab = World::new(1, reliable_network(), Log::default());
    for number in 0..6 {
        let (rack, zone) = (number / 2, number / 4);
        lab.add_machine(MachineSpec { rack, zone, ..MachineSpec::default() });
        lab.boot(NodeId::new(number, 0), actor(writer));
    }
    lab
}

/// Writes a file and does not sync it.
fn writer(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if let Event::Start = event {
        cx.disk(Lane(0), DiskOp::Write { file: "f".into(), data: Payload::new([7; 100]) });
    }
}

fn machines_up(lab: &TestWorld) -> Vec<u16> {
    (0..6).filter(|number| lab.is_machine_up(MachineId(*number))).collect()
}

#[test]
fn the_power_of_a_rack_or_zone_fails_at_one_instant() {
    let mut lab = racks();
    lab.run_until(ms(1));
    let mut other = lab.clone();
    let rack = lab.apply_fault(Fault::CrashDomain { domain: Domain::Rack(1) });
    assert_eq!((machines_up(&lab), rack.processes_lost), (Vec::from([0, 1, 4, 5]), 2));
    // The effect equals the sum of crashing the machines one by one.
    let machine = |lab: &mut TestWorld, number| {
        lab.apply_fault(Fault::CrashMachine { machine: MachineId(number) }).bytes_lost
    };
    assert_eq!(rack.bytes_lost, machine(&mut other, 2) + machine(&mut other, 3));
    let zone = lab.apply_fault(Fault::CrashDomain { domain: Domain::Zone(0) });
    assert_eq!((machines_up(&lab), zone.processes_lost), (Vec::from([4, 5]), 2));
    assert!(!lab.apply_fault(Fault::CrashDomain { domain: Domain::Rack(0) }).took_effect);
    let nowhere = Fault::CrashDomain { domain: Domain::Zone(2) };
    let refused = lab.inject(&nowhere).expect_err("nothing stands there");
    assert_eq!(refused, FaultError::UnknownDomain(Domain::Zone(2)));
    assert_eq!(lab.machines_in(Domain::Rack(2)).collect::<Vec<_>>(), [4, 5].map(MachineId));
}

#[test]
fn a_domain_starts_one_after_the_other_unless_the_power_fails_again() {
    let mut lab = racks();
    lab.run_until(ms(1));
    let domain = Domain::Zone(0);
    let stagger = Span::millis(10);
    assert!(!lab.apply_fault(Fault::StartDomain { domain, stagger }).took_effect, "all are up");
    lab.apply_fault(Fault::CrashDomain { domain });
    lab.apply_fault(Fault::StartMachine { machine: MachineId(1) });
    assert!(lab.apply_fault(Fault::StartDomain { domain, stagger }).took_effect);
    for (until, expected) in [(10, 0..2), (11, 0..3)] {
        lab.run_until(ms(until));
        assert_eq!(machines_up(&lab), expected.chain(4..6).collect::<Vec<_>>());
    }
    assert!(lab.apply_fault(Fault::CrashDomain { domain: Domain::Rack(1) }).took_effect);
    lab.run_until(ms(100));
    assert_eq!(machines_up(&lab), [0, 1, 4, 5], "neither of that rack starts any more");
    lab.apply_fault(Fault::StartDomain { domain, stagger: Span::ZERO });
    assert_eq!(machines_up(&lab), [0, 1, 2, 3, 4, 5]);
    lab.run_until(ms(200));
    assert_eq!(starts(&lab, NodeId::new(2, 0)), [0, 11, 100]);
}

#[test]
fn a_machine_wiped_while_off_restarts_with_an_empty_disk() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                cx.disk(Lane(0), DiskOp::Read { file: "f".into() });
                cx.disk(Lane(0), DiskOp::Write { file: "f".into(), data: Payload::new([7]) });
                cx.disk(Lane(0), DiskOp::Sync { file: "f".into() });
                cx.disk(Lane(0), DiskOp::SyncDir);
            }
        },
        quiet,
    );
    let mut reads = Vec::new();
    for wiped in [false, true, false] {
        lab.run_until(Instant(lab.now().nanos() + 10_000_000));
        reads.push(lab.durable_file(MA, "f").is_some());
        lab.apply_fault(Fault::CrashMachine { machine: MA });
        if wiped {
            let effect = lab.apply_fault(Fault::WipeDisk { machine: MA });
            assert_eq!((effect.took_effect, effect.bytes_lost), (true, 1));
            assert!(lab.durable_file(MA, "f").is_none());
        }
        lab.apply_fault(Fault::StartMachine { machine: MA });
        lab.watcher.lines.clear();
        lab.run_until(Instant(lab.now().nanos() + 10_000_000));
        reads.push(!lab.seen(A)[1].contains("NotFound"));
    }
    assert_eq!(reads, [true, true, true, false, true, true]);
    assert_eq!(lab.incarnation(A), 4);
}

/// Records its wall clock once per millisecond of its monotonic clock.
fn wall_clock_logger(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if matches!(event, Event::Start | Event::Timer { .. }) {
        cx.observe(Note(format!("shows {}", cx.wall_clock().nanos() / 1_000_000)));
        cx.set_timer(Lane(0), Span::millis(1), 0);
    }
}

/// Injects `fault` at 1 ms and returns A's wall clock at each millisecond from 2 to 8.
fn wall_readings(fault: &Fault) -> Vec<u64> {
    let mut lab = lab(wall_clock_logger, quiet);
    lab.run_until(ms(1));
    assert!(lab.inject(fault).expect("it can be done").took_effect);
    lab.run_until(ms(8));
    let shows = lab.seen(A).into_iter().filter_map(|text| text.strip_prefix("shows "));
    shows.skip(2).map(|number| number.parse().expect("a number")).collect()
}

#[test]
fn wall_clocks_are_set_frozen_smeared_and_strobed_and_timers_do_not_care() {
    let (machine, forward) = (MA, |n| ClockStep::Forward(Span::millis(n)));
    let set = Fault::SetClock { machine, offset: forward(10) };
    assert_eq!(wall_readings(&set), [12, 13, 14, 15, 16, 17, 18]);
    let duration = Span::micros(2_500);
    let jumps = Fault::FreezeClock { machine, duration, then: Thaw::Jumps };
    assert_eq!(wall_readings(&jumps), [1, 1, 4, 5, 6, 7, 8]);
    let duration = Span::millis(3);
    let resumes = Fault::FreezeClock { machine, duration, then: Thaw::Resumes };
    assert_eq!(wall_readings(&resumes), [1, 1, 1, 2, 3, 4, 5]);
    let smear = Fault::SmearClock { machine, step: forward(6), duration };
    assert_eq!(wall_readings(&smear), [4, 7, 10, 11, 12, 13, 14]);
    let (delta, period) = (Span::millis(10), Span::millis(1));
    let strobe = Fault::StrobeClock { machine, delta, period, duration: Span::millis(5) };
    assert_eq!(wall_readings(&strobe), [2, 13, 4, 15, 6, 7, 8]);
}

#[test]
fn impossible_clock_faults_are_refused() {
    let mut lab = lab(quiet, quiet);
    let (machine, duration) = (MA, Span::millis(3));
    let step = ClockStep::Back(duration);
    let smear = Fault::SmearClock { machine, step, duration };
    assert_eq!(lab.inject(&smear), Err(FaultError::InvalidClockRate));
    let strobe = Fault::StrobeClock { machine, delta: duration, period: Span::ZERO, duration };
    assert_eq!(lab.inject(&strobe), Err(FaultError::Zero));
    let offset = ClockStep::Forward(Span::ZERO);
    assert!(
        !lab.apply_fault(Fault::SetClock { machine, offset }).took_effect,
        "it is right already"
    );
}

/// Reserves `number % 1000` bytes for part `number / 1000` on each datagram, and records refusals.
fn allocator(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if let Event::Datagram { message, .. } = event {
        cx.send(B, numbered(0));
        let (part, bytes) = ((message.number / 1_000) as u32, message.number % 1_000);
        if !cx.reserve(TestName::Odd, part, bytes) {
            note(cx, "refused");
        }
        cx.send(B, numbered(1));
    }
}

/// Launches an `allocator`, relaunches it on exit, and sends it one request per millisecond.
fn drive_allocator<const N: usize>(
    me: &mut Actor,
    requests: [u64; N],
    event: &Event<Numbered>,
    cx: Cx<'_>,
) {
    match event {
        Event::Start | Event::Exited { .. } => drop(cx.launch(CHILD.port, actor(allocator))),
        _ => {}
    }
    if let Event::Start | Event::Timer { .. } = event {
        if let Some(number) = requests.get(me.memory.len().wrapping_sub(1)) {
            cx.send(CHILD, numbered(*number));
        }
        me.memory.push(0);
        cx.set_timer(Lane(0), Span::millis(1), 0);
    }
}

#[test]
fn a_process_over_its_memory_limit_is_killed_at_once() {
    let mut lab = lab(
        |me, _, event, cx| drive_allocator(me, [400, 1_300, 400, 1_300, 2_300], &event, cx),
        quiet,
    );
    lab.run_until(Instant(500_000));
    let (bytes, duration) = (700, Span::millis(4));
    let effect = lab.apply_fault(Fault::LimitMemory { node: CHILD, bytes, duration });
    assert_eq!((effect.took_effect, effect.armed), (false, Some(ArmedId(0))));
    lab.run_until(Instant(2_500_000));
    assert_eq!((lab.memory_held(CHILD), lab.incarnation(CHILD)), (700, 1), "it may hold that");
    let tighter = Fault::LimitMemory { node: CHILD, bytes: 699, duration: Span::micros(1) };
    let effect = lab.apply_fault(tighter);
    assert_eq!((effect.took_effect, effect.processes_lost), (true, 1));
    assert_eq!((lab.armed_hits(ArmedId(0)), lab.armed_hits(ArmedId(1))), (0, 1));
    lab.run_until(Instant(4_900_000));
    assert_eq!((lab.incarnation(CHILD), lab.memory_held(CHILD)), (2, 700), "a new incarnation");
    lab.run_until(ms(20));
    assert_eq!(lab.incarnation(CHILD), 2, "the limit is over");
    assert_eq!(lab.memory_held(CHILD), 1_000);
    let exits = lab.seen(A).into_iter().filter(|text| text.starts_with("Exited"));
    assert_eq!(exits.collect::<Vec<_>>(), ["Exited { node: m0:5, exit: OutOfMemory }"]);
}

#[test]
fn nothing_follows_the_request_that_kills() {
    let mut lab = lab(|me, _, event, cx| drive_allocator(me, [800], &event, cx), quiet);
    lab.run_until(Instant(500_000));
    let (bytes, duration) = (700, Span::secs(1));
    lab.apply_fault(Fault::LimitMemory { node: CHILD, bytes, duration });
    lab.run_until(ms(20));
    assert_eq!(lab.received(B), [0], "what it had sent before left");
    assert_eq!((lab.armed_hits(ArmedId(0)), lab.incarnation(CHILD)), (1, 2));
}

#[test]
fn requests_for_memory_are_refused_at_their_site_as_often_as_asked() {
    let mut lab =
        lab(|me, _, event, cx| drive_allocator(me, [100, 50, 200, 300], &event, cx), quiet);
    lab.run_until(Instant(1_500_000));
    let refuse = |site| Fault::RefuseMemory { node: CHILD, site, count: 1 };
    assert_eq!(lab.inject(&refuse(2)), Err(FaultError::UnknownSite(2)));
    let other = lab.apply_fault(refuse(TestName::Even as u16)).armed.expect("it waits");
    let armed = lab.apply_fault(refuse(TestName::Odd as u16)).armed.expect("it waits");
    lab.run_until(Instant(2_500_000));
    assert_eq!((lab.memory_held(CHILD), lab.armed_hits(armed)), (50, 0), "less is no request");
    lab.run_until(Instant(3_500_000));
    assert_eq!((lab.memory_held(CHILD), lab.armed_hits(armed)), (50, 1));
    lab.run_until(ms(20));
    assert_eq!((lab.memory_held(CHILD), lab.armed_hits(other)), (300, 0));
    let refused = lab.seen(CHILD).into_iter().filter(|text| *text == "\"refused\"");
    assert_eq!((refused.count(), lab.received(B).len()), (1, 8));
}
