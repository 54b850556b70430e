//! The JSON Schema (2020-12) of scenario files, for editors. Keys, documentation and defaults are
//! generated from the settings declarations.
//!
//! `schemars` describes serde types, and scenario files are not read by serde.

use serde_json::{Value as Json, json};
use stormglass_sim::settings::{self, KeySchema, Schema, SettingsValue, TreeNode};
use stormglass_sim::units::Between;
use stormglass_topologies::Registry;

use crate::json as written;
use crate::scenario::{ClusterSettings, Profile, Scenario};

/// Returns the JSON Schema of scenarios, including the settings of the topologies in `registry`.
pub fn scenario_schema(registry: &Registry) -> Json {
    let mut schema = convert(&Scenario::blank().schema(), "#");
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("Stormglass scenario");
    add_storm_defaults(&mut schema["properties"]["cluster"]["properties"]);
    schema["properties"]["store"]["properties"]["nodes"] = json!({
        "type": "integer", "minimum": 1, "deprecated": true,
        "description": "Old name of `cluster.stores`.",
    });
    add_service_kinds(&mut schema["properties"]["services"]["additionalProperties"], registry);
    let settings = registry.names().filter_map(|name| {
        let settings = registry.settings(name)?;
        let settings = convert(&settings, "#/properties/topology/properties/settings");
        Some(json!({
            "if": { "properties": { "name": { "const": name } } },
            "then": { "properties": { "settings": settings } },
        }))
    });
    let settings: Vec<Json> = settings.collect();
    if !settings.is_empty() {
        schema["properties"]["topology"]["allOf"] = json!(settings);
    }
    schema
}

/// Adds the keys of each kind of service to the schema of a service.
fn add_service_kinds(service: &mut Json, registry: &Registry) {
    let kinds = registry.connectors().map(|kind| {
        let mut keys = convert(&(kind.schema)(), "#/properties/services/additionalProperties");
        (keys["properties"]["kind"], keys["properties"]["nodes"]) = (json!({}), json!({}));
        json!({ "if": { "properties": { "kind": { "const": kind.name } } }, "then": keys })
    });
    service["allOf"] = kinds.collect();
    service["additionalProperties"] = json!(true);
}

/// Appends the default of the Storm profile to the description of each key for which it differs.
fn add_storm_defaults(cluster: &mut Json) {
    let profile_keys =
        |profile| match settings::describe("", ClusterSettings::for_profile(profile).fields()) {
            Schema::Table(_, known) => known,
            _ => Vec::new(),
        };
    for (catalog, storm) in profile_keys(Profile::Catalog).iter().zip(profile_keys(Profile::Storm))
    {
        let Some(default) = storm.default.filter(|storm| catalog.default.as_ref() != Some(storm))
        else {
            continue;
        };
        let description = &mut cluster[catalog.key]["description"];
        let text = description.as_str().unwrap_or_default();
        if catalog.key != "profile" {
            *description =
                json!(format!("{text} With profile = \"storm\": {}.", unquoted(&default)));
        }
    }
}

/// Formats a default value without quotes, for use in a sentence.
fn unquoted(default: &TreeNode) -> String {
    default.as_text().map_or_else(|| default.to_string(), str::to_string)
}

/// Converts a settings schema to JSON Schema. `path` is the JSON pointer that recursive references
/// use.
fn convert(schema: &Schema, path: &str) -> Json {
    match schema {
        Schema::Any => json!({ "type": "object" }),
        Schema::Unknown => json!({}),
        Schema::Flag => json!({ "type": "boolean" }),
        Schema::Real => json!({ "type": "number" }),
        Schema::Whole(max) => match u32::try_from(*max) {
            Ok(max) => json!({ "type": "integer", "minimum": 0, "maximum": max }),
            Err(_) => json!({ "type": "integer", "minimum": 0 }),
        },
        Schema::Text("^", _) => json!({ "type": "string" }),
        Schema::Text(pattern, example) => {
            json!({ "type": "string", "pattern": pattern, "examples": [example] })
        }
        Schema::Names(names) => json!({ "type": "string", "enum": names }),
        Schema::Either(schemas) => {
            let choices: Vec<_> = schemas.iter().map(|schema| convert(schema, path)).collect();
            json!({ "anyOf": choices })
        }
        Schema::List(items) => {
            json!({ "type": "array", "items": convert(items, &format!("{path}/items")) })
        }
        Schema::Map(names, values) => {
            let schema = convert(values, &format!("{path}/additionalProperties"));
            let mut map = json!({ "type": "object", "additionalProperties": schema });
            if !names.is_empty() {
                map["propertyNames"] = json!({ "type": "string", "enum": names });
            }
            map
        }
        Schema::Table(doc, known) => {
            let mut properties = serde_json::Map::new();
            for key in known {
                properties.insert(key.key.to_string(), property(key, path));
            }
            let mut table = json!({
                "type": "object", "properties": properties, "additionalProperties": false,
            });
            if !doc.is_empty() {
                table["description"] = json!(doc);
            }
            let required = known.iter().filter(|key| key.required).map(|key| key.key);
            let required: Vec<&str> = required.collect();
            if !required.is_empty() {
                table["required"] = json!(required);
            }
            table
        }
        Schema::Recursive => json!({ "$ref": path }),
    }
}

fn property(known: &KeySchema, path: &str) -> Json {
    let KeySchema { key, doc, default, schema, .. } = known;
    let path = match schema {
        Schema::Recursive => path.to_string(),
        _ => format!("{path}/properties/{key}"),
    };
    let mut property = convert(schema, &path);
    if !doc.is_empty() {
        property["description"] = json!(doc);
    }
    // The full range is not worth showing as a default.
    if let Some(default) = default.as_ref().filter(|default| **default != Between::ANY.write()) {
        let doc = property["description"].as_str().unwrap_or_default();
        property["description"] =
            json!(format!("{doc} Default {}.", unquoted(default)).trim_start());
        property["default"] = json!(written::Json(default));
    }
    property
}
