//! Repeats measured failures of a real cluster, and fits what a simulation cannot know.
//!
//! A table has a line for each failure: how old the newest checkpoint was, and how long it took
//! until outputs were on time again. Each is simulated with a failure at the same moment after a
//! checkpoint. What is fitted is one number, the time that workers need to deploy tasks; failures
//! that had no part in it tell how good the result is.

use std::sync::Arc;

use stormglass_format::problem::Problem;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use crate::campaign::{self, Next, SharedLoader};
use crate::outcome::recording::End;
use crate::run::Setup;
use crate::studies::sweep::statistics::mean;

#[cfg(test)]
mod tests;

/// Columns that a table must have, in milliseconds.
const AGE: &str = "ckpt_age_ms";
const RECOVERY: &str = "caught_up_ms";
/// Before its failure a job runs for this time at least.
const BEFORE: Span = Span::secs(5);
/// A repeated failure has this many times the measured recovery time to recover.
const ROOM: u64 = 2;

/// A failure of a real cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct MeasuredFailure {
    /// Its line in the table, from 1.
    pub line: usize,
    /// How old the newest complete checkpoint was.
    pub age: Span,
    /// From the failure until outputs were on time again.
    pub recovery: Span,
    /// The settings of the scenario that its other columns give.
    pub settings: Vec<String>,
}

/// Failures of a real cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct MeasuredFailures {
    /// In the order of the table.
    pub failures: Vec<MeasuredFailure>,
    /// Columns that say nothing about the settings.
    pub unused: Vec<String>,
}

/// What a column is for.
enum Column<'a> {
    Age,
    Recovery,
    /// A setting, made of the value.
    Setting(Box<dyn Fn(f64) -> Vec<String> + 'a>),
    /// A key of the scenario, with its value as it is.
    Key,
    Unused,
}

impl MeasuredFailures {
    /// Reads a table with commas and a header line.
    ///
    /// # Errors
    /// The first value that is no number, or the column that is missing.
    pub fn parse(text: &str, source: &str, scenario: &Scenario) -> Result<Self, Problem> {
        let problem = |message: String| Problem::new(source, message);
        let mut lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
        let header = lines.next().map_or("", |(_, line)| line);
        let names: Vec<&str> = header.split(',').map(str::trim).collect();
        if let Some(missing) = [AGE, RECOVERY].iter().find(|name| !names.contains(name)) {
            let help = format!("a table of failures has the columns {AGE} and {RECOVERY}");
            return Err(problem(format!("there is no column `{missing}`")).help(help));
        }
        let columns: Vec<Column<'_>> = names.iter().map(|name| column(name, scenario)).collect();
        let mut failures = Vec::new();
        for (line, values) in lines {
            let values: Vec<&str> = values.split(',').map(str::trim).collect();
            if values.len() != names.len() {
                let (have, need) = (values.len(), names.len());
                let message = format!("line {line} has {have} values, and the header {need}");
                return Err(problem(message));
            }
            let mut failure =
                MeasuredFailure { line, age: Span::ZERO, recovery: Span::ZERO, settings: vec![] };
            for ((name, value), column) in names.iter().zip(values).zip(&columns) {
                let number = || match value.parse::<f64>() {
                    Ok(number) if (0.0..1e12).contains(&number) => Ok(number),
                    _ => Err(problem(format!("line {line}: `{name}` is `{value}`, not a number"))),
                };
                let span = || number().map(|millis| Span::nanos((millis * 1e6) as u64));
                match column {
                    Column::Age => failure.age = span()?,
                    Column::Recovery => failure.recovery = span()?,
                    Column::Setting(of) => failure.settings.extend(of(number()?)),
                    Column::Key => failure.settings.push(format!("{name}={value}")),
                    Column::Unused => {}
                }
            }
            failures.push(failure);
        }
        if failures.is_empty() {
            return Err(problem("there is no failure in this table".to_string()));
        }
        let unused = names.iter().zip(&columns);
        let unused = unused.filter(|(_, column)| matches!(column, Column::Unused));
        Ok(MeasuredFailures {
            failures,
            unused: unused.map(|(name, _)| name.to_string()).collect(),
        })
    }
}

