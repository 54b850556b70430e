//! Physical planning of `GROUP BY`, `OVER` and session windows.
//!
//! Each `plan_*` method adds the bolt for one operator, and chains to it `steps`: the stateless
//! steps that follow the operator. A result is *final* if it is emitted once, when its window
//! closes. A *probe* is a plan that is built only to derive the changelog traits of a stream, and
//! then discarded.

use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, AggregateCall};
use stormglass_sql_functions::column::{Column, Role, has_window};
use stormglass_sql_operators::definition::OperatorDefinition;
use stormglass_sql_operators::group::GroupAggregate;
use stormglass_sql_operators::mini_batch::KeyResult;
use stormglass_sql_operators::over::{OverTime, OverValue};
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::state::expiry::Renewal;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::window::processing_time::{ClockAggregate, ClockShape};
use stormglass_sql_operators::window::sessions::SessionWindows;
use stormglass_sql_operators::window::slices::SliceAggregate;
use stormglass_sql_operators::window::slicing::Slicing;
use stormglass_sql_syntax::{SqlResult, TextRange, fail_at};

use super::bolts::constant_key;
use super::facts::{OverCallSite, StateContent};
use super::retention::expiring;
use super::{PhysicalPlanner, PlanResult, Stream};
use crate::relation::changelog_mode::{ChangelogTraits, Monotonicity};
use crate::relation::clock_windows::ClockWindows;
use crate::relation::slicing::{find_slicing, merges_windows};
use crate::relation::upsert_keys::is_constant;
use crate::relation::{Operator, Relation};
use crate::settings::FlinkVersion;

/// Returns the window-end column, if `among` contains both the start and the end of a window.
pub(super) fn window_end_column(columns: &[Column], among: &[usize]) -> Option<usize> {
    let find_role = |role| among.iter().copied().find(|at| columns[*at].role == role);
    find_role(Role::WindowStart).and(find_role(Role::WindowEnd))
}

/// Returns the direction in which the result of a call moves while rows are only added.
fn trend(call: &AggregateCall) -> Monotonicity {
    match call.function {
        Aggregate::Count => Monotonicity::Count,
        Aggregate::Maximum => Monotonicity::Increasing,
        Aggregate::Minimum => Monotonicity::Decreasing,
        _ => Monotonicity::Unknown,
    }
}

/// Whether Flink derives no monotonicity for a relation, and so expects deletes.
pub(super) fn hides_monotonicity(relation: &Relation) -> bool {
    match &relation.operator {
        Operator::Step(Step::Windows(_, windows)) if !windows.in_group_by => true,
        Operator::Sessions { in_group_by: false, .. } | Operator::Match(..) | Operator::Sort(_) => {
            true
        }
        Operator::Over { .. } => false,
        _ => relation.inputs.iter().any(hides_monotonicity),
    }
}

/// Returns the indices of the `MIN` and `MAX` calls whose argument only moves in the direction of
/// the call when a row is updated, such as `MAX` over a growing count.
fn monotonic_calls(
    child: &Relation,
    input: &ChangelogTraits,
    keys: &[usize],
    calls: &[AggregateCall],
) -> Vec<usize> {
    use Monotonicity::{Constant, Count, Decreasing, Increasing};
    let is_unchanged =
        |at: usize| input.monotonicity.get(at) == Some(&Constant) || is_constant(child, at);
    let keeps_groups =
        input.has_updates && !input.has_deletes && keys.iter().copied().all(is_unchanged);
    if !keeps_groups || hides_monotonicity(child) {
        return Vec::new();
    }
    let is_monotonic = |call: &AggregateCall| match trend(call) {
        _ if call.distinct || call.filter.is_some() => false,
        direction @ (Increasing | Decreasing) => match input.trend(&call.args[0]) {
            Constant => (0..child.width()).all(is_unchanged),
            Count => direction == Increasing,
            other => other == direction,
        },
        _ => false,
    };
    (0..calls.len()).filter(|at| is_monotonic(&calls[*at])).collect()
}

