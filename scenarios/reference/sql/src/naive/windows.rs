//! Evaluates the window functions `TUMBLE`, `HOP`, `CUMULATE` and `SESSION`.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. A line of a
//! window that the watermark may not have closed is optional.

use std::collections::BTreeMap;
use std::ops::Range;

use stormglass_api::value::Value;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::datetime::zone::{Zone, window_deadline};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::{TableRef, TextRange, WindowCall};

use super::context::{Context, Evaluated, Moment, can_wait, check_size};
use super::grid::Grid;
use super::names::constant;
use super::partitions::{Part, partition};
use crate::cell::{Cell, NULL, OpenCause, Origin, Possible};
use crate::line::Line;

/// Evaluates the input of an operator again, in another context.
pub(super) type Reevaluate<'a> = &'a dyn Fn(&Context<'_>) -> Evaluated<Grid>;

/// Windows whose bounds do not depend on the rows. Lengths are in milliseconds.
#[derive(Clone)]
pub(super) struct FixedWindows {
    size: i64,
    step: i64,
    offset: i64,
    is_cumulative: bool,
    zone: Option<Zone>,
    time: usize,
    /// The columns with the start, the end and the time of a window.
    pub(super) columns: Range<usize>,
    location: TextRange,
    closing: Closing,
}

/// Decides which windows have certainly closed.
#[derive(Clone)]
struct Closing {
    watermark: Option<i64>,
    zone: Option<Zone>,
    origin: Origin,
}

impl Closing {
    fn uncertain_if_open(&self, line: Line, end: &Cell) -> Line {
        let due = end.latest_time().map(|end| window_deadline(end, self.zone));
        if can_wait(due, self.watermark) { line.with_uncertainty(&self.origin) } else { line }
    }
}

/// A grid whose lines may still have to be copied into their windows. An aggregate needs no copies.
pub(super) struct Windowed {
    pub(super) grid: Grid,
    /// If present, its columns are null so far, or missing at the end of the lines.
    pub(super) pending: Option<FixedWindows>,
}

impl From<Grid> for Windowed {
    fn from(grid: Grid) -> Windowed {
        Windowed { grid, pending: None }
    }
}

impl Windowed {
    pub(super) fn expand(&mut self) -> Evaluated<()> {
        let Some(windows) = self.pending.take() else { return Ok(()) };
        for line in std::mem::take(&mut self.grid.lines) {
            self.grid.lines.extend(windows.copies(&line));
            check_size(self.grid.lines.len(), &windows.location)?;
        }
        Ok(())
    }

    pub(super) fn expanded(mut self) -> Evaluated<Grid> {
        self.expand().map(|()| self.grid)
    }
}

impl FixedWindows {
    pub(super) fn local_time(&self, line: &Line) -> Option<i64> {
        self.to_local(line.cells[self.time].exact()?)
    }

    fn to_local(&self, time: &Value) -> Option<i64> {
        let time = time.as_int()?;
        Some(self.zone.map_or(time, |zone| zone.to_local(time)))
    }

    /// Returns the start and the end of the windows around a local time, the latest first.
    fn around(&self, time: i64) -> impl Iterator<Item = [i64; 2]> {
        let FixedWindows { size, step, offset, is_cumulative, .. } = *self;
        let floor = time - (time - offset).rem_euclid(if is_cumulative { size } else { step });
        let window = move |number: i64| {
            let end = floor + size - number * step;
            [if is_cumulative { floor } else { end - size }, end]
        };
        (0..).map(window).take_while(move |[_, end]| time < *end)
    }

    fn cells(&self, [start, end]: [i64; 2]) -> [Cell; 3] {
        let last = self.zone.map_or(end - 1, |zone| zone.to_instant(end - 1));
        [start, end, last].map(|time| Cell::Exact(time.into()))
    }

    pub(super) fn uncertain_if_open(&self, line: Line, [_, end, _]: &[Cell; 3]) -> Line {
        self.closing.uncertain_if_open(line, end)
    }

    /// Returns a copy of a line for each of its windows, with the columns of that window.
    fn copies(&self, line: &Line) -> Vec<Line> {
        let copy = |window: [Cell; 3]| {
            let mut copy = line.clone();
            copy.cells.resize(line.cells.len().max(self.columns.end), NULL);
            copy.cells[self.columns.clone()].clone_from_slice(&window);
            self.uncertain_if_open(copy, &window)
        };
        let at_time = |time: &Value| {
            let windows = self.to_local(time).into_iter().flat_map(|time| self.around(time));
            Vec::from_iter(windows.map(|window| copy(self.cells(window))))
        };
        let time = &line.cells[self.time];
        let Some(origin) = time.origin() else { return at_time(&time.example()) };
        match time.choices() {
            Some(times) => Line::of_any_list(&Vec::from_iter(times.iter().map(at_time)), origin),
            None => {
                // A processing-time window may not have closed when the job ends.
                let count = (self.size as usize).div_ceil(self.step as usize);
                vec![copy(any_window(origin)).with_uncertainty(origin); count]
            }
        }
    }

    /// Sorts lines with exact times. Returns the cells of each window with the range of its lines.
    pub(super) fn ranges(&self, lines: &mut [Line]) -> Vec<([Cell; 3], Range<usize>)> {
        let time_of = |line: &Line| self.local_time(line).expect("the time is exact");
        lines.sort_by_cached_key(time_of);
        let times = Vec::from_iter(lines.iter().map(time_of));
        let mut windows = Vec::<[i64; 2]>::new();
        // The times before this one have no further window.
        let mut next_step = i64::MIN;
        for time in &times {
            if *time < next_step {
                continue;
            }
            let unit = if self.is_cumulative { self.size } else { self.step };
            next_step = (time - (time - self.offset).rem_euclid(unit)).saturating_add(unit);
            // An earlier line in one of these windows is in the remaining ones, too.
            let (known, latest) = (windows.len(), windows.last().copied());
            windows.extend(self.around(*time).take_while(|window| Some(*window) > latest));
            windows[known..].reverse();
        }
        let index = |bound: i64| times.partition_point(|time| *time < bound);
        windows
            .into_iter()
            .map(|[start, end]| (self.cells([start, end]), index(start)..index(end)))
            .collect()
    }
}

/// Returns the start, end and time of an unknown window.
fn any_window(origin: &Origin) -> [Cell; 3] {
    let bound = Cell::open(Possible::Any, origin);
    [bound.clone(), bound, Cell::any(origin)]
}

/// Returns the lengths of a call by the names of their parameters.
fn lengths(call: &WindowCall) -> Evaluated<BTreeMap<&'static str, i64>> {
    let names: &[&str] = match &*call.name.name.to_ascii_uppercase() {
        "TUMBLE" => &["SIZE", "OFFSET"],
        "HOP" => &["SLIDE", "SIZE", "OFFSET"],
        "CUMULATE" => &["STEP", "SIZE", "OFFSET"],
        _ => &["GAP"],
    };
    let mut lengths = BTreeMap::new();
    for (given, length) in &call.lengths {
        let name = names.iter().find(|name| match given {
            Some(given) => given.name.eq_ignore_ascii_case(name),
            None => !lengths.contains_key(**name),
        });
        lengths.insert(*name.expect("the planner has accepted the call"), constant(length)?);
    }
    Ok(lengths)
}

