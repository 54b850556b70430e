//! Computes the rows of a source table from its changes: the final rows, all versions, or the rows
//! that look-ups see.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. Changes have a
//! known order only within one *lane*, such as a Kafka partition. A change is in a *gap* if it may
//! not have reached the sink, because it waits for the watermark or a queue has removed it.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, TableConnector};
use stormglass_sql_functions::column::Role;
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_plan::relation::is_below_changelog;
use stormglass_sql_syntax::TextRange;

use super::context::{Context, Evaluated, Inputs, Moment, can_wait};
use super::formula::{Formula, clock_reading};
use super::grid::Grid;
use crate::cell::{Cell, OpenCause, Origin};
use crate::line::{Arrival, Lane, Line};
use crate::table_input::{InputChange, TableInput, physical_columns};

/// The end of a validity that no change ends.
pub(super) const FOREVER: i64 = i64::MAX;
/// Number of inserts that are decoded before they become lines.
const CHUNK: usize = 256;

/// Reads the changes of one table. Its methods refer to a change by its index in `changes`, usually
/// named `at`.
pub(super) struct TableReader<'a> {
    context: Context<'a>,
    table: &'a Table,
    changes: &'a [InputChange],
    /// Number of changes of the table before these.
    earlier: usize,
    in_order: bool,
    /// Whether `TO_CHANGELOG` can turn the old rows of change events into inserts.
    shows_retractions: bool,
    uncertain: &'a BTreeSet<usize>,
    /// The place of the table's name in the query.
    location: &'a TextRange,
    overrides: Overrides,
}

/// The cells of a table that are not its decoded values.
struct Overrides {
    width: usize,
    /// The columns whose decoded values a cell replaces.
    replaced: Vec<(usize, Cell)>,
    /// The computed columns that can be open, or that the plan does not compute.
    recomputed: Vec<(usize, Formula)>,
}

impl Overrides {
    /// Turns a row into cells, in its own memory.
    #[inline(always)]
    fn cells(&self, mut row: Vec<Value>) -> Vec<Cell> {
        row.truncate(self.width);
        row.shrink_to_fit();
        let mut cells = Vec::from_iter(row.into_iter().map(Cell::Exact));
        for (column, cell) in &self.replaced {
            cells[*column] = cell.clone();
        }
        for (column, formula) in &self.recomputed {
            cells[*column] = formula.eval(&cells);
        }
        cells
    }
}

impl<'a> TableReader<'a> {
    /// Reads a table. An insert-only table is converted in chunks while it is decoded, so that its
    /// rows are not held both as changes and as lines.
    pub(super) fn scan(
        context: Context<'a>,
        index: usize,
        location: &TextRange,
    ) -> Evaluated<Grid> {
        let (table, inputs) = (&context.database.tables[index], context.database.inputs);
        let is_plain = table.mode == ChangelogMode::Insert
            && !table.format.has_changes()
            && context.moment == Moment::End
            && context.insert.is_some_and(|insert| !insert.settings.normalizes(table));
        let records = match inputs {
            Inputs::Records(records) if is_plain => &records[index],
            _ => return Ok(TableReader::new(context, index, inputs.of(index)?, location).read()),
        };
        let mut lines = Vec::with_capacity(records.count());
        let mut take_rows = |input: &mut TableInput| {
            let earlier = lines.len();
            let reader =
                TableReader { earlier, ..TableReader::new(context, index, input, location) };
            lines.extend((0..input.changes.len()).map(|at| reader.without_cells(at)));
            let overrides = reader.overrides;
            for (line, change) in lines[earlier..].iter_mut().zip(input.changes.drain(..)) {
                line.cells = overrides.cells(change.row);
            }
            input.uncertain.clear();
        };
        let mut rest = records.decode(&mut |input| {
            if input.changes.len() >= CHUNK {
                take_rows(input);
            }
        })?;
        take_rows(&mut rest);
        Ok(TableReader::new(context, index, &rest, location).grid(lines))
    }

    pub(super) fn new(
        context: Context<'a>,
        index: usize,
        input: &'a TableInput,
        location: &'a TextRange,
    ) -> Self {
        let table = &context.database.tables[index];
        let TableInput { changes, in_order, uncertain, .. } = input;
        let (mut replaced, mut recomputed) = (Vec::new(), Vec::<(usize, Formula)>::new());
        // Initial rows are computed before the run.
        let clock = context.database.clock.filter(|_| table.initial.is_none());
        for (at, column) in table.columns.iter().enumerate() {
            if column.role == Role::Proctime {
                replaced.push((at, clock_reading(clock, &OpenCause::ProcessingTime.at(location))));
                continue;
            }
            let is_open = |column: usize| recomputed.iter().any(|(other, _)| *other == column);
            if let Some(computed) = &table.computed[at]
                && (!table.used[at]
                    || !computed.is_deterministic()
                    || computed.any_part(&|part| context.database.on_overflow.is_risky(part))
                    || computed.reads_column(&is_open))
            {
                let on_overflow = context.database.on_overflow.clone();
                let location = &table.description.location;
                recomputed.push((at, Formula::new(computed, location, clock, on_overflow)));
            }
        }
        TableReader {
            context,
            table,
            changes,
            earlier: 0,
            in_order: *in_order,
            shows_retractions: table.mode == ChangelogMode::All
                && context.insert.is_some_and(|insert| is_below_changelog(&insert.relation, index)),
            uncertain,
            location,
            overrides: Overrides { width: table.columns.len(), replaced, recomputed },
        }
    }

