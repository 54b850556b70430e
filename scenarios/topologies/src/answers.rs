//! Page views per editor, served on request. Built from closures and ready-made bolts.
//!
//! A record is the name of a page. Visitors with small numbers are editors, and a page belongs to
//! the editor who visited it last. Some visits also request the view count of an editor.

use serde::{Deserialize, Serialize};
use stormglass_api::operators::basic::{Enrich, RunningAggregate};
use stormglass_api::operators::window::COUNT;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::typed::Dataflow;

use super::visits::{PageViews, Visit};

const EDITORS: u64 = 20;
/// One in this number of visits carries a request.
const REQUEST_EVERY: i64 = 10;

#[derive(Serialize, Deserialize)]
struct Edit {
    page: String,
    visitor: u64,
}

#[derive(Serialize, Deserialize)]
struct Owner {
    page: String,
    editor: u64,
}

#[derive(Serialize, Deserialize)]
struct Request {
    request: i64,
    editor: u64,
}

/// Returns the request of a visit, if any. The visit's time is the request ID, and the visitor's
/// number selects the editor.
fn request(Visit { visitor, time, .. }: Visit) -> Option<Request> {
    (time % REQUEST_EVERY == 0).then_some(Request { request: time, editor: visitor % EDITORS })
}

/// `visits` -> `with-editor`, with the table `editors` -> `views` by editor, which answers
/// `requests` -> `replies`.
pub fn topology() -> TopologyBuilder {
    let flow = Dataflow::new("editor-views");
    let visits = PageViews::default().spout(&flow);
    visits
        .flat_map("editors", 1, |Visit { page, visitor, .. }| {
            (visitor < EDITORS).then_some(Edit { page, visitor })
        })
        .map("table", 1, |edit| Owner { page: edit.page, editor: edit.visitor });
    // A ready-made bolt with inputs of different types is connected by the untyped builder.
    flow.untyped(|builder| {
        let with_editor = Enrich::new(&["visitor"], "page", &["editor"]);
        builder.bolt("with-editor", with_editor, 3).shuffle("visits").all("table", DEFAULT_STREAM);
    });
    visits.flat_map("requests", 1, request);
    let mut builder = flow.finish();
    let views = RunningAggregate::new(&["editor"], ("views", COUNT)).on_request("request");
    builder
        .bolt("views", views, 3)
        .fields("with-editor", &["editor"])
        .fields("requests", &["editor"]);
    builder.sink("replies", 1).shuffle("views");
    builder
}
