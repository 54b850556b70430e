//! The case of a hazard in a file.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use stormglass_flink::hazard_search::{CheckBasis, CheckCase, CheckFinding};
use stormglass_flink_rules::HazardKind;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_topologies::Registry;

use super::job::CheckedJob;
use super::page;
use super::report::{ReportedHazard, story};
use crate::command::flink::saved_job::{Detail, Rerun, SavedJob};
use crate::command::result::ExitStatus;
use crate::page::Terminal;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::command::flink) struct SavedHazard {
    job: SavedJob,
    case: CheckCase,
    hazard: String,
    expected: Vec<Vec<String>>,
    actual: Vec<Vec<String>>,
    /// The sentence on the remedy, which rests on other cases, too.
    remedy: String,
}

/// Returns the contents of a case file: the records for a real Flink, and the finding.
pub(crate) fn case_json(
    scenario: &Scenario,
    finding: &CheckFinding,
    reported: &ReportedHazard,
) -> Json {
    let saved = SavedHazard {
        job: SavedJob::new(scenario),
        case: finding.case.clone(),
        hazard: reported.hazard.into(),
        expected: reported.expected.clone(),
        actual: reported.actual.clone(),
        remedy: reported.remedy_sentence.clone(),
    };
    let mut file = reported.case.clone();
    file["finding"] = json!({ "check": saved });
    file
}

impl SavedHazard {
    pub(in crate::command::flink) fn rerun(
        &self,
        detail: Detail,
        registry: &Registry,
    ) -> Result<Rerun, Diagnostic> {
        let scenario = self.job.load()?.with_programs(registry.programs(), 0)?;
        let job = CheckedJob::load(&scenario, registry)?;
        let kind = HazardKind::ALL.iter().copied().find(|kind| kind.name() == self.hazard);
        let exit = ExitStatus::Broken;
        let flink = job.flink.as_ref().filter(|_| self.case.basis != CheckBasis::Stormglass);
        let (finding, effects) = match self.case.replay(job.parsed.script(), flink, kind) {
            Ok(replayed) => replayed,
            Err(why) => {
                return Ok(Rerun {
                    page: String::new(),
                    json: json!(why),
                    exit,
                    difference: Some(why),
                });
            }
        };
        let mut now = ReportedHazard::new(&job, &finding, &[]);
        now.remedy_sentence.clone_from(&self.remedy);
        if detail == Detail::AllSteps {
            now.input = story(&finding, &effects);
        }
        let is_same =
            now.hazard == self.hazard && now.expected == self.expected && now.actual == self.actual;
        let body = page::hazard(&job.parsed.file, &now, Terminal::of_stdout());
        let verdict = if now.is_defect { "defect" } else { "hazard" };
        Ok(Rerun {
            page: format!("{verdict}: {} in {}\n\n{body}", now.hazard, now.sink_title),
            json: json!(now),
            exit,
            difference: (!is_same)
                .then(|| format!("the case has recorded {} with other rows", self.hazard)),
        })
    }
}
