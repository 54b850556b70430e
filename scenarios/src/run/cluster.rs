//! The simulated cluster of one topology: the world, its layout and its setup. All other parts of
//! the driver operate on it.
//!
//! The *world* is the simulator with all machines and processes, the *layout* gives each process
//! its role and name, and the *setup* holds the job, its input and its fault plan.

use std::sync::Arc;

use stormglass_api::log::{InputLog, PartitionEnd};
use stormglass_cluster::cluster::deployments::InheritedMetadata;
use stormglass_cluster::model::file_names::{InlinePath, path_of};
use stormglass_cluster::model::files::FileRef;
use stormglass_connectors::kafka::broker::Broker;
use stormglass_engine::coordinator::Coordinator;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_engine::node::Node;
use stormglass_engine::worker::Worker;
use stormglass_format::scenario::{Medium, Role};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Between;
use stormglass_sim::world::{FileVersion, World};
use stormglass_verdict::layout::ClusterLayout;

use super::setup::{Setup, with_topic};
use crate::checkers::checker::RunDescription;
use crate::observer::RunObserver;
use crate::outcome::RestartFacts;
use crate::outcome::rows::SinkRows;
use crate::run::boot::{self, DeploymentSetup, network_spec};
use crate::trace::recorder::TraceRecorder;

/// The role of a job among the jobs that share a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JobRole {
    /// The scenario's own job, whose cluster owns the world.
    First,
    /// Publishes the input of the job before it.
    Upstream,
    Submitted,
}

/// A file of a process, which may belong to another job.
#[derive(Clone, Debug)]
pub(super) struct ProcessFile {
    pub node: NodeId,
    pub who: String,
    pub directory: String,
    pub file: String,
}

impl ProcessFile {
    pub(super) fn new(layout: &ClusterLayout, node: NodeId, file: &str) -> Self {
        let (who, directory) = (layout.name(node), layout.directory_of(node));
        ProcessFile { node, who, directory, file: file.to_string() }
    }
}

/// The world, with the setup and the layout from which it was built.
#[derive(Clone, Debug)]
pub(super) struct SimulatedCluster {
    /// The plan has the job's own faults, and then those of the other jobs.
    pub setup: Arc<Setup>,
    /// Number of faults at the start of the plan that belong to this job.
    pub own_faults: usize,
    /// Name of the scenario of each fault of another job.
    pub fault_owners: Vec<String>,
    /// Injected faults that the observers of the other jobs do not know yet.
    pub unshared_faults: Vec<(Instant, Fault)>,
    /// The logs of the brokers from which the job reads the topic of another.
    pub topic_logs: Vec<ProcessFile>,
    pub role: JobRole,
    pub layout: ClusterLayout,
    pub world: World<Node, RunObserver>,
    /// The world's count of process starts and ends when process lifetimes were last recorded.
    recorded_turnover: Option<u64>,
}

impl SimulatedCluster {
    /// Builds the cluster at time zero. The world is empty unless the job is the first.
    pub(super) fn new(
        setup: Setup,
        layout: ClusterLayout,
        role: JobRole,
        fault_owners: Vec<String>,
    ) -> Self {
        let own_faults = setup.plan.faults.len() - fault_owners.len();
        let setup = Arc::new(setup);
        let Setup { scenario, plan, bugs, record, .. } = &*setup;
        let observer = new_observer(&setup, &layout, role, own_faults);
        let mut cluster = SimulatedCluster {
            setup: Arc::clone(&setup),
            own_faults,
            fault_owners,
            unshared_faults: Vec::new(),
            topic_logs: Vec::new(),
            role,
            layout,
            world: World::new(scenario.offset_seed(plan.seed), network_spec(scenario), observer),
            recorded_turnover: None,
        };
        if role == JobRole::First {
            boot::add_machines(
                &cluster.layout,
                scenario,
                scenario.offset_seed(plan.seed),
                &mut cluster.world,
            );
            cluster.deploy(InheritedMetadata::default());
        }
        if record.causes {
            cluster.world.record_causality();
        }
        bugs.iter().for_each(|bug| cluster.world.enable_bug(*bug));
        if record.disabled_bugs {
            cluster.world.watch_bugs();
        }
        cluster
    }

    /// Starts the processes of the current deployment.
    pub(super) fn deploy(&mut self, inherited: InheritedMetadata) {
        let SimulatedCluster { setup, layout, world, .. } = self;
        let Setup { scenario, topology, plan, savepoint, .. } = &**setup;
        let origin = savepoint.as_ref().map(|savepoint| savepoint.origin(scenario, topology));
        let deployment = DeploymentSetup { origin, deployments: setup.deployments(), inherited };
        boot::boot(layout, scenario, topology, &own_input(setup, layout), plan, deployment, world);
    }

    /// Switches to the next deployment's setup and a new observer, which inherits the old one's
    /// knowledge.
    pub(super) fn replace_job(&mut self, setup: Setup) {
        let new = new_observer(&setup, &self.layout, self.role, self.own_faults);
        let old = std::mem::replace(self.world.watcher_mut(), new);
        let start = &setup.old_run().expect("a deployment has ended").start;
        self.world.watcher_mut().succeed(old, start);
        self.setup = Arc::new(setup);
    }

