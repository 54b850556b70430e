//! Advice on the settings of a cluster: which checkpoint interval, which heartbeat timeout.
//!
//! The interval comes from the exact formula, and the timeout from a rule. What they take for
//! granted is simulated: how long a checkpoint takes, what a failure costs at some intervals, and
//! whether pauses are mistaken for failures. Failures are days apart, so only the time around one
//! is simulated. The calm before it costs what checkpoints cost.
//!
//! Runs are scaled: they have fewer records, each of which takes more CPU time, and few but heavy
//! keys. So load, recovery time and the size of checkpoints are those of the cluster.

use std::sync::Arc;

use serde::Serialize;
use stormglass_format::catalog;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_format::units::{Bandwidth, Rate, Share, Size, Text};
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use crate::campaign::{self, Next};
use crate::run::Setup;
use crate::studies::sweep::facts::SweepFacts;
use crate::studies::sweep::statistics::mean;
use crate::studies::sweep::work::Assumptions;

#[cfg(test)]
mod tests;

/// Number of simulated runs.
pub const RUNS: u64 = 2 + (INTERVALS + OTHERS.len() as u64) * PHASES;
/// Time between two heartbeats, in seconds.
pub const HEARTBEAT: f64 = 1.0;
/// Bytes a second that a worker copies in memory, for an asynchronous checkpoint.
pub const COPY: f64 = 5e9;
/// Number of simulated intervals.
const INTERVALS: u64 = 4;
/// At each interval a machine fails at this number of moments, evenly spread.
const PHASES: u64 = 3;
/// Longest interval that is simulated, unless checkpoints take long. What a failure costs grows in
/// a straight line from there.
const LONGEST: f64 = 1_800.0;
/// Longest transfer of all state, in seconds.
const LONGEST_TRANSFER: f64 = 600.0;
/// Maximum number of simulated workers. More would only share the same work.
const MOST_WORKERS: u16 = 8;
/// Records of each source task in an interval.
const RECORDS: f64 = 250.0;
/// Longest pause that a heartbeat timeout can allow.
const LONGEST_PAUSE: Span = Span::secs(600);
/// Number of simulated pauses.
pub const PAUSES: u64 = 20;
/// Recovery mechanisms that are compared with checkpoints.
const OTHERS: [RecoveryMechanism; 5] = [
    RecoveryMechanism::MicroBatches,
    RecoveryMechanism::StatefulBolts,
    RecoveryMechanism::Acking,
    RecoveryMechanism::Changelog,
    RecoveryMechanism::ActiveReplication,
];

/// A cluster, as its operator describes it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ClusterNumbers {
    /// Size of the state of the whole job.
    pub state: Size,
    /// Records that arrive.
    pub rate: Rate,
    /// Bandwidth of each machine's link, and of the one to the store of checkpoints.
    pub bandwidth: Bandwidth,
    /// Mean time between failures of the whole cluster.
    pub mtbf: Span,
    /// For how long a checkpoint stops processing, if known.
    pub standstill: Option<Span>,
    /// Number of worker machines.
    pub workers: u16,
    /// How busy the workers are.
    pub load: Share,
    /// The longest pause of a live process, such as garbage collection.
    pub pause: Span,
}

/// What was simulated. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Simulated {
    /// From trigger to completion of a checkpoint.
    pub checkpoint: f64,
    /// How much more than half of the interval it takes until half of all outputs are visible, with
    /// transactional sinks.
    pub latency: f64,
    /// Pauses that were mistaken for failures.
    pub false_suspicions: u64,
    /// From a machine's failure to its suspicion.
    pub detection: f64,
    /// From there until all tasks run again.
    pub restart: f64,
    /// What a failure costs at some intervals, from the shortest.
    pub failures: Vec<FailureCost>,
    /// Other mechanisms.
    pub others: Vec<OtherMechanism>,
}

/// What a failure costs at an interval, in the mean over its moments. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct FailureCost {
    /// The checkpoint interval.
    pub interval: f64,
    /// From the failure until outputs are on time again.
    pub recovery: f64,
    /// The time whose records are read again.
    pub repeated: f64,
}

/// Another recovery mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct OtherMechanism {
    /// Which one.
    pub recovery: RecoveryMechanism,
    /// The checkpoint interval in seconds: that of the first answer, if it is not too long.
    pub interval: f64,
    /// Mean recovery time in seconds; none if a run did not recover.
    pub seconds: Option<f64>,
}

