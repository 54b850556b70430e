//! A normal form of query plans that does not depend on views, names, or the order of columns and
//! conditions.
//!
//! Each expression and each set of rows becomes a numbered term. Two versions of a script share
//! their terms, so equal numbers mean equal values for any input.

use std::collections::BTreeSet;

use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ColumnDescription;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::{Operator, Relation};

type TermId = usize;

#[derive(PartialEq)]
enum Term {
    /// Facts in words, such as the identity of a table or the side of a join.
    Label(String),
    Column(ColumnDescription),
    Literal(Value, SqlType),
    Call(Operation, SqlType),
    Aggregate(Aggregate, SqlType, bool),
    Operator(Operator),
}

/// The terms of all plans, each with those of its arguments.
#[derive(Default)]
pub(super) struct Terms(Vec<(Term, Vec<TermId>)>);

/// A relation in normal form: the rows of `source` that pass all `filters`, with these `columns`.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct NormalPlan {
    source: TermId,
    filters: BTreeSet<TermId>,
    columns: Vec<TermId>,
}

impl NormalPlan {
    /// Returns the plan of the columns at these positions.
    pub(super) fn select(&self, columns: impl Iterator<Item = usize>) -> NormalPlan {
        NormalPlan { columns: columns.map(|at| self.columns[at]).collect(), ..self.clone() }
    }
}

/// A mutation replaces a condition or a branch with a constant, or a call with an operand. If that
/// changes no row, the input does not exercise the term.
pub(super) type Mutation = (TermId, Value);

pub(super) struct Normalizer<'a> {
    pub(super) terms: &'a mut Terms,
    pub(super) tables: &'a [Table],
    /// Per table: a text that only the same table of the other version has.
    pub(super) identities: &'a [String],
    /// The mutation to apply to the relation.
    pub(super) mutation: Option<Mutation>,
    /// The mutations that the relation allows.
    pub(super) mutations: BTreeSet<Mutation>,
}

