//! Random tables: their records for Stormglass, and their final rows for SQLite.

use super::TestRng;

/// Values of `k`, `v`, `s`, `d` and `t` as SQL literals.
type Row = [String; 5];

/// Changelog mode of a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Insert,
    /// All kinds of changes, without a key.
    Retract,
    /// All kinds of changes, with the key `k`.
    KeyedRetract,
    /// Upserts with the key `k`.
    Upsert,
}

/// A table with few distinct values, so that rows often match. `t` is a number of seconds that is
/// unique among the table's new rows, and `ts` is that number as event time.
pub(super) struct Table {
    pub(super) name: String,
    mode: Mode,
    has_watermark: bool,
    changes: Vec<(&'static str, Row)>,
    rows: Vec<Row>,
}

fn random_row(rng: &mut TestRng, is_keyed: bool, time: usize) -> Row {
    let k = rng.pick(&["0", "1", "1", "2", "2", "3", "4", "NULL"][..if is_keyed { 7 } else { 8 }]);
    let v = rng.pick(&["-3", "-1", "0", "1", "1", "2", "3", "5", "NULL", "NULL"]);
    let s = rng.pick(&["'a'", "'a'", "'ab'", "'b'", "'Ba'", "''", "NULL"]);
    let d = rng.pick(&["-1.5", "0.25", "1.0", "2.5", "NULL"]);
    [k.into(), v.into(), s.into(), d.into(), time.to_string()]
}

impl Table {
    pub(super) fn new(name: String, rng: &mut TestRng) -> Table {
        use Mode::{Insert, KeyedRetract, Retract, Upsert};
        let mode = rng.pick(&[Insert, Insert, Insert, Retract, KeyedRetract, Upsert]);
        let (changes, rows, has_watermark) = (Vec::new(), Vec::new(), rng.percent(60));
        let mut table = Table { name, mode, has_watermark, changes, rows };
        let mut times: Vec<usize> = (0..5 + rng.below(9)).map(|n| 2 * n + rng.below(2)).collect();
        if mode == Insert {
            // Out of order, but never late.
            times
                .as_chunks_mut::<2>()
                .0
                .iter_mut()
                .filter(|_| rng.percent(40))
                .for_each(|pair| pair.swap(0, 1));
        }
        let deletes = rng.pick(&[0, 40, 60]);
        for time in times {
            let new = random_row(rng, table.is_keyed(), time);
            let old = match mode {
                Insert => None,
                Retract => {
                    Some(rng.below(2 * table.rows.len() + 1)).filter(|at| *at < table.rows.len())
                }
                _ => table.rows.iter().position(|row| row[0] == new[0]),
            };
            let old = old.map(|at| table.rows.remove(at));
            match old {
                Some(_) if mode == Upsert && rng.percent(deletes) => {
                    let null = || "NULL".to_string();
                    let [key, .., time] = new;
                    table.changes.push(("-D", [key, null(), null(), null(), time]));
                }
                Some(old) if mode != Upsert && rng.percent(deletes) => {
                    table.changes.push(("-D", old))
                }
                old => {
                    let kind = if old.is_some() { "+U" } else { "+I" };
                    table.changes.extend(old.filter(|_| mode != Upsert).map(|old| ("-U", old)));
                    table.changes.push((kind, new.clone()));
                    table.rows.push(new);
                }
            }
        }
        table
    }

    pub(super) fn is_keyed(&self) -> bool {
        matches!(self.mode, Mode::KeyedRetract | Mode::Upsert)
    }

    /// Whether the table has event time and no late rows.
    pub(super) fn is_timed(&self) -> bool {
        self.has_watermark && self.mode == Mode::Insert
    }

    /// Whether a temporal join can read the table. A deletion in a retract stream has the time of
    /// the deleted row, so it would be late.
    pub(super) fn has_versions(&self) -> bool {
        let deletes = self.changes.iter().any(|(kind, _)| *kind == "-D");
        self.has_watermark && self.is_keyed() && (self.mode == Mode::Upsert || !deletes)
    }

    pub(super) fn declaration(&self, topic: Option<&str>) -> String {
        let mut parts = "k INT, v INT, s STRING, d DOUBLE, t INT".to_string();
        if self.has_watermark {
            parts += ", ts AS TO_TIMESTAMP_LTZ(t, 0), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND";
        }
        if self.is_keyed() {
            parts += ", PRIMARY KEY (k) NOT ENFORCED";
        }
        let mode = match self.mode {
            Mode::Insert => "insert",
            Mode::Upsert => "upsert",
            Mode::Retract | Mode::KeyedRetract => "all",
        };
        let topic = topic.map_or(String::new(), |topic| format!(", 'topic' = '{topic}'"));
        format!("CREATE TABLE {} ({parts}) WITH ('changelog-mode' = '{mode}'{topic});\n", self.name)
    }

    /// Returns statements that create the final rows, and all row versions as `NAME_versions`.
    pub(super) fn in_sqlite(&self) -> String {
        let (name, columns) = (&self.name, "k INT, v INT, s TEXT, d REAL, t INT, ts INT");
        let mut script = format!(
            "CREATE TABLE {name} ({columns}); CREATE TABLE {name}_versions ({columns}, kind TEXT);"
        );
        for row in &self.rows {
            script += &format!("INSERT INTO {name} VALUES ({}, {});", row.join(", "), row[4]);
        }
        for (kind, row) in self.changes.iter().filter(|(kind, _)| *kind != "-U") {
            let values = format!("{}, {}, '{kind}'", row.join(", "), row[4]);
            script += &format!("INSERT INTO {name}_versions VALUES ({values});");
        }
        script
    }
}

/// Returns the input file of a topic that these tables share. Records are interleaved at random but
/// keep their order within a table.
pub(super) fn file(tables: &[&Table], rng: &mut TestRng) -> String {
    let mut rest: Vec<_> = tables.iter().map(|table| (table, table.changes.iter())).collect();
    let mut text = "record\n".to_string();
    while !rest.is_empty() {
        let at = rng.below(rest.len());
        let (table, changes) = &mut rest[at];
        let Some((kind, row)) = changes.next() else {
            drop(rest.remove(at));
            continue;
        };
        if tables.len() > 1 {
            text += &format!("{},", table.name);
        }
        if table.mode != Mode::Insert {
            text += &format!("{kind},");
        }
        text += &(row.join(",").replace("NULL", "").replace('\'', "\"") + "\n");
    }
    text
}
