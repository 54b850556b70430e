//! Draws values for the scenario keys that a job has not set, using the `draw` options of their
//! declarations.

use stormglass_format::declaration::{KeyCondition, KeyDeclaration};
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::{SettingsValue, TreeNode};
use stormglass_topologies::Registry;

use super::draft::Draft;

#[expect(clippy::disallowed_types, reason = "a constant that takes long to compute")]
static DECLARATIONS: std::sync::LazyLock<Vec<KeyDeclaration>> =
    std::sync::LazyLock::new(|| KeyDeclaration::of_scenario(&Registry::default()));

// One in this many of the eligible jobs gets a key. The fewer jobs are eligible, the higher the
// probability.
const ODDS_IN_ANY_JOB: u64 = 8;
const ODDS_WITH_CONDITION: u64 = 4;
const ODDS_IN_RARE_TABLE: u64 = 2;

/// A key that has an effect in a job, and is not set.
struct OpenKey {
    path: String,
    values: &'static [String],
    /// One in this many jobs gets the key.
    odds: u64,
}

/// A job's settings, as they are written and with all defaults filled in.
struct JobKeys<'a> {
    /// The keys that the job, its script or an override sets.
    stated: &'a TreeNode,
    with_defaults: TreeNode,
}

/// Adds some keys to a job, and validates it. A key that contradicts another is left out.
pub(super) fn draw(draft: &mut Draft<'_>) -> Result<(), Diagnostic> {
    draft.validate(draft.overrides)?;
    let scenario = draft.scenario.clone().expect("it was accepted");
    let stated = scenario.origin.document().expect("a job has a text");
    let job = JobKeys { stated, with_defaults: scenario.write() };
    let mut keys = job.open_keys(&DECLARATIONS, &job.with_defaults, "");
    keys.retain(|key| draft.between(1, key.odds) == 1);
    // Validation is slow, so try all keys at once before trying them one by one.
    if !try_keys(draft, &keys, stated) {
        for key in keys.chunks(1) {
            try_keys(draft, key, stated);
        }
    }
    Ok(())
}

/// Draws a value for each key. Leaves the job unchanged if they make it invalid.
fn try_keys(draft: &mut Draft<'_>, keys: &[OpenKey], stated: &TreeNode) -> bool {
    draft.try_change(|draft| {
        for key in keys {
            unfold_tables(draft, &key.path, stated);
            let value = draft.pick(key.values);
            draft.set(&key.path, value);
        }
    })
}

/// Replaces each inline table on a path by its keys, because TOML cannot add to an inline table.
fn unfold_tables(draft: &mut Draft<'_>, path: &str, stated: &TreeNode) {
    for (end, _) in path.match_indices('.') {
        let outer = &path[..end];
        if let Some(table) = stated.find(outer)
            && draft.job.settings.remove(outer).is_some()
        {
            for entry in table.entries() {
                draft.set(&format!("{outer}.{}", entry.key), &entry.value);
            }
        }
    }
}

impl JobKeys<'_> {
    /// Returns the open keys in and below a table. `prefix` is its path, with a final dot.
    fn open_keys(
        &self,
        declarations: &'static [KeyDeclaration],
        table: &TreeNode,
        prefix: &str,
    ) -> Vec<OpenKey> {
        let mut open = Vec::new();
        for declared in declarations.iter().filter(|key| self.may_draw(key, table, prefix)) {
            let path = format!("{prefix}{}", declared.key);
            let is_conditional = !declared.conditions.is_empty();
            let mut nested = self.open_keys_below(declared, &path);
            if is_conditional || declared.is_collection || !prefix.is_empty() {
                nested.iter_mut().for_each(|key| key.odds = ODDS_IN_RARE_TABLE);
            }
            open.append(&mut nested);
            if !declared.draws.is_empty() && self.stated.find(&path).is_none() {
                let odds = if is_conditional { ODDS_WITH_CONDITION } else { ODDS_IN_ANY_JOB };
                open.push(OpenKey { path, values: &declared.draws, odds });
            }
        }
        open
    }

    /// Returns the open keys of the table at `path`, or of each table in a map there.
    fn open_keys_below(&self, declared: &'static KeyDeclaration, path: &str) -> Vec<OpenKey> {
        let Some(table) = self.with_defaults.find(path) else { return Vec::new() };
        if !declared.is_collection {
            return self.open_keys(&declared.keys, table, &format!("{path}."));
        }
        let members = table.entries().iter();
        Vec::from_iter(members.flat_map(|member| {
            self.open_keys(&declared.keys, &member.value, &format!("{path}.{}.", member.key))
        }))
    }

    /// Whether a key applies to `table`, is not wholly exempt from drawing, and has its conditions
    /// met.
    fn may_draw(&self, declared: &KeyDeclaration, table: &TreeNode, prefix: &str) -> bool {
        declared.belongs_to(table)
            && declared.exemption.as_ref().is_none_or(|exemption| !exemption.names.is_empty())
            && declared.conditions.iter().all(|condition| self.meets(condition, prefix))
    }

    /// Whether a condition holds. One without values requires that its key is written explicitly.
    /// Its path is looked up under `prefix` first, and then at the top level.
    fn meets(&self, condition: &KeyCondition, prefix: &str) -> bool {
        let keys = if condition.values.is_empty() { self.stated } else { &self.with_defaults };
        let beside = keys.find(&format!("{prefix}{}", condition.path));
        condition.is_met_by(beside.or_else(|| keys.find(&condition.path)))
    }
}
