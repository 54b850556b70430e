//! Finds settings, options, hints and functions that affect a job's result but are not simulated.
//!
//! An input *bears on the result* if it can make Flink write different rows or reject the job.
//! Addresses, resources and tuning do not. [`rules`] lists the options that can.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_sim::settings::nearest;
use stormglass_sql_plan::create_table::takes_effect;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::{
    IgnoredInput, Script, ScriptNote, TableConnector, TableDescription, TableOption,
};

use self::rules::{JobFeature, SETTINGS, TABLE_OPTIONS};
use crate::hazards::{AUTO_COMMIT, has_moving_start, starts_at_end};
use crate::options::{FlinkOptions, table};

pub mod rules;

/// An input that makes a job inconclusive, unless the user allows it by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsimulatedInput {
    pub name: String,
    /// Byte range in the script, if it is written there.
    pub location: Option<Range<usize>>,
    /// The difference between the real job and the simulated one.
    pub difference: String,
}

/// Source of the rows that a job reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowOrigin {
    /// The rows are generated, so functions and connectors may be stubs too.
    Generated,
    /// The user gives rows, or expects some.
    Given,
}

impl UnsimulatedInput {
    pub fn new(name: &str, difference: impl Into<String>) -> UnsimulatedInput {
        UnsimulatedInput { name: name.into(), location: None, difference: difference.into() }
    }

    /// Whether Flink's planner or operators read this setting or hint, and not its cluster.
    pub fn is_for_operators(&self) -> bool {
        self.name.starts_with("table.")
            || ["pipeline.auto-watermark-interval", "LOOKUP", "MULTI_JOIN"].contains(&&*self.name)
    }

    /// Whether it can legitimately make Flink produce a different table. A different plan alone
    /// does not count.
    pub fn can_change_result(&self) -> bool {
        self.name.starts_with("table.") && !self.name.starts_with("table.optimizer.")
    }

    pub fn misspelt(name: &str, meant: &str) -> UnsimulatedInput {
        UnsimulatedInput::new(name, format!("the name is unknown, and resembles `{meant}`"))
    }

    fn at(self, location: &Range<usize>) -> UnsimulatedInput {
        UnsimulatedInput { location: Some(location.clone()), ..self }
    }
}

/// Whether a setting is not simulated, and bears on the result of some job.
pub fn can_bear_on_result(key: &str, value: &str) -> bool {
    of_setting(key, value, &|_| true).is_some()
}

/// Whether an option of Flink is simulated for a script, or makes it inconclusive.
pub fn has_effect(key: &str, value: &str) -> bool {
    table::find(key).is_some_and(table::FlinkOption::acts_on_script)
        || table::current_key(key).is_some() && can_bear_on_result(key, value)
}

/// Whether the value of a table's option can decide that a job is not simulated.
pub(crate) fn has_rule_for(key: &str) -> bool {
    TABLE_OPTIONS.iter().any(|rule| rule.covers(key))
}

/// Checks a setting of the cluster for a job without SQL.
pub fn of_cluster(key: &str, value: &str) -> Option<UnsimulatedInput> {
    of_setting(key, value, &|feature| feature == JobFeature::Any)
}

/// Returns the unsimulated inputs of a script, including the settings that it inherits from its
/// `cluster`.
pub fn of_script(
    script: &Script,
    cluster: &BTreeMap<String, String>,
    rows: RowOrigin,
) -> Vec<UnsimulatedInput> {
    let mut inputs = Vec::new();
    for insert in &script.job.inserts {
        let (sets, has) = (&insert.settings.sets, |feature: JobFeature| feature.is_in(insert));
        for (key, value) in cluster {
            if !is_set(key, sets) {
                inputs.extend(of_setting(key, value, &has));
            }
        }
        for TableOption { key, value, location } in sets {
            inputs.extend(of_setting(key, value, &has).map(|input| input.at(location)));
        }
        inputs.extend(of_earlier_job(insert, script));
    }
    inputs.extend(of_tables(script, rows));
    if rows == RowOrigin::Given {
        inputs.extend(of_open_connectors(&script.job));
    }
    inputs.extend(script.notes().iter().filter_map(|note| of_note(note, script, rows)));
    inputs
}

/// Returns the options that make Flink skip records when it restarts without a checkpoint. A
/// simulated run reads all records.
pub fn of_restart_without_state(
    tables: Vec<&TableDescription>,
) -> impl Iterator<Item = UnsimulatedInput> {
    tables.into_iter().filter(|table| has_moving_start(table)).map(|table| {
        let key = if starts_at_end(table) { "scan.startup.mode" } else { AUTO_COMMIT };
        let difference = "without checkpoints, Flink restarts at a later offset, and loses the \
                          rows that it has not written";
        UnsimulatedInput::new(key, difference).at(table.location_of(key))
    })
}

/// Returns the names of the functions that a script calls and that are replaced by stubs.
pub fn functions_without_code(script: &Script) -> BTreeSet<String> {
    let name = |note: &ScriptNote| match &note.ignored {
        Some(IgnoredInput::Function(name)) => Some(name.clone()),
        _ => None,
    };
    script.notes().iter().filter_map(name).collect()
}

/// Returns the caveat to add to a verdict on these scripts, if they call stubbed functions.
pub fn function_caveat(scripts: &[&Script]) -> Option<String> {
    let names = BTreeSet::from_iter(scripts.iter().copied().flat_map(functions_without_code));
    let names = Vec::from_iter(names).join(", ");
    (!names.is_empty()).then(|| format!("only for made-up values of {names}"))
}

