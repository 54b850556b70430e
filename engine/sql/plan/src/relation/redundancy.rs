//! Removes the redundant work that Flink's planner removes. This does not affect the final table,
//! but it does affect the intermediate changes and their timing.

use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ChangelogMode;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;

use super::upsert_keys::{
    ColumnSet, columns_read, is_constant, join_columns, projection, source_column,
};
use super::{Operator, Relation};

/// Whether Flink knows that no two rows are equal in these columns (`FlinkRelMdColumnUniqueness`).
/// A primary key counts only for a changelog table, and a watermark hides it.
fn is_unique(relation: &Relation, columns: &ColumnSet, tables: &[Table]) -> bool {
    let inputs = &relation.inputs;
    if let Some(row) = projection(relation) {
        let copied: ColumnSet = columns.iter().filter_map(|at| row[*at].as_column()).collect();
        return !copied.is_empty() && is_unique(&inputs[0], &copied, tables);
    }
    let first_input_columns = || columns.range(..inputs[0].width()).copied().collect::<ColumnSet>();
    match &relation.operator {
        Operator::Table(at) => {
            let table = &tables[*at];
            table.mode != ChangelogMode::Insert
                && !table.key.is_empty()
                && table.description.watermark.is_none()
                && table.key.iter().all(|at| columns.contains(at))
        }
        Operator::Group { keys, .. } => {
            (0..keys.len()).all(|at| columns.contains(&at) || is_constant(&inputs[0], keys[at]))
        }
        Operator::Join { join_type, on, as_of: None, .. } if join_type.has_right_columns() => {
            let width = inputs[0].width();
            let side_columns =
                [first_input_columns(), columns.range(width..).map(|at| at - width).collect()];
            let keys = join_columns(on, width);
            // A full join is never unique: its padded rows can be equal if a key is null. Otherwise
            // each side must be unique in its share of `columns`, or in its join key if it has no
            // share. `usize::MAX` marks a computed join key.
            !(join_type.keeps_left() && join_type.keeps_right())
                && (0..2).all(|side| match side_columns[side].is_empty() {
                    true if join_type.keeps(side) || keys[side].contains(&usize::MAX) => false,
                    true => is_unique(&inputs[side], &keys[side], tables),
                    false => is_unique(&inputs[side], &side_columns[side], tables),
                })
                && !columns.is_empty()
        }
        Operator::Step(Step::Filter(_))
        | Operator::Join { as_of: None, .. }
        | Operator::Rank { .. }
        | Operator::Over { .. } => is_unique(&inputs[0], &first_input_columns(), tables),
        _ => false,
    }
}

/// Replaces an aggregate whose groups have one row each by a projection.
pub(super) fn remove_trivial_group(relation: &mut Relation, tables: &[Table]) {
    let Operator::Group { keys, calls, .. } = &relation.operator else { return };
    let input = &relation.inputs[0];
    let is_identity = |call: &AggregateCall| {
        matches!(call.function, Aggregate::Sum | Aggregate::Minimum | Aggregate::Maximum)
            && call.filter.is_none()
    };
    if calls.iter().all(is_identity) && is_unique(input, &keys.iter().copied().collect(), tables) {
        let keys = keys.iter().map(|at| Expression::column(*at, input.columns[*at].ty));
        let results = calls.iter().map(|call| call.args[0].clone().cast(call.ty));
        relation.operator = Operator::Step(Step::Project(keys.chain(results).collect()));
    }
}

/// Removes the constant and the repeated keys of a `DISTINCT`, and restores their columns with a
/// projection above it.
pub(super) fn remove_needless_keys(relation: &mut Relation) {
    let Operator::Group { keys, calls, total_keys, .. } = &mut relation.operator else { return };
    let Operator::Step(Step::Project(exprs)) = &relation.inputs[0].operator else { return };
    let (mut kept_keys, mut columns, mut row) = (Vec::<usize>::new(), Vec::new(), Vec::new());
    for (key, column) in keys.iter().zip(&relation.columns) {
        let expr = &exprs[*key];
        if expr.as_literal().is_some() {
            row.push(expr.clone());
            continue;
        }
        let duplicate =
            kept_keys.iter().position(|at| exprs[*at] == *expr && expr.is_deterministic());
        row.push(Expression::column(duplicate.unwrap_or(kept_keys.len()), column.ty));
        if duplicate.is_none() {
            kept_keys.push(*key);
            columns.push(column.clone());
        }
    }
    let is_plain = relation.columns.iter().all(|column| column.role == Role::Plain);
    if calls.is_empty()
        && total_keys.is_empty()
        && is_plain
        && (1..keys.len()).contains(&kept_keys.len())
    {
        *keys = kept_keys;
        let original_columns = std::mem::replace(&mut relation.columns, columns);
        *relation = std::mem::replace(relation, Relation::one_row())
            .step(Step::Project(row), original_columns);
    }
}

