//! Advice on a cluster's checkpoint interval and heartbeat timeout.
//!
//! The interval comes from the exact formula, and the timeout from a rule of thumb. Their
//! assumptions are simulated: the checkpoint duration, the cost of a failure at several intervals,
//! and whether pauses are mistaken for failures. Failures are days apart, so only the time around
//! one is simulated; between failures the only cost is that of checkpoints.
//!
//! Runs are scaled down: they have fewer records that each take more CPU time, and few keys with
//! large state. This preserves the cluster's load, recovery time and checkpoint size.

use std::sync::Arc;

use serde::Serialize;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Rate, Share, Size, Text};
use stormglass_topologies::Registry;

use crate::campaign::{self, Next};
use crate::catalog;
use crate::run::Setup;
use crate::studies::sweep::facts::SweepFacts;
use crate::studies::sweep::statistics::mean;
use crate::studies::sweep::useful_work::FormulaParameters;

#[cfg(test)]
mod tests;

/// Number of simulated runs.
pub const RUNS: u64 = 2 + (INTERVALS + OTHER_MECHANISMS.len() as u64) * PHASES;
/// Heartbeat interval in seconds.
pub const HEARTBEAT_SECS: f64 = 1.0;
/// Bytes per second that a worker copies in memory for an asynchronous checkpoint.
pub const COPY_BANDWIDTH: f64 = 5e9;
/// Number of checkpoint intervals that are simulated.
const INTERVALS: u64 = 4;
/// Number of failure times simulated per interval, evenly spread over it.
const PHASES: u64 = 3;
/// Longest simulated interval in seconds, unless checkpoints are slow. The cost of a failure is
/// extrapolated linearly beyond it.
const MAX_INTERVAL_SECS: f64 = 1_800.0;
/// Maximum time to transfer all state.
const MAX_TRANSFER_SECS: f64 = 600.0;
/// Maximum number of simulated workers. More would only share the same work.
const MAX_WORKERS: u16 = 8;
/// Records per source task and checkpoint interval.
const RECORDS_PER_TASK: f64 = 250.0;
/// Longest pause that a heartbeat timeout can allow.
const MAX_PAUSE: Span = Span::secs(600);
/// Number of simulated pauses.
pub const PAUSES: u64 = 20;
/// Recovery mechanisms that are compared with checkpoints.
const OTHER_MECHANISMS: [RecoveryMechanism; 5] = [
    RecoveryMechanism::MicroBatches,
    RecoveryMechanism::StatefulBolts,
    RecoveryMechanism::Acking,
    RecoveryMechanism::Changelog,
    RecoveryMechanism::ActiveReplication,
];

/// Parameters of a cluster, as given by its operator.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ClusterProfile {
    /// Size of the state of the whole job.
    pub state: Size,
    /// Input rate.
    pub rate: Rate,
    /// Bandwidth of each machine's link, and of the link to the checkpoint store.
    pub bandwidth: Bandwidth,
    /// Mean time between failures of the whole cluster.
    pub mtbf: Span,
    /// Time for which a checkpoint blocks processing, if known.
    pub standstill: Option<Span>,
    /// Number of worker machines.
    pub workers: u16,
    /// Utilization of the workers.
    pub load: Share,
    /// The longest pause of a live process, such as garbage collection.
    pub pause: Span,
}

/// Results of the simulated runs. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct SimulatedCosts {
    /// Time from trigger to completion of a checkpoint.
    pub checkpoint: f64,
    /// Median output latency with transactional sinks, minus half of the checkpoint interval.
    pub latency: f64,
    /// Number of pauses that were mistaken for failures.
    pub false_suspicions: u64,
    /// Time from a machine's failure until it is suspected.
    pub detection: f64,
    /// Time from the suspicion until all tasks run again.
    pub restart: f64,
    /// Cost of a failure at each simulated interval, shortest interval first.
    pub failures: Vec<FailureCost>,
    /// Results for the other recovery mechanisms.
    pub others: Vec<OtherMechanism>,
}

/// Cost of a failure at one checkpoint interval, averaged over the failure times. Times are in
/// seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct FailureCost {
    /// The checkpoint interval.
    pub interval: f64,
    /// Time from the failure until outputs are on time again.
    pub recovery: f64,
    /// Duration of the input that is replayed.
    pub repeated: f64,
}

