//! Groups expected rows (*lines*) by keys whose cells may allow several values (*open* cells).

use hashbrown::HashTable;
use stormglass_sql_functions::types::SqlType;

use super::order::SortColumn;
use crate::cell::{Cell, Origin, combinations, hash_values};
use crate::line::Line;

/// Lines that share no key with those of other parts.
pub(super) struct Part {
    pub(super) lines: Vec<Line>,
    /// The reason why the lines can have several keys; `None` if they certainly have one.
    pub(super) mixed: Option<Origin>,
}

/// Returns the parts. Those with exact keys are in the order of their keys.
pub(super) fn partition(lines: Vec<Line>, key: &[usize]) -> impl Iterator<Item = Part> + use<> {
    // Group by the columns that are exact in all lines, then separate ranges that do not overlap,
    // and finally enumerate the keys that remain open.
    let (exact, open): (Vec<usize>, Vec<usize>) =
        key.iter().partition(|at| lines.iter().all(|line| line.cells[**at].exact().is_some()));
    by_equal_cells(lines, &exact).flat_map(move |lines| {
        let mut groups = vec![lines];
        for column in &open {
            groups = groups.into_iter().flat_map(|lines| by_overlap(lines, *column)).collect();
        }
        Vec::from_iter(groups.into_iter().flat_map(|lines| by_choices(lines, &open)))
    })
}

/// Groups lines whose cells in `columns` are equal. Returns one group after the other, so that the
/// lines are not held in two lists at once.
pub(super) fn by_equal_cells(
    mut lines: Vec<Line>,
    columns: &[usize],
) -> impl Iterator<Item = Vec<Line>> + use<> {
    let key = |number: u32| {
        let cells = &lines[number as usize].cells;
        columns.iter().map(move |at| &cells[*at])
    };
    let hash = |cells: &[Cell]| hash_values(columns.iter().filter_map(|at| cells[*at].exact()));
    // Each group with an exact key has the cells of its first line.
    let (mut exact, mut groups) = (HashTable::<(&[Cell], Vec<u32>)>::new(), Vec::new());
    for (Line { cells, .. }, number) in lines.iter().zip(0_u32..) {
        if columns.iter().any(|at| cells[*at].exact().is_none()) {
            groups.push(vec![number]);
            continue;
        }
        let has_key = |first: &[Cell]| columns.iter().all(|at| first[*at] == cells[*at]);
        let entry = exact.entry(hash(cells), |(first, _)| has_key(first), |(first, _)| hash(first));
        let (_, group) = entry.or_insert_with(|| (&cells[..], Vec::new())).into_mut();
        group.push(number);
    }
    groups.extend(exact.into_iter().map(|(_, group)| group));
    groups.sort_by(|a, b| key(a[0]).cmp(key(b[0])));
    // Open cells have no hash, so their lines meet only here.
    groups.dedup_by(|later, first| {
        key(later[0]).eq(key(first[0])).then(|| first.append(later)).is_some()
    });
    groups.into_iter().map(move |group| {
        Vec::from_iter(group.iter().map(|at| std::mem::take(&mut lines[*at as usize])))
    })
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
            let uncertainty = line.origin_at(key).max(line.uncertainty.as_ref()).cloned();
            let mut member = Line { uncertainty, ..line.clone() };
            key.iter()
                .zip(values)
                .for_each(|(column, value)| member.cells[*column] = Cell::Exact(value));
            members.push(member);
        }
    }
    by_equal_cells(members, key).map(|lines| Part { lines, mixed: None }).collect()
}

/// Returns the different keys of lines of one [`Part`].
pub(super) fn distinct_keys(lines: &[Line], mixed: Option<&Origin>, key: &[usize]) -> Vec<Line> {
    let of_group =
        |lines: &[Line]| Line::new(lines[0].cells_at(key)).provided(Line::any_exists(lines));
    let Some(origin) = mixed else { return Vec::from_iter(of_group(lines)) };
    let (exact, open): (Vec<_>, Vec<_>) =
        lines.iter().cloned().partition(|line| line.origin_at(key).is_none());
    let mut keys = Vec::from_iter(by_equal_cells(exact, key).filter_map(|lines| of_group(&lines)));
    // Two lines can have the same key, so an open key is certain only if no other is.
    let has_certain = keys.iter().any(Line::is_certain);
    let certain = open.iter().position(Line::is_certain).filter(|_| !has_certain);
    for (at, line) in open.iter().enumerate() {
        let line = Line::new(line.cells_at(key));
        keys.push(if Some(at) == certain { line } else { line.with_uncertainty(origin) });
    }
    keys
}
