//! Recognises a baseline and its entries.

use std::path::Path;

use stormglass_runner::stored;

use crate::campaign::tally::Extent;

pub(super) const HEADER: &str =
    "# Known failures, as JOB: SIGNATURE. Only other failures fail a campaign.";

/// The text between a signature and its extent.
pub(super) const EXTENT: &str = " | rows: ";

fn without_comment(line: &str) -> &str {
    if line.starts_with('#') { "" } else { line.split(" # ").next().unwrap_or(line).trim() }
}

/// Returns the job and the signature in a line.
pub(super) fn entry(line: &str) -> &str {
    let line = without_comment(line);
    line.rsplit_once(EXTENT).map_or(line, |(entry, _)| entry)
}

pub(super) fn extent(line: &str) -> Result<Option<Extent>, String> {
    without_comment(line).rsplit_once(EXTENT).map(|(_, words)| words.parse()).transpose()
}

/// Whether a text is a baseline. One that is written by hand can lack the header, and YAML and JSON
/// also have lines with a colon.
pub(crate) fn is_baseline(path: &Path, text: &str) -> bool {
    let is_failure = |entry: &str| {
        let signature = entry.split_once(": ").map(|(_, signature)| signature);
        let invariant = signature.and_then(|signature| signature.split(" at ").next());
        invariant.is_some_and(|name| name.chars().all(|c| c.is_alphanumeric() || "-_".contains(c)))
    };
    let mut entries = text.lines().map(entry).filter(|entry| !entry.is_empty());
    let extension = path.extension().unwrap_or_default();
    let is_other = ["toml", "yaml", "yml", "flux", "md"].iter().any(|known| extension == *known);
    text.contains(HEADER)
        || !is_other && (text.starts_with(stored::VERSION_LINE) || entries.all(is_failure))
}
