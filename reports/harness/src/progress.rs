//! Progress output on standard error. On a terminal, one line is updated in place; otherwise a new
//! line is printed every ten seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use stormglass_sim::time;

use crate::stderr::note;
use crate::text::page::printable;
use crate::text::words;

/// Interval between progress lines when standard error is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Wall-clock time after which a single run starts to show its virtual time on a terminal.
const SHOW_AFTER: Duration = Duration::from_secs(2);
/// Interval at which a `Ticker` calls its function.
const TICK: Duration = Duration::from_millis(500);
/// A seed counts as slow once it has run this many times longer than the mean.
const SLOW_FACTOR: u32 = 10;

static QUIET: AtomicBool = AtomicBool::new(false);

/// Disables progress output for the rest of the process.
pub fn set_quiet() {
    QUIET.store(true, Ordering::Relaxed);
}

/// Whether progress output is disabled.
pub fn is_quiet() -> bool {
    QUIET.load(Ordering::Relaxed)
}

/// Returns the terminal's width in columns, or `usize::MAX` without a terminal.
pub fn terminal_width() -> usize {
    let size = terminal_size::terminal_size_of(std::io::stderr());
    size.map_or(usize::MAX, |(terminal_size::Width(width), _)| usize::from(width.max(20)))
}

/// Creates a bar that is cleared on drop, and hidden unless standard error is a terminal.
fn progress_bar(template: &str) -> ProgressBar {
    let bar = if is_quiet() { ProgressBar::hidden() } else { ProgressBar::no_length() };
    bar.with_style(ProgressStyle::with_template(template).expect("templates are constants"))
}

/// One line of text on a terminal, which is rewritten in place.
pub struct StatusLine(ProgressBar);

impl StatusLine {
    /// Creates an empty status line, which is cleared when dropped.
    pub fn start() -> StatusLine {
        StatusLine(progress_bar("{wide_msg}"))
    }

    /// Shows a text, truncated to the width of the terminal.
    pub fn show(&self, text: &str) {
        self.0.set_message(printable(text));
    }

    /// Like [`StatusLine::show`]; without a terminal, writes the text at most every ten seconds.
    pub fn show_or_log(&self, text: &str) {
        if self.0.elapsed() >= LOG_INTERVAL { self.show_and_log(text) } else { self.show(text) }
    }

    /// Like [`StatusLine::show`]; without a terminal, writes the text.
    pub fn show_and_log(&self, text: &str) {
        self.show(text);
        if !self.is_visible() && !is_quiet() {
            self.0.reset_elapsed();
            note!("{text}");
        }
    }

    fn is_visible(&self) -> bool {
        !self.0.is_hidden()
    }
}

