//! Time to live (`table.exec.state.ttl`), in processing time. Expiry emits nothing.
//!
//! [`KeyTtl`] gives all state of a key one deadline. Joins, top-Ns and aggregates also have a
//! deadline for each entry. Expired state is deleted at its next access.

use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::state::{MapState, ValueState};
use stormglass_api::time::LateKind;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use crate::bolt::{InputChange, OperatorContext, StreamOperator, next_slot};
use crate::bugs;
use crate::state::SqlCell;

/// The rows that restart the time to live of their key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Renewal {
    EachRow,
    /// Only a row or a timer that changes the result.
    Output,
    /// A row or a timer keeps the state for 1 to 1.5 times the time to live, as Flink's operators
    /// with clean-up timers do.
    CleanupTimer,
}

/// The time to live of all state of a key.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct KeyTtl {
    pub after: Span,
    pub renewal: Renewal,
}

/// Returns the wall-clock time, in nanoseconds, at which an entry written now expires.
pub(crate) fn deadline_after(ttl: Span, cx: &mut OperatorContext<'_>) -> i64 {
    cx.bolt.stamp().saturating_add_unsigned(ttl.0)
}

pub(crate) fn has_passed(deadline: &Value, now: i64) -> bool {
    deadline.as_int().is_some_and(|deadline| deadline <= now)
}

/// Tells the checkers that state of the operator's input `side` has expired.
pub(crate) fn report_expiry(side: usize, cx: &mut OperatorContext<'_>) {
    cx.bolt.late(LateKind::ExpiredState(side as u8), 0, &[]);
}

/// Reports an expiry if the map of the current key has expired entries.
pub(crate) fn report_expired_entries(map: MapState, side: usize, cx: &mut OperatorContext<'_>) {
    if map.ttl.is_some() {
        // Reading the entries removes those that have expired.
        let stored = cx.list(&map).len();
        drop(map.entries(cx.bolt));
        if cx.list(&map).len() < stored {
            report_expiry(side, cx);
        }
    }
}

/// An operator whose state expires key by key.
#[derive(Clone, Debug)]
pub(crate) struct Expiring {
    operator: Arc<dyn StreamOperator>,
    ttl: KeyTtl,
    deadline: ValueState,
}

impl Expiring {
    pub(crate) fn new(operator: Arc<dyn StreamOperator>, ttl: KeyTtl) -> Self {
        let deadline = ValueState::new(next_slot(&*operator), SqlCell::Expires.name());
        Expiring { operator, ttl, deadline }
    }

    /// Moves the deadline of the current key, if its `Renewal` rule says so.
    fn renew(&self, cx: &mut OperatorContext<'_>) {
        let earliest = deadline_after(self.ttl.after, cx);
        let deadline = match (self.ttl.renewal, cx.bolt.get(self.deadline).and_then(Value::as_int))
        {
            (Renewal::Output, _) if !cx.has_emitted => return,
            (Renewal::CleanupTimer, Some(deadline)) if earliest <= deadline => return,
            (Renewal::CleanupTimer, _) => earliest.saturating_add_unsigned(self.ttl.after.0 / 2),
            (Renewal::EachRow, Some(_)) if cx.bolt.bug(bugs::TTL_NOT_RENEWED) => return,
            _ => earliest,
        };
        cx.bolt.put(self.deadline, deadline.into());
    }

    /// Deletes the state of the current key if it has expired.
    fn expire(&self, cx: &mut OperatorContext<'_>) {
        let now = cx.bolt.stamp();
        if cx.bolt.get(self.deadline).is_some_and(|deadline| has_passed(deadline, now))
            && !self.operator.defers_expiry(cx)
        {
            cx.bolt.clear();
            report_expiry(0, cx);
        }
    }
}

impl StreamOperator for Expiring {
    fn declare(&self, declarer: &mut Declarer) {
        self.operator.declare(declarer);
        declarer.state(self.deadline);
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        self.expire(cx);
        self.operator.on_row(input, cx)?;
        self.renew(cx);
        Ok(())
    }

    fn on_timer(&self, time: i64, key: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        self.expire(cx);
        if self.ttl.renewal == Renewal::CleanupTimer
            && cx.bolt.get(self.deadline).and_then(Value::as_int).is_some()
        {
            self.renew(cx);
        }
        self.operator.on_timer(time, key, cx)?;
        if self.ttl.renewal == Renewal::Output {
            self.renew(cx);
        }
        Ok(())
    }
}
