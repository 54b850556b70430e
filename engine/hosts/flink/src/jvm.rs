//! The pool of child JVMs that run Flink jobs.
//!
//! Each thread keeps its own JVM, which holds the tasks of its run. When the thread ends, the JVM
//! is kept for the next thread, because a warm JVM is many times faster than a new one.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "JVMs are real, and outlive runs"
)]

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::de::DeserializeOwned;
use stormglass_multilang::Secrets;
use stormglass_multilang::process::{
    ChildProcess, Framing, MAX_CALL_OUTPUT, MAX_JVM_ANSWER, PipeError, temporary_folder,
};
use stormglass_sim::time::Span;
use tempfile::TempDir;

use crate::graph::{JobGraph, JobSpec};
use crate::installation::FlinkInstallation;
use crate::job::LoadedJob;
use crate::protocol::{HostFailure, HostFailureKind, HostRequest};

const FRAMING: Framing = Framing { terminator: "\n", max_exchange_megabytes: MAX_JVM_ANSWER };
/// Time beyond the timeout in which the JVM's own watchdog can answer, and name the operator.
const WATCHDOG_TIME: Span = Span::secs(60);
/// The watchdog's limit for loading a job, as a multiple of the request timeout.
const LOAD_FACTOR: u64 = 4;
/// Number of lines of the JVM's own output that an error quotes.
const QUOTED_LINES: usize = 12;
/// Maximum number of jobs in a JVM. One that was dropped is loaded again when it is needed.
const LOADED_JOBS: usize = 16;

static IDLE: Mutex<Vec<Jvm>> = Mutex::new(Vec::new());

static HAS_BUG: AtomicBool = AtomicBool::new(false);

/// Whether a host of this process has had an internal error.
pub fn has_shown_bug() -> bool {
    HAS_BUG.load(Ordering::Relaxed)
}

thread_local! {
    static LEASE: Lease = const { Lease(Cell::new(None)) };
}

/// The JVM of a thread, between two uses.
struct Lease(Cell<Option<Jvm>>);

impl Drop for Lease {
    fn drop(&mut self) {
        idle_jvms().extend(self.0.take());
    }
}

fn idle_jvms() -> MutexGuard<'static, Vec<Jvm>> {
    IDLE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes the JVM of this thread, an idle one, or a new one.
fn acquire(flink: &Arc<FlinkInstallation>, timeout: Span) -> Result<Jvm, HostFailure> {
    let fits = |jvm: &Jvm| jvm.flink.home == flink.home && jvm.timeout == timeout;
    match LEASE.with(|lease| lease.0.take()) {
        Some(jvm) if fits(&jvm) => return Ok(jvm),
        unfit => {
            let mut idle = idle_jvms();
            idle.extend(unfit);
            if let Some(index) = idle.iter().rposition(fits) {
                return Ok(idle.remove(index));
            }
        }
    }
    Jvm::start(flink, timeout).map_err(|error| lost(format!("the JVM cannot be started: {error}")))
}

/// Runs the `main` of a new job, and leaves the JVM to the thread that needs one next.
pub(crate) fn load_graph(
    flink: &Arc<FlinkInstallation>,
    timeout: Span,
    job: u32,
    spec: &JobSpec,
) -> Result<JobGraph, HostFailure> {
    let mut jvm = acquire(flink, timeout)?;
    let graph = jvm.load(job, spec);
    // A failed `main` may have left arbitrary state in the JVM.
    if graph.is_ok() || spec.script.is_some() && !jvm.has_failed {
        idle_jvms().push(jvm);
    }
    graph
}

/// Calls `action` with the JVM of this thread, in which `jobs` are loaded. The JVM is killed after
/// any failure but an exception of a task.
///
/// # Panics
/// If `jobs` is empty.
pub fn with_jvm<T>(
    jobs: &[Arc<LoadedJob>],
    action: impl FnOnce(&mut Jvm) -> Result<T, HostFailure>,
) -> Result<T, HostFailure> {
    let newest = jobs.last().expect("a session has a job");
    let mut jvm = acquire(&newest.flink, newest.timeout)?;
    for job in jobs {
        jvm.ensure_loaded(job)?;
    }
    let result = action(&mut jvm);
    if !jvm.has_failed && !is_fatal(&result) {
        LEASE.with(|lease| lease.0.set(Some(jvm)));
    }
    result
}

