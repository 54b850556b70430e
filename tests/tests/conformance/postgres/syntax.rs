//! SQL tokenizer and the parser primitives that all statements share.

use super::{Failure, unknown};

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Token {
    /// A name or a keyword, in lower case unless it was quoted.
    Word(String),
    Number(String),
    Text(String),
    Symbol(&'static str),
}

/// Symbols, longer ones before their prefixes.
const SYMBOLS: &[&str] = &[
    "::", "||", "<=", ">=", "<>", "!=", "->>", "->", "(", ")", "[", "]", ",", ";", ".", "+", "-",
    "*", "/", "%", "=", "<", ">", ":",
];

pub(super) fn tokenize(text: &str) -> Result<Vec<Token>, Failure> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let (token, length) = if rest.starts_with("--") {
            rest = rest.split_once('\n').map_or("", |(_, rest)| rest).trim_start();
            continue;
        } else if first == '\'' || first == '"' {
            let (text, length) = quoted(rest, first)?;
            (if first == '"' { Token::Word(text) } else { Token::Text(text) }, length)
        } else if let Some(text) = rest.strip_prefix("$$") {
            let end = text.find("$$").ok_or(Failure::Unknown(format!("no end of {rest}")))?;
            (Token::Text(text[..end].into()), end + 4)
        } else if first.is_ascii_digit() {
            let is_part = |c: char| c.is_ascii_digit() || c == '.';
            let length = rest.find(|c| !is_part(c)).unwrap_or(rest.len());
            (Token::Number(rest[..length].into()), length)
        } else if first.is_alphabetic() || first == '_' {
            let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '$';
            let length = rest.find(|c| !is_part(c)).unwrap_or(rest.len());
            if length == 1 && first.eq_ignore_ascii_case(&'e') && rest[1..].starts_with('\'') {
                let (text, length) = quoted(&rest[1..], '\'')?;
                (Token::Text(text.replace("\\n", "\n").replace("\\t", "\t")), length + 1)
            } else {
                (Token::Word(rest[..length].to_lowercase()), length)
            }
        } else {
            let symbol = SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol));
            let symbol = symbol.ok_or(Failure::Unknown(format!("the text {rest}")))?;
            (Token::Symbol(symbol), symbol.len())
        };
        tokens.push(token);
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

/// Parses a quoted string and returns its content and its length including the quotes. A doubled
/// quote is an escaped quote.
fn quoted(text: &str, quote: char) -> Result<(String, usize), Failure> {
    let mut end = 1;
    while let Some(at) = text[end..].find(quote) {
        end += at + 1;
        if !text[end..].starts_with(quote) {
            let twice = [quote, quote].iter().collect::<String>();
            return Ok((text[1..end - 1].replace(&twice, &quote.to_string()), end));
        }
        end += 1;
    }
    unknown(format!("no end of {text}"))
}

/// Cursor over the tokens of one statement.
#[derive(Clone)]
pub(super) struct Parser {
    tokens: Vec<Token>,
    position: usize,
}

impl Parser {
    pub(super) const fn new(tokens: Vec<Token>) -> Parser {
        Parser { tokens, position: 0 }
    }

    pub(super) fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.position)
    }

    pub(super) fn next(&mut self) -> Option<Token> {
        self.position += 1;
        self.tokens.get(self.position - 1).cloned()
    }

    pub(super) fn is_done(&self) -> bool {
        self.position >= self.tokens.len()
    }

    /// Whether the next tokens are the given space-separated words or symbols.
    pub(super) fn is_next(&self, expected: &str) -> bool {
        expected.split(' ').enumerate().all(|(at, part)| {
            match self.tokens.get(self.position + at) {
                Some(Token::Word(word)) => word == part,
                Some(Token::Symbol(symbol)) => *symbol == part,
                _ => false,
            }
        })
    }

    /// Consumes the given words or symbols if they are next. Returns whether they were.
    pub(super) fn eat(&mut self, expected: &str) -> bool {
        let is_next = self.is_next(expected);
        self.position += if is_next { expected.split(' ').count() } else { 0 };
        is_next
    }

    /// Consumes and returns the first of the alternatives that is next.
    pub(super) fn eat_any(&mut self, alternatives: &[&'static str]) -> Option<&'static str> {
        alternatives.iter().find(|what| self.eat(what)).copied()
    }

    pub(super) fn expect(&mut self, what: &str) -> Result<(), Failure> {
        if self.eat(what) {
            return Ok(());
        }
        unknown(format!(
            "{:?} where {what} is expected",
            &self.tokens[self.position.min(self.tokens.len())..]
        ))
    }

    pub(super) fn name(&mut self) -> Result<String, Failure> {
        match self.next() {
            Some(Token::Word(word)) => Ok(word),
            other => unknown(format!("{other:?} where a name is expected")),
        }
    }

    pub(super) fn text(&mut self) -> Result<String, Failure> {
        match self.next() {
            Some(Token::Text(text)) => Ok(text),
            other => unknown(format!("{other:?} where a text is expected")),
        }
    }

    /// Parses a table name into (schema, name). The default schema is `public`.
    pub(super) fn table(&mut self) -> Result<(String, String), Failure> {
        self.eat("only");
        let first = self.name()?;
        let table = if self.eat(".") { (first, self.name()?) } else { ("public".into(), first) };
        self.eat("*");
        Ok(table)
    }

    /// Parses a comma-separated list of at least one item.
    pub(super) fn list<T>(
        &mut self,
        mut item: impl FnMut(&mut Parser) -> Result<T, Failure>,
    ) -> Result<Vec<T>, Failure> {
        let mut all = vec![item(self)?];
        while self.eat(",") {
            all.push(item(self)?);
        }
        Ok(all)
    }

    /// Parses a comma-separated list in parentheses.
    pub(super) fn paren_list<T>(
        &mut self,
        item: impl FnMut(&mut Parser) -> Result<T, Failure>,
    ) -> Result<Vec<T>, Failure> {
        self.expect("(")?;
        let all = self.list(item)?;
        self.expect(")")?;
        Ok(all)
    }

    /// Skips a parenthesized group, if one is next.
    pub(super) fn skip_parentheses(&mut self) {
        let mut depth = 0;
        while self.is_next("(") || depth > 0 {
            match self.next() {
                Some(Token::Symbol("(")) => depth += 1,
                Some(Token::Symbol(")")) => depth -= 1,
                None => return,
                _ => {}
            }
            if depth == 0 {
                return;
            }
        }
    }
}
