//! Window joins and co-groups. Modeled on Flink's `JoinedStreams` and `CoGroupedStreams`: both
//! inputs go into the same windows.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use super::{Join, JoinInput};
use crate::component::{Bolt, BoltContext, Outcome};
use crate::operators::basic::project;
use crate::operators::bugs;
use crate::operators::window::{COLLECT, Window, WindowOperator};
use crate::time::{LateKind, Timer};
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

/// Joins tuples in windows, see [`Join::in_window`] and [`Join::co_group`].
#[derive(Clone, Debug)]
pub struct WindowJoin {
    /// The inputs and the join type.
    pub join: Join,
    /// Windows that collect `(side, fields)` pairs.
    pub windows: WindowOperator,
    /// Whether each window emits one row with two lists instead of one row per pair.
    pub is_co_group: bool,
}

const TIME_FIELDS: [&str; 3] = ["window_start", "window_end", "window_time"];

impl WindowJoin {
    pub(super) fn new(join: Join, window: Window, is_co_group: bool) -> WindowJoin {
        let windows = WindowOperator { window, aggregate: COLLECT };
        WindowJoin { join, windows, is_co_group }
    }

    /// Emits the rows of a window. `prefix` holds the window's key and bounds. `tuples` is a list
    /// of `(side, fields)` pairs, where side 0 is left and 1 is right.
    fn emit(&self, prefix: &[Value], tuples: &Value, cx: &mut dyn BoltContext) {
        let join = &self.join;
        let tuples_on = |wanted_side: i64| {
            let on_side = tuples.items().iter().filter_map(|entry| match entry.items() {
                [side, fields] if *side == Value::Int(wanted_side) => Some(fields),
                _ => None,
            });
            on_side.collect::<Vec<&Value>>()
        };
        let (left, right) = (tuples_on(0), tuples_on(1));
        if self.is_co_group {
            let unwrap_single = |fields: &&Value| match fields.items() {
                [field] => field.clone(),
                _ => (*fields).clone(),
            };
            let to_list = |tuples: &[&Value]| {
                Value::List(Arc::new(tuples.iter().map(unwrap_single).collect()))
            };
            return cx.emit(&[prefix, &[to_list(&left), to_list(&right)]].concat());
        }
        if left.is_empty() && join.kind.is_outer(1) && cx.bug(bugs::UNMATCHED_RIGHT_DROPPED) {
            return;
        }
        let mut emit = |sides| cx.emit(&join.output_row(prefix, &[], sides));
        for tuple in &left {
            right.iter().for_each(|right_tuple| emit([Some(*tuple), Some(*right_tuple)]));
        }
        if right.is_empty() && join.kind.is_outer(0) {
            left.iter().for_each(|tuple| emit([Some(*tuple), None]));
        }
        if left.is_empty() && join.kind.is_outer(1) {
            right.iter().for_each(|tuple| emit([None, Some(*tuple)]));
        }
    }
}

impl Bolt for WindowJoin {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn declare(&self, declarer: &mut Declarer) {
        let mut names = self.join.output_fields(&TIME_FIELDS);
        if self.is_co_group {
            names.truncate(self.join.inputs[0].keys.len() + TIME_FIELDS.len());
            names.extend(["left".into(), "right".into()]);
        }
        declarer.stream(&names.iter().map(|name| name.as_str()).collect::<Vec<_>>());
        self.join.declare_inputs(self.windows.window.domain, declarer);
        self.windows.declare(declarer);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.join.sides(tuple) {
            let JoinInput { keys, time: time_field, fields } = &self.join.inputs[side];
            let (key, fields) = (project(tuple, keys)?, project(tuple, fields)?);
            let fields = Value::List(Arc::new(fields));
            let (time, now) = self.windows.time_and_watermark(tuple, time_field, cx)?;
            let item = Value::List(Arc::new([Value::Int(side as i64), fields].into()));
            let gap = self.windows.window.gap(tuple)?;
            let (accepted, effects) = self.windows.insert(time, &item, gap, now, cx);
            if !accepted && time <= now {
                cx.late(LateKind::Dropped, time, tuple.values);
            }
            let emit = |prefix: Vec<Value>, tuples, cx: &mut dyn BoltContext| {
                self.emit(&prefix, &tuples, cx)
            };
            self.windows.apply_effects(effects, &key, cx, emit);
        }
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let effects = self.windows.on_timer(timer.at, cx);
        let emit =
            |prefix: Vec<Value>, tuples, cx: &mut dyn BoltContext| self.emit(&prefix, &tuples, cx);
        self.windows.apply_effects(effects, timer.key, cx, emit);
        Ok(())
    }
}
