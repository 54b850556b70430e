//! Micro-batches that add to tables: the guarantee of each combination of spout kind and state
//! kind.

use stormglass_scenarios::outcome::RunOutcome;
use stormglass_tests::runs::{assert_passes, scenario, setup};

const KINDS: [&str; 3] = ["transactional", "opaque", "plain"];
const PIPELINED: &str = "checkpoint={ interval = '30ms', timeout = '1s', max-concurrent = 4 }";
/// The workers crash after sums are written, and before their checkpoint completes.
const CRASH: &str = "fault=[{ on = { event = 'checkpoint-acked', nth = '20..40' }, \
    crash.who = 'worker' }]";

fn run(settings: &[&str], seed: u64) -> RunOutcome {
    let small = ["input.words.count=300", "input.rate=100/s", CRASH];
    setup(&scenario("batches", &[&small, settings].concat()), seed).run()
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_three_of_the_nine_pairs_are_exactly_once_and_the_others_break_that_claim() {
    for schedule in ["checkpoint.max-concurrent=1", PIPELINED] {
        for (spout, state) in KINDS.iter().flat_map(|spout| KINDS.map(|state| (*spout, state))) {
            let kinds = format!("micro-batches={{ spout = '{spout}', state = '{state}' }}");
            let mut outcomes = (0..8).map(|seed| run(&[&kinds, schedule], seed));
            let violated = match (spout, state) {
                ("plain", _) | (_, "plain") => "no-duplicate",
                ("opaque", "transactional") => "no-loss",
                _ => {
                    outcomes.take(3).for_each(|outcome| assert_passes(&outcome));
                    continue;
                }
            };
            let violates = |outcome: RunOutcome| {
                outcome
                    .violations()
                    .iter()
                    .any(|violation| violation.finding.invariant().name() == violated)
            };
            assert!(outcomes.any(violates), "{spout}, {state}, {schedule}");
        }
    }
}

#[test]
fn batches_in_flight_are_repeated_after_a_timeout_and_by_a_new_leader() {
    let timeout = "fault=[{ at = '40%', pause = { who = 'store', for = '1500ms' } }]";
    let transfer = "operation=[{ at = '50%', transfer = {} }]";
    for cause in [timeout, transfer] {
        let outcome = run(&[PIPELINED, "cluster.coordinators=3", "fault=[]", cause], 0);
        assert_passes(&outcome);
    }
}

#[test]
fn plain_and_idempotent_sinks_write_a_batch_only_at_its_commit() {
    for delivery in ["plain", "idempotent"] {
        let sink = format!("topology.sinks.totals={delivery}");
        let persists = "micro-batches={ state = 'opaque', partition-persist = true }";
        assert_passes(&run(&[PIPELINED, &sink, persists, "guarantee=at-least-once"], 0));
    }
}
