//! Tests of the disk through a process's context.

use alloc::vec;

use super::*;
use crate::fault::{ArmedId, DataLossKind, DiskFailure, FaultError, PowerLoss};
use crate::machine::{Device, DiskSpec};
use crate::node::{DiskError, DiskOp};
use crate::payload::Payload;

fn write_op(data: &'static [u8]) -> DiskOp {
    DiskOp::Write { file: "f".into(), data: Payload::new(data) }
}

/// Writes, syncs and reads back.
fn writer(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if let Event::Start = event
        && cx.incarnation() == 1
    {
        cx.disk(Lane(0), write_op(b"one"));
        cx.disk(Lane(0), DiskOp::Sync { file: "f".into() });
        cx.disk(Lane(0), DiskOp::SyncDir);
        cx.disk(Lane(0), write_op(b"two"));
        cx.disk(Lane(0), DiskOp::Read { file: "f".into() });
    } else if let Event::Start = event {
        cx.disk(Lane(0), DiskOp::Read { file: "f".into() });
    }
}

#[test]
fn operations_answer_in_order_and_a_process_crash_keeps_the_cache() {
    let mut lab = lab(writer, quiet);
    lab.run_until(ms(10));
    assert_eq!(lab.seen(A).len(), 6);
    assert!(lab.seen(A)[5].contains("Payload(3 B"));
    lab.apply_fault(Fault::Crash { node: A });
    lab.apply_fault(Fault::Start { node: A });
    lab.run_until(ms(20));
    assert_eq!(lab.cached_file(MA, "f").expect("it is there").bytes(), b"two");
    assert_eq!(lab.durable_file(MA, "f").expect("it is there").bytes(), b"one");
    assert!(lab.seen(A)[7].contains("Payload(3 B"));
}

#[test]
fn a_sync_counts_from_its_completion() {
    // The write ends at 20 us, the file sync at 520 us, and the directory sync at 1,020 us.
    for (crash, survives) in [(1_019_999, false), (1_020_010, true)] {
        let mut lost = 0;
        for seed in 0..16 {
            let mut lab = lab(writer, quiet);
            lab.run_until(Instant(crash));
            lab.kernel.reseed(seed);
            lab.apply_fault(Fault::CrashMachine { machine: MA });
            lost += u64::from(lab.durable_file(MA, "f").is_none());
        }
        assert_eq!(lost == 0, survives, "{lost} of 16 lost");
    }
}

#[test]
fn completions_of_an_earlier_incarnation_are_not_seen() {
    let mut lab = lab(writer, quiet);
    lab.run_until(Instant(30_000));
    lab.apply_fault(Fault::Crash { node: A });
    lab.apply_fault(Fault::Start { node: A });
    lab.run_until(ms(20));
    assert_eq!(lab.seen(A).len(), 4, "{:?}", lab.seen(A));
    assert_eq!(lab.cached_file(MA, "f").expect("submitted before").bytes(), b"two");
}

#[test]
fn the_blocking_view_delays_what_follows_and_its_lane() {
    let mut lab = lab(
        |_, _, event, cx| {
            if let Event::Start = event {
                let disk = cx.blocking_disk(Lane(0));
                disk.write_at("db", 0, b"hello").expect("room");
                disk.sync("db").expect("it is there");
                let mut bytes = [0; 3];
                disk.read_at("db", 2, &mut bytes).expect("it is there");
                assert_eq!((&bytes, disk.len("db")), (b"llo", Ok(5)));
                assert_eq!(disk.read_at("db", 3, &mut bytes), Err(DiskError::PastEnd));
                assert_eq!(disk.len("no"), Err(DiskError::NotFound));
                cx.send(B, numbered(1));
                cx.post(Lane(0), numbered(2));
            }
        },
        quiet,
    );
    lab.run_until(Instant(500_000));
    let mut crashed = lab.clone();
    lab.run_until(ms(10));
    // Each operation takes 20 us, the sync 500 us, and the link 1 ms.
    let sent = lab.time_of(B, "Datagram").0 - 1_000_000;
    assert!((600_000..630_000).contains(&sent), "{sent}");
    assert_eq!(lab.time_of(A, "Posted").0, sent);
    assert_eq!(lab.cached_file(MA, "db").expect("it is there").bytes(), b"hello");
    // The crash happens during the sync: after the write, but before the send.
    crashed.apply_fault(Fault::Crash { node: A });
    crashed.run_until(ms(10));
    assert_eq!(crashed.received(B).len(), 0);
}

fn fail_once(kind: DiskFailure, prefix: &str) -> Fault {
    Fault::FailDisk { machine: MA, kind, prefix: prefix.into(), count: 1, within: None }
}

