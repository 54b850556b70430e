//! The lexer, and the parser's token-level helpers.

use stormglass_sim::settings::SettingsError;

use super::{Ident, TextRange, error_at};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Token {
    Word(String),
    /// A name between backticks.
    Quoted(String),
    Number(String),
    /// A string literal in single quotes.
    Text(String),
    Symbol(&'static str),
    End,
}

/// Operators and punctuation, longest first.
const SYMBOLS: [&str; 27] = [
    "<>", "!=", "<=", ">=", "=>", "||", "{-", "-}", "(", ")", ",", ".", ";", "+", "-", "*", "/",
    "%", "=", "<", ">", "?", "{", "}", "|", "[", "]",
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

/// Maximum nesting depth of expressions and queries.
const MAX_DEPTH: usize = 60;

/// Recursive-descent SQL parser.
#[derive(Debug)]
pub(super) struct Parser<'a> {
    pub(super) text: &'a str,
    tokens: Vec<(Token, TextRange)>,
    position: usize,
    depth: usize,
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
fn lex_token(text: &str, offset: usize) -> Result<(Token, usize), SettingsError> {
    let first = text.chars().next().unwrap_or(' ');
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
        let exponent = text[length..].strip_prefix(['e', 'E']).map(|rest| (rest, 1));
        let signed = exponent.map(|(rest, _)| rest.strip_prefix(['+', '-']).map(|rest| (rest, 2)));
        if let Some((digits, before)) = signed.flatten().or(exponent)
            && digits.starts_with(|letter: char| letter.is_ascii_digit())
        {
            let end = digits.find(|letter: char| !letter.is_ascii_digit());
            length += before + end.unwrap_or(digits.len());
        }
        return Ok((Token::Number(text[..length].to_string()), length));
    }
    if first == '\'' || first == '`' {
        return match lex_quoted(text, first) {
            Some((found, length)) if first == '`' => Ok((Token::Quoted(found), length)),
            Some((found, length)) => Ok((Token::Text(found), length)),
            None => {
                let message = format!("this {first} has no partner");
                Err(error_at(&(offset..offset + 1), message, format!("add a second {first}")))
            }
        };
    }
    match SYMBOLS.iter().find(|sign| text.starts_with(**sign)) {
        Some(sign) => Ok((Token::Symbol(sign), sign.len())),
        None => {
            let help = match first {
                '"' => "texts stand in 'single quotes', names in `backticks`",
                _ => "remove it",
            };
            let location = offset..offset + first.len_utf8();
            Err(error_at(&location, format!("`{first}` has no meaning here"), help))
        }
    }
}

/// Returns the length of the block comment at the start of `text`. Rejects hints (`/*+`).
fn comment_length(text: &str, offset: usize) -> Result<usize, SettingsError> {
    let Some(end) = text[2..].find("*/") else {
        return Err(error_at(&(offset..offset + 2), "this comment has no end", "close it with */"));
    };
    let length = end + 4;
    let Some(hint) = text[2..end + 2].strip_prefix('+') else { return Ok(length) };
    let name = hint.split('(').next().unwrap_or_default().trim().to_ascii_uppercase();
    let help = match name.as_str() {
        "STATE_TTL" => {
            "state of a query never expires here, so the result can have more rows than with the \
             hint: remove it, or limit the join by event time"
        }
        "OPTIONS" => "write the options after WITH in CREATE TABLE",
        _ => "remove it: the plan of a query cannot be changed by hints",
    };
    Err(error_at(&(offset..offset + length), format!("the hint `{name}` is not supported"), help))
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Result<Parser<'a>, SettingsError> {
        let (mut tokens, mut at) = (Vec::new(), 0);
        loop {
            let rest = &text[at..];
            let blank = rest.len() - rest.trim_start().len();
            let rest = &rest[blank..];
            at += blank;
            if rest.is_empty() {
                // An unexpected end is reported at the last non-blank byte.
                let end = text.trim_end().len();
                tokens.push((Token::End, end.saturating_sub(1)..end));
                return Ok(Parser { text, tokens, position: 0, depth: 0 });
            } else if rest.starts_with("--") {
                at += rest.find('\n').unwrap_or(rest.len());
            } else if rest.starts_with("/*") {
                at += comment_length(rest, at)?;
            } else {
                let (token, length) = lex_token(rest, at)?;
                tokens.push((token, at..at + length));
                at += length;
            }
        }
    }

    pub(super) fn peek(&self) -> &Token {
        &self.tokens[self.position].0
    }
    /// Returns the token after the next one.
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
        let found = self.tokens[self.position..].iter().map(|(token, _)| match token {
            Token::Word(word) => word.as_str(),
            _ => "",
        });
        let mut found = found.chain(std::iter::repeat(""));
        words.split(' ').all(|word| found.next().is_some_and(|of| of.eq_ignore_ascii_case(word)))
    }
    /// Consumes `symbol` if it is next, and returns whether it was.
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
    pub(super) fn expected<T>(&self, expectation: &str) -> Result<T, SettingsError> {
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
        Err(error_at(&location, format!("expected {expectation}, found {found}"), help))
    }
    pub(super) fn expect_symbol(&mut self, symbol: &str) -> Result<(), SettingsError> {
        if self.eat_symbol(symbol) { Ok(()) } else { self.expected(&format!("`{symbol}`")) }
    }
    pub(super) fn expect_keyword(&mut self, words: &str) -> Result<(), SettingsError> {
        if self.eat_keyword(words) { Ok(()) } else { self.expected(words) }
    }

    /// Whether the third token from here is `*`, as in `table.*`.
    pub(super) fn at_table_wildcard(&self) -> bool {
        matches!(self.tokens.get(self.position + 2), Some((Token::Symbol("*"), _)))
    }

    fn at_reserved(&self) -> bool {
        RESERVED.iter().any(|word| self.at_keyword(word))
    }
    /// Consumes an identifier if one is next.
    pub(super) fn eat_ident(&mut self) -> Option<Ident> {
        let name = match self.peek() {
            Token::Word(word) if !self.at_reserved() => word.clone(),
            Token::Quoted(name) => name.clone(),
            _ => return None,
        };
        Some(Ident { name, location: self.next().1 })
    }
    pub(super) fn expect_ident(&mut self) -> Result<Ident, SettingsError> {
        match self.eat_ident() {
            Some(name) => Ok(name),
            None => self.expected("a name"),
        }
    }

    /// Parses a table or view name, optionally qualified by the default catalog and database.
    pub(super) fn table_name(&mut self) -> Result<Ident, SettingsError> {
        let (mut qualifiers, mut name) = (Vec::new(), self.expect_ident()?);
        while self.eat_symbol(".") {
            qualifiers.push(std::mem::replace(&mut name, self.expect_ident()?));
        }
        let mut defaults = ["default_database", "default_catalog"].into_iter();
        match qualifiers.iter().rev().find(|part| defaults.next() != Some(part.name.as_str())) {
            None => Ok(name),
            Some(part) => {
                let message = format!("unknown catalog or database `{}`", part.name);
                let help = format!("a script has one database: write `{}` alone", name.name);
                Err(error_at(&part.location, message, help))
            }
        }
    }

    /// Rejects a clause that has already been given.
    pub(super) fn reject_duplicate(
        is_given: bool,
        location: &TextRange,
        clause: &str,
    ) -> Result<(), SettingsError> {
        match is_given {
            true => {
                Err(error_at(location, format!("{clause} is given twice"), "remove one of them"))
            }
            false => Ok(()),
        }
    }

    /// Parses a comma-separated list.
    pub(super) fn list<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, SettingsError>,
    ) -> Result<Vec<T>, SettingsError> {
        let mut items = vec![item(self)?];
        while self.eat_symbol(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }
    /// Parses a comma-separated list in parentheses.
    pub(super) fn paren_list<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, SettingsError>,
    ) -> Result<Vec<T>, SettingsError> {
        self.expect_symbol("(")?;
        let items = self.list(item)?;
        self.expect_symbol(")")?;
        Ok(items)
    }

    /// Runs `parse` one nesting level deeper. Fails beyond [`MAX_DEPTH`].
    pub(super) fn nested<T>(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Result<T, SettingsError>,
    ) -> Result<T, SettingsError> {
        if self.depth == MAX_DEPTH {
            let message = format!("more than {MAX_DEPTH} expressions are nested here");
            return Err(error_at(&self.location(), message, "name a part of it in a WITH clause"));
        }
        self.depth += 1;
        let result = parse(self);
        self.depth -= 1;
        result
    }
}
