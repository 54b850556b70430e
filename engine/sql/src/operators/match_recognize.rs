//! `MATCH_RECOGNIZE`: the engine's bolt for patterns, and one that reads the measures of its
//! matches.

use std::sync::Arc;

use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::pattern::{Candidate, Pattern, PatternBolt, Skip};
use stormglass_sim::time::Span;

use super::{Context, RowKind, Work, row};
use crate::recognition::Recognition;
use crate::syntax::SkipTo;

impl Recognition {
    fn stage(&self, at: usize) -> String {
        format!("variable-{}", self.stages[at].name)
    }

    /// The bolt that looks for the pattern. `fields` are those of its input: the kind of a change,
    /// then the columns.
    pub(crate) fn bolt(&self, fields: &[String]) -> PatternBolt {
        let columns: Arc<[String]> = fields[1..].into();
        let names: Arc<[String]> = (0..self.stages.len()).map(|at| self.stage(at)).collect();
        let mut pattern: Option<Pattern> = None;
        for (at, stage) in self.stages.iter().enumerate() {
            let (condition, columns) = (stage.condition.clone(), Arc::clone(&columns));
            let (names, name) = (Arc::clone(&names), self.stage(at));
            let test = move |event: &Candidate<'_>| {
                let Some(condition) = &condition else { return true };
                let current: Vec<Value> = columns.iter().map(|of| event.get(of).clone()).collect();
                let rows = |variable: Option<usize>| {
                    let mut all = Vec::new();
                    for (number, name) in names.iter().enumerate() {
                        if variable.is_none_or(|of| of == number) {
                            all.extend(taken(event, name, &columns));
                        }
                    }
                    if variable.is_none_or(|of| of == at) {
                        all.push(current.clone());
                    }
                    all
                };
                // A row for which the condition has no value does not fit.
                let value = condition.value(current.clone(), event.time(), &rows);
                value.is_ok_and(|value| value == Value::Bool(true))
            };
            let next = match pattern {
                None => Pattern::begin(&name, test),
                Some(before) => before.next(&name, test),
            };
            let repeated = match stage.times {
                (1, Some(1)) => next,
                (0, Some(1)) => next.optional(),
                (0, None) => next.one_or_more().optional().consecutive(),
                (least, None) => next.times_or_more(least).consecutive(),
                (least, Some(most)) => next.times_between(least, most).consecutive(),
            };
            let loops =
                stage.greedy && stage.times.1 != Some(1) && stage.times.1 != Some(stage.times.0);
            pattern = Some(if loops { repeated.greedy() } else { repeated });
        }
        let mut pattern = pattern.unwrap_or_else(|| Pattern::begin("nothing", |_| false));
        if let Some(within) = self.within {
            pattern = pattern.within(Span::millis(within.max(0) as u64));
        }
        let skip = |name: &str| format!("variable-{name}").into();
        let pattern = pattern.skip(match &self.skip {
            SkipTo::NextRow => Skip::ToNext,
            SkipTo::PastLastRow => Skip::PastLast,
            SkipTo::First(name) => Skip::ToFirst(skip(&name.name)),
            SkipTo::Last(name) => Skip::ToLast(skip(&name.name)),
        });
        let keys: Vec<&str> = self.keys().map(|at| fields[at].as_str()).collect();
        let columns: Vec<&str> = columns.iter().map(String::as_str).collect();
        pattern.detect(&keys, &fields[self.time + 1], &columns)
    }

    /// The fields by which its input is grouped. The first one is the kind of a change, which is
    /// the same for all rows.
    pub(crate) fn keys(&self) -> impl Iterator<Item = usize> {
        [0].into_iter().chain(self.partition.iter().map(|at| at + 1))
    }
    /// What that bolt emits.
    pub(crate) fn fields(&self, fields: &[String]) -> Vec<String> {
        let keys = self.keys().map(|at| fields[at].clone());
        let stages = (0..self.stages.len()).map(|at| self.stage(at));
        keys.chain(["match_time".to_string()]).chain(stages).collect()
    }
}

/// The rows that a stage has taken so far.
fn taken(event: &Candidate<'_>, stage: &str, columns: &[String]) -> Vec<Vec<Value>> {
    let mut all: Vec<Vec<Value>> = Vec::new();
    for column in columns {
        for (at, value) in event.taken(stage, column).enumerate() {
            if all.len() == at {
                all.push(Vec::new());
            }
            all[at].push(value.clone());
        }
    }
    all
}

/// Reads the measures of matches.
#[derive(Clone, Debug)]
pub(crate) struct Measuring {
    pub(crate) of: Arc<Recognition>,
    /// Number of columns of the rows that were matched.
    pub(crate) width: usize,
}

impl Work for Measuring {
    fn change(&self, _: usize, change: RowKind, one: &[Value], cx: &mut Context<'_>) -> Outcome {
        let (keys, found) = one.split_at(self.of.partition.len());
        let [time, stages @ ..] = found else { return Ok(()) };
        // An event of one field is that field.
        let event = |of: &Value| match self.width {
            1 => vec![of.clone()],
            _ => row(of).to_vec(),
        };
        let rows = |variable: Option<usize>| -> Vec<Vec<Value>> {
            let stages = stages.iter().enumerate();
            let stages = stages.filter(|(at, _)| variable.is_none_or(|of| of == *at));
            stages.flat_map(|(_, events)| row(events).iter().map(event)).collect()
        };
        let mut result = keys.to_vec();
        for measure in &self.of.measures {
            let current = vec![Value::Null; self.width];
            result.push(measure.value(current, time.as_int().unwrap_or(0), &rows)?);
        }
        cx.emit(change, result)
    }
}
