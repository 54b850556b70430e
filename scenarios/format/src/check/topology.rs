//! Builds the topology of a scenario, and checks what the scenario says of its components.

use std::sync::Arc;

use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_engine::api::topology::{ComponentKind, Grouping, Input, Topology};
use stormglass_sim::settings::{Mistake, SettingsValue};
use stormglass_sql::SqlPlan;
use stormglass_topologies::Registry;

use super::{aggregates, database, queue, table, trigger};
use crate::problem::{Problem, Wrong, suggest, wrong};
use crate::scenario::{Guarantee, Medium, Operation, RecoveryMechanism, Scenario, When};

impl Scenario {
    /// The topology with the scenario's settings and parallelism.
    ///
    /// # Errors
    /// If topology or component is unknown, a setting of the topology is a mistake, or the width
    /// does not fit.
    pub fn topology(&self, registry: &Registry) -> Result<Arc<Topology>, Problem> {
        let (choice, origin) = (&self.topology, &self.origin);
        let mut builder = match &choice.sql {
            Some(script) => self.queried(script)?,
            None => self.registered(registry)?,
        };
        let known: Vec<String> = builder.component_names().map(str::to_string).collect();
        let unknown = |component: &str| {
            let message = format!("topology `{}` has no component `{component}`", choice.name);
            let names: Vec<&str> = known.iter().map(String::as_str).collect();
            (message, suggest(component, names, "components"))
        };
        let found = |is_there: bool, table: &str, component: &str| {
            if is_there {
                return Ok(());
            }
            let (message, help) = unknown(component);
            let path = format!("topology.{table}.{component}");
            Err(origin.key_problem(&path, message).help(help))
        };
        for (component, &tasks) in &choice.parallelism {
            found(builder.set_parallelism(component, tasks), "parallelism", component)?;
        }
        for (component, &cpu) in &choice.cpu {
            found(builder.set_cpu(component, cpu), "cpu", component)?;
        }
        for (component, &cpu) in &choice.snapshot_cpu {
            found(builder.set_snapshot_cpu(component, cpu), "snapshot-cpu", component)?;
        }
        for (sink, kind) in &choice.sinks {
            let is_sink = builder.set_delivery(sink, *kind);
            found(is_sink || known.contains(sink), "sinks", sink)?;
            if !is_sink {
                let path = format!("topology.sinks.{sink}");
                return Err(origin.key_problem(&path, format!("`{sink}` is no sink")));
            }
        }
        for (number, fault) in (1..).zip(&self.faults) {
            let named = fault.ends().filter_map(|(key, target)| {
                Some((format!("{}.{key}", fault.action.name()), target.component()?))
            });
            let awaited = match &fault.when {
                When::On(on) => trigger::components(on),
                When::At(_) => Vec::new(),
            };
            for (key, component) in named.chain(awaited) {
                if !known.iter().any(|name| name == component) {
                    let (message, help) = unknown(component);
                    return Err(origin
                        .problem(&format!("fault.{number}.{key}"), message)
                        .help(help));
                }
            }
        }
        if let Some(groups) = choice.max_parallelism {
            builder.max_parallelism(groups);
        }
        if let Some(bytes) = self.state.bytes_per_key {
            builder.set_bytes_per_key(bytes);
        }
        let topics = self.topics.iter().map(|(name, topic)| (name.as_str(), topic.partitions));
        let topics = [("input", self.input.partitions)].into_iter().chain(topics);
        builder.set_topics(topics.map(|(name, partitions)| (name.into(), partitions)));
        let topology = builder.build().map(Arc::new).map_err(|error| {
            let path = match &error.component {
                Some(name) if choice.parallelism.contains_key(name.as_str()) => {
                    format!("topology.parallelism.{name}")
                }
                Some(name) if choice.sinks.contains_key(name.as_str()) => {
                    format!("topology.sinks.{name}")
                }
                Some(_) if choice.max_parallelism.is_some() => {
                    "topology.max-parallelism".to_string()
                }
                // The mistake is in Rust, not in the scenario.
                _ => return Problem::new("", format!("topology `{}`: {error}", choice.name)),
            };
            origin.problem(&path, error.to_string())
        })?;
        executors(self, &topology)?;
        let fits = unread(self, &topology)
            .and_then(|()| claim(self, &topology))
            .and_then(|()| aggregates::check(self, &topology))
            .and_then(|()| queries(self, &topology))
            .and_then(|()| copies(self, &topology))
            .and_then(|()| trees(self, &topology))
            .and_then(|()| acks(self, &topology))
            .and_then(|()| order(self, &topology))
            .and_then(|()| alignment(self, &topology))
            .and_then(|()| table::users(self, &topology))
            .and_then(|()| table::writers(self, &topology))
            .and_then(|()| queue::publishers(self, &topology))
            .and_then(|()| database::view(self, &topology))
            .and_then(|()| database::sinks(self, &topology));
        fits.map_err(|wrong| origin.wrong(wrong))?;
        Ok(topology)
    }
}

