//! Why a run is not judged: what it has not finished, and what the faults destroyed for good.

use std::collections::BTreeMap;

use stormglass_engine::observation::{AbortReason, Suspicion};
use stormglass_format::budget::{Destroyed, Proof, quorum};
use stormglass_format::scenario::Role;
use stormglass_scenarios::checkers::pending::{Failing, Obstacle, Pending, Standstill, Still};
use stormglass_scenarios::outcome::{RunOutcome, Skipped, Verdict, Warning, Why};
use stormglass_sim::fault::DamageKind;

use crate::words::{Names, count, instant, plural, span};

impl Names<'_> {
    /// Why a run is not judged.
    pub fn why(&self, why: &Why) -> String {
        if let Why::Unfinished { what } = why {
            return self.standstill(what);
        }
        if let Why::JobFailed { failures, strategy, last } = why {
            return format!(
                "the job failed: `restart-strategy.{strategy}` gave up after {}; the last one, at \
                 {}: {}",
                plural(*failures, "failure"),
                instant(last.at),
                self.observation(&last.what)
            );
        }
        let (template, facts) = why.told();
        let text = self.fill(template, &facts, None);
        match why {
            Why::DiskOverloaded { machine, .. } | Why::NetworkOverloaded { machine, .. }
                if matches!(self.places.role_of(*machine), Some((Role::Store, _))) =>
            {
                text + "; add stores (`cluster.stores`), or give checkpoints more time \
                        (`checkpoint.timeout`)"
            }
            _ => text,
        }
    }

    /// Why a check did not run.
    pub fn skipped(&self, why: &Skipped) -> String {
        let (template, facts) = why.told();
        self.fill(template, &facts, None)
    }

    /// Of a run that holds: a sentence for each kind of warning about the job, and for a result
    /// that was not compared, by name. Planted bugs are left out.
    pub fn warnings(&self, outcome: &RunOutcome) -> BTreeMap<String, String> {
        let of_job = outcome.warnings.iter().filter(|warning| {
            !matches!(warning, Warning::BugNotReached { .. } | Warning::BugNotNoticed { .. })
        });
        let of_job = of_job.map(|warning| (warning.name(), self.warning(warning)));
        let uncompared = outcome
            .uncompared()
            .map(|why| (why.name(), format!("the result was not compared: {}", self.skipped(why))));
        let all = of_job.chain(uncompared).filter(|_| outcome.verdict == Verdict::Holds);
        all.map(|(name, sentence)| (name.to_string(), sentence)).collect()
    }

    /// A warning about the job.
    pub fn warning(&self, warning: &Warning) -> String {
        let (template, facts) = warning.told();
        self.fill(template, &facts, None)
    }

    /// A run that did not finish.
    pub(super) fn standstill(&self, what: &Standstill) -> String {
        let Standstill { after, pending, failing, obstacle } = what;
        let failing = failing.as_ref().map(|failing| self.failing(failing));
        let failing = failing.or_else(|| obstacle.as_ref().map(kept));
        format!(
            "the job has not finished {after} after the last fault: {}{}",
            self.pending(pending),
            failing.map_or(String::new(), |failing| format!("; {failing}"))
        )
    }

    fn pending(&self, pending: &Pending) -> String {
        let name = |partition| self.topology.partition_name(partition);
        match *pending {
            Pending::Records { partition, covered, records } => format!(
                "completed checkpoints cover {} of {} of {}",
                count(covered),
                plural(records, "record"),
                name(partition)
            ),
            Pending::Acknowledgements { partition, done, records } => format!(
                "{} of {} of {} are acknowledged",
                count(done),
                plural(records, "record"),
                name(partition)
            ),
            Pending::Committed { partition, committed, records } => format!(
                "{} of {} of {} are committed",
                count(committed),
                plural(records, "record"),
                name(partition)
            ),
            Pending::Waiting { batches } => {
                format!("{} in topics between tasks", plural(batches.into(), "batch"))
            }
            Pending::EndOfInput { task } => {
                format!("no completed checkpoint covers the last watermark of {}", self.task(task))
            }
            Pending::InFlight { tuples } => {
                format!(
                    "{} in flight in the last checkpoint were not executed",
                    plural(tuples, "tuple")
                )
            }
            Pending::Outputs { task, outputs, checkpoint } => {
                let outputs = outputs.map_or("outputs".to_string(), |n| plural(n, "output"));
                let (task, checkpoint) = (self.task(task), checkpoint.0);
                format!("{task} has not published {outputs} of checkpoint {checkpoint}")
            }
            Pending::RecordsGone { next, records } => format!(
                "the source needs {}, but the broker has dropped it ({} in all)",
                self.topology.record_name(next),
                plural(records, "record")
            ),
            Pending::RecordFails { root, component, times } => format!(
                "{} fails on {} every time ({} so far)",
                self.component(component),
                self.topology.record_name(root),
                plural(times, "time")
            ),
        }
    }

    fn failing(&self, failing: &Failing) -> String {
        let Failing { role, processes, of, node, times } = *failing;
        let who = match node {
            Some(node) => self.node(node),
            None => format!("{processes} of {of} {role} processes"),
        };
        format!("{who} exited {}", plural(times.into(), "time"))
    }
}

