//! Faults of a scenario that are written as lines: `fault = ["pause leader at 2s for 1s"]`.

use stormglass_runner::fault::line::{find_action, to_table};
use stormglass_sim::settings::{SettingsError, SettingsTree, TreeNode};

use crate::scenario::ActionKind;

/// The keys of a fault besides its action. A test compares them with the schema.
pub(crate) const COMMON_PATHS: [&str; 16] = [
    "at",
    "times",
    "every",
    "poisson",
    "chance",
    "on.event",
    "on.phase",
    "on.nth",
    "on.share",
    "on.left",
    "on.checkpoint",
    "on.generation",
    "on.of",
    "on.by",
    "on.while",
    "on.since",
];

/// Replaces each line in the `fault` list of a scenario with its table. All keys and values of
/// that table have the location of the line.
pub(crate) fn expand_lines(scenario: &mut TreeNode) -> Result<(), SettingsError> {
    let action_keys = |name: &str| {
        let kind = ActionKind::ALL[find_action(name, ActionKind::NAMES)?];
        Ok(kind.entry().keys.iter().map(|key| key.name).collect())
    };
    if scenario.get("fault").is_some()
        && let SettingsTree::List(faults) = &mut scenario.child("fault").tree
    {
        for fault in faults {
            let Some(line) = fault.as_text() else { continue };
            let mut table = to_table(line, action_keys, &COMMON_PATHS).map_err(|error| {
                let example = "write e.g. \"crash worker-1 at 2s\"; keys are";
                fault.error(error.message, error.help.replace("keys are", example))
            })?;
            table.locate(&fault.span);
            *fault = table;
        }
    }
    Ok(())
}
