//! Checks the upgrade of a jar, in one run without faults that has an `upgrade` operation halfway
//! through the input.

use stormglass_flink::upgrade::{StateEffect, UpgradeAllowance};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Operation, Override};
use stormglass_multilang::Programs;
use stormglass_scenarios::outcome::{UpgradeEffect, UpgradedState, Verdict};
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_topologies::Registry;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Finding, Violation};

use super::UpgradeArgs;
use crate::cli::script::ScriptArgs;
use crate::command::result::CommandResult;
use crate::files::hosts::Hosts;
use crate::files::jars::{Engine, engine_of};
use crate::kinds::classify::Kind;
use crate::report::Page;
use crate::report::json::ResultJson;
use crate::summary::Report;
use crate::text::json::OutcomeJson;
use crate::text::words::unless_empty;
use crate::{files, shell};

/// Number of kept states that a short report names.
const MAX_KEPT_STATES: usize = 4;

/// Runs the old jar, upgrades it to the new one, and reports what happened to its state.
pub(super) fn upgrade(
    args: &UpgradeArgs,
    registry: &Registry,
) -> Result<CommandResult, Diagnostic> {
    check_arguments(args)?;
    let registry = registry.clone().with_programs(Programs::allowed());
    let setup = crate::command::load_setup(
        args.old,
        &settings(args, &registry)?,
        args.savepoint.seed,
        &registry,
    )?;
    let outcome = setup.clone().run();
    let run = Report::of_run(&setup, &outcome, "");
    let saved = files::save_case(
        &setup.scenario,
        &outcome,
        Kind::FlinkJar.name(),
        args.savepoint.case.as_deref(),
    );
    let mut page = page(&run);
    let text = if args.json {
        let details = OutcomeJson::new(&outcome, &run.names());
        ResultJson::new(&page, Some(outcome.seed)).document(&details)
    } else {
        if let Ok(Some(path)) = &saved {
            page.rerun = Some(("replay", shell::replay(path)));
        }
        page.text(run.terminal)
    };
    let mut result = CommandResult::new(text, page.verdict);
    result.record_write_error(saved.map(|_| ()));
    if let Some(path) = args.junit {
        let job = args.reference.id.in_project();
        result.write_file(path, &page.junit(&job, &format!("upgrade from {}", args.old)));
    }
    Ok(result)
}

fn check_arguments(args: &UpgradeArgs) -> Result<(), Diagnostic> {
    if !files::jar::is_jar(args.new) {
        let problem = Diagnostic::new(args.new, "a jar can only be upgraded to another jar");
        return Err(problem.help("name a .jar file"));
    }
    let engine = engine_of(args.old, args.job.jar.class.as_deref(), &args.job.jar.class_path);
    if engine.is_some_and(|engine| engine != Engine::Flink) {
        let problem = Diagnostic::new(args.old, "this is a Kafka application or a Storm jar");
        return Err(problem.help("only Flink jobs have savepoints"));
    }
    let options = [
        ("--pause", args.savepoint.pause.is_some()),
        ("--drain", args.savepoint.drain),
        ("--native", args.savepoint.native),
    ];
    match options.iter().find(|(_, is_given)| *is_given) {
        Some((option, _)) => {
            Err(Diagnostic::new(option, "this option applies only to SQL scripts")
                .help("remove it"))
        }
        None => Ok(()),
    }
}

/// Returns the settings that add the upgrade to the old jar's scenario and remove its faults.
fn settings(args: &UpgradeArgs, registry: &Registry) -> Result<Vec<Override>, Diagnostic> {
    let mut operation = TreeNode::default();
    operation.set("at", "50%");
    operation.set("upgrade.jar", args.new);
    operation.set("upgrade.ignore-unclaimed-state", args.ignore_unclaimed_state);
    let mut settings = vec![
        Override::new("operation", SettingsTree::List(vec![operation])),
        Override::new("fault", SettingsTree::List(Vec::new())),
    ];
    let max_records = |records: u32| Override::new("topology.jar.max-records", u64::from(records));
    settings.extend(args.savepoint.records.map(max_records));
    let allows_loss = args.allowed.contains(&UpgradeAllowance::Effect(StateEffect::Lost));
    let job = ScriptArgs {
        allowed: Vec::from_iter(allows_loss.then(|| Operation::UPGRADE_HAZARD.to_string())),
        ..args.job.clone()
    };
    job.add_named(args.old, &mut settings, registry)?;
    Ok(settings)
}

