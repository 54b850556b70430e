//! Checks out an earlier revision of a project, using the installed `git`.

use std::path::{Component, Path, PathBuf};
use std::process::Command;

use stormglass_format::problem::Diagnostic;
use tempfile::TempDir;

pub(super) struct Repository {
    /// The top-level directory of the repository.
    top: PathBuf,
    /// The working directory, which can lie outside the repository.
    here: PathBuf,
}

/// A copy of a revision, which is removed when it is dropped.
pub(super) struct RevisionCopy {
    _folder: TempDir,
    /// The directory in the copy that corresponds to the top level of the repository.
    tree: PathBuf,
    /// The directory in the copy that corresponds to the working directory.
    pub(super) root: PathBuf,
}

fn problem(why: impl ToString) -> Diagnostic {
    Diagnostic::new("--base", why.to_string())
}

fn without_root(path: &Path) -> PathBuf {
    path.components().filter(|part| matches!(part, Component::Normal(_))).collect()
}

/// Runs a git command, and returns the first line of its output.
fn output(git: &mut Command) -> Result<String, Diagnostic> {
    let output = git.output().map_err(|error| problem(format!("git does not start: {error}")))?;
    let line = |bytes| String::from_utf8_lossy(bytes).lines().next().unwrap_or("").to_string();
    match output.status.success() {
        true => Ok(line(&output.stdout)),
        false => Err(problem(format!("git fails: {}", line(&output.stderr)))),
    }
}

impl Repository {
    pub(super) fn of_project(name: &str) -> Result<Repository, Diagnostic> {
        let real = |path: &str| {
            Path::new(path).canonicalize().map_err(|error| problem(format!("{path}: {error}")))
        };
        let project = real(name)?;
        let folder = project.ancestors().find(|path| path.is_dir()).unwrap_or(&project);
        let top =
            output(Command::new("git").current_dir(folder).args(["rev-parse", "--show-toplevel"]));
        let top = top.map_err(|problem| problem.help("name the old and the new project"))?;
        Ok(Repository { top: real(&top)?, here: real(".")? })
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
            Some(_) if file.is_relative() => file.into(),
            Some(inner) => {
                let up = PathBuf::from_iter(without_root(&self.here).iter().map(|_| ".."));
                up.join(without_root(&self.top)).join(inner)
            }
        }
    }

    /// Copies a revision through an index of its own, so the repository stays as it is.
    pub(super) fn check_out(&self, revision: &str) -> Result<RevisionCopy, Diagnostic> {
        let folder = tempfile::tempdir().map_err(problem)?;
        // The copy mirrors absolute paths below a temporary folder, so that relative paths from the
        // working directory stay valid.
        let [tree, root] =
            [&self.top, &self.here].map(|path| folder.path().join("tree").join(without_root(path)));
        let git = |arguments: &[&str]| {
            let mut git = Command::new("git");
            git.current_dir(&self.top).env("GIT_INDEX_FILE", folder.path().join("index"));
            output(git.args(["-c", "core.sparseCheckout=false"]).args(arguments))
        };
        let commit = format!("{revision}^{{commit}}");
        let commit =
            git(&["rev-parse", "--verify", "--end-of-options", &commit]).map_err(|_| {
                problem(format!("`{revision}` is not a commit in this repository"))
                    .help("name a branch, tag or commit; a shallow clone must fetch it first")
            })?;
        git(&["read-tree", &commit])?;
        git(&["checkout-index", "--all", &format!("--prefix={}/", tree.display())])?;
        // The project loader recognizes the repository root by this entry.
        std::fs::create_dir_all(tree.join(".git")).map_err(problem)?;
        std::fs::create_dir_all(&root).map_err(problem)?;
        Ok(RevisionCopy { _folder: folder, tree, root })
    }
}

impl RevisionCopy {
    /// Removes the random name of the copy from a message.
    pub(super) fn without_folder(&self, text: &str) -> String {
        text.replace(&format!("{}/", self.tree.display()), "")
            .replace(&format!("{}/", self.root.display()), "")
    }
}
