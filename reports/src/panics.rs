//! Panics of simulated code. A run catches them and reports them as a finding; printing them as
//! well would show the same panic again for every run that repeats it.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Once;

thread_local! {
    /// Whether this thread keeps the messages of panics back.
    static QUIET: Cell<bool> = const { Cell::new(false) };
    /// The last panic that was kept back.
    static KEPT: RefCell<Option<Panic>> = const { RefCell::new(None) };
}

static HOOK: Once = Once::new();

/// A panic that was not printed.
pub(crate) struct Panic {
    /// File, line and column.
    pub(crate) place: String,
    /// What Rust would have printed.
    message: String,
}

/// Runs a simulation in this thread without printing the panics that it catches. Returns the last
/// of them.
#[expect(clippy::print_stderr, reason = "the test harness captures only the print macros")]
pub(crate) fn quietly<T>(simulate: impl FnOnce() -> T) -> (T, Option<Panic>) {
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if !QUIET.get() {
                return print(info);
            }
            let place = info.location().map(ToString::to_string).unwrap_or_default();
            KEPT.set(Some(Panic { place, message: info.to_string() }));
        }));
    });
    QUIET.set(true);
    let result = catch_unwind(AssertUnwindSafe(simulate));
    QUIET.set(false);
    let panic = KEPT.take();
    let result = result.unwrap_or_else(|payload| {
        // The simulation did not catch it: it is a failure of the test itself.
        eprintln!("{}", panic.as_ref().map_or("", |panic| &panic.message));
        resume_unwind(payload)
    });
    (result, panic)
}
