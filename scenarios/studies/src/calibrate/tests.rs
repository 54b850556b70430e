//! Tests that calibration recovers the known costs of a simulated cluster.

use stormglass_scenarios::catalog;

use super::*;

const TABLE: &str = "\
interval_ms,ckpt_age_ms,caught_up_ms,rate,svc_per_subtask,spare,input.partitions,weather
2000,500,3100,400,500,1,2,fair
";

fn scenario() -> Scenario {
    let settings = [
        "guarantee=at-least-once",
        "topology.parallelism={words=2,count=2,publish=2}",
        "topology.sinks={publish=\"plain\"}",
        "topology.cpu={count=\"1ms\"}",
        "input={partitions=2,rate=\"400/s\",words={count=1000,vocabulary=100,skew=0.0}}",
        "cluster={profile=\"flink\",workers=3,spares=1,heartbeat-interval=\"1s\"}",
        "checkpoint.interval=2s",
        "fault=[{at=\"50%\",crash={who=\"worker-of:count\"}}]",
    ];
    catalog::load("word-count", &settings).unwrap()
}

#[test]
fn columns_become_settings() {
    let measured = MeasuredFailures::parse(TABLE, "mine.csv", &scenario()).unwrap();
    let failure = MeasuredFailure {
        is_deployment: false,
        line: 2,
        checkpoint_age: Span::millis(500),
        recovery: Span::millis(3_100),
        settings: [
            "checkpoint.interval=2s",
            "input.rate=400/s",
            "topology.cpu.count=2ms",
            "cluster.spares=1",
            "cluster.workers=3",
            "input.partitions=2",
        ]
        .map(Into::into)
        .to_vec(),
    };
    assert_eq!(measured.failures, [failure]);
    assert_eq!(measured.unused_columns, ["weather"]);
}

#[test]
fn tables_of_other_programs_are_read() {
    let read = |table: &str| MeasuredFailures::parse(table, "mine.csv", &scenario()).unwrap();
    let plain = read("interval_ms,ckpt_age_ms,caught_up_ms\n1000,500,5000\n");
    assert_eq!(read("interval_ms,ckpt_age_ms,caught_up_ms\r\n1000,500,5000\r\n,,\r\n"), plain);
    let of_r = "\"\",\"caught_up_ms\",\"ckpt_age_ms\",\"interval_ms\"\n\"1, a\",5000,500,1e3\n";
    assert_eq!(read(of_r), plain);
}

#[test]
fn errors_name_line_and_column() {
    let error_text = |table: &str| {
        MeasuredFailures::parse(table, "mine.csv", &scenario()).unwrap_err().to_string()
    };
    assert!(error_text("interval_ms,ckpt_age_ms\n").contains("no column `caught_up_ms`"));
    assert!(
        error_text("ckpt_age_ms,caught_up_ms\n1\n")
            .contains("line 2 has the wrong number of values")
    );
    assert!(error_text("ckpt_age_ms,caught_up_ms\n1,soon\n").contains("`caught_up_ms` is `soon`"));
    assert!(error_text("ckpt_age_ms,caught_up_ms\n").contains("no failure"));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_costs_of_a_cluster_are_found_by_its_failures() {
    let scenario = scenario();
    let calibration = Calibration {
        scenario: &scenario,
        registry: &Registry::default(),
        loader: &catalog::file,
        jobs: 1,
    };
    let failure = |age, recovery| MeasuredFailure {
        is_deployment: false,
        line: 2,
        checkpoint_age: Span::millis(age),
        recovery,
        settings: Vec::new(),
    };
    let placeholders: Vec<_> = [200, 900, 1_600].map(|age| failure(age, Span::secs(5))).to_vec();
    // A cluster that needs 2 s to deploy.
    let slow = CalibratedCosts {
        deploy_time: Span::secs(2),
        load_time: Span::ZERO,
        init_time: Span::ZERO,
        failures: Vec::new(),
    };
    let truth = calibration.recovery_times(&placeholders, &slow, &mut || ()).unwrap();
    let known = placeholders.iter().zip(&truth);
    let known = known.map(|(failure, time)| MeasuredFailure { recovery: *time, ..failure.clone() });
    let measured = MeasuredFailures {
        skipped_lines: vec![],
        failures: known.collect(),
        unused_columns: Vec::new(),
    };
    let mut costs = calibration.replay(&measured, 3, &mut || ()).unwrap();
    assert!(costs.differs_significantly());
    assert!(costs.failures.iter().all(|failure| ratio(failure.before, &failure.measured) < 0.9));
    let mut runs = 0;
    calibration.fit(&mut costs, &mut || runs += 1).unwrap();
    assert_eq!(runs, Calibration::runs(3, 3));
    let total = (costs.deploy_time + costs.load_time + costs.init_time).as_secs_f64();
    assert!((1.8..2.2).contains(&total), "{total}");
    assert!(costs.mean_error() < 0.05, "{}", costs.mean_error());
    assert!(!costs.differs_significantly());
}
