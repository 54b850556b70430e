//! The host that runs a program's real threads in turns; see the package `stormglass.turns`.

use crate::embedded;
use crate::host_jar::{EmbeddedFile, HostJar, HostSources};
use crate::jdk::Jdk;

const FILES: &[EmbeddedFile] = &[
    embedded!("java/MANIFEST.MF"),
    embedded!("java/jvm.options"),
    embedded!("java/stormglass/turns/Agent.java"),
    embedded!("java/stormglass/turns/ClassPath.java"),
    embedded!("java/stormglass/turns/Counters.java"),
    embedded!("java/stormglass/turns/Events.java"),
    embedded!("java/stormglass/turns/Hooks.java"),
    embedded!("java/stormglass/turns/Instance.java"),
    embedded!("java/stormglass/turns/KafkaClients.java"),
    embedded!("java/stormglass/turns/Link.java"),
    embedded!("java/stormglass/turns/LinkChannel.java"),
    embedded!("java/stormglass/turns/LinkProvider.java"),
    embedded!("java/stormglass/turns/LinkSelector.java"),
    embedded!("java/stormglass/turns/LinkSocket.java"),
    embedded!("java/stormglass/turns/Main.java"),
    embedded!("java/stormglass/turns/Rewriter.java"),
    embedded!("java/stormglass/turns/RunGuard.java"),
    embedded!("java/stormglass/turns/Strand.java"),
    embedded!("java/stormglass/turns/Turns.java"),
];

/// Returns the command that starts the host, without its arguments. Compiles it at first use.
///
/// # Errors
/// If there is no JDK, or it cannot compile the host.
pub fn command() -> Result<Vec<String>, String> {
    // A hook must not link a call site while the JDK is in one of its patched methods.
    let options =
        &["-XDstringConcat=inline", "--add-exports=java.base/jdk.internal.misc=ALL-UNNAMED"];
    let host =
        HostJar::prepare(Jdk::find()?, HostSources { files: FILES, options, libraries: vec![] })
            .map_err(|error| format!("the host for Java programs cannot be compiled: {error}"))?;
    // The classes of the JDK call the hooks, so the boot loader must have them.
    let own = [format!("-Xbootclasspath/a:{}", host.class_path()), "-Djava.io.tmpdir=.".into()];
    Ok([host.command(), own.to_vec(), vec!["stormglass.turns.Main".into()]].concat())
}
