//! The blocking disk API, implemented for a handler's context and for a disk that the context has
//! lent out.

use super::files::Action;
use super::{Disk, ProcessId};
use crate::node::{BlockingDisk, DiskError, DiskOp, LentDisk};
use crate::payload::Payload;
use crate::time::{Instant, Span};

/// A handler's access to its machine's disk.
pub(crate) trait DiskAccess {
    /// Calls `operation` with the current time and the time at which the handler's next effect is
    /// issued, and delays the later effects until the instant that it returns.
    fn wait_for<T>(
        &mut self,
        operation: impl FnOnce(&mut Disk, Instant, Instant, ProcessId) -> (T, Instant),
    ) -> T;

    /// Prepares for an operation that changes files. Returns false if it must have no effect.
    fn begin_change(&mut self) -> bool {
        true
    }

    fn perform_blocking(&mut self, action: Action) -> Result<(), DiskError> {
        if !self.begin_change() {
            return Ok(());
        }
        self.wait_for(|disk, now, at, owner| disk.perform_blocking(now, at, owner, action))
            .map(drop)
    }
}

/// A disk that is moved out of its machine for a handler, for code that cannot borrow the context.
pub(crate) struct DiskLoan {
    pub(crate) disk: Disk,
    pub(crate) owner: ProcessId,
    pub(crate) now: Instant,
    /// Time at which the last blocking operation completes, and later effects are issued.
    pub(crate) effect_time: Instant,
}

impl DiskAccess for DiskLoan {
    fn wait_for<T>(
        &mut self,
        operation: impl FnOnce(&mut Disk, Instant, Instant, ProcessId) -> (T, Instant),
    ) -> T {
        let (result, completes) = operation(&mut self.disk, self.now, self.effect_time, self.owner);
        self.effect_time = completes;
        result
    }
}

impl LentDisk for DiskLoan {
    fn delay(&self) -> Span {
        self.effect_time.since(self.now)
    }
}

impl Disk {
    /// Moves the disk out, and leaves an empty one.
    pub(crate) fn take(&mut self) -> Disk {
        core::mem::replace(self, Disk::new(self.spec, self.draws))
    }
}

impl<T: DiskAccess> BlockingDisk for T {
    fn len(&mut self, file: &str) -> Result<u64, DiskError> {
        self.wait_for(|disk, now, at, owner| disk.len(now, at, owner, file))
    }
    fn read_at(&mut self, file: &str, offset: u64, out: &mut [u8]) -> Result<(), DiskError> {
        self.wait_for(|disk, now, at, owner| disk.read_at(now, at, owner, file, offset, out))
    }
    fn write_at(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        self.perform_blocking(Action::WriteAt {
            file: file.into(),
            offset,
            data: Payload::new(data),
        })
    }
    fn set_len(&mut self, file: &str, len: u64) -> Result<(), DiskError> {
        self.perform_blocking(Action::SetLen { file: file.into(), len })
    }
    fn sync(&mut self, file: &str) -> Result<(), DiskError> {
        self.perform_blocking(Action::Op(DiskOp::Sync { file: file.into() }))
    }
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.perform_blocking(Action::Op(DiskOp::Rename { from: from.into(), to: to.into() }))
    }
    fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        self.perform_blocking(Action::Op(DiskOp::Remove { file: file.into() }))
    }
    fn sync_dir(&mut self) -> Result<(), DiskError> {
        self.perform_blocking(Action::Op(DiskOp::SyncDir))
    }
}
