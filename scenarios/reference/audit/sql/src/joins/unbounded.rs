//! The specifications of regular and semi joins, which keep all rows of both sides.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it. A *partner* is a matching row of the other side.

use std::collections::BTreeMap;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::Rule;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::join::{JoinSide, JoinSpec, JoinType, RegularJoin, SemiJoin};

use super::{are_partners, joined, padded};
use crate::changes::{Row, identity, project, weight};
use crate::model::{Expectation, Incoming, Model, OutputOrder};

/// A row in the state of one side, with its number of copies.
#[derive(Clone, Debug)]
struct Stored {
    row: Row,
    copies: usize,
    /// Number of partners that were added and not retracted. As in Flink, expired ones still count.
    partners: i64,
    /// The clock at the last change of a field.
    written: i64,
}

impl Stored {
    /// Counts a change of a partner. Returns whether that is the first to come or the last to go.
    fn count_partner(&mut self, side: &JoinSide, kind: RowKind, clock: i64) -> bool {
        let flips = self.partners == i64::from(!kind.adds());
        // The count can fall below zero only under a time to live.
        self.partners = (self.partners + weight(kind)).max(side.ttl().map_or(0, |_| i64::MIN));
        self.written = clock;
        flips
    }

    fn emit_copies(&self, kind: RowKind, row: &Row, cx: &mut Expectation<'_>) {
        (0..self.copies).for_each(|_| cx.emit(kind, row.clone()));
    }
}

/// The live rows of each side, by their identity.
#[derive(Clone, Debug, Default)]
struct Tables([BTreeMap<Row, Stored>; 2]);

impl Tables {
    fn expire(&mut self, sides: &[JoinSide; 2], cx: &mut Expectation<'_>) {
        for (side, table) in self.0.iter_mut().enumerate() {
            let Some(ttl) = sides[side].ttl() else { continue };
            let count = table.len();
            table
                .retain(|_, stored| stored.written.saturating_add_unsigned(ttl.after.0) > cx.clock);
            if table.len() < count {
                cx.report(Rule::Expiry, side);
            }
        }
    }

    /// Returns the stored row with the upsert key of a change, if its side has such a key.
    fn version(&self, sides: &[JoinSide; 2], input: InputChange<'_>) -> Option<Row> {
        let key = project(input.row, sides[input.side].row_key.as_ref()?);
        self.0[input.side].get(&key).map(|stored| stored.row.clone())
    }

    /// Returns the number of copies of a row, on a side without an upsert key.
    fn copies(&self, side: usize, row: &[Value]) -> usize {
        self.0[side].get(row).map_or(0, |stored| stored.copies)
    }

    fn count(&self, side: usize) -> usize {
        self.0[side].values().map(|stored| stored.copies).sum()
    }

    fn partners(&mut self, spec: &JoinSpec, input: InputChange<'_>) -> Outcome<Vec<&mut Stored>> {
        let mut partners = Vec::new();
        for other in self.0[1 - input.side].values_mut() {
            if are_partners(spec, input.side, input.row, &other.row)? {
                partners.push(other);
            }
        }
        Ok(partners)
    }

    /// Applies a change to the stored rows of its own side. `partners` is the number of rows that
    /// match it.
    fn store(
        &mut self,
        sides: &[JoinSide; 2],
        input: InputChange<'_>,
        partners: usize,
        cx: &mut Expectation<'_>,
    ) {
        let (table, upsert_key) = (&mut self.0[input.side], sides[input.side].row_key.as_deref());
        let (key, written) = (identity(input.row, upsert_key), cx.clock);
        let (side, partners) = (&sides[input.side], partners as i64);
        // Rows that differ only in unread columns are one entry in Flink. Such duplicates share
        // their write time and partner count, and a retraction of an unknown row removes one of its
        // duplicates.
        if side.has_duplicates() {
            let is_duplicate = |stored: &&mut Stored| side.is_duplicate(&stored.row, input.row);
            if !input.change.adds()
                && !table.contains_key(&key)
                && let Some(row) =
                    table.values_mut().find(is_duplicate).map(|duplicate| duplicate.row.clone())
            {
                cx.report(Rule::UnknownRetraction, input.side);
                return self.store(sides, InputChange { row: &row, ..input }, 0, cx);
            }
            for duplicate in table.values_mut().filter(is_duplicate) {
                duplicate.written = written;
                duplicate.partners =
                    if input.change.adds() { partners } else { duplicate.partners };
            }
        }
        let old = table.remove(&key);
        if input.change.adds() {
            let (row, copies) = match upsert_key {
                Some(_) => (input.row.into(), 1),
                None => (key.clone(), old.map_or(1, |old| old.copies + 1)),
            };
            table.insert(key, Stored { row, copies, partners, written });
            return;
        }
        match old.filter(|old| *old.row == *input.row) {
            None => cx.report(Rule::UnknownRetraction, input.side),
            Some(Stored { copies: 1, .. }) => {}
            Some(old) => drop(table.insert(key, Stored { copies: old.copies - 1, written, ..old })),
        }
    }

    fn is_empty(&self) -> bool {
        self.0.iter().all(BTreeMap::is_empty)
    }
}

/// An inner or outer join.
#[derive(Clone, Debug, Default)]
pub(crate) struct Regular(Tables);

