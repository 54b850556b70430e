//! Distinguishes sink-key collisions that a query causes from those that need duplicate input rows.
//!
//! A query causes a collision if the key is narrower than its groups, if the key is a bucket of
//! values, or if a join, a window or `UNNEST` multiplies a row. A key that is merely copied from a
//! table is unique if it is unique there. Generated rows can repeat any value, so their collisions
//! under such a key say nothing about the job.
//!
//! `KeyTracer` follows the key's columns down the plan to the source tables. A `Some` result lists
//! the source columns that must be unique for the key to be unique, and `None` means that the query
//! itself can repeat the key.

use std::collections::BTreeSet;

use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::job::Insert;
use stormglass_sql_plan::relation::upsert_keys::{
    ColumnSet, columns_read, is_constant, is_literal, projection,
};
use stormglass_sql_plan::relation::{Operator, Relation, as_equi_join};

/// Functions that put values into buckets.
const COARSENING: [&str; 4] = ["FLOOR", "CEIL", "ROUND", "DATE_FORMAT"];

/// Columns that are assumed to identify the rows of a table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CopiedKey {
    /// Index of the table.
    pub table: usize,
    pub columns: ColumnSet,
}

impl CopiedKey {
    /// Returns the assumption in the syntax of a stated fact.
    pub fn describe(&self, tables: &[Table]) -> String {
        let table = &tables[self.table];
        let names = Vec::from_iter(self.columns.iter().map(|at| table.columns[*at].name.as_str()));
        format!("{}: equal {} are equal rows", table.description.declared_name, names.join(", "))
    }
}

/// Returns the assumptions under which the columns of `key` identify the rows of a relation. There
/// are none if the key is unique anyway, or if the query itself can repeat it.
pub fn copied_keys(relation: &Relation, key: &[usize], script: &Script) -> Vec<CopiedKey> {
    let key = key.iter().copied().collect();
    KeyTracer { script, is_join_key: false }.trace(relation, &key).unwrap_or_default()
}

/// Whether an expression is meant to give many values the same result.
fn is_coarsened(value: &Expression) -> bool {
    let Node::Call(operation, args) = &value.node else { return false };
    let is_lossy = match operation {
        Operation::Arithmetic(Arithmetic::Divide | Arithmetic::Remainder) => true,
        Operation::RoundTime { .. } => true,
        Operation::Cast { .. } => value.ty == SqlType::Date && args[0].ty.is_timestamp(),
        Operation::Function(function) => COARSENING.contains(&function.name()),
        _ => false,
    };
    is_lossy || *operation != Operation::Case && args.iter().any(is_coarsened)
}

/// Returns for both sides of a join the columns that `key` fixes, and those that are compared.
fn join_columns(
    width: usize,
    on: &[Expression],
    key: &ColumnSet,
) -> ([ColumnSet; 2], [ColumnSet; 2]) {
    let left = key.range(..width).copied().collect();
    let mut fixed: [ColumnSet; 2] = [left, key.range(width..).map(|at| at - width).collect()];
    let mut compared = [ColumnSet::new(), ColumnSet::new()];
    for (left, right, _) in on.iter().filter_map(|condition| as_equi_join(condition, width)) {
        let read = [columns_read(&left), columns_read(&right)];
        for side in 0..2 {
            compared[side].extend(&read[side]);
            if read[1 - side].is_subset(&fixed[1 - side]) {
                fixed[side].extend(&read[side]);
            }
        }
    }
    (fixed, compared)
}

#[derive(Clone, Copy)]
struct KeyTracer<'a> {
    script: &'a Script,
    /// Whether a join compares all of the columns. A table with another key then has many matches.
    is_join_key: bool,
}

