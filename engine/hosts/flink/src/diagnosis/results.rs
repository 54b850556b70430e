//! The rows, files and tables that a session has produced, and how to compare them.
//!
//! A *part* is a named field or word of a row. It is *volatile* if it depends on the clock or on
//! random numbers, which a *shifted* run with another clock and other seeds reveals.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;
use stormglass_jvm::row_parts::{self, Parts, from_text};
use stormglass_runner::difference::{AnomalyCounts, RowDifference, add_up, count_rows, subtract};

use crate::protocol::{HostFailure, HostedRow, WrittenFile};
use crate::session::Session;

/// A multiset of strings: the number of copies of each, which is never 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Bag(BTreeMap<String, i64>);

impl Bag {
    pub(super) fn size(&self) -> i64 {
        self.0.values().sum()
    }

    /// Returns each text once for each copy. A text that is only retracted has none.
    fn copies(&self) -> impl Iterator<Item = &String> {
        self.0.iter().flat_map(|(text, copies)| (0..*copies).map(move |_| text))
    }

    pub(super) fn compare<'a>(&'a self, expected: &'a Bag) -> RowDifference<&'a String> {
        let mut difference = RowDifference::default();
        for (text, copies) in &expected.0 {
            difference.add(text, *copies, *self.0.get(text).unwrap_or(&0));
        }
        for (text, copies) in self.0.iter().filter(|(text, _)| !expected.0.contains_key(*text)) {
            difference.add(text, 0, *copies);
        }
        difference
    }

    /// Counts the wrong rows. A text has no key, so a changed row can replace any missing one.
    pub(super) fn anomalies(&self, expected: &Bag) -> AnomalyCounts {
        self.compare(expected).counts(expected.size() as u64, |_| ())
    }

    /// Returns the first missing and extra strings, each with its number of extra (positive) or
    /// missing (negative) copies.
    pub(super) fn examples(&self, expected: &Bag) -> Vec<(String, i64)> {
        const MAX_TEXTS: usize = 50;
        let surplus = subtract(&self.0, &expected.0).into_iter();
        let (missing, extra): (Vec<_>, Vec<_>) = surplus.partition(|(_, copies)| *copies < 0);
        missing.into_iter().take(MAX_TEXTS).chain(extra.into_iter().take(MAX_TEXTS)).collect()
    }
}

impl<T: AsRef<str>> FromIterator<T> for Bag {
    fn from_iter<I: IntoIterator<Item = T>>(texts: I) -> Bag {
        Bag(count_rows(texts.into_iter().map(|text| text.as_ref().into())))
    }
}

/// Returns the number of rows and the last one of each key; `None` if a row has no key.
pub(super) fn last_by_key<'a>(
    rows: impl Iterator<Item = (&'a Option<String>, &'a String)>,
) -> Option<BTreeMap<&'a str, (u64, &'a str)>> {
    let mut table = BTreeMap::new();
    for (key, value) in rows {
        let (count, last) = table.entry(key.as_deref()?).or_insert((0, ""));
        (*count, *last) = (*count + 1, value);
    }
    Some(table)
}

/// Returns the lines of a sink's files; `None` if one of them is not text.
pub(super) fn lines_of(files: &[WrittenFile], sink: usize) -> Option<Bag> {
    let sink_files = files.iter().filter(|file| file.sink == Some(sink));
    let texts: Option<Vec<_>> = sink_files.map(|file| file.lines.as_ref()).collect();
    Some(texts?.into_iter().flatten().collect())
}

/// Returns the lines that a sink has committed; `None` if a file is not text.
///
/// A commit writes or renames a file. It can also leave a staged file in place, and write an empty
/// marker that is named after it, or add its path to a manifest.
pub(super) fn published_lines(files: &[WrittenFile], sink: usize) -> Option<Bag> {
    let sink_files = files.iter().filter(|file| file.sink == Some(sink));
    let (committed, staged): (Vec<_>, Vec<_>) = sink_files.partition(|file| file.is_committed);
    // Next to files with committed lines, an empty file is an empty part file, not a marker.
    let has_markers = committed.iter().all(|file| file.lines.as_ref().is_some_and(Vec::is_empty));
    let mut published: Vec<&String> = Vec::new();
    for file in committed {
        let (lines, stem) = (file.lines.as_ref()?, Path::new(&file.path).with_extension(""));
        if has_markers {
            for marked in staged.iter() {
                let path = Path::new(&marked.path);
                if path == stem || path.with_extension("") == stem {
                    published.extend(marked.lines.as_ref()?);
                }
            }
        }
        for line in lines {
            match staged.iter().find(|listed| Path::new(line).ends_with(&listed.path)) {
                Some(listed) => published.extend(listed.lines.as_ref()?),
                None => published.push(line),
            }
        }
    }
    Some(published.into_iter().collect())
}

/// Whether the commits of a sink have published each line of its other files.
pub(super) fn stages_files(files: &[WrittenFile], sink: usize) -> bool {
    let staged = files.iter().filter(|file| file.sink == Some(sink) && !file.is_committed);
    let staged: Bag = staged.flat_map(|file| &file.lines).flatten().collect();
    published_lines(files, sink).is_some_and(|published| !staged.compare(&published).has_surplus())
}

#[derive(Debug)]
pub(super) struct Results {
    /// For a script's table with a primary key, only the last row of each key.
    rows: Vec<HostedRow>,
    pub(super) files: Vec<WrittenFile>,
}

