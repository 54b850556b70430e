//! Models each of Flink's keyed SQL operators: its key, and the names and types of its states.
//!
//! Each `plan_*` method plans the inputs of a relation, adds Flink's operator, and returns the
//! resulting `Flow`. `needed` holds the columns that later operators read, and `bolt` names the
//! bolt of the built-in engine that keeps the same state.

use std::collections::BTreeSet;

use stormglass_sim::time::Span;
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::column::{Role, has_window};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::state::SqlCell;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::physical::facts::TracedOperator;
use stormglass_sql_plan::physical::state_fields::{AccumulatorRow, StateField};
use stormglass_sql_plan::relation::clock_windows::ClockWindows;
use stormglass_sql_plan::relation::slicing::find_slicing;
use stormglass_sql_plan::relation::upsert_keys::{
    ColumnSet, UpsertKeys, columns_read, is_constant,
};
use stormglass_sql_plan::relation::{Operator, Relation, as_equi_join};

use super::{Flow, GraphPlanner, PendingWindow, needed_of, operator, state};
use crate::upgrade::graph::OperatorKind::*;
use crate::upgrade::graph::{FlinkOperator, OperatorKind, StateShape};

/// Returns grouping columns without the constant that sends all rows to one of our tasks.
fn variable(input: &Relation, key: &[usize]) -> Vec<usize> {
    key.iter().copied().filter(|at| !is_constant(input, *at)).collect()
}

fn arguments(call: &AggregateCall) -> impl Iterator<Item = &Expression> {
    call.args.iter().filter(|arg| arg.as_literal().is_none()).chain(&call.filter)
}

