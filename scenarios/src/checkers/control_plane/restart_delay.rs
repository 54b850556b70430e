//! Verifies: that a job that has failed restarts as its restart strategy says: after the right
//! delay, and neither more nor less often than it may, whichever coordinator leads
//! (`restart-strategy`).
//!
//! The moment of a failure is known to lie between its first sign and the decision, and the wall
//! clocks of leaders may differ: where that matters, each result that may be right is accepted.
//!
//! Does not verify: that a failure is counted (see the engine's tests of `decide`), or that the job
//! does restart (progress shows that).

use stormglass_engine::coordinator::restart::RestartStrategy;
use stormglass_engine::model::ids::Generation;
use stormglass_engine::observation::Observation;
use stormglass_sim::time::{Instant, Span};

use super::false_suspicion::is_early;
use crate::checkers::checker::{Checker, Conditions, Inflicted, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Name, Subject, Witness};
use crate::outcome::Why;

/// A decision may take this time, in which more is suspected.
const SLACK: Span = Span::secs(1);
/// What rounding may change.
const ROUNDING: Span = Span::micros(1);

/// The failures of the job, as they were counted.
#[derive(Clone, Debug)]
pub(crate) struct Delays {
    strategy: Option<RestartStrategy>,
    clock_ppm: u32,
    /// How much the wall clocks of two machines may differ at the start, or later if they jump.
    clock_offset: Span,
    generation: Generation,
    /// When it was granted, or found by a new leader.
    since: Instant,
    /// The first thing that went wrong in it.
    cause: Option<Witness>,
    /// Between which instants each failure happened.
    failures: Vec<(Instant, Instant)>,
    /// What the number of failures that count may be.
    counted: Vec<u32>,
    /// The last delay, and the decision on it until the job restarts.
    delay: Span,
    decided: Option<Witness>,
    /// When the job gave up, and why.
    given_up: Option<(Instant, Why)>,
}

/// What a strategy says of a failure: the number that it has, and the least and the longest delay;
/// none if the job is to give up.
#[derive(Clone, Copy, Debug)]
struct Ruling {
    number: u32,
    delay: Option<(Span, Span)>,
}

impl Ruling {
    /// That of a strategy that allows at most `restarts`.
    fn limited(number: u32, restarts: Option<u32>, delay: (Span, Span)) -> Ruling {
        let may_restart = restarts.is_none_or(|most| number <= most);
        Ruling { number, delay: may_restart.then_some(delay) }
    }

    fn admits(&self, found: Option<Span>) -> bool {
        match (self.delay, found) {
            (Some((least, most)), Some(found)) => (least..=most).contains(&found),
            (expected, found) => expected.is_none() && found.is_none(),
        }
    }
}

impl Checker for Delays {
    const INVARIANTS: &[Invariant] = &[Invariant::RestartStrategy];

    fn new(run: &Conditions) -> Self {
        Delays {
            strategy: run.scenario.restart_strategy,
            clock_ppm: run.clock_ppm,
            clock_offset: run.scenario.clock.offset,
            generation: Generation(0),
            since: Instant::ZERO,
            cause: None,
            failures: Vec::new(),
            counted: vec![0],
            delay: Span::ZERO,
            decided: None,
            given_up: None,
        }
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        self.clock_ppm = inflicted.clock_ppm;
        if inflicted.clock_jumped {
            self.clock_offset = Span(u64::MAX);
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::TaskFailed { generation, .. } if generation != self.generation => {}
            Observation::TaskFailed { .. }
            | Observation::Suspected { .. }
            | Observation::JobFailed { .. } => _ = self.cause.get_or_insert(**seen),
            Observation::Leads { .. } => self.since = seen.at,
            Observation::FailureCounted { delay, .. } => self.failed(delay, seen),
            Observation::Granted { generation, .. } => self.granted(generation, seen),
            _ => {}
        }
    }
}

impl Delays {
    /// When the job gave up, and why.
    pub(crate) fn given_up(&self) -> Option<&(Instant, Why)> {
        self.given_up.as_ref()
    }

