//! Statements of an application as input records: `7,update,17,18,paid,250`.
//!
//! The fields are the transaction number, the kind of change, the old key, and the new row, whose
//! first column is the key. An update that keeps the key has no old key, and a delete has no new
//! row: `7,update,,18,sent,250`, `8,delete,18`.

use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;
use stormglass_api::value::Value;
use stormglass_sim::units::Text;

use super::publication::ChangeKind;

/// One statement of the application, as parsed from an input record.
#[derive(Clone, PartialEq, Debug)]
pub struct ChangeRecord {
    /// Number of the transaction that made the change.
    pub transaction: u64,
    /// Whether the statement inserts, updates or deletes a row.
    pub kind: ChangeKind,
    /// Old key of a delete, or of an update that changes the key.
    pub old_key: Option<Value>,
    /// New row. The first column is the key.
    pub row: Vec<Value>,
}

impl ChangeRecord {
    /// Parses the text of a record; `None` if it is not a valid row change.
    pub fn parse(text: &str) -> Option<ChangeRecord> {
        let value = |text: &str| match text {
            "" => Value::Null,
            text => text.parse().map_or_else(|_| Value::Str(SmolStr::new(text)), Value::Int),
        };
        let mut parts = text.split(',');
        let transaction = parts.next()?.parse().ok()?;
        let kind = ChangeKind::parse(parts.next()?).ok()?;
        let old_key = parts.next().map(value).filter(|key| *key != Value::Null);
        let row: Vec<Value> = parts.map(value).collect();
        let is_valid = match kind {
            ChangeKind::Insert => old_key.is_none() && !row.is_empty(),
            ChangeKind::Update => !row.is_empty(),
            ChangeKind::Delete => old_key.is_some() && row.is_empty(),
            ChangeKind::Truncate => false,
        };
        is_valid.then_some(ChangeRecord { transaction, kind, old_key, row })
    }
}

impl fmt::Display for ChangeRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{}", self.transaction, self.kind)?;
        for value in [self.old_key.as_ref()].into_iter().chain(self.row.iter().map(Some)) {
            match value {
                None | Some(Value::Null) => write!(f, ",")?,
                Some(Value::Str(text)) => write!(f, ",{text}")?,
                Some(value) => write!(f, ",{value}")?,
            }
        }
        Ok(())
    }
}
