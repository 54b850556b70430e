//! The report of a run as JSON.

use stormglass_scenarios::outcome::results::DeviationCause;

use super::report::Report;
use crate::page::Terminal;
use crate::text::json::OutcomeJson;
use crate::text::json::versioned::{HazardJson, ResultJson, SinkJson};

impl Report<'_> {
    pub(crate) fn json(&self, snapshot_diff: &str) -> String {
        let (outcome, names) = (self.outcome, self.names());
        let page = Report { terminal: Terminal::NONE.short(), ..*self }.contents();
        let mut result = ResultJson {
            snapshot_diff,
            hazards: self.hazards_json(),
            sinks: outcome.rows.iter().map(|rows| SinkJson::new(rows, outcome, &names)).collect(),
            ..ResultJson::new(&page, Some(outcome.seed))
        };
        result.passed &= snapshot_diff.is_empty();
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
