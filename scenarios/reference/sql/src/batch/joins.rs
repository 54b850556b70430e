//! Joins in the batch evaluation.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::time::LateKind;
use stormglass_api::value::{Value, push_row};
use stormglass_sql::relation::{Relation, as_equi_join};
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::Arithmetic;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::late::LateRow;

use super::result::{BatchEvalError, BatchResult, Row};
use super::scan::{ByKey, Emit, Stage, collect_rows, scan_rows, staged, time_of, without_late};

/// An inner or outer join in which rows match only if their times are near each other. It tests
/// all conditions on such pairs, and does not use the bounds that the planner has found.
pub(super) struct NearJoin<'a> {
    on: &'a [Expression],
    join_type: JoinType,
    widths: [usize; 2],
    keys: Vec<[Expression; 2]>,
    /// The time column of each side.
    pub(super) times: [usize; 2],
    /// No matching rows are more milliseconds apart.
    reach: u64,
    rows: ByKey<[Vec<HeldRow>; 2]>,
    row_count: usize,
    buffer: Row,
}

struct HeldRow {
    time: i64,
    has_match: bool,
    row: Row,
}

/// Returns the column of `column` or `column ± literal`, and the size of the literal.
fn column_with_offset(expression: &Expression) -> Option<(usize, u64)> {
    match &expression.node {
        Node::Call(Operation::Arithmetic(Arithmetic::Plus | Arithmetic::Minus), args) => {
            Some((args[0].as_column()?, args[1].as_literal()?.as_int()?.unsigned_abs()))
        }
        _ => Some((expression.as_column()?, 0)),
    }
}

/// Returns the expressions of both sides that the conditions equate.
fn equated(on: &[Expression], left_width: usize) -> Vec<[Expression; 2]> {
    on.iter()
        .filter_map(|condition| as_equi_join(condition, left_width))
        .map(|(a, b, _)| [a, b])
        .collect()
}

fn key_of(keys: &[[Expression; 2]], side: usize, row: &[Value]) -> BatchResult<Row> {
    Ok(keys.iter().map(|key| key[side].eval(row)).collect::<Result<_, _>>()?)
}

impl<'a> NearJoin<'a> {
    /// Returns `None` unless the conditions limit the distance of two times in both directions.
    pub(super) fn new(join: &Relation, on: &'a [Expression], join_type: JoinType) -> Option<Self> {
        // For two columns: a limit on the milliseconds by which the first exceeds the second.
        let (mut limits, widths) = (BTreeMap::new(), widths(join));
        for condition in on {
            if let Node::Call(Operation::Compare([less, _, greater]), args) = &condition.node
                && let Some(((a, a_offset), (b, b_offset))) =
                    column_with_offset(&args[0]).zip(column_with_offset(&args[1]))
            {
                limits.extend((!greater).then_some(((a, b), a_offset.saturating_add(b_offset))));
                limits.extend((!less).then_some(((b, a), a_offset.saturating_add(b_offset))));
            }
        }
        let is_time = |at| {
            join.inputs[0].columns.get(at).is_some_and(|column: &Column| {
                matches!(column.role, Role::Rowtime | Role::WindowEnd)
            })
        };
        let mut of_times = limits.iter().filter(|((left, _), _)| is_time(*left));
        let (times, reach) = of_times.find_map(|(&(left, right), limit)| {
            let times = [left, right.checked_sub(widths[0])?];
            let reverse_limit = limits.get(&(right, left))?;
            Some((times, *limit.max(reverse_limit)))
        })?;
        let (keys, rows) = (equated(on, widths[0]), ByKey::new());
        Some(NearJoin {
            on,
            join_type,
            widths,
            keys,
            times,
            reach,
            rows,
            row_count: 0,
            buffer: Row::new(),
        })
    }
}

impl Stage for NearJoin<'_> {
    fn add(&mut self, side: usize, row: &[Value], emit: Emit<'_>) -> BatchResult<()> {
        let (time, buffer, mut has_match) =
            (time_of(row, Some(self.times[side])), &mut self.buffer, false);
        buffer.clear();
        self.keys.iter().try_for_each(|key| key[side].eval_onto(row, &FixedEnvironment, buffer))?;
        let held = self.rows.entry(buffer.iter(), Default::default);
        'pairs: for other in
            held[1 - side].iter_mut().filter(|held| held.time.abs_diff(time) <= self.reach)
        {
            buffer.clear();
            push_row(buffer, [row, &other.row][side]);
            push_row(buffer, [row, &other.row][1 - side]);
            for condition in self.on {
                if !condition.holds(buffer)? {
                    continue 'pairs;
                }
            }
            (has_match, other.has_match) = (true, true);
            emit(buffer)?;
        }
        held[side].push(HeldRow { time, has_match, row: row.to_vec() });
        self.row_count += 1;
        Ok(())
    }
    fn held(&self) -> usize {
        self.row_count
    }
    fn settle(&mut self, until: i64, emit: Emit<'_>) -> BatchResult<()> {
        self.rows.retain(false, |_, held| {
            let is_over =
                |held: &mut HeldRow| held.time.saturating_add_unsigned(self.reach) <= until;
            for (side, held) in held.iter_mut().enumerate() {
                for HeldRow { has_match, mut row, .. } in held.extract_if(.., is_over) {
                    self.row_count -= 1;
                    if self.join_type.keeps(side) && !has_match {
                        row.resize(self.widths[0] + self.widths[1], Value::Null);
                        // The nulls come before a right row.
                        row.rotate_right(side * self.widths[0]);
                        emit(&row)?;
                    }
                }
            }
            Ok(!held.iter().all(Vec::is_empty))
        })
    }
}

pub(super) fn widths(join: &Relation) -> [usize; 2] {
    [join.inputs[0].width(), join.inputs[1].width()]
}

