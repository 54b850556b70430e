//! The tables of the page of limits.

use stormglass_inputs::decoding::MAX_SAMPLE_BYTES;
use stormglass_sim::limits::{Beyond, Limit};
use stormglass_tests::sources::tree;

use super::markdown::{code, escaped, table};

const SAMPLES: &[Limit] = &[Limit {
    name: "MAX_SAMPLE_BYTES",
    value: MAX_SAMPLE_BYTES as u64,
    unit: "bytes",
    beyond: Beyond::Refused,
    description: "A sample in a binary format, and a line or a JSON value of any other.",
}];

/// The headings of the page, each with the declarations below it.
const SECTIONS: [(&str, &[&[Limit]]); 4] = [
    (
        "Scenarios, runs and sweeps",
        &[stormglass_format::limits::LIMITS, stormglass_sim::limits::LIMITS, SAMPLES],
    ),
    ("SQL", &[stormglass_sql_functions::limits::LIMITS]),
    (
        "Your programs",
        &[stormglass_multilang::process::LIMITS, stormglass_connectors::kafka::LIMITS],
    ),
    ("Options", &[stormglass_harness::values::LIMITS]),
];

pub(super) fn page() -> String {
    let section = |(heading, limits): (&str, &[&[Limit]])| {
        let header = ["limit", "at most", "applies to", "beyond it"];
        format!("## {heading}\n\n{}", table(header, limits.iter().copied().flatten().map(row)))
    };
    SECTIONS.map(section).concat()
}

fn row(limit: &Limit) -> [String; 4] {
    let beyond = match limit.beyond {
        Beyond::Refused => "refused",
        Beyond::Inconclusive => "inconclusive",
        Beyond::JobError => "job error",
    };
    [
        code(&limit.name.trim_start_matches("MAX_").to_lowercase().replace('_', "-")),
        format!("{} {}", with_commas(limit.value), limit.unit),
        escaped(limit.description.trim()),
        beyond.into(),
    ]
}

fn with_commas(number: u64) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", with_commas(number / 1_000), number % 1_000),
    }
}

#[test]
fn the_page_has_each_declared_limit() {
    let listed = Vec::from_iter(SECTIONS.iter().flat_map(|(_, limits)| limits.concat()));
    for source in tree().iter().filter(|source| source.is_rust()) {
        let Some((_, rest)) = source.text.split_once(concat!("limits!", " {\n")) else { continue };
        for line in rest.lines().take_while(|line| *line != "}") {
            if let Some((name, _)) = line.trim().split_once(':')
                && !name.starts_with("//")
            {
                let is_listed = listed.iter().any(|limit| limit.name == name);
                assert!(is_listed, "{}: add its `LIMITS` to {}", source.path, file!());
            }
        }
    }
}
