//! The report of an import: the real job beside the simulated one.

use std::path::Path;

use serde::Serialize;
use serde_json::{Value, json};
use stormglass_scenarios::studies::failover::{TriedSettings, bottleneck};
use stormglass_scenarios::studies::sweep::grid::Unit;

use super::failures::PastFailure;
use super::job::FlinkJob;
use super::twin::Twin;
use crate::command::advise::page::{format_duration, no_recovery};
use crate::files::flink_config::unused_keys;
use crate::page::{Align, Style, Table, Terminal, labelled};
use crate::plot::quantity;
use crate::words::plural;

pub(super) struct ImportPage<'a> {
    pub(super) job: &'a FlinkJob<'a>,
    pub(super) twin: &'a Twin,
    pub(super) candidate: &'a TriedSettings,
    pub(super) failures: &'a [PastFailure<'a>],
    pub(super) folder: &'a Path,
}

#[derive(Serialize)]
struct Both<T> {
    real: Option<T>,
    simulated: Option<T>,
}

#[derive(Serialize)]
struct VertexRow<'a> {
    name: &'a str,
    tasks: u16,
    /// Mean share of the time.
    busy: Both<f64>,
    busiest_task: Both<f64>,
    records_per_s: Both<f64>,
}

impl<T: Copy> Both<T> {
    fn cells(&self, format: impl Fn(T) -> String) -> [String; 2] {
        [self.real, self.simulated].map(|of| of.map_or("unknown".into(), &format))
    }

    fn sentence(&self, format: impl Fn(T) -> String) -> String {
        self.cells(format).join(", simulated ")
    }
}

