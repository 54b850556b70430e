//! Version of this program.

use std::path::{Path, PathBuf};

/// Number of hex digits of the commit hash that are shown.
const COMMIT_DIGITS: usize = 12;

/// Returns the program's name, version and, if known, commit: `stormglass 0.1.0, commit
/// 5812b61d3c0a`.
///
/// The commit is known if `STORMGLASS_COMMIT` was set at build time, or if Cargo runs the program
/// from a checkout. No build script looks it up, because that would force a rebuild after every
/// commit.
pub fn program() -> String {
    let version = concat!("stormglass ", env!("CARGO_PKG_VERSION"));
    match commit() {
        Some(commit) => format!("{version}, commit {commit}"),
        None => version.to_string(),
    }
}

fn commit() -> Option<String> {
    let from_build = option_env!("STORMGLASS_COMMIT").map(str::to_string);
    let commit = from_build.or_else(|| {
        // Cargo sets this variable for the programs that it runs.
        std::env::var_os("CARGO_MANIFEST_DIR")?;
        head_commit(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.git"))
    })?;
    let digits = commit.get(..COMMIT_DIGITS).unwrap_or(&commit);
    digits.chars().all(|c| c.is_ascii_hexdigit()).then(|| digits.to_string())
}

/// Reads the checked-out commit from the `.git` directory.
pub(crate) fn head_commit(git: &Path) -> Option<String> {
    let read = |path: PathBuf| std::fs::read_to_string(path).ok();
    // In a linked worktree, `.git` is a file that names the real directory.
    let folder = match read(git.to_path_buf()) {
        Some(text) => PathBuf::from(text.strip_prefix("gitdir:")?.trim()),
        None => git.to_path_buf(),
    };
    let head = read(folder.join("HEAD"))?;
    let Some(name) = head.strip_prefix("ref:").map(str::trim) else {
        return Some(head.trim().to_string());
    };
    let common =
        read(folder.join("commondir")).map_or(folder.clone(), |dir| folder.join(dir.trim()));
    let loose = [&folder, &common].into_iter().find_map(|dir| read(dir.join(name)));
    loose.map(|commit| commit.trim().to_string()).or_else(|| {
        let packed = read(common.join("packed-refs"))?;
        let line = packed.lines().find(|line| line.ends_with(&format!(" {name}")))?;
        line.split(' ').next().map(str::to_string)
    })
}
