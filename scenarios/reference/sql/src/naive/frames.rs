//! Evaluates one `OVER` call in one partition, allowing for tied and optional rows.
//!
//! Part of the reference evaluator. A `Line` is an expected row that is either *certain* or
//! optional, and whose cells are *open* if they allow several values. A `Block` is a run of sorted
//! lines whose order among themselves is unknown. They are *peers* if their sort keys are certainly
//! equal.

use std::ops::Range;

use stormglass_sql_functions::aggregate::Aggregate;

use super::fold::{Aggregator, Fold};
use super::order::{Block, SortedLines};
use crate::cell::{Cell, MAX_CHOICES, Origin};
use crate::line::{Line, Truth};

/// Maximum number of optional lines in a partition whose frames are told apart. Each can be in all
/// later frames, which takes quadratic time.
const MAX_OPTIONAL: usize = 1_000;

/// The part of a frame before the current row; `None` is unbounded.
#[derive(Clone, Copy)]
pub(super) enum Extent {
    Rows(Option<usize>),
    /// In milliseconds. The frame includes the peers of the row.
    Range(Option<i64>),
}

pub(super) struct Frames<'a> {
    pub(super) sorted: &'a SortedLines,
    pub(super) aggregator: &'a Aggregator,
    pub(super) extent: Extent,
    /// The first sort column.
    pub(super) time: usize,
    /// Whether tied lines are known to keep their order.
    pub(super) keeps_ties: bool,
}

impl<'a> Frames<'a> {
    /// Returns the result for each line.
    pub(super) fn results(&self) -> Vec<Cell> {
        let SortedLines { lines, blocks, origin, .. } = self.sorted;
        if lines.len() - self.certain_in(0..lines.len()) > MAX_OPTIONAL {
            return self.of_any_frame(origin);
        }
        let single = |at: usize| Block { range: at..at + 1, are_peers: true };
        let singles = self.keeps_ties.then(|| Vec::from_iter((0..lines.len()).map(single)));
        let by_position = singles.as_ref().unwrap_or(blocks);
        match (self.aggregator.call.function, self.extent) {
            (Aggregate::Rank | Aggregate::DenseRank, _) => self.ranks(),
            (Aggregate::Lag(0), _) => lines.iter().map(|line| self.argument(line)).collect(),
            (Aggregate::Lag(offset), _) => (0..by_position.len())
                .flat_map(|at| self.lags(&by_position[..at], &by_position[at], offset))
                .collect(),
            (_, Extent::Rows(_)) => self.aggregates(by_position),
            (_, Extent::Range(_)) => self.aggregates(blocks),
        }
    }

    /// Returns results that hold wherever a line is, and whichever lines precede it.
    pub(super) fn of_any_frame(&self, origin: &Origin) -> Vec<Cell> {
        let lines = &self.sorted.lines;
        let result = match self.aggregator.call.function {
            Aggregate::Rank | Aggregate::DenseRank => Cell::between(1, lines.len() as i64, origin),
            Aggregate::Lag(_) => {
                let values =
                    lines.iter().flat_map(|line| [self.argument(line), self.default(line)]);
                Cell::union(&Vec::from_iter(values), origin)
            }
            _ => self.aggregator.of_any_subset(lines, origin),
        };
        vec![result; lines.len()]
    }

    fn argument(&self, line: &Line) -> Cell {
        self.aggregator.argument.eval(&line.cells)
    }

    fn default(&self, line: &Line) -> Cell {
        self.aggregator.default.eval(&line.cells)
    }

    fn certain_in(&self, range: Range<usize>) -> usize {
        self.sorted.certain_before[range.end] - self.sorted.certain_before[range.start]
    }

    /// Returns the range of `RANK` or `DENSE_RANK` for each line. The lower bound counts only
    /// certain lines.
    fn ranks(&self) -> Vec<Cell> {
        let is_dense = self.aggregator.call.function == Aggregate::DenseRank;
        let (mut results, mut least, mut most) = (Vec::new(), 1, 0);
        for Block { range, are_peers } in &self.sorted.blocks {
            let (certain, keys) =
                (self.certain_in(range.clone()), if *are_peers { 1 } else { range.len() });
            results.resize(
                range.end,
                Cell::between(least as i64, (most + keys) as i64, &self.sorted.origin),
            );
            least += if is_dense { certain.min(1) } else { certain };
            most += if is_dense { keys } else { range.len() };
        }
        results
    }

