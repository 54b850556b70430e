//! Loads SQL scripts: in place of a scenario, or named by one.

use crate::files::hosts::Hosts;
use stormglass_flink_rules::explanations;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_format::problem::Diagnostic;
pub(crate) use stormglass_format::scenario::is_script;
use stormglass_format::scenario::{FileReader, Override, Scenario, ScenarioScript};
use stormglass_multilang::Programs;
use stormglass_sql_plan::{FlinkVersion, redact_secrets};
use stormglass_topologies::Registry;

/// Setting that `--flink` stands for.
pub(crate) const ON_FLINK: &str = "topology.engine=flink";
/// Setting that adds random faults to a script in a campaign.
pub(crate) const RANDOM_FAULTS: &str =
    r#"chaos=[{swarm={kinds="2%..25%",each="1..3"}},{commit-steps={}}]"#;

/// Returns the scenario that a script implies.
pub(super) fn implied_scenario(
    file: &str,
    settings: &[Override],
    read: &FileReader<'_>,
    registry: &Registry,
) -> Result<Scenario, Diagnostic> {
    let keys = ScenarioScript::own_scenario(file, &read(file)?);
    // Naming a Flink folder implies the permission to start programs.
    let registry = match registry.flink() {
        Some(_) => &registry.clone().with_programs(Programs::allowed()),
        None => registry,
    };
    let scenario = Scenario::job_from_tree(keys, file, settings, registry)?;
    super::jar::print_notes(&scenario, registry)?;
    super::jar::complete_commands(&scenario, registry);
    Ok(scenario)
}

/// Returns the output of a script that has `EXPLAIN` or `DESCRIBE`, but nothing to run.
pub(crate) fn explanations_only(file: &str, version: FlinkVersion) -> Option<String> {
    let text = redact_secrets(&super::text::read(file.as_ref()).ok().filter(|_| is_script(file))?);
    let parsed =
        ScenarioScript::parse(file, &text, &FlinkOptions::new(version), Vec::new()).ok()?;
    let texts = explanations(parsed.script()).into_iter();
    let texts: Vec<String> = texts.map(|(_, text)| format!("{}\n", text.trim_end())).collect();
    (parsed.script().outputs().is_empty() && !texts.is_empty()).then(|| texts.join("\n"))
}
