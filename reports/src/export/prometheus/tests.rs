//! Tests against the published Prometheus exposition format.

use stormglass_harness::export::prometheus::format_labels;
use stormglass_scenarios::outcome::{ComponentFacts, LoadFacts, Quantiles};
use stormglass_sim::time::Span;

use super::{MetricsWriter, seconds};

#[test]
fn seconds_are_exact() {
    let texts = [0, 1, 1_500_000_000, 12_000_000_000, 1_000_000_001].map(Span).map(seconds);
    assert_eq!(texts, ["0", "0.000000001", "1.5", "12", "1.000000001"]);
}

#[test]
fn labels_are_escaped() {
    assert_eq!(format_labels(&[("a", "1"), ("b", "x\"y\\z\n")]), r#"a="1",b="x\"y\\z\n""#);
}

#[test]
fn a_summary_without_samples_has_no_quantiles() {
    let page = |quantiles| {
        let mut page = MetricsWriter::new(&[("seed", "7")]);
        super::summary(&mut page, "latency_seconds", "How long.", &quantiles);
        page.text
    };
    insta::assert_snapshot!(page(Quantiles::default()), @r#"
    # HELP stormglass_latency_seconds How long.
    # TYPE stormglass_latency_seconds summary
    stormglass_latency_seconds_count{seed="7"} 0
    "#);
    let [p50, p95, p99, max] = [1, 2, 3, 4].map(Span::millis);
    insta::assert_snapshot!(page(Quantiles { count: 9, p50, p95, p99, max }), @r#"
    # HELP stormglass_latency_seconds How long.
    # TYPE stormglass_latency_seconds summary
    stormglass_latency_seconds{seed="7",quantile="0.5"} 0.001
    stormglass_latency_seconds{seed="7",quantile="0.95"} 0.002
    stormglass_latency_seconds{seed="7",quantile="0.99"} 0.003
    stormglass_latency_seconds{seed="7",quantile="1"} 0.004
    stormglass_latency_seconds_count{seed="7"} 9
    "#);
}

#[test]
fn each_task_has_its_load() {
    let by_task = [900_000, 100_000].map(|busy| LoadFacts { busy, ..LoadFacts::default() });
    let all = LoadFacts { busy: 500_000, ..LoadFacts::default() };
    let (component, by_task) = ("count".to_string(), by_task.to_vec());
    let count = ComponentFacts { component, tasks: 2, all, busiest: 900_000, by_task };
    let mut page = MetricsWriter::new(&[("seed", "7")]);
    super::write_load(&mut page, &[count]);
    let lines = page.text.lines().filter(|line| line.contains("_bus") && !line.starts_with('#'));
    insta::assert_snapshot!(lines.collect::<Vec<_>>().join("\n"), @r#"
    stormglass_component_busiest_task_ratio{seed="7",component="count"} 0.900000
    stormglass_component_busy_ratio{seed="7",component="count"} 0.500000
    stormglass_task_busy_ratio{seed="7",component="count",task="0"} 0.900000
    stormglass_task_busy_ratio{seed="7",component="count",task="1"} 0.100000
    "#);
}