impl Scenario {
    /// A topology that was written in Rust.
    fn registered(&self, registry: &Registry) -> Result<TopologyBuilder, Problem> {
        let (choice, origin) = (&self.topology, &self.origin);
        let Some(made) = registry.make(&choice.name, &choice.settings.0) else {
            let problem =
                origin.problem("topology.name", format!("unknown topology `{}`", choice.name));
            return Err(problem.help(suggest(&choice.name, registry.names(), "topologies")));
        };
        made.map_err(|mistake| match choice.settings.is_absent() {
            false => origin.mistake(mistake),
            true => {
                let message = format!("{} in `topology.settings`", mistake.message);
                origin.problem("topology", message)
            }
        })
    }

    /// The topology of a query.
    fn queried(&self, script: &str) -> Result<TopologyBuilder, Problem> {
        let (choice, origin) = (&self.topology, &self.origin);
        if !choice.settings.is_absent() {
            let problem = origin.key_problem("topology.settings", "a query has no settings");
            return Err(problem.help("remove `topology.settings`"));
        }
        let query = choice.query.as_deref().unwrap_or_default();
        let whole = match query.is_empty() {
            true => script.to_string(),
            false => format!("{script};{query}"),
        };
        let plan = SqlPlan::read(&whole).and_then(|plan| plan.topology(&choice.name));
        plan.map_err(|mistake| {
            let before = script.len() + 1;
            match mistake.place.start.checked_sub(before).filter(|_| !query.is_empty()) {
                Some(start) => {
                    let place = start..mistake.place.end - before;
                    origin.within("topology.query", query, Mistake { place, ..mistake })
                }
                None => {
                    let end = mistake.place.end.min(script.len());
                    let place = mistake.place.start.min(end)..end;
                    origin.within("topology.sql", script, Mistake { place, ..mistake })
                }
            }
        })
    }
}

/// An executor runs at least one task: a component cannot have more executors than tasks.
fn executors(scenario: &Scenario, topology: &Topology) -> Result<(), Problem> {
    for (number, spec) in (1..).zip(&scenario.operations) {
        let Operation::Rebalance { executors, .. } = &spec.operation else { continue };
        for (component, executors) in executors {
            let path = format!("operation.{number}.rebalance.executors.{component}");
            let Some(found) = topology.find(component) else {
                let name = topology.name();
                let message = format!("topology `{name}` has no component `{component}`");
                let names = topology.components().iter().map(|component| component.name.as_ref());
                let help = suggest(component, names, "components");
                return Err(scenario.origin.key_problem(&path, message).help(help));
            };
            let tasks = found.tasks().count();
            if usize::from(*executors) > tasks {
                let message = format!("`{component}` has {tasks} tasks for {executors} executors");
                let help = format!("raise topology.parallelism.{component}");
                return Err(scenario.origin.problem(&path, message).help(help));
            }
        }
    }
    Ok(())
}

/// Somebody reads each topic, and what spouts keep of partitions can be restored.
fn unread(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let spouts = || topology.components().iter().filter(|of| of.inputs.is_empty());
    let mut first = scenario.input.partitions;
    for (name, topic) in &scenario.topics {
        if !spouts().any(|spout| spout.partitions.start == first) {
            let message = format!("no spout of `{}` reads this topic", topology.name());
            let help = "remove it, or name it in the topology with `.reads(..)`";
            return wrong(format!("topics.{name}"), message, help);
        }
        first += topic.partitions;
    }
    let remembers = spouts().find(|spout| spout.remembers);
    match remembers.filter(|_| scenario.recovery.acks()) {
        None => Ok(()),
        Some(spout) => {
            let message =
                format!("`{}` keeps a state, which stateful bolts do not save", spout.name);
            wrong("recovery", message, "set recovery = \"checkpoints\"")
        }
    }
}

