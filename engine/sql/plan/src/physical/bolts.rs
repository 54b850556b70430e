//! Adds bolts to the topology, and subscribes them to their inputs.
//!
//! The *emitters* of a stream are the components that produce its rows. The first field of each
//! tuple is `change`, the kind of the change, so column `i` is field `i + 1`.

use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::bolt::PassThrough;
use stormglass_sql_operators::definition::{BoltDefinition, OperatorDefinition};
use stormglass_sql_operators::stateless::Step;

use super::{PhysicalPlanner, Stream};
use crate::relation::changelog_mode::ChangelogTraits;

/// Default parallelism of a bolt, unless it needs a single task to preserve order.
const PARALLELISM: u16 = 2;

#[derive(Clone, Copy)]
pub(super) struct BoltInput<'a> {
    stream: &'a Stream,
    /// The columns by which rows are grouped.
    keys: &'a [usize],
}

impl Stream {
    /// Returns this stream as the input of a bolt, partitioned by the columns `keys`.
    pub(super) fn by<'a>(&'a self, keys: &'a [usize]) -> BoltInput<'a> {
        BoltInput { stream: self, keys }
    }
}

/// A bolt's subscription to one emitter of one of its inputs.
struct Subscription<'a> {
    /// Index of the input, such as 1 for the right side of a join.
    side: usize,
    emitter: String,
    keys: &'a [usize],
}

/// Returns the step that appends a constant, which as a key routes all rows to one task.
pub(super) fn constant_key() -> Vec<Step> {
    vec![Step::Extend(vec![Expression::literal(0_i64, SqlType::Int)])]
}

/// Returns the first of `name`, `name-2`, `name-3` and so on that is not taken.
pub(crate) fn free_name(name: &str, is_taken: &dyn Fn(&String) -> bool) -> String {
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    [name.to_string()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

/// Returns tuple field names for columns, made distinct from each other and from `change`.
pub(super) fn field_names(columns: &[Column]) -> Vec<String> {
    let mut fields = Vec::new();
    for column in columns {
        fields.push(free_name(&column.name, &|name| name == "change" || fields.contains(name)));
    }
    fields
}

/// Returns the tuple field names after `steps` are applied to rows of `width` columns.
pub(super) fn output_fields_after(width: usize, steps: &[Step]) -> Vec<String> {
    let width = steps.iter().fold(width, |width, step| match step {
        Step::Project(exprs) => exprs.len(),
        Step::Extend(more) => width + more.len(),
        Step::Windows(..) => width + 3, // Start, end and time.
        Step::Unnest(unnest) => width + unnest.width,
        Step::LookUp { join_type, width: more, .. } if join_type.has_right_columns() => {
            width + more
        }
        _ => width,
    });
    let mut fields = vec!["change".to_string()];
    match steps.last() {
        Some(Step::Format(columns, _)) => {
            fields.extend(columns.iter().map(|(name, _)| name.clone()))
        }
        _ => fields.extend((1..=width).map(|at| format!("column-{at}"))),
    }
    fields
}

impl PhysicalPlanner<'_> {
    pub(super) fn parallelism(&self) -> u16 {
        if self.is_single { 1 } else { self.insert.settings.parallelism.unwrap_or(PARALLELISM) }
    }

    /// Whether any table uses a Flink connector, rather than a topic of a scenario.
    pub(super) fn is_script(&self) -> bool {
        self.tables.iter().any(|table| table.description.connector != TableConnector::Scenario)
    }

    /// Returns `name`, with a numeric suffix if a component or table already has it.
    pub(super) fn unique_name(&self, name: &str) -> String {
        free_name(name, &|name| {
            self.fields.contains_key(name)
                || self.job.inserts.iter().any(|insert| insert.sink == *name)
                || self.tables.iter().any(|table| table.name == *name)
        })
    }

    /// Adds a bolt that runs `operator`, whose rows have these `columns`, and then `steps`. Returns
    /// its name.
    pub(super) fn add_bolt(
        &mut self,
        name: &str,
        operator: OperatorDefinition,
        inputs: &[BoltInput<'_>],
        columns: &[Column],
        steps: &[Step],
    ) -> String {
        let name = self.unique_name(name);
        self.assign_expiring_state(&name);
        let fields = output_fields_after(columns.len(), steps);
        let subscriptions = self.subscriptions(inputs);
        let definition = BoltDefinition {
            operator,
            sides: subscriptions.iter().map(|subscription| subscription.side).collect(),
            types: columns.iter().map(|column| column.ty).collect(),
            steps: steps.to_vec(),
        };
        let is_script = self.is_script();
        let is_keyed = inputs.iter().any(|input| !input.keys.is_empty());
        // Changes without a key stay in order only in a single task. A script's rows also get one
        // task, because Flink chains such steps to their source.
        let needs_one_task = !is_keyed && (inputs[0].stream.changes.has_updates || is_script);
        let tasks = if needs_one_task { 1 } else { self.parallelism() };
        let component = self.topology.bolt(&name, definition.into_bolt(&fields), tasks);
        for Subscription { emitter, keys, .. } in subscriptions {
            if self.untimed.contains(&emitter) {
                component.without_watermarks_from(&emitter);
            }
            let emitter_fields = &self.fields[&emitter];
            let keys: Vec<&str> = keys.iter().map(|at| emitter_fields[at + 1].as_str()).collect();
            match keys[..] {
                [] if needs_one_task || is_script => component.global(&emitter, DEFAULT_STREAM),
                [] => component.shuffle(&emitter),
                _ => component.fields(&emitter, &keys),
            };
        }
        self.fields.insert(name.clone(), fields);
        name
    }

    /// Returns a subscription for each emitter of each input. A bolt can subscribe to an emitter
    /// only once, so a second use goes through a relay bolt.
    fn subscriptions<'k>(&mut self, inputs: &[BoltInput<'k>]) -> Vec<Subscription<'k>> {
        let mut subscriptions: Vec<Subscription<'k>> = Vec::new();
        for (side, input) in inputs.iter().enumerate() {
            for emitter in &input.stream.emitters {
                let is_used = subscriptions.iter().any(|other| other.emitter == *emitter);
                let emitter = if is_used { self.add_relay(emitter) } else { emitter.clone() };
                subscriptions.push(Subscription { side, emitter, keys: input.keys });
            }
        }
        subscriptions
    }

    /// Adds a bolt that emits the tuples of a component again, and returns its name.
    pub(super) fn add_relay(&mut self, from: &str) -> String {
        let width = self.fields[from].len() - 1;
        let stream =
            Stream::new(from.into(), ChangelogTraits::inserts(width).with_updates(true), &[]);
        let untyped = vec![Column::new("", SqlType::Null); width];
        self.add_bolt("again", PassThrough.into(), &[stream.by(&[])], &untyped, &[])
    }
}
