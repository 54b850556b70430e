//! `merge` for sweeps: combines the run folders of the shards into one.

use std::collections::BTreeMap;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_studies::sweep::SweepRow;

use super::{Manifest, show};
use crate::command::campaign::args::MergeArgs;
use crate::command::folder::{self, Folder, Manifest as _};
use crate::command::result::{CommandResult, Error};

/// Whether the first folder belongs to a sweep.
pub(in crate::command) fn is_sweep(args: &MergeArgs) -> bool {
    args.folders.first().is_some_and(|folder| folder.join("sweep.json").exists())
}

/// Merges the folders of a sweep's shards.
///
/// # Errors
/// If the folders belong to different sweeps, disagree on a run, or cannot be read or written.
pub(in crate::command) fn merge(args: &MergeArgs) -> Result<CommandResult, Error> {
    let mut manifest: Option<Manifest> = None;
    let mut rows: BTreeMap<(usize, u64), (SweepRow, String)> = BTreeMap::new();
    for path in &args.folders {
        let problem = |message: String| Diagnostic::new(&path.display().to_string(), message);
        let mut shard_manifest = Manifest::read(path)?;
        shard_manifest.shard = "1/1".to_string();
        if let Some(difference) =
            manifest.as_ref().and_then(|first| shard_manifest.differs_from(first))
        {
            return Err(problem(format!("not of the same sweep as the first: {difference}")).into());
        }
        folder::read_rows(path, |row: SweepRow, line| {
            let key = (row.cell, row.seed);
            match rows.get(&key) {
                Some((_, known)) if known != line => {
                    let at = row.at.join(", ");
                    let message = format!("{at} with seed {} has another result here", row.seed);
                    let help = "the folders were written by different versions of the program";
                    Err(problem(message).help(help))
                }
                _ => {
                    rows.insert(key, (row, line.to_string()));
                    Ok(())
                }
            }
        })?;
        manifest.get_or_insert(shard_manifest);
    }
    let manifest = manifest.expect("the command line requires a folder");
    let mut merged = Folder::create(&args.out, &manifest)?;
    let mut merged_rows = Vec::new();
    for (row, line) in rows.into_values() {
        merged.append_lines(&line)?;
        merged_rows.push(row);
    }
    manifest.check_rows(&merged_rows, &args.out)?;
    let written = &manifest.scenario;
    let scenario = Scenario::parse_with(&written.text, &written.source, &written.settings)?;
    show::write_results(&manifest, &scenario, merged_rows, &args.out, args.json)
}
