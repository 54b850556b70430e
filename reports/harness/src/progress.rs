//! Progress on standard error: a line that is rewritten on a terminal, otherwise a line every ten
//! seconds.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use stormglass_sim::time;

use crate::stderr::note;
use crate::text::words;

/// Interval between progress lines when standard error is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Wall-clock time after which a single run starts to show its virtual time on a terminal.
const SHOW_AFTER: Duration = Duration::from_secs(2);

static QUIET: AtomicBool = AtomicBool::new(false);

/// Disables progress output for the rest of the process.
pub fn set_quiet() {
    QUIET.store(true, Ordering::Relaxed);
}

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
    pub fn start() -> StatusLine {
        StatusLine(progress_bar("{wide_msg}"))
    }

    /// Shows a text, truncated to the width of the terminal.
    pub fn show(&self, text: &str) {
        self.0.set_message(text.to_string());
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

/// Shows the virtual time of a single slow run. Uses its own thread, because even one event of a
/// large cluster may take long.
pub struct VirtualTimeDisplay {
    now_nanos: Arc<AtomicU64>,
    /// Dropped when the run ends, which stops the thread.
    stop_sender: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl VirtualTimeDisplay {
    pub fn start() -> VirtualTimeDisplay {
        let now = Arc::new(AtomicU64::new(0));
        let (stop_sender, stop_receiver) = mpsc::channel();
        let thread = (!is_quiet()).then(|| {
            let now = Arc::clone(&now);
            std::thread::spawn(move || show_virtual_time(&now, &stop_receiver))
        });
        VirtualTimeDisplay { now_nanos: now, stop_sender: Some(stop_sender), thread }
    }

    pub fn set(&self, now: time::Instant) {
        self.now_nanos.store(now.nanos(), Ordering::Relaxed);
    }
}

impl Drop for VirtualTimeDisplay {
    fn drop(&mut self) {
        self.stop_sender = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn show_virtual_time(now: &AtomicU64, stop_receiver: &mpsc::Receiver<()>) {
    let (started_at, status) = (Instant::now(), StatusLine::start());
    let mut wait = if status.is_visible() { SHOW_AFTER } else { LOG_INTERVAL };
    while stop_receiver.recv_timeout(wait) == Err(mpsc::RecvTimeoutError::Timeout) {
        let now = time::Instant::ZERO + time::Span::nanos(now.load(Ordering::Relaxed));
        let seconds = started_at.elapsed().as_secs();
        let text = format!("virtual time {}, after {seconds} s", words::instant(now));
        status.show(&text);
        if !status.is_visible() {
            note!("{text}");
        }
        wait = if status.is_visible() { SHOW_AFTER / 4 } else { LOG_INTERVAL };
    }
}

pub struct Progress {
    name: String,
    /// Name of the part of the batch that is running.
    current_part: String,
    bar: ProgressBar,
    started_at: Instant,
    /// Time at which the last progress line was written.
    last_shown_at: Instant,
    runs: u64,
    vacuous: u64,
    total: u64,
    failures: u64,
    failure_kinds: BTreeSet<String>,
}

impl Progress {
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

    pub fn set_part(&mut self, name: &str) {
        self.current_part = name.to_string();
    }

    /// Counts a finished run. `broken` names the kind of failure, if the run failed.
    pub fn record_run(&mut self, seed: u64, vacuous: bool, broken: Option<String>) {
        self.runs += 1;
        self.vacuous += u64::from(vacuous);
        self.failures += u64::from(broken.is_some());
        let new_kind = broken.filter(|way| self.failure_kinds.insert(way.clone()));
        if !self.bar.is_hidden() {
            self.bar.inc(1);
            self.bar.set_message(format!("{}  {}", self.current_part, self.failures_text()));
            return;
        }
        let is_due = self.last_shown_at.elapsed() >= LOG_INTERVAL;
        if is_due {
            self.last_shown_at = Instant::now();
        }
        match new_kind {
            _ if is_quiet() => {}
            Some(kind) => note!("{}: seed {seed} is the first to break {kind}", self.current_part),
            None if is_due => note!("{}", self.summary()),
            None => {}
        }
    }

    pub fn finish(&mut self) {
        self.bar.finish_and_clear();
        if !is_quiet() {
            note!("{}", self.summary());
        }
    }

    fn failures_text(&self) -> String {
        match self.failure_kinds.len() {
            0 | 1 => format!("{} broken", self.failures),
            kinds => format!("{} broken in {kinds} ways", self.failures),
        }
    }

    /// Formats the summary line. Vacuous runs tested nothing, so the rate excludes them.
    fn summary(&self) -> String {
        let Progress { name, runs, total, vacuous, .. } = self;
        let (broken, judged) = (self.failures_text(), runs - vacuous);
        let rate = judged as f64 / self.started_at.elapsed().as_secs_f64().max(1e-9);
        let vacuous_note = match vacuous {
            0 => String::new(),
            vacuous => format!(" ({vacuous} vacuous runs not counted)"),
        };
        format!("{name}: {runs} of {total} runs, {broken}, {rate:.1} seeds/s{vacuous_note}")
    }
}
