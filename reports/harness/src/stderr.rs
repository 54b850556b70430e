//! Standard error. A failed write is ignored: there is no place left to report it.

use std::fmt::Arguments;
use std::io::Write;

pub fn write(text: Arguments<'_>) {
    let _ = std::io::stderr().lock().write_fmt(text);
}

/// Writes a line to standard error, with the arguments of `format!`.
#[macro_export]
macro_rules! note {
    ($($argument:tt)*) => {
        $crate::stderr::write(format_args!("{}\n", format_args!($($argument)*)))
    };
}

pub use crate::note;
