//! Applications that run as separate processes against the simulated Kafka: a Kafka application (a
//! jar or a shell command), or a Storm topology.
//!
//! `options` turns arguments into a `job`, and `case` runs and saves one seed. `report` renders the
//! result, `history` the events, and `sentences` the findings; `row` reduces it for a campaign.
//! `study` has `plot` and `sweep`. `cache` keeps the reference runs for later commands. `storm` has
//! the parts that are specific to Storm, and `services` those about other servers and files.

use std::rc::Rc;

use clap::Arg;
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_harness::case_file::CaseFile;
use stormglass_harness::command::CLUSTER_COMMANDS;
use stormglass_harness::command::options::{Options, definitions};
use stormglass_harness::job::{Case, Job, JobKind, Result};

use super::classify::{Classifier, Kind};
use super::cluster::RunOptions;
use super::cluster::explain::ExplainArgs;
use crate::cli::application::{ApplicationArgs, CacheArgs};
use crate::cli::script::ScriptArgs;

#[cfg(feature = "kafka")]
mod cache;
#[cfg(feature = "kafka")]
mod case;
#[cfg(feature = "kafka")]
mod history;
#[cfg(feature = "kafka")]
mod job;
#[cfg(feature = "kafka")]
pub(super) mod options;
#[cfg(feature = "kafka")]
mod report;
#[cfg(feature = "kafka")]
mod row;
#[cfg(feature = "kafka")]
mod sentences;
#[cfg(feature = "kafka")]
mod services;
#[cfg(feature = "kafka")]
mod storm;
#[cfg(feature = "kafka")]
mod study;

#[cfg(not(feature = "kafka"))]
pub(crate) use job::refuse as study;
#[cfg(feature = "kafka")]
pub(crate) use study::study;

/// Ids of the options that act only on a jar. The next two lists are those for a command and for a
/// Storm topology.
const JAR_OPTIONS: [&str; 7] = [
    "jvm_options",
    "class",
    "class_path",
    "allow_access",
    "arguments",
    "kafka_config",
    "properties",
];
const COMMAND_OPTIONS: [&str; 3] = ["program", "ports", "loaded_files"];
const STORM_OPTIONS: [&str; 2] = ["storm", "tuples"];
/// Ids of the options that all applications share with the jobs of the simulated cluster.
const SHARED_OPTIONS: [&str; 9] = [
    "inputs",
    "always",
    "expected",
    "database",
    "stubs",
    "idempotency_key",
    "allowed",
    "logs",
    "all",
];

pub(super) struct ApplicationKind {
    pub(super) kind: Kind,
    pub(super) classifier: Rc<Classifier>,
}

impl JobKind for ApplicationKind {
    fn name(&self) -> &'static str {
        self.kind.name()
    }

    fn noun(&self) -> &'static str {
        self.kind.noun()
    }

    fn options(&self, command: &str) -> Vec<Arg> {
        let mut accepted = match command {
            "run" => definitions::<RunOptions>(),
            "explain" => definitions::<ExplainArgs>(),
            "campaign" | "shrink" | "plot" | "sweep" => Vec::new(),
            "replay" => return definitions::<CacheArgs>(),
            // `advise` refuses an application by its kind, not by its options.
            _ if CLUSTER_COMMANDS.contains(&command) => {
                return definitions::<ApplicationArgs>()
                    .into_iter()
                    .map(|arg| arg.hide(true))
                    .collect();
            }
            _ => return Vec::new(),
        };
        let id_is_in = |option: &Arg, ids: &[&str]| ids.contains(&option.get_id().as_str());
        accepted.extend(definitions::<ScriptArgs>());
        accepted
            .retain(|option| id_is_in(option, &SHARED_OPTIONS) || id_is_in(option, &JAR_OPTIONS));
        let other_kinds_options = match self.kind {
            Kind::KafkaCommand => [&JAR_OPTIONS[..], &STORM_OPTIONS].concat(),
            Kind::StormJar => [&COMMAND_OPTIONS[..], &["next"]].concat(),
            _ => [&COMMAND_OPTIONS[..], &STORM_OPTIONS].concat(),
        };
        accepted.extend(definitions::<ApplicationArgs>());
        accepted.extend(definitions::<CacheArgs>());
        accepted.retain(|option| !id_is_in(option, &other_kinds_options));
        accepted
    }

    fn recognizes(&self, name: &str, options: &Options) -> bool {
        self.classifier.classify(name, options).0 == self.kind
    }

    fn open(&self, name: &str, options: &Options) -> Result<Vec<Box<dyn Job>>> {
        Ok(vec![job::open(self.kind, name, options)?])
    }

    fn restore(&self, saved: &SavedJob, _: &[String], options: &Options) -> Result<Box<dyn Job>> {
        job::restore(self.kind, saved, options)
    }

    fn read_case(
        &self,
        file: &CaseFile,
        job: Option<&Options>,
        options: &Options,
    ) -> Result<Box<dyn Case>> {
        job::read_case(self.kind, (file, job), options)
    }
}

#[cfg(not(feature = "kafka"))]
mod job {
    pub(super) use refuse as open;
    pub(super) use refuse as read_case;
    pub(super) use refuse as restore;

    pub(crate) fn refuse<T, R>(kind: super::Kind, _: T, _: &super::Options) -> super::Result<R> {
        let help = "build it with `--features kafka`; release binaries have it";
        Err(format!("this build cannot run {}\nhelp: {help}", kind.noun()).into())
    }
}
