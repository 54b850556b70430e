//! Connections and their transactions.

use std::collections::BTreeMap;

use stormglass_connectors::postgres::model::rows::DatabaseTransaction;
use stormglass_connectors::postgres::model::table::TableId;
use stormglass_connectors::postgres::model::transactions::Database;

use super::definitions::TableMetadata;
use super::rows::SourceKind;
use super::syntax::{Parser, Token, tokenize};
use super::{Failure, unknown};

#[derive(Default)]
pub(super) struct Server {
    pub(super) database: Database,
    pub(super) details: BTreeMap<TableId, TableMetadata>,
    /// Open transactions, by connection.
    transactions: BTreeMap<String, DatabaseTransaction>,
    /// Common table expressions (`WITH`) of the current statement, by name.
    pub(super) ctes: BTreeMap<String, SourceKind>,
    /// Rejected statements, each with the reason.
    pub(super) refusals: Vec<String>,
}

/// Statements that are skipped because they do not affect the change stream.
const IGNORED_STATEMENTS: &[&str] = &[
    "select", "set", "reset", "show", "vacuum", "analyze", "lock", "comment", "grant", "revoke",
    "refresh", "reindex", "cluster", "discard", "explain", "values", "table", "notify", "listen",
];

impl Server {
    /// Executes statements on a connection. A rejected statement has no effect.
    pub(super) fn execute(&mut self, connection: &str, text: &str) -> Result<(), Failure> {
        for statement in tokenize(text)?.split(|token| *token == Token::Symbol(";")) {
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
        if parser.eat("checkpoint") {
            self.database.checkpoint();
            return Ok(());
        }
        if parser.is_next("select pg_drop_replication_slot") {
            self.database.slot = None;
        }
        if parser.eat_any(IGNORED_STATEMENTS).is_some() {
            return Ok(());
        }
        if parser.eat_any(&["commit prepared"]).is_some() {
            return Ok(self.database.commit_prepared(&parser.text()?)?);
        }
        if parser.eat_any(&["rollback prepared"]).is_some() {
            return Ok(self.database.rollback_prepared(&parser.text()?)?);
        }
        let open = self.transactions.get(connection).copied();
        if parser.eat_any(&["begin", "start transaction"]).is_some() {
            if open.is_none() {
                let txn = self.database.begin();
                self.transactions.insert(connection.into(), txn);
            }
            return Ok(());
        }
        if let Some(txn) = open
            && let Some(result) = self.transaction_control(connection, txn, parser)?
        {
            return result;
        }
        let txn = open.unwrap_or_else(|| self.database.begin());
        let result = self.change(txn, parser);
        if open.is_none() {
            match result {
                Ok(()) => self.database.commit(txn)?,
                Err(_) => self.database.roll_back(txn),
            }
        }
        result
    }

    /// Executes a statement that ends a transaction or manages its savepoints. Returns `None` for
    /// any other statement.
    fn transaction_control(
        &mut self,
        connection: &str,
        txn: DatabaseTransaction,
        parser: &mut Parser,
    ) -> Result<Option<Result<(), Failure>>, Failure> {
        let database = &mut self.database;
        let result = if parser.eat_any(&["commit", "end"]).is_some() {
            self.transactions.remove(connection);
            database.commit(txn)
        } else if parser.eat_any(&["rollback", "abort"]).is_some() {
            parser.eat_any(&["work", "transaction"]);
            if parser.eat("to") {
                parser.eat("savepoint");
                database.roll_back_to(txn, &parser.name()?)
            } else {
                self.transactions.remove(connection);
                database.roll_back(txn);
                Ok(())
            }
        } else if parser.eat("savepoint") {
            database.savepoint(txn, &parser.name()?)
        } else if parser.eat("release") {
            parser.eat("savepoint");
            database.release(txn, &parser.name()?)
        } else if parser.eat("prepare transaction") {
            self.transactions.remove(connection);
            database.prepare(txn, &parser.text()?)
        } else {
            return Ok(None);
        };
        Ok(Some(result.map_err(Failure::from)))
    }

    /// Executes a DML or DDL statement.
    fn change(&mut self, txn: DatabaseTransaction, parser: &mut Parser) -> Result<(), Failure> {
        let word = parser.name()?;
        match word.as_str() {
            "insert" | "update" | "delete" | "truncate" | "merge" | "with" => {
                self.write(txn, &word, parser)
            }
            "create" => self.create(txn, parser),
            "alter" => self.alter(txn, parser),
            "drop" => self.drop(txn, parser),
            // Without a transaction these only cause a warning.
            "commit" | "end" | "rollback" | "abort" => Ok(()),
            _ => unknown(format!("the statement {word}")),
        }
    }
}
