//! From relations to topologies: which bolt does the work of an operator, and how its inputs are
//! grouped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_engine::api::time::WatermarkStrategy;
use stormglass_engine::api::value::Value;
use stormglass_sim::settings::Mistake;
use stormglass_sim::time::Span;

use crate::aggregate::{Accumulators, Aggregate, Call};
use crate::catalog::{Mode, Table};
use crate::expression::{Expression, Node, Operation};
use crate::operators::deduplicate::{First, Latest};
use crate::operators::group::Grouping;
use crate::operators::interval_join::IntervalJoin;
use crate::operators::join::{Matching, RegularJoin, SemiJoin, WindowJoin};
use crate::operators::match_recognize::Measuring;
use crate::operators::over::{OverTime, OverValue};
use crate::operators::rank::{Ranking, Top};
use crate::operators::sorted::{Sessions, Sorting};
use crate::operators::temporal_join::VersionedJoin;
use crate::operators::{Pass, SqlBolt, Work};
use crate::oracle::{WholeQuery, constant};
use crate::recognition::Recognition;
use crate::records::TableSpout;
use crate::relation::{
    AsOf, Changes, Column, Frame, JoinType, Operator, Order, Relation, Role, Step, Trend,
    after_steps, equality, of_window,
};
use crate::syntax::Place;
use crate::types::{Arithmetic, SqlType};

/// Name of the sink.
const SINK: &str = "publish";
/// Tasks of a bolt that has keys.
const TASKS: u16 = 2;

/// The mistake of an operator that needs event time behind one that gives it up, and the remedy.
const UNTIMELY: &str = "has no event time after a ranking or a join without a limit of time";
const IN_TIME: &str = "join by an interval, in windows, or with FOR SYSTEM_TIME AS OF";

/// What an operator gives to the next one.
#[derive(Clone, Debug)]
struct Stream {
    /// The components that emit it.
    from: Vec<String>,
    /// By how much its rows can be older than the watermark.
    delay: i64,
    changes: Changes,
}

/// Builds the topology of a query.
pub(crate) struct Builder<'a> {
    tables: &'a [Table],
    topology: TopologyBuilder,
    /// The fields of each component.
    fields: BTreeMap<String, Vec<String>>,
    spouts: BTreeSet<usize>,
    /// By table: whether the query reads it once.
    once: Vec<bool>,
    /// Whether the results depend on which of two rows came first.
    ordered: bool,
    /// The operators that can meet late rows, each with the name of its bolt.
    timed: Vec<(Relation, String)>,
}

/// The topology that gives the rows of a relation to a sink.
pub(crate) fn topology(
    name: &str,
    tables: &[Table],
    relation: &Relation,
) -> Result<TopologyBuilder, Mistake> {
    let mut builder = Builder {
        tables,
        topology: TopologyBuilder::new(name),
        fields: BTreeMap::new(),
        spouts: BTreeSet::new(),
        once: (0..tables.len()).map(|at| uses(relation, at) == 1).collect(),
        ordered: false,
        timed: Vec::new(),
    };
    let shown = field_names(&relation.columns).into_iter().zip(&relation.columns);
    let shown = shown.map(|(name, column)| (name, column.ty)).collect();
    let shown = relation.clone().step(Step::Present(shown), relation.columns.clone());
    let stream = builder.place(&shown, Vec::new())?;
    let sink = builder.topology.sink(SINK, 1);
    for from in &stream.from {
        sink.shuffle(from);
    }
    // With event time, only the comparison with the whole input knows which rows were dropped.
    if !stream.changes.updates && !builder.ordered && builder.timed.is_empty() {
        builder.topology.commutative_outputs();
    }
    let whole = WholeQuery { tables: tables.into(), relation: shown, timed: builder.timed };
    builder.topology.whole_input(Arc::new(whole));
    Ok(builder.topology)
}

