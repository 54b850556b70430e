//! Compares the multilang protocol with Storm's, by running the recorded subprocesses in a
//! simulated cluster.
//!
//! The comparison covers the handshake, the tuples and commands that a subprocess receives, the
//! tuples at the sinks with their Java classes and tasks, the acks and failures at the source, and
//! whether the worker exits.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use stormglass::prelude::Hosts;
use stormglass_api::component::{self, Bolt, BoltContext, Record, Spout, SpoutContext};
use stormglass_api::ids::Root;
use stormglass_api::topology::Topology;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_multilang::values::{StormFields, from_json, java_class, to_json};
use stormglass_multilang::{Programs, StormJob};
use stormglass_multilang_jobs::flux::json_tree;
use stormglass_scenarios::outcome::{Verdict, Why};
use stormglass_tests::runs::setup_with;
use stormglass_topologies::Registry;
use tempfile::TempDir;

use crate::Outcome;

thread_local! {
    static CASE: RefCell<Json> = RefCell::default();
    static EVENTS: RefCell<Vec<Json>> = RefCell::default();
}

fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Json) -> &str {
    value.as_str().unwrap_or_default()
}

/// Writes the files of a case, with Storm's libraries in `resources`. Fails with the name of a
/// missing program.
pub(crate) fn folder(case: &Json, resources: &str) -> Result<TempDir, &'static str> {
    let output = |program, words: &[&str]| {
        Command::new(program).args(words).output().ok().filter(|output| output.status.success())
    };
    let found = output("python3", &["-c", "import pystorm, storm; print(storm.__file__, end='')"])
        .ok_or("PYTHONPATH=$(.ci/libraries)")?;
    let folder = TempDir::new().unwrap();
    fs::create_dir_all(folder.path().join(resources)).unwrap();
    for (name, source) in case["files"].as_object().unwrap() {
        for (_, program) in
            [(".js", "node"), (".rb", "ruby")].into_iter().filter(|entry| name.ends_with(entry.0))
        {
            output(program, &["--version"]).ok_or(program)?;
        }
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap())
            .and_then(|()| fs::write(path, text(source)))
            .unwrap();
    }
    for name in ["storm.py", "storm.js", "storm.rb"] {
        let library = Path::new(str::from_utf8(&found.stdout).unwrap()).with_file_name(name);
        fs::copy(library, folder.path().join(resources).join(name)).unwrap();
    }
    Ok(folder)
}

/// Converts a value that the recorded Java source emitted; `None` if tuples have no type for its
/// class.
fn java_value(json: &Json) -> Option<Value> {
    match json.as_object().and_then(|object| object.iter().next()) {
        Some((class, digits)) if class == "Double" => text(digits).parse().ok().map(Value::Float),
        Some((class, digits)) if class == "Long" || class == "BigInteger" => {
            from_json(text(digits))
        }
        Some(_) => None,
        None => from_json(&json.to_string()),
    }
}

/// Emits each input once, and reports whether it was acked or failed.
#[derive(Clone, Debug)]
struct Source {
    streams: Json,
    input: Vec<Json>,
}

impl Source {
    fn report(&mut self, root: Root, event: &str) {
        let input = self.input.get_mut(root.offset() as usize).map(Json::take).unwrap_or_default();
        EVENTS.with_borrow_mut(|all| {
            all.extend(input.get("id").map(|id| json!({ "event": event, "id": id })))
        });
    }
}

impl Spout for Source {
    fn declare(&self, declarer: &mut Declarer) {
        for (name, fields) in self.streams.as_object().unwrap() {
            declarer.named_stream(name, &Vec::from_iter(items(fields).iter().map(text)));
        }
    }
    fn next(&mut self, _: &Record, out: &mut dyn SpoutContext) -> component::Outcome {
        if let Some(input) =
            self.input.get(out.position().offset() as usize).filter(|step| step["emit"].is_array())
        {
            let values = Vec::from_iter(items(&input["emit"]).iter().filter_map(java_value));
            out.emit_to(input["stream"].as_str().unwrap_or("default"), &values);
        }
        Ok(())
    }
    fn ack(&mut self, root: Root) {
        self.report(root, "sourceAck");
    }
    fn fail(&mut self, root: Root) {
        self.report(root, "sourceFail");
    }
}

