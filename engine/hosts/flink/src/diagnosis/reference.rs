//! The reference run: the job without a cluster or faults, as in an IDE. It has one process and
//! heap state, and each record passes through all operators before the next. It does not depend on
//! the seed, so a campaign runs it once.
//!
//! Variants of it are computed on demand: *traced*, with each operator's outputs; *shifted*, with
//! another clock and other random numbers; and *restarted*, with evenly spaced restarts.

#![allow(clippy::disallowed_types, reason = "the cache changes no result")]

use std::sync::{Arc, Mutex, OnceLock};

use stormglass_api::component::Record;
use stormglass_jvm::row_parts::CLOCK_SHIFT;
use stormglass_sim::time::Span;

use super::Diagnosis;
use super::endless::waiting_rows;
use super::replay::{IDEAL, OperatorAt, Replay};
use super::results::Results;
use crate::chain::reader_of;
use crate::cluster::ClusterHost;
use crate::delays::LONGEST_OUTAGE_MS;
use crate::input::{self, InputPartition};
use crate::local_run::LocalRun;
use crate::protocol::{HostFailure, HostFailureKind, SessionMode, SourceRecord, TaskAction};
use crate::session::Session;

/// Number of checkpoints after the input. An operator behind a committer needs the second.
const FINAL_CHECKPOINTS: u64 = 2;
/// Number of restarts used to test whether an operator's lost state affects a sink.
const RESTARTS: usize = 20;
pub(super) const UNTRACED: SessionMode = SessionMode { is_traced: false, ..IDEAL };
pub(super) const WITHOUT_TTL: SessionMode = SessionMode { keeps_state: true, ..UNTRACED };

/// The most recent reference run, which is reused while the job and its input are the same.
static LAST: Mutex<Option<Arc<Reference>>> = Mutex::new(None);

#[derive(Debug)]
pub(super) struct Reference {
    /// The input records, by partition. With `stored`, the lookup table records, they identify the
    /// input.
    records: Vec<Vec<Record>>,
    stored: Arc<[(i64, SourceRecord)]>,
    session: Session,
    pub(super) results: Results,
    /// Findings about rows that wait for a watermark, are late, or depend on state TTL.
    pub(super) event_time: Vec<Diagnosis>,
    traced: OnceLock<Result<Replay, HostFailure>>,
    /// The results with a shifted clock and different random numbers, unless that run failed.
    shifted: OnceLock<Option<Results>>,
    restarted: OnceLock<Option<Replay>>,
}

impl Reference {
    pub(super) fn get(host: &ClusterHost) -> Result<Arc<Reference>, HostFailure> {
        let (job, partitions, stored) =
            (host.session.job(), &host.partitions, Arc::clone(&host.stored));
        let records: Vec<Vec<Record>> =
            partitions.iter().map(|input| input.log.records().collect()).collect();
        let last = || LAST.lock().expect("nothing panics with the lock");
        let fits = |cached: &Arc<Reference>| {
            cached.session.job().number == job.number
                && cached.records == records
                && cached.stored == stored
        };
        if let Some(cached) = last().clone().filter(fits) {
            return Ok(cached);
        }
        let mut run = LocalRun::read_without_faults(host, partitions, UNTRACED)?;
        let results = run.finish()?;
        let session = run.session;
        session.verify()?;
        let event_time = [waiting_rows(host)?, late_rows(&session)].concat();
        let (traced, shifted, restarted) = Default::default();
        let mut reference =
            Reference { records, stored, session, results, event_time, traced, shifted, restarted };
        let expiring = expiring_rows(host, &reference);
        reference.event_time.extend(expiring.into_iter().flatten());
        let reference = Arc::new(reference);
        *last() = Some(Arc::clone(&reference));
        Ok(reference)
    }

    /// Returns the results with a shifted clock and different random numbers.
    pub(super) fn shifted(&self, host: &ClusterHost) -> Option<&Results> {
        let shifted = self.shifted.get_or_init(|| {
            let (epoch, partitions) = (host.epoch + CLOCK_SHIFT, &host.partitions);
            let mut run = LocalRun::new(host.session.job(), UNTRACED, epoch);
            run.read(host, partitions, &arrivals(partitions), epoch).ok()?;
            run.finish().ok()
        });
        shifted.as_ref()
    }

    /// Whether restarts, with this run's record order, change an operator's output but not a
    /// sink's.
    pub(super) fn absorbs(&self, host: &ClusterHost, at: OperatorAt, sink: OperatorAt) -> bool {
        let restarted = self.restarted.get_or_init(|| {
            let session = interrupted(host, UNTRACED, RESTARTS, 0).ok()?.session;
            Replay::as_it_ran(&session, &Vec::from_iter(0..session.exchanges.len())).ok()
        });
        restarted.as_ref().zip(self.traced().ok()).is_some_and(|(other, baseline)| {
            other[at].output() != baseline[at].output()
                && other[sink].output() == baseline[sink].output()
        })
    }

    pub(super) fn traced(&self) -> Result<&Replay, HostFailure> {
        let replay =
            || Replay::as_it_ran(&self.session, &Vec::from_iter(0..self.session.exchanges.len()));
        self.traced.get_or_init(replay).as_ref().map_err(Clone::clone)
    }
}

