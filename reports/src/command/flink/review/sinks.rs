//! Review findings about changed result rows and changed table definitions.
//!
//! Both versions of the script run on the same input, and the rows of each sink are compared.
//! Arrays of two hold the old version first.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_flink::upgrade::edits::{ScriptEdits, SinkPair, TableEdit};
use stormglass_flink::upgrade::rows::{RowChanges, RowComparison, compare_rows, reaches_edits};
use stormglass_flink::upgrade::{HostedUpgrade, UpgradeInput};
use stormglass_format::scenario::ScenarioScript;

use super::report::ReviewFinding;
use super::report::Severity::{Change, Harm, Inconclusive, Note};
use super::report::Topic::{Limit, Project, Rows, Tables};
use crate::text::difference::{TableDiff, Wording, cells, paired};
use crate::text::script::sink_title;
use crate::text::words::{count, plural};

/// Maximum number of names in a list.
const SHOWN_NAMES: usize = 4;

/// Joins names with commas, and abbreviates a long list to "... and 3 more".
pub(super) fn list(names: impl IntoIterator<Item = impl ToString>) -> String {
    let names = Vec::from_iter(names.into_iter().map(|name| name.to_string()));
    match names.len().saturating_sub(SHOWN_NAMES) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..SHOWN_NAMES].join(", ")),
    }
}

/// The input on which rows are compared.
pub(super) struct RowSearch<'a> {
    pub(super) scripts: [&'a ScenarioScript; 2],
    pub(super) hosted: Option<&'a HostedUpgrade>,
    pub(super) sample: Option<&'a UpgradeInput>,
    pub(super) facts: &'a [String],
    pub(super) seed: u64,
    pub(super) records: usize,
}

impl RowSearch<'_> {
    /// Compares the sinks on the sample, and on rows that are generated for both scripts and for
    /// each alone. Rows generated for both avoid values on which either script fails, so only the
    /// other inputs can reveal such a failure.
    pub(super) fn findings(&self, edits: &ScriptEdits) -> Vec<ReviewFinding> {
        let scripts @ [old, new] = self.scripts.map(ScenarioScript::script);
        let generated = [[old, new], [old, old], [new, new]].into_iter().map(|pair| {
            let input =
                UpgradeInput::generate(pair, &BTreeMap::new(), self.facts, self.seed, self.records);
            (false, input.map_err(|error| error.message))
        });
        let inputs = self.sample.map(|input| (true, Ok(input.clone()))).into_iter();
        // Compare on each input. Keep the row differences, the first failure of the new job, and
        // one remark about inputs that could not be compared.
        let (mut tables, mut failure, mut remark) = (Vec::new(), None, None);
        let inputs = Vec::from_iter(inputs.chain(generated));
        for (is_sample, input) in inputs.iter().cloned() {
            let origin = if is_sample { "the sample" } else { "generated input" };
            match input.and_then(|input| compare_rows(scripts, &edits.sinks, &input, self.hosted)) {
                Ok(RowComparison::Tables(rows)) => tables.push((origin, rows)),
                Ok(RowComparison::Failed([before, Some(error)]))
                    if is_sample || before.is_none() =>
                {
                    let relation = if before.is_none() { "unlike" } else { "like" };
                    let text = format!("{relation} the old job, the new one fails on {origin}");
                    let finding = ReviewFinding::note(Rows, text).with_evidence(error);
                    let id = if is_sample { "fails:sample" } else { "fails" };
                    failure.get_or_insert(finding.rated(Harm, "the job can fail").with_id(id));
                }
                Ok(RowComparison::Failed([before, after])) => {
                    let finding = match after {
                        None => {
                            ReviewFinding::note(Rows, format!("only the old job fails on {origin}"))
                                .rated(Change, "a failure is gone")
                        }
                        Some(_) => {
                            ReviewFinding::note(Limit, format!("both jobs fail on {origin}"))
                        }
                    };
                    remark.get_or_insert(ReviewFinding { evidence: before, ..finding });
                }
                Err(why) => {
                    let finding = ReviewFinding::note(Rows, format!("not compared on {origin}"));
                    remark = Some(
                        finding
                            .rated(Inconclusive, "rows are unknown")
                            .with_id("rows:unknown")
                            .with_evidence(why),
                    );
                }
            }
        }
        let casts = BTreeSet::from_iter(edits.sinks.iter().flat_map(|pair| &pair.new_casts));
        if failure.is_none() && !casts.is_empty() {
            let text = format!(
                "a CAST now applies to every value of {}, and can fail the job",
                list(casts)
            );
            let finding = ReviewFinding::note(Rows, text).with_id("fails");
            failure = Some(finding.rated(Inconclusive, "a cast may fail"));
        }
        let edited = edits.sinks.iter().find(|pair| !pair.has_same_definition);
        let mut findings =
            Vec::from_iter(failure.into_iter().chain(remark).map(|finding| match edited {
                Some(pair) => finding.at(self.scripts[1], &pair.location),
                None => finding,
            }));
        // Give each changed or edited sink its own finding. Unedited sinks without a difference are
        // summarized; `downstream` has those that read an edited table.
        let (mut same, mut downstream) = (Vec::new(), Vec::new());
        let inputs = Vec::from_iter(inputs.into_iter().flat_map(|(_, input)| input));
        let is_planned = self.scripts.iter().all(|parsed| parsed.unplanned.is_none());
        for (index, pair) in edits.sinks.iter().enumerate() {
            let title = sink_title(self.scripts[1], &pair.names[1]);
            let runs = tables.iter().map(|(origin, rows)| (*origin, &rows[index]));
            let finding = match runs.clone().find(|(_, rows)| !rows.is_empty()) {
                Some((origin, rows)) => changed_rows(&title, origin, rows),
                None if pair.has_same_definition => {
                    let titles = if pair.has_edited_input { &mut downstream } else { &mut same };
                    titles.push(title);
                    continue;
                }
                None => {
                    let rows = runs.map(|(_, rows)| rows.totals[1]).sum();
                    let is_reached =
                        rows > 0 && is_planned && reaches_edits(scripts, pair, &inputs);
                    unshown(&title, pair, rows, is_reached)
                }
            };
            findings.push(finding.at(self.scripts[1], &pair.location));
        }
        let named = |titles: Vec<String>| match titles.len() {
            ..=2 => list(titles),
            many => plural(many as u64, "sink"),
        };
        if !downstream.is_empty() {
            let text = format!("{}: the same query, but over an edited table", named(downstream));
            findings.push(
                ReviewFinding::note(Rows, text).rated(Change, "downstream tables can change"),
            );
        }
        if !same.is_empty() {
            let is_alone = findings.is_empty() && edits.removed_sinks.is_empty();
            let text = format!("{}: the query is the same", named(same));
            let headline =
                if is_alone && edits.added_sinks.is_empty() { "same queries" } else { "" };
            findings.push(ReviewFinding::note(Rows, text).rated(Note, headline));
        }
        findings
    }
}

