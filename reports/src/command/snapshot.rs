//! `run --snapshot`: compares the rows and the story of a run with stored files, or stores them.

use std::collections::BTreeMap;
use std::path::Path;

use similar::{Algorithm, ChangeTag};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::case_file;
use stormglass_harness::output::Unwritable;

use crate::files;
use crate::report::PagePart;
use crate::summary::{Report, snapshot};
use crate::text::difference::{TableDiff, Wording, surplus_lines};

/// Maximum number of differing rows that are shown for a sink.
const MAX_SHOWN_ROWS: usize = 20;
const ROWS: &str = "rows.txt";
const STORY: &str = "story.txt";

/// The rows and the story of a run.
type Snapshots = [String; 2];

fn snapshots(report: &Report<'_>) -> Snapshots {
    [snapshot::rows(report.outcome), snapshot::story(report)]
}

pub(super) fn accept(report: &Report<'_>, folder: &Path) -> Result<(), Unwritable> {
    store(snapshots(report), folder)
}

pub(super) fn store(texts: Snapshots, folder: &Path) -> Result<(), Unwritable> {
    let mut files = [ROWS, STORY].into_iter().zip(texts);
    files.try_for_each(|(name, text)| case_file::write(&folder.join(name), &text))
}

/// Adds the differences between the run and the stored snapshots, if there are any.
pub(super) fn compare(
    report: &Report<'_>,
    folder: &Path,
    part: &mut PagePart,
) -> Result<(), Diagnostic> {
    compare_texts(snapshots(report), Some(report), folder, part).map(drop)
}

/// Like [`compare`], and returns whether they differ. With a `report`, rows are compared by column.
pub(super) fn compare_texts(
    texts: Snapshots,
    report: Option<&Report<'_>>,
    folder: &Path,
    part: &mut PagePart,
) -> Result<bool, Diagnostic> {
    let mut differs = false;
    for (name, text) in [ROWS, STORY].into_iter().zip(texts) {
        let path = folder.join(name);
        if !path.exists() {
            differs = true;
            part.line("snapshot", format!("{} does not exist yet", path.display()));
            continue;
        }
        let stored = files::read(&path)?;
        let (old, new) = (Vec::from_iter(stored.lines()), Vec::from_iter(text.lines()));
        if old == new {
            continue;
        }
        differs = true;
        let lines = surplus_lines(&old, &new);
        let how = if lines.is_empty() { " in its order" } else { "" };
        part.line("snapshot", format!("{} differs from this run{how}", path.display()));
        if name == STORY || lines.is_empty() {
            // A line that has only moved says nothing without its neighbours.
            let context = if lines.is_empty() { 1 } else { 0 };
            add_unified_diff(&old, &new, context, part);
            continue;
        }
        let mut sinks = BTreeMap::new();
        for (line, copies) in lines {
            let Some((at, report)) = line.find(" {").zip(report) else {
                part.line(if copies < 0 { "old" } else { "new" }, line);
                continue;
            };
            let (sink, row) = line.split_at(at);
            let diff = sinks.entry(sink).or_insert_with(|| {
                TableDiff::of_texts(report.names().script, sink, Wording::Versions)
            });
            diff.add_text(row, copies);
        }
        for (sink, diff) in sinks {
            part.line("sink", sink);
            part.lines(diff.lines(MAX_SHOWN_ROWS));
        }
    }
    Ok(differs)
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
