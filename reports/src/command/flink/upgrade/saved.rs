//! An upgrade case: runs the upgrade, and saves and loads it as a case file.

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_api::ids::Root;
use stormglass_flink::upgrade::edits::job_pairs;
use stormglass_flink::upgrade::{
    HostedUpgrade, UpgradeAllowance, UpgradeInput, UpgradeObstacle, UpgradeOptions, upgrade,
};
use stormglass_flink_jobs::load_script;
use stormglass_flink_rules::options::DEFAULTS;
use stormglass_format::host::Hosting;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, ScenarioScript};
use stormglass_reference_sql::schedule::StepRecord;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_plan::{Script, TableOption};
use stormglass_topologies::Registry;

use super::page::page;
use super::report::{SAMPLE_ROWS, UpgradeReport, stateless_warning};
use crate::command::flink::saved_job::{Detail, Rerun, SavedJob, header};
use crate::command::to_json;
use crate::files::hosts::Hosts;
use crate::page::Terminal;
use crate::summary::script_notes::{NoteKind, distinct};
use crate::text::script::sink_title;

/// Longest pause between the stop of the old job and the start of the new one: ten years.
pub(super) const MAX_PAUSE: Span = Span::secs(3650 * 86_400);
/// Latest start of the clock in a case: the year 2100.
const MAX_CLOCK: Span = Span::secs(4_102_444_800);

/// An upgrade with everything that decides its verdict.
pub(crate) struct UpgradeCase {
    /// The old and the new job, each with a script.
    pub(crate) jobs: [Scenario; 2],
    /// The number of the job in each script. `None` stands for all inserts.
    pub(crate) numbers: Option<[usize; 2]>,
    pub(crate) input: UpgradeInput,
    pub(crate) options: UpgradeOptions,
    pub(crate) allowed: Vec<UpgradeAllowance>,
}

/// An `UpgradeCase` as a case file stores it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedUpgrade {
    old: SavedJob,
    pub(crate) new: SavedJob,
    #[serde(skip_serializing_if = "Option::is_none")]
    jobs: Option<[usize; 2]>,
    before_stop: Vec<Arrival>,
    after_stop: Vec<Arrival>,
    /// Time since 1970 from which arrivals count.
    epoch_ns: u64,
    pause_ns: u64,
    drains: bool,
    is_native: bool,
    ignores_unclaimed: bool,
    allowed: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Arrival {
    at_ns: u64,
    /// Its table is identified by its storage, such as `kafka:orders`.
    record: StepRecord,
}

impl UpgradeCase {
    fn loaded(&self) -> [&ScenarioScript; 2] {
        self.jobs.each_ref().map(|job| job.origin.script().expect("it has a script"))
    }

    /// Returns both jobs as Flink has planned them, if they run there.
    pub(crate) fn hosted(&self, registry: &Registry) -> Result<Option<HostedUpgrade>, Diagnostic> {
        let [old, new] = &self.jobs;
        Ok(load_script(old, registry.flink_host())?
            .zip(load_script(new, registry.flink_host())?)
            .map(|jobs| HostedUpgrade {
                jobs: jobs.into(),
                is_planned: self.loaded().iter().all(|parsed| parsed.unplanned.is_none()),
                has_batch_result: new.why_no_batch_result().is_none(),
            }))
    }

    /// Returns the value of the field `numbers` for each new job that continues an old one from its
    /// own savepoint. Batch jobs, and jobs that only insert literal rows, have no savepoint and are
    /// omitted.
    pub(crate) fn job_pairs(&self) -> Vec<Option<[usize; 2]>> {
        let scripts = self.loaded().map(ScenarioScript::script);
        let has_one_job =
            |script: &&Script| script.job.inserts.iter().all(|insert| insert.job == 1);
        let is_stream = |[old, _]: &[usize; 2]| {
            scripts[0].job_of(|insert| insert.job == *old).is_some_and(|job| {
                !job.settings().is_batch && job.sources().iter().any(|table| !table.is_internal)
            })
        };
        let pairs = job_pairs(scripts);
        if scripts.iter().all(has_one_job)
            || pairs.is_empty()
            || self.jobs[1].hosting() == Hosting::Script
        {
            return vec![None];
        }
        pairs.into_iter().filter(is_stream).map(Some).collect()
    }

    /// Names the new job by its sinks, unless it is the only one.
    pub(crate) fn job_title(&self) -> Option<String> {
        let ([_, number], parsed) = (self.numbers?, self.loaded()[1]);
        let inserts = parsed.script().job.inserts.iter().filter(|insert| insert.job == number);
        let sinks = distinct(inserts.map(|insert| sink_title(parsed, &insert.sink)));
        Some(format!("the job of {}", sinks.join(", ")))
    }