impl Normalizer<'_> {
    /// Returns the number of a term with these arguments, adding the term if it is new.
    fn term(&mut self, term: Term, arguments: Vec<TermId>) -> TermId {
        let (terms, new) = (&mut self.terms.0, (term, arguments));
        terms.iter().position(|known| known.1 == new.1 && known.0 == new.0).unwrap_or_else(|| {
            terms.push(new);
            terms.len() - 1
        })
    }

    fn label(&mut self, text: impl ToString, arguments: Vec<TermId>) -> TermId {
        self.term(Term::Label(text.to_string()), arguments)
    }

    /// Registers a possible mutation, and applies it if it is the chosen one.
    fn mutate(&mut self, expression: &mut Expression, mutation: Mutation) {
        if self.mutation.as_ref() == Some(&mutation) {
            let literal = |value| Expression { node: Node::Literal(value), ty: expression.ty };
            // Keep nulls as they are, so that a null input does not count as exercising the other
            // outcome of a condition.
            let node = Node::Call(Operation::IsNull, vec![expression.clone()]);
            let is_null = Expression { node, ty: SqlType::Boolean };
            let branches = vec![is_null, literal(Value::Null), literal(mutation.1.clone())];
            expression.node = Node::Call(Operation::Case, branches);
        }
        self.mutations.insert(mutation);
    }

    /// Registers a mutation that can never change a row. If only one version has this operator or
    /// aggregate, with this number of keys and conditions, mutants therefore cannot show that the
    /// input exercises the edit.
    fn require_effect(&mut self, term: TermId, parts: usize) {
        let id = self.label(parts, vec![term]);
        self.mutations.insert((id, Value::Null));
    }

    fn expression(&mut self, expression: &mut Expression, row: &[TermId]) -> TermId {
        let (operation, args) = match &mut expression.node {
            Node::Column(at) => return row[*at],
            Node::Outer(at) => return self.label(format!("outer {at}"), vec![]),
            Node::Literal(value) => {
                return self.term(Term::Literal(value.clone(), expression.ty), vec![]);
            }
            Node::Call(operation, args) => (operation, args),
        };
        let ids = Vec::from_iter(args.iter_mut().map(|arg| self.expression(arg, row)));
        let id = self.term(Term::Call(operation.clone(), expression.ty), ids);
        if matches!(operation, Operation::Case | Operation::Coalesce) {
            for (at, branch) in args.iter_mut().enumerate() {
                if branch.ty != SqlType::Boolean && branch.as_literal() != Some(&Value::Null) {
                    let place = self.label(at, vec![id]);
                    self.mutate(branch, (place, Value::Null));
                }
            }
        } else if let Some(operand) = self.operand_in_place(id, expression) {
            expression.node = operand;
        }
        if expression.ty == SqlType::Boolean {
            self.mutate(expression, (id, false.into()));
            self.mutate(expression, (id, true.into()));
        }
        id
    }

    /// Adds the mutations that leave only one operand of a call, as `x` of `LEAST(x, 100)`. Returns
    /// the operand of the one to apply.
    fn operand_in_place(&mut self, id: TermId, call: &Expression) -> Option<Node> {
        let Node::Call(operation, args) = &call.node else { return None };
        let is_cast = matches!(operation, Operation::Cast { .. });
        let mut chosen = None;
        for (at, arg) in args.iter().enumerate() {
            let can_differ = match is_cast {
                true => arg.ty.is_integer() && call.ty.is_integer() && is_narrowed(arg.ty, call.ty),
                false => arg.ty == call.ty && arg.ty != SqlType::Boolean,
            };
            if can_differ && arg.as_literal().is_none() {
                let mutation = (self.label(at, vec![id]), Value::Null);
                chosen = chosen.or((self.mutation == Some(mutation.clone())).then_some(&arg.node));
                self.mutations.insert(mutation);
            }
        }
        chosen.cloned()
    }

    /// Returns the terms of the conditions that must all hold.
    fn conjuncts(&mut self, condition: &mut Expression, row: &[TermId]) -> BTreeSet<TermId> {
        match &mut condition.node {
            Node::Call(Operation::And, args) => {
                args.iter_mut().flat_map(|arg| self.conjuncts(arg, row)).collect()
            }
            _ => [self.expression(condition, row)].into(),
        }
    }

    fn aggregate(&mut self, call: &mut AggregateCall, row: &[TermId]) -> TermId {
        let mut ids = Vec::from_iter(call.args.iter_mut().map(|arg| self.expression(arg, row)));
        let filter =
            Vec::from_iter(call.filter.iter_mut().map(|condition| self.expression(condition, row)));
        ids.push(self.label("filter", filter));
        let function =
            self.term(Term::Aggregate(call.function, call.ty, call.distinct), Vec::new());
        self.require_effect(function, 0);
        self.label("aggregate", [vec![function], ids].concat())
    }

    fn scan(&mut self, at: usize, has_event_time: bool) -> NormalPlan {
        let table = &self.tables[at];
        let declared = table.description.columns.iter().cloned();
        let mut columns =
            Vec::from_iter(declared.map(|column| self.term(Term::Column(column), vec![])));
        for (at, computed) in table.computed.iter().enumerate() {
            if let Some(mut computed) = computed.clone() {
                // A mutation changes only this copy, so an edit here counts as not reached.
                columns[at] = self.expression(&mut computed, &columns);
            }
        }
        let watermark = table.description.watermark.filter(|_| has_event_time);
        let (time, delay) = watermark.unzip();
        let facts = (&self.identities[at], table.mode, watermark.and(table.idle_timeout), delay);
        let keys = table.key.iter().chain(&time).map(|at| columns[*at]).collect();
        NormalPlan {
            source: self.label(format!("{facts:?}"), keys),
            filters: BTreeSet::new(),
            columns,
        }
    }

    pub(super) fn normalize(&mut self, query: &mut Relation) -> NormalPlan {
        let has_event_time = query.uses_event_time();
        self.relation(query, has_event_time)
    }

    /// Normalizes a relation. Filters and projections merge into the plan of their input; any other
    /// operator becomes a new source term.
    fn relation(&mut self, relation: &mut Relation, has_event_time: bool) -> NormalPlan {
        let inputs = relation.inputs.iter_mut().map(|input| self.relation(input, has_event_time));
        let (mut inputs, mut row, mut parts) = (Vec::from_iter(inputs), Vec::new(), Vec::new());
        let sides = inputs.len();
        for (side, NormalPlan { source, filters, columns }) in inputs.iter().enumerate() {
            parts.push(self.label("rows", [source].into_iter().chain(filters).copied().collect()));
            let of_side = |id: &TermId| if sides > 1 { self.label(side, vec![*id]) } else { *id };
            row.extend(columns.iter().map(of_side));
        }
        let (width, sorted) = (relation.width(), |ids: BTreeSet<TermId>| Vec::from_iter(ids));
        let facts = match &mut relation.operator {
            Operator::Table(at) => return self.scan(*at, has_event_time),
            Operator::Step(Step::Filter(condition)) => {
                inputs[0].filters.append(&mut self.conjuncts(condition, &row));
                return inputs.remove(0);
            }
            Operator::Step(Step::Project(expressions) | Step::Extend(expressions)) => {
                let expressions = Vec::from_iter(
                    expressions.iter_mut().map(|expression| self.expression(expression, &row)),
                );
                let columns = [&row[..width - expressions.len()], &expressions].concat();
                return NormalPlan { columns, ..inputs.remove(0) };
            }
            Operator::Group { keys, calls, ttl, total_keys, .. } => {
                parts.extend(sorted(keys.iter().map(|at| row[*at]).collect()));
                let keys = Vec::from_iter(keys.iter().map(|at| self.label("key", vec![row[*at]])));
                let results =
                    Vec::from_iter(calls.iter_mut().map(|call| self.aggregate(call, &row)));
                row = [keys, results].concat();
                Term::Label(format!("group {ttl:?} {total_keys:?}"))
            }
            Operator::Join { join_type, on, as_of: None, ttl, .. } => {
                parts.extend(sorted(
                    on.iter_mut().flat_map(|condition| self.conjuncts(condition, &row)).collect(),
                ));
                Term::Label(format!("join {join_type:?} {ttl:?}"))
            }
            Operator::LookupJoin { is_outer, on, .. } => {
                parts.extend(sorted(
                    on.iter_mut().flat_map(|condition| self.conjuncts(condition, &row)).collect(),
                ));
                Term::Label(format!("look-up {is_outer}"))
            }
            Operator::Rank { partition, order, from, to, .. } => {
                parts.extend(sorted(partition.iter().map(|at| row[*at]).collect()));
                for sort_key in order.iter() {
                    parts.push(self.label(
                        format!("{:?}", Order { column: 0, ..*sort_key }),
                        vec![row[sort_key.column]],
                    ));
                }
                Term::Label(format!("rank {from} {to}"))
            }
            Operator::Step(Step::Windows(time, windows)) => {
                parts.push(row[*time]);
                Term::Operator(Operator::Step(Step::Windows(0, *windows)))
            }
            other => {
                // The operator refers to its columns by their positions.
                parts.append(&mut row);
                Term::Operator(without_places(other.clone()))
            }
        };
        let kind = self.term(facts, Vec::new());
        self.require_effect(kind, parts.len());
        let source = self.label("operator", [vec![kind], parts].concat());
        let passed_through = row.len();
        row.extend((passed_through..width).map(|at| self.label(at - passed_through, vec![source])));
        row.truncate(width);
        NormalPlan { source, filters: BTreeSet::new(), columns: row }
    }
}

fn is_narrowed(from: SqlType, to: SqlType) -> bool {
    from.common_type(to) != Some(to)
}

/// Removes source locations and view names, which do not affect the rows.
fn without_places(mut operator: Operator) -> Operator {
    use Operator::{Changelog, Join, Match, Over, Sessions};
    if let Over { view_path, .. } = &mut operator {
        view_path.clear();
    }
    if let Over { location, .. }
    | Join { location, .. }
    | Sessions { location, .. }
    | Changelog(_, location)
    | Match(_, location) = &mut operator
    {
        *location = 0..0;
    }
    operator
}
