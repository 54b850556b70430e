//! Names the bug behind the wrong rows of an application that calls a database, a stub or a file.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_runner::difference::RowDifference;
use stormglass_runner::fault::FaultKind;
use stormglass_sim::time::Instant;

use crate::ledger::Entry;
use crate::outcome::{ApplicationEvent, ApplicationOutcome, DATABASE, System};
use crate::plan::CallFault;
use crate::reference::SinkRule;
use crate::rows::{Row, has_lower_value};

/// The SQLSTATE `unique_violation`.
const UNIQUE_VIOLATION: &str = "23505";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallBug {
    pub kind: CallBugKind,
    /// The name of the system whose call shows it.
    pub system: String,
    /// Whether it rests on the run as a whole, and not on the life of the wrong row's record.
    pub is_inferred: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallBugKind {
    /// Even without faults, an offset is committed before the effect of its record.
    CommitBeforeEffect,
    /// A record that was delivered again took effect again.
    ReplayNotIdempotent,
    /// A record that was delivered again violates a unique constraint, and stops the application.
    ReplayRejected,
    /// A record took effect in one system, and its second attempt has skipped the other.
    DualWrite,
    /// A call has failed, and the offset of its record was committed.
    SwallowedError,
    /// A call that took effect without an answer was made again.
    AmbiguousRetry,
    /// A value of a row is too low, although no call has been swallowed.
    LostUpdate,
    /// A line of a file continues one that was written in part.
    TornLine,
}

impl CallBugKind {
    pub(super) fn name(self) -> &'static str {
        match self {
            CallBugKind::CommitBeforeEffect => "commit-before-effect",
            CallBugKind::ReplayNotIdempotent => "replay-not-idempotent",
            CallBugKind::ReplayRejected => "replay-rejected",
            CallBugKind::DualWrite => "dual-write",
            CallBugKind::SwallowedError => "swallowed-error",
            CallBugKind::AmbiguousRetry => "ambiguous-retry",
            CallBugKind::LostUpdate => "lost-update",
            CallBugKind::TornLine => "torn-line",
        }
    }
}

/// Whether offsets are committed between the last fetch and nearly each effect in a system.
fn commits_first(run: &ApplicationOutcome, system: &str) -> bool {
    let (mut has_committed, mut late, mut all) = (false, 0, 0);
    for entry in &run.history {
        match &entry.event {
            ApplicationEvent::InputBegan => (late, all) = (0, 0),
            ApplicationEvent::Broker(BrokerEvent::Fetched { .. }) => has_committed = false,
            ApplicationEvent::Broker(BrokerEvent::Committed { .. }) => has_committed = true,
            ApplicationEvent::Effect(name) if name == system => {
                (late, all) = (late + u64::from(has_committed), all + 1);
            }
            _ => {}
        }
    }
    late * 10 > all * 9
}

impl CallBug {
    /// Returns the bug of a stalled run that has met a duplicate key again and again since its last
    /// effect.
    pub(super) fn of_stall(run: &ApplicationOutcome) -> Option<CallBug> {
        let events = run.history.iter().rev().map(|entry| &entry.event);
        let last = events.take_while(|event| !matches!(event, ApplicationEvent::Effect(_)));
        let is_duplicate = |event: &&ApplicationEvent| match event {
            ApplicationEvent::DatabaseError(code, _) => code == UNIQUE_VIOLATION,
            _ => false,
        };
        let (kind, system) = (CallBugKind::ReplayRejected, DATABASE.into());
        (last.filter(is_duplicate).count() > 2).then_some(CallBug {
            kind,
            system,
            is_inferred: true,
        })
    }

    /// Returns the bug behind a difference in a sink, if calls explain it. `record` is the life of
    /// the record of the first wrong row, if that is known.
    pub(super) fn of_difference(
        (sink, rule): (&str, &SinkRule),
        difference: &RowDifference<Row>,
        record: Option<&Entry>,
        [run, baseline]: [&ApplicationOutcome; 2],
    ) -> Option<CallBug> {
        let own = rule.system.map(|system| system.name_of(sink));
        let evidence = Evidence { own, record, run, baseline };
        let is_lower = has_lower_value(difference, &rule.left_out);
        let is_short = difference.missing.len() > difference.unexpected.len();
        let (kind, system) = match rule.system {
            Some(System::File) if is_torn(difference) => (CallBugKind::TornLine, sink),
            Some(System::Database) if is_lower && !is_short => {
                let is_early = commits_first(baseline, DATABASE);
                let is_swallowed = evidence.swallowed().next().is_some() && !evidence.is_race();
                let bug = evidence.of_loss().filter(|_| is_early || is_swallowed);
                bug.unwrap_or((CallBugKind::LostUpdate, DATABASE))
            }
            _ if is_lower || is_short => evidence.of_loss()?,
            Some(System::Database | System::Http) => evidence.of_surplus()?,
            // A fallback for a failed lookup changes a row.
            _ if !difference.missing.is_empty() => {
                (CallBugKind::SwallowedError, evidence.swallowed().next()?)
            }
            _ => return None,
        };
        let is_inferred = record.is_none() || kind == CallBugKind::LostUpdate;
        Some(CallBug { kind, system: system.into(), is_inferred })
    }
}

