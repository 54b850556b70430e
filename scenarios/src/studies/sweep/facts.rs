//! What a sweep keeps of a run, and what of it can be drawn.
//!
//! Everything is a whole number: the same run gives the same facts to the byte, on any machine.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use stormglass_engine::observation::AbortReason;
use stormglass_format::scenario::Scenario;
use stormglass_format::units::{Text, UnitError, names};
use stormglass_sim::time::{Instant, Span};

use super::grid::Unit;
use super::work;
use crate::outcome::{Quantiles, RunOutcome, UnknownRecovery};

#[cfg(test)]
mod tests;

/// What a sweep keeps of a run. Times are in nanoseconds of virtual time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SweepFacts {
    /// `holds`, `broken` or `could-not-judge`.
    pub verdict: String,
    /// The digest of the run.
    pub digest: String,
    /// How long it lasted.
    pub ended_ns: u64,
    /// Faults that took effect.
    pub faults: u64,
    /// Useful work in millionths of the CPU time there was.
    pub useful_ppm: u64,
    /// What the formula's own model makes of the very failures of the run, in millionths: a
    /// checkpoint at the end of each period, all work since the last one lost. None without a
    /// fixed interval, or where the formula has nothing to say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model_ppm: Option<u64>,
    /// Number of restarts.
    pub restarts: u64,
    /// The number of restarts after a failure, and the sum of their downtimes.
    pub downtime: (u64, u64),
    /// The phases of the longest recovery, whose sum is the recovery time: detection, decision,
    /// restore, replay, catch-up. None without faults, or if it is unknown or was not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<[u64; 5]>,
    /// Why the recovery time is unknown, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_unknown: Option<UnknownRecovery>,
    /// Suspicions of workers, right or wrong.
    pub suspicions: u64,
    /// Those of workers that were alive, moving and reachable.
    pub wrong_suspicions: u64,
    /// From a worker's death to its suspicion: how many, half of them, 95 of 100, all.
    pub noticed: [u64; 4],
    /// From a record's arrival to its visible output: how many, half of them, 95 and 99 of 100,
    /// all.
    pub latency: [u64; 5],
    /// Checkpoints triggered.
    pub triggered: u64,
    /// Those completed.
    pub completed: u64,
    /// Those that took too long.
    pub expired: u64,
    /// Those given up, for whatever reason.
    pub aborted: u64,
    /// From trigger to completion: how many, half of them, 95 of 100, all.
    pub checkpoint: [u64; 4],
    /// Logical size of the state in the last completed checkpoint, in bytes.
    pub state_bytes: u64,
    /// In-flight data that all checkpoints hold, in bytes.
    #[serde(default)]
    pub in_flight_bytes: u64,
    /// The interval between checkpoints at the end, where it follows what is observed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_ns: Option<u64>,
    /// Records read, those read again among them.
    pub read: u64,
    /// Records read again.
    pub replayed: u64,
    /// Records a second, in thousandths.
    pub rate_milli: u64,
    /// The most records that waited to be read.
    pub max_lag: u64,
    /// Outputs that were visible before.
    pub duplicates: u64,
    /// Tuples that came too late for their windows.
    #[serde(default)]
    pub late: u64,
    /// Records that were read; each counts once, however many spouts read it.
    #[serde(default)]
    pub records: u64,
    /// Bytes sent from one machine to another.
    #[serde(default)]
    pub network_bytes: u64,
    /// Bytes that disks read and wrote.
    #[serde(default)]
    pub disk_bytes: u64,
    /// Time that cores worked.
    #[serde(default)]
    pub cpu_ns: u64,
    /// The most memory that all processes together held.
    #[serde(default)]
    pub memory_bytes: u64,
}

