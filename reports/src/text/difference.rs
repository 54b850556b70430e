//! Formats the differences between two tables: each row's key, and the expected and actual values
//! of the columns that differ.

use std::collections::{BTreeMap, VecDeque};

use stormglass_api::value::Value;
use stormglass_format::json::parse_with_nulls;
use stormglass_format::scenario::ScenarioScript;
use stormglass_runner::difference::{count_rows, subtract};

use crate::page::printable;
use crate::text::script::{columns_and_key, hex_if_binary};
use crate::text::words::{count, plural};

#[cfg(test)]
mod tests;

/// Maximum number of extra rows that are searched for the counterpart of a missing row.
const MAX_CANDIDATES: usize = 50;
/// Number of leading columns that identify a row without a key.
const LEADING_COLUMNS: usize = 3;
/// Maximum number of differing columns of a row. All differ in a row without a partner.
const MAX_COLUMNS: usize = 6;
/// Number of characters that are shown on each side of the first difference of two values.
const CONTEXT_CHARS: usize = 40;

/// The cells of a row, and its number of copies.
type Copies = (Vec<String>, u64);

/// The rows that only one of two tables has.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub(crate) struct TableDiff {
    /// Empty if the names are unknown.
    pub(crate) columns: Vec<String>,
    /// Names of the columns of the key, if there is one.
    pub(crate) key: Vec<String>,
    pub(crate) missing: Vec<Copies>,
    pub(crate) surplus: Vec<Copies>,
    #[serde(skip)]
    pub(crate) wording: Wording,
}

/// Selects the labels of the two sides, such as "expected" and "actual".
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Wording {
    #[default]
    Expectation,
    Repetition,
    Retraction,
    Collision,
    Versions,
}

impl Wording {
    fn labels(self, is_pair: bool) -> [&'static str; 2] {
        match self {
            Wording::Expectation if is_pair => ["expected", "actual"],
            Wording::Expectation => ["missing", "surplus"],
            Wording::Repetition => ["missing", "repeated"],
            Wording::Retraction => ["retracted", "remains"],
            Wording::Collision => ["lost", "kept"],
            Wording::Versions => ["old", "new"],
        }
    }
}

pub(crate) fn cells(row: &[Value]) -> Vec<String> {
    row.iter().map(|value| hex_if_binary(value).unwrap_or_else(|| value.to_string())).collect()
}

/// Returns the lines with surplus (above 0) or missing copies, in the order of their appearance.
pub(crate) fn surplus_lines<'a>(expected: &[&'a str], actual: &[&'a str]) -> Vec<(&'a str, i64)> {
    let mut surplus = subtract(&count_rows(actual), &count_rows(expected));
    expected.iter().chain(actual).filter_map(|line| Some((*line, surplus.remove(&line)?))).collect()
}

/// Cuts two texts to the surroundings of their first difference.
pub(crate) fn excerpts(texts: [&str; 2]) -> [String; 2] {
    let first = texts[0].chars().zip(texts[1].chars()).take_while(|(a, b)| a == b).count();
    let first = if texts[0] == texts[1] { 0 } else { first };
    let start = first.saturating_sub(CONTEXT_CHARS);
    let end = start + 2 * CONTEXT_CHARS;
    let dots = |is_cut: bool| if is_cut { "…" } else { "" };
    texts.map(|text| {
        // Line wrapping would collapse repeated spaces.
        let part = String::from_iter(text.chars().take(end).skip(start)).replace("  ", "␣␣");
        format!("{}{}{}", dots(start > 0), printable(&part), dots(text.chars().count() > end))
    })
}

