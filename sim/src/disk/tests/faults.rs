//! Tests of each kind of disk failure.

use super::*;
use crate::fault::{DataLossKind, PowerLoss};

/// A disk and the completion time of its last operation.
struct Fixture {
    disk: Disk,
    now: Instant,
}

impl Fixture {
    fn new(seed: u64) -> Self {
        Fixture { disk: disk(seed), now: Instant(0) }
    }

    fn run(&mut self, op: DiskOp) -> DiskResult {
        self.now = self.disk.submit(self.now, self.now, ME, 0, op);
        match self.disk.poll(self.now, 0) {
            OpStatus::Done(outcome) => outcome,
            other => panic!("it is done: {other:?}"),
        }
    }

    fn put(&mut self, file: &str, bytes: &[u8]) -> DiskResult {
        self.run(write(file, bytes))
    }

    fn sync(&mut self, file: &str) -> DiskResult {
        self.run(DiskOp::Sync { file: file.into() })
    }

    /// Writes a file and makes its contents and name durable.
    fn put_durable(&mut self, file: &str, bytes: &[u8]) {
        let sync_dir = |bench: &mut Fixture| bench.run(DiskOp::SyncDir);
        assert_eq!(self.put(file, bytes), DONE);
        assert_eq!((self.sync(file), sync_dir(self)), (DONE, DONE));
    }

    fn arm(&mut self, kind: DiskFailure, prefix: &str, id: u32) {
        let (prefix, until) = (prefix.into(), Instant::FAR);
        let armed = ArmedFailure { kind, prefix, remaining: 1, pending: 0, until, id: ArmedId(id) };
        self.disk.arm(self.now, armed);
    }

    fn read(&mut self, file: &str) -> Result<Vec<u8>, DiskError> {
        match self.run(DiskOp::Read { file: file.into() })? {
            DiskReply::Data(data) => Ok(data.bytes().to_vec()),
            other => panic!("a read gives data: {other:?}"),
        }
    }

    fn read_at(&mut self, file: &str, offset: u64, len: usize) -> Result<Vec<u8>, DiskError> {
        let mut out = vec![0; len];
        let (outcome, at) = self.disk.read_at(self.now, self.now, ME, file, offset, &mut out);
        self.now = at;
        outcome.map(|()| out)
    }

    fn lose_power(&mut self, mode: PowerLoss) -> Losses {
        self.disk.arm_power_loss(mode, ArmedId(99));
        self.disk.on_power_loss(self.now)
    }

    fn data_losses(&self) -> Vec<(String, DataLossKind)> {
        let losses = self.disk.files_at(self.now).data_losses();
        losses.iter().map(|d| (d.file.as_ref().into(), d.kind)).collect()
    }
}

const DONE: DiskResult = Ok(DiskReply::Done);

fn data_loss(file: &str, kind: DataLossKind) -> (String, DataLossKind) {
    (file.into(), kind)
}

#[test]
fn a_phantom_write_leaves_what_was_there_and_zeros_where_nothing_was() {
    let mut bench = Fixture::new(1);
    bench.put_durable("log", b"one");
    bench.arm(DiskFailure::PhantomWrites, "", 0);
    assert_eq!(bench.put("log", b"twofold"), DONE);
    assert_eq!(bench.read("log").unwrap(), b"one\0\0\0\0");
    assert_eq!(bench.data_losses(), [], "nobody was told that it is durable");
    bench.arm(DiskFailure::PhantomWrites, "", 1);
    let data = Payload::new(*b"xy");
    let op = DiskOp::Append { file: "log".into(), data: data.clone() };
    assert_eq!(bench.run(op), DONE);
    let action = Action::WriteAt { file: "log".into(), offset: 1, data };
    bench.arm(DiskFailure::PhantomWrites, "", 2);
    let (outcome, at) = bench.disk.perform_blocking(bench.now, bench.now, ME, action);
    bench.now = at;
    assert_eq!((outcome, bench.read("log").unwrap()), (DONE, b"one\0\0\0\0\0\0".to_vec()));
    assert_eq!(bench.disk.hits, [ArmedId(0), ArmedId(1), ArmedId(2)]);
    assert_eq!(bench.sync("log"), DONE);
    assert_eq!(bench.data_losses(), [data_loss("log", DataLossKind::NeverWritten)]);
}

