//! `replay` and `explain` for the cases that `check` and `upgrade` write.

use std::path::Path;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use stormglass_format::problem::Diagnostic;
use stormglass_topologies::Registry;

use super::check::saved::SavedHazard;
use super::saved_job::{Detail, Rerun};
use super::upgrade::saved::SavedUpgrade;
use crate::command::result::{CommandResult, ExitStatus};
use crate::command::to_json;
use crate::files;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum SavedFinding {
    Check(Box<SavedHazard>),
    Upgrade(Box<SavedUpgrade>),
}

/// A request to run the case in a file again.
pub(crate) struct FindingRequest<'a> {
    pub(crate) path: &'a Path,
    pub(crate) detail: Detail,
    pub(crate) json: bool,
    /// Whether the command has options that need a run on a cluster.
    pub(crate) needs_cluster: bool,
}

impl FindingRequest<'_> {
    /// Returns `None` if the file is no case of `check` or `upgrade`.
    pub(crate) fn answer(&self, registry: &Registry) -> Option<Result<CommandResult, Diagnostic>> {
        let file: Json = serde_json::from_str(&files::read(self.path).ok()?).ok()?;
        Some(self.rerun(file.get("finding")?, registry).map(|rerun| self.result(rerun)))
    }

    fn rerun(&self, finding: &Json, registry: &Registry) -> Result<Rerun, Diagnostic> {
        let problem = |message: &str| Diagnostic::new(&self.path.display().to_string(), message);
        if self.needs_cluster {
            return Err(problem("this case runs as it is, without a cluster")
                .help("give no option but --json"));
        }
        match SavedFinding::deserialize(finding) {
            Ok(SavedFinding::Check(hazard)) => hazard.rerun(self.detail, registry),
            Ok(SavedFinding::Upgrade(upgrade)) => upgrade.rerun(self.detail, registry),
            Err(error) => Err(problem(&format!("`finding` is invalid: {error}"))
                .help("write the case again with `check` or `upgrade`")),
        }
    }

    fn result(&self, Rerun { page, json, exit, difference }: Rerun) -> CommandResult {
        let text = match &difference {
            _ if self.json => {
                to_json(&json!({ "reproduced": difference.is_none(), "outcome": json }))
            }
            None => format!("{page}\nreproduced: same rows, same verdict\n"),
            Some(difference) => format!("{page}\nnot reproduced: {difference}\n"),
        };
        CommandResult::new(
            text,
            if difference.is_some() { ExitStatus::CouldNotJudge } else { exit },
        )
    }
}
