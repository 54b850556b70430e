//! Tests that operators agree with their references on inputs that are long enough to split their
//! state into several pages.

use stormglass_api::component::Record;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::topology::{ReadPartition, TableChecksum};
use stormglass_api::value::{Value, fingerprint};
use stormglass_audit::auditor::SharedAuditor;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::schedule::visible_table;
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_reference_sql::with_reference;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::SqlPlan;

const ROWS: i64 = 6_000;

/// Runs a query over rows with distinct times. With `is_late`, the watermark passes a few of them.
/// Otherwise one row near the end is very old, but on time.
fn check(query: &str, is_late: bool) {
    let table = "CREATE TABLE t (k INT, v INT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
        WATERMARK FOR ts AS ts)";
    let plan = SqlPlan::read(&format!("{table}; {query}")).unwrap();
    let topology = plan.plan("long").map(with_reference).unwrap().build().unwrap();
    let (mut harness, mut records) = (TopologyHarness::new(&topology), Vec::new());
    let auditor = SharedAuditor::attach(&mut harness, stormglass_audit_sql::specification);
    for n in 0..ROWS {
        let delay = match is_late {
            true if n % 97 == 0 => 15_001,
            false if n == ROWS - 300 => 99 * n + 1,
            _ => 0,
        };
        let text = format!("{},{},{}", n * n % 211, n * 31 % 17, 100_000 + 100 * (n ^ 5) - delay);
        harness.record("t", &text).unwrap();
        if is_late && n % 20 == 0 {
            harness.watermark("t", 99_000 + 100 * n).unwrap();
        }
        records.push(Record::new(Instant::ZERO, text));
    }
    harness.watermark("t", END).unwrap();
    assert!(auditor.get().violation().is_none(), "{query}, late: {is_late}");
    let published = visible_table(&harness.take_published(), None);
    assert!(!published.is_empty(), "{query}");
    if !is_late {
        let (oracle, input) =
            (JobOracle::of(&topology).unwrap(), [ReadPartition::only("t", records)]);
        let batch_result =
            oracle.sinks[0].query.batch_result_of_run(&input, ReadOrder::ByPartition).unwrap();
        assert_eq!(batch_result.difference(&published), [].into(), "{query}");
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn long_inputs_change_no_result() {
    let tumble = "TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND))";
    let hop = "TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '4' SECOND, INTERVAL '20' SECOND))";
    let grouped = |from| {
        format!(
            "SELECT k, window_end, MAX(v), COUNT(DISTINCT v) FROM {from}
             GROUP BY k, window_start, window_end"
        )
    };
    let over = |calls, frame| {
        format!("SELECT k, {calls} FROM t WINDOW w AS (PARTITION BY k ORDER BY ts {frame})")
    };
    let ranked = format!(
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER
           (PARTITION BY window_start, window_end, k ORDER BY v) n FROM {tumble}) WHERE n = 1"
    );
    let joined = "SELECT a.ms, b.ms FROM t a FULL JOIN t b ON a.k = b.k AND a.v < b.v
        AND b.ts BETWEEN a.ts - INTERVAL '9' SECOND AND a.ts + INTERVAL '3' SECOND";
    for query in [
        &grouped(tumble),
        &grouped(hop),
        &over("AVG(v) OVER w, MIN(v) OVER w", "ROWS BETWEEN 3 PRECEDING AND CURRENT ROW"),
        &over("SUM(v) OVER w", "RANGE BETWEEN INTERVAL '1' MINUTE PRECEDING AND CURRENT ROW"),
        &over("SUM(v) OVER w, LAG(v, 2) OVER w, RANK() OVER w", ""),
        &ranked,
        joined,
    ] {
        check(query, false);
        check(query, true);
    }
}

#[test]
fn rankings_find_their_rows_among_many_ties() {
    for (total, order) in [("SUM(v / 8)", "DESC"), ("SUM(v / 8)", "ASC"), ("MIN(v)", "ASC")] {
        let query = format!(
            "SELECT total FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY total {order}) n
               FROM (SELECT MOD(ms, 1999) id, {total} total FROM t GROUP BY MOD(ms, 1999)))
             WHERE n <= 70"
        );
        check(&query, false);
    }
}

/// The model is one list, in which a new row goes behind its ties.
#[test]
fn a_ranking_keeps_ties_in_the_order_of_arrival() {
    for (id, total, order) in [
        ("k", "COUNT(*)", "ASC"),
        ("MOD(k, 3)", "COUNT(*)", "ASC"),
        ("k", "SUM(v)", "DESC"),
        ("k", "MIN(v)", "ASC"),
    ] {
        let groups = format!("SELECT {id} id, {total} total FROM t GROUP BY k");
        let top = format!(
            "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY total {order}) n
               FROM ({groups})) WHERE n <= 5"
        );
        let topologies = [&groups, &top].map(|query| {
            let plan = SqlPlan::read(&format!("CREATE TABLE t (k INT, v INT); {query}")).unwrap();
            plan.plan("ties").map(with_reference).unwrap().build().unwrap()
        });
        let mut harnesses = topologies.each_ref().map(TopologyHarness::new);
        let (mut model, mut published) = (Vec::<Vec<Value>>::new(), TableChecksum::default());
        let rank = |row: &[Value]| {
            row[1].as_int().map(|number| if order == "ASC" { number } else { -number })
        };
        for n in 0..3_000 {
            let value = if n % 7 == 0 { String::new() } else { (n * n % 5 - 2).to_string() };
            let [changes, ranked] = harnesses.each_mut().map(|harness| {
                harness.record("t", &format!("{},{value}", (n * 37 + n % 3) % 400)).unwrap();
                harness.take_published()
            });
            for (copies, row) in changes.iter().map(|tuple| RowKind::count(tuple)) {
                // A null is the smallest value.
                let key = |row: &[Value]| (order == "DESC" && row[1] == Value::Null, rank(row));
                match copies {
                    1 => model
                        .insert(model.partition_point(|other| key(other) <= key(row)), row.into()),
                    _ => drop(model.remove(model.iter().position(|other| other == row).unwrap())),
                }
            }
            for (copies, row) in ranked.iter().map(|tuple| RowKind::count(tuple)) {
                published.add(copies, fingerprint(row));
            }
            let mut expected = TableChecksum::default();
            for (row, number) in model.iter().zip(1..=5) {
                expected.add(1, fingerprint(&[&row[..], &[Value::Int(number)]].concat()));
            }
            assert_eq!(published, expected, "{top} after {n}");
        }
    }
}
