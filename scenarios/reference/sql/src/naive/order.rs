//! Sorts expected rows (*lines*) as far as the query determines their order. Tied rows form blocks.
//!
//! Part of the reference evaluator. A line is *certain* or optional, and a cell is *open* if it
//! allows several values, so a sort key can be a range. The order of arrival is known only within a
//! *lane*, such as a Kafka partition.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::{SortKey, TextRange};

use super::context::Context;
use super::grid::Grid;
use crate::cell::{Cell, MAX_CHOICES, OpenCause, Origin, Pick};
use crate::line::Line;

/// Maximum size of a tie whose rows are told apart. In a larger one each cell is chosen by itself.
const MAX_PICKED: usize = 16;

#[derive(Clone, Copy, Debug)]
pub(super) struct SortColumn {
    pub(super) column: usize,
    ty: SqlType,
    descending: bool,
    nulls_first: bool,
    /// Whether the column is a processing time.
    pub(super) is_arrival: bool,
}

/// Lines that can be in any order among themselves. All lines of earlier blocks precede them.
#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) range: Range<usize>,
    /// Whether the lines are certainly equal in all sort keys.
    pub(super) are_peers: bool,
}

impl SortColumn {
    pub(super) fn ascending(column: usize, ty: SqlType) -> SortColumn {
        SortColumn { column, ty, descending: false, nulls_first: true, is_arrival: false }
    }

    pub(super) fn new(grid: &Grid, column: usize, key: &SortKey) -> SortColumn {
        let SortKey { descending, nulls_first, .. } = *key;
        let is_arrival =
            grid.column(column).role == Role::Proctime || key.expr.is_call_of("PROCTIME");
        SortColumn { column, ty: grid.column(column).ty, descending, nulls_first, is_arrival }
    }

    fn compare(&self, a: &Value, b: &Value) -> Ordering {
        let is_last = |value: &Value| (*value == Value::Null) != self.nulls_first;
        let (low, high) = if self.descending { (b, a) } else { (a, b) };
        is_last(a).cmp(&is_last(b)).then_with(|| cast::compare(low, high, self.ty))
    }

    /// Returns the first and the last value that the key of a line can have, if they are known.
    fn span(&self, line: &Line) -> Option<[Value; 2]> {
        let cell = &line.cells[self.column];
        if self.is_arrival {
            return Some([i64::from(line.arrival?.number); 2].map(Value::Int));
        } else if let Some(value) = cell.exact() {
            return Some([value.clone(), value.clone()]);
        }
        let mut span = cell.bounds()?.map(Value::clone);
        if self.descending {
            span.reverse();
        }
        if cell.is_nullable() {
            span[usize::from(!self.nulls_first)] = Value::Null;
        }
        Some(span)
    }

    /// Sorts lines by this column, and returns their blocks.
    pub(super) fn split(&self, lines: &mut [Line]) -> Vec<Block> {
        let lane = |line: &Line| line.arrival.map(|arrival| arrival.lane);
        let can_race = self.is_arrival && lines.iter().any(|line| lane(line) != lane(&lines[0]));
        let spans = lines.iter().map(|line| self.span(line)).collect::<Option<Vec<_>>>();
        let Some(spans) = spans.filter(|_| !can_race) else {
            return vec![Block { range: 0..lines.len(), are_peers: false }];
        };
        let mut sorted = Vec::from_iter(spans.iter().zip(lines.iter_mut().map(std::mem::take)));
        sorted.sort_by(|([a, _], _), ([b, _], _)| self.compare(a, b));
        // Lines whose key ranges overlap share a block. `reach` is the furthest end of a range in
        // the current block.
        let (mut blocks, mut reach) = (Vec::<Block>::new(), &Value::Null);
        for (index, ([first, last], line)) in sorted.into_iter().enumerate() {
            lines[index] = line;
            let are_peers = first == last && !self.is_arrival;
            if let Some(block) = blocks.last_mut()
                && self.compare(first, reach).is_le()
            {
                block.range.end += 1;
                block.are_peers &= are_peers;
                reach = std::cmp::max_by(reach, last, |a, b| self.compare(a, b));
            } else {
                blocks.push(Block { range: index..index + 1, are_peers });
                reach = last;
            }
        }
        blocks
    }
}

pub(super) struct SortedLines {
    pub(super) lines: Vec<Line>,
    pub(super) blocks: Vec<Block>,
    /// For each index up to the number of lines: the number of certain lines before it.
    pub(super) certain_before: Vec<usize>,
    /// The reason why the position of a line can be open.
    pub(super) origin: Origin,
    first_key: Option<SortColumn>,
}

/// Sorts a block by the first key, and each resulting block of peers by the later keys. Appends the
/// final blocks.
fn sort(lines: &mut [Line], block: Block, keys: &[SortColumn], blocks: &mut Vec<Block>) {
    let can_split = block.are_peers && block.range.len() > 1;
    let Some((key, later_keys)) = keys.split_first().filter(|_| can_split) else {
        if !block.range.is_empty() {
            blocks.push(block);
        }
        return;
    };
    let offset = block.range.start;
    for Block { range, are_peers } in key.split(&mut lines[block.range]) {
        let range = offset + range.start..offset + range.end;
        sort(lines, Block { range, are_peers }, later_keys, blocks);
    }
}

