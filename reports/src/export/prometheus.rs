//! Final metrics of a run in the Prometheus text exposition format 0.0.4: base units, counters that
//! end in `_total`, and quantiles as summaries. The node exporter's textfile collector and the
//! Pushgateway can read the output.
//!
//! `prometheus-client` cannot write summaries, and writes only the OpenMetrics format.

use std::collections::BTreeMap;
use std::fmt::Write;

use stormglass_scenarios::outcome::{
    ComponentFacts, LoadFacts, Quantiles, RecoveryTime, RunOutcome, abort_name,
};

use crate::summary::PHASES;

#[cfg(test)]
mod tests;

/// Name, type, help text and value function of a per-component and per-task metric.
type LoadMetric = (&'static str, &'static str, &'static str, fn(&LoadFacts) -> String);

const LOAD_METRICS: [LoadMetric; 6] = [
    ("busy_ratio", "gauge", "Share of time spent on tuples.", |of| ppm_as_ratio(of.busy)),
    (
        "back_pressured_ratio",
        "gauge",
        "Share of time in which a task was held up by those that it sends to.",
        |of| ppm_as_ratio(of.back_pressured),
    ),
    ("waiting_tuples", "gauge", "Average number of waiting tuples.", |of| of.waiting.to_string()),
    (
        "wait_seconds",
        "gauge",
        "Average time that a tuple waits, estimated by Little's law.",
        |of| nanos_as_seconds(of.wait.as_nanos()),
    ),
    ("tuples_per_second", "gauge", "Tuples executed per second.", |of| thousandths(of.throughput)),
    ("tuples_total", "counter", "Tuples executed, replays included.", |of| of.executed.to_string()),
];

struct MetricsWriter {
    text: String,
    /// Labels attached to every sample, already formatted.
    common_labels: String,
}

/// Renders the metrics of a run.
pub fn text(outcome: &RunOutcome) -> String {
    let labels =
        format_labels(&[("scenario", &outcome.scenario), ("seed", &outcome.seed.to_string())]);
    let mut writer = MetricsWriter { text: String::new(), common_labels: labels };
    writer.write_run(outcome);
    writer.write_flow(outcome);
    writer.write_checkpoints(outcome);
    writer.write_recoveries(outcome);
    writer.write_control_plane(outcome);
    writer.labelled_counter("probe_hits_total", "Hits of each probe.", "probe", &outcome.probes);
    writer.text
}

impl MetricsWriter {
    fn write_run(&mut self, outcome: &RunOutcome) {
        let RunOutcome { verdict, digest, ended, input, .. } = outcome;
        let (digest, verdict) = (digest.to_string(), verdict.name());
        self.family("run_info", "gauge", "The run; its value is always 1.");
        self.sample("run_info", &[("verdict", verdict), ("digest", &digest)], "1");
        self.gauge(
            "run_seconds",
            "Virtual time at the end of the run.",
            &nanos_as_seconds(ended.nanos()),
        );
        self.counter("input_records_total", "Records of the input.", input.records);
        self.counter("faults_total", "Faults of the plan.", outcome.faults.len() as u64);
        let effective = outcome.effective_faults() as u64;
        self.counter("faults_effective_total", "Faults that took effect.", effective);
        let broken = outcome.violations().len() as u64;
        self.counter("violations_total", "Broken invariants.", broken);
    }

    fn write_flow(&mut self, outcome: &RunOutcome) {
        let flow = &outcome.flow;
        self.counter(
            "read_records_total",
            "Records read by sources, replayed ones included.",
            flow.read,
        );
        let replayed_help = "Records replayed after a restore.";
        self.counter("replayed_records_total", replayed_help, flow.replayed);
        self.counter("tuple_hops_total", "Tuples executed by bolts and sinks.", flow.hops);
        let rate = thousandths(flow.records_per_second_milli);
        self.gauge(
            "throughput_records_per_second",
            "Records read per second of virtual time.",
            &rate,
        );
        self.summary("latency_seconds", "Time from arrival to visible output.", &flow.latency);
        self.gauge(
            "lag_records_max",
            "Maximum lag: records arrived, not read.",
            &flow.max_lag.to_string(),
        );
        let baseline_help = "99th percentile of the lag before the faults.";
        self.gauge("lag_records_calm", baseline_help, &flow.calm_lag.to_string());
        self.counter("kernel_events_total", "Simulator events.", flow.kernel_events);
        let published: Vec<(&str, u64)> =
            outcome.published.iter().map(|(sink, n)| (sink.as_str(), *n)).collect();
        self.labelled_counter("published_outputs_total", "Visible outputs.", "sink", &published);
        let duplicates = &outcome.duplicates;
        let counts = [("update", duplicates.updates), ("output", duplicates.outputs)];
        let help = "Duplicate effects, with at-least-once.";
        self.labelled_counter("duplicates_total", help, "of", &counts);
        let share = ppm_as_ratio(outcome.useful_work.ppm);
        let help = "Share of CPU time that the busiest component spent on new records.";
        self.gauge("useful_work_ratio", help, &share);
        if let Some(bottleneck) = outcome.bottleneck() {
            let help = "Share of time in which the busiest task worked, if it is the bottleneck.";
            self.family("bottleneck_busy_ratio", "gauge", help);
            let labels = [("component", bottleneck.component.as_str())];
            self.sample("bottleneck_busy_ratio", &labels, &ppm_as_ratio(bottleneck.busiest));
        }
        self.write_load(&outcome.components);
    }

    /// Writes the load metrics of each component and each task.
    fn write_load(&mut self, components: &[ComponentFacts]) {
        let help = "Share of time in which the busiest task of a component worked.";
        self.family("component_busiest_task_ratio", "gauge", help);
        for component in components {
            let labels = [("component", component.component.as_str())];
            self.sample("component_busiest_task_ratio", &labels, &ppm_as_ratio(component.busiest));
        }
        for (name, kind, help, value) in LOAD_METRICS {
            let family = format!("component_{name}");
            self.family(&family, kind, help);
            for component in components {
                self.sample(
                    &family,
                    &[("component", &component.component)],
                    &value(&component.all),
                );
            }
            let family = format!("task_{name}");
            self.family(&family, kind, help);
            for component in components {
                for (number, task) in component.by_task.iter().enumerate() {
                    let labels = [
                        ("component", component.component.as_str()),
                        ("task", &number.to_string()),
                    ];
                    self.sample(&family, &labels, &value(task));
                }
            }
        }
    }

    fn write_checkpoints(&mut self, outcome: &RunOutcome) {
        let facts = &outcome.checkpoints;
        self.counter("checkpoints_triggered_total", "Checkpoints triggered.", facts.triggered);
        self.counter("checkpoints_completed_total", "Checkpoints completed.", facts.completed);
        let aborted: Vec<(&str, u64)> =
            facts.aborted.iter().map(|(why, n)| (abort_name(*why), *n)).collect();
        self.labelled_counter(
            "checkpoints_aborted_total",
            "Checkpoints aborted.",
            "reason",
            &aborted,
        );
        self.summary("checkpoint_seconds", "Time from trigger to completion.", &facts.duration);
        let help = "Logical size of the last completed checkpoint.";
        self.gauge("checkpoint_last_bytes", help, &facts.last_bytes.to_string());
    }

    fn write_recoveries(&mut self, outcome: &RunOutcome) {
        let mut reasons = BTreeMap::new();
        for restart in &outcome.restarts {
            *reasons.entry(restart.reason.name()).or_insert(0) += 1;
        }
        let reasons: Vec<(&str, u64)> = reasons.into_iter().collect();
        self.labelled_counter("restarts_total", "Restarts of the job.", "reason", &reasons);
        let time = match outcome.recovery_time {
            RecoveryTime::NotMeasured | RecoveryTime::NoFaults => return,
            RecoveryTime::Known(time) => nanos_as_seconds(time.as_nanos()),
            RecoveryTime::Unknown(_) => "NaN".to_string(),
        };
        self.gauge("recovery_time_seconds", "The longest recovery; NaN if unknown.", &time);
        if outcome.recovery_time.known().is_none() {
            return;
        }
        let recoveries = &outcome.recoveries;
        self.counter("recoveries_total", "Recoveries from faults.", recoveries.len() as u64);
        let name = "recovery_seconds_total";
        self.family(name, "counter", "Time of all recoveries, by phase.");
        for (index, (phase, _)) in PHASES.iter().enumerate() {
            let time: u64 = recoveries.iter().map(|one| one.phases()[index].as_nanos()).sum();
            self.sample(name, &[("phase", phase)], &nanos_as_seconds(time));
        }
    }

    fn write_control_plane(&mut self, outcome: &RunOutcome) {
        let (leaders, detection) = (&outcome.leaders, &outcome.detection);
        self.counter("elections_total", "Elections won.", leaders.elections);
        self.summary("leaderless_seconds", "Time without a leader.", &leaders.leaderless);
        let help = "Metadata operations of clients.";
        self.counter("metadata_operations_total", help, leaders.operations);
        self.summary(
            "metadata_response_seconds",
            "Response time of metadata operations.",
            &leaders.response,
        );
        self.counter("suspicions_total", "Workers suspected.", detection.suspicions);
        self.counter("suspicions_wrong_total", "Workers suspected by mistake.", detection.wrong);
        self.summary("detection_seconds", "Time from a fault to the suspicion.", &detection.delay);
    }

    fn family(&mut self, name: &str, kind: &str, help: &str) {
        let help = help.replace('\\', "\\\\").replace('\n', "\\n");
        let _ = writeln!(self.text, "# HELP stormglass_{name} {help}");
        let _ = writeln!(self.text, "# TYPE stormglass_{name} {kind}");
    }

    fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: &str) {
        let extra_labels = if labels.is_empty() {
            String::new()
        } else {
            ",".to_string() + &format_labels(labels)
        };
        let _ = writeln!(
            self.text,
            "stormglass_{name}{{{}{extra_labels}}} {value}",
            self.common_labels
        );
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.family(name, "counter", help);
        self.sample(name, &[], &value.to_string());
    }

    fn gauge(&mut self, name: &str, help: &str, value: &str) {
        self.family(name, "gauge", help);
        self.sample(name, &[], value);
    }

    fn labelled_counter(&mut self, name: &str, help: &str, label: &str, counts: &[(&str, u64)]) {
        if !counts.is_empty() {
            self.family(name, "counter", help);
        }
        for (label_value, count) in counts {
            self.sample(name, &[(label, label_value)], &count.to_string());
        }
    }

    fn summary(&mut self, name: &str, help: &str, quantiles: &Quantiles) {
        self.family(name, "summary", help);
        if quantiles.count > 0 {
            for (quantile, span) in
                [("0.5", quantiles.p50), ("0.95", quantiles.p95), ("0.99", quantiles.p99)]
            {
                self.sample(name, &[("quantile", quantile)], &nanos_as_seconds(span.as_nanos()));
            }
            self.sample(name, &[("quantile", "1")], &nanos_as_seconds(quantiles.max.as_nanos()));
        }
        self.sample(&format!("{name}_count"), &[], &quantiles.count.to_string());
    }
}

/// Formats labels as `name="value"` pairs, with escaping.
fn format_labels(labels: &[(&str, &str)]) -> String {
    let escaped =
        |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    let pairs = labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value)));
    pairs.collect::<Vec<_>>().join(",")
}

/// Formats nanoseconds as seconds, without rounding.
fn nanos_as_seconds(n: u64) -> String {
    let text = format!("{}.{:09}", n / 1_000_000_000, n % 1_000_000_000);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

fn thousandths(n: u64) -> String {
    format!("{}.{:03}", n / 1_000, n % 1_000)
}

/// Formats parts per million as a decimal fraction.
fn ppm_as_ratio(ppm: u64) -> String {
    format!("{}.{:06}", ppm / 1_000_000, ppm % 1_000_000)
}
