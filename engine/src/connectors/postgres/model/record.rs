//! Changes as the records of an input: `7,update,17,18,paid,250`.
//!
//! That is the number of the transaction, what happened, the old key, and the row after it, whose
//! first column is the key. An update that leaves the key alone has no old one; a deletion has no
//! row: `7,update,,18,sent,250`, `8,delete,18`.

use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;
use stormglass_sim::units::Text;

use super::publication::ChangeKind;
use crate::api::value::Value;

/// A change of a row.
#[derive(Clone, PartialEq, Debug)]
pub struct ChangeRecord {
    /// The number of its transaction.
    pub transaction: u64,
    /// What happened.
    pub kind: ChangeKind,
    /// The key before it, if that is gone.
    pub old_key: Option<Value>,
    /// The row after it. Its first column is the key.
    pub row: Vec<Value>,
}

impl ChangeRecord {
    /// Reads the text of a record; none if it is no change of a row.
    pub fn read(text: &str) -> Option<ChangeRecord> {
        let value = |text: &str| match text {
            "" => Value::Null,
            text => text.parse().map_or_else(|_| Value::Str(SmolStr::new(text)), Value::Int),
        };
        let mut parts = text.split(',');
        let transaction = parts.next()?.parse().ok()?;
        let kind = ChangeKind::parse(parts.next()?).ok()?;
        let old_key = parts.next().map(value).filter(|key| *key != Value::Null);
        let row: Vec<Value> = parts.map(value).collect();
        let is_whole = match kind {
            ChangeKind::Insert => old_key.is_none() && !row.is_empty(),
            ChangeKind::Update => !row.is_empty(),
            ChangeKind::Delete => old_key.is_some() && row.is_empty(),
            ChangeKind::Truncate => false,
        };
        is_whole.then_some(ChangeRecord { transaction, kind, old_key, row })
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
