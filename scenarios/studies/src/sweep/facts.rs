//! Metrics that a sweep stores per run, and the measures that can be plotted from them.
//!
//! All stored numbers are integers, so the same run gives byte-identical results on any machine.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use stormglass_cluster::observation::AbortReason;
use stormglass_format::scenario::{Scenario, UnknownRecovery};
use stormglass_scenarios::outcome::account::TimeUse;
use stormglass_scenarios::outcome::{Quantiles, RunOutcome, Verdict};
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use super::grid::Unit;
use super::useful_work;

#[cfg(test)]
mod tests;

/// Metrics of one run of a sweep. Times are in nanoseconds of virtual time. Counts of records are
/// those of the real job, also if the run is scaled.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SweepFacts {
    /// The verdict of the run.
    pub verdict: Verdict,
    /// Whether data was harmed, or a part of the job was not tested.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_caveats: bool,
    /// The scenario's delivery guarantee, such as `exactly-once`.
    pub guarantee: String,
    /// The digest of the run, as text.
    pub digest: String,
    /// Duration of the run.
    pub ended_ns: u64,
    /// Number of faults in the plan.
    pub planned_faults: u64,
    /// Number of faults that took effect.
    pub faults: u64,
    /// Length of the period that the time account covers.
    pub accounted_ns: u64,
    /// Millionths of the time of the component with the highest overhead, by [`TimeUse`].
    pub time_ppm: [u64; 6],
    /// New work, in millionths of the time of the busiest component.
    pub useful_ppm: u64,
    /// Useful work, in millionths, that the formula's model predicts for the actual failure times
    /// of the run. The model takes a checkpoint at the end of each period and loses all work since
    /// the last one. `None` if the interval is not fixed or the formula does not apply.
    pub model_ppm: Option<u64>,
    /// Number of restarts, planned or after a failure.
    pub restarts: u64,
    /// The number of restarts after a failure, and the sum of their downtimes.
    pub downtime: (u64, u64),
    /// Durations of the phases of the longest recovery: detection, rescheduling, restore, stalled,
    /// replay, catch-up, commit wait. Their sum is the recovery time. `None` if there were no
    /// faults, or the recovery time is unknown or was not measured.
    pub recovery: Option<[u64; 7]>,
    /// Reason why the recovery time is unknown, if it is.
    pub recovery_unknown: Option<UnknownRecovery>,
    /// Number of times a worker was suspected, rightly or wrongly.
    pub suspicions: u64,
    /// Number of suspicions of workers that were alive, running and reachable.
    pub wrong_suspicions: u64,
    /// Time from a worker's death until it is suspected: count, p50, p95, max.
    pub noticed: [u64; 4],
    /// Time from a record's arrival until its output is visible: count, p50, p95, p99, max.
    pub latency: [u64; 5],
    /// Number of checkpoints triggered.
    pub triggered: u64,
    /// Number of checkpoints completed.
    pub completed: u64,
    /// Number of checkpoints that timed out.
    pub expired: u64,
    /// Number of checkpoints aborted for any reason.
    pub aborted: u64,
    /// Checkpoint duration from trigger to completion: count, p50, p95, max.
    pub checkpoint: [u64; 4],
    /// Logical size of the state in the last completed checkpoint, in bytes.
    pub state_bytes: u64,
    /// Total in-flight data stored by all checkpoints.
    pub in_flight_bytes: u64,
    /// Final checkpoint interval, if the interval is adaptive.
    pub interval_ns: Option<u64>,
    /// Number of records read, including replays.
    pub read: u64,
    /// Number of records read again.
    pub replayed: u64,
    /// Throughput in thousandths of a record per second.
    pub rate_milli: u64,
    /// Maximum number of records waiting to be read.
    pub max_lag: u64,
    /// Number of duplicate outputs.
    pub duplicates: u64,
    /// Number of tuples that arrived too late for their windows.
    pub late: u64,
    /// Number of distinct records read. A record counts once even if several spouts read it.
    pub records: u64,
    /// Bytes sent from one machine to another.
    pub network_bytes: u64,
    /// Bytes read from and written to disks.
    pub disk_bytes: u64,
    /// Total busy time of all cores.
    pub cpu_ns: u64,
    /// Peak total memory of all processes.
    pub memory_bytes: u64,
}

