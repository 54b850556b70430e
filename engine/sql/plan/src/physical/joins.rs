//! Physical planning of joins of two streams, and of a stream with constant rows.
//!
//! `steps` are the stateless steps that follow the join and run in its bolt. A *clock join* is an
//! interval join in processing time. A *probe* is a throwaway plan that only derives the changelog
//! traits of a stream.

use stormglass_api::state::cell::Ttl;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::definition::OperatorDefinition;
use stormglass_sql_operators::join::interval::IntervalJoin;
use stormglass_sql_operators::join::temporal::TemporalJoin;
use stormglass_sql_operators::join::{
    JoinSide, JoinSpec, JoinType, RegularJoin, SemiJoin, WindowJoin,
};
use stormglass_sql_operators::state::expiry::Renewal;
use stormglass_sql_operators::stateless::{Step, drops_update_before};
use stormglass_sql_syntax::{SqlResult, TextRange, fail_at};

use super::facts::StateContent;
use super::join_conditions::{IntervalBounds, JoinConditions};
use super::retention::expiring;
use super::{PhysicalPlanner, PlanResult, Repetition, Stream};
use crate::relation::changelog_mode::ChangelogTraits;
use crate::relation::constants::constant_rows;
use crate::relation::upsert_keys::{ColumnSet, UpsertKeys};
use crate::relation::{AsOf, Operator, Relation, as_equi_join};

/// A join whose inputs are planned.
struct PlannedSides<'a> {
    relation: &'a Relation,
    join_type: JoinType,
    location: &'a TextRange,
    streams: [Stream; 2],
    spec: JoinSpec,
    /// The columns that the operator emits, with those of computed keys.
    columns: Vec<Column>,
    /// The steps that follow the operator.
    steps: Vec<Step>,
}

/// The bolt of a join, and the properties of its output.
struct JoinBolt {
    name: String,
    has_updates: bool,
    follows_watermark: bool,
}

/// If one side of a join is constant, returns the other side and the steps that perform the join.
fn as_constant_join<'r>(
    relation: &'r Relation,
    join_type: JoinType,
    on: &[Expression],
) -> Option<(&'r Relation, Vec<Step>)> {
    let [left, right] = &relation.inputs[..] else { return None };
    if on.iter().any(|condition| relation.reads_proctime(condition)) {
        return None;
    }
    let (left_width, right_width) = (left.width(), right.width());
    if !join_type.keeps_right()
        && let Some(rows) = constant_rows(right)
    {
        let on = Expression::conjunction(on.to_vec());
        let look_up = Step::LookUp { rows: rows.into(), on, join_type, width: right_width };
        return Some((left, vec![look_up]));
    }
    // The step puts the stream's columns first, so swap the sides and project back.
    let join_type = match join_type {
        JoinType::Inner => JoinType::Inner,
        JoinType::Right => JoinType::Left,
        _ => return None,
    };
    let rows = constant_rows(left)?.into();
    let swap = |at: usize| if at < left_width { at + right_width } else { at - left_width };
    let on = Expression::conjunction(
        on.iter().map(|condition| condition.remap_columns(&swap)).collect(),
    );
    let look_up = Step::LookUp { rows, on, join_type, width: left_width };
    Some((right, vec![look_up, project_columns(relation, &swap)]))
}

/// Returns the projection that reads each column `at` of a relation from input column `source(at)`.
fn project_columns(relation: &Relation, source: &dyn Fn(usize) -> usize) -> Step {
    let columns = relation.columns.iter().enumerate();
    Step::Project(columns.map(|(at, column)| Expression::column(source(at), column.ty)).collect())
}

/// Rejects processing time in conditions other than the bounds of an interval join.
fn check_clock_conditions(
    join: &Relation,
    on: &[Expression],
    residual: &[Expression],
    location: &TextRange,
) -> SqlResult {
    let keys =
        on.iter().filter(|condition| as_equi_join(condition, join.inputs[0].width()).is_some());
    if !keys.chain(residual).any(|condition| join.reads_proctime(condition)) {
        return Ok(());
    }
    let message = "a join on processing time needs a lower and an upper bound";
    let help = "join append-only inputs ON a.time BETWEEN b.time - INTERVAL '1' MINUTE AND b.time";
    fail_at(location, message, help)
}

