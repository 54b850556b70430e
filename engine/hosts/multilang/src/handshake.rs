//! The handshake of the multilang protocol: the settings, task ids and streams that Storm passes to
//! a subprocess.

use serde_json::{Map, Value, json};
use stormglass_api::ids::TaskId;
use stormglass_api::topology::{Component, Grouping, Input, Topology};

const ACKER: &str = "__acker";

/// The facts that all shell components of a topology share.
#[derive(Clone, Debug, Default)]
pub struct StormJob {
    /// Settings of the topology, with Storm's defaults.
    pub conf: Map<String, Value>,
    /// Sinks that only collect results. Subprocesses do not see them.
    pub hidden_sinks: Vec<String>,
    /// Whether an emission that crashes a Storm 2.8.4 worker is an error. Otherwise it is a
    /// warning.
    pub is_strict: bool,
}

impl StormJob {
    pub(crate) fn is_hidden(&self, component: &Component) -> bool {
        self.hidden_sinks.iter().any(|name| *name == component.name)
    }

    pub(crate) fn workers(&self) -> u64 {
        self.conf.get("topology.workers").and_then(Value::as_u64).unwrap_or(1)
    }

    /// Returns the tasks in the order of Storm's numbers, which begin at 1. An acker is `None`.
    pub fn tasks(&self, topology: &Topology) -> Vec<Option<TaskId>> {
        let ackers = self.conf.get("topology.acker.executors").and_then(Value::as_u64);
        let ackers = ackers.unwrap_or(self.workers()).min(u16::MAX.into());
        let visible = topology.components().iter().filter(|component| !self.is_hidden(component));
        let mut tasks: Vec<_> =
            visible.flat_map(Component::tasks).map(Some).chain((0..ackers).map(|_| None)).collect();
        // Storm numbers tasks in the order of their components' names.
        tasks.sort_by_key(|task| component_name(topology, *task));
        tasks
    }

    /// Returns the `context` of a task's handshake.
    pub(crate) fn context(&self, topology: &Topology, task: TaskId) -> Value {
        let (component, tasks) = (topology.component_of(task), self.tasks(topology));
        let [mut outputs, mut targets, mut inputs, mut sources] = [(); 4].map(|()| json!({}));
        for stream in &component.streams {
            outputs[&*stream.name] = stream.fields.0.iter().map(|field| field.as_str()).collect();
        }
        for (to, input) in topology.subscribers(component.id).filter(|(to, _)| !self.is_hidden(to))
        {
            let stream = &component.streams[usize::from(input.stream.0)];
            targets[&*stream.name][&*to.name] = grouping(topology, input);
        }
        for input in component.inputs.iter().filter(|input| !topology.is_watermark_input(input)) {
            let from = topology.component(input.from);
            let stream = &from.streams[usize::from(input.stream.0)];
            inputs[&*from.name][&*stream.name] =
                stream.fields.0.iter().map(|field| field.as_str()).collect();
            sources[&*from.name][&*stream.name] = grouping(topology, input);
        }
        let names = (1..)
            .zip(&tasks)
            .map(|(number, other)| (format!("{number}"), component_name(topology, *other)));
        json!({
            "componentid": &*component.name,
            "taskid": tasks.iter().position(|other| *other == Some(task)).map(|index| index + 1),
            "task->component": names.collect::<Value>(),
            "streams": component.streams.iter().map(|stream| &*stream.name).collect::<Value>(),
            "stream->outputfields": outputs,
            "stream->target->grouping": targets,
            "source->stream->fields": inputs,
            "source->stream->grouping": sources,
        })
    }
}

fn component_name(topology: &Topology, task: Option<TaskId>) -> &str {
    task.map_or(ACKER, |task| &topology.component_of(task).name)
}

/// Returns the grouping of an input as Storm describes it. A global grouping is a fields grouping
/// without fields.
fn grouping(topology: &Topology, input: &Input) -> Value {
    let from = topology.component(input.from);
    let stream = &from.streams[usize::from(input.stream.0)];
    let by_fields = |names: Vec<String>| json!({ "type": "FIELDS", "fields": names });
    let kind = match &input.grouping {
        Grouping::Custom(custom) if let Some(names) = custom.grouped_fields() => {
            return by_fields(names.to_vec());
        }
        Grouping::Fields(positions) => {
            let name = |position: &u16| stream.fields.0[usize::from(*position)].to_string();
            return by_fields(positions.iter().map(name).collect());
        }
        Grouping::Global => return by_fields(Vec::new()),
        Grouping::Shuffle | Grouping::LoadAwareShuffle => "SHUFFLE",
        Grouping::LocalOrShuffle => "LOCAL_OR_SHUFFLE",
        Grouping::All => "ALL",
        Grouping::Direct => "DIRECT",
        Grouping::None => "NONE",
        _ => "CUSTOM_SERIALIZED",
    };
    json!({ "type": kind })
}