/// The best checkpoint interval and what it leads to, by formula. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct BestInterval {
    /// For how long a checkpoint stops processing.
    pub standstill: f64,
    /// The best interval.
    pub interval: f64,
    /// Mean recovery time.
    pub recovery: f64,
    /// Mean latency of outputs, with transactional sinks.
    pub latency: f64,
    /// Time lost a day: checkpoints, downtime, and work that is repeated.
    pub lost: f64,
}

/// The answers, if one of the given numbers were twice as great.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Doubled {
    /// The argument with this number.
    pub argument: &'static str,
    /// Empty if the workers could not keep up.
    pub answers: Vec<BestInterval>,
}

/// One simulated run.
#[derive(Clone, Copy)]
enum Part {
    Calm,
    Pauses,
    /// A machine fails at a share of the interval after a checkpoint.
    Failure(RecoveryMechanism, f64, f64),
}

impl ClusterNumbers {
    /// Whether there can be an answer.
    ///
    /// # Errors
    /// The argument that makes no sense.
    pub fn check(&self) -> Result<(), Problem> {
        let positive = [
            ("--state", self.state.0, "20GB"),
            ("--bandwidth", self.bandwidth.0, "10Gbit/s"),
            ("--mtbf", self.mtbf.as_nanos(), "2d"),
            ("--standstill", self.standstill.map_or(1, Span::as_nanos), "1s"),
            ("--pause", self.pause.as_nanos(), "5s"),
        ];
        let problem =
            |place: &str, message: &str, help: &str| Err(Problem::new(place, message).help(help));
        if let Some((place, _, example)) = positive.iter().find(|(_, value, _)| *value == 0) {
            return problem(place, "must be greater than 0", &format!("write e.g. {example}"));
        }
        if self.workers < 2 {
            return problem("--workers", "nobody replaces the only worker", "write at least 2");
        }
        if !(10_000..=900_000).contains(&self.load.0) {
            let message = format!("a load of {} is not simulated", self.load.print());
            let help = "write 1% to 90%: without spare capacity a job does not catch up";
            return problem("--load", &message, help);
        }
        if self.pause > LONGEST_PAUSE {
            let message = format!("{} is too long for a pause", self.pause);
            let help = format!("write at most {LONGEST_PAUSE}; a longer one is a failure");
            return problem("--pause", &message, &help);
        }
        let (transfer, mtbf) = (self.transfer(), self.mtbf.as_secs_f64());
        if transfer > LONGEST_TRANSFER {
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
        let recovery = self.answer(&Simulated::estimated(self), cost).recovery;
        if recovery > mtbf / 2.0 {
            let message =
                format!("the next failure comes too soon: recovery takes {recovery:.0} s");
            let help = "write at least twice this time, or a lower --load";
            return problem("--mtbf", &message, help);
        }
        Ok(())
    }

    /// Shortest time in which all state passes a link.
    pub fn transfer(&self) -> f64 {
        self.state.0 as f64 / self.bandwidth.0 as f64
    }

    /// For how long an asynchronous checkpoint stops processing: each worker copies its state in
    /// memory, and uploads the copy while it works.
    pub fn copy(&self) -> f64 {
        self.state.0 as f64 / f64::from(self.workers) / COPY
    }

    fn load(&self) -> f64 {
        f64::from(self.load.0) / 1e6
    }

    /// The heartbeat timeout in seconds: no live worker is silent for longer, if it makes the
    /// longest pause and one heartbeat is lost.
    pub fn timeout(&self) -> f64 {
        self.pause.as_secs_f64() + 2.0 * HEARTBEAT
    }

    /// The best interval where a checkpoint stops processing for this time, and what it leads to.
    pub fn answer(&self, simulated: &Simulated, standstill: f64) -> BestInterval {
        // While one checkpoint is under way, there is no other.
        let interval = self.formula(simulated, standstill).best().max(2.0 * simulated.checkpoint);
        let since = interval / 2.0 + simulated.checkpoint;
        let down = simulated.detection + simulated.restart;
        BestInterval {
            standstill,
            interval,
            recovery: (down + self.load() * since) / (1.0 - self.load()),
            latency: since,
            lost: self.lost(simulated, standstill, interval),
        }
    }

    /// Time lost a day at an interval, by the exact formula.
    pub fn lost(&self, simulated: &Simulated, standstill: f64, interval: f64) -> f64 {
        86_400.0 * (1.0 - self.formula(simulated, standstill).useful_work(interval))
    }

    /// What is done while a checkpoint is under way is lost with it, too.
    fn formula(&self, simulated: &Simulated, cost: f64) -> Assumptions {
        let under_way = (simulated.checkpoint - cost).max(0.0);
        let restart = simulated.detection + simulated.restart + under_way;
        Assumptions { cost, mtbf: self.mtbf.as_secs_f64(), restart }
    }

    /// Simulates the cluster. `each` gets the seed of every run.
    ///
    /// # Errors
    /// If a job did not recover.
    pub fn simulate(
        &self,
        registry: &Registry,
        jobs: usize,
        each: &mut dyn FnMut(u64),
    ) -> Result<Simulated, Problem> {
        let mut simulated = Simulated::estimated(self);
        let first = self.run(&simulated, &[Part::Calm, Part::Pauses], registry, jobs, each)?;
        let calm = self.calm_interval();
        simulated.checkpoint = first[0].checkpoint[3] as f64 / 1e9;
        simulated.latency = first[0].latency[1] as f64 / 1e9 - calm / 2.0;
        simulated.false_suspicions = first[1].wrong_suspicions;

        let intervals = self.intervals(&simulated);
        let moments = || (0..PHASES).map(|phase| (phase as f64 + 0.5) / PHASES as f64);
        let of =
            |recovery, interval| moments().map(move |at| Part::Failure(recovery, interval, at));
        let checkpoints =
            intervals.iter().flat_map(|interval| of(RecoveryMechanism::Checkpoints, *interval));
        let standstill = self.standstills(&simulated)[0];
        let longest = intervals[INTERVALS as usize - 1];
        let interval = self.answer(&simulated, standstill).interval.min(longest);
        let others = OTHERS.iter().flat_map(|recovery| of(*recovery, interval));
        let parts: Vec<Part> = checkpoints.chain(others).collect();
        let runs = self.run(&simulated, &parts, registry, jobs, each)?;
        let (checkpoints, others) = runs.split_at((INTERVALS * PHASES) as usize);
        let recovered = |run: &&SweepFacts| run.verdict == "holds" && run.recovery.is_some();
        if let Some(run) = checkpoints.iter().find(|run| !recovered(run)) {
            let message = format!("a simulated job did not recover (verdict: {})", run.verdict);
            return Err(Problem::new("", message).help("write a lower --load or more --workers"));
        }

        let over = |runs: &[SweepFacts], of: &dyn Fn(&SweepFacts) -> f64| {
            mean(&runs.iter().map(of).collect::<Vec<f64>>()).0
        };
        let phase = |number: usize| {
            move |run: &SweepFacts| run.recovery.map_or(0.0, |all| all[number] as f64 / 1e9)
        };
        let total = |run: &SweepFacts| (0..5).map(|number| phase(number)(run)).sum();
        simulated.detection = over(checkpoints, &phase(0));
        simulated.restart = over(checkpoints, &phase(1)) + over(checkpoints, &phase(2));
        simulated.failures = (intervals.iter().zip(checkpoints.chunks(PHASES as usize)))
            .map(|(interval, runs)| FailureCost {
                interval: *interval,
                recovery: over(runs, &total),
                repeated: over(runs, &|run| run.replayed as f64) * interval / self.records(),
            })
            .collect();
        simulated.others = (OTHERS.iter().zip(others.chunks(PHASES as usize)))
            .map(|(recovery, runs)| OtherMechanism {
                recovery: *recovery,
                interval,
                seconds: Some(over(runs, &total))
                    .filter(|_| runs.iter().all(|run| recovered(&run))),
            })
            .collect();
        Ok(simulated)
    }

    /// The standstills that there are answers for: the given one, or those of an asynchronous and
    /// of a blocking checkpoint.
    pub fn standstills(&self, simulated: &Simulated) -> Vec<f64> {
        match self.standstill {
            Some(standstill) => vec![standstill.as_secs_f64()],
            None => vec![self.copy(), simulated.checkpoint],
        }
    }

    /// What each given number does to the answers. Transfers take as much longer as there is
    /// more to transfer; twice the records make workers twice as busy.
    pub fn doubled(&self, simulated: &Simulated) -> Vec<Doubled> {
        let transfers = |factor: f64| Simulated {
            checkpoint: simulated.checkpoint * factor,
            restart: simulated.restart * factor,
            ..simulated.clone()
        };
        let (same, pause) = (simulated.clone(), self.pause.as_secs_f64());
        let later = Simulated { detection: simulated.detection + pause, ..same.clone() };
        let standstill = self.standstill.map(|standstill| standstill * 2);
        let (state, bandwidth) = (Size(self.state.0 * 2), Bandwidth(self.bandwidth.0 * 2));
        let load = Share(self.load.0 * 2);
        let mut all = vec![
            ("--state", ClusterNumbers { state, ..*self }, transfers(2.0)),
            ("--rate", ClusterNumbers { load, ..*self }, same.clone()),
            ("--bandwidth", ClusterNumbers { bandwidth, ..*self }, transfers(0.5)),
            ("--mtbf", ClusterNumbers { mtbf: self.mtbf * 2, ..*self }, same.clone()),
            ("--pause", ClusterNumbers { pause: self.pause * 2, ..*self }, later),
        ];
        if standstill.is_some() {
            all.push(("--standstill", ClusterNumbers { standstill, ..*self }, same));
        }
        let answer = |(argument, cluster, simulated): (_, ClusterNumbers, Simulated)| {
            let standstills = cluster.standstills(&simulated).into_iter();
            let keeps_up = |_: &f64| cluster.load.0 < 1_000_000;
            let answers = standstills.filter(keeps_up).map(|of| cluster.answer(&simulated, of));
            Doubled { argument, answers: answers.collect() }
        };
        all.into_iter().map(answer).collect()
    }

    /// Simulated intervals in equal ratios: around those of the answers, if they are not too long.
    fn intervals(&self, simulated: &Simulated) -> Vec<f64> {
        let best = self.standstills(simulated).into_iter();
        let best: Vec<f64> = best.map(|cost| self.answer(simulated, cost).interval).collect();
        let longest = best.iter().copied().fold(0.0, f64::max) * 1.5;
        let shortest = best.iter().copied().fold(f64::MAX, f64::min) / 1.5;
        let to = longest.min(LONGEST.max(4.0 * simulated.checkpoint));
        let from = shortest.min(to / 4.0).max(2.0 * simulated.checkpoint);
        let step = |number: u64| number as f64 / (INTERVALS - 1) as f64;
        (0..INTERVALS).map(|number| from * libm::pow(to / from, step(number))).collect()
    }

    /// Records of a simulated interval.
    pub fn records(&self) -> f64 {
        RECORDS * f64::from(self.simulated_workers())
    }

    fn simulated_workers(&self) -> u16 {
        self.workers.min(MOST_WORKERS)
    }

    /// The interval of the run without failures: long enough for a checkpoint.
    fn calm_interval(&self) -> f64 {
        (4.0 * self.transfer()).max(10.0)
    }

    fn run(
        &self,
        simulated: &Simulated,
        parts: &[Part],
        registry: &Registry,
        jobs: usize,
        each: &mut dyn FnMut(u64),
    ) -> Result<Vec<SweepFacts>, Problem> {
        let one = |number: u64| {
            let text = self.scenario(simulated, parts[number as usize]);
            let scenario = Arc::new(Scenario::parse(&text, "advise.toml")?);
            let setup = Setup::new(&scenario, registry, &catalog::file, number)?;
            let recovery_time = matches!(parts[number as usize], Part::Failure(..));
            let outcome = Setup { recovery_time, ..setup }.run();
            Ok(SweepFacts::of(&outcome, &scenario))
        };
        let mut runs = Vec::new();
        campaign::run(&one, jobs, 0..parts.len() as u64, &|_| true, |run| {
            each(runs.len() as u64);
            runs.push(run);
            Next::Continue
        })?;
        Ok(runs)
    }

    /// The scenario of a run.
    fn scenario(&self, simulated: &Simulated, part: Part) -> String {
        let timeout = self.timeout();
        let (recovery, interval, sink) = match part {
            Part::Calm => (RecoveryMechanism::Checkpoints, self.calm_interval(), "transactional"),
            Part::Pauses => (RecoveryMechanism::Checkpoints, self.calm_interval(), "idempotent"),
            Part::Failure(recovery, interval, _) => (recovery, interval, "idempotent"),
        };
        let (fault, before, duration) = match part {
            Part::Calm => (String::new(), interval, 6.0 * interval),
            Part::Pauses => {
                let every = 3.0 * timeout;
                let pause = format!("pause = {{ who = \"worker\", for = \"{}\" }}", self.pause);
                let times = format!("every = \"{}\"\ntimes = {PAUSES}", time(every));
                let fault = format!("[[fault]]\nat = \"{}\"\n{times}\n{pause}\n", time(every));
                (fault, every, every * (PAUSES + 2) as f64)
            }
            Part::Failure(_, _, moment) => {
                let at = interval * (1.0 + moment) + simulated.checkpoint;
                let since = interval * moment + simulated.checkpoint;
                let down = timeout + HEARTBEAT + simulated.restart;
                let recovery = (down + self.load() * since) / (1.0 - self.load()) * 1.2 + 60.0;
                let crash = format!("who = \"worker-of:count\", down = \"{}\"", time(recovery));
                let fault =
                    format!("[[fault]]\nat = \"{}\"\ncrash-machine = {{ {crash} }}\n", time(at));
                (fault, at, at + recovery)
            }
        };
        let workers = self.simulated_workers();
        let rate = self.records() / interval;
        let acking = match recovery.acks() {
            true => format!("acking.message-timeout = \"{}\"\n", time(4.0 * interval)),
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
            guarantee = recovery.promises().name(),
            cpu = time(self.load() * f64::from(workers) / rate),
            rate = libm::ceil(rate * 3_600.0) as u64,
            count = libm::ceil(rate * duration) as u64,
            bytes = (self.state.0 / keys).max(1),
            heartbeat = time(HEARTBEAT),
            timeout = time(timeout),
            bandwidth = self.bandwidth.0,
            storm = (before / duration * 0.9e6) as u64,
            packet = (self.state.0 / 1_000).clamp(64 << 10, 1 << 30),
            interval = time(interval),
        )
    }
}

impl Simulated {
    /// What can be said before anything is simulated.
    fn estimated(of: &ClusterNumbers) -> Simulated {
        let transfer = of.transfer();
        let detection = of.timeout();
        Simulated { checkpoint: transfer, detection, restart: transfer, ..Simulated::default() }
    }

