//! The opening section of `explain`: expected and actual rows side by side, and the first component
//! that goes wrong.
//!
//! A step is one traced call of a task, such as the processing of one tuple. A divergence is the
//! first step that differs from the expected one.

use std::collections::BTreeSet;

use serde::Serialize;
use stormglass_api::ids::ComponentId;
use stormglass_api::value::Value;
use stormglass_cluster::observation::step::TaskStep;
use stormglass_scenarios::trace::difference::StepDivergence;
use stormglass_studies::failure::explain::record_lineage::wrong_tables;
use stormglass_verdict::expectations::WrongTable;
use stormglass_verdict::finding::Finding;

use super::{LineageWriter, event_time};
use crate::report::{PagePart, Urgency};
use crate::text::difference::TableDiff;

/// Maximum number of wrong rows of a table in an explanation.
const MAX_ROWS: usize = 4;

/// A statement about a component, with labelled lines for the expected and the actual.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Difference {
    pub(crate) component: String,
    pub(crate) sentence: String,
    pub(crate) lines: Vec<(&'static str, String)>,
}

impl Difference {
    pub(crate) fn section(differences: &[Difference]) -> PagePart {
        let mut part = PagePart::titled("What is wrong");
        part.urgency = Urgency::Failure;
        for difference in differences {
            part.paragraph(&difference.sentence);
            part.lines(difference.lines.clone());
        }
        part
    }
}

