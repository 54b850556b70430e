//! Tests that bugs in a user's bolt and sink are found, shrunk and explained.

use std::collections::BTreeSet;

use stormglass::cli::execute;
use stormglass::prelude::untyped::*;

use crate::executable::Folder;

mod vault;

const SEEN: MapState = MapState::new(0, "seen");
const BALANCE: ValueState = ValueState::new(1, "balance");

#[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct Settings {
    variant: String,
}

/// Balances of accounts from payments, some of which arrive twice.
#[derive(Clone, Debug)]
struct Book {
    variant: String,
    seen: BTreeSet<Value>,
}

impl Bolt for Book {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["account", "payment", "balance"]).state(SEEN).state(BALANCE);
        if self.variant == "probed" {
            declarer.sometimes("copy").sometimes("refund");
        }
    }

    #[allow(clippy::disallowed_types, reason = "it is the bug")]
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (payment, account) = (tuple.values[0].clone(), tuple.values[1].clone());
        let mut cents = tuple.values[2].as_int().unwrap();
        if self.variant == "seen-in-field" {
            if !self.seen.insert(payment.clone()) {
                return Ok(());
            }
        } else if SEEN.get(cx, &payment).is_some() {
            cx.sometimes("copy", true);
            return Ok(());
        } else {
            SEEN.put(cx, payment.clone(), 1i64.into());
        }
        if self.variant == "hash-order" && cents > 890 {
            let fees = std::collections::HashMap::from([("card", 1_i64), ("wire", 2)]);
            cents -= *fees.values().next().unwrap();
        }
        if self.variant == "fee" && payment.as_int() == Some(599) {
            cents -= 1;
        }
        let balance = cents + cx.get(BALANCE).and_then(Value::as_int).unwrap_or(0);
        cx.always("within-limit", self.variant != "limit" || balance < 3_000);
        cx.put(BALANCE, balance.into());
        cx.emit(&[account, payment, balance.into()]);
        Ok(())
    }
}

fn topology(settings: &Settings) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("pay");
    builder.spout("payments", TopicSpout(&["payment", "account", "cents"]), 2);
    let book = Book { variant: settings.variant.clone(), seen: BTreeSet::new() };
    builder.bolt("book", book, 3).fields("payments", &["account"]);
    builder.sink("publish", 2).fields("book", &["account"]);
    builder
}

fn folder(name: &str) -> Folder {
    let folder = Folder::new(&format!("payments-{name}"));
    folder.write("pay.csv", include_str!("payments/pay.csv"));
    folder.write("pay.toml", include_str!("payments/pay.toml"));
    folder.write("swarm.toml", include_str!("payments/swarm.toml"));
    folder
}

fn registry() -> Registry {
    Registry::default().with_settings("pay", topology).with_connector::<vault::Settings>("vault")
}

