//! Tests script statements against the expected outcomes in `scripts.txt`.

use stormglass_flink_rules::options::FlinkOptions;
use stormglass_flink_rules::stubs::ignored_recovery_options;
use stormglass_flink_rules::unsimulated::{self, RowOrigin};
use stormglass_sql_plan::{FlinkVersion, Script, redact_secrets};

const PRELUDE: &str = "
    CREATE TABLE t (id INT, name STRING)
        WITH ('connector' = 'kafka', 'topic' = 'a', 'format' = 'json');
    CREATE TABLE shown (n BIGINT, s STRING) WITH ('connector' = 'print');";

/// Returns the errors of a script, or all that is known about it.
fn outcome(statements: &str) -> String {
    let (statements, flink_version) = match statements.split_once(':') {
        Some(("2.3", rest)) => (rest, FlinkVersion::V2_3),
        Some(("1.20", rest)) => (rest, FlinkVersion::V1_20),
        _ => (statements, FlinkVersion::Any),
    };
    let (text, mut lines) = (format!("{PRELUDE}{statements}"), Vec::new());
    match Script::parse(&text, &FlinkOptions::new(flink_version).for_script()) {
        Err(errors) => {
            for error in errors {
                assert!(text.get(error.error.span.clone()).is_some(), "{error:?}");
                lines.push(format!(
                    "{} {:?}: {}",
                    error.statement, error.phase, error.error.message
                ));
            }
        }
        Ok(script) => {
            for source in script.sources() {
                lines.push(format!(
                    "reads {} {:?} {} {:?}",
                    source.name, source.connector, source.place, source.mode
                ));
            }
            for input in unsimulated::of_script(&script, &Default::default(), RowOrigin::Given) {
                lines.push(format!("Unsimulated: {}", input.name));
            }
            for key in ignored_recovery_options(&script.job) {
                lines.push(format!("Recovery: {key}"));
            }
            for input in unsimulated::of_restart_without_state(script.sources()) {
                lines.push(format!("Skips: {}", input.name));
            }
            for output in script.outputs() {
                let columns = output.columns.iter().map(|(name, ty)| format!("{name} {ty}"));
                lines.push(format!("{}({})", output.sink, columns.collect::<Vec<_>>().join(", ")));
            }
            lines.extend(
                script.notes().iter().map(|note| format!("{:?}: {}", note.kind, note.text)),
            );
            lines.extend(
                script.settings().applied.iter().map(|set| format!("{}={}", set.key, set.value)),
            );
            lines.extend(
                script
                    .explanations()
                    .iter()
                    .map(|shown| format!("{}: {}", shown.statement, shown.text)),
            );
        }
    }
    lines.join("\n")
}

