//! The census of the Rust API's operators and their options, read from its source: each
//! constructor, builder method and enum variant. A built topology shows which of them a job uses.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;

use stormglass_api::operators::basic::{
    Deduplicate, Enrich, RunningAggregate, Transform, TransformFn,
};
use stormglass_api::operators::changes::{ToRetract, ToUpsert};
use stormglass_api::operators::event_sourcing::EventSourced;
use stormglass_api::operators::join::{
    IntervalJoin, Join, JoinKind, TableJoin, VersionJoin, WindowJoin,
};
use stormglass_api::operators::pattern::{Contiguity, PatternBolt, PatternStage, Skip};
use stormglass_api::operators::window::{
    Assigner, Evictor, Window, WindowBolt, WindowOperator, WindowTrigger,
};
use stormglass_api::state::cell::{Cell, CellKind, UpdateType};
use stormglass_api::time::TimeDomain;
use stormglass_api::topology::Component;
use stormglass_api::topology::stream::{TableAccess, write_stream_name};
use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::GeneratedJob;
use stormglass_tests::sources::{Source, tree};
use stormglass_topologies::Registry;
use syn::spanned::Spanned;
use syn::{Attribute, ImplItem, Item, ItemImpl, ReturnType, Visibility};

use super::declared::Declared;

/// Starts of the paths below `engine/api/src` that declare options.
const PLACES: [&str; 5] = ["operators/", "state/", "time.rs", "topology.rs", "topology/stream.rs"];

/// The public types in these places that are data, or that only the engine builds.
const OTHER_TYPES: [&str; 13] = [
    "AuditEventKind",
    "AuditedKey",
    "Candidate",
    "ComponentKind",
    "Delivery",
    "KeyGroups",
    "KeySample",
    "LateKind",
    "Reading",
    "RowKind",
    "SourceKind",
    "Topology",
    "TransformFn",
];

pub(super) fn declared() -> Vec<Declared> {
    let has_options = |source: &Source| {
        let path = source.path.strip_prefix("engine/api/src/").unwrap_or_default();
        source.is_product() && PLACES.iter().any(|place| path.starts_with(place))
    };
    let texts = Vec::from_iter(tree().into_iter().filter(has_options).map(|source| source.text));
    let all = texts.concat();
    texts.iter().flat_map(|text| ApiFile { text, all: &all }.options()).collect()
}

struct ApiFile<'a> {
    text: &'a str,
    /// The texts of all files, in which the bolts are found.
    all: &'a str,
}

impl ApiFile<'_> {
    fn code(&self, node: &impl Spanned) -> &str {
        &self.text[node.span().byte_range()]
    }

    fn options(&self) -> Vec<Declared> {
        let mut options = Vec::new();
        for item in syn::parse_file(self.text).unwrap().items {
            match &item {
                Item::Enum(item) if matches!(item.vis, Visibility::Public(_)) => {
                    let owner = self.code(&item.ident);
                    for variant in &item.variants {
                        options.extend(self.option(owner, &variant.ident, &variant.attrs));
                    }
                }
                Item::Impl(item) => options.extend(self.builders(item)),
                _ => {}
            }
        }
        options
    }

    /// Returns the public functions that return their own type or a bolt.
    fn builders(&self, block: &ItemImpl) -> Vec<Declared> {
        let owner = self.code(&*block.self_ty).split('<').next().unwrap();
        let builder = |item: &ImplItem| {
            let ImplItem::Fn(function) = item else { return None };
            let Visibility::Public(_) = function.vis else { return None };
            let ReturnType::Type(_, result) = &function.sig.output else { return None };
            let result = self.code(&**result).trim_start_matches("&mut ");
            let builds = ["Self", owner].contains(&result)
                || self.all.contains(&format!("impl Bolt for {result} "));
            self.option(owner, &function.sig.ident, &function.attrs).filter(|_| builds)
        };
        block.items.iter().filter_map(builder).collect()
    }

    fn option(&self, owner: &str, name: &syn::Ident, attributes: &[Attribute]) -> Option<Declared> {
        let reason = attributes.iter().find_map(|line| self.code(line).split_once("Not drawn: "));
        let exemption = reason.map(|(_, reason)| reason.to_string());
        (!OTHER_TYPES.contains(&owner))
            .then(|| Declared { name: format!("{owner}::{name}"), exemption })
    }
}

pub(super) fn drawn(job: &GeneratedJob, scenario: &Scenario) -> BTreeSet<String> {
    let mut used = UsedOptions::default();
    let topology = scenario.topology(&Registry::default()).unwrap();
    for component in topology.components() {
        used.add_component(component);
        let stream = write_stream_name(&component.name);
        let mut others = topology.components().iter();
        used.add_if("Declarer::writes", others.any(|other| other.stream_id(&stream).is_some()));
    }
    // A built topology does not show these.
    used.add_if("Transform::map", job.features.contains(&("operator", "map")));
    let has_snapshots = job.features.contains(&("snapshots of a ledger", "frequent"));
    used.add_if("EventSourced::snapshot_every", has_snapshots);
    used.0
}

