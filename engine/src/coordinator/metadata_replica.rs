//! One replica of the metadata log: Raft with this machine's disk, clock and network.
//!
//! Performs Raft's outputs in order, and passes those for the coordinator on as [`ReplicaOutput`].
//! The outcome of a proposal arrives as [`ReplicaOutput::Apply`], never as a return value, so no
//! decision takes effect before it is replicated.
//!
//! The log file is a sequence of *frames*, each holding the Raft writes of one sync. An idle log is
//! *sealed* with an empty frame, so that recovery can tell corruption from a torn write.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::planted::BugSwitches;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::model::frame::{FrameEncoder, read_frame};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::probes::Probe;
use stormglass_cluster::raft;
use stormglass_cluster::raft::{
    Entry, Index, Membership, PersistId, Raft, RaftOutput, RaftPoint, RaftRefusal, RaftSnapshot,
    RaftWrite, ReplicaId, Term, storage,
};
use stormglass_cluster::services::atomic_replace::{
    FileReplacement, ReplacementCheck, ReplacementProgress,
};
use stormglass_cluster::services::read_retry::{RereadResult, SuspectRead};
use stormglass_sim::node::{
    DiskError, DiskOp, DiskReply, DiskTicket, FileName, Lane, NodeId, TimerId,
};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::{Instant, Span};

use crate::coordinator::env::TimerKind;

const MAIN: Lane = Lane(0);
/// Minimum idle time after which the last frame of the log is sealed, at the next event. Longer
/// than a Raft round trip, because writes have to wait for a seal.
const SEAL_AFTER: Span = Span::millis(20);
pub(super) const RAFT_TIMER: u64 = TimerKind::Raft.token();

/// The local replica of the metadata log.
#[derive(Clone, Debug)]
pub struct Replica {
    cluster: Arc<Cluster>,
    file: FileName,
    /// Pending startup operation: first the read of the log, then its sync.
    recovery_ticket: Option<DiskTicket>,
    /// Log contents that were read at startup and are not known to be durable yet.
    unsynced_log: Option<Payload>,
    /// Pending re-read of a log that may be misread, with the previous reading.
    reread: Option<(DiskTicket, SuspectRead)>,
    raft: Option<Raft>,
    /// Raft outputs that have not been performed yet.
    outputs: VecDeque<RaftOutput>,
    frames: FrameEncoder,
    /// Writes that are queued until the previous frame is durable.
    queued_writes: Vec<RaftWrite>,
    /// Id of the last of `queued_writes`.
    last_queued: Option<PersistId>,
    /// Pending sync of the last frame, and the last write in that frame.
    pending_sync: Option<(DiskTicket, PersistId)>,
    /// Time at which the last frame became durable; `None` once a seal follows it.
    unsealed_since: Option<Instant>,
    pending_seal: Option<DiskTicket>,
    /// Pending replacement of the log file, and the last write that it makes durable.
    pending_rewrite: Option<(FileReplacement, PersistId)>,
    /// Last index that the latest snapshot covers.
    snapshot_index: Index,
    switches: BugSwitches,
    timer: Option<(TimerId, Instant)>,
    /// Skipped quiet time, in which the leader would have sent its heartbeats.
    pub(super) skipped: Span,
}

/// Output of the replica that the coordinator has to handle.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaOutput {
    /// This entry is committed: apply it now.
    Apply(Entry),
    /// The metadata is replaced by a snapshot.
    Restore(Arc<RaftSnapshot>),
    /// The read with this id may be answered now.
    ReadReady(u64),
    /// The read with this id cannot be answered by this replica.
    ReadLost(u64),
    /// This replica is no longer the leader.
    SteppedDown,
}

/// Error for a failed disk or a corrupt log. The replica no longer knows its votes and acknowledged
/// entries, so it must not participate in Raft.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RaftLogError;