fn declare_window(grid: &mut Grid, time: usize) {
    let Column { ty, role, .. } = *grid.column(time);
    let local = SqlType::Timestamp(3);
    let ty = if let SqlType::TimestampLtz(_) = ty { SqlType::TimestampLtz(3) } else { local };
    let columns = [
        Column::new("window_start", local).with_role(Role::WindowStart),
        Column::new("window_end", local).with_role(Role::WindowEnd),
        Column::new("window_time", ty).with_role(if role == Role::Rowtime {
            role
        } else {
            Role::Proctime
        }),
    ];
    grid.scope.0.extend(columns.map(|column| (None, column)));
}

impl Context<'_> {
    pub(super) fn window_function(
        &self,
        input: &TableRef,
        call: &WindowCall,
    ) -> Evaluated<Windowed> {
        self.windows(self.source(input)?, call, &|context| context.source(input))
    }

    /// Appends the three columns of a window.
    pub(super) fn windows(
        &self,
        mut grid: Grid,
        call: &WindowCall,
        again: Reevaluate<'_>,
    ) -> Evaluated<Windowed> {
        let (lengths, location) = (lengths(call)?, call.name.location.clone());
        if let Some(gap) = lengths.get("GAP") {
            return self.sessions(grid, call, *gap, again).map(Windowed::from);
        }
        let time = self.column_for(&call.time, &mut grid)?;
        let windows = FixedWindows {
            size: lengths["SIZE"],
            step: *lengths.get("SLIDE").or(lengths.get("STEP")).unwrap_or(&lengths["SIZE"]),
            offset: lengths.get("OFFSET").copied().unwrap_or(0),
            is_cumulative: lengths.contains_key("STEP"),
            zone: self.zone_of(grid.column(time)),
            time,
            columns: grid.width()..grid.width() + 3,
            closing: self.closing(grid.column(time), &location),
            location,
        };
        declare_window(&mut grid, time);
        Ok(Windowed { grid, pending: Some(windows) })
    }

    fn closing(&self, time: &Column, location: &TextRange) -> Closing {
        let origin = OpenCause::InputGap.at(location);
        Closing { watermark: self.database.watermark, zone: self.zone_of(time), origin }
    }

    fn zone_of(&self, time: &Column) -> Option<Zone> {
        self.zone.filter(|_| matches!(time.ty, SqlType::TimestampLtz(_)))
    }

    fn sessions(
        &self,
        mut grid: Grid,
        call: &WindowCall,
        gap: i64,
        again: Reevaluate<'_>,
    ) -> Evaluated<Grid> {
        // As in Flink, a session keeps its bounds when a row is retracted. So all rows that ever
        // existed help to form the sessions, and a temporary column marks the final ones, which are
        // kept.
        let (mut numbers, count) = (0.., grid.lines.len());
        if grid.has_updates && self.moment != Moment::AnyTime {
            grid.lines.extend(again(&Context { moment: Moment::AnyTime, ..*self })?.lines);
        }
        let is_final =
            grid.append(SqlType::Boolean, |_| Cell::Exact((numbers.next() < Some(count)).into()));
        let key = call.partition.iter().map(|key| self.column_for(key, &mut grid));
        let key = key.collect::<Evaluated<Vec<_>>>()?;
        let time = self.column_for(&call.time, &mut grid)?;
        grid.lines.retain(|line| !line.cells[time].is_null());
        let origin = OpenCause::ArrivalOrder.at(&call.name.location);
        let closing = self.closing(grid.column(time), &call.name.location);
        let sessions = Sessions { gap, time, zone: closing.zone, origin, closing };
        for part in partition(std::mem::take(&mut grid.lines), &key) {
            grid.lines.extend(sessions.assign(part));
        }
        grid.lines.retain(|line| line.cells[is_final] == Cell::Exact(true.into()));
        grid.forget_arrivals();
        declare_window(&mut grid, time);
        grid.scope.0.remove(is_final);
        grid.lines.iter_mut().for_each(|line| drop(line.cells.remove(is_final)));
        Ok(grid)
    }
}

