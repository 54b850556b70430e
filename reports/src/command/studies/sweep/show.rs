//! Output of a sweep or a comparison: the files in its folder, and a summary.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use stormglass_format::scenario::Scenario;
use stormglass_runner::case_header::NAME_AND_VERSION;
use stormglass_runner::verdict::Verdict;
use stormglass_studies::sweep::SweepResults;
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::statistics::{PairedDifference, Summary};

use crate::command::result::CommandResult;
use crate::figure::work::{self, MeasuredWork};
use crate::figure::{self, Drawing, FigureInput, table};
use crate::files;
use crate::html::document::{Document, Section};
use crate::page::{Style, Table, Terminal};
use crate::plot::{Plot, png, svg};
use crate::report::{Page, PagePart, Urgency};
use crate::text::recovery::unknown_runs_note;
use crate::text::words::{plural, unless_empty};

pub(super) fn list_figures() -> String {
    let presets = figure::presets();
    let widest = presets.iter().map(|preset| preset.name.len()).max().unwrap_or(0);
    let mut out = format!("{:widest$}  question\n", "figure");
    for preset in presets {
        out += &format!("{:widest$}  {}\n", preset.name, preset.asks);
    }
    out
}

pub(crate) struct SweepReport<'a> {
    pub(crate) swept: SweepResults,
    pub(crate) scenario: &'a Scenario,
    pub(crate) drawing: &'a Drawing,
    /// Name of the shipped figure, if one was requested.
    pub(crate) figure: Option<&'a str>,
    /// Command that repeats the runs.
    pub(crate) command: &'a str,
    /// Labelled lines below the table.
    pub(crate) notes: Vec<(&'static str, String)>,
    /// Commands that replay failed runs.
    pub(crate) replays: Vec<String>,
}

#[derive(Serialize)]
struct MeasureJson {
    #[serde(flatten)]
    summary: Summary,
    /// Difference from the first cell.
    difference: PairedDifference,
}

/// Returns a report that starts with `answer`, unless a failed run or one of `findings` gives a
/// worse verdict. Inconclusive runs do not count, because overload is a valid result of a sweep.
pub(super) fn headline(swept: &SweepResults, answer: &str, findings: &[Verdict]) -> Page {
    let verdicts = swept.points.iter().flat_map(|point| &point.runs).map(|run| run.facts.verdict);
    let failures = verdicts.clone().filter(|verdict| verdict.is_failure());
    let verdict = Verdict::of(failures.chain(findings.iter().copied()));
    let sentence = match verdicts.filter(|other| *other == verdict).count() {
        0 if verdict.is_failure() => "the job fails without faults".into(),
        0 => "runs or their measurements are missing".into(),
        runs => format!("{runs} of {}", plural(swept.runs(), "run")),
    };
    let mut page = Page::answer(answer);
    page.escalate(verdict, verdict.name(), sentence);
    page
}

