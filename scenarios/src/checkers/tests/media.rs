//! Tests of the checkers of queues, growing files, nonces and counters, with handwritten histories.

use stormglass_api::ids::{ComponentId, Generation, Partition, Root, TaskId};
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::observation::Resource;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::hdfs::GrowingFileEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_cluster::observation::wire::WireEvent;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::{Finding, Witness};
use stormglass_verdict::report::Findings;

use super::*;
use crate::checkers::checker::Checker;
use crate::checkers::connectors::cassandra::TableUpdateChecker;
use crate::checkers::connectors::hdfs::GrowingFilesChecker;
use crate::checkers::connectors::rabbitmq_source::InputQueueChecker;
use crate::checkers::data_plane::nonces::NonceChecker;

const NODE: NodeId = NodeId::new(1, 1);

/// Returns the conditions of a word count over one partition with three records.
fn conditions_with(change: impl FnOnce(&mut Scenario)) -> RunDescription {
    let topology = Arc::new(Registry::default().get("word-count").unwrap().build().unwrap());
    with_scenario(conditions_of(&topology, &topologies::log(1, 3)), change)
}

/// Returns the name of the checker's first finding in a history.
fn first_finding(
    mut checker: impl Checker,
    history: impl IntoIterator<Item = Observation>,
) -> Option<&'static str> {
    let mut findings = Findings::default();
    for what in history {
        checker.on_observation(&mut findings.begin_event(Witness {
            at: Instant::ZERO,
            node: NODE,
            observation: what,
        }));
    }
    findings.violations().first().map(|violation| match &violation.finding {
        Finding::Cluster { what, .. } => what.name(),
        other => other.name(),
    })
}

#[test]
fn a_queue_delivers_in_order_and_never_what_is_done() {
    let queue = |setting| {
        let acking = ["recovery=acking", "guarantee=at-least-once"];
        with_settings(&[&acking[..], &["services.broker.kind=rabbitmq", setting]].concat(), 3)
    };
    let (classic, quorum) =
        (queue("services.broker.queue.kind=classic"), queue("services.broker.queue.kind=quorum"));
    let single = queue("services.broker.queue.single-active-consumer=true");
    let spout = classic.dataflow.topology.find("words").unwrap();
    let (component, root) = (spout.id, |offset| Root::new(Partition(0), offset));
    let delivered = |reader: u16, offset, returns| {
        let (task, generation) = (TaskId(spout.first_task.0 + reader), Generation(1));
        Observation::Queue(QueueBrokerEvent::Delivered {
            task,
            generation,
            root: root(offset),
            returns,
        })
    };
    let returned = Observation::Queue(QueueBrokerEvent::Returned { component, root: root(0) });
    let settled = Observation::Queue(QueueBrokerEvent::Settled { component, root: root(0) });
    let done = Observation::Queue(QueueBrokerEvent::Acknowledged { component, root: root(0) });
    let restart = Observation::ServiceReturned { resource: Resource::Broker, incarnation: 2 };
    let table: [(&RunDescription, &[Observation], Option<&str>); 9] = [
        (
            &classic,
            &[
                delivered(0, 0, 0),
                delivered(1, 1, 0),
                returned,
                delivered(1, 0, 1),
                done,
                delivered(0, 2, 0),
            ],
            None,
        ),
        (&classic, &[delivered(0, 1, 0)], Some("out-of-turn")),
        (&classic, &[delivered(0, 0, 0), returned, delivered(0, 1, 0)], Some("out-of-turn")),
        (&quorum, &[delivered(0, 0, 0), returned, delivered(0, 1, 0), delivered(0, 0, 1)], None),
        (&quorum, &[delivered(0, 0, 0), delivered(0, 2, 0)], Some("out-of-turn")),
        (&classic, &[delivered(0, 0, 0), settled, restart, delivered(0, 0, 1)], None),
        (
            &classic,
            &[delivered(0, 0, 0), settled, done, restart, delivered(0, 0, 1)],
            Some("delivered-again"),
        ),
        (&single, &[delivered(0, 0, 0), delivered(1, 1, 0)], Some("two-active-readers")),
        (&single, &[delivered(0, 0, 0), returned, delivered(1, 0, 1)], None),
    ];
    for (run, history, expected) in table {
        assert_eq!(
            first_finding(InputQueueChecker::new(run), history.iter().copied()),
            expected,
            "{history:?}"
        );
    }
}

