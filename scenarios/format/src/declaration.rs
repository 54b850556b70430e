//! Describes every scenario key, and which values the job generator draws for it. The descriptions
//! are read from the JSON schema, where the [`settings`](macro@stormglass_sim::settings::settings)
//! macro records them.
//!
//! To draw a value is to choose it at random for a generated job.

use serde_json::Value as Json;
use stormglass_sim::settings::TreeNode;
use stormglass_topologies::Registry;

use crate::schema::{DRAWING, STRUCT, annotated_schema, unquoted};

/// The declaration of one key of a scenario table.
#[derive(Clone, Debug)]
pub struct KeyDeclaration {
    /// Name of the key within its table.
    pub key: String,
    /// The declaring struct and the key, such as `QueueSettings.kind`. It is the same wherever that
    /// struct is used.
    pub id: String,
    /// Whether the value is a list or a map. `names` and `keys` are then those of each member.
    pub is_collection: bool,
    /// The default value, without quotes.
    pub default: Option<String>,
    /// The possible values, if they are names.
    pub names: Vec<String>,
    /// The nested keys, if the value is a table.
    pub keys: Vec<KeyDeclaration>,
    /// The service kind or topology to which the key belongs; `None` if all variants have the key.
    pub variant: Option<KeyCondition>,
    /// Values, in TOML, that the generator may give to any job that meets the `conditions`.
    pub draws: Vec<String>,
    /// Conditions that a job must meet for the key to be drawn (`when`).
    pub conditions: Vec<KeyCondition>,
    /// Set if the key, or some of its values, are never drawn (`not_drawn`).
    pub exemption: Option<KeyExemption>,
}

/// A condition on another key.
#[derive(Clone, Debug)]
pub struct KeyCondition {
    /// Dotted path of the other key.
    pub path: String,
    /// The key must have one of these values. If empty, the key only has to be set.
    pub values: Vec<String>,
    /// Whether the condition is inverted, written with a leading `!`.
    pub is_negated: bool,
}

/// The reason why the generator never draws a key.
#[derive(Clone, Debug)]
pub struct KeyExemption {
    /// The text of `not_drawn`.
    pub reason: String,
    /// The values that are never drawn. If empty, that applies to the key and everything in it.
    pub names: Vec<String>,
}

impl KeyDeclaration {
    /// Returns the top-level keys of a scenario.
    pub fn of_scenario(registry: &Registry) -> Vec<KeyDeclaration> {
        keys_of(&annotated_schema(registry), "")
    }

    /// Whether `table` selects a variant that has this key.
    pub fn belongs_to(&self, table: &TreeNode) -> bool {
        self.variant.as_ref().is_none_or(|variant| variant.is_met_by(table.find(&variant.path)))
    }

    fn read(owner: &str, table: &Json, key: &str) -> KeyDeclaration {
        let schema = &table["properties"][key];
        let (id, drawing) = (format!("{owner}.{key}"), &schema[DRAWING]);
        let members = [&schema["items"], &schema["additionalProperties"]];
        let member = members.into_iter().find(|member| member.is_object());
        let content = member.unwrap_or(schema);
        let conditions = split(&drawing["when"], ',');
        KeyDeclaration {
            key: key.to_string(),
            is_collection: member.is_some(),
            default: schema.get("default").map(unquoted),
            names: items(&content["enum"]).map(unquoted).collect(),
            keys: keys_of(content, &id),
            variant: None,
            draws: draws_of(schema, table),
            conditions: conditions.iter().map(|text| KeyCondition::parse(text)).collect(),
            exemption: drawing["not_drawn"].as_str().map(|reason| KeyExemption {
                reason: reason.to_string(),
                names: split(&drawing["values"], '|'),
            }),
            id,
        }
    }
}

impl KeyCondition {
    fn parse(text: &str) -> KeyCondition {
        let (path, values) = text.split_once('=').unwrap_or((text, ""));
        KeyCondition {
            path: path.trim_start_matches('!').to_string(),
            values: values.split_terminator('|').map(String::from).collect(),
            is_negated: path.starts_with('!'),
        }
    }

    /// Whether the other key's value meets the condition. `None` means that the key is not set.
    pub fn is_met_by(&self, value: Option<&TreeNode>) -> bool {
        let fits = |value: &TreeNode| self.values.is_empty() || self.values.contains(&plain(value));
        value.is_some_and(fits) != self.is_negated
    }
}

