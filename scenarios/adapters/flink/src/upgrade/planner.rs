//! Derives the operators that Flink's planner would create from our plan.
//!
//! Flink prunes the columns that nothing reads, and merges the filters and projections between two
//! operators into one `Calc`. It omits the `Calc` where the next operator can read the rows as they
//! are.
//!
//! Planning works from the sources up. A `Flow` is the result so far, including the filters and
//! projections that are still waiting to become a `Calc`. The meaning of a field is the expression
//! that computes it, in terms of the source columns.

use std::collections::BTreeSet;

use stormglass_api::topology::Topology;
use stormglass_api::value::Value;
use stormglass_flink_rules::options::{OptionValue, table};
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, ColumnOrigin, TableConnector};
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::state::SqlCell;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::UpsertMaterialize;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::physical::facts::TracedOperator;
use stormglass_sql_plan::physical::state_fields::StateField;
use stormglass_sql_plan::physical::trace;
use stormglass_sql_plan::relation::upsert_keys::{ColumnSet, UpsertKeys, columns_read, projection};
use stormglass_sql_plan::relation::{Operator, Relation, count_scans};
use stormglass_sql_syntax::OnConflict;

use super::graph::OperatorKind::*;
use super::graph::{
    BoltLayout, FlinkOperator, NamedState, OperatorKind, SinkLayout, StateShape, assign_ids,
    options,
};

mod stateful;

/// The rows of a relation, as the output of operators and a `Calc` that is not placed yet.
#[derive(Clone, Debug, Default)]
struct Flow {
    /// Indices of the operators in the graph. A union has several.
    from: Vec<usize>,
    /// Number of fields that these operators emit.
    width: usize,
    /// Per column of the relation: the field that it copies, unless it is computed or pruned.
    copies: Vec<Option<usize>>,
    columns: Vec<StateField>,
    filters: BTreeSet<String>,
    has_updates: bool,
    /// The windows that an aggregate will assign by itself.
    window: Option<PendingWindow>,
}

#[derive(Clone, Debug)]
struct PendingWindow {
    /// The field of the time, unless it is computed.
    time: Option<usize>,
    shape: StateShape,
    /// Only sessions have one, which names their gap.
    rule: Option<String>,
    /// The bolt that stores the rows of open windows, if one does.
    layout: BoltLayout,
}

impl Flow {
    fn fields(&self, columns: &[usize]) -> Vec<StateField> {
        columns.iter().map(|at| self.columns[*at].clone()).collect()
    }

    /// Makes these columns the fields that the operators emit.
    fn set_fields(&mut self, columns: &[usize]) {
        let field = |at| columns.iter().position(|other| *other == at);
        (self.copies, self.width) = ((0..self.columns.len()).map(field).collect(), columns.len());
    }

    /// Returns the emitted field that an expression copies unchanged, if any.
    fn copy(&self, expression: &Expression) -> Option<usize> {
        match &expression.node {
            // Flink needs no cast to a longer `VARCHAR`.
            Node::Call(Operation::Cast { .. }, args) => match (args[0].ty, expression.ty) {
                (SqlType::Varchar(from), SqlType::Varchar(to)) if from <= to => self.copy(&args[0]),
                _ => None,
            },
            _ => self.copies[expression.as_column()?],
        }
    }

    /// Appends the further columns of a relation, which mean nothing but their names.
    fn append(&mut self, relation: &Relation) {
        let added = relation.columns[self.columns.len()..].iter();
        self.columns.extend(added.map(|column| StateField::new(&column.name, column.ty)));
        self.copies.resize(relation.width(), None);
    }
}

fn operator(kind: OperatorKind) -> FlinkOperator {
    FlinkOperator { kind, is_recorded: true, ..FlinkOperator::default() }
}

fn state(name: &'static str, kind: &'static str, fields: Vec<StateField>) -> NamedState {
    NamedState { name, kind, fields }
}

