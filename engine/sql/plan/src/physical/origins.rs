//! Maps each component to the part of the script that it computes, so that reports can name it.

use super::PhysicalPlanner;
use super::facts::{Origin, OriginPlace};
use crate::relation::Operator;

impl PhysicalPlanner<'_> {
    pub(super) fn record_operator_origins(&mut self, operator: &Operator) {
        let place = match operator {
            Operator::Table(table) => {
                OriginPlace::Table(self.tables[*table].description.declared_name.clone())
            }
            _ => OriginPlace::Clause(operator.location().unwrap_or(&self.insert.location).clone()),
        };
        self.record_origins(sql_name(operator), &place);
    }

    /// Gives an origin to the components that were added since the last call.
    pub(super) fn record_origins(&mut self, operator: &'static str, place: &OriginPlace) {
        // `fields` has an entry for each component, so equal lengths mean that none is new.
        if self.is_probe || self.origins.len() == self.fields.len() {
            return;
        }
        for name in self.fields.keys() {
            if let Err(index) = self.origins.binary_search_by(|known| known.component.cmp(name)) {
                let origin = Origin { component: name.clone(), operator, place: place.clone() };
                self.origins.insert(index, origin);
            }
        }
    }
}

fn sql_name(operator: &Operator) -> &'static str {
    match operator {
        Operator::Table(_) | Operator::Values(_) | Operator::Step(_) => "SELECT",
        Operator::Union => "UNION",
        Operator::Join { as_of: Some(_), .. } => "temporal join",
        Operator::Join { .. } => "join",
        Operator::LookupJoin { .. } => "look-up join",
        Operator::Group { .. } => "aggregation",
        Operator::Over { .. } => "OVER",
        Operator::Rank { .. } => "ranking",
        Operator::Sort(_) => "ORDER BY",
        Operator::CurrentWatermark => "CURRENT_WATERMARK",
        Operator::Changelog(codes, _) => codes.function(),
        Operator::Match(..) => "MATCH_RECOGNIZE",
        Operator::Sessions { .. } => "SESSION",
    }
}
