//! `EXPLAIN`: each operator with its component, changelog mode and shortest upsert key.

use stormglass_sql_operators::join::JoinType;

use super::{PhysicalPlanner, Stream};
use crate::relation::{Operator, Relation};

/// The lines of an explanation so far.
#[derive(Debug, Default)]
pub(super) struct PlanText {
    pub(super) lines: Vec<String>,
    depth: usize,
}

/// Returns the names of columns, as in "(a, b)".
pub(super) fn name_list<'c>(
    relation: &Relation,
    columns: impl IntoIterator<Item = &'c usize>,
) -> String {
    let name = |column: &usize| match relation.columns[*column].name.as_str() {
        "" => format!("${column}"),
        name => name.to_string(),
    };
    format!("({})", columns.into_iter().map(name).collect::<Vec<_>>().join(", "))
}

impl PhysicalPlanner<'_> {
    /// Reserves a line above those of an operator's inputs, and returns its index.
    pub(super) fn begin_line(&mut self) -> Option<usize> {
        let text = self.explanation.as_mut()?;
        text.lines.push("  ".repeat(text.depth));
        text.depth += 1;
        Some(text.lines.len() - 1)
    }

    /// Fills in the line that `begin_line` reserved, once the operator's inputs are planned.
    pub(super) fn end_line(&mut self, index: usize, line: &str) {
        if let Some(text) = &mut self.explanation {
            text.lines[index] += line;
            text.depth -= 1;
        }
    }

    /// Describes a planned operator. Its consumer takes upserts if `omits_before`.
    pub(super) fn describe(
        &self,
        relation: &Relation,
        stream: &Stream,
        omits_before: bool,
    ) -> String {
        let component = stream.emitters.join(", ");
        let name = match &relation.operator {
            Operator::Table(table)
                if self.stateful_bolts.iter().any(|bolt| bolt.name == component) =>
            {
                format!("ChangelogNormalize of {}", self.tables[*table].name)
            }
            Operator::Table(table) => format!("Scan of {}", self.tables[*table].name),
            Operator::Group { keys, .. } if stream.changes.follows_watermark => {
                format!("WindowAggregate by {}", name_list(&relation.inputs[0], keys))
            }
            Operator::Group { .. } => "GroupAggregate".into(),
            Operator::Join { as_of: Some(_), .. } => "TemporalJoin".into(),
            Operator::Join { join_type: JoinType::Semi, .. } => "SemiJoin".into(),
            Operator::Join { join_type: JoinType::Anti, .. } => "AntiJoin".into(),
            Operator::Join { .. } => "Join".into(),
            Operator::LookupJoin { .. } => "LookupJoin".into(),
            Operator::Rank { .. } => "Rank".into(),
            Operator::Over { .. } => "OverAggregate".into(),
            Operator::Union => "Union".into(),
            Operator::Sort(_) => "Sort".into(),
            Operator::Changelog(codes, _) => codes.function().into(),
            Operator::Match(..) => "Match".into(),
            _ => "Windows".into(),
        };
        let mode = match (stream.changes.has_updates, omits_before) {
            (false, _) => "I",
            (true, true) => "I,UA,D",
            (true, false) => "I,UB,UA,D",
        };
        let keys = self.upsert_keys().of(relation);
        let key = keys.first().map(|key| format!(", upsert key {}", name_list(relation, key)));
        format!("{name} in `{component}`: [{mode}]{}", key.unwrap_or_default())
    }
}
