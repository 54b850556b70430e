//! Interval and temporal joins over typed records. Each is the built-in operator, followed by a
//! bolt called `NAME-result` that passes the two sides of a row to a closure.

use alloc::format;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::adapters::Converter;
use super::record::{Data, Shape, from_values};
use super::{HasKey, Stream};
use crate::component::{Bolt, Outcome};
use crate::operators::join::{Join, JoinInput, JoinKind};
use crate::topology::stream::DEFAULT_STREAM;
use crate::tuple::Tuple;
use crate::value::Value;

/// In these methods, `time` is the field that holds the event time in the records of both streams.
/// A record that is behind the watermark is dropped, and the report counts it.
impl<'a, T: Data, G> Stream<'a, T, G> {
    /// Adds an inner join with the records of the same key that are `interval` milliseconds later,
    /// or earlier if that is negative (Flink's `intervalJoin`).
    pub fn interval_join<R: Data, U: Data>(
        &self,
        right: &Stream<'a, R, G>,
        name: &str,
        tasks: u16,
        (interval, time): (RangeInclusive<i64>, &str),
        result: impl Fn(T, R) -> U + Send + Sync + 'static,
    ) -> Stream<'a, U>
    where
        G: HasKey,
    {
        let join = Join::new(self.join_input(time), right.join_input(time));
        self.add_join(right, name, tasks, join.between(*interval.start(), *interval.end()));
        self.join_results(name, tasks, move |left, right| Ok(result(left, from_values(right)?)))
    }

    /// Adds a left join with the record of `table` that was the latest of its key at the event time
    /// of each record (Flink's temporal join). The order of arrival does not change the result.
    pub fn temporal_join<R: Data, U: Data>(
        &self,
        table: &Stream<'a, R, G>,
        name: &str,
        tasks: u16,
        time: &str,
        result: impl Fn(T, Option<R>) -> U + Send + Sync + 'static,
    ) -> Stream<'a, U>
    where
        G: HasKey,
    {
        let join = Join::new(self.join_input(time), table.join_input(time));
        self.add_join(table, name, tasks, join.kind(JoinKind::Left).as_of());
        self.join_results(name, tasks, move |left, right| {
            // A record has at least its event time.
            let is_matched = right.iter().any(|value| *value != Value::Null);
            Ok(result(left, if is_matched { Some(from_values(right)?) } else { None }))
        })
    }

    fn join_input(&self, time: &str) -> JoinInput {
        let (keys, fields) = (self.key_fields().to_vec(), Shape::of::<T>().fields());
        JoinInput { keys, time: time.into(), fields }
    }

    pub(super) fn add_join<R: Data>(
        &self,
        right: &Stream<'a, R, G>,
        name: &str,
        tasks: u16,
        bolt: impl Bolt + 'static,
    ) {
        let mut builder = self.flow.builder.borrow_mut();
        let component = builder.bolt(name, bolt, tasks);
        self.subscribe(component);
        right.subscribe(component);
    }

    /// Reads the rows of a join: the key, the time, a `T`, and the values of the right side.
    fn join_results<U: Data>(
        &self,
        join: &str,
        tasks: u16,
        result: impl Fn(T, &[Value]) -> Outcome<U> + Send + Sync + 'static,
    ) -> Stream<'a, U> {
        let (start, width) = (self.key_fields().len() + 1, Shape::of::<T>().len());
        let output = Shape::of::<U>();
        let bolt = Converter::new(output.fields(), Vec::new(), move |tuple: &Tuple<'_>, row| {
            let (left, right) = tuple.values[start..].split_at(width);
            output.write(&result(from_values(left)?, right)?, row)
        });
        let rows = self.flow.stream::<T>(join, DEFAULT_STREAM).forward();
        rows.operator(&format!("{join}-result"), tasks, bolt)
    }
}
