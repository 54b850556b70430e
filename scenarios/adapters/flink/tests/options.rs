//! Tests that each Flink option has the same effect from `SET` and from `config.yaml`.

use stormglass_flink::config::FlinkConfig;
use stormglass_flink_rules::options::table::{self, Effect, FlinkOption};
use stormglass_flink_rules::options::{FlinkOptions, ValueType};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, ScenarioScript};
use stormglass_sql_plan::{FlinkVersion, ScriptNoteKind, ScriptSettings};

const JOB: &str = "CREATE TABLE t (k INT) WITH ('connector' = 'datagen');
    SELECT k, COUNT(*) FROM t GROUP BY k;";

type Options<'a> = [(&'a str, &'a str)];

/// Loads the job as `run job.sql --flink-config config.yaml` does.
fn try_load(config: &Options<'_>, sets: &Options<'_>) -> Result<Scenario, Diagnostic> {
    let yaml: String = config.iter().map(|(key, value)| format!("{key}: {value}\n")).collect();
    let sql: String = sets.iter().map(|(key, value)| format!("SET '{key}' = '{value}';")).collect();
    let config = FlinkConfig::parse(&yaml, "config.yaml", FlinkVersion::Any).unwrap();
    let overrides = config.overrides(&config.options(FlinkOption::acts_on_script).unwrap(), true);
    let keys = ScenarioScript::own_scenario("job.sql", &(sql + JOB));
    Scenario::from_tree(keys, "job.sql", &overrides)
}

fn load(config: &Options<'_>, sets: &Options<'_>) -> Scenario {
    try_load(config, sets).unwrap_or_else(|problem| panic!("{problem}"))
}

/// Returns all that decides a run, without the traces of where an option was written.
fn effect(config: &Options<'_>, sets: &Options<'_>) -> (Scenario, ScriptSettings) {
    let mut scenario = load(config, sets);
    let settings = scenario.origin.script().unwrap().script().settings().clone();
    scenario.topology.flink_options.clear();
    scenario.scripts.clear();
    (scenario, ScriptSettings { applied: Vec::new(), sets: Vec::new(), ..settings })
}

/// Returns two values with different effects. The first is not the default.
fn samples(option: &FlinkOption) -> [&'static str; 2] {
    match (option.key, option.values) {
        ("table.exec.sink.require-on-conflict", _) => ["false", "true"],
        ("restart-strategy.exponential-delay.backoff-multiplier", _) => ["2.5", "3.5"],
        (table::SCHEDULER, _) => ["Adaptive", "Default"],
        ("jobmanager.execution.failover-strategy", _) => ["full", "region"],
        (_, ValueType::Flag) => ["true", "false"],
        (_, ValueType::Whole { .. }) => ["3", "5"],
        (_, ValueType::Real) => ["0.25", "0.5"],
        (_, ValueType::Duration { .. }) => ["21 s", "23 s"],
        (_, ValueType::Size) => ["64kb", "16kb"],
        (_, ValueType::Choice(names)) => [names[names.len() - 1], names[0]],
        (_, ValueType::TimeZone) => ["Asia/Tokyo", "Europe/Berlin"],
        (_, ValueType::RestartStrategy) => ["fixed-delay", "none"],
        (_, ValueType::HighAvailability) => ["zookeeper", "NONE"],
        (_, ValueType::StateBackend) => ["rocksdb", "forst"],
    }
}

