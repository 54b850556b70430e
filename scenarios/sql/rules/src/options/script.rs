//! Applies a script's `SET` statements on top of the options of its cluster.

use std::ops::Range;

use stormglass_sim::settings::SettingsError;
use stormglass_sql_plan::{
    AppliedOption, OptionReader, ScriptOptions, ScriptSettings, SetEffect, TableOption,
};

use super::table::{self, Effect};
use super::values::OptionValue;
use super::{FlinkOptions, GivenOption};

impl FlinkOptions {
    /// Returns the options for parsing a script that starts with these Flink options.
    pub fn for_script(&self) -> ScriptOptions {
        let reader = Some(std::sync::Arc::new(self.clone()) as _);
        ScriptOptions { flink_version: self.version, reader, ..ScriptOptions::default() }
    }

    /// Returns the options with these `SET` statements applied. `check_set` must have accepted
    /// them.
    #[must_use]
    pub fn after(&self, sets: &[TableOption]) -> FlinkOptions {
        let mut options = self.clone();
        for set in sets {
            if let Some(given) =
                Self::read(&set.key, &set.value).expect("the script has been planned")
            {
                options.insert(given);
            }
        }
        options
    }
}

impl OptionReader for FlinkOptions {
    fn check_set(&self, set: &TableOption) -> Result<SetEffect, SettingsError> {
        let TableOption { key, value: text, location } = set;
        let given = Self::read(key, text).map_err(|remedy| {
            SettingsError::new(location.clone(), format!("`{key}` cannot be '{text}'"), remedy)
        })?;
        let Some(GivenOption { option, value, .. }) = given else {
            return Ok(SetEffect::PassedOver { meant: table::meant_key(key) });
        };
        // `cut` caps a number at the limit of the simulation.
        Ok(match option.values.cut(&value) {
            _ if !option.acts_on_script() => SetEffect::PassedOver { meant: None },
            cut @ OptionValue::Whole(limit) if cut != value => SetEffect::Cut(limit),
            _ => SetEffect::Applied,
        })
    }

    fn settings(&self, sets: &[TableOption]) -> ScriptSettings {
        let (options, mut settings) = (self.after(sets), ScriptSettings::default());
        for GivenOption { option, value, .. } in options.effective() {
            if let Effect::Insert(apply) | Effect::Job(apply) = option.effect {
                apply(&mut settings, &option.values.cut(value));
            }
        }
        // List the options that take effect on the script, except those that only restate their
        // default without a `SET`. A void option is one that other options leave without effect.
        for GivenOption { option, key, text, .. } in &options.given {
            let is_default =
                option.default == Some(text.as_str()) && sets.iter().all(|set| set.key != *key);
            if option.acts_on_script() && !options.is_void(option) && !is_default {
                settings.applied.push(AppliedOption {
                    key: key.clone(),
                    value: text.clone(),
                    is_per_insert: matches!(option.effect, Effect::Insert(_)),
                });
            }
        }
        ScriptSettings { sets: sets.to_vec(), ..settings }
    }

    fn why_void(&self, set: &TableOption, sets: &[TableOption]) -> Option<String> {
        let options = self.after(sets);
        let given =
            options.given.iter().find(|given| given.key == set.key && given.text == set.value)?;
        options.void_reason(given.option)
    }

    fn check_query(
        &self,
        settings: &ScriptSettings,
        location: &Range<usize>,
    ) -> Result<(), SettingsError> {
        let missing = match (settings.mini_batch_size, settings.mini_batch_latency) {
            (None, _) if settings.has_mini_batch => table::MINI_BATCH_SIZE,
            (_, None) if settings.has_mini_batch => table::MINI_BATCH_LATENCY,
            _ => return Ok(()),
        };
        let message = format!("mini-batch is enabled without `{missing}`");
        let help = "SET it to a value above 0 before this statement";
        Err(SettingsError::new(location.clone(), message, help))
    }
}
