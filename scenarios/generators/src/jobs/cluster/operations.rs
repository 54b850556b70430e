//! Enumerates, for tiny jobs, every recovery mechanism with every operation at every step of its
//! protocol and of a recovery.
//!
//! A job's number determines its mechanism, its step, one of [`CHANGES`] and one of [`ENDS`]. A
//! random operation at another step can come before and after these.
//!
//! An operation is a request of the cluster operator, such as a rebalance. A step is an event of a
//! protocol, and the operation is *aimed* at it: timed to coincide with it.

use stormglass_format::scenario::EventKind::{
    CheckpointAborted, Executed, Granted, Leads, Restored, Suspected, Uploading,
};
use stormglass_format::scenario::{EventKind, RecoveryMechanism};

use super::lifecycle::Lifecycle;
use super::{RECOVERY, SHORT_WAIT, scales};
use crate::jobs::choice::hash;
use crate::jobs::draft::{ClusterOption, Draft, Feature, components, options};

pub(super) const AIMED: &[ClusterOption] = options! {
    "enumerated", 1: [SHORT_WAIT, "phases.faults = '5%..100%'", EARLY_CRASH] => draw,
};

/// Ensures that a fault takes effect before the job is killed. Otherwise the run is inconclusive.
const EARLY_CRASH: &str =
    "fault += { at = '5%..50%', crash = { who = <<'worker'|'leader', down = '100ms'>> } }";

