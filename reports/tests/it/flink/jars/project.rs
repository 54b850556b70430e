//! Test helper that builds jars for the Flink releases that `.ci/flink` installs.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use crate::executable::{CliOutput, Folder};

const JOBS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../engine/hosts/flink/tests/java");
const JVM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../engine/hosts/jvm");
const HOST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../engine/hosts/flink");
const QUICK_START: &str = "-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC";

pub(super) struct Release {
    name: &'static str,
    /// Folder of the test jobs, once they are compiled.
    classes: OnceLock<String>,
}

pub(super) static FLINK_1: Release = Release { name: "1.20", classes: OnceLock::new() };
pub(super) static FLINK_2: Release = Release { name: "2.3", classes: OnceLock::new() };

/// The folder of one test with one release.
pub(super) struct Project {
    pub(super) folder: Folder,
    pub(super) flink: String,
    kafka: String,
    release: &'static Release,
}

impl Project {
    /// Returns `None` without Flink, and says that the test is skipped.
    pub(super) fn new(test: &str, release: &'static Release) -> Option<Project> {
        let name = release.name;
        let Ok(installed) = std::env::var("STORMGLASS_TEST_FLINKS") else {
            assert!(std::env::var_os("STORMGLASS_SKIP_NOTHING").is_none(), "see .ci/flink");
            // The harness hides the output of `eprintln!`.
            _ = writeln!(std::io::stderr(), "skipped: a test needs Flink {name}; see .ci/flink");
            return None;
        };
        Some(Project {
            folder: Folder::new(&format!("jars-{test}-{name}")),
            flink: format!("{installed}/{name}"),
            kafka: format!("{installed}/kafka-{name}"),
            release,
        })
    }

    pub(super) fn on_both(test: &str) -> impl Iterator<Item = Project> {
        [&FLINK_1, &FLINK_2].into_iter().filter_map(move |release| Project::new(test, release))
    }

    fn build(&self, tool: &str, arguments: &str) {
        let line = format!("\"${{JAVA_HOME:+$JAVA_HOME/bin/}}{tool}\" {QUICK_START} {arguments}");
        let output =
            Command::new("sh").args(["-c", &line]).current_dir(self.folder.path("")).output();
        let output = CliOutput::from(output.unwrap());
        assert_eq!(output.code, Some(0), "{line}\n{}", output.err);
    }

    /// Compiles the packages in a folder, and returns the folder of their classes.
    pub(super) fn compile(&self, sources: &str) -> String {
        let libraries = format!("{}/lib/*:{}/*", self.flink, self.kafka);
        // Flink's planner reads the class files of functions, but not those of Java 25.
        let options = format!("--release 17 -proc:none -d classes -cp '{libraries}'");
        self.build("javac", &format!("{options} '{sources}'/*/*"));
        self.folder.path("classes")
    }

    /// Builds the jobs with real connectors, and links the folders of their jars.
    pub(super) fn add_connector_jobs(&self) {
        let Project { flink, kafka, .. } = self;
        self.folder.shell(&format!(
            "cp '{HOST}'/tests/connectors/* . && ln -s '{flink}/../jdbc' '{flink}/../lakes' ."
        ));
        self.build(
            "javac",
            &format!("-proc:none -d own -cp '{flink}/lib/*:{kafka}/*:jdbc/*:lakes/*' *.java"),
        );
        self.pack_classes("jdbc.jar", "connectors.Jdbc", "own");
        self.pack_classes("iceberg.jar", "connectors.Iceberg", "own");
    }

    pub(super) fn pack_classes(&self, jar: &str, main: &str, classes: &str) {
        self.build("jar", &format!("cfe {jar} {main} -C '{classes}' ."));
    }

    /// Writes a jar that starts one of the test jobs.
    pub(super) fn pack(&self, jar: &str, main: &str) {
        self.pack_classes(jar, main, self.release.classes.get_or_init(|| self.compile(JOBS)));
    }

    /// Runs the Java tests of the host's sandbox. Also compiles the driver of the mini cluster.
    pub(super) fn check_sandbox(&self) -> CliOutput {
        let libraries = format!("{}/lib/*", self.flink);
        let sources = format!("'{HOST}'/java/stormglass/host/Agent.java '{HOST}'/tests/sandbox/*");
        let sources = format!("{sources} -sourcepath '{HOST}/java:{JVM}/java'");
        let sources = format!("{sources} '{JOBS}/MiniCluster.java'");
        let libraries = format!("{libraries}:{JVM}/vendor/*");
        self.build("javac", &format!("-proc:none -d classes -cp '{libraries}' {sources}"));
        self.build("jar", &format!("cfm host.jar '{HOST}/java/MANIFEST.MF' -C classes ."));
        self.folder.shell(&format!(
            "mkdir run && cd run && exec \"${{JAVA_HOME:+$JAVA_HOME/bin/}}java\" \
             '@{HOST}/java/jvm.options' -javaagent:'{jar}' -cp '{jar}:{libraries}' Checks '{}'
             exit 1",
            self.folder.path("classes"),
            jar = self.folder.path("host.jar")
        ))
    }

    /// Returns the options that add the connector for Kafka.
    pub(super) fn kafka_options(&self) -> String {
        let jars = Path::new(&self.kafka).read_dir().unwrap().map(|entry| entry.unwrap().path());
        jars.map(|jar| format!(" --class-path '{}'", jar.display())).collect()
    }

    /// Runs the binary, with a cache that all tests share.
    pub(super) fn stormglass(&self, arguments: &str) -> CliOutput {
        println!("Flink {}: stormglass {arguments}", self.release.name);
        self.folder.shell(&format!(
            "export FLINK_HOME='{}' XDG_CACHE_HOME='{}'\nstormglass {arguments}",
            self.flink,
            env!("CARGO_TARGET_TMPDIR")
        ))
    }

    /// Runs one of the test jobs, by default with one crash.
    pub(super) fn run(&self, main: &str, options: &str) -> CliOutput {
        self.pack("job.jar", main);
        self.stormglass(&format!("run job.jar --seed 1 {options}"))
    }
}
