//! Reduces the run of an application to its row in a campaign, with its obligations.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use stormglass_applications::cause::Cause;
use stormglass_applications::checker::{ApplicationFinding, CheckedRun, InconclusiveKind};
use stormglass_applications::outcome::{ApplicationEvent, HistoryEntry};
use stormglass_applications::plan::EXPIRIES;
use stormglass_harness::campaign::row::{
    RunDetails, RunFailure, RunRow, WrongRows, add_given_faults, fault_phase,
};
use stormglass_harness::report::obligation::{Level, Obligations};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_runner::fault::FaultKind;
use stormglass_runner::rule::SqlRule;
use stormglass_verdict::finding::Invariant;

use super::report::{ApplicationReport, describe_rule};
use super::{case, sentences, services, storm};
use crate::text::Wording;

impl ApplicationReport<'_> {
    /// Returns the obligations of the run. `has_given_faults` says that `--fault` names its faults.
    /// `situations` is the level of those that only a campaign can be expected to reach.
    pub(super) fn obligations(&self, has_given_faults: bool, situations: Level) -> Obligations {
        let CheckedRun { outcome, partly_compared, account, .. } = self.run;
        let mut all = Obligations::default();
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
                unless(partly_compared.contains(sink), why),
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
        for rule in self.job.always.iter().map(|text| SqlRule::new(text).name()) {
            let reason = InconclusiveKind::NeverEvaluated(rule.clone());
            let result = unless(self.run.inconclusive() == Some(&reason), "it was never evaluated");
            all.add(&format!("always:{rule}"), Level::Declared, "the rule", result);
        }
        for sink in self.job.expected.keys() {
            let result = unless(!outcome.is_complete(), "the run has not finished");
            all.add(&format!("expect:{sink}"), Level::Declared, "the expected rows", result);
        }
        self.add_situations(&mut all, situations);
        self.add_calls(&mut all, situations);
        for (signature, finding) in self.run.signatures() {
            all.add(&signature.invariant, Level::Supporting, "", Ok(()));
            all.mark_violated(&match (&finding.sink, finding.invariant()) {
                (Some(sink), _) => format!("sink:{}", sink.name),
                (None, _) if let Cause::RefusedRecords { topic, .. } = &finding.cause => {
                    format!("sink:{topic}")
                }
                (None, Invariant::Always) => format!("always:{}", signature.component),
                (None, Invariant::ExpectedRows) => format!("expect:{}", signature.component),
                (None, Invariant::Progress) => "progress".into(),
                (None, _) => "tuple-trees".into(),
            });
        }
        all
    }

    /// Adds the situations that a campaign should reach, as far as the application can meet them.
    fn add_situations(&self, all: &mut Obligations, level: Level) {
        let CheckedRun { outcome, measurements, .. } = self.run;
        let Some(baseline) = self.reference.map(|reference| &reference.run) else { return };
        let passes = |point: &str| baseline.points.contains(point);
        let has = |is_it: fn(&BrokerEvent) -> bool| outcome.requests().any(is_it);
        let (mut has_commit, mut is_killed, mut has_resumed) = (false, false, false);
        let (mut absent, mut has_zombie, mut is_replaced) = (BTreeSet::new(), false, false);
        for HistoryEntry { instance, event, .. } in &outcome.history {
            match event {
                ApplicationEvent::Fault(index) if instance.is_some() => {
                    let fault = &outcome.plan.faults[*index];
                    is_killed |= has_commit && fault.kind.kills();
                    if matches!(fault.kind, FaultKind::Pause | FaultKind::Isolate)
                        || EXPIRIES.contains(&fault.command.as_str())
                    {
                        absent.insert(instance);
                    }
                }
                ApplicationEvent::FaultEnded(_) => _ = absent.remove(instance),
                ApplicationEvent::Broker(BrokerEvent::Replaced { .. }) => is_replaced = true,
                ApplicationEvent::Broker(BrokerEvent::Committed { .. }) => has_commit = true,
                ApplicationEvent::Broker(BrokerEvent::Fetched { .. }) => has_resumed |= is_killed,
                ApplicationEvent::Broker(BrokerEvent::Expired { .. }) => {
                    has_zombie |= absent.contains(instance)
                }
                _ => {}
            }
        }
        let has_timeout = has(|event| matches!(event, BrokerEvent::TransactionExpired { .. }));
        let has_rejection = has(|event| matches!(event, BrokerEvent::Rejected { .. }));
        let situations = [
            (
                "committed-restart",
                "a restart from a committed offset",
                passes("commit"),
                has_resumed,
            ),
            (
                "uncommitted-work",
                "a fault between a record's work and its commit",
                passes("commit"),
                measurements.redelivered > 0,
            ),
            ("zombie", "a member that outlives its session", passes("join"), has_zombie),
            (
                "transaction-timeout",
                "a transaction that times out",
                baseline.has_transactions(),
                has_timeout,
            ),
            (
                "leader-change",
                "a broker that is replaced",
                passes("fetch") || passes("produce"),
                is_replaced,
            ),
            (
                "rejected-write",
                "a write that fails for good",
                passes("produce") && outcome.trace.is_none(),
                has_rejection,
            ),
        ];
        for (name, subject, _, is_reached) in situations.into_iter().filter(|entry| entry.2) {
            all.add(name, level, subject, is_reached.then_some(()).ok_or("no fault has caused it"));
        }
    }

    /// Adds the failure of each system that the application calls, and a kill that leaves an effect
    /// in one without the commit of its offset.
    fn add_calls(&self, all: &mut Obligations, level: Level) {
        let Some(baseline) = self.reference.map(|reference| &reference.run) else { return };
        let outcome = &self.run.outcome;
        for name in &baseline.called {
            let has_failed = outcome.failed_calls().any(|(_, system, _)| system == name);
            let subject = format!("a failed call to {}", services::system(name));
            all.add(
                &format!("failure:{name}"),
                level,
                &subject,
                has_failed.then_some(()).ok_or("it never failed"),
            );
        }
        let (mut uncommitted, mut is_hit) = (BTreeSet::new(), false);
        for HistoryEntry { instance, event, .. } in &outcome.history {
            match event {
                ApplicationEvent::Effect(_) => _ = uncommitted.insert(instance),
                ApplicationEvent::Broker(BrokerEvent::Committed { .. }) => {
                    _ = uncommitted.remove(instance)
                }
                ApplicationEvent::Fault(index) if instance.is_some() => {
                    is_hit |=
                        outcome.plan.faults[*index].kind.kills() && uncommitted.contains(instance);
                }
                _ => {}
            }
        }
        let has_effect = |entry: &HistoryEntry| {
            matches!(entry.event, ApplicationEvent::Effect(_)) && entry.instance.is_some()
        };
        if baseline.points.contains("commit") && baseline.history.iter().any(has_effect) {
            let subject = "a kill between an effect outside of Kafka and the commit of its offset";
            all.add(
                "uncommitted-effect",
                level,
                subject,
                is_hit.then_some(()).ok_or("no fault has caused it"),
            );
        }
    }

    /// Describes what is checked, and how each sink is compared.
    fn describe_rules(&self) -> Option<String> {
        let (job, reference) = (self.job, self.reference?);
        let mut rules = storm::claims(job, reference);
        rules.extend(reference.rules.iter().map(|(sink, rule)| describe_rule(job, sink, rule)));
        if reference.run.plan.is_in_step {
            rules.push(sentences::IN_STEP.into());
        }
        Some(rules.join("; ") + services::embedded_note(&reference.run))
    }

    pub(super) fn row(&self, has_given_faults: bool) -> RunRow {
        let (job, run @ CheckedRun { outcome, .. }) = (self.job, self.run);
        let reason = run.findings.inconclusive_reasons.first().filter(|_| run.finding().is_none());
        let inconclusive = reason.map(|reason| self.reason(reason));
        let failures = run.signatures().into_iter().map(|(signature, finding)| RunFailure {
            signature,
            sentence: format!("{}: {}", job.name, sentences::finding(finding)),
            rows: wrong_rows(finding),
        });
        let mut faults = BTreeMap::<String, u64>::new();
        case::fault_kinds(run).for_each(|kind| *faults.entry(kind).or_default() += 1);
        let effective = outcome.faults().map(|(index, _)| &outcome.plan.faults[index]);
        let warnings = self.warnings();
        let has_uncompared_values = warnings.iter().any(|(kind, _)| kind == "not-compared");
        RunRow {
            scenario: job.name.clone(),
            seed: outcome.plan.seed,
            verdict: run.verdict(),
            failures: failures.collect(),
            inconclusive,
            digest: case::digest(job, run),
            vacuous: run.inconclusive() == Some(&InconclusiveKind::NoFaultTookEffect),
            effective_faults: outcome.faults().count() as u64,
            details: RunDetails {
                obligations: self.obligations(has_given_faults, Level::Guarantee),
                fault_phases: effective.map(fault_phase).collect(),
                // Each row has the rules, so that `merge` needs no reference run.
                counts: json!({ "faults": faults, "compared": self.describe_rules() }),
                reached: BTreeMap::new(),
                warnings,
                excuses: run.findings.excuse_names(),
                caveats: Vec::from_iter(
                    has_uncompared_values.then(|| "with values that were not compared".into()),
                ),
            },
        }
    }
}

fn wrong_rows(finding: &ApplicationFinding) -> Option<WrongRows> {
    if let Cause::UnexpectedRows { difference, .. } = &finding.cause {
        return Some(WrongRows::listed(difference));
    }
    let difference = &finding.sink.as_ref()?.difference;
    Some(WrongRows::listed(&difference.map(|row| format!("{} {}", row.key, row.value))))
}