/// Reports each tuple, and fails those with the value `bad`.
#[derive(Clone, Debug)]
struct Sink(StormJob);

impl Bolt for Sink {
    fn declare(&self, _: &mut Declarer) {}
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> component::Outcome {
        let (task, topology) = (cx.task(), Topology::of_host(cx.host().unwrap()));
        let number =
            self.0.tasks(topology).iter().position(|other| *other == Some(task)).unwrap() + 1;
        let printed = |value: &Value| {
            value.as_json().or(value.as_str()).map_or_else(|| to_json(value), String::from)
        };
        let event = json!({
            "event": "received",
            "component": &*topology.component_of(task).name,
            "task": number,
            "stream": tuple.stream,
            // The first call without a tuple is the start of the bolt.
            "tick": tuple.root.is_timer().then(|| tuple.root.offset() as u32 - 1),
            "values": Vec::from_iter(tuple.values.iter().map(printed)),
            "types": Vec::from_iter(tuple.values.iter().map(java_class)),
        });
        EVENTS.with_borrow_mut(|all| all.push(event));
        if tuple.values.contains(&"bad".into()) {
            cx.fail(tuple.id);
        }
        Ok(())
    }
}

/// Builds the Java components of the current case.
fn java_side() -> TopologyBuilder {
    let (case, mut builder) = (CASE.with_borrow(Json::clone), TopologyBuilder::new("case"));
    let streams = |component: &Json| {
        let names = component["streams"].as_object().into_iter().flat_map(|all| all.keys());
        Vec::from_iter(
            names
                .map(String::as_str)
                .chain(["out"])
                .map(|name| format!("{}-{name}", text(&component["id"]))),
        )
    };
    let hidden_sinks = items(&case["components"]).iter().flat_map(streams).collect();
    let job =
        StormJob { conf: case["conf"].as_object().unwrap().clone(), hidden_sinks, is_strict: true };
    for spec in items(&case["components"]) {
        let (id, tasks) = (text(&spec["id"]), spec["tasks"].as_u64().unwrap_or(1) as u16);
        let component = match text(&spec["kind"]) {
            "source" => builder.spout(
                id,
                Source { streams: spec["streams"].clone(), input: items(&case["input"]).into() },
                tasks,
            ),
            "sink" => builder.bolt(id, Sink(job.clone()), tasks),
            _ => continue,
        };
        for input in items(&spec["inputs"]) {
            let (from, stream) =
                (text(&input["from"]), input["stream"].as_str().unwrap_or("default"));
            let fields = || items(&input["fields"]).iter().map(text);
            match text(&input["grouping"]) {
                "fields" => component.custom_grouping(
                    from,
                    stream,
                    StormFields::new(&Vec::from_iter(fields().map(String::from))),
                ),
                "partialKey" => {
                    component.partial_key_grouping(from, stream, &Vec::from_iter(fields()))
                }
                "localOrShuffle" => component.local_or_shuffle_grouping(from, stream),
                "none" => component.none_grouping(from, stream),
                "direct" => component.direct(from, stream),
                "global" => component.global(from, stream),
                "all" => component.all(from, stream),
                _ => component.shuffle_stream(from, stream),
            };
        }
    }
    builder
}

