//! The census of SQL: syntax, operators and their options, functions, tables, settings and hints.
//!
//! A *construct* is a variant such as `Between(`, or a flag or option that is set, such as
//! `TopN.zone`. The source declares them, and the `Debug` text of a job shows them. Variants of two
//! enums with the same name and brackets count as one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_flink_rules::options::table::OPTIONS;
use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::{GeneratedJob, RecordedScript};
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sql_formats::options::known_options;
use stormglass_sql_functions::scalar;
use stormglass_sql_operators::definition::{BoltDefinition, SpoutDefinition, SqlOperator};
use stormglass_sql_plan::create_table::{CONNECTORS, FORMATS, connector_options, takes_effect};
use stormglass_sql_plan::{ChangelogMode, HINTS, Script, TableDescription};
use stormglass_tests::generated::{JobFailure, run_and_check};
use stormglass_tests::sources::{self, Source};
use stormglass_topologies::Registry;
use syn::spanned::Spanned;
use syn::{Attribute, Fields, Item, Visibility};

use super::declared::Declared;

const SYNTAX: &str = "syntax";
const PLAN: &str = "plan";
const KEY_TYPE: &str = "type of a key";

pub(super) fn declared() -> Vec<Declared> {
    let tree = sources::tree();
    let types = |paths: &[&str]| {
        let is_wanted = |file: &&Source| paths.iter().any(|path| file.path.starts_with(*path));
        PublicTypes::read(tree.iter().filter(is_wanted))
    };
    let mut all = types(&["engine/sql/syntax/src"]).below("Statement", SYNTAX);
    let plans = types(&["engine/sql/operators/src", "engine/sql/functions/src/aggregate.rs"]);
    all.extend(plans.below("BoltDefinition", PLAN));
    all.extend(types(&["engine/sql/functions/src/types.rs"]).below("SqlType", KEY_TYPE));
    let listed = listed_names().into_iter().chain(HINTS.map(|name| format!("hint {name}")));
    all.extend(listed.map(|name| Declared { name, exemption: None }));
    all
}

fn listed_names() -> BTreeSet<String> {
    let mut names = BTreeSet::from_iter(scalar::names().map(|name| format!("function {name}")));
    let simulated = OPTIONS.iter().filter(|option| option.acts_on_script());
    names.extend(simulated.map(|option| format!("SET {}", option.key)));
    for format in FORMATS {
        names.insert(format!("format {format}"));
        names.extend(known_options(format).map(|option| format!("format option {option}")));
    }
    for (connector, _) in CONNECTORS {
        names.insert(format!("connector {connector:?}"));
        let accepts = ChangelogMode::Upsert;
        let table = TableDescription { connector, accepts, ..TableDescription::plain("", &[]) };
        let keys = connector_options(connector).into_iter().flat_map(str::split_whitespace);
        let simulated = keys.filter(|key| takes_effect(&table, key));
        names.extend(simulated.map(|key| format!("table option {key}")));
    }
    names
}

#[derive(Default)]
struct PublicType {
    constructs: Vec<Declared>,
    /// The words in the types of its fields.
    mentions: Vec<String>,
}

impl PublicType {
    fn add(&mut self, name: String, attributes: &[Attribute], text: &str) {
        let mut lines = attributes.iter().map(|line| &text[line.span().byte_range()]);
        let exemption = lines.find_map(|line| Some(line.split_once("Not drawn: ")?.1.to_string()));
        self.constructs.push(Declared { name, exemption });
    }

    fn add_fields(&mut self, owner: &syn::Ident, fields: &Fields, text: &str) {
        for field in fields {
            let ty = &text[field.ty.span().byte_range()];
            self.mentions
                .extend(ty.split(|letter: char| !letter.is_alphanumeric()).map(String::from));
            if let Some(name) = &field.ident
                && (ty == "bool" || ty.starts_with("Option<"))
            {
                self.add(format!("{owner}.{name}"), &field.attrs, text);
            }
        }
    }
}

#[derive(Default)]
struct PublicTypes(BTreeMap<String, PublicType>);