/// What keeps checkpoints from completing.
fn kept(obstacle: &Obstacle) -> String {
    let in_a_row = |n: u64| format!("{} in a row", plural(n, "checkpoint"));
    match *obstacle {
        Obstacle::Aborted { times: n, reason: AbortReason::Expired, timeout } => {
            format!("{} took longer than `checkpoint.timeout` ({timeout})", in_a_row(n))
        }
        Obstacle::Aborted { times: n, reason, .. } => {
            format!("{} failed: {}", in_a_row(n), reason.text())
        }
        Obstacle::Still { what, since } => {
            let since = instant(since);
            match what {
                Still::Decision => {
                    format!(
                        "a decision that the leading coordinator made at {since} was never \
                             committed"
                    )
                }
                Still::Checkpoints => format!("no checkpoint has been triggered since {since}"),
                Still::Tasks => format!("no task has executed anything since {since}"),
            }
        }
        Obstacle::Restarted { times: n, reason: Suspicion::DeployTimeout, timeout } => format!(
            "the job restarted {}, because workers did not start their tasks within \
             `cluster.deploy-timeout` ({timeout})",
            plural(n, "time")
        ),
        Obstacle::Restarted { times: n, reason, .. } => {
            format!("the job restarted {}: {}", plural(n, "time"), reason.text())
        }
    }
}

/// What the faults destroyed for good, and which of them did.
pub fn proof(proof: &Proof) -> String {
    match proof {
        Proof::Quorum { voters, logs } => format!(
            "{} of {voters} coordinators cannot recover, and a quorum needs {}: {}",
            logs.len(),
            quorum(*voters),
            destroyed(logs)
        ),
        Proof::Checkpoint { checkpoint, file, copies, .. } => format!(
            "no store has an undamaged copy of {file}, which checkpoint {checkpoint} needs: {}",
            destroyed(copies)
        ),
        Proof::Outputs { log } => format!(
            "unpublished outputs were stored in {} only: {}",
            log.file,
            destroyed(std::slice::from_ref(log))
        ),
        Proof::Assumption { outage, timeout } => {
            format!("the outage lasted {}, the transaction timeout is {timeout}", span(*outage))
        }
    }
}

fn destroyed(copies: &[Destroyed]) -> String {
    let one = |copy: &Destroyed| {
        let how = match copy.how {
            DamageKind::Rotted => "rotted",
            DamageKind::Overwritten => "was overwritten",
            DamageKind::NeverWritten => "was never written",
            DamageKind::NeverSynced => "was never synced",
            DamageKind::Wiped => "was wiped",
        };
        let by = copy.fault.map_or(String::new(), |fault| format!(" (fault {fault})"));
        format!("the copy of {} {how} at {}{by}", copy.who, instant(copy.at))
    };
    copies.iter().map(one).collect::<Vec<_>>().join(", ")
}
