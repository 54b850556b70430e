//! Reads Storm Flux topology files as Flux 2.8.4 does, and converts them to scenarios.
//!
//! `document` handles properties and YAML 1.1, and `classes` the supported Java classes.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_sim::settings::{SettingsTree, SettingsValue, TreeEntry, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::Text;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{ComponentInput, ComponentRole, Override, StormGrouping};
use stormglass_format::secrets::Secrets;

mod classes;
mod document;

pub use classes::FluxComponent;
use document::Entry;
pub use document::FluxFiles;

/// Number of tuples that are taken from each task of a spout.
const TUPLES_PER_TASK: u64 = 400;
const TUPLES_PER_TASK_AND_SECOND: u64 = 20;
/// Prefix of the keys of `config` that are settings of the scenario.
const OWN_PREFIX: &str = "stormglass.";
/// The endings of Storm's settings that are whole numbers.
const NUMERIC: [&str; 7] =
    [".workers", ".secs", ".pending", ".executors", ".parallelism", ".tasks", ".ms"];

/// A topology after its includes.
#[derive(Clone, Debug, Default)]
pub struct FluxTopology {
    pub name: String,
    pub config: Map<String, Value>,
    pub components: BTreeMap<String, FluxComponent>,
    /// Parts of the files that have no effect, each with its place.
    pub notes: Vec<String>,
    /// The values of the secret placeholders.
    pub secrets: Secrets,
}

fn read_config(config: &Entry) -> Result<Map<String, Value>, Diagnostic> {
    let read = |(key, entry): (String, Entry)| {
        let value = entry.json();
        let is_numeric = NUMERIC.iter().any(|suffix| key.ends_with(suffix));
        if key.starts_with("topology.") && is_numeric && !value.is_u64() && !value.is_null() {
            let help = "write a whole number without quotes";
            return Err(entry.error(format!("`{key}` is {value}")).help(help));
        }
        Ok((key, value))
    };
    config.fields()?.into_iter().map(read).collect()
}

/// Reads the grouping of a stream.
fn read_input(stream: &Entry) -> Result<ComponentInput, Diagnostic> {
    let entry = stream.with_keys("name from to grouping")?.require("grouping")?;
    let kind = entry.with_keys("type streamId args customClass")?.require("type")?;
    let text = kind.text()?;
    let arguments = entry.get("args").items()?;
    let mut fields = arguments.iter().map(Entry::text).collect::<Result<Vec<_>, _>>()?;
    let grouping = match StormGrouping::parse(&text.to_lowercase().replace('_', "-")) {
        _ if text == "CUSTOM" => {
            let class = entry.require("customClass")?;
            return Err(classes::refuse(&class, "write FIELDS or SHUFFLE in its place"));
        }
        Ok(StormGrouping::Fields) if text == "FIELDS" && fields.is_empty() => StormGrouping::Global,
        Ok(grouping) if text == text.to_uppercase() && grouping != StormGrouping::PartialKey => {
            grouping
        }
        _ => {
            return Err(kind
                .error(format!("`{text}` is not a grouping type"))
                .help("write SHUFFLE, FIELDS, ALL, GLOBAL, DIRECT, LOCAL_OR_SHUFFLE or NONE"));
        }
    };
    fields.retain(|_| grouping == StormGrouping::Fields);
    let name = entry.require("streamId").map_or(Ok(DEFAULT_STREAM.into()), |id| id.text())?;
    Ok(ComponentInput { from: stream.require("from")?.text()?, stream: name, grouping, fields })
}

