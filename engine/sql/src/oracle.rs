//! The result of a query from all rows at once, without bolts: what runs are compared with, and how
//! tables are asked that do not change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::time::LateKind;
use stormglass_engine::api::topology::{ReadRecord, WholeInput, WholeRun};
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use crate::aggregate::{Accumulators, Aggregate, Call};
use crate::catalog::{Mode, Table};
use crate::expression::Expression;
use crate::late::{LateRow, LateRows, without};
use crate::operators::{kind_of, run};
use crate::relation::{AsOf, Frame, JoinType, Operator, Order, Relation, Role, compare, equality};

pub(crate) type Row = Vec<Value>;

/// Why a query has no result.
#[derive(Debug)]
pub(crate) enum NoResult {
    /// The result depends on the order in which rows came, for this reason.
    Order(&'static str),
    Error(ComponentError),
    /// It needs a stream.
    Stream,
}

impl From<ComponentError> for NoResult {
    fn from(error: ComponentError) -> NoResult {
        NoResult::Error(error)
    }
}

type Found<T> = Result<T, NoResult>;

/// The rows of a table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    pub(crate) rows: Vec<Row>,
    /// All changes but the old rows of updates, in the order of each partition.
    pub(crate) changes: Vec<(RowKind, Row)>,
    /// Whether they are all from one partition.
    pub(crate) is_serial: bool,
}

/// Evaluates relations over tables.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Evaluation<'a> {
    pub(crate) tables: &'a [Contents],
    /// Whether rows came in no certain order: what depends on it has no result then.
    pub(crate) unordered: bool,
    /// The rows that came late in a run.
    pub(crate) late: Option<&'a LateRows>,
}

/// The rows of a relation that reads no table.
pub(crate) fn constant(relation: &Relation) -> Option<Vec<Row>> {
    let reads = |relation: &Relation| matches!(relation.operator, Operator::Table(_));
    fn any(relation: &Relation, is: &dyn Fn(&Relation) -> bool) -> bool {
        is(relation) || relation.inputs.iter().any(|input| any(input, is))
    }
    let all = Evaluation { tables: &[], unordered: false, late: None };
    if any(relation, &reads) { None } else { all.rows(relation).ok() }
}

/// Rows by some of their columns.
fn grouped(rows: Vec<Row>, by: &[usize]) -> BTreeMap<Row, Vec<Row>> {
    let mut groups: BTreeMap<Row, Vec<Row>> = BTreeMap::new();
    for row in rows {
        groups.entry(by.iter().map(|at| row[*at].clone()).collect()).or_default().push(row);
    }
    groups
}