/// Returns the columns of an input that are needed later or are among `more`.
fn needed_of(
    input: &Relation,
    later: &ColumnSet,
    more: impl IntoIterator<Item = usize>,
) -> ColumnSet {
    later.iter().copied().chain(more).filter(|at| *at < input.width()).collect()
}

fn number(text: Option<&str>) -> Option<u32> {
    text?.parse().ok().filter(|number| *number > 0)
}

struct GraphPlanner<'a> {
    job: &'a Job,
    /// The job whose names of tables and columns are used in meanings.
    old: &'a Job,
    topology: &'a Topology,
    insert: &'a Insert,
    /// The clause that is being planned, or else its insert.
    location: std::ops::Range<usize>,
    /// The operators of the insert that have not been visited.
    traced: Vec<TracedOperator>,
    graph: Vec<FlinkOperator>,
}

/// Returns Flink's operators for a job, inputs first.
pub(super) fn plan(job: &Job, topology: &Topology, old: &Job) -> Vec<FlinkOperator> {
    let mut graph = Vec::new();
    for (insert, (traced, materializer)) in job.inserts.iter().zip(trace(job)) {
        let location = insert.location.clone();
        let mut planner = GraphPlanner { job, old, topology, insert, location, traced, graph };
        planner.plan_insert(materializer);
        graph = planner.graph;
    }
    assign_ids(&mut graph);
    graph
}

