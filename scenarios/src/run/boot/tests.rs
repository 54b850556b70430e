use super::*;
use crate::catalog;
use stormglass_generators::DrawScenario;

/// Returns the layout of the reference scenario with these settings.
fn layout_with(settings: &[&str]) -> ClusterLayout {
    ClusterLayout::new(&catalog::load("reference", settings).expect("they fit").drawn(1))
}

#[test]
fn machines_of_a_role_are_dealt_among_the_racks_and_racks_among_the_zones() {
    let settings = [
        "cluster.coordinators=3",
        "cluster.workers=5",
        "cluster.clients=1",
        "cluster.stores=2",
        "cluster.racks=4",
        "cluster.zones=2",
    ];
    let layout = layout_with(&settings);
    let domains = |role| {
        let members = (1..).map_while(|number| layout.node(role, number));
        members.map(|node| layout.rack_and_zone(node.machine)).collect::<Vec<_>>()
    };
    let at = |domains: &[(u16, u16)]| domains.iter().copied().map(Some).collect::<Vec<_>>();
    assert_eq!(domains(Role::Coordinator), at(&[(1, 1), (2, 2), (3, 1)]));
    assert_eq!(domains(Role::Broker), at(&[(1, 1)]));
    assert_eq!(domains(Role::SinkSystem), at(&[(1, 1)]));
    assert_eq!(domains(Role::Store), at(&[(1, 1), (2, 2)]));
    assert_eq!(domains(Role::Supervisor), at(&[(1, 1), (2, 2), (3, 1), (4, 2), (1, 1)]));
    assert_eq!(domains(Role::Worker), domains(Role::Supervisor), "one slot each");
    assert_eq!(domains(Role::Client), [None], "it is no part of the cluster");
    // A second cluster in the same world counts its racks and zones from 1, too.
    let shifted = layout.clone().with_offset(layout.machines().len() as u16);
    let second = shifted.node(Role::Worker, 2).expect("there are five");
    assert_eq!(shifted.rack_and_zone(second.machine), Some((2, 2)));
}

#[test]
fn by_default_there_is_one_rack_for_all() {
    let layout = layout_with(&[]);
    for role in [Role::Coordinator, Role::Broker, Role::Store, Role::SinkSystem, Role::Worker] {
        let node = layout.node(role, 1).expect("there is one");
        assert_eq!(layout.rack_and_zone(node.machine), Some((1, 1)), "{role}");
    }
}
