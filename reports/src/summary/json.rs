//! The report of a run as JSON.

use stormglass_scenarios::outcome::Verdict;
use stormglass_scenarios::outcome::results::DeviationCause;

use super::report::Report;
use super::script_notes;
use crate::page::Terminal;
use crate::text::json::OutcomeJson;
use crate::text::json::versioned::{HazardJson, ResultJson, SinkJson};

impl Report<'_> {
    pub(crate) fn json(&self, snapshot_diff: &str) -> String {
        let (outcome, names) = (self.outcome, self.names());
        let (_, summary) = self.verdict_sentence();
        let warnings = script_notes::warnings_among(&self.warning_notes()).into_iter();
        let on_script = self.scenario.origin.script().into_iter().flat_map(script_notes::warnings);
        let result = ResultJson {
            verdict: self.verdict_label(),
            passed: outcome.verdict == Verdict::Holds && snapshot_diff.is_empty(),
            snapshot_diff,
            summary,
            report: Report { terminal: Terminal::NONE.short(), ..*self }.short_page(),
            seed: Some(outcome.seed.to_string()),
            warnings: warnings.chain(on_script).collect(),
            hazards: self.hazards_json(),
            effects: Vec::new(),
            sinks: outcome.rows.iter().map(|rows| SinkJson::new(rows, outcome, &names)).collect(),
        };
        result.document(&OutcomeJson::new(outcome, &names).with_script(self.scenario))
    }

    fn hazards_json(&self) -> Vec<HazardJson<'_>> {
        let mut hazards = Vec::new();
        for result in &self.outcome.results {
            for deviation in &result.deviations {
                let DeviationCause::Hazard(hazard) = &deviation.cause else { continue };
                hazards.push(HazardJson {
                    name: hazard.kind.name(),
                    sink: &result.sink,
                    file: self
                        .scenario
                        .origin
                        .script()
                        .and_then(|parsed| parsed.place(&hazard.location).joined_file()),
                    line: self.scenario.origin.script().map(|parsed| parsed.line(&hazard.location)),
                    cause: &hazard.message,
                    remedy: &hazard.remedy,
                    allowed: self.scenario.allows_in(hazard.kind, &result.sink),
                });
            }
        }
        hazards
    }
}
