//! `replay`: a case is run again and compared with its recorded result.

use std::sync::Arc;

use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_topologies::Registry;

use super::run;
use crate::cli::{CommandResult, Error, ExitStatus, ReplayArgs};
use crate::files::{self, Files};
use crate::summary::Report;
use crate::text::json::Judged;
use crate::words::plural;
use crate::{shell, version};

/// The result of a replay as JSON.
#[derive(serde::Serialize)]
struct Replayed<'a> {
    reproduced: bool,
    recorded_digest: &'a str,
    recorded_verdict: &'a str,
    outcome: Judged<'a>,
}

/// Replays a case.
///
/// # Errors
/// If it is not a case, or not one that this program can read.
pub fn replay(args: &ReplayArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let case = files::case(&args.case)?;
    let files = Files::of_case(&case);
    let load = |name: &str| files.load(name);
    let mut setup = case.setup(registry, &load)?;
    setup.record = args.timeline;
    setup.chronicle = !args.json;
    let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
    let (outcome, outputs) = args.outputs.run(setup)?;
    run::note_panic(&outcome);
    let reproduced = is_same(&case, &outcome);
    let repeat = shell::replay(&args.case);
    let report = run::report(&scenario, &topology, &outcome, &repeat, args.timeline);
    let report = Report { shrunk: case.shrunk, ..report };
    let mut answer = run::answer(&report, args.json);
    if args.json {
        answer.text = super::json(&Replayed {
            reproduced,
            recorded_digest: &case.digest,
            recorded_verdict: &case.verdict,
            outcome: Judged::new(&outcome, &report.names()),
        });
    } else {
        let sentence = sentence(&case, &outcome, registry);
        answer.text.push_str(&format!("\n{}\n", sentence.trim_end()));
    }
    if !reproduced {
        answer.exit = ExitStatus::CouldNotJudge;
    }
    args.outputs.finish(&report, outputs, &mut answer);
    Ok(answer)
}

fn law(outcome: &RunOutcome) -> Option<&'static str> {
    outcome.violations().first().map(|violation| violation.invariant().name())
}

fn is_same(case: &Case, outcome: &RunOutcome) -> bool {
    let verdict = case.verdict == outcome.verdict.name() && case.law.as_deref() == law(outcome);
    verdict && case.digest == outcome.digest.to_string()
}

/// Whether the result is as recorded, and if not, what differs.
fn sentence(case: &Case, outcome: &RunOutcome, registry: &Registry) -> String {
    let name = |verdict: &str, law: Option<&str>| {
        law.map_or(verdict.to_string(), |law| format!("{verdict} ({law})"))
    };
    let recorded = name(&case.verdict, case.law.as_deref());
    let now = name(outcome.verdict.name(), law(outcome));
    let (program, digest) = (version::program(), outcome.digest.to_string());
    if is_same(case, outcome) {
        return "reproduced: same digest, same verdict".to_string();
    }
    if digest == case.digest {
        return format!(
            "not reproduced: the same run (same digest) has another verdict now\n  \
             recorded  {recorded}, by {}\n  now       {now}, by {program}",
            case.program
        );
    }
    format!(
        "not reproduced: the code, or a file that the scenario reads, has changed since\n  \
         recorded  {}  {recorded}, by {}\n  now       {digest}  {now}, by {program}\n{}",
        case.digest,
        case.program,
        by_triggers(case, registry)
    )
}

/// Whether the same invariant still breaks when each fault waits for its trigger. After a change of
/// the code, the recorded times mean nothing.
fn by_triggers(case: &Case, registry: &Registry) -> String {
    let Some(recorded) = &case.law else { return String::new() };
    let files = Files::of_case(case);
    let load = |name: &str| files.load(name);
    let Ok(mut setup) = case.setup(registry, &load) else { return String::new() };
    setup.plan = setup.plan.by_triggers();
    let outcome = setup.run();
    let said = match law(&outcome) {
        Some(law) if law == recorded => format!("the same invariant breaks ({law})"),
        Some(law) => format!("another invariant breaks ({law})"),
        None => match outcome.faults.iter().filter(|fault| fault.at.is_none()).count() {
            0 => format!("no invariant breaks: {}", outcome.verdict.name()),
            n => format!("no invariant breaks; not reached: {}", plural(n as u64, "fault")),
        },
    };
    format!("replayed by triggers instead of fixed times: {said}")
}
