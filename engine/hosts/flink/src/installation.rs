//! Finds the user's Flink installation, and compiles the Java host against it.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "Flink is real")]

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::{env, fs};

use include_dir::include_dir;
use stormglass_jvm::host_jar::{EmbeddedFolder, HostJar, HostSources, files_below};
use stormglass_jvm::jdk::Jdk;
use stormglass_jvm::tools::{self, word};

static JAVA: EmbeddedFolder = include_dir!("$CARGO_MANIFEST_DIR/java");

const TESTED: &str = "1.20 and 2.3";
const REMEDY: &str = "name the folder of Flink with --flink DIR or FLINK_HOME, or run `pip install \
                      'apache-flink-libraries==2.3.*'` (or 1.20.*, if the job is built for it)";
/// Prints the folder of the Python package, and imports nothing from the current folder.
const LOCATE_PACKAGE: &str = "import sys
sys.path = [folder for folder in sys.path if folder]
from importlib.metadata import distribution
print(distribution('apache-flink-libraries').locate_file('pyflink'))";

/// The installations that this process has found so far.
static FOUND: Mutex<Vec<Arc<FlinkInstallation>>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub struct FlinkInstallation {
    /// For example `1.20.3`.
    pub version: String,
    /// Absolute path of the folder that contains `lib`.
    pub home: PathBuf,
    /// The argument of [`FlinkInstallation::find`].
    given: Option<PathBuf>,
    pub(crate) host: HostJar,
}

impl FlinkInstallation {
    /// Finds Flink in the given folder unless it is `auto`, or else in `FLINK_HOME`, or in the
    /// Python package `apache-flink-libraries`. Also finds a JDK, and compiles the host if this is
    /// its first use.
    pub fn find(given: Option<&Path>) -> Result<Arc<FlinkInstallation>, String> {
        if cfg!(not(unix)) {
            return Err("Java jobs need Linux or macOS; on Windows, use WSL".into());
        }
        let mut found = FOUND.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(flink) = found.iter().find(|flink| flink.given.as_deref() == given) {
            return Ok(Arc::clone(flink));
        }
        let libraries = Libraries::find(given).map_err(|why| format!("{why}; {REMEDY}"))?;
        let Libraries { home, version, jars } = libraries;
        let files = files_below(&JAVA, &[""]);
        let sources = HostSources { files, options: &[], libraries: jars };
        let host = HostJar::prepare(Jdk::find()?, sources).map_err(|error| {
            format!(
                "the host for Java jobs, which is tested with Flink {TESTED}, cannot be compiled \
                 for Flink {version} in {}: {error}",
                home.display()
            )
        })?;
        let given = given.map(Path::to_path_buf);
        let flink = Arc::new(FlinkInstallation { version, home, given, host });
        found.push(Arc::clone(&flink));
        Ok(flink)
    }

    /// Returns a sentence if this version is untested.
    pub fn warning(&self) -> Option<String> {
        (support(&self.version) == Support::Untested).then(|| {
            format!("Flink {} is untested: Java jobs are tested with Flink {TESTED}", self.version)
        })
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Support {
    Tested,
    Untested,
    Refused,
}

fn support(version: &str) -> Support {
    match version.split(['.', '-']).collect::<Vec<_>>()[..] {
        ["1", "20", ..] | ["2", "3", ..] => Support::Tested,
        ["2", ..] => Support::Untested,
        _ => Support::Refused,
    }
}

/// The folder `lib` of an installation.
#[derive(Debug)]
struct Libraries {
    home: PathBuf,
    version: String,
    /// In the order of Flink's own class path: by name, and `flink-dist` last.
    jars: Vec<String>,
}

impl Libraries {
    fn find(given: Option<&Path>) -> Result<Libraries, String> {
        if let Some(home) = given.filter(|home| home.as_os_str() != "auto") {
            return Libraries::read(home);
        }
        if let Some(home) = env::var_os("FLINK_HOME").filter(|home| !home.is_empty()) {
            return Libraries::read(Path::new(&home)).map_err(|why| format!("FLINK_HOME: {why}"));
        }
        Libraries::read(&python_package().ok_or("the job needs Flink, and none was found")?)
    }

    fn read(folder: &Path) -> Result<Libraries, String> {
        let shown = folder.display();
        let home = folder.canonicalize().map_err(|error| format!("{shown}: {error}"))?;
        let entries = fs::read_dir(home.join("lib")).into_iter().flatten().flatten();
        let mut jars: Vec<String> = entries.map(|entry| word(&entry.path())).collect();
        jars.retain(|path| path.ends_with(".jar"));
        jars.sort_by_key(|jar| (dist_version(jar).is_some(), jar.clone()));
        let versions: Vec<&str> = jars.iter().filter_map(|jar| dist_version(jar)).collect();
        let version = match versions[..] {
            [] => return Err(format!("{shown} has no lib/flink-dist-VERSION.jar")),
            [version] => version.to_string(),
            _ => return Err(format!("{shown} mixes Flink {}", versions.join(" and "))),
        };
        if support(&version) == Support::Refused {
            return Err(format!("{shown} has Flink {version}, but Java jobs run on {TESTED}"));
        }
        Ok(Libraries { home, version, jars })
    }
}

/// Reads the version from `lib/flink-dist-1.20.3.jar` or `lib/flink-dist_2.12-1.14.6.jar`.
fn dist_version(jar: &str) -> Option<&str> {
    let name = Path::new(jar).file_stem()?.to_str()?;
    Some(name.strip_prefix("flink-dist")?.split_once('-')?.1)
}

/// Returns the folder of the package `apache-flink-libraries`. Asks the Python on the `PATH`, and
/// then the one next to this executable.
fn python_package() -> Option<PathBuf> {
    let beside = env::current_exe().ok().map(|executable| executable.with_file_name("python3"));
    [PathBuf::from("python3")].into_iter().chain(beside).find_map(|python| {
        let output = tools::run(&python, &["-c", LOCATE_PACKAGE], Path::new("")).ok()?;
        output.lines().next().map(PathBuf::from)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(files: &[&str]) -> Result<Libraries, String> {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("lib")).unwrap();
        for file in files {
            fs::write(home.path().join("lib").join(file), "").unwrap();
        }
        Libraries::read(home.path())
    }

    #[test]
    fn the_jar_of_flink_gives_the_version_and_comes_last() {
        let libraries = read(&["log4j.jar", "flink-dist-2.3-SNAPSHOT.jar", "README"]).unwrap();
        assert_eq!(libraries.version, "2.3-SNAPSHOT");
        assert!(matches!(&libraries.jars[..], [first, _] if first.ends_with("log4j.jar")));
    }

    #[test]
    fn other_folders_are_refused_with_their_content() {
        let refusal = |files: &[&str]| read(files).unwrap_err();
        assert!(refusal(&["log4j.jar"]).contains("has no lib/flink-dist"));
        assert!(refusal(&["flink-dist_2.12-1.14.6.jar"]).contains("has Flink 1.14.6"));
        let both = ["flink-dist-1.20.3.jar", "flink-dist-2.3.0.jar"];
        assert!(refusal(&both).contains("mixes Flink 1.20.3 and 2.3.0"));
    }

    #[test]
    fn only_other_releases_of_flink_2_run_untested() {
        assert_eq!(["1.20.0", "2.3.1"].map(support), [Support::Tested, Support::Tested]);
        assert_eq!(["2.0.0", "2.30.0"].map(support), [Support::Untested, Support::Untested]);
        assert_eq!(["1.2.0", "3.0.0"].map(support), [Support::Refused, Support::Refused]);
    }
}
