//! Computes the rows of a sink that each cause of a deviation can affect, starting from the rows on
//! which the cause acts directly (the *disturbed* rows).
//!
//! A deviation is a row in which a sink differs from the batch result. Results are `RowPattern`s,
//! which `reach` propagates through the plan. A value is *unstable* if a retraction can compute it
//! differently from its row, like a random number.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::ReadPartition;
use stormglass_audit::auditor::LateInput;
use stormglass_sql_formats::table::description::{ChangelogMode, ColumnOrigin};
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::column::{Role, has_window};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::clock_windows::ClockWindows;
use stormglass_sql_plan::relation::determinism::unstable_columns;
use stormglass_sql_plan::relation::{Operator, Relation};

use super::JobOracle;
use super::reach::{RowPattern, exact, outputs_of_bolt, reach};
use super::source_keys::{decode, key_of, records};
use crate::batch_result::Row;
use crate::table_input::InputGaps;

/// All inputs of a bolt that were behind its watermark.
#[derive(Debug)]
pub struct LateInputs {
    pub bolt: String,
    pub inputs: Vec<LateInput>,
}

/// The keys of a bolt that wait for a processing-time timer in the last checkpoint.
#[derive(Debug)]
pub struct WaitingKeys {
    pub bolt: String,
    pub keys: Vec<Row>,
}

/// Positions in the topic, by the name of the spout.
pub type RecordsBySpout = BTreeMap<String, BTreeSet<Root>>;

/// The way in which a retraction that differs from its row shows in the output of an operator.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RetractionTrace {
    /// None can differ, or the audit of an operator has reported it.
    Reported,
    /// The output has a retraction without a row.
    InOutput,
    /// A filter, join or argument can have absorbed the difference.
    Lost,
}

#[derive(Clone, Copy)]
pub(super) struct Disturbances<'a> {
    pub(super) oracle: &'a JobOracle,
    pub(super) input: &'a [ReadPartition<'a>],
    pub(super) query: &'a Relation,
}

impl<'a> Disturbances<'a> {
    /// Returns the rows that any record can change.
    pub(super) fn of_all_records(self) -> Vec<RowPattern> {
        self.of_records_except(&RecordsBySpout::new())
    }

    /// Returns the rows that all but the `undisturbed` records can change, with the other events
    /// of their keys.
    pub(super) fn of_records_except(self, undisturbed: &RecordsBySpout) -> Vec<RowPattern> {
        reach(self.query, &|part| match &part.operator {
            Operator::Table(table) => {
                let exempt = undisturbed.get(&self.oracle.job.tables[*table].name);
                let keys = self
                    .keys_at(*table, &|root| exempt.is_none_or(|exempt| !exempt.contains(&root)));
                self.table_rows(*table, &|key| keys.contains(key))
            }
            Operator::Values(rows) => rows.iter().map(|row| exact(row)).collect(),
            _ => Vec::new(),
        })
    }

    /// Returns the rows that the events of some keys of a table can change.
    pub(super) fn of_keys(self, table: usize, keys: &BTreeSet<Row>) -> Vec<RowPattern> {
        reach(self.query, &|part| match part.operator {
            Operator::Table(at) if at == table => self.table_rows(at, &|key| keys.contains(key)),
            _ => Vec::new(),
        })
    }

    /// Returns the rows that the updated and deleted rows of a table can change.
    pub(super) fn of_updates(self, table: usize) -> Vec<RowPattern> {
        let declared = &self.oracle.job.tables[table];
        if declared.mode == ChangelogMode::Insert {
            return Vec::new();
        }
        let (mut seen, mut updated) = (BTreeSet::new(), BTreeSet::new());
        for (kind, row) in self.changes(table) {
            let key = key_of(declared, &row);
            if !seen.insert(key.clone()) || !kind.adds() {
                updated.insert(key);
            }
        }
        self.of_keys(table, &updated)
    }