#[test]
fn what_is_written_again_before_the_sync_was_written() {
    let mut bench = Fixture::new(1);
    bench.put_durable("log", b"one");
    bench.arm(DiskFailure::PhantomWrites, "", 0);
    assert_eq!((bench.put("log", b"two"), bench.put("log", b"two")), (DONE, DONE));
    assert_eq!((bench.sync("log"), bench.data_losses()), (DONE, vec![]));
}

#[test]
fn a_failure_that_changes_nothing_stays_armed() {
    let mut bench = Fixture::new(1);
    bench.put_durable("a", b"one");
    bench.arm(DiskFailure::PhantomWrites, "", 0);
    bench.arm(DiskFailure::LyingSyncs, "", 1);
    bench.arm(DiskFailure::MisdirectedWrites, "b", 2);
    bench.arm(DiskFailure::CorruptReads, "", 3);
    bench.arm(DiskFailure::Syncs, "b", 4);
    assert_eq!((bench.put("a", b"one"), bench.sync("a")), (DONE, DONE), "as it was, and clean");
    assert_eq!(bench.put("b", b""), DONE, "nothing to misdirect, and nowhere to");
    assert_eq!(bench.read("b").unwrap(), b"");
    assert_eq!(bench.disk.hits, []);
    assert_eq!(bench.run(DiskOp::SyncDir), DONE, "a lie: b has a new name");
    assert_eq!(bench.run(DiskOp::SyncDir), Err(DiskError::Io));
    assert_eq!(bench.disk.hits, [ArmedId(1), ArmedId(4)]);
}

/// Submits a burst of blocking writes before any of them completes.
#[test]
fn what_could_not_change_one_write_meets_the_next() {
    let mut bench = Fixture::new(1);
    bench.put_durable("db", b"old");
    bench.arm(DiskFailure::PhantomWrites, "", 0);
    let now = bench.now;
    for data in [b"old", b"new", b"end"] {
        let data = Payload::new(*data);
        let action = Action::WriteAt { file: "db".into(), offset: 0, data };
        bench.now = bench.disk.perform_blocking(now, bench.now, ME, action).1;
        let expected = if bench.disk.log.len() < 3 { b"old" } else { b"end" };
        assert_eq!(bench.disk.newest().content("db").unwrap().read().bytes(), expected);
    }
    assert_eq!(bench.disk.hits_at(now, ArmedId(0)), 0);
    assert_eq!(bench.disk.hits_at(bench.now, ArmedId(0)), 1);
}

#[test]
fn a_write_that_was_never_submitted_was_not_struck() {
    let mut bench = Fixture::new(1);
    bench.arm(DiskFailure::PhantomWrites, "", 0);
    let late = Instant(bench.now.0 + 1_000);
    bench.disk.submit(bench.now, late, ME, 1, write("a", b"one"));
    bench.disk.on_process_death(bench.now, ME);
    assert_eq!(bench.disk.hits_at(Instant(1_000_000), ArmedId(0)), 0);
    let done = bench.disk.submit(late, late, ME, 2, write("a", b"one"));
    assert_eq!(bench.disk.hits_at(late, ArmedId(0)), 0, "it is under way");
    assert_eq!(bench.disk.hits_at(done, ArmedId(0)), 1);
    let again = bench.disk.submit(done, done, ME, 3, write("b", b"one"));
    bench.disk.arm(done, ArmedFailure { remaining: 1, ..armed_for("b") });
    let power = Instant(again.0 - 1);
    bench.disk.on_power_loss(power);
    assert_eq!(bench.disk.hits_at(again, ArmedId(7)), 0);
}

fn armed_for(prefix: &str) -> ArmedFailure {
    let (kind, until, id) = (DiskFailure::PhantomWrites, Instant::FAR, ArmedId(7));
    ArmedFailure { kind, prefix: prefix.into(), remaining: 1, pending: 0, until, id }
}

