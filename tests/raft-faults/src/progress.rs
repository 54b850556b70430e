//! Liveness check: after the faults, a new entry must be applied by every member. In a first round
//! one replica stays isolated, because a minority that never returns must not block the others.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_cluster::raft::{RaftMessage, RaftRole, ReplicaId};
use stormglass_harness::prelude::*;

use crate::chance::TestRng;
use crate::checker::RaftInvariant;
use crate::plan::{Action, Plan};
use crate::replica::{Cluster, Replica};

/// Time for one round. It covers many elections on the slowest clock.
const ROUND_TIMEOUT: Span = Span::secs(10);
/// Extra time for each entry that a replica lacks: one round trip with a slow disk.
const TIME_PER_ENTRY: Span = Span::millis(90);

pub(crate) fn add_check(
    system: &mut System<RaftMessage>,
    plan: &Plan,
    cluster: Rc<RefCell<Cluster>>,
    rng: &mut TestRng,
) {
    let (mut can_isolate, mut entries) = (plan.bootstrap.voters.len() > 2, 0);
    for (_, action) in &plan.actions {
        match action {
            Action::Change { .. } => can_isolate = false,
            Action::Propose { commands, .. } => entries += u64::from(*commands),
            _ => {}
        }
    }
    system.convergence_timeout = (ROUND_TIMEOUT + TIME_PER_ENTRY * entries) * 2;
    if can_isolate {
        system.fault(&format!(
            "command all at {} with isolate:{}",
            plan.end,
            rng.below(plan.replicas.into())
        ));
    }
    let mut deadline = Instant::FAR;
    system.eventually(RaftInvariant::Progress.name(), move |live| {
        let (mut cluster, replicas) = (cluster.borrow_mut(), live.all::<Replica>());
        if let Some(awaited) = cluster.awaited {
            is_applied(awaited.ok_or("no new entry is committed")?, cluster.isolated, &replicas)?;
            if live.now > deadline {
                return Err(format!("the round was not done by {deadline}"));
            }
            if cluster.isolated.take().is_none() {
                return Ok(());
            }
        }
        cluster.awaited = Some(None);
        let longest =
            replicas.iter().filter_map(|replica| Some(replica.raft.as_ref()?.last_index().0)).max();
        let backlog = replicas
            .iter()
            .map(|replica| longest.unwrap_or(0).saturating_sub(replica.applied))
            .max();
        deadline = live.now + ROUND_TIMEOUT + TIME_PER_ENTRY * backlog.unwrap_or(0);
        Err("the round has just begun".to_string())
    });
}

fn is_applied(
    index: u64,
    isolated: Option<ReplicaId>,
    replicas: &[&Replica],
) -> Result<(), String> {
    let connected = || replicas.iter().filter(|replica| Some(replica.id) != isolated);
    let leaders = connected()
        .filter_map(|replica| replica.raft.as_ref())
        .filter(|raft| raft.role() == RaftRole::Leader);
    let members = leaders.max_by_key(|raft| raft.term()).ok_or("there is no leader")?.membership();
    let is_member = |id| members.voters.contains(id) || members.learners.contains(id);
    match connected().find(|replica| is_member(&replica.id) && replica.applied < index) {
        Some(behind) => {
            Err(format!("{} has applied {} of {index} entries", behind.id, behind.applied))
        }
        None if members.outgoing.is_empty() => Ok(()),
        None => Err("the membership change does not finish".to_string()),
    }
}
