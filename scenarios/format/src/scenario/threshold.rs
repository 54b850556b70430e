//! Thresholds: limits on the metrics of a run, such as `latency.p99 < 2s`.

use stormglass_sim::time::Span;
use stormglass_sim::units::{Names, Rate, Text, UnitError};

/// A metric of a run that can have a threshold.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a metric", plural = "metrics")]
pub enum Metric {
    /// Median latency of records, from arrival to visible output.
    #[name = "latency.p50"]
    LatencyP50,
    /// 95th percentile of the latency of records.
    #[name = "latency.p95"]
    LatencyP95,
    /// 99th percentile of the latency of records.
    #[name = "latency.p99"]
    LatencyP99,
    /// Maximum latency of a record.
    #[name = "latency.max"]
    LatencyMax,
    /// Median duration of checkpoints.
    #[name = "checkpoint-duration.p50"]
    CheckpointP50,
    /// 95th percentile of the duration of checkpoints.
    #[name = "checkpoint-duration.p95"]
    CheckpointP95,
    /// 99th percentile of the duration of checkpoints.
    #[name = "checkpoint-duration.p99"]
    CheckpointP99,
    /// Maximum duration of a checkpoint.
    #[name = "checkpoint-duration.max"]
    CheckpointMax,
    /// The longest recovery time, from a fault until output latency is back at its fault-free
    /// level.
    #[name = "recovery-time.max"]
    RecoveryTimeMax,
    /// Maximum number of records that have arrived and are not read yet.
    #[name = "lag.max"]
    LagMax,
    /// Records per second.
    Throughput,
    /// Number of restarts of the job.
    Restarts,
    /// Number of checkpoints that expired, were declined, or were ended by a restart or new leader.
    AbortedCheckpoints,
    /// Number of errors that spouts and bolts have returned.
    Errors,
    /// Number of probe hits that indicate a failure, such as timeouts, takeovers and rollbacks.
    FailureSymptoms,
}

/// Comparison of a metric with its limit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a comparison", plural = "comparisons")]
pub enum Comparison {
    /// Less than the limit.
    #[name = "<"]
    Less,
    /// At most the limit.
    #[name = "<="]
    AtMost,
    /// Greater than the limit.
    #[name = ">"]
    Greater,
    /// At least the limit.
    #[name = ">="]
    AtLeast,
}

/// Reason why a recovery time cannot be measured. Every threshold on it then counts as missed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a reason", plural = "reasons")]
pub enum UnknownRecovery {
    /// The run ended before the job had recovered.
    NotRecovered,
    /// The job was stopped or killed before it had recovered.
    JobEnded,
    /// Without faults, the job does not keep up with its input or does not finish.
    BaselineUnfinished,
    /// Without faults, the job fails and restarts, too.
    BaselineRestarts,
    /// Without faults, the job publishes nothing.
    BaselineSilent,
}

/// The value of a metric. Values of one metric have the same variant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MetricValue {
    /// A duration.
    Time(Span),
    /// A number of records or events.
    Records(u64),
    /// Records per second, in thousandths.
    Rate(u64),
}

/// A limit on a metric, such as `latency.p99 < 2s`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Threshold {
    /// The metric that is limited.
    pub metric: Metric,
    /// How the metric must compare with the limit.
    pub comparison: Comparison,
    /// Invariant: a rate limit is a whole number of records per second.
    pub limit: MetricValue,
}

impl Threshold {
    /// Whether a measured value is within the limit.
    pub fn is_met(&self, value: MetricValue) -> bool {
        match self.comparison {
            Comparison::Less => value < self.limit,
            Comparison::AtMost => value <= self.limit,
            Comparison::Greater => value > self.limit,
            Comparison::AtLeast => value >= self.limit,
        }
    }

    /// Whether this is an upper limit on a failure count, which even an unfinished run can exceed.
    pub fn limits_failures(&self) -> bool {
        use Metric::{AbortedCheckpoints, Errors, FailureSymptoms, Restarts};
        matches!(self.metric, Restarts | AbortedCheckpoints | Errors | FailureSymptoms)
            && matches!(self.comparison, Comparison::Less | Comparison::AtMost)
    }

    /// Formats the comparison and the limit: `< 2s`.
    pub fn bound(&self) -> String {
        let limit = match self.limit {
            MetricValue::Time(span) => span.print(),
            MetricValue::Records(records) => records.to_string(),
            MetricValue::Rate(thousandths) => Rate::per_second(thousandths / 1_000).print(),
        };
        format!("{} {limit}", self.comparison)
    }
}

impl Metric {
    /// Parses a limit in the unit of the metric.
    fn parse_limit(self, text: &str) -> Result<MetricValue, UnitError> {
        match self {
            Metric::LagMax
            | Metric::Errors
            | Metric::Restarts
            | Metric::AbortedCheckpoints
            | Metric::FailureSymptoms => u64::parse(text).map(MetricValue::Records),
            Metric::Throughput => match Rate::parse(text)? {
                Rate { records, per } if per == Span::secs(1) => {
                    Ok(MetricValue::Rate(records * 1_000))
                }
                _ => Err(UnitError::new(
                    format!("`{text}` is not a whole number of records per second"),
                    "write a rate such as \"200/s\"",
                )),
            },
            _ => Span::parse(text).map(MetricValue::Time),
        }
    }
}

impl Text for Threshold {
    const WHAT: &'static str = "a threshold";
    const EXAMPLE: &'static str = "latency.p99 < 2s";
    const PATTERN: &'static str = "^[a-z0-9.-]+ *(<|<=|>|>=) *[0-9].*$";

    fn parse(text: &str) -> Result<Self, UnitError> {
        let is_sign = |c: char| "<>=!".contains(c);
        let (metric, rest) = text.split_at(text.find(is_sign).unwrap_or(text.len()));
        let limit = rest.trim_start_matches(is_sign);
        if limit.trim().is_empty() {
            let message = format!("`{text}` has no limit");
            return Err(UnitError::new(message, "write a threshold such as \"latency.p99 < 2s\""));
        }
        let metric = Metric::parse(metric.trim())?;
        let comparison = Comparison::parse(&rest[..rest.len() - limit.len()])?;
        Ok(Threshold { metric, comparison, limit: metric.parse_limit(limit.trim())? })
    }
    fn print(&self) -> String {
        format!("{} {}", self.metric, self.bound())
    }
}
stormglass_sim::serde_as_text!(Threshold);