/// Pairs each missing row with the most similar surplus row that has the same `key` columns.
/// Without a key, a surplus row is left for a later missing row that matches it better. A row
/// without a partner is paired with `None`.
pub(crate) fn paired<'a, Row, Cell: Ord + 'a>(
    [missing, surplus]: [&'a [Row]; 2],
    key: &[usize],
    cells: impl Fn(&'a Row) -> &'a [Cell],
) -> Vec<[Option<&'a Row>; 2]> {
    let key_of = |row: &'a Row| Vec::from_iter(key.iter().map(|index| cells(row).get(*index)));
    let (mut by_key, mut pairs) = (BTreeMap::<_, VecDeque<&Row>>::new(), Vec::new());
    surplus.iter().for_each(|row| by_key.entry(key_of(row)).or_default().push_back(row));
    let is_certain = !key.is_empty() || missing.len() == 1 && surplus.len() == 1;
    // Similarity is the number of equal cells. Keys tend to come first, so the first columns decide
    // a tie.
    let likeness = |left: &'a Row, right: &'a Row| {
        let same = Vec::from_iter(cells(left).iter().zip(cells(right)).map(|(a, b)| a == b));
        (same.iter().filter(|is_same| **is_same).count(), same)
    };
    for (number, row) in missing.iter().enumerate() {
        let candidates = by_key.entry(key_of(row)).or_default();
        let best = (0..candidates.len().min(MAX_CANDIDATES))
            .rev()
            .max_by_key(|index| likeness(row, candidates[*index]));
        let best = best.filter(|index| {
            let score = likeness(row, candidates[*index]);
            let mut later = missing[number..].iter().take(MAX_CANDIDATES);
            is_certain
                || score.0 > 0 && later.all(|rival| likeness(rival, candidates[*index]) <= score)
        });
        pairs.push([Some(row), best.and_then(|index| candidates.remove(index))]);
    }
    pairs.extend(by_key.into_values().flatten().map(|row| [None, Some(row)]));
    pairs
}

impl TableDiff {
    /// Creates an empty difference, with the columns that a script declares for a sink.
    pub(crate) fn of_sink(script: Option<&ScenarioScript>, sink: &str) -> TableDiff {
        let [columns, key] =
            script.and_then(|script| columns_and_key(script, sink)).unwrap_or_default();
        TableDiff { columns, key, ..TableDiff::default() }
    }

    /// Creates an empty difference for rows that name their own columns.
    pub(crate) fn of_texts(script: Option<&ScenarioScript>, sink: &str, wording: Wording) -> Self {
        TableDiff { columns: Vec::new(), wording, ..TableDiff::of_sink(script, sink) }
    }

    /// Adds the surplus (above 0) or missing copies of a row.
    pub(crate) fn add(&mut self, row: Vec<String>, copies: i64) {
        let side = if copies < 0 { &mut self.missing } else { &mut self.surplus };
        side.push((row, copies.unsigned_abs()));
    }

    /// Adds a JSON object, or values between commas. Values keep their spelling.
    pub(crate) fn add_text(&mut self, text: &str, copies: i64) {
        let object = match parse_with_nulls(text) {
            Ok(object) if !object.entries().is_empty() => object,
            _ => {
                let tuple = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
                let cells = tuple.unwrap_or(text).replace(", ", ",");
                return self.add(cells.split(',').map(String::from).collect(), copies);
            }
        };
        for entry in object.entries() {
            if !self.columns.contains(&entry.key) {
                self.columns.push(entry.key.clone());
            }
        }
        let cell = |name: &String| {
            object.get(name).map_or("", |entry| &text[entry.value.span.clone()]).to_string()
        };
        self.add(self.columns.iter().map(cell).collect(), copies);
    }

    pub(crate) fn key_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|column| self.key.contains(&self.columns[*column])).collect()
    }

    /// Formats the key and the differing columns of two rows, of which one may be empty.
    fn sides(&self, rows: [&[String]; 2]) -> [String; 2] {
        let (width, key) = (rows[0].len().max(rows[1].len()), self.key_columns());
        let identifies =
            |column| if key.is_empty() { column < LEADING_COLUMNS } else { key.contains(&column) };
        let mut differences =
            (0..width).filter(|column| rows[0].get(*column) != rows[1].get(*column));
        let differing = Vec::from_iter(differences.by_ref().take(MAX_COLUMNS));
        let shown = Vec::from_iter(
            (0..width).filter(|column| identifies(*column) || differing.contains(column)),
        );
        let is_pair = rows.iter().all(|row| !row.is_empty());
        let rest = match differences.filter(|column| !shown.contains(column)).count() {
            more @ 1.. if is_pair => format!(", and {more} more that differ"),
            _ if shown.len() < width => ", …".into(),
            _ => String::new(),
        };
        [0, 1].map(|side| {
            let cell = |column: &usize| {
                let values = excerpts(rows.map(|row| row.get(*column).map_or("", String::as_str)));
                self.columns.get(*column).map_or(String::new(), |name| format!("{name}="))
                    + &values[side]
            };
            format!("({}{rest})", Vec::from_iter(shown.iter().map(cell)).join(", "))
        })
    }

    /// Returns labelled lines for at most `limit` pairs or single rows, and counts the others.
    pub(crate) fn lines(&self, limit: usize) -> Vec<(&'static str, String)> {
        let tables = [&self.missing[..], &self.surplus[..]];
        let pairs = paired(tables, &self.key_columns(), |row| &row.0[..]);
        let mut lines = Vec::new();
        for pair in pairs.iter().take(limit) {
            let texts = self.sides(pair.map(|row| row.map_or(&[][..], |row| &row.0[..])));
            let labels = self.wording.labels(pair.iter().all(Option::is_some));
            for ((row, label), text) in pair.iter().zip(labels).zip(texts) {
                match row {
                    Some((_, 1)) => lines.push((label, text)),
                    Some((_, copies)) => lines.push((label, text + " " + &plural(*copies, "time"))),
                    None => {}
                }
            }
        }
        if pairs.len() > limit {
            lines.push(("", format!("and {} more", count((pairs.len() - limit) as u64))));
        }
        lines
    }

    /// Returns the lines of the first pair or single row.
    pub(crate) fn first(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        self.lines(1).into_iter().filter(|(label, _)| !label.is_empty())
    }

    /// Returns the first difference for a sentence: `expected (id=2, x=0), actual (id=2, x=1)`.
    pub(crate) fn example(&self) -> Option<String> {
        let sides = self.first().map(|(label, text)| format!("{label} {text}"));
        sides.reduce(|left, right| format!("{left}, {right}"))
    }
}
