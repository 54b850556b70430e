//! Surveys a jar for `import jar`. Fault-free trial runs find the connectors that need stubs, and
//! the generated sample input that reaches the most operators.
//!
//! A *trial* runs the job in one process on a candidate sample, and its *reach* measures how far
//! the records get. A *form* is the list of values for one source in one guessed format. *Probes*
//! are marked records that reveal which fields the job reads.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_sim::time::Span;

use crate::graph::JobSpec;
use crate::input::{EPOCH, InputPartition};
use crate::installation::FlinkInstallation;
use crate::job::LoadedJob;
use crate::jvm::with_jvm;
use crate::local_run::LocalRun;
use crate::protocol::{
    HostFailure, HostFailureKind, HostRequest, SessionMode, SourceRecord, SourceSplit, TaskAction,
};

/// Number of keys in a sample, which are used round-robin.
pub const KEYS: usize = 5;
/// Number of records with which each candidate format is tried.
const TRIED_RECORDS: usize = 60;
/// Maximum number of samples that are tried with real sinks. A table may reject a timestamp or a
/// large number.
const TRIED_CHOICES: usize = 8;
/// Maximum number of ids that are tried as the primary key of a table.
const TRIED_IDS: usize = 5;
/// Maximum number of rounds of probes. A job that fails on a missing field shows one per round.
const MAX_ROUNDS: usize = 100;

/// By source, its values in Base64, or the first exception if the job fails on each guess.
pub type Samples = BTreeMap<String, Result<Vec<String>, HostFailure>>;

#[derive(Debug)]
pub struct Survey {
    pub job: Arc<LoadedJob>,
    /// The sources and sinks that it has replaced, each with its failure.
    pub replaced: BTreeMap<String, HostFailure>,
    pub samples: Samples,
    /// The number of rows of each sink, or a failure that no stub avoids.
    pub rows: Result<Vec<usize>, HostFailure>,
}

impl Survey {
    fn failure_of_sink(&self) -> Option<&HostFailure> {
        let failure = self.rows.as_ref().err()?;
        real_sinks(&self.job)
            .any(|sink| failure.connector.as_ref() == Some(sink))
            .then_some(failure)
    }
}

/// Surveys a job. `on_step` gets a sentence before each long step.
///
/// # Errors
/// If the job cannot be loaded.
pub fn survey(
    flink: &Arc<FlinkInstallation>,
    mut spec: JobSpec,
    timeout: Span,
    on_step: &dyn Fn(&str),
) -> Result<Survey, HostFailure> {
    let load = |spec: &JobSpec| LoadedJob::load(Arc::clone(flink), spec.clone(), timeout);
    let (mut replaced, mut choices) = (BTreeMap::new(), BTreeMap::new());
    loop {
        // Each round surveys the job. If a connector fails, the next round replaces it with a stub.
        let result = load(&spec).and_then(|job| {
            // Samples are chosen on an instrumented copy of the job with stubs for all real sinks,
            // and then tried on the job itself.
            let mut stubbed = JobSpec { is_watched: true, ..spec.clone() };
            stubbed.replaced.extend(real_sinks(&job).cloned());
            let try_with = |unique_id| {
                let choice = match choices.entry(unique_id) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => {
                        new.insert(best_samples(&load(&stubbed)?, unique_id, on_step))
                    }
                };
                let (samples, rows) = match choice.clone() {
                    Ok(candidates) => try_in_full(&job, candidates),
                    Err(failure) => (Samples::new(), Err(failure)),
                };
                Ok(Survey { job: Arc::clone(&job), replaced: replaced.clone(), samples, rows })
            };
            try_unique_ids(try_with, on_step)
        });
        let Some(failure) = result.as_ref().map_or_else(Some, Survey::failure_of_sink) else {
            return result;
        };
        let Some(name) =
            failure.connector.as_ref().filter(|connector| !spec.replaced.contains(connector))
        else {
            return result;
        };
        on_step(&format!("{name} cannot run here; trying a stub"));
        spec.replaced.push(name.clone());
        replaced.insert(name.clone(), failure.clone());
    }
}