fn column<'a>(name: &str, scenario: &'a Scenario) -> Column<'a> {
    let cluster = &scenario.cluster;
    // The component that takes most time is the one whose tasks are busy.
    let busiest = scenario.topology.cpu.iter().max_by_key(|(_, cpu)| **cpu);
    let setting = |of: Box<dyn Fn(f64) -> Vec<String> + 'a>| Column::Setting(of);
    match (name, busiest) {
        (AGE, _) => Column::Age,
        (RECOVERY, _) => Column::Recovery,
        ("interval_ms", _) => {
            let span = |value: f64| Span::nanos((value * 1e6) as u64);
            setting(Box::new(move |value| vec![format!("checkpoint.interval={}", span(value))]))
        }
        ("rate", _) => setting(Box::new(|value| vec![format!("input.rate={value}/s")])),
        ("svc_per_subtask", Some((component, _))) => setting(Box::new(move |value| {
            let cpu = Span::nanos((1e9 / value.max(1e-3)) as u64);
            vec![format!("topology.cpu.{component}={cpu}")]
        })),
        ("spare", _) => setting(Box::new(|value| {
            let working = cluster.workers.saturating_sub(cluster.spares);
            let workers = working + value as u16;
            vec![format!("cluster.spares={value}"), format!("cluster.workers={workers}")]
        })),
        (name, _) if name.contains('.') => Column::Key,
        _ => Column::Unused,
    }
}

/// A measured failure, with its simulations.
#[derive(Clone, Debug, PartialEq)]
pub struct RepeatedFailure {
    /// What was measured.
    pub measured: MeasuredFailure,
    /// Whether costs were fitted to it.
    pub fitted: bool,
    /// Simulated recovery time with the costs of the scenario.
    pub before: Span,
    /// Simulated recovery time with the fitted costs.
    pub after: Span,
}

/// The result of a calibration.
#[derive(Clone, Debug, PartialEq)]
pub struct CalibratedCosts {
    /// Time that a worker needs to deploy tasks.
    pub deploy_time: Span,
    /// What a new process needs besides.
    pub load_time: Span,
    /// All failures, in the order of the table.
    pub failures: Vec<RepeatedFailure>,
}

impl CalibratedCosts {
    /// The failures to which costs are fitted.
    pub fn chosen(&self) -> impl Iterator<Item = &RepeatedFailure> {
        self.failures.iter().filter(|failure| failure.fitted)
    }

    /// Whether simulation and reality differ by more than chance at the failures to which costs are
    /// fitted: by the t-test with 95 %. If not, a fit would only follow chance.
    pub fn differs(&self) -> bool {
        let apart = self.chosen().map(|of| seconds_apart(of.after, &of.measured));
        let apart: Vec<f64> = apart.collect();
        let (mean, error) = mean(&apart);
        let limit = apart.len().checked_sub(2).map(|at| T_95.get(at).copied().unwrap_or(2.0));
        limit.is_none_or(|limit| mean.abs() > limit * error)
    }

    /// The failures that tell how good the result is: those to which nothing is fitted, if there
    /// are any.
    pub fn judged(&self) -> impl Iterator<Item = &RepeatedFailure> {
        let all = self.failures.iter().all(|failure| failure.fitted);
        self.failures.iter().filter(move |failure| all || !failure.fitted)
    }

    /// By how much a simulated recovery time differs from the measured one on average, as a share
    /// of it.
    pub fn error(&self) -> f64 {
        let error = |of: &RepeatedFailure| (ratio(of.after, &of.measured) - 1.0).abs();
        mean(&self.judged().map(error).collect::<Vec<f64>>()).0
    }
}

/// By how many seconds a simulated recovery takes longer than the measured one.
fn seconds_apart(simulated: Span, measured: &MeasuredFailure) -> f64 {
    simulated.as_secs_f64() - measured.recovery.as_secs_f64()
}