/// Returns the report of the run, with the same labels (`restores`, `refused`, `wrong`) and exit
/// codes as the upgrade of a SQL script.
fn page(run: &Report<'_>) -> Page {
    let outcome = run.outcome;
    let states = outcome.upgrades.last().map_or(&[][..], |facts| &facts.states[..]);
    let has_started = outcome.upgrades.last().is_some_and(|facts| facts.has_started);
    let has_effect = |effect| states.iter().any(|state| state.effect == effect);
    let (_, run_sentence) = run.verdict_sentence();
    let fails_to_run = has_started && outcome.code_failure().is_some();
    let remarks = Vec::from_iter(outcome.warnings.iter().filter_map(|warning| match warning {
        Warning::UserCode { component, note } => Some(format!("{}: {}", component.0, note.0)),
        _ => None,
    }));
    let is_about_rows =
        |violation: &Violation| matches!(violation.finding, Finding::OperatorDiverged { .. });
    let (verdict, sentence) = match outcome.verdict {
        _ if fails_to_run => {
            ("refused", format!("the job starts, and fails while running: {run_sentence}"))
        }
        Verdict::Hazard if has_effect(UpgradeEffect::RefusedAtSubmission) => {
            ("refused", "Flink rejects the savepoint at submission".to_string())
        }
        Verdict::Hazard if states.iter().any(|state| state.effect.is_refusal()) => {
            ("refused", "the job is accepted, and cannot read its state".to_string())
        }
        Verdict::Hazard if has_effect(UpgradeEffect::Lost) => {
            ("wrong", "Flink reports no error, but state is lost".to_string())
        }
        Verdict::Passed => {
            let state = match has_effect(UpgradeEffect::Lost) {
                true => "state is lost, as allowed",
                false if has_effect(UpgradeEffect::Unknown) => "state may be lost, as allowed",
                false => "all state is compatible",
            };
            let rows = match run.scenario.allows(Operation::UPGRADE_HAZARD) {
                true => "rows are not compared",
                false if !remarks.is_empty() => "not all rows are compared",
                false => "the rows equal those of the new job without an upgrade",
            };
            let clauses = [vec![state.into(), rows.into()], run.untested_parts()].concat();
            ("restores", clauses.join("; "))
        }
        Verdict::Failed if has_started && outcome.violations().iter().all(is_about_rows) => {
            ("wrong", "Flink reports no error, but the rows are wrong".to_string())
        }
        _ => (run.verdict_label(), run_sentence),
    };
    let refusal = fails_to_run.then_some(Verdict::Hazard);
    let decision = Verdict::of(refusal.into_iter().chain([outcome.verdict]));
    let mut page = Page::new(decision, verdict, sentence);
    if outcome.verdict != Verdict::Hazard {
        // Skip the first violation, which the headline describes unless its label is `wrong`.
        for violation in outcome.violations().iter().skip(usize::from(verdict != "wrong")) {
            page.lead.line("found", run.names().finding(&violation.finding));
        }
    }
    page.lead.each("warning", remarks);
    let mut kept = Vec::new();
    for UpgradedState { component, state, effect, reason } in states {
        let name = format!("`{state}` of {component}");
        if *effect == UpgradeEffect::Kept {
            kept.push(name);
            continue;
        }
        let label = if effect.is_refusal() { "refused" } else { effect.name() };
        page.lead.line(label, name + &unless_empty(": ", reason, ""));
    }
    if kept.len() > MAX_KEPT_STATES && !run.terminal.is_verbose() {
        let others = kept.split_off(MAX_KEPT_STATES);
        kept.push(format!("and {} more", others.len()));
    }
    page.lead.line("kept", kept.join(", "));
    page
}
