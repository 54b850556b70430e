//! Tests that a panic in a bolt violates an invariant, while a panic in Stormglass is an internal
//! error.

use std::ffi::OsString;

use stormglass::cli::{ExitStatus, execute, with_arguments};
use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;

use crate::executable::Folder;

#[derive(Clone, Debug)]
struct Panics;

impl Bolt for Panics {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn execute(&mut self, _: &Tuple<'_>, _: &mut dyn BoltContext) -> Outcome {
        panic!("this bolt cannot spell")
    }
}

fn panics() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("panics");
    builder.spout("words", Words, 1);
    builder.bolt("spell", Panics, 1).shuffle("words");
    builder.sink("publish", 1).shuffle("spell");
    builder
}

fn unbuildable() -> TopologyBuilder {
    panic!("no such luck")
}

fn arguments(folder: &Folder, topology: &str) -> Vec<OsString> {
    let text = format!(
        "name = \"{topology}\"\ntopology.name = \"{topology}\"\n\
         input = {{ rate = \"1k/s\", words = {{ count = 100 }} }}\n"
    );
    folder.write("it.toml", &text);
    ["stormglass", "run", &folder.path("it.toml"), "--json"].map(OsString::from).to_vec()
}

#[test]
fn a_bolt_that_panics_violates_an_invariant() {
    let folder = Folder::new("panicking_bolt");
    let registry = Registry::default().with("panics", panics);
    let mut arguments = arguments(&folder, "panics");
    arguments.extend(["--case".into(), folder.path("it.case.json").into()]);
    let page = execute(arguments, &registry).unwrap();
    assert_eq!(page.exit, ExitStatus::Failed);
    for part in ["no-panic", "this bolt cannot spell", "spell[0]", "p0@", "seed 0"] {
        assert!(page.text.contains(part), "`{part}` is not in:\n{}", page.text);
    }
}

#[test]
fn a_panic_of_stormglass_is_no_verdict() {
    let folder = Folder::new("panicking_binary");
    let registry = Registry::default().with("unbuildable", unbuildable);
    let exit = with_arguments(&registry, arguments(&folder, "unbuildable").into_iter());
    assert_eq!(exit, ExitStatus::Internal);
}

#[test]
fn reaching_a_limit_prints_no_panic() {
    let command = "RUST_BACKTRACE=1 stormglass run word-count --set limits.events=5000";
    let output = Folder::new("panics-limit").shell(command);
    assert!(output.out.starts_with("inconclusive: the run reached its limit"), "{}", output.out);
    assert_eq!((output.code, output.err.as_str()), (Some(2), ""));
}
