//! Compares how Flink configuration files are read with recordings from Flink 2.3.0 and 1.20.3.
//! Error messages are not compared.

use serde_json::{Value, json};
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_flink::config::{FlinkConfig, restart_strategy};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_flink_rules::options::table::{self, FlinkOption};
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::TreeNode;
use stormglass_sim::time::Span;
use stormglass_sim::units::Text;
use stormglass_sql_plan::FlinkVersion;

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
    let is_of_checkpoints =
        |option: &FlinkOption| option.key.starts_with("execution.checkpointing.");
    let options = config.options(is_of_checkpoints).map_err(error);
    let (checkpoints, retention) = match options.and_then(|all| Ok((all, retention(&config)?))) {
        Ok(both) => both,
        Err(error) => return json!({ "loaded": loaded, "job": error }),
    };
    let restart = config.options(|option| option.key.starts_with("restart-strategy."));
    let restart =
        restart.map(|all| restart_strategy(&all, checkpoints.checkpoint_interval().is_some()));
    let backend = config.options(|option| option.key == table::STATE_BACKEND).map(|all| match all
        .value(table::STATE_BACKEND)
        .name()
    {
        Some("embedded") => "EmbeddedRocksDBStateBackend",
        Some("remote") => "ForStStateBackend",
        _ => "HashMapStateBackend",
    });
    json!({
        "loaded": loaded,
        "checkpoints": checkpoints_json(checkpoints, retention),
        "restart": restart.map_or_else(error, restart_json),
        "state_backend": backend.map_or_else(error, Value::from),
    })
}

/// Returns the checkpoint retention policy by its name in the job graph. Scenarios have no such
/// key.
fn retention(config: &FlinkConfig) -> Result<&'static str, Value> {
    let key = config.written_key("execution.checkpointing.externalized-checkpoint-retention");
    let value = config.loaded().find(|(written, _)| Some(*written) == key);
    match value.map(|(_, value)| value.to_uppercase()).as_deref() {
        Some("RETAIN_ON_CANCELLATION") => Ok("RETAIN_ON_CANCELLATION"),
        Some("DELETE_ON_CANCELLATION") => Ok("RETAIN_ON_FAILURE"),
        Some("NO_EXTERNALIZED_CHECKPOINTS") | None => Ok("NEVER_RETAIN_AFTER_TERMINATION"),
        Some(other) => Err(json!({ "error": other })),
    }
}

/// Returns the settings of checkpoints that a scenario gets.
fn checkpoints_json(options: FlinkOptions, retention: &str) -> Option<Value> {
    let (options, mut keys) = (options.with_defaults(), TreeNode::default());
    options.scenario_keys().into_iter().for_each(|set| keys.set(set.key, set.value));
    let get = |key: &str| keys.find(&format!("checkpoint.{key}"));
    let millis = |key| Some(Span::parse(get(key)?.as_text()?).ok()?.as_millis());
    let count = |key| get(key)?.to_string().parse::<u64>().ok();
    // A scenario has this key only for unaligned checkpoints.
    let aligned_timeout = options.value(table::ALIGNED_TIMEOUT).positive_span();
    Some(json!({
        "interval_ms": millis("interval")?,
        "timeout_ms": millis("timeout"),
        "min_pause_ms": millis("min-pause"),
        "max_concurrent": count("max-concurrent"),
        "exactly_once": get("mode")?.as_text() == Some("exactly-once"),
        "unaligned": get("alignment")?.as_text() == Some("unaligned"),
        "aligned_timeout_ms": aligned_timeout.unwrap_or_default().as_millis(),
        "tolerable_failures": count("tolerated-failures"),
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
