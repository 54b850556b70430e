//! `bugs --prove`: the run that catches a bug is shrunk, saved as a case, read back and replayed.

use std::path::{Path, PathBuf};

use serde::Serialize;
use stormglass_format::catalog;
use stormglass_scenarios::campaign::Next;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::failure::shrink;
use stormglass_scenarios::failure::shrink::Budget;
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::studies::planted_bugs::worlds::{Source, Worlds};
use stormglass_scenarios::studies::planted_bugs::{Bug, Plant};
use stormglass_topologies::Registry;

use super::page::Found;
use crate::cli::Error;
use crate::stderr::note;
use crate::{files, shell};

/// Maximum number of faults of a case that counts as small.
pub(super) const FEW: u64 = 5;

/// The result for one bug.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Proof {
    pub(super) bug: &'static str,
    /// Number of faults before shrinking.
    pub(super) before: u64,
    /// Number of faults afterwards.
    pub(super) after: u64,
    /// Whether the case replays to the byte and breaks the same invariant.
    pub(super) replays: bool,
    /// The command that replays it.
    pub(super) command: String,
}

impl Proof {
    pub(super) fn is_well(&self) -> bool {
        self.replays && self.after <= FEW
    }
}

/// Proves the first catch of each bug, from random seeds or else from enumerated plans.
///
/// # Errors
/// If a case cannot be shrunk or written.
pub(super) fn prove(
    found: &Found,
    both: [&Worlds; 2],
    budget: Budget,
    out: Option<&Path>,
) -> Result<Vec<Proof>, Error> {
    let folder = out.map_or(PathBuf::from(files::RUNS), |out| out.join("cases"));
    let mut proofs = Vec::new();
    for bug in &found.bugs {
        let Plant::Bug(planted) = bug.plant else { continue };
        let Some((worlds, number)) = first(found, bug, both) else { continue };
        let setup = Setup { bugs: vec![planted], ..worlds.setup(number)? };
        let scenario = setup.scenario.clone();
        let case = Case::new(&scenario, &setup.run())?;
        let path = folder.join(format!("{}.case.json", bug.name));
        let proof = one(bug, &case, budget, &path)?;
        let verdict = if proof.is_well() { "proved" } else { "NOT PROVED" };
        note!("{}: {} faults of {}, {verdict}", bug.name, proof.after, proof.before);
        proofs.push(proof);
    }
    Ok(proofs)
}

/// The first run that caught a bug.
fn first<'w>(found: &Found, bug: &Bug, both: [&'w Worlds; 2]) -> Option<(&'w Worlds, u64)> {
    let catch = |source: Source| {
        let blocks = found.blocks.iter().filter(move |block| block.source == source);
        let mut all = blocks.flat_map(|block| &block.standings);
        all.find_map(|s| s.caught.as_ref().filter(|_| s.bug.name == bug.name)).map(|c| c.number)
    };
    let [random, aimed] = both;
    let in_random = catch(Source::Random).map(|number| (random, number));
    in_random.or_else(|| catch(Source::Aimed).map(|number| (aimed, number)))
}

fn one(bug: &Bug, case: &Case, budget: Budget, path: &Path) -> Result<Proof, Error> {
    let registry = Registry::default();
    let load = |name: &str| catalog::file(name);
    let shrunk = shrink::shrink(case, &registry, &load, budget, &mut |_| Next::Continue)?;
    files::write_case(&shrunk.case, path).map_err(Error::unwritable)?;
    let read = files::case(path)?;
    let again = read.setup(&registry, &load)?.run();
    let law = again.violations().first().map(|violation| violation.invariant().name());
    Ok(Proof {
        bug: bug.name,
        before: shrunk.shrinkage.before.faults,
        after: shrunk.shrinkage.after.faults,
        replays: again.digest.to_string() == read.digest && law == case.law.as_deref(),
        command: shell::replay(path),
    })
}
