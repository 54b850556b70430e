//! Tests of the checker of local recovery.

use stormglass_api::ids::{Attempt, CheckpointId, Generation, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_format::scenario::StateBackend;
use stormglass_sim::fault::Fault;
use stormglass_verdict::finding::{Invariant, Witness};

use super::{History, STORE, WORKER, start_with};
use crate::checkers::checker::Checker;
use crate::checkers::tests::with_scenario;

/// Tasks are numbered in the order of names, so this one belongs to `count`.
const KEYED_TASK: TaskId = TaskId(1);

fn observe(history: &mut History, observation: Observation) {
    let witness = Witness { at: history.now, node: WORKER, observation };
    let checkers = &mut history.checkers;
    checkers.common.local_recovery.on_observation(&mut checkers.findings.begin_event(witness));
}

/// Whether a task may download its last snapshot after this fault.
fn may_download(backend: StateBackend, fault: &Fault) -> bool {
    let mut history =
        start_with(|run| with_scenario(run, |scenario| scenario.state.backend = backend));
    let (task, checkpoint) = (KEYED_TASK, CheckpointId(1));
    let (taken_in, generation) = (Generation(1), Generation(2));
    observe(&mut history, Observation::Cut { task, generation: taken_in, checkpoint });
    history.checkers.on_fault_step(fault);
    let download = Detail::DownloadBegan { task, generation, checkpoint, taken_in };
    history.checkers.on_detail(WORKER, &download);
    let (attempt, checkpoint) = (Attempt(2), Some(checkpoint));
    observe(&mut history, Observation::Restored { task, generation, attempt, checkpoint });
    !history.violated().contains(&Invariant::LocalRecovery)
}

#[test]
fn only_harm_to_the_local_store_excuses_a_download() {
    let machine = WORKER.machine;
    assert!(may_download(StateBackend::File, &Fault::Crash { node: WORKER }));
    assert!(!may_download(StateBackend::Log, &Fault::Crash { node: WORKER }));
    assert!(may_download(StateBackend::Log, &Fault::CrashMachine { machine }));
    assert!(!may_download(StateBackend::Embedded, &Fault::CrashMachine { machine }));
    assert!(may_download(StateBackend::Embedded, &Fault::WipeDisk { machine }));
    assert!(!may_download(StateBackend::Embedded, &Fault::WipeDisk { machine: STORE.machine }));
}
