//! Upsert keys, as Flink's `FlinkRelMdUpsertKeys` derives them.
//!
//! An upsert key identifies a row, and all changes of that row stay in order. A unique key is no
//! longer an upsert key after a shuffle by other columns.

use std::collections::BTreeSet;

use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ChangelogMode;
use stormglass_sql_functions::column::{Role, has_window};
use stormglass_sql_functions::expression::{EQUAL, Expression, Node, Operation};
use stormglass_sql_functions::types::{STRING, SqlType};
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;

use super::{Operator, Relation, as_equi_join};

pub type ColumnSet = BTreeSet<usize>;

/// Maximum number of keys of a relation. Each join can multiply their number.
const MAX_KEYS: usize = 32;

/// Derives the upsert keys of relations over these tables.
#[derive(Clone, Copy, Debug)]
pub struct UpsertKeys<'a> {
    pub tables: &'a [Table],
    /// Whether to derive exactly Flink's keys, and to omit `-U` even where that is a Flink defect.
    ///
    /// Flink misses some keys and derives others wrongly: a row that changes its rank can be
    /// retracted after its new version. Rely on these keys only to reject what Flink rejects.
    pub is_lenient: bool,
}

pub fn columns_read(expr: &Expression) -> ColumnSet {
    match &expr.node {
        Node::Column(at) => [*at].into(),
        Node::Call(_, args) => args.iter().flat_map(columns_read).collect(),
        _ => ColumnSet::new(),
    }
}

/// Whether a cast maps different values to different values.
fn is_injective(from: SqlType, to: SqlType) -> bool {
    use SqlType::*;
    match (from, to) {
        (Decimal(digits, scale), Decimal(to_digits, to_scale)) => {
            scale <= to_scale && digits - scale <= to_digits - to_scale
        }
        (Timestamp(from), Timestamp(to)) | (TimestampLtz(from), TimestampLtz(to)) => from <= to,
        (Char(from) | Varchar(from), Varchar(to)) => from <= to,
        (Boolean | Date | Time(_) | Timestamp(_), _) if to == STRING => true,
        _ if from.is_integer() && to.is_integer() => from.common_type(to) == Some(to),
        _ => from == to || from.is_number() && to == STRING,
    }
}

/// Returns the column whose values an expression maps one to one.
pub fn source_column(expr: &Expression) -> Option<usize> {
    match &expr.node {
        Node::Call(Operation::Cast { .. } | Operation::Coalesce, args) => match &args[..] {
            [arg] if is_injective(arg.ty, expr.ty) => source_column(arg),
            _ => None,
        },
        _ => expr.as_column(),
    }
}

/// Returns the expression of each output column of a projection or extension.
pub fn projection(relation: &Relation) -> Option<Vec<Expression>> {
    match &relation.operator {
        Operator::Step(Step::Project(exprs)) => Some(exprs.clone()),
        Operator::Step(Step::Extend(more)) => {
            Some([Expression::columns(&relation.inputs[0].columns), more.clone()].concat())
        }
        _ => None,
    }
}

/// Whether a column has the same value in all rows.
pub fn is_constant(relation: &Relation, column: usize) -> bool {
    let Operator::Step(Step::Extend(more)) = &relation.operator else { return false };
    let at = column.checked_sub(relation.inputs[0].width());
    at.is_some_and(|at| more[at].as_literal().is_some())
}

/// Whether a column is a literal of the projections directly below.
pub fn is_literal(relation: &Relation, column: usize) -> bool {
    let mut exprs =
        relation.lineage(column).map_while(|(part, at)| Some(projection(part)?.swap_remove(at)));
    exprs.any(|expr| expr.as_literal().is_some())
}

/// Returns the columns by which an input is shuffled.
fn distribution(input: &Relation, columns: &[usize]) -> ColumnSet {
    columns.iter().copied().filter(|at| !is_constant(input, *at)).collect()
}

/// Returns the columns of each side that a join compares for equality. A computed key counts as
/// a column that no upsert key has.
pub(super) fn join_columns(on: &[Expression], left_width: usize) -> [ColumnSet; 2] {
    let mut columns = [ColumnSet::new(), ColumnSet::new()];
    for (left, right, _) in on.iter().filter_map(|condition| as_equi_join(condition, left_width)) {
        columns[0].insert(source_column(&left).unwrap_or(usize::MAX));
        columns[1].insert(source_column(&right).unwrap_or(usize::MAX));
    }
    columns
}

/// For `COALESCE(a, b)` above a join on `a = b`, returns the argument that the join never pads with
/// nulls. The `COALESCE` always equals that argument.
fn merged_key<'a>(expr: &'a Expression, join: &Relation) -> Option<&'a Expression> {
    let Node::Call(Operation::Coalesce, args) = &expr.node else { return None };
    let Operator::Join { join_type, on, .. } = &join.operator else { return None };
    let is_key = |condition: &Expression| match &condition.node {
        Node::Call(EQUAL, sides) => sides == args || sides.iter().eq(args.iter().rev()),
        _ => false,
    };
    let is_never_padded = |at| !join_type.keeps(usize::from(at < join.inputs[0].width()));
    let unpadded = args.iter().find(|arg| arg.as_column().is_some_and(is_never_padded));
    unpadded.filter(|_| {
        on.iter().any(|on| is_key(on) && as_equi_join(on, join.inputs[0].width()).is_some())
    })
}

