//! Verifies that stores remove the files of subsumed checkpoints while the cluster is free of
//! faults and checkpoints complete (`memory-released`). One file is watched at a time.
//!
//! Does not verify: the files of aborted checkpoints, which the same command removes.

use stormglass_cluster::model::file_names::path_of;
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Role;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, RunDescription, StoredFile};

/// Time for a deletion command to reach a store.
const SLACK: Span = Span::secs(5);
/// Number of completions that may pass after the last pending checkpoint has released a file.
const SPARE_COMPLETIONS: u32 = 3;

#[derive(Clone, Debug)]
pub(crate) struct ObsoleteFileChecker {
    /// Time after which a connection that a fault has broken is replaced.
    tcp_timeout: Span,
    max_completions: u32,
    watched: Option<WatchedFile>,
}

#[derive(Clone, Copy, Debug)]
struct WatchedFile {
    file: StoredFile,
    since: Instant,
    completions: u32,
}

impl Checker for ObsoleteFileChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::MemoryReleased];

    fn new(run: &RunDescription) -> Self {
        let max_completions = u32::from(run.scenario.checkpoint.max_concurrent) + SPARE_COMPLETIONS;
        ObsoleteFileChecker {
            tcp_timeout: run.scenario.network.to_services().tcp_timeout,
            max_completions,
            watched: None,
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let Some(watched) = &mut self.watched else { return };
        match event.observation {
            Observation::CheckpointCompleted { .. } => watched.completions += 1,
            // The old leader's last deletion command can be lost.
            Observation::Leads { .. } => self.watched = None,
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let Some(file) = snapshot.obsolete_file else { return };
        let connected_since = snapshot.stable_since + self.tcp_timeout;
        // Start over for a different file, or if a fault may have delayed the deletion command.
        self.watched.take_if(|watched| watched.file != file || watched.since < connected_since);
        let watched =
            self.watched.get_or_insert(WatchedFile { file, since: snapshot.now, completions: 0 });
        let waited = snapshot.now.since(watched.since);
        if watched.completions > self.max_completions && waited > SLACK {
            let finding =
                ClusterFinding::FileKept { file: Name(path_of(file.id).to_string()), waited };
            findings.report(Subject::Role(Role::Store), finding.for_process(file.store), []);
        }
    }
}
