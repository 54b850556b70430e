//! The README and the guide show what the binary prints. After an intended change, refresh them:
//! `cargo xtask refresh guide`.
//!
//! In a `console` block, a line that starts with `$ ` is a command, and the lines up to the next
//! one are its standard output, which must not be empty. Their last line states the exit code of
//! the binary: `# exit code 1`. A refresh never changes that line.
//!
//! A `toml` block is a scenario, or a part of one. A `rust` block is a part of the examples
//! `parcels`, `shop` and `own_sink`, which have tests of their own.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use stormglass::prelude::Hosts;
use stormglass_format::scenario::Scenario;
use stormglass_harness::campaign::job_count;
use stormglass_runner::parallel::{self, Next};
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;

use crate::api::own_sink::key_value;
use crate::executable::Folder;

/// Files with the Rust code that the guide shows.
const RUST: [&str; 7] = [
    "reports/harness/tests/it/echo.rs",
    "reports/templates/protocol/src/lib.rs",
    "reports/templates/topology/src/lib.rs",
    "reports/templates/topology/tests/faults.rs",
    "reports/tests/it/api/shop.rs",
    "reports/tests/it/api/own_sink/key_value.rs",
    "tests/parcels/forgetful.rs",
];

/// Base scenario that completes a partial `toml` block.
const BASE: &str = r#"
name = "example"
topology.name = "word-count"
input = { rate = "1k/s", words = { count = 20_000 } }
cluster.workers = 4
cluster.coordinators = 3
"#;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The pages in a folder and its subfolders.
fn pages_in(folder: &Path) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            pages.extend(pages_in(&path));
        } else if path.extension().is_some_and(|ending| ending == "md") {
            pages.push(path);
        }
    }
    pages.sort();
    pages
}

/// The README and the pages of the guide.
fn pages() -> Vec<PathBuf> {
    [vec![root().join("README.md")], pages_in(&root().join("reports/guide"))].concat()
}

/// Returns the first line number and the contents of each code block in `language`.
fn blocks<'a>(page: &'a str, language: &str) -> Vec<(usize, &'a str)> {
    let fence = format!("```{language}\n");
    let starts = page.match_indices(&fence).map(|(at, _)| at + fence.len());
    starts
        .map(|at| {
            let line = page[..at].lines().count() + 1;
            (line, page[at..].split("```").next().unwrap_or_default())
        })
        .collect()
}

/// Prefix of the line that states a command's exit code.
const EXIT_CODE: &str = "# exit code ";

/// Reruns the commands of a page. Returns the page with their current output, and an error for each
/// command that has no output or an exit code other than the stated one.
fn refreshed(page: &str, folder: &Folder) -> (String, Vec<String>) {
    let (mut out, mut dead, mut inside) = (String::new(), Vec::new(), false);
    let mut lines = page.lines().peekable();
    while let Some(line) = lines.next() {
        out += &format!("{line}\n");
        if line.starts_with("```") {
            inside = line == "```console";
        }
        let Some(command) = line.strip_prefix("$ ").filter(|_| inside) else { continue };
        let is_output = |line: &&str| !line.starts_with("$ ") && !line.starts_with("```");
        let last = std::iter::from_fn(|| lines.next_if(is_output)).last();
        let stated = last.filter(|line| line.starts_with(EXIT_CODE));
        let output = folder.shell(command);
        // The test starts the binary as Cargo does, but most readers have installed it.
        let binary = if command.contains("cargo run --") { "cargo run --" } else { "stormglass" };
        out += &output.out.replace("cargo run --", binary);
        out.extend(stated.map(|line| format!("{line}\n")));
        let actual = format!("{EXIT_CODE}{}", output.code.expect("no signal was sent"));
        if output.out.trim().is_empty() {
            dead.push(format!("`{command}` has no output\n{}", output.err));
        } else if stated != Some(&actual) {
            let stated = stated.unwrap_or("no exit code");
            dead.push(format!("`{command}` ends with `{actual}`; the page has `{stated}`"));
        }
    }
    (out, dead)
}

#[test]
fn a_dead_example_is_noticed() {
    let folder = Folder::new("readme-dead");
    let dead = |block: &str| refreshed(&format!("```console\n{block}\n```\n"), &folder).1.len();
    assert_eq!(dead("$ stormglass list | head -n 1\n# exit code 0"), 0);
    assert_eq!(dead("$ stormglass list | head -n 1"), 1);
    assert_eq!(dead("$ stormglass list | head -n 1\n# exit code 1"), 1);
    assert_eq!(dead("$ stormglass list | sed -n '/^Failed/p'\n# exit code 0"), 1);
    assert_eq!(dead("$ stormglass nothing 2>&1 | head -n 1\n# exit code 0"), 1);
}

