//! Ends the children that are alive when this process ends, even by `SIGKILL`.
//!
//! A shell receives the list of their process groups after each change. When its input closes, it
//! kills the last list.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "children are real")]

use std::collections::BTreeSet;
use std::io::{self, Write};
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
        let pid_dir = tempfile::Builder::new().prefix("stormglass-").tempdir()?;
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

    fn publish(&mut self) {
        let line: String = self.groups.iter().map(|group| format!("{group} ")).collect();
        if let Some(input) = &mut self.shell.stdin {
            // Without the shell, children still end with their tasks.
            _ = input.write_all((line + "\n").as_bytes());
        }
    }
}

/// Starts a child in a process group of its own. Also returns the folder for its pid file.
pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, PathBuf)> {
    let mut slot = REAPER.lock().unwrap_or_else(PoisonError::into_inner);
    let reaper = match &mut *slot {
        Some(reaper) => reaper,
        None => slot.insert(Reaper::start()?),
    };
    let child = command.process_group(0).spawn()?;
    reaper.groups.insert(child.id());
    reaper.publish();
    Ok((child, reaper.pid_dir.clone()))
}

pub(crate) fn forget(child: &Child) {
    if let Some(reaper) = &mut *REAPER.lock().unwrap_or_else(PoisonError::into_inner) {
        reaper.groups.remove(&child.id());
        reaper.publish();
        _ = std::fs::remove_file(reaper.pid_dir.join(child.id().to_string()));
    }
}