#[test]
fn a_misdirected_write_strikes_another_file_or_another_sector() {
    let (mut others, mut same) = (0, 0);
    let old = [b'o'; 2 * SECTOR];
    for seed in 0..32 {
        let mut bench = Fixture::new(seed);
        for file in ["z", "db/a", "db/b"] {
            bench.put_durable(file, &old);
        }
        bench.arm(DiskFailure::MisdirectedWrites, "db/", 0);
        let data = Payload::new(*b"new");
        let action = Action::WriteAt { file: "db/a".into(), offset: 5, data };
        let (outcome, at) = bench.disk.perform_blocking(bench.now, bench.now, ME, action);
        bench.now = at;
        assert_eq!((outcome, bench.disk.hits_at(at, ArmedId(0))), (DONE, 1));
        let (a, b) = (bench.read("db/a").unwrap(), bench.read("db/b").unwrap());
        assert_eq!(bench.read("z").unwrap(), old, "not under the prefix");
        assert_eq!(a[5..8], *b"ooo");
        if b == old {
            assert_eq!(a[SECTOR..SECTOR + 3], *b"new");
            assert_eq!(bench.data_losses(), [data_loss("db/a", DataLossKind::Overwritten)]);
            same += 1;
        } else {
            assert_eq!((&a, &b[5..8]), (&old.to_vec(), &b"new"[..]));
            assert_eq!(bench.data_losses(), [data_loss("db/b", DataLossKind::Overwritten)]);
            others += 1;
        }
        assert_eq!(bench.sync("db/a"), DONE);
        assert!(bench.data_losses().contains(&data_loss("db/a", DataLossKind::NeverWritten)));
    }
    assert!(others > 8 && same > 8, "{others} and {same}");
}

#[test]
fn a_stray_write_is_on_the_device_and_no_file_grows() {
    let mut bench = Fixture::new(3);
    bench.put_durable("victim", b"durable");
    assert_eq!(bench.put("victim", b"in the cache"), DONE);
    bench.arm(DiskFailure::MisdirectedWrites, "", 0);
    assert_eq!(bench.put("other", b"a long write"), DONE);
    assert_eq!(bench.read("victim").unwrap(), b"in the cache");
    bench.lose_power(PowerLoss::Nothing);
    assert_eq!(bench.read("victim").unwrap(), b"a long ");
}

#[test]
fn a_corrupt_read_is_right_the_next_time_and_a_rotten_one_is_not() {
    let mut bench = Fixture::new(2);
    bench.put_durable("f", b"contents");
    let flipped_bits = |bytes: Vec<u8>| {
        bytes.iter().zip(b"contents").map(|(a, b)| (a ^ b).count_ones()).sum::<u32>()
    };
    for (kind, id) in [(DiskFailure::CorruptReads, 0), (DiskFailure::RottenReads, 2)] {
        let rots = kind == DiskFailure::RottenReads;
        for blocking in [false, true] {
            let mut bench = Fixture { disk: bench.disk.clone(), now: bench.now };
            let read = |bench: &mut Fixture| {
                if blocking { bench.read_at("f", 0, 8) } else { bench.read("f") }
            };
            bench.arm(kind, "", id);
            assert_eq!(flipped_bits(read(&mut bench).unwrap()), 1);
            assert_eq!(flipped_bits(read(&mut bench).unwrap()), u32::from(rots));
            bench.lose_power(PowerLoss::Nothing);
            assert_eq!(flipped_bits(bench.read("f").unwrap()), u32::from(rots));
            let losses = if rots { vec![data_loss("f", DataLossKind::Rotted)] } else { vec![] };
            assert_eq!(bench.data_losses(), losses);
            assert_eq!(bench.disk.hits_at(bench.now, ArmedId(id)), 1);
        }
    }
}

#[test]
fn a_misdirected_read_gives_what_is_elsewhere() {
    let mut bench = Fixture::new(2);
    bench.put_durable("f", b"contents");
    bench.arm(DiskFailure::MisdirectedReads, "", 0);
    assert_eq!(bench.read("f").unwrap(), b"contents", "there is no other place");
    bench.put_durable("g", b"other");
    assert_eq!(bench.read("f").unwrap(), b"other\0\0\0");
    assert_eq!(bench.read("f").unwrap(), b"contents");
    bench.arm(DiskFailure::MisdirectedReads, "", 1);
    assert_eq!(bench.read_at("f", 1, 3).unwrap(), b"the");
    assert_eq!(bench.read_at("f", 1, 3).unwrap(), b"ont");
    assert_eq!((bench.disk.hits.len(), bench.data_losses()), (2, vec![]));
}

