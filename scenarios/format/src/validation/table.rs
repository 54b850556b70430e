//! Checks the settings of the distributed table.

use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::cassandra::model::settings::MAX_NODES;
use stormglass_connectors::cassandra::model::settings::{TableSettings, TimestampSource};
use stormglass_sim::settings::check_range;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{RecoveryMechanism, Role, Scenario};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { table, cluster, .. } = scenario;
    if cluster.table_nodes == 0 {
        let message = "`table` has no effect: there is no distributed table";
        let help = "set `cluster.table-nodes`, or remove it";
        return match *table == TableSettings::default() {
            true => Ok(()),
            false => invalid("table", message, help),
        };
    }
    check_range("cluster.table-nodes", cluster.table_nodes, 1..=MAX_NODES)?;
    check_timestamps(scenario, table, "table")
}

fn check_timestamps(
    scenario: &Scenario,
    table: &TableSettings,
    path: &str,
) -> Result<(), InvalidValue> {
    if table.timestamps == TimestampSource::Clock && !scenario.recovery.uses_acking() {
        let message = "clocks differ: a write that is repeated after a restart can lose against an \
            older one, so that the table is not what the topology computes";
        let help = format!("set {path}.timestamps = \"number\", or recovery = \"acking\"");
        return invalid(format!("{path}.timestamps"), message, help);
    }
    Ok(())
}

/// Whether a component that names no service uses the distributed table.
pub(super) fn is_default_of(scenario: &Scenario, component: &Component) -> bool {
    let writes = matches!(component.kind, ComponentKind::Sink(Delivery::Idempotent))
        && !scenario.recovery.uses_changelogs();
    scenario.cluster.table_nodes > 0 && (writes || component.table != TableAccess::None)
}

/// Checks that each bolt that makes look-ups has a service, and can use it.
pub(super) fn check_bolt_access(
    scenario: &Scenario,
    topology: &Topology,
) -> Result<(), InvalidValue> {
    for bolt in
        topology.components().iter().filter(|component| component.table != TableAccess::None)
    {
        let name = &bolt.name;
        if bolt.service.is_none() {
            let (uses, other) = match bolt.table {
                TableAccess::Updates => ("updates a distributed table", ""),
                _ => ("looks up rows in a table", " or sink.database = true,"),
            };
            let help = format!("set cluster.table-nodes = 3,{other} or `topology.services.{name}`");
            let message = format!("`{name}` {uses}, but the scenario has none");
            return invalid("topology.name", message, help);
        }
        if scenario.recovery == RecoveryMechanism::ActiveReplication {
            let message =
                format!("`{name}` looks up rows: its replicas could get different answers");
            return invalid("recovery", message, "set recovery = \"changelog\" or \"checkpoints\"");
        }
    }
    Ok(())
}

/// Checks the timestamps of named tables, and that some component uses the default one, if there is
/// one.
pub(super) fn check_writers(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    for service in topology.services().iter().filter(|service| service.name != Role::Table.name()) {
        if let Some(table) = service.settings() {
            check_timestamps(scenario, table, &format!("services.{}", service.name))?;
        }
    }
    let (table, path) = (topology.find_service(Role::Table.name()), "cluster.table-nodes");
    if table.is_none() || topology.components().iter().any(|component| component.service == table) {
        Ok(())
    } else if scenario.recovery.uses_changelogs() {
        let message = format!("with \"{}\", sinks publish to topics", scenario.recovery.name());
        invalid(path, message, "remove it, or set recovery = \"checkpoints\"")
    } else {
        let message = "no sink writes to the table: only idempotent sinks do";
        invalid(path, message, "write \"idempotent\" under `topology.sinks`")
    }
}
