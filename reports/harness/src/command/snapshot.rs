//! `--snapshot`: compares the rows and the history of a run with stored files, or stores them.
//!
//! The rows are the final contents of the sinks. The *history* lists the run's faults and their
//! effects, as text that stays stable under small changes to the job.

use std::path::Path;

use similar::{Algorithm, ChangeTag};

use crate::case_file;
use crate::job::{Result, Run};
use crate::output::{self, Unwritable};
use crate::report::PagePart;

const ROWS: &str = "rows.txt";
const HISTORY: &str = "history.txt";

fn snapshots(run: &dyn Run) -> [(&'static str, String); 2] {
    [(ROWS, run.rows_snapshot()), (HISTORY, run.history())]
}

pub(super) fn store(run: &dyn Run, folder: &Path) -> std::result::Result<(), Unwritable> {
    snapshots(run).iter().try_for_each(|(name, text)| case_file::write(&folder.join(name), text))
}

/// Adds any differences between the run and the stored snapshots to `part`, a section of the
/// report.
pub(super) fn compare(run: &dyn Run, folder: &Path, part: &mut PagePart) -> Result<()> {
    for (name, text) in snapshots(run) {
        let path = folder.join(name);
        if !path.exists() {
            part.line("snapshot", format!("{} does not exist yet", path.display()));
            continue;
        }
        let stored = output::read(&path)?;
        let (old, new) = (Vec::from_iter(stored.lines()), Vec::from_iter(text.lines()));
        if old == new {
            continue;
        }
        let is_reordered = sorted(&old) == sorted(&new);
        let how = if is_reordered { " only in line order" } else { "" };
        part.line("snapshot", format!("{} differs from this run{how}", path.display()));
        // Changed rows are described row by row if the run supports that. The rest gets a line
        // diff.
        if name == HISTORY || is_reordered || !run.describe_changed_rows(&old, &new, part) {
            // A moved line is only understandable with its neighbours, so show one line of context.
            add_unified_diff(&old, &new, usize::from(is_reordered), part);
        }
    }
    Ok(())
}

fn sorted<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let mut lines = lines.to_vec();
    lines.sort_unstable();
    lines
}

/// Adds the removed and added lines in order, with `context` unchanged lines around each change.
fn add_unified_diff(old: &[&str], new: &[&str], context: usize, part: &mut PagePart) {
    let operations = similar::capture_diff_slices(Algorithm::Myers, old, new);
    for operation in similar::group_diff_ops(operations, context).concat() {
        for change in operation.iter_changes(old, new) {
            let label = match change.tag() {
                ChangeTag::Delete => "old",
                ChangeTag::Insert => "new",
                ChangeTag::Equal => "both",
            };
            part.line(label, change.value());
        }
    }
}
