//! An index that finds the right rows of a join that match a left row, without trying all pairs.
//!
//! Equalities and time comparisons only narrow the search. The full condition decides each match.
//!
//! Part of the reference evaluator. A `Line` is an expected row that is either *certain* or
//! optional, and whose cells are *open* if they allow several values. Right lines are put into a
//! bucket for each key that they can have, and sorted by time within it.

use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_sql_functions::expression::{EQUAL, Expression, Node, Operation};
use stormglass_sql_syntax::TextRange;

use super::context::Context;
use super::formula::{Formula, all_hold, eval_all};
use crate::cell::{Cell, combinations};
use crate::line::{Line, Truth};

pub(super) struct JoinIndex<'a> {
    right: &'a [Line],
    /// Over the columns of both sides.
    pub(super) conditions: Vec<Formula>,
    left_key: Vec<Formula>,
    limits: Vec<Limit>,
    buckets: BTreeMap<Vec<Value>, Bucket>,
    /// The lines that can have too many keys to list them.
    unkeyed: Vec<usize>,
}

/// A comparison of a time of the right side with one of the left.
struct Limit {
    left: Formula,
    /// Whether the right time has to be the lower one.
    is_upper: bool,
    /// Per right line: the time with which it passes most easily.
    times: Vec<i64>,
}

#[derive(Default)]
struct Bucket {
    lines: Vec<usize>,
    /// The limits by whose times the lines are sorted.
    limits: Vec<usize>,
}

pub(super) struct Partner {
    /// Index among the right lines.
    pub(super) at: usize,
    /// Whether the conditions hold; never `No`.
    pub(super) matches: Truth,
}

/// A comparison between the sides. Each operand is over the columns of its own side.
struct SideComparison {
    left: Expression,
    right: Expression,
    /// The results for a left operand that is less, equal and greater.
    results: [bool; 3],
}

/// Recognizes a comparison of a left with a right operand. The first `width` columns are the left
/// ones.
fn side_comparison(condition: &Expression, width: usize) -> Option<SideComparison> {
    let Node::Call(operation, args) = &condition.node else { return None };
    if let (Operation::Not, Node::Call(Operation::IsDistinct, both)) =
        (operation, &args.first()?.node)
    {
        return side_comparison(&Expression::predicate(EQUAL, both.clone()), width);
    }
    let Operation::Compare(mut results) = *operation else { return None };
    let (mut left, mut right) = (&args[0], &args[1]);
    if left.reads_column(&|column| column >= width) {
        (left, right) = (right, left);
        results.reverse();
    }
    if left.reads_column(&|column| column >= width)
        || right.reads_column(&|column| column < width)
        || left.ty.is_nested()
    {
        return None;
    }
    Some(SideComparison {
        left: left.clone(),
        right: right.remap_columns(&|column| column - width),
        results,
    })
}

fn time_bounds(cell: &Cell) -> [i64; 2] {
    let bounds = cell.bounds().and_then(|[low, high]| Some([low.as_int()?, high.as_int()?]));
    bounds.unwrap_or([i64::MIN, i64::MAX])
}

impl Context<'_> {
    /// Builds the index over `right`. In the conditions, the right columns follow `width` left
    /// ones.
    pub(super) fn join_index<'l>(
        &self,
        right: &'l [Line],
        conditions: &[Expression],
        width: usize,
        location: &TextRange,
    ) -> JoinIndex<'l> {
        let (mut left_key, mut right_key, mut limits) = (Vec::new(), Vec::new(), Vec::new());
        for comparison in
            conditions.iter().filter_map(|condition| side_comparison(condition, width))
        {
            let left = self.formula(&comparison.left, location);
            let value = self.formula(&comparison.right, location);
            let [if_less, _, if_greater] = comparison.results;
            // An equality becomes part of the key, and an inequality of times becomes a limit.
            if !if_less && !if_greater {
                left_key.push(left);
                right_key.push(value);
            } else if if_less != if_greater && left.ty().is_timestamp() {
                let time =
                    |line: &Line| time_bounds(&value.eval(&line.cells))[usize::from(if_less)];
                limits.push(Limit {
                    left,
                    is_upper: if_greater,
                    times: right.iter().map(time).collect(),
                });
            }
        }
        let (buckets, unkeyed) = Default::default();
        let conditions = self.formulas(conditions, location);
        let mut index = JoinIndex { right, conditions, left_key, limits, buckets, unkeyed };
        index.fill(&right_key);
        index
    }
}

impl JoinIndex<'_> {
    fn fill(&mut self, key: &[Formula]) {
        for (index, line) in self.right.iter().enumerate() {
            match combinations(&eval_all(key, &line.cells)) {
                Some(keys) => keys
                    .into_iter()
                    .for_each(|key| self.buckets.entry(key).or_default().lines.push(index)),
                None => self.unkeyed.push(index),
            }
        }
        let Some(first) = self.limits.first() else { return };
        for Bucket { lines, limits } in self.buckets.values_mut() {
            lines.sort_by_key(|index| first.times[*index]);
            let is_sorted =
                |limit: &usize| lines.is_sorted_by_key(|index| self.limits[*limit].times[*index]);
            limits.extend((0..self.limits.len()).filter(is_sorted));
        }
    }

    /// Narrows a bucket by binary search to the lines whose times can match the left row.
    fn within_limits<'b>(&self, bucket: &'b Bucket, left: &[Cell]) -> &'b [usize] {
        bucket.limits.iter().map(|at| &self.limits[*at]).fold(&bucket.lines, |lines, limit| {
            let [low, high] = time_bounds(&limit.left.eval(left));
            match limit.is_upper {
                true => &lines[..lines.partition_point(|at| limit.times[*at] <= high)],
                false => &lines[lines.partition_point(|at| limit.times[*at] < low)..],
            }
        })
    }

    fn candidates(&self, left: &[Cell]) -> Vec<usize> {
        let Some(keys) = combinations(&eval_all(&self.left_key, left)) else {
            return (0..self.right.len()).collect();
        };
        let mut candidates = self.unkeyed.clone();
        for bucket in keys.iter().filter_map(|key| self.buckets.get(key)) {
            candidates.extend(self.within_limits(bucket, left));
        }
        candidates.sort_unstable();
        candidates.dedup();
        candidates
    }

    pub(super) fn partners(&self, left: &[Cell]) -> Vec<Partner> {
        let mut both = left.to_vec();
        let partner = |at: usize| {
            both.truncate(left.len());
            both.extend_from_slice(&self.right[at].cells);
            let matches = all_hold(&self.conditions, &both);
            (matches != Truth::No).then_some(Partner { at, matches })
        };
        self.candidates(left).into_iter().filter_map(partner).collect()
    }

    /// Returns the lines of partners. A line is optional if it is not certain to match.
    pub(super) fn lines(&self, partners: Vec<Partner>) -> Vec<Line> {
        let line = |Partner { at, matches }| self.right[at].clone().provided(matches);
        partners.into_iter().filter_map(line).collect()
    }
}
