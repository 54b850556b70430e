//! Verifies `service-rules`, by running the checkers that connectors provide for their services.
//!
//! A connector without a checker has no rules of its own. Its records are still checked for loss,
//! duplicates and final rows.

use std::any::Any;
use std::sync::Arc;

use stormglass_api::ids::ServiceId;
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::{BoundConnector, ServiceChecker};
use stormglass_connectors::postgres::checker::{SharedTableChecker, SharedTableReport};
use stormglass_format::budget::Name;
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, Frequent, RunDescription, ServiceAddresses};
use crate::checkers::succession::Succession;

#[derive(Clone, Debug)]
pub(crate) struct ServiceRules {
    topology: Arc<Topology>,
    addresses: ServiceAddresses,
    /// Checks tables that several jobs share. The job that owns the world receives the reports of
    /// all jobs.
    pub(crate) shared: SharedTableChecker,
    checkers: Vec<(ServiceId, Name, Box<dyn ServiceChecker>)>,
}

/// Reports a violation if a service's checker returned an error.
fn record(result: Result<(), String>, service: &Name, findings: &mut Findings) {
    if let Err(rule) = result {
        let finding =
            Finding::ServiceRuleViolated { service: service.clone(), rule: UserText(rule) };
        findings.report(Subject::Service(service.clone()), finding, []);
    }
}

impl ServiceRules {
    /// Passes an observation or a detail to the checkers, except those of other services.
    pub(crate) fn on_report(&mut self, node: NodeId, report: &dyn Any, findings: &mut Findings) {
        if let Some(report) = report.downcast_ref::<SharedTableReport>() {
            let service = Name(report.service.to_string());
            return record(self.shared.on_report(node, report), &service, findings);
        }
        for (service, name, checker) in &mut self.checkers {
            if self.addresses.service_of(node).is_none_or(|reporter| reporter == *service) {
                record(checker.on_report(findings.now, node, report), name, findings);
            }
        }
    }
}

impl Checker for ServiceRules {
    const INVARIANTS: &[Invariant] = &[Invariant::ServiceRules];
    const READS: &[Frequent] = &[Frequent::Raft, Frequent::Applied];

    fn new(run: &RunDescription) -> Self {
        let topology = &run.dataflow.topology;
        let services = (0..).map(ServiceId).zip(topology.services());
        let checkers = services.filter_map(|(id, service)| {
            Some((id, Name(service.name.to_string()), service.connector().checker(topology, id)?))
        });
        ServiceRules {
            shared: SharedTableChecker::default(),
            topology: Arc::clone(topology),
            addresses: run.services.clone(),
            checkers: checkers.collect(),
        }
    }

    fn succeed(&mut self, old: Self, _: &Succession) {
        self.shared = old.shared;
        for (_, name, mut checker) in old.checkers {
            if let Some((.., successor)) =
                self.checkers.iter_mut().find(|(_, new_name, _)| *new_name == name)
            {
                checker.on_deployment(&self.topology);
                *successor = checker;
            }
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        if !self.checkers.is_empty() {
            let witness = **event;
            self.on_report(witness.node, &witness.observation, event.findings);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        for (_, name, checker) in &mut self.checkers {
            record(checker.finish(), name, findings);
        }
    }
}