/// A thread that calls a function at intervals, until it is dropped.
struct Ticker(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl Ticker {
    /// Starts no thread if progress is disabled.
    fn start(mut on_tick: impl FnMut() + Send + 'static) -> Ticker {
        Ticker((!is_quiet()).then(|| {
            let (stop_sender, stop_receiver) = mpsc::channel();
            let thread = std::thread::spawn(move || {
                while stop_receiver.recv_timeout(TICK) == Err(mpsc::RecvTimeoutError::Timeout) {
                    on_tick();
                }
            });
            (stop_sender, thread)
        }))
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        if let Some((stop_sender, thread)) = self.0.take() {
            drop(stop_sender);
            let _ = thread.join();
        }
    }
}

/// Shows the virtual time of a single slow run. Uses its own thread, because even one event of a
/// large cluster may take long.
pub struct VirtualTimeDisplay {
    now_nanos: Arc<AtomicU64>,
    _ticker: Ticker,
}

impl VirtualTimeDisplay {
    /// Starts the display thread, which stays silent for the first two seconds.
    pub fn start() -> VirtualTimeDisplay {
        let now_nanos = Arc::new(AtomicU64::new(0));
        let (started_at, status) = (Instant::now(), StatusLine::start());
        let shared = Arc::clone(&now_nanos);
        let ticker = Ticker::start(move || {
            if started_at.elapsed() >= SHOW_AFTER {
                let now = time::Instant::ZERO + time::Span::nanos(shared.load(Ordering::Relaxed));
                let (now, seconds) = (words::instant(now), started_at.elapsed().as_secs());
                status.show_or_log(&format!("virtual time {now}, after {seconds} s"));
            }
        });
        VirtualTimeDisplay { now_nanos, _ticker: ticker }
    }

    /// Updates the virtual time to show.
    pub fn set(&self, now: time::Instant) {
        self.now_nanos.store(now.nanos(), Ordering::Relaxed);
    }
}

/// Reports seeds that run far longer than the others. Runs are counted in seed order, so one that
/// hangs would otherwise stall the progress display without explanation.
pub struct SlowSeedWatch {
    times: Arc<Mutex<SeedTimes>>,
    _ticker: Ticker,
}

impl SlowSeedWatch {
    /// Executes the run of a seed, and measures its wall-clock time.
    pub fn time<T>(&self, seed: u64, run: impl FnOnce() -> T) -> T {
        lock(&self.times).on_start(seed, Instant::now());
        let result = run();
        lock(&self.times).on_end(seed, Instant::now());
        result
    }
}

fn lock(times: &Mutex<SeedTimes>) -> MutexGuard<'_, SeedTimes> {
    times.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Default)]
struct SeedTimes {
    /// Start time of each running seed, and the age at which it is reported next.
    running: BTreeMap<u64, (Instant, Duration)>,
    finished: u32,
    /// Sum of the times of the finished seeds.
    total: Duration,
}

impl SeedTimes {
    fn on_start(&mut self, seed: u64, now: Instant) {
        self.running.insert(seed, (now, LOG_INTERVAL));
    }

    fn on_end(&mut self, seed: u64, now: Instant) {
        if let Some((started_at, _)) = self.running.remove(&seed) {
            self.finished = self.finished.saturating_add(1);
            self.total += now - started_at;
        }
    }

    /// Returns a line for each slow seed. A seed is reported again when its age has doubled.
    fn name_slow_seeds(&mut self, now: Instant) -> Vec<String> {
        let mean = self.total.checked_div(self.finished);
        let mut lines = Vec::new();
        for (seed, (started_at, due)) in &mut self.running {
            let age = now - *started_at;
            if age >= *due && mean.is_none_or(|mean| age >= mean * SLOW_FACTOR) {
                *due = age * 2;
                let others = mean.map_or(String::new(), |mean| {
                    format!("; the others took {:.3} s on average", mean.as_secs_f64())
                });
                let seconds = age.as_secs();
                lines.push(format!("seed {seed} is still running after {seconds} s{others}"));
            }
        }
        lines
    }
}

/// Progress display for a batch of runs, such as a campaign or a sweep.
pub struct Progress {
    name: String,
    /// Name of the part of the batch that is running.
    current_part: String,
    bar: ProgressBar,
    started_at: Instant,
    /// Time at which the last progress line was written.
    last_shown_at: Instant,
    runs: u64,
    /// Number of runs in which no fault took effect.
    vacuous: u64,
    total: u64,
    failures: u64,
    failure_kinds: BTreeSet<String>,
}

impl Progress {
    /// Starts the display for `total` runs.
    pub fn new(name: &str, total: u64) -> Progress {
        let started_at = Instant::now();
        let bar = progress_bar("{msg}  {pos}/{len}  {eta} left  {wide_bar}");
        bar.set_length(total);
        Progress {
            name: name.to_string(),
            current_part: name.to_string(),
            bar,
            started_at,
            last_shown_at: started_at,
            runs: 0,
            vacuous: 0,
            total,
            failures: 0,
            failure_kinds: BTreeSet::new(),
        }
    }

