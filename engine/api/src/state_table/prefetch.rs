//! Software prefetching of state rows and their lists into the CPU cache.
//!
//! The items of a list are several dependent cache misses away from its key. A software pipeline
//! (Chen et al., 2004) follows one pointer per stage while the caller works on earlier rows. A
//! frequently used row is loaded only once. Prefetching never affects results, so stale positions
//! are harmless.
//!
//! A *visit* is one access to a row by the caller. Visits are counted in *rounds*, within which a
//! row is loaded only once, and in shorter *bursts*.

use alloc::vec::Vec;

use crate::value::{Value, prefetch, prefetch_header, prefetch_values};

/// Number of visits between two stages of a row.
const GAP: usize = 2;
/// The stages load a row, the headers of its lists, their items, and both for nested lists.
const STAGES: usize = 5;
/// Number of visits for which a row is expected to stay in the cache.
const ROUND: usize = 512;
/// Number of visits whose new rows are loaded without a pause, so that pauses are predictable.
const BURST: usize = 32;

/// The part of each list that will be used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ListPart {
    /// Only the first and the last items.
    #[default]
    Ends,
    /// All items.
    All,
}

/// A table's keys and cells as one slice, and the number of values per row.
pub type FlatRows<'a> = (&'a [Value], usize);

/// Whether a table has enough values in lists for a [`RowPrefetcher`] to save time.
pub fn has_many_lists((values, width): FlatRows<'_>, rows: usize) -> bool {
    // A heuristic: estimate the number of values in lists from four sample rows.
    let nested = |cell: &Value| if let Value::List(items) = cell { 4 + items.len() } else { 0 };
    let mut samples = (1..5).map(|nth| &values[rows * nth / 5 * width..][..width]);
    rows >= 64 && samples.any(|row| rows * row.iter().map(nested).sum::<usize>() >= 1_024)
}

/// A row that the caller will visit.
#[derive(Clone, Copy, Debug)]
struct UpcomingRow {
    /// Index of its first value.
    start: u32,
    /// One bit for each value that is a list for the next stage.
    lists: u32,
    /// The first visit of its burst.
    due: u32,
}

impl UpcomingRow {
    #[inline(always)]
    fn values<'a>(self, (values, width): FlatRows<'a>) -> &'a [Value] {
        let start = self.start as usize;
        // The address of the default slice is not mapped, which makes a prefetch slow.
        values.get(start..start.wrapping_add(width)).unwrap_or(&values[..0])
    }

    #[inline(always)]
    fn visit_lists(mut self, values: &[Value], mut visit: impl FnMut(&Value)) {
        while self.lists != 0 {
            let index = self.start.wrapping_add(self.lists.trailing_zeros());
            if let Some(list) = values.get(index as usize) {
                visit(list);
            }
            self.lists &= self.lists - 1;
        }
    }

    /// Visits the lists among the last two items of each list.
    #[inline(always)]
    fn visit_nested(self, values: &[Value], mut visit: impl FnMut(&Value)) {
        self.visit_lists(values, |list| {
            for item in &list.items()[list.items().len().saturating_sub(2)..] {
                if matches!(item, Value::List(_)) {
                    visit(item);
                }
            }
        });
    }
}

/// Prefetches rows ahead of a caller that visits them in a known order.
#[derive(Clone, Debug, Default)]
pub struct RowPrefetcher {
    upcoming: Vec<UpcomingRow>,
    part: ListPart,
    visits: u32,
    /// Number of upcoming rows that have left the pipeline.
    loaded: usize,
    /// Detects rows that repeat within a round. Indexed by position modulo [`ROUND`], it holds a
    /// hash of the last announced position and its round.
    recent: Vec<u16>,
    rounds: usize,
    has_nested_lists: bool,
}

impl RowPrefetcher {
    /// Announces the positions of the next rows.
    #[inline]
    pub fn start(
        &mut self,
        rows: FlatRows<'_>,
        part: ListPart,
        positions: impl Iterator<Item = usize>,
    ) {
        self.start_with(rows, part, positions.map(|position| position as u32), |position| {
            Some(position as usize)
        });
    }

    /// Announces the next rows by their hashes. `hashes` is consumed before `locate` is first
    /// called, so the iterator can prefetch an index. `locate` returns a row's position, or `None`
    /// to skip it.
    #[inline]
    pub fn start_with(
        &mut self,
        rows: FlatRows<'_>,
        part: ListPart,
        hashes: impl Iterator<Item = u32>,
        locate: impl Fn(u32) -> Option<usize>,
    ) {
        self.upcoming.clear();
        self.recent.resize(ROUND, 0);
        // `start` holds the hash until the row is located below. This is a separate short loop, so
        // that the cache misses of many positions overlap.
        hashes.for_each(|start| self.upcoming.push(UpcomingRow { start, lists: 0, due: 0 }));
        let (upcoming, recent) = (&mut self.upcoming[..], &mut self.recent[..ROUND]);
        let (visits, round, mut distinct_rows) = (upcoming.len(), self.rounds + 1, 0);
        for visit in 0..visits {
            let Some(position) = locate(upcoming[visit].start) else { continue };
            let mark = ((round + visit / ROUND).wrapping_mul(0x9e37) ^ (position / ROUND)) as u16;
            let is_repeated = core::mem::replace(&mut recent[position % ROUND], mark) == mark;
            let (start, due) =
                (position.wrapping_mul(rows.1) as u32, (visit - visit % BURST) as u32);
            // Without a branch, because the CPU cannot predict which rows repeat.
            upcoming[distinct_rows] = UpcomingRow { start, lists: 0, due };
            distinct_rows += usize::from(!is_repeated);
        }
        self.upcoming.truncate(distinct_rows);
        (self.part, self.visits, self.loaded, self.rounds) = (part, 0, 0, round + visits / ROUND);
        self.fill(rows);
    }

