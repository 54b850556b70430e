//! The state that the driver of a run shares with its processes: checks, the journal, and pending
//! faults.
//!
//! The driver advances the simulation and injects faults. A point is a place in a process's code,
//! and an armed fault waits until a target reaches its point.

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

/// The process that reported an observation, and the time of the report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reporter {
    /// True time, which no process can read.
    pub at: Instant,
    pub(crate) process: usize,
    pub(crate) event: u64,
}

impl Reporter {
    /// Returns the address of the process. Reports replace addresses in messages with process
    /// names.
    pub const fn node(self) -> NodeId {
        address(self.process)
    }
}

/// A check of observations. Returns `None` for an observation of a type that it does not handle.
pub(crate) type Monitor = Box<dyn FnMut(&dyn Any, Reporter) -> Option<Result<(), String>>>;

/// A step that the driver performs between two events. `Begin`, `Inject` and `End` carry the index
/// of a fault; `Exit` and `Restart` that of a process.
#[derive(Debug)]
pub(crate) enum Action {
    /// Looks up the targets, and injects the fault or lets it wait for its point.
    Begin(usize),
    /// Injects a fault into these targets. The last field is the event in which its point was
    /// reached.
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

/// The progress of a client that generates load.
#[derive(Clone, Copy, Default)]
pub(crate) struct Load {
    /// Whether `has_load` last returned true, and no operation has completed since the faults
    /// ended.
    pub(crate) is_awaited: bool,
    pub(crate) has_asked: bool,
    pub(crate) last_completion: Option<Instant>,
}

/// State that the driver and the hosts share. The cells are outside the recorder because every
/// message reads them.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) is_traced: bool,
    pub(crate) is_armed: Cell<bool>,
    pub(crate) messages: Cell<u64>,
    pub(crate) recorder: RefCell<Recorder>,
}

/// Collects what the processes report, evaluates the checks, and holds the driver's pending
/// actions.
#[derive(Default)]
pub(crate) struct Recorder {
    pub(crate) roster: Roster,
    pub(crate) monitors: Vec<(&'static str, Monitor)>,
    pub(crate) counts: CheckCounts,
    pub(crate) failure: Option<CheckFailure>,
    /// The first misuse of the API.
    pub(crate) error: Option<String>,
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
        self.failure.is_some() || self.error.is_some()
    }

    pub(crate) fn schedule(&mut self, at: Instant, action: Action) {
        self.scheduled += 1;
        self.agenda.insert((at, self.scheduled), action);
    }

    /// Records a misuse of the API, which ends the run with an error.
    pub(crate) fn refuse(&mut self, error: String) {
        self.error.get_or_insert(error);
    }

    pub(crate) fn refuse_undeclared(&mut self, method: &str, name: &str) {
        self.refuse(format!("`{name}` is not declared; call `system.{method}(\"{name}\")`"));
    }

    /// Adds an entry to the journal of a traced run. Outside the traced events, only landmarks such
    /// as faults and restarts are kept.
    pub(crate) fn log(
        &mut self,
        reporter: Reporter,
        kind: EntryKind,
        text: &str,
    ) -> Option<&mut JournalEntry> {
        if self.traced.is_empty() || !kind.is_landmark() && !self.traced.contains(&reporter.event) {
            return None;
        }
        let Reporter { at, process, event } = reporter;
        let text = self.roster.with_names(&text[..text.floor_char_boundary(MAX_TEXT)]);
        self.entries.push(JournalEntry { at, process, event, kind, text, peer: None, number: 0 });
        self.entries.last_mut()
    }

    /// Adds a text to the journal and to the digest.
    pub(crate) fn record(&mut self, reporter: Reporter, kind: EntryKind, text: &str) {
        self.digest.bytes(text.as_bytes());
        self.log(reporter, kind, text);
    }

