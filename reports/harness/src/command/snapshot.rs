//! `--snapshot`: compares the rows and the history of a run with stored files, or stores them.
//!
//! The rows are the final contents of the sinks. The *history* lists the run's faults and their
//! effects, as text that stays stable under small changes to the job. Generated input is stored
//! with them, for later runs to read.

use std::path::Path;
use std::time::Duration;

use similar::TextDiff;
use stormglass_runner::stored::Format;

use crate::case_file;
use crate::job::{Result, Run, SNAPSHOT_INPUT};
use crate::output::{self, Unwritable};
use crate::report::PagePart;
use crate::text::page::printable;
use crate::text::words::plural;

const ROWS: &str = "rows.txt";
const HISTORY: &str = "history.txt";
/// Number of lines after which a diff shows no further change.
const MAX_LINES: usize = 60;
/// Maximum number of consecutive removed lines in a diff, and of consecutive added ones.
const MAX_CONSECUTIVE: usize = 10;
/// Maximum length of a line of a diff, in bytes.
const MAX_LINE_BYTES: usize = 2_000;
/// Limit on the search for the shortest diff, which is quadratic if most rows have changed. The
/// diff is then longer than necessary, but still correct.
const DIFF_TIMEOUT: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests;

/// Returns the contents of a snapshot in a version of the format.
fn contents(run: &dyn Run, name: &str, version: u32) -> String {
    match (name, version) {
        (HISTORY, _) => run.history(),
        (_, 1) => run.rows_snapshot(),
        _ => run.stable_rows_snapshot(),
    }
}

/// Returns the version of a snapshot, the line with it, which may be empty, and the other lines.
fn read(path: &Path) -> Result<(u32, String, String)> {
    let text = output::read(path)?;
    let split = Format::Snapshot.split_version_line(&text);
    let (version, lines) = split.map_err(|why| format!("{}: {why}", path.display()))?;
    Ok((version, text[..text.len() - lines.len()].into(), lines.into()))
}

/// Refuses snapshots that a newer release has stored.
pub(super) fn check_versions(folder: &Path) -> Result<()> {
    let paths = [ROWS, HISTORY].map(|name| folder.join(name));
    paths.iter().filter(|path| path.exists()).try_for_each(|path| read(path).map(drop))
}

pub(super) fn store(run: &dyn Run, folder: &Path) -> std::result::Result<(), Unwritable> {
    let snapshots =
        [ROWS, HISTORY].map(|name| (name, contents(run, name, Format::Snapshot.version())));
    let input = run.generated_input().map(|rows| (SNAPSHOT_INPUT, rows));
    for (name, text) in snapshots.into_iter().chain(input) {
        case_file::write(&folder.join(name), &(Format::Snapshot.version_line() + &text))?;
    }
    Ok(())
}

/// Adds any differences between the run and the stored snapshots to `part`, a section of the
/// report.
pub(super) fn compare(run: &dyn Run, folder: &Path, part: &mut PagePart) -> Result<()> {
    for name in [ROWS, HISTORY] {
        let path = folder.join(name);
        if !path.exists() {
            part.line("snapshot", format!("{} does not exist yet", path.display()));
            continue;
        }
        let (version, version_line, lines) = read(&path)?;
        let text = contents(run, name, version);
        // With the stored version line in both, the diff has the file's line numbers.
        let old = Vec::from_iter(version_line.lines().chain(lines.lines()));
        let new = Vec::from_iter(version_line.lines().chain(text.lines()));
        if old == new {
            continue;
        }
        let is_reordered = sorted(&old) == sorted(&new);
        let how = if is_reordered { " only in line order" } else { "" };
        part.line("snapshot", format!("{} differs from this run{how}", path.display()));
        part.verbatim(unified_diff(&path, &old, &new));
    }
    Ok(())
}

fn sorted<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let mut lines = lines.to_vec();
    lines.sort_unstable();
    lines
}

/// Returns the start of the unified diff of a stored snapshot and a new one, with a note wherever
/// lines are left out.
fn unified_diff(path: &Path, old: &[&str], new: &[&str]) -> String {
    let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_slices(old, new);
    let whole = diff.unified_diff().header(&path.to_string_lossy(), "this run").to_string();
    let lines = Vec::from_iter(whole.lines());
    let (mut shown, mut remaining) = (Vec::new(), lines.len());
    let omission = |count: usize| format!("… {} not shown", plural(count as u64, "more line"));
    // Removed and added lines are limited separately, so that a table in which every row has
    // changed shows both old and new rows.
    for group in lines.chunk_by(|a, b| a.bytes().next() == b.bytes().next()) {
        if shown.len() >= MAX_LINES && !group[0].starts_with('+') {
            shown.push(omission(remaining) + "; to see all, add --accept and run `git diff`");
            break;
        }
        for line in group.iter().take(MAX_CONSECUTIVE) {
            let (start, rest) = line.split_at(line.floor_char_boundary(MAX_LINE_BYTES));
            shown.push(printable(start) + if rest.is_empty() { "" } else { "…" });
        }
        if group.len() > MAX_CONSECUTIVE {
            shown.push(omission(group.len() - MAX_CONSECUTIVE));
        }
        remaining -= group.len();
    }
    shown.join("\n") + "\n"
}
