//! The command `campaign`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use super::args::CampaignOptions;
use super::failures::Reproducer;
use super::folder::{self, RunFolder};
use super::limits::Limits;
use super::manifest::CampaignManifest;
use super::row::RunRow;
use super::subject::{Subject, SubjectResults};
use super::{job_count, page};
use crate::exit::{CommandError, CommandResult};
use crate::progress::Progress;
use crate::shell;
use crate::stderr::note;

#[derive(Debug)]
pub struct CampaignCommand<'a> {
    pub options: &'a CampaignOptions,
    /// Seeds of each subject.
    pub seeds: Range<u64>,
    pub bugs: Vec<String>,
    /// The arguments that name the subjects, with their settings and planted bugs.
    pub subject_arguments: Vec<String>,
}

impl CampaignCommand<'_> {
    /// Runs the seeds of each subject, and shrinks and reports each kind of failure.
    ///
    /// # Errors
    /// If a run cannot be set up, or the run folder belongs to another campaign.
    pub fn run(&self, subjects: Vec<Box<dyn Subject>>) -> Result<CommandResult, CommandError> {
        let options = self.options;
        let wanted = options.shard.count(&self.seeds);
        let new = |subject| SubjectResults::new(subject, format!("{:?}", self.seeds), wanted);
        let mut all_results = Vec::from_iter(subjects.into_iter().map(new));
        all_results.iter_mut().for_each(|results| results.tally.is_shard = options.shard.total > 1);
        let path = options.out.as_deref().or(options.resume.as_deref());
        let mut folder = path.map(|path| self.open_folder(path, &mut all_results)).transpose()?;
        let mut limits =
            Limits::new(options, all_results.iter().map(|results| results.tally.broken).sum());
        self.run_pending(&mut all_results, folder.as_mut(), &mut limits)?;
        if let (Some(folder), Some(end)) = (&folder, limits.end()) {
            limits.record_write_error(folder.write_end(end));
        }
        let reproducer = Reproducer {
            bugs: &self.bugs,
            folder: path,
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
        all_results: &mut [SubjectResults],
    ) -> Result<RunFolder, CommandError> {
        let saved =
            all_results.iter().map(|results| results.subject.saved()).collect::<Result<_, _>>()?;
        let names = BTreeSet::from_iter(all_results.iter().map(|results| results.subject.name()));
        if names.len() < all_results.len() {
            let help = "give one of them another `name`";
            return Err(format!("two of the scenarios have the same name\nhelp: {help}").into());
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
            if is_requested { SubjectResults::add(all_results, row) } else { Ok(()) }
        })?;
        let recorded: usize = all_results.iter().map(|results| results.seeds.len()).sum();
        if recorded > 0 {
            note!("{}: resuming, {recorded} runs already recorded", path.display());
            SubjectResults::add_times(all_results, path)?;
        }
        // Repeat the last stored run, to notice a change of the code since then.
        for SubjectResults { subject, last_row, .. } in all_results {
            if let Some(last) = last_row
                && subject.run(last.seed)? != *last
            {
                return Err(folder::changed_result::<CampaignManifest>(last));
            }
        }
        Ok(folder)
    }

    /// Runs the requested seeds that have no stored row.
    fn run_pending(
        &self,
        all_results: &mut [SubjectResults],
        mut folder: Option<&mut RunFolder>,
        limits: &mut Limits,
    ) -> Result<(), CommandError> {
        let pending = |results: &SubjectResults| results.tally.wanted - results.tally.runs;
        let name = if let [one] = &*all_results { one.subject.name() } else { "campaign" };
        let mut progress = Progress::new(name, all_results.iter().map(pending).sum());
        let shard = self.options.shard;
        let jobs = job_count(self.options.jobs);
        for (subjects_left, results) in (1..=all_results.len()).rev().zip(all_results) {
            limits.start_scenario(subjects_left);
            if pending(results) == 0 || limits.should_stop() {
                continue;
            }
            let SubjectResults { subject, tally, seeds: recorded, time, .. } = results;
            let watch = progress.start_part(subject.name());
            let is_pending = |seed| shard.contains(seed) && !recorded.contains(&seed);
            let mut on_row = |row: &RunRow| {
                if let Some(folder) = &mut folder {
                    limits.record_write_error(folder.append(row));
                }
                progress.record_run(row.seed, row.vacuous, row.failure().map(ToString::to_string));
                limits.on_run(row.failure().is_some())
            };
            let start = Instant::now();
            let run = |seed| watch.time(seed, || subject.run(seed));
            tally.run(&run, jobs, self.seeds.clone(), &is_pending, &mut on_row)?;
            *time += start.elapsed();
        }
        progress.finish();
        Ok(())
    }

    fn resume_command(&self, folder: &Path) -> String {
        let end = self.subject_arguments.iter().position(|word| word == "--");
        let (own, passed_on) =
            self.subject_arguments.split_at(end.unwrap_or(self.subject_arguments.len()));
        let mut words = [&["campaign".to_string()], own].concat();
        words.extend(shell::options("seeds", [format!("{:?}", self.seeds)]));
        let shard = self.options.shard;
        words.extend(shell::options("shard", (shard.total > 1).then_some(shard)));
        words.extend(shell::options("resume", [folder.display()]));
        words.extend_from_slice(passed_on);
        shell::command(&words)
    }
}
