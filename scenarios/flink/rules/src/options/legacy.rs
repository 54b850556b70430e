//! The meaning that `SET` had before it shared the table with `config.yaml`. Cases that were saved
//! then need it to replay.
//!
//! Fewer keys took effect, and the pause did not raise the checkpoint interval.

use super::table::{self, Effect};
use super::{FlinkOptions, GivenOption, OptionValue, ValueType};

/// An option of the cluster that selects these rules, with any value.
pub const LEGACY_RULES: &str = "stormglass.legacy-set";

/// The keys that took effect, beside those of the planner and the parameters of restarts.
const KEYS: [&str; 14] = [
    table::CHECKPOINT_INTERVAL,
    table::CHECKPOINT_TIMEOUT,
    table::MIN_PAUSE,
    table::MAX_CONCURRENT,
    table::CHECKPOINT_MODE,
    table::UNALIGNED,
    table::INTERRUPTIBLE_TIMERS,
    table::RESTART_STRATEGY,
    table::STATE_BACKEND,
    table::INCREMENTAL,
    "execution.checkpointing.unaligned",
    "restart-strategy",
    "state.backend",
    "state.backend.incremental",
];

/// Reads a `SET` that was accepted. Returns `None` if it was passed over.
pub(super) fn read(key: &str, text: &str) -> Option<GivenOption> {
    // Both keys of the parallelism were one option.
    let option =
        table::find(if key == table::TABLE_PARALLELISM { table::PARALLELISM } else { key })?;
    let value = option.values.read_leniently(text.trim()).unwrap_or(OptionValue::Unset);
    let value = match option.effect {
        Effect::Scenario(_) | Effect::Barriers(_) if !KEYS.contains(&key) => return None,
        // A negative number of attempts was none.
        Effect::RestartParameter(_) if text.trim().parse().is_ok_and(i64::is_negative) => {
            OptionValue::Whole(0)
        }
        _ if option.values == ValueType::StateBackend => {
            OptionValue::backend_in(text).unwrap_or(value)
        }
        _ => value,
    };
    Some(GivenOption { option, key: key.into(), text: text.into(), value })
}

/// Chooses Flink's default restart strategy if only its parameters are set.
pub(super) fn imply_restart_strategy(options: &mut FlinkOptions) {
    const DEFAULT: &str = "exponential-delay";
    let is_parameter =
        |given: &GivenOption| matches!(given.option.effect, Effect::RestartParameter(DEFAULT));
    if options.get(table::RESTART_STRATEGY).is_none() && options.given.iter().any(is_parameter) {
        options.given.extend(read(table::RESTART_STRATEGY, DEFAULT));
    }
}
