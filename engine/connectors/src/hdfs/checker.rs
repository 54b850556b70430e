//! Checks lease expiry: a writer may open a file if and only if no other writer holds it, or the
//! holder has been silent for the lease period (the setting `lease`).
//!
//! After a restart of the name node, the holder is unknown until the next change.

use alloc::format;
use alloc::string::String;
use core::any::Any;

use stormglass_api::ids::Partition;
use stormglass_cluster::connector::ServiceChecker;
use stormglass_cluster::message::files::FileRequest;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

/// A report of the name node to this checker.
#[derive(Clone, Copy, Debug)]
pub(super) enum LeaseReport {
    Started,
    /// A request arrives, at this time of the name node's clock.
    Heard {
        writer: u16,
        now: Instant,
    },
    Granted {
        writer: u16,
        request: FileRequest,
    },
    Refused {
        writer: u16,
        request: FileRequest,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct LeaseChecker {
    period: Span,
    now: Instant,
    heard_at: SortedMap<u16, Instant>,
    /// Writer of the newest file of each folder; `None` if that file is closed.
    holders: SortedMap<Partition, Option<u16>>,
}

impl LeaseChecker {
    pub(super) fn new(period: Span) -> Self {
        LeaseChecker { period, ..LeaseChecker::default() }
    }

    /// Whether `writer` may open the newest file of `folder`; `None` if its holder is unknown.
    fn is_free_for(&self, writer: u16, folder: Partition) -> Option<bool> {
        let is_silent = |holder: u16| self.now.since(self.heard_at[&holder]) >= self.period;
        Some(self.holders.get(&folder)?.is_none_or(|holder| holder == writer || is_silent(holder)))
    }

    fn on_granted(&mut self, writer: u16, request: FileRequest) -> Result<(), String> {
        match request {
            FileRequest::Open { folder } if self.is_free_for(writer, folder) == Some(false) => {
                return Err(format!("took {folder} from a writer whose lease had not expired"));
            }
            FileRequest::Open { folder } => _ = self.holders.insert(folder, Some(writer)),
            FileRequest::Append { folder, closes: true, .. }
            | FileRequest::Complete { folder, .. } => _ = self.holders.insert(folder, None),
            FileRequest::Append { .. } | FileRequest::Renew => {}
        }
        Ok(())
    }

    fn check(&mut self, report: LeaseReport) -> Result<(), String> {
        match report {
            LeaseReport::Started => self.holders.clear(),
            LeaseReport::Heard { writer, now } => {
                self.now = now;
                self.heard_at.insert(writer, now);
            }
            LeaseReport::Granted { writer, request } => self.on_granted(writer, request)?,
            LeaseReport::Refused { writer, request: FileRequest::Open { folder } }
                if self.is_free_for(writer, folder) == Some(true) =>
            {
                return Err(format!("refused to open {folder}, though no other writer held it"));
            }
            LeaseReport::Refused { .. } => {}
        }
        Ok(())
    }
}

impl ServiceChecker for LeaseChecker {
    fn on_report(&mut self, _: Instant, _: NodeId, report: &dyn Any) -> Result<(), String> {
        report.downcast_ref::<LeaseReport>().map_or(Ok(()), |report| self.check(*report))
    }
}

#[cfg(test)]
mod tests {
    use super::LeaseReport::{Granted, Heard, Refused};
    use super::*;

    #[test]
    fn a_lease_lasts_for_its_period() {
        let request = FileRequest::Open { folder: Partition(0) };
        let mut checker = LeaseChecker::new(Span::secs(2));
        checker.check(Heard { writer: 0, now: Instant::ZERO }).unwrap();
        checker.check(Granted { writer: 0, request }).unwrap();
        for second in [1, 2] {
            checker.check(Heard { writer: 1, now: Instant::ZERO + Span::secs(second) }).unwrap();
            assert_eq!(checker.clone().check(Refused { writer: 1, request }).is_ok(), second == 1);
            assert_eq!(checker.clone().check(Granted { writer: 1, request }).is_ok(), second == 2);
        }
    }
}
