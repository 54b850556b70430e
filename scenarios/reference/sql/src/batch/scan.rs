//! Passes rows through the batch evaluation without holding all of them.
//!
//! A `Stage` that has collected many rows settles those that are far behind the newest: it emits
//! their results and forgets them. It takes no watermark from the run for that, but guesses from
//! the disorder of its rows so far. A row that proves the guess wrong fails the evaluation, which
//! then starts again with more caution. So settling never changes a result.

use std::collections::BTreeMap;

use hashbrown::HashTable;
use smallvec::{Array, SmallVec};
use stormglass_api::value::{Value, fingerprint};
use stormglass_sql_operators::late::LateRow;

use super::result::{BatchEvalError, BatchResult, Row};

pub(crate) type Emit<'a> = &'a mut dyn FnMut(&[Value]) -> BatchResult<()>;

/// The rows of a relation. Each call emits some, and returns whether more can follow.
pub(crate) type Scan<'a> = Box<dyn FnMut(Emit<'_>) -> BatchResult<bool> + 'a>;

pub(crate) fn scan_rows<'a>(rows: impl AsRef<[Row]> + 'a) -> Scan<'a> {
    Box::new(move |emit| rows.as_ref().iter().try_for_each(|row| emit(row)).map(|()| false))
}

pub(crate) fn for_each_row(mut scan: Scan<'_>, mut visit: impl FnMut(&[Value])) -> BatchResult<()> {
    while scan(&mut |row| {
        visit(row);
        Ok(())
    })? {}
    Ok(())
}

pub(crate) fn collect_rows(scan: Scan<'_>) -> BatchResult<Vec<Row>> {
    let mut rows = Vec::new();
    for_each_row(scan, |row| rows.push(row.to_vec())).map(|()| rows)
}

/// Returns the rows of a scan with the effect of the `late` changes undone.
pub(crate) fn undo_changes<'a, 'l>(
    mut scan: Scan<'a>,
    late: impl Iterator<Item = &'l LateRow>,
) -> Scan<'a> {
    let mut surplus: BTreeMap<Row, i64> = BTreeMap::new();
    for LateRow { row, change, .. } in late {
        *surplus.entry(row.clone()).or_default() += if change.adds() { 1 } else { -1 };
    }
    if surplus.is_empty() {
        return scan;
    }
    Box::new(move |emit| {
        let has_more = scan(&mut |row| {
            let times = surplus.get_mut(row).filter(|times| **times > 0);
            let Some(times) = times else { return emit(row) };
            *times -= 1;
            Ok(())
        })?;
        // A dropped retraction leaves its row in place.
        for (row, times) in surplus.iter().take_while(|_| !has_more) {
            (*times..0).try_for_each(|_| emit(row))?;
        }
        Ok(has_more)
    })
}

/// Returns `rows` with the effect of the `late` changes undone.
pub(crate) fn without_late<'l>(
    rows: Vec<Row>,
    late: impl Iterator<Item = &'l LateRow>,
) -> BatchResult<Vec<Row>> {
    collect_rows(undo_changes(scan_rows(rows), late))
}

/// The conditions under which stages settle rows.
#[derive(Clone, Copy, Debug)]
pub struct Settling {
    /// Minimum number of rows or groups that a stage holds before it settles any.
    pub min_held: usize,
    /// Milliseconds by which rows are known to be out of order.
    pub disorder: i64,
}

/// An operator that holds rows.
pub(crate) trait Stage {
    fn add(&mut self, side: usize, row: &[Value], emit: Emit<'_>) -> BatchResult<()>;
    /// Number of rows or groups in memory.
    fn held(&self) -> usize;
    /// Emits the results that are final once no row with a time up to `until` follows.
    fn settle(&mut self, until: i64, emit: Emit<'_>) -> BatchResult<()>;
}

/// Returns the time in a column. Without one, a row is before all others.
#[inline]
pub(crate) fn time_of(row: &[Value], column: Option<usize>) -> i64 {
    column.and_then(|at| row[at].as_int()).unwrap_or(i64::MIN)
}

struct StageInput<'a> {
    /// `None` after the last row.
    scan: Option<Scan<'a>>,
    time: Option<usize>,
    newest: i64,
    disorder: i64,
}

impl StageInput<'_> {
    /// Emits some rows, all of which must be later than `settled`.
    #[inline]
    fn pull(
        &mut self,
        settled: Option<i64>,
        mut emit: impl FnMut(&[Value]) -> BatchResult<()>,
    ) -> BatchResult<()> {
        let Some(mut scan) = self.scan.take() else { return Ok(()) };
        let has_more = scan(&mut |row| {
            let time = time_of(row, self.time);
            self.newest = self.newest.max(time);
            self.disorder = self.disorder.max(self.newest.saturating_sub(time));
            if Some(time) <= settled {
                Err(BatchEvalError::SettledEarly(self.disorder))
            } else {
                emit(row)
            }
        })?;
        self.scan = has_more.then_some(scan);
        Ok(())
    }

