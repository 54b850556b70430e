//! The topology of `topology.vertices`, and the flow of records through it.
//!
//! Each stream has a scale of its own. The CPU time of a vertex grows by the ratio of its real to
//! its simulated input, so its busy share is the real one.

use std::collections::BTreeMap;

use stormglass_api::state::key_groups::KeyGroups;
use stormglass_api::topology::Delivery;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Span;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Exchange, InputSettings, Scenario, Vertex};

mod stand_in;

use stand_in::{KEY_FIELD, Keys, Outlet, StandIn, StateShape};

/// Bytes of state that a record changes, unless the vertex has `changes`.
pub const CHANGED_BYTES: f64 = 100.0;
/// Maximum number of changing keys of a task.
const MAX_HOT_KEYS: usize = 32;

/// The input of a vertex, if the job keeps up.
#[derive(Clone, Copy, Debug, Default)]
pub struct VertexFlow {
    /// Number of tasks, after `topology.parallelism`.
    pub tasks: u16,
    /// Real records per second of all tasks.
    pub rate: f64,
    /// Share of the time for which the busiest task has work. Above 1, the job falls behind.
    pub load: f64,
    /// Real records per second of the busiest task.
    peak_rate: f64,
    simulated_rate: f64,
}

impl VertexFlow {
    /// Returns the number of real records that one simulated record stands for.
    pub fn scale(&self) -> f64 {
        if self.simulated_rate > 0.0 { self.rate / self.simulated_rate } else { 1.0 }
    }
}

impl Scenario {
    /// Returns the flow into each of `topology.vertices`, except those in or behind a cycle.
    pub fn vertex_flows(&self) -> BTreeMap<&str, VertexFlow> {
        let mut flows: BTreeMap<&str, VertexFlow> = BTreeMap::new();
        while let Some((name, vertex)) = self.topology.vertices.iter().find(|(name, vertex)| {
            !flows.contains_key(name.as_str())
                && vertex.inputs.keys().all(|from| flows.contains_key(from.as_str()))
        }) {
            let tasks = self.topology.parallelism.get(name).copied().unwrap_or(vertex.tasks).max(1);
            let mut flow = match vertex.inputs.is_empty() {
                true => self.source_flow(self.topic_of(name), tasks),
                false => VertexFlow { tasks, ..VertexFlow::default() },
            };
            for (from, exchange) in &vertex.inputs {
                let (sender, width) = (flows[from.as_str()], f64::from(tasks));
                let ratio = self.topology.vertices[from].selectivity * vertex.intake;
                let sent = sender.rate * ratio;
                let received = sent * copies(*exchange, tasks);
                flow.rate += received;
                flow.simulated_rate += self.simulated_rate(received);
                flow.peak_rate += match exchange {
                    Exchange::Forward | Exchange::Rescale => {
                        let (senders, targets) =
                            (sender.tasks.div_ceil(tasks), (tasks / sender.tasks).max(1));
                        sent.min(sender.peak_rate * ratio * f64::from(senders) / f64::from(targets))
                    }
                    Exchange::Rebalance | Exchange::Shuffle => sent / width,
                    Exchange::Hash => sent * vertex.skew.min(width) / width,
                    Exchange::Broadcast | Exchange::Global => sent,
                };
            }
            flow.load =
                flow.peak_rate * self.topology.cpu.get(name).unwrap_or(&vertex.cpu).as_secs_f64();
            flows.insert(name, flow);
        }
        flows
    }

    /// Returns the topic of a source of `topology.vertices` or `topology.components`.
    pub fn topic_of(&self, source: &str) -> &InputSettings {
        self.topics.get(source).unwrap_or(&self.input)
    }

