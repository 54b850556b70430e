//! Saves and replays the case file of a hazard that `check` found.

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_flink::hazard_search::{
    CheckBasis, CheckCase, CheckFinding, CheckTrial, search_hazards,
};
use stormglass_flink_rules::HazardKind;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::verdict::Verdict;
use stormglass_topologies::Registry;

use super::job::CheckedJob;
use super::report::{ReportedHazard, history};
use super::user_data::GivenData;
use super::{DEFAULT_SEEDS, page};
use crate::cli::values;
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
    /// Searches today's job for the same hazard in the same sink. An edit can make the saved rows
    /// right and keep the hazard, as a longer time to live does.
    fn search_again(
        &self,
        job: &CheckedJob<'_>,
        scenario: &Scenario,
    ) -> Result<Option<CheckFinding>, Diagnostic> {
        let Some(script) = job.parsed.script().only(&self.case.sink) else { return Ok(None) };
        let data = GivenData::of_facts(job.parsed.script(), scenario)?.data;
        // The facts of today decide whether records are late or faulty in a known way.
        let trial = self.case.trial;
        let is_known = matches!(trial, CheckTrial::KnownLateness(_) | CheckTrial::KnownFault(..));
        let asked = Vec::from_iter(trial.hazard().filter(|_| !is_known));
        let seeds = &values::seeds(DEFAULT_SEEDS).expect("the default is valid");
        let on_trial = &|_: &str, _| {};
        let sinks = match &job.flink {
            Some(flink) => flink.search(&data, seeds, &asked, 1, on_trial),
            None => search_hazards(&script, &job.text, &data, seeds, &asked, 1, on_trial),
        };
        let sinks = sinks.map_err(|error| job.parsed.locate(error))?;
        let mut findings = sinks.into_iter().flat_map(|sink| sink.findings);
        Ok(findings
            .find(|found| found.case.sink == self.case.sink && found.blame.name() == self.hazard))
    }

    /// Replays the saved case, and reports whether its rows are still wrong. With `is_todays_job`,
    /// it passes only if a new search does not find its hazard either.
    pub(crate) fn rerun(
        &self,
        detail: Detail,
        registry: &Registry,
        is_todays_job: bool,
    ) -> Result<Rerun, Diagnostic> {
        let scenario = self.job.load()?.prepared(registry, 0)?;
        let job = CheckedJob::load(&scenario, registry)?;
        let kind = HazardKind::ALL.iter().copied().find(|kind| kind.name() == self.hazard);
        let flink = job.flink.as_ref().filter(|_| self.case.basis != CheckBasis::Stormglass);
        let without_finding = |verdict: Verdict, why: String| Rerun {
            page: Page::new(verdict, verdict.name(), &why),
            header: header(verdict.name(), None, &why),
            json: json!(why),
        };
        let replayed = match self.case.replay(job.parsed.script(), flink, kind) {
            Ok(replayed) => replayed,
            Err(why) => return Ok(without_finding(Verdict::Inconclusive, why)),
        };
        let is_replayed = replayed.is_some();
        let found = if !is_replayed && is_todays_job {
            self.search_again(&job, &scenario)?.map(|finding| (finding, Vec::new()))
        } else {
            replayed
        };
        let Some((finding, effects)) = found else {
            let why = format!("the rows of `{}` are right", self.case.sink);
            return Ok(without_finding(Verdict::Passed, why));
        };
        let mut reported = ReportedHazard::new(&job, &finding, &[]);
        if is_replayed {
            reported.remedy_sentence.clone_from(&self.remedy);
        }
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
