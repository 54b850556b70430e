//! Tests that the planner computes relations of literal rows like the reference evaluator,
//! including their order.

use stormglass_api::test_driver::TopologyHarness;
use stormglass_reference_sql::select;
use stormglass_sql_plan::SqlPlan;

const V: &str = "(VALUES (2, 5), (1, 7), (2, 3), (1, 7), (3, CAST(NULL AS INT))) AS v(k, n)";
const W: &str = "(VALUES (4, 'd'), (2, 'b'), (2, 'c')) AS w(k, s)";

#[test]
fn constant_relations_have_the_rows_of_the_reference() {
    let over = "OVER (PARTITION BY k ORDER BY n";
    for query in [
        format!("SELECT DISTINCT k FROM {V} WHERE n > 3 UNION ALL SELECT k FROM {W}"),
        format!("SELECT k, SUM(n), COUNT(DISTINCT n), MAX(n) FROM {V} GROUP BY k"),
        format!("SELECT n, s FROM {V} FULL JOIN {W} ON v.k = w.k"),
        format!("SELECT n FROM {V} WHERE k NOT IN (SELECT k FROM {W})"),
        format!("SELECT k, n FROM {V} ORDER BY n DESC LIMIT 3 OFFSET 1"),
        format!("SELECT k, RANK() {over}), DENSE_RANK() {over}), SUM(n) {over}) FROM {V}"),
        format!("SELECT k, ROW_NUMBER() {over}), LAG(n) {over}) FROM {V}"),
        format!("SELECT k, SUM(n) {over} ROWS BETWEEN 1 PRECEDING AND CURRENT ROW) FROM {V}"),
    ] {
        let script = format!("CREATE TABLE t (x INT); SELECT c.* FROM t CROSS JOIN ({query}) c");
        let topology = SqlPlan::read(&script).unwrap().plan("q").unwrap().build().unwrap();
        let mut harness = TopologyHarness::new(&topology);
        harness.record("t", "1").unwrap();
        let changes = harness.take_published_by("publish");
        let rows: Vec<_> = changes.iter().map(|change| change[1..].to_vec()).collect();
        assert_eq!(rows, select(&[], &query).unwrap().rows, "{query}");
    }
}
