//! Former names of renamed things. Some scenario keys are still accepted under their old name, and
//! some random streams are still keyed by an old spelling, so that existing seeds give the same
//! runs.

use std::borrow::Cow;

use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::{SettingsTree, TreeNode};

/// Keys that are still read under their former name: the table, the former and the current name.
pub(crate) const RENAMED_KEYS: [(&str, &str, &str); 3] = [
    ("network", "patience", "tcp-timeout"),
    ("phases", "storm", "faults"),
    ("phases", "lull", "recovery"),
];

/// Parts of names that key random streams or decide the order of draws: the current and the former
/// spelling. Removing an entry changes the runs of existing seeds.
const FORMER_SPELLINGS: [(&str, &str); 16] = [
    ("fault-phase", "storm"),
    ("sink-system", "receiver"),
    ("rescheduling", "decision"),
    ("throttle-nic", "throttle-card"),
    ("chaos permanent", "chaos lasting"),
    // The name of a `draw` in shipped scenarios.
    ("protocol-timeout", "patience"),
    // Keys that generated jobs draw in alphabetical order.
    ("tcp-timeout", "patience"),
    ("Phases.faults", "Phases.storm"),
    // Alternatives and dimensions of generated jobs.
    ("buggify point", "rare event"),
    ("edge case", "hard case"),
    ("random knobs", "unusual settings"),
    ("sink system", "receiver"),
    ("stub", "stand-in"),
    ("long and fault-free", "long and calm"),
    ("phase <<every", "storm <<every"),
    ("<<|timeout = 'ms', >>", "<<|patience = 'ms', >>"),
];

/// Returns the current name of a dotted key, such as `phases.recovery`.
pub fn current_key(key: &str) -> String {
    let renamed = RENAMED_KEYS.iter().find(|(table, former, _)| key == format!("{table}.{former}"));
    renamed.map_or(key.into(), |(table, _, current)| format!("{table}.{current}"))
}

/// The former name of an operation's `timeout`, which is part of the key of its random stream.
pub(crate) const OPERATION_TIMEOUT: &str = "patience";

/// Renames the former keys of the table `name`. If the table has a key under both names, the former
/// one stays and is reported as unknown.
pub(crate) fn rename_keys(name: &str, table: &mut TreeNode) {
    for (parent, former, current) in RENAMED_KEYS {
        if parent == name
            && table.get(current).is_none()
            && let SettingsTree::Table(entries) = &mut table.tree
            && let Some(entry) = entries.iter_mut().find(|entry| entry.key == former)
        {
            entry.key = current.into();
        }
    }
}

/// Returns a name as it was spelled before any part of it was renamed.
pub(crate) fn former_spelling(name: &str) -> Cow<'_, str> {
    let mut name = Cow::Borrowed(name);
    for (current, former) in FORMER_SPELLINGS {
        if name.contains(current) {
            name = name.replace(current, former).into();
        }
    }
    name
}

/// Returns the fingerprint that keys the random stream of a name. It is computed from the former
/// spelling, so renames do not change it.
pub fn stable_fingerprint(name: &str) -> u64 {
    fingerprint(former_spelling(name).as_bytes())
}