/// Result for a recovery mechanism other than checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct OtherMechanism {
    pub recovery: RecoveryMechanism,
    /// Checkpoint interval in seconds: the first recommended one, capped at the longest simulated
    /// one.
    pub interval: f64,
    /// Mean recovery time in seconds; none if a run did not recover.
    pub seconds: Option<f64>,
}

/// The optimal checkpoint interval and its consequences, by formula. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct BestInterval {
    /// Time for which a checkpoint blocks processing.
    pub standstill: f64,
    pub interval: f64,
    /// Mean recovery time.
    pub recovery: f64,
    /// Mean latency of outputs, with transactional sinks.
    pub latency: f64,
    /// Time lost per day to checkpoints, downtime and replay.
    pub lost: f64,
}

/// Sensitivity of the advice: the recommendations if one argument were doubled.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Sensitivity {
    /// The command-line argument that is doubled.
    pub argument: &'static str,
    /// Empty if the workers could not keep up.
    pub answers: Vec<BestInterval>,
}

/// Kind of a simulated run.
#[derive(Clone, Copy)]
enum AdviceRun {
    FaultFree,
    Pauses,
    /// A machine failure: mechanism, checkpoint interval in seconds, and the fraction of the
    /// interval between checkpoint and failure.
    Failure(RecoveryMechanism, f64, f64),
}

impl ClusterProfile {
    /// Checks that the parameters are within the supported range.
    ///
    /// # Errors
    /// Names the invalid argument.
    pub fn check(&self) -> Result<(), Diagnostic> {
        let positive = [
            ("--state", self.state.0, "20GB"),
            ("--bandwidth", self.bandwidth.0, "10Gbit/s"),
            ("--mtbf", self.mtbf.as_nanos(), "2d"),
            ("--standstill", self.standstill.map_or(1, Span::as_nanos), "1s"),
            ("--pause", self.pause.as_nanos(), "5s"),
        ];
        let problem = |argument: &str, message: &str, help: &str| {
            Err(Diagnostic::new(argument, message).help(help))
        };
        if let Some((argument, _, example)) = positive.iter().find(|(_, value, _)| *value == 0) {
            return problem(argument, "must be greater than 0", &format!("write e.g. {example}"));
        }
        if self.workers < 2 {
            return problem("--workers", "nobody replaces the only worker", "write at least 2");
        }
        if !(10_000..=900_000).contains(&self.load.0) {
            let message = format!("a load of {} is not simulated", self.load.print());
            let help = "write 1% to 90%: without spare capacity a job does not catch up";
            return problem("--load", &message, help);
        }
        if self.pause > MAX_PAUSE {
            let message = format!("{} is too long for a pause", self.pause);
            let help = format!("write at most {MAX_PAUSE}; a longer one is a failure");
            return problem("--pause", &message, &help);
        }
        let (transfer, mtbf) = (self.transfer_secs(), self.mtbf.as_secs_f64());
        if transfer > MAX_TRANSFER_SECS {
            let minutes = transfer / 60.0;
            let message = format!("a checkpoint of this size would take {minutes:.0} minutes");
            let help = "at most 10 minutes are simulated: write the size of an incremental \
                        checkpoint, or the --bandwidth of the whole store";
            return problem("--state", &message, help);
        }
        let cost = self.standstill.map_or(transfer, Span::as_secs_f64);
        if cost > mtbf / 10.0 {
            let message = format!("a checkpoint that stops processing for {cost:.0} s is too long");
            let help = "write at most a tenth of --mtbf";
            return match self.standstill {
                Some(_) => problem("--standstill", &message, help),
                None => problem("--mtbf", &message, "write --standstill, or a longer --mtbf"),
            };
        }
        let recovery = self.best_interval(&SimulatedCosts::estimated(self), cost).recovery;
        if recovery > mtbf / 2.0 {
            let message =
                format!("the next failure comes too soon: recovery takes {recovery:.0} s");
            let help = "write at least twice this time, or a lower --load";
            return problem("--mtbf", &message, help);
        }
        Ok(())
    }

    /// Returns the minimum time to send all state over one link.
    pub fn transfer_secs(&self) -> f64 {
        self.state.0 as f64 / self.bandwidth.0 as f64
    }

