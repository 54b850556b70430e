//! The indexes over the rows of a top-N specification.
//!
//! One key can hold all rows of a job, and is cloned for each checkpoint. A large index therefore
//! keeps a journal of its edits. A clone shares the journal, and builds its own index only if it is
//! ever used.
//!
//! There are two indexes: the *others*, which are the rows ranked after the first N, and the
//! *copies*, which group rows by identity so that an update or a retraction finds its row.

use std::cmp::Ordering;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use hashbrown::HashTable;
use stormglass_api::value::Value;
use stormglass_sql_operators::sort::Order;

use crate::changes::compare;

/// Number of edits in a shared page of a journal. Fewer rows than this need no journal.
const PAGE_LEN: usize = 256;
/// A journal starts anew at this length, which limits the removed rows that it keeps alive.
const MAX_EDITS_PER_ROW: usize = 8;

/// A row in the order of a ranking.
#[derive(Clone, Debug)]
pub(super) struct Ranked {
    pub(super) order: Arc<[Order]>,
    pub(super) row: Box<[Value]>,
    /// The number of its arrival; negative if the newest row wins a tie.
    pub(super) arrival: i64,
    /// A hash of the values by which a change finds the row.
    pub(super) identity: u64,
}

impl Ord for Ranked {
    fn cmp(&self, other: &Self) -> Ordering {
        compare(&self.order, &self.row, &other.row).then(self.arrival.cmp(&other.arrival))
    }
}

impl PartialOrd for Ranked {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Ranked {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Ranked {}

#[derive(Clone, Copy, Debug)]
pub(super) enum Edit {
    AddOther,
    RemoveOther,
    AddCopy,
    RemoveCopy,
}

/// The rows with one hash of their identity, in order.
#[derive(Clone, Debug)]
struct Copies {
    identity: u64,
    best: Arc<Ranked>,
    rest: VecDeque<Arc<Ranked>>,
}

#[derive(Clone, Debug, Default)]
struct Index {
    /// The rows beyond the first N, if one of them can move up without a change of its own.
    others: BTreeSet<Arc<Ranked>>,
    /// All rows, including the first N, by identity. Empty if there are only inserts, or if the
    /// rows are scanned.
    copies: HashTable<Copies>,
}

impl Index {
    fn apply(&mut self, edit: Edit, row: &Arc<Ranked>) {
        match edit {
            Edit::AddOther => _ = self.others.insert(row.clone()),
            Edit::RemoveOther => _ = self.others.remove(row),
            Edit::AddCopy => self.add_copy(row.clone()),
            Edit::RemoveCopy => self.remove_copy(row),
        }
    }

    fn add_copy(&mut self, row: Arc<Ranked>) {
        let identity = row.identity;
        match self.copies.find_mut(identity, |copies| copies.identity == identity) {
            Some(Copies { best, rest, .. }) if row < *best => {
                rest.push_front(std::mem::replace(best, row))
            }
            Some(Copies { rest, .. }) => rest.insert(rest.partition_point(|old| *old < row), row),
            None => {
                let copies = Copies { identity, best: row, rest: VecDeque::new() };
                self.copies.insert_unique(identity, copies, |copies| copies.identity);
            }
        }
    }

    fn remove_copy(&mut self, row: &Arc<Ranked>) {
        let entry = self.copies.find_entry(row.identity, |copies| copies.identity == row.identity);
        let mut entry = entry.expect("the row is stored");
        let Copies { best, rest, .. } = entry.get_mut();
        if !Arc::ptr_eq(best, row) {
            rest.retain(|copy| !Arc::ptr_eq(copy, row));
        } else if let Some(next) = rest.pop_front() {
            *best = next;
        } else {
            entry.remove();
        }
    }
}

type Page = Vec<(Edit, Arc<Ranked>)>;

/// An earlier index, and the edits since then.
#[derive(Clone, Debug)]
struct Journal {
    base: Arc<Index>,
    full_pages: Vec<Arc<Page>>,
    last_page: Page,
    /// Number of other rows after these edits.
    other_count: usize,
}

#[derive(Debug, Default)]
pub(super) struct StoredRows {
    /// Empty while `needs_load`.
    index: Index,
    needs_load: bool,
    journal: Option<Box<Journal>>,
}

impl Clone for StoredRows {
    fn clone(&self) -> Self {
        let needs_load = self.journal.is_some();
        let index = if needs_load { Index::default() } else { self.index.clone() };
        StoredRows { index, needs_load, journal: self.journal.clone() }
    }
}

impl StoredRows {
    pub(super) fn other_count(&self) -> usize {
        self.journal.as_ref().map_or(self.index.others.len(), |journal| journal.other_count)
    }

