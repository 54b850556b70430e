//! Reads the configuration of a Flink cluster from `config.yaml`, `flink-conf.yaml`, or its REST
//! API.
//!
//! `files` loads keys and values, and the option table says what they mean. `advice` converts in
//! the other direction, from a scenario to Flink options.

use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_flink_rules::options::table::{self, Effect, FlinkOption};
use stormglass_flink_rules::options::{
    DEFAULTS, FlinkOptions, GivenOption, OptionValue, ScenarioKey,
};
use stormglass_flink_rules::unsimulated::can_bear_on_result;
use stormglass_flink_rules::unsimulated::has_effect;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
use stormglass_format::yaml::error_at;
use stormglass_sim::settings::SettingsValue;
use stormglass_sql_plan::{FlinkVersion, TableOption};

mod advice;
mod files;

pub use advice::advised_options;
pub(crate) use files::flink_resources;

/// The legacy file of Flink 1, which is read line by line.
const OLD_FILE: &str = "flink-conf.yaml";

#[derive(Clone, Debug)]
pub struct FlinkConfig {
    source: String,
    version: FlinkVersion,
    entries: files::Entries,
    /// Lines of an old file that are not `key: value`.
    pub skipped_lines: Vec<usize>,
}

/// The reason why a key has no effect on a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnusedKey {
    /// Flink has no such option.
    Unknown,
    /// Only the other release of Flink has it.
    OtherRelease,
    /// The option is also set under this name, which takes precedence.
    Replaced(&'static str),
    /// Flink reads it only if `restart-strategy.type` names its strategy.
    OtherStrategy,
    NotSimulated,
}

/// Selects the options that a job can use.
pub type OptionFilter = fn(&FlinkOption) -> bool;

/// Returns the restart strategy of a job with these options.
pub fn restart_strategy(options: &FlinkOptions, has_checkpoints: bool) -> RestartStrategy {
    RestartStrategy::read(&options.restart_strategy(has_checkpoints))
        .expect("the names are a scenario's")
}

/// Converts Flink options to scenario keys. The restart strategy is written with all its
/// parameters, so that it fully replaces the scenario's.
pub(crate) fn complete_keys(options: &FlinkOptions) -> Vec<ScenarioKey> {
    let mut keys = options.scenario_keys();
    for key in keys.iter_mut().filter(|key| key.option.key == table::RESTART_STRATEGY) {
        key.value = restart_strategy(options, true).write();
    }
    keys
}

/// Whether Flink never reads an option for a job, so that its value may be invalid.
fn is_unread(option: &FlinkOption, job: &FlinkOptions) -> bool {
    match option.effect {
        Effect::RestartParameter(_) => job.is_void(option),
        _ => option.key == table::INCREMENTAL && !job.value(table::STATE_BACKEND).is("embedded"),
    }
}