    /// Returns the time for which an asynchronous checkpoint blocks processing. Each worker copies
    /// its state in memory, and uploads the copy in the background.
    pub fn copy_secs(&self) -> f64 {
        self.state.0 as f64 / f64::from(self.workers) / COPY_BANDWIDTH
    }

    fn load(&self) -> f64 {
        f64::from(self.load.0) / 1e6
    }

    /// Returns the heartbeat timeout in seconds. It tolerates the longest pause plus one lost
    /// heartbeat.
    pub fn heartbeat_timeout(&self) -> f64 {
        self.pause.as_secs_f64() + 2.0 * HEARTBEAT_SECS
    }

    /// Returns the optimal interval if a checkpoint blocks processing for `standstill` seconds.
    pub fn best_interval(&self, simulated: &SimulatedCosts, standstill: f64) -> BestInterval {
        // Checkpoints do not overlap.
        let interval = self
            .assumptions(simulated, standstill)
            .optimal_period()
            .max(2.0 * simulated.checkpoint);
        let checkpoint_age = interval / 2.0 + simulated.checkpoint;
        let downtime = simulated.detection + simulated.restart;
        BestInterval {
            standstill,
            interval,
            recovery: (downtime + self.load() * checkpoint_age) / (1.0 - self.load()),
            latency: checkpoint_age,
            lost: self.lost_per_day(simulated, standstill, interval),
        }
    }

    /// Returns the seconds lost per day at an interval, by the exact formula.
    pub fn lost_per_day(&self, simulated: &SimulatedCosts, standstill: f64, interval: f64) -> f64 {
        86_400.0 * (1.0 - self.assumptions(simulated, standstill).useful_work(interval))
    }

    /// Returns the inputs of the formula. Work done during a checkpoint is also lost in a failure,
    /// so it is added to the restart time.
    fn assumptions(&self, simulated: &SimulatedCosts, cost: f64) -> FormulaParameters {
        let async_time = (simulated.checkpoint - cost).max(0.0);
        let restart = simulated.detection + simulated.restart + async_time;
        FormulaParameters { cost, mtbf: self.mtbf.as_secs_f64(), restart }
    }

    /// Simulates the cluster. `on_run` is called with the seed of each finished run.
    ///
    /// # Errors
    /// If a job did not recover.
    pub fn simulate(
        &self,
        registry: &Registry,
        jobs: usize,
        on_run: &mut dyn FnMut(u64),
    ) -> Result<SimulatedCosts, Diagnostic> {
        let mut simulated = SimulatedCosts::estimated(self);
        let first = self.run(
            &simulated,
            &[AdviceRun::FaultFree, AdviceRun::Pauses],
            registry,
            jobs,
            on_run,
        )?;
        let baseline_interval = self.fault_free_interval();
        simulated.checkpoint = first[0].checkpoint[3] as f64 / 1e9;
        simulated.latency = first[0].latency[1] as f64 / 1e9 - baseline_interval / 2.0;
        simulated.false_suspicions = first[1].wrong_suspicions;

        let intervals = self.intervals(&simulated);
        let phases = || (0..PHASES).map(|phase| (phase as f64 + 0.5) / PHASES as f64);
        let failures_at =
            |recovery, interval| phases().map(move |at| AdviceRun::Failure(recovery, interval, at));
        let checkpoints = intervals
            .iter()
            .flat_map(|interval| failures_at(RecoveryMechanism::Checkpoints, *interval));
        let standstill = self.blocking_times(&simulated)[0];
        let longest = intervals[INTERVALS as usize - 1];
        let interval = self.best_interval(&simulated, standstill).interval.min(longest);
        let others = OTHER_MECHANISMS.iter().flat_map(|recovery| failures_at(*recovery, interval));
        let kinds: Vec<AdviceRun> = checkpoints.chain(others).collect();
        let runs = self.run(&simulated, &kinds, registry, jobs, on_run)?;
        let (checkpoints, others) = runs.split_at((INTERVALS * PHASES) as usize);
        let recovered = |run: &&SweepFacts| run.verdict == "holds" && run.recovery.is_some();
        if let Some(run) = checkpoints.iter().find(|run| !recovered(run)) {
            let message = format!("a simulated job did not recover (verdict: {})", run.verdict);
            return Err(Diagnostic::new("", message).help("write a lower --load or more --workers"));
        }

        let mean_of = |runs: &[SweepFacts], metric: &dyn Fn(&SweepFacts) -> f64| {
            mean(&runs.iter().map(metric).collect::<Vec<f64>>()).0
        };
        let phase = |number: usize| {
            move |run: &SweepFacts| run.recovery.map_or(0.0, |all| all[number] as f64 / 1e9)
        };
        let total = |run: &SweepFacts| (0..5).map(|number| phase(number)(run)).sum();
        simulated.detection = mean_of(checkpoints, &phase(0));
        simulated.restart = mean_of(checkpoints, &phase(1)) + mean_of(checkpoints, &phase(2));
        simulated.failures = (intervals.iter().zip(checkpoints.chunks(PHASES as usize)))
            .map(|(interval, runs)| FailureCost {
                interval: *interval,
                recovery: mean_of(runs, &total),
                repeated: mean_of(runs, &|run| run.replayed as f64) * interval
                    / self.records_per_interval(),
            })
            .collect();
        simulated.others = (OTHER_MECHANISMS.iter().zip(others.chunks(PHASES as usize)))
            .map(|(recovery, runs)| OtherMechanism {
                recovery: *recovery,
                interval,
                seconds: Some(mean_of(runs, &total))
                    .filter(|_| runs.iter().all(|run| recovered(&run))),
            })
            .collect();
        Ok(simulated)
    }

