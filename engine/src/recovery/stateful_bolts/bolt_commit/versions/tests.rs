use stormglass_cluster::model::state_transaction::TransactionPhase;

use super::*;

const COMMITTED: TxState = TxState { txid: Txid(4), phase: TransactionPhase::Committed };

/// Returns initialized versions whose states are numbers and whose inputs are letters.
fn fresh() -> StateVersions<i32, char> {
    let mut versions = StateVersions::restored(1, Some(CheckpointId(9)), COMMITTED);
    assert!(!versions.prepare(Txid(5), CheckpointId(10), &1), "it is not initialised");
    versions.initialise();
    versions
}

#[test]
fn inputs_are_acked_when_the_state_that_holds_them_is_committed() {
    let mut versions = fresh();
    versions.on_executed('a');
    assert!(versions.prepare(Txid(5), CheckpointId(10), &2));
    versions.on_executed('b');
    assert_eq!(versions.commit(Txid(5)), Some(['a'].into()));
    assert!(versions.prepare(Txid(6), CheckpointId(11), &3));
    assert_eq!(versions.commit(Txid(6)), Some(['b'].into()));
    assert_eq!(versions.commit(Txid(7)), None);
}

#[test]
fn a_rollback_forgets_all_that_is_not_committed_and_fails_its_inputs() {
    let (mut versions, mut state) = (fresh(), 2);
    versions.on_executed('a');
    assert!(versions.prepare(Txid(5), CheckpointId(10), &state));
    state = 3;
    versions.on_executed('b');
    let (back, lost) = versions.roll_back(&mut state, false);
    assert_eq!((state, back, &lost[..]), (1, Some(CheckpointId(9)), &['a', 'b'][..]));
}

#[test]
fn a_rollback_goes_back_to_the_newest_committed_state() {
    let (mut versions, mut state) = (fresh(), 2);
    assert!(versions.prepare(Txid(5), CheckpointId(10), &state));
    assert_eq!(versions.commit(Txid(5)), Some([].into()));
    for _ in 0..2 {
        state = 3;
        assert_eq!(versions.roll_back(&mut state, false).0, Some(CheckpointId(10)));
        assert_eq!(state, 2);
    }
}
