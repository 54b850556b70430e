//! The lasting waits of the tasks of a job that stands still.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::wait::Wait;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};

/// A prime, so that the samples do not keep step with a periodic timer.
const SAMPLES: u64 = 1_999;
/// Time from which a wait is not taken for normal work.
const MIN_WAIT: Span = Span::secs(1);

/// Repeats a run. Returns each wait that all samples have had from some time until `end`, with that
/// time. The oldest is first.
pub fn lasting_until(setup: &Setup, end: Instant) -> Vec<(Instant, TaskId, Wait)> {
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
        began = waits.map(|wait| (wait, began.get(&wait).copied().unwrap_or(now))).collect();
    }
    began.retain(|_, at| end.since(*at) >= MIN_WAIT);
    let mut waits = Vec::from_iter(began.into_iter().map(|((task, wait), at)| (at, task, wait)));
    waits.sort_unstable();
    // One fetch is for all partitions of a task.
    let mut fetching = BTreeSet::new();
    waits.retain(|(_, task, wait)| !matches!(wait, Wait::Fetch { .. }) || fetching.insert(*task));
    waits
}
