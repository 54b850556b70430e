//! Spouts that read files while writers append to them.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_tests::runs::{assert_passes, scenario, setup};

/// Each record counts once, although writers lose their leases and the name node and a store crash.
#[test]
fn another_writer_continues_a_file() {
    let renamed = [
        "services.broker.records=100",
        "services.broker.flush=100ms",
        "services.broker.rename=true",
    ];
    for (seed, settings) in [(0, &[][..]), (2, &renamed)] {
        let outcome = setup(&scenario("growing-files", settings), seed).run();
        assert_passes(&outcome);
        assert!(outcome.effective_faults() >= 5, "{settings:?}");
        assert_eq!(outcome.flow.records, 10_000);
        let freed = outcome.probes.iter().find(|(name, _)| *name == "block-freed");
        assert_eq!(freed.is_some_and(|(_, times)| *times > 0), settings.len() == renamed.len());
    }
}

#[test]
fn growing_files_work_with_acking_and_in_an_object_store() {
    let text = r#"
        name = "short"
        topology.name = "word-count"
        input = { rate = "30/s", words = { count = 180 } }
        services.broker.kind = "hdfs"
        cluster.writers = 2
        fault = [
            { at = "30%", crash = { who = "broker", down = "500ms" } },
            { at = "60%", crash = { who = "worker-1" } },
        ]
    "#;
    let kinds: [&[&str]; 2] = [
        &["recovery=acking", "guarantee=at-least-once", "acking.message-timeout=3s"],
        &["store.objects={}", "store.packet=16B"],
    ];
    for settings in kinds {
        let scenario = Arc::new(Scenario::parse_with(text, "", settings).unwrap());
        let outcome = setup(&scenario, 1).run();
        assert_passes(&outcome);
        assert!(outcome.published["publish"] >= 180, "{settings:?}");
    }
}

#[test]
fn growing_files_need_writers_and_files() {
    for (settings, message) in [
        (&["cluster.writers=0"][..], "require each other"),
        (&["services.broker.lease=1s"], "leases would expire"),
        (&["input.medium=spout"], "no topic is stored in `broker`"),
    ] {
        let scenario = catalog::load("growing-files", settings);
        let topology = scenario.and_then(|scenario| scenario.topology(&Default::default()));
        let wrong = topology.unwrap_err().to_string();
        assert!(wrong.contains(message), "{wrong}");
    }
}
