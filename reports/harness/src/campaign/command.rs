//! The `campaign` command: runs the pinned cases and the seeds of each job, resumes from a run
//! folder if there is one, and reports the results.
//!
//! A *run folder* stores the totals, so that a campaign can be resumed, or split by seed into
//! *shards* that are merged later.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stormglass_runner::verdict::Verdict;

use super::args::{CampaignArgs, ReportArgs};
use super::baseline::Baseline;
use super::failures::Reproducer;
use super::folder::RunFolder;
use super::limits::Limits;
use super::manifest::CampaignManifest;
use super::results::{JobResults, tell_apart};
use super::row::{InconclusiveSummary, RunRow};
use super::tally::Tally;
use super::totals::{self, Recorder};
use super::watchdog::{Abandoned, Watchdog};
use super::{job_count, page, pinned};
use crate::command::job_reference::JobReference;
use crate::command::kinds::Kinds;
use crate::command::options::{Options, OutputOptions};
use crate::command::run;
use crate::exit::{CommandError, CommandResult};
use crate::job::Job;
use crate::progress::Progress;
use crate::shell;
use crate::stderr::note;

/// Runs the seeds of each job, and shrinks and reports each kind of failure.
pub(crate) fn campaign(
    args: &CampaignArgs,
    kinds: &Kinds,
    options: &Options,
) -> Result<CommandResult, CommandError> {
    let names = if args.scenarios.is_empty() { &[String::new()] } else { &args.scenarios[..] };
    let baseline = Baseline::read(args.report.baseline.as_deref(), args.report.update_baseline)?;
    // Open all jobs before running any, so that errors are reported at once.
    let mut jobs: Vec<(JobReference, _)> = Vec::new();
    for name in names {
        for job in kinds.open(name, options)? {
            let reference = JobReference::new(options, name, job.name());
            if jobs.iter().any(|(other, _)| other.id == reference.id) {
                return Err(format!("{name}: this job is named twice\nhelp: name it once").into());
            }
            jobs.push((reference, job));
        }
    }
    let default_seeds = jobs.iter().map(|(_, job)| job.campaign_size().seeds).min().unwrap_or(0);
    let seeds = args.seeds.clone().unwrap_or(0..default_seeds);
    for (reference, job) in &jobs {
        // A run that makes the campaign pointless, such as a fault-free run that fails, is reported
        // instead.
        if let Some(run) = job.prepare(seeds.start)? {
            let ReportArgs { json, junit, html, .. } = args.report.clone();
            let outputs = OutputOptions { json, junit, html, ..OutputOptions::default() };
            return run::report(&**job, reference, seeds.start, run, None, &outputs, options);
        }
    }
    let bugs = Vec::from_iter(BTreeSet::from_iter(options.values("bugs")));
    Campaign { args, kinds, options, seeds, bugs }.run(jobs, baseline)
}

struct Campaign<'a> {
    args: &'a CampaignArgs,
    kinds: &'a Kinds,
    options: &'a Options,
    /// Seeds of each job.
    seeds: Range<u64>,
    bugs: Vec<String>,
}

