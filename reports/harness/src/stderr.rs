//! Output to standard error that ignores write errors, because there is nowhere left to report
//! them.

use std::fmt::Arguments;
use std::io::Write;

/// Writes formatted text to standard error, without adding a newline.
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