impl Evaluation<'_> {
    pub(crate) fn rows(&self, relation: &Relation) -> Found<Vec<Row>> {
        let late = self.late.map_or_else(Vec::new, |late| late.take(relation));
        let input = |at: usize| -> Found<Vec<Row>> {
            let dropped = late.iter().filter(|of| (of.side, of.kind) == (at, LateKind::Dropped));
            Ok(without(self.rows(&relation.inputs[at])?, dropped))
        };
        match &relation.operator {
            Operator::Table(at) => Ok(self.tables[*at].rows.clone()),
            Operator::Values(rows) => Ok(rows.to_vec()),
            Operator::Step(step) => {
                let mut all = Vec::new();
                for row in input(0)? {
                    run(std::slice::from_ref(step), RowKind::Insert, row, &mut |row| {
                        // The kind comes first.
                        all.push(row[1..].to_vec());
                        Ok(())
                    })?;
                }
                Ok(all)
            }
            Operator::Union => {
                let all = (0..relation.inputs.len()).map(input).collect::<Found<Vec<_>>>()?;
                Ok(all.concat())
            }
            Operator::Join { how, on, as_of: None, .. } => {
                let sides = [input(0)?, input(1)?];
                match *how {
                    JoinType::Both(outer) if late.iter().any(is_processed) => {
                        joined_with_late(sides, &late, outer, on, relation)
                    }
                    how => joined(&sides[0], &sides[1], how, on, relation),
                }
            }
            Operator::Join { how, on, as_of: Some(as_of), .. } => {
                let outer = matches!(how, JoinType::Both([true, _]));
                self.versions(relation, (input(0)?, &late), outer, on, as_of)
            }
            Operator::Group { keys, calls } => self.groups(input(0)?, keys, calls),
            Operator::Over { partition, order, calls, frame, .. } => {
                self.clock(&relation.inputs[0], order)?;
                let mut all = Vec::new();
                for rows in grouped(input(0)?, partition).into_values() {
                    all.extend(self.over(rows, order, calls, *frame)?);
                }
                Ok(all)
            }
            Operator::Rank { partition, order, from, to, numbered } => {
                self.clock(&relation.inputs[0], order)?;
                let mut all = Vec::new();
                for rows in grouped(input(0)?, partition).into_values() {
                    all.extend(self.rank(rows, order, (*from, *to), *numbered)?);
                }
                Ok(all)
            }
            Operator::Sort(order) => {
                let mut rows = input(0)?;
                rows.sort_by(|a, b| compare(order, a, b));
                Ok(rows)
            }
            Operator::Sessions { partition, time, gap } => {
                let mut all = Vec::new();
                let mut kept: BTreeMap<Row, Vec<&LateRow>> = BTreeMap::new();
                for one in late.iter().filter(|one| one.kind == LateKind::Note) {
                    let key = partition.iter().map(|at| one.row[*at].clone()).collect();
                    kept.entry(key).or_default().push(one);
                }
                for (key, rows) in grouped(input(0)?, partition) {
                    let late = kept.remove(&key).unwrap_or_default();
                    self.sessions_with_late(rows, late, *time, *gap, &mut all)?;
                }
                Ok(all)
            }
            Operator::Match(_) => Err(NoResult::Stream),
        }
    }

    /// The time at which a row is processed is not known.
    fn clock(&self, input: &Relation, order: &[Order]) -> Found<()> {
        let by_clock = order.iter().any(|by| input.columns[by.column].role == Role::Proctime);
        match by_clock && self.unordered {
            true => Err(NoResult::Order("rows are ordered by processing time")),
            false => Ok(()),
        }
    }

    fn groups(&self, rows: Vec<Row>, keys: &[usize], calls: &[Call]) -> Found<Vec<Row>> {
        let ordered = calls.iter().find(|call| self.unordered && !call.is_order_free());
        let accumulators = Accumulators { calls: calls.into(), retracts: false };
        let mut all = Vec::new();
        for (key, rows) in grouped(rows, keys) {
            if let Some(call) = ordered.filter(|_| rows.iter().any(|row| *row != rows[0])) {
                return Err(NoResult::Order(match call.function {
                    Aggregate::First => "FIRST_VALUE takes the row that arrives first",
                    Aggregate::Last => "LAST_VALUE takes the row that arrives last",
                    Aggregate::Listing => "LISTAGG lists rows as they arrive",
                    _ => "sums of floating-point numbers are rounded after each row",
                }));
            }
            let mut states = accumulators.start();
            for row in &rows {
                accumulators.change(&mut states, row, true)?;
            }
            all.push([key, accumulators.results(&states)].concat());
        }
        Ok(all)
    }

    fn over(
        &self,
        mut rows: Vec<Row>,
        order: &[Order],
        calls: &[Call],
        frame: Frame,
    ) -> Found<Vec<Row>> {
        rows.sort_by(|a, b| compare(order, a, b));
        let counts =
            |call: &Call| matches!(call.function, Aggregate::RowNumber | Aggregate::Lag(_));
        let by_place = frame.rows || calls.iter().any(counts);
        let accumulators = Accumulators { calls: calls.into(), retracts: false };
        let (mut all, mut start) = (Vec::new(), 0);
        let peers: Vec<usize> =
            rows.chunk_by(|a, b| compare(order, a, b).is_eq()).map(<[Row]>::len).collect();
        for (group, count) in peers.into_iter().enumerate() {
            let end = start + count;
            let differ = rows[start..end].windows(2).any(|pair| pair[0] != pair[1]);
            if self.unordered && by_place && differ {
                return Err(NoResult::Order("different rows are equal in the ORDER BY of an OVER"));
            }
            for at in start..end {
                let last = if frame.rows { at + 1 } else { end };
                let first = match frame.before {
                    None => 0,
                    Some(before) if frame.rows => at.saturating_sub(before as usize),
                    Some(before) => {
                        let time = |row: &Row| row[order[0].column].as_int().unwrap_or(i64::MIN);
                        let least = time(&rows[at]).saturating_sub(before);
                        rows.partition_point(|row| time(row) < least)
                    }
                };
                let mut states = accumulators.start();
                for row in &rows[first..last] {
                    accumulators.change(&mut states, row, true)?;
                }
                let mut results = accumulators.results(&states);
                for (call, result) in calls.iter().zip(&mut results) {
                    *result = match call.function {
                        Aggregate::RowNumber => (at as i64 + 1).into(),
                        Aggregate::Rank => (start as i64 + 1).into(),
                        Aggregate::DenseRank => (group as i64 + 1).into(),
                        Aggregate::Lag(back) => match at.checked_sub(back) {
                            Some(before) => call.of[0].value(&rows[before])?,
                            None => Value::Null,
                        },
                        _ => continue,
                    };
                }
                all.push([rows[at].clone(), results].concat());
            }
            start = end;
        }
        Ok(all)
    }

    fn rank(
        &self,
        mut rows: Vec<Row>,
        order: &[Order],
        (from, to): (i64, i64),
        numbered: bool,
    ) -> Found<Vec<Row>> {
        rows.sort_by(|a, b| compare(order, a, b));
        let within = |at: usize| (from..=to).contains(&(at as i64 + 1));
        // Rows of equal order can change places.
        let mut first = 0;
        for peers in rows.chunk_by(|a, b| compare(order, a, b).is_eq()) {
            let inside = (first..first + peers.len()).filter(|at| within(*at)).count();
            let matters = inside > 0 && (numbered || inside < peers.len());
            if self.unordered && matters && peers.iter().any(|row| *row != peers[0]) {
                return Err(NoResult::Order(
                    "different rows are equal in the ORDER BY of a ranking",
                ));
            }
            first += peers.len();
        }
        let rows = rows.into_iter().enumerate().filter(|(at, _)| within(*at));
        let with_place = |(at, mut row): (usize, Row)| {
            row.push((at as i64 + 1).into());
            row
        };
        Ok(rows.map(with_place).collect())
    }

    /// As [`Evaluation::sessions`]. A late row that was kept joins no session that was over when it
    /// came.
    fn sessions_with_late(
        &self,
        rows: Vec<Row>,
        mut late: Vec<&LateRow>,
        time: usize,
        gap: i64,
        all: &mut Vec<Row>,
    ) -> Found<()> {
        if late.iter().any(|one| !one.change.adds()) {
            return Err(NoResult::Order("a late retraction reaches a session"));
        }
        let mut open = without(rows, late.iter().copied());
        late.sort_by_key(|one| one.now);
        for one in late {
            let mut placed = Vec::new();
            self.sessions(std::mem::take(&mut open), time, gap, &mut placed)?;
            for mut row in placed {
                // The last column is the last millisecond of the session.
                if row.last() <= Some(&Value::Int(one.now)) {
                    all.push(row);
                } else {
                    row.truncate(one.row.len());
                    open.push(row);
                }
            }
            open.push(one.row.clone());
        }
        self.sessions(open, time, gap, all)
    }

    /// Adds the rows of a key with start, end and time of their session.
    fn sessions(&self, mut rows: Vec<Row>, time: usize, gap: i64, all: &mut Vec<Row>) -> Found<()> {
        rows.retain(|row| row[time] != Value::Null);
        rows.sort_by(|a, b| a[time].cmp(&b[time]));
        let at = |row: &Row| row[time].as_int().unwrap_or(0);
        // Two that touch are one if the first is not over yet.
        if self.unordered && rows.windows(2).any(|pair| at(&pair[1]) == at(&pair[0]) + gap) {
            return Err(NoResult::Order("a row has exactly the time at which a session ends"));
        }
        for session in rows.chunk_by(|a, b| at(b) <= at(a) + gap) {
            let (start, end) = (at(&session[0]), at(&session[session.len() - 1]) + gap);
            let with_session = |row: &Row| {
                let more = [start, end, end - 1].map(Value::Int);
                [&row[..], &more].concat()
            };
            all.extend(session.iter().map(with_session));
        }
        Ok(())
    }

    /// The changes that begin and end the versions of a relation, in the order of each key.
    fn history(&self, relation: &Relation) -> Found<Vec<(RowKind, Row)>> {
        match &relation.operator {
            Operator::Table(at) => Ok(self.tables[*at].changes.clone()),
            Operator::Step(step) => {
                let mut all = Vec::new();
                for (kind, row) in self.history(&relation.inputs[0])? {
                    run(std::slice::from_ref(step), kind, row, &mut |row| {
                        all.push((kind, row[1..].to_vec()));
                        Ok(())
                    })?;
                }
                Ok(all)
            }
            // The latest row of each key passes over one that comes after a later one.
            Operator::Rank { partition, order, .. } => {
                let mut all = self.history(&relation.inputs[0])?;
                let rows = all.iter().map(|(_, row)| row.clone()).collect();
                let by_key = grouped(rows, partition);
                let is_in_order =
                    |rows: &Vec<Row>| rows.is_sorted_by(|a, b| compare(order, a, b).is_gt());
                if !self.is_serial(&relation.inputs[0]) || !by_key.values().all(is_in_order) {
                    return Err(NoResult::Order(
                        "versions of a row do not arrive in the order of time",
                    ));
                }
                all.iter_mut().for_each(|(_, row)| row.push(1.into()));
                Ok(all)
            }
            _ => Err(NoResult::Order("the versions of a temporal join come from other operators")),
        }
    }

    /// Whether the rows of a relation pass through one task after the other, in one order.
    fn is_serial(&self, relation: &Relation) -> bool {
        matches!(relation.operator, Operator::Table(at) if self.tables[at].is_serial)
    }

    /// Rows with the versions that others had at their time. A late row has the version that the
    /// operator still had; a late version counts only for rows that were not out when it came.
    fn versions(
        &self,
        relation: &Relation,
        (left, late): (Vec<Row>, &[LateRow]),
        outer: bool,
        on: &[Expression],
        AsOf { times: [time, since], keys }: &AsOf,
    ) -> Found<Vec<Row>> {
        let all = self.history(&relation.inputs[1])?;
        // By version: the watermark that it met, if it was late.
        let mut met = vec![i64::MIN; all.len()];
        for one in late.iter().filter(|one| one.side == 1) {
            let is_it = |at: &usize| {
                let (kind, row) = &all[*at];
                met[*at] == i64::MIN && kind.adds() == one.change.adds() && *row == one.row
            };
            let unknown = NoResult::Order("a late change of a version cannot be identified");
            let at = (0..all.len()).rfind(is_it).ok_or(unknown)?;
            met[at] = one.now;
        }
        let late_rows = || late.iter().filter(|one| one.kind == LateKind::Note);
        if late_rows().any(|one| !one.change.adds()) {
            return Err(NoResult::Order("a late retraction reaches a temporal join"));
        }
        let on_time = without(left, late_rows()).into_iter().map(|row| (row, None));
        let late_rows = late_rows().map(|one| (one.row.clone(), one.partners.as_ref()));
        let same_key = Expression::all(keys.iter().map(|at| on[*at].clone()).collect());
        let on = Expression::all(on.to_vec());
        let holds =
            |on: &Option<Expression>, row: &Row| on.as_ref().map_or(Ok(true), |on| on.holds(row));
        let mut result = Vec::new();
        for (row, had) in on_time.chain(late_rows) {
            let mut valid: Option<&(RowKind, Row)> = None;
            for (version, met) in all.iter().zip(&met) {
                let at = &version.1[*since];
                let has_begun = *at != Value::Null && *at <= row[*time];
                let is_there = match had {
                    Some(had) => version.0.adds() && had.contains(&version.1),
                    None => Value::Int(*met) < row[*time],
                };
                // Of two changes of a key at one time, the later one counts.
                if has_begun
                    && is_there
                    && valid.is_none_or(|(_, valid)| valid[*since] <= *at)
                    && holds(&same_key, &[&row[..], &version.1].concat())?
                {
                    valid = Some(version);
                }
            }
            let valid = valid.filter(|(kind, _)| kind.adds());
            let mut found = valid.map(|(_, version)| [&row[..], version].concat());
            if let Some(both) = &found
                && !holds(&on, both)?
            {
                found = None;
            }
            match found {
                Some(both) => result.push(both),
                None if outer => {
                    let mut row = row;
                    row.resize(relation.width(), Value::Null);
                    result.push(row);
                }
                None => {}
            }
        }
        Ok(result)
    }
}

