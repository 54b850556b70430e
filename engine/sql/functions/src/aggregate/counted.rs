//! Aggregate functions that are computed from the distinct values and their counts.

use stormglass_api::value::Value;

use super::{Aggregate, AggregateCall, BitmapMerge};
use crate::cast;
use crate::scalar::bitmap;

impl AggregateCall {
    /// Returns the result of a function that [counts values](Aggregate::counts_values). The values
    /// may repeat, in any order. An unmatched retraction has a negative count.
    pub fn result_of_counts(&self, counts: &[(&Value, i64)]) -> Value {
        let result = match self.function {
            Aggregate::Bitmap { merge, is_cardinality } => {
                merge_bitmaps(merge, counts).map(|members| match is_cardinality {
                    true => Value::Int(members.len() as i64),
                    false => bitmap::build(members),
                })
            }
            _ => self.percentiles(counts),
        };
        result.unwrap_or(Value::Null)
    }

    /// Computes `PERCENTILE` for one fraction or an array of them. A value is a number, or a row of
    /// a number and its frequency.
    fn percentiles(&self, counts: &[(&Value, i64)]) -> Option<Value> {
        let ty = self.args[0].ty;
        let weighted = counts.iter().filter_map(|(value, copies)| match value.items() {
            [] => Some((cast::to_float(value, ty), i128::from(*copies))),
            [value, Value::Int(frequency @ 1..)] if *value != Value::Null => {
                let weight = i128::from(*copies) * i128::from(*frequency);
                Some((cast::to_float(value, ty.item_type(0)), weight))
            }
            _ => None,
        });
        let sorted = histogram(weighted.collect());
        let at_fraction =
            |fraction: &Value| percentile(&sorted, fraction.as_float()?).map(Value::Float);
        match self.args[1].as_literal()? {
            Value::List(fractions) => {
                fractions.iter().map(at_fraction).collect::<Option<Vec<_>>>().map(cast::list)
            }
            fraction => at_fraction(fraction),
        }
    }
}

/// Sorts numbers, and adds the weights of equal ones. Both zeros are equal, and NaN is last.
fn histogram(mut weighted: Vec<(f64, i128)>) -> Vec<(f64, i128)> {
    for (number, _) in &mut weighted {
        // Adding zero turns -0.0 into 0.0.
        *number = if number.is_nan() { f64::NAN } else { *number + 0.0 };
    }
    weighted.sort_by(|a, b| a.0.total_cmp(&b.0));
    let runs = weighted.chunk_by(|a, b| a.0.total_cmp(&b.0).is_eq());
    let totals = runs.map(|run| (run[0].0, run.iter().map(|(_, weight)| weight).sum::<i128>()));
    totals.filter(|(_, weight)| *weight != 0).collect()
}

/// Interpolates between the two closest ranks. The order of operations gives Flink's rounding.
fn percentile(sorted: &[(f64, i128)], fraction: f64) -> Option<f64> {
    let total: i128 = sorted.iter().map(|(_, weight)| weight).sum();
    if total <= 0 {
        return None;
    }
    let (rank, mut reached) = (fraction * (total - 1) as f64 + 1.0, 0);
    let index = sorted.iter().position(|(_, weight)| {
        reached += weight;
        reached as f64 >= rank.floor()
    })?;
    Some(match reached as f64 >= rank {
        true => sorted[index].0,
        false => (rank.ceil() - rank) * sorted[index].0 + rank.fract() * sorted.get(index + 1)?.0,
    })
}

/// Combines bitmaps or integers by counting the inputs that contain each member. Returns `None` if
/// there is no input.
fn merge_bitmaps(merge: BitmapMerge, counts: &[(&Value, i64)]) -> Option<Vec<u32>> {
    let total: i128 = counts.iter().map(|(_, copies)| i128::from(*copies)).sum();
    let mut weighted = Vec::new();
    for (value, copies) in counts {
        let members = bitmap::members(value).chain(value.as_int().map(|member| member as u32));
        weighted.extend(members.map(|member| (f64::from(member), i128::from(*copies))));
    }
    let selected = histogram(weighted).into_iter().filter(|(_, copies)| match merge {
        BitmapMerge::Build | BitmapMerge::Or => *copies > 0,
        BitmapMerge::And => *copies == total,
        BitmapMerge::Xor => copies % 2 != 0,
    });
    let members = Vec::from_iter(selected.map(|(member, _)| member as u32));
    let has_rows = if merge == BitmapMerge::Build { !members.is_empty() } else { total > 0 };
    has_rows.then_some(members)
}