fn scenario(case: &Json, is_old: bool) -> String {
    let (mut components, conf) = (json!({}), &case["conf"]);
    for component in
        items(&case["components"]).iter().filter(|component| component["command"].is_array())
    {
        // The input of each subprocess is copied to a file.
        let tee = [
            "bash",
            "-c",
            "PATH+=:$PYTHONPATH/bin; exec \"$@\" < <(tee $0.$$.input 2>/dev/null)",
            text(&component["id"]),
        ];
        let command = tee.into_iter().chain(items(&component["command"]).iter().map(text));
        let mut spec = json!({
            "kind": if component["kind"] == "shellSpout" { "spout" } else { "bolt" },
            "command": Vec::from_iter(command),
            "env": { "PYTHONUNBUFFERED": "" },
        });
        for key in ["tasks", "streams", "inputs", "conf", "env"]
            .into_iter()
            .filter(|key| !component[key].is_null())
        {
            spec[key] = component[key].clone();
        }
        if case["library"] == "storm.py" {
            // The case was recorded without simplejson.
            spec["env"]["PYTHONPATH"] = "".into();
        }
        components[text(&component["id"])] = spec;
    }
    let operations =
        (2..).zip(items(&case["input"])).filter(|(_, step)| step["topology"].is_string());
    let operations = operations
        .map(|(at, step)| json!({ "at": format!("{}s", 2 * at), text(&step["topology"]): {} }));
    // The recording cluster had 120 s as its default.
    let timeout = conf["topology.message.timeout.secs"].as_u64().unwrap_or(120);
    let keys = json!({
        "name": "case", "recovery": "acking", "guarantee": "at-least-once",
        "input": { "rate": "4/s", "partitions": 1, "words": { "count": 60 } },
        "cluster.workers": conf["topology.workers"].as_u64().unwrap_or(1),
        "acking.message-timeout": format!("{timeout}s"),
        "acking.max-pending": conf["topology.max.spout.pending"].as_u64().unwrap_or(1_000),
        "operation": Vec::from_iter(operations),
        "topology.name": "case", "topology.extends": true, "topology.components": components,
        "topology.storm": { "conf": conf, "strict": !is_old },
    });
    keys.as_object()
        .unwrap()
        .iter()
        .map(|(key, value)| format!("{key} = {}\n", json_tree(value)))
        .collect()
}

/// Returns the deterministic events, sorted.
fn comparable_events(case: &Json, events: &[Json]) -> Vec<String> {
    let line = |entry: &Json| match text(&entry["event"]) {
        "received" => {
            let sink =
                items(&case["components"]).iter().find(|sink| sink["id"] == entry["component"])?;
            let is_fixed = ["fields", "all", "global", "direct"]
                .contains(&text(&sink["inputs"][0]["grouping"]));
            let values =
                items(&entry["values"]).iter().zip(items(&entry["types"])).map(|(value, class)| {
                    match text(class) {
                        "String" => value.to_string(),
                        class => format!("{class} {:?}", from_json(text(value))),
                    }
                });
            Some(format!(
                "{} {:?} {} {:?}",
                entry["component"],
                is_fixed.then(|| &entry["task"]),
                entry["stream"],
                Vec::from_iter(values)
            ))
        }
        event @ ("sourceAck" | "sourceFail" | "workerExit") => {
            Some(format!("{event} {}", entry["id"]))
        }
        _ => None,
    };
    let mut lines: Vec<String> = events.iter().filter_map(line).collect();
    lines.sort();
    lines
}

/// Returns the distinct messages to a subprocess, without their nondeterministic parts.
fn comparable_input(case: &Json, input: &str) -> BTreeSet<String> {
    let own = items(&case["components"])
        .iter()
        .chain([case])
        .filter_map(|owner| owner["conf"].as_object());
    let own: Vec<&String> = own.flat_map(|conf| conf.keys()).collect();
    let line = |mut message: Json| match message.as_object_mut()? {
        all if all.contains_key("pidDir") => {
            message["context"]["streams"].as_array_mut()?.sort_by_key(Json::to_string);
            Some(json!([
                message["context"],
                Vec::from_iter(own.iter().map(|key| &message["conf"][key]))
            ]))
        }
        all if all.contains_key("command") => Some(message)
            .filter(|message| message["command"] != "deactivate" || case["input"] != json!([])),
        all => {
            all.remove("id").and(Some(message)).filter(|message| message["stream"] != "__heartbeat")
        }
    };
    input.split("\nend\n").filter_map(|json| Some(line(json.parse().ok()?)?.to_string())).collect()
}