fn joined(
    left: &[Row],
    right: &[Row],
    how: JoinType,
    on: &[Expression],
    relation: &Relation,
) -> Found<Vec<Row>> {
    let widths = [relation.inputs[0].width(), relation.inputs[1].width()];
    let keys: Vec<_> = on.iter().filter_map(|one| equality(one, widths[0])).collect();
    let key = |row: &Row, side: usize| -> Found<Row> {
        let sides = keys.iter().map(|(a, b, _)| if side == 0 { a } else { b });
        Ok(sides.map(|one| one.value(row)).collect::<Result<_, _>>()?)
    };
    let mut by_key: BTreeMap<Row, Vec<usize>> = BTreeMap::new();
    for (at, row) in right.iter().enumerate() {
        by_key.entry(key(row, 1)?).or_default().push(at);
    }
    let on = Expression::all(on.to_vec());
    let (mut all, mut met) = (Vec::new(), BTreeSet::new());
    for row in left {
        let mut alone = true;
        for at in by_key.get(&key(row, 0)?).into_iter().flatten() {
            let both = [&row[..], &right[*at]].concat();
            if on.as_ref().map_or(Ok(true), |on| on.holds(&both))? {
                alone = false;
                met.insert(*at);
                if matches!(how, JoinType::Both(_)) {
                    all.push(both);
                }
            }
        }
        match how {
            JoinType::Both([true, _]) if alone => {
                all.push([&row[..], &vec![Value::Null; widths[1]]].concat());
            }
            JoinType::Semi if !alone => all.push(row.clone()),
            JoinType::Anti if alone => all.push(row.clone()),
            _ => {}
        }
    }
    if matches!(how, JoinType::Both([_, true])) {
        let alone = right.iter().enumerate().filter(|(at, _)| !met.contains(at));
        all.extend(alone.map(|(_, row)| [&vec![Value::Null; widths[0]], &row[..]].concat()));
    }
    Ok(all)
}

