//! A run for other programs: JSON lines of what was observed, metrics for Prometheus, a trace for
//! Perfetto, a log for ShiViz; and the page for a browser.
//!
//! Observations are written while the run continues: JSON lines need no memory, a trace and a log
//! keep those of their time window.

use std::ops::Range;
use std::path::{Path, PathBuf};

use stormglass_engine::observation::Observation;
use stormglass_format::problem::Problem;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::{RowRecording, SinkRows};
use stormglass_scenarios::run::placement::Places;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;

use crate::cli::{CommandResult, values};
use crate::command::progress::Clock;
use crate::files::{Output, STDOUT};
use crate::summary::Report;
use crate::words::Names;
use crate::{html, rows};

pub mod jsonl;
pub mod perfetto;
pub mod prometheus;
pub mod shiviz;

/// What a run writes besides its summary.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct OutputArgs {
    /// Write the run as a page for a browser: a single file that needs no network
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Write the run for another program: FORMAT is jsonl, perfetto, prometheus or shiviz; the file
    /// `-` is standard output; may be repeated
    #[arg(long = "export", value_name = "FORMAT=FILE", value_parser = export)]
    pub exports: Vec<Export>,
    /// Write the rows that sinks made visible as JSON lines: sink, time, kind of change and fields;
    /// the file `-` is standard output
    #[arg(long, value_name = "FILE")]
    pub rows: Option<PathBuf>,
    /// With --rows: write the table that the changes add up to, sorted, instead of the changes
    #[arg(long = "final", requires = "rows", conflicts_with = "from")]
    pub final_table: bool,
    /// Write only what happened from this virtual time on, e.g. 20s
    #[arg(long, value_name = "TIME", value_parser = values::instant)]
    pub from: Option<Instant>,
    /// Write only what happened before this virtual time
    #[arg(long, value_name = "TIME", value_parser = values::instant)]
    pub until: Option<Instant>,
}

/// A file to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Export {
    /// Its format.
    pub format: Format,
    /// Its path; `-` is standard output.
    pub path: PathBuf,
}

/// The format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One JSON object per line, for any program.
    Jsonl,
    /// Perfetto: a trace in its native format.
    Perfetto,
    /// Prometheus: the metrics of the run at its end.
    Prometheus,
    /// ShiViz: a log with vector clocks.
    Shiviz,
}

const FORMATS: [(&str, Format); 4] = [
    ("jsonl", Format::Jsonl),
    ("perfetto", Format::Perfetto),
    ("prometheus", Format::Prometheus),
    ("shiviz", Format::Shiviz),
];

fn export(text: &str) -> Result<Export, String> {
    let names = FORMATS.map(|(name, _)| name).join(", ");
    let Some((name, path)) = text.split_once('=').filter(|(_, path)| !path.is_empty()) else {
        return Err(format!("write a format and a file, e.g. jsonl=run.jsonl; formats: {names}"));
    };
    let format = FORMATS.iter().find(|(known, _)| *known == name).map(|(_, format)| *format);
    let format = format.ok_or_else(|| format!("`{name}` is not a format; there are {names}"))?;
    Ok(Export { format, path: PathBuf::from(path) })
}

/// The exports of a run, not yet in their places.
#[must_use]
pub struct Outputs(Vec<(Format, Output)>);

impl OutputArgs {
    /// Runs to the end, and writes the exports.
    ///
    /// # Errors
    /// If the options contradict each other.
    pub fn run(&self, mut setup: Setup) -> Result<(RunOutcome, Outputs), Problem> {
        self.check()?;
        setup.recovery_time = true;
        let of = |formats: &[Format]| self.exports.iter().any(|e| formats.contains(&e.format));
        let keeps = of(&[Format::Perfetto, Format::Shiviz]);
        if self.html.is_some() {
            setup.record = true;
        }
        if self.html.is_some() || keeps {
            setup.past = true;
        }
        setup.rows = setup.rows.max(self.row_recording());
        setup.brief = self.html.is_none() && !of(&[Format::Perfetto]);
        setup.chronicle |= !setup.brief;
        let (scenario, topology) = (setup.scenario.clone(), setup.topology.clone());
        let names = Names { places: Places::new(&scenario), topology: &topology };
        let exports = self.exports.iter();
        let mut outputs: Vec<_> = exports.map(|e| (e.format, Output::new(&e.path))).collect();
        let (window, clock, mut kept) = (self.window(), Clock::new(), Vec::new());
        let tells = keeps || of(&[Format::Jsonl]);
        let outcome = Run::new(setup).finish_telling(tells, |now, told| {
            clock.set(now);
            let told = within(told, &window);
            if keeps {
                kept.extend_from_slice(told);
            }
            for (_, output) in outputs.iter_mut().filter(|(of, _)| *of == Format::Jsonl) {
                told.iter()
                    .for_each(|(at, what)| output.write(jsonl::line(at, what, &names).as_bytes()));
            }
        });
        drop(clock);
        for (format, output) in &mut outputs {
            match (format, outcome.past.as_deref()) {
                (Format::Prometheus, _) => output.write(prometheus::text(&outcome).as_bytes()),
                (Format::Perfetto, _) => {
                    let (outcome, names) = (&outcome, &names);
                    let window = window.clone();
                    let story = perfetto::Story { outcome, names, told: &kept, window };
                    output.write(&perfetto::trace(&story));
                }
                (Format::Shiviz, Some(past)) => {
                    output.write(shiviz::log(past, &kept, &names).as_bytes());
                }
                (Format::Jsonl | Format::Shiviz, _) => {}
            }
        }
        Ok((outcome, Outputs(outputs)))
    }