impl PublicTypes {
    fn read<'a>(files: impl Iterator<Item = &'a Source>) -> PublicTypes {
        let mut types = PublicTypes::default();
        for file in files.filter(|file| file.is_rust()) {
            for item in syn::parse_file(&file.text).unwrap().items {
                types.add(&item, &file.text);
            }
        }
        types
    }

    fn add(&mut self, item: &Item, text: &str) {
        match item {
            Item::Struct(item) if matches!(item.vis, Visibility::Public(_)) => {
                let own = self.0.entry(item.ident.to_string()).or_default();
                own.add_fields(&item.ident, &item.fields, text);
            }
            Item::Enum(item) if matches!(item.vis, Visibility::Public(_)) => {
                let own = self.0.entry(item.ident.to_string()).or_default();
                for variant in &item.variants {
                    let bracket = match variant.fields {
                        Fields::Named(_) => " {",
                        Fields::Unnamed(_) => "(",
                        Fields::Unit => "",
                    };
                    own.add(format!("{}{bracket}", variant.ident), &variant.attrs, text);
                    own.add_fields(&variant.ident, &variant.fields, text);
                }
            }
            Item::Macro(item) if item.mac.path.is_ident("operators") => {
                let own = self.0.entry("SqlOperator".into()).or_default();
                for name in item.mac.tokens.clone() {
                    own.add(format!("{name}("), &[], text);
                    own.mentions.push(name.to_string());
                }
            }
            _ => {}
        }
    }

    /// Returns the constructs of a type, and of all types in it.
    fn below(mut self, root: &str, area: &str) -> Vec<Declared> {
        let (mut unvisited, mut all) = (vec![root.to_string()], Vec::new());
        while let Some(name) = unvisited.pop() {
            let PublicType { constructs, mentions } = self.0.remove(&name).unwrap_or_default();
            unvisited.extend(mentions);
            for Declared { name, exemption } in constructs {
                all.push(Declared { name: format!("{area} {name}"), exemption });
            }
        }
        assert!(!all.is_empty(), "the declaration of `{root}` was not found");
        all
    }
}

pub(super) fn drawn(_: &GeneratedJob, scenario: &Scenario) -> BTreeSet<String> {
    let script = scenario.origin.script();
    let Some(text) = script.map(|script| script.text()).or(scenario.topology.sql.as_deref()) else {
        return BTreeSet::new();
    };
    let parsed = stormglass_sql_syntax::parse(text, None, &[]);
    let syntax =
        format!("{:?}", Vec::from_iter(parsed.iter().flat_map(|parsed| &parsed.statement)));
    let mut names = constructs_in(&syntax, SYNTAX);
    names.extend(
        parsed.iter().flat_map(|parsed| &parsed.hints).map(|hint| format!("hint {}", hint.name)),
    );
    let calls = syntax.split("FunctionCall { name: Ident { name: \"").skip(1);
    let functions = calls.filter_map(|call| function_names(call, text)).flatten();
    names.extend(functions.map(|name| format!("function {}", name.to_ascii_uppercase())));
    names.extend(planned_constructs(scenario));
    names.extend(script.into_iter().flat_map(|parsed| options_of(parsed.script())));
    names
}

/// Returns the parsed and the written name of a call: the parser turns `TRIM` into `BTRIM`.
fn function_names<'a>(debug_text: &'a str, sql: &'a str) -> Option<[&'a str; 2]> {
    let (parsed, rest) = debug_text.split_once("\", location: ")?;
    let start: usize = rest.split_once("..")?.0.parse().ok()?;
    let written = sql.get(start..)?.split('(').next()?;
    Some([parsed, written])
}

fn planned_constructs(scenario: &Scenario) -> BTreeSet<String> {
    let topology = scenario.topology(&Registry::default()).unwrap();
    let (mut bolts, mut spouts, mut key_types) = (Vec::new(), Vec::new(), Vec::new());
    for definition in topology.components().iter().filter_map(|component| component.definition()) {
        spouts.push(definition.downcast_ref::<SpoutDefinition>());
        let Some(bolt) = definition.downcast_ref::<BoltDefinition>() else { continue };
        if let SqlOperator::GroupAggregate(group) = &bolt.operator.kind {
            key_types.push(&bolt.types[..group.keys.len()]);
        }
        bolts.push(bolt);
    }
    let mut names = constructs_in(&format!("{bolts:?} {spouts:?}"), PLAN);
    names.extend(constructs_in(&format!("{key_types:?}"), KEY_TYPE));
    names
}

