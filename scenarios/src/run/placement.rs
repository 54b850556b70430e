//! Who is where: the machines of a cluster, and the names of its processes.

use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::checkpoint_store::{Store, path_of};
use stormglass_engine::clients::operator::{Client, Workload};
use stormglass_engine::clients::query::QueryClient;
use stormglass_engine::cluster::Cluster;
use stormglass_engine::connectors::cassandra::node::TableNode;
use stormglass_engine::connectors::hdfs::name_node::NameNode;
use stormglass_engine::connectors::hdfs::writer::FileWriter;
use stormglass_engine::connectors::kafka::broker::Broker;
use stormglass_engine::connectors::rabbitmq::broker::QueueBroker;
use stormglass_engine::connectors::receiver::Receiver;
use stormglass_engine::coordinator::Coordinator;
use stormglass_engine::model::checkpoint::Origin;
use stormglass_engine::model::input_files::InputMedium;
use stormglass_engine::model::log::InputLog;
use stormglass_engine::node::Node;
use stormglass_engine::supervisor::Supervisor;
use stormglass_format::input;
use stormglass_format::plan::Plan;
use stormglass_format::scenario::{Medium, Role, Scenario};
use stormglass_sim::machine::{DiskSpec, Domain, MachineSpec};
use stormglass_sim::net::{Latency, NetworkSpec};
use stormglass_sim::node::{FileName, MachineId, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Watcher;
use stormglass_sim::world::World;

mod engine_settings;
#[cfg(test)]
mod tests;

/// The port of every process that its machine's init system starts; workers have the next ones.
const SERVICE: u16 = 1;

/// Registers that clients share: few, so that they get into each other's way.
const REGISTERS: u16 = 4;
/// The longest that a client rests between two operations.
const CLIENT_PAUSE: Span = Span::millis(200);

/// The addresses of a scenario's processes: coordinators first, then broker, stores and receiver,
/// then the worker machines, then clients, the operator, query clients, nodes of the table and
/// writers; all but workers on a machine of their own.
#[derive(Clone, Debug)]
pub struct Places {
    /// The machine of the first coordinator.
    first: u16,
    coordinators: u16,
    brokers: u16,
    stores: u16,
    workers: u16,
    slots: u16,
    clients: u16,
    /// One if anything is asked of the cluster.
    operators: u16,
    /// Query clients.
    queriers: u16,
    /// Nodes of the distributed table.
    tables: u16,
    writers: u16,
    racks: u16,
    zones: u16,
    /// The first supervisor, if workers share the machines of another topology's.
    shared: Option<NodeId>,
}

impl Places {
    /// The places of a scenario as a seed has it ([`Scenario::drawn`]).
    ///
    /// # Panics
    /// If the number of coordinators is still a range.
    pub fn new(scenario: &Scenario) -> Self {
        let cluster = &scenario.cluster;
        let coordinators = cluster.coordinators;
        assert_eq!(coordinators.min, coordinators.max, "a seed has drawn the coordinators");
        Places {
            first: 0,
            coordinators: coordinators.min,
            brokers: cluster.brokers,
            stores: cluster.stores,
            workers: cluster.workers,
            slots: cluster.slots,
            clients: cluster.clients,
            operators: u16::from(!scenario.operations.is_empty()),
            queriers: scenario.queries.as_ref().map_or(0, |queries| queries.clients),
            tables: cluster.table_nodes,
            writers: cluster.writers,
            racks: cluster.racks,
            zones: cluster.zones,
            shared: None,
        }
    }

    /// The same places in a world that has so many other machines before them.
    #[must_use]
    pub const fn behind(self, machines: u16) -> Self {
        Places { first: machines, ..self }
    }

    /// The same places for a topology that is submitted to the cluster of another one, whose last
    /// topology so far is `last`: workers are on the same machines, at the next ports, and
    /// everything else comes behind so many machines.
    #[must_use]
    pub(crate) fn beside(self, last: &Places, machines: u16) -> Self {
        let NodeId { machine, port } = last.supervisor();
        let shared = Some(NodeId { machine, port: port + last.slots + 1 });
        Places { shared, workers: last.workers, ..self.behind(machines) }
    }

    /// The directory for files of its workers.
    pub(crate) fn directory(&self) -> String {
        self.shared.map_or(String::new(), |first| format!("topology-{}/", first.port))
    }

    /// Whether a process belongs to this topology.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        let first = self.supervisor();
        match self.worker_machines().contains(&node.machine.0) {
            true => (first.port..=first.port + self.slots).contains(&node.port),
            false => self.own_machines().contains(&node.machine.0),
        }
    }

    /// Its machines that are not among [`Places::machines`].
    pub(crate) fn shared_machines(&self) -> impl Iterator<Item = MachineId> + use<> {
        let machines = if self.shared.is_some() { self.worker_machines() } else { 0..0 };
        machines.map(MachineId)
    }

    fn worker_machines(&self) -> std::ops::Range<u16> {
        let first = self.supervisor().machine.0;
        first..first + self.workers
    }

    /// The machines, in order; without those that it shares with another topology.
    pub fn machines(&self) -> impl ExactSizeIterator<Item = MachineId> + use<> {
        self.own_machines().map(MachineId)
    }

    const fn own_machines(&self) -> std::ops::Range<u16> {
        self.first..self.first_table() + self.tables + self.writers
    }

    /// The machine of the first node of the table.
    const fn first_table(&self) -> u16 {
        self.first_client() + self.clients + self.operators + self.queriers
    }

    /// The machine behind those of the services: that of the first supervisor, unless it shares.
    const fn first_worker(&self) -> u16 {
        self.first + self.coordinators + self.brokers + 1 + self.stores
    }

    /// The machine of the first client.
    const fn first_client(&self) -> u16 {
        self.first_worker() + if self.shared.is_some() { 0 } else { self.workers }
    }

    /// The first supervisor.
    const fn supervisor(&self) -> NodeId {
        match self.shared {
            Some(first) => first,
            None => NodeId::new(self.first_worker(), SERVICE),
        }
    }

    /// The first process of a role, how many there are, and how many of them share a machine.
    const fn members(&self, role: Role) -> (NodeId, u16, u16) {
        let (worker, client) = (self.first_worker(), self.first_client());
        let operator = client + self.clients;
        let (first, members) = match role {
            Role::Coordinator => (self.first, self.coordinators),
            Role::Broker => (self.first + self.coordinators, self.brokers),
            Role::Store => (worker - 1 - self.stores, self.stores),
            Role::Receiver => (worker - 1, 1),
            Role::Supervisor => return (self.supervisor(), self.workers, 1),
            Role::Client => (client, self.clients),
            Role::Operator => (operator, self.operators),
            Role::QueryClient => (operator + self.operators, self.queriers),
            Role::Table => (self.first_table(), self.tables),
            Role::Writer => (self.first_table() + self.tables, self.writers),
            Role::Worker => {
                let NodeId { machine, port } = self.supervisor();
                let first = NodeId { machine, port: port + 1 };
                return (first, self.workers * self.slots, self.slots);
            }
        };
        (NodeId::new(first, SERVICE), members, 1)
    }

    /// The `number`-th process of a role, counted from 1; none if there are fewer.
    pub fn node(&self, role: Role, number: u32) -> Option<NodeId> {
        let number = u16::try_from(number).ok()?.checked_sub(1)?;
        let (first, members, shared) = self.members(role);
        (number < members).then(|| nth(first, number, shared))
    }

    /// The rack and the zone of a machine, both counted from 1. The n-th machine of a role stands
    /// in the n-th rack, counted round, and the racks in the zones likewise: replicas stand apart
    /// as far as they can. None for a machine that only asks something of the cluster.
    pub(crate) fn stands(&self, machine: MachineId) -> Option<(u16, u16)> {
        let broker = self.first + self.coordinators;
        let (worker, table) = (self.first_worker(), self.first_table());
        let asks =
            |at: u16| (self.first_client()..table).contains(&at) || at >= table + self.tables;
        if asks(machine.0) {
            return None;
        }
        let firsts = [table, worker, worker - 1, broker + self.brokers, broker];
        let first = match self.worker_machines().contains(&machine.0) {
            true => self.supervisor().machine.0,
            false => firsts.into_iter().find(|of| *of <= machine.0).unwrap_or(self.first),
        };
        let rack = (machine.0 - first) % self.racks;
        Some((rack + 1, rack % self.zones + 1))
    }

    /// A rack of the cluster, counted from 1. Those of other clusters in the same world are others.
    pub const fn rack(&self, number: u16) -> Domain {
        Domain::Rack(self.first + number)
    }

    /// A zone of the cluster, likewise.
    pub const fn zone(&self, number: u16) -> Domain {
        Domain::Zone(self.first + number)
    }

    /// The role of a process, and its number.
    pub fn role_of(&self, node: NodeId) -> Option<(Role, u32)> {
        let members = |role| (1..).map_while(move |n| Some((role, n, self.node(role, n)?)));
        let mut all = Role::ALL.iter().flat_map(|role| members(*role));
        all.find(|(_, _, at)| *at == node).map(|(role, number, _)| (role, number))
    }

    /// A process as people name it: `worker-2`, `store`.
    pub fn name(&self, node: NodeId) -> String {
        match self.role_of(node) {
            Some((Role::Store, _)) if self.stores == 1 => Role::Store.name().to_string(),
            Some((Role::Broker, _)) if self.brokers == 1 => Role::Broker.name().to_string(),
            Some((role, _)) if role.is_single() => role.name().to_string(),
            Some((role, number)) => format!("{role}-{number}"),
            None => node.to_string(),
        }
    }

    /// The machines of a role, each once.
    pub fn machines_of(&self, role: Role) -> Vec<MachineId> {
        let mut machines: Vec<_> = self.all(role).iter().map(|node| node.machine).collect();
        machines.dedup();
        machines
    }

    /// The process that a machine's init system starts.
    pub(crate) const fn service(machine: MachineId) -> NodeId {
        NodeId { machine, port: SERVICE }
    }

    /// All machines but one.
    pub fn others(&self, machine: MachineId) -> Vec<MachineId> {
        self.machines().filter(|other| *other != machine).collect()
    }

    /// All processes of a role, by number.
    pub fn all(&self, role: Role) -> Vec<NodeId> {
        self.each(role).collect()
    }

    /// The same, one by one.
    pub(crate) fn each(&self, role: Role) -> impl Iterator<Item = NodeId> + Clone + use<> {
        let (first, members, shared) = self.members(role);
        (0..members).map(move |number| nth(first, number, shared))
    }

    pub(crate) fn single(&self, role: Role) -> NodeId {
        self.node(role, 1).expect("there is one of each service")
    }

    /// A world with the whole cluster in it, at time zero. `duration` is that of the input: clients
    /// are busy for as long. It starts from `origin`, if it is not the first of its job.
    pub fn build<W: Watcher<Node>>(
        &self,
        scenario: &Scenario,
        topology: &Arc<Topology>,
        log: &InputLog,
        plan: &Plan,
        origin: Option<Arc<Origin>>,
        watcher: W,
    ) -> World<Node, W> {
        let mut world = World::new(plan.seed, network(scenario), watcher);
        self.settle(scenario, topology, log, plan, origin, &mut world);
        world
    }

    /// Puts the whole cluster into a world at time zero, which has as many machines as come before
    /// its first one. The weather is that world's.
    ///
    /// # Panics
    /// If the world has another number of machines.
    pub fn settle<W: Watcher<Node>>(
        &self,
        scenario: &Scenario,
        topology: &Arc<Topology>,
        log: &InputLog,
        plan: &Plan,
        origin: Option<Arc<Origin>>,
        world: &mut World<Node, W>,
    ) {
        self.add_machines(scenario, plan.seed, world);
        self.boot(scenario, topology, log, plan, origin, world);
    }

    /// Adds the machines to a world.
    pub(crate) fn add_machines<W: Watcher<Node>>(
        &self,
        scenario: &Scenario,
        seed: u64,
        world: &mut World<Node, W>,
    ) {
        assert_eq!(world.machine_count(), usize::from(self.first), "the next machines are ours");
        // The times of operations are true times, like those of faults.
        let operators = self.machines_of(Role::Operator);
        for (number, id) in (0..).zip(self.machines()) {
            let drifts = !operators.contains(&id);
            let clock_ppm = if drifts { scenario.clock_ppm(seed, number) } else { 0 };
            let wall_offset = scenario.wall_offset(seed, number);
            let workers = self.worker_machines();
            let network = &scenario.network;
            let nic = match network.worker_bandwidth {
                Some(bandwidth) if workers.contains(&id.0) => Some(bandwidth),
                _ => network.bandwidth,
            };
            let nic = nic.map(|bandwidth| bandwidth.0);
            let (rack, zone) = self
                .stands(id)
                .map_or((0, 0), |(rack, zone)| (self.first + rack, self.first + zone));
            let spec = machine(scenario);
            world.add_machine(MachineSpec { rack, zone, clock_ppm, wall_offset, nic, ..spec });
        }
    }

    /// Starts all processes.
    pub(crate) fn boot<W: Watcher<Node>>(
        &self,
        scenario: &Scenario,
        topology: &Arc<Topology>,
        log: &InputLog,
        plan: &Plan,
        origin: Option<Arc<Origin>>,
        world: &mut World<Node, W>,
    ) {
        let cluster = engine_settings::cluster(self, scenario, topology, log);
        let cluster = Arc::new(Cluster { origin, ..cluster });
        for (machine, file, data) in self.input_files(&cluster) {
            world.put_file(machine, file, data);
        }
        for &node in &cluster.coordinators {
            let coordinator = Coordinator::new(Arc::clone(&cluster));
            world.boot(node, Node::Coordinator(Box::new(coordinator)));
        }
        let retention = input::retention(&scenario.input, plan.seed);
        for (place, &node) in cluster.brokers.iter().enumerate() {
            if let InputMedium::Queue = cluster.medium {
                let broker = QueueBroker::new(Arc::clone(&cluster), log.clone(), scenario.queue);
                world.boot(node, Node::QueueBroker(Box::new(broker)));
                continue;
            }
            if let InputMedium::GrowingFiles = cluster.medium {
                let names = NameNode::new(Arc::clone(&cluster), log.clone(), scenario.files);
                world.boot(node, Node::NameNode(Box::new(names)));
                continue;
            }
            let broker = Broker::new(log.clone()).with_retention(retention);
            let keeps = scenario.recovery.acks();
            let broker = if keeps { broker.with_offsets() } else { broker };
            let is_database = scenario.input.medium == Medium::Database;
            let broker = if is_database { broker.as_database() } else { broker };
            world.boot(node, Node::Broker(Box::new(broker.among(&cluster, place))));
        }
        for &node in &cluster.stores {
            world.boot(node, Node::Store(Box::new(Store::new(Arc::clone(&cluster)))));
        }
        for node in self.each(Role::Table) {
            world.boot(node, Node::TableNode(Box::new(TableNode::new(Arc::clone(&cluster)))));
        }
        let receiver = Receiver::new(scenario.sink).with_messages(topology);
        let receiver = match scenario.sink.database {
            true => receiver.as_database(Arc::clone(topology)),
            false => receiver,
        };
        world.boot(cluster.receiver, Node::Receiver(Box::new(receiver)));
        for (number, node) in (1..).zip(self.all(Role::Supervisor)) {
            let joins = engine_settings::joins_at(plan, number)
                .filter(|_| !cluster.supervisors.contains(&node));
            let begins = joins.unwrap_or(Instant::ZERO);
            let supervisor = Supervisor::new(Arc::clone(&cluster), begins);
            world.boot(node, Node::Supervisor(supervisor));
        }
        for (place, node) in (0..).zip(self.all(Role::Writer)) {
            let (cluster, place) = (Arc::clone(&cluster), (place, self.writers));
            let writer = FileWriter::new(cluster, log.clone(), scenario.files, place);
            world.boot(node, Node::Writer(Box::new(writer)));
        }
        let until = Instant::ZERO + input::duration(log);
        for (number, node) in (1..).zip(self.each(Role::Client)) {
            let writes = number % 3 != 0;
            let work =
                Workload::Registers { registers: REGISTERS, pause: CLIENT_PAUSE, writes, until };
            world.boot(node, Node::Client(Client::new(Arc::clone(&cluster), work)));
        }
        for node in self.each(Role::QueryClient) {
            let work = engine_settings::queries(scenario, topology, log);
            let client = QueryClient::new(Arc::clone(&cluster), work);
            world.boot(node, Node::Query(Box::new(client)));
        }
        for node in self.each(Role::Operator) {
            let script = engine_settings::script(self, topology, plan);
            let client = Client::new(Arc::clone(&cluster), Workload::Script(script));
            world.boot(node, Node::Client(client));
        }
    }
}