fn is_processed(late: &LateRow) -> bool {
    late.kind == LateKind::Processed
}

/// An interval join in which late rows were processed. Each of them meets all partners that were
/// ahead of the watermark when it came, and of the others those that the operator still had.
fn joined_with_late(
    [left, right]: [Vec<Row>; 2],
    late: &[LateRow],
    outer: [bool; 2],
    on: &[Expression],
    relation: &Relation,
) -> Found<Vec<Row>> {
    let late: Vec<&LateRow> = late.iter().filter(|one| is_processed(one)).collect();
    let of_side = |side: usize| late.iter().copied().filter(move |one| one.side == side);
    let on_time = [without(left, of_side(0)), without(right, of_side(1))];
    let (inner, width) = (JoinType::Both([false; 2]), relation.inputs[0].width());
    let mut pairs = joined(&on_time[0], &on_time[1], inner, on, relation)?;
    // By side: the rows that have a partner, with the number of their copies that have one.
    let mut met: [BTreeMap<Row, usize>; 2] = Default::default();
    for both in &pairs {
        met[0].insert(both[..width].to_vec(), 0);
        met[1].insert(both[width..].to_vec(), 0);
    }
    // A late copy of a row may miss the partner that the copies on time have.
    for (met, rows) in met.iter_mut().zip(&on_time) {
        for row in rows {
            met.get_mut(row).into_iter().for_each(|copies| *copies += 1);
        }
    }
    let (condition, mut alone) = (Expression::all(on.to_vec()), Vec::new());
    for one in &late {
        let unknown = NoResult::Order("a late row reaches a join whose interval excludes 0");
        let old = one.partners.as_ref().ok_or(unknown)?;
        let other = 1 - one.side;
        let is_ahead = |row: &&Row| row[one.partner_time] > Value::Int(one.now);
        let mut found: BTreeMap<&Row, usize> = BTreeMap::new();
        for partner in on_time[other].iter().filter(is_ahead).chain(old) {
            let both = match one.side {
                0 => [&one.row[..], partner].concat(),
                _ => [&partner[..], &one.row].concat(),
            };
            if condition.as_ref().map_or(Ok(true), |on| on.holds(&both))? {
                pairs.push(both);
                *found.entry(partner).or_default() += 1;
            }
        }
        alone.extend(found.is_empty().then_some(*one));
        for (partner, copies) in found {
            let known = met[other].entry(partner.clone()).or_default();
            *known = copies.max(*known);
        }
    }
    for side in (0..2).filter(|side| outer[*side]) {
        let nulls = vec![Value::Null; relation.inputs[1 - side].width()];
        let alone = alone.iter().filter(|one| one.side == side).map(|one| &one.row);
        for row in on_time[side].iter().chain(alone) {
            match met[side].get_mut(row).filter(|copies| **copies > 0) {
                Some(copies) => *copies -= 1,
                None if side == 0 => pairs.push([&row[..], &nulls].concat()),
                None => pairs.push([&nulls[..], row].concat()),
            }
        }
    }
    Ok(pairs)
}