#[test]
fn a_growing_file_has_one_writer_and_keeps_its_records() {
    use GrowingFileEvent as E;
    let folder = Partition(0);
    let leased = |lease| E::Leased { folder, lease };
    let appended = |lease, from, to| E::Appended { folder, lease, from, to };
    let recovered = |end| E::Recovered { folder, end };
    let located = |to| E::Located { task: TaskId(1), folder, to };
    let created = |lease, from| E::Created { folder, lease, from };
    let completed = |lease, to| E::Completed { folder, lease, to };
    let first = appended(1, 0, 5);
    let table: [(bool, &[GrowingFileEvent], Option<&str>); 13] = [
        (false, &[leased(1), appended(1, 0, 1000), leased(2), appended(2, 1000, 1001)], None),
        (false, &[leased(1), appended(1, 0, 1000), appended(1, 1000, 1001)], Some("file-too-long")),
        (false, &[leased(1), first, recovered(5), leased(2), appended(2, 5, 7), located(7)], None),
        (false, &[leased(1), leased(2), first], Some("appended-without-lease")),
        (false, &[leased(1), first, appended(1, 4, 7)], Some("appended-elsewhere")),
        (false, &[leased(1), first, recovered(3)], Some("appended-lost")),
        (false, &[leased(1), first, located(6)], Some("read-too-early")),
        (true, &[created(1, 0), first, recovered(0), created(2, 0)], None),
        (true, &[created(1, 0), first, recovered(3)], Some("appended-lost")),
        (true, &[created(1, 0), first, located(5)], Some("read-too-early")),
        (true, &[created(1, 0), first, completed(1, 5), created(2, 4)], Some("appended-lost")),
        (true, &[created(1, 0), created(2, 0), completed(1, 5)], Some("appended-without-lease")),
        (true, &[completed(1, 5), E::FoundComplete { folder, end: 0 }], Some("rename-lost")),
    ];
    for (renames, history, expected) in table {
        let broker = format!("services.broker={{ kind='hdfs', rename={renames} }}");
        let checker = GrowingFilesChecker::new(&with_settings(&[&broker, "cluster.writers=1"], 3));
        let observations = history.iter().copied().map(Observation::GrowingFile);
        assert_eq!(first_finding(checker, observations), expected, "{history:?}");
    }
}

#[test]
fn nonces_rise_within_each_incarnation() {
    let found = |history: &[(u32, u64)]| {
        let sealed = |&(nonce_incarnation, count)| {
            Observation::Wire(WireEvent::Sealed { nonce_incarnation, count })
        };
        first_finding(NonceChecker::default(), history.iter().map(sealed))
    };
    assert_eq!(found(&[(1, 0), (1, 1), (1, 5), (2, 0)]), None);
    assert_eq!(found(&[(1, 0), (1, 0)]), Some("nonce-again"));
    assert_eq!(found(&[(1, 0), (1, 1), (2, 0), (1, 0)]), Some("nonce-again"));
}

#[test]
fn a_counter_counts_a_copy_only_if_its_node_has_restarted() {
    // One increment of 10 is sent. The node applies it in each of these incarnations.
    let read = |incarnations: &[u32], value| {
        let (table, key, number) = (ComponentId(0), 7, 10);
        let mut checker = TableUpdateChecker::new(&conditions_with(|_| {}));
        for &incarnation in incarnations {
            let request = (ClientId::SERVICE, 1, 0);
            checker
                .on_detail(NODE, &Detail::Increment { request, incarnation, table, key, number });
        }
        let history = [
            TableEvent::IncrementSent { table, key, number },
            TableEvent::CounterAsked { request: 2, table, key },
            TableEvent::CounterRead { request: 2, table, key, value },
        ];
        first_finding(checker, history.map(Observation::Table))
    };
    assert_eq!(read(&[1], 10), None);
    assert_eq!(read(&[1], 20), Some("counter-off"));
    assert_eq!(read(&[1, 1], 20), Some("counter-off"));
    assert_eq!(read(&[1, 2], 20), None);
    assert_eq!(read(&[1, 2], 30), Some("counter-off"));
}