    /// Returns the `earlier` blocks with a line that can be at most `rows` before a line of
    /// `current`.
    fn within_rows<'b>(&self, earlier: &'b [Block], current: &Block, rows: usize) -> &'b [Block] {
        &earlier[earlier.partition_point(|block| {
            self.certain_in(block.range.end..current.range.start) >= rows
        })..]
    }

    /// Returns the result of `LAG` for each line of `current`: any line that can be `offset` rows
    /// before it, or the default.
    fn lags(&self, earlier: &[Block], current: &Block, offset: usize) -> Vec<Cell> {
        let near = self.within_rows(earlier, current, offset).iter().chain([current]);
        let far_enough = near.filter(|block| current.range.end - block.range.start > offset);
        let lines = far_enough.flat_map(|block| &self.sorted.lines[block.range.clone()]);
        let mut values = Vec::from_iter(lines.map(|line| self.argument(line)));
        if self.certain_in(0..current.range.start) < offset {
            values.extend(
                self.sorted.lines[current.range.clone()].iter().map(|line| self.default(line)),
            );
        }
        vec![Cell::union(&values, &self.sorted.origin); current.range.len()]
    }

    fn maybe(&self) -> Truth {
        Truth::Maybe(self.sorted.origin.clone())
    }

    /// Adds the lines of a block, as far as they are in the frame.
    fn add(&self, fold: &mut Fold<'_>, block: &Block, is_inside: &Truth) {
        for at in block.range.clone() {
            let line = &self.sorted.lines[at];
            let rank = if self.keeps_ties { at } else { block.range.start };
            fold.add(line, line.exists().and(is_inside.clone()), rank);
        }
    }

    /// Returns the aggregate over the frame of each line. An unbounded frame keeps one fold across
    /// all blocks, and a bounded one starts a new fold for each.
    fn aggregates(&self, blocks: &[Block]) -> Vec<Cell> {
        let lines = &self.sorted.lines;
        let times =
            lines.iter().map(|line| line.cells[self.time].as_int()).collect::<Option<Vec<_>>>();
        let (mut results, mut fold) = (Vec::new(), self.aggregator.start());
        for (index, current) in blocks.iter().enumerate() {
            // Whether the block is in the frames of the next one, if `fold` is not started again.
            let mut stays = Truth::Yes;
            match (self.extent, &times) {
                (Extent::Rows(None) | Extent::Range(None), _) => {}
                (Extent::Range(Some(_)), None) => stays = self.maybe(),
                (Extent::Range(Some(length)), Some(times)) => {
                    let is_old = |block: &Block| {
                        (times[current.range.start] - times[block.range.start]).abs() > length
                    };
                    fold = self.aggregator.start();
                    for block in &blocks[blocks[..index].partition_point(is_old)..index] {
                        self.add(&mut fold, block, &Truth::Yes);
                    }
                }
                (Extent::Rows(Some(rows)), _) => {
                    fold = self.preceding_rows(&blocks[..index], current, rows)
                }
            }
            // If all lines of the block are certain and have the same frame, one result serves them
            // all.
            let is_whole = current.range.len() == 1
                || current.are_peers && matches!(self.extent, Extent::Range(_));
            let is_shared = is_whole
                && stays == Truth::Yes
                && self.certain_in(current.range.clone()) == current.range.len();
            if !is_shared {
                results.extend(self.of_each_line(&fold, current));
            }
            self.add(&mut fold, current, &stays);
            if is_shared {
                results.resize(current.range.end, fold.result());
            }
        }
        results
    }

    /// Returns a fold over the earlier lines that can be in a `ROWS` frame of `current`.
    fn preceding_rows(&self, earlier: &[Block], current: &Block, rows: usize) -> Fold<'a> {
        let mut fold = self.aggregator.start();
        for block in self.within_rows(earlier, current, rows) {
            let is_inside = current.range.end - 1 - block.range.start <= rows;
            self.add(&mut fold, block, &if is_inside { Truth::Yes } else { self.maybe() });
        }
        fold
    }

    /// Returns the results of a block whose lines can have different frames.
    fn of_each_line(&self, before: &Fold<'_>, block: &Block) -> Vec<Cell> {
        let has_peers = block.are_peers && matches!(self.extent, Extent::Range(_));
        let is_inside = if has_peers { Truth::Yes } else { self.maybe() };
        let result = |current: Option<usize>| {
            let mut fold = before.clone();
            for index in block.range.clone() {
                let line = &self.sorted.lines[index];
                let exists = if Some(index) == current {
                    Truth::Yes
                } else {
                    line.exists().and(is_inside.clone())
                };
                fold.add(line, exists, block.range.start);
            }
            fold.result()
        };
        match block.range.len() {
            ..=MAX_CHOICES => block.range.clone().map(Some).map(result).collect(),
            count => vec![result(None); count],
        }
    }
}