impl Replica {
    /// Creates a replica. Call [`Replica::start`] to load its log.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Replica {
            cluster,
            file: FileName::from("coordinator/raft.log"),
            recovery_ticket: None,
            unsynced_log: None,
            reread: None,
            raft: None,
            outputs: VecDeque::new(),
            frames: FrameEncoder::default(),
            queued_writes: Vec::new(),
            last_queued: None,
            pending_sync: None,
            unsealed_since: None,
            pending_seal: None,
            pending_rewrite: None,
            snapshot_index: Index(0),
            switches: BugSwitches::default(),
            timer: None,
            skipped: Span::ZERO,
        }
    }

    /// Starts reading the log.
    pub fn start(&mut self, cx: &mut Cx) {
        let watched = cx.bugs_are_watched();
        let enabled =
            stormglass_cluster::raft::bugs::ALL.iter().copied().filter(|bug| cx.bug_is_on(*bug));
        self.switches = BugSwitches::new(enabled).with_reports_all(watched);
        self.recovery_ticket = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
    }

    /// Returns the state of Raft; `None` while the log is being read.
    pub fn raft(&self) -> Option<&Raft> {
        self.raft.as_ref()
    }

    /// The term; 0 while the log is being read.
    pub fn term(&self) -> Term {
        self.raft.as_ref().map_or(Term(0), Raft::term)
    }

    /// Whether this replica is the leader and has applied everything that earlier leaders
    /// committed.
    pub fn may_lead(&self) -> bool {
        !self.has_outputs() && self.raft.as_ref().is_some_and(Raft::is_ready_leader)
    }

    /// Whether an output of Raft is not performed yet. The report of a planted bug does not count,
    /// because watching bugs must not change a run.
    fn has_outputs(&self) -> bool {
        self.outputs.iter().any(|output| !matches!(output, RaftOutput::BugReached(_)))
    }

    /// Returns the coordinator that this replica believes to be the leader, if any.
    pub fn leader(&self) -> Option<NodeId> {
        let leader = self.raft.as_ref()?.leader()?;
        self.cluster.coordinators.get(usize::from(leader.0)).copied()
    }

    /// Reads Raft's clock, which does not advance while quiet time is skipped.
    fn now(&self, cx: &Cx) -> Instant {
        cx.now() - self.skipped
    }

    /// Calls `f` with Raft and its output queue. Returns `None` while the log is being read.
    fn with_raft<T>(&mut self, f: impl FnOnce(&mut Raft, &mut Vec<RaftOutput>) -> T) -> Option<T> {
        let raft = self.raft.as_mut()?;
        // Neither conversion allocates.
        let mut out = Vec::from(core::mem::take(&mut self.outputs));
        let result = f(raft, &mut out);
        self.outputs = out.into();
        Some(result)
    }

    /// Proposes a command; returns false if Raft refuses it. [`ReplicaOutput::Apply`] follows
    /// unless leadership is lost.
    pub fn propose(&mut self, command: Arc<[u8]>, cx: &mut Cx) -> bool {
        let now = self.now(cx);
        self.with_raft(|raft, out| raft.propose(Vec::from([command]), now, out).is_ok())
            .unwrap_or(false)
    }

    /// Starts a linearizable read. If this returns true, [`ReplicaOutput::ReadReady`] or
    /// [`ReplicaOutput::ReadLost`] follows.
    pub fn read(&mut self, request: u64, cx: &mut Cx) -> bool {
        let now = self.now(cx);
        self.with_raft(|raft, out| raft.read(request, now, out).is_ok()).unwrap_or(false)
    }

    /// Transfers leadership to the voter with the next id.
    ///
    /// # Errors
    /// As [`Raft::transfer`], and if there is no other voter.
    pub fn transfer(&mut self, cx: &mut Cx) -> Result<(), RaftRefusal> {
        self.transfer_past(0, cx)
    }

    /// Like [`Self::transfer`], but skips `skipped` voters, wrapping around.
    pub(super) fn transfer_past(&mut self, skipped: u64, cx: &mut Cx) -> Result<(), RaftRefusal> {
        let now = self.now(cx);
        let transfer = |raft: &mut Raft, out: &mut Vec<RaftOutput>| {
            let (me, voters) = (raft.id(), raft.membership().voters.clone());
            let later = voters.iter().filter(|id| **id > me);
            let others = Vec::from_iter(later.chain(voters.iter().filter(|id| **id < me)));
            let next = skipped.checked_rem(others.len() as u64).map(|index| others[index as usize]);
            raft.transfer(*next.ok_or(RaftRefusal::BadMembership)?, now, out)
        };
        self.with_raft(transfer).unwrap_or(Err(RaftRefusal::NotLeader(None)))
    }

    /// Changes the Raft membership. Returns true if the change is complete, false if it may still
    /// be in progress.
    ///
    /// # Errors
    /// As [`Raft::change_membership`], and if an id does not belong to a coordinator.
    pub fn change_membership(
        &mut self,
        voters: Vec<ReplicaId>,
        learners: Vec<ReplicaId>,
        cx: &mut Cx,
    ) -> Result<bool, RaftRefusal> {
        let (now, coordinators) = (self.now(cx), self.cluster.coordinators.len());
        if voters.iter().chain(&learners).any(|id| usize::from(id.0) >= coordinators) {
            return Err(RaftRefusal::BadMembership);
        }
        let wanted = Membership::new(voters.clone(), learners.clone());
        let change = |raft: &mut Raft, out: &mut Vec<RaftOutput>| {
            if raft.is_membership_committed(&wanted) {
                return Ok(true);
            }
            raft.change_membership(voters, learners, now, out).map(|_| false)
        };
        self.with_raft(change).unwrap_or(Err(RaftRefusal::NotLeader(None)))
    }

    /// Passes a message to Raft. Ignores senders that are not coordinators.
    pub fn on_message(&mut self, from: NodeId, message: raft::RaftMessage, cx: &mut Cx) {
        let Some(index) = self.cluster.coordinators.iter().position(|node| *node == from) else {
            return;
        };
        let now = self.now(cx);
        self.with_raft(|raft, out| raft.receive(ReplicaId(index as u16), message, now, out));
    }

    /// Ticks Raft if its deadline has passed. Returns whether it had.
    pub fn tick(&mut self, cx: &mut Cx) -> bool {
        let deadline = self.raft.as_ref().map_or(Instant::FAR, Raft::deadline);
        let due = deadline != Instant::FAR && deadline <= self.now(cx);
        if due {
            let now = self.now(cx);
            self.with_raft(|raft, out| raft.tick(now, out));
        }
        due
    }

    /// Whether there is no output to perform and nothing to write.
    pub fn is_idle(&self, now: Instant) -> bool {
        let now = now - self.skipped;
        let is_seal_due = self.unsealed_since.is_some_and(|since| now >= since + SEAL_AFTER);
        !self.has_outputs() && self.queued_writes.is_empty() && !is_seal_due
    }

    /// Clears the replica's timer and returns true if `timer` is that timer.
    pub fn claim_timer(&mut self, timer: TimerId) -> bool {
        self.timer.take_if(|(current, _)| *current == timer).is_some()
    }

    /// Handles the completion of a disk operation.
    ///
    /// # Errors
    /// If the disk failed or the log is corrupt.
    pub fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<DiskReply, DiskError>,
        cx: &mut Cx,
    ) -> Result<(), RaftLogError> {
        if self.recovery_ticket == Some(ticket) {
            self.recovery_ticket = None;
            return match (self.unsynced_log.take(), result) {
                (None, Ok(DiskReply::Data(log))) => {
                    // An earlier incarnation may have crashed before its sync. Its writes are
                    // readable, but Raft must not rely on them until they are durable.
                    self.unsynced_log = Some(log);
                    cx.disk(MAIN, DiskOp::SyncDir);
                    let file = self.file.clone();
                    self.recovery_ticket = Some(cx.disk(MAIN, DiskOp::Sync { file }));
                    Ok(())
                }
                (None, Err(DiskError::NotFound)) => self.recover(&Payload::empty(), None, cx),
                (Some(log), Ok(_)) => self.recover(&log, None, cx),
                _ => Err(RaftLogError),
            };
        }
        if let Some((_, previous)) = self.reread.take_if(|(awaited, _)| *awaited == ticket) {
            return match result {
                Ok(DiskReply::Data(log)) => self.recover(&log, Some(previous), cx),
                _ => Err(RaftLogError),
            };
        }
        if result.is_err() {
            return Err(RaftLogError);
        }
        self.pending_seal.take_if(|awaited| *awaited == ticket);
        if let Some((_, through)) = self.pending_sync.take_if(|(awaited, _)| *awaited == ticket) {
            self.on_persisted(through, cx);
        }
        let Some((mut rewrite, through)) = self.pending_rewrite.take() else { return Ok(()) };
        match rewrite.on_disk(ticket, result.as_ref(), |op| cx.disk(MAIN, op)) {
            ReplacementProgress::Pending => self.pending_rewrite = Some((rewrite, through)),
            ReplacementProgress::Failed => return Err(RaftLogError),
            ReplacementProgress::Done => self.on_persisted(through, cx),
        }
        Ok(())
    }

    /// Reports to Raft that all writes up to `through` are durable.
    fn on_persisted(&mut self, through: PersistId, cx: &mut Cx) {
        let now = self.now(cx);
        self.unsealed_since = Some(now);
        self.with_raft(|raft, out| raft.on_persisted(through, now, out));
    }

    /// Starts Raft from the contents of the log. `previous` is the last reading, if it was suspect.
    fn recover(
        &mut self,
        log: &Payload,
        previous: Option<SuspectRead>,
        cx: &mut Cx,
    ) -> Result<(), RaftLogError> {
        assert!(self.raft.is_none(), "a replica recovers once");
        if previous.as_ref().is_some_and(|before| !before.matches(log)) {
            return Err(RaftLogError);
        }
        let bytes = log.bytes();
        let Ok((mut durable, valid_len)) = storage::recover(bytes) else {
            cx.probe(Probe::LogRotten);
            return Err(RaftLogError);
        };
        // A transient read error also looks like a torn frame, and a misdirected read can return
        // an unfinished compaction, so read again.
        let is_compaction = durable.snapshot.is_some()
            && read_frame(0, bytes, 0).is_some_and(|(.., end)| end == bytes.len());
        if (valid_len < bytes.len() || is_compaction)
            && let RereadResult::Retry(misread) = SuspectRead::check(previous, log)
        {
            cx.probe(Probe::FileReread);
            let file = self.file.clone();
            self.reread = Some((cx.disk(MAIN, DiskOp::Read { file }), misread));
            return Ok(());
        }
        self.frames = FrameEncoder::after(valid_len);
        if valid_len < bytes.len() {
            // Repair or drop the bad frame: recovery would not find anything appended after it.
            cx.probe(Probe::LogTorn);
            let salvaged = storage::salvage(bytes, valid_len);
            (durable, _) = storage::recover(&salvaged).map_err(|_| RaftLogError)?;
            self.rewrite_log(salvaged, PersistId(0), cx);
        }
        self.unsealed_since = (valid_len > 0).then_some(self.now(cx));
        self.snapshot_index = durable.snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.index);
        let me = self.cluster.coordinators.iter().position(|node| *node == cx.me());
        let id = ReplicaId(me.expect("this node is a coordinator") as u16);
        let voters = (0..self.cluster.coordinators.len() as u16).map(ReplicaId).collect();
        let bootstrap = Membership::new(voters, Vec::new());
        let (settings, random, now) = (self.cluster.raft, cx.random(), self.now(cx));
        let (switches, mut out) = (self.switches.clone(), Vec::new());
        let raft = Raft::new(id, bootstrap, settings, durable, switches, random, now, &mut out);
        self.raft = Some(raft);
        self.outputs.extend(out);
        Ok(())
    }

    /// Starts to replace the log file with `bytes`.
    fn rewrite_log(&mut self, bytes: Vec<u8>, through: PersistId, cx: &mut Cx) {
        assert!(self.pending_rewrite.is_none(), "one log replacement runs at a time");
        assert!(self.pending_sync.is_none(), "the log is not replaced during a write");
        assert!(!bytes.is_empty(), "a log file starts with a frame");
        self.frames = FrameEncoder::after(bytes.len());
        let (new, data) = (FileName::from("coordinator/raft.new"), Payload::new(bytes));
        let disk = |op| cx.disk(MAIN, op);
        let rewrite =
            FileReplacement::begin(new, self.file.clone(), data, ReplacementCheck::Synced, disk);
        self.pending_rewrite = Some((rewrite, through));
    }

    /// Performs Raft's pending disk and network outputs, up to the next output for the coordinator,
    /// which it returns.
    pub fn poll_output(&mut self, cx: &mut Cx) -> Option<ReplicaOutput> {
        while let Some(output) = self.outputs.pop_front() {
            match output {
                RaftOutput::Point(point) => {
                    cx.observe(Observation::Raft(point));
                    if let RaftPoint::SteppedDown { .. } = point {
                        return Some(ReplicaOutput::SteppedDown);
                    }
                }
                RaftOutput::Persist(id, write) => {
                    assert!(self.last_queued < Some(id), "writes are queued in order");
                    self.last_queued = Some(id);
                    self.queued_writes.push(write);
                }
                RaftOutput::Send(to, message) => {
                    let to = self.cluster.coordinators[usize::from(to.0)];
                    cx.send(to, Message::Raft(Arc::new(message)));
                }
                RaftOutput::Apply(entry) => {
                    assert!(
                        entry.index > self.snapshot_index,
                        "no entry of a snapshot is applied again"
                    );
                    return Some(ReplicaOutput::Apply(entry));
                }
                RaftOutput::Restore(snapshot) => {
                    self.snapshot_index = self.snapshot_index.max(snapshot.index);
                    return Some(ReplicaOutput::Restore(snapshot));
                }
                RaftOutput::ReadReady { request, .. } => {
                    return Some(ReplicaOutput::ReadReady(request));
                }
                RaftOutput::ReadLost { request } => return Some(ReplicaOutput::ReadLost(request)),
                RaftOutput::Probe(probe) => cx.probe(probe),
                RaftOutput::BugReached(bug) => drop(cx.bug(bug)),
            }
        }
        None
    }

    fn is_writing(&self) -> bool {
        self.pending_sync.is_some() || self.pending_rewrite.is_some() || self.pending_seal.is_some()
    }

    /// Writes the queued writes as one frame once the previous frame is durable. Without queued
    /// writes, seals the log if that is due.
    fn flush_writes(&mut self, cx: &mut Cx) {
        if self.is_writing() {
            return;
        }
        let Some(through) = self.last_queued.take() else { return self.seal(cx) };
        // A snapshot replaces the whole file with Raft's current state, which includes all queued
        // writes.
        if self.queued_writes.iter().any(|write| matches!(write, RaftWrite::Snapshot(_))) {
            self.queued_writes.clear();
            assert!(self.outputs.is_empty(), "a rewritten log holds no write that is not queued");
            let durable = self.raft.as_ref().expect("it wrote").state_to_persist();
            let reached = |bug| {
                cx.bug(bug);
            };
            let bytes = storage::rewrite(&durable, &self.switches, reached);
            return self.rewrite_log(bytes, through, cx);
        }
        let is_first_frame = self.frames == FrameEncoder::default();
        let frame = self.frames.encode(&self.queued_writes);
        self.queued_writes.clear();
        if is_first_frame {
            return self.rewrite_log(frame, through, cx);
        }
        cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data: Payload::new(frame) });
        let ticket = cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() });
        self.pending_sync = Some((ticket, through));
    }

    /// Appends an empty frame if the log has been idle for `SEAL_AFTER`. Corruption in the frame
    /// before it can then no longer be mistaken for a torn write.
    fn seal(&mut self, cx: &mut Cx) {
        let now = self.now(cx);
        if self.unsealed_since.take_if(|since| now >= *since + SEAL_AFTER).is_some() {
            assert!(self.frames != FrameEncoder::default(), "the first frame is never appended");
            let data = Payload::new(self.frames.encode(&[]));
            cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data });
            self.pending_seal = Some(cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() }));
        }
    }

    /// Flushes queued writes and sets the timer for Raft's next deadline. Call at the end of each
    /// event.
    pub fn after_event(&mut self, cx: &mut Cx) {
        self.flush_writes(cx);
        let Some(deadline) = self.raft.as_ref().map(Raft::deadline) else { return };
        if self.timer.is_some_and(|(_, at)| at <= deadline) || deadline == Instant::FAR {
            return;
        }
        if let Some((timer, _)) = self.timer.take() {
            cx.cancel_timer(timer);
        }
        let after = deadline.since(self.now(cx));
        self.timer = Some((cx.set_timer(MAIN, after, RAFT_TIMER), deadline));
    }

    pub(super) fn assert_nothing_left_undone(&self) {
        assert!(self.outputs.is_empty(), "all outputs of Raft are performed");
        assert!(
            self.queued_writes.is_empty() || self.is_writing(),
            "writes wait only for the disk"
        );
        let Some(raft) = &self.raft else { return };
        let wakes_at = self.timer.map_or(Instant::FAR, |(_, at)| at);
        assert!(wakes_at <= raft.deadline(), "a timer fires by Raft's next deadline");
        assert!(
            raft.applied().0 <= self.snapshot_index.0 + u64::from(self.cluster.raft.snapshot_after),
            "a long log is compacted"
        );
    }

    /// Compacts the log if enough entries were applied since the last snapshot; with `early`, one
    /// is enough. `encode` produces the snapshot.
    pub fn compact_if_long(&mut self, early: bool, encode: impl FnOnce() -> Arc<[u8]>) {
        let threshold = if early { 1 } else { u64::from(self.cluster.raft.snapshot_after) };
        let Some(applied) = self.raft.as_ref().map(Raft::applied) else { return };
        if applied.0 >= self.snapshot_index.0 + threshold {
            assert!(!self.has_outputs(), "a snapshot includes every applied entry");
            self.snapshot_index = applied;
            self.with_raft(|raft, out| raft.compact(applied, encode(), out));
        }
    }
}
