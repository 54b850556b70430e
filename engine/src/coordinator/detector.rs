//! Failure detectors: a fixed timeout and phi accrual, behind one interface.
//!
//! [`Detector`] is the configuration, and [`Heartbeats`] the history of one process. The *fixed*
//! detector suspects a process after a timeout, as Storm's Nimbus does. The *phi accrual* detector
//! (Hayashibara, Defago, Yared, Katayama: "The phi accrual failure detector", SRDS 2004) learns the
//! distribution of heartbeat intervals, and suspects a process when its silence becomes too
//! improbable: `phi = -log10 P(later than now)`, so 1 means a probability of 0.1, and 8 one of
//! 10^-8.
//!
//! As in Akka, intervals are assumed to be normally distributed, an acceptable pause is added, an
//! interval that ended a suspicion is not recorded, and the history starts with an estimate. That
//! estimate should not be below the real heartbeat interval, or the process may be suspected
//! between all heartbeats.
//!
//! Window, mean and deviation are integers. Only the normal tail uses floating point, through
//! `libm`, which gives the same results on every machine.

use alloc::collections::VecDeque;

use stormglass_api::planted::PlantedBug;
use stormglass_cluster::cluster::control::Detector;
use stormglass_sim::time::{Instant, Span};

use crate::coordinator::bugs;

pub(crate) mod session;
#[cfg(test)]
mod tests;

/// Cap on a recorded interval: one day, in nanoseconds. Keeps the sums of squares in range.
const MAX_INTERVAL: u64 = 24 * 3_600 * 1_000_000_000;

const _: () =
    assert!(MAX_INTERVAL <= u64::MAX >> u16::BITS, "the square of a window's sum fits in 128 bits");

/// Heartbeat history of one monitored process.
///
/// Invariants: `sum` and `sum_of_squares` match `intervals`; no interval is longer than a day.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Heartbeats {
    /// Time of the last heartbeat, or the start of monitoring.
    last_arrival: Instant,
    /// Whether any heartbeat has arrived since monitoring started.
    has_heartbeat: bool,
    /// Timestamp of the last heartbeat, in seconds.
    last_second: Option<u64>,
    /// Most recent intervals between heartbeats, oldest first, in nanoseconds.
    intervals: VecDeque<u64>,
    sum: u128,
    sum_of_squares: u128,
}

impl Heartbeats {
    /// Starts monitoring a process at `now`.
    pub fn new(now: Instant) -> Self {
        Heartbeats {
            last_arrival: now,
            has_heartbeat: false,
            last_second: None,
            intervals: VecDeque::new(),
            sum: 0,
            sum_of_squares: 0,
        }
    }

    /// Clears the history, for a new incarnation of the process or a new monitor.
    pub fn reset(&mut self, now: Instant) {
        *self = Heartbeats::new(now);
    }

    /// Records a heartbeat. `second` is the sender's clock at sending, in seconds, or that of `now`
    /// if heartbeats carry no time. It matters only to the planted bug `heartbeat-by-second`.
    pub fn on_heartbeat(
        &mut self,
        detector: &Detector,
        now: Instant,
        second: u64,
        mut bug: impl FnMut(PlantedBug) -> bool,
    ) {
        let same_second = self.last_second.replace(second) == Some(second);
        if same_second && bug(bugs::HEARTBEAT_BY_SECOND) {
            return;
        }
        if let Detector::Phi { window, .. } = *detector {
            // A silence that caused a suspicion was an outage, not a regular interval.
            if self.has_heartbeat && !self.is_suspect(detector, now) {
                self.record_interval(now.since(self.last_arrival), usize::from(window).max(2));
            }
        }
        self.last_arrival = self.last_arrival.max(now);
        self.has_heartbeat = true;
    }

    /// Keeps skipped quiet time from counting as missed heartbeats.
    pub(super) fn on_skip(&mut self, length: Span) {
        self.last_arrival += length;
    }

    fn record_interval(&mut self, interval: Span, window: usize) {
        while self.intervals.len() >= window {
            let oldest = u128::from(self.intervals.pop_front().expect("a full window"));
            self.sum -= oldest;
            self.sum_of_squares -= oldest * oldest;
        }
        let newest = interval.as_nanos().min(MAX_INTERVAL);
        self.intervals.push_back(newest);
        self.sum += u128::from(newest);
        self.sum_of_squares += u128::from(newest) * u128::from(newest);
        assert!(
            self.sum <= self.intervals.len() as u128 * u128::from(MAX_INTERVAL),
            "no interval is longer than a day"
        );
        let intervals = || self.intervals.iter().copied().map(u128::from);
        assert_eq!(self.sum, intervals().sum::<u128>(), "the sum is that of the window");
        let squares: u128 = intervals().map(|interval| interval * interval).sum();
        assert_eq!(self.sum_of_squares, squares, "the squares are those of the window");
    }

    /// Time of the last heartbeat, or the start of monitoring if there was none.
    pub fn last_heartbeat(&self) -> Instant {
        self.last_arrival
    }

