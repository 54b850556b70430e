//! Checks that the plan of a generated script follows the script's settings and table options.
//!
//! The audit, which compares each running operator with a model, takes the operator's settings from
//! the plan, so it cannot detect a wrong one. This file derives the expected settings from the
//! script a second time.

use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_sim::time::Span;
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_operators::definition::{BoltDefinition, OperatorDefinition, SqlOperator};
use stormglass_sql_operators::group::GroupAggregate;
use stormglass_sql_operators::join::JoinSide;
use stormglass_sql_operators::join::lookup::{LookupCache, LookupJoin};
use stormglass_sql_operators::mini_batch::{BatchLimits, KeyResult};
use stormglass_sql_operators::rank::{RankStrategy, TopN};
use stormglass_sql_operators::state::expiry::{KeyTtl, Renewal};
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::relation::Operator;
use stormglass_sql_plan::{
    OnConflict, TableConnector, TableDescription, UpsertMaterialize, parse_duration,
};

/// The result of comparing a plan with its script. The error names the property that differs.
type Agreement = Result<(), &'static str>;

/// Checks every component of the topology. The error describes the first one that does not follow
/// the script.
pub(in super::super) fn check_plan(job: &Job, topology: &Topology) -> Result<(), String> {
    for insert in &job.inserts {
        let rules = InsertRules { job, insert, topology };
        let mut unvisited = Vec::from_iter(topology.find(&insert.sink));
        while let Some(component) = unvisited.pop() {
            rules.check(component).map_err(|property| {
                let (name, statement) = (&component.name, insert.statement);
                format!("`{name}` has another {property} than statement {statement} asks for")
            })?;
            unvisited.extend(component.inputs.iter().map(|input| topology.component(input.from)));
        }
    }
    Ok(())
}

fn compare<T: PartialEq>(property: &'static str, planned: T, wanted: T) -> Agreement {
    if planned == wanted { Ok(()) } else { Err(property) }
}

fn operator_of(bolt: &Component) -> Option<&OperatorDefinition> {
    Some(&bolt.definition()?.downcast_ref::<BoltDefinition>()?.operator)
}

/// Checks the components that feed the sink of one `INSERT`.
struct InsertRules<'a> {
    job: &'a Job,
    insert: &'a Insert,
    topology: &'a Topology,
}

