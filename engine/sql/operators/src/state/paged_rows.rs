//! A sorted sequence of rows in one cell of state, with cheap changes at any position.
//!
//! The cell is a list of pages. A page is a list with the values of consecutive rows, and is never
//! empty. A search reads a logarithmic number of rows, and a change moves those of one page.

use stormglass_api::value::{Value, push_row, remove_values};
use stormglass_sql_functions::aggregate::list_mut;

use crate::bolt::{pack_row, unpack_row};

/// Number of rows above which a page is split in half.
const PAGE_ROWS: usize = 64;

/// The position of a row, or the end. A change of the rows makes it invalid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowCursor {
    page: usize,
    /// Index of the row's first value in the page.
    start: usize,
}

/// The pages of a cell, for rows of `width` values.
pub struct PagedRows<'a> {
    pub pages: &'a mut Vec<Value>,
    pub width: usize,
}

/// Returns the first of the numbers below `end` for which `is_before` is false.
#[inline(always)]
pub(crate) fn partition_point(mut end: usize, is_before: impl Fn(usize) -> bool) -> usize {
    let mut start = 0;
    while start < end {
        let middle = start.midpoint(end);
        if is_before(middle) { start = middle + 1 } else { end = middle }
    }
    start
}

impl PagedRows<'_> {
    #[inline]
    fn page(&self, page: usize) -> &[Value] {
        self.pages.get(page).map_or(&[], unpack_row)
    }

    #[inline]
    pub fn end(&self) -> RowCursor {
        RowCursor { page: self.pages.len(), start: 0 }
    }

    #[inline]
    pub fn get(&self, at: RowCursor) -> Option<&[Value]> {
        self.page(at.page).get(at.start..at.start + self.width)
    }

    /// Returns the position that is `rows` after another, or the end.
    #[inline]
    pub fn skip(&self, RowCursor { mut page, start }: RowCursor, rows: usize) -> RowCursor {
        let mut start = start.saturating_add(rows.saturating_mul(self.width));
        while page < self.pages.len() && start >= self.page(page).len() {
            (start, page) = (start - self.page(page).len(), page + 1);
        }
        RowCursor { page, start }.min(self.end())
    }

    /// Returns the position of the row with this index, or the end.
    #[inline]
    pub fn nth(&self, index: usize) -> RowCursor {
        self.skip(RowCursor::default(), index)
    }

    /// Returns the number of rows before a position, but at most `max`.
    pub fn index_of(&self, at: RowCursor, max: usize) -> usize {
        let (mut values, enough) = (at.start, max.saturating_mul(self.width));
        for page in 0..at.page {
            values += self.page(page).len();
            if values >= enough {
                break;
            }
        }
        max.min(values / self.width)
    }

    /// Returns the first row in a range for which `is_wanted` holds.
    pub fn find(
        &self,
        range: std::ops::Range<RowCursor>,
        is_wanted: impl Fn(&[Value]) -> bool,
    ) -> Option<RowCursor> {
        (range.start.page..=range.end.page).find_map(|page| {
            let first = if page == range.start.page { range.start.start } else { 0 };
            let end = if page == range.end.page { range.end.start } else { self.page(page).len() };
            let row = self.page(page)[first..end].chunks(self.width).position(&is_wanted)?;
            Some(RowCursor { page, start: first + row * self.width })
        })
    }

    /// Calls `find` with the values of each page, until it returns the index of a row in that page.
    #[inline]
    pub(crate) fn find_by_page(
        &self,
        find: impl Fn(&[Value]) -> Option<usize>,
    ) -> Option<RowCursor> {
        (0..self.pages.len())
            .find_map(|page| Some(RowCursor { page, start: find(self.page(page))? * self.width }))
    }

    /// Binary search: returns the first position at or after `first` for whose row `is_before` is
    /// false.
    #[inline]
    pub fn search(&self, first: RowCursor, is_before: impl Fn(&[Value]) -> bool) -> RowCursor {
        let ends_before =
            |page: &Value| unpack_row(page).rchunks(self.width).next().is_some_and(&is_before);
        let page = first.page + self.pages[first.page..].partition_point(ends_before);
        let skipped = if page == first.page { first.start } else { 0 };
        let values = &self.page(page)[skipped..];
        let row = partition_point(values.len() / self.width, |row| {
            is_before(&values[row * self.width..][..self.width])
        });
        RowCursor { page, start: skipped + row * self.width }
    }

    /// As [`PagedRows::search`] in all rows, for a position that is mostly among the last ones.
    #[inline]
    pub(crate) fn search_near_end(&self, is_before: impl Fn(&[Value]) -> bool) -> RowCursor {
        let page = self.pages.len().saturating_sub(1);
        let values = self.page(page);
        match values.rchunks(self.width).position(&is_before) {
            Some(0) => self.end(),
            Some(later) => RowCursor { page, start: values.len() - later * self.width },
            None => self.search(RowCursor::default(), is_before),
        }
    }

    pub fn insert(&mut self, mut at: RowCursor, row: &[Value]) {
        assert_eq!(row.len(), self.width, "all rows of a state have the same columns");
        if at == self.end() {
            let Some(last) = at.page.checked_sub(1) else { return self.pages.push(pack_row(row)) };
            at = RowCursor { page: last, start: self.page(last).len() };
        }
        let page = list_mut(&mut self.pages[at.page]);
        push_row(page, row);
        if at.start + self.width < page.len() {
            page[at.start..].rotate_right(self.width);
        }
        if page.len() > PAGE_ROWS * self.width {
            let upper = page.split_off(PAGE_ROWS / 2 * self.width);
            self.pages.insert(at.page + 1, Value::List(upper.into()));
        }
    }

    /// Moves the row at a position to the end of `removed`.
    pub fn remove(&mut self, at: RowCursor, removed: &mut Vec<Value>) {
        let page = list_mut(&mut self.pages[at.page]);
        let row = at.start..at.start + self.width;
        // `extend` would move each value in overlapping pieces, which stalls the processor.
        for value in &mut page[row.clone()] {
            if value.push_inline(removed).is_none() {
                removed.push(std::mem::replace(value, Value::Null));
            }
        }
        remove_values(page, row);
        if page.is_empty() {
            self.pages.remove(at.page);
        } else if 4 * page.len() + 16 * self.width < page.capacity() {
            // Less than a quarter of the capacity is used.
            page.shrink_to(2 * page.len());
        }
    }

    /// Overwrites the row at a position.
    pub fn replace(&mut self, at: RowCursor, row: &[Value]) {
        list_mut(&mut self.pages[at.page])[at.start..][..self.width].clone_from_slice(row);
    }

    /// Returns the rows before and after a row, if there is only one page.
    #[inline]
    pub(crate) fn neighbors(&self, at: RowCursor) -> Option<[Option<&[Value]>; 2]> {
        let previous = at.start.checked_sub(self.width);
        let row = |start| self.get(RowCursor { page: 0, start });
        (self.pages.len() == 1).then(|| [previous.and_then(row), row(at.start + self.width)])
    }

    /// Keeps only the first rows.
    pub fn truncate(&mut self, rows: usize) {
        let RowCursor { page, start } = self.nth(rows);
        self.pages.truncate(page + usize::from(start > 0));
        if let Some(last) = self.pages.get_mut(page) {
            list_mut(last).truncate(start);
        }
    }
}

