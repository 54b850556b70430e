//! Finds the columns that a query does not read.
//!
//! The walk goes from the result down to the tables. A mask with one flag per column tells what is
//! read: `needed` for the output of an operator, and `wanted` for its input. Where Flink prunes
//! less than it could, so does this module.

use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ChangelogMode;
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;

use super::redundancy::{
    remove_needless_coalesce, remove_needless_keys, remove_trivial_group, remove_unread_calls,
    remove_unread_over,
};
use super::upsert_keys::{columns_read, is_constant, projection, source_column};
use super::{Operator, Relation};

/// One of the two passes in which Flink prunes columns.
#[derive(Clone, Copy)]
pub(crate) enum Pruning<'a> {
    /// Removes aggregates, too. A ranking keeps all columns of its input.
    Logical(&'a [Table]),
    /// Finds the columns that can change the result.
    Physical(&'a [Table]),
}

/// Prunes unused columns, given the output columns that are `needed`. Decides which top-Ns must
/// output row numbers, and marks the columns read from each table in `tables`.
pub(crate) fn prune_columns(
    relation: &mut Relation,
    needed: &[bool],
    pass: Pruning<'_>,
    tables: &mut [Vec<bool>],
) {
    if let Pruning::Logical(declared) = pass {
        remove_needless_coalesce(relation, declared);
        remove_unread_calls(relation, needed);
        remove_trivial_group(relation, declared);
        remove_needless_keys(relation);
        remove_unread_over(relation, &(0..relation.width()).collect());
    }
    let (Pruning::Logical(declared) | Pruning::Physical(declared)) = pass;
    // Below such a `LIMIT`, Flink reads all stored columns. That matters only for upserts, whose
    // normalization depends on them.
    if let Some(at) = table_below_limit(relation)
        && declared[at].mode == ChangelogMode::Upsert
    {
        let pairs = tables[at].iter_mut().zip(&declared[at].computed);
        pairs.for_each(|(read, computed)| *read |= computed.is_none());
    }
    let is_logical = matches!(pass, Pruning::Logical(_));
    let width = relation.inputs.first().map_or(0, Relation::width);
    let all_columns = |input: &Relation| vec![true; input.width()];
    let input_needed = match &mut relation.operator {
        Operator::Table(at) => {
            tables[*at].iter_mut().zip(needed).for_each(|(read, needed)| *read |= needed);
            return;
        }
        Operator::Step(step) => vec![prune_step(step, width, needed)],
        Operator::Union => vec![needed.to_vec(); relation.inputs.len()],
        Operator::Group { keys, calls, unused_args, .. } => {
            let mut wanted = vec![false; width];
            keys.iter().chain(&*unused_args).for_each(|at| wanted[*at] = true);
            mark_read(&mut wanted, calls.iter().flat_map(AggregateCall::expressions));
            remove_unread_over(
                &mut relation.inputs[0],
                &(0..width).filter(|at| wanted[*at]).collect(),
            );
            vec![wanted]
        }
        Operator::Sessions { partition, time, .. } => {
            let mut wanted = needed[..width].to_vec();
            partition.iter().chain([&*time]).for_each(|at| wanted[*at] = true);
            vec![wanted]
        }
        Operator::Rank { partition, order, needs_row_number, is_limit, .. } => {
            *needs_row_number = needed[width];
            let is_key = |at| partition.contains(&at) || order.iter().any(|by| by.column == at);
            vec![(0..width).map(|at| is_logical || *is_limit || needed[at] || is_key(at)).collect()]
        }
        Operator::Over { partition, order, calls, .. } if !is_logical => {
            let mut wanted = needed[..width].to_vec();
            partition
                .iter()
                .chain(order.iter().map(|by| &by.column))
                .for_each(|at| wanted[*at] = true);
            mark_read(&mut wanted, calls.iter().flat_map(AggregateCall::expressions));
            vec![wanted]
        }
        Operator::Join { on, as_of, read, .. } => {
            let mut wanted = vec![false; width + relation.inputs[1].width()];
            if let Some(as_of) = as_of {
                (wanted[as_of.times[0]], wanted[width + as_of.times[1]]) = (true, true);
            }
            wanted.iter_mut().zip(needed).for_each(|(wanted, needed)| *wanted |= needed);
            mark_read(&mut wanted, &*on);
            // The second pass moves no projection through a join.
            read.iter().for_each(|at| wanted[*at] |= !is_logical);
            *read = (0..wanted.len()).filter(|at| wanted[*at]).collect();
            vec![wanted[..width].to_vec(), wanted[width..].to_vec()]
        }
        Operator::LookupJoin { on, .. } => {
            let mut wanted = needed.to_vec();
            mark_read(&mut wanted, &*on);
            vec![wanted[..width].to_vec(), all_columns(&relation.inputs[1])]
        }
        _ => relation.inputs.iter().map(all_columns).collect(),
    };
    // Skip the steps below the ranking, and keep all columns of the operator below them, except for
    // a row number that Flink drops.
    if is_logical && ranks_whole_rows(relation) {
        let dropped = usize::from(drops_row_number(&relation.inputs[0]));
        let (mut part, mut needed) = (&mut relation.inputs[0], vec![true; width]);
        while let Operator::Step(step) = &mut part.operator {
            needed = prune_step(step, part.inputs[0].width(), &needed);
            part = &mut part.inputs[0];
        }
        needed[..part.width() - dropped].fill(true);
        return prune_columns(part, &needed, pass, tables);
    }
    for (input, needed) in relation.inputs.iter_mut().zip(&input_needed) {
        prune_columns(input, needed, pass, tables);
    }
}

/// Whether the keys of a ranking are columns of the aggregate, join or ranking below it. Flink then
/// moves the projections between them above the ranking, so that they prune nothing.
fn ranks_whole_rows(ranking: &Relation) -> bool {
    let Operator::Rank { partition, order, is_limit: false, .. } = &ranking.operator else {
        return false;
    };
    let input = &ranking.inputs[0];
    let is_copied = |at: &usize| {
        let source = input.lineage(*at).find(|(part, _)| {
            !matches!(
                part.operator,
                Operator::Step(Step::Project(_) | Step::Extend(_) | Step::Filter(_))
            )
        });
        source.is_some_and(|(part, _)| {
            matches!(
                part.operator,
                Operator::Group { .. } | Operator::Join { .. } | Operator::Rank { .. }
            )
        })
    };
    !order.is_empty()
        && order.iter().all(|by| is_copied(&by.column))
        && partition.iter().all(|at| is_constant(input, *at) || is_copied(at))
}

/// Whether the input of a ranking is another ranking whose row number Flink drops unless it is
/// read. A `LIMIT` has no row number. If no column is computed between the two rankings, the row
/// number stays as part of an upsert key.
fn drops_row_number(input: &Relation) -> bool {
    let (mut inner, mut computes) = (input, false);
    while let Operator::Step(step) = &inner.operator {
        inner = &inner.inputs[0];
        let is_copy = |expr: &Expression| {
            source_column(expr).is_some_and(|at| inner.columns[at].ty == expr.ty)
        };
        computes |= matches!(step, Step::Project(exprs) if !exprs.iter().all(is_copy));
    }
    matches!(inner.operator, Operator::Rank { is_limit, .. } if is_limit || computes)
}

/// Returns the table by whose columns a `LIMIT` sorts, if only projections lie between them. Flink
/// moves the projections above the limit, so that they prune nothing.
fn table_below_limit(limit: &Relation) -> Option<usize> {
    let Operator::Rank { order, is_limit: true, .. } = &limit.operator else { return None };
    let (mut part, mut columns) =
        (&limit.inputs[0], Vec::from_iter(order.iter().map(|by| by.column)));
    while let Some(row) = projection(part) {
        let source = |at: &usize| match &row[*at].node {
            Node::Call(Operation::Cast { .. }, args) if row[*at].ty.is_number() => {
                args[0].as_column()
            }
            _ => source_column(&row[*at]),
        };
        (part, columns) = (&part.inputs[0], columns.iter().map(source).collect::<Option<_>>()?);
    }
    match part.operator {
        Operator::Table(at) if !order.is_empty() => Some(at),
        _ => None,
    }
}

/// Removes the calls whose results are not `needed`. Returns the columns that the step then needs
/// of its input, which has `width` columns.
fn prune_step(step: &mut Step, width: usize, needed: &[bool]) -> Vec<bool> {
    let mut wanted = match step {
        Step::Project(_) => vec![false; width],
        _ => needed[..width].to_vec(),
    };
    match step {
        Step::Filter(expr) | Step::Repeat(expr) => mark_read(&mut wanted, [&*expr]),
        Step::Project(exprs) | Step::Extend(exprs) => {
            let needed = &needed[needed.len() - exprs.len()..];
            for (expr, is_needed) in exprs.iter_mut().zip(needed) {
                if *is_needed {
                    mark_read(&mut wanted, [&*expr]);
                } else if matches!(expr.node, Node::Call(..)) {
                    // The call's inputs may be pruned, which could make it fail.
                    expr.node = Node::Literal(Value::Null);
                }
            }
        }
        Step::Windows(time, _) => wanted[*time] = true,
        Step::LookUp { on, .. } => {
            let read = on.iter().flat_map(columns_read).filter(|at| *at < width);
            read.for_each(|at| wanted[at] = true);
        }
        // Flink moves no projection through its `Correlate`.
        Step::Unnest(_) => wanted.fill(true),
        Step::Format(..) | Step::DropUpdateBefore | Step::Enforce(_) => {}
    }
    wanted
}

fn mark_read<'a>(wanted: &mut [bool], exprs: impl IntoIterator<Item = &'a Expression>) {
    exprs.into_iter().flat_map(columns_read).for_each(|at| wanted[at] = true);
}
