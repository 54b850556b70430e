//! The rows that only the end of a sample releases. A real topic has no such end.

use std::collections::BTreeSet;

use stormglass_api::component::Record;
use stormglass_api::time::END;

use super::Diagnosis;
use super::reference::LASTING;
use crate::cluster::ClusterHost;
use crate::input::InputPartition;
use crate::local_run::LocalRun;
use crate::protocol::{HostFailure, SourceSplit, TaskAction};

/// Pauses after the last record, in which periodic watermarks come and idle timeouts expire.
const PAUSES_MS: [i64; 4] = [1_000, 1_000, 600_000, 1_000];

#[derive(Clone, Debug)]
pub struct ReleasedRows {
    pub sink: String,
    pub rows: u64,
    /// Number of all rows of the sink.
    pub all: u64,
}

/// Runs the job with sources that stay open, and then sends their final watermarks.
pub(super) fn waiting_rows(host: &ClusterHost) -> Result<Vec<Diagnosis>, HostFailure> {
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
    let mut run = read_and_pause(host, &partitions)?;
    let has_time = Vec::from_iter(graph.sinks.iter().map(|sink| has_event_time(&run, sink.chain)));
    let silent = Vec::from_iter(graph.sinks.iter().map(|sink| silent_source(&run, sink.chain)));
    let (last, first): (Vec<usize>, Vec<usize>) =
        open.iter().copied().partition(|chain| silent.contains(&Some(*chain)));
    let before = end_and_count(&mut run, &[])?;
    let movable = end_and_count(&mut run, &first)?;
    let all = end_and_count(&mut run, &last)?;
    let rows_after = |earlier: &[u64], at: usize| {
        let (sink, rows) = (graph.sinks[at].name.clone(), all[at].saturating_sub(earlier[at]));
        (rows > 0).then_some(ReleasedRows { sink, rows, all: all[at] })
    };
    let mut found = Vec::new();
    for (at, source) in silent.into_iter().enumerate() {
        found.extend(rows_after(&before, at).map(Diagnosis::Released));
        let stuck = source.zip(rows_after(&movable, at));
        found.extend(stuck.map(|(chain, rows)| Diagnosis::NoWatermarks { chain, rows }));
    }
    for chain in open {
        let spare = partitions_of_spare_tasks(host, chain);
        if spare.is_empty() {
            continue;
        }
        let mut run = read_and_pause(host, &[partitions.clone(), spare].concat())?;
        let written = end_and_count(&mut run, &[])?;
        for (at, sink) in graph.sinks.iter().enumerate() {
            if has_time[at] && !has_event_time(&run, sink.chain) {
                let stuck = rows_after(&written, at);
                found.extend(stuck.map(|rows| Diagnosis::SpareTasks { chain, rows }));
            }
        }
    }
    Ok(found)
}

fn read_and_pause(
    host: &ClusterHost,
    partitions: &[InputPartition],
) -> Result<LocalRun, HostFailure> {
    // A timer fires late in a pause, and must still find its state.
    let mut run = LocalRun::read_calmly(host, partitions, LASTING)?;
    for pause in PAUSES_MS {
        run.session.delay += pause;
        run.jump_to(run.now + pause)?;
    }
    Ok(run)
}

/// Returns an open, empty partition for each task of a source that waits for one on a cluster.
fn partitions_of_spare_tasks(host: &ClusterHost, chain: usize) -> Vec<InputPartition> {
    let reader = &host.session.job().graph.chains[chain];
    let Some(source) = reader.source.as_ref().filter(|source| source.awaits_partitions) else {
        return Vec::new();
    };
    let real = host.partitions.iter().filter(|partition| partition.chain == chain).count() as u16;
    let empty = |partition| InputPartition {
        chain,
        input: Some(0),
        split: SourceSplit { topic: source.name.clone(), partition, end: 1 },
        log: std::iter::empty::<Record>().collect(),
    };
    (real..reader.parallelism).map(empty).collect()
}

/// Whether each task that feeds a chain has sent a watermark, has ended, or has become idle.
fn has_event_time(run: &LocalRun, chain: usize) -> bool {
    let inputs = &run.session.job().graph.chains[chain].inputs;
    inputs.iter().flat_map(|input| run.tasks(*input)).all(|task| {
        let turns = run.session.turns.iter().filter(|turn| turn.call.task == *task);
        let mut sent = turns.flat_map(|turn| &turn.answer).flat_map(|answer| &answer.sent);
        sent.any(|element| element.watermark.is_some())
    })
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
