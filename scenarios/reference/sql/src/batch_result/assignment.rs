//! Assigns the rows found in a sink to the expected rows (*lines*) of a batch result: a maximum
//! bipartite matching, by augmenting paths.
//!
//! A line with *open* cells, which allow several values, can fit several rows. Interchangeable
//! lines form a *class*, and are searched together.
//!
//! Lines that certainly exist are matched first. A matched line never loses its row without getting
//! another, so no other assignment leaves fewer missing lines or fewer surplus rows.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use super::found_rows::{Candidates, FoundRows};
use crate::cell::Cell;
use crate::line::Line;

pub(super) struct Assignment<'a> {
    /// The certain lines without a row.
    pub(super) missing: Vec<&'a Line>,
    /// Per found row: the number of copies without a line.
    pub(super) surplus: Vec<i64>,
}

/// Lines with the same [`ClassKey`].
struct Class<'a> {
    cells: &'a [Cell],
    candidates: Candidates,
    /// Number of leading candidates that do not fit or have no free copy.
    tried: usize,
    /// Whether a search has shown that the class can get no more rows.
    is_exhausted: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ClassKey {
    /// The line's cells. If they all come from one position of a tie (rows that an `ORDER BY` does
    /// not distinguish), that position is erased, so that all positions share a class.
    cells: Vec<Cell>,
    /// Separates the copies that a join has made of one position: they can be the same row.
    copy: usize,
}

impl ClassKey {
    fn new<'a>(cells: &'a [Cell], copies: &mut BTreeMap<&'a [Cell], usize>) -> ClassKey {
        let mut key = ClassKey { cells: cells.to_vec(), copy: 0 };
        let mut choices = cells.iter().filter_map(Cell::pick).map(|pick| (pick.tie, pick.position));
        let Some(first) = choices.next() else { return key };
        key.copy = *copies.entry(cells).and_modify(|count| *count += 1).or_default();
        if choices.all(|other| other == first) {
            for cell in key.cells.iter_mut().filter(|cell| cell.pick().is_some()) {
                let Cell::Open(open) = cell else { continue };
                if let Some(pick) = &mut Rc::make_mut(open).pick {
                    pick.position = 0;
                }
            }
        }
        key
    }
}

/// A step of an augmenting path: a class gives a row to the class `taker`.
#[derive(Clone, Copy)]
struct Transfer {
    row: usize,
    taker: usize,
}

struct Search<'a> {
    found: FoundRows<'a>,
    classes: Vec<Class<'a>>,
    /// Per found row: the number of free copies.
    free: Vec<i64>,
    /// Per found row: the class of each copy that is assigned.
    holders: Vec<Vec<usize>>,
}

impl<'a> Assignment<'a> {
    /// Matches `lines` with the `found` rows, of which `free` gives the number of copies.
    pub(super) fn new(lines: &'a [Line], found: FoundRows<'a>, mut free: Vec<i64>) -> Self {
        let (exact, open): (Vec<&Line>, Vec<_>) = lines.iter().partition(|line| line.is_exact());
        let mut missing = Vec::new();
        for (row, line) in found.positions(&exact).into_iter().zip(exact) {
            match row.filter(|row| free[*row] > 0) {
                Some(row) => free[row] -= 1,
                None => missing.push(line),
            }
        }
        let (mut free_count, holders) = (free.iter().sum::<i64>(), vec![Vec::new(); free.len()]);
        let mut search = Search { found, classes: Vec::new(), free, holders };
        let (certain, optional): (Vec<_>, Vec<_>) =
            open.into_iter().partition(|line| line.is_certain());
        let (mut classes, mut copies) = (BTreeMap::new(), BTreeMap::new());
        for line in certain.into_iter().chain(optional) {
            let key = ClassKey::new(&line.cells, &mut copies);
            let class = *classes.entry(key).or_insert_with(|| search.add_class(&line.cells));
            if free_count > 0 && search.augment(class) {
                free_count -= 1;
            } else if line.is_certain() {
                missing.push(line);
            }
        }
        Assignment { missing, surplus: search.free }
    }
}

impl<'a> Search<'a> {
    fn add_class(&mut self, cells: &'a [Cell]) -> usize {
        let candidates = self.found.candidates(cells);
        self.classes.push(Class { cells, candidates, tried: 0, is_exhausted: false });
        self.classes.len() - 1
    }

    /// Whether a row fits a class, and the class may hold one more copy of it.
    fn can_take(&self, class: usize, row: usize) -> bool {
        let (most, holders) =
            (self.found.max_copies(row, self.classes[class].cells), &self.holders[row]);
        holders.len() < most || holders.iter().filter(|holder| **holder == class).count() < most
    }

    fn take_free_row(&mut self, class: usize) -> bool {
        let candidates = self.classes[class].candidates.clone();
        for &row in &candidates.rows()[self.classes[class].tried..] {
            if self.free[row] > 0 && self.can_take(class, row) {
                self.free[row] -= 1;
                self.holders[row].push(class);
                return true;
            }
            self.classes[class].tried += 1;
        }
        false
    }

    /// Gives one more row to a class, if necessary from a class that can take another one.
    fn augment(&mut self, start: usize) -> bool {
        if self.classes[start].is_exhausted {
            return false;
        } else if self.take_free_row(start) {
            return true;
        }
        let (mut reached, mut queue) = (BTreeMap::from([(start, None)]), VecDeque::from([start]));
        while let Some(taker) = queue.pop_front() {
            for (holder, row) in self.rivals(taker) {
                if self.classes[holder].is_exhausted || reached.contains_key(&holder) {
                    continue;
                }
                reached.insert(holder, Some(Transfer { row, taker }));
                if self.take_free_row(holder) {
                    self.transfer_rows(holder, &reached);
                    return true;
                }
                queue.push_back(holder);
            }
        }
        reached.keys().for_each(|class| self.classes[*class].is_exhausted = true);
        false
    }

    /// Returns the classes that hold a row that fits this class, each with that row.
    fn rivals(&self, class: usize) -> Vec<(usize, usize)> {
        let candidates = self.classes[class].candidates.rows();
        let fitting = candidates.iter().filter(|row| self.can_take(class, **row));
        fitting.flat_map(|row| self.holders[*row].iter().map(|holder| (*holder, *row))).collect()
    }

    /// Passes rows back along an augmenting path, from `giver` to the class that started the
    /// search.
    fn transfer_rows(&mut self, mut giver: usize, path: &BTreeMap<usize, Option<Transfer>>) {
        while let Some(Transfer { row, taker }) = path[&giver] {
            let holder = self.holders[row].iter_mut().find(|holder| **holder == giver);
            *holder.expect("the path was found through this row") = taker;
            giver = taker;
        }
    }
}
