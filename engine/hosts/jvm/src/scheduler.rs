//! The host that runs an application's threads under a deterministic scheduler; see the package
//! `stormglass.scheduler`.

use crate::host_jar::{HostJar, HostSources, JAVA, files_below};
use crate::jdk::Jdk;

/// Paths below the folder `java`.
const FILES: &[&str] = &["MANIFEST.MF", "jvm.options", "stormglass/jdbc", "stormglass/scheduler"];
const STORM_FILES: &[&str] = &["MANIFEST.MF", "org/apache/storm", "stormglass/storm"];

/// The compiled host.
#[derive(Debug)]
pub struct Host {
    /// The command that starts it, without its arguments.
    pub command: Vec<String>,
    /// The jar of the Storm adapter.
    pub adapter: Option<String>,
    /// The class path of the embedded database.
    pub database: String,
}

/// Returns the host, and given Storm's libraries also its adapter. Both are compiled on first use.
///
/// # Errors
/// If there is no JDK, or it cannot compile them.
pub fn prepare(users_options: &[String], storm: Option<Vec<String>>) -> Result<Host, String> {
    // A hook must not link a call site while the JDK is in one of its patched methods.
    let options =
        &["-XDstringConcat=inline", "--add-exports=java.base/jdk.internal.misc=ALL-UNNAMED"];
    let prepare = |paths: &[&str], libraries, what: &str| {
        let files = files_below(&JAVA, paths);
        HostJar::prepare(Jdk::find()?, HostSources { files, options, libraries })
            .map_err(|error| format!("{what} cannot be compiled: {error}"))
    };
    let host = prepare(FILES, vec![], "the host for Java applications")?;
    let adapter = storm.map(|libraries| {
        let libraries = [vec![host.jar()], libraries].concat();
        prepare(STORM_FILES, libraries, "the adapter, which needs Storm 2.2 or a later 2.x,")
    });
    // The classes of the JDK call the hooks, so the boot loader must have them. An application may
    // bring its own H2.
    let database = host.class_path();
    let boot = Vec::from_iter(database.split(':').filter(|jar| !is_h2(jar))).join(":");
    let jvm_options = [format!("-Xbootclasspath/a:{boot}"), "-Djava.io.tmpdir=.".into()];
    let command = [
        host.command(),
        jvm_options.to_vec(),
        users_options.to_vec(),
        vec!["stormglass.scheduler.Main".into()],
    ]
    .concat();
    Ok(Host { command, adapter: adapter.transpose()?.map(|adapter| adapter.jar()), database })
}

fn is_h2(jar: &str) -> bool {
    jar.rsplit('/').next().is_some_and(|name| name.starts_with("h2-"))
}
