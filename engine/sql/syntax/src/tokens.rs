//! The lexer, and the parser's token-level helpers.
//!
//! The whole text is tokenized up front. `at_*` methods test the next tokens, `eat_*` consume them
//! if they match, and `expect_*` fail if they do not.

use std::sync::Arc;

use stormglass_sim::settings::SettingsError;
use stormglass_sql_functions::limits::{MAX_CHAIN, MAX_NESTING};
use stormglass_sql_functions::user_function::UserFunction;

use crate::statements::{ObjectName, ParserFindings};
use crate::{Hint, Ident, SqlResult, TextRange, error_at, fail_at};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Token {
    Word(String),
    /// A name between backticks.
    Quoted(String),
    Number(String),
    /// A string literal in single quotes.
    Text(String),
    Symbol(&'static str),
    /// Text that is not a valid token. The parser stores its error.
    Invalid,
    End,
}

impl Token {
    pub(super) fn is_word(&self, word: &str) -> bool {
        matches!(self, Token::Word(found) if found.eq_ignore_ascii_case(word))
    }
}

/// Operators and punctuation, longest first.
const SYMBOLS: [&str; 28] = [
    "<>", "!=", "<=", ">=", "=>", "||", "{-", "-}", "(", ")", ",", ".", ";", "+", "-", "*", "/",
    "%", "=", "<", ">", "?", "{", "}", "|", "[", "]", ":",
];

/// Keywords that must be quoted to be used as identifiers.
const RESERVED: [&str; 51] = [
    "ALL",
    "AND",
    "AS",
    "BETWEEN",
    "BY",
    "CASE",
    "CAST",
    "CREATE",
    "CROSS",
    "DISTINCT",
    "ELSE",
    "END",
    "EXCEPT",
    "EXISTS",
    "FETCH",
    "FOR",
    "FROM",
    "FULL",
    "GROUP",
    "HAVING",
    "IN",
    "INNER",
    "INTERSECT",
    "INTO",
    "IS",
    "JOIN",
    "LATERAL",
    "LEFT",
    "LIKE",
    "LIMIT",
    "MATCH_RECOGNIZE",
    "NATURAL",
    "NOT",
    "NULL",
    "OFFSET",
    "ON",
    "OR",
    "ORDER",
    "OUTER",
    "QUALIFY",
    "RIGHT",
    "SELECT",
    "TABLE",
    "THEN",
    "UNION",
    "USING",
    "VALUES",
    "WHEN",
    "WHERE",
    "WINDOW",
    "WITH",
];

/// A method of the parser `P` that reads a `T`.
type Rule<P, T> = fn(&mut P) -> SqlResult<T>;

/// Recursive-descent SQL parser.
#[derive(Debug, Default)]
pub(super) struct Parser<'a> {
    pub(super) text: &'a str,
    tokens: Vec<(Token, TextRange)>,
    position: usize,
    depth: usize,
    /// Number of binary operators above the deepest operand so far, within the current nesting.
    height: usize,
    /// The error of each `Token::Invalid`, in order.
    invalid: Vec<SettingsError>,
    /// The hints that no statement has taken yet.
    hints: Vec<Hint>,
    pub(super) findings: ParserFindings,
    /// Names of the user-defined functions that have been declared.
    pub(super) functions: Vec<String>,
    /// The user-defined functions whose implementation was supplied, under each of their names.
    pub(super) given: Vec<(String, Arc<UserFunction>)>,
    pub(super) is_user_function: Option<fn(&str) -> bool>,
}

/// Lexes quoted text, in which a doubled quote is an escape. Returns the contents, and the length
/// including the quotes.
fn lex_quoted(text: &str, quote: char) -> Option<(String, usize)> {
    let (mut contents, mut at) = (String::new(), 1);
    loop {
        let end = at + text[at..].find(quote)?;
        contents += &text[at..end];
        at = end + 1;
        if !text[at..].starts_with(quote) {
            return Some((contents, at));
        }
        contents.push(quote);
        at += 1;
    }
}

