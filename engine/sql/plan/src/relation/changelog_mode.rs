//! Derives the changelog mode of a relation, and the monotonicity of its columns.

use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;

use super::upsert_keys::source_column;

/// Monotonicity of a column across the updates of one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Monotonicity {
    Constant,
    /// Increasing and never null.
    Count,
    /// Increasing, but possibly null at first.
    Increasing,
    /// Decreasing, but possibly null at first.
    Decreasing,
    Unknown,
}

/// Static properties of a relation's changelog.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChangelogTraits {
    /// Whether rows are updated or deleted.
    pub has_updates: bool,
    /// Whether a row can be removed without being replaced by a row with the same `key`.
    pub has_deletes: bool,
    /// Whether each `-U` is followed by a `+U` with the same `key`, so that only `-D` removes rows.
    pub pairs_updates: bool,
    /// Whether rows are emitted in step with the watermark. After an unbounded join or an
    /// aggregate, Flink has no event time, and only windows in `GROUP BY` drop rows as late.
    pub follows_watermark: bool,
    /// The upsert key: columns that identify a row across updates.
    pub key: Option<Vec<usize>>,
    pub monotonicity: Vec<Monotonicity>,
}

impl ChangelogTraits {
    /// Returns the traits of inserts that follow the watermark, without key or monotonicity.
    pub fn inserts(width: usize) -> ChangelogTraits {
        ChangelogTraits {
            has_updates: false,
            has_deletes: false,
            pairs_updates: false,
            follows_watermark: true,
            key: None,
            monotonicity: vec![Monotonicity::Unknown; width],
        }
    }

    #[must_use]
    pub fn with_updates(self, has_updates: bool) -> ChangelogTraits {
        ChangelogTraits { has_updates, has_deletes: has_updates, ..self }
    }

    #[must_use]
    pub fn following_watermark(self, follows_watermark: bool) -> ChangelogTraits {
        ChangelogTraits { follows_watermark, ..self }
    }

    /// Returns the traits of rows with `width` columns, whose first `kept` columns are copied from
    /// these rows.
    pub(crate) fn with_columns_after(&self, kept: usize, width: usize) -> ChangelogTraits {
        let mut traits = self.clone();
        traits.monotonicity.truncate(kept);
        traits.monotonicity.resize(width, Monotonicity::Unknown);
        traits
    }

    /// Returns the monotonicity of an expression over these rows.
    pub(crate) fn trend(&self, expr: &Expression) -> Monotonicity {
        match &expr.node {
            Node::Column(at) => {
                self.monotonicity.get(*at).copied().unwrap_or(Monotonicity::Unknown)
            }
            Node::Call(Operation::Cast { .. }, args) => {
                let (from, trend) = (args[0].ty, self.trend(&args[0]));
                let keeps_order = from == expr.ty
                    || expr.ty.is_number() && from.is_number() && source_column(expr).is_some()
                    || trend == Monotonicity::Count && expr.ty == SqlType::Int;
                if keeps_order || trend == Monotonicity::Constant {
                    trend
                } else {
                    Monotonicity::Unknown
                }
            }
            _ => Monotonicity::Unknown,
        }
    }

    /// Whether a condition stays true once it holds, as `COUNT(*) > 1` does.
    fn stays_true(&self, condition: &Expression) -> bool {
        use Monotonicity::{Count, Decreasing, Increasing};
        let Node::Call(Operation::Compare(holds_if), args) = &condition.node else { return false };
        args[1].is_deterministic()
            && !args[1].reads_column(&|_| true)
            && matches!(
                (self.trend(&args[0]), holds_if),
                (Count | Increasing, [false, _, true]) | (Decreasing, [true, _, false])
            )
    }

    fn can_change(&self, column: usize) -> bool {
        self.monotonicity.get(column).is_some_and(|trend| *trend != Monotonicity::Constant)
    }

    /// Accounts for the condition of a join with constant rows.
    fn apply_join(&mut self, join_type: JoinType, on: &Expression) {
        if join_type != JoinType::Left {
            self.apply_filter(on);
        }
        // In an anti join, even a condition that stays true deletes a row, when it first holds.
        if join_type == JoinType::Anti && on.reads_column(&|at| self.can_change(at)) {
            self.has_deletes |= self.has_updates;
        }
    }

    /// Accounts for a filter, which can turn an update into a delete.
    fn apply_filter(&mut self, condition: &Expression) {
        let is_changing = |at: usize| self.can_change(at);
        let parts = condition.clone().conjuncts();
        let can_change =
            parts.iter().any(|part| part.reads_column(&is_changing) && !self.stays_true(part));
        let is_key = |at| self.key.as_ref().is_some_and(|key| key.contains(&at));
        // A condition on a changing column can pass the `-U` of an update but not its `+U`.
        let splits_updates = condition.reads_column(&|at| is_changing(at) && !is_key(at));
        self.has_deletes |= self.has_updates && can_change;
        self.pairs_updates &= !splits_updates;
    }
}

/// Returns the traits of a changelog after it has passed through `steps`.
pub(crate) fn traits_after(mut changes: ChangelogTraits, steps: &[Step]) -> ChangelogTraits {
    for step in steps {
        match step {
            Step::Format(..) | Step::DropUpdateBefore | Step::Enforce(_) => {}
            Step::Filter(condition) => changes.apply_filter(condition),
            Step::Extend(more) => {
                let trends = Vec::from_iter(more.iter().map(|expr| changes.trend(expr)));
                changes.monotonicity.extend(trends);
            }
            Step::Windows(_, windows) => {
                changes.follows_watermark |= windows.in_group_by;
                changes.pairs_updates = false;
                changes.monotonicity.extend([Monotonicity::Unknown; 3]);
            }
            // An update can lower the number of copies.
            Step::Repeat(_) => (changes.key, changes.has_deletes) = (None, changes.has_updates),
            Step::Unnest(unnest) => {
                (changes.key, changes.has_deletes) = (None, changes.has_updates);
                changes.monotonicity.extend(vec![Monotonicity::Unknown; unnest.width]);
            }
            Step::LookUp { on, join_type, width, .. } => {
                on.iter().for_each(|on| changes.apply_join(*join_type, on));
                if join_type.has_right_columns() {
                    changes.key = None;
                    changes.monotonicity.extend(vec![Monotonicity::Unknown; *width]);
                }
            }
            Step::Project(row) => {
                let monotonicity = row.iter().map(|expr| changes.trend(expr)).collect();
                let projected_index =
                    |at: &usize| row.iter().position(|expr| source_column(expr) == Some(*at));
                let key =
                    changes.key.as_ref().and_then(|key| key.iter().map(projected_index).collect());
                changes = ChangelogTraits { monotonicity, key, ..changes };
            }
        }
    }
    changes
}
