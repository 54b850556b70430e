//! Physical planning of top-N, deduplication and sort.
//!
//! A ranking is *final* if it ranks the rows of a window and emits them once, when the window
//! closes. A *probe* is a throwaway plan that only derives the changelog traits of a stream.

use stormglass_api::state::cell::Ttl;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::deduplicate::KeepFirstRow;
use stormglass_sql_operators::mini_batch::KeyResult;
use stormglass_sql_operators::rank::{RankStrategy, TopN};
use stormglass_sql_operators::sort::{EventTimeSort, Order};
use stormglass_sql_operators::state::expiry::Renewal;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::fail_at;

use super::aggregates::{hides_monotonicity, window_end_column};
use super::bolts::BoltInput;
use super::facts::{OverCallSite, StateContent};
use super::retention::expiring;
use super::{PhysicalPlanner, PlanResult, Stream, prepend, traits_of};
use crate::relation::changelog_mode::{ChangelogTraits, Monotonicity};
use crate::relation::upsert_keys::is_constant;
use crate::relation::{Operator, Relation};
use crate::settings::FlinkVersion;

/// Whether a filter follows the last aggregate or ranking. Flink then needs `-U`.
pub(super) fn filters_results(relation: &Relation) -> bool {
    match relation.operator {
        Operator::Step(Step::Filter(_)) => true,
        Operator::Group { .. } | Operator::Rank { .. } => false,
        _ => relation.inputs.iter().any(filters_results),
    }
}

fn is_projected_group(relation: &Relation) -> bool {
    match relation.operator {
        Operator::Step(Step::Project(_) | Step::Extend(_)) => {
            is_projected_group(&relation.inputs[0])
        }
        _ => matches!(relation.operator, Operator::Group { .. }),
    }
}

/// Chooses the rows that a top-N must store, given the changes of its input.
pub fn rank_strategy(
    child: &Relation,
    input: &ChangelogTraits,
    partition: &[usize],
    order: &[Order],
) -> RankStrategy {
    use Monotonicity::{Constant, Count, Decreasing, Increasing};
    if !input.has_updates {
        return RankStrategy::AppendOnly;
    }
    let Some(key) = &input.key else { return RankStrategy::Retract };
    let trend = |sort_key: &Order| input.monotonicity.get(sort_key.column).copied();
    // Whether an update can only improve the rank of a row. If so for all sort keys, a row outside
    // the top N need not be stored.
    let only_moves_up = |sort_key: &Order| match trend(sort_key) {
        Some(Constant) => true,
        Some(Count | Increasing) => sort_key.descending,
        Some(Decreasing) => !sort_key.descending,
        _ => false,
    };
    // The exception: a null that sorts first loses its rank when it gets a value.
    let falls_from_null = |sort_key: &Order| {
        sort_key.nulls_first && matches!(trend(sort_key), Some(Increasing | Decreasing))
    };
    let stays_in_partition = partition.iter().all(|at| key.contains(at) || is_constant(child, *at));
    if input.has_deletes
        || hides_monotonicity(child)
        || filters_results(child)
        || !stays_in_partition
        || order.is_empty()
        || !order.iter().all(only_moves_up)
    {
        RankStrategy::Retract
    } else if order.iter().any(falls_from_null) {
        RankStrategy::UpdateStoreAll(key.clone())
    } else {
        RankStrategy::UpdateFast(key.clone())
    }
}

/// Whether updates of `part` would reach an operator of `query` that accepts only inserts: a
/// pattern, a sort, or an `OVER` by event time.
fn must_only_insert(part: &Relation, query: &Relation) -> bool {
    query.any(&|above| {
        let is_rowtime = |by: &Order| above.inputs[0].columns[by.column].role == Role::Rowtime;
        let takes_only_inserts = match &above.operator {
            Operator::Match(..) | Operator::Sort(_) => true,
            Operator::Over { order, .. } => order.iter().any(is_rowtime),
            _ => false,
        };
        takes_only_inserts && passes_updates(part, above)
    })
}

