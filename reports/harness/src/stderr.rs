//! Output to standard error that ignores write errors, because there is nowhere left to report
//! them.

use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::io::Write;
use std::sync::Mutex;

use crate::text::page::for_terminal;

/// Writes formatted text to standard error, without adding a newline.
pub fn write(text: Arguments<'_>) {
    let _ = std::io::stderr().lock().write_all(for_terminal(&text.to_string()).as_bytes());
}

/// Writes text unless it was written before, as the notes of a job that is opened again.
pub fn write_once(text: String) {
    static WRITTEN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if WRITTEN.lock().is_ok_and(|mut written| written.insert(text.clone())) {
        write(format_args!("{text}"));
    }
}

/// Writes a line to standard error, with the arguments of `format!`.
#[macro_export]
macro_rules! note {
    ($($argument:tt)*) => {
        $crate::stderr::write(format_args!("{}\n", format_args!($($argument)*)))
    };
}

pub use crate::note;