    /// Returns the name of a fault's target, as `SCENARIO/TARGET` for a fault of another job.
    pub(super) fn target_name(&self, fault: usize, target: String) -> String {
        match fault.checked_sub(self.own_faults) {
            Some(other) => format!("{}/{target}", self.fault_owners[other]),
            None => target,
        }
    }

    /// Reports a fault that is about to be injected to the metrics.
    pub(super) fn report_fault(&mut self, fault: &Fault) {
        let now = self.world.now();
        for fault in self.expand_domain(fault) {
            self.world.watcher_mut().on_fault(now, &fault);
            self.unshared_faults.push((now, fault));
        }
    }

    /// Expands a crash of a failure domain into crashes of its machines, because observers do not
    /// know domains.
    pub(super) fn expand_domain(&self, fault: &Fault) -> Vec<Fault> {
        match fault {
            Fault::CrashDomain { domain } => {
                let machines = self.world.machines_in(*domain);
                machines.map(|machine| Fault::CrashMachine { machine }).collect()
            }
            other => vec![other.clone()],
        }
    }

    /// Records which processes are up, if the history is recorded.
    pub(super) fn record_lifetimes(&mut self) {
        let turnover = Some(self.world.lifecycle_changes());
        if self.recorded_turnover == turnover || self.world.watcher().metrics.recorder.is_none() {
            return;
        }
        self.recorded_turnover = turnover;
        let now = self.world.now();
        let liveness = |node| (node, self.world.incarnation(node), self.world.is_up(node));
        let job_nodes = self.world.nodes().filter(|node| self.layout.contains(*node));
        let seen: Vec<_> = job_nodes.map(liveness).collect();
        let recorder = self.world.watcher_mut().metrics.recorder.as_mut();
        let recorder = recorder.expect("it has just been there");
        for (node, incarnation, up) in seen {
            recorder.on_liveness(now, node, incarnation, up);
        }
    }

    /// Samples the components of a traced run, and ends a brief trace that has its rows.
    pub(super) fn sample_gauges(&mut self, is_last: bool) {
        let Some(mut trace) = self.world.watcher_mut().trace.take() else { return };
        if trace.gauges.due_after(self.world.now(), is_last).is_some() {
            for node in self.layout.iter_nodes(Role::Worker) {
                if let Some(Node::Worker(worker)) = self.world.process_mut(node) {
                    worker.cache_state_weights();
                }
            }
        }
        let observer = self.world.watcher();
        let workers = Vec::from_iter(self.current_workers().map(|(_, worker)| worker));
        let busy = |task| observer.metrics.work.busy_time(task);
        trace.gauges.sample(&self.setup.topology, self.world.now(), is_last, &workers, busy);
        let rows = |sink| Some(observer.rows.as_ref()?.rows_of(sink)?.changes.len());
        // The rows of an earlier deployment are not those of this trace.
        if self.setup.savepoint.is_none() {
            trace.end_at_first_rows(self.world.now(), &|sink| rows(sink).unwrap_or(0));
        }
        self.world.watcher_mut().trace = Some(trace);
    }

    /// Returns one machine per distinct reading among the clocks that decide when records arrive.
    /// These are the clocks of services, and of workers if they read or generate records
    /// themselves.
    pub(super) fn input_clocks(&self) -> SortedMap<(Instant, i32), MachineId> {
        let SimulatedCluster { world, layout, setup, .. } = self;
        let mut media = setup.scenario.topic_places().map(|place| place.medium);
        let is_brokerless = media.any(|medium| !matches!(medium, None | Some(Medium::Topic)));
        let hosts = world.processes().filter(|(node, process)| match process {
            Node::Service(_) => layout.contains(*node),
            Node::Worker(_) => is_brokerless,
            _ => false,
        });
        let reading = |machine| {
            Some((
                (world.clock(machine).elapsed(world.now()), world.machine(machine)?.clock_ppm),
                machine,
            ))
        };
        hosts.filter_map(|(node, _)| reading(node.machine)).collect()
    }

    /// Returns the workers that are up.
    pub(super) fn workers(&self) -> impl Iterator<Item = (NodeId, &Worker)> {
        self.layout.iter_nodes(Role::Worker).filter_map(|node| match self.world.process(node)? {
            Node::Worker(worker) => Some((node, &**worker)),
            _ => None,
        })
    }

    /// Returns the workers of the newest generation.
    pub(super) fn current_workers(&self) -> impl Iterator<Item = (NodeId, &Worker)> {
        let newest = self.world.watcher().protocols.generations.generation;
        self.workers().filter(move |(_, worker)| worker.generation() == newest)
    }

    /// Returns the coordinator of a node, if it is up.
    fn coordinator(&self, node: NodeId) -> Option<&Coordinator> {
        match self.world.process(node)? {
            Node::Coordinator(coordinator) => Some(&**coordinator),
            _ => None,
        }
    }