    /// Whether any heartbeat has arrived since monitoring started.
    pub fn has_heartbeat(&self) -> bool {
        self.has_heartbeat
    }

    /// Returns the number of heartbeat intervals in the window.
    pub fn interval_count(&self) -> usize {
        self.intervals.len()
    }

    /// Whether the process is suspected of having failed at `now`.
    pub fn is_suspect(&self, detector: &Detector, now: Instant) -> bool {
        match *detector {
            Detector::Fixed { timeout } => now.since(self.last_arrival) >= timeout,
            Detector::Phi { threshold_milli, .. } => {
                let phi = self.phi_milli(detector, now);
                phi.is_some_and(|phi| phi >= u64::from(threshold_milli))
            }
        }
    }

    /// Phi in thousandths; `None` with a fixed detector.
    pub fn phi_milli(&self, detector: &Detector, now: Instant) -> Option<u64> {
        Some(self.distribution(detector)?.phi_milli(now.since(self.last_arrival)))
    }

    /// Returns the first instant at which the process is suspected unless another heartbeat
    /// arrives; [`Instant::FAR`] on overflow.
    pub fn deadline(&self, detector: &Detector) -> Instant {
        let silence = match (*detector, self.distribution(detector)) {
            (Detector::Phi { threshold_milli, .. }, Some(expected)) => {
                expected.silence_for_phi(threshold_milli)
            }
            (Detector::Phi { .. }, None) => unreachable!("phi expects intervals"),
            (Detector::Fixed { timeout }, _) => Some(timeout),
        };
        let due =
            silence.and_then(|silence| self.last_arrival.nanos().checked_add(silence.as_nanos()));
        due.map_or(Instant::FAR, Instant)
    }

    /// Returns the expected distribution of the next interval; `None` with a fixed detector. Until
    /// the window is full, it is padded with up to two intervals, a quarter above and below the
    /// initial estimate.
    fn distribution(&self, detector: &Detector) -> Option<Normal> {
        let Detector::Phi {
            window, min_deviation, acceptable_pause, first_estimate: first, ..
        } = *detector
        else {
            return None;
        };
        let first = first.as_nanos().min(MAX_INTERVAL / 2);
        let guesses = [first + first / 4, first - first / 4].map(u128::from);
        let free_slots = usize::from(window).max(2).saturating_sub(self.intervals.len());
        let (mut count, mut sum, mut squares) =
            (self.intervals.len() as u128, self.sum, self.sum_of_squares);
        for guess in guesses.into_iter().take(free_slots) {
            count += 1;
            sum += guess;
            squares += guess * guess;
        }
        // Non-negative by the Cauchy-Schwarz inequality, and below 2^16 * 2^16 * MAX_INTERVAL^2, so
        // it cannot overflow.
        let deviation = (count * squares - sum * sum).isqrt() / count;
        Some(Normal {
            mean: ((sum / count) as u64).saturating_add(acceptable_pause.as_nanos()),
            deviation: (deviation as u64).max(min_deviation.as_nanos()).max(1),
        })
    }
}

/// A normal distribution of intervals, in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Normal {
    mean: u64,
    deviation: u64,
}

impl Normal {
    /// Returns `-log10` of the probability of an interval longer than `silence`, in thousandths,
    /// rounded down.
    ///
    /// Uses the logistic approximation of the normal tail: `1 / (1 + e^a)` with `a = y (1.5976 +
    /// 0.070566 y^2)`. The logarithm is computed with `a` outside the exponential, so that it
    /// neither overflows nor underflows. The result is accurate to 0.01 up to two standard
    /// deviations, and too high beyond that: by an eighth at five.
    fn phi_milli(self, silence: Span) -> u64 {
        let y = (silence.as_nanos() as f64 - self.mean as f64) / self.deviation as f64;
        let a = y * (1.5976 + 0.070_566 * y * y);
        let nats = a.max(0.0) + libm::log1p(libm::exp(-a.abs()));
        (nats * core::f64::consts::LOG10_E * 1_000.0) as u64
    }

    /// Returns the shortest silence with at least this phi, found by bisection; `None` on overflow.
    fn silence_for_phi(self, phi_milli: u32) -> Option<Span> {
        let reached = |nanos: u64| self.phi_milli(Span(nanos)) >= u64::from(phi_milli);
        if reached(0) {
            return Some(Span::ZERO);
        }
        // Since phi >= 1.5976 log10(e) y, this number of deviations above the mean is an upper
        // bound. The factor 1.442 is 1 / (1.5976 log10(e)), rounded up.
        let deviations = u64::from(phi_milli) * 1_442 / 1_000_000 + 2;
        let beyond = self.deviation.saturating_mul(deviations);
        let (mut low, mut high) = (0, self.mean.saturating_add(beyond));
        if !reached(high) {
            return None;
        }
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            if reached(middle) { high = middle } else { low = middle }
        }
        Some(Span(high))
    }
}
