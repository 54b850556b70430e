//! The temporary folder of one run, which holds the disks of its instances and their output files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, io};

use regex_lite::Regex;
use stormglass_multilang::process::temporary_folder;
use tempfile::TempDir;

/// The paths that are no output: disks, and hidden and temporary files. Java uses it, too.
pub(crate) const NO_OUTPUT: &str =
    r"(?i)^(instance-\d+|storm-local)/|(^|/)(\.|tmp|tomcat)|\.(lock|lck|pid|tmp|so|dylib|jar)\b";
/// The paths of logs, whose writes never fail.
pub(crate) const LOGS: &str = r"(?i)(^|/)logs?/|\.log\b";

/// Whether a relative path is that of a log.
pub fn is_log(path: &str) -> bool {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| Regex::new(LOGS).expect("it is constant"));
    PATTERN.is_match(path)
}

#[derive(Debug)]
pub struct RunFolder {
    parent: TempDir,
    /// Whether the application works in this folder, and so gets paths that are the same in each
    /// run.
    is_relative: bool,
}

impl RunFolder {
    pub(crate) fn create(is_relative: bool) -> io::Result<RunFolder> {
        let parent = TempDir::with_prefix_in("application-", temporary_folder()?)?;
        let folder = RunFolder { parent, is_relative };
        fs::create_dir(folder.root())?;
        Ok(folder)
    }

    pub(crate) fn root(&self) -> PathBuf {
        self.parent.path().join("run")
    }

    /// Returns the path by which the application finds a file of this folder.
    pub fn path(&self, file: &str) -> String {
        if self.is_relative { file.into() } else { self.root().join(file).display().to_string() }
    }

    /// Returns the name of an instance's disk folder, which survives a restart but not a disk loss.
    pub fn disk(instance: usize) -> String {
        format!("instance-{}/disk", instance + 1)
    }

    /// Creates the disk of an instance that is not running, or empties it if it `is_lost`.
    pub fn prepare_disk(&self, instance: usize, is_lost: bool) -> io::Result<()> {
        let disk = self.root().join(RunFolder::disk(instance));
        if is_lost && disk.exists() {
            fs::remove_dir_all(&disk)?;
        }
        fs::create_dir_all(disk)
    }

    /// Returns the size of a file in bytes; 0 if there is none.
    pub fn size(&self, file: &str) -> u64 {
        fs::metadata(self.root().join(file)).map_or(0, |metadata| metadata.len())
    }

    /// Returns the size of each file that can be output, by its relative path.
    pub fn output_files(&self) -> BTreeMap<String, u64> {
        static IGNORED: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(NO_OUTPUT).expect("it is constant"));
        let (mut sizes, mut folders) = (BTreeMap::new(), vec![String::new()]);
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(self.root().join(&folder)).into_iter().flatten().flatten() {
                // This does not follow the links to the user's files.
                let Some(kind) = entry.file_type().ok().filter(|kind| !kind.is_symlink()) else {
                    continue;
                };
                let slash = if kind.is_dir() { "/" } else { "" };
                let path = format!("{folder}{}{slash}", entry.file_name().display());
                match kind.is_dir() {
                    _ if IGNORED.is_match(&path) => {}
                    true => folders.push(path),
                    false => sizes.extend(entry.metadata().map(|file| (path, file.len()))),
                }
            }
        }
        sizes
    }

    /// Returns the contents of a file; nothing if it does not exist.
    pub fn read(&self, file: &str) -> Vec<u8> {
        fs::read(self.root().join(file)).unwrap_or_default()
    }

    /// Removes all files, but not the folder, in which a JVM works.
    pub(crate) fn clear(&self) -> io::Result<()> {
        let remove = |path: &Path| fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
        fs::read_dir(self.root())?.try_for_each(|entry| remove(&entry?.path()))
    }
}
