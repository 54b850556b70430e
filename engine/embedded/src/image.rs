//! In-memory file that records its writes and syncs, for replay on a simulated disk.
//!
//! redb needs a file that it can own and share, but an event handler can borrow the simulated disk
//! only for one call. So redb works on an image of the file, and its operations are then replayed
//! on the disk one by one, each with its device time. A crash at any instant leaves the same state
//! as if redb had used the disk directly. Replay stops at the first operation that fails.

use std::io;
use std::sync::Arc;

use redb::{BackendError, StorageBackend};
use stormglass_sim::node::{BlockingDisk, DiskError};

#[expect(
    clippy::disallowed_types,
    reason = "redb requires a shared file; the lock is never contended"
)]
type Shared<T> = std::sync::Mutex<T>;

/// A file in memory. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Image(Arc<Shared<File>>);

#[derive(Debug, Default)]
struct File {
    bytes: Vec<u8>,
    ops: Vec<FileOp>,
    is_detached: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum FileOp {
    Write { offset: u64, data: Vec<u8> },
    SetLen(u64),
    Sync,
}

impl Image {
    pub(crate) fn new(bytes: Vec<u8>) -> Self {
        Image(Arc::new(Shared::new(File { bytes, ..File::default() })))
    }

    pub(crate) fn has_bytes(&self, bytes: &[u8]) -> bool {
        self.with(|file| file.bytes == bytes)
    }

    /// Removes and returns the operations recorded so far.
    pub(crate) fn take_ops(&self) -> Vec<FileOp> {
        self.with(|file| std::mem::take(&mut file.ops))
    }

    /// Makes all later calls of redb fail.
    pub(crate) fn detach(&self) {
        self.with(|file| file.is_detached = true);
    }

    /// Runs a file operation of redb, or fails it if the image is detached.
    fn access<R>(&self, f: impl FnOnce(&mut File) -> io::Result<R>) -> Result<R, BackendError> {
        let detached = || Err(io::ErrorKind::NotConnected.into());
        Ok(self.with(|file| if file.is_detached { detached() } else { f(file) })?)
    }

    fn with<R>(&self, f: impl FnOnce(&mut File) -> R) -> R {
        f(&mut self.0.lock().expect("one call at a time, and none panics"))
    }
}

/// Applies recorded operations to the file `name` on a disk.
pub(crate) fn replay(
    ops: Vec<FileOp>,
    disk: &mut dyn BlockingDisk,
    name: &str,
) -> Result<(), DiskError> {
    for op in ops {
        match op {
            FileOp::Write { offset, data } => disk.write_at(name, offset, &data)?,
            FileOp::SetLen(len) => disk.set_len(name, len)?,
            FileOp::Sync => disk.sync(name)?,
        }
    }
    Ok(())
}

impl StorageBackend for Image {
    fn len(&self) -> Result<u64, BackendError> {
        self.access(|file| Ok(file.bytes.len() as u64))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let eof = || io::Error::from(io::ErrorKind::UnexpectedEof);
        self.access(|file| {
            let from = usize::try_from(offset).map_err(|_| eof())?;
            let to = from.checked_add(out.len()).ok_or_else(eof)?;
            out.copy_from_slice(file.bytes.get(from..to).ok_or_else(eof)?);
            Ok(())
        })
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let new_len =
            usize::try_from(len).map_err(|_| io::Error::from(io::ErrorKind::OutOfMemory))?;
        self.access(|file| {
            file.bytes.resize(new_len, 0);
            file.ops.push(FileOp::SetLen(len));
            Ok(())
        })
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.access(|file| {
            file.ops.push(FileOp::Sync);
            Ok(())
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let eof = || io::Error::from(io::ErrorKind::UnexpectedEof);
        self.access(|file| {
            let from = usize::try_from(offset).map_err(|_| eof())?;
            let to = from.checked_add(data.len()).ok_or_else(eof)?;
            file.bytes.get_mut(from..to).ok_or_else(eof)?.copy_from_slice(data);
            file.ops.push(FileOp::Write { offset, data: data.to_vec() });
            Ok(())
        })
    }
}
