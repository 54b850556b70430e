//! A bolt's lookups in PostgreSQL. Each sees the rows that are visible when it arrives.

use stormglass_api::codec::Encode;
use stormglass_api::ids::ComponentId;
use stormglass_api::value::fingerprint;
use stormglass_cluster::connector::lookup::{AsyncLookup, LookupContext, PendingLookup};
use stormglass_cluster::connector::output::SinkRecord;
use stormglass_cluster::message::service::{Envelope, MessageBody};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::table::{TableEvent, request_number};

/// `SELECT` of a row by the fingerprint of its key.
#[derive(Clone, Copy, Debug, Encode)]
pub(super) struct RowSelect {
    id: u32,
    pub(super) table: ComponentId,
    pub(super) key: u64,
}

impl MessageBody for RowSelect {}

#[derive(Debug, Encode)]
pub(super) struct SelectedRow(pub(super) RowSelect, pub(super) Option<SinkRecord>);

impl MessageBody for SelectedRow {}

/// The reply if another job has written the row last.
#[derive(Debug, Encode)]
pub(super) struct ForeignRow(pub(super) SelectedRow);

impl MessageBody for ForeignRow {}

#[derive(Clone, Debug)]
pub(super) struct DatabaseLookup;

impl AsyncLookup for DatabaseLookup {
    fn send(&mut self, lookup: &PendingLookup, cx: &mut LookupContext) {
        let (table, key) = (cx.table(&lookup.request), fingerprint(&lookup.request.key));
        let (number, server) = (request_number(cx.id().task, lookup.id), cx.nodes()[0]);
        if lookup.attempt == 0 {
            cx.host().observe(Observation::Table(TableEvent::Asked { number, table, key }));
        }
        cx.send_datagram(server, RowSelect { id: lookup.id, table, key });
    }

    fn on_reply(&mut self, message: &Envelope, cx: &mut LookupContext) {
        // Another job's row is not reported here: `SharedTableChecker` checks such look-ups.
        if let Some(ForeignRow(SelectedRow(select, row))) = message.body()
            && cx.pending(select.id).is_some()
        {
            cx.complete(select.id, row.as_ref().map(|row| row.values.clone()));
        }
        let Some(SelectedRow(RowSelect { id, table, key }, row)) = message.body() else { return };
        if cx.pending(*id).is_none() {
            return;
        }
        let writer = row.as_ref().map(SinkRecord::checked_id);
        let found = TableEvent::Found {
            number: request_number(cx.id().task, *id),
            table: *table,
            key: *key,
            // Rows have no timestamp. Generation and sequence number order their writes.
            timestamp: writer
                .map(|writer| i64::from(writer.generation.0) << 32 | i64::from(writer.sequence)),
            print: writer.map_or(0, |writer| writer.fingerprint),
        };
        cx.host().observe(Observation::Table(found));
        cx.complete(*id, row.as_ref().map(|row| row.values.clone()));
    }
}
