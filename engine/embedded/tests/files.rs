//! Tests of redb's I/O, and of its handling of corrupt or stale files.

use std::collections::BTreeMap;

use proptest::prelude::*;
use stormglass_api::storage_engine::{EntryChange, OpenStore, StorageEngine, StorageError};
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

/// Returns a disk with a store after `commits` commits, and that store.
fn store(commits: u64) -> (MemoryDisk, Box<dyn OpenStore>) {
    let mut disk = MemoryDisk::default();
    let mut store = Redb.create(&mut disk, FILE, host::model(0)).expect("a disk that never fails");
    for n in 1..=commits {
        assert_eq!(commit(&mut *store, &mut disk, n), Ok(n));
    }
    (disk, store)
}

/// Makes commit `n`, and returns the number of the commit that it reads back.
fn commit(store: &mut dyn OpenStore, disk: &mut MemoryDisk, n: u64) -> Result<u64, StorageError> {
    let entries = store.commit(disk, host::changes(n), vec![host::everything()])?;
    Ok(host::commit_of(&entries))
}

fn scan(disk: &mut MemoryDisk) -> Result<u64, StorageError> {
    Redb.scan(disk, FILE, &host::everything()).map(|entries| host::commit_of(&entries))
}

/// Runs with this backend depend on the order and sizes of redb's I/O. If a redb update changes
/// them, pinned digests change too, and this test shows why. The bytes are not pinned: with
/// `debug-assertions`, redb fills unused space differently.
#[test]
fn a_fixed_history_does_the_io_that_is_pinned() {
    let (mut disk, _) = store(25);
    assert_eq!(scan(&mut disk), Ok(25));
    assert_eq!((disk.syncs, disk.written), (62, 1_006_336));
    assert_eq!(format!("{:016x}", disk.trace.finish64()), "8401ccb2b93e26e4");
}

/// The store outgrows redb's cache. It is opened anew for its age, and for a changed file.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_clones_write_the_same_bytes_as_their_original() {
    let mut copies = vec![store(0)];
    for n in 1..=36 {
        if n % 5 == 1 {
            copies.push(copies[0].clone());
        }
        for (disk, store) in &mut copies {
            if n == 24 {
                *disk.file(FILE).last_mut().unwrap() ^= 1;
            }
            let large = EntryChange { key: vec![0xff, n], value: Some(vec![n; 50_000]) };
            let changes = [host::changes(n.into()), vec![large]].concat();
            store.commit(disk, changes, vec![host::everything()]).expect("the byte is unused");
        }
        let (original, _) = &copies[0];
        for (disk, _) in &copies {
            assert_eq!(disk.trace.finish64(), original.trace.finish64(), "commit {n}");
            assert!(disk.files == original.files, "commit {n}");
        }
    }
}

#[test]
fn a_file_that_is_not_a_store_is_refused() {
    assert_eq!(scan(&mut MemoryDisk::default()), Err(StorageError::Missing));
    let (mut disk, store) = store(1);
    for bytes in [vec![], vec![0; 4096], vec![7; 100_000], disk.files[FILE][..9000].to_vec()] {
        disk.files.insert(FILE.to_string(), bytes);
        assert_eq!(scan(&mut disk), Err(StorageError::Corrupt));
        assert_eq!(commit(&mut *store.clone(), &mut disk, 2), Err(StorageError::Corrupt));
    }
}

#[test]
fn a_commit_requires_its_predecessor() {
    let ((mut disk, _), (_, mut newer)) = (store(4), store(5));
    let older = disk.files[FILE].clone();
    let outcome = commit(&mut *newer, &mut disk, 6);
    assert_eq!((outcome, &disk.files[FILE]), (Err(StorageError::Corrupt), &older));
}

#[test]
fn a_store_is_made_in_the_place_of_another() {
    let (mut disk, _) = store(9);
    disk.files.insert(format!("{FILE}.new"), vec![1; 3_000_000]);
    Redb.create(&mut disk, FILE, host::model(4)).expect("a disk that never fails");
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
        let (mut disk, mut store) = store(12);
        let bytes = disk.file(FILE);
        for (at, bit) in flips {
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
        }
        // A commit may miss the corruption, but must not panic or return wrong entries.
        let mut written = disk.clone();
        if let Ok(found) = commit(&mut *store, &mut written, 13) {
            prop_assert_eq!(found, 13);
            // The next commit trusts this file, so it must pass the check.
            prop_assert_eq!(scan(&mut written), Ok(13));
        }
        match scan(&mut disk) {
            Ok(found) => prop_assert!(found <= 12),
            Err(error) => prop_assert_eq!(error, StorageError::Corrupt),
        }
    }
}
