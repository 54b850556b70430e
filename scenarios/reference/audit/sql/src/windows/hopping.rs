//! A fast model for counts, minimums and maximums of inserts, over hopping windows with few slices.
//!
//! A slice is the interval of one window step, identified by its end. Each window is the merge of
//! consecutive slices. A `Model` holds the inputs of one key and predicts the operator's output.

use smallvec::SmallVec;
use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, remove_values};
use stormglass_audit::edge_case::{EdgeCase, EdgeCaseProbe};
use stormglass_audit::specification::Due;
use stormglass_sql_functions::cast;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::window::slices::SliceAggregate;

use super::{Sliced, closes, first_end, first_open_end, note_edge_cases, output_row, window_start};
use crate::aggregates::Summary;
use crate::model::{Expectation, Incoming, Model};

/// Number of slices up to which each window merges them anew.
const MAX_MERGED: i64 = 32;

/// Whether [`ShortHop`] is a model of an operator.
pub(crate) fn is_short(SliceAggregate { slicing, calls }: &SliceAggregate) -> bool {
    !slicing.windows.is_cumulative
        && slicing.windows.size / slicing.windows.step <= MAX_MERGED
        && !calls.has_retractions
        && calls.calls.iter().all(Summary::covers)
}

/// The slices that have an open window. They lie in one block of memory, because each window reads
/// them and each checkpoint copies them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ShortHop {
    /// The end of each slice, ascending.
    ends: SmallVec<i64, 16>,
    /// For each end: the result of each call over that slice.
    results: Vec<Value>,
    /// The end of the next window to emit.
    next_end: Option<i64>,
}

impl ShortHop {
    /// Returns the number of slices that end at or before `time`.
    fn slices_until(&self, time: i64) -> usize {
        self.ends.partition_point(|end| *end <= time)
    }
}

impl Sliced for ShortHop {
    fn ends(&self) -> impl DoubleEndedIterator<Item = i64> {
        self.ends.iter().copied()
    }
}

impl Model for ShortHop {
    type Settings = SliceAggregate;

    /// The general model of overlapping windows declares them.
    const EDGE_CASES: &[EdgeCase] = &[];

    fn note_edge_cases(new: &Incoming<'_, Self>, probe: &EdgeCaseProbe) {
        note_edge_cases(new, probe);
    }

    fn on_change(
        &mut self,
        aggregate: &SliceAggregate,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let (calls, end) = (&aggregate.calls.calls[..], first_end(aggregate, input.row));
        let Some(open) = first_open_end(aggregate, end, cx) else { return Ok(()) };
        self.next_end = Some(self.next_end.map_or(open, |next| next.min(open)));
        // Find the row's slice, or insert it with empty results.
        let slice = self.ends.binary_search(&end).unwrap_or_else(|slice| {
            let first_result = slice * calls.len();
            self.ends.insert(slice, end);
            self.results.extend(calls.iter().map(Summary::empty_result));
            self.results[first_result..].rotate_right(calls.len());
            slice
        });
        Summary::add_to(&mut self.results[slice * calls.len()..], calls, input.row)
    }

    fn on_time(&mut self, aggregate: &SliceAggregate, cx: &mut Expectation<'_>) -> Outcome {
        // `closed` counts the leading slices that no later window needs.
        let (calls, mut closed) = (&aggregate.calls.calls[..], 0);
        while let Some(end) = self.next_end.filter(|end| closes(aggregate, *end) <= cx.watermark) {
            let (slices, observed) = (closed..self.slices_until(end), cx.next_observed());
            let row = output_row(aggregate, cx.step.key, end, |results| {
                for (call_index, (call, result)) in calls.iter().zip(results).enumerate() {
                    result.set(Summary::empty_result(call));
                    for slice in slices.clone() {
                        Summary::merge(
                            call,
                            result,
                            &self.results[slice * calls.len() + call_index],
                        );
                    }
                    // 0.0 and -0.0 compare as equal, so either is right: accept the one that the
                    // operator emitted.
                    if let Some(tie) = observed.get(aggregate.slicing.key_bounds.len() + call_index)
                        && cast::compare(result, tie, call.ty).is_eq()
                    {
                        result.clone_from(tie);
                    }
                }
            });
            cx.emit(RowKind::Insert, row);
            let next = end + aggregate.slicing.windows.step;
            closed = self.slices_until(window_start(aggregate, next));
            self.next_end = self.ends.get(closed).map(|first| next.max(*first));
        }
        self.ends.drain(..closed);
        remove_values(&mut self.results, 0..closed * calls.len());
        Ok(())
    }

    fn due(&self, aggregate: &SliceAggregate) -> Option<Due> {
        self.next_end.map(|end| Due::Watermark(closes(aggregate, end)))
    }

    fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }
}
