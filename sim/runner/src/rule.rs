//! The text of a rule that a user states in SQL, for any kind of job with rows.

/// A rule as it is written: `[NAME: ]SELECT ...`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlRule<'a> {
    name: Option<&'a str>,
    /// The query.
    pub query: &'a str,
}

impl<'a> SqlRule<'a> {
    /// Splits off the name, if the rule has one.
    pub fn new(text: &'a str) -> Self {
        match text.split_once(':') {
            Some((name, query)) if !is_query(text) && is_query(query) => {
                SqlRule { name: Some(name.trim()), query: query.trim() }
            }
            _ => SqlRule { name: None, query: text.trim() },
        }
    }

    /// Returns the name in reports and baselines, which is the query unless the rule has one.
    pub fn name(&self) -> String {
        Vec::from_iter(self.name.unwrap_or(self.query).split_whitespace()).join(" ")
    }

    /// Whether the query may read a table.
    pub fn mentions(&self, table: &str) -> bool {
        has_word(&self.query.to_lowercase(), &table.to_lowercase())
    }
}

/// Whether `word` occurs in `text`, other than as a part of a longer name or number.
pub fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(start, _)| {
        let neighbours =
            [text[..start].chars().next_back(), text[start + word.len()..].chars().next()];
        !neighbours.into_iter().flatten().any(char::is_alphanumeric)
    })
}

/// Whether a text is a query, and not the name of a file.
pub fn is_query(text: &str) -> bool {
    text.trim_start().split_once(char::is_whitespace).is_some_and(|(word, _)| {
        ["SELECT", "WITH"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_has_a_name_or_is_named_by_its_query() {
        let named = SqlRule::new("no debt: select b >= 0 FROM t");
        assert_eq!((&*named.name(), named.query), ("no debt", "select b >= 0 FROM t"));
        let bare = SqlRule::new("SELECT\n  s <> 'a: SELECT b' FROM t");
        assert_eq!(bare.name(), "SELECT s <> 'a: SELECT b' FROM t");
        assert!(!is_query("select.jsonl") && !is_query("my select rows.jsonl"));
    }
}
