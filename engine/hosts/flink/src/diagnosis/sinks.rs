//! Sink bugs that a shadow run cannot show: wrong Kafka transaction settings, writes of zombie
//! attempts, and failed calls.
//!
//! A shadow run replays a run without its restores (see `replay`). A zombie is an old task attempt
//! that keeps running after its successor has started.

use stormglass_sim::time::Span;

use super::causes::{Evidence, failed_call_cause};
use super::replay::OperatorAt;
use super::{Diagnosis, RootCause, SinkComparison};
use crate::cluster::ClusterHost;
use crate::graph::{JobGraph, JobSink};
use crate::protocol::{HostFailure, SessionMode};
use crate::session::Session;

/// Returns the first Kafka sink whose transactions fail without any fault. A run cannot show that,
/// because it has its own transactional ids and checkpoint interval.
pub fn failing_transactions(host: &ClusterHost) -> Option<RootCause> {
    let graph = &host.session.job().graph;
    graph.sinks.iter().find_map(|sink| {
        let (cause, effect) = shared_prefix(graph, sink).or_else(|| short_timeout(graph, sink))?;
        let at = OperatorAt { chain: sink.chain, index: sink.operator };
        Some(graph.root_cause(at, cause, effect.into()))
    })
}

/// Returns the cause and the effect, if another sink uses the same transactional id prefix on the
/// same Kafka cluster.
fn shared_prefix(graph: &JobGraph, sink: &JobSink) -> Option<(String, &'static str)> {
    let transactions = sink.transactions.as_ref()?;
    let prefix = transactions.id_prefix.as_ref()?;
    let other = graph.sinks.iter().filter(|other| other.name != sink.name).find(|other| {
        other.transactions.as_ref().is_some_and(|other| {
            other.id_prefix == transactions.id_prefix
                && other.servers.iter().any(|server| transactions.servers.contains(server))
        })
    })?;
    let option = sink.table.map_or("setTransactionalIdPrefix", |_| "sink.transactional-id-prefix");
    let cause = format!(
        "it shares the transactional id prefix `{prefix}` with {}; give each sink its own with \
         `{option}`",
        other.name
    );
    Some((cause, "On Kafka such sinks fence each other, or the connector refuses to start them"))
}

/// Returns the cause and the effect, if the sink's transaction timeout does not exceed the
/// checkpoint interval.
fn short_timeout(graph: &JobGraph, sink: &JobSink) -> Option<(String, &'static str)> {
    let timeout = Span::millis(sink.transactions.as_ref()?.timeout_ms);
    let interval = Span::millis(graph.checkpoint_interval_ms?);
    let cause = format!(
        "its `transaction.timeout.ms` is {timeout}, but the job takes a checkpoint only every \
         {interval}; set a timeout longer than the interval and the longest outage together"
    );
    let effect = "Kafka can abort a transaction before its commit: rows are lost, or the job fails";
    (timeout <= interval).then_some((cause, effect))
}

impl SinkComparison<'_> {
    /// Checks the files of a session. If they are wrong, repeats it with zombie attempts fenced,
    /// and then without its failed call. What removes the anomalies has caused them.
    pub(super) fn check_output(
        &self,
        session: &Session,
        evidence: &Evidence<'_>,
    ) -> Result<Vec<Diagnosis>, HostFailure> {
        // A sink without a committer duplicates lines even without zombies.
        let is_expected_finding = |found: &Diagnosis| match found {
            Diagnosis::Anomalies { counts, has_committer, .. } => {
                counts.missing + counts.changed == 0 && !has_committer
            }
            _ => !matches!(found, Diagnosis::Undecided(_)),
        };
        let diagnosis = self.check_files(&self.found.files, evidence);
        if diagnosis.iter().all(is_expected_finding) {
            return Ok(diagnosis);
        }
        let suspects = [
            (SessionMode { fences_zombies: true, ..session.mode }, Some(self.zombie_cause())),
            (SessionMode { failed_call: None, ..session.mode }, failed_call_cause(session)),
        ];
        for (mode, cause) in suspects {
            let Some(cause) = cause.filter(|_| mode != session.mode) else { continue };
            let files = session.replayed(mode)?.files()?;
            if !self.check_files(&files, evidence).iter().all(is_expected_finding) {
                continue;
            }
            let root_cause = match self.lines(&self.found.files).zip(self.lines(&files)) {
                Some((found, expected)) => {
                    self.wrong_output(cause, found.anomalies(&expected), [&found, &expected])
                }
                None => {
                    let effect = "One of its files is no longer text".into();
                    self.graph.root_cause(self.operator(), cause, effect)
                }
            };
            return Ok(vec![Diagnosis::Bug(root_cause)]);
        }
        Ok(diagnosis)
    }

    fn zombie_cause(&self) -> String {
        let remedy = match self.has_table() {
            true => "let the table refuse an older version of a row",
            false => {
                "let each attempt write its own files (for a FileSink, use \
                 OnCheckpointRollingPolicy)"
            }
        };
        format!(
            "an old attempt wrote after its successor had started, as a paused or isolated worker \
             does; {remedy}, or exclude this with `--set topology.jar.zombies=false`"
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn transactions_need_their_own_prefix_and_outlast_the_checkpoint_interval() {
        let sink = |name: &str, prefix: &str, server: &str, timeout_ms: u64| {
            json!({
                "name": name, "chain": 0, "operator": 0, "kind": "kafka_exactly_once",
                "transactions":
                    { "timeout_ms": timeout_ms, "id_prefix": prefix, "servers": [server] },
            })
        };
        let sinks = [
            sink("first", "a", "east", 60_000),
            sink("same", "a", "east", 60_000),
            sink("other-cluster", "a", "west", 60_000),
            sink("other-prefix", "b", "east", 5_000),
        ];
        let graph: JobGraph = serde_json::from_value(json!({
            "name": "job", "chains": [], "sinks": sinks, "set_in_main": [], "notes": [],
            "checkpoint_interval_ms": 10_000,
        }))
        .unwrap();
        let shares = graph.sinks.iter().map(|sink| shared_prefix(&graph, sink).is_some());
        assert_eq!(Vec::from_iter(shares), [true, true, false, false]);
        let expires = graph.sinks.iter().map(|sink| short_timeout(&graph, sink).is_some());
        assert_eq!(Vec::from_iter(expires), [false, false, false, true]);
    }
}
