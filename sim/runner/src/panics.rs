//! Suppresses the output of panics in simulated code. A run catches them and reports them as a
//! finding. Printing them too would repeat the message for every rerun.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Once;

thread_local! {
    /// Whether this thread suppresses panic messages.
    static QUIET: Cell<bool> = const { Cell::new(false) };
    /// Last suppressed panic.
    static KEPT: RefCell<Option<Panic>> = const { RefCell::new(None) };
}

static HOOK: Once = Once::new();

/// A panic that was not printed.
pub struct Panic {
    /// File, line and column.
    pub location: String,
    /// Message that the default hook would have printed.
    message: String,
}

/// Runs a simulation on this thread without printing the panics that it catches. Returns the result
/// and the last such panic.
pub fn capture_panics<T>(simulate: impl FnOnce() -> T) -> (T, Option<Panic>) {
    HOOK.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if !QUIET.get() {
                return previous_hook(info);
            }
            let location = info.location().map(ToString::to_string).unwrap_or_default();
            KEPT.set(Some(Panic { location, message: info.to_string() }));
        }));
    });
    let (was_quiet, earlier) = (QUIET.replace(true), KEPT.take());
    let result = catch_unwind(AssertUnwindSafe(simulate));
    QUIET.set(was_quiet);
    let panic = KEPT.replace(earlier);
    let result = result.unwrap_or_else(|payload| {
        // The simulation did not catch this panic, so the test itself has failed.
        eprintln!("{}", panic.as_ref().map_or("", |panic| &panic.message));
        resume_unwind(payload)
    });
    (result, panic)
}

/// Drops a value, and ignores a panic of its destructor.
pub(crate) fn drop_quietly<T>(value: T) {
    let earlier = KEPT.take();
    let _ = catch_unwind(AssertUnwindSafe(|| drop(value)));
    KEPT.set(earlier);
}

/// Calls user code, and catches its panic without printing it.
///
/// # Errors
/// The message and the location of the panic.
pub fn catch<T>(call: impl FnOnce() -> T) -> Result<T, (String, String)> {
    let (result, panic) = capture_panics(|| catch_unwind(AssertUnwindSafe(call)));
    result.map_err(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default();
        (text.to_string(), panic.map(|panic| panic.location).unwrap_or_default())
    })
}
