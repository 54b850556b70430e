//! The start of an explanation: the expected beside the actual, and the first wrong component.

use std::collections::{BTreeSet, VecDeque};

use serde::Serialize;
use stormglass_api::ids::ComponentId;
use stormglass_api::topology::HIDDEN_FIELD;
use stormglass_api::value::Value;
use stormglass_protocol::observation::step::TaskStep;
use stormglass_scenarios::trace::difference::StepDivergence;
use stormglass_studies::failure::explain::lives::wrong_tables;
use stormglass_verdict::expectations::TableDifference;

use super::{LifeWriter, event_time, shortened};
use crate::page::{Terminal, labelled};
use crate::text::words::{count, plural};

/// Maximum number of wrong rows of a table in an explanation.
const MAX_ROWS: usize = 4;
/// Number of surplus rows among which the partner of a missing row is searched.
const MAX_CANDIDATES: usize = 50;

/// A statement about a component, with pairs of the expected and the actual.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Difference {
    pub(crate) component: String,
    pub(crate) sentence: String,
    pub(crate) pairs: Vec<Pair>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Pair {
    expected: String,
    actual: String,
}

impl Difference {
    pub(crate) fn render(&self, terminal: Terminal) -> String {
        let line = |label, text| labelled(label, text, 4, 10, terminal);
        let pairs = self
            .pairs
            .iter()
            .map(|pair| line("expected", &pair.expected) + &line("actual", &pair.actual));
        terminal.paragraph(&self.sentence) + &Vec::from_iter(pairs).join("\n")
    }
}

/// Puts each missing row beside the surplus row that is most like it, as `[expected, actual]`.
pub(crate) fn paired(table: &TableDifference) -> Vec<[Option<&Vec<Value>>; 2]> {
    let (mut surplus, mut pairs) = (VecDeque::from_iter(&table.surplus), Vec::new());
    for row in &table.missing {
        // Keys tend to come first, so the first columns decide a tie.
        let equal = |at: &usize| Vec::from_iter(row.iter().zip(surplus[*at]).map(|(a, b)| a == b));
        let score = |at: &usize| (equal(at).into_iter().filter(|is| *is).count(), equal(at));
        let best = (0..surplus.len().min(MAX_CANDIDATES)).rev().max_by_key(score);
        let best = best
            .filter(|at| score(at).0 > 0 || (table.missing.len(), table.surplus.len()) == (1, 1));
        pairs.push([Some(row), best.and_then(|at| surplus.remove(at))]);
    }
    pairs.extend(surplus.into_iter().map(|row| [None, Some(row)]));
    pairs
}

