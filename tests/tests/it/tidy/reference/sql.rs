//! Renders the reference of the supported SQL, from the planner's tables and from planning the
//! examples on the page.

use std::collections::BTreeSet;

use stormglass_flink_rules::options::FlinkOptions;
use stormglass_flink_rules::options::table::{Effect, FlinkOption, OPTIONS};
use stormglass_flink_rules::unsimulated::rules::{OptionRule, OptionValues};
use stormglass_sim::settings::SettingsError;
use stormglass_sql_formats::options::known_options;
use stormglass_sql_plan::create_table::{CONNECTORS, FORMATS, connector_options, takes_effect};
use stormglass_sql_plan::{
    ChangelogMode, Script, ScriptNoteKind, TableConnector, TableDescription, built_in,
};

use super::markdown::{code, code_list, escaped, first_cells, paragraph, table};

/// The tables that examples use.
const TABLES: &str = "
    CREATE TABLE t (n INT, s STRING, ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR ts AS ts)
    WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
    CREATE TABLE v (n INT PRIMARY KEY NOT ENFORCED, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
    WITH ('connector' = 'kafka', 'topic' = 'v', 'format' = 'debezium-json');
    CREATE TABLE db (n INT PRIMARY KEY NOT ENFORCED, s STRING) WITH ('connector' = 'jdbc');";

fn plan(example: &str) -> Result<Script, Box<SettingsError>> {
    Script::parse(&format!("{TABLES}\n{example};"), &FlinkOptions::default().for_script())
        .map_err(|mut errors| Box::new(errors.remove(0).error))
}

pub(super) fn accepted(old: &str) -> Result<String, String> {
    let mut rows = Vec::new();
    for example in first_cells(old) {
        let script =
            plan(example).map_err(|error| format!("`{example}` is refused: {}", error.message))?;
        let has_note = |kind| script.notes().iter().any(|note| note.kind == kind);
        let result = if has_note(ScriptNoteKind::PassedOver) {
            "ignored"
        } else if has_note(ScriptNoteKind::Stub) {
            "stub"
        } else {
            "accepted"
        };
        rows.push([code(example), result.into()]);
    }
    Ok(table(["example", "result"], rows))
}

pub(super) fn refused(old: &str) -> Result<String, String> {
    let mut rows = Vec::new();
    for example in first_cells(old) {
        let error = plan(example).err().ok_or_else(|| format!("`{example}` is not refused"))?;
        let answer = format!("{}: {}", error.message, error.help);
        rows.push([code(example), escaped(answer.trim_end_matches(": "))]);
    }
    Ok(table(["example", "message"], rows))
}

pub(super) fn types(old: &str) -> String {
    let row = |written: &str| match plan(&format!("SELECT CAST(NULL AS {written}) FROM t")) {
        Ok(script) => [code(written), code(&script.outputs()[0].columns[0].1.to_string())],
        Err(_) => [code(written), "refused".into()],
    };
    table(["written", "type"], first_cells(old).map(row))
}

/// Groups Flink's functions by kind. Those with special syntax or placement need an example on the
/// page.
pub(super) fn functions(page: &str) -> Result<String, String> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && letter != '_';
    let shown = BTreeSet::from_iter(first_cells(page).flat_map(|sql| sql.split(is_separator)));
    let names = BTreeSet::from_iter(built_in::names()).into_iter();
    let (aggregates, rest): (Vec<_>, Vec<_>) = names.partition(|name| built_in::is_aggregate(name));
    let (scalars, mut others): (Vec<_>, Vec<_>) =
        rest.into_iter().partition(|name| built_in::is_scalar(name) || has_plain_call(name));
    others.retain(|name| !shown.contains(name) && built_in::refusal(name).is_none());
    if !others.is_empty() {
        return Err(format!("{} need an example, or a reason for a refusal", code_list(others)));
    }
    let refusal = |(names, reason): &(&str, &str)| [code_list(names.split(' ')), escaped(reason)];
    let section =
        |title, names: Vec<&str>| format!("## {title}\n\n{}", paragraph(&code_list(names)));
    Ok(section("Scalar functions", scalars)
        + &section("Aggregate and OVER functions", aggregates)
        + "## Functions that are refused\n\n"
        + &table(["function", "reason"], built_in::REFUSED.iter().map(refusal)))
}

fn has_plain_call(name: &str) -> bool {
    let arguments = ["", "n", "ts", "n, n", "n > 0, n, n", "s, n", "s, s, s"];
    arguments.iter().any(|arguments| plan(&format!("SELECT {name}({arguments}) FROM t")).is_ok())
}

pub(super) fn connectors() -> String {
    let doc = |kind: TableConnector| escaped(TableConnector::DOCS[kind as usize]);
    let rows = CONNECTORS.map(|(kind, names)| [code_list(names.iter().copied()), doc(kind)]);
    let other = ["any other".into(), doc(TableConnector::Unknown)];
    table(["connector", "table"], rows.into_iter().chain([other]))
}

pub(super) fn options_of_connectors() -> String {
    let mut text = String::new();
    for (connector, names) in CONNECTORS {
        let keys = connector_options(connector).into_iter().flat_map(str::split_whitespace);
        let mut sample = TableDescription::plain("t", &[]);
        (sample.connector, sample.accepts) = (connector, ChangelogMode::Upsert);
        let (effective, others): (Vec<_>, Vec<_>) =
            BTreeSet::from_iter(keys).into_iter().partition(|key| takes_effect(&sample, key));
        if !effective.is_empty() {
            text += &format!("### {}\n\n", code_list(names.iter().copied()));
            text += &paragraph(&format!("**Take effect:** {}.", code_list(effective)));
            text += &paragraph(&format!("**Also accepted:** {}.", code_list(others)));
        }
    }
    text
}

pub(super) fn formats() -> String {
    table(["format", "options"], FORMATS.map(|name| [code(name), code_list(known_options(name))]))
}

pub(super) fn flink_options() -> String {
    let row = |option: &FlinkOption| {
        let default = option.default.map(|value| format!("; in Flink `{value}` by default"));
        let values = escaped(&option.values.expected()) + &default.unwrap_or_default();
        [code(option.key), values, effect(&option.effect)]
    };
    table(["option", "value", "affects"], OPTIONS.iter().map(row))
}

fn effect(effect: &Effect) -> String {
    match effect {
        Effect::Scenario(key) | Effect::Barriers(key) => code(key),
        Effect::RestartParameter(strategy) => format!("`restart-strategy.{strategy}`"),
        Effect::Insert(_) => "the inserts that follow".into(),
        Effect::Job(_) => "the whole job".into(),
        Effect::Upgrade => "only `review`".into(),
    }
}

pub(super) fn unsimulated<Condition>(rules: &[OptionRule<Condition>]) -> String {
    let row = |rule: &OptionRule<Condition>| {
        let values = match rule.values {
            OptionValues::All => "any".into(),
            OptionValues::Only(list) => code_list(list.split(' ')),
            OptionValues::AllBut(list) => format!("not {}", code_list(list.split(' '))),
            OptionValues::Durations(_) => "durations that cause the difference".into(),
        };
        [code_list(rule.keys.split(' ')), values, escaped(rule.difference)]
    };
    table(["option", "value", "difference"], rules.iter().map(row))
}
