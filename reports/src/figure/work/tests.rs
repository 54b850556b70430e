use stormglass_studies::sweep::useful_work::FormulaGap;

use super::*;

const PARAMETERS: FormulaParameters = FormulaParameters { cost: 1.0, mtbf: 20.0, restart: 1.0 };

/// Builds points around the best interval, with measurements given by the function `curve`.
fn measured_work(from: f64, to: f64, error: f64, curve: impl Fn(f64) -> f64) -> MeasuredWork {
    let point = |step: i32| {
        let interval = from * libm::pow(to / from, f64::from(step) / 8.0);
        UsefulWorkComparison {
            interval,
            failures: 500,
            measured: curve(interval),
            error,
            formula: PARAMETERS.useful_work(interval),
            model: curve(interval),
            gap: FormulaGap { during_checkpoint: 0.02, extra_downtime: 0.01 },
        }
    };
    let compared: Vec<UsefulWorkComparison> = (0..=8).map(point).collect();
    MeasuredWork {
        assumptions: PARAMETERS,
        fitted: fit_optimum(&compared),
        compared,
        adaptive: None,
        overhead: Vec::new(),
    }
}

#[test]
fn the_title_is_found_from_the_data() {
    let exact = |interval| PARAMETERS.useful_work(interval);
    let text = title(&measured_work(2.2, 20.0, 0.003, exact));
    assert!(text.starts_with("Useful work is highest at a checkpoint interval of 6."), "{text}");
    // Checkpoints cost almost nothing.
    let free = FormulaParameters { cost: 0.001, ..PARAMETERS };
    assert_eq!(
        title(&measured_work(2.2, 20.0, 0.003, |interval| free.useful_work(interval))),
        "Useful work is highest at the shortest interval, 2.2 s: failures cost more than \
         checkpoints"
    );
    // Failures are rare.
    let calm = FormulaParameters { mtbf: 5_000.0, ..PARAMETERS };
    assert_eq!(
        title(&measured_work(2.2, 20.0, 0.003, |interval| calm.useful_work(interval))),
        "Useful work is highest at the longest interval, 20 s: checkpoints cost more than \
         failures"
    );
    assert_eq!(
        title(&measured_work(2.2, 20.0, 0.003, |_| 0.7)),
        "Between 2.2 s and 20 s the checkpoint interval makes no measurable difference"
    );
    // A small loss that halves at the optimum is significant, given the errors of those points.
    let mut rare = measured_work(2.2, 20.0, 0.0001, |interval| {
        let log = libm::log(interval / 6.6);
        0.982 - 0.01 * log * log
    });
    rare.compared[8].error = 0.01;
    let text = title(&rare);
    assert!(text.starts_with("Useful work is highest at a checkpoint interval of 6."), "{text}");
    assert_eq!(
        title(&measured_work(2.2, 20.0, 0.001, |x| 0.5 + 0.1 * libm::log(x.min(5.0)))),
        "Useful work is highest from a checkpoint interval of 5.03 s on"
    );
}

#[test]
fn the_verdict_says_whether_the_formula_holds() {
    let exact = |interval| PARAMETERS.useful_work(interval);
    let holds = measured_work(2.2, 20.0, 0.003, |interval| exact(interval) + 0.005).verdict();
    assert!(holds.contains("agree with the exact formula within 3 standard errors (max 0.3 %)"));
    assert!(holds.contains(" measured, 6.68 s computed ("), "{holds}");
    let differs = measured_work(2.2, 20.0, 0.003, |interval| exact(interval) - 0.03).verdict();
    assert!(differs.contains("at 9 of 9 intervals (max 3 %)"), "{differs}");
    assert!(differs.contains("Up to 2 % is work done during checkpoints, up to 1 % is downtime"));
}

#[test]
fn the_table_has_a_line_for_each_interval() {
    let mut found = measured_work(2.2, 20.0, 0.003, |interval| PARAMETERS.useful_work(interval));
    found.adaptive = Some((0.7, 0.002, 6.9));
    let page = found.page();
    assert_eq!(page.lines().count(), 1 + 9 + 1 + 2);
    assert!(page.contains("adaptive") && page.contains("ends at 6.9 s"), "{page}");
}
