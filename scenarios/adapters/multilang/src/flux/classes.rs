//! The Java classes of a Flux file that can be simulated.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use stormglass_api::topology::stream::DEFAULT_STREAM;

use super::document::Entry;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{ComponentInput, ComponentRole};
use stormglass_format::storm_topology::components::{KAFKA_FIELDS, KAFKA_TOPIC};
use stormglass_format::storm_topology::conf::kafka_property;

const SHELL_SPOUT: &str = "org.apache.storm.flux.wrappers.spouts.FluxShellSpout";
const SHELL_BOLT: &str = "org.apache.storm.flux.wrappers.bolts.FluxShellBolt";
const KEYS: &str = "id className constructorArgs properties configMethods factory factoryArgs \
    parallelism numTasks cpuLoad onHeapMemoryLoad offHeapMemoryLoad";
/// The hints for the scheduler, with their settings.
const LOADS: [(&str, &str); 3] = [
    ("cpuLoad", "topology.component.cpu.pcore.percent"),
    ("onHeapMemoryLoad", "topology.component.resources.onheap.memory.mb"),
    ("offHeapMemoryLoad", "topology.component.resources.offheap.memory.mb"),
];

/// A spout or bolt as Flux builds it.
#[derive(Clone, Debug)]
pub struct FluxComponent {
    pub class: String,
    pub kind: ComponentRole,
    pub command: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// The number of executors.
    pub parallelism: u64,
    pub conf: Map<String, Value>,
    /// The fields of each stream.
    pub streams: BTreeMap<String, Vec<String>>,
    /// Sorted by emitter and stream.
    pub inputs: Vec<ComponentInput>,
}

/// Returns the error for the `className` of an entry.
pub(super) fn refuse(entry: &Entry, help: &str) -> Diagnostic {
    let class = entry.get("className");
    class
        .error(format!("the Java class `{}` cannot run here", class.text().unwrap_or_default()))
        .help(help)
}

/// Returns the `ref` and `reflist` values at any depth.
fn references(entry: &Entry) -> Vec<Entry> {
    let direct =
        entry.require("ref").into_iter().chain(entry.get("reflist").items().unwrap_or_default());
    let items = entry.items().unwrap_or_default();
    let inner = items.into_iter().chain(entry.fields().unwrap_or_default().into_values());
    direct.chain(inner.flat_map(|item| references(&item))).collect()
}

impl FluxComponent {
    /// Reads an entry of `spouts` or `bolts`. `beans` are the entries of `components`, by id.
    pub(super) fn read(
        entry: &Entry,
        is_spout: bool,
        beans: &BTreeMap<&str, &Entry>,
        notes: &mut Vec<String>,
    ) -> Result<FluxComponent, Diagnostic> {
        let class = entry.with_keys(KEYS)?.require("className")?.text()?;
        let kind = match (class.as_str(), is_spout) {
            (SHELL_SPOUT, true) => ComponentRole::Spout,
            (SHELL_BOLT, false) => ComponentRole::Bolt,
            ("org.apache.storm.kafka.spout.KafkaSpout", true) => ComponentRole::KafkaSpout,
            (
                "org.apache.storm.kafka.bolt.KafkaBolt"
                | "org.apache.storm.flux.wrappers.bolts.LogInfoBolt",
                false,
            ) => ComponentRole::Sink,
            _ => {
                let shell = if is_spout { SHELL_SPOUT } else { SHELL_BOLT };
                return Err(refuse(
                    entry,
                    &format!(
                        "replace it with a subprocess: `className: {shell}` and `constructorArgs: \
                         [[python3, FILE.py], [FIELD]]`; an include with `override: true` does \
                         that by id"
                    ),
                ));
            }
        };
        let number = |key: &str| {
            let Ok(entry) = entry.require(key) else { return Ok(None) };
            let number = entry.json().as_u64().or_else(|| entry.text().ok()?.parse().ok());
            number
                .filter(|number| *number > 0 || key.ends_with("Load"))
                .map(Some)
                .ok_or_else(|| entry.error(format!("`{key}` must be a positive whole number")))
        };
        let mut component = FluxComponent {
            class,
            kind,
            command: Vec::new(),
            env: BTreeMap::new(),
            parallelism: number("parallelism")?.unwrap_or(1),
            conf: Map::new(),
            streams: BTreeMap::new(),
            inputs: Vec::new(),
        };
        match kind.is_subprocess() {
            true => component.read_shell(entry)?,
            false => component.read_kafka(entry, beans, notes)?,
        }
        component
            .conf
            .extend(number("numTasks")?.map(|tasks| ("topology.tasks".into(), tasks.into())));
        // Flux ignores the memory off the heap unless that on the heap is set.
        let loads = if number("onHeapMemoryLoad")?.is_some() { &LOADS[..] } else { &LOADS[..1] };
        for &(key, setting) in loads {
            let Some(load) = number(key)? else { continue };
            let resources = component.conf.entry("topology.component.resources.map");
            resources.or_insert(Value::Null)[setting] = (load as f64).into();
            let value = if key == "cpuLoad" { load.into() } else { (load as f64).into() };
            component.conf.insert(setting.into(), value);
        }
        Ok(component)
    }