/// Lexes the token at the start of `text`, and returns it with its length. `offset` locates `text`
/// in the script, for errors.
fn lex_token(text: &str, offset: usize) -> SqlResult<(Token, usize)> {
    let first = text.chars().next().unwrap_or(' ');
    if (text.starts_with("U&'") || text.starts_with("u&'"))
        && let Some((escaped, length)) = lex_quoted(&text[2..], '\'')
    {
        let (location, help) =
            (offset..offset + length + 2, "write \\ and four hexadecimal digits");
        let invalid = || error_at(&location, "this string has an invalid Unicode escape", help);
        return Ok((Token::Text(unescape_unicode(&escaped).ok_or_else(invalid)?), length + 2));
    }
    let prefix_len =
        |accepts: &dyn Fn(char) -> bool| text.find(|letter| !accepts(letter)).unwrap_or(text.len());
    if first.is_alphabetic() || first == '_' {
        let length =
            prefix_len(&|letter| letter.is_alphanumeric() || letter == '_' || letter == '$');
        return Ok((Token::Word(text[..length].to_string()), length));
    }
    let second = text[first.len_utf8()..].chars().next().unwrap_or(' ');
    if first.is_ascii_digit() || first == '.' && second.is_ascii_digit() {
        let mut length = prefix_len(&|letter| letter.is_ascii_digit() || letter == '.');
        if let Some(exponent) = text[length..].strip_prefix(['e', 'E']) {
            let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
            let rest = digits.trim_start_matches(|letter: char| letter.is_ascii_digit());
            if rest.len() < digits.len() {
                length = text.len() - rest.len();
            }
        }
        return Ok((Token::Number(text[..length].to_string()), length));
    }
    if first == '\'' || first == '`' {
        return match lex_quoted(text, first) {
            Some((contents, length)) if first == '`' => Ok((Token::Quoted(contents), length)),
            Some((contents, length)) => Ok((Token::Text(contents), length)),
            None => {
                let message = format!("this {first} is not closed");
                fail_at(&(offset..offset + 1), message, format!("add a second {first}"))
            }
        };
    }
    match SYMBOLS.iter().find(|sign| text.starts_with(**sign)) {
        Some(sign) => Ok((Token::Symbol(sign), sign.len())),
        None => {
            let help = match first {
                '"' => "strings go in 'single quotes', names in `backticks`",
                _ => "remove it",
            };
            let location = offset..offset + first.len_utf8();
            fail_at(&location, format!("`{first}` has no meaning here"), help)
        }
    }
}

/// Replaces the escapes of a text after `U&`: `\0001`, `\+01F600`, and `\\` for a backslash.
fn unescape_unicode(mut rest: &str) -> Option<String> {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('\\') {
        text += before;
        let (digits, after) = match after.split_at_checked(1)? {
            ("\\", after) => ("5c", after),
            ("+", after) => after.split_at_checked(6)?,
            _ => after.split_at_checked(4)?,
        };
        text.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
        rest = after;
    }
    Some(text + rest)
}

/// Returns the length of the comment at the start of `text`, if there is one.
fn comment_length(text: &str, before: &str) -> SqlResult<Option<usize>> {
    // An unquoted URL after `SET` also contains two slashes.
    if text.starts_with("--") || text.starts_with("//") && !before.ends_with([':', '/']) {
        return Ok(Some(text.find('\n').unwrap_or(text.len())));
    }
    let Some(rest) = text.strip_prefix("/*") else { return Ok(None) };
    rest.find("*/").map(|end| Some(end + "/**/".len())).ok_or_else(|| {
        error_at(
            &(before.len()..before.len() + 2),
            "this comment is not closed",
            "close it with */",
        )
    })
}

/// Returns the tokens and hints of a text, without its comments and layout. Reserved words are in
/// upper case.
pub fn spelling(text: &str) -> Vec<&str> {
    let Parser { mut tokens, hints, .. } = Parser::new(text);
    tokens.pop();
    tokens.extend(hints.into_iter().map(|hint| (Token::Invalid, hint.location)));
    tokens.sort_by_key(|(_, location)| location.start);
    let spelt = tokens.into_iter().map(|(token, location)| {
        RESERVED.into_iter().find(|word| token.is_word(word)).unwrap_or(&text[location])
    });
    spelt.collect()
}

