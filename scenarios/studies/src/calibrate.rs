//! Calibration: replays measured failures of a real cluster, and fits the costs that a simulation
//! cannot know.
//!
//! The input table has one line per failure: the age of the latest checkpoint, and the time until
//! outputs were on time again. Each line is simulated with a failure at the same checkpoint age. A
//! table from `import flink` has only the duration of the last deployment. One parameter is fitted:
//! the time that tasks need to start. Failures held out of the fit measure its quality.

use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{ClusterSettings, InputSource, Override, Scenario};
use stormglass_inputs::file::csv::CsvFile;
use stormglass_scenarios::outcome::recording::CheckpointEnd;
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::SettingsTree;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use crate::campaign::{self, Next, SharedLoader};
use crate::sweep::statistics::Summary;

#[cfg(test)]
mod tests;

/// Required column with the checkpoint age in milliseconds.
const AGE_COLUMN: &str = "ckpt_age_ms";
/// Required column with the recovery time in milliseconds.
const RECOVERY_COLUMN: &str = "caught_up_ms";
/// Column with the time from the assignment of new workers until the tasks ran, in milliseconds.
/// It is used if the table has no recovery times.
const DEPLOY_COLUMN: &str = "deploy_ms";
/// Minimum time that a job runs before its failure.
const WARM_UP: Span = Span::secs(5);
/// Time allowed for a simulated recovery, as a multiple of the measured time.
const RECOVERY_MARGIN: u64 = 2;

/// A failure of a real cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct MeasuredFailure {
    /// Line number in the table, from 1.
    pub line: usize,
    /// Age of the latest completed checkpoint at the time of the failure.
    pub checkpoint_age: Span,
    /// Time from the failure until outputs were on time again.
    pub recovery: Span,
    /// Whether `recovery` is only the time of the deployment.
    pub is_deployment: bool,
    /// Scenario settings derived from the other columns.
    pub settings: Vec<Override>,
}

/// Failures of a real cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct MeasuredFailures {
    /// In the order of the table.
    pub failures: Vec<MeasuredFailure>,
    /// Names of the columns that were ignored.
    pub unused_columns: Vec<String>,
    /// Lines whose time of deployment is empty.
    pub skipped_lines: Vec<usize>,
}

enum ColumnKind<'a> {
    Age,
    Recovery,
    /// A number that is converted to scenario settings.
    Setting(Box<dyn Fn(f64) -> Vec<Override> + 'a>),
    /// A scenario key, whose value is used verbatim.
    Key,
    Unused,
}

impl MeasuredFailures {
    /// Parses a CSV table with a header line.
    ///
    /// # Errors
    /// If a required column is missing, a line is malformed, or there are no failures.
    pub fn parse(text: &str, source: &str, scenario: &Scenario) -> Result<Self, Diagnostic> {
        let mut file = CsvFile::new(source, text)?;
        let names = file.header().values();
        let deploy_column = names
            .iter()
            .position(|name| name == DEPLOY_COLUMN)
            .filter(|_| names.iter().all(|name| name != RECOVERY_COLUMN));
        for required in [AGE_COLUMN, RECOVERY_COLUMN] {
            if deploy_column.is_none() && !names.iter().any(|name| name == required) {
                let message = format!("there is no column `{required}`");
                return Err(file.error_at(file.header(), names.len(), message).help(format!(
                    "a table of failures has the columns {AGE_COLUMN} and {RECOVERY_COLUMN}, \
                     separated by commas"
                )));
            }
        }
        let mut columns: Vec<ColumnKind<'_>> =
            names.iter().map(|name| column_kind(name, scenario)).collect();
        if let Some(index) = deploy_column {
            columns[index] = ColumnKind::Recovery;
        }
        let (mut failures, mut skipped_lines) = (Vec::new(), Vec::new());
        while let Some(row) = file.next() {
            let values = row.values();
            if values.iter().all(String::is_empty) {
                continue;
            }
            file.check_width(row, names.len())?;
            if deploy_column.is_some_and(|index| values[index].is_empty()) {
                skipped_lines.push(row.line);
                continue;
            }
            let mut failure = MeasuredFailure {
                is_deployment: deploy_column.is_some(),
                line: row.line,
                checkpoint_age: Span::ZERO,
                recovery: Span::ZERO,
                settings: vec![],
            };
            for (index, ((name, value), column)) in
                names.iter().zip(values).zip(&columns).enumerate()
            {
                let number = || match value.parse::<f64>() {
                    Ok(number) if (0.0..1e12).contains(&number) => Ok(number),
                    _ => Err(file
                        .error_at(row, index, format!("`{name}` is `{value}`, not a number"))
                        .help("write a number without a unit, such as 1500 or 0.5")),
                };
                let span = || number().map(|millis| Span::nanos((millis * 1e6) as u64));
                match column {
                    ColumnKind::Age => failure.checkpoint_age = span()?,
                    ColumnKind::Recovery => failure.recovery = span()?,
                    ColumnKind::Setting(settings_for) => {
                        failure.settings.extend(settings_for(number()?))
                    }
                    ColumnKind::Key => failure.settings.push(format!("{name}={value}").into()),
                    ColumnKind::Unused => {}
                }
            }
            failures.push(failure);
        }
        if failures.is_empty() {
            return Err(Diagnostic::new(source, "the table lists no failures"));
        }
        // The index column of pandas and R has no name.
        let unused = names.iter().zip(&columns).filter(|(name, _)| !name.is_empty());
        let unused = unused.filter(|(_, column)| matches!(column, ColumnKind::Unused));
        Ok(MeasuredFailures {
            skipped_lines,
            failures,
            unused_columns: unused.map(|(name, _)| name.to_string()).collect(),
        })
    }
}

