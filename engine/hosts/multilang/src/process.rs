//! A child process with its pipes. Each exchange is limited in real time and in output size.
//!
//! An exchange is one request and its answers: it starts at `begin_exchange`, which sets the
//! limits.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "children are real")]

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use stormglass_sim::time::Span;

pub use crate::signal::Signal;
#[cfg(unix)]
use crate::unix as system;
#[cfg(not(unix))]
use crate::unsupported as system;

stormglass_sim::limits! {
    /// The output of a spout, a bolt or a function in another language for one request.
    MAX_SUBPROCESS_ANSWER: usize = 8, "MB", JobError;
    /// The output of a jar while the virtual clock stands still.
    MAX_JVM_ANSWER: usize = 512, "MB", Inconclusive;
    /// The output of a task of Flink for one record, watermark or timer.
    MAX_CALL_OUTPUT: usize = 2_000_000, "records", Inconclusive;
    /// The heap of the JVM that runs a jar. `-Xmx` in `JAVA_TOOL_OPTIONS` replaces this limit.
    MAX_JVM_HEAP: usize = 2_048, "MiB", Inconclusive;
    /// One line that an application prints.
    MAX_PRINTED_LINE: usize = 16, "MB", Inconclusive;
}

/// Time for which a child that has closed its output may still write its error.
const EXIT_TIME: Span = Span::secs(1);

/// The reason why no line could be read.
#[derive(Debug)]
pub enum PipeError {
    Closed,
    TimedOut,
    Flooded,
}

/// The rules of a protocol for the bytes on the pipes.
#[derive(Clone, Copy, Debug)]
pub struct Framing {
    /// Follows each message to the child.
    pub terminator: &'static str,
    /// Maximum output of one exchange, on both pipes together, and maximum size of a line.
    pub max_exchange_megabytes: usize,
}

/// A process that has forked a child for this one.
pub(crate) trait Parent: std::fmt::Debug + Send + Sync {
    /// Waits for the end of the child, and returns the status of `waitpid`.
    fn wait(&self, id: u32) -> Option<i32>;
}

#[derive(Debug)]
enum ProcessState {
    Spawned(Child),
    Forked(Box<dyn Parent>),
    Ended(Option<ExitStatus>),
}

/// A child that is killed, with its descendants, when it is dropped or this process ends.
#[derive(Debug)]
pub struct ChildProcess {
    pub(crate) id: u32,
    state: ProcessState,
    framing: Framing,
    pub(crate) pid_dir: PathBuf,
    stdin: ChildStdin,
    /// `None` once it is closed, like `stderr`.
    stdout: Option<ChildStdout>,
    stderr: Option<ChildStderr>,
    unsent: Vec<u8>,
    output: Vec<u8>,
    /// Number of bytes of `output` that were returned as lines.
    consumed: usize,
    /// The end of the output that has been searched for a line end. Searching a long line again
    /// would use up the time of a short exchange.
    searched: usize,
    pub(crate) errors: Vec<u8>,
    deadline: Instant,
    exchange_bytes: usize,
}

/// Returns a private folder that is removed when this process ends, even by `SIGKILL`.
pub fn temporary_folder() -> io::Result<PathBuf> {
    system::temporary_folder()
}

/// Appends the waiting bytes of a pipe, and returns their number.
fn read_into(pipe: &mut Option<impl Read>, buffer: &mut Vec<u8>) -> usize {
    let mut chunk = [0; 4096];
    match pipe.as_mut().map(|pipe| pipe.read(&mut chunk)) {
        Some(Ok(count @ 1..)) => {
            buffer.extend_from_slice(&chunk[..count]);
            return count;
        }
        Some(Err(error)) if error.kind() == ErrorKind::Interrupted => {}
        _ => *pipe = None,
    }
    0
}

impl ChildProcess {
    pub fn start(
        words: &[String],
        env: &BTreeMap<String, String>,
        folder: &Path,
        framing: Framing,
    ) -> io::Result<ChildProcess> {
        let (name, arguments) = words.split_first().ok_or(ErrorKind::InvalidInput)?;
        let mut command = Command::new(name);
        command.args(arguments).envs(env).current_dir(Path::new(".").join(folder));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (mut child, pid_dir) = system::spawn(&mut command)?;
        let pipes = (
            child.stdin.take().expect("it is piped"),
            child.stdout.take().expect("it is piped"),
            child.stderr.take().expect("it is piped"),
        );
        ChildProcess::new(child.id(), ProcessState::Spawned(child), pid_dir, pipes, framing)
    }

