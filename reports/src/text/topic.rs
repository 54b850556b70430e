//! Messages about the origin of a topic's records, and why readers miss some, or read them twice or
//! late.

use stormglass_scenarios::outcome::TopicFacts;

use crate::text::words::{plural, span};

/// Returns a line for the topic's origin, and one for each anomaly that affects its readers.
pub fn describe_topic(topic: &TopicFacts) -> Vec<String> {
    let TopicFacts { scenario, verdict, sink, isolation, .. } = topic;
    let mut lines = vec![format!("{isolation} from `{sink}` of {scenario}, verdict {verdict}")];
    if topic.is_copy {
        lines.push(format!("a copy of the records: {scenario} ran first, and alone"));
    }
    let mut add = |records: u64, text: &str| {
        if records > 0 {
            lines.push(format!("{} {text}", plural(records, "record")));
        }
    };
    add(topic.compacted, "removed by compaction, before the job started to read");
    let read = if *isolation == "read-committed" { "skipped" } else { "read twice" };
    let aborted = "the transaction was aborted, and the job wrote them again";
    add(topic.aborted, &format!("{read}: {aborted}"));
    let lost = "the transaction was open for longer than `sink.transaction-timeout`";
    add(topic.lost, &format!("never committed: {lost}"));
    add(topic.repeated, "read twice: the sink has no transactions, and the job wrote them again");
    let wait = span(topic.longest_wait);
    let late = format!("read up to {wait} after their commit: {} had", topic.waited_for);
    add(topic.late, &format!("{late} an older transaction open"));
    lines
}