    /// Fills the pipeline stage by stage, so that the first misses overlap too.
    fn fill(&mut self, rows: FlatRows<'_>) {
        self.fill_stage(rows, 0);
        self.fill_stage(rows, 1);
        self.fill_stage(rows, 2);
        // Most tables have no nested lists, so only some rounds look for them.
        if self.has_nested_lists || self.rounds % 8 == 1 || self.upcoming.len() > 2 * BURST {
            self.fill_stage(rows, 3);
            self.fill_stage(rows, 4);
        }
    }

    #[inline(always)]
    fn fill_stage(&mut self, rows: FlatRows<'_>, stage: usize) {
        for index in 0..self.upcoming.len().min((STAGES - stage) * GAP) {
            self.load(rows, stage, index);
        }
    }

    /// Reports the visit of a row.
    #[inline(always)]
    pub fn advance(&mut self, rows: FlatRows<'_>) {
        if let Some(next) = self.upcoming.get(self.loaded) {
            if next.due <= self.visits {
                self.step(rows);
            }
            self.visits = self.visits.wrapping_add(1);
        }
    }

    /// Advances the pipeline by one row. Earlier stages work further ahead.
    #[inline(never)]
    fn step(&mut self, rows: FlatRows<'_>) {
        let loaded = self.loaded;
        let index = |stage: usize| loaded.wrapping_add((STAGES - stage) * GAP);
        self.loaded += 1;
        self.load(rows, 0, index(0));
        self.load(rows, 1, index(1));
        self.load(rows, 2, index(2));
        if self.has_nested_lists {
            self.load(rows, 3, index(3));
            self.load(rows, 4, index(4));
        }
    }

    /// Runs one of the `STAGES` for the upcoming row at `index`, if there is one.
    #[inline(always)]
    fn load(&mut self, rows: FlatRows<'_>, stage: usize, index: usize) {
        let (Some(row), part) = (self.upcoming.get_mut(index), self.part) else { return };
        match stage {
            0 => prefetch_values(row.values(rows)),
            1 => {
                // Without a branch, because the CPU cannot predict which cells are set.
                let is_list = row.values(rows).iter().map(|cell| matches!(cell, Value::List(_)));
                row.lists = is_list.rfold(0, |bits, is_list| bits << 1 | u32::from(is_list));
                row.visit_lists(rows.0, prefetch_header);
            }
            2 => row.visit_lists(rows.0, |list| prefetch_items(list.items(), part)),
            3 => row.visit_nested(rows.0, |list| {
                self.has_nested_lists = true;
                prefetch_header(list);
            }),
            _ => row.visit_nested(rows.0, |list| prefetch_items(list.items(), part)),
        }
    }
}

/// Prefetches three 64-byte cache lines at each end of a list, or the list from its start if it is
/// long and all items will be used.
#[inline(always)]
fn prefetch_items(items: &[Value], part: ListPart) {
    let last = size_of_val(items).saturating_sub(1);
    if part == ListPart::All && last > 320 {
        return prefetch_values(items);
    }
    let tail = |bytes: usize| last.saturating_sub(bytes);
    for offset in [0, last.min(64), last.min(128), tail(128), tail(64), last] {
        prefetch(items.as_ptr().wrapping_byte_add(offset));
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn a_frequent_row_is_loaded_once_in_each_round() {
        let (mut prefetcher, values) = (RowPrefetcher::default(), vec![Value::Null; 3]);
        prefetcher.start((&values, 1), ListPart::All, (0..2 * ROUND).map(|visit| visit % 3));
        for expected in [3, 6] {
            (0..ROUND).for_each(|_| prefetcher.advance((&values, 1)));
            assert_eq!(prefetcher.loaded, expected);
        }
    }

    #[test]
    fn lists_are_found_in_a_table_that_shrinks() {
        let list = |items: Vec<Value>| Value::List(items.into());
        let row = [Value::Int(1), list(vec![]), Value::Null, list(vec![list(vec![])])];
        let values = Vec::from_iter(row.iter().cycle().take(400).cloned());
        let mut prefetcher = RowPrefetcher::default();
        prefetcher.start((&values, 4), ListPart::All, (0..100).chain([usize::MAX]));
        (0..200).for_each(|at| prefetcher.advance((&values[..400 - 2 * at], 4)));
        assert!(prefetcher.has_nested_lists);
        assert_eq!([0, 50, 99].map(|at| prefetcher.upcoming[at].lists), [0b1010, 0b1010, 0]);
    }
}
