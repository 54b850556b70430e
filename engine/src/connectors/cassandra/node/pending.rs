//! A request that waits for the answers of replicas.

use stormglass_sim::time::Instant;

use super::{Asker, RowKey};
use crate::connectors::cassandra::model::quorum::Consistency;
use crate::connectors::cassandra::model::rows::LatestRows;
use crate::model::files::Replicas;
use crate::planted::PlantedBug;
use crate::protocol::Cx;

/// The request.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    /// The worker that waits; none if it was answered, and for a hint.
    pub(super) client: Option<Asker>,
    pub(super) level: Consistency,
    /// The row that is read; none if some are written.
    pub(super) reads: Option<RowKey>,
    /// What is written, or the latest of what was found.
    pub(super) rows: LatestRows,
    /// Whether replicas have different writes of the row that is read.
    pub(super) differ: bool,
    /// Whether the worker waits for what is written here, since it was found.
    pub(super) repairs: bool,
    /// Whether it is written here first, and everywhere when it is durable.
    pub(super) first: bool,
    /// The replicas that are asked, all of them if there is none; and those that have answered.
    pub(super) to: Replicas,
    pub(super) answered: Replicas,
    /// When those that have not answered are given up.
    pub(super) until: Instant,
}

impl Pending {
    /// A write of rows to all replicas.
    pub(super) fn new(client: Option<Asker>, rows: LatestRows, level: Consistency) -> Self {
        Pending {
            client,
            level,
            reads: None,
            rows,
            differ: false,
            repairs: false,
            first: false,
            to: Replicas::default(),
            answered: Replicas::default(),
            until: Instant::ZERO,
        }
    }

    /// A replica has answered what it has of the row.
    pub(super) fn found(&mut self, rows: &LatestRows, cx: &mut Cx) {
        if self.answered == Replicas::default() {
            self.rows = rows.clone();
        } else if self.rows != *rows && !cx.bug(PlantedBug::FirstAnswerCounts) {
            self.differ = true;
            self.rows.merge(rows);
        }
    }
}