    fn source_flow(&self, topic: &InputSettings, tasks: u16) -> VertexFlow {
        let mut shares = vec![0.0; tasks.into()];
        for partition in 0..usize::from(topic.partitions) {
            let share = partition.checked_rem(topic.shares.len()).map_or(1, |at| topic.shares[at]);
            shares[partition % usize::from(tasks)] += f64::from(share);
        }
        let rate = topic.rate.as_per_second();
        let peak_rate =
            rate * shares.iter().copied().fold(0.0, f64::max) / shares.iter().sum::<f64>();
        let simulated_rate = self.simulated_input(topic).rate.as_per_second();
        VertexFlow { tasks, rate, peak_rate, simulated_rate, load: 0.0 }
    }
}

/// Returns the number of tasks that receive each record.
fn copies(exchange: Exchange, tasks: u16) -> f64 {
    if exchange == Exchange::Broadcast { tasks.into() } else { 1.0 }
}

pub(crate) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (choice, flows) = (&scenario.topology, scenario.vertex_flows());
    let others = [
        ("topology.sql", choice.sql.is_some()),
        ("topology.settings", !choice.settings.0.entries().is_empty()),
        ("state.bytes-per-key", scenario.state.bytes_per_key.is_some()),
    ];
    if let Some((key, _)) = others.iter().find(|(_, is_set)| *is_set && !choice.vertices.is_empty())
    {
        return invalid(*key, format!("`{key}` does not go with `topology.vertices`"), "remove it");
    }
    for (name, vertex) in &choice.vertices {
        let path = |key: &str| format!("topology.vertices.{name}.{key}");
        if let Some(from) = vertex.inputs.keys().find(|from| !choice.vertices.contains_key(*from)) {
            let help = suggest(from, choice.vertices.keys().map(String::as_str), "vertices");
            return invalid(path("inputs"), format!("there is no vertex `{from}`"), help);
        }
        let ranges = [
            ("tasks", vertex.tasks.into(), 1.0, 32_768.0),
            ("selectivity", vertex.selectivity, 0.0, 1e9),
            ("intake", vertex.intake, 0.0, 1e9),
            ("skew", vertex.skew, 1.0, 32_768.0),
        ];
        if let Some((key, value, min, max)) =
            ranges.iter().find(|(_, value, min, max)| !(min..=max).contains(&value))
        {
            return invalid(
                path(key),
                format!("`{key}` is {value}"),
                format!("write a number from {min} to {max}"),
            );
        }
        if vertex.state.0 > 1_000_000_000_000_000 {
            return invalid(path("state"), "the state is too large", "write at most 1000TB");
        }
        if vertex.inputs.is_empty() && vertex.state.0 > 0 {
            return invalid(
                path("state"),
                "a source keeps only its offsets",
                "move `state` to a vertex behind it",
            );
        }
        if vertex.skew > 1.0 && !vertex.inputs.values().any(|input| *input == Exchange::Hash) {
            return invalid(
                path("skew"),
                "`skew` needs an input by \"hash\"",
                "remove it; a topic has `shares`",
            );
        }
    }
    match choice.vertices.keys().find(|name| !flows.contains_key(name.as_str())) {
        Some(name) => invalid(
            format!("topology.vertices.{name}.inputs"),
            format!("the inputs of `{name}` lead in a circle"),
            "remove one of them",
        ),
        None => Ok(()),
    }
}

/// Splits the state of a task into the part that changes between two checkpoints, and the rest.
fn state_shape(scenario: &Scenario, vertex: &Vertex, flow: &VertexFlow) -> StateShape {
    let (interval, tasks) = (
        scenario.checkpoint.interval.max(scenario.checkpoint.min_pause).as_secs_f64(),
        u64::from(flow.tasks),
    );
    let has = |exchange| vertex.inputs.values().any(|input| *input == exchange);
    let is_keyed = has(Exchange::Hash)
        && vertex
            .inputs
            .values()
            .all(|input| matches!(input, Exchange::Hash | Exchange::Broadcast));
    let changes = vertex.changes.map_or(flow.rate * CHANGED_BYTES, |changes| changes.0 as f64);
    let changed = if is_keyed { vertex.state.0.min((changes * interval) as u64) } else { 0 };
    // Each key must get a record in each interval.
    let hot_keys =
        ((flow.simulated_rate * interval / (8 * tasks) as f64) as usize).clamp(1, MAX_HOT_KEYS);
    StateShape {
        is_keyed,
        has_broadcast: has(Exchange::Broadcast),
        hot_keys,
        hot_bytes: changed / tasks / hot_keys as u64,
        cold_bytes: (vertex.state.0 - changed) / tasks,
    }
}

