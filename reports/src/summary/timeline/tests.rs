//! Tests that the legend is complete, and that every process has a column.

use stormglass_format::scenario::Role;
use stormglass_scenarios::catalog;
use stormglass_verdict::layout::ClusterLayout;

use super::{LEGEND, all_nodes, column_heading};

const SOURCE: &str = include_str!("../timeline.rs");

/// Every symbol that the timeline produces must be in the legend, and must differ from `.`, which
/// marks an empty cell.
#[test]
fn every_sign_is_in_the_legend() {
    let (_, code) = SOURCE.split_once("fn event(").unwrap();
    let (code, _) = code.split_once("\n}\n").unwrap();
    let signs: Vec<char> = code
        .match_indices(", '")
        .filter_map(|(at, _)| code[at + 3..].strip_prefix(|_| true).map(|_| &code[at + 3..]))
        .filter_map(|rest| rest.chars().next().filter(|_| rest[1..].starts_with('\'')))
        .collect();
    assert!(signs.len() > 20, "{signs:?}");
    let legend = LEGEND.join("\n");
    for sign in signs.into_iter().chain(['!', ',']) {
        let explained = legend.match_indices(&format!("{sign}  ")).count();
        assert!(explained >= 1, "`{sign}` is not in the legend");
        assert_ne!(sign, '.', "that is nobody's column");
    }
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
