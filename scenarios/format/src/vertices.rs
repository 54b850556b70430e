//! Builds a job without code from `topology.vertices`, which gives only rates, costs and sizes.
//!
//! First the real rate of records into each vertex is computed ([`VertexFlow`]). Then each vertex
//! becomes a spout or bolt (`component`) that emits far fewer records. Its CPU time per record
//! grows by the ratio of its real to its simulated input, so it is as busy as the real vertex.

use std::collections::BTreeMap;

use stormglass_api::state::key_groups::KeyGroups;
use stormglass_api::topology::Delivery;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_sim::time::Span;
use stormglass_sim::units::Size;

use crate::scenario::{Exchange, InputSettings, Operation, Scenario, StateBackend, Vertex};

mod component;

use component::{ID_FIELD, KEY_FIELD, Keys, Outlet, StateShape, Stub};

/// Bytes of state that a record changes, unless the vertex has `changes`.
pub const CHANGED_BYTES: f64 = 100.0;
/// Maximum number of changing keys of a task.
const MAX_HOT_KEYS: usize = 32;
/// Mean number of simulated records per changing key and checkpoint interval. With this number,
/// each key gets at least one.
const RECORDS_PER_HOT_KEY: u64 = 8;
/// Minimum number of key groups, as in `KeyGroupRangeAssignment` of Flink 1.20.
const MIN_KEY_GROUPS: u16 = 128;

/// The input of a vertex, if the job keeps up.
#[derive(Clone, Copy, Debug, Default)]
pub struct VertexFlow {
    /// Number of tasks, after `topology.parallelism`.
    pub tasks: u16,
    /// Number of equal parts of the state, which a rescale redistributes over the new tasks.
    parts: u16,
    /// Real records per second of all tasks.
    pub rate: f64,
    /// Share of the time for which the busiest task computes or waits for calls, if it has a core
    /// of its own. Above 1, the job falls behind. See also [`Scenario::core_load`].
    pub load: f64,
    /// Bytes of state that all tasks change per second.
    pub changes: f64,
    /// Real records per second of the busiest task.
    peak_rate: f64,
    /// Simulated records per second of all tasks.
    simulated_rate: f64,
}

impl VertexFlow {
    /// Returns the records of the busiest task, as a multiple of the mean.
    pub fn skew(&self) -> f64 {
        if self.rate > 0.0 { self.peak_rate * f64::from(self.tasks) / self.rate } else { 1.0 }
    }

    /// Returns the bytes of state that one simulated record changes.
    pub fn changed_bytes(&self) -> u64 {
        (self.changes / self.simulated_rate) as u64
    }

    /// Returns the number of real records that one simulated record stands for.
    pub fn scale(&self) -> f64 {
        if self.simulated_rate > 0.0 { self.rate / self.simulated_rate } else { 1.0 }
    }
}

/// Flows by name of the vertex.
type Flows<'a> = BTreeMap<&'a str, VertexFlow>;

