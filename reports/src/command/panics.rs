//! Captures panic messages, so that commands can report them in their own format.

use std::collections::BTreeSet;
use std::sync::Mutex;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_verdict::finding::Invariant;

use stormglass_sim::world::ExceededLimit;

use crate::stderr::note;

static LAST_PANIC: Mutex<Option<String>> = Mutex::new(None);

/// Installs a panic hook that stores the message instead of printing it.
///
/// A panic in the engine or in a user's component is reported as a verdict. With
/// RUST_BACKTRACE=1 its backtrace is also printed, once per location, even if the run is
/// repeated.
pub(crate) fn install_hook() {
    let (default_hook, printed) = (std::panic::take_hook(), Mutex::new(BTreeSet::new()));
    let backtrace = std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
    std::panic::set_hook(Box::new(move |info| {
        if !backtrace || info.location().is_some_and(ExceededLimit::is_raised_at) {
            *LAST_PANIC.lock().unwrap_or_else(|e| e.into_inner()) = Some(info.to_string());
            return;
        }
        let location = info.location().map(ToString::to_string);
        if printed.lock().unwrap_or_else(|e| e.into_inner()).insert(location) {
            default_hook(info);
        }
    }));
}

/// Takes the message and location of the last panic.
pub(crate) fn take_last() -> Option<String> {
    LAST_PANIC.lock().unwrap_or_else(|e| e.into_inner()).take()
}

/// Prints the location of a panic in the engine or in user code. The outcome has only the message.
pub(crate) fn print_location(outcome: &RunOutcome) {
    let panicked =
        outcome.violations().iter().any(|violation| violation.invariant() == Invariant::NoPanic);
    if let Some(panic) = take_last()
        && panicked
    {
        note!("note: {panic}\nnote: RUST_BACKTRACE=1 shows a backtrace");
    }
}
