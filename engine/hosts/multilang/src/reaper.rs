//! Kills the child processes that are still alive when this process ends, even by `SIGKILL`.
//!
//! A helper shell receives the list of their process groups after each change. When its input
//! closes, it kills the groups of the last list.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "children are real")]

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};

const SCRIPT: &str = r#"trap '' HUP INT TERM
while read -r line; do groups=$line; done
for group in $groups; do kill -s KILL -- "-$group"; done
rm -rf "$0""#;

struct Reaper {
    shell: Child,
    groups: BTreeSet<u32>,
    pid_dir: PathBuf,
}

static REAPER: Mutex<Option<Reaper>> = Mutex::new(None);

impl Reaper {
    fn start() -> io::Result<Reaper> {
        let pid_dir = tempfile::Builder::new()
            .prefix("stormglass-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;
        let shell = Command::new("/bin/sh")
            .args(["-c", SCRIPT])
            .arg(pid_dir.path())
            .env_remove("groups")
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Reaper { shell, groups: BTreeSet::new(), pid_dir: pid_dir.keep() })
    }

    fn watch(&mut self, group: u32) -> PathBuf {
        self.groups.insert(group);
        self.publish();
        self.pid_dir.clone()
    }

    /// Sends the current list of process groups to the shell.
    fn publish(&mut self) {
        let line: String = self.groups.iter().map(|group| format!("{group} ")).collect();
        if let Some(input) = &mut self.shell.stdin {
            // Without the shell, children still end with their tasks.
            _ = input.write_all((line + "\n").as_bytes());
        }
    }
}

fn with_reaper<T>(action: impl FnOnce(&mut Reaper) -> io::Result<T>) -> io::Result<T> {
    let mut slot = REAPER.lock().unwrap_or_else(PoisonError::into_inner);
    match &mut *slot {
        Some(reaper) => action(reaper),
        None => action(slot.insert(Reaper::start()?)),
    }
}

pub(crate) fn temporary_folder() -> io::Result<PathBuf> {
    with_reaper(|reaper| Ok(reaper.pid_dir.clone()))
}

/// Starts a child in a process group of its own. Also returns the folder for its pid file.
pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, PathBuf)> {
    with_reaper(|reaper| {
        let child = command.process_group(0).spawn()?;
        let pid_dir = reaper.watch(child.id());
        Ok((child, pid_dir))
    })
}

/// Adds a process group that another process has started. Returns the folder for its pid file.
pub(crate) fn watch(group: u32) -> io::Result<PathBuf> {
    with_reaper(|reaper| Ok(reaper.watch(group)))
}

/// Removes a process group that has been killed, and its pid file.
pub(crate) fn forget(group: u32) {
    if let Some(reaper) = &mut *REAPER.lock().unwrap_or_else(PoisonError::into_inner) {
        reaper.groups.remove(&group);
        reaper.publish();
        _ = std::fs::remove_file(reaper.pid_dir.join(group.to_string()));
    }
}
