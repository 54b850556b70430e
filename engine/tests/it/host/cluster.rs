//! The cluster that dialogue tests use: two spout tasks, a counting bolt and a sink, on two
//! workers.
//!
//! Tasks in name order: `count` is t1, `publish` t2, `words` t3 and t4.

use std::sync::Arc;

use stormglass_api::component::{
    Bolt, BoltContext, ComponentError, Outcome, Record, Spout, SpoutContext,
};
use stormglass_api::log::InputLog;
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::topology::{Delivery, ServiceBinding, SourceBinding, Topology};
use stormglass_api::tuple::Tuple;
use stormglass_cluster::cluster::control::CheckpointTimer;
use stormglass_cluster::cluster::control::ConsensusSettings;
use stormglass_cluster::cluster::control::Detector;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::cluster::state::KeyedStateSettings;
use stormglass_cluster::cluster::wire::WireSettings;
use stormglass_cluster::cluster::{
    CheckpointSettings, Cluster, ControlSettings, FlowSettings, Recovery, ReplacementSettings,
    SinkSystemSettings, StoreSettings,
};
use stormglass_cluster::connector::source::{BoundReader, SourceSetup};
use stormglass_cluster::connector::{BoundConnector, Connector, ServiceSetup};
use stormglass_cluster::message::ClientOperation;
use stormglass_cluster::model::checkpoint::BarrierMode;
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_engine::checkpoint_store::Store;
use stormglass_engine::clients::operator::{Client, ClientStep, Workload};
use stormglass_engine::coordinator::Coordinator;
use stormglass_engine::node::Node;
use stormglass_engine::supervisor::Supervisor;
use stormglass_engine::worker::Worker;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Size;

use super::message_text::number;

/// Addresses, as the dialogues name them.
pub(crate) const NAMES: [(&str, NodeId); 17] = [
    ("coordinator", NodeId::new(0, 0)),
    ("broker", NodeId::new(1, 0)),
    ("store", NodeId::new(2, 0)),
    ("sink-system", NodeId::new(3, 0)),
    ("supervisor-1", NodeId::new(4, 0)),
    ("supervisor-2", NodeId::new(5, 0)),
    ("worker-1", NodeId::new(4, 1)),
    ("worker-2", NodeId::new(5, 1)),
    ("coordinator-2", NodeId::new(6, 0)),
    ("coordinator-3", NodeId::new(7, 0)),
    ("supervisor-3", NodeId::new(8, 0)),
    ("worker-3", NodeId::new(8, 1)),
    ("client", NodeId::new(9, 0)),
    ("store-2", NodeId::new(10, 0)),
    ("store-3", NodeId::new(11, 0)),
    ("sink-system-2", NodeId::new(12, 0)),
    ("sink-system-3", NodeId::new(13, 0)),
];

/// Returns the address of a named process.
pub(crate) fn address(name: &str) -> NodeId {
    let found = NAMES.iter().find(|(known, _)| *known == name);
    found.unwrap_or_else(|| panic!("no process is called `{name}`")).1
}

#[derive(Clone, Debug)]
struct Words;
impl Spout for Words {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        out.emit(&[record.text.as_str().into()]);
        Ok(())
    }
}

const COUNT: ValueState = ValueState::new(0, "count");

/// Counts each word; `poison` is an error, `many` is emitted thirty times.
#[derive(Clone, Debug)]
struct Count;
impl Bolt for Count {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "count"]).state(COUNT);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let word = &tuple.values[0];
        if word.as_str() == Some("poison") {
            return Err(ComponentError("poison".to_string()));
        }
        let count = cx.get(COUNT).and_then(|v| v.as_int()).unwrap_or(0) + 1;
        cx.put(COUNT, count.into());
        let times = if word.as_str() == Some("many") { 30 } else { 1 };
        for _ in 0..times {
            cx.emit(&[word.clone(), count.into()]);
        }
        Ok(())
    }
}