fn is_set(key: &str, sets: &[TableOption]) -> bool {
    let current = |key| table::current_key(key).unwrap_or(key);
    sets.iter().any(|set| current(&set.key) == current(key))
}

/// Checks one setting, which may be misspelt. `has_feature` tells whether the job has the feature
/// that a rule applies to.
fn of_setting(
    key: &str,
    value: &str,
    has_feature: &dyn Fn(JobFeature) -> bool,
) -> Option<UnsimulatedInput> {
    let current = table::current_key(key).unwrap_or(key);
    if let Some(rule) = SETTINGS.iter().find(|rule| rule.covers(current)) {
        let bears = rule.values.contains(value) && has_feature(rule.needs);
        return bears.then(|| UnsimulatedInput::new(key, rule.difference));
    }
    let meant = table::meant_key(key)?;
    let is_simulated = table::find(meant).is_some_and(|option| option.acts_on_script());
    let bears = is_simulated || of_setting(meant, value, has_feature).is_some();
    bears.then(|| UnsimulatedInput::misspelt(key, meant))
}

/// Reports an insert whose checkpoint mode differs from the script's final one, which the whole run
/// uses.
fn of_earlier_job(insert: &Insert, script: &Script) -> Option<UnsimulatedInput> {
    let is_at_least_once = |sets: &[TableOption]| {
        let mode = sets.iter().find(|set| set.key == table::CHECKPOINT_MODE).cloned();
        FlinkOptions::default().after(mode.as_slice()).is_at_least_once()
    };
    let difference = "these jobs share a run, which uses the last job's mode";
    (is_at_least_once(&insert.settings.sets) != is_at_least_once(&script.settings().sets))
        .then(|| UnsimulatedInput::new(table::CHECKPOINT_MODE, difference).at(&insert.location))
}

/// Returns the table options that a rule marks as unsimulated.
fn of_tables(script: &Script, rows: RowOrigin) -> Vec<UnsimulatedInput> {
    let mut inputs = Vec::new();
    for (at, table) in script.job.tables.iter().enumerate() {
        for TableOption { key, value, location } in &table.description.options {
            let rule = TABLE_OPTIONS.iter().find(|rule| {
                rule.covers(key)
                    && rule.values.contains(value)
                    && rule.needs.applies_to(at, &script.job, rows)
            });
            inputs
                .extend(rule.map(|rule| UnsimulatedInput::new(key, rule.difference).at(location)));
        }
    }
    inputs
}

/// Returns the options of unknown meaning, of connectors whose options are not all known.
fn of_open_connectors(job: &Job) -> Vec<UnsimulatedInput> {
    use TableConnector::{Cdc, Filesystem, TableFormat, Unknown};
    let used = (0..job.tables.len()).filter(|at| job.is_read(*at) || job.is_written(*at));
    let tables = used.map(|at| &job.tables[at].description);
    let mut inputs = Vec::new();
    for table in
        tables.filter(|table| [Cdc, Filesystem, TableFormat, Unknown].contains(&table.connector))
    {
        for TableOption { key, location, .. } in &table.options {
            if !takes_effect(table, key) && !rules::is_understood(key) {
                inputs.push(UnsimulatedInput::new(key, "its meaning is not known").at(location));
            }
        }
    }
    inputs
}

/// Converts a planner note about something that it ignored, if that bears on the result.
fn of_note(note: &ScriptNote, script: &Script, rows: RowOrigin) -> Option<UnsimulatedInput> {
    let input = match note.ignored.as_ref()? {
        IgnoredInput::Hint { name, options } => of_hint(name, options, script)?,
        IgnoredInput::MisspeltOption { key, meant } => UnsimulatedInput::misspelt(key, meant),
        IgnoredInput::Function(_) if rows == RowOrigin::Generated => return None,
        IgnoredInput::Function(name) => {
            UnsimulatedInput::new(name, "its values are made up without `--functions` or `--flink`")
        }
        IgnoredInput::Overwrite => {
            UnsimulatedInput::new("OVERWRITE", "Flink removes the rows of the earlier INSERT")
        }
        IgnoredInput::SharedTable => UnsimulatedInput::new(
            "shared-table",
            "two sinks overwrite each other's rows there; declare both alike to test that",
        ),
    };
    Some(input.at(&note.location))
}

fn of_hint(name: &str, options: &[TableOption], script: &Script) -> Option<UnsimulatedInput> {
    let has = |feature: JobFeature| script.job.inserts.iter().any(|insert| feature.is_in(insert));
    let find = |key: &str| options.iter().find(|option| option.key == key);
    let is_unordered = |mode: &TableOption| mode.value.eq_ignore_ascii_case("allow_unordered");
    let difference = match name {
        "LOOKUP" if find("retry-predicate").is_some() => {
            "Flink repeats a look-up that finds no row"
        }
        "LOOKUP" if find("output-mode").is_some_and(is_unordered) => rules::UNORDERED_LOOKUPS,
        "STATE_TTL" if has(JobFeature::Streaming) => "this hint must directly follow SELECT",
        "MULTI_JOIN" if has(JobFeature::ExpiringState) => rules::OTHER_STATE,
        _ => {
            let meant = nearest(name, ["STATE_TTL", "OPTIONS", "LOOKUP"])?;
            return (meant != name).then(|| UnsimulatedInput::misspelt(name, meant));
        }
    };
    Some(UnsimulatedInput::new(name, difference))
}