impl Places {
    /// The files that hold the input, by the machines that have them.
    fn input_files(&self, cluster: &Cluster) -> Vec<(MachineId, FileName, Payload)> {
        let mut all = Vec::new();
        let (files, workers) = match &cluster.medium {
            InputMedium::LocalFiles(files) => (files, self.machines_of(Role::Supervisor)),
            InputMedium::StoredFiles(files) => (files, Vec::new()),
            _ => return all,
        };
        for (file, data) in files.all() {
            let stores = file.replicas.iter().map(|at| cluster.stores[usize::from(at)].machine);
            let stores = stores.filter(|_| workers.is_empty());
            for machine in workers.iter().copied().chain(stores) {
                all.push((machine, path_of(file.id), data.clone()));
            }
        }
        all
    }
}

/// The process that comes so many behind the first of its role, if as many share a machine.
const fn nth(first: NodeId, number: u16, shared: u16) -> NodeId {
    NodeId::new(first.machine.0 + number / shared, first.port + number % shared)
}

pub(crate) fn network(scenario: &Scenario) -> NetworkSpec {
    let network = &scenario.network;
    NetworkSpec {
        latency: Latency::Uniform { min: network.latency.min, max: network.latency.max },
        between_zones: network.between_zones,
        loss_ppm: network.loss.0,
        duplicate_ppm: network.duplicate.0,
        patience: network.patience,
        keepalive: Some(network.keepalive),
        send_buffer: network.send_buffer.0,
        ..NetworkSpec::default()
    }
}

fn machine(scenario: &Scenario) -> MachineSpec {
    let disk = DiskSpec {
        latency: scenario.disk.latency,
        sync_latency: scenario.disk.sync,
        bytes_per_second: scenario.disk.bandwidth.0,
        ..DiskSpec::default()
    };
    MachineSpec { cores: scenario.cluster.cores, disk, ..MachineSpec::default() }
}
