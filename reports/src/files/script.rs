//! Loads SQL scripts: in place of a scenario, or named by one.

use stormglass_flink_rules::explanations;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_format::problem::Diagnostic;
pub(crate) use stormglass_format::scenario::is_script;
use stormglass_format::scenario::{FileReader, Override, Scenario, ScenarioScript};
use stormglass_multilang::Programs;
use stormglass_sql::{FlinkVersion, TableConnector, is_hidden, redact_secrets};
use stormglass_topologies::Registry;

/// Setting that `--flink` stands for.
pub(crate) const ON_FLINK: &str = "topology.engine=flink";
/// Setting that adds random faults to a script in a campaign.
pub(crate) const RANDOM_FAULTS: &str = r#"chaos=[{swarm={kinds="2%..25%",each="1..3"}}]"#;

/// Returns the scenario that a script implies. The records of each file are spread over the same
/// time as generated rows.
pub(super) fn implied_scenario(
    file: &str,
    settings: &[Override],
    read: &FileReader<'_>,
    registry: &Registry,
) -> Result<Scenario, Diagnostic> {
    let mut keys = ScenarioScript::own_scenario(file, &read(file)?);
    let registry = match registry.flink() {
        Some(_) => &registry.clone().with_programs(Programs::Allowed),
        None => registry,
    };
    let scenario = Scenario::job_from_tree(keys.clone(), file, settings, read, registry)?;
    super::jar::print_notes(&scenario, registry)?;
    super::jar::complete_commands(&scenario, registry);
    let Some(script) = scenario.origin.script() else { return Ok(scenario) };
    for (table, topic) in scenario.script_topics() {
        // A file that cannot be read is reported with the input.
        let Some(records) = topic.source.file().map(|file| count_lines(file, read).max(1)) else {
            continue;
        };
        let rate = match table.connector {
            // A scan of a database reads all rows at once.
            TableConnector::Jdbc if !script.script().is_looked_up(&table.name) => {
                "1M/s".to_string()
            }
            _ => script.rate_for(records),
        };
        keys.at("topics").child(&table.name).set("rate", rate);
    }
    match keys.get("topics") {
        None => Ok(scenario),
        Some(_) => Scenario::job_from_tree(keys, file, settings, read, registry),
    }
}

/// Counts the lines of a file, or of the visible files below a folder.
fn count_lines(path: &str, read: &FileReader<'_>) -> u64 {
    let Ok(entries) = std::fs::read_dir(path) else {
        return read(path).map_or(0, |text| text.lines().count() as u64);
    };
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    names
        .filter(|name| !is_hidden(name))
        .map(|name| count_lines(&format!("{path}/{name}"), read))
        .sum()
}

/// Returns the output of a script that has `EXPLAIN` or `DESCRIBE`, but nothing to run.
pub(crate) fn explanations_only(file: &str, version: FlinkVersion) -> Option<String> {
    let text = redact_secrets(&super::read(file.as_ref()).ok().filter(|_| is_script(file))?);
    let parsed =
        ScenarioScript::parse(file, &text, &FlinkOptions::new(version), Vec::new()).ok()?;
    let texts = explanations(parsed.script()).into_iter();
    let texts: Vec<String> = texts.map(|(_, text)| format!("{}\n", text.trim_end())).collect();
    (parsed.script().outputs().is_empty() && !texts.is_empty()).then(|| texts.join("\n"))
}
