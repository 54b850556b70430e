//! Saves and replays the case file of a hazard that `check` found.

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_flink::hazard_search::{CheckBasis, CheckCase, CheckFinding};
use stormglass_flink_rules::HazardKind;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::verdict::Verdict;
use stormglass_topologies::Registry;

use super::job::CheckedJob;
use super::page;
use super::report::{ReportedHazard, history};
use crate::command::flink::saved_job::{Detail, Rerun, SavedJob, header};
use crate::command::to_json;
use crate::page::Terminal;
use crate::report::Page;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedHazard {
    pub(crate) job: SavedJob,
    case: CheckCase,
    hazard: String,
    /// The remedy. It is saved because it was verified on other cases, which a replay does not run.
    remedy: String,
}

/// Returns the contents of a case file: the records for a real Flink, and the finding.
pub(crate) fn case_json(
    scenario: &Scenario,
    finding: &CheckFinding,
    reported: &ReportedHazard,
) -> String {
    let saved = SavedHazard {
        job: SavedJob::new(scenario),
        case: finding.case.clone(),
        hazard: reported.hazard.into(),
        remedy: reported.remedy_sentence.clone(),
    };
    let mut file = reported.case.clone();
    file["finding"] = json!({ "check": saved });
    header_of(reported).to_json(&to_json(&file))
}

fn header_of(hazard: &ReportedHazard) -> CaseHeader {
    header(hazard.verdict(), Some(hazard.hazard), &[&hazard.rows.missing, &hazard.rows.surplus])
}

impl SavedHazard {
    /// Replays the saved case, and reports whether its rows are still wrong.
    pub(crate) fn rerun(&self, detail: Detail, registry: &Registry) -> Result<Rerun, Diagnostic> {
        let scenario = self.job.load()?.prepared(registry, 0)?;
        let job = CheckedJob::load(&scenario, registry)?;
        let kind = HazardKind::ALL.iter().copied().find(|kind| kind.name() == self.hazard);
        let flink = job.flink.as_ref().filter(|_| self.case.basis != CheckBasis::Stormglass);
        let without_finding = |verdict: Verdict, why: String| Rerun {
            page: Page::new(verdict, verdict.name(), &why),
            header: header(verdict.name(), None, &why),
            json: json!(why),
        };
        let (finding, effects) = match self.case.replay(job.parsed.script(), flink, kind) {
            Ok(Some(replayed)) => replayed,
            Ok(None) => {
                let why = format!("the rows of `{}` are right", self.case.sink);
                return Ok(without_finding(Verdict::Passed, why));
            }
            Err(why) => return Ok(without_finding(Verdict::Inconclusive, why)),
        };
        let mut reported = ReportedHazard::new(&job, &finding, &[]);
        reported.remedy_sentence.clone_from(&self.remedy);
        if detail == Detail::AllSteps {
            reported.input = history(&finding, &effects);
        }
        let verdict = finding.verdict(&scenario.allow_hazards);
        let label = match verdict {
            Verdict::Passed => "allowed",
            _ if reported.is_defect => reported.verdict(),
            _ => verdict.name(),
        };
        let mut page = Page::new(verdict, label, reported.title());
        page.add(page::hazard(&job.parsed.file, &reported, Terminal::of_stdout()));
        Ok(Rerun { page, json: json!(reported), header: header_of(&reported) })
    }
}