/// Runs a command, in which `./` is the folder. Returns its text on one line.
fn command(folder: &Folder, line: &str) -> String {
    let words = ["stormglass"].into_iter().chain(line.split(' '));
    let words = words.map(|word| word.replace("./", &folder.path("")));
    let text = execute(words, &registry()).unwrap().text;
    println!("{text}");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Shrinks the first failing seed with the runs of a campaign, and explains it.
fn explanation(folder: &Folder, job: &str) -> String {
    let run = |seed| command(folder, &format!("run {job} --seed {seed} --case ./it.case.json"));
    assert!((0..40).any(|seed| run(seed).starts_with("failed")), "no seed fails");
    command(folder, "shrink ./it.case.json --runs 200 --jobs 1");
    command(folder, "explain ./it.min.case.json")
}

/// The runs are nondeterministic, so each has a small chance of missing the cause. Without the
/// checker's repetitions, one in three would miss it.
#[test]
#[ignore = "slow: many runs"]
fn a_rare_use_of_the_order_of_a_hash_map_is_not_repeatable() {
    let folder = folder("hash-order");
    let run = |_| command(&folder, "run ./pay.toml --set topology.settings.variant=hash-order");
    let texts = Vec::from_iter((0..24).map(run));
    let named = texts.iter().filter(|text| text.contains("`repeatable`"));
    assert!(named.count() >= 22, "{texts:#?}");
}

#[test]
#[ignore = "slow: many runs"]
fn state_in_a_field_shrinks_to_a_payment_and_its_copy() {
    let job = "./pay.toml --set topology.settings.variant=seen-in-field";
    let text = explanation(&folder("seen-in-field"), job);
    assert!(text.contains("keeps state in a field") && text.contains("records to 2;"), "{text}");
}

#[test]
#[ignore = "slow: three searches"]
fn the_request_that_loses_a_row_is_shown() {
    for (variant, request) in [
        ("no-recommit", "sends open (xids (),"),
        ("abort-others", "sends open"),
        ("commit-last", "sends commit"),
    ] {
        let job = format!("./swarm.toml --set services.vault.variant={variant}");
        let text = explanation(&folder(variant), &job);
        assert!(text.contains("sends prepare") && text.contains(request), "{text}");
    }
}

#[test]
fn snapshots_show_a_cent_an_interval_and_a_removed_fault() {
    let folder = folder("snapshots");
    let run =
        |more: &str| command(&folder, &format!("run ./pay.toml -s 7 --snapshot ./kept{more}"));
    run(" --accept");
    assert_eq!(folder.read("kept/rows.txt").lines().skip(1).count(), 600);
    assert!(run("").starts_with("passed"));
    let fee = run(" --set topology.settings.variant=fee");
    assert_eq!(fee.matches(" @@ -").count(), 1, "{fee}");
    assert_eq!(fee.matches("\"payment\":599").count(), 2, "{fee}");
    assert!(!fee.contains("history.txt"));
    let one_fault = "fault=[{at='20%..40%',crash={who='worker-of:book'}}]";
    for setting in ["checkpoint.interval=5s", "checkpoint.interval=60s", one_fault, "fault=[]"] {
        let text = run(&format!(" --set {setting}"));
        assert!(text.contains("history.txt differs") && !text.contains("rows.txt"), "{setting}");
    }
}

#[test]
#[ignore = "slow: three searches"]
fn a_sink_that_loses_rows_fails_for_the_loss_and_not_for_the_stall() {
    let folder = folder("no-loss");
    for variant in ["no-recommit", "abort-others", "commit-last"] {
        let job = format!("./swarm.toml --set services.vault.variant={variant}");
        let run = |seed| command(&folder, &format!("run {job} --seed {seed} --case ./it.json"));
        let text = (0..40).map(run).find(|text| text.starts_with("failed")).expect(variant);
        let first_invariant = text.split_once("(invariant").unwrap().1.split('`').nth(1);
        assert_eq!(first_invariant, Some("no-loss"), "{text}");
        assert!(text.starts_with("failed: publish") || text.starts_with("failed: sink"), "{text}");
    }
}

#[test]
fn a_sink_that_never_aborts_is_a_hazard() {
    let folder = folder("never-abort");
    let crash = "fault=[{on={event='pre-committed',nth=5},crash={who='pre-committed-sink'}}]";
    for (variant, verdict) in [("never-abort", "hazard"), ("right", "passed")] {
        let line =
            format!("run ./pay.toml -s 1 --set {crash} --set services.vault.variant={variant}");
        let text = command(&folder, &line);
        assert!(text.starts_with(verdict), "{text}");
        assert_eq!(text.contains("prepared transaction"), verdict == "hazard", "{text}");
    }
}

#[test]
fn a_false_always_fails_the_run_with_its_name() {
    let folder = folder("always");
    for (setting, name) in [
        ("topology.settings.variant=limit", "`within-limit`"),
        ("services.vault.variant=strict", "`starts-empty`"),
    ] {
        let text =
            command(&folder, &format!("run ./pay.toml -s 1 --case ./it.json --set {setting}"));
        assert!(text.starts_with("failed") && text.contains(name));
    }
}

#[test]
fn a_campaign_lists_each_sometimes_that_it_never_reaches() {
    let folder = folder("sometimes");
    let line = "campaign ./pay.toml --seeds 2 -j1 --out ./runs --coverage --set fault=[] \
                --set topology.settings.variant=probed --set services.vault.variant=probed";
    let text = command(&folder, line);
    assert!(text.starts_with("inconclusive: pay: `sometimes:recommit` was tested in none of 2"));
    assert!(text.contains("`sometimes:refund`") && text.contains("`sometimes:several-due`"));
    assert!(text.contains("copy in 2 runs") && text.contains("refund in 0 runs"));
}

#[test]
#[should_panic = "`sometimes:refund` was not tested: it is not reached"]
fn a_test_demands_each_sometimes() {
    let folder = folder("demands");
    let settings = ["topology.settings.variant=probed"];
    Simulation::set(&folder.path("pay.toml"), &settings).with(registry()).passes(0..1);
}

/// Returns the payments on the cluster, and with the faults, of a new project.
fn with_faults_of_template(folder: &Folder, variant: &str) -> Simulation {
    let template = std::fs::read_to_string("templates/topology/scenarios/faults.toml").unwrap();
    let (job, _) = include_str!("payments/pay.toml").split_once("[cluster]").unwrap();
    let (_, faults) = template.split_once("[cluster]").unwrap();
    folder.write("new.toml", &format!("{job}[cluster]{faults}"));
    let setting = format!("services.vault.variant={variant}");
    let simulation = Simulation::set(&folder.path("new.toml"), &[&setting]);
    simulation.with(registry()).cases_into(folder.path("cases"))
}

fn assert_template_finds(variant: &str, seeds: u64) {
    let folder = folder(&format!("template-{variant}"));
    let simulation = with_faults_of_template(&folder, variant);
    let mut runs = (0..seeds).map(|seed| simulation.run(seed));
    let run = runs.find(|run| !run.outcome.violations().is_empty()).expect(variant);
    println!("{variant}: seed {}\n{}", run.outcome.seed, run.page);
    assert_eq!(run.outcome.summary(), "failed (no-loss)");
    with_faults_of_template(&folder, "right").passes(run.outcome.seed..run.outcome.seed + 1);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_faults_of_a_new_project_find_three_losing_sinks() {
    for variant in ["no-recommit", "abort-others", "commit-last"] {
        assert_template_finds(variant, 20);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_faults_of_a_new_project_find_a_zombie_that_aborts_newer_transactions() {
    assert_template_finds("abort-newer", 200);
}

#[test]
#[ignore = "slow: many seeds"]
fn the_faults_of_a_new_project_reach_the_edge_cases_of_a_right_sink() {
    with_faults_of_template(&folder("template-probed"), "probed").passes(0..20);
}