impl Scenario {
    /// Returns the flow into each of `topology.vertices`, except those in or behind a cycle.
    pub fn vertex_flows(&self) -> Flows<'_> {
        let mut flows = Flows::new();
        loop {
            let is_known = |name: &String| flows.contains_key(name.as_str());
            let mut remaining = self.topology.vertices.iter().filter(|(name, _)| !is_known(name));
            let next = remaining.find(|(_, vertex)| vertex.inputs.keys().all(is_known));
            let Some((name, vertex)) = next else { return flows };
            flows.insert(name, self.flow_into(name, vertex, &flows));
        }
    }

    /// Computes the flow into a vertex from the `flows` into its senders.
    fn flow_into(&self, name: &str, vertex: &Vertex, flows: &Flows<'_>) -> VertexFlow {
        let tasks = self.topology.parallelism.get(name).copied().unwrap_or(vertex.tasks).max(1);
        let mut flow = match vertex.inputs.is_empty() {
            true => self.source_flow(self.topic_of(name), tasks),
            false => VertexFlow { tasks, ..VertexFlow::default() },
        };
        for (from, exchange) in &vertex.inputs {
            let sender = flows[from.as_str()];
            let ratio = self.topology.vertices[from].selectivity * vertex.intake;
            let sent = sender.rate * ratio;
            let received = sent * copies(*exchange, tasks);
            flow.rate += received;
            flow.simulated_rate += self.simulated_rate(received);
            flow.peak_rate += match exchange {
                Exchange::Forward | Exchange::Rescale => {
                    let senders_per_task = f64::from(sender.tasks.div_ceil(tasks));
                    let tasks_per_sender = f64::from((tasks / sender.tasks).max(1));
                    sent.min(sender.peak_rate * ratio * senders_per_task / tasks_per_sender)
                }
                Exchange::Rebalance | Exchange::Shuffle => sent / f64::from(tasks),
                Exchange::Hash => sent * vertex.skew.min(tasks.into()) / f64::from(tasks),
                Exchange::Broadcast | Exchange::Global => sent,
            };
        }
        let stated = vertex.changes.filter(|_| self.writes_changes());
        flow.changes = stated.map_or(flow.rate * CHANGED_BYTES, |changes| changes.0 as f64);
        let cpu = self.vertex_cpu(name);
        let busy = vertex.scaled_calls(1.0).map_or(cpu, |calls| calls.busy_time(cpu));
        let parts = if vertex.state.0 > 0 { self.state_parts(name, tasks) } else { tasks };
        VertexFlow { load: flow.peak_rate * busy.as_secs_f64(), parts, ..flow }
    }

    /// Whether the `changes` of vertices have an effect. `import flink` writes them even with
    /// `incremental = false`, because `advise` can turn that on.
    pub(crate) fn writes_changes(&self) -> bool {
        let Scenario { state, origin, recovery, .. } = self;
        state.incremental
            || recovery.uses_changelogs()
            || !matches!(state.backend, StateBackend::Memory | StateBackend::File)
            || origin.has_flink_profile() && origin.has_key("state.incremental")
    }

    /// Returns the least common multiple of a vertex's tasks in all deployments, or the number of
    /// key groups if that is lower.
    fn state_parts(&self, name: &str, tasks: u16) -> u16 {
        let mut counts = Vec::from_iter(self.topology.vertices[name].state_parts);
        counts.extend(self.rescaled_from.get(name));
        for spec in &self.operations {
            if let Operation::Upgrade { parallelism, .. } = &spec.operation {
                counts.extend(parallelism.get(name));
            }
        }
        let groups = self.topology.max_parallelism.unwrap_or(MIN_KEY_GROUPS).max(tasks);
        let is_common = |parts: &u16| counts.iter().all(|count| parts.is_multiple_of(*count));
        (tasks..groups).step_by(tasks.into()).find(is_common).unwrap_or(groups)
    }

    /// Fixes the parts of each vertex's state, before the scenario is narrowed to one deployment.
    pub fn keep_state_parts(&mut self) {
        let parts = Vec::from_iter(self.vertex_flows().values().map(|flow| flow.parts));
        for (vertex, parts) in self.topology.vertices.values_mut().zip(parts) {
            vertex.state_parts = Some(parts);
        }
    }

    /// Returns the duration to which the times of faults and operations refer. That is `arrives`,
    /// the time over which the input arrives, unless the vertices need longer because of
    /// `input.backlog`.
    pub fn working_time(&self, arrives: Span) -> Span {
        let Some(backlog) = self.input.backlog else { return arrives };
        let flows = self.vertex_flows().into_values();
        let load = flows.map(|flow| flow.load).fold(self.core_load(), f64::max).min(1.0);
        arrives.max(Span::millis(((arrives + backlog).as_millis() as f64 * load) as u64))
    }

    fn vertex_cpu(&self, name: &str) -> Span {
        self.topology.cpu.get(name).copied().unwrap_or(self.topology.vertices[name].cpu)
    }

    /// Returns the share of its cores that the busiest machine needs for `topology.vertices`. Above
    /// 1, the job falls behind. Unless tasks share slots, this is a lower bound.
    pub fn core_load(&self) -> f64 {
        let cluster = &self.cluster;
        let machines = cluster.workers.saturating_sub(cluster.spares / cluster.slots).max(1);
        let cores = self.vertex_flows().into_iter().map(|(name, flow)| {
            // The first slot has the busiest task of each vertex.
            let others = (flow.rate - flow.peak_rate) / f64::from(flow.tasks.max(2) - 1);
            let rate = match cluster.scheduler {
                Scheduler::SlotSharing => {
                    flow.peak_rate + others * f64::from(flow.tasks.div_ceil(machines) - 1)
                }
                _ => flow.rate / f64::from(machines),
            };
            rate * self.vertex_cpu(name).as_secs_f64()
        });
        cores.sum::<f64>() / f64::from(cluster.cores)
    }

    /// Returns the topic of a source of `topology.vertices` or `topology.components`.
    pub fn topic_of(&self, source: &str) -> &InputSettings {
        self.topics.get(source).unwrap_or(&self.input)
    }

    fn source_flow(&self, topic: &InputSettings, tasks: u16) -> VertexFlow {
        // Partitions are assigned to tasks round-robin. Without `shares`, all partitions are equal.
        let mut task_shares = vec![0.0; tasks.into()];
        let mut shares = topic.shares.iter().copied().cycle();
        for partition in 0..topic.partitions {
            task_shares[usize::from(partition % tasks)] += f64::from(shares.next().unwrap_or(1));
        }
        let rate = topic.rate.as_per_second();
        let largest = task_shares.iter().copied().fold(0.0, f64::max);
        let peak_rate = rate * largest / task_shares.iter().sum::<f64>();
        let simulated_rate = self.simulated_input(topic).rate.as_per_second();
        VertexFlow { tasks, rate, peak_rate, simulated_rate, ..VertexFlow::default() }
    }
}

