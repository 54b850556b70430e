//! Tests of `DiskHandle` and `RecordLog` under power losses.

use stormglass_harness::prelude::*;

use crate::{nodes, ticker};

#[derive(Debug)]
enum Records {
    Durable(usize),
    Recovered(usize),
}

fn record(number: usize) -> Vec<u8> {
    vec![number as u8; number * 97 % 1500]
}

/// Appends records of several sectors, and reports them as durable after each sync.
fn writer(system: &mut System<u64>) {
    let is_early = system.bug("early");
    system.budget.kinds.push(FaultKind::DiskError);
    system.server("writer", move |host| {
        let (mut log, records) = RecordLog::open(host.disk(), "log")?;
        let mut count = records.len();
        host.always("intact", records.into_iter().eq((0..count).map(record)));
        host.observe(Records::Recovered(count));
        Ok::<_, LogError>(ticker(host, move |host| {
            count += 2;
            let written =
                log.append(&record(count - 2)).and_then(|()| log.append(&record(count - 1)));
            if is_early && written.is_ok() {
                host.observe(Records::Durable(count));
            }
            written.and_then(|()| log.sync()).unwrap_or_else(|error| host.exit(error));
            host.observe(Records::Durable(count));
            host.complete(count);
        }))
    });
    let mut durable = 0;
    system.monitor("durable", move |seen, _| {
        let (Records::Durable(count) | Records::Recovered(count)) = *seen;
        if count < std::mem::replace(&mut durable, count) {
            Err("records are lost".into())
        } else {
            Ok(())
        }
    });
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_synced_records_survive_and_a_report_after_a_sync_waits_for_it() {
    Harness::new("log", writer).assert_passes(0..1_000);
}

#[test]
fn a_report_before_the_sync_is_caught_by_the_default_faults() {
    let harness = Harness::new("log", writer).bug("early");
    let failed = harness.assert_violates("durable", 0..30);
    assert!(
        harness.explain(&failed).contains("dies during the sync of log"),
        "{}",
        harness.explain(&failed)
    );
}

#[test]
fn a_corrupt_synced_record_is_not_taken_for_a_torn_end() {
    let corrupt = |host: &mut Host<u64>| {
        _ = host.disk().remove("log");
        let (mut log, _) = RecordLog::open(host.disk(), "log").unwrap();
        (0..2).for_each(|_| log.append(b"record").and(log.sync()).unwrap());
        host.disk().write_at("log", 25, b"?").unwrap();
        assert_eq!(RecordLog::open(host.disk(), "log").err(), Some(LogError::Corrupt(0)));
        host.complete("check");
    };
    nodes(|_| {}, corrupt).assert_passes(0..1);
}

#[test]
fn a_crash_lets_no_destructor_write() {
    struct Library(DiskHandle);
    impl Drop for Library {
        fn drop(&mut self) {
            self.0.write_at("closed", 0, b"cleanly").unwrap();
        }
    }
    let describe = |system: &mut System<u64>| {
        system.server("node", |host| {
            assert_eq!(host.disk().len("closed"), Err(DiskError::NotFound));
            let library: Box<dyn Send + Sync> = Box::new(Library(host.disk()));
            ticker(host, move |host| host.complete(size_of_val(&library)))
        });
    };
    Harness::new("library", describe).assert_passes(0..20);
}
