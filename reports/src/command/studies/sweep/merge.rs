//! `merge` for sweeps: combines the run folders of the shards into one.

use std::path::Path;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_harness::campaign::args::MergeArgs;
use stormglass_harness::campaign::folder::{self, Manifest as _, RunFolder};

use super::{Manifest, StoredRow, report};
use crate::command::result::{CommandResult, Error};

pub(crate) fn is_sweep(args: &MergeArgs) -> bool {
    args.folders.first().is_some_and(|folder| folder.join("sweep.json").exists())
}

/// Merges the folders of a sweep's shards.
///
/// # Errors
/// If the folders belong to different sweeps, disagree on a run, or cannot be read or written.
pub(crate) fn merge(args: &MergeArgs) -> Result<CommandResult, Error> {
    // Manifests must agree in all but their shard.
    let read = |path: &Path| {
        Manifest::read(path)
            .map(|shard_manifest| Manifest { shard: "1/1".into(), ..shard_manifest })
    };
    let manifest = read(&args.folders[0])?;
    for path in &args.folders {
        if let Some(difference) = read(path)?.resume_conflict(&manifest) {
            let message = format!("not of the same sweep as the first: {difference}");
            return Err(Diagnostic::new(&path.display().to_string(), message).into());
        }
    }
    let _locked = RunFolder::merge::<StoredRow>(&args.out, &manifest, &args.folders)?;
    let mut merged_rows = Vec::new();
    folder::read_rows(&args.out, |StoredRow(row), _| {
        merged_rows.push(row);
        Ok(())
    })?;
    manifest.check_rows(&merged_rows, &args.out)?;
    let saved_job = &manifest.scenario;
    let scenario = Scenario::parse_with(&saved_job.text, &saved_job.source, &saved_job.settings)?;
    Ok(report(&manifest, &scenario, merged_rows, &args.out, args.report.json))
}