/// Returns the number of tasks that receive each record.
fn copies(exchange: Exchange, tasks: u16) -> f64 {
    if exchange == Exchange::Broadcast { tasks.into() } else { 1.0 }
}

/// Splits each part of the state into hot rows, which change between two checkpoints, and a cold
/// row with the rest.
fn state_shape(scenario: &Scenario, vertex: &Vertex, flow: &VertexFlow) -> StateShape {
    let Scenario { checkpoint, recovery, .. } = scenario;
    let interval = if recovery.takes_checkpoints() {
        checkpoint.interval.max(checkpoint.min_pause)
    } else if recovery.takes_snapshots() {
        checkpoint.interval
    } else {
        CheckpointSettings::default().interval
    };
    let interval = interval.as_secs_f64();
    let (tasks, parts) = (u64::from(flow.tasks), u64::from(flow.parts));
    let has = |exchange| vertex.inputs.values().any(|input| *input == exchange);
    let allows_keys = |input: &Exchange| matches!(input, Exchange::Hash | Exchange::Broadcast);
    let is_keyed = has(Exchange::Hash) && vertex.inputs.values().all(allows_keys);
    let changed = if is_keyed { vertex.state.0.min((flow.changes * interval) as u64) } else { 0 };
    let hot_keys = flow.simulated_rate * interval / (RECORDS_PER_HOT_KEY * parts) as f64;
    let hot_keys = (hot_keys as usize).clamp(1, MAX_HOT_KEYS);
    let parts_per_task = parts.div_ceil(tasks);
    let cold_rows = if is_keyed { parts } else { parts_per_task * tasks };
    StateShape {
        is_keyed,
        parts_per_task,
        has_broadcast: has(Exchange::Broadcast),
        hot_keys,
        hot_bytes: changed / parts / hot_keys as u64,
        cold_bytes: (vertex.state.0 - changed) / cold_rows,
    }
}