/// A query, as runs of it are compared with its result.
#[derive(Clone, Debug)]
pub(crate) struct WholeQuery {
    pub(crate) tables: Arc<[Table]>,
    /// With values as people read them.
    pub(crate) relation: Relation,
    /// The operators that can meet late rows, each with the name of its bolt.
    pub(crate) timed: Vec<(Relation, String)>,
}

impl WholeInput for WholeQuery {
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        RowKind::count(output)
    }

    fn column_types(&self) -> Vec<String> {
        self.relation.columns.iter().map(|column| column.ty.to_string()).collect()
    }

    fn rows(&self, input: &[ReadRecord<'_>]) -> Option<Vec<Row>> {
        self.table(&WholeRun { sink: "", input, in_order: true, late: &[] }).ok()
    }

    fn table(&self, run: &WholeRun<'_>) -> Result<Vec<Row>, String> {
        let late = (!run.late.is_empty()).then(|| LateRows::new(&self.timed, run.late));
        let late = late.as_ref();
        let tables: Found<Vec<Contents>> = self.tables.iter().map(|of| contents(of, run)).collect();
        let rows = tables.and_then(|tables| {
            Evaluation { tables: &tables, unordered: true, late }.rows(&self.relation)
        });
        rows.map_err(|why| match why {
            NoResult::Order(why) => format!("the result depends on the order of arrival: {why}"),
            NoResult::Error(error) => format!("the query fails on the whole input: {error}"),
            NoResult::Stream => "MATCH_RECOGNIZE has no second implementation".to_string(),
        })
    }
}