#[test]
fn statements_have_their_outcomes() {
    let (table, mut failures) = (include_str!("scripts.txt").replace("\\\n    ", ""), Vec::new());
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (statements, expected) = line.rsplit_once(" => ").expect("it has an outcome");
        let found = outcome(statements);
        let holds = |part: &str| match part.strip_prefix('!') {
            Some(absent) => !found.contains(absent),
            None => found.contains(part),
        };
        if !expected.split(" & ").all(holds) {
            failures.push(format!("{line}\n{found}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn no_function_of_flink_gets_a_stub() {
    for name in stormglass_sql_plan::built_in::names() {
        assert!(!outcome(&format!("SELECT {name}(name) FROM t")).contains("Stub"), "{name}");
    }
    assert!(outcome("SELECT shout(name) FROM t").contains("Stub"));
}

#[test]
fn each_refused_function_is_named_with_its_reason() {
    for (names, reason) in stormglass_sql_plan::built_in::REFUSED {
        for name in names.split(' ') {
            assert!(stormglass_sql_plan::built_in::names().any(|known| known == name), "{name}");
            let found = outcome(&format!("SELECT {name}(id) FROM t GROUP BY name"));
            assert!(found.contains(&format!("{name} is not supported: {reason}")), "{found}");
        }
    }
}

#[test]
fn secrets_are_removed_and_nothing_else() {
    let text = "SET fs.s3a.secret.key = hunter2; -- 'password' = 'hunter2'
        CREATE TABLE u (token STRING) WITH ('connector' = 'jdbc', 'password' = 'it''s hunter2',
            'url' = 'jdbc:x://me:hunter2@db/shop?password=hunter2&a=b', 'fields.token.length' = '5',
            'properties.sasl.jaas.config' = 'Module required password=\"hunter2\";');
        SELECT /*+ STATE_TTL('tokens' = '1 d') */ COUNT(*) FROM u AS tokens
        WHERE token = 'kept' OR 'token' = token";
    let redacted = redact_secrets(text);
    assert_eq!(redacted.len(), text.len());
    assert!(!redacted.contains("hunter2"), "{redacted}");
    assert!(["'kept'", "'5'", "'1 d'", "&a=b"].iter().all(|part| redacted.contains(part)));
    let script = Script::parse(text, &FlinkOptions::default().for_script()).unwrap();
    assert!(!format!("{script:?}").contains("hunter2"));
    for text in [
        "-- it's the Password: hunter2",
        "/* see\n x://me:hunter2@db */",
        "WITH ('password' 'hunter2')",
        "WITH ('a' = 'b' 'password': 'hunter2')",
        "SET 'password' == 'hunter2'",
        "SET 's3.Access_Key' = 'hunter2'",
        "WITH ('path' = 'x://host/file?sig=hunter2')",
    ] {
        assert!(!redact_secrets(text).contains("hunter2"), "{text}");
    }
    let query = "SELECT '-- token: a', JSON_OBJECT('token': 'a') /*+ OPTIONS('a' = 'token' ) */";
    assert_eq!(redact_secrets(query), query);
}

#[test]
#[expect(clippy::disallowed_types, reason = "the thread only provides a stack")]
fn deep_and_huge_statements_are_refused() {
    let chain = |term: &str, sign: &str, count: usize| vec![term; count].join(sign);
    let nest = |outer: &str, count: usize| {
        (0..count).fold("id".to_string(), |inner, _| outer.replace('_', &inner))
    };
    let views = |body: &str, count: usize| {
        let body = |at: usize| body.replace('_', &format!("v{at}"));
        let view = |at: usize| format!("CREATE VIEW v{} AS {};", at + 1, body(at));
        let all: String = (0..count).map(view).collect();
        format!("CREATE VIEW v0 AS SELECT id FROM t; {all} SELECT * FROM v{count} WHERE id > 0")
    };
    let select = |expr: String| format!("SELECT {expr} FROM t");
    for (statements, expected) in [
        (select(chain("name", " || ", 8000)), "operators are chained"),
        (select(chain("id = 1", " OR ", 20_000)), "operators are chained"),
        (select(format!("id{}", " IS NULL".repeat(5000))), "operators are chained"),
        (select(nest(&format!("(_{})", " + 1".repeat(150)), 50)), "operators are chained"),
        (chain("SELECT id FROM t", " UNION ALL ", 5000), "operators are chained"),
        (format!("SELECT 1 FROM {}", chain("t", ", ", 5000)), "operators are chained"),
        (select(nest("(_)", 5000)), "are nested"),
        (select(nest("NULLIF(_, 1)", 40)), "expands to more than"),
        (select(nest("CASE _ WHEN 1 THEN 1 WHEN 2 THEN 2 END", 40)), "expands to more than"),
        (views("SELECT * FROM _ UNION ALL SELECT * FROM _", 40), "more than 2000 operators"),
        (views("SELECT id FROM _", 1000), "operators in a row"),
        // The largest statements that are accepted fit the stack.
        (views("SELECT id + id AS id FROM _", 40), "publish("),
        (views("SELECT id FROM _ GROUP BY id", 60), "publish("),
        (select(chain("name", " || ", 200)), "publish("),
        (select(chain("id = 1", " OR ", 200)), "publish("),
        (select(format!("id IN ({})", chain("1", ", ", 5000))), "publish("),
        (select(nest("ABS(_)", 55)), "publish("),
        (chain("SELECT id FROM t", " UNION ALL ", 150), "publish("),
    ] {
        // Unoptimised code needs the stack of a main thread.
        let (text, thread) = (statements.clone(), std::thread::Builder::new().stack_size(8 << 20));
        let found = thread.spawn(move || outcome(&text)).unwrap().join().unwrap();
        assert!(found.contains(expected), "{statements:.80}: {found:.200}");
    }
}

#[test]
fn secrets_are_found_in_any_spelling() {
    for text in [
        "WITH (password = '4711')",
        "WITH (`password` = '4711s')",
        "WITH ('password' = 4711)",
        "WITH ('pwd' /* a */ = -- b\n '4711')",
        "WITH ('url' = 'a?b=--c', 'pwd' = '4711'\n)",
        "WITH ('header' = 'Basic ab4711==', 'Subscription-Key' = '4711')",
        "SET 'fs.azure.sas.a.b.blob.core.windows.net' = '4711'",
        "WITH ('url' = 'jdbc:oracle:thin:me/4711@db')",
        "WITH ('url' = 'x://me:a@4711@db')",
        "SET sasl.jaas.config = Module required key 4711;",
        "ADD JAR 'https://me:4711@host/a.jar'",
        "WITH ('user' = 'me, 'password' = '4711')",
        "WITH ('password' = '4711",
    ] {
        assert!(!redact_secrets(text).contains("4711"), "{text}");
    }
}