/// Whether the updates of a subtree reach an operator. A window aggregation absorbs them.
fn passes_updates(part: &Relation, to: &Relation) -> bool {
    let is_group = matches!(to.operator, Operator::Group { .. });
    to.operator == part.operator
        || !is_group && to.inputs.iter().any(|input| passes_updates(part, input))
}

impl PhysicalPlanner<'_> {
    /// Plans a top-N. A top-1 of inserts that are ordered by time becomes a deduplication.
    pub(super) fn plan_rank(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let Operator::Rank {
            partition,
            order,
            from,
            to,
            needs_row_number,
            location,
            view_path,
            ..
        } = &relation.operator
        else {
            unreachable!("the relation is a ranking");
        };
        let child = &relation.inputs[0];
        let input_step =
            self.ranks_upserts(child, partition, order).then_some(Step::DropUpdateBefore);
        let input = self.plan(child, input_step.as_slice())?;
        self.is_order_sensitive = true;
        let ChangelogTraits { has_updates, follows_watermark, .. } = input.changes;
        let is_windowed = follows_watermark && relation.windowing(self.tables).is_some();
        if is_windowed && has_updates {
            self.refuse_updates("a window top-N", location)?;
        }
        let window_end =
            window_end_column(&child.columns, partition).filter(|_| is_windowed && !has_updates);
        let is_final = window_end.is_some();
        let role = |sort_key: &Order| child.columns[sort_key.column].role;
        // Processing times are unique, so later sort keys are irrelevant.
        let proctime_position = order.iter().position(|sort_key| role(sort_key) == Role::Proctime);
        let order = &order[..proctime_position.map_or(order.len(), |at| at + 1)];
        let is_top_one = (*from, *to) == (1, 1);

        // Only the partition key stays constant when another row takes first place.
        let mut monotonicity = vec![Monotonicity::Unknown; relation.width()];
        partition.iter().for_each(|at| monotonicity[*at] = Monotonicity::Constant);
        let changes = ChangelogTraits {
            has_updates: !is_final && (has_updates || !order.is_empty()),
            has_deletes: has_updates || !is_top_one,
            pairs_updates: is_top_one,
            follows_watermark: follows_watermark && !(is_windowed && has_updates),
            key: is_top_one.then(|| partition.clone()),
            monotonicity,
        };

        // Flink 1.20 and mini-batches emit the earliest row so far, as any other top-1.
        let mut awaits_first =
            self.job.version != FlinkVersion::V1_20 && self.insert.settings.mini_batch().is_none();
        let is_by_rowtime = relation.is_deduplication() && follows_watermark;
        let is_by_time =
            is_by_rowtime || relation.is_deduplication() && proctime_position.is_some();
        if is_by_time && has_updates && self.job.version == FlinkVersion::V1_20 {
            self.refuse_updates("a deduplication in Flink 1.20", location)?;
        }
        let keeps_first = is_by_rowtime
            && proctime_position.is_none()
            && !has_updates
            && !is_final
            && !order[0].descending;
        if keeps_first && !awaits_first && must_only_insert(relation, &self.insert.relation) {
            let message = "with mini-batches, and in Flink 1.20, this deduplication updates its \
                           rows, but a later pattern, sort or OVER accepts only inserts";
            self.refuse_as_flink(location, message, "order it by processing time")?;
            awaits_first = true;
        }
        // A top-1 of inserts by one time attribute needs only the simpler deduplication operator.
        if let [sort_key] = order
            && (role(sort_key) == Role::Proctime
                || is_by_rowtime && (sort_key.descending || awaits_first))
            && is_top_one
            && !has_updates
            && !is_final
        {
            if role(sort_key) == Role::Rowtime && !sort_key.descending {
                self.event_time_calls.push(OverCallSite::new(location, view_path));
            }
            let name = self.add_deduplication(relation, input.by(partition), sort_key, steps);
            let changes =
                ChangelogTraits { has_updates: sort_key.descending, follows_watermark, ..changes };
            return Ok(Stream::new(name, changes, steps));
        }

        let strategy = rank_strategy(child, &input.changes, partition, order);
        let retracts = strategy == RankStrategy::Retract;
        let ttl =
            if is_final { None } else { self.ttl(None, Some(location), StateContent::Ranking) };
        let newest_first = proctime_position.is_some_and(|at| order[at].descending)
            || is_final && is_by_rowtime && order[0].descending;
        // Flink has no equivalent of these top-N variants, so their rows expire only with their
        // key.
        let is_own_variant =
            keeps_first || newest_first || matches!(strategy, RankStrategy::UpdateStoreAll(_));
        let top = TopN {
            ttl: ttl.filter(|_| !is_own_variant && *to > 0).map(Ttl::new),
            zone: relation.window_zone(),
            order: order.to_vec(),
            newest_first,
            width: child.width(),
            from: *from,
            to: *to,
            // A top-1 has row numbers, unless it retracts.
            needs_row_number: if is_top_one { !retracts } else { *needs_row_number },
            strategy,
            window_end,
        };
        let renewal = if keeps_first { self.renewal_by_event_time() } else { Renewal::EachRow };
        let mut operator = expiring(top.into(), ttl, renewal);
        operator.saves_watermark = is_final;
        let name =
            self.add_bolt("rank", operator, &[input.by(partition)], &relation.columns, steps);
        Ok(Stream::new(name, changes, steps))
    }

    /// Whether a top-N finds the old results of an aggregate by their key. As in Flink, it then
    /// gets no `-U`. No changelog trait depends on the answer, so a probe skips the check.
    fn ranks_upserts(&self, child: &Relation, partition: &[usize], order: &[Order]) -> bool {
        !self.is_probe
            && is_projected_group(child)
            && traits_of(self.job, self.insert, child).is_some_and(|input| {
                let strategy = rank_strategy(child, &input, partition, order);
                matches!(strategy, RankStrategy::UpdateFast(_) | RankStrategy::UpdateStoreAll(_))
            })
    }

    /// Adds the bolt that keeps the first or the last row of each key, with the row number 1.
    fn add_deduplication(
        &mut self,
        ranking: &Relation,
        input: BoltInput<'_>,
        sort_key: &Order,
        steps: &[Step],
    ) -> String {
        let (child, location) = (&ranking.inputs[0], ranking.operator.location());
        let time =
            (child.columns[sort_key.column].role == Role::Rowtime).then_some(sort_key.column);
        let (name, operator) = if sort_key.descending {
            ("latest", self.keep_last_row(time, None, None, location))
        } else {
            let ttl = self.ttl(None, location, StateContent::FirstRows);
            let mut operator = expiring(KeepFirstRow { time }.into(), ttl, Renewal::Output);
            // A row with an event time would be late after a mini-batch.
            let has_time = child.columns.iter().any(|column| column.role == Role::Rowtime);
            if !has_time && !self.feeds_deadline(ranking) {
                operator = self.batched(operator, KeyResult::OneRow { repeats: ttl.is_some() });
            }
            ("first", operator)
        };
        let row_number = Step::Extend(vec![Expression::literal(1_i64, SqlType::BigInt)]);
        self.add_bolt(name, operator, &[input], &child.columns, &prepend(&row_number, steps))
    }

    /// Plans a sort by event time. The last column of its input is a constant key.
    pub(super) fn plan_sort(
        &mut self,
        relation: &Relation,
        order: &[Order],
        steps: &[Step],
    ) -> PlanResult {
        let (input, width) = (self.plan(&relation.inputs[0], &[])?, relation.width());
        if input.changes.has_updates || !input.changes.follows_watermark {
            let message = "rows that are updated or joined cannot be sorted by event time";
            return fail_at(&(0..0), message, "add LIMIT, or remove ORDER BY");
        }
        self.is_order_sensitive = true;
        let key = [relation.inputs[0].width() - 1];
        let operator = EventTimeSort { order: order.to_vec() }.into();
        let name = self.add_bolt("sort", operator, &[input.by(&key)], &relation.columns, steps);
        Ok(Stream::new(name, ChangelogTraits::inserts(width), steps))
    }
}
