//! The files of an earlier revision, from the user's own `git`.

use std::path::{Path, PathBuf};
use std::process::Command;

use stormglass_format::problem::Diagnostic;
use tempfile::TempDir;

/// The repository of the working directory.
pub(super) struct Repository {
    top: PathBuf,
    /// The working directory, relative to `top`.
    prefix: PathBuf,
}

/// A copy of a revision, which is removed when it is dropped.
pub(super) struct RevisionCopy {
    folder: TempDir,
    /// The counterpart of the working directory.
    pub(super) root: PathBuf,
}

fn problem(why: impl ToString) -> Diagnostic {
    Diagnostic::new("--base", why.to_string())
}

fn output(git: &mut Command) -> Result<String, Diagnostic> {
    let output = git.output().map_err(|error| problem(format!("git does not start: {error}")))?;
    let line = |bytes| String::from_utf8_lossy(bytes).lines().next().unwrap_or("").to_string();
    match output.status.success() {
        true => Ok(line(&output.stdout)),
        false => Err(problem(format!("git fails: {}", line(&output.stderr)))),
    }
}

impl Repository {
    pub(super) fn find() -> Result<Repository, Diagnostic> {
        let ask = |option| {
            output(Command::new("git").args(["rev-parse", option])).map_err(|problem| {
                problem.help("run this inside the repository, or name the old and the new project")
            })
        };
        let top = Path::new(&ask("--show-toplevel")?).canonicalize().map_err(problem)?;
        Ok(Repository { top, prefix: ask("--show-prefix")?.into() })
    }

    /// Returns the path of a file from the top, if it lies in the repository.
    pub(super) fn inner_path(&self, file: &Path) -> Option<PathBuf> {
        Some(file.canonicalize().ok()?.strip_prefix(&self.top).ok()?.into())
    }

    /// Returns a path that leads from the root of a copy to its version of a file. A file outside
    /// the repository has only one version. Links are kept, as they can differ between versions.
    pub(super) fn portable_path(&self, file: &Path) -> PathBuf {
        match self.inner_path(file) {
            None => std::path::absolute(file).unwrap_or_else(|_| file.into()),
            Some(_) if file.is_relative() && !file.starts_with("..") => file.into(),
            Some(inner) => {
                let up = PathBuf::from_iter(self.prefix.iter().map(|_| ".."));
                Path::new(".").join(up).join(inner)
            }
        }
    }

    /// Copies a revision through an index of its own, so the repository stays as it is.
    pub(super) fn check_out(&self, revision: &str) -> Result<RevisionCopy, Diagnostic> {
        let folder = tempfile::tempdir().map_err(problem)?;
        let tree = folder.path().join("tree");
        let git = |arguments: &[&str]| {
            let mut git = Command::new("git");
            git.current_dir(&self.top).env("GIT_INDEX_FILE", folder.path().join("index"));
            output(git.args(["-c", "core.sparseRevisionCopy=false"]).args(arguments))
        };
        let commit = format!("{revision}^{{commit}}");
        let commit =
            git(&["rev-parse", "--verify", "--end-of-options", &commit]).map_err(|_| {
                problem(format!("`{revision}` is no commit of this repository"))
                    .help("name a branch, tag or commit; a shallow clone must fetch it first")
            })?;
        git(&["read-tree", &commit])?;
        git(&["checkout-index", "--all", &format!("--prefix={}/", tree.display())])?;
        let root = tree.join(&self.prefix);
        std::fs::create_dir_all(&root).map_err(problem)?;
        Ok(RevisionCopy { folder, root })
    }
}

impl RevisionCopy {
    /// Removes the random name of the copy from a message.
    pub(super) fn without_folder(&self, text: &str) -> String {
        text.replace(&format!("{}/", self.folder.path().join("tree").display()), "")
    }
}
