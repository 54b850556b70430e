//! Exports a run: observations as JSON lines, a trace for Perfetto, and an HTML page.
//!
//! JSON lines are streamed during the run. A Perfetto export buffers the observations of its time
//! window in memory.

use std::borrow::Cow;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::Value;
use stormglass_api::topology::{Component, ComponentKind};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::export::{ExportOptions, Format};
use stormglass_harness::help::heading;
use stormglass_harness::values;
use stormglass_inputs::rows::RowField;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::Instant;
use stormglass_studies::failure::explain::record_lineage;

use crate::command::progress::VirtualTimeDisplay;
use crate::command::result::CommandResult;
use crate::files::{Output, STDOUT};
use crate::html;
use crate::summary::Report;
use crate::text::words::Names;
use crate::text::{facts, rows};

pub mod perfetto;

/// Files that a run writes besides its summary.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct OutputArgs {
    /// Path of the HTML page, copied from `--html`.
    #[arg(skip)]
    pub html: Option<PathBuf>,
    /// Path of the rows file, copied from `--rows`; `-` is standard output.
    #[arg(skip)]
    pub rows: Option<PathBuf>,
    /// Whether to write the final tables instead of the changes, copied from `--final`.
    #[arg(skip)]
    pub final_table: bool,
    /// The files that `--export` requests.
    #[command(flatten)]
    pub export: ExportOptions,
    /// With --rows: write the key and value of each record in the formats of a script's sinks
    #[arg(long, requires = "rows", conflicts_with = "final_table")]
    #[arg(help_heading = heading::OUTPUT, hide_short_help = true)]
    pub encoded: bool,
    /// Write only what happened from this virtual time on, e.g. 20s
    #[arg(long, value_name = "TIME", value_parser = values::instant)]
    #[arg(conflicts_with = "final_table")]
    #[arg(help_heading = heading::OUTPUT, hide_short_help = true)]
    pub from: Option<Instant>,
    /// Write only what happened before this virtual time
    #[arg(long, value_name = "TIME", value_parser = values::instant)]
    #[arg(help_heading = heading::OUTPUT, hide_short_help = true)]
    pub until: Option<Instant>,
}

/// Maximum size of an input for which the report shows the final tables of a query, and of sinks
/// that replace rows.
const MAX_RECORDS_FOR_TABLES: u64 = 10_000;

/// Export files that are written but not yet renamed into place.
#[must_use]
pub struct Outputs(Vec<(Format, Output)>);

impl OutputArgs {
    /// Runs the simulation to its end, and writes the exports.
    ///
    /// # Errors
    /// If the options contradict each other.
    pub fn run(&self, mut setup: Setup) -> Result<(RunOutcome, Outputs), Diagnostic> {
        self.check()?;
        setup.record.recovery_time = true;
        let is_exported = |format| self.export.exports.iter().any(|export| export.format == format);
        let needs_buffer = is_exported(Format::Perfetto);
        setup.record.causes |= needs_buffer;
        setup.record.rows = setup.record.rows.max(RowRecording::First);
        let replaces_rows = |sink: &Component| {
            matches!(sink.kind, ComponentKind::Sink(delivery) if delivery.is_keyed())
                || sink.upserts
                || sink.inputs.iter().any(|input| RowField::has_changes(&setup.topology, input))
        };
        let has_tables = setup.topology.is_sql() || setup.topology.sinks().any(replaces_rows);
        if self.rows.is_some() || has_tables && setup.log.len() <= MAX_RECORDS_FOR_TABLES {
            setup.record.rows = RowRecording::All;
        }
        setup.record.brief_history = !needs_buffer;
        setup.record.history |= !setup.record.brief_history;
        // Keep the original setup, because completing the trace for the HTML page may repeat the
        // run.
        let untraced = self.html.as_ref().map(|_| setup.clone());
        if self.html.is_some() {
            setup = html::recording(setup);
        }
        let (scenario, topology) = (setup.scenario.clone(), setup.topology.clone());
        let names = Names::new(&scenario, &topology);
        let exports = self.export.exports.iter();
        let mut outputs: Vec<_> =
            exports.map(|export| (export.format, Output::new(&export.path))).collect();
        let window = self.window();
        let clock = VirtualTimeDisplay::start();
        let mut buffered = Vec::new();
        let needs_observations = needs_buffer || is_exported(Format::Jsonl);
        let mut outcome =
            Run::new(setup).finish_with_listener(needs_observations, |run, observations| {
                clock.set(run.now());
                if observations.is_empty() {
                    return;
                }
                let mut names = names.clone();
                for (stamp, observation) in
                    observations.iter().filter(|(stamp, _)| window.contains(&stamp.time))
                {
                    names.topology = run.topology_at(stamp.time);
                    if needs_buffer {
                        buffered.push((*stamp, *observation));
                    }
                    for (format, output) in &mut outputs {
                        if *format == Format::Jsonl {
                            let object = facts::to_object(stamp, observation, &names);
                            output.write(format!("{}\n", Value::Object(object)).as_bytes());
                        }
                    }
                }
            });
        if let Some(setup) = &untraced {
            record_lineage::complete_trace(setup, &mut outcome);
        }
        drop(clock);
        for (format, output) in &mut outputs {
            if *format == Format::Perfetto {
                let (outcome, names, window) = (&outcome, &names, window.clone());
                let input =
                    perfetto::TraceInput { outcome, names, observations: &buffered, window };
                output.write(&perfetto::trace(&input));
            }
        }
        Ok((outcome, Outputs(outputs)))
    }

