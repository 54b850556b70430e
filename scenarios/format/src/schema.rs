//! The JSON Schema (2020-12) of scenario files, for editors. `schemars` derives it from the
//! declarations of the settings. This module adds the registry's settings and adapts it to TOML.
//!
//! The registry lists the available topologies, connectors and *hosts*. A host runs jobs that are
//! written for another system, such as Flink jars, and declares its own table under `topology`.

use std::sync::Arc;

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Value as Json, json};
use stormglass_runner::stored::{Format, VERSION_KEY};
use stormglass_sim::units::Between;
use stormglass_topologies::Registry;

use crate::host::JobLoader;
use crate::scenario::{ClusterSettings, InputSource, Profile, Scenario, ServiceSpec};

/// Returns the JSON Schema of scenarios, including the settings of the topologies in `registry`.
pub fn scenario_schema(registry: &Registry) -> Json {
    let mut schema = annotated_schema(registry);
    schema["properties"][VERSION_KEY] = json!({
        "description": "Version of the file's format. A release that does not know it says so.",
        "type": "integer",
        "minimum": 1,
        "maximum": Format::Scenario.version(),
    });
    let mut schema = Schema::try_from(schema).expect("it is an object");
    RecursiveTransform(remove_annotations).transform(&mut schema);
    schema.to_value()
}

/// The schema keyword in which `#[setting(..)]` records how a key is *drawn*: which values the
/// generator of random scenarios may choose for it, and when.
pub(crate) const DRAWING: &str = "x-drawing";
/// The schema keyword that holds the name of a table's Rust struct.
pub(crate) const STRUCT: &str = "x-struct";

fn remove_annotations(schema: &mut Schema) {
    schema.remove(DRAWING);
    schema.remove(STRUCT);
}

/// Returns the schema, including the internal keywords [`DRAWING`] and [`STRUCT`].
pub(crate) fn annotated_schema(registry: &Registry) -> Json {
    let generator = &mut SchemaSettings::draft2020_12()
        .with(|options| options.inline_subschemas = true)
        .into_generator();
    let mut schema = Scenario::json_schema(generator).to_value();
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("Stormglass scenario");
    let keys = &mut schema["properties"];
    // A `topic` source has no `rate`, so no key of an input is required.
    let sources = InputSource::json_schema(generator).to_value();
    for path in ["/input", "/topics/additionalProperties"] {
        let input = keys.pointer_mut(path).and_then(Json::as_object_mut).expect("it is a table");
        input.remove("required");
        input.insert("oneOf".into(), sources["oneOf"].clone());
    }
    keys["services"] = services_schema(registry, generator);
    // The keys of `topology.settings` depend on `topology.name`.
    let settings = registry.names().filter_map(|name| {
        Some(json!({
            "if": { "properties": { "name": { "const": name } } },
            "then": { "properties": { "settings": registry.settings(name, generator)? } },
        }))
    });
    keys["topology"]["allOf"] = settings.collect();
    // Replace each host's placeholder with its schema, but keep the placeholder's annotations.
    for host in registry.hosts::<Arc<dyn JobLoader>>() {
        let Some((name, mut table)) = host.schema(generator) else { continue };
        let declared = &mut keys["topology"]["properties"][name];
        for keyword in ["description", DRAWING] {
            table.insert(keyword.into(), declared[keyword].take());
        }
        *declared = table.to_value();
    }
    schema["$defs"] = generator.take_definitions(false).into();
    let mut schema = Schema::try_from(schema).expect("it is an object");
    RecursiveTransform(adapt_to_toml).transform(&mut schema);
    let mut schema = schema.to_value();
    // A fault can also be written as a string, such as "pause leader at 2s for 1s".
    schema["properties"]["fault"]["items"]["type"] = json!(["object", "string"]);
    add_storm_defaults(&mut schema["properties"]["cluster"]["properties"]);
    schema
}

