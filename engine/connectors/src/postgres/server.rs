//! The PostgreSQL server (service kind `postgres`): one database that sinks write to and in which
//! bolts look up rows.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::topology::Delivery;
use stormglass_cluster::connector::durable::DurableService;
use stormglass_cluster::connector::lookup::{AsyncLookup, LookupSetup};
use stormglass_cluster::connector::sink::{SinkSetup, SinkWriter};
use stormglass_cluster::connector::{Connector, ServiceProcess, ServiceSetup};
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::service::Envelope;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::services::locks::foreign_row;
use stormglass_sim::node::{Event, Lane, NodeId};
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;

use super::bugs;
use super::checker::{SharedTableReport, TableStep};
use super::lookup::{DatabaseLookup, ForeignRow, RowSelect, SelectedRow};
use super::sink::DatabaseWriter;
use super::sink_tables::{SinkDatabase, SinkStatement};

const MAIN: Lane = Lane(0);
const LOOK_UP_CPU: Span = Span::micros(5);

/// A relational database, in which each sink has a table. Transactional sinks commit in two phases,
/// idempotent sinks write rows under their keys, and plain sinks insert them at once.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PostgresSettings {
    /// CPU time to write one row.
    #[setting(default = Span::ZERO, draw = "'200us'")]
    pub write_time: Span,
}

impl Connector for PostgresSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        let name = setup.binding().name.clone();
        let database = SinkDatabase::new(name.clone(), setup.cluster.deployments.clone());
        Box::new(PostgresServer {
            name,
            settings: *self,
            service: DurableService::new(setup, database),
        })
    }

    fn is_fenced(&self) -> bool {
        true
    }

    fn merges_upserts(&self) -> bool {
        true
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        let supported = [Delivery::Transactional, Delivery::Idempotent, Delivery::Plain];
        setup.writer(&supported, DatabaseWriter::default())
    }

    fn lookup(&self, setup: &LookupSetup<'_>) -> Result<Box<dyn AsyncLookup>, String> {
        setup.require_read_only()?;
        if setup
            .topology
            .sinks()
            .any(|sink| sink.upserts && sink.service == setup.component.service)
        {
            return Err("a transactional sink upserts into this database, but look-ups can be \
                        checked only against idempotent sinks"
                .into());
        }
        Ok(Box::new(DatabaseLookup))
    }
}

#[derive(Clone, Debug)]
struct PostgresServer {
    name: SmolStr,
    settings: PostgresSettings,
    service: Box<DurableService<SinkDatabase>>,
}

impl PostgresServer {
    /// Reports a step to the checker of shared tables, if several jobs use this server.
    fn report(&self, step: impl FnOnce() -> TableStep, cx: &mut Cx) {
        if cx.shared_server().is_some() {
            cx.detail(&SharedTableReport { service: self.name.clone(), step: step() });
        }
    }

    /// Replies with the visible row. A worker that gets no reply retries.
    fn on_select(&self, from: NodeId, request: &Envelope, cx: &mut Cx) {
        let Some((database, select)) = self.service.system().zip(request.body::<RowSelect>())
        else {
            return;
        };
        cx.spend(MAIN, LOOK_UP_CPU);
        let (generation, key) = (request.client.generation, select.key);
        let table =
            database.deployments.of(generation).topology.component(select.table).name.clone();
        // If another job wrote the key last, its row takes precedence over this job's.
        let foreign = foreign_row(&table, key, cx).filter(|_| !cx.bug(bugs::OWN_ROWS_CACHED));
        let is_foreign = foreign.is_some();
        let found = foreign.unwrap_or_else(|| database.select(select.table, generation, key));
        let row = found.as_ref().map(|found| found.id.fingerprint);
        self.report(|| TableStep::Selected { table, key, row, is_foreign }, cx);
        let reply = SelectedRow(*select, found);
        if is_foreign {
            cx.send(from, Message::service(request.client, ForeignRow(reply)));
        } else {
            cx.send(from, Message::service(request.client, reply));
        }
    }
}

impl ServiceProcess for PostgresServer {
    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        match &event {
            Event::Start => self.report(|| TableStep::Started, cx),
            Event::Datagram { from, message: Message::Service(request) } => {
                self.on_select(*from, request, cx);
            }
            Event::Received { message: Message::Service(request), .. } => {
                for batch in request.body().into_iter().flat_map(SinkStatement::batches) {
                    cx.spend(MAIN, self.settings.write_time * batch.len() as u64);
                    if let Some(database) = self.service.system() {
                        let table = database.table_name(batch);
                        self.report(|| TableStep::Requested(table, batch.clone()), cx);
                    }
                }
            }
            _ => {}
        }
        self.service.on_event(event, cx);
    }

    fn rows(&self) -> Vec<Observation> {
        self.service.rows()
    }
}
