//! Namespace of the file system, without I/O: folders, files and leases.
//!
//! A file consists of blocks and is named after the offset of its first record. A writer that opens
//! the newest file of a folder gets a lease, a number higher than all earlier ones. No other writer
//! can append until the holder fails to renew its leases in time and another takes the file over.
//!
//! A file can also be written under a temporary name, as file sinks do. Readers see it only once it
//! is complete and renamed. A lost writer's temporary file is deleted and written again. The blocks
//! of a deleted file are freed later, because a reader may have them open.

use alloc::format;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{ComponentId, Partition};
use stormglass_cluster::message::files::FileBlock;
use stormglass_cluster::model::files::{FileId, FileRef};
use stormglass_sim::sorted::SortedMap;

/// All files by their paths.
#[derive(Clone, Default, Debug, Encode, Decode)]
pub struct Namespace {
    files: SortedMap<SmolStr, GrowingFile>,
    last_lease: u32,
    /// Blocks of deleted files, with the stores that still have them.
    deleted: Vec<FileRef>,
    /// Committed offset of each reader in each folder.
    pub(super) offsets: SortedMap<(ComponentId, Partition), u64>,
}

/// A file to which one writer at a time appends.
#[derive(Clone, Debug, Encode, Decode)]
struct GrowingFile {
    /// Offset of the file's first record.
    first: u64,
    blocks: Vec<FileBlock>,
    /// Current lease, held by `writer`.
    lease: u32,
    writer: u16,
    /// Whether the file has reached its full length.
    closed: bool,
}

impl GrowingFile {
    fn end(&self) -> u64 {
        self.blocks.last().map_or(self.first, |block| block.to)
    }
}

/// Prefix of a temporary name. Sorts after all digits.
const TEMP_PREFIX: &str = "_";

fn is_temporary(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.starts_with(TEMP_PREFIX))
}

impl Namespace {
    /// Returns the files of a folder, sorted by name.
    fn list(&self, folder: &str) -> impl DoubleEndedIterator<Item = (&SmolStr, &GrowingFile)> {
        let is_in =
            move |path: &str| path.strip_prefix(folder).is_some_and(|name| name.starts_with('/'));
        self.files.iter().filter(move |(path, _)| is_in(path))
    }

    /// Returns the offset after the last record in a folder.
    pub fn end(&self, folder: &str) -> u64 {
        self.list(folder).next_back().map_or(0, |(_, file)| file.end())
    }

    /// Returns the lease of the newest file in a folder.
    pub fn lease(&self, folder: &str) -> Option<u32> {
        self.list(folder).next_back().map(|(_, file)| file.lease)
    }

    /// Returns the offset after the last record in a folder, ignoring temporary files.
    pub fn complete_end(&self, folder: &str) -> u64 {
        let mut complete = self.list(folder).filter(|(path, _)| !is_temporary(path));
        complete.next_back().map_or(0, |(_, file)| file.end())
    }

    /// Opens the newest file of a folder for a writer, or creates one if all are closed. A
    /// temporary file is always created from scratch. Returns the new lease, or `None` while
    /// another live writer holds the file.
    pub fn open(
        &mut self,
        folder: &str,
        writer: u16,
        temporary: bool,
        is_alive: impl Fn(u16) -> bool,
    ) -> Option<u32> {
        let newest = self.list(folder).next_back();
        let open = newest.filter(|(_, file)| !file.closed);
        if open.is_some_and(|(_, file)| file.writer != writer && is_alive(file.writer)) {
            return None;
        }
        let mut path = open.map(|(path, _)| path.clone());
        if temporary && let Some(abandoned) = path.take() {
            self.delete(&abandoned);
        }
        let (first, prefix) = (self.end(folder), if temporary { TEMP_PREFIX } else { "" });
        let path = path.unwrap_or_else(|| SmolStr::from(format!("{folder}/{prefix}{first:010}")));
        self.last_lease += 1;
        let (lease, blocks, closed) = (self.last_lease, Vec::new(), false);
        let new = GrowingFile { first, blocks, lease, writer, closed };
        let file = self.files.entry(path).or_insert(new);
        assert!(file.lease <= lease, "a new lease outranks all earlier ones");
        (file.lease, file.writer) = (lease, writer);
        Some(lease)
    }

    /// Appends a block to the newest file of a folder. Returns false if the file has another lease
    /// or is closed.
    pub fn append(&mut self, folder: &str, lease: u32, block: FileBlock, closes: bool) -> bool {
        let newest = self.list(folder).next_back().map(|(path, _)| path.clone());
        let file = newest.and_then(|path| self.files.get_mut(&path));
        let Some(file) = file.filter(|file| file.lease == lease && !file.closed) else {
            return false;
        };
        file.blocks.push(block);
        file.closed = closes;
        true
    }

    /// Closes a folder's temporary file and gives it its final name. Returns false if there is no
    /// such file with this lease.
    pub fn complete(&mut self, folder: &str, lease: u32) -> bool {
        let newest = self.list(folder).next_back().filter(|(path, _)| is_temporary(path));
        let newest = newest.filter(|(_, file)| file.lease == lease).map(|(path, _)| path.clone());
        let Some(path) = newest else { return false };
        let name = SmolStr::from(path.replace(TEMP_PREFIX, ""));
        let renamed = self.rename(&path, &name);
        if let Some(file) = self.files.get_mut(&name)
            && renamed
        {
            file.closed = true;
        }
        renamed
    }

    /// Renames a file, which keeps its lease. Returns false if `from` does not exist or `to`
    /// exists.
    pub fn rename(&mut self, from: &SmolStr, to: &SmolStr) -> bool {
        if self.files.contains_key(to) {
            return false;
        }
        let file = self.files.remove(from);
        file.map(|file| self.files.insert(to.clone(), file)).is_some()
    }

    /// Deletes a file. Its blocks stay in the stores until they are [freed](Namespace::on_freed).
    /// Returns false if the file does not exist.
    pub fn delete(&mut self, path: &SmolStr) -> bool {
        let file = self.files.remove(path);
        let blocks = file.iter().flat_map(|file| &file.blocks).map(|block| block.file);
        self.deleted.extend(blocks);
        file.is_some()
    }

    /// Returns the blocks of deleted files that stores still have.
    pub fn deleted(&self) -> &[FileRef] {
        &self.deleted
    }

    /// Records that a store has freed a deleted block. The block is forgotten once no store has it.
    pub fn on_freed(&mut self, id: FileId, store: u16) {
        for block in self.deleted.iter_mut().filter(|block| block.id == id) {
            block.replicas = block.replicas.without(store);
        }
        self.deleted.retain(|block| block.replicas.count() > 0);
    }

    /// Returns the block that holds the record at an offset, unless its file is temporary.
    pub fn block(&self, folder: &str, offset: u64) -> Option<&FileBlock> {
        let mut files = self.list(folder).filter(|(path, _)| !is_temporary(path));
        let (_, file) = files.find(|(_, file)| offset < file.end())?;
        file.blocks.iter().find(|block| offset < block.to)
    }
}

#[cfg(test)]
mod tests;