/// Retries with one unique id field after another. Ids normally repeat, so that a job uses its
/// keyed state, but a real sink throws if one of them is its table's primary key. Returns the first
/// survey in which that sink gets rows or a sink cannot run at all, or else the one with repeated
/// ids.
fn try_unique_ids(
    mut try_with: impl FnMut(Option<usize>) -> Result<Survey, HostFailure>,
    on_step: &dyn Fn(&str),
) -> Result<Survey, HostFailure> {
    let with_repeats = try_with(None)?;
    let Some(HostFailure { kind: HostFailureKind::Exception, connector: Some(name), .. }) =
        with_repeats.failure_of_sink()
    else {
        return Ok(with_repeats);
    };
    on_step(&format!("{name} throws an exception; trying ids that do not repeat"));
    for id in 0..TRIED_IDS {
        let with_unique = try_with(Some(id))?;
        let mut sinks = with_unique.job.graph.sinks.iter().zip(with_unique.rows.iter().flatten());
        let is_cured = sinks.any(|(sink, rows)| sink.name == *name && *rows > 0);
        let needs_stub = |failure: &HostFailure| failure.kind != HostFailureKind::Exception;
        if is_cured || with_unique.failure_of_sink().is_some_and(needs_stub) {
            return Ok(with_unique);
        }
        if with_unique.samples == with_repeats.samples {
            break;
        }
    }
    Ok(with_repeats)
}

fn real_sinks(job: &LoadedJob) -> impl Iterator<Item = &String> {
    job.graph.sinks.iter().filter(|sink| sink.is_real()).map(|sink| &sink.name)
}

/// Returns the lists of values that each source might take.
fn guesses(
    job: &Arc<LoadedJob>,
    are_probes: bool,
    unique_id: Option<usize>,
) -> Result<BTreeMap<String, Vec<Vec<String>>>, HostFailure> {
    let request = HostRequest::Samples { job: job.number, are_probes, unique_id };
    with_jvm(std::slice::from_ref(job), |jvm| jvm.ask(&request))
}

/// Runs the job on probe records until they stop changing. Each round can reveal more fields. The
/// other sources get their best probes so far, so that a join finds partners.
fn probe(job: &Arc<LoadedJob>) -> Result<(), HostFailure> {
    let (mut known, mut best, mut farthest) = (BTreeSet::new(), Samples::new(), (0, 0));
    for _ in 0..MAX_ROUNDS {
        let before = known.len();
        for (source, forms) in guesses(job, true, None)? {
            for form in forms {
                if !known.insert((source.clone(), form.clone())) {
                    continue;
                }
                let mut tried = best.clone();
                tried.insert(source.clone(), Ok(form));
                match trial(job, &tried, usize::MAX).map(|run| reach(&run)) {
                    Ok(reach) if reach >= farthest => (best, farthest) = (tried, reach),
                    Err(failure) if failure.kind != HostFailureKind::Exception => {
                        return Err(failure);
                    }
                    _ => {}
                }
            }
        }
        if known.len() == before {
            break;
        }
    }
    Ok(())
}

