//! Tests of upgrades: a changed job starts from a savepoint, and the outcome reports the effect on
//! each state.

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::state::ValueState;
use stormglass_api::state::cell::Migration;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::outcome::{RunOutcome, Why};
use stormglass_scenarios::run::Setup;
use stormglass_studies::planted_bugs;
use stormglass_tests::runs::{assert_passes, setup_with};
use stormglass_topologies::Registry;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::Finding;

#[derive(Clone, Debug)]
struct Words;
impl Spout for Words {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "copy"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        out.emit(&[record.text.as_str().into(), record.text.as_str().into()]);
        Ok(())
    }
}

#[derive(Clone, Debug)]
struct Count(ValueState);
impl Bolt for Count {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["count"]).state(self.0);
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let count = cx.get(self.0).and_then(Value::as_int).unwrap_or(0) + 1;
        cx.put(self.0, count.into());
        cx.emit(&[count.into()]);
        Ok(())
    }
}

const TOTAL: ValueState = ValueState::new(0, "total");
const ADD_1000: &[Migration] =
    &[Migration { from: 1, change: |old| Value::Int(old.as_int().unwrap() + 1000) }];
const RUST: &str = "name = 'old'";
const SQL: &str = "name = 'query', sql = 'CREATE TABLE words (word STRING)', \
    query = 'SELECT word, COUNT(*) AS n FROM words GROUP BY word'";

fn job(spout: &str, key: &str, state: ValueState) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("count");
    builder.spout(spout, Words, 2);
    builder.bolt("count", Count(state), 2).fields(spout, &[key]);
    builder.sink("publish", 1).shuffle("count");
    builder
}

fn registry() -> Registry {
    Registry::default()
        .with("old", || job("words", "word", TOTAL))
        .with("migrated", || job("words", "word", TOTAL.version(2).migrates(ADD_1000)))
        .with("version", || job("words", "word", TOTAL.version(2)))
        .with("key", || job("words", "copy", TOTAL))
        .with("state", || job("words", "word", ValueState::new(0, "sum")))
        .with("spout", || job("a-source", "word", TOTAL))
}

/// Prepares a job that counts one word 400 times.
fn setup(topology: &str, upgrade: &str, settings: &[&str], seed: u64) -> Setup {
    let text = format!(
        "name = 'upgrade'
        input = {{ rate = '10/s', words = {{ count = 400, vocabulary = 1 }} }}
        topology = {{ {topology} }}
        operation = [{{ at = '20s', upgrade = {{ {upgrade} }} }}]"
    );
    let scenario = Scenario::parse_with(&text, "upgrade.toml", settings).unwrap();
    setup_with(&Arc::new(scenario), &registry(), seed)
        .recording(|record| record.rows = RowRecording::All)
}

fn effects(outcome: &RunOutcome) -> String {
    let states = outcome.upgrades.iter().flat_map(|upgrade| &upgrade.states);
    states
        .map(|state| format!("{} {}", state.state, state.effect.name()))
        .collect::<Vec<_>>()
        .join(", ")
}

fn last_count(outcome: &RunOutcome) -> i64 {
    assert_passes(outcome);
    outcome.rows[0].changes.last().and_then(|change| change.row.values.last()?.as_int()).unwrap()
}

#[test]
fn the_rows_show_the_reported_effects() {
    let twice = "offsets lost, offsets replayed, total counted twice, outputs counted twice";
    for (name, expected, added, times) in [
        ("old", "offsets kept, total kept", 0, 0),
        ("migrated", "offsets kept, total migrated", 1000, 0),
        ("state", "total lost, offsets kept, sum new", 0, -1),
        ("spout", twice, 0, 1),
    ] {
        for backend in ["state.backend=file", "state.backend=log", "state.backend=remote"] {
            let upgrade = format!("name = '{name}', ignore-unclaimed-state = true");
            let outcome = setup(RUST, &upgrade, &[backend, "allow-hazards=['upgrade']"], 1).run();
            let before = outcome.upgrades[0].records as i64;
            assert!((190..210).contains(&before));
            assert_eq!(effects(&outcome), expected);
            assert_eq!(last_count(&outcome), 400 + added + times * before, "{name}");
            assert_eq!(outcome.warnings.is_empty(), times == 0);
        }
    }
}

