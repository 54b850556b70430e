//! Renders the scenario keys from their JSON schema, with one section per TOML table.

use serde_json::Value as Json;

use super::markdown::{code, code_list, escaped, paragraph, table};

const FAULT_KEYS: [&str; 2] = ["fault", "chaos"];
/// A table with more keys than this links to an earlier table with the same keys instead of
/// repeating them.
const MAX_REPEATED_KEYS: usize = 5;

pub(super) fn without_faults(mut schema: Json) -> String {
    let keys = schema["properties"].as_object_mut().expect("a scenario is a table");
    keys.retain(|key, _| !FAULT_KEYS.contains(&key.as_str()));
    let mut sections = KeySections::default();
    sections.add_keys("", &schema);
    sections.text
}

pub(super) fn faults(schema: &Json) -> String {
    let mut sections = KeySections::default();
    for key in FAULT_KEYS {
        sections.add_table(key, &schema["properties"][key]);
    }
    sections.text
}

#[derive(Default)]
struct KeySections<'a> {
    text: String,
    listed: Vec<ListedTable<'a>>,
}

struct ListedTable<'a> {
    title: String,
    keys: &'a Json,
}

impl<'a> KeySections<'a> {
    /// Adds a table, a list of tables, or tables by name.
    fn add_table(&mut self, path: &str, schema: &'a Json) {
        let Some(entry) = entry_of(schema) else { return };
        let is_named = schema["additionalProperties"].is_object();
        let level = if path.contains('.') { "###" } else { "##" };
        let title = title_of(path, schema);
        let path = if is_named { format!("{path}.NAME") } else { path.to_string() };
        self.text += &format!("{level} {title}\n\n{}", paragraph(&description(schema)));
        self.add_keys_once(title, &path, entry);
        for case in entry["allOf"].as_array().into_iter().flatten() {
            self.add_case(&path, case);
        }
    }

    /// Adds the keys that depend on the value of another key.
    fn add_case(&mut self, path: &str, case: &'a Json) {
        let (key, value) = keys_of(&case["if"]).next().expect("a case has a condition");
        let condition = format!("`{path}.{key} = {}`", value["const"]);
        let (path, schema) = match case["then"]["properties"].get("settings") {
            Some(settings) => (format!("{path}.settings"), settings),
            None => (path.to_string(), &case["then"]),
        };
        let words = format!("{} These keys are in `{path}`.", description(schema));
        self.text += &format!("### {condition}\n\n{}", paragraph(&words));
        self.add_keys_once(condition, &path, schema);
    }

    fn add_keys_once(&mut self, title: String, path: &str, schema: &'a Json) {
        let keys = &schema["properties"];
        match self.listed.iter().find(|earlier| earlier.keys == keys) {
            Some(earlier) if keys_of(schema).count() > MAX_REPEATED_KEYS => {
                let link = link(&earlier.title, &earlier.title);
                self.text += &format!("The keys are the same as in\n{link}.\n\n");
            }
            _ => {
                self.listed.push(ListedTable { title, keys });
                self.add_keys(&format!("{path}."), schema);
            }
        }
    }

    fn add_keys(&mut self, prefix: &str, schema: &'a Json) {
        let (described, bare): (Vec<_>, Vec<_>) =
            keys_of(schema).partition(|(_, value)| value.get("description").is_some());
        let (tables, values): (Vec<_>, Vec<_>) =
            described.into_iter().partition(|(_, value)| entry_of(value).is_some());
        let value_rows = values.iter().map(|(key, value)| value_row(key, value, schema));
        let table_rows = tables.iter().map(|(key, value)| table_row(prefix, key, value));
        self.text += &table(["key", "value", "meaning"], value_rows.chain(table_rows));
        if let Some((_, first)) = bare.first() {
            let keys = code_list(bare.iter().map(|(key, _)| *key));
            self.text += &paragraph(&format!("Keys, each {}: {keys}.", form(first)));
        }
        for (key, value) in tables {
            self.add_table(&format!("{prefix}{key}"), value);
        }
    }
}

/// Returns the keys of a table, without the empty schemas that merely permit a key.
fn keys_of(schema: &Json) -> impl Iterator<Item = (&str, &Json)> {
    let keys = schema["properties"].as_object().into_iter().flatten();
    keys.filter(|(_, value)| value.as_object().is_some_and(|rules| !rules.is_empty()))
        .map(|(key, value)| (key.as_str(), value))
}

/// Returns the schema of the table that a value is, or that its elements are.
fn entry_of(schema: &Json) -> Option<&Json> {
    let candidates = [schema, &schema["items"], &schema["additionalProperties"]];
    candidates.into_iter().find(|entry| keys_of(entry).next().is_some())
}

fn title_of(path: &str, schema: &Json) -> String {
    if schema["items"].is_object() {
        format!("`[[{path}]]`")
    } else if schema["additionalProperties"].is_object() {
        format!("`{path}.NAME`")
    } else {
        code(path)
    }
}

/// Returns a link to the section with this title.
fn link(text: &str, title: &str) -> String {
    let mut anchor = title.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || letter == '-');
    format!("[{text}](#{anchor})")
}

fn description(schema: &Json) -> String {
    escaped(schema["description"].as_str().unwrap_or_default())
}

fn table_row(prefix: &str, key: &str, schema: &Json) -> [String; 3] {
    let (title, words) = (title_of(&format!("{prefix}{key}"), schema), description(schema));
    let first_sentence = words.split_inclusive(". ").next().unwrap_or_default();
    [link(&code(key), &title), form(schema), first_sentence.trim().into()]
}

fn value_row(key: &str, schema: &Json, parent: &Json) -> [String; 3] {
    let mut meaning = description(schema).replace(" Default .", "");
    let parts = [schema, &schema["items"], &schema["additionalProperties"]];
    let names = parts.into_iter().filter_map(|part| part["enum"].as_array()).flatten();
    let names = Vec::from_iter(names.filter_map(Json::as_str));
    if !names.iter().all(|name| meaning.contains(&format!("\"{name}\""))) {
        meaning += &format!(" Names: {}.", code_list(names));
    }
    if parent["required"].as_array().is_some_and(|keys| keys.iter().any(|other| other == key)) {
        meaning += " **Required.**";
    }
    [code(key), form(schema), meaning]
}

/// Describes how a value is written.
fn form(schema: &Json) -> String {
    let takes_range =
        |part: &Json| part["pattern"].as_str().is_some_and(|pattern| pattern.contains(r"\.\."));
    if let Some(choices) = schema["anyOf"].as_array() {
        let choice = |part| if takes_range(part) { "range".into() } else { form(part) };
        return Vec::from_iter(choices.iter().map(choice)).join(" or ");
    }
    if let Some(example) = schema["examples"].get(0) {
        return format!("like `{example}`{}", if takes_range(schema) { " or range" } else { "" });
    }
    match schema["type"].as_str() {
        Some("string") if schema["enum"].is_array() => "name",
        Some("string") => "text",
        Some("array") => "list",
        Some("object") | None => "table",
        Some(other) => other,
    }
    .into()
}
