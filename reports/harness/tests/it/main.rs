//! Integration tests of the protocol runner, through its public API.

mod checks;
mod disks;
mod echo;
mod faults;
mod locks;
mod members;
mod streams;

use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_harness::prelude::*;

/// A process that calls a function every 100 ms while there is load, and ignores messages.
struct Ticker<F>(F);

impl<F: FnMut(&mut Host<u64>) + 'static> Handler<u64> for Ticker<F> {
    fn on_timer(&mut self, _: u64, host: &mut Host<u64>) {
        if host.has_load() {
            self.0(host);
            host.set_timer(Span::millis(100), 0);
        }
    }
    fn on_message(&mut self, _: NodeId, _: u64, _: &mut Host<u64>) {}
    fn on_command(&mut self, _: &str, _: &mut Host<u64>) {}
}

fn ticker<F: FnMut(&mut Host<u64>)>(host: &mut Host<u64>, tick: F) -> Ticker<F> {
    host.set_timer(Span::millis(100), 0);
    Ticker(tick)
}

/// Returns a system of three tickers called `node`, without random faults.
fn nodes(
    describe: impl Fn(&mut System<u64>) + Send + Sync + 'static,
    tick: fn(&mut Host<u64>),
) -> Harness {
    Harness::new("nodes", move |system| {
        system.budget.faults = 0;
        system.servers("node", 3, move |host| ticker(host, tick));
        describe(system);
    })
}

/// Asserts that a test fails with each of these phrases.
#[track_caller]
fn assert_fails<T>(test: impl FnOnce() -> T, phrases: &[&str]) {
    let panic = catch_unwind(AssertUnwindSafe(test)).err().expect("it fails");
    let text = panic.downcast_ref::<String>().unwrap();
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(phrases.iter().all(|phrase| words.contains(phrase)), "{text}");
}
