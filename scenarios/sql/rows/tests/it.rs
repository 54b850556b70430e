//! Tests that queries produce output from the generated rows.

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_generated_rows::GeneratedTable;
use stormglass_generated_rows::generate;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{Script, ScriptOptions};

const COUNT: usize = 240;

const TABLES: &str = "
CREATE TABLE orders (
  id BIGINT, customer STRING, amount DECIMAL(10, 2), status STRING, note STRING, millis BIGINT,
  tags MAP<STRING, STRING>, items ARRAY<ROW<sku STRING, n INT>>, placed TIMESTAMP(3),
  WATERMARK FOR placed AS placed - INTERVAL '5' SECOND
) WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json');
CREATE TABLE payments (
  order_id INT, payer STRING, at_text STRING, paid AS TO_TIMESTAMP(at_text, 'dd/MM/yyyy HH:mm:ss'),
  WATERMARK FOR paid AS paid
) WITH ('connector' = 'kafka', 'topic' = 'payments', 'format' = 'csv');
CREATE TABLE customers (name STRING PRIMARY KEY NOT ENFORCED, tier INT)
WITH ('connector' = 'upsert-kafka', 'topic' = 'c', 'key.format' = 'raw', 'value.format' = 'json');
CREATE TABLE stock (sku STRING PRIMARY KEY NOT ENFORCED, n INT) WITH ('connector' = 'mysql-cdc');
CREATE TABLE dice (n INT, eyes INT) WITH (
  'connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '11',
  'fields.n.end' = '30', 'fields.eyes.min' = '1', 'fields.eyes.max' = '6');
CREATE TABLE logs (line STRING, size INT) WITH (
  'connector' = 'faker', 'fields.line.expression' = '#{regexify ''(GET|PUT){1}''} /#{Name.name}',
  'fields.size.expression' = '#{number.numberBetween ''500'',''600''}');";

fn script(query: &str) -> Script {
    Script::parse(&format!("{TABLES}{query}"), &ScriptOptions::default()).expect(query)
}

/// Returns the kinds of the published changes.
fn run(query: &str, seed: u64) -> Vec<String> {
    run_on(query, &generate(&script(query), seed, COUNT).unwrap())
}

fn run_on(query: &str, tables: &[GeneratedTable]) -> Vec<String> {
    let script = script(query);
    let mut harness = TopologyHarness::new(&script.plan("test").unwrap().build().unwrap());
    for GeneratedTable { table, records } in tables {
        for (position, generated) in records.iter().enumerate() {
            let mut record = Record::from_value(Instant::ZERO, generated.value.as_deref());
            if let Some(key) = &generated.key {
                record = record.with_key(key);
            }
            harness.record_at(table, Root(position as u64), &record).expect(query);
        }
    }
    tables.iter().for_each(|event| harness.watermark(&event.table, i64::MAX).unwrap());
    harness.processing_time(1).unwrap();
    harness.take_published().iter().map(|row| row[0].to_string()).collect()
}

#[test]
fn conditions_pass_and_fail() {
    for condition in [
        "status = 'PAID' AND amount BETWEEN 5000 AND 5001 AND id IN (7000, 8000)",
        "note IS NULL",
        "note LIKE 'gift\\_%x' ESCAPE '\\' AND REGEXP(status, '^[A-C]{3}-\\d+$')",
        "CAST(note AS INT) > 9000",
        "MOD(id, 123) = 0",
        "JSON_VALUE(note, '$.a[1].b') = 'x' AND SPLIT_INDEX(status, '|', 2) = 'y'",
        "tags['source'] = 'app' AND items[1].n > 700",
        "placed > TIMESTAMP '2031-05-01 00:00:00'",
    ] {
        for seed in 0..3 {
            let passed = run(&format!("SELECT id FROM orders WHERE {condition}"), seed).len();
            assert!((COUNT / 4..COUNT * 9 / 10).contains(&passed), "{passed}: {condition}");
        }
    }
}

#[test]
fn queries_publish_rows() {
    let windows = |table: &str, time: &str| {
        format!("SELECT COUNT(*) FROM {table} GROUP BY TUMBLE({time}, INTERVAL '1' HOUR)")
    };
    let joined = "SELECT id FROM orders JOIN payments ON id = order_id AND customer = payer";
    for (query, expected) in [
        (windows("orders", "placed"), 8..=9),
        (windows("payments", "paid"), 8..=9),
        (joined.into(), COUNT / 2..=COUNT * 4),
        (format!("{joined} AND paid BETWEEN placed AND placed + INTERVAL '1' DAY"), 50..=COUNT * 3),
        (
            "SELECT COUNT(*) FROM orders GROUP BY SESSION(placed, INTERVAL '1' MINUTE)".into(),
            6..=12,
        ),
        ("SELECT 1 FROM orders WHERE YEAR(TO_TIMESTAMP_LTZ(millis, 3)) > 2000".into(), 200..=COUNT),
        ("SELECT 1 FROM payments WHERE U&'\\0041' = 'A'".into(), COUNT..=COUNT),
        (
            "SELECT d.eyes FROM (SELECT CAST(ROW(n) AS ROW<eyes INT>) AS r FROM dice) d".into(),
            20..=20,
        ),
        (
            "SELECT t FROM (SELECT n, PROCTIME() AS p FROM dice) MATCH_RECOGNIZE (ORDER BY p
             MEASURES FIRST(A.p) AS t, LAST(A.n) AS m AFTER MATCH SKIP PAST LAST ROW
             PATTERN (A{2}) DEFINE A AS n > 0) WHERE t IS NOT NULL AND MOD(m, 2) = 0"
                .into(),
            10..=10,
        ),
        ("SELECT n FROM dice WHERE n BETWEEN 11 AND 30 AND eyes BETWEEN 1 AND 6".into(), 20..=20),
        ("SELECT 1 FROM logs WHERE line LIKE 'GET /%' AND size / 100 = 5".into(), 80..=160),
    ] {
        let published = run(&query, 1).len();
        assert!(expected.contains(&published), "{published}: {query}");
    }
}

#[test]
fn tables_with_changes_get_updates_and_deletes() {
    for table in ["customers", "stock"] {
        let kinds = run(&format!("SELECT * FROM {table}"), 1);
        for kind in ["+I", "-U", "+U", "-D"] {
            assert!(kinds.iter().any(|other| other.contains(kind)), "{table} has no {kind}");
        }
    }
}

#[test]
fn the_seed_decides() {
    let generate = |seed| generate(&script("SELECT * FROM orders"), seed, 20).unwrap();
    assert_eq!(generate(1), generate(1));
    assert_ne!(generate(1), generate(2));
}

#[test]
fn each_kind_of_sort_key_has_ties() {
    for (table, partition, order) in [
        ("orders", "customer", "placed"),
        ("orders", "id", "amount"),
        ("orders", "id", "millis + 1"),
        ("payments", "order_id", "paid"),
    ] {
        let ranked = script(&format!(
            "SELECT p FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY p ORDER BY o) n
               FROM (SELECT {partition} p, {order} o FROM {table})) WHERE n = 1"
        ));
        let distinct = format!("SELECT DISTINCT {partition}, {order} FROM {table}");
        let ties = COUNT - run_on(&distinct, &generate(&ranked, 1, COUNT).unwrap()).len();
        assert!(ties >= COUNT / 10, "{ties} ties in {order}");
    }
}
