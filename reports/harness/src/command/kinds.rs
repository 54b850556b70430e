//! The job kinds that a binary supports: finds the kind for a path or a case file, and adds each
//! kind's options to the command line.
//!
//! A job kind is a type of job that the commands accept, such as a SQL script or a Flink jar.

use clap::{Arg, Command};

use super::options::Options;
use crate::case_file::CaseFile;
use crate::exit::CommandError;
use crate::job::{Case, Job, JobKind, Result};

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

    /// Opens a job and returns its case for `seed`. Fails if `name` contains several jobs.
    pub(super) fn case(&self, name: &str, seed: u64, options: &Options) -> Result<Box<dyn Case>> {
        match &self.open(name, options)?[..] {
            [job] => job.case(seed),
            _ => Err(format!("{name}: it contains several jobs\nhelp: name one of them").into()),
        }
    }

    pub(super) fn read_case(&self, file: &CaseFile, options: &Options) -> Result<Box<dyn Case>> {
        let kind = self.named(&file.header.kind, &file.source)?;
        self.refuse_other_options(kind, options)?;
        kind.read_case(file, options)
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