/// Declares the measures: each with its label on the axis of a figure, and its unit.
macro_rules! measures {
    ($($(#[$doc:meta])* $measure:ident = $label:literal in $unit:ident,)+) => {
        /// A quantity that can be plotted for the runs of a sweep.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
        #[names(what = "a measure", plural = "measures")]
        pub enum Measure {
            $($(#[$doc])* $measure,)+
        }

        impl Measure {
            /// Returns the unit of the samples.
            pub const fn unit(self) -> Unit {
                match self {
                    $(Measure::$measure => Unit::$unit,)+
                }
            }
            /// Returns the label for the axis of a figure.
            pub const fn label(self) -> &'static str {
                match self {
                    $(Measure::$measure => $label,)+
                }
            }
        }
    };
}

measures! {
    /// Share of new work in the time of the busiest component.
    UsefulWork = "useful work" in Share,
    /// Share of snapshots, repeated work and downtime, in the component where it is highest.
    Overhead = "overhead" in Share,
    /// Part of the overhead: the synchronous phase of snapshots.
    Snapshots = "snapshot time" in Share,
    /// Part of the overhead: work that makes up for lost work.
    RepeatedWork = "repeated work" in Share,
    /// Part of the overhead: from failures until the tasks run again.
    DownShare = "downtime share" in Share,
    /// Share of the time in which the component with the highest overhead waits.
    Waiting = "time waiting" in Share,
    /// Share of the time in which the component with the highest overhead has no input.
    Idle = "time idle" in Share,
    /// Longest recovery of a run: the time from a fault until outputs are as timely as without
    /// faults.
    RecoveryTime = "recovery time" in Seconds,
    /// Phase of the longest recovery: until a coordinator noticed the failure.
    Detection = "detection" in Seconds,
    /// Phase of the longest recovery: until the new generation was applied.
    Rescheduling = "rescheduling" in Seconds,
    /// Phase of the longest recovery: until the last task ran with restored state.
    Restore = "restore" in Seconds,
    /// Phase of the longest recovery: while overdue work made no progress.
    Stalled = "stalled" in Seconds,
    /// Phase of the longest recovery: until the records since the checkpoint were processed again.
    Replay = "replay" in Seconds,
    /// Phase of the longest recovery: until the tasks were on time again.
    CatchUp = "catch-up" in Seconds,
    /// Phase of the longest recovery: until the last late output was committed.
    CommitWait = "commit wait" in Seconds,
    /// Detection, rescheduling and restore of the longest recovery together.
    Down = "downtime" in Seconds,
    /// Replay and catch-up of the longest recovery together.
    Arrears = "replay and catch-up" in Seconds,
    /// Median time from a worker's death until it is suspected.
    Noticed = "time to detect a failure" in Seconds,
    /// Suspicions of healthy workers per hour.
    FalseSuspicions = "false suspicions per hour" in PerHour,
    /// Median time from a record's arrival to its visible output.
    #[name = "latency-p50"]
    LatencyMedian = "latency p50" in Seconds,
    /// 95th percentile of the time from a record's arrival to its visible output.
    #[name = "latency-p95"]
    Latency95 = "latency p95" in Seconds,
    /// 99th percentile of the time from a record's arrival to its visible output.
    #[name = "latency-p99"]
    Latency99 = "latency p99" in Seconds,
    /// Median time from trigger to completion of a checkpoint; undefined if at least half of the
    /// checkpoints expire.
    CheckpointDuration = "checkpoint duration" in Seconds,
    /// Mean in-flight data per checkpoint.
    InFlight = "in-flight data per checkpoint" in Bytes,
    /// Share of checkpoints that timed out.
    Expired = "expired checkpoints" in Share,
    /// Checkpoints completed per hour.
    Completed = "completed checkpoints per hour" in PerHour,
    /// Logical size of the state.
    #[name = "state"]
    StateBytes = "state size" in Bytes,
    /// Final checkpoint interval, if the interval is adaptive.
    Interval = "final checkpoint interval" in Seconds,
    /// Records per second.
    Throughput = "throughput in records/s" in PerSecond,
    /// The share of records that were read again.
    Replayed = "replayed records" in Share,
    /// Maximum number of records waiting to be read.
    MaxLag = "max lag in records" in Number,
    /// The share of records that did not come too late for their windows.
    Completeness = "completeness of windows" in Share,
    /// Share of records that came too late for their windows.
    Late = "late records" in Share,
    /// Number of duplicate outputs.
    Duplicates = "duplicate outputs" in Number,
    /// Number of records that were read again.
    ReadAgain = "records read again" in Number,
    /// Bytes sent from one machine to another.
    Network = "network traffic" in Bytes,
    /// Bytes that disks read and wrote.
    Disk = "disk traffic" in Bytes,
    /// Total busy time of all cores.
    Cpu = "CPU time" in Seconds,
    /// Peak total memory of all processes.
    Memory = "peak memory" in Bytes,
}

impl SweepFacts {
    /// Extracts the metrics from the outcome of a run of `scenario`.
    pub fn of(outcome: &RunOutcome, scenario: &Scenario) -> SweepFacts {
        let RunOutcome { checkpoints, detection, flow, resources, .. } = outcome;
        let nanos = Span::as_nanos;
        let to_array = |&Quantiles { count, p50, p95, max, .. }| [count, p50.0, p95.0, max.0];
        let Quantiles { count, p50, p95, p99, max } = flow.latency;
        let failures = outcome.failovers().into_iter();
        let downtimes: Vec<u64> = failures.map(|restart| nanos(restart.downtime())).collect();
        let phases =
            outcome.longest_recovery().map_or([0; 7], |recovery| recovery.phases().map(nanos));
        let time = outcome.time.costliest().map(|costliest| costliest.all).unwrap_or_default();
        let scale = outcome.input.scale.unwrap_or(1);
        SweepFacts {
            verdict: outcome.verdict,
            has_caveats: !outcome.assumptions.is_empty()
                || outcome.record_outcomes.harms().next().is_some(),
            guarantee: scenario.guarantee.to_string(),
            digest: outcome.digest.to_string(),
            ended_ns: outcome.ended.nanos(),
            planned_faults: outcome.faults.len() as u64,
            faults: outcome.effective_faults() as u64,
            accounted_ns: nanos(outcome.time.length()),
            time_ppm: std::array::from_fn(|usage| time.ppm(TimeUse::ALL[usage])),
            useful_ppm: outcome.time.useful_ppm(),
            model_ppm: useful_work::model_ppm(outcome, scenario),
            restarts: outcome.restarts.len() as u64,
            downtime: (downtimes.len() as u64, downtimes.iter().sum()),
            recovery: outcome.recovery_time.known().map(|_| phases),
            recovery_unknown: outcome.recovery_time.unknown(),
            suspicions: detection.suspicions,
            wrong_suspicions: detection.wrong,
            noticed: to_array(&detection.delay),
            latency: [count, p50.0, p95.0, p99.0, max.0],
            triggered: checkpoints.triggered,
            completed: checkpoints.completed,
            expired: checkpoints.aborted.get(&AbortReason::Expired).copied().unwrap_or(0),
            aborted: outcome.aborted_checkpoints(),
            checkpoint: to_array(&checkpoints.duration),
            state_bytes: checkpoints.last_bytes,
            in_flight_bytes: checkpoints.in_flight_bytes,
            interval_ns: checkpoints.intervals.last().map(|fact| nanos(fact.interval)),
            read: flow.read * scale,
            replayed: flow.replayed * scale,
            rate_milli: flow.records_per_second_milli,
            max_lag: flow.max_lag,
            duplicates: outcome.duplicates.outputs * scale,
            late: flow.late * scale,
            records: flow.records * scale,
            network_bytes: resources.network_bytes,
            disk_bytes: resources.disk_bytes,
            cpu_ns: nanos(resources.cpu),
            memory_bytes: resources.peak_memory_bytes,
        }
    }
}

impl Measure {
    /// Returns the indices of the recovery phases that this measure sums, if it is the recovery
    /// time or a part of it.
    pub const fn phases(self) -> Option<Range<usize>> {
        Some(match self {
            Measure::RecoveryTime => 0..7,
            Measure::Detection => 0..1,
            Measure::Rescheduling => 1..2,
            Measure::Restore => 2..3,
            Measure::Stalled => 3..4,
            Measure::Replay => 4..5,
            Measure::CatchUp => 5..6,
            Measure::CommitWait => 6..7,
            Measure::Down => 0..3,
            Measure::Arrears => 4..6,
            _ => return None,
        })
    }

    /// Whether runs are summarized by the mean instead of the median. True for measures of rare
    /// occurrences, which are zero in half of the runs.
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

    /// Returns the measure that equals 1 minus this one, if there is one.
    pub const fn complement(self) -> Option<Measure> {
        match self {
            Measure::Completeness => Some(Measure::Late),
            _ => None,
        }
    }

    /// Returns the run's sample of this measure; `None` if there was nothing to measure.
    pub fn sample(self, facts: &SweepFacts) -> Option<f64> {
        let seconds = |ns: u64| ns as f64 / 1e9;
        let hours = seconds(facts.ended_ns) / 3_600.0;
        let if_any = |count: u64, value: f64| (count > 0).then_some(value);
        let share = |part: u64, whole: u64| if_any(whole, part as f64 / whole as f64);
        let time = |usage: TimeUse| {
            if_any(facts.accounted_ns, facts.time_ppm[usage as usize] as f64 / 1e6)
        };
        let [deaths, noticed_p50, ..] = facts.noticed;
        let [outputs, latency_p50, latency_p95, latency_p99, _] = facts.latency;
        match self {
            Measure::UsefulWork => Some(facts.useful_ppm as f64 / 1e6),
            Measure::Overhead => TimeUse::OVERHEAD.into_iter().map(time).sum(),
            Measure::Snapshots => time(TimeUse::Snapshots),
            Measure::RepeatedWork => time(TimeUse::RepeatedWork),
            Measure::DownShare => time(TimeUse::Down),
            Measure::Waiting => time(TimeUse::Waiting),
            Measure::Idle => time(TimeUse::Idle),
            Measure::RecoveryTime
            | Measure::Detection
            | Measure::Rescheduling
            | Measure::Restore
            | Measure::Stalled
            | Measure::Replay
            | Measure::CatchUp
            | Measure::CommitWait
            | Measure::Down
            | Measure::Arrears => Some(seconds(facts.recovery?[self.phases()?].iter().sum())),
            Measure::InFlight => {
                if_any(facts.triggered, facts.in_flight_bytes as f64 / facts.triggered as f64)
            }
            Measure::Noticed => if_any(deaths, seconds(noticed_p50)),
            Measure::FalseSuspicions => {
                if_any(facts.ended_ns, facts.wrong_suspicions as f64 / hours)
            }
            Measure::LatencyMedian => if_any(outputs, seconds(latency_p50)),
            Measure::Latency95 => if_any(outputs, seconds(latency_p95)),
            Measure::Latency99 => if_any(outputs, seconds(latency_p99)),
            Measure::CheckpointDuration => {
                let has_median = 2 * facts.expired < facts.triggered;
                let [count, median, ..] = facts.checkpoint;
                if has_median { if_any(count, seconds(median)) } else { None }
            }
            Measure::Expired => share(facts.expired, facts.triggered),
            Measure::Completed => if_any(facts.ended_ns, facts.completed as f64 / hours),
            Measure::StateBytes => if_any(facts.completed, facts.state_bytes as f64),
            Measure::Interval => facts.interval_ns.map(seconds),
            Measure::Throughput => Some(facts.rate_milli as f64 / 1e3),
            Measure::Replayed => share(facts.replayed, facts.read),
            Measure::MaxLag => Some(facts.max_lag as f64),
            Measure::Completeness => Some(1.0 - Measure::Late.sample(facts)?),
            Measure::Late => share(facts.late, facts.records),
            Measure::Duplicates => Some(facts.duplicates as f64),
            Measure::ReadAgain => Some(facts.replayed as f64),
            Measure::Network => Some(facts.network_bytes as f64),
            Measure::Disk => Some(facts.disk_bytes as f64),
            Measure::Cpu => Some(seconds(facts.cpu_ns)),
            Measure::Memory => Some(facts.memory_bytes as f64),
        }
    }
}