impl InsertRules<'_> {
    fn check(&self, component: &Component) -> Agreement {
        match component.kind {
            ComponentKind::Spout(_) => self.check_source(component),
            ComponentKind::Sink(delivery) => self.check_sink(component, delivery),
            ComponentKind::Bolt(_) => operator_of(component).map_or(Ok(()), |operator| {
                compare("time to live", operator.ttl, self.key_ttl(operator))?;
                compare("mini-batch", operator.batch, self.batch(operator))?;
                self.check_variant(operator)
            }),
        }
    }

    fn check_source(&self, spout: &Component) -> Agreement {
        let settings = &self.insert.settings;
        let Some(source) = spout.timing.source.filter(|_| !settings.is_batch) else {
            return Ok(());
        };
        let table = self.job.tables.iter().find(|table| table.name == spout.name.as_str());
        let wanted = table.and_then(|table| watermarks(&table.description, settings.idle_timeout));
        // The queries that read the table decide whether it has mini-batches.
        let batch = source.strategy.batch.filter(|length| {
            let mut limits =
                self.job.inserts.iter().filter_map(|insert| insert.settings.mini_batch());
            limits.any(|(latency, _)| latency == *length)
        });
        let wanted = wanted.map(|strategy| WatermarkStrategy { batch, ..strategy });
        compare("watermark strategy", Some(source.strategy), wanted)
    }

    fn check_sink(&self, sink: &Component, planned: Delivery) -> Agreement {
        let Some(target) = self.insert.target else { return Ok(()) };
        let table = &self.job.tables[target].description;
        compare("delivery", planned, delivery(table))?;
        let last = operator_of(self.topology.component(sink.inputs[0].from));
        let buffer = last.and_then(|last| last.batch);
        let buffer = buffer.filter(|batch| batch.result == KeyResult::LastChange);
        compare("flush interval", buffer.map(|batch| batch.latency), flush_interval(table))
    }

    /// Returns the expected time to live: the planned one if a hint sets it, otherwise that of the
    /// settings.
    fn ttl(&self, planned: Option<Span>) -> Option<Span> {
        let is_hinted = self.insert.relation.any(&|part| match &part.operator {
            Operator::Group { ttl, .. } => *ttl == planned,
            Operator::Join { ttl, .. } => ttl.contains(&planned),
            _ => false,
        });
        planned.filter(|_| is_hinted).or(self.insert.settings.state_ttl)
    }

    /// Whether a top-1 implements a deduplication that keeps the earliest row, and may update it.
    fn keeps_earliest(&self, top: &TopN) -> bool {
        (top.to, top.window_end, top.ttl) == (1, None, None)
            && top.strategy == RankStrategy::AppendOnly
            && !top.newest_first
            && self.insert.relation.any(&|part| part.is_deduplication())
    }

    /// Returns the time to live that the keys of an operator should have, and what renews it.
    fn key_ttl(&self, operator: &OperatorDefinition) -> Option<KeyTtl> {
        let is_unbatched = self.insert.settings.mini_batch().is_none();
        let renewal = match &operator.kind {
            SqlOperator::KeepLastRow(last) if last.time.is_some() && is_unbatched => {
                Renewal::Output
            }
            SqlOperator::TopN(top) if self.keeps_earliest(top) && is_unbatched => Renewal::Output,
            SqlOperator::GroupAggregate(group) if group.window_end.is_none() => Renewal::EachRow,
            SqlOperator::TopN(top) if top.window_end.is_none() => Renewal::EachRow,
            SqlOperator::KeepLastRow(_)
            | SqlOperator::Upserts(_)
            | SqlOperator::OverValue(_)
            | SqlOperator::FirstRowWins(_) => Renewal::EachRow,
            SqlOperator::KeepFirstRow(_) => Renewal::Output,
            SqlOperator::OverTime(over) if over.frame.by_rows || over.frame.preceding.is_none() => {
                Renewal::CleanupTimer
            }
            SqlOperator::TemporalJoin(_) => Renewal::CleanupTimer,
            _ => return None,
        };
        Some(KeyTtl { after: self.ttl(operator.ttl.map(|ttl| ttl.after))?, renewal })
    }

    /// Returns the mini-batch limits that an operator should have.
    fn batch(&self, operator: &OperatorDefinition) -> Option<BatchLimits> {
        let one_row = KeyResult::OneRow { repeats: operator.ttl.is_some() };
        // A mini-batch before an operator in event time would make its rows late.
        let is_exempt = operator.batch.is_none() && self.insert.relation.uses_event_time();
        let result = match &operator.kind {
            _ if is_exempt => return None,
            SqlOperator::GroupAggregate(group) if group.window_end.is_none() => one_row,
            SqlOperator::KeepLastRow(_) | SqlOperator::KeepFirstRow(_) => one_row,
            SqlOperator::RegularJoin(join) if !join.takes_upserts => join.batch_result(),
            // The buffer of a sink is checked with its sink.
            _ => return operator.batch.filter(|batch| batch.result == KeyResult::LastChange),
        };
        let settings = &self.insert.settings;
        let (latency, size) = settings.mini_batch_latency.zip(settings.mini_batch_size)?;
        // With two phases, the size limit is squared.
        let size = size.saturating_pow(1 + u32::from(operator.is_two_phase()));
        let is_enabled = settings.has_mini_batch && !settings.is_batch;
        is_enabled.then_some(BatchLimits { latency, size, result })
    }

    /// Checks the settings that are specific to the kind of operator.
    fn check_variant(&self, operator: &OperatorDefinition) -> Agreement {
        let ttl = operator.ttl.map(|ttl| ttl.after);
        match &operator.kind {
            SqlOperator::GroupAggregate(group) if group.window_end.is_none() => {
                compare("time to live of values", group.ttl, ttl)?;
                let has_two_phases = operator.batch.is_some() && self.allows_two_phases(group);
                compare("number of phases", group.is_two_phase, has_two_phases)
            }
            SqlOperator::TopN(top) => {
                let stores_all = matches!(top.strategy, RankStrategy::UpdateStoreAll(_));
                let is_own_variant = stores_all || top.newest_first || self.keeps_earliest(top);
                let wanted = ttl.filter(|_| !is_own_variant && top.to > 0);
                compare("time to live of values", top.ttl.map(|ttl| ttl.after), wanted)
            }
            SqlOperator::KeepLastRow(last) => {
                compare("rule for unchanged rows", last.repeats, ttl.is_some())
            }
            SqlOperator::RegularJoin(join) => self.check_sides(&join.sides),
            SqlOperator::SemiJoin(join) => self.check_sides(&join.sides),
            SqlOperator::LookupJoin(join) => self.check_lookup(join),
            SqlOperator::Upserts(_) => self.check_materializer(OnConflict::Deduplicate),
            SqlOperator::FirstRowWins(first) if first.fails.is_some() => {
                self.check_materializer(OnConflict::Error)
            }
            SqlOperator::FirstRowWins(_) => self.check_materializer(OnConflict::Nothing),
            _ => Ok(()),
        }
    }

    fn allows_two_phases(&self, group: &GroupAggregate) -> bool {
        let mut calls = group.calls.calls.iter();
        let needs_order =
            calls.any(|call| matches!(call.function, Aggregate::FirstValue | Aggregate::LastValue));
        !needs_order && !self.insert.settings.is_one_phase
    }

    fn check_sides(&self, sides: &[JoinSide; 2]) -> Agreement {
        let mut planned = sides.iter().map(|side| side.ttl().map(|ttl| ttl.after));
        planned.try_for_each(|ttl| compare("time to live", ttl, self.ttl(ttl)))
    }

    /// A generated query looks up at most one table.
    fn check_lookup(&self, join: &LookupJoin) -> Agreement {
        if join.remembers_answers && !self.insert.settings.try_resolve {
            return Err("strategy for retractions");
        }
        let mut tables = self.insert.relation.scanned_tables().into_iter();
        compare(
            "cache",
            join.cache,
            tables.find_map(|index| cache(&self.job.tables[index].description)),
        )
    }

    fn check_materializer(&self, planned: OnConflict) -> Agreement {
        let is_allowed = self.insert.settings.upsert_materialize != UpsertMaterialize::None;
        let wanted = self.insert.on_conflict.unwrap_or(OnConflict::Deduplicate);
        compare("materializer", Some(planned), is_allowed.then_some(wanted))
    }
}

