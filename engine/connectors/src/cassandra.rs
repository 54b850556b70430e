//! The Cassandra connector (service kind `cassandra`): the [`model`] of a replica, the [`node`]
//! process, and a task's sink and lookup clients. They exchange the datagrams in `message`.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;

use stormglass_api::ids::ServiceId;
use stormglass_api::topology::{Delivery, Topology};
use stormglass_cluster::connector::lookup::{AsyncLookup, LookupSetup};
use stormglass_cluster::connector::sink::{SinkSetup, SinkWriter};
use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
use stormglass_sim::node::IoStep;
use stormglass_sim::settings::Ranges;
use stormglass_sim::settings::check_range;

#[doc(hidden)]
pub mod bugs;
mod checker;
mod driver;
mod lookup;
mod message;
pub mod model;
pub mod node;
mod sink;

use model::settings::TableSettings;

impl Connector for TableSettings {
    fn steps(&self) -> &'static [IoStep] {
        &[IoStep::Written, IoStep::Renamed, IoStep::Synced, IoStep::Sent]
    }

    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        Box::new(node::TableNode::new(*self, setup))
    }

    fn check(&self, nodes: u16) -> Result<(), String> {
        check_range("nodes", nodes, 1..=model::settings::MAX_NODES)?;
        Ok(self.check_ranges()?)
    }

    fn checker(&self, _: &Arc<Topology>, _: ServiceId) -> Option<Box<dyn ServiceChecker>> {
        Some(Box::new(checker::HandoffChecker::new(self.timeout)))
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        setup.writer(&[Delivery::Idempotent], sink::RowWriter::new(*self, setup.component.id))
    }

    fn lookup(&self, _: &LookupSetup<'_>) -> Result<Box<dyn AsyncLookup>, String> {
        Ok(Box::new(lookup::RowLookup::new(self.timeout)))
    }
}