#[test]
fn the_blocking_view_fails_as_the_other_does() {
    let mut bench = Fixture::new(2);
    bench.put_durable("f", b"contents");
    bench.arm(DiskFailure::Reads, "g", 0);
    bench.arm(DiskFailure::Reads, "f", 1);
    assert_eq!(bench.read_at("f", 0, 8), Err(DiskError::Io));
    assert_eq!(bench.read_at("f", 0, 8).unwrap(), b"contents");
    assert_eq!(bench.read_at("f", 4, 8), Err(DiskError::PastEnd));
    assert_eq!(bench.disk.len(bench.now, bench.now, ME, "g").0, Err(DiskError::Io));
    assert_eq!(bench.disk.len(bench.now, bench.now, ME, "g").0, Err(DiskError::NotFound));
}

/// PostgreSQL's "fsyncgate" of 2018: PostgreSQL retried a failed `fsync`. Linux had marked the
/// pages clean, so the retry succeeded although the data was lost.
#[test]
fn a_forgetful_sync_fails_and_the_next_one_succeeds_without_the_data() {
    let mut bench = Fixture::new(1);
    bench.put_durable("log", b"one");
    let data = Payload::new(*b"two");
    let append = DiskOp::Append { file: "log".into(), data };
    bench.arm(DiskFailure::ForgetfulSyncs, "", 0);
    assert_eq!((bench.run(append), bench.sync("log")), (DONE, Err(DiskError::Io)));
    assert_eq!((bench.data_losses(), bench.sync("log")), (vec![], DONE));
    assert_eq!(bench.data_losses(), [data_loss("log", DataLossKind::NeverWritten)]);
    bench.lose_power(PowerLoss::Everything);
    assert_eq!(bench.read("log").unwrap(), b"one\0\0\0");
    // Repeat with a paged file.
    let mut bench = Fixture::new(1);
    bench.put_durable("db", &[b'o'; 5000]);
    let action = |at, data: &[u8]| {
        let data = Payload::new(data);
        Action::WriteAt { file: "db".into(), offset: at, data }
    };
    for action in [action(10, b"one"), action(4_998, b"end")] {
        bench.now = bench.disk.perform_blocking(bench.now, bench.now, ME, action).1;
    }
    bench.arm(DiskFailure::ForgetfulSyncs, "", 0);
    assert_eq!((bench.sync("db"), bench.sync("db")), (Err(DiskError::Io), DONE));
    let mut left = vec![b'o'; 5000];
    left.push(0);
    assert_eq!(bench.read("db").unwrap(), left);
}

#[test]
fn a_lying_sync_loses_data_at_the_power_loss_unless_an_honest_one_comes_before() {
    for honest in [false, true] {
        let mut bench = Fixture::new(1);
        bench.put_durable("f", b"one");
        bench.arm(DiskFailure::LyingSyncs, "", 0);
        assert_eq!((bench.put("f", b"two"), bench.sync("f")), (DONE, DONE));
        assert_eq!((bench.read("f").unwrap(), bench.data_losses()), (b"two".to_vec(), vec![]));
        if honest {
            bench.sync("f").unwrap();
        }
        assert_eq!(bench.put("f", b"six"), DONE);
        bench.lose_power(PowerLoss::Nothing);
        let losses = if honest { vec![] } else { vec![data_loss("f", DataLossKind::NeverSynced)] };
        assert_eq!(bench.data_losses(), losses);
    }
    // No data loss is reported if newer contents survive instead.
    let mut bench = Fixture::new(1);
    bench.put_durable("f", b"one");
    bench.arm(DiskFailure::LyingSyncs, "", 0);
    assert_eq!((bench.put("f", b"two"), bench.sync("f")), (DONE, DONE));
    assert_eq!(bench.put("f", b"six"), DONE);
    bench.lose_power(PowerLoss::Everything);
    assert_eq!(bench.data_losses(), []);
}

