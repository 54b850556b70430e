//! Verifies that a failed job restarts according to its restart strategy, with the right delay and
//! the right number of attempts, also across leader changes (`restart-strategy`).
//!
//! The time of a failure is only known to be between its first symptom and the decision, and the
//! wall clocks of leaders may differ. Where this matters, every possible result is accepted.
//!
//! With Flink's profile, each lost region counts, and a new JobManager starts to count anew.
//!
//! Does not verify: that a failure is counted (the leader asserts it before each restart), or that
//! the job does restart (see `progress`).
//!
//! The strategies are those of Flink 1.20: `FixedDelayRestartBackoffTimeStrategy`,
//! `FailureRateRestartBackoffTimeStrategy`, `ExponentialDelayRestartBackoffTimeStrategy` and
//! `NoRestartBackoffTimeStrategy`.

use std::ops::RangeInclusive;

use stormglass_api::ids::Generation;
use stormglass_cluster::cluster::control::{RestartStrategy, TAKEOVER_TIME};
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::Name;
use stormglass_sim::sorted::ascending;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use self::regions::LostRegions;
use crate::checkers::checker::{Checker, FaultEffects, RunDescription};
use crate::checkers::deadlines::Deadlines;
use crate::outcome::Why;

mod regions;

const ROUNDING: Span = Span::micros(1);

/// Checks each restart decision against the restart strategy.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestartStrategyChecker {
    strategy: Option<RestartStrategy>,
    deadlines: Deadlines,
    /// Maximum difference between the wall clocks of two machines; unbounded after a clock jump.
    clock_offset: Span,
    generation: Generation,
    /// Time at which the generation was granted, or taken over by a new leader.
    since: Instant,
    /// First symptom of a failure in the current generation.
    cause: Option<Witness>,
    /// Earliest and latest possible time of each decision, and the failures that it may count.
    failures: Vec<((Instant, Instant), RangeInclusive<u32>)>,
    regions: LostRegions,
    has_standby: bool,
    /// Whether the next decision is that of a JobManager's successor.
    has_session_expired: bool,
    /// Possible values of the strategy's failure counter.
    possible_counts: Vec<u32>,
    /// Delay chosen after the last failure.
    delay: Span,
    /// The last decision, until the job restarts.
    decision: Option<Witness>,
    /// Time and reason of the job's permanent failure.
    permanent_failure: Option<(Instant, Why)>,
}

/// A decision that the strategy allows after a failure.
#[derive(Clone, Copy, Debug)]
struct AllowedDecision {
    /// Value of the failure counter, including this failure.
    failure_count: u32,
    /// Minimum and maximum delay; `None` if the job must not restart.
    delay: Option<(Span, Span)>,
}

impl AllowedDecision {
    /// Creates the decision of a strategy that allows at most `restarts` restarts.
    fn limited(failure_count: u32, restarts: Option<u32>, delay: (Span, Span)) -> AllowedDecision {
        let may_restart = restarts.is_none_or(|most| failure_count <= most);
        AllowedDecision { failure_count, delay: may_restart.then_some(delay) }
    }

    fn allows(&self, chosen_delay: Option<Span>) -> bool {
        match (self.delay, chosen_delay) {
            (Some((least, most)), Some(chosen_delay)) => (least..=most).contains(&chosen_delay),
            (expected, chosen_delay) => expected.is_none() && chosen_delay.is_none(),
        }
    }
}

