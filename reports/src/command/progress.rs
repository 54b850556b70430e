//! Progress on standard error: a line that is rewritten on a terminal, otherwise a line every ten
//! seconds.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use stormglass_sim::time;

use crate::stderr::{self, note};
use crate::words;

/// Interval of progress lines without a terminal.
const EVERY: Duration = Duration::from_secs(10);
/// Interval of progress on a terminal.
const REWRITTEN: Duration = Duration::from_millis(100);
/// A run that takes longer shows its virtual time on a terminal.
const PATIENCE: Duration = Duration::from_secs(2);

static QUIET: AtomicBool = AtomicBool::new(false);

/// Shows no progress from now on.
pub(crate) fn be_quiet() {
    QUIET.store(true, Ordering::Relaxed);
}

pub(super) fn quiet() -> bool {
    QUIET.load(Ordering::Relaxed)
}

/// Columns of the terminal; without one, lines are not broken.
pub(crate) fn columns() -> usize {
    let size = terminal_size::terminal_size_of(std::io::stderr());
    size.map_or(usize::MAX, |(terminal_size::Width(width), _)| usize::from(width.max(20)))
}

/// One line that is rewritten, if standard error is a terminal; cleared at the end.
pub(super) struct Status {
    shown: bool,
}

impl Status {
    pub(super) fn new() -> Status {
        Status { shown: std::io::stderr().is_terminal() && !quiet() }
    }

    /// Shows a text, cut off at the width of the terminal.
    pub(super) fn show(&self, text: &str) {
        if self.shown {
            let text: String = text.chars().take(columns() - 1).collect();
            stderr::write(format_args!("\r\x1b[K{text}"));
        }
    }
}

impl Drop for Status {
    fn drop(&mut self) {
        self.show("");
    }
}

/// Shows the virtual time of a single run that takes long. A thread of its own does so, because one
/// event of a large cluster may take long, too.
pub(crate) struct Clock {
    now: Arc<AtomicU64>,
    /// Closed when the run ends.
    ends: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Clock {
    pub(crate) fn new() -> Clock {
        let now = Arc::new(AtomicU64::new(0));
        let (ends, ended) = mpsc::channel();
        let thread = (!quiet()).then(|| {
            let now = Arc::clone(&now);
            std::thread::spawn(move || show(&now, &ended))
        });
        Clock { now, ends: Some(ends), thread }
    }

    pub(crate) fn set(&self, now: time::Instant) {
        self.now.store(now.nanos(), Ordering::Relaxed);
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        self.ends = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn show(now: &AtomicU64, ended: &mpsc::Receiver<()>) {
    let (began, status) = (Instant::now(), Status::new());
    let mut wait = if status.shown { PATIENCE } else { EVERY };
    while ended.recv_timeout(wait) == Err(mpsc::RecvTimeoutError::Timeout) {
        let now = time::Instant::ZERO + time::Span::nanos(now.load(Ordering::Relaxed));
        let seconds = began.elapsed().as_secs();
        let text = format!("virtual time {}, after {seconds} s", words::instant(now));
        status.show(&text);
        if !status.shown {
            note!("{text}");
        }
        wait = if status.shown { PATIENCE / 4 } else { EVERY };
    }
}

/// Progress of many runs.
pub(super) struct Progress {
    name: String,
    /// What is running now.
    part: String,
    status: Status,
    began: Instant,
    /// When the last line was written.
    told: Instant,
    runs: u64,
    vacuous: u64,
    of: u64,
    failures: u64,
    ways: BTreeSet<String>,
}

impl Progress {
    pub(super) fn new(name: &str, of: u64) -> Progress {
        let began = Instant::now();
        Progress {
            name: name.to_string(),
            part: name.to_string(),
            status: Status::new(),
            began,
            told: began,
            runs: 0,
            vacuous: 0,
            of,
            failures: 0,
            ways: BTreeSet::new(),
        }
    }

    /// Names the part that runs now.
    pub(super) fn part(&mut self, name: &str) {
        self.part = name.to_string();
    }

    /// Counts a run: its seed, whether it was vacuous, and what it broke, if anything.
    pub(super) fn step(&mut self, seed: u64, vacuous: bool, broken: Option<String>) {
        self.runs += 1;
        self.vacuous += u64::from(vacuous);
        self.failures += u64::from(broken.is_some());
        let new = broken.filter(|way| self.ways.insert(way.clone()));
        let every = if self.status.shown { REWRITTEN } else { EVERY };
        let due = self.told.elapsed() >= every;
        if due {
            self.told = Instant::now();
        }
        match new {
            _ if quiet() => {}
            _ if self.status.shown && due => self.status.show(&self.line()),
            _ if self.status.shown => {}
            Some(way) => note!("{}: seed {seed} is the first to break {way}", self.part),
            None if due => note!("{}", self.summary()),
            None => {}
        }
    }

    pub(super) fn finish(&mut self) {
        self.status.show("");
        if !quiet() {
            note!("{}", self.summary());
        }
    }

    /// For a terminal. The number of failures comes first: a narrow terminal cuts off the end.
    fn line(&self) -> String {
        let Progress { part, runs, of, .. } = self;
        let left = self.began.elapsed().as_secs() * of.saturating_sub(*runs) / (*runs).max(1);
        let left = match left {
            0..60 => format!("{left} s"),
            _ => format!("{} min", left.div_ceil(60)),
        };
        format!("{part}  {}  {runs}/{of}  {left} left", self.broken())
    }

    fn broken(&self) -> String {
        match self.ways.len() {
            0 | 1 => format!("{} broken", self.failures),
            ways => format!("{} broken in {ways} ways", self.failures),
        }
    }

    /// Vacuous runs do not count in the rate: they tested nothing.
    fn summary(&self) -> String {
        let Progress { name, runs, of, vacuous, .. } = self;
        let (broken, judged) = (self.broken(), runs - vacuous);
        let rate = judged as f64 / self.began.elapsed().as_secs_f64().max(1e-9);
        let without = match vacuous {
            0 => String::new(),
            vacuous => format!(" ({vacuous} vacuous runs not counted)"),
        };
        format!("{name}: {runs} of {of} runs, {broken}, {rate:.1} seeds/s{without}")
    }
}