fn watermarks(table: &TableDescription, idle_timeout: Option<Span>) -> Option<WatermarkStrategy> {
    let (_, delay) = table.watermark?;
    // A bounded strategy lags the highest timestamp by its bound plus 1 ms, as in
    // `BoundedOutOfOrdernessWatermarks` of Flink 1.20. A SQL delay has no such extra millisecond.
    let mut strategy = WatermarkStrategy::bounded(Span::millis(delay.max(1) as u64 - 1));
    let own_timeout = table.option("scan.watermark.idle-timeout").and_then(parse_duration);
    strategy.idle = own_timeout.or(idle_timeout);
    if table.option("scan.watermark.emit.strategy") == Some("on-event") {
        strategy.every = Span::millis(1);
    }
    Some(strategy)
}

fn delivery(table: &TableDescription) -> Delivery {
    let guarantee = table.option("sink.delivery-guarantee").or(table.option("sink.semantic"));
    match table.connector {
        _ if guarantee == Some("exactly-once") => Delivery::Transactional,
        TableConnector::Filesystem | TableConnector::TableFormat => Delivery::Transactional,
        TableConnector::Jdbc | TableConnector::UpsertKafka if !table.key.is_empty() => {
            Delivery::Idempotent
        }
        _ => Delivery::Plain,
    }
}

fn flush_interval(table: &TableDescription) -> Option<Span> {
    match (table.option("sink.buffer-flush.max-rows"), table.option("sink.buffer-flush.interval")) {
        (None, None) | (Some("1"), _) => None,
        (_, None) => Some(Span::secs(1)),
        (_, Some(interval)) => parse_duration(interval),
    }
}

fn cache(table: &TableDescription) -> Option<LookupCache> {
    let partial = |name: &str| table.option(&format!("lookup.partial-cache.{name}"));
    let legacy = |name: &str| table.option(&format!("lookup.cache.{name}"));
    let millis = |text: Option<&str>| {
        text.and_then(parse_duration).map_or(i64::MAX, |duration| duration.as_millis())
    };
    let missing_keys = partial("cache-missing-key").or(legacy("caching-missing-key"));
    Some(LookupCache {
        max_rows: partial("max-rows").or(legacy("max-rows"))?.parse().ok()?,
        expire_after_write: millis(partial("expire-after-write").or(legacy("ttl"))),
        expire_after_access: millis(partial("expire-after-access")),
        keeps_missing_keys: missing_keys != Some("false"),
    })
}

#[cfg(test)]
mod tests {
    use stormglass_flink_rules::options::FlinkOptions;
    use stormglass_sql_plan::Script;

    use super::*;

    const SCRIPT: &str = "
        SET 'table.exec.state.ttl' = '1 h'; SET 'table.exec.mini-batch.enabled' = 'true';
        SET 'table.exec.mini-batch.allow-latency' = '2 s'; SET 'table.exec.mini-batch.size' = '5';
        SET 'table.optimizer.agg-phase-strategy' = 'ONE_PHASE';
        CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '3' SECOND)
            WITH ('connector' = 'kafka', 'format' = 'json');
        CREATE TABLE s (k INT PRIMARY KEY NOT ENFORCED, n BIGINT)
            WITH ('connector' = 'jdbc', 'sink.buffer-flush.interval' = '4 s');
        INSERT INTO s SELECT k + 1, COUNT(*) FROM t GROUP BY k ON CONFLICT DO NOTHING";

    #[test]
    fn the_plan_of_another_script_is_refused() {
        let job =
            |text: &str| Script::parse(text, &FlinkOptions::default().for_script()).unwrap().job;
        let topology = job(SCRIPT).plan("job").unwrap().build().unwrap();
        assert_eq!(check_plan(&job(SCRIPT), &topology), Ok(()));
        for (from, to, property) in [
            ("1 h", "2 h", "time to live"),
            ("'5'", "'6'", "mini-batch"),
            ("ONE_", "TWO_", "number of phases"),
            ("'3'", "'2'", "watermark strategy"),
            ("jdbc", "paimon", "delivery"),
            ("4 s", "5 s", "flush interval"),
            ("NOTHING", "ERROR", "materializer"),
        ] {
            let error = check_plan(&job(&SCRIPT.replace(from, to)), &topology).unwrap_err();
            assert!(error.contains(&format!("another {property}")), "{error}");
        }
    }
}
