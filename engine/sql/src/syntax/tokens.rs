//! The words and signs of a text, and how a parser takes them.

use stormglass_sim::settings::Mistake;

use super::{Ident, Place, mistake};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Token {
    Word(String),
    /// A name between backticks.
    Quoted(String),
    Number(String),
    /// Between single quotes.
    Text(String),
    Sign(&'static str),
    End,
}

/// Longer ones first.
const SIGNS: [&str; 27] = [
    "<>", "!=", "<=", ">=", "=>", "||", "{-", "-}", "(", ")", ",", ".", ";", "+", "-", "*", "/",
    "%", "=", "<", ">", "?", "{", "}", "|", "[", "]",
];

/// Words that are no names unless they are quoted.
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

/// Expressions and queries can be nested this deeply.
const DEPTH: usize = 60;

/// Reads tokens one after the other.
#[derive(Debug)]
pub(super) struct Parser<'a> {
    pub(super) text: &'a str,
    tokens: Vec<(Token, Place)>,
    at: usize,
    depth: usize,
}

/// The text between quotes, which stand for themselves if they are doubled, and its length with
/// them.
fn quoted(text: &str, quote: char) -> Option<(String, usize)> {
    let (mut found, mut at) = (String::new(), 1);
    loop {
        let end = at + text[at..].find(quote)?;
        found += &text[at..end];
        at = end + 1;
        if !text[at..].starts_with(quote) {
            return Some((found, at));
        }
        found.push(quote);
        at += 1;
    }
}

/// The token at the beginning of a text, with its length.
fn token(text: &str, at: usize) -> Result<(Token, usize), Mistake> {
    let first = text.chars().next().unwrap_or(' ');
    let run = |is: &dyn Fn(char) -> bool| text.find(|letter| !is(letter)).unwrap_or(text.len());
    if first.is_alphabetic() || first == '_' {
        let length = run(&|letter| letter.is_alphanumeric() || letter == '_' || letter == '$');
        return Ok((Token::Word(text[..length].to_string()), length));
    }
    let second = text[first.len_utf8()..].chars().next().unwrap_or(' ');
    if first.is_ascii_digit() || first == '.' && second.is_ascii_digit() {
        let mut length = run(&|letter| letter.is_ascii_digit() || letter == '.');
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
        return match quoted(text, first) {
            Some((found, length)) if first == '`' => Ok((Token::Quoted(found), length)),
            Some((found, length)) => Ok((Token::Text(found), length)),
            None => {
                let message = format!("this {first} has no partner");
                Err(mistake(&(at..at + 1), message, format!("add a second {first}")))
            }
        };
    }
    match SIGNS.iter().find(|sign| text.starts_with(**sign)) {
        Some(sign) => Ok((Token::Sign(sign), sign.len())),
        None => {
            let help = match first {
                '"' => "texts stand in 'single quotes', names in `backticks`",
                _ => "remove it",
            };
            let place = at..at + first.len_utf8();
            Err(mistake(&place, format!("`{first}` has no meaning here"), help))
        }
    }
}

