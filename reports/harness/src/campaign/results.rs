//! Per-job results of a campaign: the tally and the reproduced failures, for the text and JSON
//! reports.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Value, json};

use super::failures::CaseWriter;
use super::tally::{FailureGroup, Tally};
use crate::command::job_reference::JobReference;
use crate::job::{Job, Run};
use crate::text::words::{count, plural};

pub(super) struct JobResults {
    pub(super) job: Arc<dyn Job>,
    pub(super) cases: Arc<CaseWriter>,
    pub(super) tally: Tally,
    /// Empty until the tally's failures have been repeated and shrunk.
    pub(super) failures: Vec<ReportedFailure>,
}

/// A kind of failure, with the means to reproduce its smallest run.
pub(super) struct ReportedFailure {
    pub(super) group: FailureGroup,
    /// Whether the baseline lacked the failure when the campaign began.
    pub(super) is_new: bool,
    pub(super) replay: String,
    /// The case file that the `replay` command runs.
    pub(super) case: Option<PathBuf>,
    /// The HTML report of that case.
    pub(super) page: Option<PathBuf>,
    /// The shrunk or repeated run; `None` if the run could not be repeated.
    pub(super) run: Option<Box<dyn Run>>,
}

impl JobResults {
    /// Creates empty results. Cases go to the run `folder`, if there is one.
    pub(super) fn new(
        job: Box<dyn Job>,
        reference: JobReference,
        bugs: &[String],
        folder: Option<&Path>,
    ) -> JobResults {
        let tally = Tally::new(job.name(), String::new(), job.coverage());
        let cases = Arc::new(CaseWriter::new(reference, bugs, folder));
        JobResults { job: job.into(), cases, tally, failures: Vec::new() }
    }

    /// Returns the entry in `--json`.
    pub(super) fn json(&self) -> Value {
        let tally = &self.tally;
        let mut keys = crate::job::keys_of(json!(tally));
        keys.retain(|key, _| !["done", "wall_ms", "counts"].contains(&key.as_str()));
        keys.extend(tally.coverage.json(tally).as_object().cloned().unwrap_or_default());
        keys.insert("failures".into(), self.failures.iter().map(ReportedFailure::json).collect());
        keys.insert("resolved".into(), json!(tally.resolved));
        keys.into()
    }
}

/// Makes the report call the jobs that share a name by their identities.
pub(super) fn tell_apart(all_results: &mut [JobResults]) {
    let names = Vec::from_iter(all_results.iter().map(|results| results.tally.scenario.clone()));
    for JobResults { cases, tally, .. } in all_results {
        if names.iter().filter(|name| **name == tally.scenario).count() > 1 {
            tally.scenario = cases.reference.id.in_folder("".as_ref());
        }
    }
}

impl ReportedFailure {
    pub(super) fn status(&self) -> &'static str {
        if self.is_new { "new" } else { "ongoing" }
    }

    fn json(&self) -> Value {
        let mut json = json!(self.group);
        json["signature"] = self.group.signature.id().into();
        json["status"] = self.status().into();
        json["replay"] = self.replay.clone().into();
        json["outcome"] = self.run.as_ref().map(|run| run.details()).unwrap_or_default().into();
        if let Some(shrunk) = self.run.as_ref().and_then(|run| run.shrink_summary()) {
            json["shrunk"] = shrunk.json;
        }
        json
    }

    /// Says which faults the smallest run needs, such as " after injecting crash". Empty unless the
    /// run was shrunk completely, because otherwise some faults may be unnecessary.
    pub(super) fn faults(&self) -> String {
        let shrunk = self.run.as_ref().and_then(|run| run.shrink_summary());
        match shrunk.filter(|shrunk| !shrunk.ended_early).map(|shrunk| shrunk.fault_kinds) {
            None => String::new(),
            Some(kinds) if kinds.is_empty() => " without faults".into(),
            Some(kinds) => format!(" after injecting {}", Vec::from_iter(kinds).join(", ")),
        }
    }

    /// Formats the number of runs with this failure, such as `3 of 100 runs`.
    pub(super) fn format_runs(&self, tally: &Tally) -> String {
        format!("{} of {}", count(self.group.seeds), plural(tally.runs, "run"))
    }
}
