//! Finds the steps of a query that can make a column of its result null.

use std::collections::BTreeSet;

use stormglass_api::value::Value;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType::Decimal;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::relation::upsert_keys::ColumnSet;
use stormglass_sql_plan::relation::{Operator, Relation};

/// Functions that return null for a text that does not fit their path, pattern or index.
const SEARCHES: [&str; 7] = [
    "JSON_VALUE",
    "JSON_QUERY",
    "REGEXP_EXTRACT",
    "SPLIT_INDEX",
    "PARSE_URL",
    "TO_TIMESTAMP",
    "TO_DATE",
];

/// The possible causes of nulls in one column of a sink.
#[derive(Debug, Default)]
pub struct NullCauses {
    /// A clause for each step that can turn a value into null.
    pub steps: BTreeSet<String>,
    /// The columns from which it is computed, as indices of table and column.
    pub sources: BTreeSet<(usize, usize)>,
    /// Whether anything but the literal `NULL` is written to it.
    has_values: bool,
    /// Whether a filter selects the rows in which it is null.
    is_selected: bool,
    /// Whether the walk has passed a filter with `IS NULL`, which can select unmatched rows.
    has_null_test: bool,
}

impl NullCauses {
    /// Follows a column from the inserts into `sink` down to their tables.
    pub fn new(job: &Job, sink: &str, column: usize) -> NullCauses {
        let mut causes = NullCauses::default();
        for insert in job.inserts.iter().filter(|insert| insert.sink == sink) {
            causes.add_columns(job, &insert.relation, [column].into());
        }
        causes
    }

    /// Whether the query asks for nulls: with the literal, or with `IS NULL` in a filter.
    pub fn is_intended(&self) -> bool {
        !self.has_values || self.is_selected
    }

    fn add_columns(&mut self, job: &Job, relation: &Relation, columns: ColumnSet) {
        if let Operator::Step(Step::Filter(condition)) = &relation.operator {
            for test in condition.clone().conjuncts() {
                if let Node::Call(Operation::IsNull, _) = test.node {
                    self.has_null_test = true;
                    self.is_selected |= test.reads_column(&|at| columns.contains(&at));
                }
            }
        }
        let width = relation.inputs.first().map_or(0, Relation::width);
        // Indices into the columns of all inputs, side by side.
        let mut read = ColumnSet::new();
        for at in columns {
            match &relation.operator {
                Operator::Table(table) => {
                    let computed = job.tables[*table].computed[at].as_ref();
                    self.add_operands(computed, &mut read);
                    self.sources.extend(read.iter().chain([&at]).map(|at| (*table, *at)));
                    self.has_values |= computed.is_none() || !read.is_empty();
                }
                Operator::Step(Step::Project(exprs)) => self.add_operands([&exprs[at]], &mut read),
                Operator::Group { keys, calls, .. } => match at.checked_sub(keys.len()) {
                    Some(call) => self.add_operands(&calls[call].args, &mut read),
                    None => _ = read.insert(keys[at]),
                },
                Operator::Join { join_type, .. } => {
                    self.add_join(join_type.keeps(usize::from(at < width)));
                    read.insert(at);
                }
                Operator::LookupJoin { is_outer, .. } => {
                    self.add_join(*is_outer && at >= width);
                    read.insert(at);
                }
                Operator::Match(..) => self.has_values = true,
                _ if at < width => _ = read.insert(at),
                Operator::Step(Step::Extend(exprs)) => {
                    self.add_operands([&exprs[at - width]], &mut read);
                }
                Operator::Over { calls, .. } => {
                    self.add_operands(&calls[at - width].args, &mut read);
                }
                Operator::Values(rows)
                | Operator::Step(Step::LookUp { rows, join_type: JoinType::Inner, .. }) => {
                    self.has_values |= rows.iter().any(|row| row[at - width] != Value::Null);
                }
                _ => self.has_values = true,
            }
        }
        let mut first = 0;
        for input in &relation.inputs {
            let own = read.range(first..first + input.width()).map(|at| at - first);
            self.add_columns(job, input, own.collect());
            if relation.operator != Operator::Union {
                first += input.width();
            }
        }
    }

    fn add_join(&mut self, is_padded: bool) {
        self.is_selected |= is_padded && self.has_null_test;
        self.steps.extend(is_padded.then(|| "an outer join never finds a match".into()));
    }

    /// Adds the steps in expressions, and inserts the columns that they read into `read`.
    fn add_operands<'a>(
        &mut self,
        expressions: impl IntoIterator<Item = &'a Expression>,
        read: &mut ColumnSet,
    ) {
        for expression in expressions {
            match &expression.node {
                Node::Column(at) => _ = read.insert(*at),
                Node::Call(operation, args) => {
                    self.steps.extend(null_step(expression, operation, args));
                    self.add_operands(args, read);
                }
                other => self.has_values |= *other != Node::Literal(Value::Null),
            }
        }
    }
}

/// Describes how a call returns null for arguments that are not null, if it often does.
fn null_step(call: &Expression, operation: &Operation, args: &[Expression]) -> Option<String> {
    let to = call.ty;
    Some(match operation {
        Operation::Cast { is_try: true } => format!("TRY_CAST to {to} fails"),
        Operation::Cast { .. }
            if matches!(to, Decimal(..)) && args[0].ty.common_type(to) != Some(to) =>
        {
            format!("its values overflow {to} and need a wider type")
        }
        Operation::Case if args.last()?.as_literal() == Some(&Value::Null) => {
            "no WHEN of a CASE is true".into()
        }
        Operation::Function(function) if SEARCHES.contains(&function.name()) => {
            format!("the arguments of {} do not match the text", function.name())
        }
        _ => return None,
    })
}