/// Declares the measures: each with its name, its label on the axis of a figure, and its unit.
macro_rules! measures {
    ($($(#[$doc:meta])* $measure:ident = $name:literal, $label:literal in $unit:ident,)+) => {
        names! {
            /// What can be drawn of runs.
            Measure, "a measure", "measures":
            $($(#[$doc])* $measure = $name,)+
        }

        impl Measure {
            /// What it is counted in.
            pub const fn unit(self) -> Unit {
                match self {
                    $(Measure::$measure => Unit::$unit,)+
                }
            }
            /// Its name on the axis of a figure.
            pub const fn label(self) -> &'static str {
                match self {
                    $(Measure::$measure => $label,)+
                }
            }
        }
    };
}

measures! {
    /// CPU time spent on what counts, of the CPU time there was.
    UsefulWork = "useful-work", "useful work" in Share,
    /// What is missing of useful work.
    Overhead = "overhead", "overhead" in Share,
    /// From a fault until outputs are as timely as without faults: the longest recovery of a run.
    RecoveryTime = "recovery-time", "recovery time" in Seconds,
    /// Of that recovery: until a coordinator noticed the failure.
    Detection = "detection", "detection" in Seconds,
    /// Of that recovery: until the new generation was applied.
    Decision = "decision", "decision" in Seconds,
    /// Of that recovery: until the last task ran with restored state.
    Restore = "restore", "restore" in Seconds,
    /// Of that recovery: until the records since the checkpoint were processed again.
    Replay = "replay", "replay" in Seconds,
    /// Of that recovery: until outputs were on time again.
    CatchUp = "catch-up", "catch-up" in Seconds,
    /// Of that recovery: until the last task ran with restored state.
    Down = "down", "downtime" in Seconds,
    /// Of that recovery: from there until outputs were on time again.
    Arrears = "arrears", "replay and catch-up" in Seconds,
    /// From a worker's death to its suspicion, in the median of a run.
    Noticed = "noticed", "time to detect a failure" in Seconds,
    /// Suspicions of workers that were well, an hour.
    FalseSuspicions = "false-suspicions", "false suspicions per hour" in PerHour,
    /// From a record's arrival to its visible output, in the median of a run.
    LatencyMedian = "latency-p50", "latency p50" in Seconds,
    /// The same for 95 of 100.
    Latency95 = "latency-p95", "latency p95" in Seconds,
    /// The same for 99 of 100.
    Latency99 = "latency-p99", "latency p99" in Seconds,
    /// From trigger to completion of a checkpoint, in the median of a run; nothing where half of
    /// all expire, of which that cannot be said.
    CheckpointDuration = "checkpoint-duration", "checkpoint duration" in Seconds,
    /// In-flight data that a checkpoint holds, in the mean of a run.
    InFlight = "in-flight", "in-flight data per checkpoint" in Bytes,
    /// The share of checkpoints that took too long.
    Expired = "expired", "expired checkpoints" in Share,
    /// Checkpoints completed an hour.
    Completed = "completed", "completed checkpoints per hour" in PerHour,
    /// Logical size of the state.
    StateBytes = "state", "state size" in Bytes,
    /// The interval between checkpoints at the end, where it follows what is observed.
    Interval = "interval", "final checkpoint interval" in Seconds,
    /// Records a second.
    Throughput = "throughput", "throughput in records/s" in PerSecond,
    /// The share of records that were read again.
    Replayed = "replayed", "replayed records" in Share,
    /// The most records that waited to be read.
    MaxLag = "max-lag", "max lag in records" in Number,
    /// The share of records that did not come too late for their windows.
    Completeness = "completeness", "completeness of windows" in Share,
    /// What is missing of completeness.
    Late = "late", "late records" in Share,
    /// Outputs that were visible before.
    Duplicates = "duplicates", "duplicate outputs" in Number,
    /// Records that were read again.
    ReadAgain = "read-again", "records read again" in Number,
    /// Bytes sent from one machine to another.
    Network = "network", "network traffic" in Bytes,
    /// Bytes that disks read and wrote.
    Disk = "disk", "disk traffic" in Bytes,
    /// Time that all cores worked.
    Cpu = "cpu", "CPU time" in Seconds,
    /// The most memory that all processes together held.
    Memory = "memory", "peak memory" in Bytes,
}

impl SweepFacts {
    /// Of a run.
    pub fn of(outcome: &RunOutcome, scenario: &Scenario) -> SweepFacts {
        let RunOutcome { checkpoints, detection, flow, resources, .. } = outcome;
        let four = |of: &Quantiles| [of.count, nanos(of.p50), nanos(of.p95), nanos(of.max)];
        let latency = &flow.latency;
        let failures = outcome.failovers().into_iter();
        let downtimes: Vec<u64> = failures.map(|restart| nanos(restart.downtime())).collect();
        let phases = outcome.longest_recovery().map_or([0; 5], |of| of.phases().map(nanos));
        SweepFacts {
            verdict: outcome.verdict.name().to_string(),
            digest: outcome.digest.to_string(),
            ended_ns: outcome.ended.nanos(),
            faults: outcome.effective_faults() as u64,
            useful_ppm: outcome.useful_work.ppm,
            model_ppm: work::model(outcome, scenario),
            restarts: outcome.restarts.len() as u64,
            downtime: (downtimes.len() as u64, downtimes.iter().sum()),
            recovery: outcome.recovery_time.known().map(|_| phases),
            recovery_unknown: outcome.recovery_time.unknown(),
            suspicions: detection.suspicions,
            wrong_suspicions: detection.wrong,
            noticed: four(&detection.delay),
            latency: [
                latency.count,
                nanos(latency.p50),
                nanos(latency.p95),
                nanos(latency.p99),
                nanos(latency.max),
            ],
            triggered: checkpoints.triggered,
            completed: checkpoints.completed,
            expired: checkpoints.aborted.get(&AbortReason::Expired).copied().unwrap_or(0),
            aborted: outcome.aborted_checkpoints(),
            checkpoint: four(&checkpoints.duration),
            state_bytes: checkpoints.last_bytes,
            in_flight_bytes: checkpoints.in_flight_bytes,
            interval_ns: checkpoints.intervals.last().map(|fact| nanos(fact.interval)),
            read: flow.read,
            replayed: flow.replayed,
            rate_milli: flow.records_per_second_milli,
            max_lag: flow.max_lag,
            duplicates: outcome.duplicates.outputs,
            late: flow.late,
            records: flow.records,
            network_bytes: resources.network_bytes,
            disk_bytes: resources.disk_bytes,
            cpu_ns: nanos(resources.cpu),
            memory_bytes: resources.peak_memory_bytes,
        }
    }
}

fn nanos(span: Span) -> u64 {
    span.as_nanos()
}

impl Measure {
    /// Reads a name. `outage` and `late-outputs` are former names of `recovery-time`.
    ///
    /// # Errors
    /// If no measure has that name.
    pub fn named(name: &str) -> Result<Measure, UnitError> {
        match name {
            "outage" | "late-outputs" => Ok(Measure::RecoveryTime),
            _ => Measure::parse(name),
        }
    }

    /// The phases of a recovery that it adds up, if it is the recovery time or a part of it.
    pub const fn phases(self) -> Option<Range<usize>> {
        Some(match self {
            Measure::RecoveryTime => 0..5,
            Measure::Detection => 0..1,
            Measure::Decision => 1..2,
            Measure::Restore => 2..3,
            Measure::Replay => 3..4,
            Measure::CatchUp => 4..5,
            Measure::Down => 0..3,
            Measure::Arrears => 3..5,
            _ => return None,
        })
    }

    /// Whether runs are told by their mean: counts and shares of what is rare, of which half the
    /// runs have none.
    pub const fn is_averaged(self) -> bool {
        matches!(
            self,
            Measure::FalseSuspicions
                | Measure::Expired
                | Measure::InFlight
                | Measure::Completeness
                | Measure::Late
                | Measure::Duplicates
        )
    }

    /// What is missing of a share, if that is a measure too.
    pub const fn missing(self) -> Option<Measure> {
        match self {
            Measure::UsefulWork => Some(Measure::Overhead),
            Measure::Completeness => Some(Measure::Late),
            _ => None,
        }
    }

    /// The sample that a run gives; none where there was nothing to be measured.
    pub fn samples(self, facts: &SweepFacts) -> Vec<f64> {
        let seconds = |ns: u64| ns as f64 / 1e9;
        let hours = seconds(facts.ended_ns) / 3_600.0;
        let if_any = |any: u64, value: f64| if any > 0 { vec![value] } else { Vec::new() };
        let share = |part: u64, whole: u64| if_any(whole, part as f64 / whole as f64);
        match self {
            Measure::UsefulWork => vec![facts.useful_ppm as f64 / 1e6],
            Measure::Overhead => vec![1.0 - facts.useful_ppm as f64 / 1e6],
            Measure::RecoveryTime
            | Measure::Detection
            | Measure::Decision
            | Measure::Restore
            | Measure::Replay
            | Measure::CatchUp
            | Measure::Down
            | Measure::Arrears => {
                let both = facts.recovery.zip(self.phases());
                both.map(|(all, those)| seconds(all[those].iter().sum())).into_iter().collect()
            }
            Measure::InFlight => {
                if_any(facts.triggered, facts.in_flight_bytes as f64 / facts.triggered as f64)
            }
            Measure::Noticed => if_any(facts.noticed[0], seconds(facts.noticed[1])),
            Measure::FalseSuspicions => {
                if_any(facts.ended_ns, facts.wrong_suspicions as f64 / hours)
            }
            Measure::LatencyMedian => if_any(facts.latency[0], seconds(facts.latency[1])),
            Measure::Latency95 => if_any(facts.latency[0], seconds(facts.latency[2])),
            Measure::Latency99 => if_any(facts.latency[0], seconds(facts.latency[3])),
            Measure::CheckpointDuration => {
                let most = 2 * facts.expired < facts.triggered;
                if_any(facts.checkpoint[0] * u64::from(most), seconds(facts.checkpoint[1]))
            }
            Measure::Expired => share(facts.expired, facts.triggered),
            Measure::Completed => if_any(facts.ended_ns, facts.completed as f64 / hours),
            Measure::StateBytes => if_any(facts.completed, facts.state_bytes as f64),
            Measure::Interval => facts.interval_ns.map(seconds).into_iter().collect(),
            Measure::Throughput => vec![facts.rate_milli as f64 / 1e3],
            Measure::Replayed => share(facts.replayed, facts.read),
            Measure::MaxLag => vec![facts.max_lag as f64],
            Measure::Completeness => {
                Measure::Late.samples(facts).into_iter().map(|late| 1.0 - late).collect()
            }
            Measure::Late => share(facts.late, facts.records),
            Measure::Duplicates => vec![facts.duplicates as f64],
            Measure::ReadAgain => vec![facts.replayed as f64],
            Measure::Network => vec![facts.network_bytes as f64],
            Measure::Disk => vec![facts.disk_bytes as f64],
            Measure::Cpu => vec![seconds(facts.cpu_ns)],
            Measure::Memory => vec![facts.memory_bytes as f64],
        }
    }
}

/// When the storm's failures struck.
pub(super) fn failures(outcome: &RunOutcome) -> impl Iterator<Item = Instant> {
    outcome.faults.iter().filter_map(|fault| fault.at)
}
