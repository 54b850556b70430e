//! The bounds of slices, and of the windows that consist of them.
//!
//! A slice is the time between two consecutive window ends. It is named by its end, which is also
//! the end of its first window. All bounds are local times.

use stormglass_api::value::Value;
use stormglass_sql_functions::datetime::zone::window_deadline;

use super::WindowAssigner;

/// The columns `window_start`, `window_end` and `window_time`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bound {
    Start,
    End,
    Time,
}

/// The slices and windows of a `GROUP BY`.
#[derive(Clone, PartialEq, Debug)]
pub struct Slicing {
    pub windows: WindowAssigner,
    /// The grouping columns other than the window bounds.
    pub partition: Vec<usize>,
    /// Per grouping column: the bound that it holds.
    pub key_bounds: Vec<Option<Bound>>,
    pub end_column: usize,
}

impl Slicing {
    /// Whether a slice can be in several windows.
    #[inline]
    pub fn is_shared(&self) -> bool {
        self.windows.size > self.windows.step
    }

    #[inline]
    pub(crate) fn slice_of(&self, row: &[Value]) -> i64 {
        row[self.end_column].as_int().unwrap_or(0)
    }

    /// Returns the watermark that completes the window with this end.
    #[inline]
    pub fn deadline(&self, end: i64) -> i64 {
        window_deadline(end, self.windows.zone)
    }

    /// Returns the start of the window with this end.
    pub(crate) fn start(&self, end: i64) -> i64 {
        let WindowAssigner { size, offset, is_cumulative, .. } = self.windows;
        if is_cumulative { end - 1 - (end - 1 - offset).rem_euclid(size) } else { end - size }
    }

    /// Returns the end of the last window of a slice.
    pub fn last_end(&self, slice: i64) -> i64 {
        let WindowAssigner { size, step, is_cumulative, .. } = self.windows;
        size + if is_cumulative { self.start(slice) } else { slice - step }
    }

    /// Returns the end of the first window of a slice that a watermark does not complete.
    pub(crate) fn first_open_end(&self, slice: i64, watermark: i64) -> Option<i64> {
        if self.deadline(slice) > watermark {
            return Some(slice);
        }
        let (step, last) = (self.windows.step, self.last_end(slice));
        let ends = std::iter::successors(Some(slice), |end| (*end < last).then(|| end + step));
        let mut ends = (self.deadline(last) > watermark).then_some(ends)?;
        ends.find(|end| self.deadline(*end) > watermark)
    }

    /// Writes the grouping columns of a window to `row`, given the values of the partition.
    pub(crate) fn write_key(&self, partition: &[Value], end: i64, row: &mut [Value]) {
        let (mut partition, zone) = (partition.iter(), self.windows.zone);
        for (value, bound) in row.iter_mut().zip(&self.key_bounds) {
            match bound {
                None => value.clone_from(partition.next().unwrap_or(&Value::Null)),
                Some(Bound::Start) => value.set(self.start(end).into()),
                Some(Bound::End) => value.set(end.into()),
                Some(Bound::Time) => {
                    value.set(zone.map_or(end - 1, |zone| zone.to_instant(end - 1)).into())
                }
            }
        }
    }
}