impl LineageWriter<'_> {
    /// Returns the wrong tables of sinks, and then the first component that differs.
    pub(crate) fn differences(&self) -> Vec<Difference> {
        let sinks = wrong_tables(self.trace, self.outcome);
        let mut differences = Vec::from_iter(sinks.iter().map(|table| self.table(table)));
        if let Some(divergence) = &self.trace.divergence {
            differences.extend(self.divergence(divergence));
        } else if let Some(operator) = self.wrong_operator() {
            differences.push(operator);
        } else if let Some((edge, _)) = self.wrong_edge() {
            differences.push(edge);
        } else if let Some(sink) = sinks.first() {
            let (sentence, lines) = (self.origin_of_rows(sink), Vec::new());
            differences.push(Difference { sentence, lines, ..self.table(sink) });
        }
        differences
    }

    /// Names the operator that the audit has found to differ from its specification.
    pub(super) fn wrong_operator(&self) -> Option<Difference> {
        self.outcome.violations().iter().find_map(|violation| {
            let Finding::OperatorDiffers { task, .. } = &violation.finding else {
                return None;
            };
            let component = self.trace.topology.component_of(*task).name.to_string();
            let sentence =
                format!("The first wrong output is that of {}.", self.names.title(&component));
            Some(Difference { component, sentence, lines: Vec::new() })
        })
    }

    /// Returns the bolts before a wrong table, last first.
    fn bolts_before(&self, table: &WrongTable) -> Vec<&str> {
        let (topology, lineage) = (&self.trace.topology, &self.finder.lineage);
        // Of the inputs of a sink, only those count that have sent a wrong row.
        let writes = table.rows.surplus().flat_map(|row| lineage.writes_of(table.component, row));
        let sent = writes.filter_map(|write| self.trace.step(lineage.path_to(write).nth(1)?));
        let senders = BTreeSet::from_iter(sent.map(|step| topology.component_of(step.task).id));
        let (mut pending, mut bolts) = (vec![table.component], Vec::new());
        while let Some(id) = pending.pop() {
            for input in &topology.component(id).inputs {
                let from = topology.component(input.from);
                let is_bolt = !from.inputs.is_empty();
                let is_sender =
                    id != table.component || senders.is_empty() || senders.contains(&from.id);
                if is_bolt && is_sender && !bolts.contains(&from.name.as_str()) {
                    bolts.push(&from.name);
                    pending.push(from.id);
                }
            }
        }
        bolts
    }

    /// Names the components that can have made a table wrong.
    fn origin_of_rows(&self, table: &WrongTable) -> String {
        let (wrong, suspects) = (table.component, self.bolts_before(table));
        let (name, bolt) =
            (self.names.title(self.names.component(wrong)), self.names.terms("bolt"));
        let suspect_names =
            Vec::from_iter(suspects.iter().map(|name| self.names.title(name))).join(", ");
        let has_no_origin = |row: &Vec<Value>| {
            self.trace.full_at.is_none() && self.finder.of_wrong_row(wrong, row).events.is_empty()
        };
        match suspects.len() {
            _ if !table.rows.has_surplus()
                && table.rows.missing.first().is_some_and(has_no_origin) =>
            {
                "No source has emitted the values of the first missing row.".to_string()
            }
            0 => format!("No {bolt} before {name} differs from what the job defines."),
            1 => format!("The rows come from {suspect_names}."),
            _ => format!("The rows come from these {bolt}s, last first: {suspect_names}."),
        }
    }

    /// Returns the names of the columns of a sink's table.
    fn columns(&self, component: ComponentId, row: &[Value]) -> Vec<String> {
        let name = self.names.component(component);
        // The inputs of a sink can have different fields.
        let mut tables = self.outcome.rows.iter().filter(|rows| rows.sink == name);
        let mut published = tables.clone().flat_map(|rows| &rows.changes).map(|change| &change.row);
        let sink = match published.find(|other| *other.values == *row) {
            Some(same) => Some(&*same.fields),
            None => tables.find(|rows| rows.fields.len() == row.len()).map(|rows| &*rows.fields),
        };
        sink.into_iter().flatten().map(|field| field.name.clone()).collect()
    }

    /// Lists the surplus and missing rows of a sink's table.
    fn table(&self, table: &WrongTable) -> Difference {
        let component = self.names.component(table.component).to_string();
        let mut diff = TableDiff::of_sink(self.names.script, &component);
        let surplus = table.rows.surplus().map(|row| (row, 1));
        let rows = Vec::from_iter(surplus.chain(table.rows.missing.iter().map(|row| (row, -1))));
        if let Some((row, _)) = rows.first() {
            diff.columns = self.columns(table.component, row);
        }
        for (row, copies) in &rows {
            diff.add(row.iter().map(|cell| self.value(cell)).collect(), *copies);
        }
        // Rows of other inputs of the sink have other columns.
        if rows.iter().any(|(row, _)| row.len() != diff.columns.len()) {
            diff.columns.clear();
        }
        let sentence = format!("The table of {} differs:", self.names.title(&component));
        Difference { component, sentence, lines: diff.lines(MAX_ROWS) }
    }

    /// Describes the cells in which two states differ, once for each state.
    fn states(&self, step: &TaskStep, states: [&[Value]; 2]) -> [String; 2] {
        let differs = |index: usize| {
            let [expected, actual] = states.map(|state| state.get(index).unwrap_or(&Value::Null));
            expected != actual
        };
        states.map(|state| {
            let cells = self.cells(step, state).into_iter().enumerate();
            let differing = cells.filter(|(index, _)| differs(*index));
            Vec::from_iter(differing.map(|(_, (name, value))| format!("{name}: {value}")))
                .join("; ")
        })
    }

    /// Describes the first aspect in which the actual step differs from the expected one: state,
    /// watermark, output or position in the input.
    fn divergence(&self, divergence: &StepDivergence) -> Option<Difference> {
        let (expected, found) = (
            divergence.expected.as_ref(),
            divergence.found.and_then(|index| self.trace.step(index)),
        );
        let step = found.or(expected)?;
        let when = format!("When it {}", self.occasion(step, divergence.found));
        let state_of = |key: Option<&[Value]>| {
            key.map_or("its operator state".to_string(), |key| {
                format!("the state of key {}", self.key(step, key))
            })
        };
        // The expected step, if the actual one was taken on the same occasion and so is comparable.
        let same_step = expected.filter(|expected| {
            found.is_some() && self.occasion(expected, None) == self.occasion(step, None)
        });
        let (text, [expected, actual]) = match (same_step, divergence.differing_key(self.trace)) {
            (_, Some((key, states))) => {
                (format!("{when}, {} differs:", state_of(Some(key))), self.states(step, states))
            }
            (Some(expected_step), _) if expected_step.watermark != step.watermark => (
                format!("{when}, its watermark differs:"),
                [expected_step, step].map(|step| event_time(step.watermark)),
            ),
            (Some(expected_step), _) if expected_step.before != step.before => (
                format!("{when}, {} already differs:", state_of(step.key.as_deref())),
                self.states(step, [&expected_step.before, &step.before]),
            ),
            (Some(expected_step), _) if expected_step.emitted != step.emitted => (
                format!("{when}, it emits different tuples from the same state:"),
                [expected_step, step].map(|step| self.emitted(step)),
            ),
            (Some(expected_step), _) if expected_step.after != step.after => (
                format!("{when}, it leaves {} different:", state_of(step.key.as_deref())),
                self.states(step, [&expected_step.after, &step.after]),
            ),
            (Some(expected_step), _) => {
                let describe = |step: &TaskStep| {
                    let record = self.trace.topology.record_name(step.root());
                    format!("{}, after {record}", self.step(step, None))
                };
                (
                    "It takes a step at another point of its input:".to_string(),
                    [expected_step, step].map(describe),
                )
            }
            (None, _) => {
                let previous =
                    divergence.previous.and_then(|index| Some((index, self.trace.step(index)?)));
                let text = match (previous, found) {
                    (Some((index, previous)), None) => {
                        format!(
                            "It omits a step after it {}:",
                            self.occasion(previous, Some(index))
                        )
                    }
                    _ => "It takes the wrong step:".to_string(),
                };
                let describe = |step: Option<&TaskStep>| {
                    step.map_or("nothing".to_string(), |step| self.step(step, None))
                };
                (text, [expected, found].map(describe))
            }
        };
        Some(Difference {
            component: self.trace.topology.component_of(step.task).name.to_string(),
            sentence: format!(
                "{} is the first task that differs. {text}",
                self.names.task(step.task)
            ),
            lines: vec![("expected", expected), ("actual", actual)],
        })
    }
}
