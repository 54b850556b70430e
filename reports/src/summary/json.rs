//! The hazards and the sinks of a run in `--json`.

use stormglass_format::scenario::Operation;
use stormglass_harness::report::json::{ColumnJson, HazardJson, ResultJson, SinkJson};
use stormglass_inputs::rows::RowField;
use stormglass_scenarios::outcome::results::DeviationCause;
use stormglass_scenarios::outcome::rows::SinkRows;
use stormglass_sql_plan::{SqlType, parse_type};
use stormglass_verdict::checks::CheckKind;
use stormglass_verdict::finding::{Finding, Violation};

use super::report::Report;

impl<'a> Report<'a> {
    pub(crate) fn describe(&self, result: &mut ResultJson<'a>) {
        result.hazards = self.hazards_json();
        result.sinks = self.outcome.rows.iter().map(|rows| self.sink_json(rows)).collect();
    }

    fn sink_json(&self, rows: &SinkRows) -> SinkJson {
        let comparison = self.outcome.checks.iter().find(|facts| {
            facts.check == CheckKind::ExpectedRows && facts.subject.as_ref() == Some(&rows.sink)
        });
        let skipped = comparison.and_then(|facts| facts.skipped.as_ref());
        SinkJson {
            name: rows.sink.to_string(),
            columns: rows.fields.iter().map(field_json).collect(),
            expected_rows_skipped: skipped.map(|why| self.names().skip_reason(why)),
        }
    }

    fn hazards_json(&self) -> Vec<HazardJson<'a>> {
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
                    cause: hazard.message.to_string(),
                    remedy: hazard.remedy.to_string(),
                    allowed: self.scenario.allows_in(hazard.kind, &result.sink),
                });
            }
        }
        hazards
            .extend(self.outcome.violations().iter().filter_map(|found| self.other_hazard(found)));
        hazards
    }

    /// Describes a hazard that is no difference from the batch result.
    fn other_hazard(&self, violation: &'a Violation) -> Option<HazardJson<'a>> {
        let (name, place) = match &violation.finding {
            Finding::OutcomeRefused { rule, place, .. } => (rule.0.as_str(), Some(place)),
            Finding::Harm { warning } => (warning.allowance()?, warning.component()),
            Finding::UpgradeHarmed { owner, .. } => (Operation::UPGRADE_HAZARD, Some(owner)),
            _ => return None,
        };
        Some(HazardJson {
            name,
            sink: place.map_or("", |place| &place.0),
            file: None,
            line: None,
            cause: self.names().finding(&violation.finding),
            remedy: format!("remove the cause, or accept it with `--allow {name}`"),
            allowed: false,
        })
    }
}

fn field_json(RowField { name, sql_type }: &RowField) -> ColumnJson {
    match sql_type.as_deref().map(parse_type) {
        Some(Ok(ty)) => column_json(name, ty),
        _ => ColumnJson { name: name.clone(), sql_type: sql_type.clone(), parts: Vec::new() },
    }
}

fn column_json(name: &str, ty: SqlType) -> ColumnJson {
    let (sql_type, parts) = match ty {
        SqlType::Array(element) => ("ARRAY".into(), vec![column_json("element", *element)]),
        SqlType::Map((key, value)) => {
            ("MAP".into(), vec![column_json("key", *key), column_json("value", *value)])
        }
        SqlType::Row(row) => {
            ("ROW".into(), row.fields.iter().map(|(name, ty)| column_json(name, *ty)).collect())
        }
        scalar => (scalar.to_string(), Vec::new()),
    };
    ColumnJson { name: name.into(), sql_type: Some(sql_type), parts }
}