/// Names for columns as the fields of a tuple: they differ from each other and from `change`.
fn field_names(columns: &[Column]) -> Vec<String> {
    let mut all = Vec::new();
    for column in columns {
        let numbered = (2..).map(|number| format!("{}-{number}", column.name));
        let mut names = [column.name.clone()].into_iter().chain(numbered);
        all.extend(names.find(|name| name != "change" && !all.contains(name)));
    }
    all
}

fn mistake<T>(place: &Place, message: &str, help: &str) -> Result<T, Mistake> {
    Err(Mistake::new(place.clone(), message, help))
}

/// The columns of a window's start and end among these.
fn window(columns: &[Column], among: &[usize]) -> Option<usize> {
    let has = |role| among.iter().copied().find(|at| columns[*at].role == role);
    has(Role::WindowStart).and(has(Role::WindowEnd))
}

/// The names of the fields of a tuple after some steps.
fn fields(width: usize, steps: &[Step]) -> Vec<String> {
    let width = steps.iter().fold(width, |width, step| match step {
        Step::Project(all) => all.len(),
        Step::Extend(more) => width + more.len(),
        Step::Windows(..) => width + 3,
        Step::LookUp { how: JoinType::Both(_), width: more, .. } => width + more,
        _ => width,
    });
    let mut fields = vec!["change".to_string()];
    match steps.last() {
        Some(Step::Present(all)) => fields.extend(all.iter().map(|(name, _)| name.clone())),
        _ => fields.extend((1..=width).map(|at| format!("column-{at}"))),
    }
    fields
}

/// How often a query reads a table.
fn uses(relation: &Relation, table: usize) -> usize {
    let own = usize::from(relation.operator == Operator::Table(table));
    own + relation.inputs.iter().map(|input| uses(input, table)).sum::<usize>()
}