/// Returns the options without which this one has no effect.
fn preconditions(option: &FlinkOption) -> Vec<(&'static str, &'static str)> {
    match (option.key, &option.effect) {
        (_, Effect::RestartParameter(strategy)) => vec![(table::RESTART_STRATEGY, strategy)],
        (key, _) if key.starts_with("jobmanager.adaptive-") => vec![(table::SCHEDULER, "adaptive")],
        (table::LEASE_DURATION, _) => vec![(table::HIGH_AVAILABILITY, "kubernetes")],
        (table::ALIGNED_TIMEOUT, _) => vec![(table::UNALIGNED, "true")],
        (table::INCREMENTAL, _) => vec![(table::STATE_BACKEND, "rocksdb")],
        ("table.exec.mini-batch.enabled", _) => {
            vec![(table::MINI_BATCH_SIZE, "9"), (table::MINI_BATCH_LATENCY, "1 s")]
        }
        _ => Vec::new(),
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_option_acts_alike_from_set_and_from_the_file() {
    for option in table::OPTIONS {
        let ([value, other], needed) = (samples(option), preconditions(option));
        let with = |key, value| [&needed[..], &[(key, value)]].concat();
        let of_file = effect(&with(option.key, value), &[]);
        assert_eq!(of_file != effect(&needed, &[]), option.acts_on_script(), "{}", option.key);
        let mut all = table::keys_in(FlinkVersion::V2_3);
        let keys = all.find(|keys| keys.clone().next() == Some(option.key)).expect(option.key);
        for key in keys {
            assert!(of_file == effect(&with(key, value), &[]), "{key} in the file");
            assert!(of_file == effect(&[], &with(key, value)), "SET {key}");
            assert!(of_file == effect(&with(option.key, other), &[(key, value)]), "{key} wins");
            assert!(of_file == effect(&[(key, value)], &needed), "{key} is enabled by SET");
        }
    }
}

#[test]
fn each_option_can_be_set_without_a_file() {
    for option in table::OPTIONS {
        let sets = [preconditions(option), vec![(option.key, samples(option)[0])]].concat();
        let sql = String::from_iter(sets.iter().map(|(key, to)| format!("SET '{key}' = '{to}';")));
        let keys = ScenarioScript::own_scenario("job.sql", &(sql + JOB));
        let scenario = Scenario::from_tree(keys, "job.sql", &[]).expect(option.key);
        let notes = scenario.origin.script().unwrap().script().notes();
        let is_passed_over = notes.iter().any(|note| note.kind == ScriptNoteKind::PassedOver);
        assert_eq!(is_passed_over, !option.acts_on_script(), "{}", option.key);
    }
}

#[test]
fn a_script_has_the_checkpoint_timer_of_its_flink() {
    for (set, setting, expected) in [
        ("", "recovery=checkpoints", "flink"),
        ("", "topology.flink-version='1.20'", "flink-random"),
        ("SET 'jobmanager.scheduler' = 'adaptive';", "recovery=checkpoints", "flink-adaptive"),
        ("", "recovery=micro-batches", "full-interval"),
    ] {
        let keys = ScenarioScript::own_scenario("job.sql", &format!("{set}{JOB}"));
        let scenario = Scenario::from_tree(keys, "job.sql", &[setting.into()]).unwrap();
        assert_eq!(scenario.checkpoint.timer.to_string(), expected, "{set}{setting}");
    }
}

#[test]
fn the_scheduler_and_high_availability_come_from_their_options() {
    let wait = |config: &Options<'_>| {
        let adaptive = load(config, &[]).cluster.adaptive;
        adaptive.map(|adaptive| adaptive.wait_for_missing_workers().as_millis())
    };
    let timeout = ("jobmanager.adaptive-scheduler.resource-stabilization-timeout", "3 s");
    let reactive = ("scheduler-mode", "reactive");
    assert_eq!(wait(&[timeout]), None);
    assert_eq!(wait(&[("jobmanager.scheduler", "adaptive")]), Some(10_000));
    assert_eq!(wait(&[reactive]), Some(0));
    assert_eq!(wait(&[reactive, timeout]), Some(3_000));
    for (kind, survives, session) in
        [("NONE", false, 60), ("zookeeper", true, 60), ("kubernetes", true, 15)]
    {
        let cluster = load(&[("high-availability", kind)], &[]).cluster;
        assert_eq!(cluster.survives_coordinator(), survives);
        assert_eq!(cluster.session_timeout.as_millis(), session * 1_000);
    }
}

#[test]
fn a_scenario_without_a_script_gets_the_same_keys() {
    let yaml = "execution.checkpointing.tolerable-failed-checkpoints: 3\nheartbeat.timeout: 1 min";
    let config = FlinkConfig::parse(yaml, "config.yaml", FlinkVersion::Any).unwrap();
    let overrides = config.overrides(&config.options(FlinkOption::sets_scenario).unwrap(), false);
    let text = "name = 'a'\ntopology.name = 'word-count'
        input = { rate = '9/s', words = { count = 9, vocabulary = 3 } }";
    let mut own = Scenario::parse_with(text, "a.toml", &overrides).unwrap();
    let of_script = load(
        &[(table::CHECKPOINT_INTERVAL, "2 s")],
        &[(table::TOLERABLE_FAILURES, "3"), ("heartbeat.timeout", "1 min")],
    );
    assert_eq!(own.checkpoint.tolerated_failures, Some(3));
    // No option decides this: only the operators of a script lose their watermarks, as Flink's do.
    assert!(std::mem::take(&mut own.checkpoint.event_time));
    assert_eq!((&own.checkpoint, &own.state), (&of_script.checkpoint, &of_script.state));
    assert_eq!(own.cluster.heartbeat_timeout, of_script.cluster.heartbeat_timeout);
}

#[test]
fn an_error_names_its_place() {
    let parse = |yaml| FlinkConfig::parse(yaml, "config.yaml", FlinkVersion::Any).unwrap();
    let refused = parse("a: b\ntable.exec.state.ttl: long").options(FlinkOption::acts_on_script);
    let refused = refused.unwrap_err().to_string();
    assert!(refused.starts_with("config.yaml:2: Flink refuses `table.exec.state.ttl: long`\nhelp"));

    let config = parse("heartbeat.timeout: 5 s");
    let options: FlinkOptions = config.options(FlinkOption::acts_on_script).unwrap();
    let keys = ScenarioScript::own_scenario("job.sql", JOB);
    let problem = Scenario::from_tree(keys, "job.sql", &config.overrides(&options, true));
    assert_eq!(problem.unwrap_err().source, "config.yaml, `heartbeat.timeout`");
}

#[test]
fn a_value_that_does_not_fit_is_shown_where_it_is_written() {
    let strategy = [(table::RESTART_STRATEGY, "exponential-delay")];
    let cases: [(&Options<'_>, _, _); 4] = [
        (&[], table::HEARTBEAT_TIMEOUT, "3s"),
        (&strategy, table::MAX_BACKOFF, "2h"),
        (&strategy, table::INITIAL_BACKOFF, "10min"),
        (&strategy, "restart-strategy.exponential-delay.jitter-factor", "7"),
    ];
    for (others, key, value) in cases {
        let problem = try_load(others, &[(key, value)]).unwrap_err().to_string();
        assert!(problem.starts_with("job.sql:1:"), "{problem}");
        assert!(problem.contains(&format!("`{key}` cannot be '{value}': ")), "{problem}");
        let problem = try_load(&[(key, value)], others).unwrap_err();
        assert_eq!(problem.source, format!("config.yaml, `{key}`"));
    }
}

#[test]
fn a_script_decides_which_restart_parameters_of_the_file_are_read() {
    let scenario = load(&[], &[(table::RESTART_STRATEGY, "fixed-delay")]);
    let sets = &scenario.origin.script().unwrap().script().settings().sets;
    let unused = |attempts: &str, sets| {
        let yaml = format!("restart-strategy.fixed-delay.attempts: {attempts}");
        let config = FlinkConfig::parse(&yaml, "config.yaml", FlinkVersion::Any).unwrap();
        let options = config.options_after(FlinkOption::acts_on_script, sets).ok()?;
        Some(config.unused_keys(FlinkOption::acts_on_script, &options).len())
    };
    assert_eq!([unused("3", &[]), unused("3", sets)], [Some(1), Some(0)]);
    assert_eq!([unused("many", &[]), unused("many", sets)], [Some(1), None]);
}

#[test]
fn the_defaults_of_a_cluster_take_one_setting() {
    let config = FlinkConfig::parse("rest.port: 1", "config.yaml", Default::default()).unwrap();
    let overrides = config.overrides(&config.options(|_| true).unwrap(), true);
    let written: Vec<String> = overrides.iter().map(ToString::to_string).collect();
    assert_eq!(written, ["cluster.profile=flink", "topology.flink-options.defaults=flink"]);
}