const ALLOWED: &str = "allow-hazards=['upgrade']";
const IDEMPOTENT: &str = "topology.sinks.publish=idempotent";
const ROLLBACK: &str = "operation=[{ at = '10s', savepoint = {} }, \
    { at = '20s', upgrade = { stop = 'cancel', from = 'savepoint' } }]";

#[test]
fn a_start_repeats_as_many_outputs_as_it_names() {
    for (upgrade, setting, expected) in [
        ("from = 'nothing'", ALLOWED, "offsets rewound, total new, outputs repeated"),
        ("from = 'offsets'", ALLOWED, "offsets rewound, total lost, outputs repeated"),
        ("", ROLLBACK, "total kept, offsets rewound, outputs repeated"),
    ] {
        let outcome = setup(RUST, upgrade, &[ALLOWED, "checkpoint.interval=3s", setting], 1).run();
        assert_eq!(effects(&outcome), expected);
        assert_eq!(last_count(&outcome) < 400, expected.contains("lost"));
        let again =
            format!("gets the outputs of {} records again", outcome.published["publish"] - 400);
        assert_eq!(outcome.upgrades[0].states[2].reason, again);
        assert_eq!(outcome.flow.records, 400);
    }
}

#[test]
fn repeats_are_checked_for_each_sink() {
    let lowered = ["guarantee=at-least-once", "checkpoint.mode=exactly-once"];
    assert!(setup(RUST, "from = 'nothing'", &lowered, 1).run().verdict == Verdict::Hazard);
    // The only row comes and goes at 5 s.
    let once = "name = 'q', sql = 'CREATE TABLE words (word STRING)', \
        query = 'SELECT word FROM words GROUP BY word HAVING COUNT(*) = 50'";
    let early = "operation=[{ at = '3s', upgrade.from = 'nothing' }]";
    for (operations, repeats) in [(ROLLBACK, false), (early, false), (ALLOWED, true)] {
        let outcome =
            setup(once, "from = 'nothing'", &[operations, "checkpoint.interval=3s"], 1).run();
        assert_passes(&outcome);
        assert_eq!(effects(&outcome).contains("outputs repeated"), repeats, "{operations}");
    }
}

#[test]
fn offsets_that_the_broker_can_have_missed_get_a_warning() {
    for (down, is_missed) in [("1s", false), ("20s", true)] {
        let crash =
            format!("fault=[{{ at = '11s', crash = {{ who = 'broker', down = '{down}' }} }}]");
        let settings = [ALLOWED, "checkpoint.interval=3s", &crash];
        let outcome = setup(RUST, "stop = 'cancel', from = 'offsets'", &settings, 1).run();
        let mut names = outcome.warnings.iter().map(Warning::name);
        assert_eq!(names.any(|name| name == "offsets-not-committed"), is_missed);
    }
}

#[test]
fn a_start_is_described_as_it_happens() {
    assert!(setup(RUST, "from = 'checkpoint'", &[], 1).run().upgrades[0].is_from_savepoint);
    let settings = [IDEMPOTENT, "checkpoint.interval=3s"];
    let outcome = setup("name = 'word-count'", "from = 'offsets'", &settings, 1).run();
    assert!(outcome.upgrades[0].states.iter().any(|state| state.reason.ends_with("stay wrong")));
}

#[test]
fn an_allowed_loss_or_repeat_excuses_no_other() {
    let crash = "fault=[{ at = '31s', crash.who = 'worker-1' }]";
    for upgrade in ["from = 'offsets'", "from = 'nothing'"] {
        for bug in ["restore-one-too-far", "restored-by-name"] {
            let mut setup = setup(
                RUST,
                upgrade,
                &[ALLOWED, "checkpoint.interval=3s", "checkpoint.retained=5", crash],
                1,
            );
            setup.bugs = vec![planted_bugs::find_engine_bug(bug).unwrap()];
            let outcome = setup.run();
            assert!(outcome.upgrades[0].has_started, "{upgrade}, {bug}");
            assert!(
                !outcome.violations().is_empty() && outcome.verdict != Verdict::Hazard,
                "{bug}"
            );
        }
    }
}

