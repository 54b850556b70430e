//! Asynchronous look-ups, like Flink's async I/O in ordered mode (FLIP-12; `AsyncWaitOperator` in
//! Flink 1.20).
//!
//! When a tuple arrives, the bolt names the row that it needs ([`Bolt::request`]). The task sends
//! many requests concurrently through the [`AsyncLookup`] of the bolt's service, and executes a
//! batch once all its results have arrived. Until then the batch stays in the input queue:
//!
//! * Tuples and watermarks keep the order of their channel.
//! * An aligned barrier waits for all earlier answers. An unaligned one saves the waiting tuples,
//!   and their requests are sent again after a restore.
//! * A slow service causes back-pressure.
//!
//! [`Bolt::request`]: stormglass_api::component::Bolt::request

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Deref, DerefMut};

use stormglass_api::component::LookupRequest;
use stormglass_api::ids::ComponentId;
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::Value;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::client::ServiceClient;
use crate::message::service::Envelope;

/// The bolt that a look-up client is created for.
#[derive(Clone, Copy, Debug)]
pub struct LookupSetup<'a> {
    /// The topology that contains the bolt.
    pub topology: &'a Topology,
    /// The bolt that makes the look-ups.
    pub component: &'a Component,
}

impl LookupSetup<'_> {
    /// Checks that the bolt only reads rows.
    ///
    /// # Errors
    /// If the bolt declares that it also updates rows.
    pub fn require_read_only(&self) -> Result<(), String> {
        match self.component.table {
            TableAccess::Updates => Err(format!("`{}` also changes rows", self.component.name)),
            TableAccess::None | TableAccess::LookUps => Ok(()),
        }
    }
}

/// The client that makes the look-ups of one bolt task in one generation.
pub trait AsyncLookup: AsyncLookupClone + fmt::Debug + Send + Sync {
    /// Sends a look-up. Called again after each [timeout](AsyncLookup::timeout) until it is
    /// [completed](LookupContext::complete), which also covers lost connections. A client can give
    /// up by completing it with a default, or with [`ServiceClient::fail_job`].
    fn send(&mut self, lookup: &PendingLookup, cx: &mut LookupContext);

    /// Handles a message of the service.
    fn on_reply(&mut self, message: &Envelope, cx: &mut LookupContext);

    /// Time after which an unanswered look-up is sent again. Must not be zero.
    fn timeout(&self) -> Span {
        Span::millis(500)
    }
}
stormglass_api::cloneable!(pub AsyncLookup: AsyncLookupClone);

/// A look-up that is not answered yet.
#[derive(Clone, Debug)]
pub struct PendingLookup {
    /// Number within the task and the generation. A reply should carry it.
    pub id: u32,
    /// The table, the key and the optional update.
    pub request: Arc<LookupRequest>,
    /// Number of earlier attempts.
    pub attempt: u32,
}

/// The look-ups of a task that were sent, by id.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct SentLookups {
    /// Unanswered ones, each with the time of its next attempt.
    pub pending: SortedMap<u32, (PendingLookup, Instant)>,
    /// Answers whose tuples are not executed yet.
    pub answers: BTreeMap<u32, Option<Arc<[Value]>>>,
}

/// Context of an [`AsyncLookup`]. It dereferences to the [`ServiceClient`], but the task reserves
/// all timers for itself.
pub struct LookupContext<'a, 'b> {
    #[doc(hidden)]
    pub client: ServiceClient<'a, 'b>,
    #[doc(hidden)]
    pub sent: &'a mut SentLookups,
}

impl LookupContext<'_, '_> {
    /// Returns the look-up with this id, or `None` if it has been completed.
    pub fn pending(&self, id: u32) -> Option<PendingLookup> {
        self.sent.pending.get(&id).map(|(lookup, _)| lookup.clone())
    }

    /// Returns the component after which the table of a request is named.
    ///
    /// # Panics
    /// If there is none, or if the request changes the table of a component with another service.
    /// The run then ends as *failed* and names the bolt.
    pub fn table(&self, request: &LookupRequest) -> ComponentId {
        let topology = &self.client.cluster().topology;
        let (bolt, table) = (topology.component_of(self.id().task), &request.table);
        let name = &bolt.name;
        let Some(owner) = topology.find(table) else {
            panic!("component `{name}` uses the table of `{table}`, which is not a component");
        };
        assert!(
            request.update.is_none() || owner.service == bolt.service,
            "component `{name}` changes the table of `{table}`: give both the same service"
        );
        owner.id
    }

    /// Completes a look-up with the row's values, or with `None` if there is no row. Only the first
    /// call for an id has an effect.
    pub fn complete(&mut self, id: u32, row: Option<Vec<Value>>) {
        if self.sent.pending.remove(&id).is_some() {
            self.sent.answers.insert(id, row.map(Arc::from));
        }
    }
}

impl<'a, 'b> Deref for LookupContext<'a, 'b> {
    type Target = ServiceClient<'a, 'b>;
    fn deref(&self) -> &Self::Target {
        &self.client
    }
}

impl DerefMut for LookupContext<'_, '_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.client
    }
}
