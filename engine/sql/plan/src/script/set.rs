//! `SET`: the keys that take effect.

use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::TableOption;
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_operators::step::constraints::LengthEnforcer;
use stormglass_sql_syntax::{TextRange, error_at};

use crate::settings::{ScriptSettings, UpsertMaterialize, parse_duration};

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
    "restart-strategy" => restart_strategy = restart_strategy;
    "restart-strategy.type" => restart_strategy = restart_strategy;
    "state.backend" => state_backend = state_backend;
    "state.backend.type" => state_backend = state_backend;
    "state.backend.incremental" => is_incremental = flag;
    "execution.checkpointing.incremental" => is_incremental = flag;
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
    "execution.checkpointing.unaligned.interruptible-timers.enabled" => interrupts_timers = flag;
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
    Ok(number(value)?.map(|number| number.min(MAX_PARALLELISM) as u16))
}

/// Returns a note if the value of a setting that takes effect is cut.
pub(super) fn cut(TableOption { key, value, .. }: &TableOption) -> Option<String> {
    let is_small = key.contains("parallelism") || key.contains("max-concurrent");
    (is_small && number(value.trim()).ok()?? > MAX_PARALLELISM)
        .then(|| format!("`{key}` is cut to {MAX_PARALLELISM}"))
}

/// Whether each insert of a job can have its own value of a setting.
pub(crate) fn is_per_insert(key: &str) -> bool {
    key.starts_with("table.") && !key.contains("parallelism") || key == "execution.runtime-mode"
}

fn restart_strategy(value: &str) -> Result<Option<&'static str>, String> {
    restart_strategy_name(value)
        .map(Some)
        .ok_or("write none, fixed-delay, failure-rate or exponential-delay".into())
}

/// Returns the name that a scenario has for a value of `restart-strategy.type`.
pub fn restart_strategy_name(value: &str) -> Option<&'static str> {
    Some(match &*value.to_lowercase().replace('-', "") {
        "none" | "off" | "disable" => "none",
        "fixeddelay" => "fixed-delay",
        "failurerate" => "failure-rate",
        "exponentialdelay" => "exponential-delay",
        _ => return None,
    })
}

/// Whether a script can set this option of Flink.
pub fn is_script_option(key: &str) -> bool {
    keys().any(|known| known == key) || restart_parameter(key, "").is_some()
}

/// Converts the parameter of a restart strategy to TOML. Returns `None` for other keys.
fn restart_parameter(key: &str, value: &str) -> Option<Result<String, String>> {
    Some(match key.strip_prefix("restart-strategy.")?.split_once('.')? {
        ("fixed-delay", "attempts")
        | ("failure-rate", "max-failures-per-interval")
        | ("exponential-delay", "attempts-before-reset-backoff") => {
            number(value).map(|number| number.unwrap_or(0).min(u32::MAX.into()).to_string())
        }
        ("fixed-delay", "delay")
        | ("failure-rate", "delay" | "failure-rate-interval")
        | ("exponential-delay", "initial-backoff" | "max-backoff" | "reset-backoff-threshold") => {
            duration(value).map(|span| format!("'{}'", span.unwrap_or_default()))
        }
        ("exponential-delay", "backoff-multiplier" | "jitter-factor") => {
            let factor = value.parse::<f64>().ok().filter(|factor| factor.is_finite());
            factor.map(|factor| format!("{factor:.6}")).ok_or("write a number".into())
        }
        _ => return None,
    })
}

/// Reads the name or the factory of a backend. That of a vendor is `None`.
fn state_backend(value: &str) -> Result<Option<&'static str>, String> {
    let backends = [
        ("rocksdb", "embedded"),
        ("forst", "remote"),
        ("hashmap", "file"),
        ("filesystem", "file"),
        ("jobmanager", "memory"),
    ];
    Ok(backends
        .iter()
        .find(|(name, _)| value.to_lowercase().contains(name))
        .map(|backend| backend.1))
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
        let invalid = |help| error_at(location, format!("`{key}` cannot be '{value}'"), help);
        if let Some(parameter) = restart_parameter(key, value.trim()) {
            self.restart_parameters.insert(key.clone(), parameter.map_err(invalid)?);
        } else if let Some((_, set)) = KEYS.iter().find(|(known, _)| known == key) {
            set(self, value.trim()).map_err(invalid)?;
        } else {
            self.passed_over.insert(key.clone(), value.clone());
            return Ok(false);
        }
        self.applied.retain(|(other, _)| other != key);
        self.applied.push((key.clone(), value.clone()));
        Ok(true)
    }

    /// Returns the settings without those that others make void.
    pub(super) fn effective(&self) -> ScriptSettings {
        let mut settings = self.clone();
        let strategy = self.restart_strategy.unwrap_or("exponential-delay");
        settings.restart_parameters.retain(|key, _| key.contains(strategy));
        settings.state_ttl = self.state_ttl.filter(|_| !self.is_batch);
        settings.is_incremental &= matches!(self.state_backend, Some("embedded" | "remote"));
        settings.applied.retain(|(key, _)| match key.as_str() {
            "table.exec.state.ttl" => !self.is_batch,
            "state.backend" | "state.backend.type" => self.state_backend.is_some(),
            _ if key.ends_with(".incremental") => settings.is_incremental == self.is_incremental,
            _ => !self.restart_parameters.contains_key(key) || key.contains(strategy),
        });
        settings
    }

    /// Returns to the default of a key, or of all keys.
    pub(super) fn reset(&mut self, only: Option<&str>) -> Result<(), SettingsError> {
        let ScriptSettings { applied, passed_over, defaults, .. } = std::mem::take(self);
        self.defaults.clone_from(&defaults);
        let applied = applied.into_iter().chain(passed_over);
        for (key, value) in defaults
            .into_iter()
            .chain(applied.filter(|(key, _)| only.is_some_and(|only| only != key)))
        {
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
