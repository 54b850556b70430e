//! `self-test --prove`: the run that catches a bug is shrunk, saved, read back and replayed.

use std::path::{Path, PathBuf};

use stormglass_harness::case_file::RUNS_FOLDER;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_studies::campaign::Next;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::shrink::{self, ShrinkBudget};
use stormglass_studies::planted_bugs::worlds::{CorpusKind, SearchCorpus};
use stormglass_studies::planted_bugs::{Bug, BugSite};
use stormglass_topologies::Registry;

use super::page::SearchResults;
use crate::command::result::Error;
use crate::stderr::note;
use crate::{files, shell};

/// Maximum number of faults of a case that counts as small.
pub(super) const MAX_PROOF_FAULTS: u64 = 5;

/// Result of shrinking and replaying the run that caught one bug.
#[derive(Clone, Debug)]
pub(super) struct Proof {
    pub(super) bug: &'static str,
    /// Numbers of faults before and after shrinking.
    pub(super) before: u64,
    pub(super) after: u64,
    /// Whether the case replays to the byte and breaks the same invariant.
    pub(super) replays: bool,
    pub(super) command: String,
}

impl Proof {
    pub(super) fn is_success(&self) -> bool {
        self.replays && self.after <= MAX_PROOF_FAULTS
    }
}

/// Shrinks and replays the first run that caught each bug, preferring random seeds to enumerated
/// plans.
///
/// # Errors
/// If a case cannot be shrunk or written.
pub(super) fn prove<'a>(
    results: &SearchResults,
    corpus: impl Fn(CorpusKind) -> &'a SearchCorpus,
    budget: ShrinkBudget,
    out: Option<&Path>,
) -> Result<Vec<Proof>, Error> {
    let folder = out.map_or(PathBuf::from(RUNS_FOLDER), |out| out.join("cases"));
    let mut proofs = Vec::new();
    for bug in &results.bugs {
        let BugSite::Bug(planted) = bug.site else { continue };
        let first_catch = results
            .blocks
            .iter()
            .find_map(|block| Some((block.source, block.standing(bug)?.caught.as_ref()?.seed)));
        let Some((source, seed)) = first_catch else { continue };
        let setup = Setup { bugs: vec![planted], ..corpus(source).setup(seed)? };
        let scenario = setup.scenario.clone();
        let case = Case::new(&scenario, &setup.run())?;
        let path = folder.join(format!("{}.case.json", bug.name));
        let proof = prove_case(bug, &case, budget, &path)?;
        let verdict = if proof.is_success() { "proved" } else { "NOT PROVED" };
        note!("{}: {} faults of {}, {verdict}", bug.name, proof.after, proof.before);
        proofs.push(proof);
    }
    Ok(proofs)
}

fn prove_case(bug: &Bug, case: &Case, budget: ShrinkBudget, path: &Path) -> Result<Proof, Error> {
    let registry = Registry::default();
    let load = |name: &str| catalog::file(name);
    let shrunk = shrink::shrink(case, &registry, &load, budget, &mut |_| Next::Continue)?;
    files::write_case(&shrunk.case, path).map_err(Error::unwritable)?;
    let read = files::read_case(path)?;
    let replayed = read.setup(&registry, &load)?.run();
    let invariant = replayed.violations().first().map(|violation| violation.invariant().name());
    Ok(Proof {
        bug: bug.name,
        before: shrunk.shrinkage.before.faults,
        after: shrunk.shrinkage.after.faults,
        replays: replayed.digest.to_string() == read.header.digest
            && invariant == case.header.invariant.as_deref(),
        command: shell::replay(path),
    })
}
