//! Finds keys that the user has set but that have no effect under the other settings.
//!
//! They are not errors, because one scenario can serve all recovery mechanisms. A run warns about
//! them, and a sweep refuses to vary them. The test `recovery::keys` compares the rules with real
//! runs.

use crate::scenario::{DetectorKind, Guarantee, Medium, RecoveryMechanism, Scenario, StateBackend};

/// Keys or tables that act only under a condition that the scenario does not meet.
#[derive(Clone, Debug)]
pub struct UnusedKeys {
    /// Dotted paths of the keys or tables. Never empty.
    pub keys: Vec<String>,
    /// The missing condition, as the end of the sentence "has no effect without ...".
    pub condition: &'static str,
}

impl UnusedKeys {
    /// Whether a key is one of these keys, or is nested in one of them.
    pub fn contains(&self, key: &str) -> bool {
        let mut rests = self.keys.iter().filter_map(|listed| key.strip_prefix(listed.as_str()));
        rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}

impl Scenario {
    /// Returns the written keys that have no effect. There are none if seeds choose the job or its
    /// mechanism, because a key then serves other seeds.
    pub fn unused_keys(&self) -> Vec<UnusedKeys> {
        let draws_mechanism = !self.drew.is_empty()
            && self.origin.has_key("recovery")
            && !self.origin.as_written().has_key("recovery");
        if draws_mechanism || self.drew.contains_key("job") || !self.draws.is_empty() {
            return Vec::new();
        }
        let mut unused = Vec::new();
        self.visit_key_rules(&mut |is_met, condition, patterns| {
            if is_met {
                return;
            }
            let mut keys = Vec::new();
            for pattern in patterns.split_whitespace() {
                if let Some(key) = pattern.strip_prefix("VERTEX.") {
                    let names = self.topology.vertices.keys();
                    keys.extend(names.map(|name| format!("topology.vertices.{name}.{key}")));
                } else if pattern.starts_with("services.") {
                    keys.extend(
                        self.cluster.services.keys().map(|name| pattern.replace('*', name)),
                    );
                } else {
                    keys.push(pattern.to_string());
                }
            }
            keys.retain(|key| self.origin.has_key(key) && self.origin.as_written().has_key(key));
            if !keys.is_empty() {
                unused.push(UnusedKeys { keys, condition });
            }
        });
        unused
    }

    /// Calls `rule` for each rule with whether its condition is met, a description of the
    /// condition, and the keys that need it, separated by spaces. In a key, `VERTEX` stands for
    /// each vertex and `*` for each service.
    fn visit_key_rules(&self, rule: &mut dyn FnMut(bool, &'static str, &str)) {
        let Scenario { recovery, cluster, state, .. } = self;
        let (has_barriers, has_topics) = (recovery.takes_checkpoints(), recovery.uses_changelogs());
        let has_files = recovery.takes_snapshots() && state.backend != StateBackend::Memory
            || self.topic_in(Medium::StoredFiles).is_some();
        rule(
            recovery.takes_snapshots(),
            "checkpoints, micro-batches or stateful bolts",
            "checkpoint.interval checkpoint.adaptive checkpoint.retained checkpoint.retries \
             topology.snapshot-cpu VERTEX.snapshot-cpu",
        );
        rule(
            has_barriers,
            "checkpoints or micro-batches",
            "checkpoint.timeout checkpoint.min-pause checkpoint.max-concurrent \
             checkpoint.tolerated-failures",
        );
        rule(
            self.tolerated_failures() == self.checkpoint.tolerated_failures,
            "micro-batches that run one at a time, and no `partition-persist`",
            "checkpoint.tolerated-failures",
        );
        rule(
            self.interval_during_backlog().is_some(),
            "`input.backlog` and periodic checkpoints",
            "checkpoint.interval-during-backlog",
        );
        rule(
            recovery.takes_snapshots() || has_topics,
            "a recovery mechanism that saves state",
            "cluster.restore-bandwidth",
        );
        rule(
            has_barriers || *recovery == RecoveryMechanism::Changelog,
            "transactions that stay open",
            "sink.transaction-timeout",
        );
        rule(
            (*recovery, self.guarantee) != (RecoveryMechanism::Acking, Guarantee::AtMostOnce),
            "acks, which at-most-once lacks",
            "acking.message-timeout acking.commit-interval services.*.roll-interval",
        );
        rule(
            !has_topics,
            "channels: these tasks send through topics",
            "flow.flush flow.buffers VERTEX.record-size",
        );
        rule(has_files, "files in the stores", "store.objects store.lost-after");
        rule(has_files || has_topics, "files or changelogs", "store.packet");
        let has_increments = state.incremental || state.backend == StateBackend::Remote;
        rule(has_increments, "incremental checkpoints", "state.max-files");
        let lacks_local_copy = state.local_recovery && !state.backend.is_local();
        rule(!lacks_local_copy, "the backend \"log\" or \"embedded\"", "state.local-recovery");
        rule(self.writes_changes(), "incremental checkpoints or changelogs", "VERTEX.changes");
        let has_phi = cluster.detector == DetectorKind::Phi;
        rule(has_phi, "the detector \"phi\"", "cluster.phi-threshold");
        rule(
            !has_phi || cluster.control_plane().is_flink(),
            "the detector \"fixed\"",
            "cluster.heartbeat-timeout",
        );
        let is_flink = cluster.control_plane().is_flink();
        rule(
            is_flink,
            "the profile \"flink\"",
            "cluster.high-availability cluster.session-timeout cluster.adaptive",
        );
        rule(cluster.survives_coordinator(), "high availability", "cluster.session-timeout");
        let growth = "cluster.adaptive.scale-up-wait cluster.adaptive.cooldown";
        rule(cluster.spread_tasks, "`cluster.spread-tasks`", growth);
        rule(cluster.zones > 1, "several `cluster.zones`", "network.between-zones");
        let debloats = self.flow.buffers.is_some_and(|buffers| buffers.debloat);
        rule(debloats, "`debloat`", "flow.buffers.debloat-target");
    }
}
