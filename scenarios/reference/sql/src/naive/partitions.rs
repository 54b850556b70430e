//! Groups lines by keys that can be open.

use std::collections::BTreeMap;

use stormglass_sql_functions::types::SqlType;

use super::order::SortColumn;
use crate::cell::{Cell, Origin, combinations};
use crate::line::Line;

/// Lines that share no key with those of other parts.
pub(super) struct Part {
    pub(super) lines: Vec<Line>,
    /// The reason why the lines can have several keys; `None` if they certainly have one.
    pub(super) mixed: Option<Origin>,
}

/// Returns the parts. Those with exact keys are in the order of their keys.
pub(super) fn partition(lines: Vec<Line>, key: &[usize]) -> Vec<Part> {
    let (exact, open): (Vec<usize>, Vec<usize>) =
        key.iter().partition(|at| lines.iter().all(|line| line.cells[**at].exact().is_some()));
    let mut groups = by_equal_cells(lines, &exact);
    for column in &open {
        groups = groups.into_iter().flat_map(|lines| by_overlap(lines, *column)).collect();
    }
    groups.into_iter().flat_map(|lines| by_choices(lines, &open)).collect()
}

pub(super) fn by_equal_cells(lines: Vec<Line>, columns: &[usize]) -> Vec<Vec<Line>> {
    if columns.is_empty() && !lines.is_empty() {
        return vec![lines];
    }
    let mut numbers = BTreeMap::<Vec<Cell>, usize>::new();
    let (mut key, mut sizes) = (Vec::new(), Vec::new());
    let by_line = Vec::from_iter(lines.iter().map(|line| {
        key.clear();
        key.extend(columns.iter().map(|at| line.cells[*at].clone()));
        let number = numbers.get(&key).copied().unwrap_or(sizes.len());
        if number == sizes.len() {
            numbers.insert(key.clone(), number);
            sizes.push(0);
        }
        sizes[number] += 1;
        number
    }));
    let mut groups = Vec::from_iter(sizes.into_iter().map(Vec::with_capacity));
    lines.into_iter().zip(by_line).for_each(|(line, number)| groups[number].push(line));
    numbers.into_values().map(|number| std::mem::take(&mut groups[number])).collect()
}

/// Separates the lines whose ranges in a column do not overlap.
fn by_overlap(mut lines: Vec<Line>, column: usize) -> Vec<Vec<Line>> {
    let blocks = SortColumn::ascending(column, SqlType::Null).split(&mut lines);
    let mut lines = lines.into_iter();
    blocks.iter().map(|block| lines.by_ref().take(block.range.len()).collect()).collect()
}

/// Makes a line an optional member of the part of each key that it can have, if these are few.
fn by_choices(lines: Vec<Line>, key: &[usize]) -> Vec<Part> {
    if key.is_empty() || lines.len() == 1 {
        return vec![Part { lines, mixed: None }];
    }
    let mut members = Vec::new();
    for line in &lines {
        let Some(choices) = combinations(&line.cells_at(key)) else {
            return vec![Part { mixed: line.origin_at(key).cloned(), lines }];
        };
        for values in choices {
            let doubt = line.origin_at(key).max(line.doubt.as_ref()).cloned();
            let mut member = Line { doubt, ..line.clone() };
            key.iter().zip(values).for_each(|(at, value)| member.cells[*at] = Cell::Exact(value));
            members.push(member);
        }
    }
    by_equal_cells(members, key).into_iter().map(|lines| Part { lines, mixed: None }).collect()
}

/// Returns the different keys of lines of one [`Part`].
pub(super) fn distinct_keys(lines: &[Line], mixed: Option<&Origin>, key: &[usize]) -> Vec<Line> {
    let of_group =
        |lines: &[Line]| Line::new(lines[0].cells_at(key)).provided(Line::any_exists(lines));
    let Some(origin) = mixed else { return Vec::from_iter(of_group(lines)) };
    let (exact, open): (Vec<_>, Vec<_>) =
        lines.iter().cloned().partition(|line| line.origin_at(key).is_none());
    let mut keys =
        Vec::from_iter(by_equal_cells(exact, key).iter().filter_map(|lines| of_group(lines)));
    // Two lines can have the same key, so an open key is certain only if no other is.
    let has_certain = keys.iter().any(Line::is_certain);
    let certain = open.iter().position(Line::is_certain).filter(|_| !has_certain);
    for (at, line) in open.iter().enumerate() {
        let line = Line::new(line.cells_at(key));
        keys.push(if Some(at) == certain { line } else { line.doubted(origin) });
    }
    keys
}
