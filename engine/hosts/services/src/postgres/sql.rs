//! Inspects and rewrites the text of SQL statements.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex_lite::{Captures, Regex};

/// Settings that would depend on real time, or hide that a backend waits. Statements set a dummy of
/// the same name in their place.
pub(super) const DISABLED_SETTINGS: [&str; 6] = [
    "client_min_messages",
    "statement_timeout",
    "lock_timeout",
    "transaction_timeout",
    "idle_session_timeout",
    "idle_in_transaction_session_timeout",
];

/// Literals, quoted names, comments and the data of `COPY`, in which no word counts.
const QUOTED: &str = r#"'[^']*'|"[^"]*"|--[^\n]*|/\*(?s:.*?)\*/|FROM stdin;(?s:.*?)\n\\\."#;

fn outside_of_quotes(words: &str) -> Regex {
    Regex::new(&format!(r"(?i){words}|{QUOTED}")).expect("the patterns are constant")
}

/// Replaces what the set-up cannot make deterministic: keywords, extensions and settings.
pub(super) fn rewrite(sql: &str) -> Cow<'_, str> {
    static WORDS: LazyLock<Regex> = LazyLock::new(|| {
        let time = r"\b(current_timestamp|localtimestamp|current_date)\b(?:\(\d\))?";
        let names = "uuid_generate_v4|gen_random_uuid|statement_timestamp|transaction_timestamp";
        let function = format!(r"\b(?:public\.)?({names})\(\)");
        let setting =
            format!(r"((?:\bset\s+(?:\w+\s+)?|-c\s*))({})\b", DISABLED_SETTINGS.join("|"));
        outside_of_quotes(&format!("{time}|{function}|{setting}"))
    });
    WORDS.replace_all(sql, |found: &Captures<'_>| {
        let word = found.get(1).or(found.get(2)).map(|word| word.as_str().to_lowercase());
        match (word.as_deref(), found.get(4)) {
            (Some("current_timestamp" | "statement_timestamp" | "transaction_timestamp"), _) => {
                "now()".to_string()
            }
            (Some("localtimestamp"), _) => "CAST(now() AS timestamp)".into(),
            (Some("current_date"), _) => "CAST(now() AS date)".into(),
            (Some("uuid_generate_v4" | "gen_random_uuid"), _) => "gen_random_uuid()".into(),
            (_, Some(setting)) => format!("{}stormglass.{}", &found[3], setting.as_str()),
            _ => found[0].to_string(),
        }
    })
}

/// The kinds of work that the words of one or several statements show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Verbs {
    pub(super) begins: bool,
    pub(super) reads: bool,
    pub(super) writes: bool,
    pub(super) commits: bool,
    pub(super) listens: bool,
}

impl Verbs {
    pub(super) fn of(sql: &str) -> Verbs {
        static WORDS: LazyLock<Regex> = LazyLock::new(|| {
            let first =
                r"(?:^|;)(?:\s|/\*(?s:.*?)\*/|--.*\n)*(?:(begin|start)|(commit|end)|(listen))\b";
            outside_of_quotes(&format!(r"{first}|\b(insert|update|delete|merge|call)\b|\b(from)\b"))
        });
        let mut verbs = Verbs::default();
        for found in WORDS.captures_iter(sql) {
            verbs.begins |= found.get(1).is_some();
            verbs.commits |= found.get(2).is_some();
            verbs.listens |= found.get(3).is_some();
            verbs.reads |= found.get(5).is_some();
            verbs.writes |= found.get(4).is_some();
        }
        verbs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_outside_of_quotes_are_rewritten() {
        let pairs = [
            ("select CURRENT_TIMESTAMP(3), 'current_date'", "select now(), 'current_date'"),
            ("default public.uuid_generate_v4() -- it's", "default gen_random_uuid() -- it's"),
            ("SET LOCAL lock_timeout = 5", "SET LOCAL stormglass.lock_timeout = 5"),
            (
                "select my_next_timestamp(), lock_timeout",
                "select my_next_timestamp(), lock_timeout",
            ),
        ];
        pairs.into_iter().for_each(|(given, expected)| assert_eq!(rewrite(given), expected));
    }

    #[test]
    fn the_end_of_a_case_is_no_commit() {
        assert_eq!(Verbs::of("select case when a then 'commit; insert' end"), Verbs::default());
        let all = Verbs { begins: true, writes: true, commits: true, ..Verbs::default() };
        assert_eq!(Verbs::of("/* a */ BEGIN; insert into t values (1); END"), all);
    }
}
