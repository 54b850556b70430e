//! Finds non-deterministic values, which can differ when their row is computed again.
//!
//! Such a value is called *unstable*. It matters where a row is computed a second time, for its
//! retraction or in a replay, and a consumer compares the two results.

use std::ops::Range;

use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, ColumnOrigin};
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::environment::Reading;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;

use super::upsert_keys::{ColumnSet, UpsertKeys, columns_read, projection};
use super::{Operator, Relation};
use crate::settings::ScriptSettings;

/// Whether an expression reads the clock, random numbers, or one of the `unstable` columns.
pub fn is_unstable(expression: &Expression, unstable: &ColumnSet) -> bool {
    !expression.is_deterministic() || !columns_read(expression).is_disjoint(unstable)
}

/// Returns the computed columns of a table whose values differ each time they are computed.
pub fn unstable_columns(table: &Table) -> ColumnSet {
    let mut columns = ColumnSet::new();
    for (at, computed) in table.computed.iter().enumerate() {
        if computed.as_ref().is_some_and(|expr| is_unstable(expr, &columns)) {
            columns.insert(at);
        }
    }
    columns
}

/// Returns the columns of a relation whose values come from the clock or from random numbers.
pub fn unstable_results(relation: &Relation, tables: &[Table]) -> ColumnSet {
    // Collect the unstable columns of the inputs, which are side by side except in a union.
    let (mut input, mut width) = (ColumnSet::new(), 0);
    for side in &relation.inputs {
        input.extend(unstable_results(side, tables).iter().map(|at| at + width));
        width += if matches!(relation.operator, Operator::Union) { 0 } else { side.width() };
    }
    let reads = |expression: &Expression| is_unstable(expression, &input);
    let results = |first: usize, calls: &[AggregateCall]| -> ColumnSet {
        let unstable = (first..).zip(calls).filter(|(_, call)| call.expressions().any(reads));
        unstable.map(|(at, _)| at).collect()
    };
    match (&relation.operator, projection(relation)) {
        (_, Some(row)) => (0..row.len()).filter(|at| reads(&row[*at])).collect(),
        (Operator::Table(at), _) => unstable_columns(&tables[*at]),
        (Operator::Group { keys, calls, .. }, _) => results(keys.len(), calls),
        (Operator::Over { calls, .. }, _) => &input | &results(width, calls),
        _ => input.range(..relation.width()).copied().collect(),
    }
}

pub fn draws_random_numbers(relation: &Relation, tables: &[Table]) -> bool {
    let draws = |expression: &Expression| {
        expression.any_part(&|part| {
            matches!(part.node, Node::Call(Operation::Read(Reading::Rand | Reading::Uuid), _))
        })
    };
    relation.any(&|part| match &part.operator {
        Operator::Table(at) => tables[*at].computed.iter().flatten().any(draws),
        Operator::Step(Step::Filter(condition)) => draws(condition),
        Operator::Step(Step::Unnest(unnest)) => draws(&unnest.collection),
        Operator::Group { calls, .. } => {
            calls.iter().flat_map(AggregateCall::expressions).any(draws)
        }
        _ => projection(part).is_some_and(|row| row.iter().any(draws)),
    })
}

/// A value that can differ when its row is computed again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnstableValue {
    /// A noun phrase for the value.
    pub subject: String,
    /// Byte range in the script, if it is more precise than the statement.
    pub location: Option<Range<usize>>,
    /// Whether the value is the result of a look-up join.
    pub is_lookup: bool,
}

impl UnstableValue {
    /// Returns the sentence that says that the value can differ in a retraction.
    pub fn in_retraction(&self) -> String {
        format!("{} can differ between a row and its retraction", self.subject)
    }

    pub fn remedy(&self) -> &'static str {
        match self.is_lookup {
            true => "read the changes of the table, and use a regular join",
            false => "remove the value, or compute it last, for a sink whose key is the upsert key",
        }
    }
}

/// Finds unstable values, as Flink's `StreamNonDeterministicUpdatePlanVisitor` does.
pub struct DeterminismCheck<'a> {
    pub tables: &'a [Table],
    pub settings: &'a ScriptSettings,
    /// Whether the rows of a relation are computed twice: for their retraction, or by a replay.
    pub is_repeated: &'a dyn Fn(&Relation) -> bool,
    /// Whether the repetition is a replay. Metadata is then the same, and state is rebuilt.
    pub is_replay: bool,
    pub found: Vec<UnstableValue>,
}

