//! The macro that defines state descriptors, and time-to-live helpers for all kinds of state.

use crate::component::BoltContext;
use crate::state::cell::{Cell, UpdateType};
use crate::value::Value;

/// Defines a kind of state: a struct around [`Cell`] with the methods that all kinds share.
macro_rules! descriptor {
    (
        $(#[$doc:meta])*
        $name:ident { $($(#[$more:meta])* $field:ident: $ty:ty),* }, ttl: $ttl:tt
    ) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug)]
        pub struct $name {
            pub(crate) cell: $crate::state::cell::Cell,
            $($(#[$more])* $field: $ty,)*
        }
        impl $name {
            /// Sets the version of the contents; 1 by default.
            #[must_use]
            pub const fn version(mut self, version: u16) -> Self {
                self.cell.version = version;
                self
            }
            /// Sets the older versions that can be restored.
            #[must_use]
            pub const fn migrates(
                mut self,
                from: &'static [$crate::state::cell::Migration],
            ) -> Self {
                self.cell.migrations = from;
                self
            }
            /// Sets the simulated size of a value, element or entry, including its key.
            #[must_use]
            pub const fn weight(mut self, bytes: u32) -> Self {
                self.cell.weight = Some(bytes);
                self
            }
            descriptor!(@ttl $ttl);
        }
        impl core::ops::Deref for $name {
            type Target = $crate::state::cell::Cell;
            fn deref(&self) -> &$crate::state::cell::Cell {
                &self.cell
            }
        }
        impl $crate::state::cell::Descriptor for $name {}
    };
    (@ttl yes) => {
        /// Sets a time-to-live.
        #[must_use]
        pub const fn ttl(mut self, ttl: $crate::state::cell::Ttl) -> Self {
            self.cell.ttl = Some(ttl);
            self
        }
    };
    (@ttl no) => {};
}

pub(super) use descriptor;

/// Returns the latest write timestamp that has expired; `None` if the state has no time-to-live.
pub(super) fn expiry_cutoff(cell: &Cell, cx: &mut dyn BoltContext) -> Option<i64> {
    cell.ttl.map(|ttl| cx.horizon(ttl))
}

pub(super) fn renews_on_read(cell: &Cell) -> bool {
    cell.ttl.is_some_and(|ttl| ttl.since == UpdateType::OnReadAndWrite)
}

/// Reads a stored write timestamp. Anything but an integer counts as the earliest time.
pub(super) fn write_time(stamp: &Value) -> i64 {
    stamp.as_int().unwrap_or(i64::MIN)
}
