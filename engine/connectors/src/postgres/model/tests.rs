use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;

use smol_str::SmolStr;

use stormglass_api::value::Value;

use super::changes::{ChangeEvent, ChangeReader, OldRow};
use super::publication::{Publication, PublishedTable};
use super::rows::DatabaseTransaction;
use super::table::{ColumnSchema, TableId, TableSchema};
use super::transactions::{Database, DatabaseError};

const A: TableId = TableId(0);

/// A database with one published table of keys and values.
fn database() -> Database {
    let mut database = Database::default();
    let columns = vec![ColumnSchema::new("id"), ColumnSchema::new("v")];
    let (unique_keys, primary_key) = (vec![vec![0]], Some(0));
    let table = TableSchema {
        name: "a".into(),
        columns,
        unique_keys,
        primary_key,
        ..TableSchema::default()
    };
    let tables = vec![PublishedTable { table: A, columns: None, filter: None }];
    let change = |schema: &mut super::schema::DatabaseSchema| {
        schema.tables.insert(A, table);
        schema.publications.insert("p".into(), Publication { tables, ..Publication::default() });
    };
    database.change_schema(None, change).unwrap();
    database
}

fn row(id: i64, value: &str) -> Vec<Value> {
    vec![id.into(), value.into()]
}

fn insert(
    database: &mut Database,
    transaction: DatabaseTransaction,
    id: i64,
) -> Result<(), DatabaseError> {
    database.execute(transaction, |statement| statement.insert(A, row(id, "x")).map(|_| ()))
}

/// Reads new events in short form: `b` and `c` for begin and commit, `+2` for an insert of key 2,
/// `1=3` for an update that changes the key, `=3` for another update, `-3` for a delete.
fn read(reader: &mut ChangeReader, database: &Database) -> String {
    let id = |values: &[Value]| values[0].to_string();
    let old = |old: &Option<OldRow>| match old {
        Some(OldRow::Key(key) | OldRow::Whole(key)) => id(key),
        None => String::new(),
    };
    let event = |event: ChangeEvent| match event {
        ChangeEvent::Begin => "b".into(),
        ChangeEvent::Commit => "c".into(),
        ChangeEvent::Row(row) => {
            let new = row.new.iter().flatten().next().map(Value::to_string);
            match (old(&row.old), new) {
                (old, None) => alloc::format!("-{old}"),
                (old, Some(new)) if row.kind == super::publication::ChangeKind::Insert => {
                    alloc::format!("{old}+{new}")
                }
                (old, Some(new)) => alloc::format!("{old}={new}"),
            }
        }
        other => alloc::format!("{other:?}"),
    };
    let all: Vec<String> = reader.read(database.log()).into_iter().map(event).collect();
    all.join(" ")
}

fn reader() -> ChangeReader {
    ChangeReader::new(&[SmolStr::new("p")], false, 0)
}

#[test]
fn a_row_belongs_to_one_writer_until_that_one_ends() {
    let mut database = database();
    let (one, two) = (database.begin(), database.begin());
    insert(&mut database, one, 1).unwrap();
    assert_eq!(insert(&mut database, two, 1), Err(DatabaseError::Locked(one)));
    insert(&mut database, two, 2).unwrap();
    database.roll_back(one);
    insert(&mut database, two, 1).unwrap();
    database.commit(two).unwrap();
    let three = database.begin();
    assert_eq!(insert(&mut database, three, 2), Err(DatabaseError::Duplicate));
    assert_eq!(insert(&mut database, three, 3), Err(DatabaseError::Failed));
    assert_eq!(database.commit(three), Err(DatabaseError::Failed));
    assert_eq!(database.committed_rows(A), [row(2, "x"), row(1, "x")]);
    assert_eq!(read(&mut reader(), &database), "b +2 +1 c");
}

#[test]
fn a_statement_that_fails_leaves_nothing() {
    let mut database = database();
    let by = database.begin();
    database.savepoint(by, "s").unwrap();
    let both = database.execute(by, |statement| {
        statement.insert(A, row(1, "x"))?;
        statement.insert(A, row(1, "y"))
    });
    assert_eq!(both, Err(DatabaseError::Duplicate));
    database.roll_back_to(by, "s").unwrap();
    database.execute(by, |statement| statement.upsert(A, row(1, "z"))).unwrap();
    database.execute(by, |statement| statement.upsert(A, row(1, "w"))).unwrap();
    database.commit(by).unwrap();
    assert_eq!(database.committed_rows(A), [row(1, "w")]);
    assert_eq!(read(&mut reader(), &database), "b +1 =1 c");
}

#[test]
fn the_log_is_enough_to_recover_what_was_committed_or_prepared() {
    let mut database = database();
    let [lost, prepared, committed] = [(); 3].map(|()| database.begin());
    for (id, by) in [(1, lost), (2, prepared), (3, committed)] {
        insert(&mut database, by, id).unwrap();
    }
    database.commit(committed).unwrap();
    database.prepare(prepared, "g").unwrap();
    let mut reader = reader();
    assert_eq!(read(&mut reader, &database), "b +3 c");

    let mut database = Database::recover(database.log().clone());
    assert_eq!(database.committed_rows(A), [row(3, "x")]);
    let by = database.begin();
    assert!(by > committed);
    insert(&mut database, by, 1).unwrap();
    assert_eq!(insert(&mut database, by, 2), Err(DatabaseError::Locked(prepared)));
    let first = database.execute(by, |statement| {
        let rows = statement.rows(A)?;
        statement.update(A, rows[0].0, &[(0, 4.into())])
    });
    first.unwrap();
    database.commit(by).unwrap();
    database.commit_prepared("g").unwrap();
    assert_eq!(read(&mut reader, &database), "b +1 3=4 c b +2 c");
    let recovered = Database::recover(database.log().clone());
    assert_eq!(recovered.committed_rows(A), database.committed_rows(A));
    assert_eq!(recovered.committed_rows(A).len(), 3);
}

#[test]
fn a_restart_keeps_a_table_that_the_log_does_not_mention() {
    let mut database = database();
    let lost = database.begin();
    insert(&mut database, lost, 1).unwrap();
    database.restart();
    let repeated = database.begin();
    insert(&mut database, repeated, 1).unwrap();
    database.commit(repeated).unwrap();
    assert_eq!(read(&mut reader(), &database), "b +1 c");
}

#[test]
fn a_reader_skips_what_lies_before_a_later_position_and_never_goes_back() {
    let mut database = database();
    for id in 0..4 {
        let by = database.begin();
        insert(&mut database, by, id).unwrap();
        database.commit(by).unwrap();
    }
    let mut reader = reader();
    reader.advance(2);
    reader.advance(1);
    assert_eq!(read(&mut reader, &database), "b +2 c b +3 c");
    assert_eq!(reader.position(), 4);
}

#[test]
#[should_panic(expected = "is not open")]
fn a_server_notices_a_forgotten_transaction() {
    let mut database = database();
    database.begin();
    database.assert_consistent(0);
}