impl Checker for RestartStrategyChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::RestartStrategy];

    fn new(run: &RunDescription) -> Self {
        RestartStrategyChecker {
            strategy: run.scenario.restart_strategy,
            deadlines: Deadlines::new(run),
            clock_offset: run.scenario.clock.offset,
            possible_counts: vec![0],
            regions: LostRegions::new(run),
            has_standby: run.scenario.cluster.survives_coordinator(),
            ..Default::default()
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
        if effects.clock_jumped {
            self.clock_offset = Span(u64::MAX);
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        self.regions.on_observation(&event.observation);
        match event.observation {
            Observation::TaskFailed { generation, .. } if generation != self.generation => {}
            Observation::TaskFailed { .. }
            | Observation::Suspected { .. }
            | Observation::JobFailed { .. } => _ = self.cause.get_or_insert(**event),
            Observation::Leads { .. } => (self.since, self.has_session_expired) = (event.at, false),
            Observation::SessionExpired { .. } => self.has_session_expired = true,
            Observation::FailureCounted { delay, .. } => self.on_failure_counted(delay, event),
            Observation::Granted { generation, .. } => self.on_granted(generation, event),
            _ => {}
        }
    }
}

impl RestartStrategyChecker {
    /// Returns the time and reason of the job's permanent failure, if there was one.
    pub(crate) fn permanent_failure(&self) -> Option<&(Instant, Why)> {
        self.permanent_failure.as_ref()
    }

    fn on_granted(&mut self, generation: Generation, event: &mut CheckedEvent<'_>) {
        if let Some(decided) = self.decision.take() {
            let (waited, delay) = (event.at.since(decided.at), self.delay);
            if waited < self.deadlines.shortest(delay) {
                let finding = ClusterFinding::RestartedEarly { generation, waited, delay };
                event.report(Subject::COORDINATOR, finding.for_process(event.node), [decided]);
            }
        }
        (self.generation, self.since, self.cause) = (generation, event.at, None);
    }

    /// Checks the leader's decision after a failure. `chosen_delay` is `None` if the job fails
    /// permanently.
    fn on_failure_counted(&mut self, chosen_delay: Option<Span>, event: &mut CheckedEvent<'_>) {
        let Some(strategy) = self.strategy else { return };
        let from = self.cause.map_or(self.since, |cause| cause.at);
        let failure = (from, event.at);
        let counted = self.regions.take_uncounted();
        let is_takeover = std::mem::take(&mut self.has_session_expired);
        let delay = self.has_standby.then_some((TAKEOVER_TIME, TAKEOVER_TIME));
        let allowed = match is_takeover {
            true => vec![AllowedDecision { failure_count: 0, delay }],
            false => self.allowed_decisions(&strategy, failure, counted.clone()),
        };
        let matching = allowed.iter().filter(|decision| decision.allows(chosen_delay));
        let counts = ascending(matching.map(|decision| decision.failure_count));
        if counts.is_empty() {
            let expected =
                allowed.first().and_then(|decision| decision.delay).map(|(least, _)| least);
            let generation = self.generation;
            let finding =
                ClusterFinding::StrategyIgnored { generation, found: chosen_delay, expected };
            event.report(Subject::COORDINATOR, finding.for_process(event.node), self.cause);
        }
        self.possible_counts = counts;
        self.failures.push((failure, counted));
        (self.delay, self.decision) = (chosen_delay.unwrap_or_default(), Some(**event));
        if is_takeover {
            self.failures.clear();
            self.permanent_failure =
                chosen_delay.is_none().then_some((event.at, Why::JobManagerLost));
        } else if chosen_delay.is_none() {
            let strategy = Name(strategy.name().to_string());
            let last = self.cause.unwrap_or(**event);
            let failures = self.failures.iter().map(|(_, counted)| u64::from(*counted.end())).sum();
            self.permanent_failure = Some((event.at, Why::JobFailed { failures, strategy, last }));
        }
    }

    /// Returns every decision that the strategy could make for a failure between `from` and `to`.
    fn allowed_decisions(
        &self,
        strategy: &RestartStrategy,
        (from, to): (Instant, Instant),
        counted: RangeInclusive<u32>,
    ) -> Vec<AllowedDecision> {
        let slack =
            Deadlines::SLACK + self.clock_offset + self.deadlines.gain(to.since(Instant::ZERO));
        // Minimum and maximum time since an event that happened between two instants.
        let time_since = |(first, last): (Instant, Instant)| {
            let least = from.since(last).as_nanos().saturating_sub(slack.as_nanos());
            (Span::nanos(least), to.since(first) + slack)
        };
        let next_counts = self
            .possible_counts
            .iter()
            .flat_map(|count| counted.clone().map(move |new| count + new));
        match *strategy {
            RestartStrategy::NoRestart {} => {
                vec![AllowedDecision { failure_count: 1, delay: None }]
            }
            RestartStrategy::FixedDelay { attempts, delay } => next_counts
                .map(|n| AllowedDecision::limited(n, Some(attempts), (delay, delay)))
                .collect(),
            RestartStrategy::FailureRate {
                max_failures_per_interval: most,
                failure_rate_interval: interval,
                delay,
            } => {
                let (mut certain, mut possible) = counted.clone().into_inner();
                for (failure, earlier) in &self.failures {
                    let (least, longest) = time_since(*failure);
                    certain += earlier.start() * u32::from(longest <= interval);
                    possible += earlier.end() * u32::from(least <= interval);
                }
                let counts = certain..=possible;
                counts.map(|n| AllowedDecision::limited(n, Some(most), (delay, delay))).collect()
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
                let since_restart = self.failures.last().map(|(failure, _)| restart(failure));
                let (least, longest) = since_restart.unwrap_or_default();
                // The counter resets once the job has run for `threshold`. If that is uncertain,
                // allow both outcomes.
                let continues = next_counts.filter(|_| least < threshold);
                let resets = (longest >= threshold).then_some(1);
                let decision = |n: u32| {
                    let growth = (1..n).map(|_| backoff_multiplier).product::<f64>();
                    let delay = initial_backoff.as_nanos() as f64 * growth;
                    let jittered = |jitter: f64| Span::nanos((delay * (1.0 + jitter)) as u64);
                    let bounded = |delay: Span| delay.max(initial_backoff).min(max_backoff);
                    let least = bounded(jittered(-jitter_factor)).as_nanos();
                    let least = Span::nanos(least.saturating_sub(ROUNDING.as_nanos()));
                    let most = bounded(jittered(jitter_factor) + ROUNDING);
                    AllowedDecision::limited(n, attempts, (least, most))
                };
                continues.chain(resets).map(decision).collect()
            }
        }
    }
}
