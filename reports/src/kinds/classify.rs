//! Decides the kind of job that a command line names.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;

use stormglass_format::scenario::{Override, Scenario};
use stormglass_harness::command::options::{GivenOption, Options};
use stormglass_harness::help::heading;
use stormglass_sim::units::Names;

use crate::cli::script::ScriptArgs;
use crate::files::jars::{Engine, engine_of};
use crate::files::{JobPath, PathFormat};

/// A kind of job. The names are the values of `kind` in case files and campaign manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Names)]
pub(crate) enum Kind {
    Scenario,
    Sql,
    FlinkJar,
    Flux,
    KafkaJar,
    KafkaCommand,
    StormJar,
}

impl Kind {
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Kind::Scenario => "a scenario",
            Kind::Sql => "a SQL script",
            Kind::FlinkJar => "a Flink jar",
            Kind::Flux => "a Flux file",
            Kind::KafkaJar => "a Kafka application in a jar",
            Kind::KafkaCommand => "a Kafka application started by --program",
            Kind::StormJar => "a Storm jar",
        }
    }

    pub(crate) fn runs_on_cluster(self) -> bool {
        matches!(self, Kind::Scenario | Kind::Sql | Kind::FlinkJar | Kind::Flux)
    }

    /// Returns the kind of a scenario that no command line has named.
    pub(crate) fn of_scenario(scenario: &Scenario) -> Kind {
        Kind::on_cluster(&JobPath::of(scenario.origin.source(), &[]))
    }

    /// Returns the kind of a path that runs on the simulated cluster.
    fn on_cluster(path: &JobPath) -> Kind {
        match path.format {
            PathFormat::Jar | PathFormat::Project if path.has_jar => Kind::FlinkJar,
            PathFormat::Project => Kind::Sql,
            PathFormat::Flux { .. } => Kind::Flux,
            _ => Kind::Scenario,
        }
    }
}

/// Caches the kind of each path, because classifying one may search a folder or a jar.
#[derive(Default)]
pub(crate) struct Classifier(RefCell<BTreeMap<String, (Kind, JobPath)>>);

impl Classifier {
    /// Returns the kind and the path of the job `name`. `name` is empty if the command line names
    /// no job.
    pub(crate) fn classify(&self, name: &str, options: &Options) -> (Kind, JobPath) {
        let mut known = self.0.borrow_mut();
        known.entry(name.into()).or_insert_with(|| classify(name, options)).clone()
    }
}

fn classify(name: &str, options: &Options) -> (Kind, JobPath) {
    let script = ScriptArgs::of(options);
    let mut settings: Vec<Override> = options.values("settings");
    let flink = options.value::<PathBuf>("flink");
    settings.extend(script.implied_settings(name, flink.is_some()));
    let path = JobPath::of(name, &settings);
    let is_for_application =
        |given: &GivenOption| given.definition.get_help_heading() == Some(heading::KAFKA);
    // Explicit options decide first. Otherwise a jar is classified by its contents, or failing
    // that, by whether a Kafka option is given.
    let kind = match path.format {
        _ if options.is_given("program") => Kind::KafkaCommand,
        PathFormat::Jar | PathFormat::Flux { .. } if options.is_given("storm") => Kind::StormJar,
        PathFormat::Jar if flink.is_none() => {
            match engine_of(name, script.jar.class.as_deref(), &script.jar.class_path) {
                Some(Engine::Storm) => Kind::StormJar,
                Some(Engine::Kafka) => Kind::KafkaJar,
                None if options.given.iter().any(is_for_application) => Kind::KafkaJar,
                Some(Engine::Flink) | None => Kind::FlinkJar,
            }
        }
        _ => Kind::on_cluster(&path),
    };
    (kind, path)
}
