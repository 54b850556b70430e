//! Batch evaluation of overlapping windows. A row enters a running aggregate at its first window
//! and leaves it after its last, so that, unlike in the operator, no accumulators are merged.

use std::collections::BTreeMap;
use std::iter::repeat_n;

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::value::Value;

use crate::aggregate::{Accumulators, AggregateCall};
use crate::late::LateRow;
use crate::slicing::Slicing;
use crate::types::SqlType;

type Row = Vec<Value>;
/// Changes of the multiplicities of rows, by the end of the first window that has them.
type Changes<'a> = BTreeMap<i64, Vec<(&'a Row, i64)>>;

/// Whether a retraction restores the earlier result: there is no rounding and no overflow.
fn is_reversible(call: &AggregateCall) -> bool {
    call.is_commutative() && !call.args.iter().any(|of| matches!(of.ty, SqlType::Decimal(29.., _)))
}

/// Returns the results of all windows over sliced `rows`, without the windows that `late` changes
/// have missed. If a call is not reversible, `aggregate` evaluates each window from its rows.
pub(crate) fn sweep<E: From<ComponentError>>(
    slicing: &Slicing,
    calls: &[AggregateCall],
    (rows, late): (&[Row], &[LateRow]),
    aggregate: impl Fn(Vec<Row>) -> Result<Vec<Row>, E>,
) -> Result<Vec<Row>, E> {
    let (step, is_running) = (slicing.windows.step, calls.iter().all(is_reversible));
    let missed = late.iter().map(|of| {
        let until = slicing.first_open_end(slicing.slice_of(&of.row), of.watermark);
        (&of.row, if of.change.adds() { -1 } else { 1 }, until)
    });
    let mut partitions = BTreeMap::<Row, Changes<'_>>::new();
    for (row, delta, until) in rows.iter().map(|row| (row, 1, None)).chain(missed) {
        let key = slicing.partition.iter().map(|at| row[*at].clone()).collect();
        let (changes, slice) = (partitions.entry(key).or_default(), slicing.slice_of(row));
        let until = until.unwrap_or(slicing.last_end(slice) + step);
        changes.entry(slice).or_default().push((row, delta));
        changes.entry(until).or_default().push((row, -delta));
    }
    let calls = Accumulators { calls: calls.into(), has_retractions: true };
    let mut output = Vec::new();
    for (key, changes) in partitions {
        let (mut live, mut states) = (BTreeMap::<&Row, i64>::new(), calls.initial_states());
        for ((from, changed), until) in changes.iter().zip(changes.keys().skip(1)) {
            for (row, delta) in changed {
                let times = *live.entry(row).and_modify(|times| *times += delta).or_insert(*delta);
                if is_running && times.max(times - delta) > 0 {
                    calls.update(&mut states, row, *delta > 0)?;
                }
                if times == 0 {
                    live.remove(row);
                }
            }
            let mut rows = live.iter().flat_map(|(row, n)| repeat_n(*row, *n.max(&0) as usize));
            let results = match is_running {
                true => rows.next().map(|_| calls.results(&states)),
                false => aggregate(rows.cloned().collect())?.pop(),
            };
            let Some(results) = results else { continue };
            let ends = (*from..*until).step_by(step as usize);
            output.extend(ends.map(|end| slicing.output(&key, end, results.clone())));
        }
    }
    Ok(output)
}