impl FluxTopology {
    /// Reads a file with its includes.
    ///
    /// # Errors
    /// If Flux or Storm would refuse it, or it needs a Java class that is not known.
    pub fn read(path: &str, files: &FluxFiles<'_>) -> Result<FluxTopology, Diagnostic> {
        let mut flux = FluxTopology::default();
        let main = files.load(path, &mut flux.notes, &mut flux.secrets)?;
        if let Ok(version) = main.require("apiVersion") {
            return Err(version
                .error("this is a manifest for Kubernetes, not a Flux topology")
                .help("name the job's .sql file, and this file after --flink-config"));
        }
        // Each document, and whether it overrides the earlier ones.
        let mut documents = vec![(main.clone(), true)];
        for include in main.get("includes").items()? {
            let file = include.with_keys("resource file override")?.require("file")?.text()?;
            if include.get("resource").json() == true {
                return Err(include
                    .error(format!("`{file}` is a resource of a jar"))
                    .help("remove `resource`, and name its path"));
            }
            let document =
                files.load(&file, &mut flux.notes, &mut flux.secrets).map_err(|problem| {
                    match problem.source == file {
                        true => include
                            .error(format!("`{file}` {}", problem.message))
                            .help("Flux takes the path from the working directory"),
                        false => problem,
                    }
                })?;
            if let Ok(nested) = document.require("includes") {
                flux.notes.push(nested.note("Flux ignores the includes of an included file"));
            }
            documents.push((document, include.get("override").json() == true));
        }
        let (mut defined, mut streams) = (BTreeMap::new(), Vec::new());
        for (document, overrides) in documents {
            document.with_keys(
                "name config includes components spouts bolts streams topologySource workerHooks",
            )?;
            let hooks = document.get("workerHooks").items()?;
            if let Some(java) = hooks.into_iter().chain(document.require("topologySource")).next() {
                let help = "remove it, and list spouts, bolts and streams";
                return Err(classes::refuse(&java, help));
            }
            if let Ok(name) = document.require("name")
                && (overrides || flux.name.is_empty())
            {
                flux.name = name.text()?;
            }
            let mut config = read_config(&document.get("config"))?;
            config.retain(|key, _| overrides || !flux.config.contains_key(key));
            flux.config.extend(config);
            let mut in_document = BTreeMap::new();
            for list in ["components", "spouts", "bolts"] {
                for entry in document.get(list).items()? {
                    let earlier = in_document.insert((list, entry.require("id")?.text()?), entry);
                    flux.notes.extend(earlier.map(|earlier| {
                        earlier.note("a later entry has the same id, and replaces this one")
                    }));
                }
            }
            in_document.retain(|key, _| overrides || !defined.contains_key(key));
            defined.extend(in_document);
            streams.extend(document.get("streams").items()?);
        }
        flux.wire(&defined, &streams)?;
        if !flux.components.values().any(|component| component.kind.is_spout()) {
            return Err(main
                .error("the topology has no spout")
                .help("a Flux file has `name`, `spouts`, `bolts` and `streams`"));
        }
        Ok(flux)
    }

    /// Creates the spouts and bolts, which are `defined` by list and id, and connects them.
    fn wire(
        &mut self,
        defined: &BTreeMap<(&str, String), Entry>,
        streams: &[Entry],
    ) -> Result<(), Diagnostic> {
        let beans = defined.iter().filter(|((list, _), _)| *list == "components");
        let beans = beans.map(|((_, id), entry)| (id.as_str(), entry)).collect();
        let mut refusals = Vec::<Diagnostic>::new();
        for ((list, id), entry) in defined.iter().filter(|((list, _), _)| *list != "components") {
            let is_spout = *list == "spouts";
            let component = match FluxComponent::read(entry, is_spout, &beans, &mut self.notes) {
                Ok(component) => component,
                Err(mut problem) => {
                    // All refused classes are reported together, but each help text only once.
                    problem.help.take_if(|help| {
                        refusals.iter().any(|refusal| refusal.help.as_ref() == Some(&*help))
                    });
                    refusals.push(problem);
                    continue;
                }
            };
            if !is_spout
                && !streams.iter().any(|stream| stream.get("to").text().is_ok_and(|to| to == *id))
            {
                self.notes
                    .push(entry.note(&format!("no stream leads to `{id}`, so Flux leaves it out")));
            } else if id.starts_with("__")
                || self.components.insert(id.clone(), component).is_some()
            {
                return Err(entry
                    .error(format!("the id `{id}` is taken by a bolt or by Storm"))
                    .help("choose another"));
            }
        }
        if let Some((first, others)) = refusals.split_first() {
            return Err(Diagnostic { others: others.to_vec(), ..first.clone() });
        }
        let declared = self.components.clone();
        let declared = declared
            .iter()
            .map(|(id, component)| (id.as_str(), component.streams.clone()))
            .collect();
        // The last entry for a stream counts.
        for stream in streams.iter().rev() {
            let (input, to) = (read_input(stream)?, stream.require("to")?.text()?);
            let Some(bolt) =
                self.components.get_mut(&to).filter(|component| !component.kind.is_spout())
            else {
                return Err(stream
                    .error(format!("there is no bolt `{to}`"))
                    .help("add it to `bolts`"));
            };
            match bolt.inputs.binary_search_by_key(&(&input.from, &input.stream), |other| {
                (&other.from, &other.stream)
            }) {
                Ok(_) => {
                    self.notes.push(stream.note("a later or included entry replaces this stream"))
                }
                Err(index) => {
                    input
                        .check(&declared)
                        .map_err(|wrong| stream.error(wrong.message).help(wrong.help))?;
                    bolt.inputs.insert(index, input);
                }
            }
        }
        Ok(())
    }

    /// Adds the settings of a `storm.yaml` that the topology does not set.
    ///
    /// # Errors
    /// If the text is not a map of valid settings.
    pub fn add_defaults(&mut self, text: &str, source: &str) -> Result<(), Diagnostic> {
        for (key, value) in read_config(&Entry::parse(text, source)?)? {
            self.config.entry(key).or_insert(value);
        }
        Ok(())
    }

