//! A column that is null in every row gets a warning with its cause, unless the user wants that.

use serde_json::Value;

use crate::executable::Folder;

const KAFKA: &str = "'connector' = 'kafka', 'format' = 'json'";
const CHANGES: &str = "'connector' = 'kafka', 'format' = 'debezium-json'";
const UPSERTS: &str =
    "'connector' = 'upsert-kafka', 'key.format' = 'json', 'value.format' = 'json'";
const TRANSACTIONS: &str =
    "'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'p'";

fn warnings(folder: &Folder, arguments: &str) -> String {
    let output = folder.shell(&format!("stormglass {arguments} --json"));
    assert_eq!(output.code, Some(0), "{}{}", output.out, output.err);
    let report: Value = serde_json::from_str(&output.out).expect(&output.err);
    report["warnings"].to_string()
}

/// Returns the warnings of a query for one `value` over a sample.
fn warnings_of_value(test: &str, value: &str, from: &str) -> String {
    let folder = Folder::new(test);
    folder.write(
        "job.sql",
        &format!(
            "CREATE TABLE t (id INT, code STRING, body STRING, note STRING, Amount INT)
               WITH ({KAFKA}, 'topic' = 't');
             CREATE TABLE o (id INT, v STRING) WITH ({CHANGES}, 'topic' = 'o', {TRANSACTIONS});
             INSERT INTO o SELECT t.id, CAST({value} AS STRING) FROM {from};"
        ),
    );
    let line = |id| {
        format!(r#"{{"id":{id},"code":"x{id}","body":"{{\"a\":1}}","note":"n","amount":1}}"#) + "\n"
    };
    folder.write("t.jsonl", &String::from_iter((1..=8).map(line)));
    warnings(&folder, "run job.sql --input t=t.jsonl --allow overflow")
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_null_column_is_named_with_the_step_that_makes_it_null() {
    for (value, from, cause) in [
        ("TRY_CAST(code AS INT)", "t", "probably TRY_CAST to INT fails"),
        ("JSON_VALUE(body, '$.b')", "t", "probably the arguments of JSON_VALUE do not match"),
        ("CAST(id * 1000 AS DECIMAL(4, 2))", "t", "probably its values overflow DECIMAL(4, 2)"),
        ("CASE WHEN id > 99 THEN code END", "t", "probably no WHEN of a CASE is true"),
        ("u.code", "t LEFT JOIN t AS u ON t.code = u.note", "probably an outer join never finds"),
        ("TRY_CAST(code AS INT)", "t WHERE NULLIF(note, 'n') IS NULL", "probably TRY_CAST"),
        ("ARRAY[1, 2][id + 5]", "t", "the cause is not known"),
    ] {
        let found = warnings_of_value("null_steps", value, from);
        assert!(found.contains(&format!("sink o has null in `v`: {cause}")), "{value}: {found}");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_intended_and_occasional_nulls_get_no_warning() {
    for (value, from) in [
        ("NULL", "t"),
        ("u.n", "t, (VALUES (CAST(NULL AS INT))) AS u (n)"),
        ("u.n", "t LEFT JOIN (SELECT id, CAST(NULL AS INT) n FROM t) AS u ON t.id = u.id"),
        ("u.code", "t LEFT JOIN t AS u ON t.code = u.note WHERE u.id IS NULL"),
        ("TRY_CAST(code AS INT)", "t WHERE TRY_CAST(code AS INT) IS NULL"),
        ("NULLIF(id, 8)", "t"),
        ("CASE WHEN id = 3 THEN code END", "t"),
    ] {
        let found = warnings_of_value("null_intended", value, from);
        assert!(!found.contains("null"), "{value}: {found}");
    }
}

#[test]
fn a_field_that_the_sample_lacks_is_named_once() {
    let found = warnings_of_value("null_sample", "Amount + 1", "t");
    assert!(found.contains("did you mean `amount`?") && !found.contains("every row"), "{found}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_command_reports_totals_that_overflow_their_decimal() {
    let transactional = format!("{CHANGES}, {TRANSACTIONS}");
    // Only the oracle of a campaign has the table of a transactional sink.
    for options in [UPSERTS, &transactional] {
        let folder = Folder::new("null_decimal");
        folder.write(
            "job.sql",
            &format!(
                "CREATE TABLE orders (id INT, shop INT, amount INT) WITH ({KAFKA}, 'topic' = 'o');
                 CREATE TABLE totals (shop INT PRIMARY KEY NOT ENFORCED, total DECIMAL(4, 2))
                   WITH ({options}, 'topic' = 'totals');
                 INSERT INTO totals SELECT shop, SUM(amount) FROM orders GROUP BY shop;"
            ),
        );
        for command in ["run job.sql", "campaign job.sql --seeds 2", "check job.sql --seeds 2"] {
            let page = super::flat(&folder.shell(&format!("stormglass {command}")).out);
            let cause = "`total` on generated input: probably its values overflow DECIMAL(4, 2)";
            assert!(page.contains(cause), "{page}");
        }
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_reader_is_told_of_a_field_that_its_writer_lacks() {
    let database = "'connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/a', 'table-name' = 'c'";
    let topic = format!("{KAFKA}, 'topic' = 'cleaned'");
    for (storage, column, value, is_reported) in [
        (&*topic, "cents", "amount", true),
        (database, "cents", "amount", true),
        (&*topic, "amount", "amount", false),
        (&*topic, "amount", "CAST(NULL AS INT)", false),
    ] {
        let folder = Folder::new("null_writer");
        folder.write(
            "a.sql",
            &format!(
                "CREATE TABLE orders (id INT, shop INT, amount INT) WITH ({KAFKA}, 'topic' = 'o');
                 CREATE TABLE cleaned (id INT, shop INT, {column} INT) WITH ({storage});
                 INSERT INTO cleaned SELECT id, shop, {value} FROM orders;"
            ),
        );
        folder.write(
            "b.sql",
            &format!(
                "CREATE TABLE cleaned_in (id INT, shop INT, amount INT) WITH ({storage});
                 CREATE TABLE totals (shop INT PRIMARY KEY NOT ENFORCED, total INT)
                   WITH ({UPSERTS}, 'topic' = 'totals');
                 INSERT INTO totals SELECT shop, SUM(amount) FROM cleaned_in GROUP BY shop;"
            ),
        );
        let found = warnings(&folder, "run .");
        let text = "`amount` of table cleaned_in is null in all records of its writer, whose \
                    columns are cents, id, shop";
        assert_eq!([found.contains(text), found.contains("null")], [is_reported; 2], "{found}");
    }
}