    /// Returns the rows that can be affected by keys whose changelog lacks events.
    pub(super) fn of_removed_changes(self, table: usize, gaps: &InputGaps) -> Vec<RowPattern> {
        let declared = &self.oracle.job.tables[table];
        if declared.mode == ChangelogMode::Insert {
            return Vec::new();
        }
        let keys =
            self.keys_at(table, &|position| gaps.removal(&declared.name, position).is_some());
        self.of_keys(table, &keys)
    }

    /// Returns the keys of a table that the records at some positions change.
    fn keys_at(self, table: usize, has_position: &dyn Fn(Root) -> bool) -> BTreeSet<Row> {
        let declared = &self.oracle.job.tables[table];
        let partitions = self.input.iter().filter(|partition| partition.spout == declared.name);
        let chosen = partitions.flat_map(records).filter(|(_, position)| has_position(*position));
        let changes = chosen.flat_map(|(record, position)| decode(declared, &record, position));
        changes.map(|(_, row)| key_of(declared, &row)).collect()
    }

    /// Returns the operator that a bolt implements, if it is part of this query.
    fn operator_of(self, bolt: &str) -> Option<&'a Relation> {
        let planned = self.oracle.stateful_bolts.iter().find(|other| other.name == bolt)?;
        planned.relation.as_ref().filter(|operator| self.query.any(&|part| part == *operator))
    }

    pub(super) fn of_waiting_keys(self, waiting: &WaitingKeys) -> Vec<RowPattern> {
        let Some(operator) = self.operator_of(&waiting.bolt) else { return self.of_all_records() };
        reach(self.query, &|part| match part == operator {
            true => Disturbances { query: operator, ..self }.outputs_of_keys(&waiting.keys),
            false => Vec::new(),
        })
    }

    /// Returns the outputs of the last operator for some keys of its bolt. Only the keys of
    /// patterns and windows are told apart.
    fn outputs_of_keys(self, keys: &[Row]) -> Vec<RowPattern> {
        if let Operator::Match(..) = self.query.operator {
            // The first field is the kind of the change.
            return keys.iter().map(|key| exact(&key[1..])).collect();
        }
        let windows = ClockWindows::find(self.query).filter(|found| !found.partition.is_empty());
        let Some(windows) = windows else { return self.of_all_records() };
        let keys = BTreeSet::from_iter(keys);
        let mut rows = Disturbances { query: windows.input, ..self }.of_all_records();
        rows.retain(|row| {
            let key: Option<Row> = windows.partition.iter().map(|at| row[*at].clone()).collect();
            key.is_none_or(|key| keys.contains(&key))
        });
        reach(self.query, &|part| if part == windows.input { rows.clone() } else { Vec::new() })
    }

    /// Returns `None` if a bolt is no operator of the query.
    pub(super) fn of_late_inputs(self, late: &[LateInputs]) -> Option<Vec<RowPattern>> {
        let mut rows = Vec::new();
        for LateInputs { bolt, inputs } in late {
            let operator = self.operator_of(bolt)?;
            // The first field is the kind of the change.
            let outputs =
                |input: &LateInput| outputs_of_bolt(operator, input.side.into(), &input.tuple[1..]);
            rows.extend(reach(self.query, &|part| match part == operator {
                true => inputs.iter().flat_map(outputs).collect(),
                false => Vec::new(),
            }));
        }
        Some(rows)
    }

    /// Returns the rows that a retraction can change by differing from its row.
    pub(super) fn of_unstable_retractions(self) -> Vec<RowPattern> {
        reach(self.query, &|query| match self.is_unstable(query) {
            true => Disturbances { query, ..self }.retractable_rows(),
            false => Vec::new(),
        })
    }

    /// Returns how a retraction that differs from its row would show in the output of `part`.
    pub(super) fn retraction_trace(self, part: &Relation) -> RetractionTrace {
        use RetractionTrace::{InOutput, Lost, Reported};
        let inputs = part.inputs.iter().map(|input| self.retraction_trace(input));
        let before = inputs.max().unwrap_or(Reported);
        let is_updating_group =
            matches!(part.operator, Operator::Group { .. }) && !has_window(&part.columns);
        if self.is_unstable(part) {
            if passes_each_change(part) { before.max(InOutput) } else { Lost }
        } else if before != InOutput || passes_each_change(part) {
            before
        } else if is_updating_group {
            Reported
        } else {
            Lost
        }
    }

    /// Whether the query has unstable values, and none passes an operator with state.
    pub(super) fn is_unstable_by_row(self) -> bool {
        use Operator::{LookupJoin, Step, Table, Union};
        let varies = |tree: &Relation| tree.any(&|part| self.is_unstable(part));
        let combines_unstable_rows = |part: &Relation| {
            !matches!(part.operator, Table(_) | Step(_) | Union | LookupJoin { .. }) && varies(part)
        };
        varies(self.query) && !self.query.any(&combines_unstable_rows)
    }

    /// Returns the rows of the query that can ever be retracted.
    fn retractable_rows(self) -> Vec<RowPattern> {
        reach(self.query, &|query| match query.operator {
            Operator::Table(at) => Disturbances { query, ..self }.of_updates(at),
            Operator::Group { .. }
            | Operator::Join { .. }
            | Operator::Over { .. }
            | Operator::Changelog(..)
            | Operator::Rank { .. } => Disturbances { query, ..self }.of_all_records(),
            _ => Vec::new(),
        })
    }

    /// Whether an operator itself can treat a retraction differently from its row.
    fn is_unstable(self, part: &Relation) -> bool {
        let varies = |expression: &Expression| !expression.is_deterministic();
        part.columns.iter().any(|column| column.role == Role::Proctime)
            || match &part.operator {
                Operator::Table(at) => {
                    let table = &self.oracle.job.tables[*at];
                    let mut origins = table.description.columns.iter().map(|column| &column.origin);
                    !unstable_columns(table).is_empty()
                        || origins.any(|origin| matches!(origin, ColumnOrigin::Metadata { .. }))
                }
                Operator::Step(Step::Unnest(unnest)) => varies(&unnest.collection),
                Operator::Step(step) => !step.is_deterministic(),
                Operator::Group { calls, .. } | Operator::Over { calls, .. } => {
                    calls.iter().flat_map(AggregateCall::expressions).any(varies)
                }
                Operator::Join { on, .. } => on.iter().any(varies),
                Operator::LookupJoin { .. } | Operator::CurrentWatermark => true,
                _ => false,
            }
    }

    fn changes(self, table: usize) -> Vec<(RowKind, Row)> {
        let table = &self.oracle.job.tables[table];
        let partitions = self.input.iter().filter(|partition| partition.spout == table.name);
        partitions
            .flat_map(records)
            .flat_map(|(record, position)| decode(table, &record, position))
            .collect()
    }

    /// Returns the rows of a table whose key satisfies `has_key`, with their unstable columns
    /// unknown.
    fn table_rows(self, table: usize, has_key: &dyn Fn(&Row) -> bool) -> Vec<RowPattern> {
        let declared = &self.oracle.job.tables[table];
        let unstable = unstable_columns(declared);
        let pattern = |row: Row| {
            let mut pattern = exact(&row);
            unstable.iter().for_each(|at| pattern[*at] = None);
            pattern
        };
        let rows = self.changes(table).into_iter().map(|(_, row)| row);
        rows.filter(|row| has_key(&key_of(declared, row))).map(pattern).collect()
    }
}

/// Whether an operator emits exactly one change for each input, without filtering or combining.
fn passes_each_change(part: &Relation) -> bool {
    match &part.operator {
        Operator::Step(Step::Enforce(constraints)) => !constraints.drops_nulls,
        Operator::Step(Step::Project(_) | Step::Extend(_) | Step::Format(..))
        | Operator::Table(_)
        | Operator::Union => true,
        _ => false,
    }
}
