//! `--snapshot`: compares the rows and the story of a run with stored files, or stores them.

use std::path::Path;

use similar::{Algorithm, ChangeTag};

use crate::case_file;
use crate::job::{Result, Run};
use crate::output::{self, Unwritable};
use crate::report::PagePart;

const ROWS: &str = "rows.txt";
const STORY: &str = "story.txt";

fn snapshots(run: &dyn Run) -> [(&'static str, String); 2] {
    [(ROWS, run.rows_snapshot()), (STORY, run.story())]
}

pub(super) fn store(run: &dyn Run, folder: &Path) -> std::result::Result<(), Unwritable> {
    snapshots(run).iter().try_for_each(|(name, text)| case_file::write(&folder.join(name), text))
}

/// Adds the differences between the run and the stored snapshots, if there are any.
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
        let how = if is_reordered { " in its order" } else { "" };
        part.line("snapshot", format!("{} differs from this run{how}", path.display()));
        if name == STORY || is_reordered || !run.describe_changed_rows(&old, &new, part) {
            // A line that has only moved says nothing without its neighbours.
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
