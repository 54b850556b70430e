//! Reads project files from the working directory, or from a checkout of another revision.

use std::collections::BTreeSet;
use std::hash::Hasher;
use std::io::{BufReader, Read};
use std::path::{Component, Path, PathBuf};
use std::sync::Mutex;

use ignore::{Walk, WalkBuilder};
use stormglass_flink::project::content::FileContent;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::is_script;
use stormglass_harness::case_file::RUNS_FOLDER;
pub(super) use stormglass_harness::command::project_file::PROJECT_FILE;
use stormglass_scenarios::catalog;

use crate::files::text::{read, unreadable};

/// Folders of tools, which are not searched.
const SKIPPED: [&str; 5] = ["node_modules", "venv", "site-packages", "dbt_packages", RUNS_FOLDER];
/// Folders with copies of the sources, which are searched only for jars.
pub(super) const BUILD_FOLDERS: [&str; 2] = ["target", "build"];
/// These folders count as build output only if they are next to one of these files.
const BUILD_FILES: [&str; 6] =
    ["pom.xml", "build.gradle", "build.gradle.kts", "build.sbt", "dbt_project.yml", "Cargo.toml"];
/// Maximum number of files and folders that a walk visits.
const MAX_ENTRIES: usize = 200_000;
/// Number of leading bytes from which a file's type is detected.
const HEAD_BYTES: u64 = 32 * 1024;

/// The folder to which paths are relative. It is empty for the working directory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checkout(pub(super) PathBuf);

/// Joins two paths, without any `.`.
pub(super) fn join(folder: impl AsRef<Path>, name: impl AsRef<Path>) -> String {
    let path = folder.as_ref().join(name);
    let parts = path.components().filter(|part| *part != Component::CurDir);
    PathBuf::from_iter(parts).display().to_string()
}

pub(super) fn parent(path: &str) -> &Path {
    Path::new(path).parent().unwrap_or(Path::new(""))
}

impl Checkout {
    /// Returns the location of a project path on disk.
    pub(super) fn real(&self, path: impl AsRef<Path>) -> PathBuf {
        Path::new(".").join(&self.0).join(path)
    }

    /// Checks that `path`, which the project in `folder` names or contains, is an ordinary file or
    /// folder inside the project's repository. An untrusted change could name a device, or link to
    /// a private file.
    pub(crate) fn confine(&self, folder: &Path, path: &str) -> Result<(), Diagnostic> {
        let [Ok(top), Ok(project), Ok(real)] =
            [Path::new(""), folder, Path::new(path)].map(|path| self.real(path).canonicalize())
        else {
            return Ok(());
        };
        let repository = project.ancestors().find(|folder| folder.join(".git").exists());
        // Without a repository, the boundary is the checkout if the project is inside it, and
        // otherwise the project's folder.
        let boundary =
            repository.unwrap_or(if project.starts_with(&top) { &top } else { &project });
        if real.starts_with(boundary) && (real.is_file() || real.is_dir()) {
            let inside = real.strip_prefix(boundary).unwrap_or(&real);
            if !inside.iter().any(|part| part == ".git") {
                return Ok(());
            }
        }
        Err(Diagnostic::new(path, "this file is outside the project's repository")
            .help("copy it there, or name it on the command line"))
    }

    /// Reads a text file. In the working directory, a missing file falls back to the built-in file
    /// of the same name.
    pub(super) fn read(&self, path: &str) -> Result<String, Diagnostic> {
        let shipped = || catalog::file(path).and_then(|file| file.into_text(path)).ok();
        read(&self.real(path)).or_else(|problem| {
            let shipped =
                shipped().filter(|_| self.0 == Path::new("") && !self.real(path).exists());
            shipped.ok_or(Diagnostic { source: path.into(), ..problem })
        })
    }

    /// Hashes a file, or those below a folder. Errors are reported when a file is loaded.
    pub(super) fn hash_contents(&self, path: &str, hasher: &mut impl Hasher) {
        let paths = self.walk(Path::new(path), &[]).unwrap_or_else(|_| vec![path.into()]);
        let paths = paths.iter().map(|path| self.real(path)).filter(|real| real.is_file());
        for file in paths.flat_map(std::fs::File::open) {
            BufReader::new(file)
                .bytes()
                .map_while(Result::ok)
                .for_each(|byte| hasher.write_u8(byte));
        }
    }

    /// Detects the type of a file from its name or its first bytes.
    pub(crate) fn content(&self, path: &str) -> FileContent {
        let (real, mut head) = (self.real(path), Vec::new());
        if is_script(path) {
            return FileContent::Sql;
        } else if real.ends_with(PROJECT_FILE) {
            return FileContent::ProjectFile;
        } else if real.is_file() {
            // A pipe can be read only once. An error is reported when the file is loaded.
            _ = std::fs::File::open(real)
                .and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
        }
        FileContent::of(&stormglass_text::preview(&head))
    }

