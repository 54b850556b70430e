//! The pace of a topic: records arrive at a fixed rate or at their recorded times. With recorded
//! times, faults are placed in the periods in which records arrive.

use std::sync::Arc;

use serde::Serialize;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Between, Names};

/// Rule for the times at which the records of a topic arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a pace", plural = "paces")]
pub enum Pace {
    /// Evenly, at `rate`.
    Rate,
    /// At the timestamps of the records.
    Recorded,
}

/// The origin of the arrival times of a topic with [`Pace::Recorded`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PaceSource {
    /// The timestamps of records or of change events.
    Timestamps,
    /// The values of the column with this name.
    Column(String),
    /// No times: a bounded table is available from the start.
    Start,
    /// No times: the records are spread among those of the other topics.
    Spread,
}

/// Facts about an input that arrives at its recorded times. Empty for any other input.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct RecordedPace {
    /// The source of the times of each table or topic with [`Pace::Recorded`]. Empty unless one of
    /// them has times or state can expire.
    pub sources: Vec<(String, PaceSource)>,
    /// By table: the number of recorded times that were not used as arrival times, if that can
    /// change a result.
    pub unused_times: Vec<(String, u64)>,
    /// Time since 1970 at the start of the run, on the clock of the samples.
    pub epoch: Option<Span>,
    /// Time from the first recorded time to the last. The input can have another length.
    pub recorded: Span,
    /// The periods in which records arrive.
    pub busy: BusyTime,
}

impl RecordedPace {
    /// Arrival of the earliest recorded time. The job has started by then.
    pub const FIRST_ARRIVAL: Span = Span::secs(1);

    /// Whether the samples span too much time to simulate an idle cluster for all of it.
    pub fn is_long(&self) -> bool {
        self.recorded > Span::hours(1)
    }
}

/// The periods in which records arrive. Percentages of the input, as in `at = "20%"`, refer to this
/// time, because a fault during a long pause tests little. Without periods, all time is busy.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct BusyTime {
    /// For each period: the busy time before it, and its start.
    periods: Arc<[(Span, Instant)]>,
    total: Span,
    min_length: Span,
}

impl BusyTime {
    /// Time after a record that counts as busy, unless there are few records.
    const AFTER_RECORD: Span = Span::secs(1);

    /// Finds the busy periods in the sorted `arrivals`. `min_length` is the shortest input duration
    /// that leaves enough time for faults.
    pub fn new(arrivals: &[Instant], min_length: Span) -> BusyTime {
        // A gap longer than `max_gap` is a pause: only `max_gap` of it counts as busy, and the next
        // record starts a new period.
        let max_gap = min_length.scale(1, arrivals.len().max(1) as u64).max(Self::AFTER_RECORD);
        let mut periods = Vec::from_iter(arrivals.first().map(|first| (Span::ZERO, *first)));
        let mut total = Span::ZERO;
        for pair in arrivals.windows(2) {
            let gap = pair[1].since(pair[0]);
            total += gap.min(max_gap);
            if gap > max_gap {
                periods.push((total, pair[1]));
            }
        }
        BusyTime { periods: periods.into(), total, min_length }
    }

    /// Returns the time over which random faults are drawn, for an input of this duration.
    pub fn length(&self, duration: Span) -> Span {
        if self.periods.is_empty() { duration } else { self.total.max(self.min_length) }
    }

    /// Returns the time since the start of the run at which `part` of the `whole` input has passed.
    pub fn place(&self, part: Span, whole: Span) -> Span {
        let busy = self.total.scale(part.as_nanos(), whole.as_nanos().max(1));
        let begun = &self.periods[..self.periods.partition_point(|(before, _)| *before <= busy)];
        begun.last().map_or(part, |(before, start)| start.since(Instant::ZERO) + (busy - *before))
    }

    /// Reverses [`BusyTime::place`]. An instant in a pause counts as the end of that pause.
    pub fn part_at(&self, at: Instant, whole: Span) -> Span {
        let next = self.periods.partition_point(|(_, start)| *start <= at);
        let Some((before, start)) = self.periods.get(next.saturating_sub(1)) else {
            return at.since(Instant::ZERO);
        };
        let end = self.periods.get(next).map_or(self.total, |(before, _)| *before);
        whole.scale((*before + at.since(*start)).min(end).as_nanos(), self.total.as_nanos().max(1))
    }

    /// Returns the time since the start of the run at which half of the input has passed.
    pub fn middle(&self, duration: Span) -> Span {
        self.place(duration.scale(1, 2), duration)
    }

    /// Applies [`BusyTime::place`] to both ends of a range.
    pub fn place_range(&self, parts: Between<Span>, whole: Span) -> Between<Span> {
        Between { min: self.place(parts.min, whole), max: self.place(parts.max, whole) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_share_of_an_input_with_pauses_is_soon_after_a_record() {
        let seconds = [1, 2, 3, 90_000, 90_001, 500_000];
        let arrivals = seconds.map(|second| Instant::ZERO + Span::secs(second));
        let (busy, whole) = (BusyTime::new(&arrivals, Span::ZERO), Span::secs(500_000));
        let millis = [0, 30, 50, 70, 90, 100]
            .map(|percent| busy.place(whole.scale(percent, 100), whole).as_millis());
        assert_eq!(millis, [1_000, 2_500, 3_500, 90_000_500, 90_001_500, 500_000_000]);
        assert_eq!(busy.part_at(arrivals[3], whole), whole.scale(3, 5));
        assert_eq!(BusyTime::default().place(Span::secs(7), whole), Span::secs(7));
    }
}
