//! The specification of deduplication, which keeps the first or the last row of each key.
//!
//! A `Model` holds the inputs of one key and predicts the operator's output, which it writes to the
//! `Expectation`. `Incoming` is an arriving change, with the model before it in `kept`.

use std::cmp::Ordering;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::Due;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::deduplicate::{KeepFirstRow, KeepLastRow};

use crate::chain::satisfies;
use crate::changes::Row;
use crate::model::{Expectation, Incoming, Model};

/// The model of keeping the last row of a key.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastRow {
    row: Option<Row>,
    /// Whether an equal row is emitted again, because the key has been updated before.
    repeats: bool,
}

impl Incoming<'_, LastRow> {
    /// Compares the event time of the arriving row with that of the stored row.
    fn against_kept_time(&self) -> Option<Ordering> {
        let column = self.settings.time?;
        Some(self.row[column].cmp(&self.kept.row.as_ref()?[column]))
    }
}

impl Model for LastRow {
    type Settings = KeepLastRow;

    edge_cases! {
        "last row", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "duplicate" => new.kind.adds() && new.kept.row.as_deref() == Some(new.row);
        "delete" => new.kind == RowKind::Delete && !new.kept.is_empty();
        "equal times" => new.against_kept_time() == Some(Ordering::Equal);
        "older row" => new.against_kept_time() == Some(Ordering::Less);
    }

    fn on_change(
        &mut self,
        keep: &KeepLastRow,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        if input.change == RowKind::UpdateBefore {
            return Ok(());
        }
        let exists =
            input.change.adds() && satisfies(input.row, keep.filter.as_ref(), &FixedEnvironment)?;
        let new = exists.then_some(input.row);
        // With event time, a row replaces the stored one unless it is older. Without, it must
        // differ, unless equal rows are emitted again.
        let replaces = match (&self.row, &new, keep.time) {
            (Some(old), Some(new), Some(time)) => new[time] >= old[time],
            (Some(old), Some(new), None) => {
                let mut compared = (0..new.len()).filter(|column| !keep.ignored.contains(column));
                keep.repeats || self.repeats || compared.any(|column| old[column] != new[column])
            }
            _ => true,
        };
        if replaces {
            self.repeats = keep.repeats_after_update && self.row.is_some();
            let new = new.map(Row::from);
            cx.replace(std::mem::replace(&mut self.row, new.clone()), new);
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.row.is_none()
    }
}

/// The model of keeping the first row of a key. With event time, the earliest row waits for the
/// watermark.
#[derive(Clone, Debug, Default)]
pub(crate) enum FirstRow {
    #[default]
    Missing,
    Waiting {
        time: i64,
        row: Row,
    },
    Emitted,
}

impl Incoming<'_, FirstRow> {
    fn time(&self) -> Option<i64> {
        self.row[self.settings.time?].as_int()
    }

    fn against_kept_time(&self) -> Option<Ordering> {
        let FirstRow::Waiting { time, .. } = self.kept else { return None };
        Some(self.time()?.cmp(time))
    }
}

impl Model for FirstRow {
    type Settings = KeepFirstRow;

    edge_cases! {
        "first row", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "time behind the watermark" => new.is_behind_watermark(new.time());
        "time at the watermark" => new.time() == Some(new.watermark);
        "equal times" => new.against_kept_time() == Some(Ordering::Equal);
        "older row" => new.against_kept_time() == Some(Ordering::Less);
        "row after the emitted one" => matches!(new.kept, FirstRow::Emitted);
    }

    fn on_change(
        &mut self,
        keep: &KeepFirstRow,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let Some(column) = keep.time else {
            if std::mem::replace(self, FirstRow::Emitted).is_empty() {
                cx.emit(RowKind::Insert, input.row);
            }
            return Ok(());
        };
        let Some(time) = input.row[column].as_int() else { return Ok(()) };
        // Flink accepts a row whose time equals the watermark.
        if cx.report_if_late(time + 1, 0) {
            return Ok(());
        }
        match self {
            FirstRow::Emitted => {}
            FirstRow::Waiting { time: earliest, .. } if *earliest <= time => {}
            _ => *self = FirstRow::Waiting { time, row: input.row.into() },
        }
        Ok(())
    }

    fn on_time(&mut self, _: &KeepFirstRow, cx: &mut Expectation<'_>) -> Outcome {
        if let FirstRow::Waiting { time, row } = self
            && *time <= cx.watermark
        {
            cx.emit(RowKind::Insert, row.clone());
            *self = FirstRow::Emitted;
        }
        Ok(())
    }

    fn due(&self, _: &KeepFirstRow) -> Option<Due> {
        let FirstRow::Waiting { time, .. } = self else { return None };
        Some(Due::Watermark(*time))
    }

    fn is_empty(&self) -> bool {
        matches!(self, FirstRow::Missing)
    }
}
