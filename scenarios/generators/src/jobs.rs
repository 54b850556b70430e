//! Generates whole jobs from seeds: a topology or a query, combined with random cluster features.
//!
//! A generated job is correct, and claims no stronger guarantee than its features provide. A failed
//! run is therefore an engine bug or a false alarm of a checker. A topology or query that is
//! rejected is a bug too.
//!
//! A *dimension* is one aspect of a job, such as its recovery mechanism, and has named
//! *alternatives*. [`GeneratedJob::draw`] chooses one alternative per dimension. If validation
//! rejects the result, it tries another. The generator has no list of incompatible pairs, so it
//! combines two features as soon as Stormglass accepts them together.
//!
//! The first seeds have the jobs of the `corpus`. Later ones alternate between fresh large and tiny
//! jobs (see `series`). The first large jobs follow a covering array, `array.txt`, which ensures
//! that alternatives occur in pairs. Later ones choose by weight alone.
//!
//! To add a feature, add an alternative or a dimension to `cluster`, an operator to `topology`, or
//! a clause to `grammar/general.txt`. `CONTRIBUTING.md` describes the remaining steps.
//!
//! Suggested reading order: this file; `series`; `draft`; `records` (the input); `fragment` (pieces
//! of SQL); `topology`, `query`, `script` and `shipped` (the kinds of jobs); `cluster` and
//! `connectors` (the other dimensions); `keys` (all remaining keys, drawn from their declarations).
//!
//! `choice` makes a single choice. `cargo xtask refresh pairs` computes the covering array.

use stormglass_sim::draw::RandomStream;
use stormglass_topologies::Registry;

use self::choice::{ArrayRow, Offer, hash};
use self::cluster::operations::Combination;
pub use self::corpus::{Mutation, Recipe};
use self::draft::Draft;
pub use self::draft::{Feature, GeneratedJob};
pub use self::script::{GENERATED_SCRIPT, RecordedScript};
use self::series::{Round, Series, SeriesPosition};
use stormglass_format::PlanCache;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{JobKind, Override, Scenario};

pub mod choice;
mod cluster;
mod connectors;
mod corpus;
mod draft;
mod fragment;
mod keys;
mod query;
mod records;
mod script;
mod series;
mod shipped;
mod topology;

impl GeneratedJob {
    /// Generates the job that the scenario `general` runs for a seed.
    ///
    /// # Panics
    /// If no attempt gives a valid job, which is a bug.
    pub fn draw(seed: u64) -> GeneratedJob {
        GeneratedJob::of_recipe(&Recipe::of_seed(seed), seed)
    }

    /// Generates the job of a recipe, which is to run with `seed`.
    ///
    /// # Panics
    /// As [`GeneratedJob::draw`].
    pub fn of_recipe(recipe: &Recipe, seed: u64) -> GeneratedJob {
        let job = GeneratedJob::try_draw(recipe, series::ALL, &|_| true, &[]);
        let mut job = job.unwrap_or_else(|last| panic!("job {recipe}: {last}"));
        recipe.place(&mut job, seed);
        job
    }

    /// Generates the large job with this number, using only alternatives for which `allowed` holds.
    ///
    /// # Panics
    /// If Stormglass refuses every allowed combination that is drawn.
    pub fn draw_among(seed: u64, allowed: &dyn Fn(Feature) -> bool) -> GeneratedJob {
        GeneratedJob::try_draw(&Recipe::fresh(seed), series::LARGE, allowed, &[])
            .unwrap_or_else(|last| panic!("seed {seed}: {last}"))
    }

    /// Generates a job that is valid with these overrides. `round` lists the series, or families of
    /// jobs, among which seeds alternate. If no attempt gives a valid job, returns the last
    /// validation error.
    fn try_draw(
        recipe: &Recipe,
        round: &Round,
        allowed: &dyn Fn(Feature) -> bool,
        overrides: &[Override],
    ) -> Result<GeneratedJob, Diagnostic> {
        let position = SeriesPosition::of_seed(recipe.job, round);
        let row = ArrayRow::of_seed(position.key());
        let choose = |offer: &Offer<'_>| recipe.redrawn(offer).unwrap_or_else(|| row.choose(offer));
        GeneratedJob::draw_at(recipe, position, allowed, overrides, &choose)
    }