/// Whether an unexpected line ends with a missing one.
fn is_torn(difference: &RowDifference<Row>) -> bool {
    let text = |row: &Row| row.value.as_str().map_or(row.value.to_string(), String::from);
    let mut lines = difference.unexpected.iter().map(text);
    lines.any(|line| difference.missing.iter().any(|row| line.ends_with(&text(row))))
}

/// The facts about the wrong rows of one sink.
struct Evidence<'a> {
    /// The name of the sink's system; `None` for Kafka.
    own: Option<&'a str>,
    record: Option<&'a Entry>,
    run: &'a ApplicationOutcome,
    baseline: &'a ApplicationOutcome,
}

impl<'a> Evidence<'a> {
    /// Whether a time can lie between the first fetch of the record and its commit.
    fn is_in_flight(&self, at: Instant) -> bool {
        self.record.is_none_or(|record| {
            record.fetches.first().is_some_and(|fetched| *fetched <= at)
                && record.committed.is_none_or(|committed| at <= committed)
        })
    }

    fn is_redelivered(&self) -> bool {
        match self.record {
            Some(record) => record.fetches.len() > 1,
            None => self.run.deliveries.repeated > self.baseline.deliveries.repeated,
        }
    }

    /// Returns the system and the fault of each failed call after which its instance went on.
    /// Broken connections fail the calls to the sink's own system.
    fn survived(&self) -> impl Iterator<Item = (&'a str, CallFault)> {
        let Evidence { run, own, .. } = *self;
        let entries =
            run.history.iter().enumerate().filter(|(_, entry)| self.is_in_flight(entry.at));
        entries.filter_map(move |(index, entry)| {
            let failure = match &entry.event {
                ApplicationEvent::CallFailed(system, how) => (system.as_str(), *how),
                ApplicationEvent::Fault(fault) if entry.instance.is_some() => {
                    let kind = run.plan.faults[*fault].kind;
                    let is_cut = matches!(kind, FaultKind::BreakConnections | FaultKind::Isolate);
                    (own.filter(|_| is_cut)?, CallFault::LoseAnswer)
                }
                _ => return None,
            };
            let mut later =
                run.history[index..].iter().filter(|later| later.instance == entry.instance);
            let has_exited = later.find_map(|later| match later.event {
                ApplicationEvent::Exited { .. } => Some(true),
                ApplicationEvent::Broker(BrokerEvent::Committed { .. }) => Some(false),
                _ => None,
            });
            (has_exited != Some(true)).then_some(failure)
        })
    }

    fn swallowed(&self) -> impl Iterator<Item = &'a str> {
        self.survived().map(|(system, _)| system)
    }

    /// Whether a race is likelier than a swallowed error: writers have met at a lock, each record
    /// has reached the database, and a write has followed each failed call before the next commit.
    fn is_race(&self) -> bool {
        let Evidence { run, baseline, .. } = *self;
        let mut failed = BTreeSet::new();
        for entry in &run.history {
            match entry.event {
                ApplicationEvent::CallFailed(..) => _ = failed.insert(entry.instance),
                ApplicationEvent::Effect(ref system) if system != DATABASE => {}
                ApplicationEvent::Effect(_) | ApplicationEvent::Started => {
                    failed.remove(&entry.instance);
                }
                ApplicationEvent::Broker(BrokerEvent::Committed { .. })
                    if failed.contains(&entry.instance) =>
                {
                    return false;
                }
                _ => {}
            }
        }
        // A table with a row for each record, such as an inbox, shows that none was dropped.
        let has_all_records = baseline.systems.iter().any(|(table, system)| {
            *system == System::Database
                && [run, baseline].iter().all(|run| run.rows(table).len() >= run.arrivals.len())
        });
        has_all_records && run.history.iter().any(|entry| entry.event == ApplicationEvent::LockWait)
    }

    fn of_surplus(&self) -> Option<(CallBugKind, &'a str)> {
        let is_ambiguous = |(_, how)| matches!(how, CallFault::LoseAnswer | CallFault::Hang);
        if self.is_redelivered() {
            Some((CallBugKind::ReplayNotIdempotent, self.own?))
        } else if self.survived().any(is_ambiguous) {
            Some((CallBugKind::AmbiguousRetry, self.own?))
        } else {
            Some((CallBugKind::SwallowedError, self.swallowed().next()?))
        }
    }

    fn of_loss(&self) -> Option<(CallBugKind, &'a str)> {
        let Evidence { own, record, run, baseline } = *self;
        if let Some(own) = own.filter(|own| commits_first(baseline, own)) {
            return Some((CallBugKind::CommitBeforeEffect, own));
        }
        // A sink of another system that has all its rows.
        let complete = baseline.sinks.iter().find_map(|(other, rows)| {
            let system = baseline.systems.get(other).map(|system| system.name_of(other));
            (system != own && run.rows(other).len() >= rows.len()).then_some(system.or(own)?)
        });
        let dual_write = complete.map(|other| (CallBugKind::DualWrite, other));
        let swallowed = |system| (CallBugKind::SwallowedError, system);
        if record.is_some() && self.is_redelivered() && dual_write.is_some() {
            dual_write
        } else if let Some(own) = self.swallowed().find(|system| Some(*system) == own) {
            Some(swallowed(own))
        } else {
            let failure = self.swallowed().next();
            dual_write
                .filter(|_| self.is_redelivered() || failure.is_some())
                .or(failure.map(swallowed))
        }
    }
}
