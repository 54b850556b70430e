//! Java's regular expressions, translated for `regex-lite`, and the patterns of `LIKE` and
//! `SIMILAR TO`.
//!
//! The library cannot read Java's syntax: it gives another meaning to `.`, `$`, `\v`, `\<` and some
//! characters in classes. Syntax without an exact translation is refused. `\w`, `\d`, `\s`, `\b`
//! and `(?i)` are ASCII, as in Java since version 19.
//!
//! Source: the documentation of `java.util.regex.Pattern`.

use std::fmt::Write as _;
use std::ops::Range;

use regex_lite::CaptureLocations;

use crate::types::check_length;

/// Java's line terminators.
const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
/// Translation of `.`.
const ANY_BUT_LINE_END: &str = r"[^\n\r\x85\u2028\u2029]";
/// Translation of `$`, which also matches before a final line terminator. The library cannot look
/// ahead, so the terminator is consumed, and the empty group marks where Java's match ends.
const END: &str = r"(?:\z|()(?:(?mR:$)(?:\r\n|[\r\n])|[\x85\u2028\u2029])\z)";

/// A compiled regular expression.
pub(crate) struct Regex {
    source: String,
    compiled: regex_lite::Regex,
    facts: PatternFacts,
}

/// Properties of a pattern that are found while it is translated.
#[derive(Default)]
struct PatternFacts {
    /// For each group of the original pattern, counted from 1: its number in the translation.
    groups: Vec<usize>,
    /// Numbers of the groups that [`END`] adds.
    end_marks: Vec<usize>,
    /// Whether the pattern can continue after a `$`.
    continues_after_end: bool,
    /// Whether a loop can match the empty string. Java leaves such a loop earlier than the library.
    has_empty_loop: bool,
}

impl Regex {
    /// Compiles a pattern for [`Regex::is_match`].
    pub(crate) fn new(pattern: &str) -> Result<Regex, String> {
        let mut translator = RegexTranslator { rest: pattern, ..RegexTranslator::default() };
        let compiled = translator.translate().and_then(|()| {
            regex_lite::Regex::new(&translator.out).map_err(|error| error.to_string())
        });
        let compiled = compiled.map_err(|why| {
            format!("'{pattern}' is not a regular expression that Stormglass can run: {why}")
        })?;
        Ok(Regex { source: pattern.to_string(), compiled, facts: translator.facts })
    }

    /// Whether Java, too, would reject the pattern.
    pub(crate) fn is_malformed(pattern: &str) -> bool {
        let mut translator = RegexTranslator { rest: pattern, ..RegexTranslator::default() };
        translator.translate().is_err_and(|why| !why.contains(UNSUPPORTED))
    }