impl DeterminismCheck<'_> {
    fn report(&mut self, subject: String, location: Option<&Range<usize>>, is_lookup: bool) {
        let value = UnstableValue { subject, location: location.cloned(), is_lookup };
        if !self.found.contains(&value) {
            self.found.push(value);
        }
    }

    /// Checks the columns of a relation that its consumer compares, and all operators below it.
    pub fn visit(&mut self, relation: &Relation, compared: &ColumnSet) {
        let inputs = &relation.inputs;
        let all_columns = |input: &Relation| (0..input.width()).collect::<ColumnSet>();
        let passed_on = |width: usize| compared.range(..width).copied().collect::<ColumnSet>();
        if let Some(row) = projection(relation) {
            return self.visit_projection(relation, &row, compared);
        }
        match &relation.operator {
            Operator::Table(at) => self.visit_table(&self.tables[*at], compared),
            Operator::Step(Step::Filter(condition)) => {
                self.check(condition, &inputs[0]);
                self.visit(&inputs[0], &(compared | &columns_read(condition)));
            }
            Operator::Step(Step::Windows(time, _)) => {
                self.visit(&inputs[0], &(&passed_on(inputs[0].width()) | &[*time].into()))
            }
            // Versions are never retracted, and a retraction on the left is joined at its own time.
            Operator::Join { on, as_of: Some(as_of), .. } => {
                let width = inputs[0].width();
                let read = on.iter().flat_map(columns_read).filter(|at| *at < width);
                self.visit(
                    &inputs[0],
                    &read.chain(passed_on(width)).chain([as_of.times[0]]).collect(),
                );
            }
            Operator::Union => inputs.iter().for_each(|input| self.visit(input, compared)),
            Operator::Group { keys, .. } if self.is_replay => {
                self.visit(&inputs[0], &keys.iter().copied().collect());
            }
            Operator::Group { keys, calls, .. } => {
                let mut read: ColumnSet = keys.iter().copied().collect();
                for expr in calls.iter().flat_map(AggregateCall::expressions) {
                    self.check(expr, &inputs[0]);
                    read.extend(columns_read(expr));
                }
                self.visit(&inputs[0], &read);
            }
            Operator::Join { join_type, on, .. } => {
                self.visit_join(relation, *join_type, on, compared)
            }
            Operator::LookupJoin { is_outer, on, location, .. } => {
                let width = inputs[0].width();
                // The look-up matters if one of its columns is compared, or if an inner join can
                // drop a retraction whose row it has passed.
                let matters = compared.last() >= Some(&width) || !is_outer && !self.is_replay;
                if matters && (self.is_repeated)(&inputs[0]) {
                    self.report("the look-up result".to_string(), Some(location), true);
                }
                let read = on.iter().flat_map(columns_read).filter(|at| matters && *at < width);
                self.visit(&inputs[0], &read.chain(passed_on(width)).collect());
            }
            Operator::Step(_) => self.visit(&inputs[0], &passed_on(inputs[0].width())),
            _ if self.is_replay => {
                inputs.iter().for_each(|input| self.visit(input, &passed_on(input.width())))
            }
            // The changelog functions compare no retraction with its row.
            Operator::Changelog(..) => self.visit(&inputs[0], &ColumnSet::new()),
            _ => inputs.iter().for_each(|input| self.visit(input, &all_columns(input))),
        }
    }

    fn visit_projection(&mut self, relation: &Relation, row: &[Expression], compared: &ColumnSet) {
        let inputs = &relation.inputs;
        for at in compared.iter().filter(|at| !row[**at].is_deterministic()) {
            if (self.is_repeated)(&inputs[0]) {
                let subject = match relation.columns[*at].name.as_str() {
                    "" => "an expression that reads the clock or random numbers".to_string(),
                    name => format!("`{name}`, which reads the clock or random numbers,"),
                };
                self.report(subject, None, false);
            }
        }
        let read = compared.iter().flat_map(|at| columns_read(&row[*at])).collect();
        self.visit(&inputs[0], &read);
    }

    fn visit_join(
        &mut self,
        join: &Relation,
        join_type: JoinType,
        on: &[Expression],
        compared: &ColumnSet,
    ) {
        on.iter().for_each(|condition| self.check(condition, join));
        let (inputs, width) = (&join.inputs, join.inputs[0].width());
        let mut left: ColumnSet = on.iter().flat_map(columns_read).collect();
        left.extend(compared.iter().filter(|at| **at < width || join_type.has_right_columns()));
        let right = left.split_off(&width).iter().map(|at| at - width).collect();
        let keys = UpsertKeys { tables: self.tables, is_lenient: false }.of_join_sides(inputs, on);
        for ((input, key), mut read) in inputs.iter().zip(keys).zip([left, right]) {
            // The state finds a retracted row by its upsert key, or else by all columns.
            if !self.is_replay {
                read.extend(key.unwrap_or_else(|| (0..input.width()).collect()));
            }
            self.visit(input, &read);
        }
    }

    /// Reports a non-deterministic expression, if the rows of `over` are computed twice.
    fn check(&mut self, expr: &Expression, over: &Relation) {
        if !expr.is_deterministic() && (self.is_repeated)(over) {
            let subject = "a condition or argument that reads the clock or random numbers";
            self.report(subject.to_string(), None, false);
        }
    }

    /// Reports the `compared` columns of a table that are non-deterministic or metadata.
    fn visit_table(&mut self, table: &Table, compared: &ColumnSet) {
        // The normalization of upserts retracts the row that it has stored.
        let has_old_rows = table.mode == ChangelogMode::All && !self.settings.normalizes(table);
        if !has_old_rows && !self.is_replay {
            return;
        }
        let description = &table.description;
        let is_metadata = |at: &usize| {
            let origin = description.columns.get(*at).map(|column| &column.origin);
            // A row stays in its shard, but `TRY_RESOLVE` does not know that.
            matches!(origin, Some(ColumnOrigin::Metadata { .. }))
                && (self.settings.try_resolve || !table.is_shard_column(*at))
        };
        for at in compared.iter().filter(|at| table.used[**at]) {
            let computed = table.computed[*at].as_ref();
            let has_metadata = computed.map_or([*at].into(), columns_read).iter().any(is_metadata);
            let source = match computed {
                Some(expr) if !expr.is_deterministic() => "reads the clock or random numbers",
                _ if has_metadata && !self.is_replay => "is metadata of each change event",
                _ => continue,
            };
            let subject = format!("`{}`, which {source},", table.columns[*at].name);
            self.report(subject, Some(&description.location), false);
        }
    }
}
