//! How often were the pages of an editor visited? Ready-made bolts answer requests of visitors.
//!
//! A record is the name of a page. Visitors with small numbers are editors: a page belongs to the
//! one who visited it last. Some visitors want to know how an editor is doing.

use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_engine::api::stream::DEFAULT_STREAM;
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::basic::{Enrich, RunningAggregate, Transform};
use stormglass_engine::operators::window::COUNT;

use super::visits::PageViews;

/// Number of editors.
const EDITORS: i64 = 20;
/// One visit of this number comes with a request.
const ASKS: i64 = 10;

fn visitor(tuple: &Tuple<'_>) -> i64 {
    tuple.values[1].as_int().unwrap_or(0)
}

/// The visitor's number asks, and the time names the request.
fn request(tuple: &Tuple<'_>) -> Vec<Vec<Value>> {
    let time = &tuple.values[2];
    let asks = time.as_int().is_some_and(|time| time % ASKS == 0);
    if asks { vec![vec![time.clone(), Value::Int(visitor(tuple) % EDITORS)]] } else { vec![] }
}

/// `visits` -> `with-editor`, with the table `editors` -> `views` by editor, which answers
/// `requests` -> `replies`.
pub fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("editor-views");
    PageViews::default().visits(&mut builder);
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
