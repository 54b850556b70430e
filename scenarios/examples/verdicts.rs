//! Prints the verdict and the digest of each given seed of `general`, up to the first that fails.
//! The command `mutants` builds this example, because it needs no reports.

#![expect(clippy::disallowed_methods, clippy::disallowed_macros, reason = "it is a binary")]

use std::sync::Arc;

use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

fn main() {
    let scenario = Arc::new(catalog::load("general", &[""; 0]).expect("it is shipped"));
    for seed in std::env::args().skip(1).map(|seed| seed.parse().expect("a seed is a number")) {
        let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, seed);
        let outcome = match setup {
            Ok(setup) => setup.run(),
            Err(problem) => return println!("{seed} refused {:?}", problem.message),
        };
        if let Some(violation) = outcome.violations().first() {
            return println!("{seed} failed {}", violation.finding.name());
        }
        let counts = outcome.audit_counts();
        let is_audited = outcome.inconclusive_reason().is_none()
            && counts.sinks > 0
            && counts.unaudited_sinks == 0;
        let audit = if is_audited { " audited" } else { "" };
        println!("{seed} {} {}{audit}", outcome.verdict.name(), outcome.digest);
    }
}