#[test]
fn disk_faults_hit_slow_down_and_stall() {
    let mut failing = lab(writer, quiet);
    let kind = DiskFailure::Syncs;
    let effect = failing.apply_fault(fail_once(kind, ""));
    failing.run_until(ms(10));
    assert_eq!((effect.armed, failing.armed_hits(ArmedId(0))), (Some(ArmedId(0)), 1));
    assert!(failing.seen(A)[2].contains("Err(Io)"));
    assert!(!failing.seen(A)[3].contains("Err"));

    let mut slow = lab(writer, quiet);
    slow.apply_fault(Fault::SlowDisk { machine: MA, factor: 10, duration: Span::secs(1) });
    slow.run_until(ms(20));
    assert_eq!(slow.time_of(A, "Disk").0 / 1_000, 200);

    // Regression test (swarm, seed 186). Three overlapping slowdowns of 200x multiplied to
    // 8,000,000x, and the run stayed stuck long after the faults had ended.
    let mut slower = lab(writer, quiet);
    for factor in [10, 7, 10] {
        slower.apply_fault(Fault::SlowDisk { machine: MA, factor, duration: Span::secs(1) });
    }
    slower.run_until(ms(20));
    assert_eq!(slower.time_of(A, "Disk").0 / 1_000, 200);

    let mut stalled = lab(writer, quiet);
    stalled.run_until(Instant(10_000));
    stalled.apply_fault(Fault::StallDisk { machine: MA, duration: Span::millis(5) });
    stalled.run_until(ms(20));
    assert_eq!(stalled.time_of(A, "Disk").0 / 1_000, 5_020);
    assert_eq!(stalled.seen(A).len(), 6);

    let mut wiped = lab(writer, quiet);
    wiped.run_until(ms(10));
    assert_eq!(wiped.apply_fault(Fault::WipeDisk { machine: MA }).bytes_lost, 3);
    assert_eq!(wiped.cached_file(MA, "f"), None);
}

#[test]
fn a_disk_that_a_fault_slows_down_is_not_overloaded() {
    let busy = |fault: Option<Fault>, after| {
        let mut lab = lab(writer, quiet);
        if let Some(fault) = fault {
            lab.apply_fault(fault);
        }
        lab.run_until(Instant(after));
        lab.is_busy(MA, Device::Disk)
    };
    let (machine, duration) = (MA, Span::millis(1));
    let slow = || Some(Fault::SlowDisk { machine, factor: 10, duration });
    let stall = || Some(Fault::StallDisk { machine, duration });
    assert!(busy(None, 100_000) && !busy(None, 20_000_000));
    assert!(!busy(slow(), 100_000) && !busy(stall(), 100_000));
    // After the stall, the disk works off its backlog at its usual speed.
    assert!(busy(stall(), 1_100_000));
}

#[test]
fn rot_flips_a_bit_of_one_file_for_good() {
    let mut lab = lab(writer, quiet);
    lab.run_until(ms(10));
    let rot =
        |prefix: &str, file, bit| Fault::RotFile { machine: MA, prefix: prefix.into(), file, bit };
    assert!(!lab.apply_fault(rot("g", 0, 0)).took_effect, "there is no such file");
    // `two` is in the page cache, `one` on the device.
    assert!(lab.apply_fault(rot("f", 5, 24 + 8)).took_effect);
    assert_eq!(lab.cached_file(MA, "f").expect("it is there").bytes(), b"tvo");
    lab.apply_fault(Fault::Crash { node: A });
    lab.apply_fault(Fault::Start { node: A });
    lab.run_until(ms(20));
    assert_eq!(lab.cached_file(MA, "f").expect("it is there").bytes(), b"tvo");
}

/// The world reports data that a process believes to be durable but is not.
#[test]
fn the_world_tells_what_was_destroyed() {
    let mut lab = lab(writer, quiet);
    let id = lab.apply_fault(fail_once(DiskFailure::PhantomWrites, "f")).armed.expect("it waits");
    assert_eq!(lab.armed_hits(id), 0);
    lab.run_until(Instant(900_000));
    assert_eq!((lab.armed_hits(id), lab.armed_hits(ArmedId(7))), (1, 0));
    assert_eq!(lab.durable_file(MA, "f"), None, "its name is not durable yet");
    lab.run_until(ms(10));
    assert_eq!(lab.durable_file(MA, "f").expect("it is there").bytes(), [0, 0, 0]);
    let synced = lab.data_losses(MA);
    assert_eq!(synced[0].kind, DataLossKind::NeverWritten);
    // The write takes 20 us and the sync 500 us.
    assert_eq!((synced.len(), synced[0].at.0 / 1_000, &*synced[0].file), (1, 520, "f"));
    assert_eq!(lab.data_losses(MB), []);
    let lost = lab.apply_fault(Fault::LoseDisk { machine: MA, duration: Span::secs(1) });
    assert_eq!((lost.bytes_lost, lab.data_losses(MA).len()), (3, 2));
    assert_eq!(lab.data_losses(MA)[1].at, ms(10));
    lab.apply_fault(Fault::Crash { node: A });
    lab.apply_fault(Fault::Start { node: A });
    lab.run_until(ms(20));
    assert!(lab.seen(A).last().expect("it read").contains("Err(Io)"));
    let never = Fault::LoseDisk { machine: MA, duration: Span::ZERO };
    assert!(!lab.apply_fault(never).took_effect);
}

