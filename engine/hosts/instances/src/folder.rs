//! The temporary folder of one run, which holds the disks of its instances.

use std::path::{Path, PathBuf};
use std::{fs, io};

use stormglass_multilang::process::temporary_folder;
use tempfile::TempDir;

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

    /// Returns the lines of a file; none if it does not exist.
    pub fn lines(&self, file: &str) -> Vec<String> {
        let bytes = fs::read(self.root().join(file)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).lines().map(String::from).collect()
    }

    /// Removes all files, but not the folder, in which a JVM works.
    pub(crate) fn clear(&self) -> io::Result<()> {
        let remove = |path: &Path| fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
        fs::read_dir(self.root())?.try_for_each(|entry| remove(&entry?.path()))
    }
}
