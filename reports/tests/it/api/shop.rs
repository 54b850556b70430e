//! The guide's job with two topics, written with the prelude alone. Its scenario and its input are
//! in `guide/shop`.

use stormglass::prelude::*;

/// Revenue per merchant and hour, of the orders that were paid within ten minutes.
fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("shop");
    let strategy = WatermarkStrategy::bounded(Span::mins(1));
    let orders = TopicSpout(&["order", "merchant", "time", "euros"]);
    builder.spout("orders", orders, 2).watermarks("time", strategy);
    let payments = TopicSpout(&["order", "time"]);
    builder.spout("payments", payments, 2).reads("payments").watermarks("time", strategy);

    // Both producers send some records twice.
    let order = ["order"];
    let orders = Deduplicate::new(&order, &["merchant", "time", "euros"]);
    builder.bolt("new-orders", orders, 2).fields("orders", &order);
    let payments = Deduplicate::new(&order, &["time"]).ttl(Ttl::new(Span::hours(1)));
    builder.bolt("new-payments", payments, 2).fields("payments", &order);

    // A row of the join has `order`, the later `time` of the two, `merchant` and `euros`.
    let orders = JoinInput::new(&order, "time", &["merchant", "euros"]);
    let payments = JoinInput::new(&order, "time", &[]);
    let paid = Join::new(orders, payments).between(0, Span::mins(10).as_millis());
    builder.bolt("paid", paid, 2).fields("new-orders", &order).fields("new-payments", &order);

    let hourly = Window::tumbling(Span::hours(1)).aggregate(&["merchant"], "time", ("euros", SUM));
    builder.bolt("hourly", hourly, 2).fields("paid", &["merchant"]);
    builder.sink("publish", 1).shuffle("hourly");
    builder
}

fn shop() -> Simulation {
    Simulation::load("guide/shop/shop.toml").with(Registry::default().with("shop", topology))
}

#[test]
fn revenue_survives_faults() {
    let rows = shop().run(7).rows("publish");
    let expected = ["acme, 0, 30.5", "acme, 3600000, 7.25", "bolt, 0, 5.0", "bolt, 3600000, 112.0"];
    rows.select(&["merchant", "window_start", "euros"]).assert_eq(&expected);
    shop().passes(0..3); // Each seed is compared with `revenue.jsonl`.
}

#[test]
fn an_order_counts_once() -> Outcome {
    let mut job = TopologyHarness::new(&topology().build().unwrap());
    job.record("orders", "o1,acme,1000,9.5")?;
    job.record("orders", "o1,acme,1000,9.5")?;
    job.record("payments", "o1,2000")?;
    job.watermark("orders", 3_600_000)?;
    job.watermark("payments", 3_600_000)?;
    assert_eq!(job.take_published()[0][4], 9.5.into());
    Ok(())
}

const GUIDE: &str = include_str!("../../../guide/test-your-topology.md");

#[test]
fn the_guide_shows_the_scenario() {
    assert!(GUIDE.contains(include_str!("../../../guide/shop/shop.toml")));
}

/// Each type and constant of the API that the guide names is in the prelude.
#[test]
fn the_prelude_has_all_that_the_guide_uses() {
    let words = |text: &str| -> Vec<String> {
        text.split(|c: char| !c.is_alphanumeric() && c != '_').map(String::from).collect()
    };
    let api = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../engine/api/src");
    let mut folders = vec![api];
    let mut public = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let Ok(source) = std::fs::read_to_string(&path) else {
                folders.push(path);
                continue;
            };
            let items = source.lines().filter(|line| line.starts_with("pub "));
            public.extend(items.filter_map(|line| words(line).into_iter().nth(2)));
        }
    }
    // Code is either between backticks or indented.
    let indented = GUIDE.lines().filter(|line| line.starts_with("    "));
    let code = GUIDE.split('`').skip(1).step_by(2).chain(indented).flat_map(words);
    let is_item = |word: &String| word.starts_with(char::is_uppercase) && public.contains(word);
    let used: Vec<String> = code.filter(is_item).collect();
    assert!(
        ["Join", "SUM", "TopologyHarness"]
            .iter()
            .all(|name| used.iter().any(|other| other == name))
    );
    let (_, exports) = include_str!("../../../src/prelude.rs").split_once("\npub use").unwrap();
    let exported = words(exports);
    let missing: Vec<&String> = used.iter().filter(|name| !exported.contains(name)).collect();
    assert!(missing.is_empty(), "the prelude lacks {missing:?}");
}
