//! Reduces the run of an application to its row in a campaign, with its obligations.

use std::collections::BTreeMap;

use serde_json::json;
use stormglass_applications::checker::{CheckedRun, InconclusiveKind};
use stormglass_harness::campaign::row::{
    InconclusiveSummary, RunDetails, RunFailure, RunRow, add_given_faults, fault_phase,
};
use stormglass_harness::report::obligation::{Level, Obligations};

use super::report::{ApplicationReport, describe_rule};
use super::{case, sentences, storm};

impl ApplicationReport<'_> {
    /// Returns the obligations of the run. `has_given_faults` says that `--fault` names its faults.
    pub(super) fn obligations(&self, has_given_faults: bool) -> Obligations {
        let (mut all, CheckedRun { outcome, excused, account, .. }) =
            (Obligations::default(), self.run);
        let unless = |is_missing: bool, why| if is_missing { Err(why) } else { Ok(()) };
        if has_given_faults {
            let has_effect = |index| outcome.faults().any(|(effective, _)| effective == index);
            add_given_faults(&mut all, &outcome.plan.faults, has_effect);
        }
        for (sink, rule) in self.rules() {
            let why = "some of its values were not compared, because records were delivered again";
            let subject = sentences::guarantee(rule.guarantee);
            all.add(
                &format!("sink:{sink}"),
                Level::Guarantee,
                subject,
                unless(excused.contains(sink), why),
            );
        }
        if let Some(account) = account {
            let result = unless(account.complete == 0, "no tuple tree was completed");
            all.add("tuple-trees", Level::Guarantee, "each record is acked or replayed", result);
        }
        if !outcome.plan.faults.is_empty() {
            let result = unless(outcome.faults().next().is_none(), "no fault took effect");
            all.add("progress", Level::Guarantee, "the application finishes after faults", result);
        }
        for (signature, _) in self.run.signatures() {
            all.add(&signature.invariant, Level::Supporting, "", Ok(()));
        }
        all
    }

    /// Describes what is checked, and how each sink is compared.
    fn describe_rules(&self) -> Option<String> {
        let (job, reference) = (self.job, self.reference?);
        let mut rules = storm::claims(job, reference);
        rules.extend(reference.rules.iter().map(|(sink, rule)| describe_rule(job, sink, rule)));
        if reference.run.plan.is_in_step {
            rules.push(sentences::IN_STEP.into());
        }
        Some(rules.join("; "))
    }

    pub(super) fn row(&self, has_given_faults: bool) -> RunRow {
        let (job, run @ CheckedRun { outcome, .. }) = (self.job, self.run);
        let inconclusive = run.inconclusive.as_ref().filter(|_| run.finding.is_none());
        let inconclusive = inconclusive.map(|reason| {
            let (why, remedy, name) = sentences::inconclusive(reason, job, outcome);
            let why = if remedy.is_empty() { why } else { format!("{why}; {remedy}") };
            InconclusiveSummary::new("application", name, why)
        });
        let failures = run.signatures().into_iter().map(|(signature, finding)| RunFailure {
            signature,
            sentence: format!("{}: {}", job.name, sentences::finding(finding)),
        });
        let mut faults = BTreeMap::<String, u64>::new();
        case::fault_kinds(run).for_each(|kind| *faults.entry(kind).or_default() += 1);
        let effective = outcome.faults().map(|(index, _)| &outcome.plan.faults[index]);
        let warnings = self.warnings();
        let has_excuse = warnings.iter().any(|(kind, _)| kind == "not-compared");
        RunRow {
            scenario: job.name.clone(),
            seed: outcome.plan.seed,
            verdict: run.verdict(),
            failures: failures.collect(),
            inconclusive,
            digest: case::digest(job, run),
            vacuous: run.inconclusive == Some(InconclusiveKind::NoFaultTookEffect),
            effective_faults: outcome.faults().count() as u64,
            details: RunDetails {
                obligations: self.obligations(has_given_faults),
                fault_phases: effective.map(fault_phase).collect(),
                // Each row has the rules, so that `merge` needs no reference run.
                counts: json!({ "faults": faults, "compared": self.describe_rules() }),
                reached: BTreeMap::new(),
                warnings,
                caveats: Vec::from_iter(
                    has_excuse.then(|| "with values that were not compared".into()),
                ),
            },
        }
    }
}
