//! Ctrl-C and SIGTERM for commands that have partial results. The first signal asks the command to
//! finish early. The process ends [`GRACE`] later if it has not, or at a second signal. All other
//! commands end at once, by the default action of the signal.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::{flag, low_level};

use crate::cli::ExitStatus;

/// Time for the runs in progress to finish, and for the results to be written.
const GRACE: Duration = Duration::from_millis(1_200);
/// Time between two checks for a signal.
const POLL: Duration = Duration::from_millis(100);

/// The signals of this process.
#[derive(Clone, Debug)]
pub(super) struct Signals {
    interrupted: Arc<AtomicBool>,
    terminated: Arc<AtomicBool>,
}

impl Signals {
    /// Listens from the first call on.
    pub(super) fn listen() -> Signals {
        static SIGNALS: OnceLock<Signals> = OnceLock::new();
        let signals = SIGNALS.get_or_init(|| {
            let signals = Signals {
                interrupted: register(SIGINT, ExitStatus::Interrupted),
                terminated: register(SIGTERM, ExitStatus::Terminated),
            };
            let watched = signals.clone();
            thread::spawn(move || watched.enforce());
            signals
        });
        signals.clone()
    }

    /// The exit status for the signal that has arrived, if one has.
    pub(super) fn exit(&self) -> Option<ExitStatus> {
        let seen = |flag: &AtomicBool| flag.load(Ordering::Relaxed);
        if seen(&self.interrupted) {
            return Some(ExitStatus::Interrupted);
        }
        seen(&self.terminated).then_some(ExitStatus::Terminated)
    }

    /// Ends the process [`GRACE`] after a signal. Run folders stay valid: they survive SIGKILL.
    /// Nothing is printed, because the command may be blocked on a full pipe.
    fn enforce(&self) -> ! {
        loop {
            if let Some(exit) = self.exit() {
                thread::sleep(GRACE);
                low_level::exit(exit.code().into());
            }
            thread::sleep(POLL);
        }
    }
}

/// A flag that the first signal of a kind sets. The second one ends the process.
fn register(signal: i32, exit: ExitStatus) -> Arc<AtomicBool> {
    let seen = Arc::new(AtomicBool::new(false));
    // Both fail only for signals that cannot be caught. The order matters: the first signal finds
    // the flag unset.
    let _ = flag::register_conditional_shutdown(signal, exit.code().into(), Arc::clone(&seen));
    let _ = flag::register(signal, Arc::clone(&seen));
    seen
}
