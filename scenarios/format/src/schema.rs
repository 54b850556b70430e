//! The JSON Schema of scenario files (2020-12), for editors. It is printed from the declarations of
//! the settings: keys, documentation and defaults are theirs.

use serde_json::{Value as Json, json};
use stormglass_sim::settings::{self, Known, Schema, SettingsValue, TreeNode};
use stormglass_topologies::Registry;

use crate::json as written;
use crate::scenario::{ClusterSettings, Profile, Scenario};
use crate::units::Between;

/// The JSON schema of a scenario, for editors: with the settings of these topologies.
pub fn of_scenarios(registry: &Registry) -> Json {
    let mut schema = print(&Scenario::blank().schema(), "#");
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("Stormglass scenario");
    storm(&mut schema["properties"]["cluster"]["properties"]);
    schema["properties"]["store"]["properties"]["nodes"] = json!({
        "type": "integer", "minimum": 1, "deprecated": true,
        "description": "Old name of `cluster.stores`.",
    });
    let settings = registry.names().filter_map(|name| {
        let settings = registry.settings(name)?;
        let settings = print(&settings, "#/properties/topology/properties/settings");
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

/// The defaults of Storm's profile, where they are others.
fn storm(cluster: &mut Json) {
    let known = |profile| match settings::describe("", ClusterSettings::of(profile).fields()) {
        Schema::Table(_, known) => known,
        _ => Vec::new(),
    };
    for (usual, storm) in known(Profile::Catalog).iter().zip(known(Profile::Storm)) {
        let Some(default) = storm.default.filter(|storm| usual.default.as_ref() != Some(storm))
        else {
            continue;
        };
        let description = &mut cluster[usual.key]["description"];
        let text = description.as_str().unwrap_or_default();
        if usual.key != "profile" {
            *description = json!(format!("{text} With profile = \"storm\": {}.", plain(&default)));
        }
    }
}

/// A default as a sentence has it: without quotes.
fn plain(default: &TreeNode) -> String {
    default.as_text().map_or_else(|| default.to_string(), str::to_string)
}

/// The JSON schema of the value at this path.
fn print(schema: &Schema, path: &str) -> Json {
    match schema {
        Schema::Any => json!({ "type": "object" }),
        Schema::Flag => json!({ "type": "boolean" }),
        Schema::Real => json!({ "type": "number" }),
        Schema::Whole(most) => match u32::try_from(*most) {
            Ok(most) => json!({ "type": "integer", "minimum": 0, "maximum": most }),
            Err(_) => json!({ "type": "integer", "minimum": 0 }),
        },
        Schema::Text("^", _) => json!({ "type": "string" }),
        Schema::Text(pattern, example) => {
            json!({ "type": "string", "pattern": pattern, "examples": [example] })
        }
        Schema::Names(names) => json!({ "type": "string", "enum": names }),
        Schema::Either(schemas) => {
            json!({ "anyOf": schemas.iter().map(|schema| print(schema, path)).collect::<Vec<_>>() })
        }
        Schema::List(of) => {
            json!({ "type": "array", "items": print(of, &format!("{path}/items")) })
        }
        Schema::Map(names, of) => {
            let of = print(of, &format!("{path}/additionalProperties"));
            let mut map = json!({ "type": "object", "additionalProperties": of });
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
        Schema::Again => json!({ "$ref": path }),
    }
}

fn property(known: &Known, path: &str) -> Json {
    let Known { key, doc, default, schema, .. } = known;
    let path = match schema {
        Schema::Again => path.to_string(),
        _ => format!("{path}/properties/{key}"),
    };
    let mut property = print(schema, &path);
    if !doc.is_empty() {
        property["description"] = json!(doc);
    }
    // A range of all numbers says nothing.
    if let Some(default) = default.as_ref().filter(|default| **default != Between::ANY.write()) {
        let doc = property["description"].as_str().unwrap_or_default();
        property["description"] = json!(format!("{doc} Default {}.", plain(default)));
        property["default"] = json!(written::Json(default));
    }
    property
}