    /// Generates a large job, letting `chooser` make each choice.
    ///
    /// # Errors
    /// The last validation error, if no attempt gives a valid job.
    pub fn draw_with(
        seed: u64,
        allowed: &dyn Fn(Feature) -> bool,
        overrides: &[Override],
        chooser: &dyn Fn(&Offer<'_>) -> usize,
    ) -> Result<GeneratedJob, Diagnostic> {
        let position = SeriesPosition::of_seed(seed, series::LARGE);
        GeneratedJob::draw_at(&Recipe::fresh(seed), position, allowed, overrides, chooser)
    }

    /// Generates the job at a position in a series. Each attempt draws a topology or a query and
    /// then the cluster dimensions, and is discarded if validation rejects the latter.
    fn draw_at(
        recipe: &Recipe,
        position: SeriesPosition,
        allowed: &dyn Fn(Feature) -> bool,
        overrides: &[Override],
        chooser: &dyn Fn(&Offer<'_>) -> usize,
    ) -> Result<GeneratedJob, Diagnostic> {
        let seed = recipe.job;
        let combination =
            (position.series == Series::Operations).then(|| Combination::numbered(position.number));
        let fits_position = |feature: Feature| {
            position.series.allows(feature)
                && (position.series != Series::Deployments
                    || cluster::operations::allows_upgrades(feature))
                && combination.iter().all(|required| required.allows(feature))
        };
        // An override may need another recovery mechanism than the series prescribes.
        let is_free =
            |(dimension, _): Feature| dimension == "recovery" && draft::changes_job(overrides);
        let allowed = &|feature| allowed(feature) && (is_free(feature) || fits_position(feature));
        let plans = PlanCache::default();
        let (registry, mut refused, mut last_refusal) = (Registry::default(), 0, None);
        for attempt in 0..100 {
            let mut draft = Draft {
                job: GeneratedJob { seed, refused, ..GeneratedJob::default() },
                random: RandomStream::new(position.key(), &[attempt]),
                attempt_hash: hash(position.key(), attempt),
                position,
                chooser,
                allowed,
                overrides,
                registry: &registry,
                plans: &plans,
                scenario: None,
                topology: None,
                repeats_keys: false,
            };
            draft.set("name", "'general'");
            draft.set("reference-runs", true);
            if draft.weighted("audit", &[("all keys", 49, false), ("sample", 1, true)]) {
                draft.set("audit", "'sample'");
            }
            draft.set("generated-files", true);
            let runs =
                [("any faults", 5), ("faults of services only", 2), ("long and fault-free", 1)];
            draft.weighted("run", &runs.map(|(name, weight)| (name, weight, ())));
            let (shipped, scripts) = if draft.is_tiny() { (0, 3) } else { (4, 6) };
            type Kind = fn(&mut Draft<'_>);
            let kinds: [(&str, u64, Kind); 4] = [
                ("topology", 6, topology::draw),
                ("query", 2, query::draw),
                ("shipped", shipped, shipped::draw),
                ("script", scripts, script::draw),
            ];
            draft.weighted("job", &kinds)(&mut draft);
            if !draft.has(("job", "shipped")) {
                draft.add("thresholds", draft::NO_ERRORS);
                draft.validate(&[]).map_err(|problem| {
                    let message =
                        format!("the valid job of seed {seed} is refused: {}", problem.message);
                    Diagnostic { message, ..problem }.help(DEFECT_HELP)
                })?;
                check_drawn_plan(&draft).map_err(|cause| planner_defect(seed, &cause))?;
            }
            match cluster::draw(&mut draft) {
                Ok(()) => {
                    // An empty partition that never ends can hold back the watermark forever.
                    if draft.sets("input.endless") && draft.has(("partitions", "empty")) {
                        draft.add("allow-hazards", "'stuck-watermark'");
                    }
                    recipe.edit(&mut draft);
                    // This must equal the default on a short input, so it takes no choice.
                    if !draft.sets("audit") && seed.is_multiple_of(2) {
                        draft.set("audit", "'auto'");
                    }
                    // The timeouts of other engines can outlast a short retention.
                    if draft.sets("input.retention") && draft.sets("cluster.profile") {
                        draft.add("allow-hazards", "'retention'");
                    }
                    return Ok(draft.job);
                }
                Err(problem) => (refused, last_refusal) = (draft.job.refused, Some(problem)),
            }
        }
        Err(last_refusal.expect("there was an attempt"))
    }
}

const DEFECT_HELP: &str = "this is a defect of Stormglass: please report it";

fn planner_defect(seed: u64, cause: &str) -> Diagnostic {
    Diagnostic::new("", format!("the SQL planner is wrong for seed {seed}: {cause}"))
        .help(DEFECT_HELP)
}

/// Compares the plan of a generated script with the script's settings. Must be called before
/// cluster keys override those settings.
fn check_drawn_plan(draft: &Draft<'_>) -> Result<(), String> {
    let parsed = draft.scenario.as_ref().and_then(|scenario| scenario.origin.script());
    match (parsed, &draft.topology) {
        (Some(parsed), Some(topology)) => script::check_plan(&parsed.script().job, topology),
        _ => Ok(()),
    }
}

/// Checks that some job fits the keys of a scenario with `generate`. Parsing does not check that.
///
/// # Errors
/// The reason why the last job was refused.
pub fn validate(scenario: Scenario) -> Result<Scenario, Diagnostic> {
    if scenario.generate.is_some()
        && draft::changes_job(&scenario.origin.settings_except("generate"))
    {
        for_scenario(&scenario, 0)?;
    }
    Ok(scenario)
}

/// Returns the job that a seed generates for a scenario with `generate`. All other keys of the
/// scenario override those of the job.
pub(crate) fn for_scenario(template: &Scenario, seed: u64) -> Result<Scenario, Diagnostic> {
    let overrides = template.origin.settings_except("generate");
    let allowed = |feature @ (dimension, name): Feature| match template.generate {
        None | Some(JobKind::Any | JobKind::Tiny) => true,
        Some(JobKind::Lifecycle) => cluster::lifecycle::allows(feature),
        Some(kind) => dimension != "job" || kind.name() == name,
    };
    let round = match template.generate {
        Some(JobKind::Tiny) => series::TINY,
        // Overrides can contradict the fixed features of a tiny job, so they get only large jobs.
        Some(JobKind::Any) if !draft::changes_job(&overrides) => series::ALL,
        _ => series::LARGE,
    };
    let recipe = if round == series::ALL { Recipe::of_seed(seed) } else { Recipe::fresh(seed) };
    let job = GeneratedJob::try_draw(&recipe, round, &allowed, &overrides);
    let mut job = job.map_err(|problem| {
        // All keys were passed to the job as overrides. Locate the error where the user wrote the
        // key.
        let place = problem.location.as_ref().filter(|_| problem.source == "--set");
        let Some((place, (key, _))) = place.and_then(|at| Some((at, at.text.split_once('=')?)))
        else {
            return problem;
        };
        // The override reads `key=value`, so the position tells which of the two is wrong.
        let Diagnostic { source, location, .. } = match place.range.start < key.len() {
            true => template.origin.as_written().error_at_key(key, ""),
            false => template.origin.as_written().error_at_value(key, ""),
        };
        Diagnostic { source, location, ..problem }
    })?;
    recipe.place(&mut job, seed);
    let source = template.origin.source();
    let mut scenario = job.scenario(&overrides)?;
    if draft::changes_job(&overrides) {
        // Fold the overrides into the text, so that the text alone reproduces the job.
        let lines = scenario.origin.settings_except("").into_iter().map(|line| format!("{line}\n"));
        scenario = Scenario::parse(&String::from_iter(lines), source)?;
    }
    scenario = scenario.with_drawn_settings(seed);
    for (dimension, name) in job.features {
        let names = scenario.drew.entry(dimension.to_string()).or_default();
        names.extend([if names.is_empty() { "" } else { SEPARATOR }, name]);
    }
    Ok(scenario)
}

/// Separates the alternatives of one dimension in [`Scenario::drew`].
pub const SEPARATOR: &str = " + ";