/// The rows that records make of a table.
fn contents(table: &Table, run: &WholeRun<'_>) -> Found<Contents> {
    if table.mode != Mode::Insert && !run.in_order {
        return Err(NoResult::Order("a queue does not keep the order of changes"));
    }
    let (mut rows, mut changes) = (BTreeMap::<Row, i64>::new(), Vec::new());
    let mut partitions = BTreeSet::new();
    // The newest row of each key, with its partition.
    let mut newest: BTreeMap<Row, (u16, Option<Row>)> = BTreeMap::new();
    for read in run.input.iter().filter(|read| read.spout == table.name) {
        let Some(mut row) = table.read(&read.record.text).map_err(ComponentError)? else {
            continue;
        };
        let change = kind_of(&row.remove(0));
        partitions.insert(read.partition);
        if table.watermark.is_some() && change != RowKind::UpdateBefore {
            changes.push((change, row.clone()));
        }
        if table.mode == Mode::Upsert {
            let key = table.key.iter().map(|at| row[*at].clone()).collect();
            let partition = read.partition.0;
            let last = newest.insert(key, (partition, Some(row).filter(|_| change.adds())));
            // Of two partitions, nobody knows which came first.
            if last.is_some_and(|(before, _)| before != partition) {
                return Err(NoResult::Order("changes of one key are in different partitions"));
            }
        } else {
            let times = rows.entry(row).or_default();
            *times += if change.adds() { 1 } else { -1 };
            // Whether a row is there when it is taken back depends on what came first.
            if *times < 0 {
                return Err(NoResult::Order("a row is retracted before it is inserted"));
            }
        }
    }
    let mut all: Vec<Row> = newest.into_values().filter_map(|(_, row)| row).collect();
    for (row, times) in rows {
        all.extend((0..times).map(|_| row.clone()));
    }
    Ok(Contents { rows: all, changes, is_serial: partitions.len() <= 1 })
}