/// Whether a failure makes the JVM unusable.
fn is_fatal<T>(result: &Result<T, HostFailure>) -> bool {
    result.as_ref().is_err_and(|failure| {
        !matches!(failure.kind, HostFailureKind::Exception | HostFailureKind::Refused(_))
    })
}

fn lost(message: String) -> HostFailure {
    HostFailure::new(HostFailureKind::Lost, message)
}

#[derive(Debug)]
pub struct Jvm {
    process: ChildProcess,
    /// Declared after the process, which is therefore killed before its files are removed.
    _folder: TempDir,
    flink: Arc<FlinkInstallation>,
    timeout: Span,
    /// Numbers of the loaded jobs, the least recently used first.
    jobs: Vec<u32>,
    has_failed: bool,
    /// The secrets of the loaded jobs, which an exception message might quote.
    secrets: BTreeSet<Secrets>,
    /// Id of the last call that this JVM has answered, by which a session tells whether the JVM
    /// still holds its tasks. `None` after a job was loaded.
    pub(crate) last_exchange: Option<u64>,
}

impl Jvm {
    fn start(flink: &Arc<FlinkInstallation>, timeout: Span) -> io::Result<Jvm> {
        let folder = TempDir::with_prefix_in("jvm-", temporary_folder()?)?;
        let mut command = flink.host.command();
        command.push(format!("--class-path={}", flink.host.class_path()));
        command.push(format!("-Dstormglass.max-call-output={MAX_CALL_OUTPUT}"));
        command.push("stormglass.host.Main".into());
        command.push(timeout.as_millis().to_string());
        Ok(Jvm {
            process: ChildProcess::start(&command, &BTreeMap::new(), folder.path(), FRAMING)?,
            _folder: folder,
            flink: Arc::clone(flink),
            timeout,
            jobs: Vec::new(),
            has_failed: false,
            secrets: BTreeSet::new(),
            last_exchange: None,
        })
    }

    /// Runs a job's `main` or script with its secrets revealed, and returns its graph. Unloads the
    /// least recently used job if the JVM is full.
    fn load(&mut self, job: u32, spec: &JobSpec) -> Result<JobGraph, HostFailure> {
        self.last_exchange = None;
        if self.jobs.len() == LOADED_JOBS {
            let oldest = self.jobs.remove(0);
            self.ask::<()>(&HostRequest::Unload { job: oldest })?;
        }
        let mut spec = spec.clone();
        for value in spec.arguments.iter_mut().chain(spec.options.values_mut()) {
            *value = spec.secrets.reveal(value);
        }
        self.secrets.insert(spec.secrets.clone());
        let mut graph: JobGraph = self.ask(&HostRequest::Load { job, spec: &spec })?;
        if spec.script.is_some() {
            // The prefix avoids collisions with components that are named after tables.
            graph.chains.iter_mut().for_each(|chain| chain.name.insert_str(0, "flink-"));
            graph.sinks.iter_mut().for_each(|sink| sink.name.insert_str(0, "rows-of-"));
        }
        self.jobs.push(job);
        Ok(graph)
    }

    /// Loads a job unless this JVM has it, and checks that it builds the same graph as at its first
    /// load.
    fn ensure_loaded(&mut self, job: &LoadedJob) -> Result<(), HostFailure> {
        if let Some(index) = self.jobs.iter().position(|number| *number == job.number) {
            self.jobs[index..].rotate_left(1);
            return Ok(());
        }
        if job.flink.home != self.flink.home {
            let message = format!(
                "the two jobs of an upgrade run in one JVM, but use the Flink installations {} and \
                 {}; give both the same",
                job.flink.home.display(),
                self.flink.home.display()
            );
            return Err(HostFailure::new(HostFailureKind::Unsupported, message));
        }
        let difference = match self.load(job.number, &job.spec) {
            Ok(graph) if graph == job.graph => return Ok(()),
            Ok(graph) => graph_difference(&job.graph, &graph),
            Err(failure) if failure.kind == HostFailureKind::Exception => failure.message,
            Err(failure) => return Err(failure),
        };
        let message = format!("the job is not the same in a second JVM: {difference}");
        Err(HostFailure::new(HostFailureKind::NotRepeatable, message))
    }

