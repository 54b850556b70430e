//! Physical planning of `MATCH_RECOGNIZE`.

use std::sync::Arc;

use stormglass_sql_operators::bolt::PassThrough;
use stormglass_sql_operators::match_recognize::MatchMeasures;
use stormglass_sql_operators::pattern::MatchSpec;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::fail_at;

use super::{PhysicalPlanner, PlanResult, Stream};
use crate::relation::Relation;
use crate::relation::changelog_mode::ChangelogTraits;

impl PhysicalPlanner<'_> {
    /// Adds the bolt that detects a pattern and the bolt that computes its measures.
    pub(super) fn plan_match(
        &mut self,
        relation: &Relation,
        pattern: &Arc<MatchSpec>,
        steps: &[Step],
    ) -> PlanResult {
        let child = &relation.inputs[0];
        let input = self.plan(child, &[])?;
        if input.changes.has_updates {
            let help = "use an append-only table";
            return fail_at(&(0..0), "the input of MATCH_RECOGNIZE updates or deletes rows", help);
        }
        if pattern.is_event_time {
            input.check_event_time("the input of MATCH_RECOGNIZE")?;
        }
        self.is_order_sensitive = true;
        // The pattern bolt reads one component, so the branches of a union are merged first.
        let emitter = match &input.emitters[..] {
            [only] => only.clone(),
            _ => self.add_bolt("rows", PassThrough.into(), &[input.by(&[])], &child.columns, &[]),
        };
        let fields = self.fields[&emitter].clone();
        let (name, tasks) = (self.unique_name("match"), self.parallelism());
        let keys: Vec<&str> = pattern.key_fields().map(|column| fields[column].as_str()).collect();
        self.topology.bolt(&name, pattern.pattern_bolt(&fields), tasks).fields(&emitter, &keys);
        self.fields.insert(name.clone(), pattern.output_fields(&fields));
        self.add_state(&name, relation, None);

        let (matches, width) = (Stream { emitters: vec![name], ..input }, relation.width());
        let operator = MatchMeasures { spec: Arc::clone(pattern), width: child.width() }.into();
        let name =
            self.add_bolt("measures", operator, &[matches.by(&[])], &relation.columns, steps);
        Ok(Stream::new(name, ChangelogTraits::inserts(width), steps))
    }
}
