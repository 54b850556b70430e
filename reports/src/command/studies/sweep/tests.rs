use stormglass_harness::campaign::folder::Manifest as _;
use stormglass_studies::campaign::Shard;

use super::*;
use crate::cli;

fn args(words: &[&str]) -> SweepArgs {
    use clap::Parser;
    let words = ["stormglass", "sweep"].iter().chain(words);
    match cli::Cli::try_parse_from(words).unwrap().command {
        cli::CliCommand::Sweep(args) => args,
        _ => unreachable!(),
    }
}
fn manifest(words: &[&str]) -> Manifest {
    Manifest::new(&parse_request(&args(words), &Registry::default()).unwrap(), Shard::WHOLE)
        .unwrap()
}

const TINY: [&str; 7] = [
    "interval",
    "--vary",
    "checkpoint.interval=5s,10s",
    "--set",
    "input.words.count=400",
    "--seeds",
    "2",
];

#[test]
fn the_command_asks_for_the_same_again() {
    assert_eq!(
        manifest(&TINY).command,
        "stormglass sweep interval --vary checkpoint.interval=5s,10s \
         --set input.words.count=400 --seeds 0..2"
    );
    assert_eq!(
        manifest(&["--figure", "work-by-interval", "--set", "cluster.cores=2"]).command,
        "stormglass sweep --figure work-by-interval --set cluster.cores=2 --seeds 0..10"
    );
    let other = ["--figure", "work-by-interval", "--vary", "checkpoint.interval=2s,72s"];
    for words in [&TINY[..], &["--figure", "recovery-by-interval", "--seeds", "3..5"], &other] {
        let first = manifest(words);
        let again: Vec<&str> = first.command.split(' ').skip(2).collect();
        assert_eq!(manifest(&again), first);
    }
}

#[test]
fn differences_between_manifests_are_described() {
    let ours = manifest(&TINY);
    assert_eq!(ours.resume_conflict(&manifest(&TINY)), None);
    let other = |change: fn(&mut Vec<&str>)| {
        let mut words = TINY.to_vec();
        change(&mut words);
        ours.resume_conflict(&manifest(&words)).unwrap_or_default()
    };
    assert_eq!(other(|words| words[6] = "3"), "its seeds are 0..2, not 0..3");
    assert_eq!(
        other(|words| words[2] = "checkpoint.interval=5s,9s"),
        "it varies checkpoint.interval=5s,10s, not checkpoint.interval=5s,9s"
    );
    assert_eq!(
        other(|words| words[4] = "input.words.count=500"),
        "it sets input.words.count=400, not input.words.count=500"
    );
    // The choice of plot does not affect the rows.
    assert_eq!(other(|words| words.extend(["--measure", "useful-work"])), "");
    let unmeasured = manifest(&[&TINY[..], &["--measure", "useful-work"]].concat());
    let differs = unmeasured.resume_conflict(&ours).unwrap_or_default();
    assert_eq!(differs, "its runs have not measured the recovery time");
}

/// The output files do not depend on the number of threads, and the CSV columns are stable.
#[test]
fn the_same_sweep_gives_the_same_bytes() {
    let args = args(&TINY);
    let asked = parse_request(&args, &Registry::default()).unwrap();
    let manifest = Manifest::new(&asked, Shard::WHOLE).unwrap();
    let sweep = Sweep::new(&asked.scenario, asked.grid.clone(), asked.seeds.clone()).unwrap();
    let files = |jobs: usize| {
        let mut rows = Vec::new();
        let load = |name: &str| asked.files.load(name);
        let on_row = |row| {
            rows.push(row);
            Next::Continue
        };
        sweep.run(&Registry::default(), &load, jobs, &|_| true, on_row).unwrap();
        let swept = &stormglass_studies::sweep::SweepResults::new(&asked.grid, rows);
        let notes = &show::footnotes(&manifest, &asked.scenario, swept);
        let input = figure::FigureInput { swept, scenario: &asked.scenario, notes };
        show::render_files(&manifest, swept, &manifest.drawing.plot(&input), None)
    };
    let single = files(1);
    assert_eq!(single, files(3));
    let text = |name: &str| {
        let (_, bytes) = single.iter().find(|(file, _)| *file == name).unwrap();
        String::from_utf8(bytes.clone()).unwrap()
    };
    let header = |name: &str| text(name).lines().next().unwrap().replace(',', "\n");
    insta::assert_snapshot!("columns_of_runs", header("runs.csv"));
    insta::assert_snapshot!("columns_of_points", header("points.csv"));
    assert_eq!(text("runs.csv").lines().count(), 1 + 4);
    let page = text("index.html");
    assert!(page.contains("<svg ") && page.replace("&#x2f;", "/").contains(&manifest.command));
    // The page is self-contained: no script, style sheet or image.
    for outside in ["<script", "<link", "<img", "src=", "url("] {
        assert!(!page.contains(outside), "{outside}");
    }
}
