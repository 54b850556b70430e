//! Verifies: that a store that writes nothing has given back all memory for writes, that an object
//! store removes uploads that were abandoned, and that ackers forget trees that stay incomplete
//! (`memory-released`).
//!
//! Does not verify: the state that processes keep in memory.

use std::collections::VecDeque;

use stormglass_engine::model::ids::TaskId;
use stormglass_engine::observation::Observation;
use stormglass_format::scenario::Role;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::{
    Checker, Conditions, Findings, Inflicted, Look, Seen, TreeLook, UploadLook,
};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

/// What a tick may be late.
const SLACK: Span = Span::secs(1);

/// Looks at stores and ackers.
#[derive(Clone, Debug)]
pub(crate) struct Memory {
    /// An acker forgets a tree after this time, three message timeouts.
    lifetime: Span,
    /// An object store has removed an abandoned upload after this time: it looks for some as often
    /// as they may last.
    upload_lifetime: Span,
    clock_ppm: u32,
    /// Since when each upload has got no more parts.
    uploads: SortedMap<UploadLook, Instant>,
    /// Since when the current generation runs, if it does: its ticks began then.
    running: Option<Instant>,
    /// By source task: how many records it had read at the last looks.
    read: SortedMap<TaskId, VecDeque<(Instant, u64)>>,
}

impl Checker for Memory {
    const INVARIANTS: &[Invariant] = &[Invariant::MemoryReleased];

    fn new(run: &Conditions) -> Self {
        let lifetime = run.scenario.acking.message_timeout * 3;
        let kept = run.scenario.store.objects.unwrap_or_default().abandoned_after * 2;
        Memory {
            lifetime,
            upload_lifetime: kept,
            clock_ppm: run.clock_ppm,
            uploads: SortedMap::new(),
            running: None,
            read: SortedMap::new(),
        }
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        self.clock_ppm = inflicted.clock_ppm;
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Granted { .. } => self.running = None,
            Observation::Running { .. } => self.running = Some(seen.at),
            _ => {}
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        if let Some(&(store, bytes)) = look.idle_stores.iter().find(|(_, bytes)| *bytes > 0) {
            let what = ClusterFinding::MemoryHeld { bytes }.of(store);
            findings.report(Subject::Role(Role::Store), what, []);
        }
        self.look_at_uploads(look, findings);
        for trees in &look.trees {
            self.look_at_trees(trees, look, findings);
        }
    }
}

impl Memory {
    /// The true time after which a span is over on the slowest clock.
    fn at_most(&self, span: Span) -> Span {
        span.scale(1_000_000 + u64::from(self.clock_ppm), 1_000_000) + SLACK
    }

    /// Nobody continues an upload that got no part for long.
    fn look_at_uploads(&mut self, look: &Look<'_>, findings: &mut Findings) {
        let before = std::mem::take(&mut self.uploads);
        for seen in &look.uploads {
            let since = before.get(seen).copied().unwrap_or(look.now);
            self.uploads.insert(*seen, since);
            let waited = look.now.since(since.max(look.stores_calm_since));
            if waited > self.at_most(self.upload_lifetime) {
                let (store, file, _, parts) = *seen;
                let (checkpoint, task, parts) = (file.checkpoint, file.task, parts.into());
                let what = ClusterFinding::UploadKept { parts, checkpoint, task, waited };
                findings.report(Subject::Role(Role::Store), what.of(store), []);
            }
        }
    }

    /// An acker remembers at most the trees of the records that were read of late.
    fn look_at_trees(&mut self, trees: &TreeLook, look: &Look<'_>, findings: &mut Findings) {
        let TreeLook { task, node, trees, read } = *trees;
        let (now, lifetime) = (look.now, self.at_most(self.lifetime));
        let looks = self.read.entry(task).or_default();
        looks.push_back((now, read));
        while looks.get(1).is_some_and(|(at, _)| *at + lifetime <= now) {
            looks.pop_front();
        }
        let (since, before) = looks[0];
        let recent = read - before;
        let Some(running) = self.running else { return };
        let since = since.max(look.calm_since(node)).max(running);
        if since + lifetime <= now && trees > recent {
            let what = ClusterFinding::TreesKept { task, trees: trees - recent, lifetime };
            findings.report(Subject::Role(Role::Worker), what.of(node), []);
        }
    }
}