    /// Returns the paths of all requested files.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.export.exports.iter().map(|export| &export.path).chain(&self.rows).chain(&self.html)
    }

    pub(crate) fn stdout_output_count(&self) -> usize {
        self.paths().filter(|path| *path == Path::new(STDOUT)).count()
    }

    /// Writes the rows of a run, if requested. If any output goes to standard output, the report
    /// text moves to standard error.
    pub(crate) fn write_rows(&self, report: &Report<'_>, result: &mut CommandResult) {
        if self.stdout_output_count() > 0 {
            result.notes.push_str(&std::mem::take(&mut result.text));
        }
        let Some(path) = &self.rows else { return };
        let (mut output, window) = (Output::new(path), self.window());
        let encoded = self.encoded.then(|| rows::encoded(report, &mut result.notes));
        let sinks = encoded.as_ref().unwrap_or(&report.outcome.rows);
        if self.final_table {
            for mut sink in sinks.iter().cloned() {
                sink.changes.retain(|change| window.contains(&change.at));
                let lines = sink.table().into_iter().map(|row| row.table_line(&sink.sink));
                lines.for_each(|line| output.write(line.as_bytes()));
                result.notes.push_str(&rows::unmatched_note(&sink));
            }
        } else {
            rows::change_lines(sinks, &window).for_each(|line| output.write(line.as_bytes()));
        }
        result.record_write_error(output.finish_and_report());
    }

    /// Writes the rows and the HTML page, if requested, and renames the exports into place.
    pub fn finish(&self, report: &Report<'_>, outputs: Outputs, result: &mut CommandResult) {
        self.write_rows(report, result);
        if let Some(path) = &self.html {
            let mut output = Output::new(path);
            let window = self.window();
            let mut outcome = Cow::Borrowed(report.outcome);
            if outcome.control_events.iter().any(|(at, _)| !window.contains(&at.time)) {
                outcome.to_mut().control_events.retain(|(at, _)| window.contains(&at.time));
            }
            let terminal = report.terminal.verbose();
            output.write(html::page(&Report { outcome: &outcome, terminal, ..*report }).as_bytes());
            result.record_write_error(output.finish_and_report());
        }
        for (_, output) in outputs.0 {
            result.record_write_error(output.finish_and_report());
        }
    }

    /// Validates the combination of output options.
    pub(crate) fn check(&self) -> Result<(), Diagnostic> {
        if self.stdout_output_count() > 1 {
            let problem = Diagnostic::new("", "only one output can go to standard output (`-`)");
            return Err(problem.help("write the others to files"));
        }
        let window = self.window();
        if self.paths().count() == 0 && window != (Instant::ZERO..Instant::FAR) {
            let problem = Diagnostic::new("", "--from and --until limit what is written to a file");
            return Err(problem.help("add --html FILE, --rows FILE or --export FORMAT=FILE"));
        }
        match window.is_empty() {
            true => Err(Diagnostic::new("", "--from must be earlier than --until")),
            false => Ok(()),
        }
    }

    fn window(&self) -> Range<Instant> {
        self.from.unwrap_or(Instant::ZERO)..self.until.unwrap_or(Instant::FAR)
    }
}