/// Returns the script with a new value for some options, which were parsed from it.
pub fn with_option_values(text: &str, mut changes: Vec<(crate::TableOption, &str)>) -> String {
    changes.sort_by_key(|(option, _)| option.location.start);
    let mut changed = text.to_string();
    for (option, value) in changes.iter().rev() {
        let mut parser = Parser::starting_at(text, option.location.end);
        assert!(parser.eat_symbol("="), "a value follows the key of an option");
        let start = parser.location().start;
        // The value of `SET` needs no quotes.
        if parser.eat_text().is_none() {
            parser.skip_statement();
        }
        changed.replace_range(parser.range_from(start), &format!("'{value}'"));
    }
    changed
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Parser<'a> {
        Parser::starting_at(text, 0)
    }

    fn starting_at(text: &'a str, mut at: usize) -> Parser<'a> {
        let mut parser = Parser { text, ..Parser::default() };
        loop {
            let is_blank = |letter: char| letter.is_whitespace() || letter == '\u{feff}';
            let rest = text[at..].trim_start_matches(is_blank);
            at = text.len() - rest.len();
            if rest.is_empty() {
                // An unexpected end is reported at the last non-blank character.
                let last = text.trim_end().char_indices().next_back();
                let location = last.map_or(0..0, |(at, last)| at..at + last.len_utf8());
                parser.tokens.push((Token::End, location));
                return parser;
            }
            let lexed = match comment_length(rest, &text[..at]) {
                Ok(Some(length)) => {
                    if rest.starts_with("/*+") {
                        parser.read_hints(at..at + length);
                    }
                    at += length;
                    continue;
                }
                Ok(None) => lex_token(rest, at),
                Err(error) => Err(error),
            };
            let (token, length) = lexed.unwrap_or_else(|error| {
                // An unclosed quote or comment extends to the end of the text.
                let is_open = rest.starts_with(['\'', '`', '/']);
                let length = if is_open { rest.len() } else { error.span.len() };
                parser.invalid.push(error);
                (Token::Invalid, length)
            });
            parser.tokens.push((token, at..at + length));
            at += length;
        }
    }

    /// Parses the hints in a comment behind the last token.
    fn read_hints(&mut self, comment: TextRange) {
        let (before, anchor) = self.tokens.last().cloned().unwrap_or((Token::End, 0..0));
        let follows_select = before.is_word("SELECT");
        let body = comment.start + "/*+".len()..comment.end - "*/".len();
        let mut inner = Parser::starting_at(&self.text[..body.end], body.start);
        while let (Token::Word(name), _) = inner.next() {
            let start = inner.position;
            let (name, options) = (name.to_ascii_uppercase(), inner.options());
            // Hints without `key = value` options have a list of names, which is skipped.
            if options.is_err() {
                inner.position = start;
                if inner.eat_symbol("(") {
                    while !matches!(inner.next().0, Token::Symbol(")") | Token::End) {}
                }
            }
            inner.eat_symbol(",");
            let (location, anchor) = (comment.clone(), anchor.clone());
            self.hints.push(Hint { name, options, location, anchor, follows_select });
        }
    }

    /// Removes and returns the hints before the next token.
    pub(super) fn take_hints(&mut self) -> Vec<Hint> {
        let is_before =
            |hint: &Hint| *self.peek() == Token::End || hint.location.start < self.location().start;
        let count = self.hints.partition_point(is_before);
        self.hints.drain(..count).collect()
    }

    /// Returns the error of the first invalid token between `start` and the next token.
    pub(super) fn lexical_error(&self, start: usize) -> Option<SettingsError> {
        let first = self.invalid.partition_point(|error| error.span.start < start);
        let error = self.invalid.get(first);
        error.filter(|error| error.span.start < self.last_location().end).cloned()
    }

    /// Consumes a string literal if one is next.
    pub(super) fn eat_text(&mut self) -> Option<String> {
        let Token::Text(text) = self.peek().clone() else { return None };
        self.next();
        Some(text)
    }
    pub(super) fn expect_text(&mut self) -> SqlResult<String> {
        self.eat_text().map_or_else(|| self.expected("a string in single quotes"), Ok)
    }

    pub(super) fn peek(&self) -> &Token {
        &self.tokens[self.position].0
    }
    pub(super) fn peek_second(&self) -> &Token {
        self.tokens.get(self.position + 1).map_or(&Token::End, |(token, _)| token)
    }
    /// Returns the location of the next token.
    pub(super) fn location(&self) -> TextRange {
        self.tokens[self.position].1.clone()
    }
    /// Returns the location of the last consumed token.
    pub(super) fn last_location(&self) -> TextRange {
        self.tokens[self.position.saturating_sub(1)].1.clone()
    }
    /// Returns the range from `start` to the end of the last consumed token.
    pub(super) fn range_from(&self, start: usize) -> TextRange {
        start..self.last_location().end.max(start)
    }
    /// Whether `word` is among the consumed tokens from the byte offset `start` on.
    pub(super) fn has_read(&self, word: &str, start: usize) -> bool {
        self.tokens_from(start).iter().any(|(token, _)| token.is_word(word))
    }
    /// Returns the consumed tokens from the byte offset `start` on.
    pub(super) fn tokens_from(&self, start: usize) -> &[(Token, TextRange)] {
        let read = &self.tokens[..self.position];
        &read[read.partition_point(|(_, at)| at.start < start)..]
    }
    /// Runs `parse`. If that returns `None`, no token is consumed.
    pub(super) fn attempt<T>(&mut self, parse: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let start = self.position;
        let result = parse(self);
        if result.is_none() {
            self.position = start;
        }
        result
    }
    pub(super) fn next(&mut self) -> (Token, TextRange) {
        let next = self.tokens[self.position].clone();
        self.position = (self.position + 1).min(self.tokens.len() - 1);
        next
    }

    pub(super) fn at_symbol(&self, symbol: &str) -> bool {
        matches!(self.peek(), Token::Symbol(found) if *found == symbol)
    }
    /// Whether the next tokens are these space-separated keywords, ignoring case.
    pub(super) fn at_keyword(&self, words: &str) -> bool {
        let mut next = self.tokens[self.position..].iter().map(|(token, _)| token);
        words.split(' ').all(|word| next.next().is_some_and(|token| token.is_word(word)))
    }
    pub(super) fn eat_symbol(&mut self, sign: &str) -> bool {
        let found = self.at_symbol(sign);
        self.position += usize::from(found);
        found
    }
    /// Consumes the keywords if they are next, and returns whether they were.
    pub(super) fn eat_keyword(&mut self, words: &str) -> bool {
        let found = self.at_keyword(words);
        if found {
            self.position += words.split(' ').count();
        }
        found
    }

    /// Returns an error of the form "expected ..., found ..." for the next token.
    pub(super) fn expected<T>(&self, expectation: &str) -> SqlResult<T> {
        let location = self.location();
        let found = match self.peek() {
            Token::End => "the end".to_string(),
            _ => format!("`{}`", &self.text[location.clone()]),
        };
        let help = match self.peek() {
            Token::Word(word) if self.at_reserved() => {
                format!("if `{word}` is a name, write it between backticks")
            }
            _ => format!("write {expectation} here"),
        };
        fail_at(&location, format!("expected {expectation}, found {found}"), help)
    }
    pub(super) fn expect_symbol(&mut self, symbol: &str) -> SqlResult {
        if self.eat_symbol(symbol) { Ok(()) } else { self.expected(&format!("`{symbol}`")) }
    }
    pub(super) fn expect_keyword(&mut self, words: &str) -> SqlResult {
        if self.eat_keyword(words) { Ok(()) } else { self.expected(words) }
    }

    /// Whether the next tokens are `table.*`.
    pub(super) fn at_table_wildcard(&self) -> bool {
        matches!(
            self.tokens[self.position..],
            [
                (Token::Word(_) | Token::Quoted(_), _),
                (Token::Symbol("."), _),
                (Token::Symbol("*"), _),
                ..
            ]
        )
    }

    fn at_reserved(&self) -> bool {
        RESERVED.iter().any(|word| self.at_keyword(word))
    }
    pub(super) fn eat_ident(&mut self) -> Option<Ident> {
        let name = match self.peek() {
            Token::Word(word) if !self.at_reserved() => word.clone(),
            Token::Quoted(name) => name.clone(),
            _ => return None,
        };
        Some(Ident { name, location: self.next().1 })
    }
    pub(super) fn expect_ident(&mut self) -> SqlResult<Ident> {
        self.eat_ident().map_or_else(|| self.expected("a name"), Ok)
    }

    /// Parses a name, optionally qualified by a catalog and a database.
    pub(super) fn object_name(&mut self) -> SqlResult<ObjectName> {
        let (mut qualifiers, mut name) = (Vec::new(), self.expect_ident()?);
        while self.eat_symbol(".") {
            qualifiers.push(std::mem::replace(&mut name, self.expect_ident()?));
        }
        Ok(ObjectName { qualifiers, name })
    }

    /// Parses the name of a table or view that a query reads, and returns its last part.
    pub(super) fn table_name(&mut self) -> SqlResult<Ident> {
        let name = self.object_name()?;
        self.findings.read.push(name.clone());
        Ok(name.name)
    }

    /// Counts a binary operator, which makes the tree on its left deeper.
    pub(super) fn chain(&mut self) -> SqlResult {
        self.height += 1;
        if self.height > MAX_CHAIN {
            let message = format!("more than {MAX_CHAIN} operators are chained here");
            let help = "group them in parentheses, or use IN, CONCAT or a view";
            return fail_at(&self.last_location(), message, help);
        }
        Ok(())
    }

    /// Rejects a clause that has already been given.
    pub(super) fn reject_duplicate(
        is_given: bool,
        location: &TextRange,
        clause: &str,
    ) -> SqlResult {
        match is_given {
            true => fail_at(location, format!("{clause} is given twice"), "remove one of them"),
            false => Ok(()),
        }
    }

    /// Parses the rest of an optional clause, if its keywords are next.
    pub(super) fn clause<T>(&mut self, words: &str, rest: Rule<Self, T>) -> SqlResult<Option<T>> {
        self.eat_keyword(words).then(|| rest(self)).transpose()
    }

    /// Parses the list of an optional clause; empty unless its keywords are next.
    pub(super) fn list_after<T>(&mut self, words: &str, item: Rule<Self, T>) -> SqlResult<Vec<T>> {
        if self.eat_keyword(words) { self.list(item) } else { Ok(Vec::new()) }
    }

    pub(super) fn in_parens<T>(&mut self, inner: Rule<Self, T>) -> SqlResult<T> {
        self.expect_symbol("(")?;
        let parsed = inner(self)?;
        self.expect_symbol(")").map(|()| parsed)
    }

    pub(super) fn list<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat_symbol(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }
    pub(super) fn paren_list<T>(
        &mut self,
        item: impl FnMut(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<Vec<T>> {
        self.expect_symbol("(")?;
        let items = self.list(item)?;
        self.expect_symbol(")")?;
        Ok(items)
    }

    /// Runs `parse` one nesting level deeper. Fails beyond [`MAX_NESTING`].
    pub(super) fn nested<T>(
        &mut self,
        parse: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        if self.depth == MAX_NESTING {
            let message = format!("more than {MAX_NESTING} expressions are nested here");
            return fail_at(&self.location(), message, "name a part of it in a WITH clause");
        }
        let outer = std::mem::take(&mut self.height);
        self.depth += 1;
        let result = parse(self);
        self.depth -= 1;
        self.height = if self.depth == 0 { 0 } else { self.height.max(outer) };
        result
    }

    pub(super) fn given_function(&self, name: &str) -> Option<Arc<UserFunction>> {
        let found = self.given.iter().rfind(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, function)| Arc::clone(function))
    }

    /// Whether `name` is a user-defined function. An undeclared one is recorded in `findings`.
    pub(super) fn is_user_call(&mut self, name: &Ident) -> bool {
        if self.functions.iter().any(|declared| declared.eq_ignore_ascii_case(&name.name)) {
            return true;
        }
        let is_undeclared = self.is_user_function.is_some_and(|accepts| accepts(&name.name));
        if is_undeclared {
            self.findings.undeclared.push(name.name.to_lowercase());
        }
        is_undeclared
    }
}