    fn read(&self) -> Grid {
        let has_upserts =
            self.context.insert.is_some_and(|insert| insert.settings.normalizes(self.table));
        self.grid(match self.context.moment {
            // A retraction can have other values than its row.
            Moment::AnyTime if self.shows_retractions => (0..self.changes.len())
                .map(|at| self.line(at).with_uncertainty(&self.race()))
                .collect(),
            Moment::AnyTime => self.optional_lines(&self.race()),
            Moment::Versions => {
                self.by_key().iter().flat_map(|changes| self.versions(changes)).collect()
            }
            Moment::End if has_upserts => {
                self.by_key().iter().filter_map(|changes| self.newest(changes)).collect()
            }
            Moment::End if self.added().count() == self.changes.len() => {
                (0..self.changes.len()).map(|at| self.line(at)).collect()
            }
            Moment::End => {
                let ends = self.retractions();
                self.added().filter_map(|at| self.remaining(at, ends[at])).collect()
            }
        })
    }

    /// Returns the changes that a scan emits, unless they are non-deterministic.
    pub(super) fn history(&self) -> Option<Vec<(RowKind, Line)>> {
        let settings = &self.context.insert?.settings;
        if !settings.normalizes(self.table) {
            let changes = self.changes.iter().enumerate();
            return Some(changes.map(|(at, change)| (change.kind, self.line(at))).collect());
        }
        let mut history = Vec::new();
        for changes in self.by_key() {
            let lane = self.arrival(changes[0]).lane;
            let is_open = |at: &usize| self.arrival(*at).lane != lane || self.is_in_gap(*at);
            if settings.mini_batch().is_some()
                || self.table.mode != ChangelogMode::Upsert
                || changes.iter().any(is_open)
            {
                return None;
            }
            // Only the changes of one key keep their order.
            let (mut live, lane) = (None, Lane::Record(changes[0] as u32));
            for at in changes {
                let emitted = match (live, self.adds(at)) {
                    (None, true) => vec![(RowKind::Insert, at)],
                    (Some(old), false) => vec![(RowKind::Delete, old)],
                    // With a time to live, an upsert that changes nothing is passed on, too.
                    (Some(old), true)
                        if settings.state_ttl.is_some() || !self.look_equal(old, at) =>
                    {
                        vec![(RowKind::UpdateBefore, old), (RowKind::UpdateAfter, at)]
                    }
                    _ => Vec::new(),
                };
                let arrival = Some(Arrival { lane, number: at as u32 });
                let line = |at| Line { arrival, ..self.line(at) };
                history.extend(emitted.into_iter().map(|(kind, at)| (kind, line(at))));
                live = self.adds(at).then_some(at);
            }
        }
        self.overrides.recomputed.is_empty().then_some(history)
    }

    fn grid(&self, lines: Vec<Line>) -> Grid {
        let has_updates = self.table.mode != ChangelogMode::Insert;
        Grid { scope: Scope::new(&self.table.columns, None), lines, has_updates }
    }

    /// Returns the reason for a value that depends on the order in which lanes are read.
    fn race(&self) -> Origin {
        OpenCause::ArrivalOrder.at(self.location)
    }

    fn gap(&self) -> Origin {
        OpenCause::InputGap.at(self.location)
    }

    /// Whether a change may not have reached the sink.
    fn is_in_gap(&self, at: usize) -> bool {
        let is_ahead = |(time, _): (usize, i64)| {
            let is_open = self.overrides.recomputed.iter().any(|(column, _)| *column == time);
            let due = self.changes[at].row[time].as_int().filter(|_| !is_open);
            can_wait(due, self.context.database.watermark)
        };
        self.uncertain.contains(&at) || self.table.watermark.is_some_and(is_ahead)
    }