/// Returns the schema of `services`, with the keys of each kind of service.
fn services_schema(registry: &Registry, generator: &mut SchemaGenerator) -> Json {
    let mut service = ServiceSpec::json_schema(generator).to_value();
    let kinds = registry.connectors().map(|kind| {
        let mut keys = (kind.schema)(generator).to_value();
        (keys["properties"]["kind"], keys["properties"]["nodes"]) = (json!({}), json!({}));
        json!({ "if": { "properties": { "kind": { "const": kind.name } } }, "then": keys })
    });
    service["allOf"] = kinds.collect();
    service["additionalProperties"] = json!(true);
    let description = "External systems by name. Sinks, topics and look-ups name their service, \
                       and faults name its processes: `orders-db`, or `orders-db-2` for one of \
                       several. The default services are `broker` and `sink-system`, which are \
                       Kafka unless listed here, and `table`.";
    json!({ "type": "object", "description": description, "additionalProperties": service })
}

/// Removes `null`, which TOML lacks, and states the default in the description. The variants of an
/// enum become keys of its table, so that editors offer them.
fn adapt_to_toml(schema: &mut Schema) {
    let Some(schema) = schema.as_object_mut() else { return };
    // Drop the `null` choices, and unwrap a `type` or `anyOf` that has only one choice left.
    for key in ["type", "enum", "anyOf"] {
        let Some(Json::Array(choices)) = schema.get_mut(key) else { continue };
        choices.retain(|choice| match key {
            "type" => choice != "null",
            _ => !choice.is_null() && choice["type"] != "null",
        });
        match (key, choices.clone().as_slice()) {
            ("type", [only]) => schema[key] = only.clone(),
            ("anyOf", [Json::Object(only)]) => {
                schema.remove(key);
                for (key, value) in only {
                    schema.entry(key).or_insert(value.clone());
                }
            }
            _ => {}
        }
    }
    if let Some(keys) = schema.get("oneOf").and_then(variants_as_keys) {
        schema.remove("oneOf");
        schema.insert("type".into(), json!("object"));
        schema.insert("additionalProperties".into(), json!(false));
        for (key, property) in keys {
            schema.entry("properties").or_insert(json!({}))[key] = property;
        }
    }
    // Unknown keys are errors, also in a type without `deny_unknown_fields`.
    if schema.contains_key("properties") && schema.get("type").is_some_and(|name| name == "object")
    {
        schema.entry("additionalProperties").or_insert(json!(false));
    }
    schema.remove("format");
    // Neither a table nor the full range is worth showing as a default.
    let is_shown = |default: &Json| {
        !default.is_null() && !default.is_object() && *default != json!(Between::ANY)
    };
    let mut text =
        schema.get("description").and_then(Json::as_str).unwrap_or("").replace('\n', " ");
    if let Some(default) = schema.remove("default").filter(is_shown) {
        text += &format!(" Default {}.", unquoted(&default));
        schema.insert("default".into(), default);
    }
    if !text.is_empty() {
        schema.insert("description".into(), json!(text.trim_start()));
    }
}

/// Returns the key and schema of each variant, if each is a table with a single key.
fn variants_as_keys(variants: &Json) -> Option<Vec<(String, Json)>> {
    let key = |variant: &Json| {
        let keys = variant["properties"].as_object().filter(|keys| keys.len() == 1)?;
        let (key, mut property) = keys.clone().into_iter().next()?;
        if let Some(description) = variant.get("description") {
            property.as_object_mut()?.insert("description".into(), description.clone());
        }
        property.get("const").is_none().then_some((key, property))
    };
    variants.as_array()?.iter().map(key).collect()
}

/// Appends the default of the Storm profile to the description of each key for which it differs.
fn add_storm_defaults(cluster: &mut Json) {
    let storm = json!(ClusterSettings::for_profile(Profile::Storm));
    for (key, default) in storm.as_object().into_iter().flatten() {
        let property = &mut cluster[key];
        if key != "profile" && !default.is_object() && property["default"] != *default {
            let text = property["description"].as_str().unwrap_or_default();
            property["description"] =
                json!(format!("{text} With profile = \"storm\": {}.", unquoted(default)));
        }
    }
}

/// Formats a default value without quotes, for use in a sentence.
pub(crate) fn unquoted(default: &Json) -> String {
    default.as_str().map_or_else(|| default.to_string(), str::to_string)
}