impl PhysicalPlanner<'_> {
    /// Plans `GROUP BY`. With event-time windows among its keys, it emits final results. Otherwise
    /// it updates its results as rows arrive.
    pub(super) fn plan_group(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let Operator::Group { keys, calls, ttl: hint, location, .. } = &relation.operator else {
            unreachable!("the relation is a group");
        };
        let child = &relation.inputs[0];
        let (input, slicing) = self.plan_group_input(relation)?;
        self.is_order_sensitive |= !calls.iter().all(AggregateCall::is_commutative);
        let windowing = relation.windowing(self.tables).filter(|_| input.changes.follows_watermark);
        let window_end = window_end_column(&child.columns, keys).filter(|_| windowing.is_some());
        let is_final = window_end.is_some();
        if is_final && !calls.iter().all(AggregateCall::can_merge) && merges_windows(child) {
            let message = "HOP, CUMULATE and SESSION cannot merge FIRST_VALUE and LAST_VALUE";
            self.refuse_as_flink(location, message, "use TUMBLE, or ROW_NUMBER in each window")?;
        }
        let ttl =
            if is_final { None } else { self.ttl(*hint, Some(location), StateContent::Groups) };

        let retracts = input.changes.has_updates;
        // For Flink's sinks, `DISTINCT` is an updating query like any other aggregation.
        let repeats = ttl.is_some() || self.insert.target.is_some();
        let mut monotonicity = vec![Monotonicity::Constant; keys.len()];
        monotonicity.extend(calls.iter().map(trend));
        if retracts {
            monotonicity[keys.len()..].fill(Monotonicity::Unknown);
        }
        let changes = ChangelogTraits {
            has_updates: !is_final && (retracts || repeats || !calls.is_empty()),
            has_deletes: !is_final && retracts,
            pairs_updates: true,
            follows_watermark: is_final,
            key: Some((0..keys.len()).collect()),
            monotonicity,
        };

        let settings = &self.insert.settings;
        // Mini-batches are ruled out where holding rows back could make them late for a later
        // operator.
        let is_batched = !self.feeds_deadline(relation);
        let is_two_phase = is_batched
            && settings.mini_batch().is_some()
            && !settings.is_one_phase
            && calls.iter().all(AggregateCall::can_merge);
        let calls = Accumulators { calls: calls.clone().into(), has_retractions: retracts };
        let routing = match &slicing {
            Some(slicing) => or_constant_key(&slicing.partition, child),
            None => keys.clone(),
        };
        let mut operator: OperatorDefinition = match slicing {
            Some(slicing) => SliceAggregate { slicing, calls }.into(),
            None => {
                let zone = relation.window_zone();
                let keys = keys.clone();
                let mut monotonic = monotonic_calls(child, &input.changes, &keys, &calls.calls);
                monotonic.retain(|_| !is_final);
                let group =
                    GroupAggregate { zone, keys, calls, window_end, ttl, is_two_phase, monotonic };
                let operator = expiring(group.into(), ttl, Renewal::EachRow);
                let result = KeyResult::OneRow { repeats: ttl.is_some() };
                if is_final || !is_batched { operator } else { self.batched(operator, result) }
            }
        };
        operator.saves_watermark = windowing.is_some_and(|windows| !windows.in_group_by);
        let name =
            self.add_bolt("group", operator, &[input.by(&routing)], &relation.columns, steps);
        Ok(Stream::new(name, changes, steps))
    }

    /// Plans the input of an aggregate, in slices if it has windows that allow that.
    fn plan_group_input(&mut self, group: &Relation) -> SqlResult<(Stream, Option<Slicing>)> {
        if !self.is_probe
            && let Some((slicing, input)) = find_slicing(group)
            && self.follows_watermark(&input)
        {
            let routing = slicing.partition.is_empty().then(constant_key);
            return Ok((self.plan(&input, &routing.unwrap_or_default())?, Some(slicing)));
        }
        Ok((self.plan(&group.inputs[0], &[])?, None))
    }

    /// Plans a `GROUP BY` of windows in processing time.
    pub(super) fn plan_clock_aggregate(
        &mut self,
        relation: &Relation,
        windows: ClockWindows<'_>,
        steps: &[Step],
    ) -> PlanResult {
        let Operator::Group { keys, calls, .. } = &relation.operator else {
            unreachable!("windows are found only below a group");
        };
        let routing = if windows.partition.is_empty() { constant_key() } else { Vec::new() };
        let rows = self.plan(windows.input, &routing)?;
        self.is_order_sensitive = true;
        let has_retractions = rows.changes.has_updates;
        let operator = ClockAggregate {
            width: windows.input.width(),
            shape: windows.shape,
            steps: windows.steps,
            keys: keys.clone(),
            calls: Accumulators { calls: calls.clone().into(), has_retractions },
        }
        .into();
        let partition = or_constant_key(&windows.partition, windows.input);
        let name =
            self.add_bolt("group", operator, &[rows.by(&partition)], &relation.columns, steps);
        let mut changes = ChangelogTraits::inserts(relation.width()).following_watermark(false);
        changes.key = Some((0..keys.len()).collect());
        Ok(Stream::new(name, changes, steps))
    }

    /// Refuses an operator that would wait for the watermark of a window in processing time.
    pub(super) fn check_clock_windows(&self, relation: &Relation) -> SqlResult {
        let has_clock_window = |input: &Relation| {
            let is_window = |role| matches!(role, Role::WindowStart | Role::WindowEnd);
            input.columns.iter().any(|column| is_window(column.role))
                && ClockWindows::below(input, Vec::new()).is_some()
        };
        let is_refused = match &relation.operator {
            Operator::Sessions { .. } => ClockWindows::below(relation, Vec::new())
                .is_some_and(|windows| matches!(windows.shape, ClockShape::Sessions(_))),
            Operator::Step(_) => false,
            Operator::Group { keys, .. } if !has_window(&relation.columns[..keys.len()]) => false,
            _ => relation.inputs.iter().any(has_clock_window),
        };
        if is_refused {
            let help = "GROUP BY window_start and window_end first, or use event time";
            let message = "processing-time windows can only be aggregated";
            return fail_at(&self.insert.location, message, help);
        }
        Ok(())
    }

    /// Plans `OVER`. Inserts in the order of time get final results; other results are updated.
    pub(super) fn plan_over(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let Operator::Over { partition, order, calls, frame, location, view_path } =
            &relation.operator
        else {
            unreachable!("the relation is an OVER");
        };
        let input = self.plan(&relation.inputs[0], &[])?;
        self.is_order_sensitive = true;
        let (columns, width) = (&relation.inputs[0].columns, relation.width());
        let ChangelogTraits { has_updates, follows_watermark, .. } = input.changes;
        let role = match order[..] {
            [Order { column, descending: false, .. }] => columns[column].role,
            _ => Role::Plain,
        };
        let is_by_time = role == Role::Proctime || role == Role::Rowtime && follows_watermark;
        let calls = Accumulators { calls: calls.clone().into(), has_retractions: has_updates };
        let (operator, changes) = if is_by_time && !has_updates {
            let time = (role == Role::Rowtime).then(|| order[0].column);
            self.event_time_calls.extend(time.map(|_| OverCallSite::new(location, view_path)));
            let over = OverTime { width: columns.len(), time, calls, frame: *frame }.into();
            // A time range already bounds the state.
            let expires = frame.by_rows || frame.preceding.is_none();
            let ttl =
                if expires { self.ttl(None, Some(location), StateContent::Frames) } else { None };
            let changes = ChangelogTraits::inserts(width).following_watermark(follows_watermark);
            (expiring(over, ttl, Renewal::CleanupTimer), changes)
        } else if order.iter().any(|by| by.descending && columns[by.column].role == Role::Proctime)
        {
            let help = "sort ascending, or limit ROW_NUMBER in an outer query";
            return fail_at(location, "OVER cannot sort by descending processing time", help);
        } else if frame.preceding.is_some() {
            let help = "sort by event time, or begin with UNBOUNDED PRECEDING";
            return fail_at(location, "a bounded frame must be ordered by a time attribute", help);
        } else {
            self.check_over_by_value(order, is_by_time, location)?;
            let over = OverValue { order: order.clone(), calls, by_rows: frame.by_rows };
            let ttl = self.ttl(None, Some(location), StateContent::Frames);
            (
                expiring(over.into(), ttl, Renewal::EachRow),
                ChangelogTraits::inserts(width).with_updates(true).following_watermark(false),
            )
        };
        let name =
            self.add_bolt("over", operator, &[input.by(partition)], &relation.columns, steps);
        Ok(Stream::new(name, changes, steps))
    }

    /// Applies Flink's limits to an `OVER` whose results are updated.
    fn check_over_by_value(
        &mut self,
        order: &[Order],
        is_by_time: bool,
        location: &TextRange,
    ) -> SqlResult {
        let message = match order {
            _ if is_by_time => return self.refuse_updates("OVER by time", location),
            [Order { descending: false, .. }] if self.job.version != FlinkVersion::V1_20 => {
                return Ok(());
            }
            [Order { descending: false, .. }] => "Flink 1.20 sorts OVER only by a time attribute",
            _ => "OVER on a stream needs exactly one ascending sort key",
        };
        self.refuse_as_flink(location, message, "sort by event time, or limit ROW_NUMBER")
    }

    pub(super) fn plan_sessions(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let Operator::Sessions { partition, time, gap, in_group_by, .. } = &relation.operator
        else {
            unreachable!("the relation has sessions");
        };
        let input = self.plan(&relation.inputs[0], &[])?;
        if !in_group_by {
            input.check_event_time("the input of SESSION")?;
        }
        // Whether a row exactly at a session's end extends it depends on the watermark.
        self.is_order_sensitive = true;
        let sessions = SessionWindows { time: *time, gap: *gap }.into();
        let operator = OperatorDefinition { saves_watermark: !in_group_by, ..sessions };
        let width = relation.width();
        let name =
            self.add_bolt("sessions", operator, &[input.by(partition)], &relation.columns, steps);
        let changes = ChangelogTraits::inserts(width).with_updates(input.changes.has_updates);
        Ok(Stream::new(name, changes, steps))
    }
}

/// Returns the columns of a partition, or else the column that [`constant_key`] appends to `input`.
fn or_constant_key(partition: &[usize], input: &Relation) -> Vec<usize> {
    if partition.is_empty() { vec![input.width()] } else { partition.to_vec() }
}
