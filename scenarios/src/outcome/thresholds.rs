//! Compares the metrics of a run with the thresholds of its scenario.

use stormglass_cluster::observation::AbortReason;
use stormglass_format::scenario::{Metric, MetricValue, Threshold};
use stormglass_verdict::finding::{Finding, Subject, Violation};

use super::{Quantiles, RunOutcome};

impl RunOutcome {
    /// Adds a violation for each threshold that the run misses.
    pub(crate) fn check_thresholds(&mut self, thresholds: &[Threshold]) {
        let missed = thresholds.iter().filter_map(|&threshold| {
            let finding = match (threshold.metric, self.recovery_time.unknown()) {
                (Metric::RecoveryTimeMax, Some(why)) => {
                    Finding::ThresholdUnknown { threshold, why }
                }
                (metric, _) => {
                    let found = self.metric(metric).filter(|found| !threshold.is_met(*found))?;
                    Finding::ThresholdMissed { threshold, found }
                }
            };
            let subject = Subject::Metric(threshold.metric);
            Some(Violation { subject, finding, at: self.ended, events: Vec::new() })
        });
        let violations: Vec<Violation> = missed.collect();
        self.findings.violations.extend(violations);
    }

    /// Whether the run misses a threshold on the failures that an overload can cause.
    pub(crate) fn exceeds_timeout_limits(&self, thresholds: &[Threshold]) -> bool {
        let limits = thresholds.iter().filter(|limit| limit.limits_failures());
        limits
            .filter(|limit| limit.metric != Metric::Errors)
            .any(|limit| self.metric(limit.metric).is_some_and(|found| !limit.is_met(found)))
    }

    /// Returns the value of a metric, or `None` without a sample (for example, the recovery time
    /// without faults).
    pub fn metric(&self, metric: Metric) -> Option<MetricValue> {
        let (latency, checkpoint) = (&self.flow.latency, &self.checkpoints.duration);
        let time = |quantiles: &Quantiles, value| {
            (quantiles.count > 0).then_some(MetricValue::Time(value))
        };
        match metric {
            Metric::LatencyP50 => time(latency, latency.p50),
            Metric::LatencyP95 => time(latency, latency.p95),
            Metric::LatencyP99 => time(latency, latency.p99),
            Metric::LatencyMax => time(latency, latency.max),
            Metric::CheckpointP50 => time(checkpoint, checkpoint.p50),
            Metric::CheckpointP95 => time(checkpoint, checkpoint.p95),
            Metric::CheckpointP99 => time(checkpoint, checkpoint.p99),
            Metric::CheckpointMax => time(checkpoint, checkpoint.max),
            Metric::RecoveryTimeMax => self.recovery_time.known().map(MetricValue::Time),
            Metric::LagMax => Some(MetricValue::Records(self.flow.max_lag)),
            Metric::Errors => {
                Some(MetricValue::Records(self.errors.iter().map(|error| error.times).sum()))
            }
            Metric::Restarts => Some(MetricValue::Records(self.restarts.len() as u64)),
            Metric::AbortedCheckpoints => {
                let subsumed = self.checkpoints.aborted.get(&AbortReason::Subsumed);
                Some(MetricValue::Records(self.aborted_checkpoints() - subsumed.unwrap_or(&0)))
            }
            Metric::FailureSymptoms => Some(MetricValue::Records(self.failure_symptoms)),
            Metric::Throughput => Some(MetricValue::Rate(self.flow.records_per_second_milli)),
        }
    }
}