impl Builder<'_> {
    /// A name that no component has.
    fn free(&self, name: &str) -> String {
        let taken = |name: &String| {
            self.fields.contains_key(name) || self.tables.iter().any(|table| table.name == *name)
        };
        let numbered = (2..).map(|number| format!("{name}-{number}"));
        let mut names = [name.to_string()].into_iter().chain(numbered);
        names.find(|name| !taken(name)).unwrap_or_default()
    }

    /// Adds a bolt that does some work and then these steps. Each input comes with the columns by
    /// which it is grouped.
    fn bolt<W: Work>(
        &mut self,
        name: &str,
        work: W,
        inputs: &[(&Stream, &[usize])],
        (columns, steps): (&[Column], Vec<Step>),
    ) -> String {
        let own = self.free(name);
        let fields = fields(columns.len(), &steps);
        let mut sides = Vec::new();
        let mut from = Vec::new();
        for (side, (stream, keys)) in inputs.iter().enumerate() {
            for emitter in &stream.from {
                // A bolt can read each stream once.
                let emitter = match from.iter().any(|(other, _)| other == emitter) {
                    true => self.again(emitter),
                    false => emitter.clone(),
                };
                from.push((emitter, *keys));
                sides.push(side);
            }
        }
        let delay = inputs.iter().map(|(stream, _)| stream.delay).max().unwrap_or(0);
        let bolt = SqlBolt {
            work,
            sides: sides.into(),
            delay,
            steps: steps.into(),
            fields: fields.clone().into(),
        };
        let is_keyed = inputs.iter().any(|(_, keys)| !keys.is_empty());
        // The order of changes must not get lost between tasks.
        let tasks = if is_keyed || !inputs[0].0.changes.updates { TASKS } else { 1 };
        let component = self.topology.bolt(&own, bolt, tasks);
        for (emitter, keys) in from {
            let of = &self.fields[&emitter];
            let keys: Vec<&str> = keys.iter().map(|at| of[at + 1].as_str()).collect();
            if keys.is_empty() {
                component.shuffle(&emitter);
            } else {
                component.fields(&emitter, &keys);
            }
        }
        self.fields.insert(own.clone(), fields);
        own
    }

    /// The same tuples as those of a component, from another one.
    fn again(&mut self, from: &str) -> String {
        let width = self.fields[from].len() - 1;
        let changes = Changes::unknown(width, true, true);
        let stream = Stream { from: vec![from.to_string()], delay: 0, changes };
        let columns = vec![Column::new("", SqlType::Null); width];
        self.bolt("again", Pass, &[(&stream, &[])], (&columns, Vec::new()))
    }

    /// The spout of a table, which does these steps if it is read for the first time.
    fn spout(&mut self, at: usize, steps: Vec<Step>) -> String {
        let table = &self.tables[at];
        if self.spouts.insert(at) {
            let mut fields = fields(table.columns.len(), &steps);
            if steps.is_empty() {
                fields.splice(1.., field_names(&table.columns));
            }
            self.fields.insert(table.name.clone(), fields.clone());
            let (table, steps) = (Arc::new(table.clone()), steps.into());
            let spout = TableSpout { table, steps, fields: fields.into() };
            let table = &self.tables[at];
            let component = self.topology.spout(&table.name, spout, 2);
            if let Some((time, behind)) = table.watermark {
                // The engine subtracts a millisecond by itself.
                let disorder = Span::millis(behind.saturating_sub(1).max(0) as u64);
                let mut strategy = WatermarkStrategy::bounded(disorder);
                strategy.idle = table.idle;
                component.watermarks(&self.fields[&table.name][time + 1], strategy);
            }
            if let Some(topic) = &table.topic {
                component.reads(topic);
            }
        }
        table.name.clone()
    }

    /// The changes of a table as its records have them, after these steps.
    fn records(&mut self, at: usize, steps: Vec<Step>) -> Stream {
        let table = &self.tables[at];
        let mut changes = Changes::unknown(table.columns.len(), table.mode != Mode::Insert, true);
        changes.key = Some(table.key.clone()).filter(|key| !key.is_empty());
        let after = after_steps(changes.clone(), &steps);
        // What needs no state and no event time is done where records are read.
        let name = if steps.is_empty() || self.once[at] && table.watermark.is_none() {
            self.spout(at, steps)
        } else {
            let input = Stream { from: vec![self.spout(at, Vec::new())], delay: 0, changes };
            self.bolt("rows", Pass, &[(&input, &[])], (&table.columns, steps))
        };
        Stream { from: vec![name], delay: 0, changes: after }
    }

    /// The versions on the right side of a temporal join. Upserts come as they are: a deletion ends
    /// a version at its own time, not at that of the row which it deletes.
    fn versions(&mut self, relation: &Relation, steps: Vec<Step>) -> Result<Stream, Mistake> {
        match &relation.operator {
            Operator::Table(at) => Ok(self.records(*at, steps)),
            Operator::Step(step) => {
                self.versions(&relation.inputs[0], [vec![step.clone()], steps].concat())
            }
            _ => self.place(relation, steps),
        }
    }

    /// Adds what gives the rows of a relation, and does these steps to them.
    fn place(&mut self, relation: &Relation, steps: Vec<Step>) -> Result<Stream, Mistake> {
        let stream = self.place_operator(relation, steps)?;
        let is_untimed = matches!(
            relation.operator,
            Operator::Table(_) | Operator::Step(_) | Operator::Union | Operator::Match(_)
        );
        // A join with constant rows is a step in the bolt of its other input.
        let is_new = self.timed.iter().all(|(_, bolt)| *bolt != stream.from[0]);
        if !is_untimed && is_new && self.tables.iter().any(|table| table.watermark.is_some()) {
            self.timed.push((relation.clone(), stream.from[0].clone()));
        }
        Ok(stream)
    }

    fn place_operator(&mut self, relation: &Relation, steps: Vec<Step>) -> Result<Stream, Mistake> {
        let width = relation.width();
        let unknown = |updates| Changes::unknown(width, updates, true);
        let (name, delay, changes) = match &relation.operator {
            Operator::Step(step) => {
                let steps = [step.clone()].into_iter().chain(steps).collect();
                return self.place(&relation.inputs[0], steps);
            }
            Operator::Union => {
                let mut all = Stream { from: Vec::new(), delay: 0, changes: unknown(false) };
                for input in &relation.inputs {
                    let stream = self.place(input, steps.clone())?;
                    for emitter in stream.from {
                        let is_known = all.from.contains(&emitter);
                        all.from.push(if is_known { self.again(&emitter) } else { emitter });
                    }
                    all.delay = all.delay.max(stream.delay);
                    all.changes.updates |= stream.changes.updates;
                    all.changes.timely &= stream.changes.timely;
                }
                all.changes = after_steps(all.changes, &steps);
                return Ok(all);
            }
            Operator::Values(_) => {
                let help = "join them with a table";
                return mistake(&(0..0), "rows that are written down are no stream", help);
            }
            Operator::Table(at) if self.tables[*at].mode == Mode::Upsert => {
                let (input, key) = (self.records(*at, Vec::new()), self.tables[*at].key.clone());
                let output = (&relation.columns[..], steps.clone());
                let name = self.bolt("latest", Latest { time: None }, &[(&input, &key)], output);
                (name, 0, input.changes)
            }
            Operator::Table(at) => return Ok(self.records(*at, steps)),
            Operator::Group { keys, calls } => {
                let input = self.place(&relation.inputs[0], Vec::new())?;
                let is_windowed =
                    input.changes.timely && of_window(&relation.columns[..keys.len()]);
                let end = window(&relation.inputs[0].columns, keys).filter(|_| is_windowed);
                let retracts = input.changes.updates;
                self.ordered |= !calls.iter().all(Call::is_order_free);
                let trend = |call: &Call| match call.function {
                    _ if retracts => Trend::Unknown,
                    Aggregate::Count => Trend::Counts,
                    Aggregate::Maximum => Trend::Rises,
                    Aggregate::Minimum => Trend::Falls,
                    _ => Trend::Unknown,
                };
                let trends = vec![Trend::Constant; keys.len()];
                let changes = Changes {
                    updates: end.is_none() && (retracts || !calls.is_empty()),
                    deletes: end.is_none() && retracts,
                    timely: end.is_some(),
                    key: Some((0..keys.len()).collect()),
                    trends: trends.into_iter().chain(calls.iter().map(trend)).collect(),
                };
                let calls = Accumulators { calls: calls.clone().into(), retracts };
                let work = Grouping { keys: keys.clone(), calls, end };
                let output = (&relation.columns[..], steps.clone());
                (self.bolt("group", work, &[(&input, keys)], output), input.delay, changes)
            }
            Operator::Match(of) => {
                let (name, delay) = (self.recognize(of, relation, steps.clone())?, 0);
                (name, delay, unknown(false))
            }
            Operator::Join { how, on, as_of: None, .. }
                if let Some((stream, more)) = self.looked_up(relation, *how, on) =>
            {
                return self.place(stream, [more, steps].concat());
            }
            Operator::Join { how, on, as_of, place } => {
                return self.join(relation, (*how, on, as_of.as_ref(), place), &steps);
            }
            Operator::Over { partition, order, calls, frame, place } => {
                let input = self.place(&relation.inputs[0], Vec::new())?;
                let columns = &relation.inputs[0].columns;
                let retracts = input.changes.updates;
                self.ordered = true;
                let role = match order[..] {
                    [Order { column, descending: false, .. }] => columns[column].role,
                    _ => Role::Plain,
                };
                let calls = Accumulators { calls: calls.clone().into(), retracts };
                let output = (&relation.columns[..], steps.clone());
                let inputs = [(&input, &partition[..])];
                let timely = input.changes.timely;
                if (role == Role::Proctime || role == Role::Rowtime && timely) && !retracts {
                    let time = (role == Role::Rowtime).then(|| order[0].column);
                    if time.is_none() && matches!(frame, Frame { rows: false, before: Some(_) }) {
                        let help = "use ROWS BETWEEN, or event time";
                        return mistake(place, "RANGE BETWEEN needs event time", help);
                    }
                    let work = OverTime { time, calls, frame: *frame };
                    let changes = Changes::unknown(width, false, timely);
                    (self.bolt("over", work, &inputs, output), input.delay, changes)
                } else {
                    if order
                        .iter()
                        .any(|by| by.descending && columns[by.column].role == Role::Proctime)
                    {
                        let help = "sort ascending, or limit ROW_NUMBER in a query around";
                        return mistake(place, "OVER cannot go back in processing time", help);
                    }
                    if frame.before.is_some() {
                        let help = "sort by event time, or begin with UNBOUNDED PRECEDING";
                        return mistake(place, "this window needs an order by time", help);
                    }
                    let work = OverValue { order: order.clone(), calls, rows: frame.rows };
                    let changes = Changes::unknown(width, true, false);
                    (self.bolt("over", work, &inputs, output), input.delay, changes)
                }
            }
            Operator::Rank { partition, order, from, to, numbered } => {
                return self.rank(relation, (partition, order), (*from, *to, *numbered), steps);
            }
            Operator::Sort(order) => {
                let input = self.place(&relation.inputs[0], Vec::new())?;
                if input.changes.updates || !input.changes.timely {
                    let message = "rows that are updated or joined cannot be sorted by event time";
                    return mistake(&(0..0), message, "add LIMIT, or remove ORDER BY");
                }
                self.ordered = true;
                let key = [relation.inputs[0].width() - 1];
                let work = Sorting { order: order.clone() };
                let output = (&relation.columns[..], steps.clone());
                (self.bolt("sort", work, &[(&input, &key)], output), input.delay, unknown(false))
            }
            Operator::Sessions { partition, time, gap } => {
                let input = self.place(&relation.inputs[0], Vec::new())?;
                if !input.changes.timely {
                    return mistake(&(0..0), &format!("the input of SESSION {UNTIMELY}"), IN_TIME);
                }
                // Whether a session ends at the moment of the next row depends on the watermark.
                self.ordered = true;
                let work = Sessions { time: *time, gap: *gap };
                let output = (&relation.columns[..], steps.clone());
                let changes = unknown(input.changes.updates);
                (self.bolt("sessions", work, &[(&input, partition)], output), input.delay, changes)
            }
        };
        Ok(Stream { from: vec![name], delay, changes: after_steps(changes, &steps) })
    }

    /// The first rows in an order. One row by time is only kept, not ranked.
    fn rank(
        &mut self,
        relation: &Relation,
        (partition, order): (&[usize], &[Order]),
        (from, to, numbered): (i64, i64, bool),
        steps: Vec<Step>,
    ) -> Result<Stream, Mistake> {
        let below = &relation.inputs[0];
        let input = self.place(below, Vec::new())?;
        self.ordered = true;
        let inputs = [(&input, partition)];
        let (updates, delay) = (input.changes.updates, input.delay);
        let timely = input.changes.timely;
        let end = window(&below.columns, partition).filter(|_| !updates && timely);
        // No two rows are processed at the same time: nothing after it decides.
        let clock = order.iter().position(|by| below.columns[by.column].role == Role::Proctime);
        let order = &order[..clock.map_or(order.len(), |at| at + 1)];
        let newest_first = clock.is_some_and(|at| order[at].descending);
        let role = match order[..] {
            [Order { column, .. }] => below.columns[column].role,
            _ => Role::Plain,
        };
        // What is one of one has a number that is known.
        let number = vec![Expression::literal(1_i64, SqlType::BigInt)];
        let only: Vec<Step> = [Step::Extend(number)].into_iter().chain(steps.clone()).collect();
        let is_time = role == Role::Proctime || role == Role::Rowtime && timely;
        let is_first = (from, to) == (1, 1);
        // Only the key stays the same when another row takes the first place.
        let mut trends = vec![Trend::Unknown; relation.width()];
        partition.iter().for_each(|at| trends[*at] = Trend::Constant);
        let deletes = updates || !is_first;
        let changes = |updates, timely, key| Changes { updates, deletes, timely, key, trends };
        let (name, changes) = if is_first && is_time && !updates && end.is_none() {
            let time = (role == Role::Rowtime).then(|| order[0].column);
            let output = (&below.columns[..], only);
            let changes = changes(order[0].descending, timely, Some(partition.to_vec()));
            match order[0].descending {
                true => (self.bolt("latest", Latest { time }, &inputs, output), changes),
                false => (self.bolt("first", First { time }, &inputs, output), changes),
            }
        } else {
            let trend = |by: &Order| input.changes.trends.get(by.column).copied();
            let rises = |by: &Order| match trend(by) {
                Some(Trend::Constant) => true,
                Some(Trend::Counts | Trend::Rises) => by.descending,
                Some(Trend::Falls) => !by.descending,
                _ => false,
            };
            let falls_from_null = |by: &Order| {
                by.nulls_first && matches!(trend(by), Some(Trend::Rises | Trend::Falls))
            };
            let top = match &input.changes.key {
                _ if !updates => Top::New,
                Some(key)
                    if !input.changes.deletes
                        && partition
                            .iter()
                            .all(|at| key.contains(at) || is_constant(below, *at))
                        && !order.is_empty()
                        && order.iter().all(rises) =>
                {
                    match order.iter().any(falls_from_null) {
                        true => Top::Updated(key.clone()),
                        false => Top::Rising(key.clone()),
                    }
                }
                _ => Top::All,
            };
            let key = is_first.then(|| partition.to_vec());
            let (order, numbered) = (order.to_vec(), numbered || is_first);
            // A single row is not counted.
            let numbered = numbered && !(is_first && top == Top::All);
            let work = Ranking { order, newest_first, from, to, numbered, top, end };
            let output = (&relation.columns[..], steps.clone());
            (self.bolt("rank", work, &inputs, output), changes(end.is_none(), end.is_some(), key))
        };
        Ok(Stream { from: vec![name], delay, changes: after_steps(changes, &steps) })
    }

    /// If a side of a join never changes: the other one, and what joins its rows.
    fn looked_up<'r>(
        &self,
        relation: &'r Relation,
        how: JoinType,
        on: &[Expression],
    ) -> Option<(&'r Relation, Vec<Step>)> {
        let [left, right] = &relation.inputs[..] else { return None };
        let (a, b) = (left.width(), right.width());
        if !matches!(how, JoinType::Both([_, true]))
            && let Some(rows) = constant(right)
        {
            let on = Expression::all(on.to_vec());
            return Some((left, vec![Step::LookUp { rows: rows.into(), on, how, width: b }]));
        }
        let JoinType::Both([false, outer]) = how else { return None };
        let rows = constant(left)?;
        // The rows of the table come first there.
        let to = |at: usize| if at < a { at + b } else { at - a };
        let on = Expression::all(on.iter().map(|one| one.moved(&to)).collect());
        let how = JoinType::Both([outer, false]);
        let back = relation.columns.iter().enumerate();
        let back = back.map(|(at, of)| Expression::column(to(at), of.ty)).collect();
        let look_up = Step::LookUp { rows: rows.into(), on, how, width: a };
        Some((right, vec![look_up, Step::Project(back)]))
    }

    /// Adds the bolt that looks for a pattern, and the one that reads its measures.
    fn recognize(
        &mut self,
        of: &Arc<Recognition>,
        relation: &Relation,
        steps: Vec<Step>,
    ) -> Result<String, Mistake> {
        let below = &relation.inputs[0];
        let mut input = self.place(below, Vec::new())?;
        if input.changes.updates || input.delay > 0 {
            let help = "look for it in a table whose rows are not updated";
            return mistake(&(0..0), "this input of MATCH_RECOGNIZE changes later", help);
        }
        if !input.changes.timely {
            return mistake(&(0..0), &format!("the input of MATCH_RECOGNIZE {UNTIMELY}"), IN_TIME);
        }
        self.ordered = true;
        if input.from.len() > 1 {
            let name = self.bolt("rows", Pass, &[(&input, &[])], (&below.columns, Vec::new()));
            input.from = vec![name];
        }
        let fields = self.fields[&input.from[0]].clone();
        let name = self.free("match");
        let keys: Vec<&str> = of.keys().map(|at| fields[at].as_str()).collect();
        let bolt = self.topology.bolt(&name, of.bolt(&fields), TASKS);
        bolt.fields(&input.from[0], &keys);
        self.fields.insert(name.clone(), of.fields(&fields));
        let matches = Stream { from: vec![name], ..input };
        let work = Measuring { of: Arc::clone(of), width: below.width() };
        Ok(self.bolt("measures", work, &[(&matches, &[])], (&relation.columns, steps)))
    }

    /// Chooses how two sides are joined.
    fn join(
        &mut self,
        relation: &Relation,
        (how, on, as_of, place): (JoinType, &[Expression], Option<&AsOf>, &Place),
        steps: &[Step],
    ) -> Result<Stream, Mistake> {
        let (left, right) = (&relation.inputs[0], &relation.inputs[1]);
        let width = left.width();
        let (mut keys, mut nulls, mut rest) = ([Vec::new(), Vec::new()], Vec::new(), Vec::new());
        for (at, condition) in on.iter().enumerate() {
            let is_key = as_of.is_none_or(|as_of| as_of.keys.contains(&at));
            match equality(condition, width).filter(|_| is_key) {
                Some((a, b, null)) => {
                    keys[0].push(a);
                    keys[1].push(b);
                    nulls.push(null);
                }
                None => rest.push(condition.clone()),
            }
        }
        let role = |of: &Relation, one: &Expression| {
            one.as_column().map_or(Role::Plain, |at| of.columns[at].role)
        };
        let shares = |wanted: Role| {
            let place = keys[0]
                .iter()
                .zip(&keys[1])
                .find(|(a, b)| role(left, a) == wanted && role(right, b) == wanted);
            place.and_then(|(a, b)| Some([a.as_column()?, b.as_column()?]))
        };
        let ends = shares(Role::WindowStart).and(shares(Role::WindowEnd));
        let together = shares(Role::Rowtime);
        let [left_keys, right_keys] = keys;
        let (left, left_at) = left.clone().keyed(left_keys);
        let (right, right_at) = right.clone().keyed(right_keys);
        nulls.resize(left_at.len(), false);
        let inputs = [
            self.place(&left, Vec::new())?,
            match as_of {
                Some(_) => self.versions(&right, Vec::new())?,
                None => self.place(&right, Vec::new())?,
            },
        ];
        let updates = inputs[0].changes.updates || inputs[1].changes.updates;
        let timely = inputs[0].changes.timely && inputs[1].changes.timely;
        let interval = match how {
            JoinType::Both(_) if as_of.is_none() && timely && !updates => {
                interval(&left, &right, (width, &rest), together)
            }
            _ => None,
        };
        if let Some((_, _, others)) = &interval {
            rest.clone_from(others);
        }
        let to = |at: usize| if at < width { at } else { at - width + left.width() };
        let matching = Matching {
            keys: [left_at.clone(), right_at.clone()],
            nulls,
            on: Expression::all(rest.iter().map(|one| one.moved(&to)).collect()),
            widths: [left.width(), right.width()],
        };
        let mut columns = left.columns.clone();
        let outer = match how {
            JoinType::Both(outer) => {
                columns.extend(right.columns.clone());
                outer
            }
            _ => [false; 2],
        };
        // Columns that were added for the keys are taken away again.
        let mut all = Vec::new();
        if columns.len() != relation.width() {
            let plain = relation.columns.iter().enumerate();
            let plain = plain.map(|(at, column)| Expression::column(to(at), column.ty));
            all.push(Step::Project(plain.collect()));
        }
        all.extend_from_slice(steps);
        let output = (&columns[..], all);
        let sides = [(&inputs[0], &left_at[..]), (&inputs[1], &right_at[..])];
        let mut delay = inputs[0].delay.max(inputs[1].delay);
        let (name, updates, timely) = if let Some(AsOf { times, .. }) = as_of {
            if !timely {
                return mistake(place, &format!("a side of this join {UNTIMELY}"), IN_TIME);
            }
            self.ordered = true;
            let work = VersionedJoin { matching, outer: outer[0], times: *times };
            (self.bolt("versions", work, &sides, output), inputs[0].changes.updates, true)
        } else if let Some(ends) = ends.filter(|_| timely && !updates) {
            (self.bolt("join", WindowJoin { matching, how, ends }, &sides, output), false, true)
        } else if let Some((times, after, _)) = interval {
            self.ordered |= outer != [false; 2];
            delay += after[0].max(after[1]).max(0);
            let work = IntervalJoin { matching, outer, times, after };
            (self.bolt("join", work, &sides, output), false, true)
        } else {
            let anti = how == JoinType::Anti;
            let name = match how {
                JoinType::Both(_) => {
                    self.bolt("join", RegularJoin { matching, outer }, &sides, output)
                }
                _ => self.bolt("join", SemiJoin { matching, anti }, &sides, output),
            };
            (name, updates || anti || outer != [false; 2], false)
        };
        let changes = after_steps(Changes::unknown(relation.width(), updates, timely), steps);
        Ok(Stream { from: vec![name], delay, changes })
    }
}