    /// Splits a text at the matches that are not empty, into at most `limit` parts.
    pub(crate) fn split<'a>(&self, text: &'a str, limit: usize) -> Result<Vec<&'a str>, String> {
        self.check(text)?;
        let (mut parts, mut start) = (Vec::new(), 0);
        for separator in
            self.compiled.find_iter(text).filter(|separator| separator.end() > 0).take(limit - 1)
        {
            parts.push(&text[start..separator.start()]);
            start = separator.end();
        }
        parts.push(&text[start..]);
        Ok(parts)
    }

    /// Compiles a pattern for [`Regex::extract`] and [`Regex::replace`].
    pub(crate) fn with_positions(pattern: &str) -> Result<Regex, String> {
        let regex = Regex::new(pattern)?;
        if regex.facts.has_empty_loop {
            return Err(format!(
                "'{pattern}' repeats a group that can be empty, which is not supported here: let \
                 the group match at least one character, as (a+)* does"
            ));
        }
        Ok(regex)
    }

    /// Rejects a text for which the translation of `$` is not exact.
    fn check(&self, text: &str) -> Result<(), String> {
        if self.facts.continues_after_end && text.ends_with(LINE_ENDS) {
            return Err(format!(
                "'{}' continues after `$`, which is not supported for a text that ends with a \
                 line break: write \\z instead of `$`",
                self.source
            ));
        }
        Ok(())
    }

    /// Returns the range of a group of the translation, without a terminator consumed by `$`.
    fn range(&self, captures: &CaptureLocations, group: usize) -> Option<Range<usize>> {
        let mark = self.facts.end_marks.iter().find_map(|mark| captures.get(*mark));
        let limit = mark.map_or(usize::MAX, |(mark_start, _)| mark_start);
        captures.get(group).map(|(start, end)| start.min(limit)..end.min(limit))
    }

    /// Returns the number that a group of the source has in the compiled pattern.
    fn group_number(&self, group: i64) -> Option<usize> {
        [0].iter().chain(&self.facts.groups).nth(group.try_into().ok()?).copied()
    }

    pub(crate) fn is_match(&self, text: &str) -> Result<bool, String> {
        self.check(text)?;
        Ok(self.compiled.is_match(text))
    }

    /// Returns the position of the first match in UTF-16 units, from 1, or 0 without a match.
    pub(crate) fn position(&self, text: &str) -> Result<i64, String> {
        self.check(text)?;
        let first = self.matches(text, 0).flatten().next();
        Ok(first.map_or(0, |range| text[..range.start].encode_utf16().count() as i64 + 1))
    }

    /// Returns a group of each match, or `None` if the pattern has no such group.
    pub(crate) fn extract_all<'a>(
        &self,
        text: &'a str,
        group: i64,
    ) -> Result<Option<Vec<Option<&'a str>>>, String> {
        self.check(text)?;
        let Some(group) = self.group_number(group) else { return Ok(None) };
        Ok(Some(self.matches(text, group).map(|range| Some(&text[range?])).collect()))
    }

    /// Returns the range of a compiled group in each match. Unlike the library, Java also finds an
    /// empty match directly after another match.
    fn matches(&self, text: &str, group: usize) -> impl Iterator<Item = Option<Range<usize>>> {
        let (mut captures, mut from) = (self.compiled.capture_locations(), 0);
        std::iter::from_fn(move || {
            text.get(from..)?;
            self.compiled.captures_read_at(&mut captures, text, from)?;
            let whole = self.range(&captures, 0)?;
            from = whole.end;
            if whole.is_empty() {
                from += text[from..].chars().next().map_or(1, char::len_utf8);
            }
            Some(self.range(&captures, group))
        })
    }

    /// Returns a group of the first match; 0 is the whole match.
    pub(crate) fn extract<'a>(&self, text: &'a str, group: i64) -> Result<Option<&'a str>, String> {
        self.check(text)?;
        let Some(group) = self.group_number(group) else { return Ok(None) };
        let first = self.matches(text, group).next().flatten();
        Ok(first.map(|range| &text[range]))
    }

    /// Replaces all matches. As in Flink, `$1` and `\` have no special meaning in `replacement`.
    pub(crate) fn replace(&self, text: &str, replacement: &str) -> Result<String, String> {
        self.check(text)?;
        let (mut result, mut copied) = (String::new(), 0);
        for range in self.matches(text, 0).flatten() {
            result += &text[copied..range.start];
            result += replacement;
            check_length(result.len())?;
            copied = range.end;
        }
        Ok(result + &text[copied..])
    }
}

/// Properties of a translated part of a pattern.
#[derive(Clone, Copy)]
struct PartShape {
    can_be_empty: bool,
    /// Whether its last element can be `$`.
    ends_with_end: bool,
}

const CHARACTER: PartShape = PartShape { can_be_empty: false, ends_with_end: false };
const ASSERTION: PartShape = PartShape { can_be_empty: true, ends_with_end: false };

/// The meaning of a character or an escape sequence.
enum ClassItem {
    Literal(char),
    /// A set of characters, written as inside `[]`.
    Set(String),
}

#[derive(Default)]
struct RegexTranslator<'a> {
    rest: &'a str,
    out: String,
    facts: PatternFacts,
    /// Whether `(?s)` is in effect.
    dot_matches_all: bool,
    /// Whether the position is between `\Q` and `\E`.
    is_quoting: bool,
    /// Number of open groups.
    depth: usize,
}

const UNSUPPORTED: &str = "is not supported";

fn unsupported<T>(syntax: &str, remedy: &str) -> Result<T, String> {
    Err(format!("{syntax} {UNSUPPORTED}; {remedy}"))
}

impl<'a> RegexTranslator<'a> {
    /// Maximum number of nested groups.
    const MAX_DEPTH: usize = 40;

    fn translate(&mut self) -> Result<(), String> {
        self.alternatives()?;
        if self.rest.is_empty() { Ok(()) } else { Err("a `)` has no `(`".into()) }
    }

    /// Consumes `\Q` and `\E`, then `syntax` if it comes next and is not quoted.
    fn eat(&mut self, syntax: &str) -> bool {
        while let Some(rest) = self.rest.strip_prefix(if self.is_quoting { r"\E" } else { r"\Q" }) {
            (self.rest, self.is_quoting) = (rest, !self.is_quoting);
        }
        let rest = self.rest.strip_prefix(syntax).filter(|_| !self.is_quoting);
        rest.inspect(|rest| self.rest = rest).is_some()
    }

