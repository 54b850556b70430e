//! Finds the columns in the header of a CSV file, and refuses a first line that is no header.

use std::collections::BTreeMap;

use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::suggest;

use super::{CsvFile, NO_NAMES};
use crate::file::fields::RecordFields;

/// The remedy if the first line of a file for a job without columns is a row.
pub(super) const MISSING_HELP: &str = "add a header, or give the file another ending if each line \
                                       is a record; the word `record` can replace any header";
/// Number of rows with which a header is compared.
const EXAMINED_ROWS: usize = 100;

/// Returns the delimiter that a line such as `sep=;` declares for Excel.
pub(super) fn declared_delimiter(line: &str) -> Option<u8> {
    match line.trim_matches('"').as_bytes() {
        [b's', b'e', b'p', b'=', delimiter] => Some(*delimiter),
        _ => None,
    }
}

/// Whether a line above the header is blank, or a notice of Excel or PowerShell's `Export-Csv`.
pub(super) fn is_preamble(line: &str) -> bool {
    line.trim().is_empty() || declared_delimiter(line).is_some() || line.starts_with("#TYPE ")
}

/// Returns a text with `a` for each word and `9` for each number, such as `a-9` for `user-17`.
fn pattern(text: &str) -> String {
    let class = |letter: char| match letter {
        '0'..='9' => '9',
        _ if letter.is_alphabetic() => 'a',
        _ => letter,
    };
    let mut classes = Vec::from_iter(text.chars().map(class));
    classes.dedup();
    String::from_iter(classes)
}

impl CsvFile<'_> {
    /// Returns the position of a column. `columns` are all that are wanted: their exact names take
    /// precedence over one in another case.
    fn find_column(&self, column: &str, columns: &[String]) -> Result<Option<usize>, Diagnostic> {
        let names = self.header.values();
        let has_exact = names.iter().any(|name| name == column);
        let is_match = |name: &String| {
            name == column
                || !has_exact && name.eq_ignore_ascii_case(column) && !columns.contains(name)
        };
        let mut positions = (0..names.len()).filter(|at| is_match(&names[*at]));
        let first = positions.next();
        let Some(again) = positions.next() else { return Ok(first) };
        let message = format!("the header has the column `{column}` twice");
        Err(self.error_at(self.header, again, message).help("rename or remove one"))
    }

    /// Refuses a first line that is evidently a row.
    pub(super) fn check_header(&self, help: &str) -> Result<(), Diagnostic> {
        let is_value = |name: &String| {
            name.starts_with(|first: char| first.is_ascii_digit() || first == '-')
                && !name.contains(char::is_alphabetic)
        };
        let names = self.header.values();
        let Some(at) = names.iter().position(is_value) else { return Ok(()) };
        let message = format!("the header has the value `{}` instead of a column name", names[at]);
        Err(self.error_at(self.header, at, message).help(help))
    }

    /// Refuses a first line that resembles the rows below it. For a job without columns, nothing
    /// else shows that a header of only text is missing.
    pub(crate) fn check_unlike_rows(&self) -> Result<(), Diagnostic> {
        let names = self.header.values();
        let below = CsvFile { reader: None, ..*self }.take(EXAMINED_ROWS).map(|row| row.values());
        let rows = Vec::from_iter(below.filter(|row| row.len() == names.len() && *row != names));
        let column = |at: usize| rows.iter().map(move |row| &row[at]);
        let has_digit = |text: &String| text.contains(|letter: char| letter.is_ascii_digit());
        let is_name = |at: usize| !has_digit(&names[at]) && column(at).all(has_digit);
        if self.header.text == NO_NAMES || rows.is_empty() || (0..names.len()).any(is_name) {
            return Ok(());
        }
        let is_value = |at: &usize| {
            let own = pattern(&names[*at]);
            let has_their_pattern =
                own.contains(['9', '@']) && column(*at).all(|value| pattern(value) == own);
            has_their_pattern || column(*at).any(|value| !value.is_empty() && *value == names[*at])
        };
        let Some(at) = (0..names.len()).find(is_value) else { return Ok(()) };
        let message = format!("`{}` is like the values below it, not a column name", names[at]);
        Err(self.error_at(self.header, at, message).help(MISSING_HELP))
    }

    /// Returns the position of each of `columns` in the rows.
    pub(super) fn find_columns(&self, columns: &[String]) -> Result<Vec<usize>, Diagnostic> {
        let help = format!("begin the file with a header that has the names {}", columns.join(","));
        let mut later_names = self.header.raw_fields().skip(1).peekable();
        if later_names.peek().is_some() && later_names.all(|name| name.starts_with(' ')) {
            let problem = self.error_at(self.header, 1, "a space follows each delimiter".into());
            return Err(problem.help("remove these in all lines: they would be part of the values"));
        }
        let mut positions = Vec::new();
        for column in columns {
            let Some(position) = self.find_column(column, columns)? else {
                self.check_header(&help)?;
                let message = format!("there is no column `{column}`");
                return Err(self.error_at(self.header, usize::MAX, message).help(help));
            };
            positions.push(position);
        }
        Ok(positions)
    }

    /// Returns the positions of the columns that hold the key, the timestamp and the headers of a
    /// record.
    pub(super) fn find_named<'n>(
        &self,
        named: RecordFields<'n>,
    ) -> Result<BTreeMap<&'n str, usize>, Diagnostic> {
        let mut positions = BTreeMap::new();
        for (setting, column) in named.names() {
            let Some(index) = self.find_column(column, &[])? else {
                let names = self.header.values();
                let message = format!("there is no column `{column}`, which `csv.{setting}` names");
                let help = suggest(column, names.iter().map(String::as_str), "columns");
                return Err(self.error_at(self.header, names.len(), message).help(help));
            };
            positions.insert(column, index);
        }
        Ok(positions)
    }
}
