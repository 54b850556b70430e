//! Computes recoveries. A recovery lasts from a fault until outputs are as timely as those of the
//! same job without faults.
//!
//! This is the only place that computes a recovery time. It is a pure function of the faults, the
//! restarts and the intervals in which the run was late. Overlapping intervals form one recovery.

use std::ops::Range;

use stormglass_format::scenario::UnknownRecovery;
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::{Instant, Span};

use super::timeliness::{LongGap, MIN_STALL, Overdue, OverdueKind, Timeliness};
use crate::outcome::{RecoveryFacts, RestartFacts, RestartReason};

#[cfg(test)]
mod tests;

/// If no record is late for this long before a further restart, the tasks had caught up.
const MIN_TIME_CAUGHT_UP: Span = Span::secs(1);

/// A fault that took effect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActiveFault {
    /// Number of the fault in the plan, from 1.
    pub(crate) number: usize,
    pub(crate) at: Instant,
    /// Time at which the fault has healed.
    pub(crate) until: Instant,
}

/// Faults and restarts of a run, from which its recoveries are computed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FaultHistory<'a> {
    /// In chronological order.
    pub(crate) faults: &'a [ActiveFault],
    pub(crate) restarts: &'a [RestartFacts],
    /// Whether a restart stops the job. With active replication, other copies keep working.
    pub(crate) restarts_stop: bool,
    /// Time at which the job had done all its work; `Instant::FAR` if it never did.
    pub(crate) finished: Instant,
    /// Arrival time of the last record.
    pub(crate) input_ended: Instant,
    pub(crate) ended: Instant,
    /// Why the last recovery has no end, if the job did not finish its work.
    pub(crate) unfinished: Option<UnknownRecovery>,
}

/// The interval of one recovery, and the plan number of the fault that began it.
#[derive(Clone, Copy, Debug)]
struct Period {
    fault: Option<usize>,
    began: Instant,
    end: Instant,
}

/// A reason for a recovery to begin or to continue.
enum Evidence<'a> {
    Restart(&'a RestartFacts),
    Delay(Overdue),
}

impl Evidence<'_> {
    fn time(&self) -> Instant {
        match self {
            Evidence::Restart(restart) => restart.began,
            Evidence::Delay(delay) => delay.due,
        }
    }
}