    /// Sends a request, and waits for its answer.
    pub fn ask<A: DeserializeOwned>(
        &mut self,
        request: &HostRequest<'_>,
    ) -> Result<A, HostFailure> {
        self.process.send(&serde_json::to_string(request).expect("all keys are strings"));
        let factor = if matches!(request, HostRequest::Load { .. }) { LOAD_FACTOR } else { 1 };
        let granted = self.timeout.0.saturating_mul(factor);
        self.process.begin_exchange(Span(granted.saturating_add(WATCHDOG_TIME.0)));
        let mut answer = self.read_answer();
        if let Err(failure) = &mut answer {
            self.conceal(failure);
        }
        self.has_failed |= is_fatal(&answer);
        if let Err(HostFailure { kind: HostFailureKind::Internal, .. }) = answer {
            HAS_BUG.store(true, Ordering::Relaxed);
        }
        // The JVM's warnings matter only for the request in which it dies.
        self.process.take_errors();
        answer
    }

    /// Redacts the secrets in a failure. [`Jvm::ask`] cannot do that for those within an answer.
    pub(crate) fn conceal(&self, failure: &mut HostFailure) {
        for secrets in &self.secrets {
            failure.message = secrets.conceal(&failure.message);
        }
    }

    /// Reads the next JSON answer. Skips the lines that the JVM itself or a native library prints.
    fn read_answer<A: DeserializeOwned>(&mut self) -> Result<A, HostFailure> {
        let mut printed = String::new();
        loop {
            match self.process.read_line() {
                Ok(line) if line.starts_with(b"{") => {
                    return serde_json::from_slice::<Result<A, HostFailure>>(line)
                        .map_err(|error| lost(format!("the JVM's answer is invalid: {error}")))?;
                }
                Ok(line) => printed += &format!("{}\n", String::from_utf8_lossy(line)),
                Err(error) => return Err(self.explain(&error, printed)),
            }
        }
    }

    /// Kills the JVM after a pipe error, and returns a failure that quotes its output.
    fn explain(&mut self, error: &PipeError, printed: String) -> HostFailure {
        let cause = match error {
            PipeError::Closed => match self.process.await_exit() {
                Some(status) => format!("the JVM has ended ({status})"),
                None => "the JVM has ended".to_string(),
            },
            PipeError::TimedOut => format!(
                "the JVM has not answered in {} of real time; the job may loop or lack memory",
                self.timeout
            ),
            PipeError::Flooded => format!(
                "the JVM has written more than {} MB in one answer; the job may emit in an \
                 endless loop",
                FRAMING.max_exchange_megabytes
            ),
        };
        self.process.kill();
        let output = printed + &self.process.take_errors();
        let mut lines = vec![cause.as_str()];
        lines.extend(output.lines().take(QUOTED_LINES));
        lost(lines.join("\n"))
    }
}

/// Explains why two loads of a job gave different graphs.
fn graph_difference(first: &JobGraph, second: &JobGraph) -> String {
    let source = first.chains.iter().zip(&second.chains).find_map(|(first, second)| {
        let (first, second) = (first.source.as_ref()?, second.source.as_ref()?);
        (first.name == second.name && first.recorded != second.recorded).then_some(&first.name)
    });
    match source {
        Some(name) => format!(
            "the source `{name}` emits different records; give it fixed ones with `--replace \
             {name} --input {name}=FILE`"
        ),
        None => {
            "`main` builds a different graph; it must depend only on its arguments and files".into()
        }
    }
}