impl KeyTracer<'_> {
    /// Returns `None` if the relation repeats the key by itself.
    fn trace(self, relation: &Relation, key: &ColumnSet) -> Option<Vec<CopiedKey>> {
        let unique = Some(Vec::new());
        let Some(input) = relation.inputs.first() else {
            let Operator::Table(at) = relation.operator else { return unique };
            return self.trace_table(at, key);
        };
        if let Some(row) = projection(relation) {
            let copies = key.iter().map(|at| &row[*at]).filter(|value| !is_coarsened(value));
            return self.trace(input, &copies.flat_map(columns_read).collect());
        }
        let input_key = ColumnSet::from_iter(key.range(..input.width()).copied());
        // Whether the key includes a column that the operator adds, such as a row number.
        let has_appended = input_key.len() < key.len();
        match &relation.operator {
            Operator::Group { keys, calls, .. } => {
                // A group is unique if each grouping column is in the key, is constant, or is
                // determined by the key through a join.
                let is_window = |at: &usize| relation.columns[*at].role != Role::Plain;
                let is_fixed = |at: usize| {
                    key.contains(&at)
                        || is_literal(input, keys[at])
                        || is_window(&at) && key.iter().any(is_window)
                };
                let copied = key.iter().filter_map(|at| keys.get(*at).copied()).collect();
                let others = (0..keys.len()).filter(|at| !is_fixed(*at));
                let joined = others.map(|at| self.trace_attribute(input, &copied, keys[at]));
                let joined = joined.collect::<Option<Vec<_>>>().map(|keys| keys.concat());
                // `DISTINCT` only copies its rows.
                joined.or_else(|| self.trace(input, &copied).filter(|_| calls.is_empty()))
            }
            Operator::Rank { partition, from, to, .. } => {
                let is_fixed = |at: &usize| key.contains(at) || is_constant(input, *at);
                if partition.iter().all(is_fixed) && (from == to || has_appended) {
                    return unique;
                }
                self.trace(input, &input_key)
                    .filter(|_| input_key.iter().any(|at| !partition.contains(at)))
            }
            Operator::Join { join_type, on, as_of: None, .. } if join_type.has_right_columns() => {
                self.trace_join(&relation.inputs, on, key)
            }
            Operator::LookupJoin { on, .. } => self.trace_join(&relation.inputs, on, key),
            Operator::Union => self.trace_union(&relation.inputs, key),
            Operator::Match(pattern, _) => {
                let start = pattern.partition.iter().copied().chain([pattern.time_column]);
                let has_measure = key.last() >= Some(&pattern.partition.len());
                self.trace(input, &start.collect()).filter(|_| has_measure)
            }
            Operator::Step(Step::Unnest(unnest)) => {
                let read = &input_key | &columns_read(&unnest.collection);
                self.trace(input, &read).filter(|_| has_appended)
            }
            Operator::Step(Step::Windows(_, windows)) if windows.size > windows.step => {
                self.trace(input, &input_key).filter(|_| has_appended)
            }
            Operator::Step(Step::Repeat(_)) => None,
            _ => self.trace(input, &input_key),
        }
    }

    /// Returns the assumptions under which `key` determines `column`: the column comes from a join
    /// side whose join columns are all fixed by the key.
    fn trace_attribute(
        self,
        relation: &Relation,
        key: &ColumnSet,
        column: usize,
    ) -> Option<Vec<CopiedKey>> {
        let input = relation.inputs.first()?;
        if let Some(row) = projection(relation) {
            let copy =
                |at: &usize| if let Node::Column(at) = row[*at].node { Some(at) } else { None };
            return self.trace_attribute(
                input,
                &key.iter().filter_map(copy).collect(),
                copy(&column)?,
            );
        }
        let (Operator::Join { on, .. } | Operator::LookupJoin { on, .. }) = &relation.operator
        else {
            let is_filter = matches!(relation.operator, Operator::Step(Step::Filter(_)));
            return is_filter.then(|| self.trace_attribute(input, key, column))?;
        };
        let side = usize::from(column >= input.width());
        let (fixed, compared) = join_columns(input.width(), on, key);
        let tracer = KeyTracer { is_join_key: true, ..self };
        let is_found = compared[side].is_subset(&fixed[side]);
        tracer.trace(&relation.inputs[side], &compared[side]).filter(|_| is_found)
    }

    /// Traces a key that has reached a source table. No assumption is needed if it includes an
    /// enforced primary key.
    fn trace_table(self, table: usize, key: &ColumnSet) -> Option<Vec<CopiedKey>> {
        let Table { key: declared, description, .. } = &self.script.job.tables[table];
        let has_key = !declared.is_empty();
        let is_declared = has_key && declared.iter().all(|at| key.contains(at));
        // The random rows of `datagen` ignore its primary key.
        let keeps_key = description.connector != TableConnector::Generator;
        if description.is_internal || is_declared && keeps_key {
            return Some(Vec::new());
        }
        let repeats = match has_key {
            true => key.is_empty() || !is_declared && self.is_join_key,
            false => key.is_empty() || self.is_repeated_by_writer(table, key),
        };
        (!repeats).then(|| vec![CopiedKey { table, columns: key.clone() }])
    }

    /// Whether the query of an insert that fills a table repeats the key.
    fn is_repeated_by_writer(self, table: usize, key: &ColumnSet) -> bool {
        let Script { job, intermediate_storages, all_inserts, .. } = self.script;
        let Table { columns, description, .. } = &job.tables[table];
        let repeats = |insert: &Insert| {
            let Some(target) = insert.target.map(|at| &job.tables[at]) else { return false };
            let written = target.written_columns();
            let position = |at: &usize| {
                written.iter().position(|column| target.columns[*column].name == columns[*at].name)
            };
            let key = key.iter().map(position).collect::<Option<ColumnSet>>();
            target.description.storage == description.storage
                && key.is_some_and(|key| self.trace(&insert.relation, &key).is_none())
        };
        intermediate_storages.contains(&description.storage) && all_inserts.iter().any(repeats)
    }

    /// Traces a key through a join. It must identify the rows of one side and, together with the
    /// join columns, those of the other. Chooses the side that needs fewer assumptions.
    fn trace_join(
        self,
        sides: &[Relation],
        on: &[Expression],
        key: &ColumnSet,
    ) -> Option<Vec<CopiedKey>> {
        let (fixed, compared) = join_columns(sides[0].width(), on, key);
        let trace = |side: usize, key: &ColumnSet| {
            let is_join_key = key.is_subset(&compared[side]);
            KeyTracer { is_join_key, ..self }.trace(&sides[side], key)
        };
        let from_side = |side: usize| {
            let other = &fixed[1 - side] | &compared[1 - side];
            Some([trace(side, &fixed[side])?, trace(1 - side, &other)?].concat())
        };
        (0..2).filter_map(from_side).min_by_key(Vec::len)
    }

    /// Traces a key through a union. The branches cannot collide if the key contains a literal, or
    /// if each branch copies it from a different table.
    fn trace_union(self, branches: &[Relation], key: &ColumnSet) -> Option<Vec<CopiedKey>> {
        let traced = branches.iter().map(|branch| self.trace(branch, key));
        let traced = traced.collect::<Option<Vec<_>>>()?;
        let mut seen = BTreeSet::new();
        let is_apart =
            |keys: &Vec<CopiedKey>| keys.first().is_some_and(|key| seen.insert(key.table));
        let has_literal = key.iter().any(|at| is_literal(&branches[0], *at));
        (has_literal || traced.iter().all(is_apart)).then(|| traced.concat())
    }
}
