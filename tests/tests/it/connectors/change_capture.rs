//! Change data capture with Debezium: SQL reads its events, and the checker names each kind of lost
//! change.

use std::sync::Arc;

use stormglass_format::plan::Plan;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::assert_passes;
use stormglass_topologies::Registry;

const SCENARIO: &str = r#"
name = "orders"
input = { rate = "4/s", partitions = 1, service = "shop", csv.file = "statements.csv" }
services.shop = { kind = "debezium", snapshot-at = "25%" }
checkpoint.interval = "300ms"
fault = [{ at = "70%", crash = { who = "shop", down = "200ms" } }]

[topology]
name = "orders"
sql = """
CREATE TABLE orders (id INT, status STRING, amount INT);
SELECT status, SUM(amount) AS amount FROM orders GROUP BY status
"""
"#;

const STATEMENTS: &str = "record
1,insert,,1,open,10
2,insert,,2,open,20
3,delete,1
4,update,,2,paid,20
5,insert,,3,open,30
6,update,3,4,paid,35
7,insert,,5,open,50
8,insert,,6,open,60";

fn setup(settings: &[&str], statements: &'static str) -> Result<Setup, Diagnostic> {
    let scenario = Arc::new(Scenario::parse_with(SCENARIO, "orders.toml", settings)?);
    Setup::new(&scenario, &Registry::default(), &|_| Ok(InputFile::from_text(statements)), 1)
}

#[test]
fn sql_reads_a_snapshot_and_then_the_changes() {
    let setup = setup(&[], STATEMENTS).unwrap();
    let first = setup.log.partitions[0].record(0).unwrap();
    assert_eq!(
        first.text,
        r#"{"before":null,"after":{"id":1,"status":"open","amount":10},"op":"r"}"#
    );
    assert_eq!(first.key(), Some(&br#"{"id":1}"#[..]));
    let outcome = setup.recording(|record| record.rows = RowRecording::All).run();
    assert_passes(&outcome);
    assert_eq!(table(&outcome), [r#"["open", 110]"#, r#"["paid", 55]"#]);
}

fn table(outcome: &RunOutcome) -> Vec<String> {
    let rows = outcome.rows_of("publish").unwrap().table();
    rows.iter().map(|row| format!("{:?}", row.values)).collect()
}

/// Runs a scenario that must pass, and returns the result of its query.
fn result(text: &str, settings: &[&str]) -> Vec<String> {
    let scenario = Arc::new(Scenario::parse_with(text, "orders.toml", settings).unwrap());
    let payments = "id,paid\n1,10\n2,20\n3,30\n4,35";
    let file = |name: &str| if name.ends_with("payments.csv") { payments } else { STATEMENTS };
    let setup = Setup::new(
        &scenario,
        &Registry::default(),
        &|name| Ok(InputFile::from_text(file(name))),
        1,
    );
    let outcome = setup.unwrap().recording(|record| record.rows = RowRecording::All).run();
    assert_passes(&outcome);
    table(&outcome)
}

#[test]
fn sql_reads_a_database_as_the_broker() {
    let text = SCENARIO
        .replace(r#"service = "shop""#, r#"medium = "topic""#)
        .replace("services.shop", "services.broker")
        .replace(r#"who = "shop""#, r#"who = "broker""#);
    assert_eq!(result(&text, &[]), [r#"["open", 110]"#, r#"["paid", 55]"#]);
}

#[test]
fn a_log_is_joined_with_the_changes_of_a_database() {
    let settings = [
        "topics.payments={ rate = '2/s', partitions = 1, medium = 'topic', \
         csv.file = 'payments.csv' }",
        "topology.sql=\"CREATE TABLE orders (id INT, status STRING, amount INT); \
         CREATE TABLE payments (id INT, paid INT) WITH ('topic' = 'payments'); \
         SELECT o.id, o.status, p.paid FROM orders o JOIN payments p ON o.id = p.id\"",
    ];
    assert_eq!(result(SCENARIO, &settings), [r#"[2, "paid", 20]"#, r#"[4, "paid", 35]"#]);
}

/// The crash comes while each fault is in progress or waits for its key change.
#[test]
fn each_loss_is_named() {
    for (fault, row, cause) in [
        ("repeat-snapshot = { who = 'shop', down = '700ms' }", "row 1 of", "repeated its snapshot"),
        ("cut-key-change.who = 'shop'", "row 4 of", "cut a key change in two"),
        ("restore-offsets = { who = 'shop', age = '700ms' }", "row 1 of", "the slot had passed"),
    ] {
        for crash in ["", "{ at = '55%', crash = { who = 'shop', down = '100ms' } }"] {
            let faults = format!("fault=[{{ at = '20%', {fault} }}, {crash}]");
            let setup = setup(&[&faults], STATEMENTS).unwrap();
            assert_eq!(Plan::from_json(&setup.plan.to_json(), "").as_ref(), Ok(&setup.plan));
            let outcome = setup.run();
            let found = format!("{:?}", outcome.inconclusive_reason());
            assert!(found.contains(row) && found.contains(cause), "{faults}: {found}");
            assert!(outcome.is_outside_model(), "{faults}: {found}");
            assert!(outcome.faults[0].took_effect, "{faults}");
        }
    }
}

#[test]
fn a_fault_that_would_lose_no_change_has_no_effect() {
    let inserts = "record\n1,insert,,1,open,1\n2,insert,,2,open,2\n3,insert,,3,open,3\n\
        4,insert,,4,open,4";
    for fault in ["repeat-snapshot = { who = 'shop', down = '1s' }", "cut-key-change.who = 'shop'"]
    {
        let faults = format!("fault=[{{ at = '20%', {fault} }}]");
        let outcome = setup(&[&faults], inserts).unwrap().run();
        assert!(outcome.violations().is_empty(), "{:?}", outcome.findings);
        assert!(!outcome.faults[0].took_effect, "{fault}");
    }
}

#[test]
fn invalid_settings_are_refused_before_the_run() {
    for (settings, statements, expected) in [
        (&[][..], "record\n1,delete,7", "`1,delete,7` finds no row"),
        (&[], "record\n1,insert,,7,open", "write one for each of id, status, amount"),
        (&[], "record\n7,open,10", "`7,open,10` is not a statement"),
        (
            &["fault=[{ at = '20%', cut-key-change.who = 'broker' }]"],
            STATEMENTS,
            "is not a database",
        ),
        (&["input.partitions=2"], STATEMENTS, "one table"),
    ] {
        let refusal = setup(settings, statements).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
    }
}