#[test]
fn a_start_from_offsets_is_compared_with_the_remaining_records() {
    let settings = [ALLOWED, "checkpoint.interval=3s"];
    let outcome = setup(SQL, "from = 'offsets'", &settings, 1).run();
    assert!(last_count(&outcome) < 400 && outcome.checked(CheckKind::WholeInput));
    assert!(outcome.results[0].deviations.is_empty() && outcome.results[0].open_cells == 0);
    let outcome = setup("name = 'word-count'", "from = 'offsets'", &settings, 1).run();
    assert_passes(&outcome);
    assert!(outcome.checks.iter().all(|check| check.skipped != Some(Skipped::Upgraded)));
}

#[test]
fn tuples_in_flight_are_restored_from_a_checkpoint_and_lost_from_its_offsets() {
    let settings = [
        "checkpoint={ interval = '3s', alignment = 'unaligned' }",
        "flow.batch=1",
        "topology.cpu.count=90ms",
        "fault=[{ at = '15s', pause = { who = 'broker', for = '2s' } }]",
    ];
    let run = |keys: &str| setup(RUST, &format!("stop = 'cancel', {keys}"), &settings, 1).run();
    assert_eq!(last_count(&run("from = 'checkpoint'")), 400);
    assert!(effects(&run("from = 'offsets'")).contains("tuples in flight lost"));
    let rescaled = run("parallelism.count = 3");
    assert!(matches!(rescaled.inconclusive_reason().unwrap().why, Why::NotSimulated { .. }));
}

#[test]
fn a_start_in_between_aborts_the_transactions_of_a_savepoint() {
    let operations = "operation=[{ at = '10s', savepoint = {} }, \
        { at = '11s', upgrade = { stop = 'cancel', from = 'nothing' } }, \
        { at = '14s', upgrade = { stop = 'cancel', from = 'savepoint' } }]";
    let outcome = setup(RUST, "", &[operations, "checkpoint.interval=15s"], 1).run();
    assert!(outcome.verdict == Verdict::Hazard);
    let lost = format!("{} remained uncommitted", 400 - outcome.published["publish"]);
    assert!(outcome.upgrades[0].states.last().unwrap().reason.starts_with(&lost));
}

#[test]
fn rewound_rows_are_wrong_only_if_no_job_catches_up() {
    let words = "name = 'word-count'";
    assert!(setup(words, "from = 'nothing'", &[], 1).run().verdict == Verdict::Hazard);
    assert_passes(&setup(words, "from = 'nothing'", &[IDEMPOTENT], 1).run());
    let back_and_forth = "operation=[{ at = '20s', upgrade.from = 'nothing' }, \
        { at = '22s', upgrade = { stop = 'cancel', from = 'savepoint' } }]";
    let outcome =
        setup(words, "", &[IDEMPOTENT, back_and_forth, "topology.cpu.count=30ms"], 1).run();
    assert!(outcome.verdict == Verdict::Hazard && effects(&outcome).ends_with("outputs lost"));
}

#[test]
fn further_losses_on_flink_are_reported() {
    let text = "name = 'files'
        topology.script = 'job'
        checkpoint.interval = '3s'
        topics.t = { rate = '2/s', rows.count = 60 }
        scripts.job = '''
            CREATE TABLE t (k INT) WITH ('connector' = 'kafka', 'format' = 'csv');
            CREATE TABLE o (k INT)
                WITH ('connector' = 'filesystem', 'path' = '/o', 'format' = 'json');
            INSERT INTO o SELECT k FROM t;'''";
    let twice = "operation=[{ at = '10s', upgrade = {} }, \
        { at = '20s', upgrade = { stop = 'cancel', from = 'savepoint' } }]";
    for (operations, expected) in [
        (ROLLBACK, "open-file-changed"),
        (twice, "open-file-changed savepoint-claimed"),
        ("operation=[{ at = '20s', upgrade.from = 'offsets' }]", "open-file-abandoned"),
        ("operation=[{ at = '20s', upgrade.from = 'nothing' }]", "starts-elsewhere"),
        ("operation=[{ at = '20s', stop-with-savepoint = {} }]", "open-file-hidden"),
        ("operation=[{ at = '20s', stop-with-savepoint.drain = true }]", ""),
        ("operation=[{ at = '20s', upgrade = {} }]", ""),
    ] {
        let scenario = Scenario::parse_with(text, "files.toml", &[operations]).unwrap();
        let outcome = setup_with(&Arc::new(scenario), &Registry::default(), 1).run();
        let names = outcome.findings.warnings().chain(&outcome.warnings).map(Warning::name);
        let names = Vec::from_iter(names.filter(|name| *name != "upgrade-anomaly"));
        assert_eq!(names.join(" "), expected);
    }
}

