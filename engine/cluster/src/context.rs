//! The context through which a cluster process uses the simulated network, disk and clocks.

use alloc::sync::Arc;

use stormglass_api::planted::{BuggifyPoint, PlantedBug};
use stormglass_sim::node::{Context, Protocol};

use crate::cluster::Cluster;
use crate::message::Message;
use crate::observation::Observation;
use crate::probes::{Probe, Site};

/// Type-level marker that tells the simulator the cluster's types for messages, observations and
/// probes.
#[derive(Clone, Copy, Debug)]
pub enum ClusterProtocol {}

impl Protocol for ClusterProtocol {
    type Message = Message;
    type Observation = Observation;
    type Probe = Probe;
    type PlantedBug = PlantedBug;
    type BuggifyPoint = BuggifyPoint;
    type Site = Site;
    type Image = WorkerImage;
}

/// Process image that a supervisor launches: a worker of this cluster.
#[derive(Clone, Debug)]
pub struct WorkerImage(pub Arc<Cluster>);

/// Interface through which a process acts on its host: network, disk, timers and observations.
pub type Cx<'a> = dyn Context<ClusterProtocol> + 'a;
