//! Finds rows that are emitted only because the sample input ends. A real topic never ends, so in
//! production these rows would wait for a watermark.
//!
//! A source is *silent* if it emits records but no watermark. A *spare* task is a source task
//! without a partition, which holds the watermark back.

use std::collections::BTreeSet;

use stormglass_api::component::Record;
use stormglass_api::time::END;

use super::Diagnosis;
use super::reference::WITHOUT_TTL;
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
            // The source waits for a record that never comes.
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
    // Count each sink's rows three times: with all sources open, after the final watermarks of the
    // sources that are not silent, and after those of the silent ones.
    let (silent_sources, other_sources): (Vec<usize>, Vec<usize>) =
        open.iter().copied().partition(|chain| silent.contains(&Some(*chain)));
    let while_open = end_and_count(&mut run, &[])?;
    let without_silent = end_and_count(&mut run, &other_sources)?;
    let all = end_and_count(&mut run, &silent_sources)?;
    let rows_after = |earlier: &[u64], index: usize| {
        let (sink, rows) =
            (graph.sinks[index].name.clone(), all[index].saturating_sub(earlier[index]));
        (rows > 0).then_some(ReleasedRows { sink, rows, all: all[index] })
    };
    let mut findings = Vec::new();
    for (index, source) in silent.into_iter().enumerate() {
        findings.extend(rows_after(&while_open, index).map(Diagnosis::Released));
        let stuck = source.zip(rows_after(&without_silent, index));
        findings.extend(stuck.map(|(chain, rows)| Diagnosis::NoWatermarks { chain, rows }));
    }
    // Repeat the run with each source's spare tasks, to see whether they stop a sink's event time.
    for chain in open {
        let spare = partitions_of_spare_tasks(host, chain);
        if spare.is_empty() {
            continue;
        }
        let mut run = read_and_pause(host, &[partitions.clone(), spare].concat())?;
        let written = end_and_count(&mut run, &[])?;
        for (index, sink) in graph.sinks.iter().enumerate() {
            if has_time[index] && !has_event_time(&run, sink.chain) {
                let stuck = rows_after(&written, index);
                findings.extend(stuck.map(|rows| Diagnosis::SpareTasks { chain, rows }));
            }
        }
    }
    Ok(findings)
}

/// Reads all records without faults, and then lets the `PAUSES_MS` pass.
fn read_and_pause(
    host: &ClusterHost,
    partitions: &[InputPartition],
) -> Result<LocalRun, HostFailure> {
    // A timer fires late in a pause, and must still find its state.
    let mut run = LocalRun::read_without_faults(host, partitions, WITHOUT_TTL)?;
    for pause in PAUSES_MS {
        run.session.delay += pause;
        run.jump_to(run.now + pause)?;
    }
    Ok(run)
}

/// Returns an open, empty partition for each source task that would have no partition, and would
/// stay active, on a cluster.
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
        let exchanges = run.session.exchanges.iter().filter(|exchange| exchange.call.task == *task);
        let mut sent =
            exchanges.flat_map(|exchange| &exchange.answer).flat_map(|answer| &answer.sent);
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
        for exchange in
            run.session.exchanges.iter().filter(|exchange| tasks.contains(&exchange.call.task))
        {
            for element in exchange.answer.iter().flat_map(|answer| &answer.sent) {
                match element.watermark {
                    None => sending.insert(exchange.call.task),
                    Some(END) => ended.insert(exchange.call.task),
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