impl FaultHistory<'_> {
    pub(crate) fn recoveries(&self, timeliness: &Timeliness) -> Vec<RecoveryFacts> {
        let late = timeliness.late_executions.iter().chain(&timeliness.late_outputs);
        let mut recoveries =
            self.recoveries_from(late.copied(), &timeliness.long_gaps, timeliness.late_work());
        let mut stalls = timeliness.stalls.clone();
        // No progress ends the last stall of a job that never recovers.
        stalls.extend(self.unfinished.map(|_| timeliness.last_progress..self.ended));
        for recovery in &mut recoveries {
            recovery.stages = stages_with_stalls(recovery, &stalls);
        }
        recoveries
    }

    /// Builds the recoveries: turns restarts and delays into periods in time order, merges those
    /// that overlap, and extends them by gaps in the output.
    fn recoveries_from(
        &self,
        delays: impl Iterator<Item = Overdue>,
        output_gaps: &[LongGap],
        late_work: Option<&[Overdue]>,
    ) -> Vec<RecoveryFacts> {
        let restarts = self.restarts.iter().map(Evidence::Restart);
        let mut timeline = Vec::from_iter(restarts.chain(delays.map(Evidence::Delay)));
        timeline.cold_sort_by_key(Evidence::time);
        let mut periods: Vec<Period> = Vec::new();
        for evidence in timeline {
            let period = match evidence {
                Evidence::Restart(restart) => self.restart_period(restart, periods.last()),
                Evidence::Delay(delay) => {
                    // If the record was waiting during a fault's recovery, attribute the delay to
                    // that recovery, not to a later restart without a fault.
                    let of_fault = periods.iter().rfind(|period| period.fault.is_some());
                    let waited_in = of_fault.filter(|period| delay.waiting_since <= period.end);
                    self.delay_period(delay, waited_in.or(periods.last()))
                }
            };
            periods.extend(period);
            merge(&mut periods);
        }
        for &gap in output_gaps {
            self.add_output_gap(&mut periods, gap);
        }
        if self.unfinished.is_some() {
            // The last recovery lasts until the run ends.
            let last = periods.last().map(|last| Period { end: self.ended, ..*last });
            periods.extend(last.or_else(|| Some(self.last_fault(self.ended)?.period(self.ended))));
            merge(&mut periods);
        }
        periods.iter().map(|period| self.facts(*period, late_work)).collect()
    }

    /// Accounts for a gap in the output that is too short to count as late, but has still delayed
    /// outputs. The recovery from the last fault before the gap lasts at least as long as the gap's
    /// excess over the baseline, unless the job had long been undisturbed and on time.
    fn add_output_gap(&self, periods: &mut Vec<Period>, gap: LongGap) {
        let LongGap { ended: at, excess, earliest_cause } = gap;
        let previous = periods.iter().rfind(|period| period.began <= at);
        let healed = self.faults.iter().filter(|fault| fault.at <= at).map(|fault| fault.until);
        if healed.chain(previous.map(|period| period.end)).all(|end| end < earliest_cause) {
            return;
        }
        if let Some(fault) = self.last_fault(at)
            && previous.is_none_or(|period| fault.at > period.end)
        {
            periods.push(fault.period(fault.at));
            merge(periods);
        }
        if let Some(period) = periods.iter_mut().rfind(|period| period.began <= at) {
            period.end = period.end.max(period.began + excess).min(self.ended);
            merge(periods);
        }
    }

    fn last_fault(&self, until: Instant) -> Option<&ActiveFault> {
        self.faults.iter().rfind(|fault| fault.at <= until)
    }

    /// Returns the recovery period of a restart, if it has one. A restart after a failure begins a
    /// recovery. Planned restarts also occur without faults, so they only prolong one. Spreading
    /// tasks after a fault counts, unless all work is done.
    fn restart_period(&self, restart: &RestartFacts, last: Option<&Period>) -> Option<Period> {
        let began = restart.began;
        let spreads_after_fault = restart.reason == RestartReason::Spread
            && self.last_fault(began).is_some()
            && self.restarts_stop
            && began < self.finished;
        let prolongs_last = last.is_some_and(|last| began <= last.end);
        let end = if self.restarts_stop { restart.end() } else { began };
        let counts = restart.reason.is_failure() || spreads_after_fault || prolongs_last;
        counts.then_some(Period { fault: restart.fault, began, end })
    }

    /// Returns the recovery period of a delay, if it has one. A delay belongs to the recovery
    /// during which its record waited, unless another fault was active meanwhile. With neither, it
    /// is ignored as noise unless it is very long.
    fn delay_period(&self, delay: Overdue, last: Option<&Period>) -> Option<Period> {
        let Overdue { waiting_since, due, done, kind } = delay;
        let active =
            self.faults.iter().rfind(|fault| fault.at <= due && fault.until >= waiting_since);
        if let Some(last) = last.filter(|last| waiting_since <= last.end) {
            let has_later_fault = due > last.end && active.is_some_and(|fault| fault.at > last.end);
            let has_earlier_fault = due < last.began && active.is_some();
            if kind == OverdueKind::Execution || !(has_later_fault || has_earlier_fault) {
                return Some(Period { end: done, ..*last });
            }
        }
        let during_delay = || self.faults.iter().find(|fault| (due..=done).contains(&fault.at));
        let cause = match kind {
            OverdueKind::Execution => None,
            OverdueKind::VeryLateOutput => active.or_else(during_delay).or(self.last_fault(done)),
            // A job that is on time again after a restart has recovered, even on fewer machines.
            _ => active.filter(|fault| !self.has_stopped_job(fault, due)).or_else(during_delay),
        };
        cause.map(|fault| fault.period(done))
    }

    /// Whether a restart that the fault caused has stopped the job by this time.
    fn has_stopped_job(&self, fault: &ActiveFault, until: Instant) -> bool {
        let mut earlier = self.restarts.iter().filter(|restart| restart.began <= until);
        self.restarts_stop && earlier.any(|restart| restart.fault == Some(fault.number))
    }

    fn facts(&self, period: Period, late_work: Option<&[Overdue]>) -> RecoveryFacts {
        let Period { fault, began, end } = period;
        let restarts = Vec::from_iter(
            self.restarts.iter().filter(|restart| (began..=end).contains(&restart.began)),
        );
        let unknown = self.unfinished.filter(|_| end == self.ended);
        // Tasks that never execute a record again show no late work, but have not caught up.
        let caught_up = |from, limit| match late_work.filter(|_| unknown.is_none()) {
            Some(late_work) => self.catch_up_end(late_work, from, limit),
            None => limit,
        };
        RecoveryFacts {
            fault,
            began,
            generations: restarts.iter().map(|restart| restart.generation).collect(),
            stages: period.stages(&restarts, caught_up),
            outlasts_input: (began..end).contains(&self.input_ended),
            unknown,
        }
    }

    /// Returns the time between `from` and `limit` at which the tasks have caught up. A later delay
    /// that has no fault as its cause, and is over before the limit, is noise.
    fn catch_up_end(&self, late_work: &[Overdue], from: Instant, limit: Instant) -> Instant {
        let mut end = from;
        for late in late_work.iter().filter(|late| late.done > from && late.due < limit) {
            let is_cause = |fault: &ActiveFault| {
                fault.at <= late.done
                    && fault.until >= late.waiting_since
                    && !self.has_stopped_job(fault, late.due)
            };
            if late.waiting_since <= end || late.done >= limit || self.faults.iter().any(is_cause) {
                end = end.max(late.done);
            }
        }
        end.min(limit)
    }
}

