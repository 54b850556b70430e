//! Tests that operators and specifications agree on adversarial inputs: ties, nulls, late rows,
//! unmatched retractions, a clock that jumps back, restarts, and a change to daylight saving time.
#![expect(clippy::disallowed_methods, reason = "reads its options and source files")]

use std::any::Any;
use std::collections::BTreeSet;
use std::path::PathBuf;

use stormglass_api::ids::CheckpointId;
use stormglass_api::operators::audit::{AuditEvent, AuditEventKind};
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::topology::Topology;
use stormglass_audit::auditor::SharedAuditor;
use stormglass_audit::edge_case::EdgeCase;
use stormglass_audit::specification::{Mismatch, Rule, Specification};
use stormglass_audit_sql::{declared_edge_cases, specification};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_operators::definition::{BoltDefinition, SqlOperator};
use stormglass_sql_operators::join::JoinSide;
use stormglass_sql_operators::over::{Frame, OverTime};
use stormglass_sql_plan::Script;

const MINUTE: i64 = 60_000;
/// One hour before daylight saving time begins in Berlin.
const START: i64 = 1_774_742_400_000;
const TTL: &str = "SET 'table.exec.state.ttl' = '12 min';";
const MINI_BATCH: &str = "SET 'table.exec.mini-batch.enabled' = 'true';
    SET 'table.exec.mini-batch.allow-latency' = '9 min'; SET 'table.exec.mini-batch.size' = '4';";

/// Returns a text for each combination of the choices in its `{a|b}`.
fn expand(template: &str) -> Vec<String> {
    let Some((before, rest)) = template.split_once('{') else { return vec![template.into()] };
    let (choices, after) = rest.split_once('}').unwrap();
    choices.split('|').flat_map(|choice| expand(&format!("{before}{choice}{after}"))).collect()
}

fn plan(statements: &str) -> Topology {
    let text = format!("{}{statements}", include_str!("tables.sql"));
    let script = Script::parse(&text, &FlinkOptions::default().for_script());
    let script = script.unwrap_or_else(|errors| panic!("{statements}: {errors:?}"));
    script.plan("audited").unwrap().topology.build().unwrap()
}

struct Input {
    dice: Dice,
    /// Whether rows can be late, changelogs invalid, and the clock set back.
    is_hostile: bool,
    rows: Vec<String>,
}

impl Input {
    fn hostile(seed: u64) -> Input {
        Input { dice: Dice::new(seed, &[]), is_hostile: true, rows: Vec::new() }
    }

    fn time_near(&mut self, now: i64) -> i64 {
        let minutes = self.dice.below(12) as i64;
        let is_behind = self.is_hostile && self.dice.below(6) == 0;
        now + MINUTE * if is_behind { -3 * minutes } else { minutes }
    }