/// Returns the highest number of ticks that a subprocess has received.
fn recorded_ticks(case: &Json) -> Option<u64> {
    let ticks = |rows: &Json| {
        let sent = items(rows).iter().filter(|row| row[1] == "storm");
        String::from_iter(sent.map(|row| text(&row[2]))).matches(r#""stream":"__tick""#).count()
            as u64
    };
    case["dialogue"].as_object()?.values().map(ticks).max()
}

pub(crate) fn run(case: &Json) -> Outcome {
    if items(&case["input"])
        .iter()
        .flat_map(|step| items(&step["emit"]))
        .any(|json| java_value(json).is_none())
    {
        return Outcome::DiffersByDesign("a tuple has no values of Java's own classes");
    }
    let folder = match folder(case, "") {
        Ok(folder) => folder,
        Err(missing) => return Outcome::Skipped(missing),
    };
    let is_old = text(&case["system"]).contains("2.5.0");
    let source = folder.path().join("case.toml").display().to_string();
    // Some recorded spouts give up on a failed tuple, also in the real Storm.
    // Only later releases of Storm end the worker for a direct emit.
    let allowed = if is_old { "'failed-tuples', 'worker-ends'" } else { "'failed-tuples'" };
    let toml = format!("allow-hazards = [{allowed}]\n{}", scenario(case, is_old));
    let scenario = Scenario::parse(&toml, &source).unwrap_or_else(|error| panic!("{error}"));
    CASE.set(case.clone());
    EVENTS.take();
    let registry = Registry::default().with("case", java_side).with_programs(Programs::allowed());
    let outcome = setup_with(&Arc::new(scenario), &registry, 0).run();
    let mut events = EVENTS.take();
    // Ticks never end, so the run counts only as far as the recording goes.
    events.retain(|event| event["tick"].as_u64() <= recorded_ticks(case));
    match outcome.inconclusive_reason() {
        _ if outcome.subprocess_failure().is_some() => {
            events.push(json!({ "event": "workerExit" }))
        }
        Some(reason) if matches!(reason.why, Why::NotRepeatable { .. }) => {
            return Outcome::DiffersByDesign(
                "a subprocess with a timer is named as not repeatable",
            );
        }
        _ if outcome.verdict == Verdict::Passed => {}
        _ => return Outcome::Differs(format!("  {:?}", outcome.findings)),
    }
    let [mut recorded, mut got] =
        [items(&case["events"]), &events].map(|events| comparable_events(case, events));
    // Real Storm writes ahead, so a subprocess that exits has received more input in the recording.
    if outcome.subprocess_failure().is_none() {
        let rows = case["dialogue"].as_object().unwrap().values().flat_map(items);
        recorded.extend(comparable_input(
            case,
            &String::from_iter(rows.filter(|row| row[1] == "storm").map(|row| text(&row[2]))),
        ));
        let files = crate::entries(folder.path())
            .into_iter()
            .filter(|path| path.extension().is_some_and(|extension| extension == "input"));
        got.extend(comparable_input(
            case,
            &String::from_iter(files.map(|path| fs::read_to_string(path).unwrap() + "\nend\n")),
        ));
    }
    match (0..=recorded.len()).find(|at| recorded.get(*at) != got.get(*at)) {
        None => Outcome::Equal,
        Some(_)
            if is_old
                && ["Long", "Double"].iter().any(|class| recorded.concat().contains(class)) =>
        {
            Outcome::DiffersByDesign("numbers have the classes of Storm 2.8.4")
        }
        Some(at) => Outcome::Differs(format!(
            "  recorded {:?}\n  got      {:?}\n  {:?}",
            recorded.get(at),
            got.get(at),
            outcome.verdict
        )),
    }
}
