//! Runs seeds on threads that a campaign can abandon.
//!
//! Rust cannot stop a thread. So when a seed exceeds its wall-clock limit, or a signal ends the
//! campaign, the caller stops waiting and leaves the thread to the end of the process.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::signals::Signals;

/// Longest time between two looks at the signals and the limit.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The reason why a run has no result.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Abandoned {
    TimedOut,
    Interrupted,
}

/// A pool of threads that call `run` with one seed at a time.
pub(super) struct Watchdog<T> {
    run: Arc<dyn Fn(u64) -> T + Send + Sync>,
    limit: Duration,
    /// Threads are reused, because a hosted job keeps its JVM with its thread.
    idle: Mutex<Vec<Worker<T>>>,
}

struct Worker<T> {
    seeds: Sender<u64>,
    results: Receiver<thread::Result<T>>,
    thread: JoinHandle<()>,
}

impl<T> Watchdog<T> {
    fn idle(&self) -> MutexGuard<'_, Vec<Worker<T>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Send + 'static> Watchdog<T> {
    pub(super) fn new(limit: Duration, run: impl Fn(u64) -> T + Send + Sync + 'static) -> Self {
        Watchdog { run: Arc::new(run), limit, idle: Mutex::default() }
    }

    /// Runs a seed, and waits for its result. A panic of the run continues on this thread.
    pub(super) fn run(&self, seed: u64) -> Result<T, Abandoned> {
        let worker = self.idle().pop().unwrap_or_else(|| self.spawn());
        let (start, signals) = (Instant::now(), Signals::listen());
        worker.seeds.send(seed).expect("a worker ends only when it is dropped");
        loop {
            if let Ok(result) = worker.results.recv_timeout(POLL_INTERVAL) {
                self.idle().push(worker);
                return Ok(result.unwrap_or_else(|panic| resume_unwind(panic)));
            } else if signals.exit_status().is_some() {
                return Err(Abandoned::Interrupted);
            } else if start.elapsed() >= self.limit {
                return Err(Abandoned::TimedOut);
            }
        }
    }

    fn spawn(&self) -> Worker<T> {
        let ((seeds, requests), (replies, results)) = (mpsc::channel(), mpsc::channel());
        let run = Arc::clone(&self.run);
        let thread = thread::spawn(move || {
            for seed in requests {
                // Nobody receives the result of an abandoned run.
                let _ = replies.send(catch_unwind(AssertUnwindSafe(|| run(seed))));
            }
        });
        Worker { seeds, results, thread }
    }
}

/// Waits for the idle threads to end, so that later runs can use their JVMs.
impl<T> Drop for Watchdog<T> {
    fn drop(&mut self) {
        for Worker { seeds, thread, .. } in self.idle().drain(..) {
            drop(seeds);
            let _ = thread.join();
        }
    }
}