    /// Returns the blocking times to give advice for: the one given, or else those of an
    /// asynchronous and of a synchronous checkpoint.
    pub fn blocking_times(&self, simulated: &SimulatedCosts) -> Vec<f64> {
        match self.standstill {
            Some(standstill) => vec![standstill.as_secs_f64()],
            None => vec![self.copy_secs(), simulated.checkpoint],
        }
    }

    /// Recomputes the advice with each argument doubled. Transfer times scale with state size and
    /// bandwidth, and the load scales with the input rate.
    pub fn sensitivities(&self, simulated: &SimulatedCosts) -> Vec<Sensitivity> {
        let scale_transfers = |factor: f64| SimulatedCosts {
            checkpoint: simulated.checkpoint * factor,
            restart: simulated.restart * factor,
            ..simulated.clone()
        };
        let (same, pause) = (simulated.clone(), self.pause.as_secs_f64());
        let slower_detection =
            SimulatedCosts { detection: simulated.detection + pause, ..same.clone() };
        let standstill = self.standstill.map(|standstill| standstill * 2);
        let (state, bandwidth) = (Size(self.state.0 * 2), Bandwidth(self.bandwidth.0 * 2));
        let load = Share(self.load.0 * 2);
        let mut variants = vec![
            ("--state", ClusterProfile { state, ..*self }, scale_transfers(2.0)),
            ("--rate", ClusterProfile { load, ..*self }, same.clone()),
            ("--bandwidth", ClusterProfile { bandwidth, ..*self }, scale_transfers(0.5)),
            ("--mtbf", ClusterProfile { mtbf: self.mtbf * 2, ..*self }, same.clone()),
            ("--pause", ClusterProfile { pause: self.pause * 2, ..*self }, slower_detection),
        ];
        if standstill.is_some() {
            variants.push(("--standstill", ClusterProfile { standstill, ..*self }, same));
        }
        let answer = |(argument, cluster, simulated): (_, ClusterProfile, SimulatedCosts)| {
            let standstills = cluster.blocking_times(&simulated).into_iter();
            let keeps_up = |_: &f64| cluster.load.0 < 1_000_000;
            let answers =
                standstills.filter(keeps_up).map(|of| cluster.best_interval(&simulated, of));
            Sensitivity { argument, answers: answers.collect() }
        };
        variants.into_iter().map(answer).collect()
    }