/// Returns all rows of a cell's pages, in order.
pub fn rows_in(pages: &[Value], width: usize) -> impl DoubleEndedIterator<Item = &[Value]> {
    pages.iter().flat_map(move |page| unpack_row(page).chunks(width))
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_sql_functions::dice::Dice;

    #[test]
    fn pages_behave_like_one_sorted_vector() {
        let (mut dice, mut model) = (Dice::new(1, &[]), Vec::<[Value; 2]>::new());
        let mut rows = PagedRows { pages: &mut Vec::new(), width: 2 };
        for step in 0..3_000 {
            let row = [Value::Int(dice.below(200) as i64), Value::Int(step)];
            let skipped = model.len().min(dice.below(100) as usize);
            let index = model.partition_point(|other| other[0] < row[0]);
            let at = rows.search(rows.nth(0), |other| other[0] < row[0]);
            assert_eq!((rows.nth(index), rows.index_of(at, 150)), (at, index.min(150)));
            assert_eq!(rows.search_near_end(|other| other[0] < row[0]), at);
            let later = rows.search(rows.nth(skipped), |other| other[0] < row[0]);
            let found = rows.find(rows.nth(skipped)..rows.end(), |other| other[0] >= row[0]);
            assert_eq!([later, found.unwrap_or(rows.end())], [rows.nth(index.max(skipped)); 2]);
            if step % 1_000 == 600 {
                rows.truncate(index);
                model.truncate(index);
            } else if step % 1_000 > 600 && index < model.len() {
                let mut removed = Vec::new();
                rows.remove(at, &mut removed);
                assert_eq!(removed, model.remove(index));
            } else {
                rows.insert(at, &row);
                model.insert(index, row);
            }
            assert!(rows_in(rows.pages, 2).eq(&model));
        }
    }
}
