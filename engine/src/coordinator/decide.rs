//! Decides when to deploy, fail over or rebalance a job. The decision is a pure function of the
//! leader's view of the workers ([`JobFacts`]).
//!
//! A *generation* is one numbered assignment of tasks to workers. As in Storm, a *slot* is a place
//! for one worker process, and each restart of that process is a new *incarnation*.

use alloc::vec::Vec;

use stormglass_cluster::cluster::ControlSettings;
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::observation::Suspicion;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::detector::Heartbeats;

/// Stage of the current generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// No generation exists yet; the coordinator has been waiting for workers since this instant.
    Waiting(Instant),
    /// A decision is being replicated.
    Deciding,
    /// A new leader found an existing generation at this instant.
    Inherited(Instant),
    /// Services are being fenced, so that they reject older generations.
    Fencing,
    /// Workers restore their tasks.
    Deploying,
    /// All tasks are deployed and running.
    Running,
    /// The generation has failed; the job may restart from this instant on.
    Failed(Instant),
    /// The job has ended or failed for good, and is not restarted.
    Stopped,
}

/// Progress of a rebalance, which replaces the running generation with one that has the requested
/// numbers of workers and executors. It first waits for the required workers, then for a
/// checkpoint, so that little work is repeated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rebalance {
    /// Waiting for all usable slots to have a ready worker.
    AwaitingWorkers {
        /// Start of the wait, which ends after `worker_start_timeout` at the latest.
        since: Instant,
    },
    /// Waiting for the checkpoint that precedes the reassignment.
    AwaitingCheckpoint {
        /// Start of the wait, which ends after `deploy_timeout` at the latest.
        since: Instant,
    },
    /// The checkpoint is complete, so the tasks can be reassigned.
    Checkpointed,
}

/// The coordinator's view of one worker slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SlotFacts {
    /// Address of the slot's worker.
    pub node: NodeId,
    /// Whether a new generation may use the slot.
    pub usable: bool,
    /// Whether a worker is registered in the slot and its heartbeats arrive.
    pub ready: bool,
    /// Whether the current generation has tasks in the slot.
    pub assigned: bool,
    /// Whether the registered worker is the incarnation that the current generation was granted to.
    pub same_incarnation: bool,
    /// Whether that incarnation also reports that it runs the current generation.
    pub runs_generation: bool,
    /// Time and reason of the suspicion, if the worker is suspected.
    pub suspected: Option<(Instant, Suspicion)>,
    /// Whether the heartbeats of the slot's supervisor arrive.
    pub supervised: bool,
}

/// Input of [`decide`]: the leader's view of the job and its workers.
#[derive(Clone, Debug)]
pub struct JobFacts<'a> {
    /// Current time on the leader's clock.
    pub now: Instant,
    /// Stage of the current generation.
    pub stage: Stage,
    /// The slots, in scheduling order.
    pub slots: &'a [SlotFacts],
    /// Timeouts and the policy for replacing workers.
    pub settings: &'a ControlSettings,
    /// Progress of a pending rebalance, if any.
    pub rebalancing: Option<Rebalance>,
    /// Whether the running generation must be replaced because too many checkpoints failed.
    pub checkpoints_failed: bool,
    /// Whether a restart strategy is configured, so that a failure is counted before the job
    /// restarts.
    pub has_restart_strategy: bool,
    /// Whether regions were lost that must each use a restart attempt, and have not yet.
    pub has_uncounted_regions: bool,
    /// False while Storm's Nimbus is down: supervisors then only restart their workers in place.
    pub may_move_tasks: bool,
}

/// Next action of the coordinator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Decision {
    /// Do nothing yet.
    Wait,
    /// Continue the inherited generation unchanged.
    Adopt,
    /// Take a checkpoint, because the generation is about to be replaced.
    Prepare,
    /// Count a failure of the generation; the restart strategy determines when it is replaced.
    Fail,
    /// Start a new generation on these workers.
    Reassign(Vec<NodeId>),
}

/// Returns the next action for the current generation.
pub fn decide(facts: &JobFacts<'_>) -> Decision {
    match facts.stage {
        Stage::Deciding | Stage::Stopped => Decision::Wait,
        Stage::Failed(_) if facts.has_uncounted_regions => Decision::Fail,
        Stage::Failed(until) if facts.now < until + slot_wait(facts) => Decision::Wait,
        Stage::Failed(_) if facts.settings.adaptive.is_some() => reassign(facts),
        // The request for slots has timed out, and Flink's default scheduler tries again.
        Stage::Failed(_) if !slot_wait(facts).is_zero() => Decision::Fail,
        Stage::Failed(_) => recover_lost_workers(facts).unwrap_or_else(|| reassign(facts)),
        Stage::Waiting(since) => reassign_if(workers_available(since, facts), facts),
        Stage::Inherited(since) => {
            let mut assigned = facts.slots.iter().filter(|slot| slot.assigned);
            if assigned.clone().all(|slot| slot.runs_generation) {
                return Decision::Adopt;
            }
            // The generation cannot be adopted. Give the other workers time to register, so that
            // the tasks do not all end up on the first one.
            let all_ready = assigned.clone().all(|slot| slot.ready);
            let timeout = Heartbeats::new(since).deadline(&facts.settings.detector).since(since);
            let wait_is_over = all_ready || facts.now.since(since) >= timeout;
            let is_flink = facts.settings.plane.is_flink();
            // If no worker was lost, only the coordinator failed, which is not counted.
            if wait_is_over
                && facts.has_restart_strategy
                && assigned
                    .any(|slot| !slot.same_incarnation || is_flink && slot.suspected.is_some())
            {
                return Decision::Fail;
            }
            reassign_if(wait_is_over, facts)
        }
        Stage::Fencing | Stage::Deploying => recover_lost_workers(facts).unwrap_or(Decision::Wait),
        Stage::Running if facts.checkpoints_failed && facts.has_restart_strategy => Decision::Fail,
        Stage::Running if facts.checkpoints_failed => {
            recover_lost_workers(facts).unwrap_or_else(|| reassign(facts))
        }
        Stage::Running => recover_lost_workers(facts).unwrap_or_else(|| rebalance(facts)),
    }
}

