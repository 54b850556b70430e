//! The job without a cluster, as in an IDE: one process, state on the heap, and each record through
//! all operators before the next. No seed has a part in it, so a campaign runs it once.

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
/// Number of restarts that show whether the loss of an operator reaches a sink.
const RESTARTS: usize = 20;
pub(super) const CALM: SessionMode = SessionMode { is_traced: false, ..IDEAL };
pub(super) const LASTING: SessionMode = SessionMode { keeps_state: true, ..CALM };

static LAST: Mutex<Option<Arc<Reference>>> = Mutex::new(None);

#[derive(Debug)]
pub(super) struct Reference {
    /// By partition.
    records: Vec<Vec<Record>>,
    stored: Arc<[(i64, SourceRecord)]>,
    session: Session,
    pub(super) results: Results,
    /// The rows that wait for a watermark, come behind one, or depend on a time to live.
    pub(super) event_time: Vec<Diagnosis>,
    traced: OnceLock<Result<Replay, HostFailure>>,
    /// The results with another clock and other chance, unless that run has failed.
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
        let fits = |known: &Arc<Reference>| {
            known.session.job().number == job.number
                && known.records == records
                && known.stored == stored
        };
        if let Some(known) = last().clone().filter(fits) {
            return Ok(known);
        }
        let mut run = LocalRun::read_calmly(host, partitions, CALM)?;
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

    /// Returns the results with another clock and other chance.
    pub(super) fn shifted(&self, host: &ClusterHost) -> Option<&Results> {
        let shifted = self.shifted.get_or_init(|| {
            let (epoch, partitions) = (host.epoch + CLOCK_SHIFT, &host.partitions);
            let mut run = LocalRun::new(host.session.job(), CALM, epoch);
            run.read(host, partitions, &arrivals(partitions), epoch).ok()?;
            run.finish().ok()
        });
        shifted.as_ref()
    }

    /// Whether restarts, in the order of this run, change an operator's output but not a sink's.
    pub(super) fn absorbs(&self, host: &ClusterHost, at: OperatorAt, sink: OperatorAt) -> bool {
        let restarted = self.restarted.get_or_init(|| {
            let session = interrupted(host, CALM, RESTARTS, 0).ok()?.session;
            Replay::as_it_ran(&session, &Vec::from_iter(0..session.turns.len())).ok()
        });
        restarted.as_ref().zip(self.traced().ok()).is_some_and(|(other, calm)| {
            other[at].output() != calm[at].output() && other[sink].output() == calm[sink].output()
        })
    }

    pub(super) fn traced(&self) -> Result<&Replay, HostFailure> {
        let replay =
            || Replay::as_it_ran(&self.session, &Vec::from_iter(0..self.session.turns.len()));
        self.traced.get_or_init(replay).as_ref().map_err(Clone::clone)
    }
}

/// Reads the input with restarts at equal distances, each after an outage in milliseconds.
fn interrupted(
    host: &ClusterHost,
    mode: SessionMode,
    restarts: usize,
    outage: i64,
) -> Result<LocalRun, HostFailure> {
    let mut run = LocalRun::new(host.session.job(), mode, host.epoch);
    let (all, mut epoch) = (arrivals(&host.partitions), host.epoch);
    for piece in all.chunks(all.len().div_ceil(restarts + 1).max(1)) {
        run.read(host, &host.partitions, piece, epoch)?;
        run.checkpoint()?;
        run.now += outage;
        run.session.delay += outage;
        epoch += outage;
    }
    Ok(run)
}

/// Compares an outage of the shortest time to live with the same one, in which state does not age.
fn expiring_rows(host: &ClusterHost, reference: &Reference) -> Option<Vec<Diagnosis>> {
    let calm = &reference.session;
    let ttl = calm.turns.iter().filter_map(|turn| turn.answer.as_ref().ok()?.ttl).min();
    let ttl = ttl.filter(|ttl| *ttl <= LONGEST_OUTAGE_MS)?;
    let remark = |sink: &str, effect: String| {
        let outage = Span::millis(ttl as u64);
        let text =
            format!("state expires during an outage of {outage}, its time to live; {effect}");
        Diagnosis::Remark { sink: sink.into(), text }
    };
    let rows = |mode| interrupted(host, mode, 1, ttl).map(|run| Results::of_rows(run.rows));
    let (kept, mut all) = (rows(LASTING).ok()?, Vec::new());
    let expired = match rows(CALM) {
        Err(failure) if failure.kind == HostFailureKind::Exception => {
            let effect = format!("the job fails after one: {}", failure.message);
            return Some(vec![remark(&calm.job().graph.name, effect)]);
        }
        rows => rows.ok()?,
    };
    for (index, sink) in calm.job().graph.sinks.iter().enumerate() {
        let volatile = reference.results.volatile_parts(reference.shifted(host)?, index);
        let (difference, _) =
            expired.table(index, &volatile).difference_from(&kept.table(index, &volatile));
        if !difference.is_empty() {
            all.push(remark(&sink.name, format!("rows after one: {difference}")));
        }
    }
    Some(all)
}

fn late_rows(session: &Session) -> Vec<Diagnosis> {
    let mut counts = vec![0; session.job().graph.chains.len()];
    for turn in &session.turns {
        let chain = session.deployment(turn.call.task).chain;
        counts[chain] += turn.answer.as_ref().map_or(0, |answer| answer.late);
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
    pub(super) fn read_calmly(
        host: &ClusterHost,
        partitions: &[InputPartition],
        mode: SessionMode,
    ) -> Result<LocalRun, HostFailure> {
        let mut run = LocalRun::new(host.session.job(), mode, host.epoch);
        run.read(host, partitions, &arrivals(partitions), host.epoch)?;
        Ok(run)
    }

    /// Commits all output, and returns that since the last start.
    pub(super) fn finish(&mut self) -> Result<Results, HostFailure> {
        for _ in 0..FINAL_CHECKPOINTS {
            self.checkpoint()?;
            self.advance_to(self.now + 1)?;
        }
        let first = self.tasks(0)[0] as usize;
        Results::new(&self.session, &Vec::from_iter(first..self.session.turns.len()))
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
        for &(at, offset, index) in arrivals {
            self.advance_to(epoch + at)?;
            while let Some((_, record)) = stored.next_if(|(due, _)| *due <= at) {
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