    /// Lists the files below a folder by name. Hidden and `skipped` folders are not searched, nor
    /// links to a folder that is searched already.
    pub(crate) fn walk(&self, top: &Path, skipped: &[&str]) -> Result<Vec<String>, Diagnostic> {
        let root = self.real(top);
        let shown = |real: &Path| join(top, real.strip_prefix(&root).unwrap_or(real));
        let refusal = |folder: &Path, error: &std::io::Error| {
            unreadable(shown(folder).as_ref(), error).help("name a folder without it")
        };
        root.read_dir().map_err(|error| refusal(&root, &error))?;
        let mut files = Vec::new();
        for (count, entry) in searched_entries(&root, skipped).enumerate() {
            match entry {
                Ok(entry) if entry.path().is_file() => files.push(shown(entry.path())),
                Ok(_) => {}
                // A link that leads nowhere.
                Err(ignore::Error::WithPath { path, .. }) if !path.exists() => {}
                Err(error) => match (&error, error.io_error()) {
                    (ignore::Error::WithPath { path, .. }, Some(cause)) => {
                        return Err(refusal(path, cause));
                    }
                    (_, Some(cause)) => return Err(refusal(&root, cause)),
                    // A link to a folder above it.
                    (_, None) => {}
                },
            }
            if count >= MAX_ENTRIES {
                let message = format!("this folder has more than {MAX_ENTRIES} entries");
                let problem = Diagnostic::new(&top.display().to_string(), message);
                return Err(problem.help("name the folder of the job"));
            }
        }
        files.sort_by_cached_key(|path| (natural_key(path), path.clone()));
        Ok(files)
    }
}

/// Walks the folders below `root` that are searched, each once. `.gitignore` has no effect, because
/// jobs need files that it typically lists: jars, samples and compiled SQL.
fn searched_entries(root: &Path, build_folders: &[&str]) -> Walk {
    let build_folders = Vec::from_iter(build_folders.iter().map(ToString::to_string));
    let seen = Mutex::new(BTreeSet::from_iter(root.canonicalize()));
    let mut builder = WalkBuilder::new(root);
    builder.standard_filters(false).hidden(true).follow_links(true);
    // If several links lead to one folder, this fixed order decides under which name it is listed.
    builder.sort_by_file_name(|a, b| b.cmp(a));
    builder.filter_entry(move |entry| {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy());
        let is_build_folder = build_folders.iter().any(|folder| *folder == name)
            && BUILD_FILES.iter().any(|file| path.with_file_name(file).exists());
        // `check` writes changed copies of a job, which are no further jobs.
        if is_build_folder || SKIPPED.contains(&&*name) || name.ends_with(".remedy.sql") {
            return false;
        }
        if !path.is_dir() {
            return true;
        }
        let real = path.canonicalize().unwrap_or_else(|_| path.into());
        seen.lock().expect("the walk has one thread").insert(real)
    });
    builder.build()
}

/// Pads the numbers of a name, so that `2.sql` comes before `10.sql`.
fn natural_key(path: &str) -> Vec<u8> {
    let runs = path.as_bytes().chunk_by(|a, b| a.is_ascii_digit() && b.is_ascii_digit());
    let zeros = |run: &[u8]| if run[0].is_ascii_digit() { 20 - run.len().min(20) } else { 0 };
    runs.flat_map(|run| [vec![b'0'; zeros(run)], run.to_vec()].concat()).collect()
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_walk_lists_each_searched_file_once() {
        let folder = tempfile::tempdir().unwrap();
        let files = "pom.xml sql/10.sql sql/2.sql sql/build/a.sql target/a.sql venv/a.sql .a/a.sql";
        for file in files.split(' ') {
            let path = folder.path().join("job").join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        fs::write(folder.path().join("job/.gitignore"), "*.sql").unwrap();
        for (target, link) in [("sql", "alias"), ("..", "sql/up"), ("gone", "broken")] {
            symlink(target, folder.path().join("job").join(link)).unwrap();
        }
        let checkout = Checkout(folder.path().into());
        assert_eq!(
            checkout.walk(Path::new("./job"), &BUILD_FOLDERS).unwrap(),
            ["job/pom.xml", "job/sql/2.sql", "job/sql/10.sql", "job/sql/build/a.sql"]
        );
        assert!(checkout.walk(Path::new("job/pom.xml"), &[]).is_err());
        assert!(checkout.walk(Path::new("missing"), &[]).is_err());
    }
}
