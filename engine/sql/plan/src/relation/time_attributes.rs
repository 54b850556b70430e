//! Traces time attributes to their origin, and derives the windows that Flink's planner knows for a
//! relation.
//!
//! Only known windows make an aggregate, a ranking or a join wait for the watermark. Otherwise
//! their bounds are ordinary keys. Follows `FlinkRelMdWindowProperties`.

use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::column::{Role, has_window};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::window::WindowAssigner;

use super::upsert_keys::is_constant;
use super::{Operator, Relation, as_equi_join};

/// The windows that one call of a window function defines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Windowing {
    shape: WindowShape,
    /// Whether the query uses the older `GROUP BY` window syntax.
    pub in_group_by: bool,
    /// Whether the type of the time is `NOT NULL`. Flink joins windows only by equal types.
    is_time_required: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum WindowShape {
    Fixed(WindowAssigner),
    Sessions { gap: i64, partition_columns: usize },
}

impl Relation {
    /// Returns the input and its column that a column copies. For a union, that is the first input.
    fn copied_column(&self, at: usize) -> Option<(&Relation, usize)> {
        let input = self.inputs.first()?;
        let column = match (&self.operator, at.checked_sub(input.width())) {
            (Operator::Step(Step::Project(exprs)), _) => exprs[at].as_column()?,
            (Operator::Group { keys, .. }, _) => *keys.get(at)?,
            (Operator::Match(pattern, _), _) => *pattern.partition.get(at)?,
            (Operator::Join { .. }, Some(right)) => return Some((&self.inputs[1], right)),
            (_, Some(_)) => return None,
            (_, None) => at,
        };
        Some((input, column))
    }

    /// Returns a column, followed by the columns further down of which it is a copy.
    pub fn lineage(&self, at: usize) -> impl Iterator<Item = (&Relation, usize)> {
        std::iter::successors(Some((self, at)), |&(part, at)| part.copied_column(at))
    }

    /// Whether a column has the event-time type when Flink validates the query. That is all that
    /// `GROUP BY` windows and versioned views require.
    pub(crate) fn stems_from_rowtime(&self, at: usize) -> bool {
        self.stems_from(Role::Rowtime, at)
    }

    /// Whether a column is the `MIN` or `MAX` of a processing time, as a look-up accepts it.
    pub(crate) fn aggregates_proctime(&self, at: usize) -> bool {
        self.lineage(at).last().is_some_and(|(part, at)| {
            matches!(part.operator, Operator::Group { .. }) && part.stems_from(Role::Proctime, at)
        })
    }

    /// Whether a column is a copy, a `MIN` or a `MAX` of a column with this role.
    fn stems_from(&self, role: Role, at: usize) -> bool {
        self.lineage(at).any(|(part, at)| match &part.operator {
            Operator::Group { keys, calls, .. } if at >= keys.len() => {
                let call = &calls[at - keys.len()];
                matches!(call.function, Aggregate::Minimum | Aggregate::Maximum)
                    && call.args[0]
                        .as_column()
                        .is_some_and(|at| part.inputs[0].stems_from(role, at))
            }
            _ => part.columns[at].role == role,
        })
    }

    /// Whether a column is the `window_time` of the nearest windows.
    pub(crate) fn is_window_time(&self, at: usize) -> bool {
        let assigned = self.lineage(at).find(|(part, _)| {
            matches!(part.operator, Operator::Step(Step::Windows(..)) | Operator::Sessions { .. })
        });
        assigned.is_some_and(|(part, at)| at + 1 == part.width())
    }

    /// Whether the time column `at` is `NOT NULL` in Flink's type system.
    fn is_time_required(&self, at: usize, tables: &[Table]) -> bool {
        self.lineage(at).all(|(part, at)| match &part.operator {
            Operator::Table(table) => tables[*table].description.columns[at].is_not_null,
            Operator::Join { join_type, .. } => {
                !join_type.keeps(usize::from(at < part.inputs[0].width()))
            }
            // `TUMBLE_ROWTIME` has the type of its argument.
            Operator::Step(Step::Windows(time, WindowAssigner { in_group_by: true, .. }))
            | Operator::Sessions { time, in_group_by: true, .. } => {
                part.inputs[0].is_time_required(*time, tables)
            }
            Operator::Union => part.inputs[1].is_time_required(at, tables),
            _ => true,
        })
    }