    /// Returns the row that a change adds, unless its retraction has certainly taken effect.
    fn remaining(&self, at: usize, retraction: Option<usize>) -> Option<Line> {
        let Some(retraction) = retraction else { return Some(self.line(at)) };
        // A plan can drop the first half of an update.
        let is_update = self.changes[retraction].kind == RowKind::UpdateBefore;
        let last = (retraction + usize::from(is_update)).min(self.changes.len() - 1);
        (retraction..=last)
            .any(|at| self.is_in_gap(at))
            .then(|| self.line(at).with_uncertainty(&self.gap()))
    }

    fn arrival(&self, at: usize) -> Arrival {
        let (InputChange { step, partition, .. }, number) =
            (&self.changes[at], (self.earlier + at) as u32);
        match step {
            Some(step) => Arrival { lane: Lane::Steps, number: *step as u32 },
            None if self.in_order => Arrival { lane: Lane::Partition(partition.0), number },
            None => Arrival { lane: Lane::Record(number), number },
        }
    }

    fn line(&self, at: usize) -> Line {
        Line { cells: self.overrides.cells(self.changes[at].row.clone()), ..self.without_cells(at) }
    }

    #[inline(always)]
    fn without_cells(&self, at: usize) -> Line {
        // The mechanisms of a scenario need not keep the order of a partition.
        let keeps_order = self.table.description.connector != TableConnector::Scenario;
        let uncertainty = self.is_in_gap(at).then(|| self.gap());
        Line { arrival: keeps_order.then(|| self.arrival(at)), uncertainty, ..Line::default() }
    }

    /// Whether two rows are equal in the columns that the job reads.
    fn look_equal(&self, a: usize, b: usize) -> bool {
        let pairs = self.changes[a].row.iter().zip(&self.changes[b].row);
        pairs.zip(&self.table.used).all(|((a, b), is_used)| !is_used || a == b)
    }

    fn adds(&self, at: usize) -> bool {
        self.changes[at].kind.adds()
    }

    fn added(&self) -> impl Iterator<Item = usize> {
        (0..self.changes.len()).filter(|at| self.adds(*at))
    }

    fn optional_lines(&self, origin: &Origin) -> Vec<Line> {
        self.added().map(|at| self.line(at).with_uncertainty(origin)).collect()
    }

    /// Groups the changes by their values in `columns`.
    fn by_columns(&self, columns: &[usize]) -> Vec<Vec<usize>> {
        let mut groups = BTreeMap::<Vec<&Value>, Vec<usize>>::new();
        for (at, change) in self.changes.iter().enumerate() {
            groups
                .entry(columns.iter().map(|column| &change.row[*column]).collect())
                .or_default()
                .push(at);
        }
        groups.into_values().collect()
    }

    fn by_key(&self) -> Vec<Vec<usize>> {
        self.by_columns(&self.table.key)
    }

    /// Returns the row of a key if any of these changes can be the last. It is optional if one is a
    /// retraction.
    fn one_of(&self, changes: &[usize], origin: &Origin) -> Option<Line> {
        let mut lines =
            Vec::from_iter(changes.iter().filter(|at| self.adds(**at)).map(|at| self.line(*at)));
        let can_be_deleted = lines.len() < changes.len();
        let line = if lines.len() > 1 { Line::merged(&lines, origin) } else { lines.pop()? };
        Some(if can_be_deleted { line.with_uncertainty(origin) } else { line })
    }

    /// Returns the row after the changes of a key. The last change of any partition can win.
    fn newest(&self, changes: &[usize]) -> Option<Line> {
        if changes.iter().any(|at| self.is_in_gap(*at)) {
            return Some(self.one_of(changes, &self.gap())?.with_uncertainty(&self.gap()));
        }
        let last = BTreeMap::from_iter(changes.iter().map(|at| (self.arrival(*at).lane, *at)));
        let mut line = self.one_of(&Vec::from_iter(last.into_values()), &self.race())?;
        // An upsert that changes nothing need not be passed on.
        let mut relevant = (0..line.cells.len()).filter(|at| !self.table.irrelevant.contains(at));
        if let [.., a, b] = changes
            && relevant.all(|at| self.changes[*a].row[at] == self.changes[*b].row[at])
        {
            line.arrival = None;
        }
        Some(line)
    }

    /// Returns for each change that adds a row the change that retracts it. A retraction without
    /// its row means the row of its primary key, if there is one.
    fn retractions(&self) -> Vec<Option<usize>> {
        let mut ends = vec![None; self.changes.len()];
        if self.added().count() == ends.len() {
            return ends;
        }
        let mut unmatched = BTreeSet::new();
        for changes in self.by_columns(&physical_columns(self.table)) {
            unmatched.extend(self.pair_up(&changes, &mut ends));
        }
        if !unmatched.is_empty() && !self.table.key.is_empty() {
            for mut changes in self.by_key() {
                changes
                    .retain(|at| unmatched.contains(at) || self.adds(*at) && ends[*at].is_none());
                self.pair_up(&changes, &mut ends);
            }
        }
        ends
    }

