//! The report of an import: the real job beside the simulated one.

use std::path::Path;

use serde_json::{Value, json};
use stormglass_flink::config::UnusedKey;
use stormglass_flink::import::{
    Compared, FlinkJob, ImportWarning, JobComparison, JobModel, PastFailure,
};
use stormglass_studies::failover::TriedSettings;
use stormglass_studies::sweep::grid::Unit;

use crate::command::studies::advise::causes::overload;
use crate::command::studies::advise::page::{format_duration, no_recovery};
use crate::files::flink_config::unused_notes;
use crate::page::{Table, Terminal, labelled_list};
use crate::plot::quantity;
use crate::report::{Page, PagePart};
use crate::text::words::{count, plural};

pub(super) struct ImportPage<'a> {
    pub(super) job: &'a FlinkJob<'a>,
    pub(super) model: &'a JobModel,
    pub(super) comparison: JobComparison<'a>,
    /// The simulated results for the job's current settings.
    pub(super) candidate: &'a TriedSettings,
    pub(super) failures: &'a [PastFailure<'a>],
    pub(super) folder: &'a Path,
}

/// Formats the real and the simulated value of a metric.
fn cells<T: Copy>(figure: Compared<T>, format: impl Fn(T) -> String) -> [String; 2] {
    [figure.real, figure.simulated].map(|value| value.map_or("unknown".into(), &format))
}

fn warning_text(warning: &ImportWarning) -> String {
    match warning {
        ImportWarning::StaleMetrics(age) => {
            format!("The job manager's metrics are stale by {age:.0} s. Import again.")
        }
        ImportWarning::YoungTasks => {
            "Tasks have run for less than a minute, so their rates are estimates. Import again."
                .into()
        }
        ImportWarning::SaturatedSource(name) => format!(
            "`{name}` reads as fast as the job allows, and shows no backlog. Its input may be \
             faster: correct its `rate`."
        ),
        ImportWarning::NotSimulated(name) => {
            format!("The {name} is not simulated, and can change the recovery.")
        }
        ImportWarning::LoadDiffers(name) => format!(
            "The busiest task of `{name}` could not be fitted, so the time to catch up is \
             uncertain. Is the job catching up, or falling behind?"
        ),
        ImportWarning::MeanLoadDiffers(name) => format!(
            "Only the busiest task of `{name}` is fitted, not the others. Is one machine slower, \
             or do some records cost more?"
        ),
        ImportWarning::LoadUnknown(name) => format!(
            "The busiest task of `{name}` could not be fitted, as its busy time is unknown. Check \
             its `cpu`."
        ),
    }
}

impl ImportPage<'_> {
    fn warnings(&self) -> Vec<String> {
        let others = self.comparison.warnings.iter().map(warning_text);
        overload(self.candidate).into_iter().chain(others).collect()
    }

    /// Returns the values that the REST API does not provide, as `key = value` with the reason.
    fn assumptions(&self) -> impl Iterator<Item = (String, &str)> {
        self.model.settings.iter().filter(|setting| setting.is_assumed).map(|setting| {
            let key = setting.path.trim_start_matches("topology.vertices.");
            (format!("{key} = {}", setting.value), setting.origin.as_str())
        })
    }

    /// Returns labelled lines on the assumed values, and on the options without effect.
    fn setting_notes(&self, terminal: Terminal) -> Vec<(&'static str, String)> {
        let mut unused = self.model.unused_keys(self.job);
        let mut notes = Vec::new();
        if terminal.is_verbose() {
            for (number, (setting, why)) in self.assumptions().enumerate() {
                notes.push((if number == 0 { "assumed" } else { "" }, format!("{setting}: {why}")));
            }
        } else {
            let values = plural(self.assumptions().count() as u64, "value");
            notes.push(("assumed", format!("{values}: check them in scenario.toml")));
            let is_left_out = |(_, why): &mut (&str, UnusedKey)| *why == UnusedKey::NotSimulated;
            if let left_out @ 1.. = unused.extract_if(.., is_left_out).count() {
                let options = plural(left_out as u64, "option");
                notes.push(("not simulated", format!("{options}, which -v lists")));
            }
        }
        notes.extend(unused_notes(&self.job.config, unused));
        notes
    }

    pub(super) fn json(&self) -> Value {
        let assumed = self.assumptions().map(|(key, why)| json!({ "setting": key, "why": why }));
        json!({
            "vertices": self.comparison.vertices,
            "bottleneck": self.comparison.bottleneck,
            "checkpoint": self.comparison.checkpoint,
            "recovery": self.candidate.outages,
            "no_recovery": self.candidate.worst.err(),
            "failures": self.failures.len(),
            "warnings": self.warnings(),
            "assumed": Value::from_iter(assumed),
        })
    }

    pub(super) fn render(&self, terminal: Terminal) -> String {
        let numbers =
            ["tasks", "busy", "simulated", "busiest", "simulated", "records/s", "simulated"];
        let mut table = Table::default().texts(&["vertex"]).numbers(&numbers);
        for row in &self.comparison.vertices {
            let share = |value: f64| format!("{:.0}%", value * 100.0);
            let mut line = vec![row.name.into(), row.tasks.to_string()];
            line.extend(cells(row.busy, share));
            line.extend(cells(row.busiest_task, share));
            line.extend(cells(row.records_per_s, |rate| quantity(rate, Unit::Number)));
            table.row(line);
        }
        let [scenario, failures] = ["scenario.toml", "failures.csv"]
            .map(|name| self.folder.join(name).display().to_string());
        let mut entries = vec![
            ("bottleneck", cells(self.comparison.bottleneck, String::from).join(", simulated ")),
            ("checkpoint", cells(self.comparison.checkpoint, format_duration).join(", simulated ")),
        ];
        entries.extend(self.candidate.worst.err().map(|why| {
            ("after a kill", format!("the job does not recover: {}", no_recovery(why)))
        }));
        if let Some(outages) = self.candidate.outages {
            let [resumed, mean, worst] =
                [outages.resumed, outages.mean, outages.worst.recovery].map(format_duration);
            let text = format!(
                "simulated at a scale of 1:{}, tasks run again after {resumed} and have recovered \
                 after {mean} on average, {worst} at worst",
                count(outages.typical.scale)
            );
            entries.push(("after a kill", text));
        }
        if !self.failures.is_empty() {
            let total = plural(self.failures.len() as u64, "failure");
            let lost = self.failures.iter().filter(|failure| failure.is_worker_loss).count();
            let text = format!("{total}, {lost} by a lost task manager: see {failures}");
            entries.push(("history", text));
        }
        entries.extend(self.warnings().into_iter().map(|text| ("warning", text)));
        entries.extend(self.setting_notes(terminal));
        let mut next = format!(
            "  stormglass advise {scenario} --mtbf 2d --max-recovery 5min --max-latency 2min\n"
        );
        if self.failures.iter().any(|failure| failure.restart.is_some()) {
            next += &format!("  stormglass import failures {scenario} --measured {failures}\n");
        }
        let mut page = Page::answer(format!("Wrote {scenario} for the job {}", self.model.title));
        page.lead.table_apart(table);
        page.lead.verbatim(labelled_list(&entries, 0, 18, terminal));
        page.add(PagePart::of_text("Next", next));
        page.text(terminal)
    }
}