/// Decides by its name how a column of the table is used.
fn column_kind<'a>(name: &str, scenario: &'a Scenario) -> ColumnKind<'a> {
    let cluster = &scenario.cluster;
    // The component with the highest CPU cost is the bottleneck.
    let vertices = scenario.topology.vertices.iter().map(|(name, vertex)| (name, &vertex.cpu));
    let busiest = scenario.topology.cpu.iter().chain(vertices).max_by_key(|(_, cpu)| **cpu);
    let setting = ColumnKind::Setting;
    match (name, busiest) {
        (AGE_COLUMN, _) => ColumnKind::Age,
        (RECOVERY_COLUMN, _) => ColumnKind::Recovery,
        ("interval_ms", _) => {
            let span = |value: f64| Span::nanos((value * 1e6) as u64);
            setting(Box::new(move |value| vec![Override::new("checkpoint.interval", span(value))]))
        }
        ("rate", _) => {
            setting(Box::new(|value| vec![Override::new("input.rate", format!("{value}/s"))]))
        }
        ("svc_per_subtask", Some((component, _))) => setting(Box::new(move |value| {
            let cpu = Span::nanos((1e9 / value.max(1e-3)) as u64);
            vec![Override::at(&["topology", "cpu", component], cpu)]
        })),
        ("spare", _) => setting(Box::new(|value| {
            let working = cluster.workers.saturating_sub(cluster.spares);
            let workers = u64::from(working) + value as u64;
            vec![
                Override::new("cluster.spares", value as u64),
                Override::new("cluster.workers", workers),
            ]
        })),
        (name, _) if name.contains('.') => ColumnKind::Key,
        _ => ColumnKind::Unused,
    }
}

/// A measured failure with its simulated recovery times.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplayedFailure {
    /// The failure of the real cluster.
    pub measured: MeasuredFailure,
    /// Whether the failure is used for the fit.
    pub is_training: bool,
    /// Simulated recovery time with the costs of the scenario.
    pub before: Span,
    /// Simulated recovery time with the fitted costs.
    pub after: Span,
}

/// The start-up costs of tasks, and the recovery times that result from them.
#[derive(Clone, Debug, PartialEq)]
pub struct CalibratedCosts {
    /// Time that a worker needs to deploy tasks.
    pub deploy_time: Span,
    /// Additional time that a newly started process needs.
    pub load_time: Span,
    /// Time for which tasks initialize afterwards.
    pub init_time: Span,
    /// All failures, in the order of the table.
    pub failures: Vec<ReplayedFailure>,
}

impl CalibratedCosts {
    /// Returns the failures that are used for the fit.
    pub fn training_set(&self) -> impl Iterator<Item = &ReplayedFailure> {
        self.failures.iter().filter(|failure| failure.is_training)
    }

    /// Whether simulated and measured times of the training set differ significantly, by a t-test
    /// at 95 %. If not, a fit would only follow noise.
    pub fn differs_significantly(&self) -> bool {
        let residuals =
            self.training_set().map(|failure| residual_secs(failure.after, &failure.measured));
        let residuals: Vec<f64> = residuals.collect();
        let Summary { mean, error, .. } = Summary::of(&residuals);
        // A sample of n has n - 1 degrees of freedom, so its quantile is at index n - 2.
        let limit =
            residuals.len().checked_sub(2).map(|index| T_95.get(index).copied().unwrap_or(2.0));
        limit.is_none_or(|limit| mean.abs() > limit * error)
    }

    /// Returns the failures held out of the fit, or all failures if none is held out.
    pub fn validation_set(&self) -> impl Iterator<Item = &ReplayedFailure> {
        let none_held_out = self.failures.iter().all(|failure| failure.is_training);
        self.failures.iter().filter(move |failure| none_held_out || !failure.is_training)
    }