impl GraphPlanner<'_> {
    /// Plans a window table function. If an aggregate follows, that operator assigns the windows,
    /// and none is added here.
    pub(super) fn plan_windows(
        &mut self,
        relation: &Relation,
        time: usize,
        bolt: &str,
        needed: &ColumnSet,
        is_aggregated: bool,
    ) -> Flow {
        let input = &relation.inputs[0];
        let (partition, shape, rule) = match &relation.operator {
            Operator::Sessions { partition, gap, .. } => {
                let rule = format!("SESSION {}", Span::millis(*gap as u64));
                (&partition[..], StateShape::Plain, Some(rule))
            }
            Operator::Step(Step::Windows(_, windows)) => {
                (&[][..], StateShape::Windows(*windows), None)
            }
            _ => unreachable!("the relation assigns windows"),
        };
        let key = variable(input, partition);
        let read = needed_of(input, needed, key.iter().copied().chain([time]));
        let mut flow = self.plan(input, &read, false);
        if is_aggregated {
            let layout =
                self.keyed(OperatorKind::default(), bolt, &flow, &key, partition).bolts.remove(0);
            flow.window = Some(PendingWindow { time: flow.copies[time], shape, rule, layout });
            flow.append(relation);
            return flow;
        }
        let mut fields = self.project(&mut flow, &read);
        let mut new = FlinkOperator { shape, ..operator(WindowTableFunction) };
        if rule.is_some() {
            new = self.keyed(new.kind, bolt, &flow, &fields, partition);
            new.states = vec![state("session-rows", "map", flow.fields(&fields))];
            new.rules.extend(rule);
        }
        self.add(&mut flow, new);
        flow.append(relation);
        fields.extend(input.width()..relation.width());
        flow.set_fields(&fields);
        flow
    }

    /// Plans a group or window aggregation, in two phases where Flink would split it.
    pub(super) fn plan_group(
        &mut self,
        relation: &Relation,
        needed: &ColumnSet,
        traced: Option<&TracedOperator>,
    ) -> Flow {
        let Operator::Group { keys, calls, ttl, .. } = &relation.operator else { unreachable!() };
        let (input, settings) = (&relation.inputs[0], &self.insert.settings);
        let (bolt, clock) =
            (traced.map_or("", |stage| &stage.component), ClockWindows::find(relation));
        let is_windowed =
            clock.is_some() || traced.is_some_and(|stage| stage.changes.follows_watermark);
        let used_calls: Vec<_> =
            (0..calls.len()).filter(|at| needed.contains(&(keys.len() + at))).collect();
        let args: Vec<_> = used_calls.iter().flat_map(|at| arguments(&calls[*at])).collect();
        let mut key = variable(input, keys);
        let read = args.iter().flat_map(|arg| columns_read(arg)).chain(key.clone()).collect();
        let mut flow = self.plan(input, &read, is_windowed);
        let window = flow.window.take();
        let is_bound = |at: &mut usize| window.is_some() && input.columns[*at].role != Role::Plain;
        let bounds: Vec<usize> = key.extract_if(.., is_bound).collect();
        let shape = window.as_ref().map(|window| window.shape.clone()).unwrap_or_default();
        let (hops, is_old_syntax) = match shape {
            StateShape::Windows(windows) => {
                (windows.size != windows.step && !windows.is_cumulative, windows.in_group_by)
            }
            _ => (false, false),
        };
        // Flink needs no `Calc` if the aggregate reads exactly the fields of its input.
        let fields =
            key.iter().map(|at| flow.copies[*at]).chain(args.iter().map(|arg| flow.copy(arg)));
        let mut copied = BTreeSet::new();
        let mut in_order = Vec::from_iter(fields.chain(window.as_ref().map(|window| window.time)));
        in_order.retain(|field| copied.insert(*field));
        // A projection that only reorders fields is kept only on top of a window table function.
        if window.is_none() || is_old_syntax || clock.is_some() {
            in_order = Vec::from_iter(copied);
        }
        // Without a projection, the key has the order of the input and not that of `GROUP BY`.
        let reads_all = in_order.into_iter().eq((0..flow.width).map(Some));
        if reads_all {
            key.sort_by_key(|at| flow.copies[*at]);
        }
        let mut projection = flow.fields(&key);
        projection.extend(args.iter().map(|arg| StateField::of(arg, &flow.columns)));
        if !reads_all || !flow.filters.is_empty() {
            self.add_calc(&mut flow, projection);
        }
        let is_session = window.as_ref().is_some_and(|window| window.rule.is_some());
        let stores_rows = is_session || clock.is_some();
        let can_split = !settings.is_one_phase && calls.iter().all(AggregateCall::can_merge);
        let (local, kind) = match is_windowed {
            true if is_old_syntax => (None, GroupWindowAggregate),
            true if can_split && !stores_rows => {
                (Some(LocalWindowAggregate), GlobalWindowAggregate)
            }
            true => (None, WindowAggregate),
            false if can_split && settings.mini_batch().is_some() => {
                (Some(LocalGroupAggregate), GlobalGroupAggregate)
            }
            false => (None, GroupAggregate),
        };
        let has_slices = hops && !is_old_syntax;
        let accumulators =
            AccumulatorRow::new(calls, &used_calls, &flow.columns, flow.has_updates, has_slices);
        if let Some(local) = local {
            let projection = [flow.fields(&key), accumulators.fields.clone()].concat();
            self.add(
                &mut flow,
                FlinkOperator { projection, shape: shape.clone(), ..operator(local) },
            );
        }
        let mut new = self.keyed(kind, bolt, &flow, &key, &key);
        let (state_name, state_kind) = match is_windowed {
            true if is_session || is_old_syntax => ("window-aggs", "value per window"),
            true => ("window-aggs", "value per slice"),
            false => ("accState", "value"),
        };
        new.states = vec![state(state_name, state_kind, accumulators.fields.clone())];
        new.is_recorded =
            !is_old_syntax && clock.is_none() && calls.iter().all(AggregateCall::merges_slices);
        // Describe where our bolt keeps this state, so that it can be transferred to the new job.
        let layout = &mut new.bolts[0];
        layout.slicing = find_slicing(relation)
            .map(|(slicing, ..)| slicing)
            .filter(|_| self.has_cell(bolt, SqlCell::Slices));
        let our_key = layout.slicing.as_ref().map_or(keys, |slicing| &slicing.partition);
        layout.key = our_key
            .iter()
            .map(|at| key.iter().chain(&bounds).position(|other| other == at))
            .collect();
        (layout.accumulators, layout.ttl) = (accumulators, ttl.or(layout.ttl));
        if let Some(window) = window
            && stores_rows
        {
            new.rules.extend(window.rule);
            *layout = window.layout;
            layout.recomputes = true;
            if let Some(clock) = clock {
                (layout.name, layout.key) =
                    (bolt.into(), (0..clock.partition.len()).map(Some).collect());
                layout.rows[0].0.truncate(clock.input.width());
            }
        }
        self.add(&mut flow, FlinkOperator { shape, ..new });
        // The operator emits the key, the used aggregates, and then the window bounds.
        let results = calls.iter().map(|call| StateField::of_call(call, &flow.columns));
        flow.columns = flow.fields(keys).into_iter().chain(results).collect();
        let column = |at: &usize| keys.iter().position(|other| other == at);
        let mut fields: Vec<usize> = key.iter().filter_map(column).collect();
        fields.extend(used_calls.iter().map(|at| keys.len() + at));
        fields.extend(ColumnSet::from_iter(bounds).iter().filter_map(column));
        flow.set_fields(&fields);
        flow
    }

    pub(super) fn plan_join(
        &mut self,
        relation: &Relation,
        needed: &ColumnSet,
        bolt: &str,
    ) -> Flow {
        let Operator::Join { join_type, on, as_of, .. } = &relation.operator else {
            unreachable!()
        };
        let left_width = relation.inputs[0].width();
        let (mut keys, mut conditions) = ([Vec::new(), Vec::new()], Vec::new());
        for (at, condition) in on.iter().enumerate() {
            let is_key = as_of.as_ref().is_none_or(|as_of| as_of.keys.contains(&at));
            match as_equi_join(condition, left_width).filter(|_| is_key) {
                Some((left, right, _)) => {
                    keys[0].push(left);
                    keys[1].push(right);
                }
                None => conditions.push(condition),
            }
        }
        let mut read = needed.clone();
        read.extend(conditions.iter().flat_map(|condition| columns_read(condition)));
        let sides = [0, 1].map(|side| {
            let input = &relation.inputs[side];
            let side_columns =
                read.iter().filter_map(|at| at.checked_sub(side * left_width)).collect();
            let mut side_columns =
                needed_of(input, &side_columns, as_of.as_ref().map(|as_of| as_of.times[side]));
            let (input, key) = input.clone().with_keys(keys[side].clone());
            side_columns.extend(variable(&input, &key));
            let mut flow = self.plan(&input, &side_columns, false);
            let stored = self.project(&mut flow, &side_columns);
            (flow, stored, key)
        });
        let [(left, left_stored, left_key), (right, right_stored, right_key)] = &sides;
        // Our plan joins constant rows in the bolt of the other input.
        let has_constants = relation.inputs.iter().any(|input| input.scanned_tables().is_empty());
        let bolt = if has_constants { "" } else { bolt };
        let is_windowed = relation.inputs.iter().all(|input| has_window(&input.columns))
            && self.topology.find(bolt).is_some_and(|component| {
                component.timing.watermark_slot.is_some() && component.timing.timer_slot == Some(2)
            });
        let (kind, state_names) = match as_of {
            Some(_) => (TemporalJoin, ["left", "right"]),
            None if self.has_cell(bolt, SqlCell::LeftCleanup) => {
                (IntervalJoin, ["IntervalJoinLeftCache", "IntervalJoinRightCache"])
            }
            None if is_windowed => (WindowJoin, ["left-records", "right-records"]),
            None => (Join, ["left-records", "right-records"]),
        };
        let mut new = self.keyed(kind, bolt, left, left_stored, left_key);
        new.bolts[0].rows.push((right.columns.clone(), right_stored.clone()));
        for (field, other) in new.key.iter_mut().flatten().zip(right.fields(right_key)) {
            field.meaning += &format!(" = {}", other.meaning);
        }
        let is_semi = !join_type.has_right_columns();
        // Flink stores the left rows of a semi join like those of an outer join.
        let counts_matches = |side: usize| join_type.keeps(side) || is_semi && side == 0;
        let upsert_keys = UpsertKeys { tables: &self.job.tables, is_lenient: false };
        for (side, (flow, stored, key)) in sides.iter().enumerate() {
            let unique = upsert_keys.of(&relation.inputs[side]);
            let is_unique = |columns: &[usize]| {
                unique.iter().any(|key| key.iter().all(|at| columns.contains(at)))
            };
            // Flink chooses the state layout of a regular join by the unique keys of its input.
            let [plain, counting] = match kind {
                WindowJoin => ["list"; 2],
                Join if is_unique(key) => ["value", "value with match count"],
                Join if is_unique(stored) => ["map by key", "map by key with match counts"],
                Join => ["map", "map with match counts"],
                _ => ["map"; 2],
            };
            let layout = if counts_matches(side) { counting } else { plain };
            new.states.push(state(state_names[side], layout, flow.fields(stored)));
        }
        new.is_recorded = matches!(kind, Join | IntervalJoin)
            && !(is_semi || has_constants || left.has_updates || right.has_updates);
        let mut flow = Flow { from: [&left.from[..], &right.from].concat(), ..Flow::default() };
        flow.has_updates = left.has_updates || right.has_updates;
        for (side, (input, ..)) in sides.iter().enumerate() {
            let width = relation.inputs[side].width();
            let padded = |field: &StateField| {
                field.clone().not_null(field.is_not_null && !counts_matches(1 - side))
            };
            flow.columns.extend(input.columns[..width].iter().map(padded));
            flow.copies.extend(input.copies[..width].iter().map(|at| Some(flow.width + (*at)?)));
            flow.width += if is_semi && side == 1 { 0 } else { input.width };
        }
        new.rules.extend(conditions.iter().map(|term| StateField::of(term, &flow.columns).meaning));
        if *join_type == JoinType::Anti {
            new.rules.insert("NOT EXISTS".to_string());
        }
        if join_type.keeps_left() {
            new.rules.insert("LEFT JOIN".to_string());
        }
        if join_type.keeps_right() {
            new.rules.insert("RIGHT JOIN".to_string());
        }
        flow.columns.truncate(relation.width());
        flow.copies.truncate(relation.width());
        self.add(&mut flow, new);
        flow
    }

    pub(super) fn plan_rank(
        &mut self,
        relation: &Relation,
        needed: &ColumnSet,
        bolt: &str,
    ) -> Flow {
        let Operator::Rank { partition, order, to, .. } = &relation.operator else {
            unreachable!()
        };
        let (input, sorted) = (
            &relation.inputs[0],
            Vec::from_iter(order.iter().map(|sort_column| sort_column.column)),
        );
        let read = needed_of(input, needed, [variable(input, partition), sorted.clone()].concat());
        let mut flow = self.plan(input, &read, false);
        let mut stored = self.project(&mut flow, &read);
        let (row, sort_key) = (flow.fields(&stored), flow.fields(&sorted));
        let map_entry = [&sort_key[..], &row].concat();
        let waits = self.topology.find(bolt).is_some_and(|bolt| bolt.timing.timer_slot.is_some());
        // A bolt that stores a single row is a deduplication; any other is a top-N.
        let (kind, saved) = match self.has_cell(bolt, SqlCell::Row) {
            true if order[0].descending => (Deduplicate, state("deduplicate-state", "value", row)),
            true if waits => (Deduplicate, state("waiting-to-emit-on-timer", "value", row)),
            true => {
                let seen = vec![StateField::new("TRUE", "BOOLEAN")];
                (Deduplicate, state("deduplicate-state", "value", seen))
            }
            false if waits => (WindowRank, state("window_rank", "map", map_entry)),
            false if flow.has_updates => (Rank, state("data-state", "map", map_entry)),
            false if *to == 1 => (Rank, state("Top1-Rank-State", "value", row)),
            false => (Rank, state("data-state-with-append", "map", map_entry)),
        };
        // The key has the order of the input.
        let key = Vec::from_iter(ColumnSet::from_iter(variable(input, partition)));
        let mut new = self.keyed(kind, bolt, &flow, &stored, &key);
        new.bolts[0].key =
            partition.iter().map(|at| key.iter().position(|other| other == at)).collect();
        new.bolts[0].order.clone_from(order);
        new.states = vec![saved];
        new.is_recorded = kind != WindowRank && !flow.has_updates;
        if kind != WindowRank {
            new.shape = StateShape::Rows(*to);
        }
        if kind == Rank && flow.has_updates {
            // The comparator is a part of this state's type.
            let directions =
                order.iter().map(|sort_column| if sort_column.descending { "DESC" } else { "ASC" });
            let fields = directions.map(|direction| StateField::new("", direction)).collect();
            new.states.push(state("sorted-map", "sorted map", fields));
        }
        new.rules.insert(format!("top {to}"));
        for (sort_column, field) in order.iter().zip(sort_key) {
            let direction = if sort_column.descending { "DESC" } else { "ASC" };
            new.rules.insert(format!("ORDER BY {} {direction}", field.meaning));
        }
        self.add(&mut flow, new);
        flow.columns.push(StateField::new("ROW_NUMBER()", "BIGINT").not_null(true));
        stored.extend(needed.get(&input.width()).filter(|_| *to > 1));
        flow.set_fields(&stored);
        flow
    }

    pub(super) fn plan_over(
        &mut self,
        relation: &Relation,
        needed: &ColumnSet,
        bolt: &str,
    ) -> Flow {
        let Operator::Over { partition, order, calls, frame, .. } = &relation.operator else {
            unreachable!()
        };
        let input = &relation.inputs[0];
        let args: Vec<_> = calls.iter().flat_map(arguments).collect();
        let read = args.iter().flat_map(|arg| columns_read(arg)).chain(variable(input, partition));
        let read = needed_of(
            input,
            needed,
            read.chain(order.iter().map(|sort_column| sort_column.column)),
        );
        let mut flow = self.plan(input, &read, false);
        if args.iter().any(|arg| arg.as_column().is_none()) {
            flow.copies.fill(None);
        }
        let mut stored = self.project(&mut flow, &read);
        let mut new = self.keyed(OverAggregate, bolt, &flow, &stored, partition);
        let (all_calls, is_bounded) = (Vec::from_iter(0..calls.len()), frame.preceding.is_some());
        let accumulators = AccumulatorRow::new(calls, &all_calls, &flow.columns, is_bounded, false);
        new.states = vec![
            state("accState", "value", accumulators.fields.clone()),
            state("inputState", "map", flow.fields(&stored)),
        ];
        (new.bolts[0].accumulators, new.bolts[0].recomputes) = (accumulators, is_bounded);
        let unit = if frame.by_rows { "rows" } else { "ms" };
        new.rules.extend(frame.preceding.map(|length| format!("{length} {unit} PRECEDING")));
        if let Some(rows) = frame.preceding
            && frame.by_rows
        {
            (new.shape, new.is_recorded) = (StateShape::Rows(rows.saturating_add(1)), true);
        }
        self.add(&mut flow, new);
        for call in calls {
            flow.columns.push(StateField::of_call(call, &flow.columns));
        }
        stored.extend(input.width()..relation.width());
        flow.set_fields(&stored);
        // A `Calc` computes a sum or an average from a count and a sum.
        use stormglass_sql_functions::aggregate::Aggregate::{Average, Sum};
        flow.width += calls.iter().filter(|call| matches!(call.function, Sum | Average)).count();
        flow
    }

    /// Plans a pattern or a sort. Both store whole rows.
    pub(super) fn plan_ordered(&mut self, relation: &Relation, bolt: &str) -> Flow {
        let input = &relation.inputs[0];
        let columns = variable(input, &Vec::from_iter(0..input.width())).into_iter().collect();
        let mut flow = self.plan(input, &columns, false);
        let stored = self.project(&mut flow, &columns);
        let Operator::Match(pattern, _) = &relation.operator else {
            let mut new = self.keyed(TemporalSort, bolt, &flow, &stored, &[]);
            new.states = vec![state("dataState", "map", flow.fields(&stored))];
            self.add(&mut flow, new);
            return flow;
        };
        // The bolt with the state stands before that of the measures.
        let topology = self.topology;
        let bolt = topology
            .find(bolt)
            .map_or("", |component| &topology.component(component.inputs[0].from).name);
        let mut new = self.keyed(Match, bolt, &flow, &stored, &pattern.partition);
        if pattern.is_event_time {
            // The shuffle comes before this operator, and the pattern is chained to it.
            let key = new.key.clone();
            self.add(&mut flow, FlinkOperator { key, ..operator(StreamRecordTimestampInserter) });
        }
        new.states = vec![state("sharedBuffer-events", "map", flow.fields(&stored))];
        let mut variables = Vec::new();
        for stage in &pattern.stages {
            let (least, most) = stage.times;
            let most = most.map(|most| most.to_string()).unwrap_or_default();
            let lazy = if stage.greedy { "" } else { "?" };
            variables.push((stage.name.clone(), format!("{{{least},{most}}}{lazy}")));
            if let Some(condition) = &stage.condition {
                let mut row = flow.columns.clone();
                row.extend(
                    (0..condition.refs.len()).map(|at| StateField::new(format!("${at}"), "")),
                );
                let condition = StateField::of(&condition.expression, &row).meaning;
                new.rules.insert(format!("{} AS {condition}", stage.name));
            }
        }
        new.rules
            .extend(pattern.within.map(|millis| format!("WITHIN {}", Span::millis(millis as u64))));
        (new.shape, new.is_recorded) = (StateShape::Pattern(variables), true);
        self.add(&mut flow, new);
        flow.columns.clear();
        flow.append(relation);
        flow.set_fields(&Vec::from_iter(0..relation.width()));
        flow
    }
}
