//! Detects a backlog that grows while input arrives: at the broker, in a channel, or between a sink
//! and its readers.
//!
//! The measure is the age of the records that leave a queue. If that age grows by a third of a
//! second per second, the queue's throughput is two thirds of its input rate.

use stormglass_api::ids::TaskId;
use stormglass_api::log::InitialBacklog;
use stormglass_api::topology::Topology;
use stormglass_sim::time::{Instant, Span};

use crate::outcome::account::share_ppm;

/// Number of equal periods into which the duration of the input is divided.
const PERIODS: usize = 8;
/// Number of consecutive periods at the end in which the age must have grown.
const MIN_RISES: usize = 4;
/// Minimum growth from one period to the next, in percent of the time.
const MIN_GROWTH_PERCENT: u64 = 1;
/// Minimum growth over all these periods.
const MIN_GROWTH: Span = Span::secs(1);

#[derive(Clone, Copy, Debug)]
struct AgeSample {
    at: Instant,
    age: Span,
}

/// The oldest record that has left one queue, by period.
#[derive(Clone, Debug, Default)]
struct QueueAges([Option<AgeSample>; PERIODS]);

/// A steady growth of the age of records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BacklogGrowth {
    /// The queue's throughput as a share of its input rate, in millionths.
    pub passed_ppm: u64,
    /// Age at the end of the input.
    pub age: Span,
}

impl QueueAges {
    fn record(&mut self, period: usize, now: Instant, age: Span) {
        if self.0[period].is_none_or(|oldest| age > oldest.age) {
            self.0[period] = Some(AgeSample { at: now, age });
        }
    }

    /// Returns the growth if the age has risen in at least `MIN_RISES` periods in a row up to the
    /// end, and in total by at least `MIN_GROWTH` plus `jitter`.
    fn growth(&self, jitter: Span) -> Option<BacklogGrowth> {
        let last = self.0[PERIODS - 1].or(self.0[PERIODS - 2])?;
        let (mut first, mut rises) = (last, 0);
        for earlier in self.0.iter().flatten().rev().skip(1) {
            if first.age <= earlier.age + first.at.since(earlier.at).scale(MIN_GROWTH_PERCENT, 100)
            {
                break;
            }
            (first, rises) = (*earlier, rises + 1);
        }
        if rises < MIN_RISES || last.age < first.age + MIN_GROWTH + jitter {
            return None;
        }
        let grown_ppm = share_ppm(last.age - first.age, last.at.since(first.at));
        let passed_ppm = 1_000_000_u64.saturating_sub(grown_ppm);
        Some(BacklogGrowth { passed_ppm, age: last.age })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct BacklogTracker {
    first_arrival: Instant,
    period: Span,
    initial: Option<InitialBacklog>,
    /// Growth that a few long calls can cause in a job that keeps up.
    jitter: Span,
    /// By task: its input queue.
    inputs: Vec<QueueAges>,
    /// By task: the queue between a sink and its readers.
    outputs: Vec<QueueAges>,
}

impl BacklogTracker {
    pub(super) fn new(tasks: u16, first_arrival: Instant, last_arrival: Instant) -> Self {
        let queues = vec![QueueAges::default(); usize::from(tasks) + 1];
        let period = last_arrival.since(first_arrival).scale(1, PERIODS as u64);
        BacklogTracker {
            first_arrival,
            period,
            initial: None,
            jitter: Span::ZERO,
            inputs: queues.clone(),
            outputs: queues,
        }
    }

    /// Sets the initial backlog (`input.backlog`), whose records are already old when the run
    /// starts.
    pub(super) fn with_initial(self, backlog: Option<Span>) -> Self {
        BacklogTracker { initial: backlog.map(InitialBacklog), ..self }
    }

    /// Takes into account that calls of varying duration make queues grow and shrink by chance.
    pub(super) fn with_calls(self, topology: &Topology) -> Self {
        let calls = topology.components().iter().filter_map(|component| component.calls);
        let excess = calls.fold(Span::ZERO, |sum, calls| sum + (calls.time.max - calls.mean));
        BacklogTracker { jitter: excess * 2, ..self }
    }

    /// Measures only up to a time, as if the input ended then.
    pub(crate) fn end_at(&mut self, end: Instant) {
        self.period = end.since(self.first_arrival).scale(1, PERIODS as u64);
    }

    fn age(&self, now: Instant, arrival: Instant) -> Span {
        now.since(arrival) + self.initial.map_or(Span::ZERO, |backlog| backlog.age_at(arrival))
    }

    /// Returns the index of the period that contains `now`; `None` after the end of the input.
    fn period_at(&self, now: Instant) -> Option<usize> {
        let period = now.since(self.first_arrival).as_nanos().checked_div(self.period.as_nanos());
        period.filter(|period| *period < PERIODS as u64).map(|period| period as usize)
    }

    pub(super) fn on_executed(&mut self, now: Instant, task: TaskId, arrival: Instant) {
        if let Some(period) = self.period_at(now) {
            let age = self.age(now, arrival);
            self.inputs[usize::from(task.0)].record(period, now, age);
        }
    }

    pub(super) fn on_visible(&mut self, now: Instant, task: TaskId, arrival: Instant) {
        if let Some(period) = self.period_at(now) {
            let age = self.age(now, arrival);
            self.outputs[usize::from(task.0)].record(period, now, age);
        }
    }

    /// Whether a queue has older records at the end of the input than at first, steadily or not.
    pub(crate) fn has_grown(&self) -> bool {
        self.inputs.iter().chain(&self.outputs).any(|queue| {
            let mut ages = queue.0.iter().flatten().map(|oldest| oldest.age);
            ages.next()
                .zip(ages.next_back())
                .is_some_and(|(first, last)| last >= first + MIN_GROWTH)
        })
    }

    /// Returns the growth of the queue with the oldest records, if any queue grows.
    pub(crate) fn growth(&self) -> Option<BacklogGrowth> {
        let queues = self.inputs.iter().chain(&self.outputs);
        if !self.jitter.is_zero() {
            // Among many queues, some always grow for a while by chance. So only the oldest records
            // over all queues count.
            let oldest = |period: usize| {
                queues.clone().filter_map(|queue| queue.0[period]).max_by_key(|sample| sample.age)
            };
            return QueueAges(std::array::from_fn(oldest)).growth(self.jitter);
        }
        queues.filter_map(|queue| queue.growth(Span::ZERO)).max_by_key(|growth| growth.age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the share that a queue passes, from the age of its records at each of 80 seconds.
    fn passed_ppm(age_in_millis: fn(u64) -> u64) -> Option<u64> {
        let at = |millis| Instant::ZERO + Span::millis(millis);
        let mut backlog = BacklogTracker::new(1, at(0), at(80_000));
        for second in 0..80 {
            let now = second * 1_000;
            backlog.on_visible(at(now), TaskId(1), at(now - age_in_millis(second)));
        }
        backlog.growth().map(|growth| growth.passed_ppm)
    }

    #[test]
    fn only_an_age_that_keeps_growing_is_a_backlog() {
        assert_eq!(passed_ppm(|second| second * 250), Some(750_000));
        assert_eq!(passed_ppm(|second| second.min(50) * 250), None);
        assert_eq!(passed_ppm(|second| second % 27 * 1_000), None);
        assert_eq!(passed_ppm(|second| second + second / 70 * 30_000), None);
    }
}
