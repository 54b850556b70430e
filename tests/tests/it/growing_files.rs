//! Spouts that read files while writers append to them.

use stormglass_scenarios::catalog;
use stormglass_tests::runs::{assert_holds, scenario, setup};

/// Each record counts once, although writers lose their leases and the name node and a store crash.
#[test]
fn another_writer_continues_a_file() {
    let renamed = ["files.records=100", "files.flush=100ms", "files.rename=true"];
    for (seed, settings) in [(0, &[][..]), (2, &renamed)] {
        let outcome = setup(&scenario("growing-files", settings), seed).run();
        assert_holds(&outcome);
        assert!(outcome.effective_faults() >= 5, "{settings:?}");
        assert_eq!(outcome.flow.records, 10_000);
        let freed = outcome.probes.iter().find(|(name, _)| *name == "block-freed");
        assert_eq!(freed.is_some_and(|(_, times)| *times > 0), settings.len() == renamed.len());
    }
}

#[test]
fn growing_files_need_writers_and_files() {
    for (settings, message) in [
        (&["cluster.writers=0"][..], "nobody appends"),
        (&["cluster.stores=1", "store.replication=1", "store.objects={}"], "cannot append"),
        (&["files.lease=1s"], "would lose them"),
        (&["input.medium=topic"], "the input is not in growing files"),
    ] {
        let wrong = catalog::load("growing-files", settings).unwrap_err().to_string();
        assert!(wrong.contains(message), "{wrong}");
    }
}
