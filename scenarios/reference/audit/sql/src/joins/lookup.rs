//! The specification of the look-up join. Side 1 is the table's changelog.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::join::lookup::LookupJoin;

use crate::chain::satisfies;
use crate::changes::{Row, concat, nulls, project};
use crate::model::{Expectation, Incoming, Model, OutputOrder};

#[derive(Clone, Debug, Default)]
pub(crate) struct Lookup {
    /// Filled with the initial rows at its first use.
    table: Option<Arc<LookupTable>>,
    table_changes: usize,
    /// Least recently used first.
    cache: VecDeque<CachedAnswer>,
    /// The answers that the copies of each live left row have got, oldest first.
    answers: BTreeMap<Row, VecDeque<Vec<Row>>>,
}

#[derive(Clone, Debug)]
struct CachedAnswer {
    key: Row,
    rows: Vec<Row>,
    /// Processing time in milliseconds.
    written: i64,
    read: i64,
}

#[derive(Clone, Debug, Default)]
struct LookupTable {
    by_lookup_key: BTreeMap<Row, Vec<Row>>,
    by_primary_key: BTreeMap<Row, Row>,
}

fn lookup_key(join: &LookupJoin, side: usize, row: &[Value]) -> Outcome<Row> {
    join.keys[side].iter().map(|key| key.eval(row)).collect()
}

impl LookupTable {
    fn insert(&mut self, join: &LookupJoin, key: Row, row: Row) {
        if !join.primary_key.is_empty() {
            self.by_primary_key.insert(project(&row, &join.primary_key), row.clone());
        }
        self.by_lookup_key.entry(key).or_default().push(row);
    }

    fn update(&mut self, join: &LookupJoin, kind: RowKind, row: &[Value]) -> Outcome {
        let old = match &join.primary_key[..] {
            [] => (!kind.adds()).then(|| row.into()),
            _ if kind == RowKind::UpdateBefore => None,
            key => self.by_primary_key.remove(&project(row, key)),
        };
        if let Some(old) = old
            && let Some(rows) = self.by_lookup_key.get_mut(&lookup_key(join, 1, &old)?)
            && let Some(at) = rows.iter().position(|row| *row == old)
        {
            rows.remove(at);
        }
        if kind.adds() {
            self.insert(join, lookup_key(join, 1, row)?, row.into());
        }
        Ok(())
    }
}

impl Lookup {
    fn table(&mut self, join: &LookupJoin) -> &mut Arc<LookupTable> {
        self.table.get_or_insert_with(|| {
            let mut table = LookupTable::default();
            for entry in join.initial.iter() {
                let [key, row] = entry.items() else { unreachable!("an entry is a key and a row") };
                table.insert(join, key.items().into(), row.items().into());
            }
            Arc::new(table)
        })
    }

    /// Applies a change to the table. Without a primary key, the first changes are taken to be the
    /// initial rows, which the table already contains.
    fn on_table_change(&mut self, join: &LookupJoin, kind: RowKind, row: &[Value]) -> Outcome {
        self.table_changes += 1;
        let is_initial = join.primary_key.is_empty() && self.table_changes <= join.initial.len();
        if join.is_static || is_initial {
            return Ok(());
        }
        Arc::make_mut(self.table(join)).update(join, kind, row)
    }

    /// Returns the rows for a key, from the cache if it has a valid entry, and otherwise from the
    /// table.
    fn look_up(&mut self, join: &LookupJoin, key: Row, now: i64) -> Vec<Row> {
        let rows = self.table(join).by_lookup_key.get(&key).cloned().unwrap_or_default();
        let Some(limits) = join.cache else { return rows };
        self.cache.retain(|cached| {
            now - cached.written < limits.expire_after_write
                && now - cached.read < limits.expire_after_access
        });
        let hit = self.cache.iter().position(|cached| cached.key == key);
        let answer = match hit.and_then(|at| self.cache.remove(at)) {
            Some(cached) => CachedAnswer { read: now, ..cached },
            None => CachedAnswer { key, rows, written: now, read: now },
        };
        if limits.keeps_missing_keys || !answer.rows.is_empty() {
            self.cache.push_back(answer.clone());
        }
        if self.cache.len() > limits.max_rows {
            self.cache.pop_front();
        }
        answer.rows
    }

    /// Returns the table rows to join with a left row. A retraction gets the same rows as the
    /// insert that it undoes, if the join remembers answers.
    fn answer(
        &mut self,
        join: &LookupJoin,
        kind: RowKind,
        row: &[Value],
        now: i64,
    ) -> Outcome<Vec<Row>> {
        if !kind.adds()
            && let Some(answers) = self.answers.get_mut(row)
        {
            let oldest = answers.pop_front().unwrap_or_default();
            if answers.is_empty() {
                self.answers.remove(row);
            }
            return Ok(oldest);
        }
        let answer = self.look_up(join, lookup_key(join, 0, row)?, now);
        if kind.adds() && join.remembers_answers {
            self.answers.entry(row.into()).or_default().push_back(answer.clone());
        }
        Ok(answer)
    }
}

impl Model for Lookup {
    type Settings = LookupJoin;
    const ORDER: OutputOrder = OutputOrder::Kinds;

    edge_cases! {
        "look-up join", new: Incoming<'_, Self>;
        "null" => new.side == 0 && new.row.contains(&Value::Null);
        "retraction" => new.side == 0 && new.retracts();
        "change of the table" => new.side == 1 && !new.settings.is_static;
        "full cache" => new.side == 0
            && new.settings.cache.is_some_and(|limits| new.kept.cache.len() == limits.max_rows);
    }

    fn on_change(
        &mut self,
        join: &LookupJoin,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let (kind, row) = (input.change, &input.row[..join.widths[input.side]]);
        if input.side == 1 {
            return self.on_table_change(join, kind, row);
        }
        for table_row in self.answer(join, kind, row, cx.clock_millis())? {
            let joined = concat(row, &table_row);
            if satisfies(&joined, join.on.as_ref(), cx.environment()?)? {
                cx.emit(kind, joined);
            }
        }
        if join.is_outer && cx.changes.is_empty() {
            cx.emit(kind, concat(row, &nulls(join.widths[1])));
        }
        Ok(())
    }

    fn clear_cache(&mut self) {
        self.cache.clear();
    }

    fn is_empty(&self) -> bool {
        self.table.is_none() && self.table_changes == 0
    }
}
