//! Arguments for jars. Each is a short form of a key of `topology.jar`.

use std::path::PathBuf;

use clap::Args;
use stormglass_flink_jobs::JarSettings;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
use stormglass_harness::help::heading;
use stormglass_sim::settings::{SettingsValue, TreeNode};

use super::application::address;

fn stub(text: &str) -> Result<(String, Option<PathBuf>), String> {
    let (name, file) = text.split_once('=').map_or((text, None), |(name, file)| (name, Some(file)));
    Ok((address(name)?, file.map(PathBuf::from)))
}

/// Arguments for a job in a jar, or for a script that runs on a real Flink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct JarArgs {
    /// The class whose main builds the job [default: that of the manifest]
    #[arg(long, value_name = "NAME", help_heading = heading::JAR, hide_short_help = true)]
    pub class: Option<String>,
    /// Add a jar, or a folder of jars or classes, such as a connector; may be repeated
    #[arg(long, value_name = "JAR", help_heading = heading::JAR, hide_short_help = true)]
    pub class_path: Vec<PathBuf>,
    /// SQL that fills the job's database: PostgreSQL for Kafka and Storm, H2 for Flink
    #[arg(long, value_name = "FILE", help_heading = heading::JAR, hide_short_help = true)]
    pub database: Option<PathBuf>,
    /// Serve this address with an HTTP stub, whose requests are a sink; may be repeated
    ///
    /// FILE has its answers, as in {"GET /users/*": {"status": 200, "body": {"name": "Ada"}}}.
    /// Without it, each request gets status 200 and an empty object.
    #[arg(long = "http", value_name = "HOST:PORT[=FILE]", value_parser = stub)]
    #[arg(help_heading = heading::JAR, hide_short_help = true)]
    pub stubs: Vec<(String, Option<PathBuf>)>,
    /// The header, or the field of the body, by which a stub counts a repeated request once
    #[arg(long, value_name = "NAME", requires = "stubs")]
    #[arg(help_heading = heading::JAR, hide_short_help = true)]
    pub idempotency_key: Option<String>,
    /// Flink's state backend [default: rocksdb; in a campaign both]
    #[arg(long, value_name = "NAME", value_parser = ["heap", "rocksdb"])]
    #[arg(help_heading = heading::JAR, hide_short_help = true)]
    pub backend: Option<String>,
    /// Replace this source or sink by a stub; may be repeated
    ///
    /// The source reads the lines of `--input NAME=FILE`. A replaced sink only records its input.
    #[arg(long, value_name = "NAME", help_heading = heading::JAR, hide_short_help = true)]
    pub replace: Vec<String>,
    /// Let the job connect to HOST:PORT, or write in a folder; may be repeated
    #[arg(long, value_name = "PLACE", help_heading = heading::JAR, hide_short_help = true)]
    pub allow_access: Vec<String>,
    /// Arguments for the main method of a jar
    #[arg(last = true, value_name = "ARGS", hide_short_help = true)]
    pub arguments: Vec<String>,
}

impl JarArgs {
    /// Fails if an argument has no effect on a job that is not a jar.
    pub(crate) fn refuse(&self, runs_on_flink: bool) -> Result<(), Diagnostic> {
        let (message, help) =
            if self.class.is_some() || !self.replace.is_empty() || !self.arguments.is_empty() {
                ("--class, --replace and `-- ARGS` need a jar", "name a .jar file")
            } else if self.database.is_some() {
                ("--database needs a real connector", "add --flink DIR and --class-path JAR")
            } else if !self.stubs.is_empty() {
                ("--http needs a jar or a real connector", "name a .jar file")
            } else if !runs_on_flink && *self != JarArgs::default() {
                (
                    "--class-path, --backend and --allow-access need a jar, or a script on Flink",
                    "name a .jar file, or add --flink DIR",
                )
            } else {
                return Ok(());
            };
        Err(Diagnostic::new("", message).help(help))
    }

    /// Returns the settings that the arguments stand for. `relative` gives the path by which the
    /// scenario finds a file.
    pub(crate) fn settings(&self, relative: &dyn Fn(&PathBuf) -> String) -> Vec<Override> {
        let list = |words: Vec<String>| (!words.is_empty()).then(|| words.write());
        let place = |place: &String| match JarSettings::is_address(place) {
            true => place.clone(),
            false => relative(&place.into()),
        };
        let stub = |(address, file): &(String, Option<PathBuf>)| match file {
            Some(file) => format!("{address}={}", relative(file)),
            None => address.clone(),
        };
        let keys = [
            ("class", self.class.as_deref().map(TreeNode::from)),
            ("class-path", list(self.class_path.iter().map(relative).collect())),
            ("database", self.database.as_ref().map(|file| relative(file).into())),
            ("http", list(self.stubs.iter().map(stub).collect())),
            ("idempotency-key", self.idempotency_key.as_deref().map(TreeNode::from)),
            ("backend", self.backend.as_deref().map(TreeNode::from)),
            ("replace", list(self.replace.clone())),
            ("allow-access", list(self.allow_access.iter().map(place).collect())),
            ("arguments", list(self.arguments.clone())),
        ];
        let given = keys.into_iter().filter_map(|(key, value)| Some((key, value?)));
        given.map(|(key, value)| Override::at(&["topology", "jar", key], value)).collect()
    }
}
