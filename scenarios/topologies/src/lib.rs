//! Topologies by name: the shipped ones, and those of a user. Scenarios refer to them as
//! `topology.name`.
//!
//! ```
//! use stormglass_api::topology::builder::TopologyBuilder;
//! use stormglass_api::typed::Dataflow;
//! use stormglass_topologies::Registry;
//!
//! fn mine() -> TopologyBuilder {
//!     let flow = Dataflow::new("mine");
//!     flow.spout::<String>("words", 1).sink("publish", 1);
//!     flow.finish()
//! }
//! let registry = Registry::default().with("mine", mine);
//! let names: Vec<&str> = registry.names().collect();
//! assert!(names.contains(&"mine") && names.contains(&"word-count"));
//! ```
//!
//! A topology may have its own settings. Scenarios set them under `topology.settings`, and errors
//! in them are reported like errors in any other setting.
//!
//! ```
//! # use stormglass_api::topology::builder::TopologyBuilder;
//! # use stormglass_api::typed::Dataflow;
//! # use stormglass_topologies::Registry;
//! # use schemars::JsonSchema;
//! # use serde::{Deserialize, Serialize};
//! #[derive(Serialize, Deserialize, JsonSchema)]
//! struct Width {
//!     readers: Option<u16>,
//! }
//! fn wide(width: &Width) -> TopologyBuilder {
//!     let flow = Dataflow::new("wide");
//!     flow.spout::<String>("words", width.readers.unwrap_or(2)).sink("publish", 1);
//!     flow.finish()
//! }
//! let registry = Registry::default().with_settings("wide", wide);
//! assert_eq!(registry.get("wide").unwrap().build().unwrap().tasks(), 3);
//! ```
//!
//! The shipped topologies:
//!
//! * [`words`] counts words.
//! * [`checked`] counts words in an input with malformed records.
//! * [`lookups`] counts words behind a bolt that works in batches and acks its tuples manually.
//! * [`initials`] has a bolt that reads the state of other components.
//! * [`rows`] looks up the counts that it has published.
//! * [`accounts`] derives account balances from events.
//! * [`orders`] keeps copies of database tables.
//! * [`flights`] and [`board`] process flight records.
//! * [`visits`] counts page views in windows.
//! * [`shop`] joins ads with clicks, and detects fraud with patterns.
//! * [`machines`] monitors the load of machines.
//! * [`answers`] consists of ready-made bolts.
//! * [`documents`] has large state.
//! * [`topic`] reads the output of another topology.
//! * [`configurable`] consists of the components that its settings list.
//! * [`auctions`] generates records for SQL queries.

#![warn(missing_docs)]

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe};
use std::sync::Arc;

use stormglass_api::ids::Root;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_cluster::connector::{Connector, ConnectorKind};
use stormglass_sim::settings::{
    JsonSchema, Schema, SchemaGenerator, SettingsError, SettingsValue, TreeNode, read_strictly,
};

use crate::configurable::records::{GENERATORS, Generator};

pub mod accounts;
pub mod answers;
pub mod auctions;
pub mod board;
pub mod checked;
pub mod configurable;
pub mod documents;
pub mod flights;
pub mod initials;
pub mod lookups;
pub mod machines;
pub mod orders;
pub mod rows;
pub mod shop;
#[cfg(test)]
mod tests;
pub mod topic;
pub mod visits;
pub mod words;

/// Topologies, record generators and kinds of services by name, and the hosts that execute user
/// code outside the simulator. [`Registry::default`] contains the shipped topologies and services,
/// and no host.
#[derive(Clone)]
pub struct Registry {
    factories: BTreeMap<String, Arc<dyn TopologyFactory + Send + Sync + RefUnwindSafe>>,
    /// The topologies that are not shipped.
    own: BTreeSet<String>,
    generators: BTreeMap<String, Generator>,
    connectors: BTreeMap<&'static str, ConnectorKind>,
    /// The hosts' trait is defined in a crate that depends on this one, so their types are erased.
    hosts: Vec<Arc<dyn Any + Send + Sync + RefUnwindSafe>>,
}