impl GraphPlanner<'_> {
    /// Adds an operator that reads `flow`, derives its parallelism and chaining, and makes it the
    /// flow's output. Reuses an equal operator if the graph has one.
    fn add(&mut self, flow: &mut Flow, mut new: FlinkOperator) {
        let options = options(&self.job.settings);
        let number = |key| options.value(key).positive_number().map(|number| number as u32);
        let default = number(table::TABLE_PARALLELISM).or(number(table::PARALLELISM)).unwrap_or(1);
        let chains = *options.value(table::CHAINING) != OptionValue::Flag(false);
        // The only input, if it is connected without a shuffle.
        let forward_input = match flow.from[..] {
            [input]
                if new.key.is_none() || self.graph[input].kind == StreamRecordTimestampInserter =>
            {
                Some(&self.graph[input])
            }
            _ => None,
        };
        new.max_parallelism = number(table::MAX_PARALLELISM);
        // An empty key sends all rows to a single task.
        if new.key.as_ref().is_some_and(Vec::is_empty) {
            (new.parallelism, new.max_parallelism) = (1, Some(1));
        } else if new.parallelism == 0 {
            // The parallelism of a source is not inherited.
            let inherited = forward_input.filter(|input| !input.inputs.is_empty());
            new.parallelism = inherited.map_or(default, |input| input.parallelism);
        }
        new.is_chained =
            forward_input.is_some_and(|input| input.parallelism == new.parallelism) && chains;
        new.reads_updates = flow.has_updates;
        new.inputs = std::mem::take(&mut flow.from);
        let table = new.table.map(|at| &self.job.tables[at].description.location);
        new.location = table.unwrap_or(&self.location).clone();
        let equal = self.graph.iter().position(|other| {
            other.is_like(&new) && other.table == new.table && other.inputs == new.inputs
        });
        flow.from = vec![equal.unwrap_or(self.graph.len())];
        match equal {
            Some(at) => self.graph[at].bolts.extend(new.bolts),
            None => self.graph.push(new),
        }
    }

    /// Adds a `Calc`. That of a union moves into its branches.
    fn add_calc(&mut self, flow: &mut Flow, projection: Vec<StateField>) {
        let rules = std::mem::take(&mut flow.filters);
        let calc = FlinkOperator { rules, projection, ..operator(Calc) };
        for from in &mut flow.from {
            if self.graph[*from].kind == Calc {
                self.graph[*from].rules.extend(calc.rules.clone());
                continue;
            }
            let mut branch =
                Flow { from: vec![*from], has_updates: flow.has_updates, ..Flow::default() };
            self.add(&mut branch, calc.clone());
            *from = branch.from[0];
        }
    }

    /// Makes a flow emit just these columns, and returns them.
    fn project(&mut self, flow: &mut Flow, columns: &ColumnSet) -> Vec<usize> {
        let columns = Vec::from_iter(columns.clone());
        let is_copy = columns.iter().map(|at| flow.copies[*at]).eq((0..flow.width).map(Some));
        if !is_copy || !flow.filters.is_empty() {
            self.add_calc(flow, flow.fields(&columns));
        }
        flow.set_fields(&columns);
        columns
    }

    /// Plans the query of an insert and the operators of its sink. `materializer` names our bolt
    /// for Flink's `SinkMaterializer`, if there is one.
    fn plan_insert(&mut self, materializer: Option<String>) {
        let Insert { relation: query, target, settings, on_conflict, .. } = self.insert;
        let all_columns = (0..query.width()).collect();
        let mut flow = self.plan(query, &all_columns, false);
        let stored = self.project(&mut flow, &all_columns);
        let mut sink = SinkLayout {
            name: self.insert.sink.clone(),
            row: flow.fields(&stored),
            has_updates: flow.has_updates,
            ..SinkLayout::default()
        };
        let Some(table) = target.map(|at| &self.job.tables[at]) else {
            self.add(&mut flow, operator(Sink));
            return self.graph[flow.from[0]].sinks.push(sink);
        };
        let description = &table.description;
        let of_sink = |kind| FlinkOperator { table: *target, ..operator(kind) };
        if self.insert.constraints(description).is_some() {
            self.add(&mut flow, of_sink(ConstraintEnforcer));
        }
        // With 0, `add` derives the parallelism.
        let parallelism = number(description.option("sink.parallelism")).unwrap_or(0);
        let written = table.written_columns();
        let key = table.key.iter().filter_map(|at| written.iter().position(|other| other == at));
        let key: Vec<usize> = key.collect();
        // Without ON CONFLICT, Flink also materializes inserts, for which our plan needs no bolt.
        let unique_keys = UpsertKeys { tables: &self.job.tables, is_lenient: true }.of(query);
        let can_conflict = description.accepts == ChangelogMode::Upsert
            && on_conflict.is_none()
            && settings.upsert_materialize != UpsertMaterialize::None
            && !unique_keys.iter().any(|unique| unique.iter().all(|at| key.contains(at)));
        if let Some(bolt) = materializer.or(can_conflict.then(String::new)) {
            let waits = matches!(on_conflict, Some(OnConflict::Nothing | OnConflict::Error));
            if waits {
                self.add(&mut flow, of_sink(WatermarkTimestampAssigner));
            }
            let mut new = self.keyed(SinkMaterializer, &bolt, &flow, &stored, &key);
            let name = if waits { "buffer" } else { "values" };
            new.states = vec![state(name, "list", flow.fields(&stored))];
            self.add(&mut flow, FlinkOperator { parallelism, table: *target, ..new });
        }
        use TableConnector::*;
        let is_recorded = matches!(description.connector, Kafka | UpsertKafka | Print | Blackhole);
        // Each operator, and the name of its state.
        let operators: &[(OperatorKind, &str)] = match description.connector {
            Kafka | UpsertKafka | TableFormat => {
                &[(Writer, "writer_raw_states"), (Committer, "streaming_committer_raw_states")]
            }
            Filesystem if description.option("sink.partition-commit.policy.kind").is_some() => &[
                (StreamingFileWriter, "bucket-states"),
                (PartitionCommitter, "pending-partitions"),
                (Writer, ""),
            ],
            Filesystem => &[(StreamingFileWriter, "bucket-states"), (Writer, "")],
            Jdbc | Print => &[(Sink, "")],
            _ => &[(Writer, "")],
        };
        if operators[0].0 == Writer
            && query.columns.iter().any(|column| column.role == Role::Rowtime)
        {
            self.add(&mut flow, of_sink(StreamRecordTimestampInserter));
        }
        for (at, (kind, state_name)) in operators.iter().enumerate() {
            let is_single = description.connector == Filesystem && at > 0;
            let parallelism = if is_single { 1 } else { parallelism };
            let states =
                Vec::from_iter((!state_name.is_empty()).then(|| state(state_name, "list", vec![])));
            let new = FlinkOperator { states, parallelism, is_recorded, ..of_sink(*kind) };
            self.add(&mut flow, new);
        }
        sink.place = (description.connector != Blackhole).then(|| description.place.clone());
        sink.names = written.iter().map(|at| description.columns[*at].name.clone()).collect();
        if description.accepts == ChangelogMode::Upsert {
            sink.key = key;
            sink.key_format = description.option("key.format").unwrap_or_default().to_lowercase();
        }
        self.graph[flow.from[0]].sinks.push(sink);
    }

    /// Returns an operator without states yet, whose input is grouped by the columns `key`.
    fn keyed(
        &self,
        kind: OperatorKind,
        bolt: &str,
        input: &Flow,
        stored: &[usize],
        key: &[usize],
    ) -> FlinkOperator {
        let stored_key: Vec<usize> = key.iter().copied().filter(|at| stored.contains(at)).collect();
        let layout = BoltLayout {
            name: bolt.into(),
            key: key.iter().map(|at| stored_key.iter().position(|other| other == at)).collect(),
            rows: vec![(input.columns.clone(), stored.to_vec())],
            ttl: self.insert.settings.state_ttl,
            ..BoltLayout::default()
        };
        let key = Some(input.fields(&stored_key));
        FlinkOperator { kind, key, bolts: vec![layout], ..FlinkOperator::default() }
    }

    /// Removes and returns the operator of our physical plan that computes a relation.
    fn take_traced(&mut self, relation: &Relation) -> Option<TracedOperator> {
        let at = self.traced.iter().position(|stage| stage.relation == *relation)?;
        Some(self.traced.remove(at))
    }

    /// Whether a bolt declares this kind of state.
    fn has_cell(&self, bolt: &str, wanted: SqlCell) -> bool {
        let cells = self.topology.find(bolt).into_iter().flat_map(|bolt| bolt.cells.iter());
        cells.filter_map(SqlCell::of).any(|cell| cell == wanted)
    }

    /// Plans the `needed` columns of a relation. A window aggregate follows if `is_aggregated`.
    fn plan(&mut self, relation: &Relation, needed: &ColumnSet, is_aggregated: bool) -> Flow {
        let clause = relation.operator.location().unwrap_or(&self.location).clone();
        let outer = std::mem::replace(&mut self.location, clause);
        let flow = self.plan_clause(relation, needed, is_aggregated);
        self.location = outer;
        flow
    }

    fn plan_clause(
        &mut self,
        relation: &Relation,
        needed: &ColumnSet,
        is_aggregated: bool,
    ) -> Flow {
        if let Some(row) = projection(relation) {
            let (input, read) =
                (&relation.inputs[0], needed.iter().map(|at| columns_read(&row[*at])));
            let flow = self.plan(input, &read.flatten().collect(), is_aggregated);
            let copies = row.iter().map(|expr| flow.copy(expr)).collect();
            let columns = row.iter().map(|expr| StateField::of(expr, &flow.columns)).collect();
            return Flow { copies, columns, ..flow };
        }
        let traced = self.take_traced(relation);
        let bolt = traced.as_ref().map_or("", |stage| &stage.component);
        let mut flow = match &relation.operator {
            Operator::Table(at) => self.plan_source(*at, needed, traced.as_ref()),
            Operator::Values(_) => {
                let mut flow = Flow::default();
                flow.append(relation);
                flow.set_fields(&Vec::from_iter(needed.clone()));
                self.add(&mut flow, FlinkOperator { kind: Values, ..FlinkOperator::default() });
                flow
            }
            Operator::Step(Step::Filter(condition)) => {
                let read = needed_of(relation, needed, columns_read(condition));
                let mut flow = self.plan(&relation.inputs[0], &read, is_aggregated);
                let parts = condition.clone().conjuncts();
                flow.filters
                    .extend(parts.iter().map(|part| StateField::of(part, &flow.columns).meaning));
                self.push_into_normalizer(&mut flow, condition);
                flow
            }
            Operator::Union => {
                let mut merged = Flow::default();
                let mut meanings = vec![BTreeSet::new(); relation.width()];
                for input in &relation.inputs {
                    let mut flow = self.plan(input, needed, false);
                    self.project(&mut flow, needed);
                    for (at, column) in flow.columns.iter_mut().enumerate() {
                        meanings[at].insert(column.meaning.clone());
                        column.meaning = Vec::from_iter(meanings[at].clone()).join(" | ");
                        column.is_not_null &=
                            merged.columns.get(at).is_none_or(|field| field.is_not_null);
                    }
                    merged = Flow { from: [merged.from, flow.from].concat(), ..flow };
                }
                merged
            }
            Operator::Step(Step::Windows(time, _)) | Operator::Sessions { time, .. } => {
                self.plan_windows(relation, *time, bolt, needed, is_aggregated)
            }
            Operator::Group { .. } => self.plan_group(relation, needed, traced.as_ref()),
            Operator::Join { .. } => self.plan_join(relation, needed, bolt),
            Operator::Rank { .. } => self.plan_rank(relation, needed, bolt),
            Operator::Over { .. } => self.plan_over(relation, needed, bolt),
            Operator::Match(..) | Operator::Sort(_) => self.plan_ordered(relation, bolt),
            _ => self.plan_stateless(relation, needed),
        };
        flow.has_updates = traced.map_or(flow.has_updates, |stage| stage.changes.has_updates);
        flow
    }

    /// Moves the filters of a flow into the `ChangelogNormalize` before it, unless that is shared.
    fn push_into_normalizer(&mut self, flow: &mut Flow, condition: &Expression) {
        let [from] = flow.from[..] else { return };
        let FlinkOperator { kind: ChangelogNormalize, table: Some(table), rules, .. } =
            &mut self.graph[from]
        else {
            return;
        };
        let scans = self.job.inserts.iter().map(|insert| count_scans(&insert.relation, *table));
        if scans.sum::<usize>() == 1 && condition.is_deterministic() {
            rules.append(&mut flow.filters);
        }
    }

    /// Plans an operator that appends columns.
    fn plan_stateless(&mut self, relation: &Relation, needed: &ColumnSet) -> Flow {
        let input = &relation.inputs[0];
        let (kind, read): (_, ColumnSet) = match &relation.operator {
            Operator::LookupJoin { on, .. } => {
                (Some(LookupJoin), on.iter().flat_map(columns_read).collect())
            }
            Operator::CurrentWatermark => (None, ColumnSet::new()),
            _ => (Some(Correlate), (0..input.width()).collect()),
        };
        let input_columns = needed_of(input, needed, read.clone());
        let mut flow = self.plan(input, &input_columns, false);
        let Some(kind) = kind else {
            flow.append(relation);
            return flow;
        };
        self.project(&mut flow, &input_columns);
        if let Some(Operator::Table(at)) = relation.inputs.get(1).map(|input| &input.operator) {
            flow.columns.extend(self.columns_of(&self.job.tables[*at]));
        }
        flow.append(relation);
        let fields = Vec::from_iter(needed_of(relation, needed, read));
        flow.set_fields(&fields);
        let projection = flow.fields(&fields);
        self.add(&mut flow, FlinkOperator { kind, projection, ..FlinkOperator::default() });
        flow
    }

    /// Describes the columns of a table by the names that the old job has for the same values.
    fn columns_of(&self, table: &Table) -> Vec<StateField> {
        let description = &table.description;
        let old_tables = self.old.tables.iter().map(|table| &table.description);
        let same_place = old_tables.filter(|other| other.place == description.place);
        let old =
            same_place.min_by_key(|other| other.name != description.name).unwrap_or(description);
        let is_by_position = matches!(table.format_name, Some("csv" | "raw"));
        let mut columns = Vec::new();
        for (index, column) in description.columns.iter().enumerate() {
            let position = description.columns[..index]
                .iter()
                .filter(|other| other.origin == column.origin)
                .count();
            let old_column =
                old.columns.iter().filter(|other| other.origin == column.origin).nth(position);
            let name = &old_column.filter(|_| is_by_position).unwrap_or(column).name;
            let field = StateField::new(format!("{}.{name}", old.declared_name), column.ty);
            columns.push(field.not_null(column.is_not_null));
        }
        for (index, computed) in table.computed.iter().enumerate() {
            if let Some(computed) =
                computed.as_ref().filter(|expr| expr.as_literal() != Some(&Value::Null))
            {
                columns[index] = StateField::of(computed, &columns);
            }
        }
        columns
    }

    /// Plans a source, with the watermark, mini-batch and changelog operators that follow it.
    fn plan_source(
        &mut self,
        table_index: usize,
        needed: &ColumnSet,
        traced: Option<&TracedOperator>,
    ) -> Flow {
        use TableConnector::*;
        let table = &self.job.tables[table_index];
        let (description, connector) = (&table.description, table.description.connector);
        let normalizer = traced.filter(|stage| self.has_cell(&stage.component, SqlCell::Row));
        let mut needed = needed.clone();
        needed.extend(table.key.iter().filter(|_| normalizer.is_some()));
        let with_inputs = |columns: &ColumnSet| -> ColumnSet {
            let computed = columns.iter().filter_map(|at| table.computed[*at].as_ref());
            computed.flat_map(columns_read).chain(columns.clone()).collect()
        };
        let normalized = with_inputs(&needed);
        needed.extend(description.watermark.map(|(time, _)| time));
        let read = with_inputs(&needed);
        let takes_projection = matches!(connector, Filesystem | Jdbc | TableFormat);
        let origin = |at: &usize| &description.columns[*at].origin;
        let is_emitted = |at: &usize| match origin(at) {
            ColumnOrigin::Computed => false,
            _ => !takes_projection || read.contains(at),
        };
        let mut fields: Vec<usize> = (0..table.columns.len()).filter(is_emitted).collect();
        fields.sort_by_key(|at| *origin(at) != ColumnOrigin::Physical);
        let mut flow = Flow { columns: self.columns_of(table), ..Flow::default() };
        flow.set_fields(&fields);
        // A `Calc` casts metadata to its declared type.
        for at in fields.iter().filter(|at| *origin(at) != ColumnOrigin::Physical) {
            flow.copies[*at] = None;
        }
        let watermark = |(time, delay): (usize, i64)| {
            format!("WATERMARK {} - {delay} ms", flow.columns[time].meaning)
        };
        let source = FlinkOperator {
            rules: table.watermark.map(watermark).into_iter().collect(),
            table: Some(table_index),
            parallelism: number(description.option("scan.parallelism")).unwrap_or(0),
            states: vec![state("SourceReaderState", "list", Vec::new())],
            is_recorded: matches!(connector, Kafka | UpsertKafka),
            ..operator(Source)
        };
        self.add(&mut flow, source);
        if description.watermark.is_some()
            && matches!(connector, Filesystem | Jdbc | Cdc | Generator)
        {
            fields = self.project(&mut flow, &needed);
            self.add(&mut flow, operator(WatermarkAssigner));
        }
        if self.insert.settings.mini_batch().is_some() {
            self.add(&mut flow, operator(MiniBatchAssigner));
        }
        // The versions of a temporal join, which are not traced, need no old rows either.
        let omits_before = normalizer.is_some() || traced.is_none_or(|stage| stage.omits_before);
        if table.mode == ChangelogMode::All && omits_before {
            self.add(&mut flow, operator(DropUpdateBefore));
        }
        if let Some(traced) = normalizer {
            fields.retain(|at| normalized.contains(at));
            let stored = self.project(&mut flow, &fields.into_iter().collect());
            let mut new =
                self.keyed(ChangelogNormalize, &traced.component, &flow, &stored, &table.key);
            new.states = vec![state("deduplicate-state", "value", flow.fields(&stored))];
            self.add(&mut flow, FlinkOperator { table: Some(table_index), ..new });
        }
        flow
    }
}
