//! Final metrics of a run in the Prometheus text exposition format 0.0.4: base units, counters that
//! end in `_total`, and quantiles as summaries. The node exporter's textfile collector and the
//! Pushgateway can read the output.
//!
//! `prometheus-client` cannot write summaries, and writes only the OpenMetrics format.

use std::collections::BTreeMap;

use stormglass_harness::export::prometheus::MetricsWriter;
use stormglass_scenarios::outcome::{
    ComponentFacts, LoadFacts, Quantiles, RecoveryTime, RunOutcome,
};
use stormglass_sim::time::Span;

use crate::summary::PHASE_IDS;

#[cfg(test)]
mod tests;

/// Name, type, help text and value function of a per-component and per-task metric.
type LoadMetric = (&'static str, &'static str, &'static str, fn(&LoadFacts) -> String);

const LOAD_METRICS: [LoadMetric; 6] = [
    ("busy_ratio", "gauge", "Share of time spent on tuples.", |load| ppm_as_ratio(load.busy)),
    (
        "back_pressured_ratio",
        "gauge",
        "Share of time in which a task was held up by those that it sends to.",
        |load| ppm_as_ratio(load.back_pressured),
    ),
    ("waiting_tuples", "gauge", "Average number of waiting tuples.", |load| {
        load.waiting.to_string()
    }),
    (
        "wait_seconds",
        "gauge",
        "Average time that a tuple waits, estimated by Little's law.",
        |load| seconds(load.wait),
    ),
    ("tuples_per_second", "gauge", "Tuples executed per second.", |load| {
        thousandths(load.throughput)
    }),
    ("tuples_total", "counter", "Tuples executed, replays included.", |load| {
        load.executed.to_string()
    }),
];

pub fn text(outcome: &RunOutcome) -> String {
    let seed = outcome.seed.to_string();
    let mut writer = MetricsWriter::new(&[("scenario", &outcome.scenario), ("seed", &seed)]);
    write_run(&mut writer, outcome);
    write_flow(&mut writer, outcome);
    write_checkpoints(&mut writer, outcome);
    write_recoveries(&mut writer, outcome);
    write_control_plane(&mut writer, outcome);
    writer.counters("probe_hits_total", "Hits of each probe.", "probe", &outcome.probes);
    writer.text
}

fn write_run(writer: &mut MetricsWriter, outcome: &RunOutcome) {
    let RunOutcome { verdict, digest, ended, input, .. } = outcome;
    let (digest, verdict) = (digest.to_string(), verdict.name());
    writer.family("run_info", "gauge", "The run; its value is always 1.");
    writer.sample("run_info", &[("verdict", verdict), ("digest", &digest)], "1");
    writer.gauge("run_seconds", "Virtual time at the end of the run.", &seconds(Span(ended.0)));
    writer.counter("input_records_total", "Records of the input.", input.records);
    writer.counter("faults_total", "Faults of the plan.", outcome.faults.len() as u64);
    let effective = outcome.effective_faults() as u64;
    writer.counter("faults_effective_total", "Faults that took effect.", effective);
    let broken = outcome.violations().len() as u64;
    writer.counter("violations_total", "Broken invariants.", broken);
}

fn write_flow(writer: &mut MetricsWriter, outcome: &RunOutcome) {
    let flow = &outcome.flow;
    writer.counter(
        "read_records_total",
        "Records read by sources, replayed ones included.",
        flow.read,
    );
    let replayed_help = "Records replayed after a restore.";
    writer.counter("replayed_records_total", replayed_help, flow.replayed);
    writer.counter("tuple_hops_total", "Tuples executed by bolts and sinks.", flow.hops);
    let rate = thousandths(flow.records_per_second_milli);
    writer.gauge(
        "throughput_records_per_second",
        "Records read per second of virtual time.",
        &rate,
    );
    summary(writer, "latency_seconds", "Time from arrival to visible output.", &flow.latency);
    writer.gauge(
        "lag_records_max",
        "Maximum lag: records arrived, not read.",
        &flow.max_lag.to_string(),
    );
    let baseline_help = "99th percentile of the lag before the faults.";
    writer.gauge("lag_records_calm", baseline_help, &flow.calm_lag.to_string());
    writer.counter("kernel_events_total", "Simulator events.", flow.kernel_events);
    let published: Vec<(&str, u64)> =
        outcome.published.iter().map(|(sink, n)| (sink.as_str(), *n)).collect();
    writer.counters("published_outputs_total", "Visible outputs.", "sink", &published);
    let duplicates = &outcome.duplicates;
    let counts = [("update", duplicates.updates), ("output", duplicates.outputs)];
    let help = "Duplicate effects, with at-least-once.";
    writer.counters("duplicates_total", help, "of", &counts);
    let share = ppm_as_ratio(outcome.time.useful_ppm());
    let help = "Share of CPU time that the busiest component spent on new records.";
    writer.gauge("useful_work_ratio", help, &share);
    if let Some(bottleneck) = outcome.bottleneck() {
        let help = "Share of time in which the busiest task worked, if it is the bottleneck.";
        writer.family("bottleneck_busy_ratio", "gauge", help);
        let labels = [("component", bottleneck.component.as_str())];
        writer.sample("bottleneck_busy_ratio", &labels, &ppm_as_ratio(bottleneck.busiest));
    }
    write_load(writer, &outcome.components);
}

fn write_load(writer: &mut MetricsWriter, components: &[ComponentFacts]) {
    let help = "Share of time in which the busiest task of a component worked.";
    writer.family("component_busiest_task_ratio", "gauge", help);
    for component in components {
        let labels = [("component", component.component.as_str())];
        writer.sample("component_busiest_task_ratio", &labels, &ppm_as_ratio(component.busiest));
    }
    for (name, kind, help, value) in LOAD_METRICS {
        let family = format!("component_{name}");
        writer.family(&family, kind, help);
        for component in components {
            writer.sample(&family, &[("component", &component.component)], &value(&component.all));
        }
        let family = format!("task_{name}");
        writer.family(&family, kind, help);
        for component in components {
            for (number, task) in component.by_task.iter().enumerate() {
                let labels =
                    [("component", component.component.as_str()), ("task", &number.to_string())];
                writer.sample(&family, &labels, &value(task));
            }
        }
    }
}

fn write_checkpoints(writer: &mut MetricsWriter, outcome: &RunOutcome) {
    let facts = &outcome.checkpoints;
    writer.counter("checkpoints_triggered_total", "Checkpoints triggered.", facts.triggered);
    writer.counter("checkpoints_completed_total", "Checkpoints completed.", facts.completed);
    let aborted: Vec<(&str, u64)> = facts.aborted.iter().map(|(why, n)| (why.name(), *n)).collect();
    writer.counters("checkpoints_aborted_total", "Checkpoints aborted.", "reason", &aborted);
    summary(writer, "checkpoint_seconds", "Time from trigger to completion.", &facts.duration);
    let help = "Logical size of the last completed checkpoint.";
    writer.gauge("checkpoint_last_bytes", help, &facts.last_bytes.to_string());
}

fn write_recoveries(writer: &mut MetricsWriter, outcome: &RunOutcome) {
    let mut reasons = BTreeMap::new();
    for restart in &outcome.restarts {
        *reasons.entry(restart.reason.name()).or_insert(0) += 1;
    }
    let reasons: Vec<(&str, u64)> = reasons.into_iter().collect();
    writer.counters("restarts_total", "Restarts of the job.", "reason", &reasons);
    let time = match outcome.recovery_time {
        RecoveryTime::NotMeasured | RecoveryTime::NoFaults => return,
        RecoveryTime::Known(time) => seconds(time),
        RecoveryTime::Unknown(_) => "NaN".to_string(),
    };
    writer.gauge("recovery_time_seconds", "The longest recovery; NaN if unknown.", &time);
    if outcome.recovery_time.known().is_none() {
        return;
    }
    let recoveries = &outcome.recoveries;
    writer.counter("recoveries_total", "Recoveries from faults.", recoveries.len() as u64);
    let name = "recovery_seconds_total";
    writer.family(name, "counter", "Time of all recoveries, by phase.");
    for (index, phase) in PHASE_IDS.iter().enumerate() {
        let time: u64 = recoveries.iter().map(|recovery| recovery.phases()[index].as_nanos()).sum();
        writer.sample(name, &[("phase", phase)], &seconds(Span(time)));
    }
}

fn write_control_plane(writer: &mut MetricsWriter, outcome: &RunOutcome) {
    let (leaders, detection) = (&outcome.leaders, &outcome.detection);
    writer.counter("elections_total", "Elections won.", leaders.elections);
    summary(writer, "leaderless_seconds", "Time without a leader.", &leaders.leaderless);
    let help = "Metadata operations of clients.";
    writer.counter("metadata_operations_total", help, leaders.operations);
    summary(
        writer,
        "metadata_response_seconds",
        "Response time of metadata operations.",
        &leaders.response,
    );
    writer.counter("suspicions_total", "Workers suspected.", detection.suspicions);
    writer.counter("suspicions_wrong_total", "Workers suspected by mistake.", detection.wrong);
    summary(writer, "detection_seconds", "Time from a fault to the suspicion.", &detection.delay);
}

fn summary(writer: &mut MetricsWriter, name: &str, help: &str, quantiles: &Quantiles) {
    writer.family(name, "summary", help);
    let Quantiles { count, p50, p95, p99, max } = *quantiles;
    if count > 0 {
        for (quantile, span) in [("0.5", p50), ("0.95", p95), ("0.99", p99), ("1", max)] {
            writer.sample(name, &[("quantile", quantile)], &seconds(span));
        }
    }
    writer.sample(&format!("{name}_count"), &[], &count.to_string());
}

/// Formats a duration without rounding.
fn seconds(Span(nanos): Span) -> String {
    let text = format!("{}.{:09}", nanos / 1_000_000_000, nanos % 1_000_000_000);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

fn thousandths(n: u64) -> String {
    format!("{}.{:03}", n / 1_000, n % 1_000)
}

/// Formats parts per million as a decimal fraction.
fn ppm_as_ratio(ppm: u64) -> String {
    format!("{}.{:06}", ppm / 1_000_000, ppm % 1_000_000)
}
