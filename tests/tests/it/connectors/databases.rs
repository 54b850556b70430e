//! Change data capture: a topology reads the log of a database and maintains a copy of its tables
//! in another database.

use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::finding::Invariant;

/// The database and the copy crash, and each change is applied once.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_copy_of_the_tables_is_kept_up_to_date() {
    let outcome = setup(&scenario("database", &["input.generator.limit=4000"]), 1).run();
    assert_passes(&outcome);
    assert!(outcome.effective_faults() >= 3);
}

/// The checker of the copy does not rely on the topology for the expected rows.
#[test]
fn a_copy_with_other_rows_is_found() {
    let settings = [
        "input.generator.limit=400",
        "fault=[]",
        "services.broker.view=statuses",
        "topology.sinks.statuses=idempotent",
    ];
    let outcome = setup(&scenario("database", &settings), 1).run();
    let violated: Vec<Invariant> =
        outcome.violations().iter().map(|violation| violation.invariant()).collect();
    assert_eq!(violated, [Invariant::ViewEqualsTables]);
}

/// A bolt looks up orders while other orders are written, and the database crashes.
#[test]
fn look_ups_find_what_is_visible() {
    let outcome = setup(&scenario("look-ups", &["input.generator.limit=1000"]), 1).run();
    assert_passes(&outcome);
    assert!(outcome.published["orders"] >= 1_000 && outcome.published["seen"] >= 1_000);
}

#[test]
fn a_database_needs_an_application_and_positions_elsewhere() {
    let text = r#"
        name = "changes"
        topology.name = "order-view"
        services.broker.kind = "debezium"
        [input]
        rate = "100/s"
        generator = { name = "orders", limit = 100 }
    "#;
    let read =
        |settings: &[&str]| Scenario::parse_with(text, "", settings)?.topology(&Default::default());
    assert!(read(&[]).is_ok());
    for (settings, expected) in [
        (&["guarantee=at-least-once", "recovery=acking"][..], "the reader has no committer"),
        (&["input.repeats=1%"], "logs each change once"),
        (&["cluster.brokers=3"], "it is a single process"),
        (&["input.medium=spout"], "no topic is stored in `broker`"),
    ] {
        let wrong = read(settings).unwrap_err().to_string();
        assert!(wrong.contains(expected), "{wrong}");
    }
}
