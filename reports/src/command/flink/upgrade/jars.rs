//! `upgrade old.jar new.jar`: one run without faults, with the operation `upgrade` half way.

use stormglass_flink::upgrade::{StateEffect, UpgradeAllowance};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Operation, Override};
use stormglass_multilang::Programs;
use stormglass_scenarios::outcome::{UpgradeEffect, UpgradedState, Verdict, Why};
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_topologies::Registry;

use super::UpgradeArgs;
use super::render::JunitResult;
use crate::cli::script::ScriptArgs;
use crate::command::result::{CommandResult, ExitStatus, exit_status};
use crate::command::run::save_case;
use crate::page::{Terminal, printable};
use crate::summary::Report;
use crate::text::json::OutcomeJson;
use crate::text::json::versioned::ResultJson;
use crate::text::words::unless_empty;
use crate::{files, shell};

/// Number of kept states that a short report names.
const MAX_KEPT_STATES: usize = 4;

pub(super) fn upgrade(
    args: &UpgradeArgs,
    registry: &Registry,
) -> Result<CommandResult, Diagnostic> {
    check_arguments(args)?;
    let registry = registry.clone().with_programs(Programs::allowed());
    let setup =
        crate::command::load_setup(&args.old, &settings(args, &registry)?, args.seed, &registry)?;
    let outcome = setup.clone().run();
    let report = JarUpgrade::judge(Report::of_run(&setup, &outcome, ""));
    let saved = save_case(&setup.scenario, &outcome, args.case.as_deref());
    let terminal = Terminal::of_stdout();
    let text = match &saved {
        _ if args.json => report.json(),
        Ok(Some(path)) => report.page(terminal) + &terminal.rerun("replay", &shell::replay(path)),
        _ => report.page(terminal),
    };
    let mut result = CommandResult::new(text, report.exit);
    result.record_write_error(saved.map(|_| ()));
    if let Some(path) = &args.junit {
        result.write_file(path, &report.junit(args));
    }
    Ok(result)
}

fn check_arguments(args: &UpgradeArgs) -> Result<(), Diagnostic> {
    if !files::jar::is_jar(&args.new) {
        let problem = Diagnostic::new(&args.new, "only a jar starts from the savepoint of a jar");
        return Err(problem.help("name a .jar file"));
    }
    let options =
        [("--pause", args.pause.is_some()), ("--drain", args.drain), ("--native", args.native)];
    match options.iter().find(|(_, is_given)| *is_given) {
        Some((option, _)) => Err(Diagnostic::new(option, "this needs scripts").help("remove it")),
        None => Ok(()),
    }
}

fn settings(args: &UpgradeArgs, registry: &Registry) -> Result<Vec<Override>, Diagnostic> {
    let mut operation = TreeNode::default();
    operation.set("at", "50%");
    operation.set("upgrade.jar", args.new.as_str());
    operation.set("upgrade.ignore-unclaimed-state", args.ignore_unclaimed_state);
    let mut settings = vec![
        Override::new("operation", SettingsTree::List(vec![operation])),
        Override::new("fault", SettingsTree::List(Vec::new())),
    ];
    let max_records = |records: u32| Override::new("topology.jar.max-records", u64::from(records));
    settings.extend(args.records.map(max_records));
    let allows_loss = args.allowed.contains(&UpgradeAllowance::Effect(StateEffect::Lost));
    let job = ScriptArgs {
        allowed: Vec::from_iter(allows_loss.then(|| Operation::UPGRADE_HAZARD.to_string())),
        ..args.job()
    };
    job.add_settings(Some(&args.old), &mut settings, registry)?;
    Ok(settings)
}

/// A run, with its verdict in the words and exit codes of an upgrade of scripts.
struct JarUpgrade<'a> {
    run: Report<'a>,
    states: &'a [UpgradedState],
    verdict: &'static str,
    sentence: String,
    exit: ExitStatus,
}

impl<'a> JarUpgrade<'a> {
    fn judge(run: Report<'a>) -> Self {
        use ExitStatus::{Broken, Holds};
        let outcome = run.outcome;
        let states = outcome.upgrades.last().map_or(&[][..], |facts| &facts.states[..]);
        let has_started = outcome.upgrades.last().is_some_and(|facts| facts.has_started);
        let has = |effect| states.iter().any(|state| state.effect == effect);
        let (_, on_run) = run.verdict_sentence();
        let (verdict, exit, sentence) = match outcome.unjudged().map(|unjudged| &unjudged.why) {
            Some(Why::UpgradeRefused { .. }) if has(UpgradeEffect::RefusedAtSubmission) => {
                ("refused", Broken, "Flink rejects the savepoint at submission".to_string())
            }
            Some(Why::UpgradeRefused { .. }) => {
                ("refused", Broken, "the job is accepted, and cannot read its state".to_string())
            }
            Some(Why::RecordFails { .. } | Why::BoltFails { .. }) if has_started => {
                ("refused", Broken, format!("the job starts, and fails while running: {on_run}"))
            }
            Some(Why::OldJobUnjudged { .. }) => {
                let sentence = format!("{on_run}; `run` the old jar to see why");
                (run.verdict_label(), ExitStatus::CouldNotJudge, sentence)
            }
            None if outcome.verdict.is_hazard() => {
                ("wrong", Broken, "Flink reports no error, but state is lost".to_string())
            }
            None if outcome.verdict == Verdict::Holds => {
                let state = match has(UpgradeEffect::Lost) {
                    true => "state is lost, as allowed",
                    false if has(UpgradeEffect::Unknown) => "state may be lost, as allowed",
                    false => "all state fits",
                };
                ("restores", Holds, format!("{state}; the new job ran to the end of the input"))
            }
            _ => (run.verdict_label(), exit_status(&outcome.verdict), on_run),
        };
        JarUpgrade { run, states, verdict, sentence, exit }
    }

    fn page(&self, terminal: Terminal) -> String {
        let mut page = terminal.headline(self.exit.style(), self.verdict, &self.sentence);
        let outcome = self.run.outcome;
        for violation in outcome.violations().iter().filter(|_| !outcome.verdict.is_hazard()) {
            page += &terminal.line("found", &self.run.names().finding(&violation.finding));
        }
        let mut kept = Vec::new();
        for UpgradedState { component, state, effect, reason } in self.states {
            let name = printable(&format!("`{state}` of {component}"));
            if *effect == UpgradeEffect::Kept {
                kept.push(name);
                continue;
            }
            let label = if effect.is_refusal() { "refused" } else { effect.name() };
            page += &terminal.line(label, &(name + &unless_empty(": ", &printable(reason), "")));
        }
        if kept.len() > MAX_KEPT_STATES && !terminal.is_verbose() {
            let others = kept.split_off(MAX_KEPT_STATES);
            kept.push(format!("and {} more", others.len()));
        }
        page.extend((!kept.is_empty()).then(|| terminal.line("kept", &kept.join(", "))));
        page
    }

    fn json(&self) -> String {
        let result = ResultJson {
            verdict: self.verdict,
            passed: self.exit == ExitStatus::Holds,
            summary: self.sentence.clone(),
            report: self.page(Terminal::NONE.short()),
            seed: Some(self.run.outcome.seed.to_string()),
            ..ResultJson::default()
        };
        result.document(&OutcomeJson::new(self.run.outcome, &self.run.names()))
    }

    fn junit(&self, args: &UpgradeArgs) -> String {
        let (verdict, exit, page) = (self.verdict, self.exit, self.page(Terminal::NONE));
        JunitResult { verdict, exit, sentence: &self.sentence, page }.to_xml(&args.old, &args.new)
    }
}