    /// Mean recovery time at an interval, from the straight line through what was simulated.
    pub fn recovery(&self, interval: f64) -> f64 {
        let (start, slope) = self.line(|failure| failure.recovery);
        start + slope * interval
    }

    /// Time lost a day at an interval, if a checkpoint stops processing for this time.
    pub fn lost(&self, interval: f64, standstill: f64, mtbf: Span) -> f64 {
        let (start, slope) = self.line(|failure| failure.repeated);
        // Processing stands still for a part of the time that is repeated.
        let repeated = (start + slope * interval - standstill).max(0.0);
        let failure = self.detection + self.restart + repeated;
        86_400.0 * (standstill / interval + failure / mtbf.as_secs_f64())
    }

    /// The interval at which least time is lost: what checkpoints cost falls with it, and what is
    /// repeated after a failure grows.
    pub fn best(&self, standstill: f64, mtbf: Span) -> f64 {
        let (_, slope) = self.line(|failure| failure.repeated);
        libm::sqrt(standstill * mtbf.as_secs_f64() / slope).max(2.0 * self.checkpoint)
    }

    /// The straight line that is nearest to what was simulated: its start and slope.
    fn line(&self, of: fn(&FailureCost) -> f64) -> (f64, f64) {
        let points = || self.failures.iter().map(|failure| (failure.interval, of(failure)));
        let x = mean(&points().map(|point| point.0).collect::<Vec<_>>()).0;
        let y = mean(&points().map(|point| point.1).collect::<Vec<_>>()).0;
        let products: f64 = points().map(|point| (point.0 - x) * (point.1 - y)).sum();
        let squares: f64 = points().map(|point| (point.0 - x) * (point.0 - x)).sum();
        let slope = products / squares;
        (y - slope * x, slope)
    }
}

/// Seconds as a scenario has them.
fn time(seconds: f64) -> String {
    format!("{}ms", libm::ceil(seconds * 1e3) as u64)
}
