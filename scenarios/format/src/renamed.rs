//! Former spellings that still key random streams, so that existing seeds give the same runs.

use std::borrow::Cow;

use stormglass_sim::hash::fingerprint;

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

/// The former name of an operation's `timeout`, which is part of the key of its random stream.
pub(crate) const OPERATION_TIMEOUT: &str = "patience";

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
