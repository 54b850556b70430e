//! Verifies: that no output of a completed checkpoint is lost with a transaction that timed out at
//! the receiver (`no-loss`). If the scenario assumes that outages are shorter than the transaction
//! timeout and this one was not, nobody can say whose fault it is: the run cannot be judged.
//!
//! The *outage* of a transaction is the time from the cut that ends it, when the sink had done its
//! part, until somebody came to commit it; or the end of the run, if nobody did. A receiver that is
//! slow to take it, or to answer, is part of the outage. Where that is shorter than the timeout, it
//! is all the time for which the transaction can have been open: since the cut before, or the
//! restore of its sink. For the timeout counts from its first record, as Kafka's does.
//!
//! What lay at a receiver whose log was destroyed, and nowhere else, is lost without anybody's
//! fault: that much is excused, and counted.
//!
//! Does not verify: that the receiver waits for as long as it says.

use stormglass_engine::model::ids::{CheckpointId, TaskId};
use stormglass_engine::observation::Observation;
use stormglass_format::budget::Proof;
use stormglass_format::scenario::{Assumption, Scenario};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::lineage::Lineage;
use super::outputs::{Name, Output, Outputs};
use super::restore::Restores;
use super::staging::Staging;
use crate::checkers::checker::Findings;
use crate::checkers::finding::{Finding, Violation, Witness};
use crate::oracle::dataflow::Dataflow;
use crate::outcome::Why;

/// The transactions that timed out.
#[derive(Clone, Debug)]
pub(crate) struct Expiry {
    timeout: Span,
    /// Whether the scenario assumes that outages are shorter.
    assumed: bool,
    /// When the present transaction of each sink can have begun.
    begins: SortedMap<TaskId, Instant>,
    /// Those that were ended, and that the receiver may not have yet.
    cuts: SortedMap<Name, Open>,
    /// Those that the receiver has, and that are not visible, and since when the receiver has them.
    since: SortedMap<Name, (Open, Instant)>,
    /// When somebody came for one of which the receiver knew, not yet durably, that it timed out.
    told: SortedMap<Name, Instant>,
    expired: Vec<Expired>,
    pub(crate) undecided: Option<(Why, Proof)>,
}

/// For how long a transaction was one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Open {
    /// When it can have begun.
    began: Instant,
    /// When its sink ended it.
    cut: Instant,
}

impl Open {
    /// If somebody came to commit it then: its outage.
    fn outage(&self, asked: Instant, timeout: Span) -> Span {
        let since = asked.since(self.cut);
        if since >= timeout { since } else { asked.since(self.began) }
    }
}

#[derive(Clone, Debug)]
struct Expired {
    name: Name,
    outputs: Vec<Output>,
    open: Open,
    /// When somebody first came to commit it.
    asked: Option<Instant>,
    /// A completed checkpoint covers it: what it held is lost.
    lost: bool,
    fate: Fate,
}

impl Expired {
    /// Whether outputs that count are lost by a timeout.
    fn is_loss(&self) -> bool {
        self.lost && !self.outputs.is_empty() && matches!(self.fate, Fate::TimedOut(_))
    }
}

/// Why nobody can read it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fate {
    /// It timed out.
    TimedOut(Witness),
    /// The receiver's log was destroyed.
    Destroyed,
    /// It is at the receiver, and there is nobody to decide that it may be read.
    Waits,
}