/// Returns the finding for an edited sink whose rows show no difference. It is inconclusive unless
/// the input reaches the edit.
fn unshown(title: &str, pair: &SinkPair, rows: usize, is_reached: bool) -> ReviewFinding {
    let has_other_columns = !pair.added_columns.is_empty() || !pair.removed_columns.is_empty();
    let scope = if has_other_columns { " in the columns that stay" } else { "" };
    let result = match rows {
        0 => "no row was compared".into(),
        _ => format!("no difference shows in {}{scope}", plural(rows as u64, "row")),
    };
    if is_reached {
        let text = format!("{title}: edited; the input reaches the edit, and {result}");
        return ReviewFinding::note(Rows, text).rated(Change, "an edit shows no effect");
    }
    let text = format!("{title}: edited, but {result}; give rows that reach the edit with --input");
    ReviewFinding::note(Rows, text)
        .rated(Inconclusive, "no row shows the effect of an edit")
        .with_id(format!("unshown:{}", pair.names[1]))
}

/// Returns the finding for a sink whose rows differ, with counts and one example. A removed and an
/// added row with the same key count as one changed row.
fn changed_rows(title: &str, origin: &str, rows: &RowChanges) -> ReviewFinding {
    let pairs = paired([&rows.gone[..], &rows.added[..]], &rows.key, Vec::as_slice);
    let mut changed = Vec::from_iter(pairs.iter().filter_map(|[old, new]| old.zip(*new)));
    if rows.key.is_empty() {
        changed.clear();
    }
    let differing = (0..rows.columns.len())
        .filter(|column| changed.iter().any(|(old, new)| old[*column] != new[*column]));
    let columns =
        format!("changed (columns: {})", list(differing.map(|column| &rows.columns[column])));
    let [gone, added] = [&rows.gone, &rows.added].map(|side_rows| side_rows.len() - changed.len());
    let kinds = [(changed.len(), &*columns), (gone, "disappeared"), (added, "appeared")];
    let [missing, surplus] = pairs[0].map(|row| Vec::from_iter(row.map(|row| (cells(row), 1))));
    let key =
        rows.key.iter().take(SHOWN_NAMES).map(|column| rows.columns[*column].clone()).collect();
    let example = TableDiff {
        columns: rows.columns.clone(),
        key,
        missing,
        surplus,
        wording: Wording::Versions,
    };
    let parts = kinds.into_iter().filter(|(number, _)| *number > 0);
    let parts = Vec::from_iter(parts.map(|(rows, kind)| format!("{} {kind}", count(rows as u64))));
    let total = plural(rows.totals[0] as u64, "row");
    ReviewFinding::note(Rows, format!("{title} had {total} on {origin}; now {}", parts.join(", ")))
        .rated(Change, "rows change")
        .with_evidence(format!("e.g. {}", example.example().unwrap_or_default()))
}

