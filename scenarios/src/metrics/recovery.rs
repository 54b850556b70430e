//! Recoveries: from a fault until outputs are as timely as those of the same job without faults.
//!
//! This is the only place that computes a recovery time. It is a pure function of the faults, the
//! restarts and the intervals in which the run was late. Overlapping intervals form one recovery.

use stormglass_format::scenario::UnknownRecovery;
use stormglass_sim::time::{Instant, Span};

use super::timeliness::{Overdue, OverdueKind, Timeliness};
use crate::outcome::{RecoveryFacts, RestartFacts, RestartReason};

#[cfg(test)]
mod tests;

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

/// Time interval of one recovery.
#[derive(Clone, Copy, Debug)]
struct Period {
    fault: Option<usize>,
    began: Instant,
    end: Instant,
}

/// A reason for a recovery to begin or to continue.
enum Evidence<'a> {
    Restart(&'a RestartFacts),
    Late(Overdue),
}

impl FaultHistory<'_> {
    /// Returns the recoveries of the run, in order.
    pub(crate) fn recoveries(&self, timeliness: &Timeliness) -> Vec<RecoveryFacts> {
        let late = timeliness.late_executions.iter().chain(&timeliness.late_outputs);
        self.recoveries_from(late.copied(), &timeliness.long_gaps)
    }

    fn recoveries_from(
        &self,
        late: impl Iterator<Item = Overdue>,
        silences: &[(Instant, Span)],
    ) -> Vec<RecoveryFacts> {
        let restarts =
            self.restarts.iter().map(|restart| (restart.began, Evidence::Restart(restart)));
        let mut all: Vec<_> =
            restarts.chain(late.map(|overdue| (overdue.due, Evidence::Late(overdue)))).collect();
        all.sort_by_key(|(at, _)| *at);
        let mut periods = Vec::new();
        for (_, evidence) in all {
            let period = match evidence {
                Evidence::Restart(restart) => self.restart_period(restart, periods.last()),
                Evidence::Late(late) => self.delay_period(late, periods.last()),
            };
            periods.extend(period);
            merge(&mut periods);
        }
        // An output gap that is too short to count as late has still delayed outputs.
        for (at, added) in silences {
            let recovered =
                periods.iter().rfind(|period| period.began <= *at).map(|period| period.end);
            let later = self.last_fault(*at).filter(|fault| Some(fault.at) > recovered);
            periods.extend(later.map(|fault| fault.period(fault.at)));
            merge(&mut periods);
            if let Some(period) = periods.iter_mut().rfind(|period| period.began <= *at) {
                period.end = period.end.max(period.began + *added).min(self.ended);
            }
            merge(&mut periods);
        }
        if self.unfinished.is_some() {
            let last = periods.last().copied();
            let last =
                last.or_else(|| self.last_fault(self.ended).map(|fault| fault.period(fault.at)));
            periods.extend(last.map(|last| Period { end: self.ended, ..last }));
            merge(&mut periods);
        }
        periods.iter().map(|period| self.facts(*period)).collect()
    }

    fn last_fault(&self, until: Instant) -> Option<&ActiveFault> {
        self.faults.iter().rfind(|fault| fault.at <= until)
    }

    /// Returns the recovery period of a restart, if it has one. A restart after a failure begins a
    /// recovery. Planned restarts also occur without faults, so they only prolong one. Spreading
    /// tasks after a fault counts, unless all work is done.
    fn restart_period(&self, restart: &RestartFacts, last: Option<&Period>) -> Option<Period> {
        let began = restart.began;
        let after_fault =
            restart.reason == RestartReason::Spread && self.last_fault(began).is_some();
        let is_relevant = restart.reason.is_failure()
            || after_fault && self.restarts_stop && began < self.finished
            || last.is_some_and(|last| began <= last.end);
        let end = if self.restarts_stop { restart.end() } else { began };
        is_relevant.then_some(Period { fault: restart.fault, began, end })
    }

    /// Returns the recovery period of a delay, if it has one. A delay belongs to the recovery
    /// during which its record waited, unless a later fault was active meanwhile. With neither, it
    /// is ignored as noise unless it is very long.
    fn delay_period(&self, late: Overdue, last: Option<&Period>) -> Option<Period> {
        let Overdue { waiting_since: pending, due, done, kind } = late;
        let prolonged = last.map(|last| Period { end: done, ..*last });
        let waited = last.filter(|last| pending <= last.end);
        if kind == OverdueKind::Execution {
            return waited.and(prolonged);
        }
        let active = self.faults.iter().rfind(|fault| fault.at <= due && fault.until >= pending);
        if waited
            .is_some_and(|last| due <= last.end || active.is_none_or(|fault| fault.at <= last.end))
        {
            return prolonged;
        }
        // A job that is on time again after a restart has recovered, even on fewer machines.
        let restarted = |fault: &ActiveFault| {
            let is_caused = |restart: &RestartFacts| {
                restart.fault == Some(fault.number) && restart.began <= due
            };
            self.restarts_stop && self.restarts.iter().any(is_caused)
        };
        let active =
            active.filter(|fault| kind == OverdueKind::VeryLateOutput || !restarted(fault));
        let meanwhile = || self.faults.iter().find(|fault| (due..=done).contains(&fault.at));
        let earlier = || self.last_fault(done).filter(|_| kind == OverdueKind::VeryLateOutput);
        active.or_else(meanwhile).or_else(earlier).map(|fault| fault.period(done))
    }

    fn facts(&self, Period { fault, began, end }: Period) -> RecoveryFacts {
        let during = |restart: &&RestartFacts| (began..=end).contains(&restart.began);
        let restarts: Vec<&RestartFacts> = self.restarts.iter().filter(during).collect();
        let limits = restarts.iter().skip(1).map(|next| next.began).chain([end]);
        // If a later fault caused the first restart, the time before it is catch-up from the first
        // fault.
        let first = restarts.first();
        let is_own = first.is_some_and(|first| first.began == began || first.fault == fault);
        let mut from = if is_own { began } else { first.map_or(end, |first| first.began) };
        let before = [Span::ZERO, Span::ZERO, Span::ZERO, Span::ZERO, from.since(began)];
        let mut stages = Vec::from_iter((!is_own).then_some(before));
        for (restart, limit) in restarts.iter().zip(limits) {
            let noticed = restart.began + restart.detection;
            let restored = restart.began + restart.downtime();
            stages.push([noticed, restart.decided(), restored, restart.end(), limit].map(
                |until| {
                    let length = until.min(limit).since(from);
                    from += length;
                    length
                },
            ));
        }
        RecoveryFacts {
            fault,
            began,
            generations: restarts.iter().map(|restart| restart.generation).collect(),
            stages,
            outlasts_input: (began..end).contains(&self.input_ended),
            unknown: self.unfinished.filter(|_| end == self.ended),
        }
    }
}

impl ActiveFault {
    fn period(&self, end: Instant) -> Period {
        Period { fault: Some(self.number), began: self.at, end }
    }
}

/// Sorts periods and merges those that overlap.
fn merge(periods: &mut Vec<Period>) {
    periods.sort_by_key(|period| period.began);
    periods.dedup_by(|next, period| {
        let overlaps = next.began <= period.end;
        if overlaps {
            period.end = period.end.max(next.end);
        }
        overlaps
    });
}