/// Formats a value as declarations write it: without quotes.
pub fn plain(value: &TreeNode) -> String {
    value.as_text().map_or_else(|| value.to_string(), String::from)
}

/// Returns the keys of a table and of its variants. `id` identifies the table.
fn keys_of(table: &Json, id: &str) -> Vec<KeyDeclaration> {
    let owner = table[STRUCT].as_str().unwrap_or(id);
    let mut keys =
        Vec::from_iter(properties(table).map(|(key, _)| KeyDeclaration::read(owner, table, key)));
    // Each variant is an `if`/`then` schema: a selector key with one value, and its further keys.
    for case in items(&table["allOf"]) {
        let Some((selector, value)) = properties(&case["if"]).next() else { continue };
        let variant = KeyCondition::parse(&format!("{selector}={}", unquoted(&value["const"])));
        if let Some(selecting) = keys.iter_mut().find(|known| known.key == *selector) {
            selecting.names.extend(variant.values.iter().cloned());
        }
        for key in keys_of(&case["then"], owner) {
            keys.push(KeyDeclaration { variant: Some(variant.clone()), ..key });
        }
    }
    keys
}

/// Returns the values to draw for a key: those listed in `draw`, or else all non-default values of
/// a flag or enum. The fallback applies only to `#[settings]` structs, where a key can opt out.
fn draws_of(schema: &Json, table: &Json) -> Vec<String> {
    let drawing = &schema[DRAWING];
    if drawing["draw"].is_string() {
        return split(&drawing["draw"], '|');
    }
    if drawing["structural"] == true || table[STRUCT].is_null() {
        return Vec::new();
    }
    let exempt = split(&drawing["values"], '|');
    let flags = [Json::Bool(false), Json::Bool(true)];
    let values = flags.iter().filter(|_| schema["type"] == "boolean").chain(items(&schema["enum"]));
    values
        .filter(|value| **value != schema["default"] && !exempt.contains(&unquoted(value)))
        .map(Json::to_string)
        .collect()
}

/// Iterates over the keys of a table. Skips the empty schemas with which a variant merely permits
/// the common keys.
fn properties(table: &Json) -> impl Iterator<Item = (&String, &Json)> {
    let entries = table["properties"].as_object().into_iter().flatten();
    entries.filter(|(_, schema)| schema.as_object().is_some_and(|keywords| !keywords.is_empty()))
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

fn split(text: &Json, separator: char) -> Vec<String> {
    let parts = text.as_str().unwrap_or_default().split_terminator(separator);
    parts.map(|part| part.trim().to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::scenario_schema;

    fn find<'k>(keys: &'k [KeyDeclaration], path: &str) -> Option<&'k KeyDeclaration> {
        match path.split_once('.') {
            Some((table, rest)) => find(&find(keys, table)?.keys, rest),
            None => keys.iter().find(|key| key.key == path),
        }
    }

    #[test]
    fn flags_and_names_are_drawn_without_a_list() {
        let all = KeyDeclaration::of_scenario(&Registry::default());
        let draws = |path: &str| find(&all, path).unwrap().draws.join(" ");
        assert_eq!(draws("flow.batch"), "1 3 7");
        assert_eq!(draws("cluster.spread-tasks"), "false");
        assert_eq!(draws("wire.compression"), r#""lz4" "zstd""#);
        assert_eq!(draws("recovery"), "");
    }

    #[test]
    fn conditions_name_keys_and_values_that_exist() {
        let all = KeyDeclaration::of_scenario(&Registry::default());
        let mut tables = vec![&all];
        while let Some(table) = tables.pop() {
            tables.extend(table.iter().map(|key| &key.keys));
            for KeyCondition { path, values, .. } in table.iter().flat_map(|key| &key.conditions) {
                let names = &find(table, path).or(find(&all, path)).expect(path).names;
                let are_known = values.iter().all(|value| names.contains(value));
                assert!(names.is_empty() || are_known, "{path}: {values:?}");
            }
        }
    }

    #[test]
    fn editors_get_no_annotations() {
        let schema = scenario_schema(&Registry::default()).to_string();
        assert!(!schema.contains(DRAWING) && !schema.contains(STRUCT));
    }
}
