//! Round-robin scheduling, as in `EvenScheduler` and `DefaultScheduler` of Storm 2.8.
//!
//! A slot is the address at which a worker can run. `alive` holds the slot of each executor, or
//! `None` if it must be placed.

use alloc::vec::Vec;

use stormglass_sim::node::NodeId;

use crate::coordinator::schedule::request::{
    ScheduleRequest, executors_per_slot, integer_divided, interleaved,
};

/// Keeps executors on live slots in place. Assigns the others round-robin, in task order, to one
/// free slot per missing worker.
///
/// If more slots are in use than workers are wanted, all executors are placed from scratch. (Storm
/// never gets there: it rebalances from scratch.) If no slot may be added, the executors are spread
/// over the slots in use.
pub(super) fn even(request: &ScheduleRequest<'_>, mut alive: Vec<Option<NodeId>>) -> Vec<NodeId> {
    let workers = request.worker_count();
    let mut used: Vec<NodeId> = executors_per_slot(&alive).keys().copied().collect();
    if used.len() > workers {
        alive.fill(None);
        used.clear();
    }
    let free: Vec<NodeId> =
        request.slots.iter().filter(|slot| !used.contains(slot)).copied().collect();
    let mut targets = interleaved(&free);
    targets.truncate(workers - used.len());
    if targets.is_empty() {
        targets = interleaved(&used);
    }
    let mut next_targets = targets.iter().cycle();
    let mut place = |slot: Option<NodeId>| slot.or_else(|| next_targets.next().copied());
    alive.into_iter().map(|slot| place(slot).expect("a worker at least")).collect()
}

/// Frees unbalanced slots, then continues as [`even`]. If an executor is dead or the number of
/// workers differs, a slot is kept only if its executor count occurs in an even division.
///
/// Storm visits the slots in hash map order; this visits them in address order. Storm skips the
/// step if there are too many workers; see [`even`].
pub(super) fn default(request: &ScheduleRequest<'_>) -> Vec<NodeId> {
    let mut alive = request.live_slots();
    let (used, workers) = (executors_per_slot(&alive), request.worker_count());
    let has_dead = alive.iter().any(Option::is_none);
    if has_dead || used.len() != workers {
        let (size, larger) = integer_divided(request.executors.len(), workers);
        // Each quota is a number of executors per slot, and how many more slots may have it.
        let mut quotas = [(size, workers - larger), (size + 1, larger)];
        for (slot, count) in used {
            let quota = quotas.iter_mut().find(|(size, left)| *size == count && *left > 0);
            match quota {
                Some((_, left)) => *left -= 1,
                None => alive
                    .iter_mut()
                    .filter(|placed| **placed == Some(slot))
                    .for_each(|placed| *placed = None),
            }
        }
    }
    even(request, alive)
}