#[test]
fn a_lying_sync_of_the_directory_lies_about_the_names_it_is_aimed_at() {
    let mut bench = Fixture::new(1);
    for file in ["raft/new", "other"] {
        assert_eq!((bench.put(file, b"x"), bench.sync(file)), (DONE, DONE));
    }
    let rename = DiskOp::Rename { from: "raft/new".into(), to: "raft/log".into() };
    assert_eq!(bench.run(rename), DONE);
    bench.arm(DiskFailure::LyingSyncs, "raft/", 0);
    assert_eq!(bench.run(DiskOp::SyncDir), DONE);
    bench.lose_power(PowerLoss::Nothing);
    assert_eq!(bench.read("other").unwrap(), b"x");
    assert_eq!(bench.read("raft/log"), Err(DiskError::NotFound));
    let lost = |file| data_loss(file, DataLossKind::NeverSynced);
    assert!(bench.data_losses().contains(&lost("raft/log")), "{:?}", bench.data_losses());
}

#[test]
fn a_power_loss_leaves_what_it_is_told_to() {
    let sectors = |bytes: &[u8]| -> String {
        bytes.chunks(SECTOR).map(|sector| char::from(sector[7])).collect()
    };
    let mut torn = BTreeSet::new();
    let (mut scattered, mut garbage) = (0, 0);
    for seed in 0..64 {
        let mut bench = Fixture::new(seed);
        bench.put_durable("f", &[b'o'; 3 * SECTOR]);
        assert_eq!(bench.put("f", &[b'n'; 4 * SECTOR]), DONE);
        assert_eq!(bench.put("g", b"no name"), DONE);
        let remaining = |mode| {
            let mut bench = Fixture { disk: bench.disk.clone(), now: bench.now };
            assert!(bench.lose_power(mode).had_unsynced);
            assert_eq!(bench.disk.hits, [ArmedId(99)]);
            assert!(!bench.lose_power(mode).had_unsynced, "once");
            (sectors(&bench.read("f").unwrap()), bench.read("g").ok())
        };
        assert_eq!(remaining(PowerLoss::Nothing), ("ooo".into(), None));
        assert_eq!(remaining(PowerLoss::Everything), ("nnnn".into(), Some(b"no name".to_vec())));
        torn.insert(remaining(PowerLoss::Torn).0);
        scattered += u32::from(remaining(PowerLoss::Scattered).0.contains("on"));
        let garbled = remaining(PowerLoss::Garbage).0;
        garbage += u32::from(garbled.chars().any(|c| !"on\0".contains(c)));
    }
    assert_eq!(torn, ["nnn", "nnnn", "nno", "noo", "ooo"].map(String::from).into());
    assert!(scattered > 16 && garbage > 16, "{scattered} {garbage}");
}

#[test]
fn garbage_is_only_where_something_was_to_change() {
    for seed in 0..64 {
        let mut bench = Fixture::new(seed);
        bench.put_durable("log", b"durable ");
        let data = Payload::new(*b"and not");
        assert_eq!(bench.run(DiskOp::Append { file: "log".into(), data }), DONE);
        bench.lose_power(PowerLoss::Garbage);
        assert_eq!(bench.read("log").unwrap()[..8], *b"durable ");
    }
}

/// An additional power loss or file does not change what a power loss leaves of a file.
#[test]
fn draws_are_keyed_by_the_instant_and_the_file() {
    for seed in 0..16 {
        let remaining = |with_noise: bool| {
            let mut bench = Fixture::new(seed);
            bench.put_durable("f", &[b'o'; 8 * SECTOR]);
            if with_noise {
                bench.put("other", &[b'n'; 8 * SECTOR]).unwrap();
                bench.disk.on_power_loss(bench.now);
                bench.put("f2", b"x").unwrap();
            }
            bench.put("f", &[b'n'; 8 * SECTOR]).unwrap();
            bench.disk.on_power_loss(Instant(1_000_000_000));
            bench.now = Instant(1_000_000_000);
            bench.read("f").unwrap()
        };
        assert_eq!(remaining(false), remaining(true));
    }
}

