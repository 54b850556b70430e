//! Windows: their assignment to rows, and the operators that aggregate them.
//!
//! Windows in event time are aggregated in [`slices`], whose bounds [`slicing`] computes.
//! [`processing_time`] aggregates processing-time windows. The bounds of [`sessions`] depend on the
//! rows.

use stormglass_sql_functions::datetime::zone::Zone;

pub mod processing_time;
pub mod sessions;
pub mod slices;
pub mod slicing;

/// Assigner for `TUMBLE`, `HOP` and `CUMULATE` windows. Lengths are in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WindowAssigner {
    pub size: i64,
    /// Distance between the ends of consecutive windows.
    pub step: i64,
    pub offset: i64,
    /// Whether windows share their start and grow by `step` (`CUMULATE`).
    pub is_cumulative: bool,
    /// Whether the query uses the older `GROUP BY` window syntax, which Flink runs with a different
    /// operator.
    pub in_group_by: bool,
    /// The zone of the bounds, if the times are instants and the zone is not UTC.
    pub zone: Option<Zone>,
}

impl WindowAssigner {
    /// Returns the only result of [`WindowAssigner::assign`], if the windows tumble in UTC.
    #[inline]
    pub(crate) fn tumbling_in_utc(&self, timestamp: i64) -> Option<(i64, i64)> {
        (self.size == self.step && self.zone.is_none()).then(|| {
            let start = timestamp - (timestamp - self.offset).rem_euclid(self.size);
            (start, start + self.size)
        })
    }

    /// Returns start and end of each window that contains `timestamp`.
    pub(crate) fn assign(&self, timestamp: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let WindowAssigner { size, step, offset, is_cumulative, zone, .. } = *self;
        let timestamp = zone.map_or(timestamp, |zone| zone.to_local(timestamp));
        let unit = if is_cumulative { size } else { step };
        let last_start = timestamp - (timestamp - offset).rem_euclid(unit);
        // The indices of the windows: cumulative ones share `last_start` and count up by their
        // ends, and hopping ones count back from the window that starts at `last_start`.
        let (first, count) = match is_cumulative {
            true => ((timestamp - last_start) / step, size / step),
            false if size == step => (0, 1),
            false => (0, (size - (timestamp - last_start) - 1).div_euclid(step) + 1),
        };
        (first..count).map(move |n| match is_cumulative {
            true => (last_start, last_start + (n + 1) * step),
            false => (last_start - n * step, last_start - n * step + size),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tumbling_windows_take_the_short_path() {
        for (size, offset, is_cumulative) in
            [(3, 0, false), (3, -1, false), (3, 2, true), (6, 0, false)]
        {
            let windows = WindowAssigner {
                size,
                step: 3,
                offset,
                is_cumulative,
                in_group_by: false,
                zone: None,
            };
            for time in -7..7 {
                let expected = windows.assign(time).filter(|_| size == 3);
                assert!(expected.eq(windows.tumbling_in_utc(time)));
            }
        }
    }
}
