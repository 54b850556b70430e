//! Builds and validates the topology that `topology.components` describes: multilang spouts and
//! bolts, Kafka spouts and sinks.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value as Json};
use stormglass_api::component::{Outcome, Record, Spout, SpoutContext};
use stormglass_api::topology::builder::{ComponentBuilder, TopologyBuilder};
use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer};
use stormglass_api::value::Value;
use stormglass_external::ACKED_STREAM;
use stormglass_external::values::StormFields;
use stormglass_sim::settings::{SettingsTree, TreeNode, suggest};
use stormglass_sim::time::Span;

use crate::limits::MAX_SUBPROCESSES;
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{ComponentInput, ComponentRole, ComponentSpec, Scenario, StormGrouping};

/// The fields that `KafkaSpout` emits by default (`DefaultRecordTranslator` in Storm 2.8).
pub const KAFKA_FIELDS: [&str; 5] = ["topic", "partition", "offset", "key", "value"];
/// The key of a Kafka spout's `conf` that has the name of its topic.
pub const KAFKA_TOPIC: &str = "topic";
/// The Storm setting for the interval of tick tuples, in seconds.
pub const TICKS: &str = "topology.tick.tuple.freq.secs";

/// Adds the spout or bolt with this name, which is a subprocess, without its inputs.
pub type AddSubprocess<'a> = dyn for<'b> Fn(&'b mut TopologyBuilder, &str) -> Added<'b> + 'a;
type Added<'a> = Result<&'a mut ComponentBuilder, InvalidValue>;

/// Emits each record with the [`KAFKA_FIELDS`]. The value is the topic's name.
#[derive(Clone, Debug)]
struct KafkaSpout(Value);

impl Spout for KafkaSpout {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&KAFKA_FIELDS);
    }

    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let text = |bytes: Option<&[u8]>| {
            bytes.map_or(Value::Null, |bytes| String::from_utf8_lossy(bytes).as_ref().into())
        };
        let position = out.position();
        out.emit(&[
            self.0.clone(),
            Value::Int(position.partition().0.into()),
            Value::Int(position.offset() as i64),
            text(record.key()),
            text(record.value()),
        ]);
        Ok(())
    }
}

/// Converts a table of settings to JSON. TOML has no null, so a string may hold a [`Value::json`].
pub fn json_table(table: &TreeNode) -> Map<String, Json> {
    fn convert(node: &TreeNode) -> Json {
        match &node.tree {
            SettingsTree::Table(_) => json_table(node).into(),
            SettingsTree::List(items) => items.iter().map(convert).collect(),
            SettingsTree::Text(text) => Value::from(text.as_str())
                .as_json()
                .and_then(|json| json.parse().ok())
                .unwrap_or_else(|| text.as_str().into()),
            SettingsTree::Real(number) => (*number).into(),
            _ => node.to_string().parse().unwrap_or_default(),
        }
    }
    table.entries().iter().map(|entry| (entry.key.clone(), convert(&entry.value))).collect()
}

fn names(fields: &[String]) -> Vec<&str> {
    fields.iter().map(String::as_str).collect()
}

impl ComponentSpec {
    /// Returns the fields of each stream that the component emits. A bolt that declares none gets a
    /// stream that carries the tuples it acks.
    pub fn declared_streams(&self) -> BTreeMap<String, Vec<String>> {
        let mut streams = self.streams.clone();
        if !self.fields.is_empty() {
            streams.insert(DEFAULT_STREAM.into(), self.fields.clone());
        } else if streams.is_empty() && self.kind == ComponentRole::Bolt {
            streams.insert(ACKED_STREAM.into(), vec!["acked".into()]);
        }
        streams
    }
}