impl Period {
    /// Divides the period among its restarts, and the time of each among the phases of
    /// [`RecoveryFacts::stages`], as yet without stalls. A restart cuts the phases of the previous
    /// one short. `caught_up` returns the end of the catch-up between two times.
    fn stages(
        &self,
        restarts: &[&RestartFacts],
        caught_up: impl Fn(Instant, Instant) -> Instant,
    ) -> Vec<[Span; 7]> {
        let mut stages = Vec::new();
        let mut now = self.began;
        let first = restarts.first();
        if !first.is_some_and(|first| first.began == self.began || first.fault == self.fault) {
            // The fault caused no restart, so the time until another fault does is all catch-up.
            now = first.map_or(self.end, |first| first.began);
            let on_time = if first.is_some() { now } else { caught_up(self.began, now) };
            let (catch_up, commit_wait) = (on_time.since(self.began), now.since(on_time));
            let none = Span::ZERO;
            stages.push([none, none, none, none, none, catch_up, commit_wait]);
        }
        for (index, restart) in restarts.iter().enumerate() {
            let limit = restarts.get(index + 1).map_or(self.end, |next| next.began);
            let detected = restart.began + restart.detection;
            let restored = restart.began + restart.downtime();
            let on_time = Some(caught_up(restart.end(), limit))
                .filter(|at| limit == self.end || limit.since(*at) > MIN_TIME_CAUGHT_UP)
                .unwrap_or(limit);
            let phase_ends =
                [detected, restart.decided(), restored, restored, restart.end(), on_time, limit];
            stages.push(phase_ends.map(|end| {
                let length = end.min(limit).since(now);
                now += length;
                length
            }));
        }
        stages
    }
}

impl ActiveFault {
    fn period(&self, end: Instant) -> Period {
        Period { fault: Some(self.number), began: self.at, end }
    }
}

/// Returns the stages of a recovery, with the stalls taken out of replay, catch-up and commit wait.
/// The phases of a restart before these already say why nothing happens.
fn stages_with_stalls(recovery: &RecoveryFacts, stalls: &[Range<Instant>]) -> Vec<[Span; 7]> {
    let (mut stages, mut previous) = (vec![[Span::ZERO; 7]], 0);
    let mut add = |phase: usize, length: Span| {
        if length.is_zero() {
            return;
        }
        if phase < std::mem::replace(&mut previous, phase) {
            stages.push([Span::ZERO; 7]);
        }
        stages.last_mut().expect("there is one from the start")[phase] += length;
    };
    for (phase, mut now, length) in recovery.intervals() {
        let end = now + length;
        for stall in stalls {
            let (from, until) = (stall.start.max(now), stall.end.min(end));
            if phase > RecoveryFacts::STALLED && until.since(from) >= MIN_STALL {
                add(phase, from.since(now));
                add(RecoveryFacts::STALLED, until.since(from));
                now = until;
            }
        }
        add(phase, end.since(now));
    }
    stages
}

/// Sorts periods and merges those that overlap.
fn merge(periods: &mut Vec<Period>) {
    periods.cold_sort_by_key(|period| period.began);
    periods.dedup_by(|next, period| {
        let overlaps = next.began <= period.end;
        if overlaps {
            period.end = period.end.max(next.end);
        }
        overlaps
    });
}
