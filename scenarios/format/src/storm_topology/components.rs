//! The topology of `topology.components`, and the permission to start its programs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Map, Value as Json, json};
use stormglass_api::component::{Outcome, Record, Spout, SpoutContext};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer};
use stormglass_api::value::Value;
use stormglass_multilang::values::StormFields;
use stormglass_multilang::{
    ACKED_STREAM, ChildProgram, Programs, PythonFile, ShellBolt, ShellSpec, ShellSpout, StormJob,
};
use stormglass_sim::settings::{SettingsTree, TreeNode, suggest};
use stormglass_sim::time::Span;

use crate::problem::{Diagnostic, InvalidValue, invalid};
use crate::scenario::{
    ComponentInput, ComponentRole, ComponentSpec, Scenario, StormGrouping, folder_of,
};
use crate::secrets::Secrets;

/// The fields of Storm's `KafkaSpout`.
pub(crate) const KAFKA_FIELDS: [&str; 5] = ["topic", "partition", "offset", "key", "value"];
/// The key of a Kafka spout's `conf` that has the name of its topic.
pub(crate) const KAFKA_TOPIC: &str = "topic";
const KRYO: &str = "topology.kryo.register";
pub(super) const TICKS: &str = "topology.tick.tuple.freq.secs";
/// The settings of Storm, among the defaults below, that a component may override.
const PER_COMPONENT: [&str; 3] = [TICKS, "topology.max.spout.pending", "topology.debug"];
/// Maximum number of processes of a run.
const MAX_CHILDREN: u64 = 200;

/// Holds the name of the topic, which it emits with each record.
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