/// Replaces the calls of an aggregate whose results are not `needed` by nulls.
pub(super) fn remove_unread_calls(relation: &mut Relation, needed: &[bool]) {
    let Operator::Group { keys, calls, unused_args, .. } = &mut relation.operator else { return };
    let mut is_kept = needed.to_vec();
    is_kept[..keys.len()].fill(true);
    // A global aggregate, whose only key is a constant, keeps at least one call.
    if is_constant(&relation.inputs[0], keys[0]) && !needed[keys.len()..].contains(&true) {
        is_kept.iter_mut().take(keys.len() + 1).for_each(|is_kept| *is_kept = true);
    }
    if !is_kept.contains(&false) {
        return;
    }
    let mut kept_calls = is_kept[keys.len()..].iter();
    for call in calls.extract_if(.., |_| kept_calls.next() != Some(&true)) {
        unused_args.extend(call.expressions().flat_map(columns_read));
    }
    let (columns, mut row) = (std::mem::take(&mut relation.columns), Vec::new());
    for (column, is_kept) in columns.iter().zip(is_kept) {
        row.push(match is_kept {
            true => Expression::column(relation.width(), column.ty),
            false => Expression::null(column.ty),
        });
        if is_kept {
            relation.columns.push(column.clone());
        }
    }
    *relation = std::mem::replace(relation, Relation::one_row()).step(Step::Project(row), columns);
}

/// Removes an `OVER` if the projections directly above it drop all of its results.
pub(super) fn remove_unread_over(relation: &mut Relation, read: &ColumnSet) {
    if let Some(row) = projection(relation) {
        let read = read.iter().flat_map(|at| columns_read(&row[*at])).collect();
        remove_unread_over(&mut relation.inputs[0], &read);
    } else if let Operator::Over { calls, .. } = &relation.operator
        && read.last() < Some(&relation.inputs[0].width())
    {
        let nulls = calls.iter().map(|call| Expression::null(call.ty)).collect();
        relation.operator = Operator::Step(Step::Extend(nulls));
    }
}

/// Whether an expression over `input` copies a column whose type is `NOT NULL` in Flink.
fn is_not_null(expr: &Expression, input: &Relation, tables: &[Table]) -> bool {
    let Some(column) = source_column(expr) else { return false };
    for (part, at) in input.lineage(column) {
        match &part.operator {
            Operator::Table(table) => {
                let table = &tables[*table];
                // If records have a separate key (`key.format`), the key columns in their value are
                // not checked for nulls.
                let checks_key = table.description.option("key.format").is_none();
                return table.not_null.contains(&at) || checks_key && table.key.contains(&at);
            }
            // An outer join that keeps the other side pads this column with nulls.
            Operator::Join { join_type, .. }
                if join_type.keeps(usize::from(at < part.inputs[0].width())) =>
            {
                return false;
            }
            Operator::Union => return false,
            Operator::Rank { .. } if at == part.inputs[0].width() => return true,
            Operator::Group { keys, calls, .. } if at >= keys.len() => {
                let call = &calls[at - keys.len()];
                return call.function == Aggregate::Count
                    || matches!(call.function, Aggregate::Minimum | Aggregate::Maximum)
                        && call.filter.is_none()
                        && !is_constant(&part.inputs[0], keys[0])
                        && is_not_null(&call.args[0], &part.inputs[0], tables);
            }
            _ => {}
        }
    }
    false
}

/// Reduces each `COALESCE` of a projection to its first argument, if that is never null.
pub(super) fn remove_needless_coalesce(relation: &mut Relation, tables: &[Table]) {
    let Operator::Step(Step::Project(exprs)) = &mut relation.operator else { return };
    for expr in exprs {
        if let Node::Call(Operation::Coalesce, args) = &mut expr.node
            && is_not_null(&args[0], &relation.inputs[0], tables)
        {
            args.truncate(1);
        }
    }
}
