//! The rows of a sink that each cause can change, from the rows on which it acts.

use std::collections::BTreeSet;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::ReadPartition;
use stormglass_audit::auditor::LateInput;
use stormglass_sql::relation::determinism::unstable_columns;
use stormglass_sql::relation::{Operator, Relation};
use stormglass_sql_formats::table::description::{ChangelogMode, ColumnOrigin};
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::stateless::Step;

use super::JobOracle;
use super::reach::{RowPattern, exact, outputs_of_bolt, reach};
use super::source_keys::{decode, key_of, records};
use crate::meaning::Row;
use crate::table_input::InputGaps;

/// All inputs of a bolt that were behind its watermark.
#[derive(Debug)]
pub struct LateInputs {
    pub bolt: String,
    pub inputs: Vec<LateInput>,
}

#[derive(Clone, Copy)]
pub(super) struct Disturbances<'a> {
    pub(super) oracle: &'a JobOracle,
    pub(super) input: &'a [ReadPartition<'a>],
    pub(super) query: &'a Relation,
}

impl Disturbances<'_> {
    /// Returns the rows that any record can change.
    pub(super) fn of_all_records(self) -> Vec<RowPattern> {
        reach(self.query, &|part| match &part.operator {
            Operator::Table(at) => self.table_rows(*at, &|_| true),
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

    /// Returns the rows that the keys can change of which a changelog lacks events.
    pub(super) fn of_removed_changes(self, table: usize, gaps: &InputGaps) -> Vec<RowPattern> {
        let declared = &self.oracle.job.tables[table];
        if declared.mode == ChangelogMode::Insert {
            return Vec::new();
        }
        let own = self.input.iter().filter(|partition| partition.spout == declared.name);
        let removed =
            own.flat_map(records).filter(|(_, at)| gaps.removal(&declared.name, *at).is_some());
        let changes = removed.flat_map(|(record, at)| decode(declared, &record, at));
        self.of_keys(table, &changes.map(|(_, row)| key_of(declared, &row)).collect())
    }

    /// Returns `None` if a bolt is no operator of the query.
    pub(super) fn of_late_inputs(self, late: &[LateInputs]) -> Option<Vec<RowPattern>> {
        let mut rows = Vec::new();
        for LateInputs { bolt, inputs } in late {
            let planned = self.oracle.stateful_bolts.iter().find(|other| other.name == *bolt)?;
            let operator = planned.relation.as_ref()?;
            if !self.query.any(&|part| part == operator) {
                return None;
            }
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

    fn retractable_rows(self) -> Vec<RowPattern> {
        reach(self.query, &|query| match query.operator {
            Operator::Table(at) => Disturbances { query, ..self }.of_updates(at),
            Operator::Group { .. }
            | Operator::Join { .. }
            | Operator::Over { .. }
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
        let own = self.input.iter().filter(|partition| partition.spout == table.name);
        own.flat_map(records).flat_map(|(record, at)| decode(table, &record, at)).collect()
    }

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
