//! Finds the operators whose rows wait for the end of the input in batch mode.

use stormglass_sql_operators::join::JoinType;

use super::clock_windows::ClockWindows;
use super::{Operator, Relation};

impl Relation {
    /// Whether this is a global aggregate, or can update rows and has all of them at the final
    /// watermark.
    pub(crate) fn can_await_end(&self) -> bool {
        self.has_totals() || self.can_update() && !self.any(&Relation::awaits_clock)
    }

    /// Whether an operator of this kind can turn inserts into updates.
    fn can_update(&self) -> bool {
        match &self.operator {
            Operator::Group { .. } | Operator::Over { .. } | Operator::Rank { .. } => true,
            Operator::Join { join_type, as_of: None, .. } => {
                !matches!(join_type, JoinType::Inner | JoinType::Semi)
            }
            _ => false,
        }
    }

    fn awaits_clock(&self) -> bool {
        match &self.operator {
            Operator::Join { on, .. } => {
                self.can_update() && on.iter().any(|condition| self.reads_proctime(condition))
            }
            Operator::Match(pattern, _) => !pattern.is_event_time,
            _ => ClockWindows::find(self).is_some(),
        }
    }
}