    /// Pairs each retraction among `changes` with a row, and records it in `ends`. Returns the
    /// retractions that find no row.
    fn pair_up(&self, changes: &[usize], ends: &mut [Option<usize>]) -> Vec<usize> {
        let (mut live, mut unmatched) = (Vec::<usize>::new(), Vec::<usize>::new());
        for &at in changes {
            if self.adds(at) {
                // A retraction that is listed earlier is not earlier if it is in another partition.
                let can_follow = |other: &usize| self.arrival(*other).lane != self.arrival(at).lane;
                match unmatched.iter().position(can_follow) {
                    Some(retraction) => ends[at] = Some(unmatched.remove(retraction)),
                    None => live.push(at),
                }
                continue;
            }
            let is_equal = |other: &usize| self.look_equal(*other, at);
            match live.iter().rposition(is_equal).or(live.len().checked_sub(1)) {
                Some(copy) => ends[live.remove(copy)] = Some(at),
                None => unmatched.push(at),
            }
        }
        unmatched
    }

    /// Returns the versions of a key. Of changes with the same time, the newest counts.
    fn versions(&self, changes: &[usize]) -> Vec<Line> {
        let time = self.table.columns.iter().position(|column| column.role == Role::Rowtime);
        let time = time.expect("a versioned table has an event time");
        let mut by_time = BTreeMap::<i64, Vec<usize>>::new();
        // A normalized delete has the time of the row that it deletes.
        let is_normalized =
            self.context.insert.is_some_and(|insert| insert.must_normalize(self.table));
        let lane = |at: &usize| self.arrival(*at).lane;
        let can_race = is_normalized
            && !changes.iter().all(|at| self.adds(*at))
            && changes.iter().any(|at| lane(at) != lane(&changes[0]));
        let mut timed = changes[0];
        for at in changes.iter().filter(|at| self.changes[**at].kind != RowKind::UpdateBefore) {
            if self.adds(*at) || !is_normalized {
                timed = *at;
            }
            let since = &self.line(timed).cells[time];
            let gap = self.uncertain.contains(at).then(|| self.gap());
            let gap = gap.or_else(|| can_race.then(|| self.race()));
            // Without a known time or order, any version can be valid at any time.
            if let Some(origin) = since.origin().or(gap.as_ref()) {
                let line = self.one_of(changes, origin);
                return Vec::from_iter(
                    line.map(|line| line.with_uncertainty(origin).valid(i64::MIN..FOREVER)),
                );
            }
            by_time.entry(since.as_int().unwrap_or(FOREVER)).or_default().push(*at);
        }
        let ends = by_time.keys().skip(1).chain([&FOREVER]);
        let intervals = by_time.iter().zip(ends);
        intervals
            .filter_map(|((from, changes), until)| Some(self.newest(changes)?.valid(*from..*until)))
            .collect()
    }

    /// Returns the rows that a look-up can find, if it is unknown when it happens.
    pub(super) fn looked_up(&self) -> Grid {
        let origin = &OpenCause::ChangingLookup.at(self.location);
        let is_static = self.table.initial.as_ref().is_some_and(|initial| initial.is_static);
        let of_key = |mut changes: Vec<usize>| {
            let is_initial = self.table.initial.is_some()
                && self.changes[changes[0]].kind == RowKind::Insert
                && changes.iter().all(|at| self.arrival(*at).lane == self.arrival(changes[0]).lane);
            changes.retain(|at| self.changes[*at].kind != RowKind::UpdateBefore);
            let line = self.one_of(&changes, origin)?;
            Some(if is_initial { line } else { line.with_uncertainty(origin) })
        };
        self.grid(match self.table.key.is_empty() {
            _ if is_static => self.added().map(|at| self.line(at)).collect(),
            true => self.optional_lines(origin),
            false => self.by_key().into_iter().filter_map(of_key).collect(),
        })
    }

    /// Returns all rows with the steps in which look-ups find them, if these are known.
    pub(super) fn by_step(&self) -> Option<Grid> {
        let steps = self.changes.iter().map(|change| change.step).collect::<Option<Vec<_>>>();
        let steps = steps.filter(|_| self.table.initial.is_none())?;
        let mut ends = vec![None; steps.len()];
        if self.table.key.is_empty() {
            ends = self.retractions();
        } else {
            for pair in self.by_key().iter().flat_map(|changes| changes.windows(2)) {
                ends[pair[0]] = Some(pair[1]);
            }
        }
        let step = |at: usize| steps[at] as i64;
        let line = |at| self.line(at).valid(step(at)..ends[at].map_or(FOREVER, step));
        Some(self.grid(self.added().map(line).collect()))
    }
}
