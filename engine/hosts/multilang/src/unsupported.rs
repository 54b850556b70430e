//! Replaces `unix` on systems without process groups and `poll` for pipes: no child starts.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "children are real")]

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus};
use std::time::Duration;

pub(crate) fn spawn(_: &mut Command) -> io::Result<(Child, PathBuf)> {
    Err(ErrorKind::Unsupported.into())
}

pub(crate) fn temporary_folder() -> io::Result<PathBuf> {
    Err(ErrorKind::Unsupported.into())
}

pub(crate) fn set_nonblocking(_: &ChildStdin) -> io::Result<()> {
    unreachable!("no child starts")
}

pub(crate) fn await_pipes(
    _: Option<&ChildStdin>,
    _: Option<&ChildStdout>,
    _: Option<&ChildStderr>,
    _: Duration,
) -> [bool; 2] {
    unreachable!("no child starts")
}

pub(crate) fn kill(_: u32) {
    unreachable!("no child starts")
}

pub(crate) fn signal(_: u32, _: crate::signal::Signal) {
    unreachable!("no child starts")
}

pub(crate) fn exit_status(_: i32) -> ExitStatus {
    unreachable!("no child starts")
}

pub(crate) fn adopt(
    _: impl FnOnce([i32; 3]) -> Option<u32>,
) -> Option<(u32, PathBuf, (ChildStdin, ChildStdout, ChildStderr))> {
    None
}
