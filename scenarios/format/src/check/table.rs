//! Checks the settings of the distributed table.

use stormglass_engine::api::stream::TableAccess;
use stormglass_engine::api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_engine::connectors::cassandra::model::settings::{TableSettings, TimestampSource};
use stormglass_sim::time::Span;

use crate::problem::{InvalidValue, invalid, require_positive};
use crate::scenario::{RecoveryMechanism, Scenario};

/// Maximum number of table nodes. Every node stores all rows and receives every request.
const MAX_NODES: u16 = 15;

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { table, cluster, recovery, .. } = scenario;
    if cluster.table_nodes == 0 {
        let message = "`table` has no effect: there is no distributed table";
        let help = "set `cluster.table-nodes`, or remove it";
        return match *table == TableSettings::default() {
            true => Ok(()),
            false => invalid("table", message, help),
        };
    }
    if cluster.table_nodes > MAX_NODES {
        let message = format!("{} nodes are too many", cluster.table_nodes);
        return invalid("cluster.table-nodes", message, format!("write at most {MAX_NODES}"));
    }
    let spans =
        [("table.timeout", table.timeout), ("table.repair-interval", table.repair_interval)];
    require_positive(&spans, "500ms")?;
    if table.time_to_live.is_some_and(|lasts| lasts < Span::secs(1)) {
        let message = "rows expire after whole seconds";
        return invalid("table.time-to-live", message, "write at least 1s, or remove it");
    }
    if table.timestamps == TimestampSource::Clock && !recovery.uses_acking() {
        let message = "clocks differ: a write that is repeated after a restart can lose against an \
            older one, so that the table is not what the topology computes";
        let help = "set table.timestamps = \"number\", or recovery = \"acking\"";
        return invalid("table.timestamps", message, help);
    }
    Ok(())
}

/// Checks that the scenario provides the table access that each bolt needs.
pub(super) fn check_bolt_access(
    scenario: &Scenario,
    topology: &Topology,
) -> Result<(), InvalidValue> {
    let offered = match (scenario.cluster.table_nodes, scenario.sink.database) {
        (0, false) => TableAccess::None,
        (0, true) => TableAccess::LookUps,
        _ => TableAccess::Updates,
    };
    let Some(bolt) = topology.components().iter().find(|bolt| bolt.table > offered) else {
        return Ok(());
    };
    let (uses, help) = match bolt.table {
        TableAccess::Updates => ("updates a distributed table", "set cluster.table-nodes = 3"),
        _ => ("looks up rows in a table", "set cluster.table-nodes = 3, or sink.database = true"),
    };
    invalid("topology.name", format!("`{}` {uses}, but the scenario has none", bolt.name), help)
}

/// Checks that some sink writes to the distributed table, if there is one.
pub(super) fn check_writers(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    let writes = |of: &Component| matches!(of.kind, ComponentKind::Sink(Delivery::Idempotent));
    let topic_mechanisms = [RecoveryMechanism::Changelog, RecoveryMechanism::ActiveReplication];
    let path = "cluster.table-nodes";
    if scenario.cluster.table_nodes == 0 {
        Ok(())
    } else if topic_mechanisms.contains(&scenario.recovery) {
        let message = format!("with \"{}\", sinks publish to topics", scenario.recovery.name());
        invalid(path, message, "remove it, or set recovery = \"checkpoints\"")
    } else if !topology.components().iter().any(writes) {
        let message = "no sink writes to the table: only idempotent sinks do";
        invalid(path, message, "write \"idempotent\" under `topology.sinks`")
    } else {
        Ok(())
    }
}
