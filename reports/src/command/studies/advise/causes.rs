//! The properties of a job that limit it: overload, shared cores, calls, skew, and its sinks.

use stormglass_sim::time::Span;
use stormglass_studies::advise::{Advice, HotTask, SAFE_LOAD};
use stormglass_studies::failover::{TriedSettings, bottleneck};
use stormglass_studies::sweep::grid::Unit;

use super::page::{AdvicePage, format_duration, no_recovery};
use crate::plot::quantity;
use crate::text::words::{self, Names, plural};

/// A latency goal up to this value forces very frequent checkpoints on a job with transactional
/// sinks.
const SHORT_LATENCY: Span = Span::secs(10);

/// Returns a sentence if the job cannot keep up with its input, worded as in `run`.
pub(in crate::command) fn overload(settings: &TriedSettings) -> Option<String> {
    let why = settings.shortfall?.why();
    let reason = Names::new(&settings.scenario, &settings.topology).why_inconclusive(&why);
    Some(format!("With today's settings there is {reason}."))
}

impl AdvicePage<'_> {
    /// Returns the causes that apply, each with its label.
    pub(super) fn causes(&self) -> Vec<(&'static str, String)> {
        let causes = [
            ("overload", overload(&self.advice.today)),
            ("skew", self.skew()),
            ("cores", self.cores()),
            ("calls", self.calls()),
            ("sink", self.sink()),
        ];
        causes.into_iter().filter_map(|(label, text)| Some((label, text?))).collect()
    }

    /// Describes the task that has far more load than the others of its vertex, if there is one.
    fn skew(&self) -> Option<String> {
        let HotTask { vertex, index, tasks, load, mean_load, even_recovery } =
            self.advice.hot_task.as_ref()?;
        let [load, mean] = [load, mean_load].map(|share| quantity(*share, Unit::Share));
        let task =
            index.map_or(String::new(), |index| format!(" (simulated as {vertex}[{index}])"));
        let today = self.advice.today.worst_recovery();
        let cost = even_recovery.filter(|even| *even < today).map_or(String::new(), |even| {
            let instead = today.is_finite().then(|| format!(", not {}", format_duration(today)));
            format!(
                " With even keys and partitions, today's worst recovery would take {}{}.",
                format_duration(even),
                instead.unwrap_or_default()
            )
        });
        Some(format!(
            "The hot task of `{vertex}`{task} has a load of {load}; the mean of its {tasks} tasks \
             is {mean}.{cost} More tasks do not spread a hot key: split it, or aggregate before \
             the exchange."
        ))
    }

    /// Returns a sentence if the cores that a machine's tasks share limit the job more than any one
    /// task does.
    fn cores(&self) -> Option<String> {
        let scenario = &self.advice.today.scenario;
        let (load, cores) = (scenario.core_load(), scenario.cluster.cores);
        (load > SAFE_LOAD.max(bottleneck(scenario).1)).then(|| {
            format!(
                "The tasks of one machine share {} (`cluster.cores`), and have work for {}. If a \
                 vertex waits for a service, write that time as `wait`: unlike `cpu`, it needs no \
                 core.",
                plural(cores.into(), "core"),
                quantity(load * f64::from(cores), Unit::Number)
            )
        })
    }

    /// Returns a sentence if the limiting vertex spends most of its time waiting for external
    /// calls.
    fn calls(&self) -> Option<String> {
        let Advice { today, advised, .. } = self.advice;
        let (name, load) = bottleneck(&today.scenario);
        let vertex = today.topology.components().iter().find(|vertex| &*vertex.name == name)?;
        let is_limit = load > SAFE_LOAD || bottleneck(&advised.scenario).1 < load;
        (is_limit && vertex.busy_time() > vertex.cpu * 2).then(|| {
            format!(
                "`{name}` mostly waits for calls. If the service can take them, more asynchronous \
                 calls in flight lower its load without more machines: try --set \
                 topology.vertices.{name}.calls=N."
            )
        })
    }

    /// Returns a sentence if transactional sinks make the goals hard or impossible to meet.
    fn sink(&self) -> Option<String> {
        let Advice { today, advised, with_transactions, .. } = self.advice;
        let sinks =
            Vec::from_iter(today.transactional_sinks().iter().map(|sink| format!("`{sink}`")));
        let (is_transactional, sinks) = (!sinks.is_empty(), words::join_with_and(&sinks));
        let is_hurried = is_transactional
            && self.goals.are_met(advised)
            && self.goals.max_latency.is_some_and(|limit| limit <= SHORT_LATENCY);
        let cost = match with_transactions {
            Some(nearest) => format!(
                "and no settings were found that then meet the goals with a reserve: with a \
                 checkpoint every {}, {}",
                format_duration(nearest.interval()),
                self.obstacle(nearest)
            ),
            None if is_hurried => "so --max-latency needs frequent checkpoints".into(),
            None => return None,
        };
        Some(format!(
            "The outputs of {sinks} wait for commits, {cost}. An idempotent sink writes at once, \
             by key; during a replay, readers can see older values again. A plain sink needs no \
             key, but repeats records."
        ))
    }

    /// Says why settings with transactions miss the goals.
    fn obstacle(&self, nearest: &TriedSettings) -> String {
        let [is_slow, is_late] = self.goals.ratios(nearest).map(|ratio| ratio > 1.0);
        match nearest.worst {
            Err(why) => no_recovery(why).into(),
            _ if is_late => format!("the latency is {}", format_duration(nearest.latency())),
            Ok(worst) if is_slow => format!("a recovery takes {}", format_duration(worst.recovery)),
            Ok(_) => format!("each takes {}", format_duration(nearest.checkpoint_time())),
        }
    }
}