impl Expiry {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let assumption = Assumption::OutageBelowTransactionTimeout;
        Expiry {
            timeout: scenario.sink.transaction_timeout,
            assumed: scenario.assume.contains(&assumption),
            begins: SortedMap::new(),
            cuts: SortedMap::new(),
            since: SortedMap::new(),
            told: SortedMap::new(),
            expired: Vec::new(),
            undecided: None,
        }
    }

    /// A task was restored: if it is a sink, its first transaction begins.
    pub(crate) fn restored(&mut self, task: TaskId, at: Instant) {
        self.begins.insert(task, at);
    }

    /// A sink ends a transaction, which may be empty, and begins the next.
    pub(crate) fn cut(&mut self, name: Name, at: Instant) {
        let began = self.begins.insert(name.0, at);
        self.cuts.insert(name, Open { began: began.unwrap_or(at), cut: at });
    }

    /// A checkpoint is complete: what the receiver has not heard of before it was empty.
    pub(crate) fn completed(&mut self, checkpoint: CheckpointId) {
        self.cuts.retain(|(_, _, ends), _| *ends >= checkpoint);
    }

    /// A transaction is at the receiver; it may have been before.
    pub(crate) fn pre_committed(&mut self, name: Name, at: Instant) {
        let open = self.cuts.remove(&name).unwrap_or(Open { began: at, cut: at });
        self.since.entry(name).or_insert((open, at));
    }

    /// It is visible, or void.
    pub(crate) fn over(&mut self, name: Name) {
        self.since.remove(&name);
    }

    /// A transaction timed out, or somebody learnt of that.
    pub(crate) fn observed(&mut self, seen: Witness, staging: &mut Staging) {
        match seen.what {
            Observation::TransactionExpired {
                task,
                generation,
                checkpoint: Some(checkpoint),
                ..
            } => {
                let name = (task, generation, checkpoint);
                let outputs = staging.take(name);
                let open = self.since.remove(&name).map(|(open, _)| open);
                let unknown = Open { began: seen.at, cut: seen.at };
                let open = open.or(self.cuts.remove(&name)).unwrap_or(unknown);
                if !self.expired.iter().any(|known| known.name == name) {
                    let (asked, lost) = (self.told.remove(&name), false);
                    let fate = Fate::TimedOut(seen);
                    self.expired.push(Expired { name, outputs, open, asked, lost, fate });
                }
            }
            Observation::TransactionLost { task, generation, checkpoint, .. } => {
                let name = (task, generation, checkpoint);
                match self.expired.iter_mut().find(|known| known.name == name) {
                    Some(known) => known.asked = known.asked.or(Some(seen.at)),
                    None => drop(self.told.entry(name).or_insert(seen.at)),
                }
            }
            _ => {}
        }
    }

    /// What was pre-committed up to an instant, and nobody has read, has this fate: nobody will.
    pub(crate) fn void(&mut self, up_to: Instant, fate: Fate, staging: &mut Staging) {
        let (now, later) =
            std::mem::take(&mut self.since).into_iter().partition(|(_, (_, held))| *held <= up_to);
        self.since = later;
        let now: SortedMap<Name, (Open, Instant)> = now;
        for (name, (open, _)) in now {
            let (outputs, asked, lost) = (staging.take(name), None, false);
            self.expired.push(Expired { name, outputs, open, asked, lost, fate });
        }
    }

    /// Nobody could come for what has timed out since an instant.
    pub(crate) fn excuse(&mut self, since: Instant) {
        for expired in &mut self.expired {
            if matches!(expired.fate, Fate::TimedOut(seen) if seen.at >= since) {
                expired.fate = Fate::Waits;
            }
        }
    }

    /// How many outputs of completed checkpoints were destroyed with the receiver's log.
    pub(crate) fn destroyed(&self) -> u64 {
        let destroyed = self.expired.iter().filter(|of| of.lost && of.fate == Fate::Destroyed);
        destroyed.map(|of| of.outputs.len() as u64).sum()
    }

    /// What a completed checkpoint covers is lost: nothing else need be missed for it.
    pub(crate) fn settle(&mut self, restores: &Restores, due: &mut Outputs, lineage: &mut Lineage) {
        for expired in self.expired.iter_mut().filter(|expired| !expired.lost) {
            let (task, generation, checkpoint) = expired.name;
            let Some(covering) = restores.covering(checkpoint, generation) else { continue };
            expired.lost = true;
            for output in &expired.outputs {
                // Whatever is wrong with it besides, it is not visible.
                let _ = due.published((task, generation, covering), *output);
            }
            lineage.missed(task, &expired.outputs);
        }
    }

    /// A lost transaction that nobody has come for, if it matters: the run is not over before it is
    /// known how long its outage was.
    pub(crate) fn unasked(&self) -> Option<Name> {
        let open = |of: &&Expired| self.assumed && of.is_loss() && of.asked.is_none();
        self.expired.iter().find(open).map(|of| of.name)
    }

    /// At the end: were outputs lost, and was it to be expected?
    pub(crate) fn finish(&mut self, dataflow: &Dataflow, at: Instant, findings: &mut Findings) {
        let Expiry { timeout, assumed, .. } = *self;
        let outage = |of: &Expired| of.open.outage(of.asked.unwrap_or(at), timeout);
        let lost = |of: &&Expired| of.is_loss();
        let outputs: u64 = self.expired.iter().filter(lost).map(|of| of.outputs.len() as u64).sum();
        // Who never came for it has no outage to blame.
        let excused = |of: &&Expired| assumed && of.asked.is_some() && outage(of) >= timeout;
        let Some(longest) = self.expired.iter().filter(lost).max_by_key(|of| outage(of)) else {
            return;
        };
        let shown = |span: Span| Span::millis(span.as_nanos() / 1_000_000);
        // From the earliest beginning to the commit, in whole seconds; not known if nobody came.
        let open = |of: &Expired| Some(of.asked?.since(of.open.began));
        let opens: Option<Vec<Span>> = self.expired.iter().filter(lost).map(open).collect();
        let longest_open = opens.and_then(|all| all.into_iter().max());
        let enough = longest_open.map(|open| Span::secs(open.as_nanos() / 1_000_000_000 + 1));
        match self.expired.iter().filter(lost).find(|of| !excused(of)) {
            Some(first) => {
                let ((task, _, checkpoint), outage) = (first.name, shown(outage(first)));
                let what =
                    Finding::OutputsExpired { outputs, task, checkpoint, outage, timeout, enough };
                let seen: Vec<Witness> = match first.fate {
                    Fate::TimedOut(seen) => vec![seen],
                    Fate::Destroyed | Fate::Waits => Vec::new(),
                };
                let at = seen.first().map_or(at, |seen| seen.at);
                let subject = dataflow.subject(task);
                findings.raise(Violation { subject, finding: what, at, events: seen });
            }
            None => {
                let outage = outage(longest);
                let why = Why::OutputsExpired { outputs, outage: shown(outage), timeout, enough };
                self.undecided = Some((why, Proof::Assumption { outage, timeout }));
            }
        }
    }
}
