//! Checks what a distributed table needs.

use stormglass_engine::api::stream::TableAccess;
use stormglass_engine::api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_engine::connectors::cassandra::model::settings::{TableSettings, TimestampSource};
use stormglass_sim::time::Span;

use crate::problem::{Wrong, positive, wrong};
use crate::scenario::{RecoveryMechanism, Scenario};

/// Maximum number of nodes. Each has all rows, and is asked for each request.
const MOST_NODES: u16 = 15;

pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let Scenario { table, cluster, recovery, .. } = scenario;
    if cluster.table_nodes == 0 {
        let message = "`table` has no effect: there is no distributed table";
        let help = "set `cluster.table-nodes`, or remove it";
        return match *table == TableSettings::default() {
            true => Ok(()),
            false => wrong("table", message, help),
        };
    }
    if cluster.table_nodes > MOST_NODES {
        let message = format!("{} nodes are too many", cluster.table_nodes);
        return wrong("cluster.table-nodes", message, format!("write at most {MOST_NODES}"));
    }
    let spans =
        [("table.timeout", table.timeout), ("table.repair-interval", table.repair_interval)];
    positive(&spans, "500ms")?;
    if table.time_to_live.is_some_and(|lasts| lasts < Span::secs(1)) {
        let message = "rows expire after whole seconds";
        return wrong("table.time-to-live", message, "write at least 1s, or remove it");
    }
    if table.timestamps == TimestampSource::Clock && !recovery.acks() {
        let message = "clocks differ: a write that is repeated after a restart can lose against an \
            older one, so that the table is not what the topology computes";
        let help = "set table.timestamps = \"number\", or recovery = \"acking\"";
        return wrong("table.timestamps", message, help);
    }
    Ok(())
}

/// A bolt that uses a table needs one.
pub(super) fn users(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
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
    wrong("topology.name", format!("`{}` {uses}, but the scenario has none", bolt.name), help)
}

/// A table needs a sink that writes to it.
pub(super) fn writers(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let writes = |of: &Component| matches!(of.kind, ComponentKind::Sink(Delivery::Idempotent));
    let by_topics = [RecoveryMechanism::Changelog, RecoveryMechanism::ActiveReplication];
    let path = "cluster.table-nodes";
    if scenario.cluster.table_nodes == 0 {
        Ok(())
    } else if by_topics.contains(&scenario.recovery) {
        let message = format!("with \"{}\", sinks publish to topics", scenario.recovery.name());
        wrong(path, message, "remove it, or set recovery = \"checkpoints\"")
    } else if !topology.components().iter().any(writes) {
        let message = "no sink writes to the table: only idempotent sinks do";
        wrong(path, message, "write \"idempotent\" under `topology.sinks`")
    } else {
        Ok(())
    }
}
