//! Parser for statements.

use stormglass_sim::settings::{SettingsError, nearest};

use super::tokens::{Parser, Token};
use super::{ColumnDef, CreateTable, Statement, error_at};

impl Parser<'_> {
    pub(super) fn statements(mut self) -> Result<Vec<Statement>, SettingsError> {
        let mut statements = Vec::new();
        loop {
            while self.eat_symbol(";") {}
            if *self.peek() == Token::End {
                return Ok(statements);
            }
            statements.push(self.statement()?);
            if !self.at_symbol(";") && *self.peek() != Token::End {
                return self.trailing_tokens_error();
            }
        }
    }

    /// Reports unexpected tokens after a statement. The cause may be a misspelled keyword that was
    /// parsed as an alias.
    fn trailing_tokens_error<T>(&self) -> Result<T, SettingsError> {
        const CLAUSES: [&str; 8] =
            ["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "JOIN", "UNION"];
        let location = self.last_location();
        let previous = self.text[location.clone()].to_ascii_uppercase();
        match nearest(&previous, CLAUSES).filter(|_| !CLAUSES.contains(&previous.as_str())) {
            Some(near) => {
                let message = format!("unexpected `{}`", &self.text[location.clone()]);
                Err(error_at(&location, message, format!("did you mean `{near}`?")))
            }
            None => self.expected("`;` or the end"),
        }
    }

    fn statement(&mut self) -> Result<Statement, SettingsError> {
        if self.at_query() || self.at_symbol("(") {
            return Ok(Statement::Query(self.query()?));
        }
        if !self.eat_keyword("CREATE") {
            let location = self.location();
            let others = ["INSERT", "SET", "DROP", "ALTER", "EXECUTE", "USE", "SHOW", "EXPLAIN"];
            return match others.iter().find(|word| self.at_keyword(word)) {
                Some(word) => {
                    let help = match *word {
                        "INSERT" => "write the SELECT alone: its rows go to the sink `publish`",
                        "SET" => "settings are those of the scenario",
                        _ => "statements are CREATE TABLE, CREATE VIEW and SELECT",
                    };
                    Err(error_at(&location, format!("{word} is not supported"), help))
                }
                None => self.expected("CREATE TABLE, CREATE VIEW or SELECT"),
            };
        }
        let _ = self.eat_keyword("TEMPORARY");
        if self.eat_keyword("TABLE") {
            return Ok(Statement::Table(self.create_table()?));
        }
        if !self.eat_keyword("VIEW") {
            return self.expected("TABLE or VIEW");
        }
        let name = self.table_name()?;
        self.expect_keyword("AS")?;
        Ok(Statement::View(name, self.query()?))
    }

    fn create_table(&mut self) -> Result<CreateTable, SettingsError> {
        let _ = self.eat_keyword("IF NOT EXISTS");
        let name = self.table_name()?;
        let mut table = CreateTable {
            name,
            columns: Vec::new(),
            watermark: None,
            key: Vec::new(),
            not_null: Vec::new(),
            options: Vec::new(),
        };
        self.expect_symbol("(")?;
        loop {
            let location = self.location();
            if self.eat_keyword("WATERMARK FOR") {
                Self::reject_duplicate(table.watermark.is_some(), &location, "WATERMARK")?;
                let column = self.expect_ident()?;
                self.expect_keyword("AS")?;
                table.watermark = Some((column, self.expr()?));
            } else if self.eat_keyword("PRIMARY KEY") {
                Self::reject_duplicate(!table.key.is_empty(), &location, "PRIMARY KEY")?;
                table.key = self.paren_list(Self::expect_ident)?;
                // Flink supports only keys that are not enforced.
                let _ = self.eat_keyword("NOT ENFORCED");
            } else {
                let column = self.expect_ident()?;
                let column_def = match self.eat_keyword("AS") {
                    true => ColumnDef::Computed(self.expr()?),
                    false => ColumnDef::Type(self.data_type()?),
                };
                if self.at_keyword("METADATA") {
                    let help = "records have only the columns that are declared";
                    return Err(error_at(&self.location(), "METADATA is not supported", help));
                }
                if self.eat_keyword("NOT NULL") {
                    table.not_null.push(table.columns.len());
                } else {
                    self.eat_keyword("NULL");
                }
                let location = self.location();
                if self.eat_keyword("PRIMARY KEY") {
                    Self::reject_duplicate(!table.key.is_empty(), &location, "PRIMARY KEY")?;
                    table.key = vec![column.clone()];
                    let _ = self.eat_keyword("NOT ENFORCED");
                }
                table.columns.push((column, column_def));
            }
            if !self.eat_symbol(",") {
                break;
            }
        }
        self.expect_symbol(")")?;
        if self.eat_keyword("WITH") {
            table.options = self.paren_list(|parser| {
                let (name, location) = parser.next();
                parser.expect_symbol("=")?;
                match (name, parser.next()) {
                    (Token::Text(name), (Token::Text(value), _)) => Ok((name, value, location)),
                    _ => {
                        let help = "write 'topic' = 'prices'";
                        Err(error_at(&location, "an option and its value are texts", help))
                    }
                }
            })?;
        }
        for (at, (name, _, place)) in table.options.iter().enumerate() {
            let is_given = table.options[..at].iter().any(|(other, ..)| other == name);
            Self::reject_duplicate(is_given, place, &format!("the option `{name}`"))?;
        }
        Ok(table)
    }
}