/// Returns how long after its restart delay one of Flink's schedulers waits for missing workers.
fn slot_wait(facts: &JobFacts<'_>) -> Span {
    let lacks_assigned = facts.slots.iter().any(|slot| slot.assigned && slot.usable && !slot.ready);
    match facts.settings.adaptive {
        _ if has_spares(facts) => Span::ZERO,
        Some(adaptive) => adaptive.wait_for_missing_workers(),
        None if facts.settings.plane.is_flink() && lacks_assigned => {
            facts.settings.worker_start_timeout
        }
        None => Span::ZERO,
    }
}

/// Handles the loss of a worker: counts the failure, or replaces the generation. `None` if no
/// assigned worker is suspected.
fn recover_lost_workers(facts: &JobFacts<'_>) -> Option<Decision> {
    let is_failed = |slot: &&SlotFacts| slot.assigned && slot.suspected.is_some();
    let mut failed = facts.slots.iter().filter(is_failed).peekable();
    failed.peek()?;
    if facts.has_restart_strategy && !matches!(facts.stage, Stage::Failed(_)) {
        return Some(Decision::Fail);
    }
    let replace_now = has_spares(facts) || !failed.any(|slot| may_return(slot, facts));
    Some(reassign_if(replace_now, facts))
}

/// Advances a pending rebalance.
fn rebalance(facts: &JobFacts<'_>) -> Decision {
    match facts.rebalancing {
        _ if !facts.may_move_tasks => Decision::Wait,
        None => Decision::Wait,
        Some(Rebalance::AwaitingWorkers { since })
            if facts.settings.adaptive.is_some() || workers_available(since, facts) =>
        {
            Decision::Prepare
        }
        Some(Rebalance::AwaitingWorkers { .. }) => Decision::Wait,
        Some(Rebalance::AwaitingCheckpoint { since }) => {
            reassign_if(facts.now.since(since) >= facts.settings.deploy_timeout, facts)
        }
        Some(Rebalance::Checkpointed) => reassign(facts),
    }
}

/// Whether all usable slots have a ready worker, or the wait for them has timed out.
fn workers_available(since: Instant, facts: &JobFacts<'_>) -> bool {
    let mut usable = facts.slots.iter().filter(|slot| slot.usable);
    usable.all(|slot| slot.ready) || facts.now.since(since) >= facts.settings.worker_start_timeout
}

/// Whether there are enough spare workers to replace the missing ones.
fn has_spares(facts: &JobFacts<'_>) -> bool {
    let lost = facts.slots.iter().filter(|slot| slot.usable && !slot.ready).count();
    lost <= facts.settings.replacement.spares.into()
}

/// Whether a worker is worth a short wait, because its process died and its supervisor will restart
/// it in place. False if the worker or its supervisor has gone silent. With slot sharing, other
/// workers have no free slots, so the job waits in any case.
fn may_return(slot: &SlotFacts, facts: &JobFacts<'_>) -> bool {
    let Some((since, reason)) = slot.suspected else { return false };
    let died = matches!(reason, Suspicion::ConnectionLost | Suspicion::TaskFailed);
    let waited: Span = facts.now.since(since);
    let is_expected = died && slot.supervised || facts.settings.scheduler == Scheduler::SlotSharing;
    is_expected && !slot.ready && waited < facts.settings.worker_start_timeout
}

fn reassign_if(condition: bool, facts: &JobFacts<'_>) -> Decision {
    if condition { reassign(facts) } else { Decision::Wait }
}

fn reassign(facts: &JobFacts<'_>) -> Decision {
    if !facts.may_move_tasks && facts.slots.iter().any(|slot| slot.assigned && !slot.ready) {
        return Decision::Wait;
    }
    let is_allowed =
        |slot: &SlotFacts| if facts.may_move_tasks { slot.usable } else { slot.assigned };
    let ready = facts.slots.iter().filter(|slot| slot.ready && is_allowed(slot));
    let workers: Vec<NodeId> = ready.map(|slot| slot.node).collect();
    if workers.is_empty() { Decision::Wait } else { Decision::Reassign(workers) }
}

#[cfg(test)]
mod tests;
