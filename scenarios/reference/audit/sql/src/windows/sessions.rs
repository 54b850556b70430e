//! The specification of event-time session windows.
//!
//! A `Model` holds the inputs of one key and predicts the operator's output, which it writes to the
//! `Expectation`. `Incoming` is an arriving change, with the model before it in `kept`.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::component::Outcome;
use stormglass_api::time::LateKind;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::{Due, Rule};
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::window::sessions::SessionWindows;

use crate::changes::{Change, concat};
use crate::model::{Expectation, Incoming, Model, OutputOrder};

/// The changes of the open sessions, by their time and then by their arrival.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenSessions {
    changes: BTreeMap<i64, Vec<Change>>,
    /// The latest time of each session.
    last_times: BTreeSet<i64>,
}

impl Incoming<'_, OpenSessions> {
    fn time(&self) -> Option<i64> {
        self.row[self.settings.time].as_int()
    }

    fn follows_session_by(&self, millis: i64) -> bool {
        self.time().is_some_and(|time| self.kept.last_times.contains(&(time - millis)))
    }
}

impl Model for OpenSessions {
    type Settings = SessionWindows;
    const ORDER: OutputOrder = OutputOrder::PerRow;

    edge_cases! {
        "session window", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "retraction" => new.retracts();
        "time behind the watermark" => new.is_behind_watermark(new.time());
        "time at the watermark" => new.time() == Some(new.watermark);
        "equal times" => new.time().is_some_and(|time| new.kept.changes.contains_key(&time));
        "exactly the gap after a session" => new.follows_session_by(new.settings.gap);
        "1 ms more than the gap" => new.follows_session_by(new.settings.gap + 1);
        "row that joins two sessions" => new.time().is_some_and(|time| {
            new.kept.last_times.range(time - new.settings.gap..time).next().is_some()
                && new.kept.changes.range(time..=time + new.settings.gap).next().is_some()
        });
    }

    fn on_change(
        &mut self,
        sessions: &SessionWindows,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let Some(time) = input.row[sessions.time].as_int() else { return Ok(()) };
        // A row at the end of a closed session would have extended it.
        if time - 1 <= cx.watermark {
            cx.report(Rule::LateRow, 0);
        }
        // Without a later row within the gap, this row ends its session. It is dropped if that
        // session would already be closed.
        let has_successor = self.changes.range(time + 1..=time + sessions.gap).next().is_some();
        if !has_successor {
            if time + sessions.gap - 1 <= cx.watermark {
                cx.late.push(LateKind::Dropped);
                return Ok(());
            }
            self.last_times.insert(time);
        }
        // An earlier row within the gap no longer ends its session.
        if let Some((predecessor, _)) = self.changes.range(time - sessions.gap..time).next_back() {
            self.last_times.remove(predecessor);
        }
        self.changes.entry(time).or_default().push(input.into());
        Ok(())
    }

    fn on_time(&mut self, sessions: &SessionWindows, cx: &mut Expectation<'_>) -> Outcome {
        let last_closed = cx.watermark.saturating_sub(sessions.gap - 1);
        for last in self.last_times.extract_if(..=last_closed, |_| true) {
            let (start, end) = (*self.changes.keys().next().unwrap_or(&last), last + sessions.gap);
            let session = self.changes.extract_if(..=last, |_, _| true);
            for change in session.flat_map(|(_, changes)| changes) {
                cx.emit(change.kind, concat(&change.row, &[start, end, end - 1].map(Value::Int)));
            }
        }
        Ok(())
    }

    fn due(&self, sessions: &SessionWindows) -> Option<Due> {
        self.last_times.first().map(|last| Due::Watermark(last + sessions.gap - 1))
    }

    fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }
}
