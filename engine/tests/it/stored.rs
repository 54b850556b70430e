//! Golden-file helper: compares text with a stored file. The tests of downstream crates include
//! this module.
//!
//! `insta` supports only its own file format, but its environment variable also refreshes these
//! files.

use std::path::Path;

/// Number of lines that an error shows before the first difference, and from there on.
const CONTEXT_LINES: usize = 6;

/// Compares `actual` with the file at `path`, and returns the first difference as an error. Under
/// `cargo xtask refresh KIND`, writes the file instead.
pub(crate) fn check(kind: &str, path: &Path, actual: &str) -> Result<(), String> {
    let place = path.display();
    let stored = std::fs::read_to_string(path).map_err(|error| format!("{place}: {error}"))?;
    if stored == actual {
        return Ok(());
    }
    if std::env::var_os("INSTA_UPDATE").is_some_and(|mode| mode == "always") {
        return std::fs::write(path, actual).map_err(|error| format!("{place}: {error}"));
    }
    let same = stored.lines().zip(actual.lines()).take_while(|(old, new)| old == new).count();
    let mut message = format!("{place}:{}: the stored text (-) differs\n", same + 1);
    for line in stored.lines().take(same).skip(same.saturating_sub(CONTEXT_LINES)) {
        message += &format!("  {line}\n");
    }
    for (mark, text) in [('-', stored.as_str()), ('+', actual)] {
        for line in text.lines().skip(same).take(CONTEXT_LINES) {
            message += &format!("{mark} {line}\n");
        }
    }
    Err(format!("{message}If the change is intended: cargo xtask refresh {kind}\n"))
}
