//! Draws the faults of a seed. Most trigger on a point that the run without faults has passed.
//!
//! Consecutive seeds try each common fault of an instance on each frequent point, and each has one
//! more fault from a list, which concerns Kafka itself. If the application calls other systems, a
//! further list has the ways in which those calls fail. The other faults are random.

use stormglass_runner::fault::FaultKind::{self, *};
use stormglass_runner::fault::ProtocolFault;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::time::{Instant, Span};

use super::{
    ADD, ANY, ApplicationPlan, Arrival, BROKER, CALL_COMMANDS, CALL_POINTS, COORDINATOR,
    EXPIRE_POLL, EXPIRE_SESSION, EXPIRE_TRANSACTION, POINTS, REJECT, REMOVE, SERVICE, STOP,
};
use crate::job::{ApplicationJob, Guarantee};
use crate::outcome::ApplicationOutcome;
use crate::platform::{Platform, STORM};

/// A fault on a call or a Storm point triggers on one of the next this many occurrences. After an
/// idle time, the first occurrence is always the first step of a record.
const MAX_NTH: u64 = 4;
/// The fault kinds and commands from which a seed chooses. `Crash` has double weight.
const DRAWN: [(FaultKind, &str); 9] = [
    (Crash, ""),
    (BreakConnections, ""),
    (Pause, ""),
    (Command, STOP),
    (Crash, ""),
    (WipeAndRejoin, ""),
    (Isolate, ""),
    (Command, ADD),
    (Command, REMOVE),
];
/// Consecutive seeds cycle through this many leading entries of `DRAWN` for their first fault.
const ENUMERATED_KINDS: usize = 4;
const FAULTS_PER_SEED: u64 = 3;
/// The shortest time over which faults are spread.
const MIN_WINDOW: Span = Span::millis(10);
/// One in this many seeds gets all its input at once.
const BURST_ODDS: u64 = 6;
/// Under exactly-once, one in this many seeds has aborted transactions in its input.
const ABORTED_INPUT_PERIOD: u64 = 3;