/// Some sinks cannot guarantee more than at-least-once.
fn claim(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let repeats = topology.components().iter().find_map(|component| match component.kind {
        ComponentKind::Sink(how) if how.repeats() => Some((component, how)),
        _ => None,
    });
    let Some((sink, how)) = repeats.filter(|_| scenario.guarantee == Guarantee::ExactlyOnce) else {
        return Ok(());
    };
    let path = match scenario.topology.sinks.contains_key(sink.name.as_str()) {
        true => format!("topology.sinks.{}", sink.name),
        false => "guarantee".to_string(),
    };
    let message = format!("`{}` is a {how} sink: it cannot guarantee exactly-once", sink.name);
    wrong(path, message, "set guarantee = \"at-least-once\"")
}

/// Queries need a component that is keyed by one field.
fn queries(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let Some(queries) = &scenario.queries else { return Ok(()) };
    if queries.clients == 0 {
        let help = "to have no queries, remove `queries`";
        return wrong("queries.clients", "`clients` must be at least 1", help);
    }
    let keyed = topology.components().iter().filter(|component| {
        let by_one =
            |input: &Input| matches!(&input.grouping, Grouping::Fields(at) if at.len() == 1);
        component.is_keyed() && component.inputs.iter().all(by_one)
    });
    let keyed: Vec<&str> = keyed.map(|component| component.name.as_ref()).collect();
    let component = queries.component.as_str();
    if keyed.contains(&component) {
        return Ok(());
    }
    let message =
        format!("`{}` has no component `{component}` keyed by one field", topology.name());
    wrong("queries.component", message, suggest(component, keyed, "keyed components"))
}

/// Copies of a task have to do the same: their clocks differ.
fn copies(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let timed = topology.components().iter().find(|component| component.timing.processing);
    match timed.filter(|_| scenario.recovery == RecoveryMechanism::ActiveReplication) {
        None => Ok(()),
        Some(component) => {
            let message = format!(
                "`{}` has timers in processing time, which its copies would call at different \
                moments",
                component.name
            );
            wrong("recovery", message, "set recovery = \"changelog\"")
        }
    }
}

/// Without acking, a tuple counts as soon as it is executed.
fn acks(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let by_itself = topology.components().iter().find(|component| component.manual_ack);
    match by_itself.filter(|_| !scenario.recovery.acks()) {
        None => Ok(()),
        Some(bolt) => {
            let message =
                format!("`{}` acks its tuples by itself: only acking waits for that", bolt.name);
            let help = "set recovery = \"acking\" and guarantee = \"at-least-once\"";
            wrong("recovery", message, help)
        }
    }
}

/// Watermarks follow the order of partitions, which a queue does not keep.
fn order(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let mut timed = topology.components().iter().filter(|of| of.timing.source.is_some());
    match timed.next().filter(|_| scenario.input.medium == Medium::Queue) {
        None => Ok(()),
        Some(spout) => {
            let message = format!(
                "`{}` makes watermarks, but a queue does not deliver records in order",
                spout.name
            );
            wrong("input.medium", message, "remove it, or use a topology without event time")
        }
    }
}

/// Acking identifies the tuples of a tree by their position and their target, so a component may
/// subscribe to a stream only once.
fn trees(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    if !scenario.recovery.acks() {
        return Ok(());
    }
    for component in topology.components() {
        let mut inputs: Vec<_> = component.inputs.iter().map(|i| (i.from, i.stream)).collect();
        inputs.sort_unstable();
        if inputs.windows(2).any(|two| two[0] == two[1]) {
            let message = format!("`{}` subscribes to a stream twice", component.name);
            return wrong(
                "recovery",
                message,
                "trees of tuples are followed to each component once",
            );
        }
    }
    Ok(())
}

/// A batch cannot complete while one of its partitions waits for another one that has reached the
/// end of the batch. Trident has no alignment of watermarks either.
fn alignment(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let in_batches = scenario.recovery == RecoveryMechanism::MicroBatches;
    let mut spouts = topology.components().iter().filter(|_| in_batches);
    match spouts.find(|of| of.timing.source.is_some_and(|(.., time)| time.drift.is_some())) {
        None => Ok(()),
        Some(spout) => {
            let name = &spout.name;
            let message =
                format!("`{name}` aligns its watermarks, so it could wait for ever within a batch");
            wrong("recovery", message, "choose another one, or remove `.aligned_within(..)`")
        }
    }
}
