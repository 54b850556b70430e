//! Configuration files, as Flink 2.3.0 and 1.20.3 have read them. The texts of errors are not
//! compared.

use serde_json::{Value, json};
use stormglass_format::flink_config::{FlinkBackend, FlinkCheckpoints, FlinkConfig};
use stormglass_format::problem::Diagnostic;
use stormglass_protocol::cluster::control::RestartStrategy;
use stormglass_sql::FlinkVersion;

use crate::Outcome;

pub(crate) fn run(case: &Value) -> Outcome {
    let effective = &case["effective"];
    for (release, version) in [("2.3.0", FlinkVersion::V2_3), ("1.20.3", FlinkVersion::V1_20)] {
        let recorded =
            if effective[release].is_object() { &effective[release] } else { &effective["2.3.0"] };
        let got = read(&case["files"], version);
        for field in
            ["/error", "/loaded", "/job/error", "/checkpoints", "/restart", "/state_backend"]
        {
            let [recorded, got] = [recorded, &got].map(|json| match json.pointer(field) {
                Some(value) if field.ends_with("error") || value["error"].is_string() => {
                    json!("an error")
                }
                value => value.cloned().unwrap_or_default(),
            });
            if recorded != got {
                return Outcome::Differs(format!(
                    "  {release} {field}\n    recorded {recorded}\n    got      {got}"
                ));
            }
        }
    }
    Outcome::Equal
}

fn read(files: &Value, version: FlinkVersion) -> Value {
    let error = |problem: Diagnostic| json!({ "error": problem.message });
    let mut names = FlinkConfig::file_names(version).iter();
    let config = match names
        .find_map(|name| Some(FlinkConfig::parse(files[name].as_str()?, name, version)))
    {
        None => return json!({ "error": "no file" }),
        Some(Err(problem)) => return error(problem),
        Some(Ok(config)) => config,
    };
    let loaded: Value = config.loaded().collect();
    let (checkpoints, retention) =
        match config.checkpoints().and_then(|checkpoints| Ok((checkpoints, retention(&config)?))) {
            Ok(both) => both,
            Err(problem) => return json!({ "loaded": loaded, "job": error(problem) }),
        };
    let restart = config.restart_strategy(checkpoints.interval.is_some());
    let backend = config.state_backend().map(|backend| match backend {
        FlinkBackend::HashMap => "HashMapStateBackend",
        FlinkBackend::RocksDb => "EmbeddedRocksDBStateBackend",
        FlinkBackend::ForSt => "ForStStateBackend",
    });
    json!({
        "loaded": loaded,
        "checkpoints": checkpoints_json(checkpoints, retention),
        "restart": restart.map_or_else(error, restart_json),
        "state_backend": backend.map_or_else(error, Value::from),
    })
}

/// Returns the retention, which no scenario has, by its name in the job graph.
fn retention(config: &FlinkConfig) -> Result<&'static str, Diagnostic> {
    let names = ["RETAIN_ON_CANCELLATION", "DELETE_ON_CANCELLATION", "NO_EXTERNALIZED_CHECKPOINTS"];
    Ok(
        match config.choice("execution.checkpointing.externalized-checkpoint-retention", &names)? {
            Some(name @ "RETAIN_ON_CANCELLATION") => name,
            Some("DELETE_ON_CANCELLATION") => "RETAIN_ON_FAILURE",
            _ => "NEVER_RETAIN_AFTER_TERMINATION",
        },
    )
}

fn checkpoints_json(checkpoints: FlinkCheckpoints, retention: &str) -> Option<Value> {
    Some(json!({
        "interval_ms": checkpoints.interval?.as_millis(),
        "timeout_ms": checkpoints.timeout.as_millis(),
        "min_pause_ms": checkpoints.min_pause.as_millis(),
        "max_concurrent": checkpoints.max_concurrent,
        "exactly_once": checkpoints.is_exactly_once,
        "unaligned": checkpoints.is_unaligned,
        "aligned_timeout_ms": checkpoints.aligned_timeout.as_millis(),
        "tolerable_failures": checkpoints.tolerable_failures,
        "retention": retention,
    }))
}

fn restart_json(strategy: RestartStrategy) -> Value {
    let mut fields = match strategy {
        RestartStrategy::NoRestart {} => json!({}),
        RestartStrategy::FixedDelay { attempts, delay } => {
            json!({ "maxNumberRestartAttempts": attempts, "backoffTimeMS": delay.as_millis() })
        }
        RestartStrategy::FailureRate {
            max_failures_per_interval,
            failure_rate_interval,
            delay,
        } => json!({
            "failuresIntervalMS": failure_rate_interval.as_millis(),
            "backoffTimeMS": delay.as_millis(),
            "maxFailuresPerInterval": max_failures_per_interval,
        }),
        RestartStrategy::ExponentialDelay {
            initial_backoff,
            max_backoff,
            backoff_multiplier,
            jitter_factor,
            reset_backoff_threshold,
            attempts_before_reset_backoff,
        } => json!({
            "initialBackoffMS": initial_backoff.as_millis(),
            "maxBackoffMS": max_backoff.as_millis(),
            "backoffMultiplier": backoff_multiplier,
            "resetBackoffThresholdMS": reset_backoff_threshold.as_millis(),
            "jitterFactor": jitter_factor,
            "attemptsBeforeResetBackoff": attempts_before_reset_backoff.unwrap_or(i32::MAX as u32),
        }),
    };
    fields["type"] = strategy.name().into();
    fields
}
