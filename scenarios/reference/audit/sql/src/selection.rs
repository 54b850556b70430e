//! A chain that computes nothing, whose results are compared without being built.

use stormglass_api::operators::audit::Effects;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::expression::{Expression, Node};
use stormglass_sql_operators::bolt::decode_kind;
use stormglass_sql_operators::stateless::Step;

use crate::chain::are_shown_unchanged;

#[derive(Clone, Debug)]
enum Selected {
    Column(usize),
    Literal(Value),
}

#[derive(Clone, Debug)]
pub(crate) struct Selection {
    /// Number of input columns.
    width: usize,
    outputs: Vec<Selected>,
    drops_update_before: bool,
    /// The name of each kind of change, if tuples start with that.
    names: Option<Vec<Value>>,
}

impl Selection {
    /// Returns `None` unless the steps only copy columns and literals.
    pub(crate) fn new(width: usize, steps: &[Step]) -> Option<Selection> {
        let select = |expr: &Expression, row: &[Selected]| match &expr.node {
            Node::Column(at) => row.get(*at).cloned(),
            Node::Literal(value) => Some(Selected::Literal(value.clone())),
            _ => None,
        };
        let mut outputs = Vec::from_iter((0..width).map(Selected::Column));
        let mut drops_update_before = false;
        for step in steps {
            match step {
                Step::Project(exprs) => {
                    outputs =
                        exprs.iter().map(|expr| select(expr, &outputs)).collect::<Option<_>>()?;
                }
                Step::Extend(exprs) => {
                    for expr in exprs {
                        outputs.push(select(expr, &outputs)?);
                    }
                }
                Step::Format(columns, _) if are_shown_unchanged(columns) => {
                    outputs = outputs.get(..columns.len())?.to_vec();
                }
                Step::DropUpdateBefore => drops_update_before = true,
                _ => return None,
            }
        }
        let names = matches!(steps.last(), Some(Step::Format(..)))
            .then(|| RowKind::ALL.iter().map(|kind| kind.name().into()).collect());
        Some(Selection { width, outputs, drops_update_before, names })
    }

    /// Whether the emitted tuples are known to be the results for the intermediate ones.
    pub(crate) fn agrees(&self, effects: &Effects) -> bool {
        let mut matched = 0;
        for tuple in effects.intermediate() {
            let (kind, row) = (decode_kind(&tuple[0]), &tuple[1..]);
            if self.drops_update_before && kind == RowKind::UpdateBefore {
                continue;
            }
            let Some([head, emitted @ ..]) = effects.emitted_at(matched) else { return false };
            if row.len() != self.width
                || emitted.len() != self.outputs.len()
                || *head != *self.names.as_ref().map_or(&tuple[0], |names| &names[kind as usize])
            {
                return false;
            }
            for (output, actual) in self.outputs.iter().zip(emitted) {
                let expected = match output {
                    Selected::Column(at) => &row[*at],
                    Selected::Literal(value) => value,
                };
                if *expected != *actual {
                    return false;
                }
            }
            matched += 1;
        }
        matched == effects.emitted().len()
    }
}
