//! Parser for `CREATE` and `ALTER TABLE`.

use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::TableOption;

use crate::statements::{Definition, Modifiers, ObjectKind, ObjectName, Statement};
use crate::tokens::{Parser, Token};
use crate::{ColumnDef, CreateTable, Ident, SqlResult, error_at, fail_at, unsupported};

/// The parts of a table that `LIKE` copies.
const FEATURES: [&str; 7] =
    ["CONSTRAINTS", "PARTITIONS", "DISTRIBUTION", "GENERATED", "METADATA", "OPTIONS", "WATERMARKS"];

/// Words that Flink reserves and that are likely column names. This parser does not need to reserve
/// them.
const RESERVED_BY_FLINK: &str = "AVG CLOSE COMMENT CONDITION COUNT CURRENT DATE DAY DEFAULT DELETE \
    FILTER FUNCTION HOUR INSERT INTERVAL LANGUAGE MATCH MAX MEMBER METHOD MIN MINUTE MODULE MONTH \
    NEW OLD OPEN PARTITION PERIOD POSITION POWER RANGE RANK RESULT ROW ROWS SECOND SET START SUM \
    SYSTEM TIME TIMESTAMP TO UPDATE USER VALUE YEAR";

/// Flink's `materialized-table.default-freshness.continuous`.
const DEFAULT_FRESHNESS: Span = Span::secs(3 * 60);
/// Flink's `materialized-table.refresh-mode.freshness-threshold`.
const FULL_REFRESH_FROM: Span = Span::secs(30 * 60);

/// The changes after `ALTER TABLE` that only Flink can make.
const OTHER_CHANGES: [&str; 7] = [
    "DROP",
    "RESET",
    "RENAME",
    "ADD PARTITION",
    "ADD IF NOT EXISTS",
    "ADD DISTRIBUTION",
    "MODIFY DISTRIBUTION",
];

