//! `MATCH_RECOGNIZE`: configures the engine's pattern bolt, and computes the measures of its
//! matches.
//!
//! A *stage* is one pattern variable with its condition and its quantifier.

use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::pattern::{Candidate, Pattern, PatternBolt};
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use crate::bolt::{InputChange, OperatorContext, StreamOperator, unpack_row};
use crate::bugs;
use crate::pattern::{MatchSpec, stage_name};

impl MatchSpec {
    fn stage_name(&self, index: usize) -> String {
        stage_name(&self.stages[index].name)
    }

    /// Builds the bolt that detects the pattern. `fields` are its input fields: the row kind, then
    /// the columns.
    pub fn pattern_bolt(&self, fields: &[String]) -> PatternBolt {
        let columns: Arc<[String]> = fields[1..].into();
        let names: Arc<[String]> =
            (0..self.stages.len()).map(|index| self.stage_name(index)).collect();
        let mut pattern: Option<Pattern> = None;
        for (index, stage) in self.stages.iter().enumerate() {
            let (condition, columns) = (stage.condition.clone(), Arc::clone(&columns));
            let (names, name) = (Arc::clone(&names), self.stage_name(index));
            let is_match = move |event: &Candidate<'_>| {
                let Some(condition) = &condition else { return true };
                let current: Vec<Value> =
                    columns.iter().map(|name| event.get(name).clone()).collect();
                // Returns the rows that a variable has matched so far, or all variables for `None`.
                // The current row counts for this stage.
                let rows = |variable: Option<usize>| {
                    let mut matched = Vec::new();
                    for (number, name) in names.iter().enumerate() {
                        if variable.is_none_or(|wanted| wanted == number) {
                            matched.extend(matched_rows(event, name, &columns));
                        }
                    }
                    if variable.is_none_or(|wanted| wanted == index) {
                        matched.push(current.clone());
                    }
                    matched
                };
                let value = condition.eval(current.clone(), event.time(), &rows);
                value.map_err(|error| event.fail(error.0)) == Ok(Value::Bool(true))
            };
            let next = match pattern {
                None => Pattern::begin(&name, is_match),
                Some(before) => before.next(&name, is_match),
            };
            let repeated = match stage.times {
                (1, Some(1)) => next,
                (0, Some(1)) => next.optional(),
                (0, None) => next.one_or_more().optional().consecutive(),
                (least, None) => next.times_or_more(least).consecutive(),
                (least, Some(most)) => next.times_between(least, most).consecutive(),
            };
            let (least, most) = stage.times;
            // Greediness matters only for a loop with a variable number of repetitions.
            let loops = stage.greedy && most != Some(1) && most != Some(least);
            pattern = Some(if loops { repeated.greedy() } else { repeated });
        }
        let mut pattern = pattern.unwrap_or_else(|| Pattern::begin("nothing", |_| false));
        if let Some(within) = self.within {
            pattern = pattern.within(Span::millis(within.max(0) as u64));
        }
        let pattern = pattern.skip(self.skip.clone());
        let keys: Vec<&str> = self.key_fields().map(|index| fields[index].as_str()).collect();
        let columns: Vec<&str> = columns.iter().map(String::as_str).collect();
        let bolt = pattern.detect(&keys, &fields[self.time_column + 1], &columns);
        if self.is_event_time { bolt } else { bolt.processing_time() }
    }

    /// Returns the indices of the input fields to group by. The first is the row kind, which is the
    /// same for all rows.
    pub fn key_fields(&self) -> impl Iterator<Item = usize> {
        [0].into_iter().chain(self.partition.iter().map(|at| at + 1))
    }
    /// Returns the pattern bolt's output fields: the keys, the time of the match, and the rows of
    /// each stage.
    pub fn output_fields(&self, fields: &[String]) -> Vec<String> {
        let keys = self.key_fields().map(|at| fields[at].clone());
        let stages = (0..self.stages.len()).map(|at| self.stage_name(at));
        keys.chain(["match_time".to_string()]).chain(stages).collect()
    }
}

/// Returns the rows that a stage has matched so far.
fn matched_rows(event: &Candidate<'_>, stage: &str, columns: &[String]) -> Vec<Vec<Value>> {
    let mut rows: Vec<Vec<Value>> = Vec::new();
    for column in columns {
        for (index, value) in event.taken(stage, column).enumerate() {
            if rows.len() == index {
                rows.push(Vec::new());
            }
            rows[index].push(value.clone());
        }
    }
    rows
}

/// Computes the `MEASURES` of each match.
#[derive(Clone, PartialEq, Debug)]
pub struct MatchMeasures {
    pub spec: Arc<MatchSpec>,
    /// Number of columns of the rows that were matched.
    pub width: usize,
}

impl StreamOperator for MatchMeasures {
    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let (keys, matched) = row.split_at(self.spec.partition.len());
        let [time, stages @ ..] = matched else { return Ok(()) };
        // An event with a single field is stored as that field, not as a list.
        let event = |stored: &Value| match self.width {
            1 => vec![stored.clone()],
            _ => unpack_row(stored).to_vec(),
        };
        let reads_all = cx.bolt.bug(bugs::MEASURE_IGNORES_VARIABLE);
        let rows = |variable: Option<usize>| -> Vec<Vec<Value>> {
            let variable = variable.filter(|_| !reads_all);
            let stages = stages.iter().enumerate();
            let stages = stages.filter(|(index, _)| variable.is_none_or(|wanted| wanted == *index));
            stages.flat_map(|(_, events)| unpack_row(events).iter().map(event)).collect()
        };
        let mut result = keys.to_vec();
        for measure in &self.spec.measures {
            let current = vec![Value::Null; self.width];
            result.push(measure.eval(current, time.as_int().unwrap_or(0), &rows)?);
        }
        cx.emit(change, &result)
    }
}