#[test]
fn a_lost_disk_fails_everything_until_an_empty_one_is_there() {
    let mut bench = Fixture::new(1);
    bench.put_durable("a", b"one");
    bench.put("never-durable", b"two").unwrap();
    let pending = bench.disk.submit(bench.now, bench.now, ME, 7, write("b", b"x"));
    let back = Instant(bench.now.0 + 1_000_000_000);
    assert_eq!(bench.disk.lose(bench.now, back), 6);
    assert_eq!(bench.disk.poll(pending, 7), OpStatus::Done(Err(DiskError::Io)));
    bench.now = pending;
    let list = || DiskOp::List { prefix: "".into() };
    assert_eq!((bench.run(list()), bench.sync("a")), (Err(DiskError::Io), Err(DiskError::Io)));
    assert_eq!(bench.read_at("a", 0, 1), Err(DiskError::Io));
    assert_eq!(bench.disk.len(bench.now, bench.now, ME, "a").0, Err(DiskError::Io));
    bench.disk.on_power_loss(bench.now);
    bench.now = back;
    assert_eq!(bench.run(list()), Ok(DiskReply::Names(vec![])));
    bench.put_durable("a", b"two");
    assert_eq!(bench.data_losses(), [data_loss("a", DataLossKind::Wiped)]);
}

#[test]
fn a_throttle_makes_large_operations_slow() {
    let mut bench = Fixture::new(1);
    let mut time = |bytes: usize| {
        let before = bench.now;
        bench.put("a", &vec![1; bytes]).unwrap();
        bench.now.0 - before.0
    };
    let (small, large) = (time(1), time(1_000_000));
    assert!(!bench.disk.throttle(bench.now, Instant::FAR, u64::MAX), "it is not that fast");
    assert!(bench.disk.throttle(bench.now, bench.now + Span::secs(2), 1_000_000));
    let mut time = |bytes: usize| {
        let before = bench.now;
        bench.put("a", &vec![1; bytes]).unwrap();
        bench.now.0 - before.0
    };
    assert!(time(1) < small + 1_000);
    assert_eq!(time(1_000_000), 1_000_020_000);
    assert_eq!(time(1_000_000), 1_000_020_000, "it began before the end");
    assert_eq!(time(1_000_000), large);
}

#[test]
fn a_failure_is_aimed_at_names_and_ends_with_its_time() {
    let mut bench = Fixture::new(1);
    let armed = ArmedFailure {
        kind: DiskFailure::Full,
        prefix: "raft/".into(),
        remaining: u32::MAX,
        pending: 0,
        until: Instant(1_000_000),
        id: ArmedId(0),
    };
    bench.disk.arm(bench.now, armed);
    assert_eq!(bench.put("log", b"x"), DONE);
    for _ in 0..3 {
        assert_eq!(bench.put("raft/log", b"x"), Err(DiskError::Full));
    }
    bench.now = Instant(1_000_000);
    assert_eq!(bench.put("raft/log", b"x"), DONE);
    assert_eq!(bench.disk.hits_at(bench.now, ArmedId(0)), 3);
}

#[test]
fn a_data_loss_has_the_current_name_of_its_file() {
    let mut bench = Fixture::new(1);
    bench.arm(DiskFailure::PhantomWrites, "", 0);
    assert_eq!((bench.put("new", b"x"), bench.sync("new")), (DONE, DONE));
    assert_eq!(bench.data_losses(), [data_loss("new", DataLossKind::NeverWritten)]);
    let rename = DiskOp::Rename { from: "new".into(), to: "file".into() };
    assert_eq!((bench.run(rename), bench.run(DiskOp::SyncDir)), (DONE, DONE));
    assert_eq!(bench.data_losses(), [data_loss("file", DataLossKind::NeverWritten)]);
    assert!(bench.disk.rot(bench.now, "fi", 0, 3));
    bench.now += Span(1);
    assert_eq!(bench.data_losses().len(), 2);
}

#[test]
fn rot_of_what_is_only_cached_loses_no_data() {
    let mut bench = Fixture::new(1);
    bench.put_durable("log", b"one");
    let data = Payload::new(*b"two");
    bench.run(DiskOp::Append { file: "log".into(), data }).unwrap();
    assert!(bench.disk.rot(bench.now, "log", 0, 8 * 4));
    assert_eq!(bench.data_losses(), []);
    assert!(bench.disk.rot(bench.now, "log", 0, 8 * 2));
    assert_eq!(bench.data_losses(), [data_loss("log", DataLossKind::Rotted)]);
    bench.lose_power(PowerLoss::Nothing);
    assert_eq!(bench.read("log").unwrap(), b"ond");
}
