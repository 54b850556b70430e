//! Tests of redb's I/O, and of its handling of corrupt or stale files.

use std::collections::BTreeMap;

use proptest::prelude::*;
use stormglass_api::storage_engine::{StorageEngine, StorageError};
use stormglass_embedded::store::Redb;
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::{BlockingDisk, DiskError};

mod host;

const FILE: &str = "state/kv";

/// In-memory disk that never fails and keeps a digest of all operations.
#[derive(Clone, Debug, Default)]
struct MemoryDisk {
    files: BTreeMap<String, Vec<u8>>,
    trace: Mixer,
    syncs: u32,
    written: u64,
}

impl MemoryDisk {
    fn file(&mut self, name: &str) -> &mut Vec<u8> {
        self.files.entry(name.to_string()).or_default()
    }
    fn existing(&self, name: &str) -> Result<&Vec<u8>, DiskError> {
        self.files.get(name).ok_or(DiskError::NotFound)
    }
    fn record(&mut self, kind: u64, offset: u64, data: &[u8]) {
        self.trace.pair(kind, offset);
        self.trace.bytes(data);
    }
}

impl BlockingDisk for MemoryDisk {
    fn len(&mut self, file: &str) -> Result<u64, DiskError> {
        Ok(self.existing(file)?.len() as u64)
    }
    fn read_at(&mut self, file: &str, offset: u64, out: &mut [u8]) -> Result<(), DiskError> {
        self.record(1, offset, &[]);
        let from = offset as usize;
        let part = self.existing(file)?.get(from..from + out.len()).ok_or(DiskError::PastEnd)?;
        out.copy_from_slice(part);
        Ok(())
    }
    fn write_at(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        self.record(2, offset, &(data.len() as u64).to_le_bytes());
        self.written += data.len() as u64;
        let (from, bytes) = (offset as usize, self.file(file));
        bytes.resize(bytes.len().max(from + data.len()), 0);
        bytes[from..from + data.len()].copy_from_slice(data);
        Ok(())
    }
    fn set_len(&mut self, file: &str, len: u64) -> Result<(), DiskError> {
        self.record(3, len, &[]);
        self.file(file).resize(len as usize, 0);
        Ok(())
    }
    fn sync(&mut self, file: &str) -> Result<(), DiskError> {
        self.record(4, 0, file.as_bytes());
        self.syncs += 1;
        self.existing(file).map(|_| ())
    }
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.record(5, 0, to.as_bytes());
        let bytes = self.files.remove(from).ok_or(DiskError::NotFound)?;
        self.files.insert(to.to_string(), bytes);
        Ok(())
    }
    fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        self.record(6, 0, file.as_bytes());
        self.files.remove(file).map(|_| ()).ok_or(DiskError::NotFound)
    }
    fn sync_dir(&mut self) -> Result<(), DiskError> {
        self.record(7, 0, &[]);
        Ok(())
    }
}

/// Returns a disk with a store after `commits` commits.
fn store(commits: u64) -> MemoryDisk {
    store_of(&Redb::default(), commits)
}

fn store_of(redb: &Redb, commits: u64) -> MemoryDisk {
    let mut disk = MemoryDisk::default();
    redb.create(&mut disk, FILE, &host::model(0)).expect("a disk that never fails");
    for n in 1..=commits {
        let (held, changes) = (host::mark(n - 1), host::changes(n));
        redb.commit(&mut disk, FILE, &held, &changes, &[]).expect("a disk that never fails");
    }
    disk
}

fn scan(disk: &mut MemoryDisk) -> Result<u64, StorageError> {
    Redb::default().scan(disk, FILE, &host::everything()).map(|entries| host::commit_of(&entries))
}

/// Runs with this backend depend on the order and sizes of redb's I/O. If a redb update changes
/// them, pinned digests change too, and this test shows why. The bytes are not pinned: with
/// `debug-assertions`, redb fills unused space differently.
#[test]
fn a_fixed_history_does_the_io_that_is_pinned() {
    let mut disk = store(25);
    assert_eq!(scan(&mut disk), Ok(25));
    assert_eq!((disk.syncs, disk.written), (108, 1_348_416));
    assert_eq!(format!("{:016x}", disk.trace.finish64()), "959a604372bfadbc");
}

#[test]
fn a_commit_does_the_same_with_and_without_the_check_of_integrity() {
    let (writer, all) = (Redb::default(), [host::everything()]);
    let disk = store_of(&writer, 7);
    let [known, checked] = [writer, Redb::default()].map(|redb| {
        let mut disk = disk.clone();
        let entries = redb.commit(&mut disk, FILE, &host::mark(7), &host::changes(8), &all);
        (entries.expect("the file is intact"), disk.trace.finish64(), disk.files)
    });
    assert!(known == checked);
}

#[test]
fn a_file_that_is_not_a_store_is_refused() {
    let mut disk = MemoryDisk::default();
    assert_eq!(scan(&mut disk), Err(StorageError::Missing));
    for bytes in [vec![], vec![0; 4096], vec![7; 100_000], store(1).files[FILE][..9000].to_vec()] {
        disk.files.insert(FILE.to_string(), bytes);
        assert_eq!(scan(&mut disk), Err(StorageError::Corrupt));
        let all = [host::everything()];
        let outcome =
            Redb::default().commit(&mut disk, FILE, &host::mark(0), &host::changes(1), &all);
        assert_eq!(outcome, Err(StorageError::Corrupt));
    }
}

#[test]
fn a_commit_requires_its_predecessor() {
    let (mut disk, older) = (store(5), store(4).files[FILE].clone());
    disk.files.insert(FILE.to_string(), older.clone());
    let (changes, all) = (host::changes(6), [host::everything()]);
    let outcome = Redb::default().commit(&mut disk, FILE, &host::mark(5), &changes, &all);
    assert_eq!((outcome, &disk.files[FILE]), (Err(StorageError::Corrupt), &older));
}

#[test]
fn a_store_is_made_in_the_place_of_another() {
    let mut disk = store(9);
    disk.files.insert(format!("{FILE}.new"), vec![1; 3_000_000]);
    Redb::default().create(&mut disk, FILE, &host::model(4)).expect("a disk that never fails");
    assert_eq!((scan(&mut disk), disk.files.len()), (Ok(4), 1));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, failure_persistence: None, ..<_>::default() })]

    /// Flipped bits cause a refusal, hit unused space, or expose an intact older commit.
    #[test]
    #[ignore = "slow: a few seconds"]
    fn medium_rot_never_becomes_state(
        flips in prop::collection::vec((any::<prop::sample::Index>(), 0u8..8), 1..9),
    ) {
        let redb = Redb::default();
        let mut disk = store_of(&redb, 12);
        let bytes = disk.file(FILE);
        for (at, bit) in flips {
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
        }
        // A commit may miss the corruption, but must not panic or return wrong entries.
        let (held, changes, all) = (host::mark(12), host::changes(13), [host::everything()]);
        let mut written = disk.clone();
        if let Ok(entries) = redb.commit(&mut written, FILE, &held, &changes, &all) {
            prop_assert_eq!(host::commit_of(&entries), 13);
            // The next commit trusts this file, so it must pass the check.
            prop_assert_eq!(scan(&mut written), Ok(13));
        }
        match scan(&mut disk) {
            Ok(found) => prop_assert!(found <= 12),
            Err(error) => prop_assert_eq!(error, StorageError::Corrupt),
        }
    }
}
