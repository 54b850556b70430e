//! Converts any job into an abstract one of `topology.vertices`, with measured rates, skew and
//! state sizes. The abstract job can run for any duration at any scale.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use stormglass_api::ids::ComponentId;
use stormglass_api::topology::{Component, ComponentKind, Grouping};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Exchange, RecoveryMechanism, Scenario, StateBackend, Vertex};
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::recording::CheckpointEnd;
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::{SettingsValue, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Size};
use stormglass_topologies::Registry;

use crate::sweep::variant::Variant;

/// The keys that describe the cluster, and not the job or its services.
const CLUSTER_KEYS: &str = "\
    name guarantee restart-strategy cluster checkpoint store flow network disk \
    raft clock calibration state.backend state.incremental state.max-files state.local-recovery \
    sink.transaction-timeout recovery acking changelog active-replication replay";

/// Runs a job without faults, and returns its cluster with vertices that have the measured rates,
/// skew and largest state. Also returns that run.
///
/// # Errors
/// If the run completes no checkpoint.
pub fn as_vertices(
    mut setup: Setup,
    registry: &Registry,
    load: &(dyn Fn(&str) -> Result<InputFile, String> + Sync),
) -> Result<(Scenario, RunOutcome), Diagnostic> {
    let job = setup.scenario.clone();
    // Only checkpoints tell the size of the state.
    if !job.recovery.takes_checkpoints() {
        let variant = Variant::recovery(&job, RecoveryMechanism::Checkpoints, registry)?;
        setup = Setup::new(&variant.scenario, registry, load, 0)?;
    }
    if job.state.backend == StateBackend::Remote {
        // The size of a remote checkpoint includes the old versions of its rows.
        let state = &mut Arc::make_mut(&mut setup.scenario).state;
        (state.backend, state.incremental, state.cache) = (StateBackend::File, true, None);
    }
    setup.plan.faults.clear();
    let (scenario, topology) = (setup.scenario.clone(), setup.topology.clone());
    let outcome = setup.recording(|record| record.history = true).run();
    let checkpoints = outcome.recording.iter().flat_map(|recording| &recording.checkpoints);
    let completed = checkpoints
        .filter(|checkpoint| outcome.old_topology_at(checkpoint.triggered).is_none())
        .filter(|checkpoint| matches!(checkpoint.end, Some((_, CheckpointEnd::Completed { .. }))));
    if completed.clone().next().is_none() {
        let problem = Diagnostic::new(
            scenario.origin.source(),
            "the job completes no checkpoint, even without faults",
        );
        return Err(problem.help("`run --set 'fault=[]'` says why"));
    }
    let (scale, mut keys) = (scenario.effective_scale(), TreeNode::default());
    let facts = |id: ComponentId| &outcome.components[usize::from(id.0)];
    let backlog = scenario.input.backlog.unwrap_or_default();
    let rate = |id| {
        (facts(id).all.executed * scale) as f64
            / (backlog + outcome.input.duration).as_secs_f64().max(1e-3)
    };
    // Four significant digits.
    let round = |value: f64| format!("{value:.3e}").parse().unwrap_or(value);
    // Build the new scenario in `keys`: the cluster settings, a topic for each spout, and a vertex
    // for each component.
    for key in CLUSTER_KEYS.split(' ') {
        if let Some(value) = job.origin.document().and_then(|tree| tree.find(key)) {
            let mut value = value.clone();
            if key == "cluster" {
                let entries = value.entries().iter();
                let selected = entries.filter(|entry| entry.key != "writers");
                value = TreeNode::table(selected.cloned().collect());
            }
            keys.set(key, value);
        }
    }
    keys.set("topology.name", topology.name());
    keys.set("topology.max-parallelism", u64::from(topology.max_parallelism()));
    let mut spouts: Vec<&Component> = topology.spouts().collect();
    spouts.sort_by_key(|spout| spout.name != "input");
    for (number, spout) in spouts.into_iter().enumerate() {
        let Component { id, name, parallelism, partitions, .. } = spout;
        let topic = if number == 0 { keys.at("input") } else { keys.at("topics").child(name) };
        topic.set("rate", format!("{}/h", libm::round(rate(*id) * 3_600.0).max(1.0)));
        topic.set("partitions", partitions.len().min((*parallelism).into()) as u64);
        topic.set("for", backlog + Span::mins(10));
    }
    if !backlog.is_zero() {
        keys.set("input.backlog", backlog);
    }
    for component in topology.components() {
        let (id, tasks) = (component.id, component.parallelism);
        let mut vertex = Vertex {
            tasks,
            cpu: component.cpu.scale(1, scale),
            snapshot_cpu: component.snapshot_cpu,
            ..Vertex::default()
        };
        // `sent` is the rate at which the inputs emit for this component, and `intake` the share of
        // that which it executes.
        let mut sent = 0.0;
        for input in component.inputs.iter().filter(|input| !topology.is_watermark_input(input)) {
            let sender = topology.component(input.from).name.to_string();
            if let Entry::Vacant(entry) = vertex.inputs.entry(sender) {
                let exchange = *entry.insert(exchange_of(&input.grouping));
                let copies = if exchange == Exchange::Broadcast { tasks.into() } else { 1.0 };
                sent += rate(input.from) * copies;
            }
        }
        if sent > 0.0 {
            vertex.intake = round(rate(id) / sent);
        }
        // The skew is the load of the busiest task relative to the mean.
        if vertex.inputs.values().any(|input| *input == Exchange::Hash) {
            let busiest = facts(id).by_task.iter().map(|task| task.executed).max().unwrap_or(0);
            let total = facts(id).all.executed.max(1);
            vertex.skew = round((busiest * u64::from(tasks)) as f64 / total as f64).max(1.0);
        }
        match component.kind {
            ComponentKind::Sink(delivery) => vertex.sink = Some(delivery),
            ComponentKind::Bolt(_) => {
                let sizes = completed.clone().map(|checkpoint| {
                    let parts = checkpoint.parts.iter();
                    let selected = parts.filter(|part| topology.component_of(part.task).id == id);
                    selected.map(|part| part.bytes).sum()
                });
                vertex.state = Size(sizes.max().unwrap_or(0));
                // At worst, each record changes another key.
                let weight =
                    component.cells.iter().filter_map(|cell| cell.weight).max().map(u64::from);
                let per_key = match scenario.state.bytes_per_key {
                    Some(_) if job.recovery.uses_changelogs() => None,
                    Some(size) => Some(size.0),
                    None => weight,
                };
                vertex.changes = per_key.map(|bytes| Bandwidth((bytes as f64 * rate(id)) as u64));
            }
            ComponentKind::Spout(_) => {}
        }
        *keys.at("topology.vertices").child(&component.name) = vertex.write();
    }
    let source = format!("the vertices of {}", scenario.origin.source());
    Ok((Scenario::from_tree(keys, &source, &[])?, outcome))
}

fn exchange_of(grouping: &Grouping) -> Exchange {
    match grouping {
        Grouping::Fields(_)
        | Grouping::PartialKey(_)
        | Grouping::Range { .. }
        | Grouping::Direct
        | Grouping::Custom(_) => Exchange::Hash,
        Grouping::All => Exchange::Broadcast,
        Grouping::Global => Exchange::Global,
        Grouping::Forward => Exchange::Forward,
        _ => Exchange::Rebalance,
    }
}
