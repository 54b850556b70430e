//! Handles Ctrl-C and SIGTERM for commands that have partial results. The first signal asks the
//! command to finish early. The process exits after `GRACE_PERIOD` at the latest, or on a second
//! signal. All other commands exit at once, by the signal's default action.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::{flag, low_level};

use crate::exit::ExitStatus;

/// Time for the runs in progress to finish, and for the results to be written.
const GRACE_PERIOD: Duration = Duration::from_millis(1_200);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Flags for the signals that this process has received.
#[derive(Clone, Debug)]
pub struct Signals {
    interrupted: Arc<AtomicBool>,
    terminated: Arc<AtomicBool>,
}

impl Signals {
    /// Installs the signal handlers on the first call, and returns the shared flags.
    pub fn listen() -> Signals {
        static SIGNALS: OnceLock<Signals> = OnceLock::new();
        let signals = SIGNALS.get_or_init(|| {
            let signals = Signals {
                interrupted: register(SIGINT, ExitStatus::Interrupted),
                terminated: register(SIGTERM, ExitStatus::Terminated),
            };
            let watched = signals.clone();
            thread::spawn(move || watched.exit_after_grace());
            signals
        });
        signals.clone()
    }

    /// Returns the exit status for the signal that was received, or `None` if there was none.
    pub fn exit_status(&self) -> Option<ExitStatus> {
        let is_set = |flag: &AtomicBool| flag.load(Ordering::Relaxed);
        if is_set(&self.interrupted) {
            return Some(ExitStatus::Interrupted);
        }
        is_set(&self.terminated).then_some(ExitStatus::Terminated)
    }

    /// Exits the process [`GRACE_PERIOD`] after a signal. Run folders stay valid, since they
    /// survive even SIGKILL. Prints nothing, because the command may be blocked on a full pipe.
    fn exit_after_grace(&self) -> ! {
        loop {
            if let Some(exit) = self.exit_status() {
                thread::sleep(GRACE_PERIOD);
                low_level::exit(exit.code().into());
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Returns a flag that the first `signal` sets. A second `signal` exits the process.
fn register(signal: i32, exit: ExitStatus) -> Arc<AtomicBool> {
    let received = Arc::new(AtomicBool::new(false));
    // Both calls fail only for signals that cannot be caught. The order matters: the shutdown
    // handler must see the flag unset on the first signal.
    let _ = flag::register_conditional_shutdown(signal, exit.code().into(), Arc::clone(&received));
    let _ = flag::register(signal, Arc::clone(&received));
    received
}