    /// Starts a part of the batch, such as one job, and returns its monitor for slow seeds.
    pub fn start_part(&mut self, name: &str) -> SlowSeedWatch {
        self.current_part = name.to_string();
        let times = Arc::new(Mutex::new(SeedTimes::default()));
        let (name, bar, shared) = (name.to_string(), self.bar.clone(), Arc::clone(&times));
        let ticker = Ticker::start(move || {
            let lines = lock(&shared).name_slow_seeds(Instant::now());
            for line in lines {
                bar.suspend(|| note!("{name}: {line}"));
            }
        });
        SlowSeedWatch { times, _ticker: ticker }
    }

    /// Counts a finished run. `vacuous` means that no fault took effect. `failure` describes the
    /// kind of failure, if the run failed.
    pub fn record_run(&mut self, seed: u64, vacuous: bool, failure: Option<String>) {
        self.runs += 1;
        self.vacuous += u64::from(vacuous);
        self.failures += u64::from(failure.is_some());
        let new_kind = failure.filter(|description| self.failure_kinds.insert(description.clone()));
        if !self.bar.is_hidden() {
            self.bar.inc(1);
            self.bar.set_message(printable(&format!(
                "{}  {}",
                self.current_part,
                self.failures_text()
            )));
            return;
        }
        let is_due = self.last_shown_at.elapsed() >= LOG_INTERVAL;
        if is_due {
            self.last_shown_at = Instant::now();
        }
        match new_kind {
            _ if is_quiet() => {}
            Some(kind) => {
                note!("{}: new failure at seed {seed}: {kind}", self.current_part)
            }
            None if is_due => note!("{}", self.summary()),
            None => {}
        }
    }

    /// Clears the progress bar and prints the summary line.
    pub fn finish(&mut self) {
        self.bar.finish_and_clear();
        if !is_quiet() {
            note!("{}", self.summary());
        }
    }

    fn failures_text(&self) -> String {
        match self.failure_kinds.len() {
            0 | 1 => format!("{} failed", self.failures),
            kinds => format!("{} failed ({kinds} kinds of failure)", self.failures),
        }
    }

    /// Formats the summary line. Runs in which no fault took effect tested nothing, so the rate
    /// excludes them.
    fn summary(&self) -> String {
        let Progress { name, runs, total, vacuous, .. } = self;
        let (failures, tested) = (self.failures_text(), runs - vacuous);
        let rate = tested as f64 / self.started_at.elapsed().as_secs_f64().max(1e-9);
        let vacuous_note = match vacuous {
            0 => String::new(),
            vacuous => format!(" (excluding {vacuous} in which no fault took effect)"),
        };
        let (runs, total) = (words::count(*runs), words::plural(*total, "run"));
        format!("{name}: {runs} of {total}, {failures}, {rate:.1} seeds/s{vacuous_note}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_named_while_it_runs_far_longer_than_the_others() {
        let (start, mut times) = (Instant::now(), SeedTimes::default());
        let at = |seconds| start + Duration::from_secs(seconds);
        times.on_start(7, at(0));
        times.on_start(8, at(0));
        times.on_end(8, at(3));
        assert!(times.name_slow_seeds(at(29)).is_empty());
        let line = "seed 7 is still running after 30 s; the others took 3.000 s on average";
        assert_eq!(times.name_slow_seeds(at(30)), [line]);
        assert!(times.name_slow_seeds(at(59)).is_empty());
        assert_eq!(times.name_slow_seeds(at(60)).len(), 1);
        times.on_end(7, at(61));
        assert!(times.name_slow_seeds(at(1_000)).is_empty());
    }

    #[test]
    fn the_first_seed_is_named_without_a_comparison() {
        let (start, mut times) = (Instant::now(), SeedTimes::default());
        times.on_start(0, start);
        assert!(times.name_slow_seeds(start + LOG_INTERVAL - TICK).is_empty());
        let lines = times.name_slow_seeds(start + LOG_INTERVAL);
        assert_eq!(lines, ["seed 0 is still running after 10 s"]);
    }
}