/// Simulated recovery time as a part of the measured one.
pub fn ratio(simulated: Span, measured: &MeasuredFailure) -> f64 {
    simulated.as_secs_f64() / measured.recovery.as_secs_f64().max(1e-3)
}

/// Repeats failures of a real cluster.
pub struct Calibration<'a> {
    /// What the cluster did. It has one fault: what happened to the cluster.
    pub scenario: &'a Scenario,
    /// What can run.
    pub registry: &'a Registry,
    /// Loads files of the scenario.
    pub loader: &'a SharedLoader<'a>,
    /// Simulations side by side; at least one.
    pub jobs: usize,
}

impl Calibration<'_> {
    /// Number of simulations that fit costs to some of this number of failures.
    pub const fn runs(failures: u64, fitted: u64) -> u64 {
        failures + fitted * STEPS
    }

    /// Repeats all failures with the costs of the scenario. `each` is called after every
    /// simulation.
    ///
    /// # Errors
    /// If the scenario does not fit, or a job did not recover.
    pub fn repeat(
        &self,
        measured: &MeasuredFailures,
        fitted: usize,
        each: &mut dyn FnMut(),
    ) -> Result<CalibratedCosts, Problem> {
        let cluster = &self.scenario.cluster;
        let (deploy_time, load_time) = (cluster.deploy_time, cluster.load_time);
        let all = &measured.failures;
        let times = self.times(all, (deploy_time, load_time), each)?;
        // Evenly spread.
        let chosen = |at: usize| (at + 1) * fitted / all.len() > at * fitted / all.len();
        let failures = all.iter().zip(times).enumerate().map(|(at, (measured, time))| {
            let (measured, fitted) = (measured.clone(), chosen(at));
            RepeatedFailure { measured, fitted, before: time, after: time }
        });
        let failures = failures.collect();
        Ok(CalibratedCosts { deploy_time, load_time, failures })
    }

    /// Fits the costs to the failures that are chosen for it. `each` is called after every
    /// simulation.
    ///
    /// # Errors
    /// If a job did not recover.
    pub fn fit(&self, costs: &mut CalibratedCosts, each: &mut dyn FnMut()) -> Result<(), Problem> {
        let chosen: Vec<MeasuredFailure> =
            costs.chosen().map(|failure| failure.measured.clone()).collect();
        let excess = |times: &[Span]| {
            let both = times.iter().zip(&chosen);
            mean(&both.map(|(time, of)| seconds_apart(*time, of)).collect::<Vec<f64>>()).0
        };
        let mut total = (costs.deploy_time + costs.load_time).as_secs_f64();
        let mut last = excess(&costs.chosen().map(|failure| failure.after).collect::<Vec<_>>());
        // A second that is lost costs more than one: there is a backlog to work off.
        let mut slope = 2.0;
        for _ in 0..STEPS {
            let next = (total - last / slope).clamp(0.0, MOST);
            let span = Span::nanos((next * 1e9) as u64);
            costs.load_time = self.scenario.cluster.load_time.min(span);
            costs.deploy_time = span - costs.load_time;
            let now = excess(&self.times(&chosen, (costs.deploy_time, costs.load_time), each)?);
            let steeper = (now - last) / (next - total);
            slope = if steeper.is_finite() && steeper > 0.5 { steeper } else { slope };
            (total, last) = (next, now);
        }
        let all: Vec<MeasuredFailure> =
            costs.failures.iter().map(|failure| failure.measured.clone()).collect();
        let times = self.times(&all, (costs.deploy_time, costs.load_time), each)?;
        costs.failures.iter_mut().zip(times).for_each(|(failure, time)| failure.after = time);
        Ok(())
    }

    /// The simulated recovery time of each failure.
    fn times(
        &self,
        failures: &[MeasuredFailure],
        (deploy, load): (Span, Span),
        each: &mut dyn FnMut(),
    ) -> Result<Vec<Span>, Problem> {
        let costs = [
            format!("cluster.deploy-time={}us", deploy.as_nanos() / 1_000),
            format!("cluster.load-time={}us", load.as_nanos() / 1_000),
        ];
        let one = |number: u64| self.one(&failures[number as usize], &costs);
        let mut times = Vec::new();
        campaign::run(&one, self.jobs, 0..failures.len() as u64, &|_| true, |time| {
            times.push(time);
            each();
            Next::Continue
        })?;
        Ok(times)
    }

    fn one(&self, failure: &MeasuredFailure, costs: &[String]) -> Result<Span, Problem> {
        let settings: Vec<String> = failure.settings.iter().chain(costs).cloned().collect();
        let at = self.moment(failure, &settings)?;
        let end = at.since(Instant::ZERO) + failure.recovery * ROOM + BEFORE;
        let strike = [format!("fault.1.at={}us", at.nanos() / 1_000)];
        let scenario = self.scenario(&settings, end, &strike)?;
        let outcome = Setup { recovery_time: true, ..self.setup(&scenario)? }.run();
        match outcome.recovery_time.known() {
            Some(time) => Ok(time),
            None => {
                let message = format!(
                    "the failure of line {} did not end within {end} (verdict: {})",
                    failure.line,
                    outcome.verdict.name()
                );
                Err(Problem::new("", message).help("is the cluster of the scenario fast enough?"))
            }
        }
    }

    /// When to strike, so that the newest complete checkpoint is as old as it was.
    fn moment(&self, failure: &MeasuredFailure, settings: &[String]) -> Result<Instant, Problem> {
        let calm = ["fault=[]".to_string()];
        let interval = self.scenario(settings, BEFORE, &calm)?.checkpoint.interval;
        let end = BEFORE + interval + Span::secs(1);
        let mut setup = self.setup(&self.scenario(settings, end, &calm)?)?;
        setup.chronicle = true;
        let chronicle = setup.run().chronicle.expect("it was asked for");
        let complete = chronicle.checkpoints.iter().find_map(|of| match of.end {
            Some((at, End::Completed { .. })) if of.triggered >= Instant::ZERO + BEFORE => {
                Some((of.triggered, at))
            }
            _ => None,
        });
        let Some((triggered, complete)) = complete else {
            let message = "no checkpoint completes in a run without faults";
            return Err(Problem::new("", message).help("raise `checkpoint.timeout`"));
        };
        // The next one replaces it.
        Ok((triggered + failure.age).max(complete).min(complete + interval))
    }

    /// The scenario with some settings, and input for a time.
    fn scenario(
        &self,
        settings: &[String],
        end: Span,
        also: &[String],
    ) -> Result<Arc<Scenario>, Problem> {
        let base = self.scenario;
        let with = |more: &[String]| {
            let Some((text, own)) = base.origin.written() else {
                return Err(Problem::new("", "a scenario built in Rust has no keys to change"));
            };
            let all: Vec<String> = own.iter().chain(settings).chain(more).cloned().collect();
            Scenario::parse_with(text, base.origin.source(), &all)
        };
        if !matches!(base.input.source, InputSource::Words { .. }) || base.faults.len() != 1 {
            let message = "a calibration needs `input.words` and one `[[fault]]`";
            return Err(base.origin.problem("fault", message));
        }
        let rate = with(&[])?.input.rate;
        let records = rate.records as f64 * end.as_secs_f64() / rate.per.as_secs_f64();
        let count = format!("input.words.count={}", records as u64 + 1);
        let also: Vec<String> = also.iter().cloned().chain([count]).collect();
        with(&also).map(Arc::new)
    }

    fn setup(&self, scenario: &Arc<Scenario>) -> Result<Setup, Problem> {
        Setup::new(scenario, self.registry, &|file| (self.loader)(file), 0)
    }
}

/// Quantiles of Student's distribution for two sides and 95 %, from 1 degree of freedom on.
const T_95: [f64; 12] = [12.71, 4.30, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23, 2.20, 2.18];
/// How often costs are changed.
const STEPS: u64 = 3;
/// Longest time to deploy, in seconds.
const MOST: f64 = 3_600.0;