/// Length of the comment at the beginning of a text. A hint looks like a comment and is refused.
fn comment(text: &str, at: usize) -> Result<usize, Mistake> {
    let Some(end) = text[2..].find("*/") else {
        return Err(mistake(&(at..at + 2), "this comment has no end", "close it with */"));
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
    Err(mistake(&(at..at + length), format!("the hint `{name}` is not supported"), help))
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Result<Parser<'a>, Mistake> {
        let (mut tokens, mut at) = (Vec::new(), 0);
        loop {
            let rest = &text[at..];
            let blank = rest.len() - rest.trim_start().len();
            let rest = &rest[blank..];
            at += blank;
            if rest.is_empty() {
                // An unexpected end is shown behind the last word.
                let end = text.trim_end().len();
                tokens.push((Token::End, end.saturating_sub(1)..end));
                return Ok(Parser { text, tokens, at: 0, depth: 0 });
            } else if rest.starts_with("--") {
                at += rest.find('\n').unwrap_or(rest.len());
            } else if rest.starts_with("/*") {
                at += comment(rest, at)?;
            } else {
                let (token, length) = token(rest, at)?;
                tokens.push((token, at..at + length));
                at += length;
            }
        }
    }

    pub(super) fn peek(&self) -> &Token {
        &self.tokens[self.at].0
    }
    /// The token after the next one.
    pub(super) fn second(&self) -> &Token {
        self.tokens.get(self.at + 1).map_or(&Token::End, |(token, _)| token)
    }
    /// Where the next token is.
    pub(super) fn place(&self) -> Place {
        self.tokens[self.at].1.clone()
    }
    /// The last token that was taken.
    pub(super) fn last(&self) -> Place {
        self.tokens[self.at.saturating_sub(1)].1.clone()
    }
    /// From a place up to the last token that was taken.
    pub(super) fn since(&self, start: usize) -> Place {
        start..self.last().end.max(start)
    }
    pub(super) fn next(&mut self) -> (Token, Place) {
        let next = self.tokens[self.at].clone();
        self.at = (self.at + 1).min(self.tokens.len() - 1);
        next
    }

    pub(super) fn is_sign(&self, sign: &str) -> bool {
        matches!(self.peek(), Token::Sign(found) if *found == sign)
    }
    /// Whether the next words are these.
    pub(super) fn is(&self, words: &str) -> bool {
        let found = self.tokens[self.at..].iter().map(|(token, _)| match token {
            Token::Word(word) => word.as_str(),
            _ => "",
        });
        let mut found = found.chain(std::iter::repeat(""));
        words.split(' ').all(|word| found.next().is_some_and(|of| of.eq_ignore_ascii_case(word)))
    }
    /// Takes a sign if it is next.
    pub(super) fn sign(&mut self, sign: &str) -> bool {
        let found = self.is_sign(sign);
        self.at += usize::from(found);
        found
    }
    /// Takes words if they are next.
    pub(super) fn word(&mut self, words: &str) -> bool {
        let found = self.is(words);
        if found {
            self.at += words.split(' ').count();
        }
        found
    }

    /// The next token is another one than what has to be there.
    pub(super) fn expected<T>(&self, what: &str) -> Result<T, Mistake> {
        let place = self.place();
        let found = match self.peek() {
            Token::End => "the end".to_string(),
            _ => format!("`{}`", &self.text[place.clone()]),
        };
        let help = match self.peek() {
            Token::Word(word) if self.is_reserved() => {
                format!("if `{word}` is a name, write it between backticks")
            }
            _ => format!("write {what} here"),
        };
        Err(mistake(&place, format!("expected {what}, found {found}"), help))
    }
    pub(super) fn expect_sign(&mut self, sign: &str) -> Result<(), Mistake> {
        if self.sign(sign) { Ok(()) } else { self.expected(&format!("`{sign}`")) }
    }
    pub(super) fn expect_word(&mut self, words: &str) -> Result<(), Mistake> {
        if self.word(words) { Ok(()) } else { self.expected(words) }
    }

    /// Whether all columns of a table are meant: its name, a point and `*`.
    pub(super) fn is_all_of_table(&self) -> bool {
        matches!(self.tokens.get(self.at + 2), Some((Token::Sign("*"), _)))
    }

    fn is_reserved(&self) -> bool {
        RESERVED.iter().any(|word| self.is(word))
    }
    /// Takes a name if one is next.
    pub(super) fn maybe_name(&mut self) -> Option<Ident> {
        let name = match self.peek() {
            Token::Word(word) if !self.is_reserved() => word.clone(),
            Token::Quoted(name) => name.clone(),
            _ => return None,
        };
        Some(Ident { name, place: self.next().1 })
    }
    pub(super) fn name(&mut self) -> Result<Ident, Mistake> {
        match self.maybe_name() {
            Some(name) => Ok(name),
            None => self.expected("a name"),
        }
    }

    /// Takes the name of a table or view, which the default catalog and database can precede.
    pub(super) fn table_name(&mut self) -> Result<Ident, Mistake> {
        let (mut before, mut name) = (Vec::new(), self.name()?);
        while self.sign(".") {
            before.push(std::mem::replace(&mut name, self.name()?));
        }
        let mut defaults = ["default_database", "default_catalog"].into_iter();
        match before.iter().rev().find(|part| defaults.next() != Some(part.name.as_str())) {
            None => Ok(name),
            Some(part) => {
                let message = format!("unknown catalog or database `{}`", part.name);
                let help = format!("a script has one database: write `{}` alone", name.name);
                Err(mistake(&part.place, message, help))
            }
        }
    }

    /// Refuses the clause at a place if it has been given before.
    pub(super) fn once(is_given: bool, place: &Place, what: &str) -> Result<(), Mistake> {
        match is_given {
            true => Err(mistake(place, format!("{what} is given twice"), "remove one of them")),
            false => Ok(()),
        }
    }

    /// Items with commas between them.
    pub(super) fn list<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, Mistake>,
    ) -> Result<Vec<T>, Mistake> {
        let mut all = vec![item(self)?];
        while self.sign(",") {
            all.push(item(self)?);
        }
        Ok(all)
    }
    /// The same in parentheses.
    pub(super) fn group<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, Mistake>,
    ) -> Result<Vec<T>, Mistake> {
        self.expect_sign("(")?;
        let all = self.list(item)?;
        self.expect_sign(")")?;
        Ok(all)
    }

    /// Reads something that can be nested.
    pub(super) fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, Mistake>,
    ) -> Result<T, Mistake> {
        if self.depth == DEPTH {
            let message = format!("more than {DEPTH} expressions are nested here");
            return Err(mistake(&self.place(), message, "name a part of it in a WITH clause"));
        }
        self.depth += 1;
        let read = read(self);
        self.depth -= 1;
        read
    }
}
