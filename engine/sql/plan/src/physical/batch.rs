//! Physical planning in batch mode, where an operator emits only final rows. Rows are buffered in
//! one window that spans the whole input.

use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, AggregateCall};
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::group::GroupAggregate;
use stormglass_sql_operators::stateless::Step;

use super::{PhysicalPlanner, PlanResult, Stream};
use crate::relation::changelog_mode::ChangelogTraits;
use crate::relation::{Operator, Relation};

/// An event time that only the watermark at the end of the input reaches.
const AFTER_ALL_ROWS: i64 = i64::MAX / 2;

/// Returns the step that appends the end of a window over the whole input.
fn append_end_of_input() -> Step {
    Step::Extend(vec![Expression::literal(AFTER_ALL_ROWS, SqlType::BigInt)])
}

/// Returns an aggregate that emits once. `end` is the column from [`append_end_of_input`].
fn final_aggregate(keys: &[usize], calls: Accumulators, end: usize) -> GroupAggregate {
    let (keys, window_end) = (keys.to_vec(), Some(end));
    GroupAggregate {
        keys,
        calls,
        window_end,
        zone: None,
        ttl: None,
        is_two_phase: false,
        monotonic: Vec::new(),
    }
}

impl PhysicalPlanner<'_> {
    fn can_await_end(&self, relation: &Relation) -> bool {
        self.insert.settings.is_batch && relation.can_await_end()
    }

    /// Whether an aggregate in batch mode emits its results at the end of the input, and not when
    /// windows of its own close.
    pub(super) fn is_final_group(&self, group: &Relation) -> bool {
        let closes_windows =
            || group.windowing(self.tables).is_some() && self.follows_watermark(&group.inputs[0]);
        self.can_await_end(group) && (group.has_totals() || !closes_windows())
    }

    pub(super) fn plan_final_group(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let Operator::Group { keys, calls, .. } = &relation.operator else {
            unreachable!("the relation is a group");
        };
        let child = &relation.inputs[0];
        let input = self.plan(child, &[append_end_of_input()])?;
        self.is_order_sensitive |= !calls.iter().all(AggregateCall::is_commutative);
        let has_retractions = input.changes.has_updates;
        let calls = Accumulators { calls: calls.clone().into(), has_retractions };
        let group = final_aggregate(keys, calls, child.width());
        let name =
            self.add_bolt("group", group.into(), &[input.by(keys)], &relation.columns, steps);
        let mut changes = ChangelogTraits::inserts(relation.width()).following_watermark(false);
        changes.key = Some((0..keys.len()).collect());
        Ok(Stream::new(name, changes, steps))
    }

    /// Whether an operator in batch mode emits updates. A *probe*, which is a throwaway plan of the
    /// operator, finds out. Inside a probe the answer is assumed to be yes: that gives the same
    /// traits, and nested probes would take exponential time.
    pub(super) fn needs_final_rows(&self, relation: &Relation) -> bool {
        let emits_updates = || {
            let stream = PhysicalPlanner::probe(self.job, self.insert).plan_changes(relation, &[]);
            stream.is_ok_and(|stream| stream.changes.has_updates)
        };
        self.can_await_end(relation) && (self.is_probe || emits_updates())
    }

    /// Plans an operator, and a bolt that absorbs its updates.
    pub(super) fn plan_final_rows(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        // If the plan is being explained, this reserves the operator's line in the output.
        let line = self.begin_line();
        let input = self.plan_changes(relation, &[append_end_of_input()])?;
        let name = self.add_row_counter(&input, &relation.columns, steps);
        self.add_emitter(&name, relation, steps);
        self.record_operator_origins(&relation.operator);
        if let Some(line) = line {
            self.end_line(line, &format!("FinalRows in `{name}`: [I]"));
        }
        let ChangelogTraits { has_updates, follows_watermark, key, .. } = input.changes;
        // The watermark can only pass the buffered rows if the job also has a streaming insert.
        let can_be_late =
            has_updates && self.job.inserts.iter().any(|insert| !insert.settings.is_batch);
        let changes = ChangelogTraits { key, ..ChangelogTraits::inserts(relation.width()) }
            .following_watermark(follows_watermark && !can_be_late);
        Ok(Stream::new(name, changes, steps))
    }

    /// Counts the copies of each row, and emits those that are left at the end of the input. The
    /// rows of `input` have these `columns`, followed by the column from [`append_end_of_input`].
    fn add_row_counter(&mut self, input: &Stream, columns: &[Column], steps: &[Step]) -> String {
        let width = columns.len();
        let keys = Vec::from_iter(0..width);
        let one = Expression::literal(1_i64, SqlType::BigInt);
        let count = AggregateCall::new(Aggregate::Count, one, SqlType::BigInt);
        let calls = Accumulators { calls: vec![count].into(), has_retractions: true };
        let group = final_aggregate(&keys, calls, width);
        let counted = [columns, &[Column::new("", SqlType::BigInt)]].concat();
        let copies = [
            Step::Repeat(Expression::column(width, SqlType::BigInt)),
            Step::Project(Expression::columns(columns)),
        ];
        let all_steps = [&copies[..], steps].concat();
        self.add_bolt("final", group.into(), &[input.by(&keys)], &counted, &all_steps)
    }
}
