//! Tests with a real server. A script has lines `CONNECTION SQL`, in which `KILL` closes it.

use super::*;

const SCHEMA: &str = "CREATE TABLE stock (id int PRIMARY KEY, n int);
    INSERT INTO stock VALUES (1, 0), (2, 0); ALTER TABLE stock OWNER TO shop;
    CREATE TABLE log (id serial, at timestamptz DEFAULT CURRENT_TIMESTAMP,
        u uuid DEFAULT gen_random_uuid())";

fn postgres(schema: &str) -> Option<Postgres> {
    match Postgres::create("a.sql", schema) {
        Err(error) if error.contains("not installed") => {
            assert!(std::env::var_os("STORMGLASS_SKIP_NOTHING").is_none(), "{error}");
            None
        }
        result => Some(result.unwrap()),
    }
}

/// Returns the events of a script, and its rows. A line that starts with `!` fails its commit.
fn play(postgres: &Postgres, script: &[&str]) -> (Vec<(u64, ServiceEvent)>, String) {
    let (mut database, mut events) =
        (postgres.start(0, Budget::new(u64::MAX)).unwrap(), Vec::new());
    database.begin_input(false).unwrap();
    for id in 1..=4 {
        database.open(id, "db:5432");
        let body = [&PROTOCOL_3.to_be_bytes()[..], b"user\0shop\0\0"].concat();
        database.receive(id, &Message::new(0, body).encode()[1..]);
    }
    for (now, line) in (1_000..).zip(script) {
        let decision = if line.starts_with('!') { Decision::Fail } else { Decision::Proceed };
        let (id, sql) = line.trim_start_matches('!').split_once(' ').unwrap();
        match (id.parse().unwrap(), sql) {
            (id, "KILL") => database.close(id),
            (id, sql) => database.receive(id, &Message::new(b'Q', format!("{sql}\0")).encode()),
        }
        while let Some((id, event)) = database.poll(now).unwrap() {
            if matches!(event, ServiceEvent::Call { .. }) {
                database.decide(id, decision);
            }
            events.push((id, event));
        }
    }
    let rows = database.sinks().unwrap().unwrap().into_values().flatten();
    (events, Vec::from_iter(rows.map(|row| row.value.to_string())).join(" "))
}

fn has_error(events: &[(u64, ServiceEvent)], connection: u64, wanted: &str) -> bool {
    events.iter().any(|(id, event)| {
        *id == connection && matches!(event, ServiceEvent::Error { code, .. } if code == wanted)
    })
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_lock_waits_deadlocks_and_failed_commits_repeat() {
    let Some(postgres) = postgres(SCHEMA) else { return };
    let [a, b, c, d] =
        [1, 2, 3, 4].map(|id| format!("{id} UPDATE stock SET n = n * 10 + {id} WHERE id = 1"));
    let waiters =
        ["1 BEGIN", &a, &c, &b, &d, "2 KILL", "1 COMMIT", "1 INSERT INTO log DEFAULT VALUES"];
    let (events, rows) = play(&postgres, &waiters);
    assert!(
        rows.starts_with(r#"{"at":"1970-01-01T00:00:01.007+00:00""#) && rows.ends_with("1324}"),
        "{rows}"
    );
    assert!(events.contains(&(2, ServiceEvent::LockWait)));
    assert_eq!((events, rows), play(&postgres, &waiters));

    let [e, f] = [1, 2].map(|id| format!("{id} DELETE FROM stock WHERE id = 2"));
    let deadlock = ["1 BEGIN", "2 BEGIN", &a, &f, &e, &b, "1 COMMIT"];
    let (events, rows) = play(&postgres, &deadlock);
    assert!(has_error(&events, 2, "40P01"));
    assert_eq!(rows, r#"{"n":1} {"deleted":{"n":0}}"#);
    assert_eq!(events, play(&postgres, &deadlock).0);

    let failed = ["1 BEGIN", &a, "!1 COMMIT", &format!("!{b}"), &c, "4 CREATE ROLE boss SUPERUSER"];
    let (events, rows) = play(&postgres, &failed);
    assert!(
        has_error(&events, 1, "53100")
            && has_error(&events, 2, "53100")
            && has_error(&events, 4, "42501")
    );
    assert_eq!(rows, r#"{"n":3}"#);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_dump_may_connect_to_a_database_that_it_does_not_create() {
    postgres("\\connect \"shop\";\nCREATE TABLE t (id integer);");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_failed_statement_of_the_schema_is_named() {
    if let Err(error) = Postgres::create("a.sql", "SELECT 1;\nCREATE TABLE t (id integr);")
        && !error.contains("not installed")
    {
        return assert_eq!(error, "a.sql: line 2: type \"integr\" does not exist");
    }
    assert!(postgres("").is_none());
}
