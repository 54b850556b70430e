//! Everything that a connector of your own needs in addition to the [prelude](crate::prelude).
//!
//! The guide's page "Write a sink" builds one. Register it with
//! [`Registry::with_connector`](stormglass_topologies::Registry::with_connector).

// The derives of `Encode` and `Decode` refer to this name.
#[doc(hidden)]
pub use stormglass_api;
pub use stormglass_api::codec::{Decode, Encode};
pub use stormglass_api::ids::{CheckpointId, Generation, Partition, Root, ServiceId, TaskId, Txid};
pub use stormglass_api::log::InputLog;
pub use stormglass_api::topology::{Delivery, SourceKind};
pub use stormglass_cluster::connector::client::{ClientEvent, ServiceClient};
pub use stormglass_cluster::connector::durable::{DurableService, ExternalSystem, SystemContext};
pub use stormglass_cluster::connector::lookup::{
    AsyncLookup, LookupContext, LookupSetup, PendingLookup,
};
pub use stormglass_cluster::connector::output::SinkRecord;
pub use stormglass_cluster::connector::sink::{
    Committable, SinkBatch, SinkCommitter, SinkContext, SinkProgress, SinkSetup, SinkWriter,
};
pub use stormglass_cluster::connector::source::{
    OffsetCommitter, SourceContext, SourceReader, SourceSetup,
};
pub use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
pub use stormglass_cluster::context::Cx;
pub use stormglass_cluster::message::Message;
pub use stormglass_cluster::message::acking::{Offsets, OffsetsRequest};
pub use stormglass_cluster::message::fetch::{Fetch, Records};
pub use stormglass_cluster::message::service::{Envelope, MessageBody};
pub use stormglass_sim::node::Event;
