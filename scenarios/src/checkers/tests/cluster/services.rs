//! Tests of the checkers for replicas, and for data that services must discard.

use stormglass_api::ids::{Attempt, Child, Root};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_connectors::cassandra::model::cell::{StoredCell, WriteTime};
use stormglass_connectors::cassandra::model::rows::{LatestRows, RowKey};
use stormglass_verdict::finding::Witness;

use super::*;
use crate::checkers::checker::ServiceAddresses;
use crate::checkers::tests::with_settings;

const NODES: [NodeId; 3] = [NodeId::new(1, 1), NodeId::new(2, 1), NodeId::new(3, 1)];
const TABLE: &[&str] =
    &["services.table={ kind='cassandra', nodes=3 }", "topology.sinks.publish=idempotent"];

/// Starts a word count in which the service of a component runs on [`NODES`]. Also returns the
/// first task of that component.
fn start_service(component: &str, settings: &[&str]) -> (History, TaskId) {
    let run = with_settings(settings, 3);
    let component = run.dataflow.topology.find(component).unwrap();
    let (task, service) = (component.first_task, component.service.unwrap());
    let mut services = vec![Vec::new(); service.index()];
    services.push(NODES.to_vec());
    (start_with(|_| RunDescription { services: ServiceAddresses(services.into()), ..run }), task)
}

impl History {
    /// Passes observations to all checkers but that of the recovery mechanism.
    fn observe_service(&mut self, observations: &[O]) -> &mut Self {
        for &observation in observations {
            self.now += Span::millis(1);
            let witness = Witness { at: self.now, node: NODES[0], observation };
            self.checkers.common.on_observation(&mut self.checkers.findings.begin_event(witness));
        }
        self
    }

    fn violates_rules(&self) -> bool {
        self.violated().contains(&Invariant::ServiceRules)
    }
}

#[test]
fn replicas_get_in_sync_again() {
    let (partition, epoch) = (Partition(0), 0);
    let replicas = NODES.map(|broker| ReplicaStatus { partition, epoch, broker, records: 9 });
    for in_sync in [0, 2, 3] {
        let (mut history, _) = start_service("words", &[]);
        history.observe_service(&[O::Input(InputEvent::Committed {
            partition,
            epoch,
            end: 9,
            replicas: 3,
        })]);
        history.inspect_for(20, |look| look.in_sync = replicas[..in_sync].to_vec());
        assert_eq!(history.checkers.awaits_replicas(), in_sync < 3);
        assert!(!history.violates_rules());
        history.inspect_for(11, |look| look.in_sync = replicas[..in_sync].to_vec());
        assert_eq!(history.violates_rules(), in_sync < 3);
    }
}

#[test]
fn a_restored_sink_leaves_no_transaction() {
    let start = || start_service("publish", &["services.sink-system.kind=postgres"]);
    let ((_, task), generation, id) = (start(), Generation(1), CheckpointId(1));
    let prepared = O::PreCommitted { task, generation, checkpoint: id, records: 1 };
    let aborted = O::TransactionAborted { task, generation, checkpoint: Some(id), records: 1 };
    let generation = Generation(2);
    let granted = O::Granted { generation, workers: 1, restore: None };
    let restored = O::Restored { task, generation, attempt: Attempt(2), checkpoint: None };
    let violates_rules = |history: &[O]| start().0.observe_service(history).violates_rules();
    assert!(violates_rules(&[prepared, granted, restored]));
    assert!(!violates_rules(&[prepared, granted, aborted, restored]));
    assert!(!violates_rules(&[granted, prepared, restored]));
}

#[test]
fn a_covered_record_is_acknowledged() {
    for is_settled in [false, true] {
        let (mut history, task) = start_service("words", &["services.broker.kind=rabbitmq"]);
        let component = history.checkers.dataflow.topology.component_of(task).id;
        let (generation, root, kind) = (Generation(1), Root(0), CheckpointKind::Checkpoint);
        let delivered = QueueBrokerEvent::Delivered { task, generation, root, returns: 0 };
        history.observe_service(&[O::Queue(delivered)]);
        for number in 1..=11 {
            let (checkpoint, next) = (CheckpointId(number), Root(u64::from(number > 1)));
            history.observe_service(&[
                O::Position { task, generation, checkpoint, next },
                O::CheckpointCompleted { checkpoint, kind, generation, bytes: 0 },
            ]);
        }
        if is_settled {
            history.observe_service(&[O::Queue(QueueBrokerEvent::Settled { component, root })]);
        }
        assert_eq!(history.wait(60).violates_rules(), !is_settled);
    }
}

#[test]
fn writes_to_a_table_do_what_was_asked() {
    let (history, task) = start_service("publish", TABLE);
    let table = history.checkers.dataflow.topology.component_of(task).id;
    let violates_rules =
        |history: &[O]| start_service("publish", TABLE).0.observe_service(history).violates_rules();
    let (key, timestamp, generation) = (7, 1 << 32, Generation(1));
    let written = |print| O::Table(TableEvent::Written { task, table, key, timestamp, print });
    let acknowledged = O::Table(TableEvent::Acknowledged { table, key, timestamp });
    let (root, child) = (Root(0), Child::ROOT);
    let visible = O::Upserted { task, generation, sequence: 0, key, root, child, print: 5 };
    assert!(!violates_rules(&[written(5), acknowledged, visible]));
    assert!(violates_rules(&[written(5), visible]));
    assert!(violates_rules(&[written(0), acknowledged, visible]));

    let write = O::Table(TableEvent::ConditionalWrite { request: 1, table, key, from: 0, to: 5 });
    let answer = |value| O::Table(TableEvent::ConditionalAnswer { request: 1, table, key, value });
    assert!(!violates_rules(&[write, answer(5)]));
    assert!(violates_rules(&[write, answer(0)]));
}

#[test]
fn an_acknowledged_write_is_on_a_quorum_of_disks() {
    let violated = |stored: [i64; 3]| {
        let (mut history, task) = start_service("publish", TABLE);
        let (table, key) = (history.checkers.dataflow.topology.component_of(task).id, 7);
        let written = |timestamp| TableEvent::Written { task, table, key, timestamp, print: 0 };
        let acknowledged = TableEvent::Acknowledged { table, key, timestamp: 2 };
        history.observe_service(&[written(1), written(2), acknowledged].map(O::Table));
        let replicas = stored.map(|timestamp| {
            let (mut rows, written) =
                (LatestRows::default(), WriteTime { timestamp, expires: None });
            rows.write(RowKey { table, key }, StoredCell { written, value: None });
            rows
        });
        history.inspect_for(1, |look| look.tables.extend(NODES.into_iter().zip(replicas.clone())));
        history.violated()
    };
    assert_eq!(violated([2, 2, 1]), []);
    assert_eq!(violated([2, 1, 1]), [Invariant::ReplicasAgree]);
}
