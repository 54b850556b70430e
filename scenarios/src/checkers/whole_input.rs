//! The `whole-input` check: compares each sink's final table with a reference result that is
//! computed from the whole input.
//!
//! The check runs under every recovery mechanism, on a `finished_run`. The reference is the batch
//! result of a `sql` query, or the rows that a Rust topology has `computed` without its bolts. Even
//! if the guarantee allows duplicates or losses, a row must be correct if it depends only on
//! `exact_records`, which took effect exactly once.
//!
//! Does not verify: the rows that a sink shows before the end. The audit and `output-equals-oracle`
//! check each change.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_api::log::InputLog;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::event_time::LateEntry;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::finding::{Finding, UserText};
use stormglass_verdict::report::Findings;

use crate::checkers::checker::RunDescription;
use crate::checkers::data_plane::audit::AuditCheck;
use crate::checkers::delivery_guarantee::mechanism::RecoveryChecker;
use crate::outcome::results::ResultFacts;

mod computed;
mod exact_records;
mod finished_run;
mod sql;

use exact_records::ExactRecords;
pub(crate) use finished_run::RunEnd;
use finished_run::{FinishedRun, has_event_time};
use sql::SqlCheck;

#[derive(Clone, Debug)]
pub(crate) struct WholeInputCheck {
    scenario: Arc<Scenario>,
    dataflow: Arc<Dataflow>,
    log: InputLog,
    /// The records before compaction, if results must not depend on it.
    pub(crate) uncompacted: Option<InputLog>,
    pub(crate) exact: Option<ExactRecords>,
    /// Filled at the end of the run.
    pub(crate) results: Vec<ResultFacts>,
}

impl WholeInputCheck {
    pub(crate) fn new(run: &RunDescription) -> WholeInputCheck {
        // Compaction must not change a result, unless that depends on the times of old versions.
        let is_timed = run.dataflow.topology.components().iter().any(has_event_time);
        WholeInputCheck {
            scenario: Arc::clone(&run.scenario),
            dataflow: Arc::clone(&run.dataflow),
            log: run.log.clone(),
            uncompacted: run.uncompacted.clone().filter(|_| !is_timed),
            exact: ExactRecords::new(run),
            results: Vec::new(),
        }
    }

    /// Compares the table of each sink that has a reference, and records whether the check ran.
    pub(crate) fn finish(
        &mut self,
        recovery: &dyn RecoveryChecker,
        auditor: &AuditCheck,
        late: &[LateEntry],
        end: &RunEnd<'_>,
        findings: &mut Findings,
    ) {
        let WholeInputCheck { scenario, dataflow, log, uncompacted, exact, results } = self;
        // The offsets of a stop refer to the compacted log.
        let input = uncompacted.as_ref().filter(|_| !recovery.is_cut_at_stop()).unwrap_or(log);
        let exact = exact.as_ref();
        let run = FinishedRun { scenario, dataflow, input, exact, recovery, auditor, late, end };
        let topology = &*dataflow.topology;
        if topology.whole_input().is_none() {
            return findings.record_check(CheckKind::WholeInput, Err(Skipped::NoReference));
        }
        let sql = JobOracle::of(topology).map(|oracle| SqlCheck::new(&run, oracle));
        for sink in topology.sinks() {
            let run_check = || match &sql {
                Some(sql) => sql.check_sink(sink, results, findings),
                None => computed::check_sink(&run, sink, results, findings),
            };
            let result = catch_unwind(AssertUnwindSafe(run_check)).unwrap_or_else(|payload| {
                let check = Name(format!("the `whole_input` check of {}", sink.name));
                let message = UserText::from_panic(&*payload);
                let finding = Finding::CheckPanicked { check, message, seed: end.seed };
                findings.report(dataflow.subject_of(sink.id), finding, []);
                Ok(())
            });
            let check = CheckFacts::new(CheckKind::WholeInput, result);
            findings.checks.push(check.with_subject(&sink.name));
        }
    }
}