    /// Reads the command and streams of a `FluxShellSpout` or `FluxShellBolt`.
    fn read_shell(&mut self, entry: &Entry) -> Result<(), Diagnostic> {
        let arguments = entry.require("constructorArgs")?;
        match &arguments.items()?[..] {
            [command, fields @ ..] if fields.len() <= 1 && !command.items()?.is_empty() => {
                self.command = command.strings()?;
                fields.iter().try_for_each(|fields| self.declare(DEFAULT_STREAM.into(), fields))?;
            }
            _ => {
                return Err(arguments
                    .error("the arguments must be a command and its fields")
                    .help("write [[python3, split.py], [word]]"));
            }
        }
        for property in entry.get("properties").items()? {
            let mut name = property.with_keys("name value")?.require("name")?.text()?;
            if let Some(first) = name.get_mut(..1) {
                first.make_ascii_uppercase();
            }
            self.call(&property, &format!("set{name}"), &[property.get("value")])?;
        }
        for method in entry.get("configMethods").items()? {
            let name = method.with_keys("name args")?.require("name")?.text()?;
            self.call(&method, &name, &method.get("args").items()?)?;
        }
        Ok(())
    }

    fn declare(&mut self, stream: String, fields: &Entry) -> Result<(), Diagnostic> {
        let names = fields.strings()?;
        if BTreeSet::from_iter(&names).len() < names.len() || stream.starts_with("__") {
            return Err(fields.error(format!(
                "stream `{stream}` has a field twice, or a name that Storm reserves"
            )));
        }
        self.streams.insert(stream, names);
        Ok(())
    }

    /// Applies a configuration method or property setter of a shell component.
    fn call(&mut self, entry: &Entry, method: &str, arguments: &[Entry]) -> Result<(), Diagnostic> {
        match (method, arguments) {
            ("setDefaultStream", [fields]) => self.declare(DEFAULT_STREAM.into(), fields)?,
            ("setNamedStream", [name, fields]) => self.declare(name.string()?, fields)?,
            ("addComponentConfig", [key, value]) => {
                drop(self.conf.insert(key.string()?, value.json()))
            }
            ("setEnv", [variables]) => {
                let variables = variables.fields()?.into_iter();
                let variables = variables
                    .map(|(name, value)| value.string_after(&name).map(|text| (name, text)));
                self.env = variables.collect::<Result<_, Diagnostic>>()?
            }
            _ => {
                return Err(entry
                    .error(format!("`{method}` with these arguments is not known"))
                    .help(
                        "there are setDefaultStream([FIELD]), setNamedStream(NAME, [FIELD]), \
                         addComponentConfig(KEY, VALUE) and setEnv({NAME: VALUE})",
                    ));
            }
        }
        Ok(())
    }

    /// Copies the properties of a Kafka object that affect the result to `conf`, where the scenario
    /// reports them.
    fn keep_unsimulated(&mut self, object: &Entry) -> Result<(), Diagnostic> {
        for call in
            [object.get("properties").items()?, object.get("configMethods").items()?].concat()
        {
            let name = call.require("name")?.text()?;
            let mut name = name.strip_prefix("set").unwrap_or(&name).to_string();
            if let Some(first) = name.get_mut(..1) {
                first.make_ascii_lowercase();
            }
            let argument = call.get("args").items()?.into_iter().next();
            let value = argument.unwrap_or_else(|| call.get("value")).json();
            if kafka_property(&name, &value).is_some() {
                self.conf.insert(name, value);
            }
        }
        Ok(())
    }

    /// Checks the objects that configure a Kafka spout or bolt, and takes the topic from them.
    fn read_kafka(
        &mut self,
        entry: &Entry,
        beans: &BTreeMap<&str, &Entry>,
        notes: &mut Vec<String>,
    ) -> Result<(), Diagnostic> {
        self.keep_unsimulated(entry)?;
        let (mut unvisited, mut seen) = (references(entry), BTreeSet::new());
        while let Some(reference) = unvisited.pop() {
            let id = reference.text()?;
            let bean = beans
                .get(id.as_str())
                .ok_or_else(|| reference.error(format!("`components` has no `{id}`")))?;
            let class = bean.require("className")?.text()?;
            let is_known = ["org.apache.storm.kafka.", "org.apache.kafka.", "java.util."]
                .iter()
                .any(|package| class.starts_with(package));
            if !is_known
                || class.ends_with("RecordTranslator")
                    && !class.ends_with(".DefaultRecordTranslator")
            {
                return Err(refuse(
                    bean,
                    "remove it, and do its work in a bolt: a Kafka spout emits topic, partition, \
                     offset, key and value",
                ));
            }
            if class.ends_with("KafkaSpoutConfig$Builder") {
                // The arguments are the servers, and one topic or a list of them.
                let topics = &bean.get("constructorArgs").json()[1];
                let topic = topics[0].as_str().or(topics.as_str());
                self.conf.extend(topic.map(|name| (KAFKA_TOPIC.into(), name.into())));
                self.keep_unsimulated(bean)?;
                let options = ["properties", "configMethods"]
                    .into_iter()
                    .find_map(|key| bean.require(key).ok());
                notes.extend(options.map(|options| {
                    options.note(
                        "these options are not simulated: the spout reads at least once, from its \
                         committed offsets",
                    )
                }));
            }
            if seen.insert(id) {
                unvisited.extend(references(bean));
            }
        }
        if self.kind.is_spout() {
            self.streams.insert(DEFAULT_STREAM.into(), KAFKA_FIELDS.map(String::from).into());
        }
        Ok(())
    }
}
