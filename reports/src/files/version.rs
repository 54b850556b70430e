//! The commit of this binary's sources, on which a new crate can depend.

use std::path::Path;
use std::process::Command;

/// Returns the URL from which other machines can fetch the checkout of a package, and its commit.
/// `None` if the checkout has changes, its commit is not pushed to `origin`, or that is a folder.
pub fn pushed_commit(package: &Path) -> Option<(String, String)> {
    let is_clean = git(package, &["status", "--porcelain", "--untracked-files=no"])?.is_empty();
    let branches = git(package, &["branch", "--remotes", "--contains=HEAD", "--list", "origin/*"])?;
    let url = shareable_url(&git(package, &["remote", "get-url", "origin"])?)?;
    let commit = git(package, &["rev-parse", "HEAD"])?;
    (is_clean && !branches.is_empty()).then_some((url, commit))
}

/// Returns the address of a Git remote as Cargo takes it, without a token or password.
fn shareable_url(remote: &str) -> Option<String> {
    match remote.split_once("://") {
        Some(("file", _)) => None,
        Some(("ssh", _)) => Some(remote.into()),
        Some((scheme, rest)) => {
            let (authority, path) = rest.split_once('/')?;
            Some(format!("{scheme}://{}/{path}", authority.rsplit('@').next()?))
        }
        // Git's short form for SSH is `user@host:path`.
        None => {
            let (host, path) = remote.split_once(':').filter(|(host, _)| !host.contains('/'))?;
            Some(format!("ssh://{host}/{}", path.trim_start_matches('/')))
        }
    }
}

/// Runs `git` in the checkout whose root has the folder of `package`. Returns `None` if `git` is
/// missing or fails, or there is no such checkout.
fn git(package: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git.current_dir(package.parent()?).arg("--git-dir=.git").args(arguments).output();
    let output = output.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clean_and_pushed_commit_can_be_fetched() {
        let root = tempfile::tempdir().unwrap();
        let shell = |script: &str| {
            let mut sh = Command::new("sh");
            assert!(sh.args(["-ec", script]).current_dir(&root).status().unwrap().success());
            pushed_commit(&root.path().join("reports")).map(|(url, _)| url)
        };
        let commit = "git -c user.name=a -c user.email=a@example.org commit -qm first";
        assert_eq!(shell(&format!("git init -q; echo 1 > file; git add file; {commit}")), None);
        assert_eq!(shell("git remote add origin https://me:token@example.org/sg.git"), None);
        let pushed = shell("git update-ref refs/remotes/origin/main HEAD");
        assert_eq!(pushed.unwrap(), "https://example.org/sg.git");
        let over_ssh = shell("git remote set-url origin git@example.org:us/sg.git");
        assert_eq!(over_ssh.unwrap(), "ssh://git@example.org/us/sg.git");
        assert_eq!(shell("echo 2 > file"), None);
        assert_eq!(shell("echo 1 > file; git remote set-url origin /srv/sg.git"), None);
    }
}
