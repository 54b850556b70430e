//! Regular, semi, anti and window joins.
//!
//! `side` is 0 for the left input and 1 for the right. A join type *keeps* a side if it emits that
//! side's unmatched rows, padded with nulls.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::cell::Ttl;
use stormglass_api::state::{ListState, MapState};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::{Value, push_row, truncate_row};
use stormglass_sql_functions::datetime::zone::{Zone, window_deadline};
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;

use crate::bolt::{InputChange, OperatorContext, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::mini_batch::KeyResult;
use crate::state::SqlCell;
use crate::state::expiry::report_expired_entries;
use crate::state::hash_order::{MAX_ORDERED, bucket, row_hash};
use crate::upserts::is_same_row;

pub mod interval;
mod join_type;
pub mod lookup;
pub mod temporal;

pub use join_type::JoinType;

/// Keys and condition of a join. Both inputs are partitioned by their keys.
#[derive(Clone, PartialEq, Debug)]
pub struct JoinSpec {
    /// The key columns of each side.
    pub keys: [Vec<usize>; 2],
    /// Per key column: whether null equals null.
    pub null_safe: Vec<bool>,
    /// The non-equi condition, over the columns of both sides.
    pub on: Option<Expression>,
    pub widths: [usize; 2],
}

impl JoinSpec {
    /// Whether a row can match at all: none of its keys is null, except null-safe ones.
    pub(crate) fn can_match(&self, side: usize, row: &[Value]) -> bool {
        let mut keys = self.keys[side].iter().zip(&self.null_safe);
        keys.all(|(column, is_null_safe)| *is_null_safe || row[*column] != Value::Null)
    }

    /// Concatenates two rows, left side first. A missing row is padded with nulls.
    pub(crate) fn concat(&self, side: usize, row: &[Value], other: Option<&[Value]>) -> Vec<Value> {
        let mut both = Vec::with_capacity(self.widths[0] + self.widths[1]);
        self.push_both(side, row, other, &mut both);
        both
    }

    /// Appends the result of [`JoinSpec::concat`] to `values`.
    pub(crate) fn push_both(
        &self,
        side: usize,
        row: &[Value],
        other: Option<&[Value]>,
        values: &mut Vec<Value>,
    ) {
        for part in if side == 0 { [Some(row), other] } else { [other, Some(row)] } {
            match part {
                Some(part) => push_row(values, part),
                None => values.resize(values.len() + self.widths[1 - side], Value::Null),
            }
        }
    }

    /// Whether two rows with equal keys satisfy the non-equi condition.
    /// Joins them at the end of `buffer`, and leaves its contents as they were.
    #[inline]
    pub(crate) fn matches(
        &self,
        side: usize,
        row: &[Value],
        other: &[Value],
        buffer: &mut Vec<Value>,
    ) -> Outcome<bool> {
        let Some(on) = &self.on else { return Ok(true) };
        let start = buffer.len();
        buffer.reserve(row.len() + other.len());
        self.push_both(side, row, Some(other), buffer);
        let holds = on.holds_in(&buffer[start..], &FixedEnvironment);
        truncate_row(buffer, start);
        holds
    }
}

/// The stored rows of one side of a regular or semi join.
#[derive(Clone, Debug)]
pub struct JoinSide {
    /// A map from each row to its [`RowCounts`].
    rows: MapState,
    /// The upsert key, if a change can differ from the stored row that it replaces.
    pub row_key: Option<Vec<usize>>,
    /// The columns that form the key of Flink's state map. Their hash decides the order of matches.
    pub hashed: Vec<(usize, SqlType)>,
    /// Whether Flink knows no unique key of the rows.
    pub is_keyless: bool,
    /// Whether a retraction can differ from its row.
    ///
    /// Not drawn: such a join has no determined result. A recording of Flink tests it.
    pub is_unstable: bool,
}

impl PartialEq for JoinSide {
    fn eq(&self, other: &Self) -> bool {
        self.rows.slot == other.rows.slot
            && self.ttl() == other.ttl()
            && self.row_key == other.row_key
    }
}

impl JoinSide {
    pub fn new(side: usize, ttl: Option<Ttl>, row_key: Option<Vec<usize>>) -> JoinSide {
        let rows = MapState::new(side as u16, [SqlCell::Left, SqlCell::Right][side].name());
        JoinSide {
            rows: ttl.map_or(rows, |ttl| rows.ttl(ttl)),
            row_key,
            hashed: Vec::new(),
            is_keyless: false,
            is_unstable: false,
        }
    }

    pub fn ttl(&self) -> Option<Ttl> {
        self.rows.ttl
    }

    /// Returns a row's position in the order of matches, if its key has `count` rows.
    pub fn bucket(&self, row: &[Value], count: usize) -> usize {
        let is_ordered = (2..=MAX_ORDERED).contains(&count) && !self.hashed.is_empty();
        if is_ordered { bucket(row_hash(row, &self.hashed), count) } else { 0 }
    }

    /// Whether rows expire together with their duplicates, and a retraction can remove a duplicate.
    pub fn has_duplicates(&self) -> bool {
        (self.ttl().is_some() || self.is_unstable) && self.is_keyless && self.row_key.is_none()
    }

    /// Whether two rows differ only in unread columns, so that Flink has one entry for both.
    pub fn is_duplicate(&self, row: &[Value], other: &[Value]) -> bool {
        self.hashed.iter().all(|(column, _)| row[*column] == other[*column])
    }

    /// Removes and returns the stored row with the upsert key of `row`.
    fn take_version(&self, row: &[Value], cx: &mut OperatorContext<'_>) -> Option<Value> {
        let key = self.row_key.as_deref()?;
        let is_version = |stored: &&Value| is_same_row(Some(key), stored, row);
        let stored = self.rows.entries(cx.bolt).map(|(row, _)| row).find(is_version)?.clone();
        self.rows.remove(cx.bolt, &stored);
        Some(stored)
    }
}

/// The counts that a join stores with a row, packed into one integer.
#[derive(Clone, Copy)]
struct RowCounts {
    /// Number of equal rows.
    copies: i64,
    /// Number of matching rows on the other side, where the join needs it.
    matches: i64,
}

impl RowCounts {
    fn unpack(stored: &Value) -> RowCounts {
        let bits = stored.as_int().unwrap_or(0);
        RowCounts { copies: bits >> 32, matches: (bits as i32).into() }
    }

    fn pack(self) -> Value {
        assert!(self.copies < 1 << 31, "a join has fewer than 2^31 copies of a row");
        (self.copies << 32 | self.matches & 0xffff_ffff).into()
    }
}

/// A matching row from the state of the other side.
struct MatchedRow {
    row: Value,
    counts: RowCounts,
}

/// Returns the stored rows of the other side that match `row`.
fn find_matches(
    spec: &JoinSpec,
    sides: &[JoinSide; 2],
    side: usize,
    row: &[Value],
    cx: &mut OperatorContext<'_>,
) -> Outcome<Vec<MatchedRow>> {
    if !spec.can_match(side, row) && !cx.bolt.bug(bugs::NULL_KEYS_JOINED) {
        return Ok(Vec::new());
    }
    let (mut count, mut matches, mut buffer) = (0, Vec::new(), Vec::new());
    for (candidate, counts) in sides[1 - side].rows.entries(cx.bolt) {
        count += 1;
        if spec.matches(side, row, unpack_row(candidate), &mut buffer)? {
            matches.push(MatchedRow { row: candidate.clone(), counts: RowCounts::unpack(counts) });
        }
    }
    matches.sort_by_cached_key(|matched| sides[1 - side].bucket(unpack_row(&matched.row), count));
    Ok(matches)
}

/// Adds one copy of a row to the state of its side, or removes one.
fn update_state(
    side: &JoinSide,
    input: &[Value],
    adds: bool,
    match_count: i64,
    cx: &mut OperatorContext<'_>,
) {
    let mut key = pack_row(input);
    // Flink has one entry for all duplicates. So a retraction without an exact match removes a
    // duplicate, and all duplicates are written again together.
    if side.has_duplicates() {
        let duplicates =
            side.rows.entries(cx.bolt).filter(|(row, _)| side.is_duplicate(row.items(), input));
        let duplicates = Vec::from_iter(
            duplicates.map(|(row, counts)| (row.clone(), RowCounts::unpack(counts))),
        );
        if !adds && duplicates.iter().all(|(row, _)| *row != key) {
            key = duplicates.iter().map(|(row, _)| row).min().cloned().unwrap_or(key);
        }
        for (row, counts) in duplicates {
            let matches = if adds { match_count } else { counts.matches };
            side.rows.put(cx.bolt, row, RowCounts { matches, ..counts }.pack());
        }
    }
    let stored = side.rows.get(cx.bolt, &key).map(RowCounts::unpack);
    match (stored, adds) {
        (None, false) => {}
        (Some(counts), false) if counts.copies <= 1 => side.rows.remove(cx.bolt, &key),
        (Some(counts), false) => {
            side.rows.put(cx.bolt, key, RowCounts { copies: counts.copies - 1, ..counts }.pack())
        }
        (Some(_), true) if cx.bolt.bug(bugs::EQUAL_ROWS_STORED_ONCE) => {}
        (stored, true) => {
            let copies = stored.map_or(1, |counts| counts.copies + 1);
            side.rows.put(cx.bolt, key, RowCounts { copies, matches: match_count }.pack());
        }
    }
}

impl MatchedRow {
    /// Emits `output` once per copy of this row, if the row has exactly `match_count` matches.
    fn emit_if_count(
        &self,
        match_count: i64,
        change: RowKind,
        output: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let copies = if self.counts.matches == match_count { self.counts.copies } else { 0 };
        (0..copies).try_for_each(|_| cx.emit(change, output))
    }
    fn store_count(&self, side: &JoinSide, match_count: i64, cx: &mut OperatorContext<'_>) {
        // As in Flink, the retraction of an expired row can make the count negative.
        let matches = if side.ttl().is_some() { match_count } else { match_count.max(0) };
        let counts = RowCounts { matches, ..self.counts };
        side.rows.put(cx.bolt, self.row.clone(), counts.pack());
    }
}

/// Unbounded inner or outer join, which stores all rows of both sides.
///
/// As in `StreamingJoinOperator` of Flink 2.3.
#[derive(Clone, PartialEq, Debug)]
pub struct RegularJoin {
    pub spec: JoinSpec,
    pub join_type: JoinType,
    pub sides: [JoinSide; 2],
    /// Whether the inputs are upserts: there is no `-U`, and a `-D` may have only its key.
    pub takes_upserts: bool,
}

impl RegularJoin {
    /// Returns how a mini-batch may fold this join's changes.
    pub fn batch_result(&self) -> KeyResult {
        KeyResult::Rows { folds: self.sides.each_ref().map(|side| side.is_keyless) }
    }
}

impl StreamOperator for RegularJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(self.sides[0].rows).state(self.sides[1].rows);
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { side, change, row } = input;
        (0..2).for_each(|side| report_expired_entries(self.sides[side].rows, side, cx));
        let (spec, other) = (&self.spec, 1 - side);
        let replaced = self.sides[side].take_version(row, cx);
        // An upsert delete may have only its key, so retract the stored row instead.
        let row = match &replaced {
            _ if change.adds() || !self.takes_upserts => row,
            Some(stored) => unpack_row(stored),
            None if self.join_type.keeps(other) => return Ok(()),
            None => row,
        };
        let matches = find_matches(spec, &self.sides, side, row, cx)?;
        let match_count: i64 = matches.iter().map(|partner| partner.counts.copies).sum();
        let (keeps_own, keeps_other) = (self.join_type.keeps(side), self.join_type.keeps(other));
        let stored_count = if keeps_own { match_count } else { 0 };
        update_state(&self.sides[side], row, change.adds(), stored_count, cx);
        // Outer joins emit inserts and deletes, because an update may gain or lose its match.
        let kind = match change.adds() {
            true if keeps_own || keeps_other => RowKind::Insert,
            false if keeps_own => RowKind::Delete,
            _ => change,
        };
        if matches.is_empty() && keeps_own {
            return cx.emit(kind, &spec.concat(side, row, None));
        }
        let padded = |matched: &MatchedRow| spec.concat(other, unpack_row(&matched.row), None);
        for matched in &matches {
            // A new version of a row is not an additional match. Flink counts it as one
            // (FLINK-40681).
            let is_new_version = replaced.is_some()
                && matched.counts.matches > 0
                && (self.takes_upserts || self.sides[side].ttl().is_none());
            let count = matched.counts.matches
                + if change.adds() { i64::from(!is_new_version) } else { -1 };
            // The other row's null-padded result is retracted at its first match, and restored when
            // it loses its last.
            let ends_padding = keeps_other
                && change.adds()
                && matched.counts.matches == 0
                && !cx.bolt.bug(bugs::LONELY_ROW_KEPT);
            let begins_padding = keeps_other
                && !change.adds()
                && count == 0
                && !cx.bolt.bug(bugs::PADDING_NOT_RESTORED);
            for _ in 0..matched.counts.copies {
                if ends_padding {
                    cx.emit(RowKind::Delete, &padded(matched))?;
                }
                cx.emit(kind, &spec.concat(side, row, Some(unpack_row(&matched.row))))?;
                if begins_padding {
                    cx.emit(RowKind::Insert, &padded(matched))?;
                }
            }
            if keeps_other {
                matched.store_count(&self.sides[other], count, cx);
            }
        }
        Ok(())
    }
}

