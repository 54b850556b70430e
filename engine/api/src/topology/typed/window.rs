//! Windows and window joins over typed records. Both collect the tuples of their inputs, and pass
//! them to a closure when a window fires, as Flink's `ProcessWindowFunction` does.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::adapters::{check_layouts, debug_as_type};
use super::record::{Data, Layout, Shape};
use super::{HasKey, Stream};
use crate::component::{Bolt, BoltContext, Outcome};
use crate::operators::join::check_key_lengths;
use crate::operators::window::{COLLECT, LATE, Window, WindowEffects, WindowOperator};
use crate::time::{LateKind, TimeDomain, Timer};
use crate::topology::stream::{DEFAULT_STREAM, Declarer};
use crate::tuple::Tuple;
use crate::value::Value;

/// The times of a window, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowBounds {
    /// The first millisecond.
    pub start: i64,
    /// The millisecond after its last. A later window must see `end - 1` as the time of a result.
    pub end: i64,
}

/// The contents of a window: pairs of the number of an input and the values of a tuple.
struct Contents<'a> {
    pairs: &'a [Value],
    layouts: &'a [Layout],
}

impl Contents<'_> {
    /// Returns the records of these inputs.
    fn records<T: Data>(&self, inputs: impl core::ops::RangeBounds<usize>) -> Outcome<Vec<T>> {
        let mut records = Vec::new();
        for pair in self.pairs {
            if let [Value::Int(input), values] = pair.items()
                && inputs.contains(&(*input as usize))
            {
                records.push(self.layouts[*input as usize].read(values.items())?);
            }
        }
        Ok(records)
    }
}