impl FlinkConfig {
    /// Returns the files that a release looks for in its folder, in order.
    pub const fn file_names(version: FlinkVersion) -> &'static [&'static str] {
        match version {
            FlinkVersion::V1_20 => &[OLD_FILE, "config.yaml"],
            FlinkVersion::V2_3 => &["config.yaml"],
            FlinkVersion::Any => &["config.yaml", OLD_FILE],
        }
    }

    /// Loads the file with the path `source`. Without a release, `flink-conf.yaml` is read as 1.20
    /// reads it, like a manifest for Flink 1, and any other file as 2.3 does.
    ///
    /// # Errors
    /// If Flink would not start with this file.
    pub fn parse(text: &str, source: &str, version: FlinkVersion) -> Result<Self, Diagnostic> {
        let ((entries, skipped_lines), version) = match (source.ends_with(OLD_FILE), version) {
            (true, FlinkVersion::V2_3) => {
                return Err(Diagnostic::new(source, "Flink 2 reads only config.yaml")
                    .help("choose the release 1.20"));
            }
            (true, _) => (files::read_lines(text), FlinkVersion::V1_20),
            (false, FlinkVersion::Any) if files::deploys_flink_1(text) => {
                ((files::read_yaml(text, source)?, Vec::new()), FlinkVersion::V1_20)
            }
            (false, _) => ((files::read_yaml(text, source)?, Vec::new()), version),
        };
        Ok(FlinkConfig { source: source.into(), version, entries, skipped_lines })
    }

    /// Creates the configuration that a running cluster reports.
    pub(crate) fn from_pairs(
        pairs: impl IntoIterator<Item = (String, String)>,
        source: &str,
        version: FlinkVersion,
    ) -> Self {
        let entries = pairs.into_iter().map(|(key, value)| (key, (value, 0))).collect(); // No line.
        FlinkConfig { source: source.into(), version, entries, skipped_lines: Vec::new() }
    }

    /// Returns all keys and values as they are loaded. These can be secrets.
    pub fn loaded(&self) -> impl Iterator<Item = (&str, &str)> {
        self.entries.iter().map(|(key, (value, _))| (key.as_str(), value.as_str()))
    }

    /// Whether any of its options affects a script.
    pub fn has_effect(&self) -> bool {
        self.loaded().any(|(key, value)| has_effect(key, value))
    }

    /// Whether at least half of the keys are options of Flink.
    pub fn has_mostly_known_keys(&self) -> bool {
        let is_known =
            |key: &&String| table::current_key(key).is_some() || table::has_open_prefix(key);
        2 * self.entries.keys().filter(is_known).count() >= self.entries.len()
    }

    /// Returns the key under which an option is set: its own, or else a deprecated one.
    pub fn written_key(&self, option: &str) -> Option<&'static str> {
        let keys_in =
            |version| table::keys_in(version).find(|keys| keys.clone().next() == Some(option));
        // An option that a later release has renamed is set under one of its old names.
        let mut keys = keys_in(self.version).or_else(|| {
            keys_in(FlinkVersion::V2_3).map(|mut keys| {
                keys.next();
                keys
            })
        })?;
        keys.find(|key| self.entries.contains_key(*key))
    }

    /// Reads the selected options.
    ///
    /// # Errors
    /// If Flink refuses one of their values.
    pub fn options(&self, is_used: OptionFilter) -> Result<FlinkOptions, Diagnostic> {
        self.options_after(is_used, &[])
    }

    /// Reads the selected options, and applies the statements `SET` of a script to them.
    ///
    /// # Errors
    /// If Flink refuses a value of the file for this script.
    pub fn options_after(
        &self,
        is_used: OptionFilter,
        sets: &[TableOption],
    ) -> Result<FlinkOptions, Diagnostic> {
        let mut options = FlinkOptions::new(self.version);
        for option in table::OPTIONS.iter().filter(|option| is_used(option)) {
            let Some(key) = self.written_key(option.key) else { continue };
            let (text, _) = &self.entries[key];
            let value = match option.values.read(text, self.version) {
                Ok(value) => value,
                Err(_) if is_unread(option, &options.after(sets)) => continue,
                Err(help) => return Err(self.refusal(key, help)),
            };
            options.insert(GivenOption { option, key: key.into(), text: text.clone(), value });
        }
        match options.get(table::MAX_CONCURRENT) {
            Some(GivenOption { key, value: OptionValue::Whole(2..), .. })
                if options.is_unaligned() && options.checkpoint_interval().is_some() =>
            {
                Err(self.refusal(key, "write 1 with unaligned checkpoints".into()))
            }
            _ => Ok(options.after(sets)),
        }
    }

    fn refusal(&self, key: &str, help: String) -> Diagnostic {
        let (text, line) = &self.entries[key];
        let message = format!("Flink refuses `{key}: {text}`");
        match line {
            0 => Diagnostic::new(&self.source, message).help(help),
            _ => error_at(&self.source, *line, message).help(help),
        }
    }

    /// Returns the overrides that put a scenario on this cluster, with Flink's defaults for what
    /// the file leaves out. A script starts with the options, and can `SET` them again.
    pub fn overrides(&self, options: &FlinkOptions, has_script: bool) -> Vec<Override> {
        let mut overrides =
            vec![Override::new("cluster.profile", "flink").with_origin(&self.source)];
        let origin = |option: &FlinkOption| {
            let key = options.get(option.key).map_or(option.key, |given| &given.key);
            format!("{}, `{key}`", self.source)
        };
        if has_script {
            let defaults = Override::at(&["topology", "flink-options", DEFAULTS], "flink");
            overrides.push(defaults.with_origin(&self.source));
            overrides.extend(options.given().iter().map(|GivenOption { option, text, .. }| {
                Override::at(&["topology", "flink-options", option.key], text.as_str())
                    .with_origin(&origin(option))
            }));
        } else {
            let keys = complete_keys(&options.clone().with_defaults()).into_iter();
            // The default strategy comes with the profile, and depends on the job's checkpoints.
            let has_strategy = options.get(table::RESTART_STRATEGY).is_some();
            let keys = keys.filter(|set| has_strategy || set.option.key != table::RESTART_STRATEGY);
            overrides.extend(
                keys.map(|set| Override::new(set.key, set.value).with_origin(&origin(set.option))),
            );
        }
        // The scenario reports these options, and a saved case keeps them.
        for (key, value) in self.loaded().filter(|(key, value)| can_bear_on_result(key, value)) {
            let setting = Override::at(&["topology", "flink-options", key], value);
            overrides.push(setting.with_origin(&self.source));
        }
        overrides
    }

    /// Returns the keys without effect on a job that has these `options`, each with the reason.
    pub fn unused_keys(
        &self,
        is_used: OptionFilter,
        options: &FlinkOptions,
    ) -> Vec<(&str, UnusedKey)> {
        let reason = |key: &str| {
            let mut by_option = table::keys_in(self.version);
            let Some(mut keys) = by_option.find(|keys| keys.clone().any(|known| known == key))
            else {
                return Some(match table::current_key(key).is_some() {
                    true => UnusedKey::OtherRelease,
                    false if table::has_open_prefix(key) => UnusedKey::NotSimulated,
                    false => UnusedKey::Unknown,
                });
            };
            let option = table::find(key).filter(|option| is_used(option));
            // Of an option's current and deprecated keys, Flink reads the first that is set.
            let preferred = match option {
                Some(option) => self.written_key(option.key),
                None => keys.find(|key| self.entries.contains_key(*key)),
            };
            match (preferred, option) {
                (Some(preferred), _) if preferred != key => Some(UnusedKey::Replaced(preferred)),
                (_, Some(option)) if !options.is_void(option) => None,
                (_, Some(FlinkOption { effect: Effect::RestartParameter(_), .. })) => {
                    Some(UnusedKey::OtherStrategy)
                }
                _ => Some(UnusedKey::NotSimulated),
            }
        };
        self.entries.keys().filter_map(|key| Some((key.as_str(), reason(key)?))).collect()
    }
}
