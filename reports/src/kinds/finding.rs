//! The case files that `check` and `review` write. They have no seed, and are replayed without a
//! simulated cluster.

use stormglass_format::problem::Diagnostic;
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_harness::case_file::{CaseFile, Reproduction};
use stormglass_harness::command::options::Options;
use stormglass_harness::job::{Case, Job, JobKind, OnProgress, Result, Run, explanation, keys_of};
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::shrink::ShrinkBudget;
use stormglass_topologies::Registry;

use super::cluster::ClusterKind;
use crate::cli::script::configured;
use crate::command::flink::check::saved::SavedHazard;
use crate::command::flink::saved_job::{Detail, FINDING, Rerun, SavedJob as FindingJob};
use crate::command::flink::upgrade::saved::SavedUpgrade;
use crate::command::result::CommandResult;
use crate::page::Terminal;
use crate::report::Page;

const NO_CLUSTER: &str = "this case runs without a cluster\n\
    help: use `pin`, or a plain `replay` or `explain`; a hazard is already shrunk";

/// The job kind of these case files. A finding is a hazard from `check` or an upgrade result from
/// `review`. This kind only reads cases: it recognises no job on the command line.
pub(super) struct FindingKind {
    pub(super) registry: Registry,
    /// The kind that opens today's script.
    pub(super) scripts: ClusterKind,
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
enum SavedFinding {
    Check(Box<SavedHazard>),
    Upgrade(Box<SavedUpgrade>),
}

impl JobKind for FindingKind {
    fn name(&self) -> &'static str {
        FINDING
    }

    fn noun(&self) -> &'static str {
        "a case that runs without a cluster"
    }

    fn recognizes(&self, _: &str, _: &Options) -> bool {
        false
    }

    fn open(&self, _: &str, _: &Options) -> Result<Vec<Box<dyn Job>>> {
        Err(NO_CLUSTER.into())
    }

    fn restore(&self, _: &SavedJob, _: &[String], _: &Options) -> Result<Box<dyn Job>> {
        Err(NO_CLUSTER.into())
    }

    fn read_case(
        &self,
        file: &CaseFile,
        job: Option<&Options>,
        options: &Options,
    ) -> Result<Box<dyn Case>> {
        let source = &file.source;
        if ["timeline", "rows", "snapshot"].iter().any(|id| options.is_given(id)) {
            return Err(format!("{source}: {NO_CLUSTER}").into());
        }
        let saved = file.keys.get(FINDING).cloned().unwrap_or_default();
        let mut saved = serde_json::from_value(saved).map_err(|error| {
            Diagnostic::new(source, format!("`finding` is invalid: {error}"))
                .help("write the case again with `check` or `review`")
        })?;
        let mut registry = configured(&self.registry, options);
        if let Some(job) = job {
            // `run` would split a script into its jobs, and `shrink` does not.
            let job = Options { command: "shrink".into(), ..job.clone() };
            let (today, _, own_registry) = self.scripts.job_of_case(file, &job, options)?;
            registry = own_registry;
            match &mut saved {
                SavedFinding::Check(hazard) => hazard.job = FindingJob::new(&today),
                SavedFinding::Upgrade(upgrade) => upgrade.new = FindingJob::new(&today),
            }
        }
        let recorded = file.header.clone();
        Ok(Box::new(FindingCase { saved, recorded, registry, is_todays_job: job.is_some() }))
    }
}

struct FindingCase {
    saved: SavedFinding,
    recorded: CaseHeader,
    registry: Registry,
    is_todays_job: bool,
}

impl FindingCase {
    fn rerun(&self, detail: Detail) -> Result<Rerun> {
        Ok(match &self.saved {
            SavedFinding::Check(hazard) => {
                hazard.rerun(detail, &self.registry, self.is_todays_job)?
            }
            SavedFinding::Upgrade(upgrade) => upgrade.rerun(detail, &self.registry)?,
        })
    }
}

impl Case for FindingCase {
    fn run(&self) -> Result<Box<dyn Run>> {
        Ok(Box::new(self.rerun(Detail::Finding)?))
    }

    fn has_copy(&self) -> bool {
        true
    }

    fn stored_data(&self) -> Vec<String> {
        vec!["the records that `explain` shows, which can be from your samples".into()]
    }

    fn shrink(&self, _: &CaseFile, _: ShrinkBudget, _: OnProgress<'_>) -> Result<Box<dyn Run>> {
        Err(NO_CLUSTER.into())
    }

    fn explain(&self, is_json: bool) -> Result<CommandResult> {
        let run = self.rerun(Detail::AllSteps)?;
        let mut page = run.page.clone();
        let comparison = Reproduction::new(&self.recorded, run.header()).report_to(&mut page);
        let mut result = explanation(&run, page, is_json);
        if !is_json {
            result.text += &comparison;
        }
        Ok(result)
    }
}

impl Run for Rerun {
    fn header(&self) -> CaseHeader {
        self.header.clone()
    }

    fn seed(&self) -> Option<u64> {
        None
    }

    fn case_file(&self) -> Result<String> {
        Err(NO_CLUSTER.into())
    }

    fn contents(&self, _: Terminal) -> Page {
        self.page.clone()
    }

    fn page(&self, _: &str, terminal: Terminal) -> Page {
        self.contents(terminal)
    }

    fn history(&self) -> String {
        self.page.text(Terminal::NONE)
    }

    fn shrink(&self, _: ShrinkBudget, _: OnProgress<'_>) -> Result<Box<dyn Run>> {
        Err(NO_CLUSTER.into())
    }

    fn details(&self) -> serde_json::Map<String, serde_json::Value> {
        keys_of(self.json.clone())
    }
}
