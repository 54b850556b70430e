//! The clocks of a machine. The monotonic clock runs at its own rate, which a fault can change
//! temporarily. The wall clock follows it and can be stepped, smeared, strobed and frozen.
//!
//! *True time* is the simulation's global time. A *drift* is a temporary change of rate. A *step*
//! moves the wall clock at once, a *smear* moves it gradually, and a *strobe* makes it jump back
//! and forth.

use alloc::vec::Vec;

use crate::time::{Instant, Span};

#[cfg(test)]
mod tests;

const MILLION: i64 = 1_000_000;

#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// Value of [`Clock::monotonic`] at the last power-on. Processes see the clock relative to it.
    pub(crate) booted: Instant,
    /// Rate relative to true time outside of drifts, in parts per million.
    base_ppm: i32,
    /// Wall clock minus monotonic clock in nanoseconds, including all steps so far.
    wall_offset: i128,
    /// `None` until the first drift, which allows a fast path.
    drift: Option<Drift>,
    /// Smears and strobes. Expired ones stay until the next change to the clock.
    shifts: Vec<Shift>,
    /// Latest freeze of the wall clock. An expired one stays until the next change to the clock.
    freeze: Option<Freeze>,
}

/// The latest drift, active or expired. The clock returns to its base rate at the end.
#[derive(Clone, Copy, Debug)]
struct Drift {
    /// True time and monotonic reading at the start.
    start: (Instant, Instant),
    /// True time and monotonic reading at the end.
    end: (Instant, Instant),
    /// Clock nanoseconds per million nanoseconds of true time.
    rate: u64,
}

/// A smear or strobe: an offset of the wall clock that depends only on true time.
#[derive(Clone, Copy, Debug)]
struct Shift {
    start: Instant,
    duration: Span,
    /// Total step of a smear, or amplitude of a strobe, in nanoseconds.
    amount: i128,
    /// Time between the steps of a strobe; `None` for a smear, whose offset is permanent.
    period: Option<Span>,
}

/// A period in which the wall clock stands still.
#[derive(Clone, Copy, Debug)]
struct Freeze {
    reading: i128,
    until: Instant,
    /// Whether the clock catches up at the end, instead of resuming from `reading`.
    jumps: bool,
}

impl Shift {
    fn offset_at(&self, now: Instant) -> i128 {
        let elapsed = now.since(self.start);
        match self.period {
            None if elapsed >= self.duration => self.amount,
            None => self.amount * i128::from(elapsed.0) / i128::from(self.duration.0),
            Some(period) if elapsed < self.duration && (elapsed.0 / period.0).is_multiple_of(2) => {
                self.amount
            }
            Some(_) => 0,
        }
    }
}

/// Converts a deviation in parts per million to a rate, where one million is true speed.
fn rate(ppm: i32) -> u64 {
    u64::try_from(MILLION + i64::from(ppm)).expect("a clock does not run backwards")
}

/// Converts a span of true time to the time of a clock with this rate.
fn to_clock_time(elapsed: Span, rate: u64) -> Span {
    elapsed.scale(rate, MILLION as u64)
}

/// Returns the minimum true time in which a clock with this rate advances by `local`.
fn to_true_time(local: Span, rate: u64) -> Span {
    let nanos = (u128::from(local.0) * MILLION as u128).div_ceil(u128::from(rate));
    Span(u64::try_from(nanos).unwrap_or(u64::MAX))
}

/// The monotonic clock.
impl Clock {
    /// Creates clocks that start at true time zero.
    pub(super) fn new(ppm: i32, wall_offset: Span) -> Clock {
        assert!(i64::from(ppm) > -MILLION, "a clock does not run backwards");
        let wall_offset = wall_offset.0.into();
        let booted = Instant::ZERO;
        Clock { booted, base_ppm: ppm, wall_offset, drift: None, shifts: Vec::new(), freeze: None }
    }

    /// Returns the monotonic reading at true time `now`, which must not precede the latest drift.
    #[inline]
    pub(crate) fn monotonic(&self, now: Instant) -> Instant {
        if self.is_exact() { now } else { self.drifted_monotonic(now) }
    }

    #[inline]
    fn is_exact(&self) -> bool {
        self.base_ppm == 0 && self.drift.is_none()
    }

    #[inline(never)]
    fn drifted_monotonic(&self, now: Instant) -> Instant {
        match &self.drift {
            None => Instant::ZERO + to_clock_time(now.since(Instant::ZERO), rate(self.base_ppm)),
            Some(Drift { start: (start, reading), end: (end, _), rate }) if now <= *end => {
                *reading + to_clock_time(now.since(*start), *rate)
            }
            Some(Drift { end: (end, reading), .. }) => {
                *reading + to_clock_time(now.since(*end), rate(self.base_ppm))
            }
        }
    }

    /// Returns the first true time at which the monotonic clock has advanced by `after`, assuming
    /// no further drift.
    #[inline]
    pub(crate) fn deadline(&self, now: Instant, after: Span) -> Instant {
        if self.is_exact() { now + after } else { self.drifted_deadline(now, after) }
    }

