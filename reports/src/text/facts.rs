//! Machine-readable view of observations: a name and named fields ("facts"), identical in every
//! export. Both come from the engine's definition of each observation.
//!
//! An observation is an event that a simulated process reports, such as a completed checkpoint.
//! The *form* of a fact is the name of its type, such as `task` or `duration`.

use serde_json::{Map, Value, json};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::fact::{Fact, FactKind, ObservationKind};
use stormglass_sim::watch::Stamp;

use crate::text::words::Names;

#[cfg(test)]
mod tests;

/// Returns all observation kinds in declaration order: first those of `Observation` itself
/// (`KINDS`), then those of the enums that its variants wrap (`INNER`).
pub fn kinds() -> impl Iterator<Item = &'static ObservationKind> {
    Observation::KINDS.iter().chain(Observation::INNER.iter().copied().flatten())
}

/// Returns the name of an observation's kind, which exports write as `what`.
pub fn name(observation: &Observation) -> &'static str {
    observation.kind().name
}

/// Returns the fields of an observation as JSON values, in order.
pub fn facts(observation: &Observation, names: &Names<'_>) -> Vec<(&'static str, Value)> {
    let mut facts = Vec::new();
    observation.facts(&mut |name, fact| facts.push((name, fact_to_json(fact, names))));
    facts
}

fn fact_to_json(fact: Fact, names: &Names<'_>) -> Value {
    match fact {
        Fact::Missing => Value::Null,
        Fact::Word(variant_name, _) => variant_name.into(),
        Fact::Number(n) | Fact::Id(n, _) => n.into(),
        Fact::Generation(generation) => generation.0.into(),
        Fact::Partition(partition) => partition.0.into(),
        Fact::Hex(bits) => format!("{bits:016x}").into(),
        Fact::Flag(flag) => flag.into(),
        Fact::EventTime(time) => time.into(),
        Fact::Duration(span) => span.as_nanos().into(),
        Fact::Operation(operation) => {
            format!("{}#{}", names.node(operation.client), operation.number).into()
        }
        other => names.format_default(&other).into(),
    }
}

/// Returns the JSON schema of a field's form. Among the forms, `place` is a tuple's child number
/// and `print` is short for fingerprint.
fn fact_schema(fact: &FactKind) -> Value {
    let (kind, description) = match fact.form {
        "task" => ("string", "task: component and index, `count[3]`; records come from `broker`"),
        "component" => ("string", "component of the topology"),
        "process" => ("string", "process, `worker-2`"),
        "generation" => ("integer", "number of an assignment of tasks to workers"),
        "attempt" => ("integer", "number of a task's execution"),
        "checkpoint" => ("integer", "checkpoint"),
        "transaction" => ("integer", "transaction of the checkpoint spout"),
        "record" => ("string", "record of the input: partition and offset, `p0@17`"),
        "place" => ("integer", "number of a tuple among its record's descendants; 0 is the record"),
        "group" => ("integer", "key group"),
        "partition" => ("integer", "partition of the input"),
        "print" => ("string", "fingerprint or register value: 16 hexadecimal digits"),
        "hash" => ("integer", "hash of a key"),
        "sum" => ("string", "sum, in decimal digits"),
        "flag" => ("boolean", "true or false"),
        "duration" => ("integer", "duration in ns"),
        "term" => ("integer", "Raft term"),
        "index" => ("integer", "index in the metadata log"),
        "replica" => ("string", "coordinator"),
        "operation" => ("string", "operation: client and number, `client-1#7`"),
        "call" => ("string", "`read`, `set N` or `add N`"),
        // The field is an enum, and `words` are the names of its variants.
        _ if !fact.words.is_empty() => return json!({ "enum": fact.words }),
        _ => ("integer", "number"),
    };
    json!({ "type": kind, "description": description })
}

/// Converts an observation to a JSON object with the time (`t`, in ns), the process (`node`), its
/// incarnation (`node_incarnation`), the simulator `event`, the kind (`what`), and the
/// observation's fields.
pub fn to_object(
    stamp: &Stamp,
    observation: &Observation,
    names: &Names<'_>,
) -> Map<String, Value> {
    let mut object = Map::new();
    object.insert("t".to_string(), stamp.time.nanos().into());
    object.insert("node".to_string(), names.node(stamp.node).into());
    object.insert("node_incarnation".to_string(), stamp.incarnation.into());
    object.insert("event".to_string(), stamp.event.into());
    object.insert("what".to_string(), name(observation).into());
    for (name, value) in facts(observation, names) {
        object.insert(name.to_string(), value);
    }
    object
}

/// Returns the JSON schema of the objects that [`to_object`] produces.
pub fn schema() -> Value {
    let mut definitions = Map::new();
    let mut alternatives = Vec::new();
    for kind in kinds() {
        let mut properties = Map::new();
        for (name, json_type, description) in COMMON_FIELDS {
            let property = json!({ "type": json_type, "description": description });
            properties.insert(name.to_string(), property);
        }
        properties.insert("what".to_string(), json!({ "const": kind.name }));
        for fact in kind.facts {
            definitions.entry(fact.form).or_insert_with(|| fact_schema(fact));
            let reference = json!({ "$ref": format!("#/$defs/{}", fact.form) });
            let property = match fact.optional {
                true => json!({ "anyOf": [reference, { "type": "null" }] }),
                false => reference,
            };
            properties.insert(fact.name.to_string(), property);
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
        "$defs": definitions,
    })
}

/// Name, JSON type and description of the fields that every observation has.
const COMMON_FIELDS: [(&str, &str, &str); 4] = [
    ("t", "integer", "true time since the start, in ns"),
    ("node", "string", "the process that observed it"),
    ("node_incarnation", "integer", "number of the process's starts, from 1"),
    ("event", "integer", "number of the simulator event that it handled, from 1"),
];