    /// The rows that the report and `--rows` need.
    pub(crate) fn row_recording(&self) -> RowRecording {
        if self.rows.is_some() { RowRecording::All } else { RowRecording::First }
    }

    /// Number of outputs that go to standard output.
    fn to_stdout(&self) -> usize {
        let paths =
            self.exports.iter().map(|export| &export.path).chain(&self.rows).chain(&self.html);
        paths.filter(|path| *path == Path::new(STDOUT)).count()
    }

    /// Writes the rows of a run, if they were requested. If they or an export take standard output,
    /// the text of the answer moves to standard error.
    pub(crate) fn write_rows(&self, all: &[SinkRows], answer: &mut CommandResult) {
        if self.to_stdout() > 0 {
            answer.notes.push_str(&std::mem::take(&mut answer.text));
        }
        let Some(path) = &self.rows else { return };
        let (mut output, window) = (Output::new(path), self.window());
        if self.final_table {
            for mut sink in all.iter().cloned() {
                sink.changes.retain(|change| window.contains(&change.at));
                let lines = sink.table().into_iter().map(|row| row.table_line(&sink.sink));
                lines.for_each(|line| output.write(line.as_bytes()));
                answer.notes.push_str(&rows::unmatched(&sink));
            }
        } else {
            rows::change_lines(all, &window).for_each(|line| output.write(line.as_bytes()));
        }
        answer.unwritten(output.finish_and_tell());
    }

    /// Writes the rows and the page of a run, if they were requested.
    pub fn finish(&self, report: &Report<'_>, outputs: Outputs, answer: &mut CommandResult) {
        self.write_rows(&report.outcome.rows, answer);
        if let Some(path) = &self.html {
            let mut output = Output::new(path);
            let window = self.window();
            let mut outcome = report.outcome.clone();
            outcome.story.retain(|(at, _)| window.contains(&at.time));
            output.write(html::page(&Report { outcome: &outcome, ..*report }).as_bytes());
            answer.unwritten(output.finish_and_tell());
        }
        for (_, output) in outputs.0 {
            answer.unwritten(output.finish_and_tell());
        }
    }

    pub(crate) fn check(&self) -> Result<(), Problem> {
        if self.to_stdout() > 1 {
            let problem = Problem::new("", "only one output can go to standard output (`-`)");
            return Err(problem.help("write the others to files"));
        }
        let window = self.window();
        let writes = self.html.is_some() || self.rows.is_some() || !self.exports.is_empty();
        if !writes && window != (Instant::ZERO..Instant::FAR) {
            let problem = Problem::new("", "--from and --until limit what is written to a file");
            return Err(problem.help("add --html FILE, --rows FILE or --export FORMAT=FILE"));
        }
        match window.is_empty() {
            true => Err(Problem::new("", "--from must be earlier than --until")),
            false => Ok(()),
        }
    }

    fn window(&self) -> Range<Instant> {
        self.from.unwrap_or(Instant::ZERO)..self.until.unwrap_or(Instant::FAR)
    }
}

/// The observations in a time window.
fn within<'a>(
    told: &'a [(Stamp, Observation)],
    window: &Range<Instant>,
) -> &'a [(Stamp, Observation)] {
    let place = |of: Instant| told.partition_point(|(at, _)| at.time < of);
    let (from, until) = (place(window.start), place(window.end));
    &told[from..until.max(from)]
}
