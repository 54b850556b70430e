//! Joins of the tuples in a window, and co-groups. Rules after Flink's `JoinedStreams` and
//! `CoGroupedStreams`: both inputs go into the same windows.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Join, Reader, list};
use crate::api::component::{Bolt, BoltContext, Outcome};
use crate::api::stream::Declarer;
use crate::api::time::{LateKind, Timer};
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::window::{COLLECT, OpenWindows, Window};

/// Joins tuples in windows, see [`Join::in_window`] and [`Join::co_group`].
#[derive(Clone, Debug)]
pub struct WindowJoin {
    reader: Reader,
    /// They collect pairs of side and fields.
    windows: OpenWindows,
    groups: bool,
}

const TIMES: [&str; 3] = ["window_start", "window_end", "window_time"];

impl WindowJoin {
    pub(super) fn new(join: Join, window: Window, groups: bool) -> WindowJoin {
        let windows = OpenWindows { window, aggregate: COLLECT };
        WindowJoin { reader: Reader::new(join), windows, groups }
    }

    /// The rows of a window. `head` is its key and its bounds.
    fn emit(&self, head: &[Value], tuples: &Value, cx: &mut dyn BoltContext) {
        let join = &self.reader.join;
        let side = |side: i64| {
            let of_side = list(tuples).iter().map(list).filter(move |of| of[0] == Value::Int(side));
            of_side.map(|of| &of[1]).collect::<Vec<&Value>>()
        };
        let (left, right) = (side(0), side(1));
        if self.groups {
            let one = |fields: &&Value| match list(fields) {
                [field] => field.clone(),
                _ => (*fields).clone(),
            };
            let all = |of: &[&Value]| Value::List(Arc::new(of.iter().map(one).collect()));
            return cx.emit(&[head, &[all(&left), all(&right)]].concat());
        }
        let mut emit = |both| cx.emit(&join.row(head, &[], both));
        for one in &left {
            right.iter().for_each(|other| emit([Some(*one), Some(*other)]));
        }
        if right.is_empty() && join.kind.keeps(0) {
            left.iter().for_each(|one| emit([Some(*one), None]));
        }
        if left.is_empty() && join.kind.keeps(1) {
            right.iter().for_each(|one| emit([None, Some(*one)]));
        }
    }
}

impl Bolt for WindowJoin {
    fn declare(&self, declarer: &mut Declarer) {
        let mut names = self.reader.join.names(&TIMES);
        if self.groups {
            names.truncate(self.reader.join.inputs[0].keys.len() + TIMES.len());
            names.extend(["left".into(), "right".into()]);
        }
        declarer.stream(&names.iter().map(|name| name.as_str()).collect::<Vec<_>>());
        self.reader.join.declare_inputs(declarer);
        self.windows.declare(declarer);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        for side in self.reader.join.sides(tuple) {
            let one = self.reader.read(tuple, side)?;
            let name = &self.reader.join.inputs[side].time;
            let (time, now) = self.windows.time((&Value::Int(one.time), name), cx)?;
            let item = Value::List(Arc::new([Value::Int(side as i64), one.fields].into()));
            let gap = self.windows.window.gap(tuple)?;
            let (counts, effects) = self.windows.insert((time, &item), gap, now, cx);
            if !counts && time <= now {
                cx.late(LateKind::Dropped, time, tuple.values);
            }
            let emit = |head: Vec<Value>, all, cx: &mut dyn BoltContext| self.emit(&head, &all, cx);
            self.windows.conclude(effects, &one.key, cx, emit);
        }
        Ok(())
    }

    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let effects = self.windows.ring(timer.at, cx);
        let emit = |head: Vec<Value>, all, cx: &mut dyn BoltContext| self.emit(&head, &all, cx);
        self.windows.conclude(effects, timer.key, cx, emit);
        Ok(())
    }
}