/// Whether a column has the same value in all rows.
fn is_constant(relation: &Relation, column: usize) -> bool {
    let Operator::Step(Step::Extend(more)) = &relation.operator else { return false };
    let at = column.checked_sub(relation.inputs[0].width());
    at.is_some_and(|at| more[at].as_literal().is_some())
}

/// The times of both sides, how much later a partner can be than a row of each side, and the
/// conditions that say nothing about that.
type Near = ([usize; 2], [i64; 2], Vec<Expression>);

/// Finds out whether conditions keep the event times of both sides near each other.
fn interval(
    left: &Relation,
    right: &Relation,
    (width, conditions): (usize, &[Expression]),
    together: Option<[usize; 2]>,
) -> Option<Near> {
    if let Some(times) = together {
        return Some((times, [0, 0], conditions.to_vec()));
    }
    // A time of a side, and what is added to it.
    let moved = |one: &Expression| -> Option<(usize, usize, i64)> {
        let (at, by) = match &one.node {
            Node::Column(at) => (*at, 0),
            Node::Call(Operation::Arithmetic(op), of) => {
                let by = of[1].as_literal().and_then(Value::as_int)?;
                let by = match op {
                    Arithmetic::Plus => by,
                    Arithmetic::Minus => -by,
                    _ => return None,
                };
                (of[0].as_column()?, by)
            }
            _ => return None,
        };
        let (side, at) = if at < width { (0, at) } else { (1, at - width) };
        let column = if side == 0 { &left.columns[at] } else { &right.columns[at] };
        (column.role == Role::Rowtime).then_some((side, at, by))
    };
    let (mut times, mut after, mut rest) = ([None; 2], [None; 2], Vec::new());
    for condition in conditions {
        let found = match &condition.node {
            Node::Call(Operation::Compare(orders), of) => {
                moved(&of[0]).zip(moved(&of[1])).map(|both| (orders, both))
            }
            _ => None,
        };
        let Some((orders, (a, b))) = found.filter(|(_, (a, b))| a.0 != b.0) else {
            rest.push(condition.clone());
            continue;
        };
        times[a.0] = Some(a.1);
        times[b.0] = Some(b.1);
        // a + x <= b + y: a row of a's side is at most y - x later than its partner.
        let (smaller, greater, strict) = match orders {
            [true, equal, false] => (a, b, !equal),
            [false, equal, true] => (b, a, !equal),
            _ => return None,
        };
        let most = greater.2 - smaller.2 - i64::from(strict);
        let limit: &mut Option<i64> = &mut after[greater.0];
        *limit = Some(limit.map_or(most, |limit| limit.min(most)));
    }
    Some(([times[0]?, times[1]?], [after[0]?, after[1]?], rest))
}