impl PhysicalPlanner<'_> {
    /// Plans a join as a step, or as a temporal, window, interval, semi or regular join.
    pub(super) fn plan_join(&mut self, relation: &Relation, steps: &[Step]) -> PlanResult {
        let Operator::Join { join_type, ref on, ref as_of, ref location, .. } = relation.operator
        else {
            unreachable!("the relation is a join");
        };
        if as_of.is_none()
            && let Some((stream, join)) = as_constant_join(relation, join_type, on)
        {
            return self.plan(stream, &[&join, steps].concat());
        }
        let left_width = relation.inputs[0].width();
        let mut conditions = JoinConditions::new(on, left_width, as_of.as_ref());
        let [(left, left_keys), (right, right_keys)] = [0, 1]
            .map(|side| relation.inputs[side].clone().with_keys(conditions.keys[side].clone()));

        // A join passes its consumer's need for upserts on to its inputs.
        let takes_upserts = drops_update_before(steps) && join_type.has_right_columns();
        let needs = Vec::from_iter(takes_upserts.then_some(Step::DropUpdateBefore));
        let streams = match as_of {
            Some(_) => [self.plan(&left, &needs)?, self.plan_versions(&right, &[])?],
            None => [self.plan(&left, &needs)?, self.plan(&right, &needs)?],
        };
        let has_updates = streams.iter().any(|stream| stream.changes.has_updates);
        let follows_watermark = streams.iter().all(|stream| stream.changes.follows_watermark);

        let is_by_clock = on.iter().any(|condition| relation.reads_proctime(condition));
        let window_ends = conditions
            .window_ends(relation)
            .filter(|_| follows_watermark && relation.windowing(self.tables).is_some());
        // Look for the time bounds of an interval join. This removes them from the conditions, so
        // it works on a copy, which is adopted only if both inputs are append-only.
        let mut bounded = conditions.clone();
        let interval =
            match join_type.has_right_columns() && as_of.is_none() && window_ends.is_none() {
                true if is_by_clock => bounded.take_interval(relation, Role::Proctime),
                true if follows_watermark => bounded.take_interval(relation, Role::Rowtime),
                _ => None,
            };
        if !has_updates {
            conditions = bounded;
        } else if window_ends.is_some() || interval.is_some() {
            self.refuse_updates("a window join or interval join", location)?;
        }
        check_clock_conditions(relation, on, &conditions.residual, location)?;
        let (window_ends, interval) =
            if has_updates { (None, None) } else { (window_ends, interval) };
        let longest_interval = interval.as_ref().map(|bounds| bounds.upper[0].max(bounds.upper[1]));

        // Computed keys are appended to the columns of their side, which shifts the right side's
        // columns. A projection directly after the join removes them.
        let shifted = |at: usize| if at < left_width { at } else { at - left_width + left.width() };
        let mut columns = left.columns.clone();
        if join_type.has_right_columns() {
            columns.extend_from_slice(&right.columns);
        }
        let removal =
            (columns.len() != relation.width()).then(|| project_columns(relation, &shifted));
        let residual =
            conditions.residual.iter().map(|condition| condition.remap_columns(&shifted));
        conditions.null_safe.resize(left_keys.len(), false);
        let spec = JoinSpec {
            keys: [left_keys, right_keys],
            null_safe: conditions.null_safe,
            on: Expression::conjunction(residual.collect()),
            widths: [left.width(), right.width()],
        };
        let all_steps = removal.into_iter().chain(steps.to_vec()).collect();
        let sides = PlannedSides {
            relation,
            join_type,
            location,
            streams,
            spec,
            columns,
            steps: all_steps,
        };

        let bolt = match (as_of, window_ends, interval) {
            (Some(as_of), ..) => self.add_temporal_join(&sides, as_of),
            (_, Some(window_ends), _) => self.add_window_join(&sides, window_ends),
            (.., Some(bounds)) if is_by_clock => self.add_clock_join(&sides, &bounds),
            (.., Some(bounds)) => self.add_interval_join(&sides, &bounds),
            _ => self.add_unbounded_join(&sides),
        };
        self.add_state(
            &bolt.name,
            relation,
            longest_interval.or(bolt.follows_watermark.then_some(0)),
        );
        let changes = ChangelogTraits::inserts(relation.width())
            .with_updates(bolt.has_updates)
            .following_watermark(bolt.follows_watermark);
        Ok(Stream::new(bolt.name, changes, steps))
    }

    fn add_join_bolt(
        &mut self,
        name: &str,
        operator: OperatorDefinition,
        sides: &PlannedSides<'_>,
    ) -> String {
        let inputs = [0, 1].map(|side| sides.streams[side].by(&sides.spec.keys[side]));
        self.add_bolt(name, operator, &inputs, &sides.columns, &sides.steps)
    }

    fn add_temporal_join(&mut self, sides: &PlannedSides<'_>, as_of: &AsOf) -> JoinBolt {
        self.is_order_sensitive = true;
        let (spec, outer) = (sides.spec.clone(), sides.join_type.keeps_left());
        let join = TemporalJoin { spec, outer, times: as_of.times }.into();
        let ttl = self.ttl(None, Some(sides.location), StateContent::Versions);
        let name =
            self.add_join_bolt("versions", expiring(join, ttl, Renewal::CleanupTimer), sides);
        let ChangelogTraits { has_updates, follows_watermark, .. } = sides.streams[0].changes;
        JoinBolt { name, has_updates, follows_watermark }
    }

    fn add_window_join(&mut self, sides: &PlannedSides<'_>, window_ends: [usize; 2]) -> JoinBolt {
        let (zone, spec) = (sides.relation.window_zone(), sides.spec.clone());
        let join = WindowJoin { zone, spec, join_type: sides.join_type, window_ends };
        let name = self.add_join_bolt("join", join.into(), sides);
        JoinBolt { name, has_updates: false, follows_watermark: true }
    }

    fn add_interval_join(&mut self, sides: &PlannedSides<'_>, bounds: &IntervalBounds) -> JoinBolt {
        let (spec, join_type) = (sides.spec.clone(), sides.join_type);
        self.is_order_sensitive |= join_type != JoinType::Inner;
        let join =
            IntervalJoin { spec, join_type, times: Some(bounds.times), upper_bounds: bounds.upper };
        let name = self.add_join_bolt("join", join.into(), sides);
        JoinBolt { name, has_updates: false, follows_watermark: true }
    }

    /// Adds an interval join in processing time, which waits for no watermark.
    fn add_clock_join(&mut self, sides: &PlannedSides<'_>, bounds: &IntervalBounds) -> JoinBolt {
        self.is_order_sensitive = true;
        let (spec, join_type) = (sides.spec.clone(), sides.join_type);
        let join = IntervalJoin { spec, join_type, times: None, upper_bounds: bounds.upper };
        let name = self.add_join_bolt("join", join.into(), sides);
        JoinBolt { name, has_updates: false, follows_watermark: false }
    }

    /// Adds a join that stores all rows of both sides.
    fn add_unbounded_join(&mut self, sides: &PlannedSides<'_>) -> JoinBolt {
        let (spec, join_type) = (sides.spec.clone(), sides.join_type);
        let takes_upserts = drops_update_before(&sides.steps);
        let stored = [0, 1].map(|side| self.stored_side(sides, side));
        let operator = if join_type.has_right_columns() {
            let join = RegularJoin { spec, join_type, sides: stored, takes_upserts };
            let (result, join) = (join.batch_result(), join.into());
            // In a mini-batch, a row and its delete cancel out. That is wrong for upserts, where
            // the delete also removes the earlier versions of the row.
            if takes_upserts || self.feeds_deadline(sides.relation) {
                join
            } else {
                self.batched(join, result)
            }
        } else {
            SemiJoin { spec, is_anti: join_type == JoinType::Anti, sides: stored }.into()
        };
        let name = self.add_join_bolt("join", operator, sides);
        let has_updates = sides.streams.iter().any(|stream| stream.changes.has_updates)
            || !matches!(join_type, JoinType::Inner | JoinType::Semi);
        JoinBolt { name, has_updates, follows_watermark: false }
    }

    /// Chooses the time to live of one side of an unbounded join, and how it finds a stored row.
    fn stored_side(&mut self, sides: &PlannedSides<'_>, side: usize) -> JoinSide {
        let Relation { operator: Operator::Join { on, ttl: hints, read, .. }, inputs, .. } =
            sides.relation
        else {
            unreachable!("the relation is a join");
        };
        let ttl = self.ttl(hints[side], Some(sides.location), StateContent::JoinSide(side));
        let has_updates = sides.streams[side].changes.has_updates;
        let all_columns = (0..inputs[side].width()).collect();
        // This check plans probes, which must not repeat the check.
        let is_unstable = has_updates
            && !self.is_probe
            && !self
                .unstable_values(&inputs[side], &all_columns, Repetition::Retraction)
                .is_empty();
        // Finding a row by its key is slower than by the whole row. Both find the same row unless a
        // retraction is omitted, is lost, or differs from its row.
        let needs_key = |is_keyless: bool| {
            has_updates
                && (drops_update_before(&sides.steps)
                    || self.insert.settings.state_ttl.is_some() && !is_keyless
                    || is_unstable)
        };
        let key = self.upsert_keys().of_join_sides(inputs, on)[side].take();
        let mut stored = JoinSide::new(side, ttl.map(Ttl::new), None);
        stored.is_unstable = is_unstable;
        // Find the key of Flink's state map, whose hash decides the order of matches: an upsert key
        // if the join reads all of its columns, or else all columns that are read.
        if self.insert.target.is_some() {
            let start = side * inputs[0].width();
            let row: ColumnSet =
                (0..inputs[side].width()).filter(|at| read.contains(&(start + at))).collect();
            let keys = UpsertKeys { is_lenient: true, ..self.upsert_keys() }.of(&inputs[side]);
            let key = keys.iter().find(|key| key.is_subset(&row));
            stored.is_keyless = key.is_none();
            let hashed = key.unwrap_or(&row);
            stored.hashed = hashed.iter().map(|at| (*at, inputs[side].columns[*at].ty)).collect();
        }
        stored.row_key = key.filter(|_| needs_key(stored.is_keyless));
        stored
    }
}