    #[inline(never)]
    fn drifted_deadline(&self, now: Instant, after: Span) -> Instant {
        let target = self.monotonic(now) + after;
        let extrapolate = |(true_time, local): (Instant, Instant), rate| {
            true_time + to_true_time(target.since(local), rate)
        };
        let true_time = match &self.drift {
            None => extrapolate((Instant::ZERO, Instant::ZERO), rate(self.base_ppm)),
            Some(drift) if target <= drift.end.1 => extrapolate(drift.start, drift.rate),
            Some(drift) => extrapolate(drift.end, rate(self.base_ppm)),
        };
        true_time.max(now)
    }

    /// Runs the clock `ppm` parts per million faster than true time for `duration` of true time.
    /// Replaces an active drift.
    pub(crate) fn drift(&mut self, now: Instant, ppm: i32, duration: Span) {
        self.fold_expired(now);
        let rate = rate(ppm);
        let local = self.monotonic(now);
        let end = (now + duration, local + to_clock_time(duration, rate));
        self.drift = Some(Drift { start: (now, local), end, rate });
    }
}

/// The wall clock.
impl Clock {
    /// Returns the wall clock's reading at true time `now`.
    #[inline]
    pub(crate) fn wall(&self, now: Instant) -> Instant {
        let reading = match self.freeze.is_none() && self.shifts.is_empty() {
            true => i128::from(self.monotonic(now).0) + self.wall_offset,
            false => self.signed_wall(now),
        };
        Instant(u64::try_from(reading.max(0)).unwrap_or(u64::MAX))
    }

    /// Returns the wall clock's reading, ignoring the latest freeze.
    fn unfrozen_wall(&self, now: Instant) -> i128 {
        let shifted: i128 = self.shifts.iter().map(|shift| shift.offset_at(now)).sum();
        i128::from(self.monotonic(now).0) + self.wall_offset + shifted
    }

    /// Returns the wall clock's reading in nanoseconds, which is negative before its origin.
    fn signed_wall(&self, now: Instant) -> i128 {
        match &self.freeze {
            None => self.unfrozen_wall(now),
            Some(frozen) if now < frozen.until => frozen.reading,
            Some(frozen) => self.unfrozen_wall(now) - self.freeze_lag(frozen, frozen.until),
        }
    }

    /// Returns the time that the wall clock loses for good if the freeze ends at `until`.
    fn freeze_lag(&self, frozen: &Freeze, until: Instant) -> i128 {
        if frozen.jumps { 0 } else { self.unfrozen_wall(until) - frozen.reading }
    }

    /// Folds expired freezes and shifts into `wall_offset`, so that no earlier reading is needed.
    fn fold_expired(&mut self, now: Instant) {
        if let Some(frozen) = self.freeze.filter(|frozen| frozen.until <= now) {
            self.wall_offset -= self.freeze_lag(&frozen, frozen.until);
            self.freeze = None;
        }
        let is_expired = |shift: &Shift| shift.start + shift.duration <= now;
        let shifted: i128 =
            self.shifts.iter().filter(|s| is_expired(s)).map(|s| s.offset_at(now)).sum();
        self.wall_offset += shifted;
        self.shifts.retain(|shift| !is_expired(shift));
    }

    /// Steps the wall clock by `by` nanoseconds, even while it is frozen, but not before its
    /// origin.
    pub(crate) fn step_wall(&mut self, now: Instant, by: i128) {
        self.fold_expired(now);
        let by = by.max(-i128::from(self.wall(now).0));
        self.wall_offset += by;
        if let Some(frozen) = &mut self.freeze {
            frozen.reading += by;
        }
    }

    /// Sets the wall clock to true time plus `offset` nanoseconds, but not before its origin.
    pub(crate) fn set_wall(&mut self, now: Instant, offset: i128) {
        let by = i128::from(now.0) + offset - i128::from(self.wall(now).0);
        self.step_wall(now, by);
    }

    /// Moves the wall clock by `amount` nanoseconds, evenly over `duration`.
    pub(crate) fn smear_wall(&mut self, now: Instant, amount: i128, duration: Span) {
        assert!(!duration.is_zero(), "a smear needs a positive duration");
        self.fold_expired(now);
        self.shifts.push(Shift { start: now, duration, amount, period: None });
    }

    /// Steps the wall clock forward by `amount` nanoseconds now, and then back and forward in turn
    /// after each `period`, for `duration`.
    pub(crate) fn strobe_wall(&mut self, now: Instant, amount: i128, period: Span, duration: Span) {
        assert!(!period.is_zero(), "a strobe needs a positive period");
        self.fold_expired(now);
        self.shifts.push(Shift { start: now, duration, amount, period: Some(period) });
    }

    /// Stops the wall clock for `duration`. Ends an active freeze first.
    pub(crate) fn freeze_wall(&mut self, now: Instant, duration: Span, jumps: bool) {
        if let Some(frozen) = self.freeze.as_mut().filter(|frozen| frozen.until > now) {
            frozen.until = now;
        }
        self.fold_expired(now);
        self.freeze =
            Some(Freeze { reading: self.unfrozen_wall(now), until: now + duration, jumps });
    }
}
