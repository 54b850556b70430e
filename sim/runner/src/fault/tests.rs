//! Tests of parsing and formatting protocol faults.

use serde_json::json;

use super::*;

fn from_table(table: serde_json::Value) -> Result<String, String> {
    ProtocolFault::read(&table.write(), FaultKind::ALL).map(|fault| fault.to_string())
}

#[test]
fn a_table_gives_the_line_of_the_same_fault() {
    for (table, line) in [
        (
            json!({ "at": "2s", "crash": { "who": "server-1", "down": "1s" } }),
            "crash server-1 at 2s down 1s",
        ),
        (
            json!({
                "on": { "event": "sync", "nth": 3, "since": "2s" },
                "pause": { "who": "leader", "for": "1s" },
            }),
            "pause leader at 2s on sync nth 3 for 1s",
        ),
        (
            json!({
                "at": "1s",
                "cut": { "from": ["a", "b"], "to": "c", "for": "3s", "symmetric": false },
            }),
            "cut a,b to c at 1s for 3s symmetric false",
        ),
        (
            json!({ "at": "1s", "step-clock": { "who": "a", "by": "-30s" } }),
            "step-clock a at 1s by -30s",
        ),
        (
            json!({ "on": { "event": "send" }, "command": { "who": "a", "with": "true" } }),
            "command a at 0s on send with true",
        ),
    ] {
        assert_eq!(from_table(table).as_deref(), Ok(line));
        assert_eq!(ProtocolFault::parse(line).unwrap().to_string(), line);
    }
}

#[test]
fn short_spellings_are_read_and_not_written() {
    for (short, written) in [
        ("crash any at 0s on commit nth 3 for 1s", "crash any at 0s on commit nth 3 down 1s"),
        ("reset any at 2s on produce", "break-connections any at 2s on produce how reset"),
        ("slow-disk a for 1s at 2s", "slow-disk a at 2s for 1s factor 20"),
    ] {
        assert_eq!(ProtocolFault::parse(short).unwrap().to_string(), written);
    }
}

#[test]
fn errors_quote_the_line_and_name_the_rule() {
    for (line, phrase) in [
        ("", "has no fault ``"),
        ("crash-machin a at 1s down 1s", "did you mean `crash-machine`?"),
        ("tamper a at 1s", "has no fault `tamper`; it supports crash, crash-machine, "),
        ("crash at 1s down 1s", "the key `who` is missing"),
        ("crash a down 1s", "either `at` or `on`"),
        ("crash a at 1s down", "`down` has no value"),
        ("crash a at 1s for 1s down 2s", "`down` is given twice"),
        ("crash a at 1s dwon 1s", "did you mean `down`?"),
        ("crash a at 1s down 1s nth 2", "the key `event` is missing"),
        ("crash a on sync nth 0 down 1s", "`nth` must be at least 1"),
        ("crash a on sync on.after.event send down 1s", "unknown key `after`"),
        ("pause a at 1s for 400d", "at most one year"),
        ("slow-disk a at 1s for 1s factor 0", "`factor` must be"),
        ("drift-clock a at 1s for 1s by -100%", "at least -50%"),
        ("break-connections a at 1s how silent", "only `how reset`"),
    ] {
        let error = ProtocolFault::parse(line).unwrap_err();
        assert!(error.starts_with(&format!("fault `{line}`: ")), "{error}");
        assert!(error.contains(phrase), "{error}");
    }
}

#[test]
fn a_table_with_an_unknown_key_is_refused() {
    for (table, phrase) in [
        (json!({ "at": "1s", "rot": { "who": "a", "bit": 1 } }), "unknown key `bit`"),
        (json!({ "at": "1s", "times": 2, "rot": { "who": "a" } }), "no other key"),
        (json!({ "at": "1s", "rot": { "who": "a b" } }), "`who` must be one word"),
    ] {
        let error = from_table(table).unwrap_err();
        assert!(error.contains(phrase), "{error}");
    }
}
