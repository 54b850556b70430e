//! `TO_CHANGELOG` and `FROM_CHANGELOG`, which convert between the row kind and an operation code in
//! a column.

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;

use crate::bolt::{InputChange, OperatorContext, StreamOperator};

#[derive(Clone, PartialEq, Debug)]
pub struct ChangeCodes {
    pub codes: Vec<(RowKind, Value)>,
    /// The column whose code gives each row its kind. With `None`, each change that has a code
    /// becomes an insert, with that code appended.
    pub read_from: Option<usize>,
    /// Whether the call has `on_time`, which rules out updates.
    pub has_time: bool,
}

impl ChangeCodes {
    pub fn function(&self) -> &'static str {
        if self.read_from.is_some() { "FROM_CHANGELOG" } else { "TO_CHANGELOG" }
    }
}

impl StreamOperator for ChangeCodes {
    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let Some(row_code) = self.read_from.map(|column| &row[column]) else {
            let Some((_, code)) = self.codes.iter().find(|(kind, _)| *kind == change) else {
                return Ok(());
            };
            return cx.emit(RowKind::Insert, &[row, std::slice::from_ref(code)].concat());
        };
        match self.codes.iter().find(|(_, code)| code == row_code) {
            Some((kind, _)) => cx.emit(*kind, row),
            None => Err(ComponentError(format!(
                "FROM_CHANGELOG has no code {row_code}: filter such rows, or add it to `op_mapping`"
            ))),
        }
    }
}