/// Builds the topology of the dialogues. `broker` and `sink-system` are Kafka services.
fn topology(variant: &Variant) -> Topology {
    let mut builder = TopologyBuilder::new("dialogue");
    builder.spout("words", Words, 2);
    builder.bolt("count", Count, 1).fields("words", &["word"]);
    builder.sink("publish", variant.sink_tasks).shuffle("count").key(&["word"]);
    builder.set_delivery("publish", variant.delivery);
    let mut topology = builder.max_parallelism(4).plain_key_groups().build().expect("it is right");
    let kafka = KafkaSettings {
        partitions: Some(1),
        broker_session_timeout: Span::secs(3),
        ..KafkaSettings::default()
    };
    let services = [("broker", 1), ("sink-system", variant.sink_brokers)].map(|(name, nodes)| {
        ServiceBinding::new(name, KafkaSettings::KIND, nodes, Arc::new(kafka))
    });
    let bound = topology.bind_services(services.into(), |component| match &*component.name {
        "words" => Some("broker"),
        "publish" => Some("sink-system"),
        _ => None,
    });
    bound.expect("both services exist");
    let component = topology.find("words").expect("it was added");
    let setup = SourceSetup { topology: &topology, component, recovery: &variant.recovery };
    let reader = kafka.source(&setup).expect("Kafka has a source");
    topology.bind_source(component.id, SourceBinding::new(reader));
    topology
}

/// Twelve records in two partitions, one every 10 ms.
pub(crate) fn log() -> InputLog {
    let record =
        |n: u64| Record::new(Instant(n * 10_000_000), ["ant", "bee", "cat"][n as usize % 3]);
    InputLog::new(vec![(0..6).map(record).collect(), (0..6).map(record).collect()])
}

/// Cluster settings that a dialogue can override.
#[derive(Clone, Debug)]
pub(crate) struct Variant {
    /// Credits of a channel.
    pub(crate) credits: u32,
    pub(crate) coordinators: usize,
    pub(crate) scheduler: Scheduler,
    /// Number of Raft log entries after which a snapshot is taken.
    pub(crate) snapshot_after: u32,
    /// Start time of a supervisor.
    pub(crate) supervisor_starts_at: Instant,
    /// Delivery mode of the sink.
    pub(crate) delivery: Delivery,
    pub(crate) sink_tasks: u16,
    pub(crate) sink_system: SinkSystemSettings,
    /// Number of brokers of `sink-system`.
    pub(crate) sink_brokers: u16,
    /// Maximum number of concurrent checkpoints.
    pub(crate) max_concurrent: u16,
    /// Maximum number of consecutive checkpoint failures.
    pub(crate) tolerated_failures: Option<u32>,
    /// Whether and when the job restarts after a failure.
    pub(crate) restart: Option<RestartStrategy>,
    /// Barrier mode of the tasks.
    pub(crate) barriers: BarrierMode,
    /// Number of stores, and replication factor.
    pub(crate) stores: (usize, u16),
    /// Bytes of a file per message.
    pub(crate) packet: u64,
    pub(crate) recovery: Recovery,
    /// Requests that a client sends.
    pub(crate) script: Vec<ClientOperation>,
}

impl Default for Variant {
    fn default() -> Self {
        Variant {
            credits: 64,
            coordinators: 1,
            scheduler: Scheduler::Even,
            snapshot_after: 200,
            supervisor_starts_at: Instant::ZERO,
            delivery: Delivery::Transactional,
            sink_tasks: 1,
            sink_system: SinkSystemSettings::default(),
            sink_brokers: 1,
            max_concurrent: 1,
            tolerated_failures: None,
            restart: None,
            barriers: BarrierMode::Aligned,
            stores: (1, 1),
            packet: 1 << 16,
            recovery: Recovery::Checkpoints,
            script: Vec::new(),
        }
    }
}

