//! The start of an explanation: the expected beside the actual, and the first wrong component.

use std::collections::BTreeSet;

use serde::Serialize;
use stormglass_api::ids::ComponentId;
use stormglass_api::value::Value;
use stormglass_cluster::observation::step::TaskStep;
use stormglass_scenarios::trace::difference::StepDivergence;
use stormglass_studies::failure::explain::lives::wrong_tables;
use stormglass_verdict::expectations::WrongTable;
use stormglass_verdict::finding::Finding;

use super::{LifeWriter, event_time};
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
    pub(crate) fn section(all: &[Difference]) -> PagePart {
        let mut part = PagePart::titled("What is wrong");
        part.urgency = Urgency::Failure;
        for difference in all {
            part.paragraph(&difference.sentence);
            part.lines(difference.lines.clone());
        }
        part
    }
}

impl LifeWriter<'_> {
    /// Returns the wrong tables of sinks, and then the first component that differs.
    pub(crate) fn differences(&self) -> Vec<Difference> {
        let sinks = wrong_tables(self.trace, self.outcome);
        let mut listed = Vec::from_iter(sinks.iter().map(|table| self.table(table)));
        if let Some(divergence) = &self.trace.divergence {
            listed.extend(self.divergence(divergence));
        } else if let Some(operator) = self.wrong_operator() {
            listed.push(operator);
        } else if let Some((edge, _)) = self.wrong_edge() {
            listed.push(edge);
        } else if let Some(sink) = sinks.first() {
            let (sentence, lines) = (self.origin_of_rows(sink), Vec::new());
            listed.push(Difference { sentence, lines, ..self.table(sink) });
        }
        listed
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
        let sent = writes.filter_map(|at| self.trace.step(lineage.path_to(at).nth(1)?));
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
        let (wrong, unknown) = (table.component, self.bolts_before(table));
        let (name, bolt) =
            (self.names.title(self.names.component(wrong)), self.names.terms("bolt"));
        let others = Vec::from_iter(unknown.iter().map(|name| self.names.title(name))).join(", ");
        let has_no_origin = |row: &Vec<Value>| {
            self.trace.full_at.is_none() && self.finder.of_wrong_row(wrong, row).events.is_empty()
        };
        match unknown.len() {
            _ if !table.rows.has_surplus()
                && table.rows.missing.first().is_some_and(has_no_origin) =>
            {
                "No source has emitted the values of the first missing row.".to_string()
            }
            0 => format!("No {bolt} before {name} differs from what the job defines."),
            1 => format!("The rows come from {others}."),
            _ => format!("The rows come from these {bolt}s, last first: {others}."),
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
        let differs = |at: usize| {
            let [one, other] = states.map(|state| state.get(at).unwrap_or(&Value::Null));
            one != other
        };
        states.map(|state| {
            let cells = self.cells(step, state).into_iter().enumerate();
            let differing = cells.filter(|(at, _)| differs(*at));
            Vec::from_iter(differing.map(|(_, (name, value))| format!("{name}: {value}")))
                .join("; ")
        })
    }

    fn divergence(&self, divergence: &StepDivergence) -> Option<Difference> {
        let (expected, found) =
            (divergence.expected.as_ref(), divergence.found.and_then(|at| self.trace.step(at)));
        let step = found.or(expected)?;
        let when = format!("When it {}", self.occasion(step, divergence.found));
        let state_of = |key: Option<&[Value]>| {
            key.map_or("its operator state".to_string(), |key| {
                format!("the state of key {}", self.key(step, key))
            })
        };
        let same_step = expected.filter(|expected| {
            found.is_some() && self.occasion(expected, None) == self.occasion(step, None)
        });
        let (text, [expected, actual]) = match (same_step, divergence.differing_key(self.trace)) {
            (_, Some((key, states))) => {
                (format!("{when}, {} differs:", state_of(Some(key))), self.states(step, states))
            }
            (Some(right), _) if right.watermark != step.watermark => (
                format!("{when}, its watermark differs:"),
                [right, step].map(|step| event_time(step.watermark)),
            ),
            (Some(right), _) if right.before != step.before => (
                format!("{when}, {} already differs:", state_of(step.key.as_deref())),
                self.states(step, [&right.before, &step.before]),
            ),
            (Some(right), _) if right.emitted != step.emitted => (
                format!("{when}, it emits other tuples from the same state:"),
                [right, step].map(|step| self.emitted(step)),
            ),
            (Some(right), _) if right.after != step.after => (
                format!("{when}, it leaves {} different:", state_of(step.key.as_deref())),
                self.states(step, [&right.after, &step.after]),
            ),
            (Some(right), _) => {
                let describe = |step: &TaskStep| {
                    let record = self.trace.topology.record_name(step.root());
                    format!("{}, after {record}", self.step(step, None))
                };
                (
                    "It takes a step at another point of its input:".to_string(),
                    [right, step].map(describe),
                )
            }
            (None, _) => {
                let previous = divergence.previous.and_then(|at| Some((at, self.trace.step(at)?)));
                let text = match (previous, found) {
                    (Some((at, previous)), None) => {
                        format!("It omits a step after it {}:", self.occasion(previous, Some(at)))
                    }
                    _ => "It takes another step than it should:".to_string(),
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