/// Builds the topology of a checked scenario, with the real CPU times.
pub(crate) fn topology(scenario: &Scenario) -> TopologyBuilder {
    let vertices = &scenario.topology.vertices;
    let flows = scenario.vertex_flows();
    let widest = flows.values().map(|flow| flow.tasks).fold(MIN_KEY_GROUPS, u16::max);
    let count = scenario.topology.max_parallelism.unwrap_or(widest);
    let groups = KeyGroups { count, plain: false };
    let mut builder = TopologyBuilder::new(&scenario.topology.name);
    builder.max_parallelism(count);
    let mut sequences = component::sequences();
    for (name, vertex) in vertices {
        let flow = flows[name.as_str()];
        let output_rate = flow.rate * vertex.selectivity;
        // Simulated outputs per simulated input, if each of `rate` real outputs has `copies`.
        let fan_out = |rate: f64, copies: f64| {
            let simulated = scenario.simulated_rate(rate * copies) / copies;
            simulated / flow.simulated_rate.max(f64::MIN_POSITIVE)
        };
        // An outlet is the output stream to one reader, or to the vertex's sink.
        let mut outlets = Vec::new();
        for (to, reader) in vertices {
            let Some(&exchange) = reader.inputs.get(name) else { continue };
            let input = &flows[to.as_str()];
            let hot_keys = state_shape(scenario, reader, input).hot_keys;
            let keys = (exchange == Exchange::Hash)
                .then(|| Keys::new(groups, input.tasks, input.parts, hot_keys, reader.skew));
            let ratio = fan_out(output_rate * reader.intake, copies(exchange, input.tasks));
            outlets.push(Outlet::new(to, ratio, keys, &mut sequences));
        }
        if vertex.sink.is_some() || outlets.is_empty() {
            let stream = format!("{name}-sink");
            outlets.push(Outlet::new(&stream, fan_out(output_rate, 1.0), None, &mut sequences));
            let sink = builder.sink(&stream, flow.tasks).forward(name, &stream).key(&[ID_FIELD]);
            sink.delivery(vertex.sink.unwrap_or(Delivery::Transactional)).cpu(Span::ZERO);
        }
        add_stub(&mut builder, scenario, name, &flow, outlets);
    }
    builder
}

/// Adds the spout or bolt of a vertex. The streams that it reads have its name.
fn add_stub(
    builder: &mut TopologyBuilder,
    scenario: &Scenario,
    name: &str,
    flow: &VertexFlow,
    outlets: Vec<Outlet>,
) {
    let vertex = &scenario.topology.vertices[name];
    let InputSettings { partitions, shares, .. } = scenario.topic_of(name);
    let first_used = shares.iter().take_while(|share| **share == 0).count();
    let stub = Stub {
        outlets: outlets.into(),
        state: state_shape(scenario, vertex, flow),
        partitions: (i64::from(*partitions), first_used as i64),
    };
    let topic = if scenario.topics.contains_key(name) { name } else { "input" };
    let component = match vertex.inputs.is_empty() {
        true => builder.spout(name, stub, flow.tasks).reads(topic),
        false => builder.bolt(name, stub, flow.tasks),
    };
    for (from, exchange) in &vertex.inputs {
        match exchange {
            Exchange::Forward | Exchange::Rescale => component.forward(from, name),
            // Both are round-robin: the queues of a random choice would grow with the scale.
            Exchange::Rebalance | Exchange::Shuffle => component.shuffle_stream(from, name),
            Exchange::Hash => component.fields_stream(from, name, &[KEY_FIELD]),
            Exchange::Broadcast => component.all(from, name),
            Exchange::Global => component.global(from, name),
        };
    }
    component.cpu(vertex.cpu);
    builder.set_snapshot_cpu(name, vertex.snapshot_cpu);
    builder.set_calls(name, vertex.scaled_calls(flow.scale()));
    let size = scenario.buffers().map(|buffers| vertex.record_size.unwrap_or(buffers.record_size));
    builder.set_tuple_size(name, size.map(|size| Size((size.0 as f64 * flow.scale()) as u64)));
}
