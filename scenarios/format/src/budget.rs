//! The fault budget: which faults a cluster must tolerate, which may stop it, and which are out of
//! scope.
//!
//! The table of actions classifies each kind of fault by its effect
//! ([`Harm`](crate::scenario::Harm)), and [`cell`] returns the guarantee of each service under that
//! effect. Both are exhaustive, so a new kind of fault or a new service needs an entry.
//!
//! A fault that may stop a service excuses missing progress, with a proof that every copy was
//! destroyed, but never a violated safety invariant. A fault that is out of scope excuses the
//! violations that do not occur without it. Generators of fault plans stay within the budget
//! ([`check_budget`]).

mod admits;
mod proof;
mod table;
#[cfg(test)]
mod tests;

pub use admits::{BudgetExceeded, check_budget};
pub use proof::{COORDINATOR_LOG, DestroyedCopy, LossProof, Name, quorum};
pub use stormglass_cluster::services::journal::service_log;
pub use table::{BudgetCell, BudgetGuarantee, Service, cell};