impl LifeWriter<'_> {
    /// Returns the wrong tables of sinks, and then the first component that differs.
    pub(crate) fn differences(&self) -> Vec<Difference> {
        let tables = wrong_tables(self.trace, self.outcome);
        let (sinks, bolts): (Vec<_>, Vec<_>) =
            tables.iter().partition(|table| self.names.is_sink(table.component));
        let mut all = Vec::from_iter(sinks.iter().map(|table| self.table(table)));
        if let Some(divergence) = &self.trace.divergence {
            all.extend(self.divergence(divergence));
        } else if let Some(sink) = sinks.first() {
            let mut first = bolts.first().map_or_else(
                || Difference { pairs: Vec::new(), ..self.table(sink) },
                |bolt| self.table(bolt),
            );
            first.sentence = self.first_wrong(bolts.first().unwrap_or(sink));
            if bolts.first().is_some_and(|bolt| {
                (&bolt.missing, &bolt.surplus) == (&sink.missing, &sink.surplus)
            }) {
                first.pairs.clear();
            }
            all.push(first);
        }
        all
    }

    /// Names the components that can have made a table wrong: its own, and those before it that
    /// were not compared with a table.
    fn first_wrong(&self, table: &TableDifference) -> String {
        let (wrong, lineage) = (table.component, &self.finder.lineage);
        // Of the inputs of a sink, only those count that have sent a wrong row.
        let writes = table.surplus.iter().flat_map(|row| lineage.writes_of(wrong, row));
        let senders = writes.filter_map(|at| self.trace.step(lineage.path_to(at).nth(1)?));
        let senders = BTreeSet::from_iter(
            senders.map(|sender| self.trace.topology.component_of(sender.task).id),
        );
        let topology = &self.trace.topology;
        let (mut open, mut unknown) = (vec![wrong], Vec::new());
        while let Some(id) = open.pop() {
            for from in
                topology.component(id).inputs.iter().map(|input| topology.component(input.from))
            {
                let is_compared = self.trace.tables.iter().any(|table| table.component == from.id);
                let is_sender = id != wrong || senders.is_empty() || senders.contains(&from.id);
                if is_sender
                    && !is_compared
                    && !from.inputs.is_empty()
                    && !unknown.contains(&from.name.as_str())
                {
                    unknown.push(&from.name);
                    open.push(from.id);
                }
            }
        }
        let (name, others) = (self.names.component(wrong), unknown.join(", "));
        match (self.names.is_sink(wrong), unknown.len()) {
            (false, 0) => format!("{name} is the first component whose output differs."),
            (false, _) => format!(
                "{name} is the first component whose output is known to differ. Not compared \
                 before it: {others}."
            ),
            (true, _)
                if table.surplus.is_empty()
                    && table.missing.first().is_some_and(|row| {
                        self.finder.of_wrong_row(wrong, row).events.is_empty()
                    })
                    && self.trace.full_at.is_none() =>
            {
                "No source has emitted the values of the first missing row.".to_string()
            }
            (true, 0) => format!("No bolt before {name} differs from what the job defines."),
            (true, 1) => format!("The rows come from {others}."),
            (true, _) => format!("The rows come from these bolts, last first: {others}."),
        }
    }

    /// Returns the names of the columns of a sink's or a bolt's table.
    fn columns(&self, component: ComponentId, row: &[Value]) -> Vec<String> {
        let name = self.names.component(component);
        // The inputs of a sink can have different fields.
        let rows = self.outcome.rows.iter().filter(|rows| rows.sink == name);
        let own = rows
            .clone()
            .flat_map(|sink| &sink.changes)
            .find(|change| *change.row.values == *row)
            .map(|change| &*change.row.fields);
        let sink =
            own.or_else(|| rows.map(|row| &*row.fields).find(|fields| fields.len() == row.len()));
        let label = |at: usize| match sink {
            Some(fields) => Some(fields[at].name.as_str()),
            None => Some(self.trace.topology.whole_input()?.label(name, at + 1, &Value::Null)?.0),
        };
        (0..row.len()).map(|at| label(at).unwrap_or_default().to_string()).collect()
    }

    fn table(&self, table: &TableDifference) -> Difference {
        let row = |row: &Vec<Value>| {
            let cells = self
                .columns(table.component, row)
                .into_iter()
                .zip(row)
                .filter(|column| column.0 != HIDDEN_FIELD);
            let cell = |(name, value): (String, _)| {
                format!("{name}{}{}", if name.is_empty() { "" } else { "=" }, self.value(value))
            };
            format!("({})", shortened(&Vec::from_iter(cells.map(cell)).join(", ")))
        };
        let (component, pairs) = (self.names.component(table.component).to_string(), paired(table));
        let shown = if pairs.len() > MAX_ROWS {
            format!(", of which these are the first {}", count(MAX_ROWS as u64))
        } else {
            String::new()
        };
        let sentence = format!(
            "The table of {component} differs in {}{shown}:",
            plural(pairs.len() as u64, "row")
        );
        let pairs = pairs.into_iter().take(MAX_ROWS).map(|both| {
            let has_copies = both.iter().flatten().any(|row| table.miscounted.contains(*row));
            let absent = if has_copies { "one copy less of this row" } else { "no such row" };
            let [expected, actual] = both.map(|values| values.map_or(absent.to_string(), row));
            Pair { expected, actual }
        });
        Difference { component, sentence, pairs: pairs.collect() }
    }

    fn states(&self, step: &TaskStep, states: [&[Value]; 2]) -> [String; 2] {
        let cells = states.map(|state| self.cells(step, state));
        let differing = Vec::from_iter((0..cells[0].len()).filter(|at| {
            let [one, other] = states.map(|state| state.get(*at).unwrap_or(&Value::Null));
            one != other
        }));
        cells.map(|cells| {
            Vec::from_iter(differing.iter().map(|at| format!("{}: {}", cells[*at].0, cells[*at].1)))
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
            (Some(_), _) => (
                "It takes a step at another point of its input:".to_string(),
                [expected?, step].map(|step| {
                    format!(
                        "{}, after {}",
                        self.step(step, None),
                        self.trace.topology.record_name(step.input.0)
                    )
                }),
            ),
            (None, _) => {
                let previous = divergence
                    .previous
                    .filter(|_| found.is_none())
                    .and_then(|at| Some(self.occasion(self.trace.step(at)?, Some(at))));
                let text = previous
                    .map_or("It takes another step than it should:".to_string(), |previous| {
                        format!("It omits a step after it {previous}:")
                    });
                (
                    text,
                    [expected, found].map(|step| {
                        step.map_or("nothing".to_string(), |step| self.step(step, None))
                    }),
                )
            }
        };
        Some(Difference {
            component: self.trace.topology.component_of(step.task).name.to_string(),
            sentence: format!(
                "{} is the first task that differs. {text}",
                self.names.task(step.task)
            ),
            pairs: vec![Pair { expected, actual }],
        })
    }
}