    fn record(&mut self, table: &str, now: i64) -> String {
        let [k, v] = [(); 2].map(|()| ["null", "0", "1", "2", "3"][self.dice.below(5) as usize]);
        let (id, x) = (self.dice.below(9), self.dice.below(40) as f64 / 10.0 - 1.0);
        let ms = self.time_near(now);
        let row = format!(r#"{{"id":{id},"k":{k},"v":{v},"x":{x},"d":{x},"s":"{v}","ms":{ms}}}"#);
        self.rows.push(row.clone());
        let old = self.rows.iter().nth_back(self.dice.below(12) as usize).unwrap_or(&row);
        match (table, self.dice.below(4)) {
            ("t" | "cached", _) => row,
            (_, 0) if self.is_hostile => format!(r#"{{"op":"d","before":{old}}}"#),
            (_, 1) if self.is_hostile => format!(r#"{{"op":"u","before":{old},"after":{row}}}"#),
            _ => format!(r#"{{"op":"c","after":{row}}}"#),
        }
    }
}

/// Returns the rules that have acted, or the first difference from a specification.
fn audit(topology: &Topology, mut input: Input) -> Result<BTreeSet<Rule>, String> {
    let mut harness = TopologyHarness::new(topology);
    let auditor = SharedAuditor::attach(&mut harness, specification);
    auditor.get().count_edge_cases();
    let tables = Vec::from_iter(topology.spouts().map(|spout| spout.name.as_str()));
    for now in (0..90).map(|minute| START + minute * MINUTE) {
        let table = tables[input.dice.below(tables.len() as u64) as usize];
        let clock = if input.dice.below(9) == 0 { input.time_near(now) } else { now };
        harness.processing_time(clock).unwrap();
        harness.record(table, &input.record(table, now)).unwrap();
        if input.is_hostile && input.dice.below(12) == 0 {
            harness.restore(&harness.snapshot(), true);
        }
        if input.dice.below(3) == 0 {
            harness.watermark(table, now - input.dice.below(2) as i64).unwrap();
        }
    }
    tables.iter().for_each(|table| harness.watermark(table, END).unwrap());
    harness.processing_time(START + 999 * MINUTE).unwrap();
    let auditor = auditor.get();
    if let Some(violation) = auditor.violation() {
        return Err(format!("{} {violation}", topology.component(violation.component).name));
    }
    assert!(topology.components().iter().all(|bolt| auditor.unknown_key(bolt.id).is_none()));
    let rules = topology.components().iter().flat_map(|bolt| auditor.rules(bolt.id));
    Ok(rules.map(|applied| applied.rule).collect())
}

/// `AUDIT_SEEDS=20` gives each job more inputs.
#[test]
#[ignore = "slow: about 500 jobs"]
fn each_operator_equals_its_specification() {
    let seeds = std::env::var("AUDIT_SEEDS").map_or(1, |count| count.parse().unwrap());
    let queries = include_str!("queries.txt").split_terminator(";\n");
    let jobs = queries.flat_map(|query| expand(&format!("{{|{TTL}|{TTL}{MINI_BATCH}}}\n{query}")));
    let mut differences = Vec::new();
    for (job, first_seed) in jobs.zip(0..) {
        let (topology, mut seeds) = (plan(&job), first_seed..first_seed + seeds);
        let found = seeds.find_map(|seed| audit(&topology, Input::hostile(seed)).err());
        differences.extend(found.map(|difference| format!("{job}\n=> {difference}")));
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn a_rule_is_reported_only_if_it_acts() {
    let late = "SELECT COUNT(*) FROM tumbled GROUP BY window_start, window_end";
    let versions = "SELECT u.v FROM t JOIN u FOR SYSTEM_TIME AS OF t.ts ON t.k = u.id";
    let sums = "SELECT SUM(v) FROM c GROUP BY id";
    let first = "INSERT INTO keyed SELECT k, v, s FROM t ON CONFLICT DO NOTHING";
    for (job, always, if_hostile) in [
        (late, &[][..], &[Rule::LateRow][..]),
        (versions, &[], &[Rule::LateRow, Rule::LateVersion]),
        (sums, &[], &[Rule::UnknownRetraction]),
        (&format!("{TTL}{sums}"), &[Rule::Expiry], &[Rule::UnknownRetraction]),
        (first, &[Rule::KeyConflict, Rule::DroppedChange], &[]),
    ] {
        let rules = |input| Vec::from_iter(audit(&plan(job), input).unwrap());
        assert_eq!(rules(Input { is_hostile: false, ..Input::hostile(0) }), always, "{job}");
        assert_eq!(rules(Input::hostile(0)), [always, if_hostile].concat(), "{job}");
    }
}

#[test]
fn a_mini_batch_after_the_final_watermark_reaches_the_sink() {
    let insert = "INSERT INTO keyed SELECT k, v, 'a' FROM sizes ON CONFLICT DO NOTHING";
    let mut harness = TopologyHarness::new(&plan(&format!("{MINI_BATCH}{insert}")));
    let auditor = SharedAuditor::attach(&mut harness, specification);
    harness.record("t", r#"{"id":1,"k":1,"ms":0}"#).unwrap();
    harness.watermark("t", END).unwrap();
    harness.flush().unwrap();
    assert_eq!(harness.take_published().len(), 1);
    assert!(auditor.get().violation().is_none());
}

#[test]
fn an_edge_case_counts_only_where_it_arrives() {
    let null_key = EdgeCase { operator: "aggregation", input: "null key" };
    assert!(declared_edge_cases().contains(&null_key));
    for (filter, arrivals) in [("", Some(2)), ("WHERE k > 0", None)] {
        let topology = plan(&format!("SELECT k, COUNT(*) FROM t {filter} GROUP BY k"));
        let mut harness = TopologyHarness::new(&topology);
        let auditor = SharedAuditor::attach(&mut harness, specification);
        auditor.get().count_edge_cases();
        for key in ["null", "1", "null"] {
            harness.record("t", &format!(r#"{{"id":1,"k":{key},"ms":0}}"#)).unwrap();
        }
        let counts = auditor.get().edge_cases();
        assert_eq!(counts.get(&null_key).copied(), arrivals, "{filter}");
    }
}

/// Each stored row reaches the first N in the end, so a wrong journal shows in the output.
#[test]
fn a_large_ranking_is_audited_across_restores() {
    let topology = plan("SELECT v FROM c ORDER BY v LIMIT 3");
    let mut harness = TopologyHarness::new(&topology);
    let auditor = SharedAuditor::attach(&mut harness, specification);
    let row = |n: usize| format!(r#"{{"id":{n},"v":{},"ms":0}}"#, n / 2);
    let insert = |n| format!(r#"{{"op":"c","after":{}}}"#, row(n));
    let delete = |n| format!(r#"{{"op":"d","before":{}}}"#, row(n));
    for n in 0..1_900 {
        if n % 170 == 0 {
            let snapshot = harness.snapshot();
            harness.record("c", &insert(0)).unwrap();
            harness.restore(&snapshot, true);
        }
        if n < 1_500 {
            harness.record("c", &insert(n)).unwrap();
        }
        if n >= 400 {
            harness.record("c", &delete(n - 400)).unwrap();
        }
    }
    let auditor = auditor.get();
    assert_eq!(auditor.violation().map(ToString::to_string), None);
    for bolt in topology.components() {
        assert!(auditor.has_seen_all_steps(bolt.id) && auditor.rules(bolt.id).is_empty());
    }
    assert!(harness.take_published().len() > 1_500);
}

fn with_frames_of_one_row(definition: &dyn Any) -> Option<Box<dyn Specification>> {
    if let Some(bolt) = definition.downcast_ref::<BoltDefinition>()
        && let SqlOperator::OverTime(over) = &bolt.operator.kind
    {
        let frame = Frame { by_rows: true, preceding: Some(0) };
        let operator = OverTime { frame, calls: over.calls.clone(), ..**over }.into();
        return specification(&BoltDefinition { operator, ..bolt.clone() });
    }
    specification(definition)
}

#[test]
fn old_rows_that_change_no_output_are_found() {
    let topology = plan("SELECT MIN(k) OVER (ORDER BY PROCTIME() ROWS 5 PRECEDING) FROM t");
    let mut harness = TopologyHarness::new(&topology);
    let auditor = SharedAuditor::attach(&mut harness, with_frames_of_one_row);
    for expected in [None, Some(Mismatch::LeftoverState)] {
        harness.record("t", r#"{"id":1,"k":1,"ms":0}"#).unwrap();
        let found = auditor.get().violation().map(|violation| violation.mismatch.clone());
        assert_eq!(found, expected);
    }
}

/// Most code of the operators is private to their crate, but the planner needs these parts.
#[test]
fn no_specification_calls_the_code_that_it_checks() {
    let mut paths = vec![PathBuf::from("src")];
    while let Some(path) = paths.pop() {
        if let Ok(entries) = path.read_dir() {
            paths.extend(entries.map(|entry| entry.unwrap().path()));
            continue;
        }
        let code = std::fs::read_to_string(&path).unwrap();
        for name in ["compare_rows", "Chain::", "calls.update", "push_results"] {
            assert!(!code.contains(name), "{} uses `{name}`", path.display());
        }
    }
}

/// Returns the minutes to live of each keyed state and each side of a join, in the order of bolts.
fn minutes_to_live(topology: &Topology) -> Vec<i64> {
    let bolts = topology.components().iter().filter_map(|bolt| bolt.definition()?.downcast_ref());
    let spans = bolts.flat_map(|BoltDefinition { operator, .. }| {
        let of_sides = |sides: &[JoinSide; 2]| sides.each_ref().map(|side| Some(side.ttl()?.after));
        let of_key = operator.ttl.map(|ttl| ttl.after);
        match &operator.kind {
            SqlOperator::RegularJoin(join) => of_sides(&join.sides),
            SqlOperator::SemiJoin(join) => of_sides(&join.sides),
            SqlOperator::GroupAggregate(group) => [of_key, group.ttl],
            SqlOperator::TopN(top) => [of_key, top.ttl.map(|ttl| ttl.after)],
            _ => [of_key, None],
        }
    });
    spans.flatten().map(|span| span.as_millis() / MINUTE).collect()
}

/// A specification trusts these times, and no other reference knows them.
#[test]
fn definitions_have_the_times_to_live_of_the_script() {
    let ranked = "SELECT k FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY {ts|ts DESC}) n FROM t)";
    for (template, minutes) in [
        ("SELECT COUNT(*) FROM t GROUP BY k", &[12, 12][..]),
        ("SELECT /*+ STATE_TTL('t' = '1h') */ COUNT(*) FROM t GROUP BY k", &[60, 60]),
        ("SELECT /*+ STATE_TTL('t' = '0s') */ COUNT(*) FROM t GROUP BY k", &[]),
        ("SELECT /*+ STATE_TTL('t' = '1h') */ t.v FROM t JOIN c ON t.k = c.k", &[60, 12]),
        ("SELECT /*+ STATE_TTL('c' = '60s') */ t.v FROM t JOIN c ON t.k = c.k", &[12, 1]),
        ("SELECT v FROM t WHERE k IN (SELECT k FROM c)", &[12, 12]),
        ("SELECT u.v FROM t JOIN u FOR SYSTEM_TIME AS OF t.ts ON t.k = u.id", &[12]),
        ("SELECT v FROM {c|t} ORDER BY v LIMIT {1|2}", &[12, 12]),
        (&format!("{ranked} WHERE n = 1"), &[12]),
        ("SELECT SUM(v) OVER (ORDER BY ts {|ROWS 2 PRECEDING}) FROM t", &[12]),
        ("SELECT SUM(v) OVER (ORDER BY ts RANGE INTERVAL '1' HOUR PRECEDING) FROM t", &[]),
        ("SELECT COUNT(*) FROM tumbled GROUP BY window_start, window_end", &[]),
        ("INSERT INTO keyed SELECT k, v, s FROM c ON CONFLICT DO {NOTHING|DEDUPLICATE}", &[12]),
    ] {
        for query in expand(template) {
            assert_eq!(minutes_to_live(&plan(&format!("{TTL}{query}"))), minutes, "{query}");
        }
    }
}

#[test]
fn only_inputs_behind_a_lost_watermark_count_as_late() {
    let topology = plan("SELECT COUNT(*) OVER (PARTITION BY k ORDER BY ts) FROM t");
    let mut harness = TopologyHarness::new(&topology);
    let auditor = SharedAuditor::attach(&mut harness, specification);
    let bolt = harness.topology().components().iter().find(|bolt| bolt.is_keyed()).unwrap();
    let (component, task, checkpoint) = (bolt.id, bolt.first_task, CheckpointId(1));
    let kind = AuditEventKind::Saved { checkpoint: Some(checkpoint), keys: Vec::new() };
    let saved = AuditEvent { component, task, is_first: true, watermark: START, clock: 0, kind };
    auditor.get().on_event(None, &saved);
    auditor.get().on_watermark_lost(component, checkpoint);
    for (time, late) in [(START + 1, 0), (START, 1)] {
        harness.record("t", &format!(r#"{{"k":1,"ms":{time}}}"#)).unwrap();
        assert_eq!(auditor.get().late_inputs(component).unwrap().len(), late);
    }
    assert!(harness.late().is_empty());
}

#[test]
fn a_row_that_silently_misses_the_top_is_found() {
    fn reversed(definition: &dyn Any) -> Option<Box<dyn Specification>> {
        let mut bolt = definition.downcast_ref::<BoltDefinition>()?.clone();
        let SqlOperator::TopN(top) = &mut bolt.operator.kind else { return None };
        std::sync::Arc::make_mut(top).order[0].descending = true;
        specification(&bolt)
    }
    let mut harness = TopologyHarness::new(&plan("SELECT id FROM t ORDER BY id LIMIT 2"));
    let auditor = SharedAuditor::attach(&mut harness, reversed);
    for id in 1..=3 {
        assert!(auditor.get().violation().is_none());
        harness.record("t", &format!(r#"{{"id":{id},"ms":0}}"#)).unwrap();
    }
    assert!(auditor.get().violation().unwrap().to_string().starts_with("did not emit"));
}
