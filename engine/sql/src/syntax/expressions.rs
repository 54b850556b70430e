//! Reads expressions.

use stormglass_sim::settings::Mistake;

use super::tokens::{Parser, Token};
use super::{Expr, Function, Ident, Over, Place, SortKey, Syntax, mistake};
use crate::types::{Arithmetic, SqlType};

type Read<T> = Result<T, Mistake>;

/// The types that can be declared.
const TYPES: &str = "types are BOOLEAN, TINYINT, SMALLINT, INT, BIGINT, FLOAT, DOUBLE, \
                     DECIMAL(10, 2), CHAR(5), VARCHAR(5), STRING, DATE, TIME, TIMESTAMP(3) and \
                     TIMESTAMP_LTZ(3)";

/// Functions whose names have another meaning elsewhere.
const CALLS: [&str; 3] = ["LEFT", "RIGHT", "CAST"];

fn call(name: &str, place: &Place, args: Vec<Expr>) -> Syntax {
    let name = Ident { name: name.to_string(), place: place.clone() };
    Syntax::Call(Box::new(Function { name, args, distinct: false, filter: None, over: None }))
}

impl Parser<'_> {
    fn made(&self, start: usize, what: Syntax) -> Expr {
        Expr { what, place: self.since(start) }
    }

    /// Any expression.
    pub(super) fn expr(&mut self) -> Read<Expr> {
        self.nested(|parser| {
            let start = parser.place().start;
            let mut left = parser.all_of()?;
            while parser.word("OR") {
                let right = parser.all_of()?;
                left = parser.made(start, Syntax::Or(Box::new([left, right])));
            }
            Ok(left)
        })
    }

    fn all_of(&mut self) -> Read<Expr> {
        let start = self.place().start;
        let mut left = self.condition()?;
        while self.word("AND") {
            let right = self.condition()?;
            left = self.made(start, Syntax::And(Box::new([left, right])));
        }
        Ok(left)
    }

    fn condition(&mut self) -> Read<Expr> {
        let start = self.place().start;
        if self.word("NOT") {
            let of = self.nested(Self::condition)?;
            return Ok(self.made(start, Syntax::Not(Box::new(of))));
        }
        let mut left = self.sum()?;
        while let Some(what) = self.comparison(&left)? {
            left = self.made(start, what);
        }
        Ok(left)
    }

    /// What is said of a value, if anything is.
    fn comparison(&mut self, left: &Expr) -> Read<Option<Syntax>> {
        let signs = [
            ("=", [false, true, false]),
            ("<>", [true, false, true]),
            ("!=", [true, false, true]),
            ("<=", [true, true, false]),
            (">=", [false, true, true]),
            ("<", [true, false, false]),
            (">", [false, false, true]),
        ];
        let place = self.since(left.place.start);
        let negated = |what: Syntax, negated: bool| match negated {
            true => Syntax::Not(Box::new(Expr { what, place: place.clone() })),
            false => what,
        };
        if let Some((_, orders)) = signs.iter().find(|(sign, _)| self.sign(sign)) {
            return Ok(Some(Syntax::Compare(*orders, Box::new([left.clone(), self.sum()?]))));
        }
        if self.word("IS") {
            let not = self.word("NOT");
            let of = || Box::new(left.clone());
            let what = if self.word("NULL") || self.word("UNKNOWN") {
                Syntax::IsNull(of())
            } else if self.word("TRUE") {
                Syntax::Is(true, of())
            } else if self.word("FALSE") {
                Syntax::Is(false, of())
            } else if self.word("DISTINCT FROM") {
                Syntax::IsDistinct(Box::new([left.clone(), self.sum()?]))
            } else {
                return self.expected("NULL, TRUE, FALSE or DISTINCT FROM");
            };
            return Ok(Some(negated(what, not)));
        }
        let not = ["BETWEEN", "IN", "LIKE", "SIMILAR"].iter().any(|of| {
            let negated = format!("NOT {of}");
            self.is(&negated)
        }) && self.word("NOT");
        let what = if self.word("BETWEEN") {
            let _ = self.word("ASYMMETRIC");
            let low = self.sum()?;
            self.expect_word("AND")?;
            Syntax::Between(Box::new([left.clone(), low, self.sum()?]))
        } else if self.word("IN") {
            self.expect_sign("(")?;
            let what = if self.is_query() {
                Syntax::InQuery(Box::new(left.clone()), Box::new(self.query()?))
            } else {
                Syntax::In(Box::new(left.clone()), self.list(Self::expr)?)
            };
            self.expect_sign(")")?;
            what
        } else if self.word("LIKE") {
            let mut all = vec![left.clone(), self.sum()?];
            if self.word("ESCAPE") {
                all.push(self.sum()?);
            }
            Syntax::Like(all)
        } else if self.is("SIMILAR") {
            let help = "use LIKE or REGEXP(text, pattern)";
            return Err(mistake(&self.place(), "SIMILAR TO is not supported", help));
        } else {
            return Ok(None);
        };
        Ok(Some(negated(what, not)))
    }

    fn sum(&mut self) -> Read<Expr> {
        let start = self.place().start;
        let mut left = self.product()?;
        loop {
            let place = self.place();
            let what = if self.sign("+") {
                Syntax::Arithmetic(Arithmetic::Plus, Box::new([left, self.product()?]))
            } else if self.sign("-") {
                Syntax::Arithmetic(Arithmetic::Minus, Box::new([left, self.product()?]))
            } else if self.sign("||") {
                call("CONCAT", &place, vec![left, self.product()?])
            } else {
                return Ok(left);
            };
            left = self.made(start, what);
        }
    }

    fn product(&mut self) -> Read<Expr> {
        let start = self.place().start;
        let mut left = self.signed()?;
        loop {
            let op = if self.sign("*") {
                Arithmetic::Times
            } else if self.sign("/") {
                Arithmetic::Divide
            } else if self.sign("%") {
                Arithmetic::Remainder
            } else {
                return Ok(left);
            };
            let right = self.signed()?;
            left = self.made(start, Syntax::Arithmetic(op, Box::new([left, right])));
        }
    }

    fn signed(&mut self) -> Read<Expr> {
        let start = self.place().start;
        if self.sign("-") {
            let of = self.nested(Self::signed)?;
            return Ok(self.made(start, Syntax::Negative(Box::new(of))));
        }
        let _ = self.sign("+");
        self.value()
    }

    fn value(&mut self) -> Read<Expr> {
        let place = self.place();
        let what = match self.peek().clone() {
            Token::Number(number) => {
                self.next();
                Syntax::Number(number)
            }
            Token::Text(text) => {
                self.next();
                Syntax::Text(text)
            }
            Token::Sign("(") => {
                self.next();
                let what = match self.is_query() {
                    true => Syntax::Query(Box::new(self.query()?)),
                    false => self.expr()?.what,
                };
                if self.is_sign(",") {
                    let help = "compare the columns one by one";
                    return Err(mistake(&self.place(), "rows of values are not supported", help));
                }
                self.expect_sign(")")?;
                what
            }
            Token::Word(_) | Token::Quoted(_) => self.worded()?,
            _ => return self.expected("an expression"),
        };
        Ok(self.made(place.start, what))
    }

    /// A value that begins with a word.
    fn worded(&mut self) -> Read<Syntax> {
        if self.word("NULL") {
            return Ok(Syntax::Null);
        }
        if !matches!(self.second(), Token::Sign("(" | ".")) {
            if self.word("TRUE") {
                return Ok(Syntax::Bool(true));
            }
            if self.word("FALSE") {
                return Ok(Syntax::Bool(false));
            }
        }
        if self.word("CASE") {
            return self.case();
        }
        if self.is("EXISTS") {
            self.next();
            self.expect_sign("(")?;
            let query = self.query()?;
            self.expect_sign(")")?;
            return Ok(Syntax::Exists(Box::new(query)));
        }
        if let Token::Text(text) = self.second().clone() {
            let digits = text.trim().split_once('.').map_or(0, |(_, rest)| rest.len().min(9) as u8);
            for (word, ty) in [
                ("DATE", SqlType::Date),
                ("TIME", SqlType::Time(digits)),
                ("TIMESTAMP", SqlType::Timestamp(digits)),
            ] {
                if self.word(word) {
                    self.next();
                    return Ok(Syntax::Typed(ty, text));
                }
            }
            if self.word("INTERVAL") {
                return self.interval();
            }
        }
        if self.is("INTERVAL") && matches!(self.second(), Token::Number(_)) {
            self.next();
            return self.interval();
        }
        if matches!(self.second(), Token::Sign("(")) {
            let place = self.place();
            let name = match CALLS.iter().find(|name| self.is(name)) {
                Some(name) => Ident { name: name.to_string(), place: self.next().1 },
                None => self.name()?,
            };
            self.next();
            return self.call(name, place);
        }
        let mut parts = vec![self.name()?];
        while self.sign(".") {
            parts.push(self.name()?);
        }
        Ok(Syntax::Name(parts))
    }

    fn interval(&mut self) -> Read<Syntax> {
        let (Token::Text(number) | Token::Number(number), _) = self.next() else {
            return self.expected("a number");
        };
        let unit = self.name()?;
        if self.is("TO") {
            let help = "write one unit, such as INTERVAL '90' SECOND";
            return Err(mistake(&self.place(), "an interval has one unit here", help));
        }
        // The number of digits makes no difference.
        if self.sign("(") {
            if !matches!(self.peek(), Token::Number(_)) {
                return self.expected("a number of digits");
            }
            self.next();
            self.expect_sign(")")?;
        }
        Ok(Syntax::Interval(number.trim().to_string(), unit))
    }

    fn case(&mut self) -> Read<Syntax> {
        let operand = if self.is("WHEN") { None } else { Some(Box::new(self.expr()?)) };
        let mut when = Vec::new();
        while self.word("WHEN") {
            let condition = self.expr()?;
            self.expect_word("THEN")?;
            when.push((condition, self.expr()?));
        }
        if when.is_empty() {
            return self.expected("WHEN");
        }
        let other = if self.word("ELSE") { Some(Box::new(self.expr()?)) } else { None };
        self.expect_word("END")?;
        Ok(Syntax::Case { operand, when, other })
    }

    /// A type, such as `DECIMAL(10, 2)`.
    pub(super) fn ty(&mut self) -> Read<SqlType> {
        let start = self.place().start;
        let Token::Word(word) = self.peek() else { return self.expected("a type") };
        let mut written = word.to_ascii_uppercase();
        self.next();
        if self.word("PRECISION") {
            written += " PRECISION";
        }
        if self.sign("(") {
            let numbers = self.list(|parser| match parser.next() {
                (Token::Number(number), _) => Ok(number),
                (_, place) => Err(mistake(&place, "expected a number", TYPES)),
            })?;
            self.expect_sign(")")?;
            written += &format!("({})", numbers.join(","));
        }
        let name = written.split('(').next().unwrap_or_default();
        if name == "TIMESTAMP" && self.word("WITH LOCAL TIME ZONE") {
            written = written.replacen("TIMESTAMP", "TIMESTAMP_LTZ", 1);
        } else if matches!(name, "TIMESTAMP" | "TIME") {
            self.word("WITHOUT TIME ZONE");
        }
        let found = SqlType::parse(&written).filter(|_| !self.is_sign("<"));
        found.ok_or_else(|| {
            mistake(&self.since(start), format!("the type {written} is not supported"), TYPES)
        })
    }

    /// The rest of a call, behind its `(`.
    fn call(&mut self, name: Ident, place: Place) -> Read<Syntax> {
        let upper = name.name.to_ascii_uppercase();
        match upper.as_str() {
            "CAST" | "TRY_CAST" => {
                let of = Box::new(self.expr()?);
                self.expect_word("AS")?;
                let to = self.ty()?;
                self.expect_sign(")")?;
                return Ok(Syntax::Cast { of, to, tries: upper == "TRY_CAST" });
            }
            "EXTRACT" => {
                let unit = self.name()?;
                self.expect_word("FROM")?;
                let of = self.expr()?;
                self.expect_sign(")")?;
                let function = match unit.name.to_ascii_uppercase().as_str() {
                    "DAY" => "DAYOFMONTH".to_string(),
                    "DOY" => "DAYOFYEAR".to_string(),
                    "DOW" => "DAYOFWEEK".to_string(),
                    other => other.to_string(),
                };
                return Ok(call(&function, &unit.place, vec![of]));
            }
            "POSITION" => {
                let what = self.sum()?;
                self.expect_word("IN")?;
                let of = self.expr()?;
                self.expect_sign(")")?;
                return Ok(call(&upper, &place, vec![what, of]));
            }
            "TRIM" => {
                let sides = [("LEADING", "LTRIM"), ("TRAILING", "RTRIM"), ("BOTH", "BTRIM")];
                let side = sides.iter().find(|(side, _)| self.word(side));
                let name = side.map_or("BTRIM", |(_, name)| name);
                let mut args = Vec::new();
                if !self.word("FROM") {
                    args.push(self.expr()?);
                    if self.word("FROM") {
                        args.insert(0, self.expr()?);
                    }
                } else {
                    args.push(self.expr()?);
                }
                self.expect_sign(")")?;
                return Ok(call(name, &place, args));
            }
            _ => {}
        }
        let mut function =
            Function { name, args: Vec::new(), distinct: false, filter: None, over: None };
        if upper == "COUNT" && self.sign("*") {
            self.expect_sign(")")?;
        } else if !self.sign(")") {
            function.distinct = !self.word("ALL") && self.word("DISTINCT");
            function.args.push(self.expr()?);
            let words: &[&str] = match upper.as_str() {
                "SUBSTRING" | "SUBSTR" => &["FROM", "FOR"],
                "FLOOR" | "CEIL" | "CEILING" => &["TO"],
                _ => &[],
            };
            while self.sign(",")
                || words.get(function.args.len() - 1).is_some_and(|word| self.word(word))
            {
                function.args.push(self.expr()?);
            }
            if self.is("ORDER") || self.is("ON") {
                let message = format!("{upper} takes only values");
                return Err(mistake(&self.place(), message, "remove what follows them"));
            }
            self.expect_sign(")")?;
        }
        if self.is("WITHIN GROUP") {
            let help = "sort in a query below it";
            return Err(mistake(&self.place(), "WITHIN GROUP is not supported", help));
        }
        if self.is("FILTER") && matches!(self.second(), Token::Sign("(")) {
            self.next();
            self.next();
            self.expect_word("WHERE")?;
            function.filter = Some(self.expr()?);
            self.expect_sign(")")?;
        }
        if self.word("OVER") {
            function.over = Some(self.over()?);
        }
        Ok(Syntax::Call(Box::new(function)))
    }

    fn over(&mut self) -> Read<Over> {
        if !self.is_sign("(") {
            let help = "write the window itself behind OVER, in parentheses";
            return Err(mistake(&self.place(), "named windows are not supported", help));
        }
        self.next();
        let mut over = Over { partition: Vec::new(), order: Vec::new(), frame: None };
        if self.word("PARTITION BY") {
            over.partition = self.list(Self::expr)?;
        }
        if self.word("ORDER BY") {
            over.order = self.list(Self::sort_key)?;
        }
        let rows = self.word("ROWS");
        if rows || self.word("RANGE") {
            let between = self.word("BETWEEN");
            let before = if self.word("UNBOUNDED PRECEDING") {
                None
            } else if self.word("CURRENT ROW") {
                Some(Expr { what: Syntax::Null, place: self.since(self.place().start) })
            } else {
                let of = self.sum()?;
                if !self.word("PRECEDING") {
                    return self.expected("PRECEDING");
                }
                Some(of)
            };
            if between {
                self.expect_word("AND")?;
                if !self.word("CURRENT ROW") {
                    return self.expected("CURRENT ROW");
                }
            }
            over.frame = Some((rows, before));
        }
        self.expect_sign(")")?;
        Ok(over)
    }

    pub(super) fn sort_key(&mut self) -> Read<SortKey> {
        let by = self.expr()?;
        let descending = self.word("DESC");
        let _ = !descending && self.word("ASC");
        let nulls_first = if self.word("NULLS FIRST") {
            true
        } else if self.word("NULLS LAST") {
            false
        } else {
            // Null is the smallest value.
            !descending
        };
        Ok(SortKey { by, descending, nulls_first })
    }
}
