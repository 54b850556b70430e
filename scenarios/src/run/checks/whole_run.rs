//! The checks that concern all jobs of a run: panics, and comparisons with further runs.

use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_format::budget::Name;
use stormglass_verdict::checks::{CheckFacts, CheckKind};
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation};

use crate::outcome::RunOutcome;
use crate::run::inspect::{memory, repetition};
use crate::run::other_jobs::topic_sealer::RehearsalMismatch;
use crate::run::reference_runs::repeated_rows;
use crate::run::reference_runs::{fault_model, suspicions};
use crate::run::{PanicPayload, Run, Setup, conclusion};

impl Run {
    /// Builds the outcome of a run that has ended or panicked.
    pub(in super::super) fn conclude(mut self, panicked: Option<PanicPayload>) -> RunOutcome {
        let panic = panicked.map(|payload| self.panic_violation(&*payload));
        self.compare_with_branch();
        let mut checked = match panic {
            // The world stopped in the middle of a handler, so the final checks would raise false
            // alarms.
            None if self.first.cluster.world.exceeded().is_some() => Ok(self.cut_short(None)),
            None if self.is_cut_short() => {
                let mut outcome = self.cut_short(None);
                self.submitted.merge_violations(&self.first.cluster, &mut outcome);
                Ok(outcome)
            }
            None => self.check_all(),
            Some(panic) => Err(Box::new(panic)),
        };
        // Repeat the run with whole tables, to find the rows behind a wrong checksum, or as the
        // reference run for one that checked only samples.
        if let Some(setup) = self.unsampled() {
            let again = setup.run();
            let Some(finding) = self.difference_of_sample(checked.as_ref().ok(), &again) else {
                return again;
            };
            checked = Err(Box::new(self.violation(Subject::Cluster, finding)));
        }
        let mut outcome = checked.unwrap_or_else(|panic| self.cut_short(Some(*panic)));
        if self.first.cluster.setup.next_redeployment().is_some() {
            self.first.redeploy(outcome);
            outcome = self.cut_short(None);
        }
        if self.first.cluster.setup.record.asserts_identities && outcome.bugs.is_empty() {
            let RunOutcome { scenario, seed, violated_identities: violated, .. } = &outcome;
            assert!(
                violated.is_empty(),
                "{scenario} violates identities with seed {seed}: {violated:?}"
            );
        }
        if self.has_compared_reference {
            outcome.checks.push(CheckFacts::new(CheckKind::ReferenceRun, Ok(())));
        }
        if let Some(origin) = &self.origin {
            fault_model::repeat_without_outside_faults(origin, &mut outcome);
            repetition::check(origin, &mut outcome);
            // The further runs are for a job that has passed so far.
            outcome.decide();
            self.compare_with_fault_free(origin, &mut outcome);
            repeated_rows::check(origin, &mut outcome);
            memory::check(origin, &mut outcome);
            suspicions::settle(origin, &mut outcome);
        }
        // The other jobs in the world, and the further runs, have added findings and evidence.
        outcome.decide();
        let Setup { leading, topology, .. } = &*self.first.cluster.setup;
        if let Some(signature) = leading {
            outcome.lead_with(signature, topology);
        }
        outcome
    }

    /// Builds an outcome without the final checks.
    pub(in super::super) fn cut_short(&self, panic: Option<Violation>) -> RunOutcome {
        conclusion::outcome(&self.first, panic, self.limits.exceeded(&self.first.cluster))
    }

    /// Runs the final checks of all topologies. These execute user code again, which may panic.
    pub(in super::super) fn check_all(&mut self) -> Result<RunOutcome, Box<Violation>> {
        let checked = catch_unwind(AssertUnwindSafe(|| {
            self.check_scale();
            self.check_fault_branch();
            let deployment = self.first.cluster.setup.deployment();
            let without_expiry = || {
                let setup = self.origin.as_ref().map(|origin| origin.until_deployment(deployment));
                setup.and_then(Setup::results_without_expiry).unwrap_or_default()
            };
            let mut outcome = super::of_ended_job(&mut self.first, &without_expiry);
            self.submitted.final_checks(&mut self.first.cluster, &mut outcome);
            outcome
        }));
        checked.map_err(|payload| Box::new(self.check_panicked(&*payload)))
    }

    pub(in super::super) fn check_panicked(
        &self,
        payload: &(dyn std::any::Any + Send),
    ) -> Violation {
        let check = Name("a check at the end of the run".to_string());
        let (message, seed) =
            (UserText::from_panic(payload), self.first.cluster.setup.plan.run_seed());
        self.violation(Subject::Cluster, Finding::CheckPanicked { check, message, seed })
    }

    /// Returns the violation for a panic of user code or a failed assertion.
    fn panic_violation(&self, payload: &(dyn std::any::Any + Send)) -> Violation {
        let (world, setup) = (&self.first.cluster.world, &self.first.cluster.setup);
        let (observer, process) = (self.observer(), world.panicked_process());
        let (event, seed) = (world.events(), setup.plan.run_seed());
        // The process may belong to a topology that was submitted later.
        let own_process = process.filter(|process| self.layout().contains(*process));
        let users_service = setup.topology.services().iter().find(|service| {
            let nodes = self.layout().service_nodes(&service.name);
            stormglass_connectors::KINDS.iter().all(|shipped| shipped.name != service.kind)
                && process.is_some_and(|process| nodes.contains(&process))
        });
        // Blame a task's code or a user-defined service if one was running. Any other panic is a
        // failed assertion of Stormglass.
        let (subject, finding) = match (observer.panicked_task, users_service) {
            _ if payload.is::<RehearsalMismatch>() => (None, Finding::RehearsalDiffers { seed }),
            (Some(task), _) => {
                let last =
                    observer.last_executed.filter(|(last, _, at)| (*last, *at) == (task, event));
                let executing = last.map(|(task, root, _)| (task, root));
                let component = own_process.map(|_| setup.topology.component_of(task));
                let subject =
                    component.map(|component| Subject::Component(Name(component.name.to_string())));
                let message = UserText::from_panic(payload);
                (subject, Finding::Panicked { message, event, seed, executing })
            }
            (None, Some(service)) => {
                let subject = Subject::Service(Name(service.name.to_string()));
                let message = UserText::from_panic(payload);
                (Some(subject), Finding::Panicked { message, event, seed, executing: None })
            }
            (None, None) => {
                let role = own_process.and_then(|process| self.layout().role_of(process));
                let subject = role.map(|(role, _)| Subject::Role(role));
                let message = UserText::from_assertion(payload);
                (subject, Finding::AssertionFailed { process, message, event, seed })
            }
        };
        self.violation(subject.unwrap_or(Subject::Cluster), finding)
    }

    pub(in super::super) fn violation(&self, subject: Subject, finding: Finding) -> Violation {
        Violation { subject, finding, at: self.now(), events: Vec::new() }
    }
}
