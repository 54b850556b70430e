//! Page views per editor, served on request. Built only from ready-made bolts.
//!
//! A record is the name of a page. Visitors with small numbers are editors, and a page belongs to
//! the editor who visited it last. Some visits also request the view count of an editor.

use stormglass_api::operators::basic::{Enrich, RunningAggregate, Transform};
use stormglass_api::operators::window::COUNT;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use super::visits::PageViews;

const EDITORS: i64 = 20;
/// One in this number of visits carries a request.
const REQUEST_EVERY: i64 = 10;

fn visitor(tuple: &Tuple<'_>) -> i64 {
    tuple.values[1].as_int().unwrap_or(0)
}

/// Returns the request of a visit, if any. The visit's time is the request ID, and the visitor's
/// number selects the editor.
fn request(tuple: &Tuple<'_>) -> Vec<Vec<Value>> {
    let time = &tuple.values[2];
    let has_request = time.as_int().is_some_and(|time| time % REQUEST_EVERY == 0);
    Vec::from_iter(has_request.then(|| vec![time.clone(), Value::Int(visitor(tuple) % EDITORS)]))
}

/// `visits` -> `with-editor`, with the table `editors` -> `views` by editor, which answers
/// `requests` -> `replies`.
pub fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("editor-views");
    PageViews::default().add_spout(&mut builder);
    let editors = Transform::filter(&["page", "visitor"], |visit| visitor(visit) < EDITORS);
    builder.bolt("editors", editors, 1).shuffle("visits");
    let table = Transform::map(&["page", "editor"], |visit| visit.values.to_vec());
    builder.bolt("table", table, 1).shuffle("editors");
    let with_editor = Enrich::new(&["visitor"], "page", &["editor"]);
    builder.bolt("with-editor", with_editor, 3).shuffle("visits").all("table", DEFAULT_STREAM);
    let requests = Transform::flat_map(&["request", "editor"], request);
    builder.bolt("requests", requests, 1).shuffle("visits");
    let views = RunningAggregate::new(&["editor"], ("views", COUNT)).on_request("request");
    builder
        .bolt("views", views, 3)
        .fields("with-editor", &["editor"])
        .fields("requests", &["editor"]);
    builder.sink("replies", 1).shuffle("views");
    builder
}
