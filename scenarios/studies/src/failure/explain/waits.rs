//! Explains a stall, by finding what each task has been waiting for without interruption.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::wait::Wait;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};

/// Number of samples. It is prime, to avoid aliasing with periodic timers.
const SAMPLES: u64 = 1_999;
/// Minimum duration of a wait that does not count as normal work.
const MIN_WAIT: Span = Span::secs(1);

/// Repeats a run, and returns each wait that lasts without interruption until `end`, with its start
/// time. The oldest comes first.
pub fn unbroken_until(setup: &Setup, end: Instant) -> Vec<(Instant, TaskId, Wait)> {
    let mut run = super::unrecorded(setup.clone());
    let log = setup.read_input();
    let mut began = BTreeMap::<(TaskId, Wait), Instant>::new();
    for sample in 1..SAMPLES {
        let now = Instant::ZERO + end.since(Instant::ZERO).scale(sample, SAMPLES);
        run.advance(now);
        let waits = run.waits().into_iter().filter(|(_, wait)| match wait {
            // A service holds a fetch until it has a record.
            Wait::Fetch { next: Some(next) } => {
                next.offset() < log.partitions[usize::from(next.partition().0)].end_at(now)
            }
            _ => true,
        });
        // A wait keeps its start time only if every sample since then has shown it.
        began = waits.map(|wait| (wait, began.get(&wait).copied().unwrap_or(now))).collect();
    }
    began.retain(|_, at| end.since(*at) >= MIN_WAIT);
    let mut waits = Vec::from_iter(began.into_iter().map(|((task, wait), at)| (at, task, wait)));
    waits.sort_unstable();
    // One fetch is for all partitions of a task, so keep only the oldest per task.
    let mut fetching = BTreeSet::new();
    waits.retain(|(_, task, wait)| !matches!(wait, Wait::Fetch { .. }) || fetching.insert(*task));
    waits
}