/// Semi or anti join: emits the left rows that have a match, or those that have none.
///
/// As in `StreamingSemiAntiJoinOperator` of Flink 2.3.
#[derive(Clone, PartialEq, Debug)]
pub struct SemiJoin {
    pub spec: JoinSpec,
    pub is_anti: bool,
    pub sides: [JoinSide; 2],
}

impl StreamOperator for SemiJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(self.sides[0].rows).state(self.sides[1].rows);
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { side, change, row } = input;
        (0..2).for_each(|side| report_expired_entries(self.sides[side].rows, side, cx));
        self.sides[side].take_version(row, cx);
        let matches = find_matches(&self.spec, &self.sides, side, row, cx)?;
        if side == 0 {
            let match_count = matches.iter().map(|partner| partner.counts.copies).sum();
            update_state(&self.sides[0], row, change.adds(), match_count, cx);
            return if matches.is_empty() == self.is_anti { cx.emit(change, row) } else { Ok(()) };
        }
        update_state(&self.sides[1], row, change.adds(), 0, cx);
        for matched in matches {
            // A left row appears or disappears when it gains its first match or loses its last.
            let (flip_count, delta) = if change.adds() { (0, 1) } else { (1, -1) };
            let kind = match (self.is_anti, change.adds()) {
                (false, _) => change,
                (true, true) => RowKind::Delete,
                (true, false) => RowKind::Insert,
            };
            matched.emit_if_count(flip_count, kind, unpack_row(&matched.row), cx)?;
            if !cx.bolt.bug(bugs::SEMI_MATCH_NOT_COUNTED) {
                matched.store_count(&self.sides[0], matched.counts.matches + delta, cx);
            }
        }
        Ok(())
    }
}

