//! The state that a run shares with its processes: checks, the journal, and faults that wait.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;

use stormglass_sim::hash::Mixer;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::fault::roster::{Roster, address};
use crate::outcome::{CheckCounts, CheckFailure, FailureEvidence};
use crate::trace::{EntryKind, JournalEntry};

/// Maximum length of a text in the journal, in bytes.
const MAX_TEXT: usize = 2_000;

/// The process and the instant of an observation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reporter {
    /// True time, which no process can read.
    pub at: Instant,
    pub(crate) process: usize,
    pub(crate) event: u64,
}

impl Reporter {
    /// Returns the address of the process. Reports show an address in a text as a name.
    pub const fn node(self) -> NodeId {
        address(self.process)
    }
}

/// Returns `None` for an observation of another type.
pub(crate) type Monitor = Box<dyn FnMut(&dyn Any, Reporter) -> Option<Result<(), String>>>;

/// A step of the run between two events. The first three have the index of a fault; `Exit` and
/// `Restart` have that of a process.
#[derive(Debug)]
pub(crate) enum Action {
    /// Looks up the targets, and injects the fault or lets it wait for its point.
    Begin(usize),
    /// Injects a fault into these targets. Its point was passed in this event.
    Inject(usize, Vec<usize>, u64),
    End(usize),
    Exit(usize),
    Restart(usize),
    Reseed(u64),
}

/// A fault that waits for a point.
pub(crate) struct ArmedFault {
    pub(crate) index: usize,
    pub(crate) targets: Vec<usize>,
    pub(crate) point: String,
    pub(crate) remaining: u64,
    pub(crate) kills: bool,
}

/// The progress of a process that makes load.
#[derive(Clone, Copy, Default)]
pub(crate) struct Load {
    /// Whether the last answer to `has_load` was yes, and no operation has completed since the
    /// faults ended.
    pub(crate) is_awaited: bool,
    pub(crate) has_asked: bool,
    pub(crate) last_completion: Option<Instant>,
}

/// State that the run and its hosts share. The cells are apart because every message reads them.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) is_traced: bool,
    pub(crate) is_armed: Cell<bool>,
    pub(crate) messages: Cell<u64>,
    pub(crate) recorder: RefCell<Recorder>,
}

#[derive(Default)]
pub(crate) struct Recorder {
    pub(crate) roster: Roster,
    pub(crate) monitors: Vec<(&'static str, Monitor)>,
    pub(crate) counts: CheckCounts,
    pub(crate) failure: Option<CheckFailure>,
    /// The first wrong use of the API.
    pub(crate) mistake: Option<String>,
    pub(crate) digest: Mixer,
    /// The events of which all entries are kept; empty unless the run is traced.
    pub(crate) traced: Range<u64>,
    pub(crate) entries: Vec<JournalEntry>,
    /// By time, and then in the order of scheduling.
    pub(crate) agenda: BTreeMap<(Instant, u64), Action>,
    scheduled: u64,
    pub(crate) armed: Vec<ArmedFault>,
    /// The reason of the last exit of each process.
    pub(crate) last_exits: SortedMap<usize, String>,
    pub(crate) last_disk_error: Option<Reporter>,
    loads: SortedMap<usize, Load>,
    /// Set if the load stops while faults are active.
    pub(crate) load_stops: Option<Instant>,
    /// Set once all faults have ended.
    pub(crate) faults_ended: Option<Instant>,
}

impl Recorder {
    pub(crate) fn is_over(&self) -> bool {
        self.failure.is_some() || self.mistake.is_some()
    }

    pub(crate) fn schedule(&mut self, at: Instant, action: Action) {
        self.scheduled += 1;
        self.agenda.insert((at, self.scheduled), action);
    }

    pub(crate) fn refuse(&mut self, mistake: String) {
        self.mistake.get_or_insert(mistake);
    }

    pub(crate) fn refuse_undeclared(&mut self, method: &str, name: &str) {
        self.refuse(format!("`{name}` is not declared; call `system.{method}(\"{name}\")`"));
    }

    pub(crate) fn log(
        &mut self,
        by: Reporter,
        kind: EntryKind,
        text: &str,
    ) -> Option<&mut JournalEntry> {
        if self.traced.is_empty() || !kind.is_landmark() && !self.traced.contains(&by.event) {
            return None;
        }
        let Reporter { at, process, event } = by;
        let text = self.roster.with_names(&text[..text.floor_char_boundary(MAX_TEXT)]);
        self.entries.push(JournalEntry { at, process, event, kind, text, peer: None, number: 0 });
        self.entries.last_mut()
    }