type Fire = dyn Fn(WindowBounds, Contents<'_>, &mut dyn BoltContext) -> Outcome + Send + Sync;

#[derive(Clone)]
struct WindowBolt {
    windows: WindowOperator,
    /// The field with the event time.
    time: SmolStr,
    /// By input.
    layouts: Vec<Layout>,
    output: Shape,
    fire: Arc<Fire>,
    /// The fields of the stream for late records. Without one, they are dropped.
    late: Option<Shape>,
    /// The number of key fields of each side of a join.
    key_lengths: [usize; 2],
}
debug_as_type!(WindowBolt);

impl WindowBolt {
    fn new<U: Data, I: IntoIterator<Item = U>>(
        (window, time): (Window, &str),
        layouts: Vec<Layout>,
        results: impl Fn(WindowBounds, Contents<'_>) -> Outcome<I> + Send + Sync + 'static,
    ) -> Self {
        let output = Shape::of::<U>();
        let fire: Arc<Fire> = Arc::new(move |bounds, contents, cx| {
            results(bounds, contents)?.into_iter().try_for_each(|record| {
                let mut row = Vec::new();
                output.write(&record, &mut row).map(|()| cx.emit(&row))
            })
        });
        let windows = WindowOperator { window, aggregate: COLLECT };
        WindowBolt {
            windows,
            time: time.into(),
            layouts,
            output,
            fire,
            late: None,
            key_lengths: [0; 2],
        }
    }

    fn apply(&self, mut effects: WindowEffects, cx: &mut dyn BoltContext) -> Outcome {
        let fired = core::mem::take(&mut effects.results);
        self.windows.apply_effects(effects, &[], cx, |_, _, _| {});
        fired.into_iter().try_for_each(|(start, end, pairs)| {
            let contents = Contents { pairs: pairs.items(), layouts: &self.layouts };
            (self.fire)(WindowBounds { start, end }, contents, cx)
        })
    }
}

impl Bolt for WindowBolt {
    fn declare(&self, declarer: &mut Declarer) {
        self.output.declare(DEFAULT_STREAM, declarer);
        if self.windows.window.domain == TimeDomain::Event {
            declarer.input_fields(.., &[&self.time]);
        }
        if let Some(shape) = self.late {
            shape.declare(LATE, declarer);
        }
        check_key_lengths(self.key_lengths, declarer);
        check_layouts(&self.layouts, declarer);
        self.windows.declare(declarer);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (time, now) = self.windows.time_and_watermark(tuple, &self.time, cx)?;
        let values = Value::List(Arc::new(tuple.values.into()));
        let pair = Value::List(Arc::new([Value::Int(tuple.input as i64), values].into()));
        let gap = self.windows.window.gap(tuple)?;
        let (is_accepted, effects) = self.windows.insert(time, &pair, gap, now, cx);
        if !is_accepted && time.saturating_add(self.windows.window.lateness) <= now {
            match (self.late, &self.layouts[tuple.input].positions) {
                (Some(_), Ok(fields)) => {
                    let record = fields.iter().map(|field| tuple.values[*field].clone());
                    cx.emit_to(LATE, &Vec::from_iter(record));
                }
                _ => cx.late(LateKind::Dropped, time, tuple.values),
            }
        }
        self.apply(effects, cx)
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.apply(self.windows.on_timer(timer.at, cx), cx)
    }

    fn may_keep_state_in_fields(&self) -> bool {
        false
    }
}

/// In these methods, `window` is a definition and the field that holds the event time of a record.
/// A record that is late for all its windows is dropped, and the report counts it.
impl<'a, T: Data, G> Stream<'a, T, G> {
    /// Adds a bolt that emits one result for each window of each key, from its records.
    pub fn window<U: Data>(
        &self,
        name: &str,
        tasks: u16,
        window: (Window, &str),
        result: impl Fn(WindowBounds, Vec<T>) -> U + Send + Sync + 'static,
    ) -> Stream<'a, U>
    where
        G: HasKey,
    {
        self.operator(name, tasks, self.window_bolt(window, result))
    }

    /// As [`window`](Self::window), and also returns the stream of the late records (Flink's
    /// `sideOutputLateData`).
    pub fn window_with_late<U: Data>(
        &self,
        name: &str,
        tasks: u16,
        window: (Window, &str),
        result: impl Fn(WindowBounds, Vec<T>) -> U + Send + Sync + 'static,
    ) -> (Stream<'a, U>, Stream<'a, T>)
    where
        G: HasKey,
    {
        let bolt = WindowBolt { late: Some(Shape::of::<T>()), ..self.window_bolt(window, result) };
        (self.operator(name, tasks, bolt), self.flow.stream(name, LATE))
    }

    fn window_bolt<U: Data>(
        &self,
        window: (Window, &str),
        result: impl Fn(WindowBounds, Vec<T>) -> U + Send + Sync + 'static,
    ) -> WindowBolt {
        WindowBolt::new(window, self.layouts(), move |bounds, contents| {
            Ok([result(bounds, contents.records(..)?)])
        })
    }

    /// Adds a bolt that gets the records of both streams in each window of each key. One of the two
    /// lists can be empty, so this also makes outer joins.
    pub fn co_group<R: Data, U: Data, I: IntoIterator<Item = U>>(
        &self,
        right: &Stream<'a, R, G>,
        name: &str,
        tasks: u16,
        window: (Window, &str),
        results: impl Fn(WindowBounds, Vec<T>, Vec<R>) -> I + Send + Sync + 'static,
    ) -> Stream<'a, U>
    where
        G: HasKey,
    {
        let (layouts, split) = ([self.layouts(), right.layouts()].concat(), self.sources.len());
        let bolt = WindowBolt::new(window, layouts, move |bounds, contents| {
            Ok(results(bounds, contents.records(..split)?, contents.records(split..)?))
        });
        let key_lengths = [self.key_fields().len(), right.key_fields().len()];
        self.add_join(right, name, tasks, WindowBolt { key_lengths, ..bolt });
        self.flow.stream(name, DEFAULT_STREAM)
    }

    /// Adds an inner join: a result for each pair of records with the same key in the same window.
    /// To join a stream with itself, use [`window`](Self::window).
    pub fn join<R: Data, U: Data>(
        &self,
        right: &Stream<'a, R, G>,
        name: &str,
        tasks: u16,
        window: (Window, &str),
        result: impl Fn(&T, &R) -> U + Send + Sync + 'static,
    ) -> Stream<'a, U>
    where
        G: HasKey,
    {
        self.co_group(right, name, tasks, window, move |_, lefts, rights| {
            let pairs = lefts.iter().flat_map(|left| rights.iter().map(move |right| (left, right)));
            Vec::from_iter(pairs.map(|(left, right)| result(left, right)))
        })
    }
}