    /// Returns the intervals to simulate: a geometric series around the recommended intervals,
    /// capped in length.
    fn intervals(&self, simulated: &SimulatedCosts) -> Vec<f64> {
        let best = self.blocking_times(simulated).into_iter();
        let best: Vec<f64> =
            best.map(|cost| self.best_interval(simulated, cost).interval).collect();
        let longest = best.iter().copied().fold(0.0, f64::max) * 1.5;
        let shortest = best.iter().copied().fold(f64::MAX, f64::min) / 1.5;
        let to = longest.min(MAX_INTERVAL_SECS.max(4.0 * simulated.checkpoint));
        let from = shortest.min(to / 4.0).max(2.0 * simulated.checkpoint);
        let step = |number: u64| number as f64 / (INTERVALS - 1) as f64;
        (0..INTERVALS).map(|number| from * libm::pow(to / from, step(number))).collect()
    }

    /// Returns the number of records per simulated interval.
    pub fn records_per_interval(&self) -> f64 {
        RECORDS_PER_TASK * f64::from(self.simulated_workers())
    }

    fn simulated_workers(&self) -> u16 {
        self.workers.min(MAX_WORKERS)
    }

    /// Returns the interval for runs without failures, which is long enough for a checkpoint.
    fn fault_free_interval(&self) -> f64 {
        (4.0 * self.transfer_secs()).max(10.0)
    }

    fn run(
        &self,
        simulated: &SimulatedCosts,
        kinds: &[AdviceRun],
        registry: &Registry,
        jobs: usize,
        on_run: &mut dyn FnMut(u64),
    ) -> Result<Vec<SweepFacts>, Diagnostic> {
        let run_one = |number: u64| {
            let text = self.scenario_text(simulated, kinds[number as usize]);
            let scenario = Arc::new(Scenario::parse(&text, "advise.toml")?);
            let setup = Setup::new(&scenario, registry, &catalog::file, number)?;
            let recovery_time = matches!(kinds[number as usize], AdviceRun::Failure(..));
            let outcome = setup.recording(|record| record.recovery_time = recovery_time).run();
            Ok(SweepFacts::of(&outcome, &scenario))
        };
        let mut runs = Vec::new();
        campaign::run(&run_one, jobs, 0..kinds.len() as u64, &|_| true, |run| {
            on_run(runs.len() as u64);
            runs.push(run);
            Next::Continue
        })?;
        Ok(runs)
    }

    /// Returns the TOML scenario of a run.
    fn scenario_text(&self, simulated: &SimulatedCosts, kind: AdviceRun) -> String {
        let timeout = self.heartbeat_timeout();
        let (recovery, interval, sink) = match kind {
            AdviceRun::FaultFree => {
                (RecoveryMechanism::Checkpoints, self.fault_free_interval(), "transactional")
            }
            AdviceRun::Pauses => {
                (RecoveryMechanism::Checkpoints, self.fault_free_interval(), "idempotent")
            }
            AdviceRun::Failure(recovery, interval, _) => (recovery, interval, "idempotent"),
        };
        let (fault, first_fault, duration) = match kind {
            AdviceRun::FaultFree => (String::new(), interval, 6.0 * interval),
            AdviceRun::Pauses => {
                let every = 3.0 * timeout;
                let pause = format!("pause = {{ who = \"worker\", for = \"{}\" }}", self.pause);
                let times = format!("every = \"{}\"\ntimes = {PAUSES}", duration_text(every));
                let fault =
                    format!("[[fault]]\nat = \"{}\"\n{times}\n{pause}\n", duration_text(every));
                (fault, every, every * (PAUSES + 2) as f64)
            }
            AdviceRun::Failure(_, _, phase) => {
                let at = interval * (1.0 + phase) + simulated.checkpoint;
                let checkpoint_age = interval * phase + simulated.checkpoint;
                let downtime = timeout + HEARTBEAT_SECS + simulated.restart;
                let recovery =
                    (downtime + self.load() * checkpoint_age) / (1.0 - self.load()) * 1.2 + 60.0;
                let crash =
                    format!("who = \"worker-of:count\", down = \"{}\"", duration_text(recovery));
                let fault = format!(
                    "[[fault]]\nat = \"{}\"\ncrash-machine = {{ {crash} }}\n",
                    duration_text(at)
                );
                (fault, at, at + recovery)
            }
        };
        let workers = self.simulated_workers();
        let rate = self.records_per_interval() / interval;
        let acking = match recovery.uses_acking() {
            true => format!("acking.message-timeout = \"{}\"\n", duration_text(4.0 * interval)),
            false => String::new(),
        };
        let keys = 50 * u64::from(workers);
        format!(
            r#"name = "advise"
recovery = "{recovery}"
guarantee = "{guarantee}"
{acking}
[topology]
name = "word-count"
parallelism = {{ words = {workers}, count = {workers}, publish = {workers} }}
cpu = {{ words = "{cpu}" }}
sinks.publish = "{sink}"

[input]
partitions = {workers}
rate = "{rate}/h"
words = {{ count = {count}, vocabulary = {keys}, skew = 0.0 }}

[state]
bytes-per-key = "{bytes}B"

[cluster]
workers = {workers}
heartbeat-interval = "{heartbeat}"
heartbeat-timeout = "{timeout}"
deploy-timeout = "24h"
spread-tasks = false

[network]
bandwidth = "{bandwidth}B/s"
patience = "1h"

[disk]
bandwidth = "{bandwidth}B/s"

[store]
packet = "{packet}B"

[checkpoint]
interval = "{interval}"
timeout = "24h"

[sink]
transaction-timeout = "7d"

[phases]
storm = "{storm}ppm..100%"
lull = "7d"

{fault}"#,
            recovery = recovery.name(),
            guarantee = recovery.max_guarantee().name(),
            cpu = duration_text(self.load() * f64::from(workers) / rate),
            rate = libm::ceil(rate * 3_600.0) as u64,
            count = libm::ceil(rate * duration) as u64,
            bytes = (self.state.0 / keys).max(1),
            heartbeat = duration_text(HEARTBEAT_SECS),
            timeout = duration_text(timeout),
            bandwidth = self.bandwidth.0,
            storm = (first_fault / duration * 0.9e6) as u64,
            packet = (self.state.0 / 1_000).clamp(64 << 10, 1 << 30),
            interval = duration_text(interval),
        )
    }
}

