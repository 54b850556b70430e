//! Fingerprints of the files that a job reads, by which shards of different jobs are told apart.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use stormglass_sim::hash::{Mixer, checksum};

/// The extensions of source files, which can import the files beside them.
const SCRIPTS: [&str; 6] = ["py", "js", "mjs", "ts", "rb", "sh"];
/// The extensions of other files that a program runs or is configured by. Other arguments of a
/// command can be its outputs, which differ between shards.
const CODE: [&str; 6] = ["", "jar", "yaml", "yml", "properties", "toml"];
/// Number of levels below a script in which its packages are looked for.
const PACKAGE_DEPTH: u32 = 4;
/// The folders of tools.
const SKIPPED: [&str; 4] = ["__pycache__", "node_modules", "site-packages", "target"];

/// Returns a checksum of a file's contents.
///
/// # Errors
/// If the file cannot be read.
pub fn of_file(path: &Path) -> io::Result<u64> {
    const BLOCK_BYTES: u64 = 1 << 16;
    let (file, mut mixer, mut block) = (File::open(path)?, Mixer::new(), Vec::new());
    while (&file).take(BLOCK_BYTES).read_to_end(&mut block)? > 0 {
        mixer.word(checksum(&block));
        block.clear();
    }
    Ok(mixer.finish64())
}

/// Like [`of_file`], but reads only the first page if that has a build id, which the linker has
/// derived from all contents. Reading the whole program would take a fifth of a short command.
pub(crate) fn of_executable(path: &Path) -> io::Result<u64> {
    /// The type and owner of the ELF note `NT_GNU_BUILD_ID`, in little-endian order.
    const BUILD_ID_NOTE: &[u8] = b"\x03\0\0\0GNU\0";
    let mut page = Vec::new();
    File::open(path)?.take(4_096).read_to_end(&mut page)?;
    match page.windows(BUILD_ID_NOTE.len()).any(|bytes| bytes == BUILD_ID_NOTE) {
        true => Ok(checksum(&page)),
        false => of_file(path),
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let folder = Path::new(".").join(folder);
    folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the checksum of each of the files, and of each file below the folders. A pipe
/// is left out.
pub fn checksums(paths: impl IntoIterator<Item = PathBuf>) -> BTreeMap<PathBuf, u64> {
    let (mut paths, mut sums, mut seen) = (Vec::from_iter(paths), BTreeMap::new(), BTreeSet::new());
    while let Some(path) = paths.pop() {
        // Links can form a cycle, and a class path names a folder and also its jars.
        if !path
            .canonicalize()
            .is_ok_and(|real| seen.insert((real, path.file_name().map(OsString::from))))
        {
            continue;
        }
        if path.is_dir() {
            paths.extend(entries(&path));
        } else if path.is_file()
            && let Ok(sum) = of_file(&path)
        {
            sums.insert(path, sum);
        }
    }
    sums
}

/// Returns `NAME CHECKSUM` for each of the [`checksums`], in sorted order. The names have no
/// folder, which differs between machines.
pub fn of_paths(paths: impl IntoIterator<Item = PathBuf>) -> Vec<String> {
    let line = |(path, sum): (PathBuf, u64)| {
        format!("{} {sum:016x}", path.file_name().unwrap_or_default().display())
    };
    Vec::from_iter(BTreeSet::from_iter(checksums(paths).into_iter().map(line)))
}

/// Returns the files in a folder and `depth` levels below it, without those of tools.
pub(crate) fn own_files(folder: &Path, depth: u32) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in entries(folder) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_skipped = name.starts_with('.') || SKIPPED.contains(&&*name);
        if path.is_file() && !is_skipped {
            files.push(path);
        } else if !is_skipped && depth > 0 {
            files.extend(own_files(&path, depth - 1));
        }
    }
    files
}

/// Returns the files with code that the words of a command in `folder` name. A script stands for
/// all scripts of its language in and below its folder, and for all of Storm's `resources`.
pub fn code_files<'a>(words: impl IntoIterator<Item = &'a str>, folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let paths = words.into_iter().map(|word| folder.join(word));
    for path in paths.filter(|path| path.is_file() && !path.starts_with("/usr")) {
        let extension = path.extension().unwrap_or_default();
        if SCRIPTS.iter().any(|known| extension == *known) {
            let home = path.parent().unwrap_or(folder);
            let is_read =
                |file: &PathBuf| home.ends_with("resources") || file.extension() == Some(extension);
            files.extend(own_files(home, PACKAGE_DEPTH).into_iter().filter(is_read));
        } else if CODE.iter().any(|known| extension == *known) {
            files.push(path);
        }
    }
    files
}