    /// Whether `syntax` comes next and is not quoted.
    fn at(&mut self, syntax: &str) -> bool {
        self.eat("") && self.rest.starts_with(syntax)
    }

    fn next_char(&mut self) -> Result<char, String> {
        let mut chars = self.rest.chars();
        let next = chars.next().ok_or("it ends within a class or after `\\`")?;
        self.rest = chars.as_str();
        Ok(next)
    }

    /// Consumes the text up to `end`, and `end` itself.
    fn until(&mut self, end: char) -> Result<&'a str, String> {
        let (text, rest) = self.rest.split_once(end).ok_or(format!("a `{end}` is missing"))?;
        self.rest = rest;
        Ok(text)
    }

    fn push_literal(&mut self, letter: char) {
        _ = write!(self.out, "\\x{{{:x}}}", u32::from(letter));
    }

    fn next_group_number(&self) -> usize {
        self.facts.groups.len() + self.facts.end_marks.len() + 1
    }

    /// Translates sequences that are separated by `|`, up to a `)` or the end of the pattern.
    fn alternatives(&mut self) -> Result<PartShape, String> {
        let mut shape = CHARACTER;
        loop {
            let mut sequence = ASSERTION;
            while !(self.at("|") || self.at(")") || self.rest.is_empty()) {
                self.facts.continues_after_end |= sequence.ends_with_end;
                let part = self.atom().and_then(|atom| self.quantifier(atom))?;
                sequence =
                    PartShape { can_be_empty: sequence.can_be_empty && part.can_be_empty, ..part };
            }
            shape.can_be_empty |= sequence.can_be_empty;
            shape.ends_with_end |= sequence.ends_with_end;
            if !self.eat("|") {
                return Ok(shape);
            }
            self.out.push('|');
        }
    }

    /// Translates one anchor, group, class or character.
    fn atom(&mut self) -> Result<PartShape, String> {
        if let Some(sign) = ["*", "+", "?", "{"].into_iter().find(|sign| self.at(sign)) {
            return Err(format!("`{sign}` has nothing to repeat; write `\\{sign}` to match it"));
        }
        if let Some(same) =
            ["^", r"\A", r"\z", r"\b", r"\B"].into_iter().find(|anchor| self.eat(anchor))
        {
            _ = write!(self.out, "(?:{same})");
            return Ok(ASSERTION);
        }
        if self.eat("$") || self.eat(r"\Z") {
            self.facts.end_marks.push(self.next_group_number());
            self.out += END;
            return Ok(PartShape { ends_with_end: true, ..ASSERTION });
        }
        if self.eat("(") {
            return self.group();
        }
        if self.eat("[") {
            self.class()?;
        } else if self.eat(".") {
            self.out += if self.dot_matches_all { "(?s:.)" } else { ANY_BUT_LINE_END };
        } else {
            let negation = if self.at(r"\P") { "^" } else { "" };
            match self.item()? {
                ClassItem::Literal(letter) => self.push_literal(letter),
                ClassItem::Set(set) => _ = write!(self.out, "[{negation}{set}]"),
            }
        }
        Ok(CHARACTER)
    }

    /// Translates the quantifier of `atom`, if it has one.
    fn quantifier(&mut self, atom: PartShape) -> Result<PartShape, String> {
        let start = self.out.len();
        if let Some(sign) = ["*", "+", "?"].into_iter().find(|sign| self.eat(sign)) {
            self.out += sign;
        } else if self.eat("{") {
            let counts = self.until('}')?;
            if !counts.bytes().all(|byte| byte.is_ascii_digit() || byte == b',') {
                return Err(format!(
                    "`{{{counts}}}` is not a count; write {{2}}, {{2,}} or {{2,5}}"
                ));
            }
            _ = write!(self.out, "{{{counts}}}");
        } else {
            return Ok(atom);
        }
        // Without `{` and leading zeros, a count with the minimum 0 starts with `,` or `}`.
        let written = self.out[start..].trim_start_matches(['{', '0']);
        let (is_loop, is_optional) = (written != "?", written.starts_with(['*', '?', ',', '}']));
        self.facts.has_empty_loop |= is_loop && atom.can_be_empty;
        self.facts.continues_after_end |= is_loop && atom.ends_with_end;
        if self.at("+") {
            return unsupported("a possessive quantifier", "remove its `+`");
        }
        if self.eat("?") {
            self.out.push('?');
        }
        Ok(PartShape { can_be_empty: atom.can_be_empty || is_optional, ..atom })
    }

    /// Translates a group or flags, after the `(`.
    fn group(&mut self) -> Result<PartShape, String> {
        let outer_dot = self.dot_matches_all;
        if ["?=", "?!", "?<=", "?<!"].into_iter().any(|start| self.at(start)) {
            return unsupported("look-around", "match the context too, and extract a group");
        } else if self.at("?>") {
            return unsupported("an atomic group", "write (?:...)");
        } else if self.at("?<") || !self.eat("?") {
            // Flink refers to groups only by number.
            if self.eat("?<") {
                self.until('>')?;
            }
            self.facts.groups.push(self.next_group_number());
            self.out.push('(');
        } else {
            let end = self.rest.find([':', ')']).ok_or("a `)` is missing")?;
            let flags = &self.rest[..end];
            if let Some(flag) = flags.chars().find(|flag| !"is-".contains(*flag)) {
                return unsupported(&format!("the flag `{flag}`"), "the flags are i and s");
            }
            if let Some(position) = flags.rfind('s') {
                self.dot_matches_all = !flags[..position].contains('-');
            }
            self.rest = &self.rest[end..];
            let delimiter = self.next_char()?;
            _ = write!(self.out, "(?{flags}{delimiter}");
            if delimiter == ')' {
                return Ok(ASSERTION);
            }
        }
        self.depth += 1;
        if self.depth > Self::MAX_DEPTH {
            return Err(format!("more than {} groups are nested", Self::MAX_DEPTH));
        }
        let shape = self.alternatives()?;
        self.until(')')?;
        self.out.push(')');
        (self.depth, self.dot_matches_all) = (self.depth - 1, outer_dot);
        Ok(shape)
    }

    /// Translates a character class, after the `[`.
    fn class(&mut self) -> Result<(), String> {
        let opening = if self.eat("^") { "[^" } else { "[" };
        self.out += opening;
        loop {
            if ["[", "&&", r"\P"].into_iter().any(|syntax| self.at(syntax)) {
                let remedy = "list the characters in one class, and escape `[` as `\\[`";
                return unsupported("`[`, `&&` or `\\P` within a class", remedy);
            }
            // The first item can be a `]`.
            match self.item()? {
                ClassItem::Set(set) => self.out += &set,
                ClassItem::Literal(first) => {
                    self.push_literal(first);
                    if !self.at("-]") && !self.at("-[") && self.eat("-") {
                        let ClassItem::Literal(last) = self.item()? else {
                            return Err(format!("the range `{first}-` must end with a character"));
                        };
                        self.out.push('-');
                        self.push_literal(last);
                    }
                }
            }
            if self.eat("]") {
                self.out.push(']');
                return Ok(());
            }
        }
    }

    /// Reads a character or an escape sequence.
    fn item(&mut self) -> Result<ClassItem, String> {
        if !self.eat("\\") {
            return self.next_char().map(ClassItem::Literal);
        }
        let set = |set: &str| Ok(ClassItem::Set(set.to_string()));
        Ok(ClassItem::Literal(match self.next_char()? {
            class @ ('d' | 'D' | 's' | 'S' | 'w' | 'W') => return set(&format!("\\{class}")),
            'h' => return set(r" \t\xA0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000"),
            'v' => return set(r"\n-\r\x85\u2028\u2029"),
            'p' | 'P' => return set(&self.posix_class()?),
            't' => '\t',
            'n' => '\n',
            'r' => '\r',
            'f' => '\x0c',
            'a' => '\x07',
            'e' => '\x1b',
            '0' => {
                let max = if self.rest.starts_with(['0', '1', '2', '3']) { 3 } else { 2 };
                let digits = self.rest.chars().take(max).take_while(|digit| digit.is_digit(8));
                self.code_point(digits.count(), 8)?
            }
            'x' if self.eat("{") => {
                let letter = self.code_point(self.rest.find('}').unwrap_or(0), 16)?;
                self.until('}').map(|_| letter)?
            }
            'x' => self.code_point(2, 16)?,
            'u' => self.code_point(4, 16)?,
            '1'..='9' | 'k' => {
                return unsupported("a back reference", "compare two results of REGEXP_EXTRACT");
            }
            letter if letter.is_ascii_alphabetic() => {
                return unsupported(&format!("`\\{letter}`"), "list the characters that it means");
            }
            sign => sign,
        }))
    }

    /// Reads a character code with this number of digits.
    fn code_point(&mut self, digits: usize, radix: u32) -> Result<char, String> {
        let (digits, rest) = self.rest.split_at_checked(digits).unwrap_or_default();
        self.rest = rest;
        let code = u32::from_str_radix(digits, radix).ok().and_then(char::from_u32);
        code.ok_or_else(|| format!("`{digits}` is not a character code; write \\x{{1F600}}"))
    }

    /// Translates the name after `\p`.
    fn posix_class(&mut self) -> Result<String, String> {
        const NAMES: &str =
            "Lower Upper ASCII Alpha Digit Alnum Punct Graph Print Blank Cntrl XDigit Space";
        let name =
            if self.eat("{") { self.until('}')?.into() } else { self.next_char()?.to_string() };
        if !NAMES.split(' ').any(|known| known == name) {
            let remedy = "write a range such as [a-zà-ÿ], or a class of ASCII such as \\p{Alpha}";
            return unsupported(&format!("the Unicode class `{name}`"), remedy);
        }
        Ok(format!("[:{}:]", name.to_ascii_lowercase()))
    }
}

