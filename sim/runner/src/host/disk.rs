//! An owned handle to a machine's simulated disk, for storage libraries that cannot borrow from the
//! host.

#![expect(clippy::disallowed_types, reason = "libraries demand `Sync`; one thread takes the lock")]

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use stormglass_sim::node::{DiskError, LentDisk};
use stormglass_sim::time::Span;

use crate::fault::roster::{SYNC, WRITE};

/// The disk of one incarnation of a process. It is `Send + Sync + 'static`; clones share the disk.
///
/// Each call returns at once, and its time on the device delays the rest of the handler. Outside
/// the handlers of that incarnation, such as in a destructor after a crash, calls fail with
/// [`DiskError::Io`].
#[derive(Clone)]
pub struct DiskHandle(Arc<Mutex<DiskSlot>>);

/// The state that the clones of a handle share.
pub(crate) struct DiskSlot {
    /// The disk, while the simulator lends it to a running handler.
    pub(crate) disk: Option<Box<dyn LentDisk>>,
    /// Operations that the host has not seen yet.
    pub(crate) done: Vec<DiskStep>,
    is_traced: bool,
}

/// A disk operation that a handler has performed.
pub(crate) struct DiskStep {
    /// Time from the instant of the handler until the operation completes.
    pub(crate) delay: Span,
    /// The fault injection point that the operation passes, `write` or `sync`; `None` for a read.
    pub(crate) point: Option<&'static str>,
    pub(crate) is_error: bool,
    /// Empty unless the run is traced.
    pub(crate) text: String,
}

impl fmt::Debug for DiskHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DiskHandle")
    }
}

impl DiskHandle {
    pub(crate) fn new(is_traced: bool) -> DiskHandle {
        DiskHandle(Arc::new(Mutex::new(DiskSlot { disk: None, done: Vec::new(), is_traced })))
    }

    pub(crate) fn slot(&self) -> MutexGuard<'_, DiskSlot> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether no other clone of this handle exists.
    pub(crate) fn is_last(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    /// Runs `operation` on the disk, and records it for the host. `name` describes it in a trace.
    fn call<T>(
        &self,
        point: Option<&'static str>,
        name: fmt::Arguments<'_>,
        operation: impl FnOnce(&mut dyn LentDisk) -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let mut slot = self.slot();
        let disk = slot.disk.as_deref_mut().ok_or(DiskError::Io)?;
        let (result, delay) = (operation(disk), disk.delay());
        let text = match &result {
            _ if !slot.is_traced => String::new(),
            Ok(_) => name.to_string(),
            Err(error) => format!("{name}: {error}"),
        };
        slot.done.push(DiskStep {
            delay,
            point,
            is_error: matches!(result, Err(DiskError::Io)),
            text,
        });
        result
    }

    /// Returns the length of a file in bytes.
    ///
    /// # Errors
    /// If the file does not exist, or the disk fails.
    pub fn len(&self, file: &str) -> Result<u64, DiskError> {
        self.call(None, format_args!("look-up of {file}"), |disk| disk.len(file))
    }

    /// Reads a whole file.
    ///
    /// # Errors
    /// If the file does not exist, or the disk fails.
    pub fn read(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        let mut bytes = vec![0; self.len(file)? as usize];
        self.read_at(file, 0, &mut bytes).map(|()| bytes)
    }

    /// Fills `out` from `offset`.
    ///
    /// # Errors
    /// If the file does not exist or is too short, or the disk fails.
    pub fn read_at(&self, file: &str, offset: u64, out: &mut [u8]) -> Result<(), DiskError> {
        let len = out.len();
        self.call(None, format_args!("read of {len} B at {offset} of {file}"), |disk| {
            disk.read_at(file, offset, out)
        })
    }

    /// Writes into the page cache, and creates or extends the file if necessary.
    ///
    /// # Errors
    /// If the disk fails or is full.
    pub fn write_at(&self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        let name = format_args!("write of {} B at {offset} of {file}", data.len());
        self.call(Some(WRITE), name, |disk| disk.write_at(file, offset, data))
    }

    /// Truncates a file, or extends it with zeros.
    ///
    /// # Errors
    /// If the disk fails or is full.
    pub fn set_len(&self, file: &str, len: u64) -> Result<(), DiskError> {
        self.call(Some(WRITE), format_args!("resize of {file} to {len} B"), |disk| {
            disk.set_len(file, len)
        })
    }

    /// Makes the contents of a file durable. A new name also needs [`DiskHandle::sync_dir`].
    ///
    /// # Errors
    /// If the file does not exist, or the disk fails.
    pub fn sync(&self, file: &str) -> Result<(), DiskError> {
        self.call(Some(SYNC), format_args!("sync of {file}"), |disk| disk.sync(file))
    }

    /// Renames a file, and replaces any file named `to`.
    ///
    /// # Errors
    /// If `from` does not exist, or the disk fails.
    pub fn rename(&self, from: &str, to: &str) -> Result<(), DiskError> {
        self.call(Some(WRITE), format_args!("rename of {from} to {to}"), |disk| {
            disk.rename(from, to)
        })
    }

    /// Removes a file. The removal is durable after [`DiskHandle::sync_dir`].
    ///
    /// # Errors
    /// If the file does not exist, or the disk fails.
    pub fn remove(&self, file: &str) -> Result<(), DiskError> {
        self.call(Some(WRITE), format_args!("removal of {file}"), |disk| disk.remove(file))
    }

    /// Makes creations, renames and removals durable.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn sync_dir(&self) -> Result<(), DiskError> {
        self.call(Some(SYNC), format_args!("sync of the directory"), |disk| disk.sync_dir())
    }
}