#[test]
#[ignore = "slow: every command of the guide"]
fn readme_and_guide_show_the_output_of_the_binary() {
    let pages = pages();
    let check = |at: u64| Ok::<String, Infallible>(check_outputs(&pages[at as usize]));
    let mut complaints = String::new();
    let Ok(()) = parallel::run(&check, job_count(None), 0..pages.len() as u64, &|_| true, |more| {
        complaints.push_str(&more);
        Next::Continue
    });
    assert!(complaints.is_empty(), "{complaints}");
}

#[test]
#[ignore = "slow: a plot of 35 runs"]
fn the_figure_in_the_readme_is_the_output_of_the_binary() {
    let readme = std::fs::read_to_string(root().join("README.md")).unwrap();
    let command = readme.lines().find(|line| line.starts_with("    stormglass plot ")).unwrap();
    let folder = Folder::new("readme-figure");
    assert_eq!(folder.shell(command).code, Some(0));
    let figure = folder.read("stormglass-runs/plot-recovery/figure.svg");
    let stored = root().join("reports/guide/trade-off.svg");
    crate::stored::check("guide", &stored, &figure).unwrap_or_else(|error| panic!("{error}"));
}

/// Runs the commands of a page, and returns the complaints.
fn check_outputs(path: &Path) -> String {
    let name = path.strip_prefix(root()).unwrap().to_string_lossy();
    let page = std::fs::read_to_string(path).unwrap();
    if page.contains("$ stormglass new words --python")
        && !crate::subprocesses::has_python("pystorm")
    {
        return String::new();
    }
    let (now, dead) = refreshed(&page, &Folder::new(&format!("readme-{}", name.replace('/', "-"))));
    let mut complaints = String::from_iter(dead.iter().map(|what| format!("{name}: {what}\n")));
    complaints.extend(crate::stored::check("guide", path, &now).err());
    complaints
}

#[test]
fn readme_and_guide_have_valid_examples() {
    let rust = RUST.map(|path| std::fs::read_to_string(root().join(path)).unwrap());
    for path in pages() {
        let page = std::fs::read_to_string(&path).unwrap();
        let place = |line| format!("{}:{line}", path.display());
        for (line, block) in blocks(&page, "rust") {
            let found = rust.iter().any(|file| file.contains(block));
            assert!(found, "{}: this code is not in reports/templates/topology", place(line));
        }
        for (line, block) in blocks(&page, "toml") {
            let base = if block.starts_with("name = ") { "" } else { BASE };
            let scenario = Scenario::parse(&format!("{base}{block}"), &place(line));
            let scenario = Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}")));
            let registry =
                key_value::registry().with_programs(stormglass_multilang::Programs::allowed());
            let setup = Setup::new(&scenario, &registry, &catalog::file, 0);
            assert!(setup.is_ok(), "{}: {}", place(line), setup.unwrap_err());
        }
        for (at, _) in page.match_indices("](") {
            let link = page[at + 2..].split([')', '#']).next().unwrap_or_default();
            let there = link.contains("://") || path.with_file_name(link).exists();
            assert!(there, "{}: no such file: {link}", path.display());
        }
    }
}

#[test]
fn each_page_is_in_the_book() {
    let guide = root().join("reports/guide");
    let summary = std::fs::read_to_string(guide.join("SUMMARY.md")).unwrap();
    for path in pages_in(&guide).iter().filter(|path| !path.ends_with("SUMMARY.md")) {
        let name = path.strip_prefix(&guide).unwrap().display();
        assert!(summary.contains(&format!("]({name})")), "add {name} to SUMMARY.md");
    }
}

/// The last column of each table names scenarios and test files, which must exist.
#[test]
fn what_the_guide_lists_is_there() {
    let page = std::fs::read_to_string(root().join("reports/guide/what-it-simulates.md")).unwrap();
    let shown = page.lines().filter_map(|line| line.strip_suffix(" |")?.rsplit_once("| "));
    let tests = root().join("tests/tests/it");
    let mut names = 0;
    for (_, cell) in shown {
        let parts: Vec<&str> = cell.split('`').collect();
        for pair in parts.as_chunks::<2>().0 {
            let is_there = match pair[0].ends_with("test ") {
                true => tests.join(pair[1].replace("::", "/") + ".rs").is_file(),
                false => catalog::list().iter().any(|entry| entry.name == pair[1]),
            };
            assert!(is_there, "{cell}");
            names += 1;
        }
    }
    assert!(names > 40, "{names}");
}
