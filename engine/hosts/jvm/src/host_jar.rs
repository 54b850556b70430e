//! Builds the Java part of a host. Its sources are embedded in the binary, and compiled into a
//! cache on first use.
//!
//! A host is the Java program that runs the user's code in a JVM on behalf of the simulator.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "the cache is real")]

use std::fs::{self, File};
use std::path::PathBuf;
use std::{env, io};

use include_dir::{Dir, DirEntry, include_dir};
use sha2::{Digest, Sha256};
use stormglass_multilang::process::{MAX_JVM_HEAP, temporary_folder};

use crate::jdk::Jdk;
use crate::tools::{self, word};

/// A folder that is embedded in the binary. Cargo notices a changed file in it, but a new file only
/// when another one changes, too.
pub type EmbeddedFolder = Dir<'static>;
pub type EmbeddedFile = &'static include_dir::File<'static>;

pub(crate) static JAVA: EmbeddedFolder = include_dir!("$CARGO_MANIFEST_DIR/java");
static VENDOR: EmbeddedFolder = include_dir!("$CARGO_MANIFEST_DIR/vendor");
const SHARED_PACKAGES: &[&str] = &["stormglass/database", "stormglass/jvm"];
const JAR: &str = "host.jar";

/// Returns the files of `folder` that are at or below one of `paths`. The empty path selects all.
pub fn files_below(folder: &'static EmbeddedFolder, paths: &[&str]) -> Vec<EmbeddedFile> {
    let mut files = Vec::new();
    for entry in folder.entries() {
        match entry {
            DirEntry::Dir(inner) => files.extend(files_below(inner, paths)),
            DirEntry::File(file) => files.push(file),
        }
    }
    files.retain(|file| paths.iter().any(|path| file.path().starts_with(path)));
    files
}

/// The sources of a host. Its files include `MANIFEST.MF` and `jvm.options`.
#[derive(Debug)]
pub struct HostSources {
    pub files: Vec<EmbeddedFile>,
    /// Further options of `javac`.
    pub options: &'static [&'static str],
    /// The user's libraries against which it is compiled.
    pub libraries: Vec<String>,
}

/// A host, compiled for one JDK.
#[derive(Debug)]
pub struct HostJar {
    jdk: Jdk,
    sources: HostSources,
    /// The folder with the sources and the jar.
    folder: PathBuf,
}

impl HostJar {
    /// Compiles the host, unless the cache has it. Without a cache that can be written, the result
    /// lasts as long as this process.
    pub fn prepare(jdk: Jdk, mut sources: HostSources) -> io::Result<HostJar> {
        let shared = [files_below(&JAVA, SHARED_PACKAGES), files_below(&VENDOR, &[""])];
        sources.files.splice(0..0, shared.concat());
        let key = cache_key(&jdk, &sources);
        let entry =
            user_cache().and_then(|cache| CacheEntry::lock(cache.join("jvm").join(&key)).ok());
        let entry = match entry {
            Some(entry) => entry,
            None => CacheEntry::lock(temporary_folder()?.join(&key))?,
        };
        let host = HostJar { jdk, sources, folder: entry.folder.clone() };
        if !host.folder.join(JAR).is_file() {
            host.compile()?;
        }
        Ok(host)
    }

    /// Compiles the sources. The jar is renamed last, so an interrupted compilation is repeated.
    fn compile(&self) -> io::Result<()> {
        for file in &self.sources.files {
            let path = self.folder.join(file.path());
            fs::create_dir_all(path.parent().expect("it is in the folder"))?;
            fs::write(path, file.contents())?;
        }
        let class_path = self.class_path();
        let mut javac = vec!["-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none"];
        javac.extend(["-nowarn", "-Xmaxerrs", "3", "-encoding", "UTF-8", "-d", "classes"]);
        javac.extend(["-cp", &class_path]);
        javac.extend(self.sources.options);
        javac.extend(self.paths_ending_with(".java"));
        self.run_tool("javac", &javac)?;
        self.run_tool("jar", &["cfm", "new.jar", "MANIFEST.MF", "-C", "classes", "."])?;
        fs::remove_dir_all(self.folder.join("classes"))?;
        fs::rename(self.folder.join("new.jar"), self.folder.join(JAR))
    }

    fn paths_ending_with(&self, suffix: &str) -> Vec<&'static str> {
        let paths = self.sources.files.iter().filter_map(|file| file.path().to_str());
        paths.filter(|path| path.ends_with(suffix)).collect()
    }

    fn run_tool(&self, name: &str, arguments: &[&str]) -> io::Result<String> {
        tools::run(&self.jdk.tool(name), arguments, &self.folder).map_err(io::Error::other)
    }

    pub fn jar(&self) -> String {
        word(&self.folder.join(JAR))
    }

    /// Returns the paths of the host and of all libraries that it needs.
    pub fn class_path(&self) -> String {
        let host_jars = [JAR].into_iter().chain(self.paths_ending_with(".jar"));
        let host_jars = host_jars.map(|path| word(&self.folder.join(path)));
        Vec::from_iter(host_jars.chain(self.sources.libraries.iter().cloned())).join(":")
    }

    /// Returns the command that starts the JVM with the agent, up to its class path.
    pub fn command(&self) -> Vec<String> {
        vec![
            word(&self.jdk.tool("java")),
            format!("@{}", self.folder.join("jvm.options").display()),
            // By default each JVM may take a quarter of the machine. Unlike `-Xmx`, this yields to
            // the user's own options.
            format!("-XX:ErgoHeapSizeLimit={MAX_JVM_HEAP}m"),
            format!("-javaagent:{}", self.folder.join(JAR).display()),
        ]
    }
}

/// A locked folder of the cache. Other processes wait until this value is dropped.
struct CacheEntry {
    folder: PathBuf,
    _lock: File,
}

impl CacheEntry {
    fn lock(folder: PathBuf) -> io::Result<CacheEntry> {
        fs::create_dir_all(&folder)?;
        let file = File::create(folder.join("lock"))?;
        file.lock()?;
        Ok(CacheEntry { folder, _lock: file })
    }
}

/// Returns the folder of the user's cache for Stormglass, which may not exist yet.
pub fn user_cache() -> Option<PathBuf> {
    let folder =
        |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = folder("XDG_CACHE_HOME").or_else(|| Some(folder("HOME")?.join(".cache")))?;
    Some(cache.join("stormglass"))
}

/// Hashes the JDK, the sources and the library paths. The libraries' contents are left out, because
/// their names contain their versions.
fn cache_key(jdk: &Jdk, sources: &HostSources) -> String {
    let mut hash = Sha256::new();
    hash.update(format!("{}\0{}\0{:?}", jdk.home.display(), jdk.version, sources.libraries));
    for file in &sources.files {
        hash.update(format!("\0{}\0", file.path().display()));
        hash.update(file.contents());
    }
    hash.finalize().iter().take(12).map(|byte| format!("{byte:02x}")).collect()
}
