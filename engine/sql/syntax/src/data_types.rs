//! Parser for data types.

use stormglass_sql_functions::types::SqlType;

use crate::expressions::plain_call;
use crate::tokens::{Parser, Token};
use crate::{ExprKind, Ident, SqlResult, TextRange, error_at, fail_at, or_use_flink};

const TYPES_HELP: &str = "types are BOOLEAN, TINYINT, SMALLINT, INT, BIGINT, FLOAT, DOUBLE, \
                     DECIMAL(10, 2), CHAR(5), VARCHAR(5), STRING, BYTES, DATE, TIME, TIMESTAMP(3), \
                     TIMESTAMP_LTZ(3), ARRAY<INT>, MAP<STRING, INT> and ROW<a INT, b STRING>";

impl Parser<'_> {
    /// Parses a type, such as `DECIMAL(10, 2)` or `ARRAY<ROW<a INT>>`.
    pub(super) fn data_type(&mut self) -> SqlResult<SqlType> {
        let mut ty = if self.eat_keyword("ROW") {
            self.row_type()?
        } else if self.eat_keyword("ARRAY") {
            SqlType::array(self.type_parameters::<1>()?[0])
        } else if self.eat_keyword("MULTISET") {
            SqlType::map(self.type_parameters::<1>()?[0], SqlType::Int)
        } else if self.eat_keyword("MAP") {
            let [key, value] = self.type_parameters()?;
            SqlType::map(key, value)
        } else {
            self.scalar_type()?
        };
        if self.eat_keyword("ARRAY") {
            ty = SqlType::array(ty);
        }
        Ok(ty)
    }

    /// Parses `value AS type`. `SqlType::Bytes` has no length, so a cast to `BINARY(n)` or
    /// `VARBINARY(n)` is wrapped in a call that applies the length.
    pub(super) fn cast_arguments(
        &mut self,
        is_try: bool,
        location: &TextRange,
    ) -> SqlResult<ExprKind> {
        let operand = Box::new(self.expr()?);
        self.expect_keyword("AS")?;
        let is_varying = self.eat_keyword("VARBINARY") || self.eat_keyword("BINARY VARYING");
        if !is_varying && !self.eat_keyword("BINARY") {
            return Ok(ExprKind::Cast { operand, to: self.data_type()?, is_try });
        }
        let bytes = ExprKind::Cast { operand, to: SqlType::Bytes, is_try };
        let mut args = vec![self.finish_expr(location.start, bytes)];
        if self.eat_symbol("(") {
            args.push(self.expr()?);
            self.expect_symbol(")")?;
        }
        Ok(plain_call(if is_varying { "AS VARBINARY" } else { "AS BINARY" }, location, args))
    }

    /// Parses the type of an element or field. Its nullability is not enforced.
    fn inner_type(&mut self) -> SqlResult<SqlType> {
        let ty = self.nested(Self::data_type)?;
        let _ = self.eat_keyword("NOT NULL") || self.eat_keyword("NULL");
        Ok(ty)
    }

    fn type_parameters<const N: usize>(&mut self) -> SqlResult<[SqlType; N]> {
        let mut types = [SqlType::Null; N];
        for (at, ty) in types.iter_mut().enumerate() {
            self.expect_symbol(if at == 0 { "<" } else { "," })?;
            *ty = self.inner_type()?;
        }
        self.expect_symbol(">")?;
        Ok(types)
    }

    fn row_type(&mut self) -> SqlResult<SqlType> {
        let end = if self.eat_symbol("(") { ")" } else { self.expect_symbol("<").map(|()| ">")? };
        let fields = self.list(|parser| {
            let field = (parser.expect_ident()?, parser.inner_type()?);
            parser.eat_keyword("COMMENT");
            if matches!(parser.peek(), Token::Text(_)) {
                parser.next();
            }
            Ok(field)
        })?;
        self.expect_symbol(end)?;
        for (at, (name, _)) in fields.iter().enumerate() {
            let is_given = fields[..at].iter().any(|(other, _)| other.name == name.name);
            Self::reject_duplicate(is_given, &name.location, &format!("`{}`", name.name))?;
        }
        Ok(SqlType::row(fields.into_iter().map(|(name, ty)| (name.name, ty))))
    }

    /// Parses a type without element types. Its words are collected in a normalized text for
    /// `SqlType::parse`.
    fn scalar_type(&mut self) -> SqlResult<SqlType> {
        let start = self.location().start;
        let Token::Word(word) = self.peek() else { return self.expected("a type") };
        let mut type_text = word.to_ascii_uppercase();
        self.next();
        if type_text == "CHARACTER" {
            type_text = "CHAR".into();
        }
        if matches!(&*type_text, "CHAR" | "BINARY") && self.eat_keyword("VARYING") {
            type_text.insert_str(0, "VAR");
        }
        if self.eat_keyword("PRECISION") {
            type_text += " PRECISION";
        }
        if self.eat_symbol("(") {
            let numbers = self.list(|parser| match parser.next() {
                (Token::Number(number), _) => Ok(number),
                (_, place) => fail_at(&place, "expected a number", TYPES_HELP),
            })?;
            self.expect_symbol(")")?;
            type_text += &format!("({})", numbers.join(","));
        }
        let name = type_text.split('(').next().unwrap_or_default();
        if name == "TIMESTAMP" && self.eat_keyword("WITH LOCAL TIME ZONE") {
            type_text = type_text.replacen("TIMESTAMP", "TIMESTAMP_LTZ", 1);
        } else if matches!(name, "TIMESTAMP" | "TIME") {
            self.eat_keyword("WITHOUT TIME ZONE");
        } else if self.eat_keyword("CHARACTER SET") {
            // All text is Unicode.
            self.next();
        }
        let ty = SqlType::parse(&type_text).filter(|_| !self.at_symbol("<"));
        if ty.is_some_and(SqlType::is_opaque) {
            let name = Ident::new(&type_text, &self.range_from(start));
            self.findings.new_types.push(name);
        }
        ty.ok_or_else(|| {
            let message = format!("the type {type_text} is not supported");
            error_at(&self.range_from(start), message, or_use_flink(TYPES_HELP))
        })
    }
}
