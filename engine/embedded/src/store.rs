//! Implementation of the engine's storage calls as redb transactions.
//!
//! Each call reopens the file and skips redb's shutdown writes, because a real store stays open
//! until its process ends. Every open therefore finds a file that was not closed cleanly. Commits
//! store the metadata that redb needs for a quick repair.

use std::collections::BTreeMap;

use redb::{Builder, Database, ReadableDatabase, TableDefinition};
use stormglass_api::storage_engine::{
    EntryChange, KeyRange, StorageEngine, StorageError, StoredEntry,
};
use stormglass_sim::node::{BlockingDisk, DiskError};

use crate::image::{FileOp, Image, Shared, replay};

/// The only table of a store.
const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("state");
/// Size of redb's page cache. Small, because a file is open for one call only.
const CACHE_BYTES: usize = 1 << 20;

/// Storage engine backed by redb. Each store is a file, and no result depends on anything else.
#[derive(Debug, Default)]
pub struct Redb {
    /// The file that was last written in each folder. A file with these bytes needs no check of
    /// its integrity, which takes over a quarter of a commit.
    written: Shared<BTreeMap<String, Image>>,
}

impl Redb {
    /// Calls `f` with the image that was last written in the folder of `file`, which is empty at
    /// first.
    fn with_last_written<R>(&self, file: &str, f: impl FnOnce(&mut Image) -> R) -> R {
        let folder = file.rsplit_once('/').map_or("", |(folder, _)| folder);
        f(self.written.lock().expect("no holder panics").entry(folder.into()).or_default())
    }
}

/// Returns the temporary name under which a store is created. A power loss during creation leaves a
/// file that redb refuses to open.
fn temp_name(file: &str) -> String {
    format!("{file}.new")
}

impl StorageEngine for Redb {
    fn create(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        entries: &[StoredEntry],
    ) -> Result<(), StorageError> {
        let image = Image::default();
        let puts = entries.iter().map(|(key, value)| (&key[..], Some(&value[..])));
        let ops = create_image(&image, puts).expect("an image has no faults");
        self.with_last_written(file, |last| *last = image);
        let temp = temp_name(file);
        // Truncate any file left by a crash, so that none of its bytes remain.
        disk.set_len(&temp, 0).map_err(StorageError::Disk)?;
        replay(ops, disk, &temp).map_err(StorageError::Disk)?;
        disk.sync(&temp).map_err(StorageError::Disk)?;
        disk.rename(&temp, file).map_err(StorageError::Disk)?;
        disk.sync_dir().map_err(StorageError::Disk)
    }

    fn commit(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        expected: &StoredEntry,
        changes: &[EntryChange],
        read: &[KeyRange],
    ) -> Result<Vec<StoredEntry>, StorageError> {
        let image = load(disk, file)?;
        // redb trusts a file that it opens normally, and may panic on corruption.
        if !self.with_last_written(file, |last| last.has_bytes_of(&image)) {
            read_checked_copy(&image, &[]).map_err(corrupt)?;
        }
        let puts = changes.iter().map(|change| (&change.key[..], change.value.as_deref()));
        let output = commit_image(&image, expected, puts, read).map_err(corrupt)?;
        let (ops, entries) = output.ok_or(StorageError::Corrupt)?;
        self.with_last_written(file, |last| *last = image);
        replay(ops, disk, file).map_err(StorageError::Disk)?;
        Ok(entries)
    }

    fn scan(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        read: &KeyRange,
    ) -> Result<Vec<StoredEntry>, StorageError> {
        let image = load(disk, file)?;
        read_checked_copy(&image, std::slice::from_ref(read)).map_err(corrupt)
    }
}

fn load(disk: &mut dyn BlockingDisk, file: &str) -> Result<Image, StorageError> {
    let image = Image::load(disk, file).map_err(|error| match error {
        DiskError::NotFound => StorageError::Missing,
        other => StorageError::Disk(other),
    })?;
    // redb would treat an empty file as a request to create a database.
    if image.is_empty() { Err(StorageError::Corrupt) } else { Ok(image) }
}

/// Maps any redb error to `Corrupt`: an image never fails, so the file's contents must be invalid.
fn corrupt(_: redb::Error) -> StorageError {
    StorageError::Corrupt
}

/// Reads a copy after an integrity check. The copy absorbs redb's writes during check and repair.
fn read_checked_copy(image: &Image, ranges: &[KeyRange]) -> Result<Vec<StoredEntry>, redb::Error> {
    let copy = image.deep_copy();
    let database = builder().set_check_integrity_on_open(true).create_with_backend(copy.clone())?;
    let entries = read(&database, ranges)?;
    abandon(database, &copy);
    Ok(entries)
}

/// Closes a database without its shutdown commit, which takes as long as all other work. redb skips
/// that commit after an I/O error. Returns the operations so far.
fn abandon(mut database: Database, image: &Image) -> Vec<FileOp> {
    image.detach();
    // The image is detached, so this call causes that I/O error.
    drop(database.check_integrity());
    image.take_ops()
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES);
    builder
}

/// Key and its new value, or `None` to delete the key.
type Put<'a> = (&'a [u8], Option<&'a [u8]>);

/// Recorded file operations, and the entries read.
type CommitOutput = (Vec<FileOp>, Vec<StoredEntry>);

fn create_image<'a>(
    image: &Image,
    puts: impl Iterator<Item = Put<'a>>,
) -> Result<Vec<FileOp>, redb::Error> {
    let database = builder().create_with_backend(image.clone())?;
    write(&database, puts)?;
    Ok(abandon(database, image))
}

/// Applies `puts` and reads `ranges`. Returns `None` without changes if the store does not contain
/// the entry `(key, value)`.
fn commit_image<'a>(
    image: &Image,
    (key, value): &StoredEntry,
    puts: impl Iterator<Item = Put<'a>>,
    ranges: &[KeyRange],
) -> Result<Option<CommitOutput>, redb::Error> {
    let database = builder().create_with_backend(image.clone())?;
    let table = database.begin_read()?.open_table(TABLE)?;
    if table.get(&key[..])?.is_none_or(|found| found.value() != &value[..]) {
        return Ok(None);
    }
    drop(table);
    write(&database, puts)?;
    let entries = read(&database, ranges)?;
    Ok(Some((abandon(database, image), entries)))
}

fn write<'a>(database: &Database, puts: impl Iterator<Item = Put<'a>>) -> Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_quick_repair(true);
    {
        let mut table = transaction.open_table(TABLE)?;
        for (key, value) in puts {
            match value {
                Some(value) => drop(table.insert(key, value)?),
                None => drop(table.remove(key)?),
            }
        }
    }
    Ok(transaction.commit()?)
}

fn read(database: &Database, ranges: &[KeyRange]) -> Result<Vec<StoredEntry>, redb::Error> {
    let transaction = database.begin_read()?;
    let table = transaction.open_table(TABLE)?;
    let mut entries = Vec::new();
    for range in ranges {
        for entry in table.range(&range.start[..]..&range.end[..])? {
            let (key, value) = entry?;
            entries.push((key.value().to_vec(), value.value().to_vec()));
        }
    }
    Ok(entries)
}
