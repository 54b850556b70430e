//! Tests that each planted SQL bug fails a run, even if much of the query's result is
//! nondeterministic.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sql_operators::bugs::*;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_verdict::finding::Invariant;

const PROLOGUE: &str = "SET 'table.exec.state.ttl' = '5 s';
    CREATE VIEW tied_and_expiring AS SELECT 98 k, id v FROM t WHERE id < 3
      UNION ALL SELECT 99, 1 FROM t WHERE id IN (0, 47);
    CREATE TABLE totals (k BIGINT, total DOUBLE, PRIMARY KEY (k) NOT ENFORCED)
    WITH ('connector' = 'jdbc', 'table-name' = 'totals');";
const MINI_BATCH: &str = "SET 'table.exec.mini-batch.enabled' = 'true';
    SET 'table.exec.mini-batch.allow-latency' = '3 s'; SET 'table.exec.mini-batch.size' = '3';";

/// Returns an insert that sums the rows of a view as doubles, and ranks the sums with ties.
fn ranked_sums(view: &str, places: u8) -> String {
    format!(
        "INSERT INTO totals SELECT k, total FROM (
           SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY n) place FROM (
             SELECT COALESCE(k, 0) k, COUNT(*) n, SUM(v * 1e-1) total
             FROM (SELECT k, v FROM {view} UNION ALL SELECT * FROM tied_and_expiring)
             GROUP BY k, v))
         WHERE place <= {places}"
    )
}

/// Sets up statements over the views of `sql-operators`, which allows the hazard `ttl`.
fn job(statements: &str) -> Setup {
    let (views, _) = catalog::find("sql-operators").unwrap().split_once("-- Sinks").unwrap();
    let text = format!("{views}{PROLOGUE}\n{statements}\n\"\"\"");
    let scenario = Scenario::parse(&text, "job.toml").unwrap_or_else(|problem| panic!("{problem}"));
    setup(&Arc::new(scenario), 0)
}

#[test]
#[ignore = "slow: 53 runs"]
fn each_bug_is_caught_beside_a_sum_of_doubles_a_tie_and_an_allowed_time_to_live() {
    let view = |name| ranked_sums(name, 1);
    for (statements, bugs) in [
        (view("counts"), &[RETRACTION_IGNORED, EMPTY_GROUP_KEPT, TTL_NOT_RENEWED][..]),
        (MINI_BATCH.to_string() + &view("counts"), &[BATCH_KEEPS_LAST_UPDATE]),
        (view("hops"), &[OLD_SLICE_MERGED, QUIET_WINDOW_SKIPPED]),
        (view("clock_hops"), &[SHARED_ROWS_PURGED]),
        (view("visits"), &[SESSION_START_MOVED]),
        (view("sums_by_time"), &[PEERS_SPLIT]),
        (view("sums_by_value"), &[LATER_FRAMES_STALE]),
        (view("outer_join"), &[LONELY_ROW_KEPT, PADDING_NOT_RESTORED]),
        (view("inner_join"), &[NULL_KEYS_JOINED, EQUAL_ROWS_STORED_ONCE]),
        (view("semi_join"), &[SEMI_MATCH_NOT_COUNTED]),
        (view("window_join"), &[ONE_SIDED_WINDOW_SKIPPED]),
        (view("interval_join"), &[EARLIER_PARTNER_FORGOTTEN]),
        (view("temporal_join"), &[VALID_VERSION_DROPPED]),
        (view("lookup_join"), &[FILTERED_ANSWER_COUNTS]),
        (view("smallest"), &[RANK_FORGETS_OTHERS, DISPLACED_ROW_KEPT, CHAIN_DROPS_DELETES]),
        (view("first_rows"), &[FIRST_ROW_BY_ARRIVAL]),
        (view("last_rows"), &[TIE_KEEPS_OLDER_ROW]),
        (view("rises"), &[MEASURE_IGNORES_VARIABLE]),
        (view("progress"), &[MISSING_WATERMARK_IS_ZERO]),
        (view("chained"), &[SOURCE_CHAIN_SKIPS_ROWS]),
        (view("t") + "; SELECT ts, v FROM t ORDER BY ts, v", &[SORTED_BY_TIME_ONLY]),
        (
            ranked_sums("sums_by_value", 2) + " ON CONFLICT DO DEDUPLICATE",
            &[EARLIER_ROW_NOT_RESTORED],
        ),
        (ranked_sums("t", 2) + " ON CONFLICT DO NOTHING", &[CONFLICT_OVERWRITES]),
    ] {
        let clean = job(&statements);
        let outcome = clean.clone().run();
        assert_passes(&outcome);
        assert!(outcome.results.iter().any(|result| result.open_cells > 0), "{statements}");
        assert!(
            outcome.deviations().any(|rows| rows.hazard().is_some()),
            "no state has expired: {statements}"
        );
        for bug in bugs {
            let outcome = Setup { bugs: vec![*bug], ..clean.clone() }.run();
            let violated = outcome.violations().first().map(|violation| violation.invariant());
            assert_eq!(violated, Some(Invariant::OperatorEqualsSpecification), "{}", bug.name());
        }
    }
}
