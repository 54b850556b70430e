//! A campaign as JUnit XML.
//!
//! Each scenario is a suite. The first test case is the scenario itself, and each kind of failure
//! adds another. Test case names do not depend on seeds or shards, so that CI can track their
//! history.

use super::tally::{FailureGroup, Tally};
use crate::page;
use crate::words::plural;

#[cfg(test)]
mod tests;

/// Renders the XML document.
pub(super) fn xml(tallies: &[&Tally]) -> String {
    let suites: String = tallies.iter().map(|tally| suite(tally)).collect();
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n{suites}</testsuites>\n")
}

fn suite(tally: &Tally) -> String {
    let name = escape_attribute(&tally.scenario);
    let time = format!("{:.3}", tally.time.as_secs_f64());
    let case = |case: &str, time: &str, inside: &str| {
        let attributes =
            format!("classname=\"{name}\" name=\"{}\" time=\"{time}\"", escape_attribute(case));
        format!("    <testcase {attributes}>{inside}</testcase>\n")
    };
    let (runs, failed) = (plural(tally.runs, "run"), tally.failures.len());
    let skipped = tally.holds + tally.broken == 0;
    let result = match tally.broken {
        0 if skipped => {
            let why = tally.unjudged.first().map_or("nothing ran", |doubt| &doubt.why);
            format!("<skipped message=\"{}\"/>", escape_attribute(why))
        }
        0 => String::new(),
        broken => {
            let message = format!("{broken} of {runs} broken");
            format!("<failure type=\"broken\" message=\"{message}\"></failure>")
        }
    };
    let mut cases = case(&tally.scenario, &time, &result);
    for failure in &tally.failures {
        cases += &case(&failure.name(), "0", &failed_case(tally, failure));
    }
    let missing = u64::from(!tally.missing.is_empty());
    if missing > 0 {
        let message = escape_attribute(&format!("no result of seeds {}", tally.missing));
        cases += &case("all shards", "0", &format!("<error message=\"{message}\"></error>"));
    }
    let tests = 1 + failed as u64 + missing;
    let failures = failed + usize::from(tally.broken > 0);
    format!(
        "  <testsuite name=\"{name}\" tests=\"{tests}\" failures=\"{failures}\" \
         errors=\"{missing}\" skipped=\"{}\" time=\"{time}\">\n{cases}  </testsuite>\n",
        u64::from(skipped)
    )
}

fn failed_case(tally: &Tally, failure: &FailureGroup) -> String {
    let FailureGroup { signature, seed, sentence, replay, .. } = failure;
    let text = format!("{}, e.g. seed {seed}\n{sentence}\n{replay}", failure.format_runs(tally));
    format!(
        "<failure type=\"{}\" message=\"{}\">{}</failure>",
        escape_attribute(&signature.law.to_string()),
        escape_attribute(sentence),
        page::escaped(&text)
    )
}

/// Escapes text for an XML attribute, including newlines, which parsers would turn into spaces.
fn escape_attribute(text: &str) -> String {
    page::escaped(text).replace('\n', "&#10;")
}
