//! System calls for pipes and process groups.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "children are real")]

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ChildStderr, ChildStdin, ChildStdout, ExitStatus};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::reaper;
pub(crate) use crate::reaper::{spawn, temporary_folder};

pub(crate) fn set_nonblocking(stdin: &ChildStdin) -> io::Result<()> {
    Ok(rustix::io::ioctl_fionbio(stdin, true)?)
}

/// Waits until one of the pipes is ready. Returns whether `stdout` and `stderr` can be read.
pub(crate) fn await_pipes(
    stdin: Option<&ChildStdin>,
    stdout: Option<&ChildStdout>,
    stderr: Option<&ChildStderr>,
    timeout: Duration,
) -> [bool; 2] {
    let pipes = [
        stdout.map(|pipe| PollFd::new(pipe, PollFlags::IN)),
        stderr.map(|pipe| PollFd::new(pipe, PollFlags::IN)),
        stdin.map(|pipe| PollFd::new(pipe, PollFlags::OUT)),
    ];
    let mut pipes: Vec<PollFd<'_>> = pipes.into_iter().flatten().collect();
    // After a signal no pipe is ready, and the caller retries.
    _ = poll(&mut pipes, Timespec::try_from(timeout).ok().as_ref());
    // Only the open pipes have an entry in `pipes`.
    let mut ready = pipes.iter().map(|pipe| !pipe.revents().is_empty());
    [stdout.is_some(), stderr.is_some()].map(|is_open| is_open && ready.next() == Some(true))
}

/// Kills the child and its process group.
pub(crate) fn kill(id: u32) {
    if let Some(pid) = Pid::from_raw(id.cast_signed()) {
        _ = kill_process_group(pid, Signal::KILL);
        _ = kill_process(pid, Signal::KILL);
    }
    reaper::forget(id);
}

pub(crate) fn signal(id: u32, signal: crate::signal::Signal) {
    let signal = match signal {
        crate::signal::Signal::Terminate => Signal::TERM,
        crate::signal::Signal::Stop => Signal::STOP,
        crate::signal::Signal::Continue => Signal::CONT,
    };
    if let Some(pid) = Pid::from_raw(id.cast_signed()) {
        _ = kill_process_group(pid, signal);
    }
}

pub(crate) fn exit_status(raw: i32) -> ExitStatus {
    ExitStatus::from_raw(raw)
}

/// Passes the far ends of three pipes to `fork`. Returns the child's id, the folder for its pid
/// file, and the near ends.
pub(crate) fn adopt(
    fork: impl FnOnce([i32; 3]) -> Option<u32>,
) -> Option<(u32, PathBuf, (ChildStdin, ChildStdout, ChildStderr))> {
    let pipe = || io::pipe().ok().map(|(from, to)| (OwnedFd::from(from), OwnedFd::from(to)));
    let ((input, stdin), (stdout, output), (stderr, errors)) = (pipe()?, pipe()?, pipe()?);
    let id = fork([&input, &output, &errors].map(AsRawFd::as_raw_fd))?;
    Some((id, reaper::watch(id).ok()?, (stdin.into(), stdout.into(), stderr.into())))
}
