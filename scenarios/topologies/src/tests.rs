//! Tests of the shipped topologies and their registry.

use stormglass_api::topology::Grouping;
use stormglass_api::value::Value;
use stormglass_sim::settings::{SettingsValue, TreeEntry, TreeNode};

use super::flights::Flight;
use super::*;

#[test]
fn the_shipped_topologies_build() {
    let registry = Registry::default();
    for name in registry.names().filter(|name| *name != "generated") {
        let topology = registry.get(name).unwrap().build().unwrap();
        assert_eq!(topology.name(), name);
        let order_dependent = [
            "accounts",
            "ad-clicks",
            "balances",
            "card-fraud",
            "editor-views",
            "flight-board",
            "machine-load",
            "order-view",
            "page-totals",
            "page-views",
            "visitors",
            "word-initials",
            "word-lookup",
        ];
        assert_eq!(topology.is_commutative(), !order_dependent.contains(&name), "{name}");
    }
    let flights = registry.get("flight-delays").unwrap().build().unwrap();
    assert_eq!(flights.tasks(), 19);
    let by_route = flights.find("by-route").unwrap();
    assert!(matches!(&by_route.inputs[0].grouping, Grouping::Fields(at) if *at == [0, 1]));
    assert_eq!(registry.get("word-count").unwrap().build().unwrap().tasks(), 8);
}

/// `compare` reads the state of `count`, and `initials` sums the values that `compare` writes.
#[test]
fn a_bolt_uses_the_state_of_others() {
    use stormglass_api::test_driver::TopologyHarness;

    let mut harness = TopologyHarness::new(&initials::topology().build().unwrap());
    for word in ["bolt", "batch", "bolt"] {
        harness.record("words", word).unwrap();
    }
    let published = harness.take_published();
    let values_of = |key: &str| -> Vec<i64> {
        let rows = published.iter().filter(|row| row[0] == key.into());
        rows.filter_map(|row| row[1].as_int()).collect()
    };
    // Each word is compared twice, the first time before or after it is counted.
    assert_eq!((values_of("batch").last(), values_of("bolt").last()), (Some(&1), Some(&2)));
    assert_eq!((values_of("bolt").len(), values_of("b")), (4, vec![1, 2, 3]));
}

/// A generated transaction touches each row at most once, and updates or deletes only existing
/// rows.
#[test]
fn orders_change_as_rows_of_a_table_do() {
    use std::collections::BTreeSet;

    use stormglass_api::ids::{Partition, Root};
    use stormglass_connectors::postgres::model::record::ChangeRecord;

    let (mut existing, mut removed, mut transaction) = (BTreeSet::new(), 0, (0, BTreeSet::new()));
    for offset in 0..2_000 {
        let text = orders::generate(7, Root::new(Partition(1), offset)).unwrap();
        let change = ChangeRecord::parse(&text).unwrap();
        assert_eq!(change.to_string(), text);
        if change.transaction != transaction.0 {
            assert!(change.transaction > transaction.0 || offset == 0);
            transaction = (change.transaction, BTreeSet::new());
        }
        let (old, new) = (change.old_key, change.row.first().cloned());
        let row = old.clone().or(new.clone()).unwrap();
        assert!(transaction.1.insert(row.clone()), "{text}");
        assert_eq!(existing.contains(&row), change.kind.name() != "insert", "{text}");
        removed += u32::from(old.is_some_and(|old| existing.remove(&old)));
        existing.extend(new);
    }
    assert!(existing.len() > 50 && removed > 500, "{} {removed}", existing.len());
}

#[test]
fn a_row_is_read_strictly() {
    let early = Flight { origin: "FLL".into(), destination: "ISP".into(), delay: -5 };
    assert_eq!(Flight::parse("2001-01-31T16:40,FLL,ISP,-5,1093"), Ok(early));
    for (row, reason) in [
        ("", "fewer than 5 columns"),
        ("2001-01-31T16:40,FLL,ISP,-5", "fewer than 5 columns"),
        ("2001-01-31T16:40,FLL,ISP,-5,1093,", "more than 5 columns"),
        ("2001-13-31T16:40,FLL,ISP,-5,1093", "the departure is not a date and time"),
        ("2001-01-31 16:40,FLL,ISP,-5,1093", "the departure is not a date and time"),
        ("2001-01-31T16:40,fll,ISP,-5,1093", "an airport is not three capital letters"),
        ("2001-01-31T16:40,FLL,,-5,1093", "an airport is not three capital letters"),
        ("2001-01-31T16:40,FLL,ISP,,1093", "the delay is not a number"),
        ("2001-01-31T16:40,FLL,ISP,+5,1093", "the delay is not a number"),
        ("2001-01-31T16:40,FLL,ISP,--5,1093", "the delay is not a number"),
        ("2001-01-31T16:40,FLL,ISP,5000000,1093", "the delay is not a number"),
        ("2001-01-31T16:40,FLL,ISP,NA,1093", "the delay is not a number"),
        ("2001-01-31T16:40,FLL,ISP,5,-1", "the distance is not a number"),
    ] {
        assert_eq!(Flight::parse(row), Err(reason), "{row}");
    }
}

#[test]
fn a_topic_keeps_values_and_their_types() {
    let list = Value::List(Arc::new(vec![Value::Int(1), "a".into()]));
    let values = [
        Value::Null,
        true.into(),
        "true".into(),
        (-5).into(),
        "-5".into(),
        5.0.into(),
        "".into(),
        "say \"yes\", or no".into(),
        "inf".into(),
        Value::Bytes(Arc::from(&b"a,b"[..])),
        list,
        "0x".into(),
        "home".into(),
    ];
    assert_eq!(topic::read(&topic::write(&values)).unwrap(), values);
    assert_eq!(topic::read("\"a"), Err("a double quote is missing"));
    assert_eq!(topic::read("\"a\"b"), Err("a comma is missing after a double quote"));
}

#[test]
fn shipped_settings_are_read_as_they_are_documented() {
    let registry = crate::Registry::default();
    let inline =
        schemars::generate::SchemaSettings::default().with(|all| all.inline_subschemas = true);
    let mut generator = inline.into_generator();
    // The components of `generated` have no default.
    for name in registry.names().filter(|name| *name != "generated") {
        let Some(schema) = registry.settings(name, &mut generator) else { continue };
        let keys = schema.get("properties").unwrap().as_object().unwrap().iter();
        let defaults = keys.map(|(key, property)| TreeEntry::new(key, property["default"].write()));
        let result = registry.make(name, &TreeNode::table(defaults.collect())).unwrap();
        assert_eq!(result.err(), None, "{name}");
    }
}