/// Returns the kind of the rows in which the row of a change occurs.
fn output_kind(join: &RegularJoin, input: InputChange<'_>) -> RowKind {
    match input.change {
        RowKind::UpdateAfter if join.join_type != JoinType::Inner => RowKind::Insert,
        RowKind::UpdateBefore if join.join_type.keeps(input.side) => RowKind::Delete,
        kind => kind,
    }
}

impl Model for Regular {
    type Settings = RegularJoin;
    const ORDER: OutputOrder = OutputOrder::Kinds;

    edge_cases! {
        "join", new: Incoming<'_, Self>;
        "null keys on both sides" => new.has_null_key() && new.kept.0.count(1 - new.side) > 0;
        "null value" => new.has_null_value();
        "delete" => new.kind == RowKind::Delete;
        "update" => new.kind == RowKind::UpdateAfter;
        "duplicate" => new.kind.adds() && new.kept.0.copies(new.side, new.row) > 0;
        "retraction of a duplicate" => new.retracts() && new.kept.0.copies(new.side, new.row) > 1;
        "retraction of the last row opposite an outer row" => new.retracts()
            && new.settings.join_type.keeps(1 - new.side)
            && new.kept.0.count(new.side) == 1
            && new.kept.0.count(1 - new.side) > 0;
    }

    fn on_change(
        &mut self,
        join: &RegularJoin,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        self.0.expire(&join.sides, cx);
        let (adds, has_outer_partners) =
            (input.change.adds(), join.join_type.keeps(1 - input.side));
        let version = self.0.version(&join.sides, input);
        if adds && version.is_some() && !join.takes_upserts {
            cx.report(Rule::KeyConflict, input.side);
        }
        // An upsert input deletes by key, so the stored row is the one to retract.
        let deletes_by_key = join.takes_upserts && !adds;
        let input = match &version {
            Some(row) if deletes_by_key => InputChange { row, ..input },
            None if deletes_by_key && has_outer_partners => return Ok(()),
            _ => input,
        };
        let (other, stored) = (&join.sides[1 - input.side], self.0.0[1 - input.side].len());
        let mut partners = self.0.partners(&join.spec, input)?;
        partners.sort_by_cached_key(|partner| {
            (other.bucket(&partner.row, stored), partner.row.clone())
        });
        let kind = output_kind(join, input);
        if join.join_type.keeps(input.side) && partners.is_empty() {
            cx.emit(kind, padded(&join.spec, input.side, input.row));
        }
        for partner in &mut partners {
            // A new version of a stored row is not counted again as a partner.
            let is_counted = adds
                && version.is_some()
                && partner.partners > 0
                && (join.takes_upserts || join.sides[input.side].ttl().is_none());
            if has_outer_partners {
                partner.written = cx.clock;
            }
            // An outer row loses its null padding with its first partner, and regains it when the
            // last one goes.
            let flips = has_outer_partners
                && !is_counted
                && partner.count_partner(other, input.change, cx.clock);
            let padding = flips.then(|| padded(&join.spec, 1 - input.side, &partner.row));
            // The retraction comes before the addition.
            for _ in 0..partner.copies {
                cx.replace(padding.clone().filter(|_| adds), None);
                cx.emit(kind, joined(input.side, input.row, &partner.row));
                cx.replace(None, padding.clone().filter(|_| !adds));
            }
        }
        let count = partners.iter().map(|partner| partner.copies).sum();
        self.0.store(&join.sides, input, count, cx);
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The left rows with a partner, or those without one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Semi(Tables);

impl Model for Semi {
    type Settings = SemiJoin;
    const ORDER: OutputOrder = OutputOrder::Kinds;

    edge_cases! {
        "semi join", new: Incoming<'_, Self>;
        "null keys on both sides" => new.has_null_key() && new.kept.0.count(1 - new.side) > 0;
        "null value" => new.has_null_value();
        "delete" => new.kind == RowKind::Delete;
        "update" => new.kind == RowKind::UpdateAfter;
        "duplicate" => new.kind.adds() && new.kept.0.copies(new.side, new.row) > 0;
        "retraction of a duplicate" => new.retracts() && new.kept.0.copies(new.side, new.row) > 1;
        "retraction of the last right row" =>
            new.retracts() && new.side == 1 && new.kept.0.count(1) == 1 && new.kept.0.count(0) > 0;
    }

    fn on_change(
        &mut self,
        join: &SemiJoin,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        self.0.expire(&join.sides, cx);
        if input.change.adds() && self.0.version(&join.sides, input).is_some() {
            cx.report(Rule::KeyConflict, input.side);
        }
        let partners = self.0.partners(&join.spec, input)?;
        let count = partners.iter().map(|partner| partner.copies).sum();
        if input.side == 1 {
            let opposite = if input.change.adds() { RowKind::Delete } else { RowKind::Insert };
            let kind = if join.is_anti { opposite } else { input.change };
            for left in partners {
                if left.count_partner(&join.sides[0], input.change, cx.clock) {
                    left.emit_copies(kind, &left.row, cx);
                }
            }
        } else if join.is_anti == (count == 0) {
            cx.emit(input.change, input.row);
        }
        self.0.store(&join.sides, input, count, cx);
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