/// Returns the keys that remain after a shuffle by `columns`.
fn after_shuffle(keys: &[ColumnSet], columns: &ColumnSet) -> Vec<ColumnSet> {
    keys.iter().filter(|key| key.is_superset(columns)).cloned().collect()
}

/// Returns each way in which the columns of `key` appear in a projection.
fn project_key(key: &ColumnSet, row: &[Expression]) -> Vec<ColumnSet> {
    key.iter().fold(vec![ColumnSet::new()], |partial, column| {
        let places = (0..row.len()).filter(|at| source_column(&row[*at]) == Some(*column));
        let longer = places.flat_map(|at| partial.iter().map(move |key| key | &[at].into()));
        longer.take(MAX_KEYS).collect()
    })
}

impl UpsertKeys<'_> {
    /// Returns the upsert keys of a relation, shortest first. An empty key means at most one row.
    pub fn of(self, relation: &Relation) -> Vec<ColumnSet> {
        let mut keys = self.derive(relation);
        keys.sort_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
        keys.dedup();
        keys.truncate(MAX_KEYS);
        keys
    }

    fn derive(self, relation: &Relation) -> Vec<ColumnSet> {
        let inputs = &relation.inputs;
        if let Some(row) = projection(relation) {
            let row = Vec::from_iter(
                row.iter().map(|expr| merged_key(expr, &inputs[0]).unwrap_or(expr).clone()),
            );
            return self.of(&inputs[0]).iter().flat_map(|key| project_key(key, &row)).collect();
        }
        match &relation.operator {
            Operator::Table(at) if !self.tables[*at].key.is_empty() => {
                vec![self.tables[*at].key.iter().copied().collect()]
            }
            Operator::Step(Step::Filter(_)) | Operator::Sort(_) => self.of(&inputs[0]),
            Operator::Group { keys, .. } => self.of_group(relation, keys),
            Operator::Rank { .. } if self.is_lenient => self.of_ranking_in_flink(relation),
            Operator::Over { partition, .. } => {
                after_shuffle(&self.of(&inputs[0]), &distribution(&inputs[0], partition))
            }
            Operator::Rank { partition, from, to, needs_row_number, .. } => {
                let partition = distribution(&inputs[0], partition);
                let mut keys = after_shuffle(&self.of(&inputs[0]), &partition);
                if *needs_row_number || *from > 1 || *to == 1 {
                    keys.clear();
                }
                // A row number that nobody reads is emitted as null.
                if *needs_row_number {
                    let row_number = relation.width() - 1;
                    keys.push(&partition | &[row_number].into());
                }
                if from == to {
                    keys.push(partition);
                }
                keys
            }
            Operator::Join { join_type, on, .. } => self.of_join(inputs, *join_type, on),
            Operator::LookupJoin { on, .. } => {
                let width = inputs[0].width();
                let ([_, columns], left) = (join_columns(on, width), self.of(&inputs[0]));
                let Some(key) = self.of(&inputs[1]).into_iter().next() else { return Vec::new() };
                // With at most one match per row, the left keys need no columns of the right.
                let is_unique = key.is_subset(&columns);
                let key = key.iter().filter(|_| !is_unique).map(|at| at + width).collect();
                left.iter().map(|left| left | &key).collect()
            }
            _ => Vec::new(),
        }
    }

    fn of_group(self, group: &Relation, keys: &[usize]) -> Vec<ColumnSet> {
        let (input, columns) = (&group.inputs[0], &group.columns[..keys.len()]);
        let variable = (0..keys.len()).filter(|at| !is_literal(input, keys[*at]));
        let (plain, bounds): (ColumnSet, ColumnSet) =
            variable.partition(|at| columns[*at].role == Role::Plain || !has_window(columns));
        match group.windowing(self.tables) {
            Some(windows) if windows.in_group_by && self.is_lenient => {
                bounds.iter().map(|at| &plain | &[*at].into()).collect()
            }
            Some(_) if self.is_lenient => Vec::new(),
            // The time of a window follows from its end.
            _ => {
                let bounds = bounds.into_iter().filter(|at| columns[*at].role != Role::Rowtime);
                vec![bounds.chain(plain).collect()]
            }
        }
    }

    /// Returns the keys that Flink derives for a ranking, even where they are wrong.
    fn of_ranking_in_flink(self, ranking: &Relation) -> Vec<ColumnSet> {
        let Operator::Rank { partition, order, from, to, is_limit, .. } = &ranking.operator else {
            unreachable!("the relation is a ranking");
        };
        let input = &ranking.inputs[0];
        if *is_limit {
            return after_shuffle(&self.of(input), &order.iter().map(|by| by.column).collect());
        }
        let mut partition = distribution(input, partition);
        if ranking.windowing(self.tables).is_some() {
            if ranking.is_deduplication() {
                return Vec::new();
            }
            partition.retain(|at| {
                !matches!(input.columns[*at].role, Role::WindowStart | Role::WindowEnd)
            });
        }
        if *to == 1 {
            return vec![partition];
        }
        let mut keys = after_shuffle(&self.of(input), &partition);
        // The number of a single rank is a constant.
        if from != to {
            keys.push(&partition | &[input.width()].into());
        }
        keys
    }

    /// Whether this relation consists only of stateless steps and unions over append-only tables.
    fn copies_inserts(self, relation: &Relation) -> bool {
        !relation.any(&|part| match part.operator {
            Operator::Table(at) => self.tables[at].mode != ChangelogMode::Insert,
            _ => !matches!(part.operator, Operator::Step(_) | Operator::Union),
        })
    }

    fn of_join(self, sides: &[Relation], join_type: JoinType, on: &[Expression]) -> Vec<ColumnSet> {
        let width = sides[0].width();
        let (columns, unique) = (join_columns(on, width), [0, 1].map(|at| self.of(&sides[at])));
        let [left, right] = [0, 1].map(|side| after_shuffle(&unique[side], &columns[side]));
        if !join_type.has_right_columns() {
            return left;
        }
        let right: Vec<ColumnSet> =
            right.iter().map(|key| key.iter().map(|at| at + width).collect()).collect();
        let has_one_match =
            |side: usize| unique[side].iter().any(|key| key.is_subset(&columns[side]));
        // A left and a right key together identify a joined row. One side's key suffices if each of
        // its rows has at most one match and the side is never padded.
        let mut keys: Vec<ColumnSet> =
            left.iter().flat_map(|left| right.iter().map(move |right| left | right)).collect();
        if has_one_match(1) && !join_type.keeps_right() {
            keys.extend(left);
        }
        if has_one_match(0) && !join_type.keeps_left() {
            keys.extend(right);
        }
        keys
    }

    /// Whether each update of a relation yields a new row with the same upsert key, so that a
    /// consumer by that key needs no `-U`.
    ///
    /// Unlike in Flink (FLINK-38579), a join with a condition besides its keys needs `-U`.
    pub fn can_omit_update_before(self, relation: &Relation) -> bool {
        let inputs = &relation.inputs;
        match &relation.operator {
            Operator::Table(_)
            | Operator::Group { .. }
            | Operator::Rank { .. }
            | Operator::Over { .. } => true,
            Operator::Step(Step::Project(_) | Step::Extend(_)) => {
                self.can_omit_update_before(&inputs[0])
            }
            Operator::Step(Step::Filter(condition)) => match inputs[0].operator {
                // The filter runs inside the normalization.
                Operator::Table(at) if self.tables[at].mode == ChangelogMode::Upsert => true,
                // Flink moves a filter on the table into the look-up.
                Operator::LookupJoin { .. }
                    if self.is_lenient
                        && columns_read(condition).last() >= Some(&inputs[0].inputs[0].width()) =>
                {
                    self.can_omit_update_before(&inputs[0])
                }
                _ => {
                    // A filter on key columns treats all versions of a row alike.
                    !after_shuffle(&self.of(&inputs[0]), &columns_read(condition)).is_empty()
                        && self.can_omit_update_before(&inputs[0])
                }
            },
            Operator::Join { join_type, on, as_of: None, .. } => {
                let width = inputs[0].width();
                let is_keyed = |(input, columns): (&Relation, ColumnSet)| {
                    !join_type.has_right_columns() && self.copies_inserts(input)
                        || !after_shuffle(&self.of(input), &columns).is_empty()
                            && self.can_omit_update_before(input)
                };
                on.iter()
                    .all(|condition| self.is_lenient || as_equi_join(condition, width).is_some())
                    && inputs.iter().zip(join_columns(on, width)).all(is_keyed)
            }
            // Without `-U`, the new version of a row must yield a result whenever the old version
            // did.
            Operator::LookupJoin { is_outer, on, .. } => {
                let (width, keys) = (inputs[0].width(), self.of(&inputs[0]));
                let read = on.iter().flat_map(columns_read).filter(|at| *at < width).collect();
                let [_, columns] = join_columns(on, width);
                let is_unique = self.of(&inputs[1]).iter().any(|key| key.is_subset(&columns));
                (self.is_lenient
                    || *is_outer && is_unique
                    || !after_shuffle(&keys, &read).is_empty())
                    && self.can_omit_update_before(&inputs[0])
            }
            _ => false,
        }
    }

    /// Returns, for each side of a join, the shortest upsert key that its shuffle preserves.
    pub(crate) fn of_join_sides(
        self,
        sides: &[Relation],
        on: &[Expression],
    ) -> [Option<Vec<usize>>; 2] {
        let columns = join_columns(on, sides[0].width());
        [0, 1].map(|side| {
            let keys = after_shuffle(&self.of(&sides[side]), &columns[side]);
            keys.first().map(|key| key.iter().copied().collect())
        })
    }
}