struct Sessions {
    closing: Closing,
    gap: i64,
    time: usize,
    zone: Option<Zone>,
    origin: Origin,
}

impl Sessions {
    /// Appends the start, end and time of its session to each line of a partition.
    fn assign(&self, Part { lines, mixed }: Part) -> Vec<Line> {
        if let Some(origin) = lines.iter().filter_map(|line| line.cells[self.time].origin()).max() {
            return lines
                .iter()
                .map(|line| line.extended(&any_window(origin)).with_uncertainty(origin))
                .collect();
        }
        let time = |line: &Line| line.cells[self.time].as_int().unwrap_or_default();
        let mut is_certain = BTreeMap::<i64, bool>::new();
        for line in &lines {
            *is_certain.entry(time(line)).or_default() |= line.is_certain() && mixed.is_none();
        }
        let local = |time: i64| self.zone.map_or(time, |zone| zone.to_local(time));
        let columns = [
            self.edges(is_certain.iter(), &local),
            self.edges(is_certain.iter().rev(), &|last| local(last + self.gap)),
            self.edges(is_certain.iter().rev(), &|last| last + self.gap - 1),
        ];
        let window = |line: &Line| columns.each_ref().map(|edges| edges[&time(line)].clone());
        let in_session = |line: &Line| {
            let window = window(line);
            self.closing.uncertain_if_open(line.extended(&window), &window[1])
        };
        lines.iter().map(in_session).collect()
    }

    /// Finds one edge of the session of each time: the start if `times` ascend, and the end if they
    /// descend. Each time comes with whether a row certainly has it, and `bound` converts the
    /// outermost time of a session to the edge. Rows that are exactly one gap apart share a session
    /// only if it is still open when the second arrives.
    fn edges<'t>(
        &self,
        times: impl Iterator<Item = (&'t i64, &'t bool)>,
        bound: &dyn Fn(i64) -> i64,
    ) -> BTreeMap<i64, Cell> {
        let (mut edges, mut edge) = (BTreeMap::new(), NULL);
        let (mut previous, mut previous_certain) = (None::<i64>, None::<i64>);
        for (&time, &is_certain) in times {
            let new_edge = Cell::Exact(Value::Int(bound(time)));
            if previous.is_none_or(|other| (time - other).abs() > self.gap) {
                edge = new_edge;
            } else if previous_certain.is_none_or(|other| (time - other).abs() >= self.gap) {
                edge = Cell::union([&edge, &new_edge], &self.origin);
            }
            edges.insert(time, edge.clone());
            previous = Some(time);
            previous_certain = previous.filter(|_| is_certain).or(previous_certain);
        }
        edges
    }
}