/// Buffered rows of each side for one window.
const WINDOW: [ListState; 2] =
    [ListState::new(0, SqlCell::Left.name()), ListState::new(1, SqlCell::Right.name())];

/// Joins rows within the same window, which is part of the key.
///
/// As in `WindowJoinOperator` of Flink 2.3.
#[derive(Clone, PartialEq, Debug)]
pub struct WindowJoin {
    pub spec: JoinSpec,
    pub join_type: JoinType,
    pub window_ends: [usize; 2],
    /// The zone of the window bounds, unless it is UTC.
    pub zone: Option<Zone>,
}

impl StreamOperator for WindowJoin {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WINDOW[0]).state(WINDOW[1]).timers().clears_by_timer();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { side, row, .. } = input;
        let end =
            window_deadline(row[self.window_ends[side]].as_int().unwrap_or(i64::MAX), self.zone);
        if end > cx.watermark() {
            WINDOW[side].add(cx.bolt, pack_row(row));
            cx.set_timer(end);
        } else {
            cx.drop_late(row, end);
        }
        Ok(())
    }

    fn on_timer(&self, _: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let (left, right) = (cx.take_list(&WINDOW[0]), cx.take_list(&WINDOW[1]));
        if (left.is_empty() || right.is_empty()) && cx.bolt.bug(bugs::ONE_SIDED_WINDOW_SKIPPED) {
            return Ok(());
        }
        let spec = &self.spec;
        // A nested-loop join. A right join loops over the right rows first.
        let (side, outer, inner) =
            if self.join_type == JoinType::Right { (1, right, left) } else { (0, left, right) };
        let (mut joined, mut buffer) = (vec![false; inner.len()], Vec::new());
        for packed_row in &outer {
            let (row, mut is_unmatched) = (unpack_row(packed_row), true);
            for (index, other) in inner.iter().enumerate() {
                let other = unpack_row(other);
                if spec.can_match(side, row) && spec.matches(side, row, other, &mut buffer)? {
                    (is_unmatched, joined[index]) = (false, true);
                    if self.join_type.has_right_columns() {
                        cx.emit(RowKind::Insert, &spec.concat(side, row, Some(other)))?;
                    }
                }
            }
            match self.join_type {
                JoinType::Left | JoinType::Right | JoinType::Full if is_unmatched => {
                    cx.emit(RowKind::Insert, &spec.concat(side, row, None))?;
                }
                JoinType::Semi if !is_unmatched => cx.emit(RowKind::Insert, row)?,
                JoinType::Anti if is_unmatched => cx.emit(RowKind::Insert, row)?,
                _ => {}
            }
        }
        if self.join_type == JoinType::Full {
            for (other, _) in inner.iter().zip(joined).filter(|(_, joined)| !joined) {
                cx.emit(RowKind::Insert, &spec.concat(1, unpack_row(other), None))?;
            }
        }
        Ok(())
    }
}
