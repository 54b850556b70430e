//! The `campaign` command: runs the seeds of each job, resumes from a run folder if there is one,
//! and reports the results.
//!
//! A *row* is the result of one run. A *run folder* stores the rows, so that a campaign can be
//! resumed, or split by seed into *shards* that are merged later.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use super::args::{CampaignArgs, ReportArgs};
use super::failures::Reproducer;
use super::folder::{self, RunFolder};
use super::limits::Limits;
use super::manifest::CampaignManifest;
use super::results::JobResults;
use super::row::RunRow;
use super::{job_count, page};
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
    // Open all jobs before running any, so that errors are reported at once.
    let mut jobs = Vec::new();
    for name in names {
        jobs.extend(kinds.open(name, options)?);
    }
    let default_seeds = jobs.iter().map(|job| job.campaign_size().seeds).min().unwrap_or(0);
    let seeds = args.seeds.clone().unwrap_or(0..default_seeds);
    for job in &jobs {
        // A run that makes the campaign pointless, such as a fault-free run that fails, is reported
        // instead.
        if let Some(run) = job.prepare(seeds.start)? {
            let ReportArgs { json, junit, html, .. } = args.report.clone();
            let outputs = OutputOptions { json, junit, html, ..OutputOptions::default() };
            return run::report(&**job, seeds.start, run, None, &outputs, options);
        }
    }
    let bugs = Vec::from_iter(BTreeSet::from_iter(options.values("bugs")));
    Campaign { options: args, seeds, bugs, job_words: options.job_words() }.run(jobs)
}

struct Campaign<'a> {
    options: &'a CampaignArgs,
    /// Seeds of each job.
    seeds: Range<u64>,
    bugs: Vec<String>,
    /// The arguments that name the jobs, with their settings and planted bugs.
    job_words: Vec<String>,
}

impl Campaign<'_> {
    fn run(&self, jobs: Vec<Box<dyn Job>>) -> Result<CommandResult, CommandError> {
        let options = self.options;
        let wanted = options.shard.count(&self.seeds);
        let new_results = |job| JobResults::new(job, format!("{:?}", self.seeds), wanted);
        let mut all_results = Vec::from_iter(jobs.into_iter().map(new_results));
        all_results.iter_mut().for_each(|results| results.tally.is_shard = options.shard.total > 1);
        let path = options.out.as_deref().or(options.resume.as_deref());
        let mut folder = path.map(|path| self.open_folder(path, &mut all_results)).transpose()?;
        let mut limits =
            Limits::new(options, all_results.iter().map(|results| results.tally.failed).sum());
        self.run_pending(&mut all_results, folder.as_mut(), &mut limits)?;
        if let (Some(folder), Some(end)) = (&folder, limits.end()) {
            limits.record_write_error(folder.write_end(end));
        }
        let reproducer = Reproducer {
            bugs: &self.bugs,
            folder: path,
            shards: &[],
            shrinks: !options.report.no_shrink,
            jobs: job_count(options.jobs),
            is_interrupted: &|| limits.is_interrupted(),
        };
        reproducer.run(&mut all_results)?;
        let report_folder = path.filter(|_| !limits.is_interrupted());
        let mut result =
            page::report(&all_results, &options.report, limits.stop_reason(), report_folder);
        limits.apply_to(&mut result);
        if limits.is_interrupted() {
            result.notes += &match path {
                Some(path) => format!("continue with: {}\n", self.resume_command(path)),
                None => "only a campaign with --resume DIR can be continued\n".to_string(),
            };
        }
        Ok(result)
    }

    /// Opens the run folder, and adds its stored rows to `all_results`.
    fn open_folder(
        &self,
        path: &Path,
        all_results: &mut [JobResults],
    ) -> Result<RunFolder, CommandError> {
        let saved =
            all_results.iter().map(|results| results.job.saved()).collect::<Result<_, _>>()?;
        let names = BTreeSet::from_iter(all_results.iter().map(|results| results.job.name()));
        if names.len() < all_results.len() {
            let help = "give one of them a different `name`";
            return Err(format!("two scenarios have the same name\nhelp: {help}").into());
        }
        let shard = self.options.shard;
        let manifest = CampaignManifest::new(
            saved,
            self.bugs.clone(),
            format!("{:?}", self.seeds),
            shard.to_string(),
        );
        if self.options.out.is_some() {
            return RunFolder::create(path, &manifest);
        }
        let folder = RunFolder::resume(path, &manifest, |row| {
            let is_requested = self.seeds.contains(&row.seed) && shard.contains(row.seed);
            if is_requested { JobResults::add(all_results, row) } else { Ok(()) }
        })?;
        let recorded: usize = all_results.iter().map(|results| results.seeds.len()).sum();
        if recorded > 0 {
            note!("{}: resuming, {recorded} runs already recorded", path.display());
            JobResults::add_times(all_results, path)?;
        }
        // Repeat the last stored run, to notice a change of the code since then.
        for JobResults { job, last_row, .. } in all_results {
            let Some(last) = last_row else { continue };
            let repeated = job.row(last.seed)?;
            // A real-time run has no digest, and its failure may not be reproducible.
            let has_changed = match last.digest.is_empty() {
                true => repeated.verdict.is_failure() && !last.verdict.is_failure(),
                false => repeated != *last,
            };
            if has_changed {
                return Err(folder::changed_result::<CampaignManifest>(last));
            }
        }
        Ok(folder)
    }

    /// Runs the requested seeds that have no stored row.
    fn run_pending(
        &self,
        all_results: &mut [JobResults],
        mut folder: Option<&mut RunFolder>,
        limits: &mut Limits,
    ) -> Result<(), CommandError> {
        let pending = |results: &JobResults| results.tally.wanted - results.tally.runs;
        let name = if let [only] = &*all_results { only.job.name() } else { "campaign" };
        let mut progress = Progress::new(name, all_results.iter().map(pending).sum());
        let shard = self.options.shard;
        for (jobs_left, results) in (1..=all_results.len()).rev().zip(all_results) {
            limits.start_scenario(jobs_left);
            if pending(results) == 0 || limits.should_stop() {
                continue;
            }
            let JobResults { job, tally, seeds: recorded, time, .. } = results;
            let watch = progress.start_part(job.name());
            let is_pending = |seed| shard.contains(seed) && !recorded.contains(&seed);
            let mut on_row = |row: &RunRow| {
                if let Some(folder) = &mut folder {
                    limits.record_write_error(folder.append(row));
                }
                progress.record_run(row.seed, row.vacuous, row.failure().map(ToString::to_string));
                limits.on_run(row.failure().is_some())
            };
            let start = Instant::now();
            let run = |seed| watch.time(seed, || job.row(seed));
            let threads = job.parallel_runs(self.options.jobs);
            tally.run(&run, threads, self.seeds.clone(), &is_pending, &mut on_row)?;
            *time += start.elapsed();
        }
        progress.finish();
        Ok(())
    }

    /// Returns the command line that continues this campaign from `folder`.
    fn resume_command(&self, folder: &Path) -> String {
        let end = self.job_words.iter().position(|word| word == "--");
        let (job_options, passed_on) = self.job_words.split_at(end.unwrap_or(self.job_words.len()));
        let mut words = [&["campaign".to_string()], job_options].concat();
        words.extend(shell::options("seeds", [format!("{:?}", self.seeds)]));
        let shard = self.options.shard;
        words.extend(shell::options("shard", (shard.total > 1).then_some(shard)));
        words.extend(shell::options("resume", [folder.display()]));
        words.extend_from_slice(passed_on);
        shell::command(&words)
    }
}
