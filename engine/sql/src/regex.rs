//! Regular expressions with the syntax of Java, without look-around and references to groups.

use std::str::Chars;

#[cfg(test)]
mod tests;

/// What a part of a pattern matches.
#[derive(Clone, Debug)]
enum Part {
    /// One character: in one of these ranges, or in none of them.
    One(Vec<(char, char)>, bool),
    Start,
    End,
    /// Alternatives, and the number of the group, if it has one.
    Group(Option<usize>, Vec<Vec<Part>>),
    Repeat {
        of: Box<Part>,
        least: usize,
        most: usize,
        greedy: bool,
    },
}

/// A pattern that was read.
#[derive(Clone, Debug)]
pub(crate) struct Regex {
    alternatives: Vec<Vec<Part>>,
    groups: usize,
}

/// Where each group begins and ends in a text; the first one is the whole match.
type Groups = Vec<Option<(usize, usize)>>;

/// The number of steps after which a pattern is given up.
const STEPS: usize = 100_000;

struct Reader<'a> {
    rest: std::iter::Peekable<Chars<'a>>,
    groups: usize,
}

fn class(letter: char) -> Option<(Vec<(char, char)>, bool)> {
    let ranges = match letter.to_ascii_lowercase() {
        'd' => vec![('0', '9')],
        'w' => vec![('0', '9'), ('A', 'Z'), ('_', '_'), ('a', 'z')],
        's' => vec![(' ', ' '), ('\t', '\r')],
        _ => return None,
    };
    Some((ranges, letter.is_ascii_uppercase()))
}

impl Reader<'_> {
    fn take(&mut self, letter: char) -> bool {
        self.rest.next_if_eq(&letter).is_some()
    }

    fn alternatives(&mut self) -> Result<Vec<Vec<Part>>, String> {
        let mut all = vec![Vec::new()];
        while let Some(letter) = self.rest.next_if(|letter| *letter != ')') {
            if letter == '|' {
                all.push(Vec::new());
                continue;
            }
            let part = self.part(letter)?;
            let part = self.repeated(part)?;
            all.last_mut().into_iter().for_each(|last| last.push(part.clone()));
        }
        Ok(all)
    }

    fn part(&mut self, letter: char) -> Result<Part, String> {
        Ok(match letter {
            '.' => Part::One(vec![('\n', '\n')], true),
            '^' => Part::Start,
            '$' => Part::End,
            '(' => {
                let number = if !self.take('?') {
                    self.groups += 1;
                    Some(self.groups)
                } else if self.take(':') {
                    None
                } else {
                    return Err("groups that begin with (? are not supported".into());
                };
                let all = self.alternatives()?;
                if !self.take(')') {
                    return Err("a ) is missing".into());
                }
                Part::Group(number, all)
            }
            '[' => self.set()?,
            '\\' => match self.rest.next() {
                Some(letter) => match class(letter) {
                    Some((ranges, negated)) => Part::One(ranges, negated),
                    None if letter.is_alphanumeric() => {
                        return Err(format!("\\{letter} is not supported"));
                    }
                    None => Part::One(vec![(letter, letter)], false),
                },
                None => return Err("it ends with a \\".into()),
            },
            '*' | '+' | '?' => return Err(format!("nothing stands before {letter}")),
            letter => Part::One(vec![(letter, letter)], false),
        })
    }

    /// What stands between brackets.
    fn set(&mut self) -> Result<Part, String> {
        let (negated, mut ranges) = (self.take('^'), Vec::new());
        loop {
            let mut first = self.rest.next().ok_or("a ] is missing")?;
            if first == ']' && !ranges.is_empty() {
                return Ok(Part::One(ranges, negated));
            }
            if first == '\\' {
                first = self.rest.next().ok_or("a ] is missing")?;
                if let Some((of, false)) = class(first) {
                    ranges.extend(of);
                    continue;
                }
            }
            let mut last = first;
            let mut ahead = self.rest.clone();
            if ahead.next() == Some('-') && ahead.next().is_some_and(|next| next != ']') {
                self.rest.next();
                last = self.rest.next().unwrap_or(first);
            }
            ranges.push((first, last));
        }
    }

    fn number(&mut self) -> Option<usize> {
        let mut digits = String::new();
        while let Some(digit) = self.rest.next_if(char::is_ascii_digit) {
            digits.push(digit);
        }
        digits.parse().ok()
    }

    fn repeated(&mut self, part: Part) -> Result<Part, String> {
        let (least, most) = if self.take('*') {
            (0, usize::MAX)
        } else if self.take('+') {
            (1, usize::MAX)
        } else if self.take('?') {
            (0, 1)
        } else if self.take('{') {
            let least = self.number().ok_or("a number is missing behind {")?;
            let most = if self.take(',') { self.number().unwrap_or(usize::MAX) } else { least };
            if !self.take('}') {
                return Err("a } is missing".into());
            }
            (least, most)
        } else {
            return Ok(part);
        };
        let greedy = !self.take('?');
        Ok(Part::Repeat { of: Box::new(part), least, most, greedy })
    }
}

/// A match under way.
struct Search<'a> {
    text: &'a [char],
    groups: Groups,
    steps: usize,
}

