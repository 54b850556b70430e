//! `SET`: the keys that take effect.

use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;

use crate::datetime::zone::Zone;
use crate::description::TableOption;
use crate::settings::{LengthEnforcer, ScriptSettings, UpsertMaterialize, parse_duration};
use crate::syntax::{TextRange, error_at};

/// Maximum of `parallelism.default`, which is Flink's default number of key groups.
const MAX_PARALLELISM: u64 = 128;

/// Applies a value, or returns the remedy for a bad one.
type Setter = fn(&mut ScriptSettings, &str) -> Result<(), String>;

macro_rules! setters {
    ($($key:literal => $field:ident = $read:expr;)*) => {
        &[$(($key, |settings, value| {
            let read: fn(&str) -> Result<_, String> = $read;
            settings.$field = read(value)?;
            Ok(())
        })),*]
    };
}

const KEYS: &[(&str, Setter)] = setters! {
    "pipeline.name" => name = |value| Ok(Some(value.to_string()));
    "parallelism.default" => parallelism = small_number;
    "table.exec.resource.default-parallelism" => parallelism = small_number;
    "execution.runtime-mode" => is_batch =
        |value| choice(value, &[("STREAMING", false), ("AUTOMATIC", false), ("BATCH", true)]);
    "execution.checkpointing.interval" => checkpoint_interval = duration;
    "execution.checkpointing.min-pause" => checkpoint_min_pause = duration;
    "execution.checkpointing.timeout" => checkpoint_timeout = duration;
    "execution.checkpointing.max-concurrent-checkpoints" => concurrent_checkpoints = small_number;
    "execution.checkpointing.mode" => is_at_least_once =
        |value| choice(value, &[("EXACTLY_ONCE", false), ("AT_LEAST_ONCE", true)]);
    "execution.checkpointing.unaligned" => is_unaligned = flag;
    "execution.checkpointing.unaligned.enabled" => is_unaligned = flag;
    "table.local-time-zone" => time_zone = time_zone;
    "table.exec.state.ttl" => state_ttl = duration;
    "table.exec.source.idle-timeout" => idle_timeout = duration;
    "table.exec.source.cdc-events-duplicate" => cdc_events_duplicate = flag;
    "table.exec.mini-batch.enabled" => has_mini_batch = flag;
    "table.exec.mini-batch.allow-latency" => mini_batch_latency = duration;
    "table.exec.mini-batch.size" => mini_batch_size = number;
    "table.optimizer.agg-phase-strategy" => is_one_phase =
        |value| choice(value, &[("AUTO", false), ("TWO_PHASE", false), ("ONE_PHASE", true)]);
    "table.optimizer.non-deterministic-update.strategy" => try_resolve =
        |value| choice(value, &[("IGNORE", false), ("TRY_RESOLVE", true)]);
    "table.exec.sink.upsert-materialize" => upsert_materialize = |value| {
        use UpsertMaterialize::{Auto, Force, None};
        choice(value, &[("NONE", None), ("AUTO", Auto), ("FORCE", Force)])
    };
    "table.exec.sink.require-on-conflict" => allows_missing_on_conflict = |value| Ok(!flag(value)?);
    "table.exec.sink.not-null-enforcer" => drops_nulls =
        |value| choice(value, &[("ERROR", false), ("DROP", true)]);
    "table.exec.sink.type-length-enforcer" => length_enforcer = |value| {
        use LengthEnforcer::{Error, Ignore, TrimPad};
        choice(value, &[("IGNORE", Ignore), ("TRIM_PAD", TrimPad), ("ERROR", Error)])
    };
};

fn choice<T: Copy>(value: &str, choices: &[(&str, T)]) -> Result<T, String> {
    let value = value.replace('-', "_");
    let found = choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(&value));
    found.map(|(_, choice)| *choice).ok_or_else(|| {
        let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
        format!("write one of {}", names.join(", "))
    })
}

fn flag(value: &str) -> Result<bool, String> {
    choice(value, &[("true", true), ("false", false)])
}

/// Reads a duration. Zero switches the setting off.
fn duration(value: &str) -> Result<Option<Span>, String> {
    let span = parse_duration(value).ok_or("write a duration such as '30 s'")?;
    Ok(Some(span).filter(|span| !span.is_zero()))
}

/// Reads a number. Flink's -1 and 0 stand for none.
fn number(value: &str) -> Result<Option<u64>, String> {
    let number: i64 = value.parse().map_err(|_| "write a whole number")?;
    Ok(u64::try_from(number).ok().filter(|number| *number > 0))
}

fn small_number(value: &str) -> Result<Option<u16>, String> {
    match number(value)? {
        Some(number) if number > MAX_PARALLELISM => Err(format!("write at most {MAX_PARALLELISM}")),
        number => Ok(number.map(|number| number as u16)),
    }
}

fn time_zone(value: &str) -> Result<Option<String>, String> {
    match Zone::find(value) {
        _ if value == "default" => Ok(None),
        Some(_) => Ok(Some(value.to_string())),
        None => Err("write a zone such as 'Europe/Berlin', 'UTC' or 'GMT+08:00'".into()),
    }
}

/// Returns the keys that take effect.
pub(super) fn keys() -> impl Iterator<Item = &'static str> {
    KEYS.iter().map(|(key, _)| *key)
}

impl ScriptSettings {
    /// Applies a `SET`, and returns whether its key takes effect.
    pub(super) fn set(&mut self, option: &TableOption) -> Result<bool, SettingsError> {
        let TableOption { key, value, location } = option;
        let Some((_, set)) = KEYS.iter().find(|(known, _)| known == key) else { return Ok(false) };
        set(self, value.trim())
            .map_err(|help| error_at(location, format!("`{key}` cannot be '{value}'"), help))?;
        self.applied.retain(|(other, _)| other != key);
        self.applied.push((key.clone(), value.clone()));
        Ok(true)
    }

    /// Returns to the default of a key, or of all keys.
    pub(super) fn reset(&mut self, only: Option<&str>) -> Result<(), SettingsError> {
        let applied = std::mem::take(self).applied.into_iter();
        for (key, value) in applied.filter(|(key, _)| only.is_some_and(|only| only != key)) {
            self.set(&TableOption { key, value, location: 0..0 })?;
        }
        Ok(())
    }

    /// Checks that the settings fit together, for the query at `location`.
    pub(super) fn check(&self, location: &TextRange) -> Result<(), SettingsError> {
        let missing = match (self.mini_batch_size, self.mini_batch_latency) {
            (None, _) if self.has_mini_batch => "size",
            (_, None) if self.has_mini_batch => "allow-latency",
            _ => return Ok(()),
        };
        let message = format!("mini-batch is enabled without `table.exec.mini-batch.{missing}`");
        Err(error_at(location, message, "SET it to a value above 0 before this statement"))
    }
}