/// Returns the finding for a sink whose columns, key or name change, if any do.
fn schema(pair: &SinkPair) -> Option<ReviewFinding> {
    let retyped = pair.retyped_columns.iter();
    let retyped = list(retyped.map(|(name, [old, new])| format!("{name} from {old} to {new}")));
    let part = |verb: &str, names: String| (!names.is_empty()).then(|| format!("{verb} {names}"));
    let mut parts = Vec::from_iter(part("loses", list(&pair.removed_columns)));
    parts.extend(part("changes", retyped));
    if pair.has_other_key {
        parts.push("changes its primary key".into());
    }
    let breaks_readers = !parts.is_empty();
    parts.extend(part("gains", list(&pair.added_columns)));
    let [old, new] = &pair.names;
    if old != new {
        parts.push(format!("was named {old}"));
    }
    let finding = ReviewFinding::note(Tables, format!("{new} {}", parts.join("; ")));
    (!parts.is_empty()).then(|| match breaks_readers {
        true => finding.rated(Harm, "readers can break").with_id(format!("schema:{new}")),
        false => finding.rated(Change, "a sink changes"),
    })
}

/// Returns the findings that follow from the declarations alone: changed schemas, added and removed
/// sinks, table options and other statements.
pub(super) fn declarations(
    edits: &ScriptEdits,
    [old, new]: [&ScenarioScript; 2],
) -> Vec<ReviewFinding> {
    let note = |text: String| ReviewFinding::note(Tables, text);
    let schemas = edits.sinks.iter().filter_map(|pair| Some(schema(pair)?.at(new, &pair.location)));
    let mut findings = Vec::from_iter(schemas);
    for sink in &edits.removed_sinks {
        let finding = note(format!("{} is no longer written", sink_title(old, sink)));
        findings.push(finding.rated(Harm, "readers can break").with_id(format!("removed:{sink}")));
    }
    for (sink, location) in &edits.added_sinks {
        let finding = note(format!("{} is a new sink", sink_title(new, sink)));
        findings.push(finding.rated(Change, "a sink is new").at(new, location));
    }
    for TableEdit { name, location, options, tuning, rigid_format, loses_transactions } in
        &edits.tables
    {
        let inconclusive = |kind: &str, text| {
            let finding = note(text).rated(Inconclusive, "a table's records can differ");
            finding.with_id(format!("{kind}:{name}")).at(new, location)
        };
        if *loses_transactions {
            let text = format!("{name} is no longer exactly-once: a failure repeats rows");
            let finding = note(text).rated(Harm, "a guarantee is lost").at(new, location);
            findings.push(finding.with_id(format!("options:{name}")));
        }
        if !options.is_empty() {
            let text = format!("{name} changes {}; its records can differ", list(options));
            findings.push(inconclusive("options", text));
        }
        if let Some(format) = rigid_format {
            let text =
                format!("{name} changes its fields in {format}; old records may not fit them");
            findings.push(inconclusive("fields", text));
        }
        if !tuning.is_empty() {
            findings.push(note(format!("{name} tunes {}", list(tuning))));
        }
    }
    let [gone, added] = &edits.statements;
    let places = added.iter().map(|location| new.place(location).to_string());
    let places =
        list(places.chain(gone.iter().map(|location| format!("old {}", old.place(location)))));
    if !places.is_empty() {
        let text = format!("the effect of a changed statement is not simulated: {places}");
        let finding = ReviewFinding::note(Project, text).with_id("statements");
        let finding = finding.rated(Inconclusive, "an edit is not simulated");
        findings.push(
            added.iter().take(1).fold(finding, |finding, location| finding.at(new, location)),
        );
    }
    findings
}
