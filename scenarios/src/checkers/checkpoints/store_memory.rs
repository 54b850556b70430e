//! Verifies that idle stores release all write buffers, that workers hold no memory for snapshots,
//! input or tasks that they no longer have, that object stores remove abandoned uploads, and that
//! ackers expire incomplete trees (`memory-released`).
//!
//! Does not verify: the size of keyed state. `state-equals-oracle` covers its rows, and
//! `run::inspect` finds those that no timer will clear.
//!
//! A *snapshot* of an acker or of the cluster is a periodic view of its true state. A *tree* is a
//! Storm tuple tree, which an acker tracks until it completes or times out.

use std::collections::VecDeque;

use stormglass_api::ids::TaskId;
use stormglass_cluster::model::files::FileId;
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Role;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{
    AckerStatus, Checker, ClusterSnapshot, FaultEffects, LeakedMemory, RunDescription, UploadStatus,
};
use crate::checkers::deadlines::Deadlines;

/// Number of ticks, one per message timeout, after which an acker must have dropped a tree.
const TREE_TICKS: u64 = 3;

#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryChecker {
    message_timeout: Span,
    /// Time after which an object store must have removed an abandoned upload: twice the timeout,
    /// because the store scans once per timeout.
    upload_lifetime: Span,
    deadlines: Deadlines,
    /// Time since which each upload has received no new part.
    uploads: SortedMap<UploadStatus, Instant>,
    /// Start time of the current generation, if it is running. Its timers started then.
    running_since: Option<Instant>,
    ackers: SortedMap<TaskId, AckerHistory>,
}

/// The recent snapshots of an acker. Ticks measure the age of its trees, because each tick that
/// waits for a busy executor delays all later ones.
#[derive(Clone, Debug, Default)]
struct AckerHistory {
    samples: VecDeque<AckerSample>,
    handled_ticks: u64,
    missed_ticks: u64,
    /// Time of the first snapshot after the last tick, handled or missed.
    last_tick: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct AckerSample {
    at: Instant,
    records_read: u64,
    ticks: u64,
}

impl AckerHistory {
    const fn ticks(&self) -> u64 {
        self.handled_ticks + self.missed_ticks
    }

    /// Adds a snapshot. An idle executor without a tick for `period` has missed one.
    fn add(&mut self, acker: &AckerStatus, now: Instant, healthy_since: Instant, period: Span) {
        if self.last_tick.is_none() || acker.ticks != self.handled_ticks {
            self.handled_ticks = acker.ticks;
            self.last_tick = Some(now);
        }
        let is_overdue = self.last_tick.is_some_and(|last| last.max(healthy_since) + period <= now);
        if is_overdue && !acker.is_busy {
            self.missed_ticks += 1;
            self.last_tick = Some(now);
        }
        let sample = AckerSample { at: now, records_read: acker.records_read, ticks: self.ticks() };
        self.samples.push_back(sample);
    }

    /// Returns the latest sample whose trees must be gone, and forgets the earlier ones.
    fn expire(&mut self, now: Instant, lifetime: Span) -> Option<AckerSample> {
        let latest = self.samples.iter().rposition(|sample| {
            sample.at + lifetime <= now && sample.ticks + TREE_TICKS <= self.ticks()
        })?;
        self.samples.drain(..latest);
        self.samples.front().copied()
    }
}

impl Checker for MemoryChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::MemoryReleased];

    fn new(run: &RunDescription) -> Self {
        let upload_lifetime = run.scenario.store.objects.unwrap_or_default().abandoned_after * 2;
        MemoryChecker {
            message_timeout: run.scenario.acking.message_timeout,
            upload_lifetime,
            deadlines: Deadlines::new(run),
            ..Default::default()
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Granted { .. } => self.running_since = None,
            Observation::Running { .. } => self.running_since = Some(event.at),
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        if let Some(&(store, bytes)) = snapshot.idle_stores.iter().find(|(_, bytes)| *bytes > 0) {
            let finding = ClusterFinding::MemoryHeld { bytes }.for_process(store);
            findings.report(Subject::Role(Role::Store), finding, []);
        }
        if let Some(LeakedMemory { worker, site, bytes }) = snapshot.leaked_memory {
            let finding = ClusterFinding::MemoryLeaked { bytes, site: Name(site.name().into()) };
            findings.report(Subject::Role(Role::Worker), finding.for_process(worker), []);
        }
        self.check_uploads(snapshot, findings);
        for acker in &snapshot.ackers {
            self.check_acker(acker, snapshot, findings);
        }
    }
}

impl MemoryChecker {
    /// Reports uploads that have received no part for too long.
    fn check_uploads(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let before = std::mem::take(&mut self.uploads);
        for upload in &snapshot.uploads {
            let since = before.get(upload).copied().unwrap_or(snapshot.now);
            self.uploads.insert(*upload, since);
            let (store, file, _, parts, _) = *upload;
            let waited = snapshot.now.since(since.max(snapshot.healthy_since(store)));
            if waited > self.deadlines.overdue_after(self.upload_lifetime) {
                let FileId::Snapshot { checkpoint, task, .. } = file else { continue };
                let parts = parts.into();
                let finding = ClusterFinding::UploadKept { parts, checkpoint, task, waited };
                findings.report(Subject::Role(Role::Store), finding.for_process(store), []);
            }
        }
    }

    /// Checks that an acker tracks no more trees than its task has recently read records.
    fn check_acker(
        &mut self,
        acker: &AckerStatus,
        snapshot: &ClusterSnapshot<'_>,
        findings: &mut Findings,
    ) {
        let AckerStatus { task, node, trees, records_read, .. } = *acker;
        let now = snapshot.now;
        let period = self.deadlines.overdue_after(self.message_timeout);
        let lifetime = self.deadlines.overdue_after(self.message_timeout * TREE_TICKS);
        let healthy_since = snapshot.healthy_since(node).max(self.running_since.unwrap_or(now));
        let history = self.ackers.entry(task).or_default();
        history.add(acker, now, healthy_since, period);
        let Some(expired) = history.expire(now, lifetime) else { return };
        let recent = records_read - expired.records_read;
        if healthy_since + lifetime <= now && trees > recent {
            let finding = ClusterFinding::TreesKept { task, trees: trees - recent, lifetime };
            findings.report(Subject::Role(Role::Worker), finding.for_process(node), []);
        }
    }
}