    pub(super) fn coordinators(&self) -> impl Iterator<Item = (NodeId, &Coordinator)> {
        let nodes = self.layout.iter_nodes(Role::Coordinator);
        nodes.filter_map(|node| Some((node, self.coordinator(node)?)))
    }

    /// Returns the Kafka brokers that are up, and that sinks or changelogs may write to.
    pub(super) fn brokers(&self) -> impl Iterator<Item = &Broker> {
        let roles = [Role::SinkSystem, Role::Service].into_iter();
        let nodes = roles.flat_map(|role| self.layout.iter_nodes(role));
        nodes.filter_map(|node| self.world.process(node)?.service())
    }

    pub(super) fn leader(&self) -> Option<&Coordinator> {
        self.coordinator(self.world.watcher().protocols.leadership.leader?)
    }

    /// Returns the metadata of each coordinator that is up.
    pub(super) fn metadata(&self) -> impl Iterator<Item = &Metadata> {
        self.coordinators().map(|(_, coordinator)| coordinator.metadata())
    }

    pub(super) fn newest_metadata(&self) -> Option<&Metadata> {
        self.metadata().max_by_key(|metadata| metadata.latest().map(|latest| latest.checkpoint))
    }

    /// Returns the copies of a checkpoint file that their stores would read intact.
    pub(super) fn intact_copies(
        &self,
        file: &FileRef,
    ) -> impl Iterator<Item = (MachineId, FileVersion)> {
        let (path, expected) = (InlinePath::of(file.id), file.checksum);
        self.layout.iter_nodes(Role::Store).filter_map(move |store| {
            let (checksum, version) = self.world.file_checksum(store.machine, path.as_str())?;
            (checksum == expected).then_some((store.machine, version))
        })
    }

    pub(super) fn intact_copy(&self, file: &FileRef) -> Option<Payload> {
        self.world.cached_file(self.intact_copies(file).next()?.0, &path_of(file.id))
    }

    pub(super) fn restarts(&self) -> Vec<RestartFacts> {
        let restarts = &self.world.watcher().metrics.restarts;
        restarts.facts(self.world.now(), |node| self.layout.name(node))
    }

    pub(super) fn rows(&self) -> Vec<SinkRows> {
        self.world.watcher().rows.as_ref().map_or(Vec::new(), |recorder| recorder.rows())
    }
}

/// Creates the observer of a job, with the recorders that the setup requests and the state of its
/// savepoint.
fn new_observer(
    setup: &Setup,
    layout: &ClusterLayout,
    role: JobRole,
    own_faults: usize,
) -> RunObserver {
    let duration = setup.input_duration();
    let Between { min, max } = setup.scenario.fault_phase(duration);
    let fault_phase = Between { min: Instant::ZERO + min, max: Instant::ZERO + max };
    let Setup { scenario, topology, log, plan, bugs, record, savepoint, .. } = setup;
    let planted = (!bugs.is_empty()).then(|| Arc::new(topology.with_planted_bugs(bugs)));
    let executed = planted.as_ref().unwrap_or(topology);
    let mut description = RunDescription::new(scenario, executed, log, layout, plan);
    description.uncompacted.clone_from(&setup.published);
    // Buggify points apply to the whole world, so they can be those of another job.
    description.may_hurry |= matches!(role, JobRole::Submitted) || setup.upstream.is_some();
    let faults = &plan.faults[..own_faults];
    let mut observer = RunObserver::new(&description, layout, faults, fault_phase);
    observer.is_checking = !setup.lacks_input();
    observer.control_events = record.control_events.then(Vec::new);
    observer.step_period = record.steps;
    observer.rows = setup.row_recorder(
        layout.shared_topics.published.map(|join| topology.component(join.sink).name.as_str()),
    );
    if record.history {
        observer.start_recording(record.brief_history);
    }
    if record.trace && matches!(role, JobRole::First) && observer.is_checking {
        let recorder = TraceRecorder::new(
            topology,
            log,
            savepoint.is_some(),
            record.brief_trace,
            setup.focus.clone(),
        );
        observer.trace = Some(Box::new(recorder));
        observer.checkers.keep_expectations(record.brief_trace);
    }
    observer.host = setup.host.as_ref().map(|host| host.start(setup));
    if let Some(savepoint) = savepoint {
        let snapshot = savepoint.checkers_for(&description.dataflow);
        observer.checkers.inherit(log, savepoint.checkpoint(), &snapshot);
        observer.checkers.audit.auditor.inherit(&savepoint.auditor);
        observer.metrics.inherit(savepoint.checkpoint(), snapshot.spout_positions());
    }
    if record.edge_cases {
        observer.checkers.audit.auditor.count_edge_cases();
    }
    observer
}

/// Returns the input that the job's own processes hold, without a topic on another job's brokers.
fn own_input(setup: &Setup, layout: &ClusterLayout) -> InputLog {
    if layout.shared_topics.read_from.is_empty() {
        return setup.log.clone();
    }
    let empty = vec![Vec::new(); setup.scenario.input.partitions.into()];
    with_topic(&setup.log, empty, PartitionEnd::Known)
}
