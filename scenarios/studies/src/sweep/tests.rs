use stormglass_scenarios::catalog;

use super::grid::GridAxis;
use super::*;

fn sweep() -> Sweep {
    let base = catalog::load("interval", &["input.words.count=300"]).unwrap();
    let axes = ["checkpoint.interval=5s,20s", "cluster.restart-delay=1s,2s,3s"];
    let axes = axes.map(|text| GridAxis::parse(text).unwrap()).to_vec();
    Sweep::new(&base, Grid { axes }, 3..5).unwrap()
}

fn rows(sweep: &Sweep, jobs: usize, is_selected: &(dyn Fn(u64) -> bool + Sync)) -> Vec<SweepRow> {
    let mut rows = Vec::new();
    let each = |run: SweepRun| {
        rows.push(run.row);
        Next::Continue
    };
    sweep
        .run(&Registry::default(), &|_, file| catalog::file(file), jobs, is_selected, each)
        .unwrap();
    rows
}

#[test]
fn runs_are_numbered_cell_by_cell() {
    let sweep = sweep();
    assert_eq!(sweep.runs(), 12);
    let row = sweep
        .run_batch(&Registry::default(), &|_, file| catalog::file(file), 9)
        .unwrap()
        .remove(0)
        .row;
    assert_eq!((row.cell, row.seed), (4, 4));
    assert_eq!(row.at, ["20s", "2s"]);
    assert_eq!(sweep.run_number(4, 4), 9);
    assert_eq!(row.facts.verdict, Verdict::Passed);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_threads_and_parts_change_nothing() {
    let sweep = sweep();
    let all = rows(&sweep, 1, &|_| true);
    assert_eq!(all.len(), 12);
    assert_eq!(rows(&sweep, 3, &|_| true), all);
    let mut parts = rows(&sweep, 2, &|number| number % 2 == 1);
    parts.extend(rows(&sweep, 1, &|number| number % 2 == 0));
    let lines = |swept: SweepResults| -> Vec<SweepRow> {
        swept.points.into_iter().flat_map(|p| p.runs).collect()
    };
    assert_eq!(lines(SweepResults::new(&sweep.grid, parts)), all);
}

#[test]
fn a_row_is_the_same_when_it_is_read_again() {
    let row = sweep()
        .run_batch(&Registry::default(), &|_, file| catalog::file(file), 0)
        .unwrap()
        .remove(0)
        .row;
    let line = serde_json::to_string(&row).unwrap();
    assert_eq!(serde_json::from_str::<SweepRow>(&line).unwrap(), row);
}

#[test]
fn cells_are_found_along_an_axis() {
    let sweep = sweep();
    let swept = SweepResults::new(&sweep.grid, (0..6).map(|cell| row(&sweep, cell)));
    let cells = swept.along_first_axis().into_iter().map(|(x, point)| (x, point.runs[0].cell));
    assert_eq!(Vec::from_iter(cells), [(5.0, 0), (20.0, 3)]);
}

fn row(sweep: &Sweep, cell: usize) -> SweepRow {
    SweepRow { cell, at: sweep.grid.labels(cell), seed: 0, facts: SweepFacts::default() }
}

#[test]
fn a_cell_that_makes_no_sense_is_told_before_anything_runs() {
    let base = catalog::load("interval", &["input.words.count=300"]).unwrap();
    let axis = GridAxis::parse("checkpoint.intervall=1s,2s").unwrap();
    let problem = Sweep::new(&base, Grid { axes: vec![axis] }, 0..1).unwrap_err();
    assert!(problem.to_string().contains("did you mean `interval`"), "{problem}");
}

#[test]
fn a_sweep_stops_when_it_is_told_to() {
    let (sweep, mut seen) = (sweep(), 0);
    let each = |_| {
        seen += 1;
        Next::Stop
    };
    sweep.run(&Registry::default(), &|_, file| catalog::file(file), 1, &|_| true, each).unwrap();
    assert!(seen < 12, "{seen}");
}