#[derive(Default)]
struct UsedOptions(BTreeSet<String>);

impl UsedOptions {
    fn add(&mut self, name: &str) {
        self.0.insert(name.to_string());
    }

    fn add_if(&mut self, name: &str, is_used: bool) {
        if is_used {
            self.0.insert(name.to_string());
        }
    }

    fn add_variant<T: Debug>(&mut self, value: &T) {
        let owner = std::any::type_name::<T>().rsplit("::").next().unwrap();
        let text = format!("{value:?}");
        self.add(&format!("{owner}::{}", text.split([' ', '(']).next().unwrap()));
    }

    fn add_component(&mut self, component: &Component) {
        self.add_declarations(component);
        component.inputs.iter().for_each(|input| self.add_variant(&input.grouping));
        component
            .cells
            .iter()
            .chain(&component.operator_cells)
            .for_each(|cell| self.add_cell(cell));
        if let Some(source) = component.timing.source {
            self.add("WatermarkStrategy::bounded");
            self.add_if("WatermarkStrategy::idle_after", source.strategy.idle.is_some());
            self.add_if("WatermarkStrategy::aligned_within", source.strategy.drift.is_some());
        }
        if let Some(bolt) = component.definition() {
            self.add_basic_operator(bolt);
            self.add_join_operator(bolt);
        }
    }

    fn add_declarations(&mut self, component: &Component) {
        let Component { streams, timing, table, .. } = component;
        let has_event_timers = timing.timer_slot.is_some() && !timing.has_processing_timers;
        self.add_if("Declarer::stream", component.default_stream.is_some());
        self.add_if("Declarer::named_stream", streams.len() > 2);
        self.add_if("Declarer::direct_stream", streams.iter().any(|stream| stream.direct));
        self.add_if("Declarer::state", component.is_keyed());
        self.add_if("Declarer::timers", has_event_timers);
        self.add_if("Declarer::processing_timers", timing.has_processing_timers);
        self.add_if("Declarer::flush_timers", timing.flushes);
        self.add_if("Declarer::clears_by_timer", timing.clears_by_timer);
        self.add_if("Declarer::partition_state", component.has_partition_state);
        self.add_if("Declarer::manual_ack", component.manual_ack);
        self.add_if("Declarer::ticks", component.tick.is_some());
        self.add_if("Declarer::external", component.is_external);
        self.add_if("Declarer::table", *table != TableAccess::None);
        self.add_if("Declarer::lookup_capacity", component.lookup_capacity < 100);
        self.add_if("Declarer::reads", !component.reads.is_empty());
        self.add_variant(table);
    }

    fn add_cell(&mut self, cell: &Cell) {
        self.add_variant(&cell.kind);
        self.add_if("ValueState::new", cell.kind == CellKind::Value);
        self.add_if("ReducingState::new", cell.kind == CellKind::Reducing);
        self.add_if("AggregatingState::new", cell.kind == CellKind::Aggregating);
        self.add_if("UserState::new", cell.kind == CellKind::User);
        if let Some(ttl) = cell.ttl {
            self.add_variant(&ttl.since);
            self.add_if("Ttl::new", ttl.since == UpdateType::OnCreateAndWrite);
            self.add_if("Ttl::since_read", ttl.since == UpdateType::OnReadAndWrite);
        }
    }

    fn add_basic_operator(&mut self, bolt: &dyn Any) {
        self.add_if("Enrich::new", bolt.is::<Enrich>());
        self.add_if("ToRetract::new", bolt.is::<ToRetract>());
        self.add_if("ToUpsert::new", bolt.is::<ToUpsert>());
        self.add_if("EventSourced::new", bolt.is::<EventSourced>());
        if let Some(bolt) = bolt.downcast_ref::<Transform>() {
            self.add(match bolt.function {
                TransformFn::Filter(_) => "Transform::filter",
                TransformFn::FlatMap(_) => "Transform::flat_map",
            });
        } else if let Some(bolt) = bolt.downcast_ref::<Deduplicate>() {
            self.add("Deduplicate::new");
            self.add("Declarer::input_key");
            self.add_if("Declarer::input_fields", !bolt.fields.is_empty());
            self.add_if("Deduplicate::ttl", bolt.seen.ttl.is_some());
        } else if let Some(bolt) = bolt.downcast_ref::<RunningAggregate>() {
            self.add("RunningAggregate::new");
            self.add_if("RunningAggregate::on_request", bolt.request_field.is_some());
        } else if let Some(bolt) = bolt.downcast_ref::<WindowBolt>() {
            self.add_windows(&bolt.windows);
        } else if let Some(bolt) = bolt.downcast_ref::<PatternBolt>() {
            self.add_pattern(bolt);
        }
    }

