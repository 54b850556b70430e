//! Parser for expressions.

use stormglass_sim::settings::SettingsError;

use super::tokens::{Parser, Token};
use super::{Expr, ExprKind, FunctionCall, Ident, Over, SortKey, TextRange, error_at};
use crate::types::{Arithmetic, SqlType};

type ParseResult<T> = Result<T, SettingsError>;

/// Help text that lists the supported types.
const TYPES_HELP: &str = "types are BOOLEAN, TINYINT, SMALLINT, INT, BIGINT, FLOAT, DOUBLE, \
                     DECIMAL(10, 2), CHAR(5), VARCHAR(5), STRING, DATE, TIME, TIMESTAMP(3) and \
                     TIMESTAMP_LTZ(3)";

/// Function names that are also reserved words.
const RESERVED_FUNCTIONS: [&str; 3] = ["LEFT", "RIGHT", "CAST"];

fn plain_call(name: &str, location: &TextRange, args: Vec<Expr>) -> ExprKind {
    let name = Ident { name: name.to_string(), location: location.clone() };
    ExprKind::Call(Box::new(FunctionCall { name, args, distinct: false, filter: None, over: None }))
}

impl Parser<'_> {
    fn finish_expr(&self, start: usize, kind: ExprKind) -> Expr {
        Expr { kind, location: self.range_from(start) }
    }

    /// Parses an expression.
    pub(super) fn expr(&mut self) -> ParseResult<Expr> {
        self.nested(|parser| {
            let start = parser.location().start;
            let mut left = parser.and_expr()?;
            while parser.eat_keyword("OR") {
                let right = parser.and_expr()?;
                left = parser.finish_expr(start, ExprKind::Or(Box::new([left, right])));
            }
            Ok(left)
        })
    }

    fn and_expr(&mut self) -> ParseResult<Expr> {
        let start = self.location().start;
        let mut left = self.not_expr()?;
        while self.eat_keyword("AND") {
            let right = self.not_expr()?;
            left = self.finish_expr(start, ExprKind::And(Box::new([left, right])));
        }
        Ok(left)
    }

    fn not_expr(&mut self) -> ParseResult<Expr> {
        let start = self.location().start;
        if self.eat_keyword("NOT") {
            let operand = self.nested(Self::not_expr)?;
            return Ok(self.finish_expr(start, ExprKind::Not(Box::new(operand))));
        }
        let mut left = self.sum()?;
        while let Some(kind) = self.comparison(&left)? {
            left = self.finish_expr(start, kind);
        }
        Ok(left)
    }

    /// Parses the comparison or predicate that follows `left`, if there is one.
    fn comparison(&mut self, left: &Expr) -> ParseResult<Option<ExprKind>> {
        let operators = [
            ("=", [false, true, false]),
            ("<>", [true, false, true]),
            ("!=", [true, false, true]),
            ("<=", [true, true, false]),
            (">=", [false, true, true]),
            ("<", [true, false, false]),
            (">", [false, false, true]),
        ];
        let location = self.range_from(left.location.start);
        let negated = |kind: ExprKind, negated: bool| match negated {
            true => ExprKind::Not(Box::new(Expr { kind, location: location.clone() })),
            false => kind,
        };
        if let Some((_, orders)) = operators.iter().find(|(sign, _)| self.eat_symbol(sign)) {
            return Ok(Some(ExprKind::Compare(*orders, Box::new([left.clone(), self.sum()?]))));
        }
        if self.eat_keyword("IS") {
            let not = self.eat_keyword("NOT");
            let operand = || Box::new(left.clone());
            let kind = if self.eat_keyword("NULL") || self.eat_keyword("UNKNOWN") {
                ExprKind::IsNull(operand())
            } else if self.eat_keyword("TRUE") {
                ExprKind::Is(true, operand())
            } else if self.eat_keyword("FALSE") {
                ExprKind::Is(false, operand())
            } else if self.eat_keyword("DISTINCT FROM") {
                ExprKind::IsDistinct(Box::new([left.clone(), self.sum()?]))
            } else {
                return self.expected("NULL, TRUE, FALSE or DISTINCT FROM");
            };
            return Ok(Some(negated(kind, not)));
        }
        let not = ["BETWEEN", "IN", "LIKE", "SIMILAR"].iter().any(|of| {
            let negated = format!("NOT {of}");
            self.at_keyword(&negated)
        }) && self.eat_keyword("NOT");
        let kind = if self.eat_keyword("BETWEEN") {
            let _ = self.eat_keyword("ASYMMETRIC");
            let low = self.sum()?;
            self.expect_keyword("AND")?;
            ExprKind::Between(Box::new([left.clone(), low, self.sum()?]))
        } else if self.eat_keyword("IN") {
            self.expect_symbol("(")?;
            let what = if self.at_query() {
                ExprKind::InQuery(Box::new(left.clone()), Box::new(self.query()?))
            } else {
                ExprKind::In(Box::new(left.clone()), self.list(Self::expr)?)
            };
            self.expect_symbol(")")?;
            what
        } else if self.eat_keyword("LIKE") {
            ExprKind::Like(self.pattern_operands(left)?)
        } else if self.eat_keyword("SIMILAR") {
            self.expect_keyword("TO")?;
            ExprKind::Similar(self.pattern_operands(left)?)
        } else {
            return Ok(None);
        };
        Ok(Some(negated(kind, not)))
    }

    /// Returns `text`, followed by a pattern and its optional escape character.
    fn pattern_operands(&mut self, text: &Expr) -> ParseResult<Vec<Expr>> {
        let mut operands = vec![text.clone(), self.sum()?];
        if self.eat_keyword("ESCAPE") {
            operands.push(self.sum()?);
        }
        Ok(operands)
    }

    fn sum(&mut self) -> ParseResult<Expr> {
        let start = self.location().start;
        let mut left = self.product()?;
        loop {
            let location = self.location();
            let kind = if self.eat_symbol("+") {
                ExprKind::Arithmetic(Arithmetic::Plus, Box::new([left, self.product()?]))
            } else if self.eat_symbol("-") {
                ExprKind::Arithmetic(Arithmetic::Minus, Box::new([left, self.product()?]))
            } else if self.eat_symbol("||") {
                plain_call("CONCAT", &location, vec![left, self.product()?])
            } else {
                return Ok(left);
            };
            left = self.finish_expr(start, kind);
        }
    }

    fn product(&mut self) -> ParseResult<Expr> {
        let start = self.location().start;
        let mut left = self.unary()?;
        loop {
            let op = if self.eat_symbol("*") {
                Arithmetic::Times
            } else if self.eat_symbol("/") {
                Arithmetic::Divide
            } else if self.eat_symbol("%") {
                Arithmetic::Remainder
            } else {
                return Ok(left);
            };
            let right = self.unary()?;
            left = self.finish_expr(start, ExprKind::Arithmetic(op, Box::new([left, right])));
        }
    }

    fn unary(&mut self) -> ParseResult<Expr> {
        let start = self.location().start;
        if self.eat_symbol("-") {
            let operand = self.nested(Self::unary)?;
            return Ok(self.finish_expr(start, ExprKind::Negative(Box::new(operand))));
        }
        let _ = self.eat_symbol("+");
        self.primary()
    }

    fn primary(&mut self) -> ParseResult<Expr> {
        let location = self.location();
        let kind = match self.peek().clone() {
            Token::Number(number) => {
                self.next();
                ExprKind::Number(number)
            }
            Token::Text(text) => {
                self.next();
                ExprKind::Text(text)
            }
            Token::Symbol("(") => {
                self.next();
                let what = match self.at_query() {
                    true => ExprKind::Query(Box::new(self.query()?)),
                    false => self.expr()?.kind,
                };
                if self.at_symbol(",") {
                    let help = "compare the columns one by one";
                    return Err(error_at(
                        &self.location(),
                        "rows of values are not supported",
                        help,
                    ));
                }
                self.expect_symbol(")")?;
                what
            }
            Token::Word(_) | Token::Quoted(_) => self.keyword_or_name()?,
            _ => return self.expected("an expression"),
        };
        Ok(self.finish_expr(location.start, kind))
    }

    /// Parses a primary expression that begins with a keyword or identifier.
    fn keyword_or_name(&mut self) -> ParseResult<ExprKind> {
        if self.eat_keyword("NULL") {
            return Ok(ExprKind::Null);
        }
        if !matches!(self.peek_second(), Token::Symbol("(" | ".")) {
            if self.eat_keyword("TRUE") {
                return Ok(ExprKind::Bool(true));
            }
            if self.eat_keyword("FALSE") {
                return Ok(ExprKind::Bool(false));
            }
        }
        if self.eat_keyword("CASE") {
            return self.case();
        }
        if self.at_keyword("EXISTS") {
            self.next();
            self.expect_symbol("(")?;
            let query = self.query()?;
            self.expect_symbol(")")?;
            return Ok(ExprKind::Exists(Box::new(query)));
        }
        if let Token::Text(text) = self.peek_second().clone() {
            let digits = text.trim().split_once('.').map_or(0, |(_, rest)| rest.len().min(9) as u8);
            for (word, ty) in [
                ("DATE", SqlType::Date),
                ("TIME", SqlType::Time(digits)),
                ("TIMESTAMP", SqlType::Timestamp(digits)),
            ] {
                if self.eat_keyword(word) {
                    self.next();
                    return Ok(ExprKind::Typed(ty, text));
                }
            }
            if self.eat_keyword("INTERVAL") {
                return self.interval();
            }
        }
        if self.at_keyword("INTERVAL") && matches!(self.peek_second(), Token::Number(_)) {
            self.next();
            return self.interval();
        }
        if matches!(self.peek_second(), Token::Symbol("(")) {
            let location = self.location();
            let name = match RESERVED_FUNCTIONS.iter().find(|name| self.at_keyword(name)) {
                Some(name) => Ident { name: name.to_string(), location: self.next().1 },
                None => self.expect_ident()?,
            };
            self.next();
            return self.call(name, location);
        }
        let mut parts = vec![self.expect_ident()?];
        while self.eat_symbol(".") {
            parts.push(self.expect_ident()?);
        }
        Ok(ExprKind::Name(parts))
    }

    fn interval(&mut self) -> ParseResult<ExprKind> {
        let (Token::Text(number) | Token::Number(number), _) = self.next() else {
            return self.expected("a number");
        };
        let unit = self.expect_ident()?;
        if self.at_keyword("TO") {
            let help = "write one unit, such as INTERVAL '90' SECOND";
            return Err(error_at(&self.location(), "an interval has one unit here", help));
        }
        // The precision of the unit is ignored.
        if self.eat_symbol("(") {
            if !matches!(self.peek(), Token::Number(_)) {
                return self.expected("a number of digits");
            }
            self.next();
            self.expect_symbol(")")?;
        }
        Ok(ExprKind::Interval(number.trim().to_string(), unit))
    }

    fn case(&mut self) -> ParseResult<ExprKind> {
        let operand = if self.at_keyword("WHEN") { None } else { Some(Box::new(self.expr()?)) };
        let mut when = Vec::new();
        while self.eat_keyword("WHEN") {
            let condition = self.expr()?;
            self.expect_keyword("THEN")?;
            when.push((condition, self.expr()?));
        }
        if when.is_empty() {
            return self.expected("WHEN");
        }
        let otherwise = if self.eat_keyword("ELSE") { Some(Box::new(self.expr()?)) } else { None };
        self.expect_keyword("END")?;
        Ok(ExprKind::Case { operand, when, otherwise })
    }

    /// Parses a type, such as `DECIMAL(10, 2)`.
    pub(super) fn data_type(&mut self) -> ParseResult<SqlType> {
        let start = self.location().start;
        let Token::Word(word) = self.peek() else { return self.expected("a type") };
        let mut type_text = word.to_ascii_uppercase();
        self.next();
        if self.eat_keyword("PRECISION") {
            type_text += " PRECISION";
        }
        if self.eat_symbol("(") {
            let numbers = self.list(|parser| match parser.next() {
                (Token::Number(number), _) => Ok(number),
                (_, place) => Err(error_at(&place, "expected a number", TYPES_HELP)),
            })?;
            self.expect_symbol(")")?;
            type_text += &format!("({})", numbers.join(","));
        }
        let name = type_text.split('(').next().unwrap_or_default();
        if name == "TIMESTAMP" && self.eat_keyword("WITH LOCAL TIME ZONE") {
            type_text = type_text.replacen("TIMESTAMP", "TIMESTAMP_LTZ", 1);
        } else if matches!(name, "TIMESTAMP" | "TIME") {
            self.eat_keyword("WITHOUT TIME ZONE");
        }
        let found = SqlType::parse(&type_text).filter(|_| !self.at_symbol("<"));
        found.ok_or_else(|| {
            error_at(
                &self.range_from(start),
                format!("the type {type_text} is not supported"),
                TYPES_HELP,
            )
        })
    }

    /// Parses the rest of a call after its `(`.
    fn call(&mut self, name: Ident, location: TextRange) -> ParseResult<ExprKind> {
        let upper = name.name.to_ascii_uppercase();
        match upper.as_str() {
            "CAST" | "TRY_CAST" => {
                let operand = Box::new(self.expr()?);
                self.expect_keyword("AS")?;
                let to = self.data_type()?;
                self.expect_symbol(")")?;
                return Ok(ExprKind::Cast { operand, to, is_try: upper == "TRY_CAST" });
            }
            "EXTRACT" => {
                let unit = self.expect_ident()?;
                self.expect_keyword("FROM")?;
                let operand = self.expr()?;
                self.expect_symbol(")")?;
                let function = match unit.name.to_ascii_uppercase().as_str() {
                    "DAY" => "DAYOFMONTH".to_string(),
                    "DOY" => "DAYOFYEAR".to_string(),
                    "DOW" => "DAYOFWEEK".to_string(),
                    other => other.to_string(),
                };
                return Ok(plain_call(&function, &unit.location, vec![operand]));
            }
            "POSITION" => {
                let needle = self.sum()?;
                self.expect_keyword("IN")?;
                let haystack = self.expr()?;
                self.expect_symbol(")")?;
                return Ok(plain_call(&upper, &location, vec![needle, haystack]));
            }
            "TRIM" => {
                let sides = [("LEADING", "LTRIM"), ("TRAILING", "RTRIM"), ("BOTH", "BTRIM")];
                let side = sides.iter().find(|(side, _)| self.eat_keyword(side));
                let name = side.map_or("BTRIM", |(_, name)| name);
                let mut args = Vec::new();
                if !self.eat_keyword("FROM") {
                    args.push(self.expr()?);
                    if self.eat_keyword("FROM") {
                        args.insert(0, self.expr()?);
                    }
                } else {
                    args.push(self.expr()?);
                }
                self.expect_symbol(")")?;
                return Ok(plain_call(name, &location, args));
            }
            _ => {}
        }
        let mut function =
            FunctionCall { name, args: Vec::new(), distinct: false, filter: None, over: None };
        if upper == "COUNT" && self.eat_symbol("*") {
            self.expect_symbol(")")?;
        } else if !self.eat_symbol(")") {
            function.distinct = !self.eat_keyword("ALL") && self.eat_keyword("DISTINCT");
            function.args.push(self.expr()?);
            let words: &[&str] = match upper.as_str() {
                "SUBSTRING" | "SUBSTR" => &["FROM", "FOR"],
                "FLOOR" | "CEIL" | "CEILING" => &["TO"],
                _ => &[],
            };
            while self.eat_symbol(",")
                || words.get(function.args.len() - 1).is_some_and(|word| self.eat_keyword(word))
            {
                function.args.push(self.expr()?);
            }
            if self.at_keyword("ORDER") || self.at_keyword("ON") {
                let message = format!("{upper} takes only values");
                return Err(error_at(&self.location(), message, "remove what follows them"));
            }
            self.expect_symbol(")")?;
        }
        if self.at_keyword("WITHIN GROUP") {
            let help = "sort in a query below it";
            return Err(error_at(&self.location(), "WITHIN GROUP is not supported", help));
        }
        if self.at_keyword("FILTER") && matches!(self.peek_second(), Token::Symbol("(")) {
            self.next();
            self.next();
            self.expect_keyword("WHERE")?;
            function.filter = Some(self.expr()?);
            self.expect_symbol(")")?;
        }
        if self.eat_keyword("OVER") {
            function.over = Some(self.over()?);
        }
        Ok(ExprKind::Call(Box::new(function)))
    }

    fn over(&mut self) -> ParseResult<Over> {
        if !self.at_symbol("(") {
            let help = "write the window itself behind OVER, in parentheses";
            return Err(error_at(&self.location(), "named windows are not supported", help));
        }
        self.next();
        let mut over = Over { partition: Vec::new(), order: Vec::new(), frame: None };
        if self.eat_keyword("PARTITION BY") {
            over.partition = self.list(Self::expr)?;
        }
        if self.eat_keyword("ORDER BY") {
            over.order = self.list(Self::sort_key)?;
        }
        let rows = self.eat_keyword("ROWS");
        if rows || self.eat_keyword("RANGE") {
            let between = self.eat_keyword("BETWEEN");
            let preceding = if self.eat_keyword("UNBOUNDED PRECEDING") {
                None
            } else if self.eat_keyword("CURRENT ROW") {
                Some(Expr {
                    kind: ExprKind::Null,
                    location: self.range_from(self.location().start),
                })
            } else {
                let bound = self.sum()?;
                if !self.eat_keyword("PRECEDING") {
                    return self.expected("PRECEDING");
                }
                Some(bound)
            };
            if between {
                self.expect_keyword("AND")?;
                if !self.eat_keyword("CURRENT ROW") {
                    return self.expected("CURRENT ROW");
                }
            }
            over.frame = Some((rows, preceding));
        }
        self.expect_symbol(")")?;
        Ok(over)
    }

    pub(super) fn sort_key(&mut self) -> ParseResult<SortKey> {
        let by = self.expr()?;
        let descending = self.eat_keyword("DESC");
        let _ = !descending && self.eat_keyword("ASC");
        let nulls_first = if self.eat_keyword("NULLS FIRST") {
            true
        } else if self.eat_keyword("NULLS LAST") {
            false
        } else {
            // Null is the smallest value.
            !descending
        };
        Ok(SortKey { expr: by, descending, nulls_first })
    }
}