/// What follows a part: it gets the search and a place.
type Then<'a, 'b> = &'b mut dyn FnMut(&mut Search<'a>, usize) -> bool;

impl<'a> Search<'a> {
    /// Whether parts match from a place on, and what follows them, too.
    fn all(&mut self, parts: &[Part], at: usize, then: Then<'a, '_>) -> bool {
        self.steps += 1;
        if self.steps > STEPS {
            return false;
        }
        let Some((first, rest)) = parts.split_first() else { return then(self, at) };
        match first {
            Part::One(..) => self.fits(first, at) && self.all(rest, at + 1, then),
            Part::Start => at == 0 && self.all(rest, at, then),
            Part::End => at == self.text.len() && self.all(rest, at, then),
            Part::Group(number, alternatives) => alternatives.iter().any(|parts| {
                self.all(parts, at, &mut |search, end| {
                    let place = number.map(|number| (number, search.groups[number]));
                    if let Some((number, _)) = place {
                        search.groups[number] = Some((at, end));
                    }
                    let found = search.all(rest, end, then);
                    if let Some((number, before)) = place.filter(|_| !found) {
                        search.groups[number] = before;
                    }
                    found
                })
            }),
            Part::Repeat { of, least, most, greedy } => {
                if let Part::One(..) = **of {
                    let room = self.text.len().saturating_sub(at).min(*most);
                    let count = (0..room).take_while(|n| self.fits(of, at + n)).count();
                    let mut ends = *least..=count;
                    while let Some(n) = if *greedy { ends.next_back() } else { ends.next() } {
                        if self.all(rest, at + n, then) {
                            return true;
                        }
                    }
                    return false;
                }
                let next = Part::Repeat {
                    of: of.clone(),
                    least: least.saturating_sub(1),
                    most: most - 1,
                    greedy: *greedy,
                };
                if *least == 0 && !greedy && self.all(rest, at, then) {
                    return true;
                }
                let again = *most > 0
                    && self.all(std::slice::from_ref(of), at, &mut |search, end| {
                        // A turn that takes nothing would be repeated for ever.
                        if end == at {
                            return false;
                        }
                        let more = match next {
                            Part::Repeat { most: 0, .. } => &[][..],
                            _ => std::slice::from_ref(&next),
                        };
                        search.all(more, end, &mut |search, end| search.all(rest, end, then))
                    });
                again || *least == 0 && *greedy && self.all(rest, at, then)
            }
        }
    }

    fn fits(&self, one: &Part, at: usize) -> bool {
        let (Part::One(ranges, negated), Some(letter)) = (one, self.text.get(at)) else {
            return false;
        };
        ranges.iter().any(|(first, last)| (first..=last).contains(&letter)) != *negated
    }
}

impl Regex {
    pub(crate) fn read(pattern: &str) -> Result<Regex, String> {
        let mut reader = Reader { rest: pattern.chars().peekable(), groups: 0 };
        let alternatives = reader.alternatives()?;
        match reader.rest.next() {
            Some(_) => Err("a ( is missing".into()),
            None => Ok(Regex { alternatives, groups: reader.groups }),
        }
    }

    /// The first match that begins at a place or later.
    fn find(&self, text: &[char], from: usize) -> Result<Option<Groups>, String> {
        let mut search = Search { text, groups: vec![None; self.groups + 1], steps: 0 };
        for start in from..=text.len() {
            let found = self.alternatives.iter().any(|parts| {
                search.all(parts, start, &mut |search, end| {
                    search.groups[0] = Some((start, end));
                    true
                })
            });
            if found {
                return Ok(Some(search.groups));
            }
            if search.steps > STEPS {
                return Err("it takes too many steps for this text".into());
            }
        }
        Ok(None)
    }

    /// Whether a part of a text matches.
    pub(crate) fn matches(&self, text: &str) -> Result<bool, String> {
        Ok(self.find(&text.chars().collect::<Vec<_>>(), 0)?.is_some())
    }

    /// A group of the first match.
    pub(crate) fn extract(&self, text: &str, group: usize) -> Result<Option<String>, String> {
        let text: Vec<char> = text.chars().collect();
        let found = self.find(&text, 0)?.and_then(|groups| groups.get(group).copied().flatten());
        Ok(found.map(|(start, end)| text[start..end].iter().collect()))
    }

    /// Puts something else in place of each match. As in Flink, `$1` is no group there.
    pub(crate) fn replace(&self, text: &str, with: &str) -> Result<String, String> {
        let text: Vec<char> = text.chars().collect();
        let (mut result, mut at) = (String::new(), 0);
        while at <= text.len() {
            let Some(groups) = self.find(&text, at)? else { break };
            let (start, end) = groups[0].unwrap_or((at, at));
            result.extend(&text[at..start]);
            result += with;
            crate::types::check_length(result.len())?;
            // An empty match moves on by one character.
            if end == start {
                result.extend(text.get(end));
            }
            at = end.max(start + 1).max(end + usize::from(end == start));
        }
        result.extend(text.get(at..).unwrap_or_default());
        Ok(result)
    }
}
