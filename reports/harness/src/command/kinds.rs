//! The job kinds that a binary supports: finds the kind for a path or a case file, and adds each
//! kind's options to the command line.
//!
//! A job kind is a type of job that the commands accept, such as a SQL script or a Flink jar.

use std::path::Path;

use clap::{Arg, Command};

use super::job_reference::JobReference;
use super::options::Options;
use crate::case_file::CaseFile;
use crate::exit::CommandError;
use crate::job::{Case, Job, JobKind, Result};
use crate::stderr::note;

/// A case that was read from its file.
pub(super) struct OpenedCase {
    pub(super) case: Box<dyn Case>,
    pub(super) reference: JobReference,
    /// Whether it runs today's job, so that a pass means that the bug is fixed.
    pub(super) tests_job: bool,
    /// The options that open today's job, if the case runs it.
    pub(super) job: Option<Options>,
}

/// The supported job kinds. A path belongs to the first kind that recognises it.
pub struct Kinds(pub Vec<Box<dyn JobKind>>);

impl Kinds {
    /// Adds the options of all kinds to the commands. Kinds can share an option.
    pub fn add_options(&self, root: Command) -> Command {
        root.mut_subcommands(|mut command| {
            for option in self.options(command.get_name()) {
                if command.get_arguments().all(|known| known.get_id() != option.get_id()) {
                    command = command.arg(option);
                }
            }
            command
        })
    }

    fn options(&self, command: &str) -> Vec<Arg> {
        self.0.iter().flat_map(|kind| kind.options(command)).collect()
    }

    /// Returns the job kind for a path or name. `name` is empty if the command line names no job.
    ///
    /// # Errors
    /// If no kind recognises it, or a given option applies only to other kinds.
    pub fn classify(&self, name: &str, options: &Options) -> Result<&dyn JobKind> {
        match self.0.iter().find(|kind| kind.recognizes(name, options)) {
            Some(kind) => self.refuse_other_options(&**kind, options).map(|()| &**kind),
            None if name.is_empty() => Err("no job is named, and this folder has no \
                stormglass.toml\nhelp: name a job, as the examples of -h do"
                .into()),
            None => Err(format!("{name}: this binary cannot run such a job\nhelp: see -h").into()),
        }
    }

    /// Returns the job kind that a case file or manifest names. `source` is the file's path, for
    /// errors.
    pub(crate) fn named(&self, name: &str, source: &str) -> Result<&dyn JobKind> {
        let kind = self.0.iter().find(|kind| kind.name() == name).ok_or(format!(
            "{source}: this binary has no jobs of the kind `{name}`\nhelp: give the file to the \
             binary that wrote it; a protocol has its own binary"
        ))?;
        Ok(&**kind)
    }

    pub(crate) fn open(&self, name: &str, options: &Options) -> Result<Vec<Box<dyn Job>>> {
        self.classify(name, options)?.open(name, options)
    }

    /// Opens a job. Fails if `name` contains several.
    pub(super) fn single(&self, name: &str, options: &Options) -> Result<Box<dyn Job>> {
        match <[_; 1]>::try_from(self.open(name, options)?) {
            Ok([job]) => Ok(job),
            _ => Err(format!("{name}: it contains several jobs\nhelp: name one of them").into()),
        }
    }

    /// Calls `action` with a job and its reference. If that fails, tries the job as a campaign
    /// opens it, with more faults, because the seed may be one that a campaign has reported.
    pub(super) fn with_failing_seed<T>(
        &self,
        name: &str,
        options: &Options,
        action: impl Fn(&dyn Job, JobReference) -> Result<T>,
    ) -> Result<T> {
        let attempt = |options: &Options, job: &dyn Job| {
            action(job, JobReference::new(options, name, job.name()))
        };
        let job = self.single(name, options)?;
        attempt(options, &*job).or_else(|error| {
            let options = Options { command: "campaign".into(), ..options.clone() };
            let varied = self.single(name, &options).ok();
            let varied = varied.filter(|varied| varied.saved().ok() != job.saved().ok());
            let result = varied.and_then(|job| attempt(&options, &*job).ok()).ok_or(error)?;
            note!("note: this is the seed with the faults that `campaign` adds");
            Ok(result)
        })
    }

    /// Reads a case, and applies it to today's job. Uses the case's own copy of the job with
    /// `--recorded`, or if the job's files are missing.
    pub(super) fn read_case(&self, file: &CaseFile, options: &Options) -> Result<OpenedCase> {
        let (source, kind) = (&file.source, self.named(&file.header.kind, &file.source)?);
        self.refuse_other_options(kind, options)?;
        let reference = JobReference::of_case(file, options)?;
        let is_recorded = options.is_given("recorded");
        let missing = reference.paths().into_iter().find(|path| !Path::new(path).exists());
        let missing = missing.filter(|_| !is_recorded).map(|path| format!("`{path}` is missing"));
        // A planted bug is in the case, so no change of the job can fix it.
        let has_bugs = file.keys.get("bugs").and_then(|bugs| bugs.get(0)).is_some();
        if reference.has_files() && !is_recorded && missing.is_none() {
            let job = reference.open(source, options)?;
            let case = kind.read_case(file, Some(&job), options)?;
            let job = (!has_bugs).then_some(job);
            return Ok(OpenedCase { case, reference, tests_job: !has_bugs, job });
        }
        let case = kind.read_case(file, None, options)?;
        // The history in a case can explain it without the job.
        let can_run = case.has_copy() || options.command == "explain";
        match missing {
            Some(missing) if file.is_pinned || !can_run => {
                let help = "keep the case and its job in the same place relative to each other, or \
                            correct `job.command` in the case";
                return Err(format!("{source}: the job's file {missing}\nhelp: {help}").into());
            }
            Some(missing) => note!("note: {source}: {missing}, so the recorded job runs"),
            None if is_recorded && !can_run => {
                let help = "leave out --recorded, and build the old version of the job";
                return Err(
                    format!("{source}: the case has no copy of its job\nhelp: {help}").into()
                );
            }
            None => {}
        }
        let tests_job = file.is_pinned && !is_recorded && !has_bugs;
        Ok(OpenedCase { case, reference, tests_job, job: None })
    }

    /// Fails if a given option applies only to other job kinds.
    fn refuse_other_options(&self, kind: &dyn JobKind, options: &Options) -> Result<()> {
        let contains =
            |all_options: &[Arg], id: &str| all_options.iter().any(|option| option.get_id() == id);
        let (kind_options, all_options) =
            (kind.options(&options.command), self.options(&options.command));
        match options.given.iter().find(|given| {
            contains(&all_options, given.id()) && !contains(&kind_options, given.id())
        }) {
            Some(given) => Err(given.no_effect_on(kind.noun())),
            None => Ok(()),
        }
    }
}

/// Returns the error for a command that needs the simulated cluster but was given another kind of
/// job.
pub fn needs_cluster(command: &str, noun: &str) -> CommandError {
    let help = "it needs a job on the simulated cluster; `run` and `campaign` accept any job";
    format!("`{command}` does not support {noun}\nhelp: {help}").into()
}