/// Builds the topology of a checked scenario, with the real CPU times.
pub(crate) fn topology(scenario: &Scenario) -> TopologyBuilder {
    let (vertices, flows) = (&scenario.topology.vertices, scenario.vertex_flows());
    let widest = flows.values().map(|flow| flow.tasks).fold(128, u16::max);
    let groups =
        KeyGroups { count: scenario.topology.max_parallelism.unwrap_or(widest), plain: false };
    let (mut builder, mut steps) =
        (TopologyBuilder::new(&scenario.topology.name), stand_in::steps());
    builder.max_parallelism(groups.count);
    for (name, vertex) in vertices {
        let flow = flows[name.as_str()];
        let mut outlet = |stream: &str, intake: f64, copies: f64, keys| Outlet {
            stream: stream.into(),
            ratio: scenario.simulated_rate(flow.rate * vertex.selectivity * intake * copies)
                / copies
                / flow.simulated_rate.max(f64::MIN_POSITIVE),
            steps: [(); 2].map(|()| steps.next().expect("they have no end")),
            keys,
        };
        let readers = vertices.iter().filter_map(|(to, reader)| {
            let (exchange, flow) = (*reader.inputs.get(name)?, &flows[to.as_str()]);
            let keys = (exchange == Exchange::Hash).then(|| {
                Keys::new(
                    groups,
                    flow.tasks,
                    state_shape(scenario, reader, flow).hot_keys,
                    reader.skew,
                )
            });
            Some(outlet(to, reader.intake, copies(exchange, flow.tasks), keys))
        });
        let mut outlets: Vec<Outlet> = readers.collect();
        if let Some(delivery) =
            vertex.sink.or(outlets.is_empty().then_some(Delivery::Transactional))
        {
            let sink = format!("{name}-sink");
            outlets.push(outlet(&sink, 1.0, 1.0, None));
            builder
                .sink(&sink, flow.tasks)
                .forward(name, &sink)
                .key(&[stand_in::ID_FIELD])
                .delivery(delivery)
                .cpu(Span::ZERO);
        }
        let topic = scenario.topic_of(name);
        let partitions = (
            topic.partitions.into(),
            topic.shares.iter().take_while(|share| **share == 0).count() as i64,
        );
        let stand_in = StandIn {
            outlets: outlets.into(),
            state: state_shape(scenario, vertex, &flow),
            partitions,
        };
        let component = match vertex.inputs.is_empty() {
            true => builder
                .spout(name, stand_in, flow.tasks)
                .reads(if scenario.topics.contains_key(name) { name } else { "input" }),
            false => builder.bolt(name, stand_in, flow.tasks),
        };
        for (from, exchange) in &vertex.inputs {
            match exchange {
                Exchange::Forward | Exchange::Rescale => component.forward(from, name),
                // The queues of a random choice would grow with the scale.
                Exchange::Rebalance | Exchange::Shuffle => component.shuffle_stream(from, name),
                Exchange::Hash => component.fields_stream(from, name, &[KEY_FIELD]),
                Exchange::Broadcast => component.all(from, name),
                Exchange::Global => component.global(from, name),
            };
        }
        component.cpu(vertex.cpu);
        builder.set_snapshot_cpu(name, vertex.snapshot_cpu);
    }
    builder
}
