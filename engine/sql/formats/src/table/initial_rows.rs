//! The rows that a look-up table has before the job starts.

use std::cell::RefCell;
use std::collections::BTreeSet;

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_sim::time::Span;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_functions::environment::Environment;

use super::records::pick;
use super::{InitialRows, Table};

/// The environment of computed columns at the start of a run.
struct StartEnvironment {
    start: Span,
    dice: RefCell<Dice>,
}

impl Environment for StartEnvironment {
    fn now(&self) -> i64 {
        self.start.as_millis()
    }
    fn random(&self) -> u64 {
        self.dice.borrow_mut().below(u64::MAX)
    }
}

impl Table {
    /// Returns each insert that is the first change of its key. Without a key, returns the inserts
    /// before the first other change. `start` is the time since 1970 at which the job starts.
    pub fn initial_rows(&self, records: &[(Record, Root)], start: Span) -> InitialRows {
        let environment = StartEnvironment { start, dice: Dice::new(0, &[]).into() };
        let mut initial = InitialRows { rows: Vec::new(), is_static: true };
        let (mut keys, mut decoded) = (BTreeSet::new(), Vec::new());
        for (record, position) in records {
            // The table's spout reports a record that does not fit.
            if self.decode(record, *position, &environment, &mut decoded).is_err() {
                continue;
            }
            for (kind, row) in decoded.drain(..) {
                let key = pick(&row, &self.key);
                // Without a key, `is_static` tells that only inserts have come so far.
                let is_first = if key.is_empty() { initial.is_static } else { keys.insert(key) };
                match is_first && kind == RowKind::Insert {
                    true => initial.rows.push(row),
                    false => initial.is_static = false,
                }
            }
        }
        initial
    }
}
