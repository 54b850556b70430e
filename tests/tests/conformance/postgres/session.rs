//! Connections and their transactions.

use std::collections::BTreeMap;

use stormglass_engine::connectors::postgres::model::rows::DatabaseTransaction;
use stormglass_engine::connectors::postgres::model::table::TableId;
use stormglass_engine::connectors::postgres::model::transactions::Database;

use super::definitions::Details;
use super::rows::SourceKind;
use super::syntax::{Parser, Token, tokens};
use super::{Failure, unknown};

/// A server with its connections.
#[derive(Default)]
pub(super) struct Server {
    pub(super) database: Database,
    pub(super) details: BTreeMap<TableId, Details>,
    /// The transaction of each connection that has begun one.
    open: BTreeMap<String, DatabaseTransaction>,
    /// What a statement gives names to.
    pub(super) named: BTreeMap<String, SourceKind>,
    /// Statements that were refused, with the reason.
    pub(super) refusals: Vec<String>,
}

/// Statements that change no row that can be read.
const WITHOUT_EFFECT: &[&str] = &[
    "select",
    "set",
    "reset",
    "show",
    "vacuum",
    "analyze",
    "checkpoint",
    "lock",
    "comment",
    "grant",
    "revoke",
    "refresh",
    "reindex",
    "cluster",
    "discard",
    "explain",
    "values",
    "table",
    "notify",
    "listen",
];

impl Server {
    /// Executes statements on a connection. One that is refused has no effect.
    pub(super) fn execute(&mut self, connection: &str, text: &str) -> Result<(), Failure> {
        for statement in tokens(text)?.split(|token| *token == Token::Symbol(";")) {
            let mut parser = Parser::new(statement.to_vec());
            if parser.is_done() {
                continue;
            }
            match self.statement(connection, &mut parser) {
                Err(Failure::Refused(why)) => self.refusals.push(format!("{text}: {why}")),
                result => result?,
            }
        }
        Ok(())
    }

    fn statement(&mut self, connection: &str, parser: &mut Parser) -> Result<(), Failure> {
        if parser.eat_any(WITHOUT_EFFECT).is_some() {
            return Ok(());
        }
        if let Some(decision) = parser.eat_any(&["commit prepared", "rollback prepared"]) {
            return Ok(self.database.decide(&parser.text()?, decision == "commit prepared")?);
        }
        let open = self.open.get(connection).copied();
        if parser.eat_any(&["begin", "start transaction"]).is_some() {
            if open.is_none() {
                let by = self.database.begin();
                self.open.insert(connection.into(), by);
            }
            return Ok(());
        }
        if let Some(by) = open
            && let Some(result) = self.control(connection, by, parser)?
        {
            return result;
        }
        let by = open.unwrap_or_else(|| self.database.begin());
        let result = self.change(by, parser);
        if open.is_none() {
            match result {
                Ok(()) => self.database.commit(by)?,
                Err(_) => self.database.roll_back(by),
            }
        }
        result
    }

    /// Ends a transaction, or does something with its savepoints. None if it is another statement.
    fn control(
        &mut self,
        connection: &str,
        by: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<Option<Result<(), Failure>>, Failure> {
        let database = &mut self.database;
        let result = if parser.eat_any(&["commit", "end"]).is_some() {
            self.open.remove(connection);
            database.commit(by)
        } else if parser.eat_any(&["rollback", "abort"]).is_some() {
            parser.eat_any(&["work", "transaction"]);
            if parser.eat("to") {
                parser.eat("savepoint");
                database.undo_to(by, &parser.name()?)
            } else {
                self.open.remove(connection);
                database.roll_back(by);
                Ok(())
            }
        } else if parser.eat("savepoint") {
            database.save(by, &parser.name()?)
        } else if parser.eat("release") {
            parser.eat("savepoint");
            database.release(by, &parser.name()?)
        } else if parser.eat("prepare transaction") {
            self.open.remove(connection);
            database.prepare(by, &parser.text()?)
        } else {
            return Ok(None);
        };
        Ok(Some(result.map_err(Failure::from)))
    }

    /// Changes rows or the schema.
    fn change(&mut self, by: DatabaseTransaction, parser: &mut Parser) -> Result<(), Failure> {
        let word = parser.name()?;
        match word.as_str() {
            "insert" | "update" | "delete" | "truncate" | "merge" | "with" => {
                self.write(by, &word, parser)
            }
            "create" => self.create(by, parser),
            "alter" => self.alter(by, parser),
            "drop" => self.drop(by, parser),
            // Without a transaction these only cause a warning.
            "commit" | "end" | "rollback" | "abort" => Ok(()),
            _ => unknown(format!("the statement {word}")),
        }
    }
}