impl SweepReport<'_> {
    /// Returns the summary, and writes the files if there is a folder. The output does not depend
    /// on the machine.
    pub(crate) fn show(
        mut self,
        folder: Option<&Path>,
        is_json: bool,
        findings: &[Verdict],
    ) -> CommandResult {
        let mut footnotes = self.footnotes();
        let methods = self.notes.iter().filter(|(label, _)| ["simulated", "model"].contains(label));
        footnotes.extend(methods.map(|(_, text)| text.clone()));
        // Sum the runs whose recovery time is unknown over all cells.
        let per_cell = self.swept.points.iter().filter_map(|point| point.unknown_recoveries());
        if let Some(unknown) = per_cell.reduce(|(runs, first), (more, _)| (runs + more, first)) {
            let note = unknown_runs_note(unknown, self.swept.runs());
            footnotes.push(format!("The {note}."));
            self.notes.push(("unknown", note));
        }
        let input = FigureInput { swept: &self.swept, scenario: self.scenario, notes: &footnotes };
        let plot = &self.drawing.plot(&input);
        let work = if *self.drawing == Drawing::Work { work::analyse(&input) } else { None };
        let formulas = work.as_ref().map(MeasuredWork::section);
        let json = self.json(plot, work);
        let (terminal, mut written) = (Terminal::of_stdout(), Ok(()));
        let mut page = headline(&self.swept, &plot.title, findings);
        let scope = plot.notes.iter().take(if terminal.is_verbose() { 2 } else { 1 });
        scope.for_each(|note| page.lead.verbatim(terminal.wrapped(Style::Plain, note)));
        match &formulas {
            Some(formulas) => page.add(formulas.clone()),
            None => page.lead.table_apart(self.table(terminal.is_verbose())),
        }
        self.add_notes(&mut page, terminal);
        if let Some(folder) = folder {
            let outputs = [
                ("figure.svg", svg(plot).into_bytes()),
                ("figure.png", png(plot)),
                ("figure.json", json.clone().into_bytes()),
                (
                    "index.html",
                    self.html(plot, &formulas.unwrap_or_default().text(Terminal::NONE))
                        .into_bytes(),
                ),
                ("points.csv", table::points_csv(&self.swept)),
                ("runs.csv", table::runs_csv(&self.swept)),
            ];
            written = outputs
                .iter()
                .try_for_each(|(name, bytes)| files::write(&folder.join(name), bytes));
            let names = outputs.map(|(name, _)| name).join(", ");
            page.line(Urgency::Note, "files", format!("{names} in {}", folder.display()));
        }
        let text = if is_json { json } else { page.text(terminal) };
        let mut result = CommandResult::new(text, page.verdict);
        result.record_write_error(written);
        result
    }

    fn settings(&self) -> &[String] {
        self.scenario.origin.text_and_settings().unwrap_or_default().1
    }

    fn seeds(&self) -> std::ops::Range<u64> {
        let runs = &self.swept.points[0].runs;
        let first = runs.first().map_or(0, |run| run.seed);
        first..first + runs.len() as u64
    }

    /// Returns the notes below the figure: first the scenario, seeds and verdicts, then the axes
    /// and the calibration.
    fn footnotes(&self) -> Vec<String> {
        let runs_with = |verdict| self.swept.points.iter().map(|point| point.count(verdict)).sum();
        let inconclusive: u64 = runs_with(Verdict::Inconclusive);
        let failed = runs_with(Verdict::Failed) + runs_with(Verdict::Hazard);
        let mut runs = self.swept.points.iter().flat_map(|point| &point.runs);
        let has_caveats = runs.any(|run| run.facts.has_caveats);
        let verdicts = match (failed, inconclusive) {
            (0, 0) if has_caveats => "all of which pass, with caveats that `run` names".to_string(),
            (0, 0) => "all of which pass".to_string(),
            _ => format!("{failed} failed, {inconclusive} inconclusive"),
        };
        let is_model = self.notes.iter().any(|(label, _)| *label == "model");
        let subject = if is_model { " of a simplified job" } else { "" };
        let seeds = match self.seeds() {
            seeds if seeds.end - seeds.start < 2 => format!("Seed {}", seeds.start),
            seeds => format!("Seeds {} to {}", seeds.start, seeds.end - 1),
        };
        let scope = format!(
            "Scenario {}{}. {seeds}: {}{subject}, {verdicts}.",
            self.scenario.name,
            unless_empty(" with ", &self.settings().join(", "), ""),
            plural(self.swept.runs(), "run"),
        );
        let mut details = String::new();
        for axis in &self.swept.grid.axes {
            let labels = Vec::from_iter(axis.points.iter().map(|point| point.label.as_str()));
            details += &format!("{}: {}. ", axis.name, labels.join(", "));
        }
        vec![
            scope,
            format!("{details}{} {NAME_AND_VERSION}.", figure::calibration_note(self.scenario)),
        ]
    }

    fn table(&self, has_spread: bool) -> Table {
        let layout =
            if *self.drawing == Drawing::Bars { table::by_measure } else { table::by_cell };
        layout(&self.swept, &self.drawing.measures(), has_spread)
    }

    fn add_notes(&self, page: &mut Page, terminal: Terminal) {
        for (label, text) in &self.notes {
            let urgency = match *label {
                "failed" => Urgency::Failure,
                "inconclusive" => Urgency::Inconclusive,
                "warning" => Urgency::Warning,
                _ => Urgency::Note,
            };
            page.line(urgency, label, text);
        }
        let mut replays = PagePart::new(Urgency::Failure);
        self.replays.iter().for_each(|command| replays.verbatim(terminal.rerun("replay", command)));
        page.add(replays);
    }

    fn html(&self, plot: &Plot, formulas: &str) -> String {
        let preset = self.figure.and_then(|name| figure::find(name).ok());
        let centre = if self.swept.points[0].shows_means { "mean" } else { "median" };
        let legend = &format!(
            "{centre} (5th to 95th percentile); also in points.csv, and each run in runs.csv"
        );
        let mut notes = self.notes.clone();
        notes.extend(self.replays.iter().map(|command| ("replay", command.clone())));
        let document = Document {
            title: plot.title.clone(),
            headline: preset.map_or(plot.title.clone(), |preset| preset.asks),
            command: self.command.to_string(),
            sections: vec![
                Section::figure(svg(plot)),
                Section::new("formulas", "", "").with_text(formulas),
                Section::new("numbers", "Numbers", legend).with_table(&self.table(true)),
                Section::new("notes", "Notes", "").with_labelled(&notes),
            ],
            ..Document::default()
        };
        document.html()
    }

    fn json(&self, plot: &Plot, work: Option<MeasuredWork>) -> String {
        let mut points = Vec::new();
        for (cell, point) in self.swept.points.iter().enumerate() {
            let mut measures = BTreeMap::new();
            for &measure in Measure::ALL {
                let summary = point.summary(measure);
                if summary.samples > 0 {
                    let difference = point.difference(&self.swept.points[0], measure);
                    measures.insert(measure.name(), MeasureJson { summary, difference });
                }
            }
            points.push(serde_json::json!({
                "at": self.swept.grid.labels(cell),
                "guarantee": point.guarantee(),
                "runs": point.runs.len(),
                "failed": point.failed(),
                "inconclusive": point.count(Verdict::Inconclusive),
                "measures": measures,
            }));
        }
        crate::command::to_json(&serde_json::json!({
            "title": plot.title,
            "subtitle": plot.subtitle,
            "figure": self.figure,
            "scenario": self.scenario.name,
            "settings": self.settings(),
            "seeds": format!("{:?}", self.seeds()),
            "runs": self.swept.runs(),
            "command": self.command,
            "grid": self.swept.grid,
            "points": points,
            "notes": self.notes,
            "replays": self.replays,
            "work": work.as_ref().map(MeasuredWork::to_json),
        }))
    }
}