impl SimulatedCosts {
    /// Returns initial estimates, for use before any simulation.
    fn estimated(cluster: &ClusterProfile) -> SimulatedCosts {
        let transfer = cluster.transfer_secs();
        let detection = cluster.heartbeat_timeout();
        SimulatedCosts {
            checkpoint: transfer,
            detection,
            restart: transfer,
            ..SimulatedCosts::default()
        }
    }

    /// Returns the mean recovery time at an interval, from a linear fit of the simulated failures.
    pub fn recovery_time(&self, interval: f64) -> f64 {
        let (intercept, slope) = self.linear_fit(|failure| failure.recovery);
        intercept + slope * interval
    }

    /// Returns the seconds lost per day at an interval, if a checkpoint blocks processing for
    /// `standstill` seconds.
    pub fn lost_per_day(&self, interval: f64, standstill: f64, mtbf: Span) -> f64 {
        let (intercept, slope) = self.linear_fit(|failure| failure.repeated);
        // Processing was blocked during part of the replayed time.
        let repeated = (intercept + slope * interval - standstill).max(0.0);
        let failure = self.detection + self.restart + repeated;
        86_400.0 * (standstill / interval + failure / mtbf.as_secs_f64())
    }

    /// Returns the interval that minimizes lost time. A longer interval lowers the checkpoint
    /// overhead but increases replay after a failure.
    pub fn best_interval(&self, standstill: f64, mtbf: Span) -> f64 {
        let (_, slope) = self.linear_fit(|failure| failure.repeated);
        libm::sqrt(standstill * mtbf.as_secs_f64() / slope).max(2.0 * self.checkpoint)
    }

    /// Returns intercept and slope of the least-squares line of `metric` over the interval.
    fn linear_fit(&self, metric: fn(&FailureCost) -> f64) -> (f64, f64) {
        let points = || self.failures.iter().map(|failure| (failure.interval, metric(failure)));
        let x = mean(&points().map(|point| point.0).collect::<Vec<_>>()).0;
        let y = mean(&points().map(|point| point.1).collect::<Vec<_>>()).0;
        let products: f64 = points().map(|point| (point.0 - x) * (point.1 - y)).sum();
        let squares: f64 = points().map(|point| (point.0 - x) * (point.0 - x)).sum();
        let slope = products / squares;
        (y - slope * x, slope)
    }
}

/// Formats seconds as a scenario duration, rounded up to milliseconds.
fn duration_text(seconds: f64) -> String {
    format!("{}ms", libm::ceil(seconds * 1e3) as u64)
}