/// Returns the only character of the text after `ESCAPE`.
pub(crate) fn escape_character(text: &str) -> Result<char, String> {
    text.parse().map_err(|_| format!("ESCAPE takes one character, not '{text}'"))
}

/// Translates a pattern of `SIMILAR TO` into Java's syntax. As in Flink's `SqlLikeUtils`, `.`
/// matches any character.
pub(crate) fn from_similar(pattern: &str, escape: Option<char>) -> Result<String, String> {
    const CLASSES: [(&str, &str); 7] = [
        ("[:ALPHA:]", "a-zA-Z"),
        ("[:UPPER:]", "A-Z"),
        ("[:LOWER:]", "a-z"),
        ("[:DIGIT:]", "0-9"),
        ("[:SPACE:]", " "),
        ("[:WHITESPACE:]", r"\s"),
        ("[:ALNUM:]", "a-zA-Z0-9"),
    ];
    let (mut java, mut chars, mut in_class) = (String::from(r"\A(?:"), pattern.chars(), false);
    loop {
        let starts = |name: &str| {
            let rest = chars.as_str();
            rest.starts_with(name) || rest.starts_with(&name.to_ascii_lowercase())
        };
        if let Some((name, class)) = CLASSES.iter().find(|(name, _)| in_class && starts(name)) {
            java += class;
            chars.nth(name.len() - 1);
            continue;
        }
        match chars.next() {
            None => return Ok(java + r")\z"),
            first if first == escape => match chars.next() {
                next @ Some(sign) if next == escape || "[]()|^-+*_%?{}".contains(sign) => {
                    _ = write!(java, "\\x{{{:x}}}", u32::from(sign));
                }
                _ => {
                    return Err(format!(
                        "in '{pattern}', a special character must follow the ESCAPE"
                    ));
                }
            },
            Some('%') if !in_class => java += "(?s:.*)",
            Some('_') if !in_class => java.push('.'),
            Some(sign @ ('\\' | '$')) => java.extend(['\\', sign]),
            Some(letter) => {
                in_class = (in_class || letter == '[') && letter != ']';
                java.push(letter);
            }
        }
    }
}

/// Whether `text` matches a `LIKE` pattern with the wildcards `%` and `_`. Only the latest `%` is
/// ever extended, so the time is at most the product of both lengths.
pub(crate) fn matches_like(text: &str, pattern: &str, escape: Option<char>) -> bool {
    let (mut text, mut pattern) = (text.chars(), pattern.chars());
    // The rest of the text and of the pattern after the latest `%`.
    let mut retry = None;
    loop {
        let matches = match pattern.next() {
            None if text.as_str().is_empty() => return true,
            None => false,
            first if first == escape && !pattern.as_str().is_empty() => {
                text.next() == pattern.next()
            }
            Some('%') => {
                retry = Some((text.clone(), pattern.clone()));
                true
            }
            Some('_') => text.next().is_some(),
            letter => text.next() == letter,
        };
        // On a mismatch, let the latest `%` match one more character, and try again from there.
        if !matches {
            let Some((rest, after)) = &mut retry else { return false };
            if rest.next().is_none() {
                return false;
            }
            (text, pattern) = (rest.clone(), after.clone());
        }
    }
}
