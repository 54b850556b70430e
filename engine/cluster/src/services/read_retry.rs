//! Rereading of data that looks corrupt. A disk read may silently return wrong data, even the same
//! wrong data several times, so a service repeats the read before it acts on the corruption.

use stormglass_sim::payload::Payload;

/// Number of consecutive identical reads after which the data is accepted as the file's content.
pub const REQUIRED_READS: u8 = 8;

const _: () = assert!(REQUIRED_READS > 1, "one read never confirms corruption");

/// Data that looks corrupt, and the number of consecutive reads that returned it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuspectRead {
    data: Payload,
    times: u8,
}

/// Result of comparing a suspect read with the previous ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RereadResult {
    /// The data must be read again.
    Retry(SuspectRead),
    /// The data is really on the disk.
    Confirmed,
    /// The previous read returned other data, so the disk is unreliable at the moment.
    Differs,
}

impl SuspectRead {
    /// Checks data that looks corrupt. `before` is the result of the previous check, if any.
    pub fn check(before: Option<SuspectRead>, data: &Payload) -> RereadResult {
        let times = match before {
            Some(before) if before.data != *data => return RereadResult::Differs,
            Some(before) => before.times + 1,
            None => 1,
        };
        if times < REQUIRED_READS {
            return RereadResult::Retry(SuspectRead { data: data.clone(), times });
        }
        RereadResult::Confirmed
    }

    /// Whether `data` equals the result of the previous read.
    pub fn matches(&self, data: &Payload) -> bool {
        self.data == *data
    }
}

#[cfg(test)]
mod tests;
