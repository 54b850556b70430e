//! Parser for the arguments of `TO_CHANGELOG` and `FROM_CHANGELOG`.
//!
//! These functions convert between a changelog and append-only rows with an `op` column. A *code*
//! is the text in that column that stands for one kind of change.

use stormglass_sim::settings::suggest;
use stormglass_sim::units::Names;

use crate::tokens::{Parser, Token};
use crate::{Ident, SqlResult, TableRef, TableRefKind, fail_at};

const PARAMETERS: [&str; 5] = ["input", "op", "op_mapping", "on_time", "uid"];
/// The names of `+I`, `-U`, `+U` and `-D`.
const KINDS: [&str; 4] = ["INSERT", "UPDATE_BEFORE", "UPDATE_AFTER", "DELETE"];

#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
pub enum Direction {
    #[name = "TO_CHANGELOG"]
    ToChangelog,
    #[name = "FROM_CHANGELOG"]
    FromChangelog,
}

#[derive(Clone, Debug)]
pub struct ChangelogCall {
    pub direction: Direction,
    /// The column with the code of each change.
    pub op: Ident,
    /// The codes of `+I`, `-U`, `+U` and `-D`. `TO_CHANGELOG` has at most one for each.
    pub codes: [Vec<String>; 4],
    /// The event time that is repeated in a last column `rowtime`.
    pub on_time: Option<Ident>,
}

impl Parser<'_> {
    pub(super) fn changelog_arguments(&mut self, direction: Direction) -> SqlResult<TableRefKind> {
        let (function, location) = (direction.name(), self.last_location());
        self.needs_flink_2(true, function);
        let (op, codes) = (Ident::new("op", &location), KINDS.map(|kind| vec![kind.to_string()]));
        let mut call = Box::new(ChangelogCall { direction, op, codes, on_time: None });
        let (mut input, mut given) = (None, Vec::new());
        self.expect_symbol("(")?;
        let has_names = *self.peek_second() == Token::Symbol("=>");
        while given.is_empty() || given.len() < PARAMETERS.len() && self.eat_symbol(",") {
            let parameter = self.changelog_parameter(has_names, given.len())?;
            Self::reject_duplicate(given.contains(&parameter), &self.location(), parameter)?;
            given.push(parameter);
            match parameter {
                "input" => input = Some(self.changelog_input()?),
                _ if self.eat_keyword("DEFAULT") || self.eat_keyword("NULL") => {}
                "op" => call.op = self.descriptor()?,
                "op_mapping" => call.codes = self.op_mapping(direction)?,
                "on_time" => call.on_time = Some(self.descriptor()?),
                _ => self.uid()?,
            }
        }
        self.expect_symbol(")")?;
        match input {
            Some(input) => Ok(TableRefKind::Changelog(Box::new(input), call)),
            None => fail_at(&location, format!("{function} has no table"), "add input => TABLE t"),
        }
    }

    /// Returns the parameter of the next argument: by its name, which is consumed, or else by
    /// `position`.
    fn changelog_parameter(&mut self, has_names: bool, position: usize) -> SqlResult<&'static str> {
        if has_names != (*self.peek_second() == Token::Symbol("=>")) {
            return fail_at(&self.location(), "only some arguments have names", "name all or none");
        }
        if !has_names {
            return Ok(PARAMETERS[position]);
        }
        let name = self.expect_ident()?;
        self.next();
        Ok(PARAMETERS[name.position_in(PARAMETERS.into_iter(), "argument")?])
    }

    fn changelog_input(&mut self) -> SqlResult<TableRef> {
        let start = self.location().start;
        let kind = match self.clause("TABLE", Self::table_name)? {
            Some(name) => TableRefKind::Table(name, None),
            None if self.at_symbol("(") => TableRefKind::Query {
                query: Box::new(self.in_parens(Self::query)?),
                lateral: false,
            },
            None => return self.expected("TABLE or a query"),
        };
        if self.at_keyword("PARTITION BY") || self.at_keyword("ORDER BY") {
            let message = "this function processes each row independently";
            return fail_at(&self.location(), message, "remove PARTITION BY and ORDER BY");
        }
        Ok(TableRef { kind, alias: None, columns: Vec::new(), location: self.range_from(start) })
    }

    fn descriptor(&mut self) -> SqlResult<Ident> {
        self.expect_keyword("DESCRIPTOR")?;
        self.in_parens(Self::expect_ident)
    }

    /// Checks the identifier of the operator's state, of which these functions have none.
    fn uid(&mut self) -> SqlResult {
        let uid = self.expect_text()?;
        let is_letter = |character: char| character.is_ascii_alphabetic() || character == '_';
        let is_allowed = |character: char| {
            is_letter(character) || character.is_ascii_digit() || character == '-'
        };
        if uid.starts_with(is_letter) && uid.chars().all(is_allowed) {
            return Ok(());
        }
        let help = "write a letter, and then letters, digits, `-` or `_`";
        fail_at(&self.last_location(), format!("'{uid}' is not a valid uid"), help)
    }

    /// Parses a map from kinds to codes, or the reverse. A key can list several, with commas.
    fn op_mapping(&mut self, direction: Direction) -> SqlResult<[Vec<String>; 4]> {
        let start = self.location().start;
        self.expect_keyword("MAP")?;
        self.expect_symbol("[")?;
        let entries = self.list(|parser| {
            let key = parser.expect_text()?;
            parser.expect_symbol(",")?;
            Ok((key, parser.expect_text()?))
        })?;
        self.expect_symbol("]")?;
        let (location, mut codes_by_kind) = (self.range_from(start), <[Vec<String>; 4]>::default());
        let reads_codes = direction == Direction::FromChangelog;
        for (key, value) in entries {
            let keys = Vec::from_iter(key.split(',').map(|part| part.trim().to_string()));
            let (kinds, codes) =
                if reads_codes { (vec![value], keys) } else { (keys, vec![value]) };
            if reads_codes {
                for code in codes.iter() {
                    Self::reject_duplicate(codes_by_kind.concat().contains(code), &location, code)?;
                }
            }
            for kind in kinds {
                let Some(at) = KINDS.iter().position(|known| *known == kind.trim()) else {
                    let message = format!("unknown kind of change '{kind}'");
                    return fail_at(&location, message, suggest(&kind, KINDS, "kinds"));
                };
                Self::reject_duplicate(!codes_by_kind[at].is_empty(), &location, &kind)?;
                codes_by_kind[at].clone_from(&codes);
            }
        }
        let [_, before, after, _] = &codes_by_kind;
        if reads_codes && before.is_empty() && !after.is_empty() {
            let message = "`op_mapping` has UPDATE_AFTER without UPDATE_BEFORE";
            return fail_at(&location, message, "add a code for the old rows of updates");
        }
        Ok(codes_by_kind)
    }
}