    /// Returns the windows that this operator assigns, passes on or waits for.
    pub fn windowing(&self, tables: &[Table]) -> Option<Windowing> {
        let input = self.inputs.first()?;
        let assigned = |shape, time, in_group_by| {
            let is_time_required = input.is_time_required(time, tables);
            Some(Windowing { shape, in_group_by, is_time_required })
        };
        // The windows of an input. Those in the older syntax end at their aggregate.
        let of_input = |at: usize| {
            let is_group = matches!(self.inputs[at].operator, Operator::Group { .. });
            self.inputs[at].windowing(tables).filter(|windows| !(is_group && windows.in_group_by))
        };
        let of_both = || of_input(0).filter(|left| Some(*left) == of_input(1));
        let has_bounds = |among: &[usize]| {
            has_window(&Vec::from_iter(among.iter().map(|at| input.columns[*at].clone())))
        };
        match &self.operator {
            Operator::Step(Step::Windows(time, windows)) => {
                assigned(WindowShape::Fixed(*windows), *time, windows.in_group_by)
            }
            Operator::Sessions { partition, time, gap, in_group_by, .. } => {
                let partition_columns =
                    partition.iter().filter(|at| !is_constant(input, **at)).count();
                assigned(
                    WindowShape::Sessions { gap: *gap, partition_columns },
                    *time,
                    *in_group_by,
                )
            }
            Operator::Step(_) | Operator::CurrentWatermark => of_input(0),
            Operator::Union => of_both(),
            Operator::Group { keys, .. } if has_bounds(keys) => {
                let plain_keys =
                    keys.iter().filter(|at| input.columns[**at].role == Role::Plain).count();
                of_input(0).filter(|windows| match windows.shape {
                    WindowShape::Sessions { partition_columns, .. } => {
                        windows.in_group_by || partition_columns == plain_keys
                    }
                    WindowShape::Fixed(_) => true,
                })
            }
            Operator::Rank { partition, .. } if has_bounds(partition) => of_input(0),
            Operator::Join { on, as_of: None, .. } => {
                let keys = on.iter().filter_map(|condition| {
                    let (left, right, _) = as_equi_join(condition, input.width())?;
                    let role = self.inputs[1].columns[right.as_column()?].role;
                    left.as_column().filter(|at| input.columns[*at].role == role)
                });
                has_bounds(&Vec::from_iter(keys)).then(of_both)?
            }
            _ => None,
        }
    }

    /// Whether this operator waits for a time that an aggregate, a join or sessions below it can
    /// emit after the watermark has passed.
    pub fn awaits_old_times(
        &self,
        tables: &[Table],
        follows_watermark: &dyn Fn(&Relation) -> bool,
    ) -> bool {
        let takes_any_time = match &self.operator {
            Operator::Step(Step::Windows(_, windows)) => windows.in_group_by,
            Operator::Sessions { in_group_by, .. } => *in_group_by,
            Operator::Join { as_of, .. } => as_of.is_some(),
            Operator::Over { .. } | Operator::Sort(_) => false,
            _ => return false,
        };
        // Whether an operator can hold a row back until the watermark has passed this column's
        // time. For a windowed operator, only `window_time` is safe.
        let is_held = |(part, at): (&Relation, usize)| {
            matches!(
                part.operator,
                Operator::Group { .. } | Operator::Join { .. } | Operator::Sessions { .. }
            ) && if part.windowing(tables).is_some() {
                !part.is_window_time(at)
            } else {
                takes_any_time && !follows_watermark(part)
            }
        };
        self.inputs.iter().any(|input| {
            let mut times = (0..input.width()).filter(|at| input.stems_from_rowtime(*at));
            times.any(|at| input.any_origin(at, &is_held))
        })
    }

    /// Whether a predicate holds in the lineage of a column, in any branch of a union.
    fn any_origin(&self, at: usize, holds: &dyn Fn((&Relation, usize)) -> bool) -> bool {
        self.lineage(at).any(|(part, at)| {
            holds((part, at))
                || part.operator == Operator::Union && part.inputs[1].any_origin(at, holds)
        })
    }

    /// Whether this operator emits times, and has no key but a window. Flink gives it one task.
    pub fn is_global_in_time(&self) -> bool {
        let is_time = |at: &usize| self.inputs[0].columns[*at].role != Role::Plain;
        let is_global = match &self.operator {
            Operator::Group { keys, .. }
            | Operator::Over { partition: keys, .. }
            | Operator::Sessions { partition: keys, .. }
            | Operator::Rank { partition: keys, .. } => keys.iter().all(is_time),
            Operator::Match(pattern, _) => pattern.partition.is_empty(),
            operator => matches!(operator, Operator::Sort(_)),
        };
        is_global && self.columns.iter().any(|column| column.role != Role::Plain)
    }

    /// Whether this operator receives watermarks, and only from tables with an idle timeout.
    pub fn can_be_idle(&self, tables: &[Table]) -> bool {
        let scanned = self.scanned_tables();
        let scanned = scanned.iter().map(|at| &tables[*at]);
        let mut timed = scanned.filter(|table| table.watermark.is_some()).peekable();
        timed.peek().is_some() && timed.all(|table| table.idle_timeout.is_some())
    }

    /// Whether this is a top-1 by one time attribute.
    pub fn is_deduplication(&self) -> bool {
        let Operator::Rank { order, from: 1, to: 1, is_limit: false, .. } = &self.operator else {
            return false;
        };
        matches!(order[..], [by]
            if matches!(self.inputs[0].columns[by.column].role, Role::Rowtime | Role::Proctime))
    }
}
