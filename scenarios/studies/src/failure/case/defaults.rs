//! Keeps the meaning of a case when a later release changes a default.
//!
//! A case file stores the defaults that its run had. One that differs from today's becomes a
//! setting of the case.

use std::collections::BTreeSet;

use stormglass_format::scenario::{Override, Profile, Scenario};
use stormglass_sim::settings::SettingsValue;

/// The key that selects a set of defaults.
const PROFILE: &str = "cluster.profile";

/// Returns the profile, and the value of each key with a default that the scenario does not set.
fn of(scenario: &Scenario) -> Vec<Override> {
    let declared = Override::for_each_value(&[], &Scenario::defaults());
    let declared = BTreeSet::from_iter(declared.iter().map(Override::key));
    let is_default = |key: &str| declared.contains(key) && !scenario.origin.has_key(key);
    let mut values = Override::for_each_value(&[], &scenario.write());
    values.retain(|value| value.key() == PROFILE || is_default(value.key()));
    values
}

/// Returns the defaults of a scenario as a case file stores them.
pub fn to_text(scenario: &Scenario) -> String {
    of(scenario).iter().map(|value| format!("{value}\n")).collect()
}

/// Returns those of the `stored` defaults of a scenario that have changed since.
pub(super) fn changed(stored: &str, scenario: &Scenario) -> Vec<Override> {
    let today = of(scenario);
    let mut changed = Vec::from_iter(stored.lines().map(Override::from));
    changed.retain(|old| today.iter().any(|new| new.key() == old.key() && new != old));
    if changed.iter().any(|old| old.key() == PROFILE) && scenario.origin.has_key(PROFILE) {
        // The stored defaults are those of another profile than the scenario has chosen.
        changed.retain(|old| !Profile::decides(old.key()));
    }
    changed
}
