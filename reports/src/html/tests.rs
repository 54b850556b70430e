//! Tests of HTML escaping and of the thinning of observations.

use stormglass_harness::text::lines::Mark;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::data::thin_out;
use crate::page::escaped;
use crate::summary::timeline::TimelineEvent;

#[test]
fn text_is_escaped() {
    assert_eq!(escaped("<a href=\"x\">&"), "&lt;a href=&quot;x&quot;&gt;&amp;");
}

/// Rare kinds are kept in full. Frequent kinds share the remaining quota, and keep their first
/// events.
#[test]
fn rare_kinds_survive_frequent_ones() {
    let event = |sign| TimelineEvent {
        at: Instant::ZERO,
        node: Some(NodeId::new(1, 1)),
        mark: Mark("soft", sign, ""),
        description: String::new(),
        event: None,
    };
    let all: Vec<TimelineEvent> = "o-o-o-G-o-o?o-o-".chars().map(event).collect();
    let kept = |limit| thin_out(&all, limit).iter().map(|told| told.mark.1).collect::<String>();
    assert_eq!(kept(100), "o-o-o-G-o-o?o-o-");
    assert_eq!(kept(8), "o-o-o-G?");
    assert_eq!(kept(3), "-G?");
    assert_eq!(kept(0), "");
}
