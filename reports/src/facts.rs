//! Observations as programs read them: a name and named facts, the same in every export. Both come
//! from the engine's own definition of each observation.

use serde_json::{Map, Value, json};
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::fact::{Fact, FactKind, ObservationKind};
use stormglass_sim::watch::Stamp;

use crate::words::Names;

#[cfg(test)]
mod tests;

/// All kinds, in reading order.
pub fn kinds() -> impl Iterator<Item = &'static ObservationKind> {
    Observation::KINDS.iter().chain(Observation::INNER.iter().copied().flatten())
}

/// The name of an observation.
pub fn name(what: &Observation) -> &'static str {
    what.kind().name
}

/// The facts of an observation, in order.
pub fn facts(what: &Observation, names: &Names<'_>) -> Vec<(&'static str, Value)> {
    let mut facts = Vec::new();
    what.facts(&mut |name, fact| facts.push((name, value(fact, names))));
    facts
}

fn value(fact: Fact, names: &Names<'_>) -> Value {
    match fact {
        Fact::Missing => Value::Null,
        Fact::Word(word, _) => word.into(),
        Fact::Number(n) | Fact::Id(n, _) => n.into(),
        Fact::Partition(partition) => partition.0.into(),
        Fact::Hex(word) => format!("{word:016x}").into(),
        Fact::Flag(flag) => flag.into(),
        Fact::Duration(span) => span.as_nanos().into(),
        Fact::Operation(of) => format!("{}#{}", names.node(of.client), of.number).into(),
        other => names.usual(&other).into(),
    }
}

/// The schema of a form of facts.
fn form(of: &FactKind) -> Value {
    let (kind, says) = match of.form {
        "task" => ("string", "task: component and index, `count[3]`; records come from `broker`"),
        "component" => ("string", "component of the topology"),
        "process" => ("string", "process, `worker-2`"),
        "generation" => ("integer", "number of an assignment of tasks to workers"),
        "attempt" => ("integer", "number of a task's execution"),
        "checkpoint" => ("integer", "checkpoint"),
        "transaction" => ("integer", "transaction of the checkpoint spout"),
        "record" => ("string", "record of the input: partition and offset, `p0@17`"),
        "place" => ("integer", "number of a tuple below its record; 0 is the record"),
        "group" => ("integer", "key group"),
        "partition" => ("integer", "partition of the input"),
        "print" => ("string", "fingerprint or register value: 16 hexadecimal digits"),
        "hash" => ("integer", "hash of a key"),
        "sum" => ("string", "sum, in decimal digits"),
        "flag" => ("boolean", "true or false"),
        "duration" => ("integer", "duration in ns"),
        "term" => ("integer", "term of Raft"),
        "index" => ("integer", "index in the metadata log"),
        "replica" => ("string", "coordinator"),
        "operation" => ("string", "operation: client and number, `client-1#7`"),
        "call" => ("string", "`read`, `set N` or `add N`"),
        _ if !of.words.is_empty() => return json!({ "enum": of.words }),
        _ => ("integer", "number"),
    };
    json!({ "type": kind, "description": says })
}

/// An observation in one JSON object: when (`t`, in ns), where (`node`, and which `life` of it), in
/// which kernel `event`, `what`, and its facts.
pub fn object(at: &Stamp, what: &Observation, names: &Names<'_>) -> Map<String, Value> {
    let mut object = Map::new();
    object.insert("t".to_string(), at.time.nanos().into());
    object.insert("node".to_string(), names.node(at.node).into());
    object.insert("life".to_string(), at.incarnation.into());
    object.insert("event".to_string(), at.event.into());
    object.insert("what".to_string(), name(what).into());
    for (name, value) in facts(what, names) {
        object.insert(name.to_string(), value);
    }
    object
}

/// The JSON schema of such an object.
pub fn schema() -> Value {
    let mut forms = Map::new();
    let mut alternatives = Vec::new();
    for kind in kinds() {
        let mut properties = Map::new();
        for (name, kind, says) in HEAD {
            properties.insert(name.to_string(), json!({ "type": kind, "description": says }));
        }
        properties.insert("what".to_string(), json!({ "const": kind.name }));
        for fact in kind.facts {
            forms.entry(fact.form).or_insert_with(|| form(fact));
            let form = json!({ "$ref": format!("#/$defs/{}", fact.form) });
            let form = match fact.optional {
                true => json!({ "anyOf": [form, { "type": "null" }] }),
                false => form,
            };
            properties.insert(fact.name.to_string(), form);
        }
        let required: Vec<&String> = properties.keys().collect();
        alternatives.push(json!({
            "title": kind.name,
            "description": kind.says,
            "type": "object",
            "required": required,
            "properties": properties,
            "additionalProperties": false,
        }));
    }
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "An observation of a Stormglass run",
        "description": "One line of what --export jsonl=FILE writes. Lines come in the order in \
                        which things happened.",
        "oneOf": alternatives,
        "$defs": forms,
    })
}

/// What every observation has.
const HEAD: [(&str, &str, &str); 4] = [
    ("t", "integer", "true time since the start, in ns"),
    ("node", "string", "the process that observed it"),
    ("life", "integer", "number of the process's starts, from 1"),
    ("event", "integer", "number of the simulator event that it handled, from 1"),
];