impl Parser<'_> {
    /// Parses the kind of object after `CREATE` or `DROP`.
    pub(super) fn object_kind(&mut self) -> SqlResult<(ObjectKind, Modifiers)> {
        let replaces = self.eat_keyword("OR REPLACE") || self.eat_keyword("REPLACE");
        let is_temporary = self.eat_keyword("TEMPORARY");
        self.eat_keyword("SYSTEM");
        let kinds = [
            ("TABLE", ObjectKind::Table),
            ("VIEW", ObjectKind::View),
            ("FUNCTION", ObjectKind::Function),
            ("DATABASE", ObjectKind::Database),
            ("CATALOG", ObjectKind::Catalog),
        ];
        match kinds.iter().find(|(word, _)| self.eat_keyword(word)) {
            Some((_, kind)) => {
                Ok((*kind, Modifiers { is_temporary, replaces, is_conditional: false }))
            }
            None => self.expected("TABLE, VIEW, FUNCTION, DATABASE or CATALOG"),
        }
    }

    pub(super) fn create(&mut self) -> SqlResult<Statement> {
        let (kind, mut modifiers) = self.object_kind()?;
        modifiers.is_conditional = self.eat_keyword("IF NOT EXISTS");
        let name = self.object_name()?;
        if matches!(kind, ObjectKind::Table | ObjectKind::View) {
            self.findings.created = Some(name.clone());
        }
        let definition = match kind {
            ObjectKind::Table => self.create_table(&name.name)?,
            ObjectKind::View => {
                let columns = self.column_list()?;
                self.comment()?;
                self.expect_keyword("AS")?;
                Definition::View(columns, Box::new(self.query()?))
            }
            ObjectKind::Function => {
                self.expect_keyword("AS")?;
                let class = self.expect_text()?;
                self.functions.push(name.name.name.clone());
                // If the caller has supplied a function under the simple name of the class, the new
                // name refers to that function too.
                let code = class.rsplit('.').next().and_then(|last| self.given_function(last));
                self.given.extend(code.map(|code| (name.name.name.clone(), code)));
                self.clause("LANGUAGE", Self::expect_ident)?;
                self.list_after("USING", |parser| {
                    parser.needs_flink_2(parser.at_keyword("ARTIFACT"), "USING ARTIFACT");
                    parser.expect_ident().and_then(|_| parser.expect_text())
                })?;
                self.needs_flink_2(self.at_keyword("WITH"), "options of a function");
                self.clause("WITH", Self::options)?;
                Definition::Function(class)
            }
            ObjectKind::Database | ObjectKind::Catalog => {
                self.comment()?;
                let options = self.clause("WITH", Self::options)?.unwrap_or_default();
                match kind {
                    ObjectKind::Catalog => Definition::Catalog(options),
                    _ => Definition::Database,
                }
            }
        };
        Ok(Statement::Create(name, modifiers, definition))
    }

    pub(super) fn alter_table(&mut self) -> SqlResult<Statement> {
        let is_conditional = self.eat_keyword("IF EXISTS");
        let name = self.object_name()?;
        let mut change = CreateTable::named(name.name.clone());
        let modifiers =
            Modifiers { is_conditional, replaces: self.at_keyword("MODIFY"), is_temporary: false };
        if self.eat_keyword("RENAME TO") {
            change.name = self.object_name()?.name;
        } else if self.eat_keyword("SET") {
            change.options = self.options()?;
        } else if let Some(words) = OTHER_CHANGES.iter().find(|words| self.at_keyword(words)) {
            return unsupported(&self.location(), &format!("ALTER TABLE ... {words}"));
        } else if !self.eat_keyword("ADD") && !self.eat_keyword("MODIFY") {
            return self.expected("SET, ADD, MODIFY or RENAME TO");
        } else if self.at_symbol("(") {
            self.paren_list(|parser| parser.table_element(&mut change))?;
        } else {
            self.table_element(&mut change)?;
        }
        Ok(Statement::Alter(name, modifiers, Box::new(change)))
    }

    /// Parses the rest of `CREATE MATERIALIZED TABLE`. In continuous mode, one job fills the table.
    pub(super) fn materialized_table(&mut self, modifiers: Modifiers) -> SqlResult<Statement> {
        let name = self.object_name()?;
        self.findings.created = Some(name.clone());
        let mut table = self.table_declaration(&name.name)?;
        let has_schema = !table.columns.is_empty() || table.watermark.is_some();
        self.needs_flink_2(has_schema, "columns or WATERMARK of a MATERIALIZED TABLE");
        self.needs_flink_2(
            self.has_read("DISTRIBUTED", name.name.location.end),
            "buckets of a MATERIALIZED TABLE",
        );
        if self.eat_keyword("START_MODE") {
            self.needs_flink_2(true, "START_MODE");
            self.expect_symbol("=")?;
            if !self.eat_keyword("FROM_BEGINNING") && !self.eat_keyword("RESUME_OR_FROM_BEGINNING")
            {
                return unsupported(&self.location(), "a START_MODE other than FROM_BEGINNING");
            }
        }
        let freshness = self.clause("FRESHNESS", Self::freshness)?;
        self.needs_flink_2(freshness.is_none(), "MATERIALIZED TABLE without FRESHNESS");
        let is_full = self.clause("REFRESH_MODE", |parser| {
            parser.expect_symbol("=")?;
            Ok(parser.eat_keyword("FULL") || parser.expect_keyword("CONTINUOUS").map(|()| false)?)
        })?;
        if is_full.unwrap_or(freshness >= Some(FULL_REFRESH_FROM)) {
            let message = "a MATERIALIZED TABLE in FULL mode is not supported";
            let help = "write REFRESH_MODE = CONTINUOUS, the default only below 30 minutes";
            return fail_at(&self.last_location(), message, help);
        }
        table.freshness = freshness.or(Some(DEFAULT_FRESHNESS));
        self.expect_keyword("AS")?;
        let query = Some(Box::new(self.query()?));
        Ok(Statement::Create(name, modifiers, Definition::Table { table, like: None, query }))
    }

    fn freshness(&mut self) -> SqlResult<Span> {
        self.expect_symbol("=")?;
        self.expect_keyword("INTERVAL")?;
        let count = self.expect_text()?.parse::<u16>().ok().filter(|count| *count > 0);
        let unit = self.expect_ident()?;
        let seconds = match unit.name.to_ascii_uppercase().trim_end_matches('S') {
            "SECOND" => Some(1),
            "MINUTE" => Some(60),
            "HOUR" => Some(3_600),
            "DAY" => Some(86_400),
            _ => None,
        };
        let help = "write a positive whole number of SECOND, MINUTE, HOUR or DAY";
        let span =
            count.zip(seconds).map(|(count, seconds)| Span::secs(u64::from(count) * seconds));
        span.ok_or_else(|| error_at(&unit.location, "this interval is not a valid FRESHNESS", help))
    }

    /// Parses a table from its columns to its options.
    fn table_declaration(&mut self, name: &Ident) -> SqlResult<Box<CreateTable>> {
        let mut table = Box::new(CreateTable::named(name.clone()));
        if self.at_symbol("(") {
            self.paren_list(|parser| parser.table_element(&mut table))?;
        }
        self.comment()?;
        // Buckets decide where rows are stored, and not which rows there are.
        if self.eat_keyword("DISTRIBUTED") {
            if self.eat_keyword("BY") {
                let _ = self.eat_keyword("HASH") || self.eat_keyword("RANGE");
                self.paren_list(Self::expect_ident)?;
            }
            if self.eat_keyword("INTO") {
                self.next();
                self.expect_keyword("BUCKETS")?;
            }
        }
        if self.eat_keyword("PARTITIONED BY") {
            table.partitioned_by = self.paren_list(Self::expect_ident)?;
        }
        table.options = self.clause("WITH", Self::options)?.unwrap_or_default();
        Ok(table)
    }

    fn create_table(&mut self, name: &Ident) -> SqlResult<Definition> {
        let has_elements = self.at_symbol("(");
        let table = self.table_declaration(name)?;
        let has_schema = has_elements || !table.partitioned_by.is_empty();
        self.needs_flink_2(
            has_schema && self.at_keyword("AS"),
            "columns, keys or partitions in CREATE TABLE AS",
        );
        let like = self.clause("LIKE", Self::like)?;
        let query = self.clause("AS", Self::query)?.map(Box::new);
        if table.columns.is_empty() && like.is_none() && query.is_none() {
            let message = format!("`{}` has no columns", name.name);
            return fail_at(&name.location, message, "declare them, or use LIKE or AS");
        }
        Ok(Definition::Table { table, like, query })
    }

    /// Parses the rest of a `LIKE` clause. Returns the base table and the excluded `FEATURES`.
    fn like(&mut self) -> SqlResult<(ObjectName, Vec<&'static str>)> {
        let (name, mut excluded) = (self.object_name()?, Vec::new());
        let has_options = self.eat_symbol("(");
        while has_options && !self.eat_symbol(")") {
            let excludes = self.eat_keyword("EXCLUDING");
            if !excludes && !self.eat_keyword("INCLUDING") && !self.eat_keyword("OVERWRITING") {
                return self.expected("INCLUDING, EXCLUDING or OVERWRITING");
            }
            let features = match FEATURES.iter().find(|word| self.eat_keyword(word)) {
                Some(feature) => std::slice::from_ref(feature),
                None if self.eat_keyword("ALL") => &FEATURES,
                None => return self.expected(&format!("ALL or one of {}", FEATURES.join(", "))),
            };
            excluded.retain(|feature| !features.contains(feature));
            excluded.extend(features.iter().filter(|_| excludes));
            self.eat_symbol(",");
        }
        Ok((name, excluded))
    }

    /// Parses the name that a column or an alias declares.
    pub(super) fn new_name(&mut self) -> SqlResult<Ident> {
        let is_reserved = RESERVED_BY_FLINK.split(' ').any(|word| self.at_keyword(word));
        let ident = self.expect_ident()?;
        if is_reserved {
            let message = format!("`{}` is a reserved word", ident.name);
            let error = error_at(&ident.location, message, "write it between backticks");
            self.findings.refused_by_flink.push(error);
        }
        Ok(ident)
    }

    /// Parses a column, a primary key or a watermark.
    fn table_element(&mut self, table: &mut CreateTable) -> SqlResult {
        let location = self.location();
        if self.eat_keyword("WATERMARK FOR") {
            Self::reject_duplicate(table.watermark.is_some(), &location, "WATERMARK")?;
            let column = self.expect_ident()?;
            self.expect_keyword("AS")?;
            table.watermark = Some((column, self.expr()?));
            return Ok(());
        }
        if self.primary_key(table, None)? {
            return Ok(());
        }
        let column = self.new_name()?;
        let mut column_def = match self.eat_keyword("AS") {
            true => ColumnDef::Computed(self.expr()?),
            false => ColumnDef::Type(self.data_type()?),
        };
        if self.eat_keyword("NOT NULL") {
            table.not_null.push(column.clone());
        } else {
            self.eat_keyword("NULL");
        }
        if let ColumnDef::Type(ty) = column_def
            && self.eat_keyword("METADATA")
        {
            let key = self.clause("FROM", Self::expect_text)?;
            let key = key.unwrap_or_else(|| column.name.clone());
            column_def = ColumnDef::Metadata { ty, key, is_virtual: self.eat_keyword("VIRTUAL") };
        }
        self.primary_key(table, Some(&column))?;
        self.comment()?;
        if self.at_keyword("FIRST") || self.at_keyword("AFTER") {
            return unsupported(&self.location(), "a position of a column with FIRST or AFTER");
        }
        table.columns.push((column, column_def));
        Ok(())
    }

    /// Parses the primary key of a table or behind a column, if one is next.
    fn primary_key(&mut self, table: &mut CreateTable, column: Option<&Ident>) -> SqlResult<bool> {
        let is_named = self.eat_keyword("CONSTRAINT");
        if is_named {
            self.expect_ident()?;
        }
        let location = self.location();
        if !is_named && !self.at_keyword("PRIMARY KEY") {
            return Ok(false);
        }
        self.expect_keyword("PRIMARY KEY")?;
        Self::reject_duplicate(!table.key.is_empty(), &location, "PRIMARY KEY")?;
        table.key = match column {
            Some(column) => vec![column.clone()],
            None => self.paren_list(Self::expect_ident)?,
        };
        // Flink supports only keys that are not enforced.
        self.eat_keyword("NOT ENFORCED");
        Ok(true)
    }

    fn comment(&mut self) -> SqlResult {
        self.clause("COMMENT", Self::expect_text).map(drop)
    }

    /// Parses `('key' = 'value', ...)`.
    pub(super) fn options(&mut self) -> SqlResult<Vec<TableOption>> {
        if self.at_symbol("(") && *self.peek_second() == Token::Symbol(")") {
            self.next();
            self.next();
            return Ok(Vec::new());
        }
        let options = self.paren_list(|parser| {
            let location = parser.location();
            let key = parser.eat_text().or_else(|| parser.eat_ident().map(|key| key.name));
            if key.is_some() {
                parser.expect_symbol("=")?;
            }
            match key.zip(parser.eat_text()) {
                Some((key, value)) => Ok(TableOption { key, value, location }),
                None => {
                    let help = "write 'topic' = 'prices'";
                    fail_at(&location, "an option and its value must be quoted strings", help)
                }
            }
        })?;
        // As in Flink, the last value of a key counts.
        let mut distinct: Vec<TableOption> = Vec::new();
        for option in options {
            for old in distinct
                .extract_if(.., |old| old.key == option.key)
                .filter(|old| old.value != option.value)
            {
                let text = format!("the first value of `{}`, which is given twice", old.key);
                self.findings.passed_over.push((old.location, text));
            }
            distinct.push(option);
        }
        Ok(distinct)
    }
}