impl Campaign<'_> {
    fn run(
        &self,
        jobs: Vec<(JobReference, Box<dyn Job>)>,
        mut baseline: Baseline,
    ) -> Result<CommandResult, CommandError> {
        let args = self.args;
        let path = args.out.as_deref().or(args.resume.as_deref());
        let mut all_results = Vec::new();
        for (reference, job) in jobs {
            let mut results = JobResults::new(job, reference, &self.bugs, path);
            results.tally.seeds = format!("{:?}", self.seeds);
            results.tally.wanted = args.shard.count(&self.seeds);
            results.tally.is_shard = args.shard.total > 1;
            all_results.push(results);
        }
        tell_apart(&mut all_results);
        baseline.apply_to(&mut all_results);
        let folder = path.map(|path| self.open_folder(path, &mut all_results)).transpose()?;
        if args.shard.number == 1 {
            pinned::run(&mut all_results, args, self.kinds, self.options)?;
        }
        let tallies = || all_results.iter().map(|results| &results.tally);
        let mut recorder = folder.map(|folder| Recorder::new(folder, tallies()));
        let mut limits = Limits::new(args, tallies().map(Tally::newly_failed).sum());
        self.run_pending(&mut all_results, recorder.as_mut(), &mut limits)?;
        if let (Some(recorder), Some(end)) = (&recorder, limits.end()) {
            limits.record_write_error(recorder.folder.write_end(end));
        }
        let reproducer = Reproducer {
            writes_pages: path.is_some() || args.report.html.is_some(),
            shards: &[],
            shrinks: !args.report.no_shrink,
            jobs: job_count(args.jobs),
            is_interrupted: &|| limits.is_interrupted(),
        };
        reproducer.run(&mut all_results)?;
        let written = baseline.conclude(&mut all_results, &args.report, limits.end());
        limits.record_write_error(written);
        let report_folder = path.filter(|_| !limits.is_interrupted());
        let mut result =
            page::report(&all_results, &args.report, limits.stop_reason(), report_folder);
        limits.apply_to(&mut result);
        if limits.is_interrupted() {
            result.notes += &match path {
                Some(path) => format!("continue with: {}\n", self.resume_command(path)),
                None => "only a campaign with --resume DIR can be continued\n".to_string(),
            };
        }
        Ok(result)
    }

    /// Opens the run folder, and adds its stored totals to `all_results`.
    fn open_folder(
        &self,
        path: &Path,
        all_results: &mut [JobResults],
    ) -> Result<RunFolder, CommandError> {
        let saved = all_results.iter().map(|results| results.job.saved());
        let references = all_results.iter().map(|results| {
            let reference = &results.cases.reference;
            let mut json = reference.to_json(Path::new(""));
            // `merge` may run without the files from which the identity follows.
            json["id"] = serde_json::json!(reference.id);
            json
        });
        let manifest = CampaignManifest {
            references: references.collect(),
            baseline: self.args.report.baseline.clone(),
            policy: self.args.report.policy.clone(),
            ..CampaignManifest::new(
                saved.collect::<Result<_, _>>()?,
                self.bugs.clone(),
                format!("{:?}", self.seeds),
                self.args.shard.to_string(),
            )
        };
        if self.args.out.is_some() {
            return RunFolder::create(path, &manifest);
        }
        let (folder, stored) = (RunFolder::resume(path, &manifest)?, totals::read(path)?);
        folder.rows.truncate(stored.row_bytes)?;
        let recorded: u64 = stored.jobs.iter().map(|tally| tally.runs).sum();
        if recorded > 0 {
            note!("{}: resuming, {recorded} runs already recorded", path.display());
        }
        for (results, tally) in all_results.iter_mut().zip(stored.jobs) {
            results.tally.done = tally.done.clone();
            results.tally.merge(Tally { pinned: Default::default(), ..tally });
        }
        Ok(folder)
    }

    /// Runs the requested seeds that the totals do not include yet.
    fn run_pending(
        &self,
        all_results: &mut [JobResults],
        mut recorder: Option<&mut Recorder>,
        limits: &mut Limits,
    ) -> Result<(), CommandError> {
        let pending =
            |results: &JobResults| results.tally.wanted.saturating_sub(results.tally.runs);
        let name = if let [only] = &*all_results { only.job.name() } else { "campaign" };
        let mut progress = Progress::new(name, all_results.iter().map(pending).sum());
        let (shard, limit, job_count) =
            (self.args.shard, self.args.seed_timeout, all_results.len());
        for (index, results) in all_results.iter_mut().enumerate() {
            limits.start_scenario(job_count - index);
            let has_work = pending(results) > 0 && !limits.should_stop();
            let JobResults { job, tally, cases, .. } = results;
            let watch = progress.start_part(&tally.scenario);
            let recorded = BTreeSet::from_iter(tally.done.iter());
            let is_pending = |seed: &u64| shard.contains(*seed) && !recorded.contains(seed);
            let (start, earlier_ms) = (Instant::now(), tally.wall_ms);
            let mut on_row = |tally: &mut Tally, row: &RunRow| {
                tally.wall_ms = earlier_ms + start.elapsed().as_millis() as u64;
                if let Some(recorder) = &mut recorder {
                    limits.record_write_error(recorder.record(index, tally, row));
                }
                let mut signatures = row.failures.iter().map(|failure| &failure.signature);
                let new = signatures.find(|signature| !tally.known.contains_key(&signature.id()));
                progress.record_run(row.seed, row.vacuous, new.map(ToString::to_string));
                limits.on_run(row, new.is_some())
            };
            let (shared_job, cases) = (Arc::clone(job), Arc::clone(cases));
            let watchdog = Watchdog::new(limit, move |seed| {
                Ok::<_, CommandError>(cases.reduce(&mut *shared_job.campaign_run(seed)?))
            });
            let run = |seed| match watch.time(seed, || watchdog.run(seed)) {
                Ok(row) => row.map(Some),
                Err(Abandoned::TimedOut) => Ok(Some(timeout_row(&**job, seed, limit))),
                Err(Abandoned::Interrupted) => Ok(None),
            };
            let seeds = if has_work { self.seeds.clone() } else { 0..0 };
            let threads = job.parallel_runs(self.args.jobs);
            let schedule = |batch: &mut [u64]| job.schedule(batch);
            let result = tally.run(&run, threads, seeds.filter(is_pending), &schedule, &mut on_row);
            if let Some(recorder) = &mut recorder {
                limits.record_write_error(recorder.save(index, tally));
            }
            result?;
        }
        progress.finish();
        Ok(())
    }

    /// Returns the command line that continues this campaign from `folder`.
    fn resume_command(&self, folder: &Path) -> String {
        let job_words = self.options.job_words();
        let end = job_words.iter().position(|word| word == "--");
        let (job_options, passed_on) = job_words.split_at(end.unwrap_or(job_words.len()));
        let mut words = [&["campaign".to_string()], job_options].concat();
        words.extend(shell::options("seeds", [format!("{:?}", self.seeds)]));
        let shard = self.args.shard;
        words.extend(shell::options("shard", (shard.total > 1).then_some(shard)));
        let baseline = self.args.report.baseline.iter().map(|path| path.display());
        words.extend(shell::options("baseline", baseline));
        words.extend(shell::options("resume", [folder.display()]));
        words.extend_from_slice(passed_on);
        shell::command(&words)
    }
}

/// Announces a seed that has exceeded its wall-clock limit, and returns its row.
fn timeout_row(job: &dyn Job, seed: u64, limit: Duration) -> RunRow {
    let why = format!(
        "seed {seed} did not end within {} s of wall-clock time (--seed-timeout); to look for an \
         endless loop, run `{}`",
        limit.as_secs_f64(),
        shell::command(&job.run_arguments(seed))
    );
    note!("{}: {why}", job.name());
    let cause = InconclusiveSummary::TIMEOUT;
    RunRow {
        scenario: job.name().into(),
        seed,
        verdict: Verdict::Inconclusive,
        inconclusive: Some(InconclusiveSummary::new(cause, cause, why)),
        ..RunRow::default()
    }
}