/// Creates a topology from its unparsed settings.
trait TopologyFactory {
    fn make(&self, settings: &TreeNode) -> Result<TopologyBuilder, SettingsError>;
    /// Returns the schema of the settings; `None` if the topology has no settings.
    fn schema(&self, generator: &mut SchemaGenerator) -> Option<Schema>;
}

impl TopologyFactory for fn() -> TopologyBuilder {
    fn make(&self, settings: &TreeNode) -> Result<TopologyBuilder, SettingsError> {
        refuse_settings(settings).map(|()| self())
    }
    fn schema(&self, _: &mut SchemaGenerator) -> Option<Schema> {
        None
    }
}

/// A topology that is built already. It is only ever copied, so a panic cannot damage it.
impl TopologyFactory for AssertUnwindSafe<TopologyBuilder> {
    fn make(&self, settings: &TreeNode) -> Result<TopologyBuilder, SettingsError> {
        refuse_settings(settings).map(|()| self.0.clone())
    }
    fn schema(&self, _: &mut SchemaGenerator) -> Option<Schema> {
        None
    }
}

fn refuse_settings(settings: &TreeNode) -> Result<(), SettingsError> {
    let Some(entry) = settings.entries().first() else { return Ok(()) };
    let help = "remove `topology.settings`";
    Err(SettingsError::new(entry.key_span.clone(), "this topology has no settings", help))
}

/// Factory of a topology with settings of type `S`.
struct WithSettings<S>(fn(&S) -> TopologyBuilder);

impl<S: SettingsValue + JsonSchema> TopologyFactory for WithSettings<S> {
    fn make(&self, tree: &TreeNode) -> Result<TopologyBuilder, SettingsError> {
        Ok((self.0)(&read_strictly(tree)?))
    }
    fn schema(&self, generator: &mut SchemaGenerator) -> Option<Schema> {
        Some(generator.subschema_for::<S>())
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}

impl Default for Registry {
    fn default() -> Self {
        let connectors =
            stormglass_connectors::KINDS.iter().map(|kind| (kind.name, *kind)).collect();
        let empty = Registry {
            factories: BTreeMap::new(),
            own: BTreeSet::new(),
            generators: BTreeMap::new(),
            connectors,
            hosts: Vec::new(),
        };
        let shipped = GENERATORS
            .iter()
            .fold(empty, |registry, (name, make)| registry.with_generator(name, *make))
            .with_settings("generated", configurable::build)
            .with("word-count", words::topology)
            .with("accounts", accounts::topology)
            .with("balances", accounts::view)
            .with("word-totals", words::totals)
            .with("editor-views", answers::topology)
            .with("flight-delays", flights::topology)
            .with("word-initials", initials::topology)
            .with("flight-board", board::topology)
            .with("checked-words", checked::checked)
            .with("documents", documents::topology)
            .with_generator("orders", orders::generate)
            .with("strict-words", checked::strict)
            .with("line-count", words::lines)
            .with_generator("sentences", words::sentence)
            .with_settings("word-lookup", lookups::topology)
            .with_settings("ad-clicks", shop::clicks)
            .with_settings("card-fraud", shop::fraud)
            .with_settings("machine-load", machines::topology)
            .with_settings("known-words", rows::topology)
            .with_settings("order-view", orders::topology)
            .with_settings("page-totals", visits::totals)
            .with_settings("page-views", visits::topology)
            .with_settings("visitors", visits::visitors)
            .with_generator("auctions", auctions::event);
        Registry { own: BTreeSet::new(), ..shipped }
    }
}

impl Registry {
    /// Adds a topology, or replaces the one with this name.
    #[must_use]
    pub fn with(self, name: &str, make: fn() -> TopologyBuilder) -> Self {
        self.with_factory(name.into(), make)
    }
    fn with_factory(
        mut self,
        name: String,
        factory: impl TopologyFactory + Send + Sync + RefUnwindSafe + 'static,
    ) -> Self {
        self.own.insert(name.clone());
        self.factories.insert(name, Arc::new(factory));
        self
    }
    /// Whether a topology is the user's own, and not a shipped one.
    pub fn is_own(&self, name: &str) -> bool {
        self.own.contains(name)
    }
    /// Adds a topology under its own name.
    #[must_use]
    pub fn with_topology(self, topology: TopologyBuilder) -> Self {
        self.with_factory(topology.name().into(), AssertUnwindSafe(topology))
    }
    /// Adds a topology with settings of its own, which a scenario writes under `topology.settings`.
    ///
    /// The settings are any serde type; `Span`, `Size`, `Rate` and `Share` are written with their
    /// units. A key that the type does not use is an error. The `JsonSchema` of `schemars`
    /// describes them in the schema of scenarios.
    #[must_use]
    pub fn with_settings<S: SettingsValue + JsonSchema + 'static>(
        self,
        name: &str,
        make: fn(&S) -> TopologyBuilder,
    ) -> Self {
        self.with_factory(name.into(), WithSettings(make))
    }
    /// Adds a record generator, to which scenarios refer as `input.generator.name`.
    ///
    /// The generator receives the seed and a partition and offset. It returns the text of that
    /// record, or `None` past the end of the partition. It must be a pure function, because spouts
    /// read records again after a failure.
    ///
    /// ```
    /// # use stormglass_topologies::Registry;
    /// let ticks = |_, at: stormglass_api::ids::Root| {
    ///     (at.offset() < 60).then(|| format!("minute {}", at.offset()))
    /// };
    /// let registry = Registry::default().with_generator("ticks", ticks);
    /// assert!(registry.generator("ticks").is_some());
    /// ```
    #[must_use]
    pub fn with_generator(mut self, name: &str, make: fn(u64, Root) -> Option<String>) -> Self {
        self.generators.insert(name.to_string(), make);
        self
    }
    /// Adds a kind of service, to which scenarios refer as `services.NAME.kind`. The other keys of
    /// that table are read into `C`, as in [`Registry::with_settings`].
    #[must_use]
    pub fn with_connector<C: Connector + SettingsValue + JsonSchema>(
        mut self,
        kind: &'static str,
    ) -> Self {
        self.connectors.insert(kind, ConnectorKind::new::<C>(kind));
        self
    }
    /// Adds a host as one of its trait objects, or another helper that runs share. For a host, call
    /// `stormglass_scenarios::run::host::register` instead.
    #[doc(hidden)]
    #[must_use]
    pub fn with_host<H: Any + Send + Sync + RefUnwindSafe>(mut self, host: H) -> Self {
        self.hosts.push(Arc::new(host));
        self
    }