    /// Guesses a time up to which all rows have come.
    fn complete_until(&self) -> Option<i64> {
        match self.scan {
            Some(_) => self.newest.checked_sub(self.disorder.checked_mul(2)? + 1),
            None => Some(i64::MAX),
        }
    }
}

/// Returns the output of a stage. Each input comes with its time column, if it has one.
pub(crate) fn staged<'a, const N: usize>(
    mut stage: impl Stage + 'a,
    inputs: [(Scan<'a>, Option<usize>); N],
    settling: Option<Settling>,
) -> Scan<'a> {
    let Settling { min_held, disorder } =
        settling.unwrap_or(Settling { min_held: usize::MAX, disorder: 0 });
    let mut inputs = inputs.map(|(scan, time)| StageInput {
        scan: Some(scan),
        time,
        newest: i64::MIN,
        disorder,
    });
    let (mut settled, mut max_held) = (None, min_held);
    Box::new(move |emit| {
        let open = inputs.iter_mut().enumerate().filter(|(_, input)| input.scan.is_some());
        let Some((side, input)) = open.min_by_key(|(_, input)| input.newest) else {
            return stage.settle(i64::MAX, emit).map(|()| false);
        };
        input.pull(settled, |row| stage.add(side, row, emit))?;
        if stage.held() >= max_held
            && let Some(until) = inputs.iter().map(StageInput::complete_until).min().flatten()
        {
            settled = settled.max(Some(until));
            if let Err(error) = stage.settle(until, emit) {
                // The error counts only if the guess was right.
                while let Some(input) = inputs.iter_mut().find(|input| input.scan.is_some()) {
                    input.pull(settled, |_| Ok(()))?;
                }
                return Err(error);
            }
            max_held = min_held.max(2 * stage.held());
        }
        Ok(true)
    })
}

/// A value for each key. Its methods never show the order of the hash table. Keys up to the length
/// of `A` need no allocation.
pub(crate) struct ByKey<T, A: Array = [Value; 1]> {
    entries: Vec<(SmallVec<A>, T)>,
    /// The fingerprint of each key, and the index of its entry.
    index: HashTable<(u64, usize)>,
    key: Row,
}

impl<T, A: Array<Item = Value>> ByKey<T, A> {
    pub(crate) fn new() -> Self {
        ByKey { entries: Vec::new(), index: HashTable::new(), key: Row::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the value of a key, which `new` creates if it is missing.
    #[inline]
    pub(crate) fn entry<'v>(
        &mut self,
        key: impl Iterator<Item = &'v Value>,
        new: impl FnOnce() -> T,
    ) -> &mut T {
        self.key.clear();
        key.for_each(|value| value.push_to(&mut self.key));
        let (hash, next) = (fingerprint(&self.key), self.len());
        let known = self.index.find(hash, |(_, at)| self.entries[*at].0.iter().eq(&self.key));
        let at = known.map_or(next, |(_, at)| *at);
        if at == next {
            self.index.insert_unique(hash, (hash, at), |(hash, _)| *hash);
            self.entries.push((self.key[..].into(), new()));
        }
        &mut self.entries[at].1
    }

    /// Visits all entries, and keeps those for which `visit` returns true. With `is_sorted` they
    /// come in the order of their keys, and otherwise in that of their creation.
    pub(crate) fn retain(
        &mut self,
        is_sorted: bool,
        mut visit: impl FnMut(&[Value], &mut T) -> BatchResult<bool>,
    ) -> BatchResult<()> {
        if is_sorted {
            self.entries.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        }
        self.index.clear();
        let kept = Vec::with_capacity(self.len());
        for (key, mut value) in std::mem::replace(&mut self.entries, kept) {
            if visit(&key, &mut value)? {
                let hash = fingerprint(&key);
                self.index.insert_unique(hash, (hash, self.entries.len()), |(hash, _)| *hash);
                self.entries.push((key, value));
            }
        }
        Ok(())
    }
}