/// The kind, the target, the command and the point of a fault.
type Listed = (FaultKind, &'static str, &'static str, &'static str);

/// The faults of Kafka, in the order in which seeds try them.
const KAFKA_FAULTS: [Listed; 14] = [
    (Isolate, BROKER, "", "produce"),
    (Command, ANY, EXPIRE_SESSION, "produce"),
    (Crash, BROKER, "", "commit"),
    (Command, ANY, EXPIRE_TRANSACTION, "produce"),
    (Command, ANY, REJECT, "produce"),
    (Crash, BROKER, "", "produce"),
    (Cut, BROKER, "", "produce"),
    (Command, ANY, EXPIRE_SESSION, "fetch"),
    (Crash, BROKER, "", "end-transaction"),
    (Command, ANY, REJECT, "fetch"),
    (Isolate, BROKER, "", "commit"),
    (Command, ANY, EXPIRE_TRANSACTION, "commit"),
    (Command, ANY, EXPIRE_POLL, "fetch"),
    (Crash, BROKER, "", "fetch"),
];

/// Returns a duration from 1 ms to `most`.
fn up_to(random: &mut RandomStream, most: Span) -> Span {
    Span::millis(random.between(1, most.as_millis().max(1) as u64))
}

impl ApplicationPlan {
    /// Draws the arrival and the faults for the plan's seed.
    pub(crate) fn draw(mut self, job: &ApplicationJob, baseline: &ApplicationOutcome) -> Self {
        let mut random = RandomStream::new(self.seed, &[1]);
        let mut is_burst =
            random.below(BURST_ODDS) == 0 && !self.is_in_step && !job.only_produces();
        let input = self.input_time(job);
        let busy = baseline.busy_time().unwrap_or(input).clamp(MIN_WINDOW, input);
        // A burst is over after a few requests.
        let window = if is_burst { MIN_WINDOW } else { busy };
        self.faults = instance_faults(self.seed, job, baseline, window, &mut random);
        let is_orderly = self.faults[0].command == STOP;
        if let Some(mut fault) = kafka_fault(self.seed, job, baseline, is_orderly, &mut random) {
            // It needs later requests to have an effect.
            fault.at += up_to(&mut random, window.scale(2, 3));
            self.faults.push(fault);
        }
        if let Some(mut fault) =
            call_fault(self.seed, job, baseline, &mut random).filter(|_| !is_orderly)
        {
            fault.at += up_to(&mut random, window.scale(2, 3));
            self.faults.push(fault);
        }
        if job.platform != Platform::Kafka && random.below(2) == 0 {
            let mut fault = ProtocolFault::new(Crash, COORDINATOR);
            // A failure of the leader matters when it has to replace a worker.
            (fault.at, fault.duration) =
                (self.faults[0].at, up_to(&mut random, job.timing().outage));
            self.faults.push(fault);
        }
        if !baseline.has_transactions() && self.faults.iter().any(|fault| fault.command == REJECT) {
            is_burst = false;
            reject_first(&mut self.faults, busy, &mut random);
        }
        for fault in self.faults.iter_mut().filter(|fault| is_burst && fault.point.is_some()) {
            fault.at = Instant::ZERO;
        }
        self.faults.sort_by_key(|fault| fault.at);
        let is_exact = match job.guarantee {
            Some(guarantee) => guarantee == Guarantee::ExactlyOnce,
            None => baseline.has_transactions(),
        };
        self.has_aborted_input |=
            job.has_input() && is_exact && self.seed % ABORTED_INPUT_PERIOD == 2;
        ApplicationPlan { arrival: if is_burst { Arrival::Burst } else { Arrival::Even }, ..self }
    }
}

/// Moves a rejected write to the start of the `window`, and the other faults to its end. One that
/// came before the next commit would deliver the record again, and so hide its loss.
fn reject_first(faults: &mut [ProtocolFault], window: Span, random: &mut RandomStream) {
    for fault in faults {
        let earliest = if fault.command == REJECT { Span::ZERO } else { window.scale(3, 4) };
        fault.at = Instant::ZERO + earliest + up_to(random, window.scale(1, 8));
    }
}

/// Draws the faults of instances, at times within `window`. The first is the enumerated one.
fn instance_faults(
    seed: u64,
    job: &ApplicationJob,
    baseline: &ApplicationOutcome,
    window: Span,
    random: &mut RandomStream,
) -> Vec<ProtocolFault> {
    let can_scale = !job.has_fixed_port() && !job.only_produces();
    let mut kinds = DRAWN.to_vec();
    kinds.retain(|(_, command)| can_scale || ![ADD, REMOVE].contains(command));
    kinds.retain(|(kind, _)| job.platform.rules().faults.contains(kind));
    let first_kind = kinds[seed as usize % ENUMERATED_KINDS];
    // If the first fault is a graceful stop, use only commands. They cause no redeliveries, so
    // sums can be compared too.
    kinds.retain(|(kind, _)| first_kind.1 != STOP || *kind == Command);
    let passed_points = Vec::from_iter(baseline.points.iter().map(String::as_str));
    let is_frequent = |point: &&str| !POINTS[4..].contains(point) && *point != CALL_POINTS[3];
    let mut frequent_points = Vec::from_iter(passed_points.iter().copied().filter(is_frequent));
    // The first seeds aim at the instant between an effect and the commit of its offset.
    frequent_points.sort_by_key(|point| !CALL_POINTS.contains(point));
    let count = match job.platform.rules().varies_fault_count {
        true => random.between(1, FAULTS_PER_SEED),
        false => FAULTS_PER_SEED,
    };
    let mut faults = Vec::new();
    for number in 0..count {
        let ((kind, command), point) = if number == 0 {
            let pair = (seed % (ENUMERATED_KINDS * frequent_points.len().max(1)) as u64) as usize;
            (first_kind, frequent_points.get(pair / ENUMERATED_KINDS))
        } else {
            // There are two more choices than points: those faults are injected at their time.
            let kind = kinds[random.below(kinds.len() as u64) as usize];
            (kind, passed_points.get(random.below(passed_points.len() as u64 + 2) as usize))
        };
        let mut fault = ProtocolFault::new(kind, ANY);
        fault.at = Instant::ZERO + up_to(random, window);
        fault.duration = match kind {
            Crash | WipeAndRejoin => up_to(random, Span::secs(3)),
            Pause | Isolate => up_to(random, job.timing().outage),
            _ => Span::ZERO,
        };
        fault.command = command.to_string();
        fault.point = point.map(ToString::to_string);
        if point.is_some_and(|point| STORM.points.contains(point) || CALL_POINTS.contains(point)) {
            fault.nth = random.between(1, MAX_NTH);
        }
        if point.is_none() {
            let instances = (job.instances * job.stages()) as u64;
            fault.target = format!("instance-{}", random.between(1, instances));
        }
        faults.push(fault);
    }
    faults
}

/// Returns the seed's fault of a call, if the application makes any.
fn call_fault(
    seed: u64,
    job: &ApplicationJob,
    baseline: &ApplicationOutcome,
    random: &mut RandomStream,
) -> Option<ProtocolFault> {
    let points =
        Vec::from_iter(CALL_POINTS.iter().filter(|point| baseline.points.contains(**point)));
    let orderly_seeds =
        if job.platform == Platform::Kafka { seed / ENUMERATED_KINDS as u64 } else { 0 };
    let turn = (seed - orderly_seeds) as usize;
    let (round, point) = (turn.checked_div(points.len())?, points[turn % points.len()]);
    let command = CALL_COMMANDS.get(round % (CALL_COMMANDS.len() + 1));
    let mut fault = ProtocolFault::new(if command.is_some() { Command } else { Pause }, SERVICE);
    (fault.point, fault.nth) = (Some(point.to_string()), random.between(1, MAX_NTH));
    match command {
        Some(command) => fault.command = command.to_string(),
        None => fault.duration = up_to(random, job.timing().outage),
    }
    Some(fault)
}

/// Returns the seed's fault of Kafka, if the application uses it. A seed that `is_orderly` only
/// restarts a broker.
fn kafka_fault(
    seed: u64,
    job: &ApplicationJob,
    baseline: &ApplicationOutcome,
    is_orderly: bool,
    random: &mut RandomStream,
) -> Option<ProtocolFault> {
    let (has_transactions, is_kafka) =
        (baseline.has_transactions(), job.platform == Platform::Kafka);
    let applies = |(kind, _, command, point): &Listed| {
        baseline.points.contains(*point)
            && (*command != REJECT || baseline.points.contains("produce"))
            && match *command {
                EXPIRE_SESSION => is_kafka && baseline.points.contains("join"),
                // The client measures this one, so it cannot be shortened in real time.
                EXPIRE_POLL => is_kafka && baseline.points.contains("join") && job.is_repeatable(),
                EXPIRE_TRANSACTION => is_kafka && has_transactions,
                REJECT => is_kafka,
                _ => job.brokers > 1 || !matches!(kind, Isolate | Cut),
            }
    };
    let orderly_seeds = if is_kafka { seed / ENUMERATED_KINDS as u64 } else { 0 };
    let (mut listed, turn) = match is_orderly {
        true => (
            Vec::from_iter(POINTS[..4].iter().map(|point| (Command, BROKER, STOP, *point))),
            orderly_seeds,
        ),
        false => (KAFKA_FAULTS.to_vec(), seed - orderly_seeds),
    };
    listed.retain(applies);
    let (kind, target, command, point) = listed[turn.checked_rem(listed.len() as u64)? as usize];
    let mut fault = ProtocolFault::new(kind, target);
    (fault.command, fault.point) = (command.into(), Some(point.into()));
    let session = job.timing().broker_session;
    fault.duration = match kind {
        // The outage outlasts the broker's session, so that others take over.
        Crash | Isolate => session + Span::secs(1) + up_to(random, session * 2),
        // Leaders look for lagging followers twice per lag time, and then shrink the in-sync set.
        Cut => job.timing().replica_lag.scale(3, 2) + up_to(random, session),
        _ => Span::ZERO,
    };
    Some(fault)
}