/// Converts a table of settings. TOML has no null, so a text may be a [`Value::json`].
pub(super) fn json_table(table: &TreeNode) -> Map<String, Json> {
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
    fn declared_streams(&self) -> BTreeMap<String, Vec<String>> {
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
    fn program(
        &self,
        command: Vec<String>,
        env: BTreeMap<String, String>,
        folder: &str,
    ) -> ChildProgram {
        let (programs, seed) = self.origin.programs();
        let folder = folder_of(self.origin.source()).join(folder);
        ChildProgram {
            command,
            env,
            folder,
            timeout: self.topology.storm.timeout,
            seed,
            programs,
            secrets: self.origin.secrets(),
        }
    }

    fn component_program(&self, spec: &ComponentSpec) -> ChildProgram {
        self.program(spec.command.clone(), spec.env.clone(), &self.topology.storm.folder)
    }

    /// Whether the job has child processes.
    pub fn has_programs(&self) -> bool {
        !self.topology.functions.is_empty()
            || self.topology.components.values().any(|spec| spec.kind.is_program())
    }

    /// Returns the scenario of one run, whose children get their answers from `programs`.
    ///
    /// # Errors
    /// If it has programs, and these are refused. The error lists them.
    pub fn with_programs(mut self, programs: &Programs, seed: u64) -> Result<Scenario, Diagnostic> {
        let python = |file: &String| {
            self.program(vec![PythonFile::INTERPRETER.into(), file.clone()], BTreeMap::new(), "")
        };
        let files = self.topology.functions.values().map(|function| &function.file);
        let files = BTreeMap::from_iter(files.map(|file| (file.clone(), python(file))));
        let shells = self.topology.components.values().filter(|spec| spec.kind.is_program());
        let all = shells.map(|spec| self.component_program(spec)).chain(files.values().cloned());
        let all = Vec::from_iter(all);
        let commands: BTreeSet<String> = all.iter().map(|program| format!("\n{program}")).collect();
        if commands.is_empty() {
            return Ok(self);
        }
        if let Programs::Refused = programs {
            let commands = String::from_iter(commands);
            let mut help = format!("add --allow-programs if you trust these commands:{commands}");
            if Secrets::names_in(&commands).next().is_some() {
                help += "\nstand-ins hide parts of them: read these in the file";
            }
            let problem = Diagnostic::new(self.origin.source(), "this job would start programs");
            return Err(problem.help(help));
        }
        let programs = programs.for_job(&all);
        let open = |program| {
            Arc::new(PythonFile::new(ChildProgram { programs: programs.clone(), seed, ..program }))
        };
        let files = files.into_iter().map(|(name, program)| (name, open(program))).collect();
        self.origin = self.origin.with_programs((programs, seed), files)?;
        Ok(self)
    }

    /// Returns the defaults of Storm that children commonly read.
    fn storm_defaults(&self) -> Json {
        json!({
            "storm.id": format!("{}-1-0", self.topology.name),
            "storm.cluster.mode": "distributed",
            "topology.name": self.topology.name,
            "topology.workers": self.cluster.workers,
            "topology.acker.executors": null,
            "topology.debug": false,
            "topology.enable.message.timeouts": true,
            "topology.max.spout.pending": null,
            "topology.message.timeout.secs": self.acking.message_timeout.as_secs_f64() as u64,
            "topology.shellbolt.max.pending": 100,
            TICKS: null,
        })
    }

    /// Returns the sinks for the streams of programs that nothing reads: name, emitter and stream.
    fn result_sinks(&self, builder: &TopologyBuilder) -> Vec<[String; 3]> {
        let mut sinks = Vec::new();
        for (name, spec) in
            self.topology.components.iter().filter(|(_, spec)| spec.kind.is_program())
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
    fn read_streams(&self, builder: &TopologyBuilder, emitter: &str) -> BTreeMap<String, bool> {
        let inputs = self.topology.components.values().flat_map(|spec| &spec.inputs);
        let inputs = inputs.filter(|input| input.from == emitter);
        let own = inputs.map(|input| (&*input.stream, input.grouping == StormGrouping::Direct));
        own.chain(builder.subscriptions_to(emitter))
            .map(|(name, is_direct)| (name.into(), is_direct))
            .collect()
    }

    /// Returns the facts that the programs share, if they are added to `builder`.
    pub fn storm_job(&self, builder: &TopologyBuilder) -> StormJob {
        let storm = &self.topology.storm;
        let mut conf = self.storm_defaults().as_object().cloned().unwrap_or_default();
        conf.extend(json_table(&storm.conf.0));
        if let Some(Json::Array(classes)) = conf.get(KRYO) {
            // Storm turns the list into a map from classes to their serializers.
            let entries = |json: &Json| {
                json.as_object().cloned().unwrap_or_else(|| {
                    json.as_str().map(|class| (class.into(), Json::Null)).into_iter().collect()
                })
            };
            conf.insert(KRYO.into(), classes.iter().flat_map(entries).collect());
        }
        let hidden_sinks = self.result_sinks(builder).into_iter().map(|[name, ..]| name).collect();
        StormJob { conf, hidden_sinks, is_strict: storm.strict }
    }

    fn shell_spec(
        &self,
        name: &str,
        builder: &TopologyBuilder,
        job: &Arc<StormJob>,
    ) -> Result<ShellSpec, InvalidValue> {
        let (spec, defaults) = (&self.topology.components[name], self.storm_defaults());
        let mut conf = json_table(&spec.conf.0);
        conf.retain(|key, _| {
            PER_COMPONENT.contains(&key.as_str())
                || defaults.get(key).is_none() && key != "topology.subprocess.timeout.secs"
        });
        let tick = match conf.get(TICKS).unwrap_or(&job.conf[TICKS]) {
            Json::Null => None,
            period if let Some(seconds @ ..=86_400) = period.as_u64() => {
                Some(Span::secs(seconds)).filter(|_| seconds > 0)
            }
            other => {
                let message = format!("{TICKS} is {other}");
                let help = "write whole seconds, up to a day";
                return invalid(format!("topology.components.{name}.conf"), message, help);
            }
        };
        let direct =
            self.read_streams(builder, name).into_iter().filter(|(_, is_direct)| *is_direct);
        Ok(ShellSpec {
            program: Arc::new(self.component_program(spec)),
            streams: spec.declared_streams(),
            direct_streams: direct.map(|(stream, _)| stream).collect(),
            conf,
            tick,
            idle_calls: self.topology.storm.idle_calls,
            job: Arc::clone(job),
        })
    }

    /// Adds `topology.components`. Each replaces the component with its name.
    pub(crate) fn add_components(&self, builder: &mut TopologyBuilder) -> Result<(), InvalidValue> {
        let components = &self.topology.components;
        components.keys().for_each(|name| builder.remove(name));
        let (job, sinks) = (Arc::new(self.storm_job(builder)), self.result_sinks(builder));
        for (name, spec) in components {
            let topic = if self.topics.contains_key(name) { name } else { "input" };
            let shell = || self.shell_spec(name, builder, &job);
            let component = match spec.kind {
                ComponentRole::Bolt => builder.bolt(name, ShellBolt::new(shell()?), spec.tasks),
                ComponentRole::Spout => {
                    builder.spout(name, ShellSpout::new(shell()?), spec.tasks).reads(topic)
                }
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
    pub(crate) fn check(&self, declared: &DeclaredFields<'_>) -> Result<(), InvalidValue> {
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
            let message = "`fields` and `grouping` do not go together";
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

pub(crate) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (choice, mut children) = (&scenario.topology, 0);
    for (name, spec) in &choice.components {
        let path = |key: &str| format!("topology.components.{name}.{key}");
        if spec.kind.is_program() && spec.command.is_empty() {
            let message = format!("`{name}` has no command");
            let help = "write e.g. command = [\"python3\", \"split.py\"]";
            return invalid(path("command"), message, help);
        }
        let lengths = [spec.command.len(), spec.fields.len(), spec.streams.len(), spec.env.len()];
        if !spec.kind.is_program() && lengths != [0; 4] {
            let message = "only a program has `command`, `fields`, `streams` and `env`";
            return invalid(path("kind"), message, "remove them");
        }
        if spec.kind.is_spout() != spec.inputs.is_empty() {
            let message = "a spout has no inputs, and a bolt or sink needs one";
            let help = "correct `kind`, or write inputs = [{ from = \"NAME\" }]";
            return invalid(path("inputs"), message, help);
        }
        let tasks = choice.parallelism.get(name).copied().unwrap_or(spec.tasks);
        if spec.kind == ComponentRole::Spout && scenario.topic_of(name).partitions < tasks {
            let message = format!("some of the {tasks} tasks of `{name}` would never be asked");
            return invalid(path("tasks"), message, format!("give its input {tasks} `partitions`"));
        }
        children += u64::from(tasks) * u64::from(spec.kind.is_program());
    }
    if children > MAX_CHILDREN {
        return invalid(
            "topology.parallelism",
            format!("each run would start {children} processes"),
            format!("set `topology.parallelism.NAME`, for at most {MAX_CHILDREN} tasks in all"),
        );
    }
    Ok(())
}