/// Builds the cluster configuration for a variant.
fn cluster(variant: &Variant) -> Arc<Cluster> {
    let coordinators = ["coordinator", "coordinator-2", "coordinator-3"];
    let stores = ["store", "store-2", "store-3"];
    let sink_nodes = ["sink-system", "sink-system-2", "sink-system-3"].map(address);
    let topology = Arc::new(topology(variant));
    Arc::new(Cluster {
        audited_keys: stormglass_api::operators::audit::KeySample::All,
        shared_topics: Default::default(),
        directory: Default::default(),
        input: log(),
        input_files: Default::default(),
        deployments: stormglass_cluster::cluster::deployments::Deployments::single(&topology),
        inherited: Default::default(),
        topology,
        partitions: 2,
        coordinators: coordinators[..variant.coordinators].iter().map(|n| address(n)).collect(),
        brokers: vec![address("broker")],
        stores: stores[..variant.stores.0].iter().map(|name| address(name)).collect(),
        retention: None,
        sink: variant.sink_system,
        services: vec![vec![address("broker")], sink_nodes[..variant.sink_brokers.into()].into()],
        supervisors: vec![address("supervisor-1"), address("supervisor-2")],
        slots: 1,
        raft: ConsensusSettings {
            election_timeout: (Span::millis(500)..=Span::secs(1)).into(),
            heartbeat: Span::millis(100),
            snapshot_after: variant.snapshot_after,
            ..Default::default()
        },
        control: ControlSettings {
            heartbeat_interval: Span::secs(1),
            detector: Detector::Fixed { timeout: Span::secs(5) },
            monitor_interval: Span::millis(500),
            restart_delay: Span::secs(1),
            worker_start_timeout: Span::secs(8),
            deploy_timeout: Span::secs(6),
            replacement: ReplacementSettings::default(),
            scheduler: variant.scheduler,
            plane: stormglass_cluster::cluster::control::ControlPlane::Own,
            adaptive: None,
        },
        origin: None,
        checkpoint: CheckpointSettings {
            interval: Span::secs(2),
            adaptive: None,
            timeout: Span::secs(3),
            min_pause: Span::ZERO,
            timer: CheckpointTimer::FullInterval,
            retained: 1,
            max_concurrent: variant.max_concurrent,
            tolerated_failures: variant.tolerated_failures,
            retries: 1,
            interruptible_timers: false,
            interval_during_backlog: None,
            ..Default::default()
        },
        regions: Default::default(),
        state: KeyedStateSettings { in_flight: 1, ..Default::default() },
        executors: Default::default(),
        max_poll_interval: None,
        changes_per_tuple: Default::default(),
        storage_engine: None,
        barriers: variant.barriers,
        store: StoreSettings {
            replication: variant.stores.1,
            packet: Size(variant.packet),
            lost_after: Span::secs(10),
            objects: None,
        },
        flow: FlowSettings {
            flush: Span::millis(50),
            batch: 4,
            credits: variant.credits,
            poll: Span::millis(100),
            fetch: 3,
            buffers: None,
        },
        wire: WireSettings::default(),
        wire_key: [0; 32],
        auto_commits: Default::default(),
        sink_buffers: Default::default(),
        recovery: variant.recovery,
        zones: Default::default(),
        restart: variant.restart,
    })
}

/// Builds the initial image of a named process.
pub(crate) fn image(name: &str, variant: &Variant) -> Node {
    let cluster = cluster(variant);
    let (role, member) = match name.rsplit_once('-') {
        Some((role, digits)) if digits.parse::<u16>().is_ok() => (role, number(digits) as u16 - 1),
        _ => (name, 0),
    };
    match role {
        "coordinator" => Node::Coordinator(Box::new(Coordinator::new(cluster))),
        "store" => Node::Store(Box::new(Store::new(cluster))),
        "broker" | "sink-system" => {
            let service = cluster.topology.find_service(role).expect("it is bound");
            let setup = ServiceSetup { cluster: &cluster, service, member, input: &log(), seed: 0 };
            Node::Service(setup.binding().connector().process(&setup))
        }
        "supervisor" => Node::Supervisor(Supervisor::new(cluster, variant.supervisor_starts_at)),
        "client" => {
            let step = |asked: &ClientOperation| ClientStep {
                at: Instant::ZERO,
                request: asked.clone(),
                timeout: None,
                retries: 0,
            };
            let steps = variant.script.iter().map(step);
            Node::Client(Client::new(cluster, Workload::Script(steps.collect())))
        }
        "worker" => Node::Worker(Box::new(Worker::new(cluster))),
        _ => panic!("no process is called `{name}`"),
    }
}
