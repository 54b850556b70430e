//! Tables and paragraphs in Markdown.

use stormglass::page::{WIDTH, wrap};

pub(super) fn code(text: &str) -> String {
    if text.contains('`') { format!("`` {text} ``") } else { format!("`{text}`") }
}

pub(super) fn code_list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(names.into_iter().map(code)).join(", ")
}

/// Escapes the markup in a text, except for code in backticks.
pub(super) fn escaped(text: &str) -> String {
    let (mut out, mut is_code) = (String::new(), false);
    for letter in text.chars() {
        is_code ^= letter == '`';
        if !is_code && matches!(letter, '<' | '*' | '[' | '\\') {
            out.push('\\');
        }
        out.push(letter);
    }
    out
}

pub(super) fn paragraph(text: &str) -> String {
    if text.is_empty() { String::new() } else { wrap(text, WIDTH).join("\n") + "\n\n" }
}

/// Returns a table, or nothing if there are no rows.
pub(super) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let line = |cells: [String; N]| {
        format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
    };
    let body = String::from_iter(rows.into_iter().map(line));
    if body.is_empty() {
        return body;
    }
    format!("{}|{}\n{body}\n", line(header.map(String::from)), " --- |".repeat(N))
}

/// Returns the code with which each row of a table begins.
pub(super) fn first_cells(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| Some(line.strip_prefix("| `")?.split_once("` |")?.0))
}
