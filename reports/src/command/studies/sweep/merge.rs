//! `merge` for sweeps: combines the run folders of the shards into one.

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_harness::campaign::args::MergeArgs;
use stormglass_harness::campaign::folder::{self, Manifest as _, RunFolder};

use super::{Manifest, StoredRow, show};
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
    for path in &args.folders {
        let problem = |message: String| Diagnostic::new(&path.display().to_string(), message);
        let mut shard_manifest = Manifest::read(path)?;
        shard_manifest.shard = "1/1".to_string();
        if let Some(difference) =
            manifest.as_ref().and_then(|first| shard_manifest.differs_from(first))
        {
            return Err(problem(format!("not of the same sweep as the first: {difference}")).into());
        }
        manifest.get_or_insert(shard_manifest);
    }
    let manifest = manifest.expect("the command line requires a folder");
    let _locked = RunFolder::merge(&args.out, &manifest, &args.folders)?;
    let mut merged_rows = Vec::new();
    folder::read_rows(&args.out, |StoredRow(row), _| {
        merged_rows.push(row);
        Ok(())
    })?;
    manifest.check_rows(&merged_rows, &args.out)?;
    let written = &manifest.scenario;
    let scenario = Scenario::parse_with(&written.text, &written.source, &written.settings)?;
    show::write_results(&manifest, &scenario, merged_rows, &args.out, args.report.json)
}