#[test]
fn a_refusal_has_its_phase_component_and_reason() {
    let wider = "query = 'SELECT word, COUNT(*), MAX(word) FROM words GROUP BY word'";
    let by_length = "query = 'SELECT COUNT(*) FROM words GROUP BY CHAR_LENGTH(word)'";
    for (old, upgrade, phase, name, why) in [
        (RUST, "name = 'state'", "submission", "count", "does not claim"),
        (RUST, "name = 'spout'", "submission", "words", "does not claim"),
        (RUST, "name = 'version'", "task start", "count", "no migration"),
        (
            RUST,
            "name = 'key', ignore-unclaimed-state = true",
            "task start",
            "count",
            "the key has changed",
        ),
        (SQL, wider, "task start", "group", "the layout has changed"),
        (SQL, by_length, "task start", "group", "the key has changed"),
    ] {
        let outcome = setup(old, upgrade, &[], 1).run();
        let Finding::UpgradeRefused { effect, owner, reason } = &outcome.violations()[0].finding
        else {
            panic!("{upgrade}: {:?}", outcome.findings)
        };
        assert!(effect.0.ends_with(phase) && owner.0 == name && reason.0.contains(why));
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_counts_continue_under_faults_and_the_plan_repeats_the_run() {
    let filtered = "query = 'SELECT word, COUNT(*) AS n FROM words WHERE CHAR_LENGTH(word) > 0 \
        GROUP BY word'";
    let faults = "fault=[{ at = '8s', crash.who = 'worker-1' }, \
        { at = '20s..20200ms', crash.who = 'worker-1' }, \
        { on = { phase = 'committing', since = '75%' }, crash.who = 'worker-2' }]";
    for seed in 0..8 {
        let setup = setup(SQL, filtered, &[faults], seed);
        let outcome = setup.clone().run();
        assert_eq!(last_count(&outcome), 400);
        assert!(outcome.faults.iter().all(|fault| fault.at.is_some()));
        assert!(outcome.checked(CheckKind::State));
        assert_eq!(outcome.skipped(CheckKind::WholeInput), Some(&Skipped::Upgraded));
        let again = Setup::with_plan(&setup.scenario, &registry(), &catalog::file, outcome.plan);
        assert_eq!(again.unwrap().run().digest, outcome.digest);
    }
    assert!(setup(SQL, "parallelism.group = 3", &[faults], 1).run().checked(CheckKind::WholeInput));
}

#[test]
fn a_query_that_is_only_written_differently_is_compared() {
    let rewritten = "sql = '  create table words (word string)', \
        query = 'select word, count(*) as n   from words group by word'";
    let outcome = setup(SQL, rewritten, &[], 1).run();
    assert_eq!(last_count(&outcome), 400);
    assert!(outcome.checked(CheckKind::WholeInput), "{:?}", outcome.checks);
}

#[test]
fn a_ranking_that_only_moves_in_the_text_is_compared() {
    let query = "WITH r AS (SELECT *, ROW_NUMBER() OVER (ORDER BY word) AS n FROM words) \
        SELECT word FROM r WHERE n <= 2";
    let old = format!("name = 'q', sql = 'CREATE TABLE words (word STRING)', query = '{query}'");
    let outcome = setup(&old, &format!("query = '  {query}'"), &[], 1).run();
    assert_passes(&outcome);
    assert!(outcome.checked(CheckKind::WholeInput), "{:?}", outcome.checks);
}

#[test]
fn a_planted_bug_is_found_in_either_job() {
    for (settings, is_new) in
        [(&[][..], true), (&["fault=[{ at = '8s', crash.who = 'worker-1' }]"], false)]
    {
        let mut setup = setup(RUST, "name = 'migrated'", settings, 1);
        setup.bugs = vec![planted_bugs::find_engine_bug("restore-one-too-far").unwrap()];
        let outcome = setup.run();
        assert!(!outcome.violations().is_empty());
        assert_eq!(outcome.upgrades[0].has_started, is_new);
    }
}

#[test]
fn wrong_state_is_a_hazard() {
    let other = "query = 'SELECT UPPER(word), COUNT(*) FROM words GROUP BY UPPER(word)'";
    let lost = "name = 'state', ignore-unclaimed-state = true";
    for (old, upgrade, effect) in [(SQL, other, "mixed"), (RUST, lost, "lost")] {
        let outcome = setup(old, upgrade, &[], 1).run();
        assert!(
            outcome.verdict == Verdict::Hazard && effects(&outcome).contains(effect),
            "{upgrade}"
        );
    }
}

#[test]
fn a_number_as_parallelism_gets_an_example() {
    let text =
        "name = 'u'\noperation = [{ at = '1s', upgrade.parallelism = 3 }]\ntopology.name = 'a'";
    let error =
        Scenario::parse_with(text, "upgrade.toml", &["input.rate=1/s", "input.words.count=9"])
            .unwrap_err();
    assert!(error.to_string().contains("{ count = 3 }"), "{error}");
}

#[test]
fn a_stop_leaves_out_only_the_sinks_with_unread_input() {
    let text = "name = 'stopped'
        topology.script = 'job'
        topics.many = { rate = '10/s', rows.count = 400 }
        topics.few = { rate = '10/s', rows.count = 20 }
        operation = [{ at = '20s', stop-with-savepoint = {} }]
        scripts.job = '''
            CREATE TABLE many (k INT) WITH ('connector' = 'kafka', 'format' = 'csv');
            CREATE TABLE few (k INT) WITH ('connector' = 'kafka', 'format' = 'csv');
            CREATE TABLE begun (k INT) WITH ('connector' = 'blackhole');
            CREATE TABLE done (k INT) WITH ('connector' = 'blackhole');
            INSERT INTO begun SELECT k FROM many;
            INSERT INTO done SELECT k FROM few;'''";
    let scenario = Arc::new(Scenario::parse(text, "stopped.toml").unwrap());
    let outcome = setup_with(&scenario, &Registry::default(), 1).run();
    assert_passes(&outcome);
    assert_eq!(Vec::from_iter(outcome.results.iter().map(|result| &result.sink)), ["done"]);
    assert_eq!(outcome.skipped(CheckKind::WholeInput), Some(&Skipped::Unfinished));
}

#[test]
fn rows_that_wait_for_the_clock_in_a_savepoint_are_not_missing() {
    let text = "name = 'stopped'
        topology.script = 'job'
        topics.few = { rate = '1000/s', rows.count = 20 }
        checkpoint.timer = 'full-interval'
        operation = [{ at = '8ms', stop-with-savepoint = {} }]
        scripts.job = '''
            CREATE TABLE few (k INT, pt AS PROCTIME())
                WITH ('connector' = 'kafka', 'format' = 'csv');
            CREATE TABLE o (k INT) WITH ('connector' = 'blackhole');
            INSERT INTO o SELECT v FROM few MATCH_RECOGNIZE
                (ORDER BY pt MEASURES A.k AS v PATTERN (A) DEFINE A AS TRUE)
            UNION ALL SELECT k FROM few;'''";
    let scenario = Arc::new(Scenario::parse(text, "stopped.toml").unwrap());
    // The last timer fires before the savepoint only with seed 1.
    for (seed, expected) in [(1, vec![]), (2, vec!["uncommitted-timers"])] {
        let outcome = setup_with(&scenario, &Registry::default(), seed).run();
        assert_passes(&outcome);
        let causes = outcome.results[0].deviations.iter().map(|deviation| deviation.cause.name());
        assert_eq!(Vec::from_iter(causes), expected);
    }
}

#[test]
fn a_changed_query_is_compared_if_it_would_have_computed_the_restored_state() {
    for (condition, is_compared) in
        [("CHAR_LENGTH(word) > 0", true), ("CHAR_LENGTH(word) > 99", false)]
    {
        let query = format!(
            "query = 'SELECT word, COUNT(*) AS n FROM words WHERE {condition} \
             GROUP BY word'"
        );
        let outcome = setup(SQL, &query, &["reference-runs=true"], 1).run();
        assert_passes(&outcome);
        assert_eq!(outcome.checked(CheckKind::WholeInput), is_compared, "{:?}", outcome.checks);
    }
}
