//! Estimates the memory for what an application makes, so that one that never stops ends its run
//! and not the machine. The estimate depends only on the application's bytes, so a run that is
//! reproducible ends at the same event each time.

/// Memory for one record, field or event, besides its text. It includes the checker's copies.
pub const ITEM_BYTES: u64 = 300;

/// Estimates the memory for a text that becomes rows: each line and field is a JSON value.
pub fn footprint(text: &[u8]) -> u64 {
    let separators = memchr::memchr3_iter(b'\n', b',', b'{', text).count();
    text.len() as u64 + ITEM_BYTES * (separators as u64 + 1)
}

/// Bytes of memory that may be used, and that are.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    limit: u64,
    used: u64,
}

impl Budget {
    pub const fn new(limit: u64) -> Budget {
        Budget { limit, used: 0 }
    }

    pub fn charge(&mut self, bytes: u64) {
        self.used = self.used.saturating_add(bytes);
    }

    /// # Errors
    /// If more than the limit has been charged, with the reason for the end of the run.
    pub fn check(self) -> Result<(), String> {
        if self.used <= self.limit {
            return Ok(());
        }
        Err(format!(
            "what the application has made needs more than {} MB of memory; it may write or \
             connect in an endless loop",
            self.limit / 1_000_000
        ))
    }
}