    /// Returns the hosts that were added as an `H`, the latest first.
    pub fn hosts<H: Any>(&self) -> impl Iterator<Item = &H> {
        self.hosts.iter().rev().filter_map(|host| (&**host as &dyn Any).downcast_ref())
    }

    /// Returns all kinds of services, in alphabetical order.
    pub fn connectors(&self) -> impl Iterator<Item = &ConnectorKind> + Clone {
        self.connectors.values()
    }
    /// Returns the record generator with this name.
    pub fn generator(&self, name: &str) -> Option<fn(u64, Root) -> Option<String>> {
        self.generators.get(name).copied()
    }
    /// Returns the names of all generators, in alphabetical order.
    pub fn generators(&self) -> impl Iterator<Item = &str> + Clone {
        self.generators.keys().map(String::as_str)
    }
    /// Creates the builder of a topology with default settings; `None` if there is no such
    /// topology, or if it needs settings.
    pub fn get(&self, name: &str) -> Option<TopologyBuilder> {
        self.make(name, &TreeNode::default())?.ok()
    }
    /// Creates the builder of a topology with the settings that a scenario writes; `None` if there
    /// is no such topology. The inner error reports invalid settings.
    pub fn make(
        &self,
        name: &str,
        settings: &TreeNode,
    ) -> Option<Result<TopologyBuilder, SettingsError>> {
        self.factories.get(name).map(|maker| maker.make(settings))
    }
    /// Returns the schema of a topology's settings, if it has any.
    pub fn settings(&self, name: &str, generator: &mut SchemaGenerator) -> Option<Schema> {
        self.factories.get(name)?.schema(generator)
    }
    /// Returns the names of all topologies, in alphabetical order.
    pub fn names(&self) -> impl Iterator<Item = &str> + Clone {
        self.factories.keys().map(String::as_str)
    }
}