    /// Returns the spout whose topic is `input`. Each other one has the topic with its id.
    pub fn first_spout(&self) -> &str {
        let spouts = self.components.iter().filter(|(_, component)| component.kind.is_spout());
        spouts.min_by_key(|(id, _)| *id != "input").map_or("", |(id, _)| id)
    }

    /// Returns the settings of the scenario that `config` has under `stormglass.`.
    pub fn settings(&self) -> impl Iterator<Item = Override> {
        self.config.iter().filter_map(|(key, value)| {
            Some(Override::new(key.strip_prefix(OWN_PREFIX)?, json_tree(value)))
        })
    }

    /// Returns the keys of the scenario, without faults.
    pub fn scenario(&self) -> TreeNode {
        let number = |key: &str| self.config.get(key).and_then(Value::as_u64);
        let mut keys = TreeNode::default();
        let name = if self.name.is_empty() { "topology" } else { &self.name };
        let has_ackers = number("topology.acker.executors") != Some(0);
        keys.set("name", name);
        keys.set("recovery", "acking");
        keys.set("guarantee", if has_ackers { "at-least-once" } else { "at-most-once" });
        keys.set("cluster.profile", "storm");
        keys.set("cluster.workers", number("topology.workers").unwrap_or(1));
        for (key, option) in [
            ("acking.message-timeout", "topology.message.timeout.secs"),
            ("topology.storm.timeout", "topology.subprocess.timeout.secs"),
        ] {
            if let Some(seconds) = number(option) {
                keys.set(key, Span(seconds.saturating_mul(1_000_000_000)));
            }
        }
        let setting = |component: &FluxComponent, key: &str| {
            component.conf.get(key).and_then(Value::as_u64).or(number(key))
        };
        let spouts = self.components.values().filter(|component| component.kind.is_spout());
        let limits = spouts.filter_map(|spout| setting(spout, "topology.max.spout.pending"));
        if let Some(limit) = limits.filter(|limit| *limit > 0).min() {
            keys.set("acking.max-pending", limit);
        }
        keys.set("topology.name", name);
        let conf = self.config.clone().into_iter().filter(|(key, _)| !key.starts_with(OWN_PREFIX));
        keys.set("topology.storm.conf", json_tree(&conf.collect()));
        for (id, component) in &self.components {
            let tasks = setting(component, "topology.tasks").unwrap_or(component.parallelism);
            let tasks = tasks
                .min(setting(component, "topology.max.task.parallelism").unwrap_or(tasks))
                .min(u16::MAX.into());
            if component.kind.is_spout() {
                let is_first = id == self.first_spout();
                let topic = if is_first { keys.at("input") } else { keys.at("topics").child(id) };
                topic.set("partitions", tasks);
                topic.set("rate", format!("{}/s", TUPLES_PER_TASK_AND_SECOND * tasks));
                topic.set("words.count", TUPLES_PER_TASK * tasks);
                let vocabulary = if component.kind == ComponentRole::Spout { 1 } else { 20 };
                topic.set("words.vocabulary", vocabulary);
            }
            let mut streams = component.streams.clone();
            streams.retain(|name, fields| {
                component.kind.is_subprocess() && (name != DEFAULT_STREAM || !fields.is_empty())
            });
            let values = [
                ("kind", component.kind.write()),
                ("tasks", tasks.into()),
                ("command", component.command.write()),
                ("streams", streams.write()),
                ("inputs", component.inputs.write()),
                ("env", component.env.write()),
                ("conf", json_tree(&component.conf.clone().into())),
            ];
            for (key, value) in values {
                match &value.tree {
                    SettingsTree::List(list) if list.is_empty() => {}
                    SettingsTree::Table(entries) if entries.is_empty() => {}
                    _ => keys.at("topology.components").child(id).set(key, value),
                }
            }
        }
        keys
    }
}

/// Converts JSON to settings. Null becomes a text that a subprocess receives as null.
pub fn json_tree(json: &Value) -> TreeNode {
    match json {
        Value::Null => json_tree(&stormglass_api::value::Value::json("null").as_str().into()),
        Value::Bool(flag) => (*flag).into(),
        Value::Number(number) => match number.as_i128() {
            Some(whole) => SettingsTree::Whole(whole).into(),
            None => SettingsTree::Real(number.as_f64().unwrap_or_default()).into(),
        },
        Value::String(text) => text.as_str().into(),
        Value::Array(items) => SettingsTree::List(items.iter().map(json_tree).collect()).into(),
        Value::Object(fields) => TreeNode::table(
            fields.iter().map(|(key, value)| TreeEntry::new(key, json_tree(value))).collect(),
        ),
    }
}
