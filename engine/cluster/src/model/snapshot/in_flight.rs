//! In-flight tuples that an unaligned barrier overtook (Flink's channel state).

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::TaskId;
use stormglass_api::tuple::Batch;

/// In-flight tuples of one channel. The receiver stores them if they had arrived, and the sender if
/// they were waiting for credit.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct InFlight {
    /// The emitting task.
    pub from: TaskId,
    /// The receiving task.
    pub to: TaskId,
    /// The overtaken tuples, in order.
    pub batch: Batch,
}
