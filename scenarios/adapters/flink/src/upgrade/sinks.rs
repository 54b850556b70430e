//! Checks whether the rows that the old job left in updating sinks fit the new job.
//!
//! A place is a storage location such as a topic. The meaning of a field is the expression that
//! computes it.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::value::Value;
use stormglass_sql_plan::physical::state_fields::meanings;

use super::findings::StateEffect::{self, Lost, Outdated};
use super::findings::{SinkChanges, UpgradeCause};
use super::graph::{SinkLayout, differing, exclusive, rules_on_updates};
use super::version::JobVersion;

/// Returns the sinks of a job, each with the index of its last operator.
pub(super) fn sinks(version: &JobVersion) -> impl Iterator<Item = (usize, &SinkLayout)> {
    let operators = version.graph.iter().enumerate();
    operators.flat_map(|(at, operator)| operator.sinks.iter().map(move |sink| (at, sink)))
}

/// Returns the reason why the rows in a sink are not those that the new job assumes to be there.
/// `at` is the sink's last operator, and `resumes` says whether its sources continue from an
/// offset.
pub(super) fn effect(
    [old, new]: [&JobVersion; 2],
    at: usize,
    new_sink: &SinkLayout,
    resumes: bool,
) -> Option<(StateEffect, UpgradeCause)> {
    let place = new_sink.place.as_ref()?;
    let difference = |(old_at, old_sink): (usize, &SinkLayout)| {
        let by_name = |sink: &SinkLayout| -> BTreeSet<_> {
            let meanings = sink.row.iter().map(|field| field.meaning.clone());
            sink.names.iter().cloned().zip(meanings).collect()
        };
        let key = |sink: &SinkLayout| {
            let fields = Vec::from_iter(sink.key.iter().map(|at| sink.row[*at].clone()));
            format!("the key {}({})", sink.key_format, meanings(&fields))
        };
        let rows = differing([old_sink, new_sink].map(|sink| meanings(&sink.row)));
        let rules = [rules_on_updates(&old.graph, old_at), rules_on_updates(&new.graph, at)];
        let rules = exclusive(rules).map(|both| {
            both.map(|conditions| {
                if conditions.is_empty() { "no condition".into() } else { conditions.join(", ") }
            })
        });
        differing([old_sink, new_sink].map(key))
            .or(rules)
            .or(rows.filter(|_| by_name(old_sink) != by_name(new_sink)))
    };
    let earlier = sinks(old).filter(|(_, old_sink)| old_sink.place.as_ref() == Some(place));
    // The minimum is `Some(None)` if any old sink of this place writes the same rows.
    match earlier.map(difference).min().filter(|_| new_sink.has_updates) {
        Some(both) => Some((Outdated, UpgradeCause::OldRows(both?))),
        None => (resumes && new_sink.has_updates).then_some((Lost, UpgradeCause::NewSink)),
    }
}

/// Returns the table in the place of `sink` after the changes of these jobs. A retraction without
/// its row remains as `-D`.
pub(super) fn table(sink: &SinkLayout, runs: &[(&JobVersion, &SinkChanges)]) -> Vec<Vec<Value>> {
    let mut rows = BTreeMap::<_, (Vec<Value>, isize)>::new();
    for (version, changes) in runs {
        let writers =
            sinks(version).map(|(_, sink)| sink).filter(|other| other.place == sink.place);
        for (name, writer) in BTreeMap::from_iter(writers.map(|writer| (&writer.name, writer))) {
            let named =
                sink.names.iter().map(|name| writer.names.iter().position(|other| other == name));
            let columns = named.collect::<Option<Vec<_>>>();
            let columns = columns.unwrap_or_else(|| (0..sink.names.len()).collect());
            for change in changes.get(name).into_iter().flatten() {
                // A change begins with its kind.
                let value = |at: &usize| change.get(at + 1).cloned().unwrap_or(Value::Null);
                let adds = matches!(change[0].as_str(), Some("+I" | "+U"));
                let key = if writer.key.is_empty() { &columns } else { &writer.key };
                let key = (&writer.key_format, Vec::from_iter(key.iter().map(value)));
                let (row, count) = rows.entry(key).or_default();
                *row = columns.iter().map(value).collect();
                *count = match writer.key.is_empty() {
                    true => *count + if adds { 1 } else { -1 },
                    false => isize::from(adds),
                };
            }
        }
    }
    let copies = rows.into_values().flat_map(|(mut row, count)| {
        row.insert(0, if count > 0 { "+I" } else { "-D" }.into());
        vec![row; count.unsigned_abs()]
    });
    copies.collect()
}
