//! Checks that applying the published change events by key reproduces the rows that the application
//! has committed, and that a database crash loses no published transaction. A mismatch is explained
//! by the connector's actions since the rows last matched.
//!
//! Each statement after the snapshot must also have its events, in order, even if a later one
//! overwrites it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::any::Any;

use stormglass_api::ids::Partition;
use stormglass_api::value::Value;
use stormglass_cluster::connector::ServiceChecker;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::event::{CaptureEvent, CaptureReport, DebeziumEvent, EventRow, EventValue};
use crate::postgres::model::publication::ChangeKind;
use crate::postgres::model::record::ChangeRecord;

/// A table and a primary key.
type RowKey = (Partition, Value);

#[derive(Clone, Debug, Default)]
pub(super) struct CaptureChecker {
    /// Number of transactions that were published.
    transactions: usize,
    /// Rows that the application has committed.
    tables: BTreeMap<RowKey, Vec<Value>>,
    /// Rows that result from applying the published events.
    copy: BTreeMap<RowKey, Vec<Value>>,
    /// Rows that changed in either since they were last compared.
    touched: BTreeSet<RowKey>,
    /// The `op` codes of the events that the statements since the last comparison must produce.
    expected_ops: String,
    published_ops: String,
    has_published: bool,
    /// Old key of a key change whose create event has not arrived yet.
    open_key_change: Option<Value>,
    /// Explanation of a loss, if a restart since the last comparison can cause one.
    cause: Option<String>,
    has_failed: bool,
}

fn values(row: &Option<EventRow>) -> Option<Vec<Value>> {
    row.as_ref().map(|row| row.iter().map(|(_, value)| value.clone()).collect())
}

/// Returns the `op` of each event of a statement, and `-` for a tombstone.
fn ops_of(change: &ChangeRecord) -> &'static str {
    let changes_key = change.old_key.as_ref().is_some_and(|old| Some(old) != change.row.first());
    match change.kind {
        ChangeKind::Insert => "c",
        ChangeKind::Update if changes_key => "d-c",
        ChangeKind::Update => "u",
        ChangeKind::Delete => "d-",
        ChangeKind::Truncate => "",
    }
}

impl CaptureChecker {
    fn on_event(&mut self, event: &CaptureEvent) -> Result<(), String> {
        match event {
            CaptureEvent::Committed(table, change) => {
                self.expected_ops.push_str(ops_of(change));
                if let Some(key) = &change.old_key {
                    self.tables.remove(&(*table, key.clone()));
                    self.touched.insert((*table, key.clone()));
                }
                if let Some(key) = change.row.first() {
                    self.tables.insert((*table, key.clone()), change.row.clone());
                    self.touched.insert((*table, key.clone()));
                }
            }
            CaptureEvent::Started { offset, slot } => {
                if offset.is_none() {
                    // A snapshot replaces the events of all earlier statements.
                    self.expected_ops.clear();
                    self.published_ops.clear();
                }
                // Note whether this restart is one of those that lose changes, to explain a later
                // mismatch.
                let cause = match self.open_key_change.take() {
                    _ if offset.is_none() && self.has_published => {
                        "repeated its snapshot, which has no event for a deleted row".into()
                    }
                    Some(key) => format!(
                        "cut a key change in two: it saved its offsets after the delete of row \
                         {key}, and restarted before the create"
                    ),
                    None if offset.is_some() && offset < slot => {
                        "restarted from offsets that the slot had passed".into()
                    }
                    None => return Ok(()),
                };
                self.cause = Some(cause);
            }
            CaptureEvent::Published(table, event) => return self.on_published(*table, event),
            CaptureEvent::CaughtUp => {
                for key in core::mem::take(&mut self.touched) {
                    self.compare(&key, self.tables.get(&key))?;
                }
                self.cause = None;
                self.compare_ops()?;
            }
        }
        Ok(())
    }

    /// Applies a published event to the copy, after checking its `before` row against that copy.
    fn on_published(&mut self, table: Partition, event: &DebeziumEvent) -> Result<(), String> {
        if event.value == EventValue::Tombstone {
            self.published_ops.push('-');
        }
        let EventValue::Change { op, before, after } = &event.value else { return Ok(()) };
        let key = values(&event.key).and_then(|key| key.into_iter().next());
        let key = (table, key.ok_or("published a change without a key")?);
        self.has_published = true;
        let is_from_snapshot = *op == 'r';
        if !is_from_snapshot {
            self.published_ops.push(*op);
            self.compare(&key, values(before).as_ref())?;
        }
        self.open_key_change = event.new_key().map(|_| key.1.clone());
        match values(after) {
            Some(row) => self.copy.insert(key.clone(), row),
            None => self.copy.remove(&key),
        };
        self.touched.insert(key);
        Ok(())
    }

    /// Checks that the operations published since the last comparison are those that the statements
    /// require.
    fn compare_ops(&mut self) -> Result<(), String> {
        let expected = core::mem::take(&mut self.expected_ops);
        let published = core::mem::take(&mut self.published_ops);
        if published == expected {
            return Ok(());
        }
        Err(format!(
            "published the operations \"{published}\" for statements that need \"{expected}\" \
             (- is a tombstone)"
        ))
    }

    /// Compares the row that results from the events so far with the row in the database.
    fn compare(&self, key: &RowKey, actual: Option<&Vec<Value>>) -> Result<(), String> {
        let copied = self.copy.get(key);
        if copied == actual {
            return Ok(());
        }
        let [copied, actual] = [copied, actual].map(|row| match row {
            Some(row) => format!("{row:?}"),
            None => "absent".into(),
        });
        let (table, key) = key;
        let rows =
            format!("row {key} of {table} is {copied} by its events, but {actual} in the table");
        Err(match &self.cause {
            Some(cause) => format!("lost a change: {rows}; the connector {cause}"),
            None => format!("published changes that differ from the committed ones: {rows}"),
        })
    }
}

impl ServiceChecker for CaptureChecker {
    fn on_report(&mut self, _: Instant, _: NodeId, report: &dyn Any) -> Result<(), String> {
        let result = match report.downcast_ref::<CaptureReport>().filter(|_| !self.has_failed) {
            // Recovery reports the earlier transactions again.
            Some(CaptureReport::Transaction { number, events }) if *number > self.transactions => {
                self.transactions = *number;
                events.iter().try_for_each(|event| self.on_event(event))
            }
            Some(CaptureReport::Recovered { transactions })
                if *transactions < self.transactions =>
            {
                Err(format!(
                    "has {transactions} transactions after a crash, but had published {}",
                    self.transactions
                ))
            }
            _ => Ok(()),
        };
        self.has_failed |= result.is_err();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_snapshot_replaces_the_events_of_a_row_that_is_gone() {
        let mut checker = CaptureChecker::default();
        for statement in ["1,insert,,7,open", "1,delete,7"] {
            let change = ChangeRecord::parse(statement).unwrap();
            checker.on_event(&CaptureEvent::Committed(Partition(0), change)).unwrap();
        }
        assert!(checker.clone().on_event(&CaptureEvent::CaughtUp).is_err());
        checker.on_event(&CaptureEvent::Started { offset: None, slot: None }).unwrap();
        checker.on_event(&CaptureEvent::CaughtUp).unwrap();
    }
}