fn options_of(script: &Script) -> Vec<String> {
    let sets = script.job.inserts.iter().flat_map(|insert| &insert.settings.sets);
    let mut names = Vec::from_iter(sets.map(|set| format!("SET {}", set.key)));
    let sinks = script.outputs().into_iter().filter_map(|output| output.target);
    for table in sinks.chain(script.sources()) {
        names.push(format!("connector {:?}", table.connector));
        names.extend(table.options.iter().map(|option| format!("table option {}", option.key)));
        for format in table.format.iter().chain(&table.key_format) {
            names.push(format!("format {}", format.name));
            names.extend(
                table.format_options(format).map(|(option, _)| format!("format option {option}")),
            );
        }
    }
    names
}

fn constructs_in(debug_text: &str, area: &str) -> BTreeSet<String> {
    let code = sources::code(debug_text);
    let (mut owners, mut found) = (Vec::new(), BTreeSet::new());
    let mut rest = code.as_str();
    while let Some(end) = rest.find(|letter: char| !letter.is_alphanumeric() && letter != '_') {
        let (word, after) = rest.split_at(end);
        if after.starts_with(" {") {
            owners.push(word);
            found.insert([word, " {", ""]);
        } else if after.starts_with(": true") || after.starts_with(": Some(") {
            found.insert([owners.last().copied().unwrap_or_default(), ".", word]);
        } else if word.starts_with(char::is_uppercase) {
            found.insert([word, if after.starts_with('(') { "(" } else { "" }, ""]);
        } else if after.starts_with('}') {
            owners.pop();
        }
        rest = &after[1..];
    }
    found.into_iter().map(|parts| format!("{area} {}", parts.concat())).collect()
}

#[test]
fn declarations_and_values_name_constructs_alike() {
    let text = "pub struct Top { kind: Kind, is_new: bool, zone: Option<u8> } pub enum Other { A }
        pub enum Kind { Fast { text: String }, Slow(u8),
            /// Not drawn: a reason.
            Odd }";
    let declared = PublicTypes::read([Source::new("a.rs", text)].iter()).below("Top", PLAN);
    let value = r#"Top { kind: Fast { text: "Slow(" }, is_new: true, zone: None }"#;
    let drawn = constructs_in(value, PLAN);
    let missing =
        declared.iter().filter(|item| item.exemption.is_none() && !drawn.contains(&item.name));
    assert_eq!(
        Vec::from_iter(missing.map(|item| item.name.as_str())),
        ["plan Top.zone", "plan Slow("]
    );
}

fn run_recorded(job: RecordedScript, edit: impl Fn(String) -> String) -> Result<u64, JobFailure> {
    let script = serde_json::Value::from(edit(job.statements("given", "written")));
    let text = format!(
        "topology.script = 'job'\nscripts.job = {script}\ncheckpoint.interval = '100ms'\n\
         allow-hazards = ['flink-refusal']\n\
         topics.given = {{ jsonl.file = '{}', rate = '100/s' }}\nexpected-rows.written = '{}'",
        job.input(),
        job.output()
    );
    let scenario = Arc::new(Scenario::parse(&text, "job.toml").unwrap());
    run_and_check(Setup::new(&scenario, &Registry::default(), &catalog::file, 0).unwrap())
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_recorded_jobs_write_their_records() {
    for job in RecordedScript::all() {
        let verdict = run_recorded(job, |script| script);
        assert!(verdict.is_ok(), "{}: {verdict:?}", job.name);
    }
}

#[test]
fn another_encoding_or_a_missing_record_fails_a_recorded_job() {
    let job = RecordedScript::all().find(|job| job.name == "csv-with-comments-and-tabs").unwrap();
    for (from, to) in [(r"'\t'", "'|'"), ("FROM given", "FROM given WHERE id > 1")] {
        let verdict = run_recorded(job, |script| script.replace(from, to));
        assert!(matches!(verdict, Err(JobFailure::Failed(_))), "{to}: {verdict:?}");
    }
}
