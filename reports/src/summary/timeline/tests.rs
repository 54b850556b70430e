//! Tests that the marks are distinct, and that every process has a column.

use std::collections::BTreeSet;

use stormglass_format::scenario::Role;
use stormglass_scenarios::catalog;
use stormglass_verdict::layout::ClusterLayout;

use super::{MEANING_WIDTH, all_nodes, column_heading};

const SOURCE: &str = include_str!("../timeline.rs");

/// A symbol must have one meaning, and must differ from `.`, which marks an empty cell.
#[test]
fn marks_are_distinct_and_fit_the_legend() {
    let mut symbols = BTreeSet::from(['.', '✗']);
    for mark in SOURCE.split("Mark(\"").skip(1) {
        let (_, rest) = mark.split_once('\'').unwrap();
        let meaning = rest.split('"').nth(1).unwrap();
        assert!(symbols.insert(rest.chars().next().unwrap()), "{meaning}");
        assert!(meaning.len() <= MEANING_WIDTH, "{meaning}");
    }
    assert!(symbols.len() > 25, "{symbols:?}");
}

#[test]
fn every_role_has_its_column() {
    let mut scenario = catalog::load("queries", &[] as &[&str]).unwrap();
    scenario.cluster.coordinators.min = scenario.cluster.coordinators.max;
    scenario.cluster.clients = 2;
    let places = ClusterLayout::new(&scenario);
    let columns = all_nodes(&places);
    for role in Role::ALL {
        if let Some(node) = places.node(*role, 1) {
            assert!(columns.contains(&node), "{role:?}");
            assert!(!column_heading(&places, node).contains(':'), "{role:?}");
        }
    }
    assert!(places.node(Role::QueryClient, 1).is_some());
}
