//! Parser for `GROUP BY`, with `GROUPING SETS`, `ROLLUP` and `CUBE`.

use crate::tokens::{Parser, Token};

use crate::{Expr, SqlResult, TextRange, fail_at};
use stormglass_sql_functions::limits::MAX_GROUPING_SETS;

/// Grouping sets, as indices into the list of all keys.
type Sets = Vec<Vec<usize>>;

/// Returns the union of each set of `left` with each set of `right`.
fn product(left: &Sets, right: &Sets, location: &TextRange) -> SqlResult<Sets> {
    if left.len() * right.len() > MAX_GROUPING_SETS {
        let message = format!("GROUP BY has more than {MAX_GROUPING_SETS} grouping sets");
        return fail_at(location, message, "list the needed ones in GROUPING SETS");
    }
    Ok(left.iter().flat_map(|a| right.iter().map(move |b| [&a[..], b].concat())).collect())
}

impl Parser<'_> {
    /// Returns the keys, and the grouping sets if there are several.
    pub(super) fn group_by(&mut self) -> SqlResult<(Vec<Expr>, Option<Sets>)> {
        let (mut keys, mut sets) = (Vec::new(), vec![Vec::new()]);
        loop {
            let location = self.location();
            sets = product(&sets, &self.grouping_element(&mut keys)?, &location)?;
            if !self.eat_symbol(",") {
                return Ok((keys, Some(sets).filter(|sets| sets.len() > 1)));
            }
        }
    }

    /// Parses one item of `GROUP BY`, appends its keys to `keys`, and returns its grouping sets.
    fn grouping_element(&mut self, keys: &mut Vec<Expr>) -> SqlResult<Sets> {
        if self.eat_keyword("GROUPING SETS") {
            let elements =
                self.paren_list(|parser| parser.nested(|parser| parser.grouping_element(keys)))?;
            return Ok(elements.concat());
        }
        let (location, is_call) = (self.location(), *self.peek_second() == Token::Symbol("("));
        let is_cube = is_call && self.eat_keyword("CUBE");
        let is_rollup = !is_cube && is_call && self.eat_keyword("ROLLUP");
        if !is_cube && !is_rollup {
            return Ok(vec![self.grouping_set(keys)?]);
        }
        let mut sets = vec![Vec::new()];
        // `CUBE` forms all subsets of its arguments, and `ROLLUP` all prefixes, longest first.
        for set in self.paren_list(|parser| parser.grouping_set(keys))? {
            if is_cube {
                sets = product(&sets, &vec![set, Vec::new()], &location)?;
            } else {
                sets.insert(0, [sets[0].clone(), set].concat());
            }
        }
        Ok(sets)
    }

    /// Parses a key, or any number of keys in parentheses.
    fn grouping_set(&mut self, keys: &mut Vec<Expr>) -> SqlResult<Vec<usize>> {
        let several = self.attempt(|parser| {
            if parser.at_symbol("(") && *parser.peek_second() == Token::Symbol(")") {
                parser.next();
                parser.next();
                return Some(Vec::new());
            }
            parser.paren_list(Self::expr).ok().filter(|list| list.len() > 1)
        });
        let first = keys.len();
        match several {
            Some(list) => keys.extend(list),
            None => keys.push(self.expr()?),
        }
        Ok((first..keys.len()).collect())
    }
}