impl Results {
    pub(super) fn new(session: &Session, surviving: &[usize]) -> Result<Results, HostFailure> {
        let answers = surviving.iter().flat_map(|index| &session.exchanges[*index].answer);
        let (graph, mut rows, mut upserts) = (&session.job().graph, Vec::new(), BTreeMap::new());
        for row in answers.flat_map(|answer| &answer.rows) {
            match graph.sinks[row.sink].table.filter(|table| !graph.tables[*table].key.is_empty()) {
                Some(_) if row.key.is_some() => _ = upserts.insert((row.sink, &row.key), row),
                _ => rows.push(row.clone()),
            }
        }
        rows.extend(upserts.into_values().filter(|row| !row.retracts).cloned());
        Ok(Results { rows, files: session.files()? })
    }

    pub(super) fn of_rows(rows: Vec<HostedRow>) -> Results {
        Results { rows, files: Vec::new() }
    }

    /// Returns lines as the rows of sink 0.
    pub(super) fn of_lines(lines: &Bag) -> Results {
        let row = |text: &String| HostedRow { value: text.clone(), ..HostedRow::default() };
        Results::of_rows(lines.copies().map(row).collect())
    }

    pub(super) fn rows(&self, sink: usize) -> impl Iterator<Item = &HostedRow> {
        self.rows.iter().filter(move |row| row.sink == sink)
    }

    /// Returns the rows of a sink that are not retracted, with `*` for each part in `left_out`.
    pub(super) fn table(&self, sink: usize, left_out: &Parts) -> Bag {
        let change =
            |row: &HostedRow| (text_without(row, left_out), if row.retracts { -1 } else { 1 });
        Bag(add_up(self.rows(sink).map(change)))
    }

    /// Returns the fields of a sink's rows that alone account for its difference from the `shifted`
    /// run. Empty if the remaining fields could not distinguish any rows.
    pub(super) fn volatile_parts(&self, shifted: &Results, sink: usize) -> Parts {
        let sides = [self, shifted].map(|run| run.rows(sink).flat_map(parts_of).collect());
        let parts = row_parts::differing(sides, true);
        let rest = self.table(sink, &parts);
        if rest.0.len() > 1 && rest == shifted.table(sink, &parts) { parts } else { Parts::new() }
    }
}

/// Splits a row into its parts, each as a name and a text.
fn parts_of(row: &HostedRow) -> Vec<(String, String)> {
    let key = row.key.as_deref().map_or(Value::Null, from_text);
    let mut parts = row_parts::of_row(&key, &from_text(&row.value));
    parts.retain(|(name, _)| row.key.is_some() || name != "key");
    parts
}

/// Prints a row for comparison, with `*` for each part in `left_out`.
fn text_without(row: &HostedRow, left_out: &Parts) -> String {
    let HostedRow { key, value, .. } = row;
    if left_out.is_empty() {
        return key.as_ref().map_or_else(|| value.clone(), |key| format!("{key}: {value}"));
    }
    let words = parts_of(row).into_iter().map(|(name, text)| {
        let text = if left_out.contains(&name) { "*".into() } else { text };
        let field = name.strip_prefix("value.").unwrap_or(&name);
        if field.parse::<usize>().is_ok() { text } else { format!("{field}={text}") }
    });
    Vec::from_iter(words).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_counts_copies() {
        let (found, expected) = (Bag::from_iter(["a", "a", "a"]), Bag::from_iter(["a", "b"]));
        assert_eq!(found.anomalies(&expected).to_string(), "1 missing row and 2 repeated rows");
        assert_eq!(found.examples(&expected), [("b".into(), -1), ("a".into(), 2)]);
    }

    #[test]
    fn a_staged_file_counts_only_if_a_commit_names_it() {
        let file = |path: &str, lines: &[&str], is_committed| WrittenFile {
            path: path.into(),
            sink: Some(0),
            lines: Some(lines.iter().map(|line| line.to_string()).collect()),
            failure: None,
            is_committed,
            is_table: false,
        };
        let files = [
            file("out/renamed", &["a"], true),
            file("out/marked.txt", &["b"], false),
            file("out/marked.done", &[], true),
            file("out/listed", &["c"], false),
            file("manifest", &["out/listed"], true),
            file("out/abandoned", &["d"], false),
        ];
        assert_eq!(published_lines(&files, 0), Some(Bag::from_iter(["a", "c"])));
        assert_eq!(published_lines(&files[1..3], 0), Some(Bag::from_iter(["b"])));
        assert!(stages_files(&files[3..5], 0) && !stages_files(&files, 0));
    }

    #[test]
    fn a_part_is_volatile_only_if_the_rest_is_stable_and_tells_rows_apart() {
        let results = |values: &[&str]| {
            let row = |value: &&str| HostedRow { value: value.to_string(), ..HostedRow::default() };
            Results { rows: values.iter().map(row).collect(), files: Vec::new() }
        };
        let baseline = results(&["a at 1", "b at 2"]);
        let volatile = |shifted: &[&str]| baseline.volatile_parts(&results(shifted), 0);
        let parts = volatile(&["a at 8", "b at 9"]);
        assert_eq!(baseline.table(0, &parts), Bag::from_iter(["a at *", "b at *"]));
        assert!(volatile(&["a at 8"]).is_empty() && volatile(&["c at 8", "d at 9"]).is_empty());
    }

    #[test]
    fn a_retraction_cancels_its_row_in_any_order() {
        let row = |value: &str, retracts| HostedRow {
            value: value.into(),
            retracts,
            ..HostedRow::default()
        };
        let rows = vec![row("a", true), row("b", false), row("a", false)];
        assert_eq!(
            Results { rows, files: Vec::new() }.table(0, &Parts::new()),
            Bag::from_iter(["b"])
        );
    }
}
