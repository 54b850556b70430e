//! Checks the rules that must hold after each commit, on the rows that a run has made visible.

use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::finding::UserText;

use crate::outcome::{Cause, RunOutcome, Why};
use crate::rules::{Always, RuleResult, tables};
use crate::run::cluster::SimulatedCluster;

pub(super) fn check(cluster: &SimulatedCluster, outcome: &mut RunOutcome) {
    let setup = &*cluster.setup;
    if !setup.has_always_rules {
        return;
    }
    let sinks = cluster.rows();
    for rule in Always::of_job(&setup.scenario, &setup.topology) {
        let is_needed = |table: &str| rule.may_read(table);
        let input = tables::of_input(&setup.scenario, &setup.topology, &setup.log, &is_needed);
        let result = match rule.check(&sinks, &input) {
            Ok(RuleResult::Holds) => Ok(()),
            Ok(RuleResult::Violated(violation)) => {
                outcome.findings.violations.push(*violation);
                Ok(())
            }
            Ok(RuleResult::NeverEvaluated) => Err(Skipped::Abstained {
                reason: UserText("no commit has given it a value".into()),
            }),
            Err(problem) => {
                let why = Why::InvalidRule { error: UserText(problem.to_string()) };
                outcome.findings.mark_inconclusive(Cause::Undecided, why);
                outcome.rule_error = Some(problem);
                Err(Skipped::AlreadyDecided)
            }
        };
        outcome.checks.push(CheckFacts::new(CheckKind::Always, result).with_subject(&rule.name()));
    }
}