    /// Builds the index of a clone. The methods below need it.
    pub(super) fn load(&mut self) {
        if std::mem::take(&mut self.needs_load)
            && let Some(journal) = &self.journal
        {
            self.index = Index::clone(&journal.base);
            for page in journal.full_pages.iter().map(|page| &**page).chain([&journal.last_page]) {
                page.iter().for_each(|(edit, row)| self.index.apply(*edit, row));
            }
        }
    }

    fn index(&self) -> &Index {
        assert!(!self.needs_load, "a clone is loaded before its use");
        &self.index
    }

    pub(super) fn others(&self) -> &BTreeSet<Arc<Ranked>> {
        &self.index().others
    }

    /// Returns the highest-ranked row with this identity hash for which `matches` holds.
    pub(super) fn best_copy(
        &self,
        identity: u64,
        matches: impl Fn(&[Value]) -> bool,
    ) -> Option<&Arc<Ranked>> {
        let copies = self.index().copies.find(identity, |copies| copies.identity == identity)?;
        std::iter::once(&copies.best).chain(&copies.rest).find(|copy| matches(&copy.row))
    }

    /// Applies an edit and appends it to the journal. Starts a new journal if the old one is too
    /// long, and keeps none for a small index.
    pub(super) fn edit(&mut self, edit: Edit, row: &Arc<Ranked>) {
        self.index.apply(edit, row);
        let other_count = self.others().len();
        match self.journal.as_deref_mut() {
            Some(journal)
                if journal.full_pages.len() * PAGE_LEN < MAX_EDITS_PER_ROW * other_count =>
            {
                journal.other_count = other_count;
                journal.last_page.push((edit, row.clone()));
                if journal.last_page.len() == PAGE_LEN {
                    let page =
                        std::mem::replace(&mut journal.last_page, Vec::with_capacity(PAGE_LEN));
                    journal.full_pages.push(Arc::new(page));
                }
            }
            _ if other_count < PAGE_LEN => self.journal = None,
            _ => {
                let (base, full_pages) = (Arc::new(self.index.clone()), Vec::new());
                let journal = Journal { base, full_pages, last_page: Vec::new(), other_count };
                self.journal = Some(Box::new(journal));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const IDENTITIES: u64 = 50;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        /// About half of the rows are stored, so the journal starts, ends and starts anew.
        #[test]
        fn a_clone_has_the_rows_of_a_plain_set(
            count in 2 * PAGE_LEN..3 * PAGE_LEN,
            toggles in prop::collection::vec((any::<u16>(), prop::bool::weighted(0.01)), 4_000),
        ) {
            let rows = Vec::from_iter((0..count as i64).map(|arrival| {
                let identity = arrival as u64 % IDENTITIES;
                Arc::new(Ranked { order: [].into(), row: [].into(), arrival, identity })
            }));
            let (mut stored, mut plain) = (StoredRows::default(), BTreeSet::new());
            for (at, is_cloned) in toggles {
                let row = &rows[usize::from(at) % count];
                let copy = is_cloned.then(|| (stored.clone(), plain.clone()));
                let edits = if plain.remove(row) {
                    [Edit::RemoveOther, Edit::RemoveCopy]
                } else {
                    plain.insert(Arc::clone(row));
                    [Edit::AddOther, Edit::AddCopy]
                };
                edits.into_iter().for_each(|edit| stored.edit(edit, row));
                let Some(earlier) = copy else { continue };
                (stored, plain) = earlier;
                prop_assert_eq!(stored.other_count(), plain.len());
                stored.load();
                prop_assert_eq!(stored.others(), &plain);
                for identity in 0..IDENTITIES {
                    let best = plain.iter().find(|row| row.identity == identity);
                    prop_assert_eq!(stored.best_copy(identity, |_| true), best);
                }
            }
        }
    }
}