impl ImportPage<'_> {
    fn vertices(&self) -> Vec<VertexRow<'_>> {
        let steady = self.candidate.steady.as_ref().ok();
        let flows = steady.map(|of| of.scenario.vertex_flows()).unwrap_or_default();
        let rows = self.job.vertices.iter().map(|real| {
            let facts =
                steady.and_then(|of| of.components.iter().find(|of| of.component == real.name));
            VertexRow {
                name: &real.name,
                tasks: real.tasks,
                busy: Both {
                    real: real.busy.map(|of| of[0]),
                    simulated: facts.map(|of| of.all.busy as f64 / 1e6),
                },
                busiest_task: Both {
                    real: real.busy.map(|of| of[1]),
                    simulated: facts.map(|of| of.busiest as f64 / 1e6),
                },
                records_per_s: Both {
                    real: Some(real.rate_in),
                    simulated: facts.map(|of| {
                        of.all.throughput as f64 / 1e3 * flows[real.name.as_str()].scale()
                    }),
                },
            }
        });
        rows.collect()
    }

    fn bottleneck(&self) -> Both<&str> {
        let loads = self
            .vertices()
            .into_iter()
            .filter_map(|of| Some((of.name, of.busiest_task.simulated?)));
        Both {
            real: self.job.bottleneck().map(|of| of.name.as_str()),
            simulated: loads.max_by(|a, b| a.1.total_cmp(&b.1)).map(|of| of.0),
        }
    }

    fn checkpoint(&self) -> Both<f64> {
        Both {
            real: self.job.median("end_to_end_duration").map(|millis| millis / 1e3),
            simulated: self.candidate.steady.as_ref().ok().map(|of| of.checkpoint),
        }
    }

    fn warnings(&self) -> Vec<String> {
        let (mut all, (vertex, load)) =
            (self.job.warnings.clone(), bottleneck(&self.candidate.scenario));
        all.extend((load > 1.02).then(|| {
            format!(
                "The job falls behind: its input is {} of what `{vertex}` can take.",
                quantity(load, Unit::Share)
            )
        }));
        let features = [
            (
                "state changelog",
                self.job.get("/checkpoints/config")["state_changelog_enabled"] == true,
            ),
            (
                "choice of a scheduler",
                self.job
                    .config
                    .loaded()
                    .any(|(key, _)| ["jobmanager.scheduler", "scheduler-mode"].contains(&key)),
            ),
        ];
        all.extend(
            features.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| {
                format!("The {name} is not simulated, and can change the recovery.")
            }),
        );
        let differs = |of: &VertexRow<'_>| {
            of.busiest_task
                .real
                .zip(of.busiest_task.simulated)
                .is_some_and(|(a, b)| (a - b).abs() > 0.1)
        };
        all.extend(self.vertices().into_iter().filter(differs).map(|of| {
            format!(
                "The busiest task of `{}` differs by over 10 points. Is the job catching up, or \
                 is one task slower than the others?",
                of.name
            )
        }));
        all
    }

    pub(super) fn json(&self) -> Value {
        let assumed: Vec<_> = self
            .twin
            .assumptions()
            .map(|(setting, why)| json!({ "setting": setting, "why": why }))
            .collect();
        json!({
            "vertices": self.vertices(),
            "bottleneck": self.bottleneck(),
            "checkpoint": self.checkpoint(),
            "recovery": self.candidate.outages,
            "no_recovery": self.candidate.worst.err(),
            "failures": self.failures.len(),
            "warnings": self.warnings(),
            "assumed": assumed,
        })
    }

    pub(super) fn render(&self, terminal: Terminal) -> String {
        let numbers =
            ["tasks", "busy", "simulated", "busiest", "simulated", "records/s", "simulated"]
                .map(|name| (name, Align::Right));
        let mut table = Table::new(&[&[("vertex", Align::Left)], &numbers[..]].concat());
        for row in self.vertices() {
            let share = |value: f64| format!("{:.0}%", value * 100.0);
            table.row(
                [
                    [row.name.into(), row.tasks.to_string()],
                    row.busy.cells(share),
                    row.busiest_task.cells(share),
                    row.records_per_s.cells(|of| quantity(of, Unit::Number)),
                ]
                .concat(),
            );
        }
        let [scenario, failures] = ["scenario.toml", "failures.csv"]
            .map(|name| self.folder.join(name).display().to_string());
        let mut entries = vec![
            ("bottleneck", self.bottleneck().sentence(String::from)),
            ("checkpoint", self.checkpoint().sentence(format_duration)),
        ];
        entries.extend(self.candidate.worst.err().map(|why| {
            ("after a kill", format!("the job does not recover: {}", no_recovery(why)))
        }));
        entries.extend(self.candidate.outages.map(|of| {
            let [resumed, mean, worst] =
                [of.resumed, of.mean, of.worst.recovery].map(format_duration);
            (
                "after a kill",
                format!(
                    "simulated at a scale of 1:{}, tasks run again after {resumed} and have \
                     caught up after {mean} on average, {worst} at worst",
                    crate::words::count(of.typical.scale)
                ),
            )
        }));
        if !self.failures.is_empty() {
            let lost = self.failures.iter().filter(|of| of.is_worker_loss).count();
            entries.push((
                "history",
                format!(
                    "{}, {lost} by a lost task manager: see {failures}",
                    plural(self.failures.len() as u64, "failure")
                ),
            ));
        }
        entries.extend(self.warnings().into_iter().map(|text| ("warning", text)));
        let assumed = self.twin.assumptions().map(|(setting, why)| format!("{setting}: {why}"));
        entries.extend(
            assumed
                .enumerate()
                .map(|(number, text)| (if number == 0 { "assumed" } else { "" }, text)),
        );
        entries.extend(unused_keys(&self.job.config));
        let title = terminal
            .styled(Style::Bold, &format!("Wrote {scenario} for the job {}", self.twin.title()));
        let entries: String =
            entries.iter().map(|(label, text)| labelled(label, text, 0, 18, terminal)).collect();
        let mut next = format!(
            "  stormglass advise {scenario} --mtbf 2d --max-recovery 5min --max-latency 2min\n"
        );
        if self.failures.iter().any(|of| of.restart.is_some()) {
            next += &format!("  stormglass calibrate {scenario} --measured {failures}\n");
        }
        format!("{title}\n\n{}\n{entries}\nNext\n{next}", table.render(0, terminal))
    }
}
