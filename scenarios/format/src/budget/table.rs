//! The fault budget table: the guarantee of each service under each effect of a fault.
//!
//! The fault budget is the set of faults that a cluster must tolerate. A `Harm` is the effect of a
//! fault, such as a delay or a lost disk.

use stormglass_connectors::hdfs::name_node::GrowingFileSettings;
use stormglass_connectors::rabbitmq::RabbitMqSettings;
use stormglass_sim::units::Names;

use crate::scenario::{Harm, Role, Scenario};

/// Guarantee of a service under an effect.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum BudgetGuarantee {
    /// After the fault, all missing output arrives in bounded time, and every invariant holds.
    Survives,
    /// Progress may stop permanently. Safety invariants hold.
    MayStop,
    /// Nothing is guaranteed.
    Outside,
}

/// One entry of the fault budget table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BudgetCell {
    /// What the service still guarantees.
    pub guarantee: BudgetGuarantee,
    /// Reason why the guarantee is limited; empty for [`BudgetGuarantee::Survives`].
    pub reason: &'static str,
}

/// Kind of process as the fault budget classifies it: the role, refined by the kind of service.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a service", plural = "services")]
pub enum Service {
    /// Runs tasks or supervises workers.
    Worker,
    /// Coordinates the cluster.
    Coordinator,
    /// Holds the input log.
    Broker,
    /// Holds the input in queues.
    Queue,
    /// Keeps the metadata of the input files (a name node).
    Names,
    /// Keeps files.
    Store,
    /// Keeps objects.
    Objects,
    /// Receives what sinks publish.
    SinkSystem,
    /// Holds a replica of the distributed table.
    Table,
    /// Uses the cluster from outside.
    Clients,
    /// Simulates an external system that the scenario names.
    Named,
}

impl Service {
    /// Classifies the processes of a role in this scenario.
    pub fn for_role(role: Role, scenario: &Scenario) -> Service {
        match role {
            Role::Worker | Role::Supervisor => Service::Worker,
            Role::Coordinator => Service::Coordinator,
            Role::Broker => match scenario.cluster.kind_of(role.name()) {
                RabbitMqSettings::KIND => Service::Queue,
                GrowingFileSettings::KIND => Service::Names,
                _ => Service::Broker,
            },
            Role::Store if scenario.store.objects.is_some() => Service::Objects,
            Role::Store => Service::Store,
            Role::SinkSystem => Service::SinkSystem,
            Role::Table => Service::Table,
            Role::Service => Service::Named,
            Role::Client | Role::Operator | Role::QueryClient | Role::Writer => Service::Clients,
        }
    }
}

/// Returns the guarantee for one member of a service under an effect.
///
/// `has_replicas` is true if enough other members are intact: a quorum of coordinators, or another
/// store with each file. Services with a single member pass false.
pub const fn cell(harm: Harm, service: Service, has_replicas: bool) -> BudgetCell {
    use Service::{
        Broker, Clients, Coordinator, Named, Names, Objects, Queue, SinkSystem, Store, Table,
        Worker,
    };
    match (harm, service) {
        // Nothing durable is lost. A process that cannot use its disk exits and is restarted.
        (
            Harm::Delay
            | Harm::ProcessCrash
            | Harm::PowerLoss
            | Harm::WallClock
            | Harm::ClockDrift
            | Harm::DiskErrors
            | Harm::Load,
            _,
        ) => SURVIVES,
        (Harm::LostInput, Broker) => may_stop(
            "the broker has the only copy of the input: if a restore needs deleted records, the \
             source reports them missing and stops",
        ),
        (Harm::LostInput, Queue) => {
            outside("a queue has no offsets: it deletes each record on acknowledgement")
        }
        (Harm::LostInput, Names) => outside("input files are never deleted"),
        (Harm::LostChanges, Broker | Named) => {
            outside("Debezium silently loses these changes, and no job can recover them")
        }
        (Harm::LostInput | Harm::LostChanges, _) => SURVIVES,
        // A worker's disk only has copies of files in the stores. The others store nothing.
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, Worker | Clients) => SURVIVES,
        (Harm::Corruption, Coordinator) if has_replicas => SURVIVES,
        (Harm::Corruption, Coordinator) => may_stop(
            "a coordinator with a corrupt log stays down; without a quorum of the others the \
             control plane stops",
        ),
        (Harm::LostWrites | Harm::LostDisk, Coordinator) => outside(
            "a coordinator that unknowingly lost its vote or acknowledged entries can contradict \
             itself",
        ),
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, Store) if has_replicas => SURVIVES,
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, Store) => may_stop(
            "the only copy of a checkpoint file may be lost: then the job cannot restore it",
        ),
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, Objects) => may_stop(
            "the object store is simulated without replicas, so a checkpoint may lose an object",
        ),
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, SinkSystem) => {
            outside("the sink system's log has the only copy of output that has not been read yet")
        }
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, Named) => {
            outside("an external system is trusted to keep the data that it has confirmed")
        }
        (Harm::LostDisk, Table) if has_replicas => SURVIVES,
        (Harm::LostDisk, Table) => {
            outside("an acknowledged write may have been stored only on this table node")
        }
        (Harm::Corruption | Harm::LostWrites, Table) => outside(
            "a table node that silently lost rows can make a quorum forget them, and one with a \
             corrupt file stays down",
        ),
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, Broker) => {
            may_stop("the broker's file has the only copy of the committed offsets")
        }
        (Harm::Corruption, Names) => {
            may_stop("without its file list the name node stays down, and the files cannot be read")
        }
        (Harm::LostWrites | Harm::LostDisk, Names) => {
            outside("the name node has the only list of files")
        }
        (Harm::Corruption | Harm::LostWrites | Harm::LostDisk, Queue) => {
            may_stop("the queue's file has the only copy of the acknowledgements")
        }
    }
}

const SURVIVES: BudgetCell = BudgetCell { guarantee: BudgetGuarantee::Survives, reason: "" };

const fn may_stop(reason: &'static str) -> BudgetCell {
    BudgetCell { guarantee: BudgetGuarantee::MayStop, reason }
}
const fn outside(reason: &'static str) -> BudgetCell {
    BudgetCell { guarantee: BudgetGuarantee::Outside, reason }
}