    /// Takes over a child of `parent`. `fork` receives the descriptors for its standard streams,
    /// and returns its id, which is also that of its process group.
    pub(crate) fn adopt(
        parent: Box<dyn Parent>,
        fork: impl FnOnce([i32; 3]) -> Option<u32>,
        framing: Framing,
    ) -> Option<ChildProcess> {
        let (id, pid_dir, pipes) = system::adopt(fork)?;
        ChildProcess::new(id, ProcessState::Forked(parent), pid_dir, pipes, framing).ok()
    }

    fn new(
        id: u32,
        state: ProcessState,
        pid_dir: PathBuf,
        (stdin, stdout, stderr): (ChildStdin, ChildStdout, ChildStderr),
        framing: Framing,
    ) -> io::Result<ChildProcess> {
        let process = ChildProcess {
            id,
            state,
            stdin,
            stdout: Some(stdout),
            stderr: Some(stderr),
            framing,
            pid_dir,
            unsent: Vec::new(),
            output: Vec::new(),
            consumed: 0,
            searched: 0,
            errors: Vec::new(),
            deadline: Instant::now(),
            exchange_bytes: 0,
        };
        system::set_nonblocking(&process.stdin)?;
        Ok(process)
    }

    /// Resets the time and output limits.
    pub fn begin_exchange(&mut self, timeout: Span) {
        (self.deadline, self.exchange_bytes) =
            (Instant::now() + Duration::from_nanos(timeout.0), 0);
    }

    /// Queues a message. It is written while the answer is awaited, so a full pipe cannot block.
    pub fn send(&mut self, message: &str) {
        self.unsent.extend_from_slice(message.as_bytes());
        self.unsent.extend_from_slice(self.framing.terminator.as_bytes());
    }

    /// Returns the next line of standard output, without surrounding white space.
    pub fn read_line(&mut self) -> Result<&[u8], PipeError> {
        loop {
            if let Some(newline) =
                self.output[self.searched..].iter().position(|byte| *byte == b'\n')
            {
                self.searched += newline + 1;
                let start = std::mem::replace(&mut self.consumed, self.searched);
                return Ok(self.output[start..self.consumed].trim_ascii());
            }
            self.output.drain(..std::mem::take(&mut self.consumed));
            self.searched = self.output.len();
            self.stdout.as_ref().ok_or(PipeError::Closed)?;
            self.transfer()?;
        }
    }

    /// Writes as much as fits, waits for a pipe, and reads from it.
    fn transfer(&mut self) -> Result<(), PipeError> {
        if !self.unsent.is_empty() {
            match self.stdin.write(&self.unsent) {
                Ok(count) => drop(self.unsent.drain(..count)),
                // The output shows why the child has ended.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => self.unsent.clear(),
                Err(_) => {}
            }
        }
        let left =
            self.deadline.checked_duration_since(Instant::now()).ok_or(PipeError::TimedOut)?;
        let stdin = (!self.unsent.is_empty()).then_some(&self.stdin);
        let [has_output, has_errors] =
            system::await_pipes(stdin, self.stdout.as_ref(), self.stderr.as_ref(), left);
        if has_output {
            self.exchange_bytes += read_into(&mut self.stdout, &mut self.output);
        }
        if has_errors {
            self.exchange_bytes += read_into(&mut self.stderr, &mut self.errors);
        }
        // A line can grow over many exchanges.
        let bytes = self.exchange_bytes.max(self.unread().len());
        if bytes > self.framing.max_exchange_megabytes * 1_000_000 {
            Err(PipeError::Flooded)
        } else {
            Ok(())
        }
    }

    /// Takes the text that has arrived on standard error.
    pub fn take_errors(&mut self) -> String {
        String::from_utf8_lossy(&std::mem::take(&mut self.errors)).into_owned()
    }

    /// Returns the standard output after the last line.
    pub fn unread(&self) -> &[u8] {
        &self.output[self.consumed..]
    }

    /// Reads the last errors of a child that has closed its output, and returns its exit status.
    pub fn await_exit(&mut self) -> Option<ExitStatus> {
        self.begin_exchange(EXIT_TIME);
        while self.stderr.is_some() && self.transfer().is_ok() {}
        self.kill()
    }

    /// Sends a signal to the child and its descendants, unless it has ended.
    pub fn signal(&self, signal: Signal) {
        if !matches!(self.state, ProcessState::Ended(_)) {
            system::signal(self.id, signal);
        }
    }

    /// Kills the child and its descendants. The id of the group is reserved until the wait.
    pub fn kill(&mut self) -> Option<ExitStatus> {
        let status = match &mut self.state {
            ProcessState::Spawned(child) => {
                system::kill(self.id);
                child.wait().ok()
            }
            ProcessState::Forked(parent) => {
                system::kill(self.id);
                parent.wait(self.id).map(system::exit_status)
            }
            ProcessState::Ended(status) => *status,
        };
        self.state = ProcessState::Ended(status);
        status
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
    }
}
