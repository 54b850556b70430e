//! Loads a variant of a script whose state never expires, for the SQL oracle to compare with.

use std::sync::Arc;

use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_rules::options::table::STATE_TTL;
use stormglass_reference_sql::run_oracle::HostedEngine;
use stormglass_reference_sql::schedule::{Schedule, ScheduleResult};
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::parse_duration;
use stormglass_sql_syntax::{Definition, Statement, parse, with_option_values};

/// A time to live that no run reaches.
const ENDLESS_TTL: &str = "3650 d";
const EMIT_STRATEGY: &str = "scan.watermark.emit.strategy";

/// Lets the oracle run a script on the user's Flink, with expiry turned off.
#[derive(Debug)]
pub(super) struct FlinkEngine(pub(super) Arc<LoadedJob>);

impl HostedEngine for FlinkEngine {
    fn version(&self) -> &str {
        &self.0.flink.version
    }

    /// Whether Flink plans the same operator chains without expiry, so that the two jobs are
    /// comparable.
    fn can_suspend_expiry(&self) -> Result<bool, String> {
        let without_ttl = load_without_ttl(&self.0, None)?;
        let [original_chains, chains_without_ttl] = [&self.0, &without_ttl].map(|job| {
            Vec::from_iter(job.graph.chains.iter().map(|chain| (&chain.name, &chain.inputs)))
        });
        Ok(original_chains == chains_without_ttl)
    }

    fn run(&self, job: &Job, schedule: &Schedule) -> Result<ScheduleResult, String> {
        // A schedule can control only periodic watermarks.
        let without_ttl = load_without_ttl(&self.0, Some("on-periodic"))?;
        super::run_on_flink(schedule, job, &without_ttl).map_err(|failure| failure.to_string())
    }
}

/// Loads the job with effectively infinite TTLs, and with `emit_strategy` for all its watermarks.
pub(crate) fn load_without_ttl(
    job: &LoadedJob,
    emit_strategy: Option<&str>,
) -> Result<Arc<LoadedJob>, String> {
    let mut spec = job.spec.clone();
    if let Some(value) = spec.options.get_mut(STATE_TTL)
        && expires(value)
    {
        *value = ENDLESS_TTL.into();
    }
    let script = spec.script.as_mut().expect("the job is a script");
    script.text = script_without_ttl(&script.text, emit_strategy);
    LoadedJob::load(Arc::clone(&job.flink), spec, job.timeout)
        .map_err(|failure| failure.to_string())
}

fn expires(ttl: &str) -> bool {
    parse_duration(ttl).is_some_and(|ttl| !ttl.is_zero())
}

/// Changes the options in the script itself, because they take precedence over those of the job.
fn script_without_ttl(text: &str, emit_strategy: Option<&str>) -> String {
    let (mut ttls, mut table_options) = (Vec::new(), Vec::new());
    for parsed in parse(text, None, &[]) {
        match parsed.statement {
            Ok(Statement::Set(set)) if set.key == STATE_TTL => ttls.push(set),
            Ok(
                Statement::Create(.., Definition::Table { table, .. })
                | Statement::Alter(.., table),
            ) => table_options.extend(table.options),
            _ => {}
        }
        for hint in parsed.hints {
            match (hint.name.as_str(), hint.options) {
                ("STATE_TTL", Ok(options)) => ttls.extend(options),
                ("OPTIONS", Ok(options)) => table_options.extend(options),
                _ => {}
            }
        }
    }
    ttls.retain(|ttl| expires(&ttl.value));
    let mut changes = Vec::from_iter(ttls.into_iter().map(|ttl| (ttl, ENDLESS_TTL)));
    for option in table_options {
        if let Some(strategy) = emit_strategy
            && option.key == EMIT_STRATEGY
        {
            changes.push((option, strategy));
        }
    }
    with_option_values(text, changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_options_change() {
        let script = |ttl: &str, unquoted_ttl: &str, strategy: &str| {
            format!(
                "SET '{STATE_TTL}' = /* 1 h */ '{ttl}'; SET {STATE_TTL} = {unquoted_ttl};
             CREATE TABLE t (k STRING, f AS own(k)) WITH ('{EMIT_STRATEGY}' = '{strategy}');
             SELECT /*+ STATE_TTL('t' = '{ttl}', 'u' = '0') */ 'on-event', '1 h' FROM t"
            )
        };
        let changed = script_without_ttl(&script("1 h", "2 h", "on-event"), Some("on-periodic"));
        assert_eq!(changed, script(ENDLESS_TTL, &format!("'{ENDLESS_TTL}'"), "on-periodic"));
    }
}