#[test]
fn a_power_loss_has_its_mode_from_the_machine_or_from_a_fault() {
    let next_power_loss = |leaves| Fault::NextPowerLoss { machine: MA, mode: leaves };
    for (leaves, expected) in [(PowerLoss::Nothing, &b"one"[..]), (PowerLoss::Everything, b"two")] {
        let mut lab = lab(writer, quiet);
        let first = lab.apply_fault(next_power_loss(PowerLoss::Garbage)).armed.expect("it waits");
        let second = lab.apply_fault(next_power_loss(leaves)).armed.expect("it waits");
        lab.run_until(ms(10));
        lab.apply_fault(Fault::CrashMachine { machine: MA });
        assert_eq!(lab.durable_file(MA, "f").expect("it is there").bytes(), expected);
        assert_eq!((lab.armed_hits(first), lab.armed_hits(second)), (0, 1));
    }
    let disk = DiskSpec { power_loss: PowerLoss::Nothing, ..DiskSpec::default() };
    for seed in 0..8 {
        let mut lab = World::new(seed, reliable_network(), Log::default());
        lab.add_machine(MachineSpec { disk, ..MachineSpec::default() });
        lab.boot(A, actor(writer));
        lab.run_until(ms(10));
        lab.apply_fault(Fault::CrashMachine { machine: MA });
        assert_eq!(lab.durable_file(MA, "f").expect("it is there").bytes(), b"one");
    }
}

#[test]
fn disk_faults_that_cannot_be_are_refused() {
    let mut lab = lab(writer, quiet);
    let throttle = |bytes_per_second| {
        let duration = Span::secs(1);
        Fault::ThrottleDisk { machine: MA, bytes_per_second, duration }
    };
    assert_eq!(lab.inject(&throttle(0)), Err(FaultError::Zero));
    assert!(lab.apply_fault(throttle(1_000)).took_effect);
    assert!(!lab.apply_fault(throttle(u64::MAX)).took_effect);
    let nowhere = Fault::LoseDisk { machine: MachineId(9), duration: Span::secs(1) };
    assert_eq!(lab.inject(&nowhere), Err(FaultError::UnknownMachine(MachineId(9))));
}

/// Writes and syncs through the blocking API, and sends B a message after each sync.
fn blocking_writer(_: &mut Actor, _: Lane, event: Event<Numbered>, cx: Cx<'_>) {
    if let Event::Start = event
        && cx.incarnation() == 1
    {
        let disk = cx.blocking_disk(Lane(0));
        disk.write_at("db", 0, b"hello").expect("room");
        disk.sync("db").expect("it is there");
        cx.send(B, numbered(1));
        cx.blocking_disk(Lane(0)).sync_dir().expect("it is there");
        cx.send(B, numbered(2));
    }
}

/// Regression test. A bank that used the blocking API confirmed a deposit while its disk was
/// stalled: the handler had run before the stall, and its reply kept the original departure time.
#[test]
fn a_stall_delays_a_process_blocked_on_the_disk() {
    for (stall, early) in [(100_000, 0), (700_000, 1), (2_000_000, 2)] {
        let mut lab = lab(blocking_writer, quiet);
        lab.run_until(Instant(stall));
        lab.apply_fault(Fault::StallDisk { machine: MA, duration: Span::millis(100) });
        lab.run_until(ms(50));
        assert_eq!(lab.received(B).len(), early);
        lab.run_until(ms(200));
        assert_eq!(lab.received(B), [1, 2]);
    }
}

#[test]
fn disk_loss_crashes_a_process_blocked_on_the_disk() {
    let gone = [
        Fault::WipeDisk { machine: MA },
        Fault::LoseDisk { machine: MA, duration: Span::millis(1) },
    ];
    for fault in gone {
        let mut lab = lab(blocking_writer, quiet);
        lab.run_until(Instant(700_000));
        assert_eq!(lab.apply_fault(fault.clone()).processes_lost, 1);
        lab.run_until(ms(50));
        assert_eq!((lab.received(B), lab.is_up(A)), (vec![1], false), "what had left has left");
        lab.apply_fault(Fault::Start { node: A });
        lab.run_until(ms(100));
        assert_eq!(lab.apply_fault(fault).processes_lost, 0, "nobody waits");
    }
}
