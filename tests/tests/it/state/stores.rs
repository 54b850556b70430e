//! The replicated checkpoint store: checkpoint durations, and recovery from corrupt checkpoint
//! files.

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::record_outcomes::OutcomeRule;
use stormglass_scenarios::outcome::{Cause, RunOutcome, Verdict, Why};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_topologies::Registry;

/// Emits account names. The state consists of a thousand accounts of a million bytes each.
#[derive(Clone, Debug)]
struct Accounts;
impl Spout for Accounts {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["account"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        out.emit(&[record.text.as_str().into()]);
        Ok(())
    }
}

const ACCOUNTS: u64 = 1_000;
const BALANCE: ValueState = ValueState::new(0, "balance").weight(1_000_000);

#[derive(Clone, Debug)]
struct Ledger;
impl Bolt for Ledger {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(BALANCE);
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.put(BALANCE, 1.into());
        Ok(())
    }
}

fn ledger() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("ledger");
    builder.spout("accounts", Accounts, 1);
    builder.bolt("ledger", Ledger, 1).fields("accounts", &["account"]);
    builder
}

/// Returns the time from trigger to completion of one worker's first checkpoint of 10^9 bytes.
/// Later checkpoints find the state unchanged.
fn gigabyte_checkpoint_time(settings: &[&str]) -> Span {
    let text = r#"
        name = "gigabyte"
        topology.name = "ledger"
        input = { rate = "1k/s", partitions = 1, csv = { file = "accounts.csv" } }
        cluster = { workers = 1 }
        checkpoint = { interval = "2s", timeout = "300s" }
        disk.bandwidth = "1GB/s"
        phases.recovery = "300s"
    "#;
    let scenario = Scenario::parse_with(text, "gigabyte.toml", settings);
    let scenario = Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}")));
    let accounts: String = (0..ACCOUNTS).map(|n| format!("a{n}\n")).collect();
    let loader = |_: &str| Ok(InputFile::from_text(format!("account\n{accounts}")));
    let registry = Registry::default().with("ledger", ledger);
    let outcome = Setup::new(&scenario, &registry, &loader, 1).unwrap().run();
    assert_passes(&outcome);
    assert_eq!(outcome.checkpoints.last_bytes, 1_000 * 1_000_000);
    assert!(outcome.checkpoints.completed > 0);
    outcome.checkpoints.duration.max
}

/// A worker's 100 Mbit/s link carries 12.5 MB/s, so 10^9 bytes take 80 s, or half that on a link
/// twice as fast. Up to 2% overhead is allowed. Headers account for 0.35%: at least 114 bytes per
/// 32 KiB packet (66 for Ethernet, IP and TCP, plus the file name and offset). The rest is the
/// barrier, the last packet's trip through the replication pipeline, and two syncs.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_checkpoint_takes_as_long_as_its_bytes() {
    let fast = "network.worker-bandwidth=200Mbit/s";
    let cases: [(&str, &[&str], u64); 6] = [
        ("one store", &["network.worker-bandwidth=100Mbit/s"], 80),
        ("all links alike", &["network.bandwidth=100Mbit/s"], 80),
        (
            "two replicas",
            &["network.bandwidth=100Mbit/s", "cluster.stores=3", "store.replication=2"],
            80,
        ),
        (
            "three replicas",
            &["network.bandwidth=100Mbit/s", "cluster.stores=3", "store.replication=3"],
            80,
        ),
        ("twice as fast", &[fast], 40),
        ("that and three replicas", &[fast, "cluster.stores=3", "store.replication=3"], 40),
    ];
    for (what, settings, secs) in cases {
        let took = gigabyte_checkpoint_time(settings);
        println!("{what}: {took} for 10^9 bytes, which alone take {secs} s");
        let (least, most) = (Span::secs(secs), Span::secs(secs).scale(102, 100));
        assert!(took >= least && took <= most, "{what}: {took}, not {least} to {most}");
    }
}

fn corruption_scenario(faults: &str, retained: u16, stores: &str) -> Arc<Scenario> {
    let text = format!(
        r#"
        name = "rotten"
        topology = {{ name = "word-count", parallelism = {{ words = 1, count = 2, publish = 1 }} }}
        input = {{ rate = "200/s", words = {{ count = 3000, vocabulary = 100 }} }}
        cluster.workers = 2
        checkpoint = {{ interval = "1s", retained = {retained} }}
        phases.faults = "1%..95%"
        {stores}
        {faults}
        [[fault]]
        on = {{ event = "checkpoint-completed", nth = "4..6" }}
        crash = {{ who = "worker" }}
        "#
    );
    Arc::new(Scenario::parse(&text, "rotten.toml").unwrap_or_else(|problem| panic!("{problem}")))
}

fn probe(outcome: &RunOutcome, name: &str) -> u64 {
    outcome.probes.iter().find(|(probe, _)| *probe == name).map_or(0, |(_, hits)| *hits)
}

fn out_of_budget_reason(outcome: &RunOutcome) -> &Why {
    match outcome.inconclusive_reason() {
        Some(reason) => {
            assert_eq!(reason.cause, Cause::OutOfBudget);
            assert!(!reason.proofs.is_empty(), "{reason:?}");
            &reason.why
        }
        _ => panic!("seed {}: {:?}", outcome.seed, outcome.findings),
    }
}

/// A corrupt replica is detected on read. The other replica is used and copied to a third store.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_rotten_replica_is_found_and_replaced() {
    let rot = r#"[[fault]]
        on = { event = "checkpoint-completed", nth = "4" }
        times = 30
        rot = { who = "store-1" }"#;
    let scenario = corruption_scenario(rot, 1, "cluster.stores = 3\nstore.replication = 2");
    let (mut found, mut copied) = (0, 0);
    for seed in 0..20 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        found += probe(&outcome, "replica-flawed");
        copied += probe(&outcome, "file-copied");
    }
    assert!(found > 0 && copied > 0, "{found} found, {copied} copied");
}

/// Every replica of the newest checkpoint is corrupt, so the previous checkpoint is restored. Its
/// state and all later outputs are correct. Outputs that the newest checkpoint had made visible
/// appear twice, and the verdict reports that.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_checkpoint_before_a_rotten_one_is_used() {
    let rot = r#"[[fault]]
        on = { event = "checkpoint-completed", nth = "6" }
        rot = { who = "store", file = 8 }"#;
    let scenario = corruption_scenario(rot, 2, "");
    let mut fallbacks = 0;
    for seed in 0..20 {
        let outcome = setup(&scenario, seed).run();
        if outcome.verdict == Verdict::Passed {
            continue;
        }
        assert_eq!(outcome.verdict.name(), "hazard");
        assert!(outcome.record_outcomes.count(OutcomeRule::DestroyedCheckpoint) > 0, "seed {seed}");
        fallbacks += 1;
    }
    assert!(fallbacks >= 3, "{fallbacks} of 20 seeds restored the rotten checkpoint");
}

/// With no intact checkpoint left, the job does not invent state. The run stalls and reports why.
#[test]
fn lost_state_is_reported() {
    let rot = r#"[[fault]]
        on = { event = "checkpoint-completed", nth = "6" }
        times = 10
        rot = { who = "store" }"#;
    let scenario = corruption_scenario(rot, 1, "");
    let mut lost = 0;
    for seed in 0..20 {
        let outcome = setup(&scenario, seed).run();
        if outcome.verdict == Verdict::Passed {
            continue;
        }
        assert!(matches!(out_of_budget_reason(&outcome), Why::Unfinished { .. }));
        lost += 1;
    }
    assert!(lost >= 3, "{lost} of 20 seeds lost their state");
}