#[derive(Clone, Copy, PartialEq, Debug)]
enum Request {
    Rebalance,
    Savepoint,
    Transfer,
    /// A request, and the one that undoes it.
    Pair(&'static str, &'static str),
    /// An upgrade with this stop mode.
    Upgrade(&'static str),
    /// A request that ends the job for good.
    Last(&'static str),
}

const JOBS_PER_STEP: usize = 5;

/// The operations after which the same deployment continues.
const CHANGES: [Request; JOBS_PER_STEP] = [
    Request::Rebalance,
    Request::Savepoint,
    Request::Transfer,
    Request::Pair("leave.who = 'supervisor-2'", "join.who = 'supervisor-2'"),
    Request::Pair("deactivate = {}", "activate = {}"),
];

/// The operations that end a deployment.
const ENDS: [Request; JOBS_PER_STEP] = [
    Request::Upgrade("savepoint"),
    Request::Upgrade("cancel"),
    Request::Upgrade("drain"),
    Request::Last("stop-with-savepoint.drain = <<true|false>>"),
    Request::Last("kill = {}"),
];

/// Returns the steps of a mechanism, and the events of processing and recovery that all mechanisms
/// have.
fn steps(mechanism: RecoveryMechanism) -> Vec<EventKind> {
    [mechanism.steps(), &[Executed, Suspected, Granted, Restored, Leads]].concat()
}

#[derive(Debug)]
pub(crate) struct Combination {
    mechanism: RecoveryMechanism,
    step: EventKind,
    change: Request,
    end: Request,
}

impl Combination {
    /// Returns the combination for a job number. Numbers wrap around after the last combination.
    pub(crate) fn numbered(number: u64) -> Combination {
        let protocols =
            RecoveryMechanism::ALL.iter().map(|mechanism| (*mechanism, steps(*mechanism)));
        // Checkpoints have the most variants, so their own steps are enumerated twice.
        let again = RecoveryMechanism::Checkpoints;
        let mut combinations = Vec::new();
        for (mechanism, steps) in protocols.chain([(again, again.steps().to_vec())]) {
            for step in steps {
                // Rotate the ends by one for each step, so that each change meets each end
                // somewhere.
                let shift = combinations.len() / JOBS_PER_STEP;
                let pairs = CHANGES.into_iter().zip(ENDS.into_iter().cycle().skip(shift));
                combinations.extend(pairs.map(|(change, end)| Combination {
                    mechanism,
                    step,
                    change,
                    end,
                }));
            }
        }
        // A fixed shuffle lets a short campaign meet each mechanism.
        let mut order = Vec::from_iter(0..combinations.len());
        order.sort_by_key(|index| hash(*index as u64, 0));
        combinations.swap_remove(order[(number % order.len() as u64) as usize])
    }

    /// Whether a job with this feature can reach the step and perform the change.
    pub(crate) fn allows(&self, feature: Feature) -> bool {
        match feature {
            ("recovery", name) => mechanism_of(name) == self.mechanism.name(),
            ("coordinators", "one") => self.change != Request::Transfer,
            ("coordinators", _) => self.change == Request::Transfer || self.step == Leads,
            ("backend", "memory") => !matches!(self.step, Uploading | CheckpointAborted),
            _ => true,
        }
    }
}

pub(crate) fn allows_upgrades((dimension, name): Feature) -> bool {
    dimension != "recovery" || matches!(mechanism_of(name), "checkpoints" | "micro-batches")
}

/// Returns the name of the recovery mechanism that an alternative of `RECOVERY` selects.
fn mechanism_of(alternative: &str) -> &'static str {
    let matching = RECOVERY.iter().filter(|option| option.name == alternative);
    let mut settings = matching.flat_map(|option| option.settings);
    let name = settings.find_map(|setting| setting.strip_prefix("recovery = "));
    name.map_or(RecoveryMechanism::Checkpoints.name(), |name| name.trim_matches('\''))
}

fn draw(draft: &mut Draft<'_>) {
    let Combination { step, change, end, .. } = Combination::numbered(draft.position.number);
    let may_undo_late = matches!(end, Request::Upgrade(_));
    let undo_at = if may_undo_late { *draft.pick(&[45, 45, 75]) } else { 45 };
    let mut operator = Operator { draft, lifecycle: Lifecycle::default(), undo_at };
    operator.add_any(10, 15);
    for (request, percent) in [(change, 30), (end, 60)] {
        if !operator.add(request, step, percent) {
            operator.add(Request::Rebalance, step, percent);
        }
    }
    // Also cover the end of the input, where the final watermark leads to distinct states.
    operator.add_any(80, 100);
    if draft.between(0, 2) == 0 {
        draft.add("fault", "{ at = '70%..100%', crash.who = 'worker' }");
    }
}

/// Adds operations to a job. Times are in percent of the input.
struct Operator<'d, 'a> {
    draft: &'d mut Draft<'a>,
    lifecycle: Lifecycle,
    /// When the second request of a `Request::Pair` is sent.
    undo_at: u64,
}

impl Operator<'_, '_> {
    /// Adds a random operation to half of the jobs.
    fn add_any(&mut self, earliest: u64, latest: u64) {
        let request = *self.draft.pick(&[Request::Rebalance, Request::Savepoint, ENDS[0], ENDS[1]]);
        let steps = steps(self.draft.accepted().recovery);
        let (step, percent) = (*self.draft.pick(&steps), self.draft.between(earliest, latest));
        if self.draft.between(0, 1) == 0 {
            self.add(request, step, percent);
        }
    }

