//! Checks the settings of the distributed table.

use stormglass_api::topology::Topology;
use stormglass_api::topology::stream::TableAccess;
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::cassandra::model::settings::{TableSettings, TimestampSource};

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{RecoveryMechanism, Scenario};

pub(super) fn check_timestamps(
    scenario: &Scenario,
    topology: &Topology,
) -> Result<(), InvalidValue> {
    for service in topology.services() {
        let Some(table) = service.settings::<TableSettings>() else { continue };
        if table.timestamps == TimestampSource::Clock && !scenario.recovery.uses_acking() {
            let message = "clocks differ: a write that is repeated after a restart can lose to an \
                           older one, leaving a wrong row in the table";
            let help = "write \"number\", or set recovery = \"acking\"";
            return invalid(format!("services.{}.timestamps", service.name), message, help);
        }
    }
    Ok(())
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
            let help = format!("add `services.table`, or set `topology.services.{name}`");
            let message = format!("`{name}` looks up rows in a table, but the scenario has none");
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