    fn add_windows(&mut self, WindowOperator { window, aggregate }: &WindowOperator) {
        let Window { assigner, trigger, is_purging, evictor, lateness, retention, domain } = window;
        self.add("Window::aggregate");
        self.add_variant(assigner);
        self.add_variant(trigger);
        self.add_variant(domain);
        if let Some(evictor) = evictor {
            self.add_variant(evictor);
        }
        if let Some(function) = &aggregate.built_in() {
            self.add_variant(function);
        }
        self.add_if("Window::purging", *is_purging);
        self.add_if("Window::evictor", evictor.is_some());
        self.add_if("Window::lateness", *lateness > 0);
        self.add_if("Window::retention", *retention > 0);
        self.add_if("Window::processing_time", *domain == TimeDomain::Processing);
        match assigner {
            Assigner::Sliding { size, slide, offset } => {
                self.add(if size == slide { "Window::tumbling" } else { "Window::sliding" });
                self.add_if("Window::offset", *offset != 0);
                self.add_if("Window::trigger", *trigger != WindowTrigger::EventTime);
            }
            Assigner::Session(gap) => {
                self.add("Window::session");
                self.add_variant(gap);
            }
            Assigner::Batch => self.add("Window::batch"),
            Assigner::Global => self.add(match (trigger, evictor) {
                (WindowTrigger::Count(_), Some(Evictor::Count(_))) => "Window::sliding_count",
                (WindowTrigger::Count(_), None) if *is_purging => "Window::count",
                _ => "Window::global",
            }),
        }
    }

    fn add_join_operator(&mut self, bolt: &dyn Any) {
        if let Some(bolt) = bolt.downcast_ref::<WindowJoin>() {
            let method = if bolt.is_co_group { "Join::co_group" } else { "Join::in_window" };
            self.add_join(method, &bolt.join);
        } else if let Some(bolt) = bolt.downcast_ref::<IntervalJoin>() {
            self.add_join("Join::between", &bolt.join);
            self.add_if("IntervalJoin::retention", bolt.retention > 0);
        } else if let Some(bolt) = bolt.downcast_ref::<TableJoin>() {
            let method = if bolt.is_table_table { "Join::tables" } else { "Join::look_up" };
            self.add_join(method, &bolt.join);
        } else if let Some(bolt) = bolt.downcast_ref::<VersionJoin>() {
            self.add_join("Join::as_of", &bolt.join);
        }
    }

    fn add_join(&mut self, method: &str, join: &Join) {
        self.add(method);
        self.add("JoinInput::new");
        self.add(if join.is_self_join { "Join::with_itself" } else { "Join::new" });
        self.add_if("Join::kind", join.kind != JoinKind::Inner);
        self.add_variant(&join.kind);
    }

    fn add_pattern(&mut self, bolt: &PatternBolt) {
        self.add("Pattern::begin");
        self.add("Pattern::detect");
        self.add_if("PatternBolt::processing_time", bolt.domain == TimeDomain::Processing);
        self.add_if("Pattern::sorted", bolt.plan.sorted);
        self.add_if("Pattern::skip", bolt.plan.skip != Skip::None);
        self.add_variant(&bolt.plan.skip);
        bolt.plan.stages.iter().skip(1).for_each(|stage| self.add_stage(stage));
    }

    fn add_stage(&mut self, stage: &PatternStage) {
        self.add_variant(&stage.contiguity);
        self.add(match stage.contiguity {
            Contiguity::Next => "Pattern::next",
            Contiguity::FollowedBy => "Pattern::followed_by",
            Contiguity::FollowedByAny => "Pattern::followed_by_any",
            Contiguity::NotNext => "Pattern::not_next",
            Contiguity::NotFollowedBy => "Pattern::not_followed_by",
        });
        match stage.times {
            None => self.add_if("Pattern::within_step", stage.within_step.is_some()),
            Some((1, None)) => self.add("Pattern::one_or_more"),
            Some((_, None)) => self.add("Pattern::times_or_more"),
            Some((least, Some(most))) if least == most => self.add("Pattern::times"),
            Some(_) => self.add("Pattern::times_between"),
        }
        let between = stage.inner_contiguity;
        self.add_if("Pattern::consecutive", between == Contiguity::Next);
        self.add_if("Pattern::allow_combinations", between == Contiguity::FollowedByAny);
        self.add_if("Pattern::optional", stage.optional);
        self.add_if("Pattern::greedy", stage.greedy);
        self.add_if("Pattern::until", stage.until.is_some());
        self.add_if("Pattern::within", stage.within.is_some());
    }
}

#[test]
fn new_options_are_found_in_the_source() {
    let text = "pub enum Evictor { Delta }
        impl Window {
            /// Not drawn: a reason.
            pub fn staggered(self) -> Self {}
            pub fn reduce(self) -> Reducer {}
            pub fn size(&self) -> i64 {}
            fn private(self) -> Window {}
        }
        impl Bolt for Reducer {}";
    let options = ApiFile { text, all: text }.options();
    let names = Vec::from_iter(options.iter().map(|option| option.name.as_str()));
    assert_eq!(names, ["Evictor::Delta", "Window::staggered", "Window::reduce"]);
    let reasons = Vec::from_iter(options.iter().map(|option| option.exemption.as_deref()));
    assert_eq!(reasons, [None, Some("a reason."), None]);
}
