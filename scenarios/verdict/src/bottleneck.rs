//! The resource that limits an overloaded job.

use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::fact::{Fact, IsFact};
use stormglass_sim::machine::Device;
use stormglass_sim::node::NodeId;

/// A resource that was busy for most of the time. That alone proves no overload.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Bottleneck {
    /// The thread of a task.
    Task(TaskId),
    /// A device on the machine of a process.
    Device(NodeId, Device),
    /// The thread of a service.
    Service(NodeId),
    /// The request limit of the object store.
    StoreRequests,
}

impl IsFact for Bottleneck {
    const FORM: &'static str = "text";
    fn fact(&self) -> Fact {
        let phrase = |before: &str, subject: Fact, after: &str| {
            Fact::Phrase(vec![Fact::Text(before.into()), subject, Fact::Text(after.into())])
        };
        match *self {
            Bottleneck::Task(task) => phrase("", task.fact(), " (`topology.parallelism`)"),
            Bottleneck::Device(node, Device::Cpu) => {
                phrase("the CPU of ", node.fact(), " (`cluster.cores`)")
            }
            Bottleneck::Device(node, Device::Disk) => {
                phrase("the disk of ", node.fact(), " (`disk.bandwidth`, `disk.sync`)")
            }
            Bottleneck::Device(node, Device::Network) => {
                phrase("the NIC of ", node.fact(), " (`network.bandwidth`)")
            }
            Bottleneck::Service(node) => node.fact(),
            Bottleneck::StoreRequests => {
                Fact::Text("the object store (`store.objects.requests`)".into())
            }
        }
    }
}
