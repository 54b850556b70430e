//! Shrink pass that removes the components or the statements of a generated job.

use stormglass_format::scenario::Scenario;
use stormglass_inputs::rows::NO_ROWS;
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_verdict::finding::Finding;

use super::{Candidate, Shrinker};

/// The keys that hold a generated job, each with the separator at which its text is split into
/// removable parts: SQL statements, or `WHEN` clauses. A list needs no separator.
const PARTS: [(&str, &str); 3] = [
    ("topology.settings.components", ""),
    ("scripts.generated-job", ";\n"),
    ("scripts.generated-job", "\n    WHEN "),
];

/// Tables whose keys name parts of the job.
const NAMING_TABLES: [&str; 9] = [
    "topology.sinks.",
    "topology.services.",
    "topology.parallelism.",
    "topology.executors.",
    "topology.cpu.",
    "rescaled-from.",
    "expected-rows.",
    "topics.",
    "services.",
];

/// Returns the value without one of its parts; `None` if it has no such part.
fn without(value: &TreeNode, separator: &str, index: usize) -> Option<TreeNode> {
    let mut smaller = value.clone();
    match &mut smaller.tree {
        SettingsTree::List(items) if index < items.len() => _ = items.remove(index),
        SettingsTree::Text(text) => {
            let mut parts = Vec::from_iter(text.split_inclusive(separator));
            if index >= parts.len() {
                return None;
            }
            parts.remove(index);
            *text = parts.concat();
        }
        _ => return None,
    }
    Some(smaller)
}

impl Shrinker<'_> {
    /// Tries to remove each part, from the last to the first, because parts use earlier ones.
    pub(super) fn shrink_job(&mut self) {
        for (path, separator) in PARTS {
            let smaller =
                |candidate: &Candidate, index| without(candidate.text.get(path)?, separator, index);
            let parts =
                (0..).take_while(|index| smaller(&self.search.best, *index).is_some()).count();
            for index in (0..parts).rev() {
                if self.search.is_exhausted() {
                    return;
                }
                let Some(value) = smaller(&self.search.best, index) else { return };
                let mut next = self.search.best.clone();
                next.text.set(path, value);
                // Also remove the settings that refer to the removed part.
                while let Some(orphan) = self.refused_key(&next) {
                    next.text.remove(&orphan);
                }
                self.search.accept_first(vec![next]);
            }
        }
    }

    /// Shrinks a job whose sink differs from its expected rows. The difference must stay the same,
    /// because those rows need their statements. An empty result holds for any part of the job.
    pub(super) fn shrink_job_with_same_rows(&mut self) {
        let (runner, best) = (&self.search.failure, &self.search.best);
        let violation = runner.setup(best).ok().and_then(|setup| runner.first_violation(setup));
        let Some(finding) = violation.map(|violation| violation.finding) else { return };
        let expects_rows =
            matches!(&finding, Finding::RowsDiffer { file, .. } if file.0 != NO_ROWS);
        self.search.failure.required_finding = expects_rows.then_some(finding);
        self.shrink_job();
        self.search.failure.required_finding = None;
    }

    /// Returns a key that is invalid because it names a removed part.
    fn refused_key(&self, candidate: &Candidate) -> Option<String> {
        // Only the errors of a parsed text have a line.
        let scenario = Scenario::parse(&candidate.text.to_toml(), self.search.failure.source);
        let problem =
            scenario.and_then(|scenario| scenario.topology(self.search.failure.registry)).err()?;
        let line = problem.location.filter(|_| problem.source == self.search.failure.source)?.line;
        // A candidate's TOML has one key per line.
        let path = candidate.text.paths().into_iter().nth(line - 1)?;
        let named =
            |table| Some(format!("{table}{}", path.strip_prefix(table)?.split('.').next()?));
        NAMING_TABLES.into_iter().find_map(named).filter(|key| !key.contains('"'))
    }
}
