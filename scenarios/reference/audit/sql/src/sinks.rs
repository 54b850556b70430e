//! The specifications of the operators that choose one row for each key of a sink.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it.

use std::collections::VecDeque;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::END;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::{Due, Rule};
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::conflicts::FirstRowWins;
use stormglass_sql_operators::upserts::Upserts;

use crate::changes::{Change, Row};
use crate::model::{Expectation, Incoming, Model};

/// The live rows of a key of the sink, oldest first.
#[derive(Clone, Debug, Default)]
struct Candidates(VecDeque<Row>);

impl Candidates {
    fn position(&self, row: &[Value], upsert_key: Option<&[usize]>) -> Option<usize> {
        self.0.iter().position(|live| match upsert_key {
            Some(key) => key.iter().all(|index| live[*index] == row[*index]),
            None => **live == *row,
        })
    }

    /// Adds a row, or replaces its earlier version.
    fn upsert(&mut self, change: Change, upsert_key: Option<&[usize]>, cx: &mut Expectation<'_>) {
        let Some(index) = upsert_key.and_then(|key| self.position(&change.row, Some(key))) else {
            return self.0.push_back(change.row);
        };
        if change.kind == RowKind::Insert {
            cx.report(Rule::KeyConflict, 0);
        }
        self.0[index] = change.row;
    }

    /// Removes a row, and returns its former position.
    fn retract(
        &mut self,
        row: &[Value],
        upsert_key: Option<&[usize]>,
        cx: &mut Expectation<'_>,
    ) -> Option<usize> {
        let index = self.position(row, upsert_key);
        if index.and_then(|index| self.0.remove(index)).as_deref() != Some(row) {
            cx.report(Rule::UnknownRetraction, 0);
        }
        index
    }
}

/// Upserts, with or without Flink's `SinkUpsertMaterializer`.
#[derive(Clone, Debug, Default)]
pub(crate) struct NewestWins {
    live: Candidates,
}

impl Model for NewestWins {
    type Settings = Upserts;

    edge_cases! {
        "upserts", new: Incoming<'_, Self>;
        "null value" => new.has_null_value();
        "delete" => new.kind == RowKind::Delete;
        "update" => new.kind == RowKind::UpdateAfter;
        "second row of a key" => new.kind.adds() && !new.kept.live.0.is_empty();
        "retraction of the last row" => new.retracts() && new.kept.live.0.len() == 1;
        "duplicate" => new.kind.adds() && new.kept.live.position(new.row, None).is_some();
        "retraction of one of several rows" => new.retracts() && new.kept.live.0.len() > 1;
    }

    fn on_change(
        &mut self,
        upserts: &Upserts,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let upsert_key = upserts.row_key.as_deref();
        if input.change.adds() {
            if upserts.materializes {
                self.live.upsert(input.into(), upsert_key, cx);
            }
            if upserts.drops_update_before && self.live.0.len() > 1 {
                cx.report(Rule::KeyConflict, 0);
            }
            cx.emit(input.change, input.row);
            return Ok(());
        }
        // Only the retraction of the newest row changes the sink: it falls back to the row before.
        let was_newest = !upserts.materializes
            || self.live.retract(input.row, upsert_key, cx) == Some(self.live.0.len());
        let update_follows = upserts.drops_update_before && input.change == RowKind::UpdateBefore;
        if was_newest && !update_follows {
            match self.live.0.back() {
                Some(newest) => cx.emit(RowKind::UpdateAfter, newest.clone()),
                None => cx.emit(RowKind::Delete, input.row),
            }
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.live.0.is_empty()
    }
}

/// `ON CONFLICT DO NOTHING` or `DO ERROR`. Conflicts are resolved when the watermark rises.
#[derive(Clone, Debug, Default)]
pub(crate) struct OldestWins {
    written: Option<Row>,
    live: Candidates,
    due: Option<i64>,
}

impl Model for OldestWins {
    type Settings = FirstRowWins;

    edge_cases! {
        "ON CONFLICT", new: Incoming<'_, Self>;
        "null value" => new.has_null_value();
        "delete" => new.kind == RowKind::Delete;
        "update" => new.kind == RowKind::UpdateAfter;
        "second row of a key" => new.kind.adds() && !new.kept.live.0.is_empty();
        "retraction of the last row" => new.retracts() && new.kept.live.0.len() == 1;
    }

    fn on_change(
        &mut self,
        conflicts: &FirstRowWins,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let upsert_key = conflicts.row_key.as_deref();
        if input.change.adds() {
            self.live.upsert(input.into(), upsert_key, cx);
        } else {
            self.live.retract(input.row, upsert_key, cx);
        }
        self.due = Some(self.due.unwrap_or(END).min(cx.watermark.saturating_add(1)));
        if cx.watermark == END { self.on_time(conflicts, cx) } else { Ok(()) }
    }

    fn on_time(&mut self, conflicts: &FirstRowWins, cx: &mut Expectation<'_>) -> Outcome {
        if self.live.0.len() > 1 {
            if conflicts.fails.is_some() {
                return Err(ComponentError("several rows have the same primary key".into()));
            }
            cx.report(Rule::KeyConflict, 0);
            self.live.0.truncate(1);
        }
        self.due = None;
        let winner = self.live.0.front().cloned();
        match (std::mem::replace(&mut self.written, winner.clone()), winner) {
            (before, after) if before == after => {}
            (Some(_), Some(after)) => cx.emit(RowKind::UpdateAfter, after),
            (before, after) => cx.replace(before, after),
        }
        Ok(())
    }

    fn due(&self, _: &FirstRowWins) -> Option<Due> {
        self.due.map(Due::Watermark)
    }

    fn is_empty(&self) -> bool {
        self.written.is_none() && self.due.is_none()
    }
}