impl SortedLines {
    pub(super) fn new(mut lines: Vec<Line>, keys: &[SortColumn], location: &TextRange) -> Self {
        let (whole, mut blocks) = (Block { range: 0..lines.len(), are_peers: true }, Vec::new());
        sort(&mut lines, whole, keys, &mut blocks);
        let mut certain_before = vec![0];
        for (at, line) in lines.iter().enumerate() {
            certain_before.push(certain_before[at] + usize::from(line.is_certain()));
        }
        let origin = if keys.iter().any(|key| key.is_arrival) {
            OpenCause::ProcessingTime.at(location)
        } else {
            let columns = Vec::from_iter(keys.iter().map(|key| key.column));
            let open =
                lines.iter().map(|line| line.origin_at(&columns).max(line.uncertainty.as_ref()));
            // An earlier tie stays the origin: this order may have none of its own.
            let earlier = open.flatten().max().filter(|origin| origin.cause >= OpenCause::Tie);
            earlier.cloned().unwrap_or_else(|| OpenCause::Tie.at(location))
        };
        SortedLines { lines, blocks, certain_before, origin, first_key: keys.first().copied() }
    }

    /// Returns the indexes of the lines that can be at a position, which counts from 0.
    fn candidates(&self, position: usize) -> Range<usize> {
        let first = self.blocks.partition_point(|block| block.range.end <= position);
        let end =
            self.blocks.partition_point(|block| self.certain_before[block.range.start] <= position);
        let range = self.blocks[first].range.start..self.blocks[end - 1].range.end;
        // Far positions among many optional lines share their candidates, to keep the work linear.
        let is_costly = end - first > 1 && range.len().min(position) > MAX_CHOICES;
        if is_costly { 0..self.lines.len() } else { range }
    }

    /// Returns the lines that can be the first by processing time: the first of each partition.
    fn first_arrivals(&self) -> Option<Vec<&Line>> {
        let key = self.first_key.filter(|key| key.is_arrival)?;
        let arrivals = self.lines.iter().map(|line| line.arrival).collect::<Option<Vec<_>>>()?;
        let place = |number: u32| if key.descending { u32::MAX - number } else { number };
        let mut firsts = BTreeMap::new();
        for (arrival, line) in arrivals.iter().zip(&self.lines) {
            let first = firsts.entry(arrival.lane).or_insert(u32::MAX);
            if line.is_certain() {
                *first = place(arrival.number).min(*first);
            }
        }
        let pairs = arrivals.iter().zip(&self.lines);
        let leading = pairs.filter(|(arrival, _)| place(arrival.number) <= firsts[&arrival.lane]);
        Some(leading.map(|(_, line)| line).collect())
    }
}

impl Context<'_> {
    /// Returns one line for each of the first `count` positions, merged from all lines that can be
    /// at that position. A tie thus leaves the number of rows exact, and also the cells in which
    /// the tied rows agree.
    pub(super) fn positions(&self, mut sorted: SortedLines, count: usize) -> Vec<Line> {
        let (total, origin) = (sorted.lines.len(), &sorted.origin);
        let certain = sorted.certain_before[total];
        if self.is_static() || sorted.blocks.len() == total && certain == total {
            sorted.lines.truncate(count);
            return sorted.lines;
        }
        let (mut lines, mut shared, mut tie) = (Vec::new(), BTreeMap::new(), 0);
        for position in 0..total.min(count) {
            let Range { start, end } = sorted.candidates(position);
            let candidates = &sorted.lines[start..end];
            if position == start || certain < total {
                tie = self.database.next_tie();
            }
            let line = match (position == 0).then(|| sorted.first_arrivals()).flatten() {
                Some(firsts) => one_of(&firsts, self.database.next_tie(), position, origin),
                None if candidates.len() <= MAX_PICKED => {
                    one_of(&Vec::from_iter(candidates), tie, position, origin)
                }
                None => {
                    let merge = || Line::merged(candidates, origin);
                    shared.entry([start, end]).or_insert_with(merge).clone()
                }
            };
            lines.push(if position < certain { line } else { line.with_uncertainty(origin) });
        }
        lines
    }
}

/// Like [`Line::merged`], but the cells remember that they come from the same row.
fn one_of(lines: &[&Line], tie: u64, position: usize, origin: &Origin) -> Line {
    if lines.len() == 1 || lines.len() > MAX_PICKED {
        return Line::merged(lines.iter().copied(), origin);
    }
    let column = |at: usize| {
        let cells = || lines.iter().map(|line| &line.cells[at]);
        match cells().map(|cell| cell.exact().cloned()).collect() {
            Some(by_row) => Cell::picked(Pick { tie, position, by_row }, origin),
            None => Cell::union(cells(), origin),
        }
    };
    Line::new((0..lines[0].cells.len()).map(column).collect())
}
