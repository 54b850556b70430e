//! Recognizes unsupported parts of Flink's grammar, so that a parse error can name the construct.

use stormglass_sim::settings::SettingsError;

use crate::tokens::{Parser, Token};
use crate::{SqlResult, TextRange, error_at};

/// Remedy for all that only Flink can run.
pub const USE_FLINK: &str = "run the script on Flink, with `--flink DIR`";

/// The first words of statements. `|` separates alternatives.
const STATEMENTS: &[&str] = &[
    "CREATE|ALTER|DROP MODEL|CONNECTION",
    "CREATE|DROP TEMPORARY|SYSTEM MODEL|CONNECTION",
    "CREATE|DROP TEMPORARY SYSTEM CONNECTION",
    "DESCRIBE|DESC MODEL|CONNECTION|CATALOG|DATABASE|FUNCTION|JOB",
    "ALTER MATERIALIZED TABLE",
    "ALTER VIEW|FUNCTION",
    "ALTER TEMPORARY FUNCTION",
    "ALTER TEMPORARY SYSTEM FUNCTION",
    "COMPILE|EXECUTE PLAN",
    "COMPILE AND EXECUTE PLAN",
    "STOP JOB",
    "TRUNCATE TABLE",
    "UPDATE|DELETE|MERGE|UPSERT|CALL|TABLE",
];

/// Patterns of the tokens around a parse error, each with the name of its construct. `^` marks the
/// token at which the error is reported; without it, the pattern may start anywhere up to the
/// error. `_` matches any token, and `'` any string literal.
const CONSTRUCTS: &[(&str, &str)] = &[
    ("TABLESAMPLE BERNOULLI|SYSTEM|SUBSTITUTE", "TABLESAMPLE"),
    ("PIVOT (", "PIVOT"),
    ("UNPIVOT (|INCLUDE|EXCLUDE", "UNPIVOT"),
    ("WITH RECURSIVE", "WITH RECURSIVE"),
    ("=|<>|!=|<|<=|>|>= ALL|ANY|SOME (", "a comparison with ALL, ANY or SOME"),
    ("BETWEEN SYMMETRIC", "BETWEEN SYMMETRIC"),
    ("^OVERLAPS", "OVERLAPS"),
    ("MULTISET [", "the constructor MULTISET"),
    ("ARRAY|MAP|MULTISET ( ^SELECT", "a collection built from a subquery"),
    ("N|E|_UTF8|_UTF16|_LATIN1|DECIMAL ^'", "a literal with this prefix"),
    ("TIMESTAMP WITH LOCAL TIME ZONE '", "a literal WITH LOCAL TIME ZONE"),
    ("^{ FN|D|T|TS", "JDBC escape syntax"),
    ("IGNORE|RESPECT ^NULLS", "IGNORE NULLS or RESPECT NULLS"),
    ("GROUP BY ^DISTINCT|ALL _", "GROUP BY with DISTINCT or ALL"),
    ("FINAL|RUNNING ^_ (", "FINAL or RUNNING"),
    ("AND ^_ FOLLOWING|PRECEDING", "a frame that does not end at CURRENT ROW"),
    ("^SUBSET", "SUBSET"),
    ("FROM|JOIN ( ^TABLE", "TABLE as a query"),
    ("FROM|JOIN ( ^_ JOIN|INNER|LEFT|RIGHT|FULL|CROSS|AS", "a join in parentheses"),
    ("FROM|JOIN ( ^_ _ JOIN|INNER|LEFT|RIGHT|FULL|CROSS", "a join in parentheses"),
    (". _ ^(", "a function name qualified by a database"),
    ("(|, _ ^=>", "a named argument of this function"),
    ("RAW ( ^'", "the type RAW"),
    ("TABLE _ ( _ ^,", "a list of columns without types"),
];

pub fn unsupported<T>(location: &TextRange, name: &str) -> SqlResult<T> {
    let remedy = match name {
        "ALTER MATERIALIZED TABLE" => "create the table once, with its final definition",
        _ => USE_FLINK,
    };
    Err(error_at(location, format!("{name} is not supported"), remedy))
}

/// Adds Flink as a second remedy.
pub fn or_use_flink(remedy: &str) -> String {
    format!("{remedy}; or {USE_FLINK}")
}

/// Returns the range of the leading tokens, if they fit a pattern.
fn matched(pattern: &str, tokens: &[(Token, TextRange)]) -> Option<TextRange> {
    let tokens = tokens.get(..pattern.split(' ').count())?;
    let fits = pattern.split(' ').zip(tokens).all(|(part, (token, _))| {
        part.trim_start_matches('^').split('|').any(|wanted| match token {
            _ if wanted == "_" => true,
            Token::Symbol(symbol) => *symbol == wanted,
            Token::Text(_) => wanted == "'",
            _ => token.is_word(wanted),
        })
    });
    fits.then_some(tokens.first()?.1.start..tokens.last()?.1.end)
}

impl Parser<'_> {
    /// Rejects the statement that began at `start`, naming the unsupported construct that caused
    /// `error`. Returns `error` itself if the tokens match no Flink construct.
    pub(super) fn name_error<T>(&self, start: usize, error: SettingsError) -> SqlResult<T> {
        let tokens = self.tokens_from(start);
        if let Some(location) = STATEMENTS.iter().find_map(|words| matched(words, tokens)) {
            let words = Vec::from_iter(self.text[location.clone()].split_whitespace());
            return unsupported(&location, &words.join(" ").to_ascii_uppercase());
        }
        let error_index = tokens.partition_point(|(_, at)| at.start < error.span.start);
        for (pattern, name) in CONSTRUCTS {
            let match_at = |first: usize| matched(pattern, &tokens[first..]);
            let found = match pattern.split(' ').position(|part| part.starts_with('^')) {
                Some(before) => error_index.checked_sub(before).and_then(match_at),
                None => (0..=error_index).find_map(match_at),
            };
            if let Some(location) = found {
                return unsupported(&location, name);
            }
        }
        Err(error)
    }

    /// Notes a construct at the last token that Flink 1.20 lacks, if it `is_used`.
    pub(super) fn needs_flink_2(&mut self, is_used: bool, name: &str) {
        if is_used {
            let (message, help) = (format!("Flink 1.20 has no {name}"), "use Flink 2");
            self.findings.refused_by_flink_1.push(error_at(&self.last_location(), message, help));
        }
    }
}
