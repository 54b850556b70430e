//! The names of the file system: folders, their files, and who may append to each.
//!
//! It decides without I/O. A file consists of blocks, and its name is the offset of its first
//! record. Who opens the newest file of a folder gets a lease: a number that is higher than all
//! before it. Nobody else can append from then on, until the writer has not renewed its leases for
//! so long that another one may take the file over.
//!
//! A file can also be written under a temporary name, as file sinks do: readers see it only when it
//! is complete and renamed. What a lost writer left under such a name is deleted, and written anew.
//! The blocks of a deleted file are freed later, since a reader may have them open.

use alloc::format;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::SortedMap;

use crate::model::codec::{Decode, Encode};
use crate::model::files::{FileId, FileRef};

/// All files by their paths.
#[derive(Clone, Default, Debug, Encode, Decode)]
pub struct Namespace {
    files: SortedMap<SmolStr, GrowingFile>,
    /// The number of the last lease.
    leases: u32,
    /// Blocks of files that were deleted, and the stores that still have them.
    deleted: Vec<FileRef>,
}

/// A file to which one writer at a time appends.
#[derive(Clone, Debug, Encode, Decode)]
struct GrowingFile {
    /// The offset of its first record.
    first: u64,
    blocks: Vec<FileBlock>,
    /// The lease that counts, and who has it.
    lease: u32,
    writer: u16,
    /// It has grown to its full length.
    closed: bool,
}

/// A block of a file: some records that were appended together.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct FileBlock {
    /// What the stores know it as.
    pub file: FileRef,
    /// The offset of its first record.
    pub from: u64,
    /// One past the last.
    pub to: u64,
}

impl GrowingFile {
    fn end(&self) -> u64 {
        self.blocks.last().map_or(self.first, |block| block.to)
    }
}

/// The first character of a temporary name. It comes after all digits.
const TEMPORARY: &str = "_";

fn is_temporary(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.starts_with(TEMPORARY))
}

impl Namespace {
    /// The files of a folder, by name.
    fn list(&self, folder: &str) -> impl DoubleEndedIterator<Item = (&SmolStr, &GrowingFile)> {
        let is_in =
            move |path: &str| path.strip_prefix(folder).is_some_and(|name| name.starts_with('/'));
        self.files.iter().filter(move |(path, _)| is_in(path))
    }

    /// The offset after the last record in a folder.
    pub fn end(&self, folder: &str) -> u64 {
        self.list(folder).next_back().map_or(0, |(_, file)| file.end())
    }

    /// The lease of the newest file of a folder.
    pub fn lease(&self, folder: &str) -> Option<u32> {
        self.list(folder).next_back().map(|(_, file)| file.lease)
    }

    /// The offset after the last record in the files of a folder that are not temporary.
    pub fn complete_end(&self, folder: &str) -> u64 {
        let mut complete = self.list(folder).filter(|(path, _)| !is_temporary(path));
        complete.next_back().map_or(0, |(_, file)| file.end())
    }

    /// Opens the newest file of a folder for a writer, or makes one if all have their full length.
    /// A temporary one is always new. Gives back the new lease. None while another writer that
    /// lives has the file.
    pub fn open(
        &mut self,
        folder: &str,
        writer: u16,
        temporary: bool,
        lives: impl Fn(u16) -> bool,
    ) -> Option<u32> {
        let newest = self.list(folder).next_back();
        let open = newest.filter(|(_, file)| !file.closed);
        if open.is_some_and(|(_, file)| file.writer != writer && lives(file.writer)) {
            return None;
        }
        let mut path = open.map(|(path, _)| path.clone());
        if temporary && let Some(left) = path.take() {
            self.delete(&left);
        }
        let (first, mark) = (self.end(folder), if temporary { TEMPORARY } else { "" });
        let path = path.unwrap_or_else(|| SmolStr::from(format!("{folder}/{mark}{first:010}")));
        self.leases += 1;
        let (lease, blocks, closed) = (self.leases, Vec::new(), false);
        let new = GrowingFile { first, blocks, lease, writer, closed };
        let file = self.files.entry(path).or_insert(new);
        (file.lease, file.writer) = (lease, writer);
        Some(lease)
    }

    /// Appends a block to the newest file of a folder. False if that has another lease.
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

    /// Gives the temporary file of a folder its final name: it is complete. False if it has another
    /// lease.
    pub fn complete(&mut self, folder: &str, lease: u32) -> bool {
        let newest = self.list(folder).next_back().filter(|(path, _)| is_temporary(path));
        let newest = newest.filter(|(_, file)| file.lease == lease).map(|(path, _)| path.clone());
        let Some(path) = newest else { return false };
        let name = SmolStr::from(path.replace(TEMPORARY, ""));
        let renamed = self.rename(&path, &name);
        if let Some(file) = self.files.get_mut(&name).filter(|_| renamed) {
            file.closed = true;
        }
        renamed
    }

    /// Gives a file another name, with its lease if it is open. False if there is no such file, or
    /// if another one has the name.
    pub fn rename(&mut self, from: &SmolStr, to: &SmolStr) -> bool {
        if self.files.contains_key(to) {
            return false;
        }
        let file = self.files.remove(from);
        file.map(|file| self.files.insert(to.clone(), file)).is_some()
    }

    /// Deletes a file. Its blocks stay in the stores until they are [freed](Namespace::freed).
    /// False if there is no such file.
    pub fn delete(&mut self, path: &SmolStr) -> bool {
        let file = self.files.remove(path);
        let blocks = file.iter().flat_map(|file| &file.blocks).map(|block| block.file);
        self.deleted.extend(blocks);
        file.is_some()
    }

    /// The blocks of deleted files that stores still have.
    pub fn deleted(&self) -> &[FileRef] {
        &self.deleted
    }

    /// A store does not have a block of a deleted file any more.
    pub fn freed(&mut self, id: FileId, store: u16) {
        for block in self.deleted.iter_mut().filter(|block| block.id == id) {
            block.replicas = block.replicas.without(store);
        }
        self.deleted.retain(|block| block.replicas.count() > 0);
    }

    /// The block of a folder that has the record at an offset, unless its file is temporary.
    pub fn block(&self, folder: &str, offset: u64) -> Option<&FileBlock> {
        let mut files = self.list(folder).filter(|(path, _)| !is_temporary(path));
        let (_, file) = files.find(|(_, file)| offset < file.end())?;
        file.blocks.iter().find(|block| offset < block.to)
    }
}

#[cfg(test)]
mod tests;