    /// Adds a request at a step. Returns false if that makes the job invalid.
    fn add(&mut self, request: Request, step: EventKind, percent: u64) -> bool {
        self.draft.try_change(|draft| {
            let text = match request {
                Request::Rebalance => rebalance(draft),
                Request::Savepoint => "savepoint = {}".to_string(),
                Request::Transfer => "transfer = {}".to_string(),
                Request::Upgrade(stop) => self.lifecycle.upgrade(draft, stop),
                Request::Pair(text, _) | Request::Last(text) => draft.expand(text),
            };
            aim(draft, &text, step, percent);
            if let Request::Pair(_, undo) = request {
                aim(draft, undo, step, self.undo_at);
            }
        })
    }
}

fn rebalance(draft: &mut Draft<'_>) -> String {
    let topology = draft.topology.clone().expect("the job is validated");
    let component = draft.pick(topology.components());
    let executors = draft.between(1, component.parallelism.into());
    if draft.between(0, 1) == 0 {
        // The rebalance can then scale out.
        draft.try_change(|draft| draft.set(&format!("topology.executors.{}", component.name), 1));
    }
    let executors = format!("executors.{} = {executors}", component.name);
    format!("rebalance.{}", draft.pick(&["workers = 1", "workers = 2", &executors, &executors]))
}

/// Adds an operation at a step, the fault that leads to that step, and sometimes a fault that
/// interrupts the operation.
fn aim(draft: &mut Draft<'_>, request: &str, step: EventKind, percent: u64) {
    let condition = match step.role() {
        None => "by = 'worker', nth = '1..6'",
        Some(_) if step.is_once_per_task() => "nth = '1..2'",
        Some(_) => "nth = 1",
    };
    // The operator may have to send the request before the fault.
    let earliest = percent - 1;
    // Finding the time of a trigger takes a trial run, which would simulate the long waits again.
    let on = match scales::waits(draft) {
        true => String::new(),
        false => format!("on = {{ event = '{step}', {condition} }}, "),
    };
    draft.add("operation", &format!("{{ at = '{earliest}%', {on}{request} }}"));
    let names = components(draft, |_| true);
    let crash = format!("crash.who = 'worker-of:{}'", draft.pick(&names));
    let cause = match step {
        Suspected | Granted | Restored => Some(crash.as_str()),
        Leads => Some("crash = { who = 'leader', down = '50ms..500ms' }"),
        CheckpointAborted => Some("fail-writes = { who = 'store', count = 1000, within = '2s' }"),
        _ => None,
    };
    if let Some(cause) = cause {
        draft.add("fault", &format!("{{ at = '{percent}%', {cause} }}"));
    }
    if draft.between(0, 3) == 0 {
        draft.set_all(&[&INTERRUPTION.replace("{since}", &earliest.to_string())]);
    }
}

const INTERRUPTION: &str = "fault += { on = { event = 'message-sent', by = '<<leader|worker>>', \
    nth = '1..9', after = { event = 'message-sent', by = 'operator', since = '{since}%' } }, \
    <<crash-machine = { down|crash-machine = { down|pause = { for>> = '50ms..2s', who = 'it' } }";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jobs::series::Series;
    use crate::jobs::{GeneratedJob, Recipe};

    #[test]
    #[ignore = "slow: a few seconds"]
    fn medium_a_job_with_checkpoints_has_the_step_and_the_end_of_its_number() {
        for number in 0..30 {
            let Combination { mechanism, step, end, .. } = Combination::numbered(number);
            if mechanism == RecoveryMechanism::Checkpoints {
                let job = GeneratedJob::try_draw(
                    &Recipe::fresh(number),
                    &[(Series::Operations, 1)],
                    &|_| true,
                    &[],
                );
                let text = job.unwrap().text();
                let line = text.lines().find(|line| line.contains("at = '59%', on")).unwrap();
                let (Request::Upgrade(name) | Request::Last(name)) = end else { panic!("{end:?}") };
                assert!(line.contains(step.name()) && line.contains(&name[..4]), "{text}");
            }
        }
    }

    #[test]
    fn the_jobs_of_any_two_thousand_seeds_have_each_combination() {
        let all = Vec::from_iter((1_234..1_594).map(Combination::numbered));
        for &mechanism in RecoveryMechanism::ALL {
            assert!(RECOVERY.iter().any(|option| mechanism_of(option.name) == mechanism.name()));
            for step in steps(mechanism) {
                let own = all.iter().filter(|job| (job.mechanism, job.step) == (mechanism, step));
                let requests = Vec::from_iter(own.flat_map(|job| [job.change, job.end]));
                assert!(CHANGES.iter().chain(&ENDS).all(|request| requests.contains(request)));
            }
        }
    }
}