    /// Returns the script of the old (`side` 0) or new job. Options of its cluster are added as
    /// `SET` statements, unless the script sets them itself.
    fn script(&self, side: usize) -> Result<Script, Diagnostic> {
        let parsed = self.loaded()[side];
        let mut script = match self.numbers {
            None => parsed.script().clone(),
            Some(numbers) => parsed
                .script()
                .job_of(|insert| insert.job == numbers[side])
                .ok_or_else(|| Diagnostic::new(&parsed.file, "the script lacks the saved job"))?,
        };
        let mut cluster = self.jobs[side].topology.flink_options.clone();
        cluster.remove(DEFAULTS);
        let insert_settings = script.job.inserts.iter_mut().map(|insert| &mut insert.settings);
        for settings in insert_settings.chain([&mut script.job.settings]) {
            for (key, value) in cluster.clone() {
                if settings.sets.iter().all(|set| set.key != key) {
                    settings.sets.insert(0, TableOption { key, value, location: 0..0 });
                }
            }
        }
        Ok(script)
    }

    /// Runs the upgrade. The report includes all differing rows.
    pub(crate) fn run(&self, registry: &Registry) -> Result<UpgradeReport, Diagnostic> {
        let (scripts, hosted) = ([&self.script(0)?, &self.script(1)?], self.hosted(registry)?);
        let is_allowed = self.allowed.contains(&UpgradeAllowance::FlinkRefusal);
        let findings = match self.jobs[1].refusal_reason().filter(|_| !is_allowed) {
            Some(reason) => Err(UpgradeObstacle::Plan(reason)),
            None => upgrade(scripts, &self.input, self.options, hosted.as_ref()),
        };
        let mut report = UpgradeReport::new(self.loaded(), &self.input, &findings, &self.allowed);
        if findings.is_ok() && self.jobs[1].refusal().is_some() {
            report.starts[0].sentence += "; Flink refuses the script";
        }
        if let Some(job) = self.job_title() {
            let text = format!("each INSERT or statement set has its own savepoint; this is {job}");
            report.brief.push((NoteKind::Limit, text));
        }
        if let Some(text) = stateless_warning(&self.jobs[1]) {
            report.brief.insert(0, (NoteKind::Warning, text));
        }
        Ok(report)
    }

    /// Returns the contents of a case file.
    pub(crate) fn to_json(&self, report: &UpgradeReport) -> String {
        let mut arrivals = self.input.records.iter().cloned().map(|(table, record)| Arrival {
            at_ns: record.arrival.nanos(),
            record: StepRecord { table, position: Root(0), record },
        });
        let saved = SavedUpgrade {
            old: SavedJob::new(&self.jobs[0]),
            new: SavedJob::new(&self.jobs[1]),
            jobs: self.numbers,
            before_stop: arrivals.by_ref().take(self.input.stop).collect(),
            after_stop: arrivals.collect(),
            epoch_ns: self.input.epoch.0,
            pause_ns: self.options.pause.0,
            drains: self.options.drains,
            is_native: self.options.is_native,
            ignores_unclaimed: self.options.ignores_unclaimed,
            allowed: self.allowed.iter().map(UpgradeAllowance::name).collect(),
        };
        let (start, input) = (&report.starts[0], json!({ "finding": { "upgrade": saved } }));
        header(start.verdict, None, &start.sinks).to_json(&to_json(&input))
    }
}

impl SavedUpgrade {
    fn load(&self) -> Result<UpgradeCase, Diagnostic> {
        let span = |nanos| Span::nanos(nanos).min(MAX_PAUSE);
        let records =
            self.before_stop.iter().chain(&self.after_stop).map(|Arrival { at_ns, record }| {
                (record.table.clone(), record.record.arriving_at(Instant::ZERO + span(*at_ns)))
            });
        let SavedUpgrade { drains, is_native, ignores_unclaimed, .. } = *self;
        let allowed = self.allowed.iter().filter_map(|name| UpgradeAllowance::parse(name).ok());
        Ok(UpgradeCase {
            jobs: [self.old.load()?, self.new.load()?],
            numbers: self.jobs,
            input: UpgradeInput {
                sampled: Default::default(),
                records: records.collect(),
                stop: self.before_stop.len(),
                epoch: Span::nanos(self.epoch_ns).min(MAX_CLOCK),
            },
            options: UpgradeOptions {
                pause: span(self.pause_ns),
                drains,
                is_native,
                ignores_unclaimed,
            },
            allowed: allowed.collect(),
        })
    }

    pub(crate) fn rerun(&self, detail: Detail, registry: &Registry) -> Result<Rerun, Diagnostic> {
        let mut case = self.load()?;
        for job in &mut case.jobs {
            *job = job.clone().prepared(registry, 0)?;
        }
        let report = case.run(registry)?;
        let page = match detail {
            Detail::AllSteps => page(&report, Terminal::NONE, usize::MAX),
            Detail::Finding => page(&report, Terminal::of_stdout(), SAMPLE_ROWS),
        };
        let header = header(page.label, None, &report.starts[0].sinks);
        Ok(Rerun { page, json: json!(report), header })
    }
}