impl Scenario {
    /// Returns the sinks for the streams of subprocesses that nothing reads: name, emitter and
    /// stream.
    pub fn result_sinks(&self, builder: &TopologyBuilder) -> Vec<[String; 3]> {
        let mut sinks = Vec::new();
        for (name, spec) in
            self.topology.components.iter().filter(|(_, spec)| spec.kind.is_subprocess())
        {
            for stream in spec.declared_streams().into_keys() {
                if !self.read_streams(builder, name).contains_key(&stream) {
                    let is_main = [DEFAULT_STREAM, ACKED_STREAM].contains(&stream.as_str());
                    let suffix = if is_main { "out" } else { &stream };
                    sinks.push([format!("{name}-{suffix}"), name.clone(), stream]);
                }
            }
        }
        sinks
    }

    /// Returns the streams of a component that are read, and whether each is direct.
    pub fn read_streams(&self, builder: &TopologyBuilder, emitter: &str) -> BTreeMap<String, bool> {
        let inputs = self.topology.components.values().flat_map(|spec| &spec.inputs);
        let inputs = inputs.filter(|input| input.from == emitter);
        let declared =
            inputs.map(|input| (&*input.stream, input.grouping == StormGrouping::Direct));
        declared
            .chain(builder.subscriptions_to(emitter))
            .map(|(name, is_direct)| (name.into(), is_direct))
            .collect()
    }

    /// Adds `topology.components`. Each replaces the component with its name.
    pub(crate) fn add_components(
        &self,
        builder: &mut TopologyBuilder,
        add_subprocess: &AddSubprocess<'_>,
    ) -> Result<(), InvalidValue> {
        let components = &self.topology.components;
        components.keys().for_each(|name| builder.remove(name));
        let sinks = self.result_sinks(builder);
        for (name, spec) in components {
            let topic = if self.topics.contains_key(name) { name } else { "input" };
            let component = match spec.kind {
                ComponentRole::Bolt => add_subprocess(builder, name)?,
                ComponentRole::Spout => add_subprocess(builder, name)?.reads(topic),
                ComponentRole::KafkaSpout => {
                    let real = spec.conf.0.find(KAFKA_TOPIC).and_then(TreeNode::as_text);
                    let spout = KafkaSpout(real.unwrap_or(topic).into());
                    builder.spout(name, spout, spec.tasks).reads(topic)
                }
                ComponentRole::Sink => builder.sink(name, spec.tasks).plain(),
            };
            for ComponentInput { from, stream, grouping, fields } in &spec.inputs {
                match grouping {
                    StormGrouping::Shuffle => component.shuffle_stream(from, stream),
                    StormGrouping::Fields => {
                        component.custom_grouping(from, stream, StormFields::new(fields))
                    }
                    StormGrouping::All => component.all(from, stream),
                    StormGrouping::Global => component.global(from, stream),
                    StormGrouping::Direct => component.direct(from, stream),
                    StormGrouping::LocalOrShuffle => {
                        component.local_or_shuffle_grouping(from, stream)
                    }
                    StormGrouping::None => component.none_grouping(from, stream),
                    StormGrouping::PartialKey => {
                        component.partial_key_grouping(from, stream, &names(fields))
                    }
                };
                if spec.kind == ComponentRole::Sink && !spec.key.is_empty() {
                    component.key(&names(&spec.key)).idempotent();
                }
            }
        }
        // Give each unread stream a sink, which upserts if the stream has the component's `key`.
        let mut keyed = BTreeSet::new();
        for [name, from, stream] in &sinks {
            let spec = &components[from];
            let sink = builder.sink(name, 1).shuffle_stream(from, stream).plain().cpu(Span::ZERO);
            if !spec.key.is_empty()
                && spec.key.iter().all(|field| spec.declared_streams()[stream].contains(field))
            {
                sink.key(&names(&spec.key)).idempotent();
                keyed.insert(from);
            }
        }
        for (name, spec) in components {
            if !spec.key.is_empty() && spec.kind != ComponentRole::Sink && !keyed.contains(name) {
                let message = format!("`{name}` has no results with these fields");
                let help = "results are the streams that no component reads";
                return invalid(format!("topology.components.{name}.key"), message, help);
            }
            for (number, input) in (1..).zip(&spec.inputs) {
                let path = format!("topology.components.{name}.inputs.{number}");
                input.check(&declared_fields(builder)).map_err(|wrong| wrong.under(&path))?;
            }
        }
        Ok(())
    }
}