    fn granted(&mut self, generation: Generation, seen: &mut Seen<'_>) {
        if let Some(decided) = self.decided.take() {
            let (waited, delay) = (seen.at.since(decided.at), self.delay);
            if is_early(waited, delay, self.clock_ppm) {
                let what = ClusterFinding::RestartedEarly { generation, waited, delay };
                seen.report(Subject::COORDINATOR, what.of(seen.node), [decided]);
            }
        }
        (self.generation, self.since, self.cause) = (generation, seen.at, None);
    }

    fn failed(&mut self, found: Option<Span>, seen: &mut Seen<'_>) {
        let Some(strategy) = self.strategy else { return };
        let from = self.cause.map_or(self.since, |cause| cause.at);
        let failure = (from, seen.at);
        let rulings = self.rulings(&strategy, failure);
        let right = rulings.iter().filter(|ruling| ruling.admits(found));
        let right: Vec<u32> = right.map(|ruling| ruling.number).collect();
        if right.is_empty() {
            let expected = rulings.first().and_then(|ruling| ruling.delay).map(|(least, _)| least);
            let generation = self.generation;
            let what = ClusterFinding::StrategyIgnored { generation, found, expected };
            seen.report(Subject::COORDINATOR, what.of(seen.node), self.cause);
        }
        self.counted = right;
        self.failures.push(failure);
        (self.delay, self.decided) = (found.unwrap_or_default(), Some(**seen));
        if found.is_none() {
            let (strategy, last) =
                (Name(strategy.name().to_string()), self.cause.unwrap_or(**seen));
            let failures = self.failures.len() as u64;
            self.given_up = Some((seen.at, Why::JobFailed { failures, strategy, last }));
        }
    }

    /// What the strategy may say of a failure.
    fn rulings(&self, strategy: &RestartStrategy, (from, to): (Instant, Instant)) -> Vec<Ruling> {
        let slack = SLACK + self.clock_offset;
        let slack = slack + to.since(Instant::ZERO).scale(self.clock_ppm.into(), 1_000_000);
        // The least and the longest time from something that happened between two instants.
        let time_since = |(first, last): (Instant, Instant)| {
            let least = from.since(last).as_nanos().saturating_sub(slack.as_nanos());
            (Span::nanos(least), to.since(first) + slack)
        };
        let numbers = self.counted.iter().map(|number| number + 1);
        match *strategy {
            RestartStrategy::NoRestart {} => vec![Ruling { number: 1, delay: None }],
            RestartStrategy::FixedDelay { attempts, delay } => {
                numbers.map(|n| Ruling::limited(n, Some(attempts), (delay, delay))).collect()
            }
            RestartStrategy::FailureRate {
                max_failures_per_interval: most,
                failure_rate_interval: interval,
                delay,
            } => {
                let ages = || self.failures.iter().map(|failure| time_since(*failure));
                let certain = ages().filter(|(_, longest)| *longest <= interval).count() as u32;
                let possible = ages().filter(|(least, _)| *least <= interval).count() as u32;
                let all = certain + 1..=possible + 1;
                all.map(|n| Ruling::limited(n, Some(most), (delay, delay))).collect()
            }
            RestartStrategy::ExponentialDelay {
                initial_backoff,
                max_backoff,
                backoff_multiplier,
                jitter_factor,
                reset_backoff_threshold: threshold,
                attempts_before_reset_backoff: attempts,
            } => {
                let restart = |(first, last): &(Instant, Instant)| {
                    time_since((*first + self.delay, *last + self.delay))
                };
                let calm = self.failures.last().map(restart);
                let (least, longest) = calm.unwrap_or_default();
                let continues = numbers.filter(|_| least < threshold);
                let begins_anew = (longest >= threshold).then_some(1);
                let ruling = |n: u32| {
                    let growth = (1..n).map(|_| backoff_multiplier).product::<f64>();
                    let delay = initial_backoff.as_nanos() as f64 * growth;
                    let jittered = |by: f64| Span::nanos((delay * (1.0 + by)) as u64);
                    let bounded = |of: Span| of.max(initial_backoff).min(max_backoff);
                    let least = bounded(jittered(-jitter_factor)).as_nanos();
                    let least = Span::nanos(least.saturating_sub(ROUNDING.as_nanos()));
                    let most = bounded(jittered(jitter_factor) + ROUNDING);
                    Ruling::limited(n, attempts, (least, most))
                };
                continues.chain(begins_anew).map(ruling).collect()
            }
        }
    }
}