    /// Returns the mean relative error of the simulated recovery times on the validation set.
    pub fn mean_error(&self) -> f64 {
        let error =
            |failure: &ReplayedFailure| (ratio(failure.after, &failure.measured) - 1.0).abs();
        Summary::of(&Vec::from_iter(self.validation_set().map(error))).mean
    }
}

/// Returns the simulated minus the measured recovery time, in seconds.
fn residual_secs(simulated: Span, measured: &MeasuredFailure) -> f64 {
    simulated.as_secs_f64() - measured.recovery.as_secs_f64()
}

/// Returns the ratio of the simulated to the measured recovery time.
pub fn ratio(simulated: Span, measured: &MeasuredFailure) -> f64 {
    simulated.as_secs_f64() / measured.recovery.as_secs_f64().max(1e-3)
}

/// Replays failures of a real cluster.
pub struct Calibration<'a> {
    /// Scenario that models the cluster. Its only fault is the measured failure.
    pub scenario: &'a Scenario,
    /// Resolves the scenario's topology by name.
    pub registry: &'a Registry,
    /// Loads the scenario's input files.
    pub loader: &'a SharedLoader<'a>,
    /// Number of parallel simulations; at least one.
    pub jobs: usize,
}

impl Calibration<'_> {
    /// Returns the number of simulations for a fit to `fitted` of `failures` failures.
    pub const fn runs(failures: u64, fitted: u64) -> u64 {
        failures + fitted * FIT_STEPS
    }

    /// Replays all failures with the scenario's costs, and selects `fitted` of them for the fit.
    /// `on_run` is called after every simulation.
    ///
    /// # Errors
    /// If the scenario is unsuitable, or a job did not recover.
    pub fn replay(
        &self,
        measured: &MeasuredFailures,
        fitted: usize,
        on_run: &mut dyn FnMut(),
    ) -> Result<CalibratedCosts, Diagnostic> {
        let ClusterSettings { deploy_time, load_time, init_time, .. } = self.scenario.cluster;
        let costs = CalibratedCosts { deploy_time, load_time, init_time, failures: Vec::new() };
        let rows = &measured.failures;
        let times = self.recovery_times(rows, &costs, on_run)?;
        let failures =
            rows.iter().cloned().zip(times).enumerate().map(|(index, (measured, time))| {
                // Spread the training set evenly over the table.
                let is_training = (index + 1) * fitted / rows.len() > index * fitted / rows.len();
                ReplayedFailure { measured, is_training, before: time, after: time }
            });
        Ok(CalibratedCosts { failures: failures.collect(), ..costs })
    }

    /// Fits the costs to the training set by the secant method. `on_run` is called after every
    /// simulation.
    ///
    /// # Errors
    /// If a job did not recover.
    pub fn fit(
        &self,
        costs: &mut CalibratedCosts,
        on_run: &mut dyn FnMut(),
    ) -> Result<(), Diagnostic> {
        let training: Vec<MeasuredFailure> =
            costs.training_set().map(|failure| failure.measured.clone()).collect();
        let excess = |times: &[Span]| {
            let both = times.iter().zip(&training);
            let residuals = both.map(|(time, measured)| residual_secs(*time, measured));
            Summary::of(&Vec::from_iter(residuals)).mean
        };
        let mut total = (costs.deploy_time + costs.load_time + costs.init_time).as_secs_f64();
        let mut last_excess =
            excess(&costs.training_set().map(|failure| failure.after).collect::<Vec<_>>());
        // Each second of downtime costs more than a second, because it leaves a backlog.
        let mut slope =
            if training.iter().any(|failure| failure.is_deployment) { 1.0 } else { 2.0 };
        for _ in 0..FIT_STEPS {
            let next = (total - last_excess / slope).clamp(0.0, MAX_DEPLOY_SECS);
            let span = Span::nanos((next * 1e9) as u64);
            costs.load_time = self.scenario.cluster.load_time.min(span);
            // More CPU time would hold up heartbeats, so the rest is time to initialize.
            costs.deploy_time = self.scenario.cluster.deploy_time.min(span - costs.load_time);
            costs.init_time = span - costs.load_time - costs.deploy_time;
            let next_excess = excess(&self.recovery_times(&training, costs, on_run)?);
            let secant = (next_excess - last_excess) / (next - total);
            slope = if secant.is_finite() && secant > 0.5 { secant } else { slope };
            (total, last_excess) = (next, next_excess);
        }
        let all_failures: Vec<MeasuredFailure> =
            costs.failures.iter().map(|failure| failure.measured.clone()).collect();
        let times = self.recovery_times(&all_failures, costs, on_run)?;
        costs.failures.iter_mut().zip(times).for_each(|(failure, time)| failure.after = time);
        Ok(())
    }

    fn recovery_times(
        &self,
        failures: &[MeasuredFailure],
        costs: &CalibratedCosts,
        on_run: &mut dyn FnMut(),
    ) -> Result<Vec<Span>, Diagnostic> {
        let costs = [
            ("cluster.deploy-time", costs.deploy_time),
            ("cluster.load-time", costs.load_time),
            ("cluster.init-time", costs.init_time),
        ];
        let costs =
            costs.map(|(key, cost)| Override::new(key, Span::micros(cost.as_nanos() / 1_000)));
        let run_one = |number: u64| self.simulate_failure(&failures[number as usize], &costs);
        let mut times = Vec::new();
        campaign::run(&run_one, self.jobs, 0..failures.len() as u64, &|_| true, |time| {
            times.push(time);
            on_run();
            Next::Continue
        })?;
        Ok(times)
    }

    fn simulate_failure(
        &self,
        failure: &MeasuredFailure,
        costs: &[Override],
    ) -> Result<Span, Diagnostic> {
        let settings: Vec<Override> = failure.settings.iter().chain(costs).cloned().collect();
        let at = self.injection_time(failure, &settings)?;
        let end = at.since(Instant::ZERO) + failure.recovery * RECOVERY_MARGIN + WARM_UP;
        let fault_time = [
            Override::new("fault.1.at", Span::micros(at.nanos() / 1_000)),
            Override::new("phases.faults", "0%..100%"),
        ];
        let scenario = self.scenario_with(&settings, end, &fault_time)?;
        let outcome = self.setup(&scenario)?.recording(|record| record.recovery_time = true).run();
        let restart = outcome.restarts.iter().rfind(|restart| restart.reason.is_failure());
        let deployment = restart.map(|restart| restart.restore);
        let time = if failure.is_deployment { deployment } else { outcome.recovery_time.known() };
        time.ok_or_else(|| {
            let message = format!(
                "the job did not recover from the failure in line {} within {end}",
                failure.line
            );
            Diagnostic::new("", format!("{message} (verdict: {})", outcome.verdict.name()))
                .help("check that the scenario's cluster is fast enough for its input")
        })
    }

    /// Returns the time at which to inject the fault, so that the latest completed checkpoint has
    /// the measured age.
    fn injection_time(
        &self,
        failure: &MeasuredFailure,
        settings: &[Override],
    ) -> Result<Instant, Diagnostic> {
        let no_faults = [Override::new("fault", SettingsTree::List(Vec::new()))];
        let interval = self.scenario_with(settings, WARM_UP, &no_faults)?.checkpoint.interval;
        let end = WARM_UP + interval + Span::secs(1);
        let mut setup = self.setup(&self.scenario_with(settings, end, &no_faults)?)?;
        setup.record.history = true;
        let timeline = setup.run().recording.expect("it was asked for");
        let complete = timeline.checkpoints.iter().find_map(|checkpoint| match checkpoint.end {
            Some((at, CheckpointEnd::Completed { .. }))
                if checkpoint.triggered >= Instant::ZERO + WARM_UP =>
            {
                Some((checkpoint.triggered, at))
            }
            _ => None,
        });
        let Some((triggered, complete)) = complete else {
            let message = "no checkpoint completes in a run without faults";
            return Err(Diagnostic::new("", message).help("raise `checkpoint.timeout`"));
        };
        // After one interval, the next checkpoint supersedes this one.
        Ok((triggered + failure.checkpoint_age).max(complete).min(complete + interval))
    }

    /// Returns the scenario with `settings` and `overrides` applied, and with enough input to last
    /// until `end`.
    fn scenario_with(
        &self,
        settings: &[Override],
        end: Span,
        overrides: &[Override],
    ) -> Result<Arc<Scenario>, Diagnostic> {
        let base = self.scenario;
        if !matches!(base.input.source, InputSource::Words { .. }) || base.faults.len() != 1 {
            let message = "a calibration needs `input.words` and one `[[fault]]`";
            return Err(base.origin.error_at_value("fault", message));
        }
        let duration = super::failover::set_input_duration(&base.set_all(settings)?, end);
        base.set_all(&[settings, overrides, &duration].concat()).map(Arc::new)
    }

    fn setup(&self, scenario: &Arc<Scenario>) -> Result<Setup, Diagnostic> {
        Setup::new(scenario, self.registry, self.loader, 0)
    }
}

/// Two-sided 95 % quantiles of Student's t-distribution, starting at 1 degree of freedom.
const T_95: [f64; 12] = [12.71, 4.30, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23, 2.20, 2.18];
/// Number of iterations of the secant method.
const FIT_STEPS: u64 = 3;
/// Upper limit of the fitted time.
const MAX_DEPLOY_SECS: f64 = 3_600.0;
