//! `run --snapshot`: compares the rows and the story of a run with stored files, or stores them.
//!
//! The diff is our own: those of libraries take quadratic time if all rows have changed.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_format::problem::Diagnostic;
use stormglass_harness::case_file;
use stormglass_harness::output::Unwritable;

use crate::files;
use crate::page::printable;
use crate::summary::{Report, snapshot};
use crate::text::words::count;

/// Maximum number of differing lines that are shown for a file.
const MAX_SHOWN_LINES: usize = 20;

fn snapshots(report: &Report<'_>) -> [(&'static str, String); 2] {
    [("rows.txt", snapshot::rows(report.outcome)), ("story.txt", snapshot::story(report))]
}

pub(super) fn accept(report: &Report<'_>, folder: &Path) -> Result<(), Unwritable> {
    snapshots(report).iter().try_for_each(|(name, text)| case_file::write(&folder.join(name), text))
}

/// Describes how the run differs from the stored snapshots. The text is empty if it does not.
pub(super) fn compare(report: &Report<'_>, folder: &Path) -> Result<String, Diagnostic> {
    let mut out = String::new();
    for (name, text) in snapshots(report) {
        let path = folder.join(name);
        if !path.exists() {
            out += &format!("changed: {} does not exist yet\n", path.display());
            continue;
        }
        let lines = diff(&files::read(&path)?, &text);
        if !lines.is_empty() {
            out += &format!("changed: {} (-) differs from this run (+)\n", path.display());
            out.extend(lines.iter().take(MAX_SHOWN_LINES).map(|line| printable(line)));
        }
        if lines.len() > MAX_SHOWN_LINES {
            out += &format!("  and {} more\n", count((lines.len() - MAX_SHOWN_LINES) as u64));
        }
    }
    Ok(out)
}

/// Returns the removed and the added lines, in order. A line that has moved is both.
fn diff(old: &str, new: &str) -> Vec<String> {
    // Copies of each line in the rest of the old text, minus those in the rest of the new one.
    let mut surplus: BTreeMap<&str, i64> = BTreeMap::new();
    old.lines().for_each(|line| *surplus.entry(line).or_default() += 1);
    new.lines().for_each(|line| *surplus.entry(line).or_default() -= 1);
    let (mut old, mut new) = (old.lines().peekable(), new.lines().peekable());
    let mut out = Vec::new();
    while old.peek().is_some() || new.peek().is_some() {
        if old.peek() == new.peek() {
            old.next();
            new.next();
            continue;
        }
        let added = new.next_if(|line| surplus[line] < 0);
        if let Some(line) = old.next_if(|line| surplus[line] > 0 || added.is_none()) {
            *surplus.entry(line).or_default() -= 1;
            out.push(format!("- {line}\n"));
        }
        if let Some(line) = added {
            *surplus.entry(line).or_default() += 1;
            out.push(format!("+ {line}\n"));
        }
    }
    out
}