/// Names of fields, by component and stream.
type DeclaredFields<'a> = BTreeMap<&'a str, BTreeMap<String, Vec<String>>>;

fn declared_fields(builder: &TopologyBuilder) -> DeclaredFields<'_> {
    let mut declared = DeclaredFields::new();
    for name in builder.component_names() {
        let streams = declared.entry(name).or_default();
        for stream in builder.streams_of(name) {
            let fields = stream.fields.0.into_iter().map(String::from);
            streams.insert(stream.name.into(), fields.collect());
        }
    }
    declared
}

impl ComponentInput {
    /// Checks the subscription against the declared streams and their fields.
    ///
    /// # Errors
    /// If the component, the stream or a field does not exist, or if `fields` does not match the
    /// grouping.
    pub fn check(&self, declared: &DeclaredFields<'_>) -> Result<(), InvalidValue> {
        let ComponentInput { from, stream, grouping, fields } = self;
        let Some(streams) = declared.get(from.as_str()) else {
            let message = format!("there is no component `{from}`");
            return invalid("from", message, suggest(from, declared.keys().copied(), "components"));
        };
        let Some(known) = streams.get(stream) else {
            let message = format!("`{from}` has no stream `{stream}`");
            return invalid("stream", message, "declare it there with its fields");
        };
        let needs_fields = matches!(grouping, StormGrouping::Fields | StormGrouping::PartialKey);
        let has_fields = !fields.is_empty();
        if has_fields != needs_fields {
            let message = "`fields` does not match the `grouping`";
            let help = "write grouping = \"fields\" and at least one field, or neither";
            return invalid("fields", message, help);
        }
        match fields.iter().find(|field| !known.contains(field)) {
            Some(field) => invalid(
                "fields",
                format!("stream `{stream}` of `{from}` has no field `{field}`"),
                suggest(field, names(known), "fields"),
            ),
            None => Ok(()),
        }
    }
}

/// Checks that each component has the keys of its kind, and limits the number of subprocesses.
pub(crate) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (choice, mut subprocesses) = (&scenario.topology, 0);
    for (name, spec) in &choice.components {
        let path = |key: &str| format!("topology.components.{name}.{key}");
        if spec.kind.is_subprocess() && spec.command.is_empty() {
            let message = format!("`{name}` has no command");
            let help = "write e.g. command = [\"python3\", \"split.py\"]";
            return invalid(path("command"), message, help);
        }
        let lengths = [spec.command.len(), spec.fields.len(), spec.streams.len(), spec.env.len()];
        if !spec.kind.is_subprocess() && lengths != [0; 4] {
            let message = "only a subprocess has `command`, `fields`, `streams` and `env`";
            return invalid(path("kind"), message, "remove them");
        }
        if spec.kind.is_spout() != spec.inputs.is_empty() {
            let message = "a spout has no inputs, and a bolt or sink needs one";
            let help = "correct `kind`, or write inputs = [{ from = \"NAME\" }]";
            return invalid(path("inputs"), message, help);
        }
        let tasks = choice.parallelism.get(name).copied().unwrap_or(spec.tasks);
        if spec.kind == ComponentRole::Spout && scenario.topic_of(name).partitions < tasks {
            let message = format!("some of the {tasks} tasks of `{name}` would have no partition");
            return invalid(path("tasks"), message, format!("give its input {tasks} `partitions`"));
        }
        subprocesses += u64::from(tasks) * u64::from(spec.kind.is_subprocess());
    }
    if subprocesses > MAX_SUBPROCESSES {
        return invalid(
            "topology.parallelism",
            format!("each run would start {subprocesses} processes"),
            format!("set `topology.parallelism.NAME`, for at most {MAX_SUBPROCESSES} tasks in all"),
        );
    }
    Ok(())
}
