//! The rows that only the end of a sample releases. A real topic has no such end.

use std::collections::BTreeSet;

use stormglass_api::time::END;

use crate::cluster::ClusterHost;
use crate::local_run::LocalRun;
use crate::protocol::{HostFailure, TaskAction};

/// Pauses after the last record, in which periodic watermarks come and idle timeouts expire.
const PAUSES_MS: [i64; 4] = [1_000, 1_000, 600_000, 1_000];

#[derive(Clone, Debug)]
pub struct ReleasedRows {
    pub sink: String,
    pub rows: u64,
    /// Number of all rows of the sink.
    pub all: u64,
    /// The chain of a source without watermarks, if some of the rows wait for it.
    pub stuck_source: Option<usize>,
}

/// Runs the job with sources that stay open, and then sends their final watermarks.
pub(super) fn released_rows(host: &ClusterHost) -> Result<Vec<ReleasedRows>, HostFailure> {
    let graph = &host.session.job().graph;
    let (mut partitions, mut open) = (host.partitions.clone(), BTreeSet::new());
    for partition in partitions.iter_mut().filter(|partition| partition.split.end > 0) {
        if graph.chains[partition.chain].source.as_ref().is_some_and(|source| source.is_endless) {
            partition.split.end += 1;
            open.insert(partition.chain);
        }
    }
    // Only keyed operators have timers.
    let mut operators = graph.chains.iter().flat_map(|chain| &chain.operators);
    if open.is_empty() || !operators.any(|operator| operator.is_keyed) {
        return Ok(Vec::new());
    }
    let mut run = LocalRun::read_calmly(host, &partitions)?;
    for pause in PAUSES_MS {
        run.jump_to(run.now + pause)?;
    }
    let silent = Vec::from_iter(graph.sinks.iter().map(|sink| silent_source(&run, sink.chain)));
    let (last, first): (Vec<usize>, Vec<usize>) =
        open.into_iter().partition(|chain| silent.contains(&Some(*chain)));
    let before = end_and_count(&mut run, &[])?;
    let movable = end_and_count(&mut run, &first)?;
    let all = end_and_count(&mut run, &last)?;
    let released = graph.sinks.iter().enumerate().map(|(at, sink)| ReleasedRows {
        sink: sink.name.clone(),
        rows: all[at] - before[at],
        all: all[at],
        stuck_source: silent[at].filter(|_| all[at] > movable[at]),
    });
    Ok(released.filter(|released| released.rows > 0).collect())
}

/// Sends the final watermarks of these chains. Returns the number of rows of each sink so far.
fn end_and_count(run: &mut LocalRun, sources: &[usize]) -> Result<Vec<u64>, HostFailure> {
    let tasks = Vec::from_iter(sources.iter().flat_map(|chain| run.tasks(*chain)).copied());
    run.call_each(&tasks, &TaskAction::LastWatermark)?;
    run.checkpoint()?;
    run.advance_to(run.now + 1)?;
    let mut counts = vec![0; run.session.job().graph.sinks.len()];
    run.rows.iter().for_each(|row| counts[row.sink] += 1);
    Ok(counts)
}

/// Returns a source that has sent records, if neither it nor any chain on a path from it to `chain`
/// has sent a watermark.
fn silent_source(run: &LocalRun, chain: usize) -> Option<usize> {
    let chains = &run.session.job().graph.chains;
    chains[chain].inputs.iter().find_map(|&input| {
        let (mut ended, mut sending) = (BTreeSet::new(), BTreeSet::new());
        let tasks = run.tasks(input);
        for turn in run.session.turns.iter().filter(|turn| tasks.contains(&turn.call.task)) {
            for element in turn.answer.iter().flat_map(|answer| &answer.sent) {
                match element.watermark {
                    None => sending.insert(turn.call.task),
                    Some(END) => ended.insert(turn.call.task),
                    Some(_) => return None,
                };
            }
        }
        if chains[input].source.is_some() {
            (!sending.is_subset(&ended)).then_some(input)
        } else {
            silent_source(run, input).filter(|_| ended.len() < tasks.len())
        }
    })
}
