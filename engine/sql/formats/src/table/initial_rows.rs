//! The rows that a look-up table has before the job starts.

use std::cell::RefCell;
use std::collections::BTreeSet;

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;

use super::{InitialRows, Table};
use crate::dice::Dice;
use crate::environment::Environment;
use crate::settings::SCRIPT_EPOCH;

/// The environment of computed columns at the start of a run.
struct StartEnvironment(RefCell<Dice>);

impl Environment for StartEnvironment {
    fn now(&self) -> i64 {
        SCRIPT_EPOCH.as_millis()
    }
    fn random(&self) -> u64 {
        self.0.borrow_mut().below(u64::MAX)
    }
}

impl Table {
    /// Returns each insert that is the first change of its key. Without a key, returns the inserts
    /// before the first other change.
    pub(crate) fn initial_rows(&self, records: &[(Record, Root)]) -> InitialRows {
        let environment = StartEnvironment(Dice::new(0, &[]).into());
        let mut initial = InitialRows { rows: Vec::new(), is_static: true };
        let (mut keys, mut decoded) = (BTreeSet::new(), Vec::new());
        for (record, position) in records {
            // The table's spout reports a record that does not fit.
            if self.decode(record, *position, &environment, &mut decoded).is_err() {
                continue;
            }
            for (kind, row) in decoded.drain(..) {
                let key: Vec<Value> = self.key.iter().map(|at| row[*at].clone()).collect();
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