/// Chooses a sample for each source in turn. Returns the choices for the last source that reach the
/// most operators, best first; there is at least one.
fn best_samples(
    job: &Arc<LoadedJob>,
    unique_id: Option<usize>,
    on_step: &dyn Fn(&str),
) -> Result<Vec<Samples>, HostFailure> {
    let mut best = vec![Samples::new()];
    trial(job, &best[0], TRIED_RECORDS)?;
    on_step("watching how the job reads its input");
    probe(job)?;
    for (source, forms) in guesses(job, false, unique_id)? {
        on_step(&format!("trying {} kinds of records for {source}", forms.len()));
        let (mut base, mut ranked) = (best.swap_remove(0), Vec::new());
        for form in forms {
            let mut tried = base.clone();
            tried.insert(source.clone(), Ok(form));
            match trial(job, &tried, TRIED_RECORDS) {
                Ok(run) => ranked.push((reach(&run), tried)),
                Err(failure) if failure.kind != HostFailureKind::Exception => return Err(failure),
                Err(failure) => _ = base.entry(source.clone()).or_insert(Err(failure)),
            }
        }
        ranked.sort_by_key(|(reach, _)| Reverse(*reach));
        let most = ranked.first().map(|((operators, _), _)| *operators);
        ranked.retain(|((operators, _), _)| Some(*operators) == most);
        best = ranked.into_iter().map(|(_, samples)| samples).collect();
        if best.is_empty() {
            best.push(base);
        }
    }
    Ok(best)
}

/// Returns the first choice that raises no exception, or else the very first, with the number of
/// rows of each sink.
fn try_in_full(
    job: &Arc<LoadedJob>,
    choices: Vec<Samples>,
) -> (Samples, Result<Vec<usize>, HostFailure>) {
    let mut first = None;
    for samples in choices.into_iter().take(TRIED_CHOICES) {
        let rows = trial(job, &samples, usize::MAX).map(|run| {
            let mut counts = vec![0; job.graph.sinks.len()];
            run.rows.iter().for_each(|row| counts[row.sink] += 1);
            counts
        });
        if !matches!(rows, Err(HostFailure { kind: HostFailureKind::Exception, .. })) {
            return (samples, rows);
        }
        first.get_or_insert((samples, rows));
    }
    first.expect("there is a choice")
}

/// Returns the number of operators that emit, and the number of their distinct outputs. A wrong
/// format that is read as default values gives few.
fn reach(run: &LocalRun) -> (usize, usize) {
    let mut texts: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for exchange in &run.session.exchanges {
        let chain = run.session.deployment(exchange.call.task).chain;
        let traces = exchange.answer.iter().flat_map(|answer| &answer.trace);
        for output in traces.flat_map(|trace| &trace.outputs) {
            texts.entry((chain, output.operator)).or_default().insert(&output.text);
        }
    }
    (texts.len(), texts.values().map(BTreeSet::len).sum())
}

/// Runs the job on `samples`, with tracing. Each source gets at most `limit` records, in one
/// partition.
fn trial(job: &Arc<LoadedJob>, samples: &Samples, limit: usize) -> Result<LocalRun, HostFailure> {
    let (mut partitions, mut reads) = (Vec::new(), Vec::new());
    for (chain, reader) in job.graph.chains.iter().enumerate() {
        let Some(source) = &reader.source else { continue };
        let (topic, values) = (
            &reader.topics()[0],
            samples.get(&source.name).and_then(|sample| sample.as_ref().ok()),
        );
        let end = values.map_or(source.recorded.len(), Vec::len).min(limit);
        reads.extend((0..end).map(|offset| {
            let value = values.map(|values| values[offset].clone());
            let (topic, offset) = (topic.clone(), offset as u64);
            (chain, SourceRecord { topic, offset, value, timestamp: EPOCH, ..Default::default() })
        }));
        let split = SourceSplit { topic: topic.clone(), partition: 0, end: end as u64 };
        let log = std::iter::empty::<Record>().collect();
        partitions.push(InputPartition { chain, input: Some(0), split, log });
    }
    reads.sort_by_key(|(_, record)| record.offset);
    let mode = SessionMode { is_traced: true, shares_statics_of_main: true, ..Default::default() };
    let mut run = LocalRun::new(job, mode, EPOCH);
    run.start_with(&partitions)?;
    let read = |(chain, record)| (run.tasks(chain)[0], TaskAction::Read(record));
    let calls = reads.into_iter().map(read).collect();
    run.call(calls)?;
    run.checkpoint()?;
    Ok(run)
}