    /// Counts one evaluation of a check. `evidence` is set if it failed.
    pub(crate) fn check(
        &mut self,
        check: &'static str,
        reporter: Reporter,
        evidence: Option<FailureEvidence>,
    ) {
        *self.counts.checks.entry(check).or_default() += 1;
        if let (Some(evidence), None) = (evidence, &self.failure) {
            let Reporter { at, process, event } = reporter;
            self.failure =
                Some(CheckFailure { check, at, process: Some(process), event, evidence });
        }
    }

    pub(crate) fn on_observation(&mut self, reporter: Reporter, observation: &dyn Any) {
        for index in 0..self.monitors.len() {
            let (name, ref mut monitor) = self.monitors[index];
            if let Some(result) = monitor(observation, reporter) {
                let error = result.err().map(|text| self.roster.with_names(&text));
                self.check(name, reporter, error.map(FailureEvidence::Rejected));
            }
        }
    }

    pub(crate) fn on_completion(&mut self, reporter: Reporter, text: &str) {
        self.record(reporter, EntryKind::Completes, text);
        self.counts.operations += 1;
        let load = self.loads.entry(reporter.process).or_default();
        load.last_completion = Some(reporter.at);
        load.is_awaited &= self.faults_ended.is_none();
    }

    /// Whether a client should start another operation: until the load stops, or until it has
    /// completed one after the faults have ended. A client without any completion always should.
    pub(crate) fn has_load(&mut self, reporter: Reporter) -> bool {
        self.counts.checks.insert(crate::outcome::PROGRESS, 1);
        let load = self.loads.entry(reporter.process).or_default();
        load.has_asked = true;
        load.is_awaited = load.last_completion.is_none_or(|last| {
            self.load_stops.is_none_or(|stop| reporter.at < stop)
                && self.faults_ended.is_none_or(|end| last < end)
        });
        load.is_awaited
    }

    /// Returns a client that still has to complete an operation. That includes a client that has
    /// done nothing at all while others of its group call `has_load`.
    pub(crate) fn awaited_client(&self) -> Option<usize> {
        let members = &self.roster.members;
        let asks = |group| {
            self.loads.iter().any(|(index, load)| load.has_asked && members[*index].group == group)
        };
        (0..members.len()).find(|process| match self.loads.get(process) {
            Some(load) => load.is_awaited,
            None => members[*process].is_client && asks(members[*process].group),
        })
    }

    pub(crate) fn set_role(&mut self, reporter: Reporter, name: &'static str, holds: bool) {
        let Some((_, holders)) = self.roster.roles.iter_mut().find(|role| role.0 == name) else {
            return self.refuse_undeclared("role", name);
        };
        if holders.contains(&reporter.process) != holds {
            holders.retain(|holder| *holder != reporter.process);
            if holds {
                holders.push(reporter.process);
            }
            *self.counts.sometimes.entry(name).or_default() += u64::from(holds);
            self.log(
                reporter,
                if holds { EntryKind::TakesRole } else { EntryKind::LeavesRole },
                name,
            );
        }
    }

    /// Counts a reached point for the faults that wait for it. If one is now due, returns whether
    /// it kills the process.
    pub(crate) fn on_point(&mut self, reporter: Reporter, point: &str) -> Option<bool> {
        let due = Vec::from_iter(self.armed.extract_if(.., |armed| {
            armed.remaining -=
                u64::from(armed.point == point && armed.targets.contains(&reporter.process));
            armed.remaining == 0
        }));
        let kills = due.iter().map(|armed| armed.kills).max();
        for armed in due {
            self.schedule(reporter.at, Action::Inject(armed.index, armed.targets, reporter.event));
        }
        kills
    }

    /// Removes the roles of a dead process, and the journal entries of its last handler that lie in
    /// the future.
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

    /// Delays the journal entries of a paused process that lie in the future.
    pub(crate) fn on_pause(&mut self, process: usize, now: Instant, delay: Span) {
        let later =
            self.entries.iter_mut().filter(|entry| entry.process == process && entry.at > now);
        later.for_each(|entry| entry.at += delay);
    }
}
