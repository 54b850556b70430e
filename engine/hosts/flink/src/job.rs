//! A Flink job that has been loaded: its `main` has run, or its script has been planned.

#![allow(clippy::disallowed_types, reason = "the runs of a campaign share their job")]

use std::fmt;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use stormglass_sim::time::Span;

use crate::graph::{JobGraph, JobSpec};
use crate::installation::FlinkInstallation;
use crate::jvm;
use crate::protocol::HostFailure;

static LOADED: Mutex<Vec<Arc<LoadedJob>>> = Mutex::new(Vec::new());
static NUMBERS: AtomicU32 = AtomicU32::new(0);

pub struct LoadedJob {
    /// Names the job in requests. It depends on the jobs that this process has loaded before.
    pub number: u32,
    pub spec: JobSpec,
    pub graph: JobGraph,
    pub flink: Arc<FlinkInstallation>,
    /// Maximum real time of a request.
    pub timeout: Span,
}

impl LoadedJob {
    /// Runs the job's `main` or plans its script in a JVM, unless this process has its graph.
    pub fn load(
        flink: Arc<FlinkInstallation>,
        spec: JobSpec,
        timeout: Span,
    ) -> Result<Arc<LoadedJob>, HostFailure> {
        let lock = || LOADED.lock().unwrap_or_else(PoisonError::into_inner);
        let is_same = |job: &&Arc<LoadedJob>| {
            job.flink.home == flink.home && job.spec == spec && job.timeout == timeout
        };
        if let Some(job) = lock().iter().find(is_same) {
            return Ok(Arc::clone(job));
        }
        let number = NUMBERS.fetch_add(1, Ordering::Relaxed);
        let graph = jvm::load_graph(&flink, timeout, number, &spec)?;
        let mut loaded = lock();
        // Another thread may have been faster.
        if let Some(job) = loaded.iter().find(is_same) {
            return Ok(Arc::clone(job));
        }
        let job = Arc::new(LoadedJob { number, spec, graph, flink, timeout });
        loaded.push(Arc::clone(&job));
        Ok(job)
    }
}

impl fmt::Debug for LoadedJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LoadedJob").field(&self.graph.name).finish()
    }
}
