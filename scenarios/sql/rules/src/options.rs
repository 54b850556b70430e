//! Flink's options, with one meaning for `SET`, `config.yaml` and the import of a running job.
//!
//! `table` lists the options, and `values` reads their values. [`FlinkOptions`] are those that one
//! job is given. `scenario_keys` turns them into keys of a scenario, and `script` into settings of
//! the planner. The rules are those of Flink 2.3.0 and 1.20.3, recorded in
//! `tests/golden/flink-config`.

use stormglass_sql_plan::FlinkVersion;

mod scenario_keys;
mod script;
pub mod table;
mod values;

pub use scenario_keys::ScenarioKey;
use table::{Effect, FlinkOption};
pub use values::{OptionValue, ValueType};

/// A key among a cluster's options. With the value `flink`, unset options have Flink's default.
pub const DEFAULTS: &str = "defaults";

#[derive(Clone, Debug, Default)]
pub struct FlinkOptions {
    version: FlinkVersion,
    /// At most one for each option, in the order in which they were set.
    given: Vec<GivenOption>,
    /// Whether the options describe a whole cluster, with Flink's defaults.
    has_defaults: bool,
}

#[derive(Clone, Debug)]
pub struct GivenOption {
    pub option: &'static FlinkOption,
    /// Key and value as they are written. The key may be deprecated.
    pub key: String,
    pub text: String,
    pub value: OptionValue,
}

impl GivenOption {
    fn default_of(option: &'static FlinkOption) -> Option<GivenOption> {
        let text = option.default?;
        let value = option.values.read(text, FlinkVersion::Any).expect("a default is valid");
        Some(GivenOption { option, key: option.key.into(), text: text.into(), value })
    }
}

impl FlinkOptions {
    pub fn new(version: FlinkVersion) -> FlinkOptions {
        FlinkOptions { version, ..FlinkOptions::default() }
    }

    #[must_use]
    pub fn with_version(self, version: FlinkVersion) -> FlinkOptions {
        FlinkOptions { version, ..self }
    }

    /// Adds an option, in place of an earlier value under any of its keys.
    pub fn insert(&mut self, new: GivenOption) {
        self.given.retain(|old| old.option.key != new.option.key);
        self.given.push(new);
    }

    /// Sets an option of the table to a value that needs no reading.
    pub fn set_value(&mut self, key: &str, value: OptionValue) {
        let option = table::find(key).expect("the option is in the table");
        self.insert(GivenOption { option, key: key.into(), text: String::new(), value });
    }

    /// Reads an option as `SET` does, which also takes spellings that Flink refuses. Returns `None`
    /// for a key that is not in the table.
    fn read(key: &str, text: &str) -> Result<Option<GivenOption>, String> {
        let Some(option) = table::find(key) else { return Ok(None) };
        let value = option.values.read_leniently(text.trim())?;
        Ok(Some(GivenOption { option, key: key.into(), text: text.into(), value }))
    }

    /// Sets an option of the cluster, with the spellings of `SET`. Ignores an unknown key.
    ///
    /// # Errors
    /// The remedy for an invalid value.
    pub fn set(&mut self, key: &str, text: &str) -> Result<(), String> {
        match (key, text) {
            (DEFAULTS, "flink") => *self = self.clone().with_defaults(),
            (DEFAULTS, _) => return Err("write flink, or remove the key".into()),
            _ => {
                if let Some(given) = Self::read(key, text)? {
                    self.insert(given);
                }
            }
        }
        Ok(())
    }

    /// Adds Flink's defaults, which hold for a job on a real cluster.
    #[must_use]
    pub fn with_defaults(mut self) -> FlinkOptions {
        let unset = table::OPTIONS.iter().filter(|option| self.get(option.key).is_none());
        let defaults: Vec<_> = unset.filter_map(GivenOption::default_of).collect();
        self.given.extend(defaults);
        self.has_defaults = true;
        self
    }

    pub fn given(&self) -> &[GivenOption] {
        &self.given
    }

    /// Returns the option with this current key.
    pub fn get(&self, key: &str) -> Option<&GivenOption> {
        self.given.iter().find(|given| given.option.key == key)
    }

    /// Returns the value of the option with this current key.
    pub fn value(&self, key: &str) -> &OptionValue {
        self.get(key).map_or(&OptionValue::Unset, |given| &given.value)
    }

    pub fn is_at_least_once(&self) -> bool {
        self.value(table::CHECKPOINT_MODE).is("at-least-once")
    }

    /// Whether checkpoints are unaligned. Only exactly-once checkpoints can be.
    pub fn is_unaligned(&self) -> bool {
        self.value(table::UNALIGNED).is_true() && !self.is_at_least_once()
    }

    /// Whether the job has the adaptive scheduler, which reactive mode implies.
    pub fn is_adaptive(&self) -> bool {
        self.value(table::SCHEDULER).is("adaptive")
            || self.value(table::SCHEDULER_MODE).is("reactive")
    }

    /// Whether the values of other options leave this one without effect.
    pub fn is_void(&self, option: &FlinkOption) -> bool {
        self.void_reason(option).is_some()
    }

    fn void_reason(&self, option: &FlinkOption) -> Option<String> {
        let value = self.value(option.key);
        let is_on_disk =
            matches!(self.value(table::STATE_BACKEND).name(), Some("embedded" | "remote"));
        let is_on_kubernetes = self.value(table::HIGH_AVAILABILITY).is("kubernetes");
        let needs = |key, value| Some(format!("it needs '{key}' = '{value}'"));
        match (option.key, &option.effect) {
            (_, Effect::RestartParameter(strategy))
                if !self.value(table::RESTART_STRATEGY).is(strategy) =>
            {
                needs(table::RESTART_STRATEGY, *strategy)
            }
            (_, Effect::Scenario(key))
                if key.starts_with("cluster.adaptive.") && !self.is_adaptive() =>
            {
                needs(table::SCHEDULER, "adaptive")
            }
            (table::SESSION_TIMEOUT, _)
                if is_on_kubernetes || self.value(table::HIGH_AVAILABILITY).is("none") =>
            {
                needs(table::HIGH_AVAILABILITY, "zookeeper")
            }
            (table::LEASE_DURATION, _) if !is_on_kubernetes => {
                needs(table::HIGH_AVAILABILITY, "kubernetes")
            }
            (table::STATE_TTL, _) if self.value(table::RUNTIME_MODE).is("batch") => {
                Some("state does not expire in batch mode".into())
            }
            (table::STATE_BACKEND, _) if *value == OptionValue::Unset => {
                Some("this backend is not simulated".into())
            }
            (table::INCREMENTAL, _) if value.is_true() && !is_on_disk => {
                needs(table::STATE_BACKEND, "rocksdb")
            }
            _ => None,
        }
    }

    /// Returns the options that take effect, in the order of the table.
    fn effective(&self) -> impl Iterator<Item = &GivenOption> {
        let given = table::OPTIONS.iter().filter_map(|option| self.get(option.key));
        given.filter(|given| given.value != OptionValue::Unset && !self.is_void(given.option))
    }
}
