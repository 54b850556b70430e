use super::*;

#[test]
fn shipped_figures_are_well_formed() {
    let all = presets();
    for preset in &all {
        let grid = preset.grid(&[]).unwrap();
        preset.draw.check(&grid).unwrap();
        let base = stormglass_scenarios::catalog::load(&preset.scenario, &preset.set).unwrap();
        let sweep = stormglass_studies::sweep::Sweep::new(&base, grid, 0..preset.seeds);
        sweep.unwrap_or_else(|problem| panic!("{}: {problem}", preset.name));
        assert!(preset.asks.ends_with('?'), "{}", preset.name);
        assert_eq!(find(&preset.name).unwrap(), *preset);
    }
    let mut names: Vec<&str> = all.iter().map(|preset| preset.name.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), all.len());
}

/// Overriding the values of an axis keeps its joined keys and its additional points.
#[test]
fn a_figure_takes_other_values() {
    let grid = |name: &str, vary: &str| find(name).unwrap().grid(&[vary.to_string()]).unwrap();
    let work = grid("work-by-interval", "checkpoint.interval=2s..72s:log7");
    assert_eq!(work.axes[0].name, "checkpoint interval");
    assert_eq!(work.axes[0].points.len(), 8);
    assert_eq!(work.axes[0].points[0].settings.len(), 3);
    assert_eq!(work.axes[0].points[7].label, "adaptive");
    let size = grid("recovery-by-state-size", "input.rate=1/s,10/s");
    assert_eq!((size.axes.len(), size.axes[0].name.as_str()), (3, "input.rate"));
    assert_eq!(grid("recovery-by-state-size", "state.backend=log").axes[2].points.len(), 1);
}

#[test]
fn an_unknown_figure_is_answered_with_the_nearest() {
    let problem = find("work-by-intervall").unwrap_err().to_string();
    assert!(problem.contains("did you mean `work-by-interval`"), "{problem}");
}

#[test]
fn what_has_no_numbers_cannot_be_drawn() {
    let drawing = Drawing::Lines { measures: vec![Measure::RecoveryTime], says: None };
    let grid = |text: &str| Grid { axes: vec![GridAxis::parse(text).unwrap()] };
    assert!(drawing.check(&grid("a=1s,2s")).is_ok());
    let problem = drawing.check(&grid("state.backend=file,log")).unwrap_err().to_string();
    assert!(problem.contains("no numbers") && problem.contains("e.g. checkpoint.interval="));
    assert!(drawing.check(&Grid { axes: Vec::new() }).is_err());
}