/// Reads the input with evenly spaced restarts, each after an outage in milliseconds.
fn interrupted(
    host: &ClusterHost,
    mode: SessionMode,
    restarts: usize,
    outage: i64,
) -> Result<LocalRun, HostFailure> {
    let mut run = LocalRun::new(host.session.job(), mode, host.epoch);
    let (all_arrivals, mut epoch) = (arrivals(&host.partitions), host.epoch);
    for piece in all_arrivals.chunks(all_arrivals.len().div_ceil(restarts + 1).max(1)) {
        run.read(host, &host.partitions, piece, epoch)?;
        run.checkpoint()?;
        run.now += outage;
        run.session.delay += outage;
        epoch += outage;
    }
    Ok(run)
}

/// Compares an outage as long as the shortest TTL with the same outage in which state does not age.
fn expiring_rows(host: &ClusterHost, reference: &Reference) -> Option<Vec<Diagnosis>> {
    let baseline = &reference.session;
    let ttl =
        baseline.exchanges.iter().filter_map(|exchange| exchange.answer.as_ref().ok()?.ttl).min();
    let ttl = ttl.filter(|ttl| *ttl <= LONGEST_OUTAGE_MS)?;
    let expires = |sink: &str, effect: String| {
        let outage = Span::millis(ttl as u64);
        let effect =
            format!("state expires during an outage of {outage}, its time to live; {effect}");
        Diagnosis::Expires { sink: sink.into(), effect }
    };
    let rows = |mode| interrupted(host, mode, 1, ttl).map(|run| Results::of_rows(run.rows));
    let (unexpired, mut findings) = (rows(WITHOUT_TTL).ok()?, Vec::new());
    let expired = match rows(UNTRACED) {
        Err(failure) if failure.kind == HostFailureKind::Exception => {
            let effect = format!("the job then fails: {}", failure.message);
            return Some(vec![expires(&baseline.job().graph.name, effect)]);
        }
        rows => rows.ok()?,
    };
    for (index, sink) in baseline.job().graph.sinks.iter().enumerate() {
        let volatile = reference.results.volatile_parts(reference.shifted(host)?, index);
        let difference =
            expired.table(index, &volatile).anomalies(&unexpired.table(index, &volatile));
        if !difference.is_empty() {
            findings.push(expires(&sink.name, format!("{difference} after the outage")));
        }
    }
    Some(findings)
}

/// Returns a finding for each chain that has dropped late records.
fn late_rows(session: &Session) -> Vec<Diagnosis> {
    let mut counts = vec![0; session.job().graph.chains.len()];
    for exchange in &session.exchanges {
        let chain = session.deployment(exchange.call.task).chain;
        counts[chain] += exchange.answer.as_ref().map_or(0, |answer| answer.late);
    }
    let late = counts.into_iter().enumerate().filter(|(_, rows)| *rows > 0);
    late.map(|(chain, rows)| Diagnosis::Late { chain, rows }).collect()
}

/// The milliseconds of the run at which a record arrives, its offset, and its partition's index.
type Arrival = (i64, u64, usize);

pub(super) fn arrivals(partitions: &[InputPartition]) -> Vec<Arrival> {
    let mut arrivals = Vec::new();
    for (index, partition) in partitions.iter().enumerate() {
        let records = (0..).zip(partition.log.records());
        arrivals.extend(records.map(|(offset, record)| (input::arrival(&record), offset, index)));
    }
    arrivals.sort_unstable();
    arrivals
}

impl LocalRun {
    /// Starts the job of a host, and reads all records at their times.
    pub(super) fn read_without_faults(
        host: &ClusterHost,
        partitions: &[InputPartition],
        mode: SessionMode,
    ) -> Result<LocalRun, HostFailure> {
        let mut run = LocalRun::new(host.session.job(), mode, host.epoch);
        run.read(host, partitions, &arrivals(partitions), host.epoch)?;
        Ok(run)
    }

    /// Commits all output, and returns the results since the last start.
    pub(super) fn finish(&mut self) -> Result<Results, HostFailure> {
        for _ in 0..FINAL_CHECKPOINTS {
            self.checkpoint()?;
            self.advance_to(self.now + 1)?;
        }
        let first = self.tasks(0)[0] as usize;
        Results::new(&self.session, &Vec::from_iter(first..self.session.exchanges.len()))
    }

    /// Starts the tasks, and gives them these records. Their times count from `epoch`.
    pub(super) fn read(
        &mut self,
        host: &ClusterHost,
        partitions: &[InputPartition],
        arrivals: &[Arrival],
        epoch: i64,
    ) -> Result<(), HostFailure> {
        self.start_with(partitions)?;
        let mut stored = host.stored.iter().peekable();
        for &(arrival_ms, offset, index) in arrivals {
            self.advance_to(epoch + arrival_ms)?;
            while let Some((_, record)) = stored.next_if(|(due, _)| *due <= arrival_ms) {
                self.call(vec![(self.tasks(0)[0], TaskAction::Store(record.clone()))])?;
            }
            let partition = &partitions[index];
            let tasks = self.tasks(partition.chain);
            let task = tasks[usize::from(reader_of(partition.split.partition, tasks.len() as u16))];
            self.call(vec![(task, TaskAction::Read(partition.source_record(offset)))])?;
        }
        Ok(())
    }
}