pub(super) fn join_rows(
    left: &[Row],
    right: &[Row],
    join_type: JoinType,
    on: &[Expression],
    widths: [usize; 2],
) -> BatchResult<Vec<Row>> {
    let keys = equated(on, widths[0]);
    let key = |row: &Row, side: usize| key_of(&keys, side, row);
    let mut by_key: BTreeMap<Row, Vec<usize>> = BTreeMap::new();
    for (at, row) in right.iter().enumerate() {
        by_key.entry(key(row, 1)?).or_default().push(at);
    }
    let on = Expression::conjunction(on.to_vec());
    let (mut output, mut matched_right) = (Vec::new(), BTreeSet::new());
    for row in left {
        let mut is_unmatched = true;
        for at in by_key.get(&key(row, 0)?).into_iter().flatten() {
            let joined_row = [&row[..], &right[*at]].concat();
            if on.as_ref().map_or(Ok(true), |on| on.holds(&joined_row))? {
                is_unmatched = false;
                matched_right.insert(*at);
                if join_type.has_right_columns() {
                    output.push(joined_row);
                }
            }
        }
        match join_type {
            JoinType::Left | JoinType::Full if is_unmatched => {
                output.push([&row[..], &vec![Value::Null; widths[1]]].concat());
            }
            JoinType::Semi if !is_unmatched => output.push(row.clone()),
            JoinType::Anti if is_unmatched => output.push(row.clone()),
            _ => {}
        }
    }
    if join_type.keeps_right() {
        let unmatched = right.iter().enumerate().filter(|(at, _)| !matched_right.contains(at));
        output.extend(unmatched.map(|(_, row)| [&vec![Value::Null; widths[0]], &row[..]].concat()));
    }
    Ok(output)
}

pub(super) fn is_processed(late: &LateRow) -> bool {
    late.kind == LateKind::Processed
}

/// Evaluates an interval join that processed late rows. Each late row joins all matches that were
/// ahead of the watermark when it arrived, plus the older ones that the operator still stored.
pub(super) fn join_with_late(
    [left, right]: [Vec<Row>; 2],
    late: &[LateRow],
    join_type: JoinType,
    on: &[Expression],
    relation: &Relation,
) -> BatchResult<Vec<Row>> {
    let late: Vec<&LateRow> = late.iter().filter(|late| is_processed(late)).collect();
    let of_side = |side: usize| late.iter().copied().filter(move |late| late.side == side);
    let on_time = [without_late(left, of_side(0))?, without_late(right, of_side(1))?];
    let (inner, width) = (JoinType::Inner, relation.inputs[0].width());
    let mut pairs = match NearJoin::new(relation, on, JoinType::Inner) {
        Some(join) => collect_rows(staged(
            join,
            on_time.each_ref().map(|rows| (scan_rows(rows), None)),
            None,
        ))?,
        None => join_rows(&on_time[0], &on_time[1], inner, on, widths(relation))?,
    };
    let (keys, mut by_key) = (equated(on, width), ByKey::<[Vec<&Row>; 2]>::new());
    for (side, rows) in on_time.iter().enumerate() {
        for row in rows {
            by_key.entry(key_of(&keys, side, row)?.iter(), Default::default)[side].push(row);
        }
    }
    // Per side: the matched rows, each with the number of its copies that have a match.
    let mut matched: [BTreeMap<Row, usize>; 2] = Default::default();
    for pair in &pairs {
        matched[0].insert(pair[..width].to_vec(), 0);
        matched[1].insert(pair[width..].to_vec(), 0);
    }
    // A late copy of a row may miss the match that the on-time copies have.
    for (counts, rows) in matched.iter_mut().zip(&on_time) {
        for row in rows {
            counts.get_mut(row).into_iter().for_each(|copies| *copies += 1);
        }
    }
    let (condition, mut unmatched) = (Expression::conjunction(on.to_vec()), Vec::new());
    for late_row in &late {
        let unknown =
            BatchEvalError::OrderDependent("a late row reaches a join whose interval excludes 0");
        let old_matches = late_row.matches.as_ref().ok_or(unknown)?;
        let other = 1 - late_row.side;
        let is_ahead =
            |row: &&Row| row[late_row.other_time_column] > Value::Int(late_row.watermark);
        let mut partners: BTreeMap<&Row, usize> = BTreeMap::new();
        let same_key =
            by_key.entry(key_of(&keys, late_row.side, &late_row.row)?.iter(), Default::default);
        for candidate in same_key[other].iter().copied().filter(is_ahead).chain(old_matches) {
            let pair = match late_row.side {
                0 => [&late_row.row[..], candidate].concat(),
                _ => [&candidate[..], &late_row.row].concat(),
            };
            if condition.as_ref().map_or(Ok(true), |on| on.holds(&pair))? {
                pairs.push(pair);
                *partners.entry(candidate).or_default() += 1;
            }
        }
        unmatched.extend(partners.is_empty().then_some(*late_row));
        for (partner, copies) in partners {
            let known = matched[other].entry(partner.clone()).or_default();
            *known = copies.max(*known);
        }
    }
    for side in (0..2).filter(|side| join_type.keeps(*side)) {
        let nulls = vec![Value::Null; relation.inputs[1 - side].width()];
        let alone = unmatched.iter().filter(|late| late.side == side).map(|late| &late.row);
        for row in on_time[side].iter().chain(alone) {
            match matched[side].get_mut(row).filter(|copies| **copies > 0) {
                Some(copies) => *copies -= 1,
                None if side == 0 => pairs.push([&row[..], &nulls].concat()),
                None => pairs.push([&nulls[..], row].concat()),
            }
        }
    }
    Ok(pairs)
}