    /// Adds a text to the journal and to the digest.
    pub(crate) fn record(&mut self, by: Reporter, kind: EntryKind, text: &str) {
        self.digest.contents(text.as_bytes());
        self.log(by, kind, text);
    }

    /// Counts a check, which has failed if there is evidence.
    pub(crate) fn check(
        &mut self,
        check: &'static str,
        by: Reporter,
        evidence: Option<FailureEvidence>,
    ) {
        *self.counts.checks.entry(check).or_default() += 1;
        if let (Some(evidence), None) = (evidence, &self.failure) {
            let Reporter { at, process, event } = by;
            self.failure =
                Some(CheckFailure { check, at, process: Some(process), event, evidence });
        }
    }

    pub(crate) fn on_observation(&mut self, by: Reporter, observation: &dyn Any) {
        for index in 0..self.monitors.len() {
            let (name, ref mut monitor) = self.monitors[index];
            if let Some(result) = monitor(observation, by) {
                let error = result.err().map(|text| self.roster.with_names(&text));
                self.check(name, by, error.map(FailureEvidence::Rejected));
            }
        }
    }

    pub(crate) fn on_completion(&mut self, by: Reporter, text: &str) {
        self.record(by, EntryKind::Completes, text);
        self.counts.operations += 1;
        let load = self.loads.entry(by.process).or_default();
        load.last_completion = Some(by.at);
        load.is_awaited &= self.faults_ended.is_none();
    }

    pub(crate) fn has_load(&mut self, by: Reporter) -> bool {
        self.counts.checks.insert(crate::outcome::PROGRESS, 1);
        let load = self.loads.entry(by.process).or_default();
        load.has_asked = true;
        load.is_awaited = load.last_completion.is_none_or(|last| {
            self.load_stops.is_none_or(|stop| by.at < stop)
                && self.faults_ended.is_none_or(|end| last < end)
        });
        load.is_awaited
    }

    /// Returns a process that owes an operation. So does a client that has done nothing at all,
    /// although others of its group ask for load.
    pub(crate) fn awaited_client(&self) -> Option<usize> {
        let members = &self.roster.members;
        let asks = |group| {
            self.loads.iter().any(|(index, load)| load.has_asked && members[*index].group == group)
        };
        (0..members.len()).find(|at| match self.loads.get(at) {
            Some(load) => load.is_awaited,
            None => members[*at].is_client && asks(members[*at].group),
        })
    }

    pub(crate) fn set_role(&mut self, by: Reporter, name: &'static str, holds: bool) {
        let Some((_, holders)) = self.roster.roles.iter_mut().find(|role| role.0 == name) else {
            return self.refuse_undeclared("role", name);
        };
        if holders.contains(&by.process) != holds {
            holders.retain(|holder| *holder != by.process);
            holders.extend(holds.then_some(by.process));
            *self.counts.sometimes.entry(name).or_default() += u64::from(holds);
            self.log(by, if holds { EntryKind::TakesRole } else { EntryKind::LeavesRole }, name);
        }
    }

    /// Counts a point for the faults that wait for it. If one is due, returns whether it kills.
    pub(crate) fn on_point(&mut self, by: Reporter, point: &str) -> Option<bool> {
        let due = Vec::from_iter(self.armed.extract_if(.., |armed| {
            armed.remaining -=
                u64::from(armed.point == point && armed.targets.contains(&by.process));
            armed.remaining == 0
        }));
        let kills = due.iter().map(|armed| armed.kills).max();
        for armed in due {
            self.schedule(by.at, Action::Inject(armed.index, armed.targets, by.event));
        }
        kills
    }

    /// Takes the roles of a process away, and the entries that its last handler has not reached.
    pub(crate) fn on_death(&mut self, process: usize, now: Instant) {
        for (_, holders) in &mut self.roster.roles {
            holders.retain(|holder| *holder != process);
        }
        let mut is_first = true;
        self.entries.retain_mut(|entry| {
            if entry.process != process || entry.at <= now {
                return true;
            }
            // Only a disk operation that was in progress stays, marked as interrupted.
            let is_interrupted = std::mem::take(&mut is_first) && entry.kind == EntryKind::Disk;
            (entry.at, entry.kind) = (now, EntryKind::DiskInterrupted);
            is_interrupted
        });
    }

    /// Delays the entries that the last handler of a process has not reached.
    pub(crate) fn on_pause(&mut self, process: usize, now: Instant, delay: Span) {
        let later =
            self.entries.iter_mut().filter(|entry| entry.process == process && entry.at > now);
        later.for_each(|entry| entry.at += delay);
    }
}
