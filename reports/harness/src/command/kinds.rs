//! The kinds of job that a program has: which one a path or a file belongs to, and its options.

use clap::{Arg, Command};

use super::options::Options;
use crate::case_file::CaseFile;
use crate::exit::CommandError;
use crate::job::{Case, Job, JobKind, Result};

/// The first kind that recognises a path gets it.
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

    /// Returns the kind of a path or name, which is empty if the command line has none.
    ///
    /// # Errors
    /// If no kind recognises it, or an option is given that only other kinds have.
    pub fn classify(&self, name: &str, options: &Options) -> Result<&dyn JobKind> {
        match self.0.iter().find(|kind| kind.recognizes(name, options)) {
            Some(kind) => self.refuse_other_options(&**kind, options).map(|()| &**kind),
            None if name.is_empty() => Err("no job is named, and this folder has no \
                stormglass.toml\nhelp: name a job, as the examples of -h do"
                .into()),
            None => Err(format!("{name}: this is no job of this program\nhelp: see -h").into()),
        }
    }

    /// Returns the kind that a file of this program names. `source` is its path.
    pub(crate) fn named(&self, name: &str, source: &str) -> Result<&dyn JobKind> {
        let kind = self.0.iter().find(|kind| kind.name() == name).ok_or(format!(
            "{source}: this program has no jobs of the kind `{name}`\nhelp: give the file to the \
             program that wrote it; a protocol has a program of its own"
        ))?;
        Ok(&**kind)
    }

    pub(crate) fn open(&self, name: &str, options: &Options) -> Result<Vec<Box<dyn Job>>> {
        self.classify(name, options)?.open(name, options)
    }

    /// Returns the case of a seed, for a command that needs a single one.
    pub(super) fn case(&self, name: &str, seed: u64, options: &Options) -> Result<Box<dyn Case>> {
        match &self.open(name, options)?[..] {
            [job] => job.case(seed),
            _ => Err(format!("{name}: it has several jobs\nhelp: name one of them").into()),
        }
    }

    pub(super) fn read_case(&self, file: &CaseFile, options: &Options) -> Result<Box<dyn Case>> {
        let kind = self.named(&file.header.kind, &file.source)?;
        self.refuse_other_options(kind, options)?;
        kind.read_case(file, options)
    }

    /// Fails if an option is given that only other kinds have.
    fn refuse_other_options(&self, kind: &dyn JobKind, options: &Options) -> Result<()> {
        let has = |all: &[Arg], id: &str| all.iter().any(|option| option.get_id() == id);
        let (own, all) = (kind.options(&options.command), self.options(&options.command));
        match options.given.iter().find(|given| has(&all, given.id()) && !has(&own, given.id())) {
            Some(given) => {
                let (word, noun) = (&given.words()[0], kind.noun());
                Err(format!("`{word}` has no effect on {noun}\nhelp: leave it out").into())
            }
            None => Ok(()),
        }
    }
}

/// Returns the error of a command that works only on the simulated cluster, for another job.
pub fn needs_cluster(command: &str, noun: &str) -> CommandError {
    let help = "it takes a job on the simulated cluster; `run` and `campaign` take any job";
    format!("`{command}` does not support {noun}\nhelp: {help}").into()
}
