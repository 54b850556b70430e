//! The scope of the audit, which checks the output of built-in operators key by key.

use stormglass_sim::units::Names;

/// The keys for which built-in operators are audited.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Names)]
#[names(what = "a scope of the audit", plural = "scopes of the audit")]
pub enum AuditScope {
    /// All keys, for inputs of up to 100,000 records. Above that, the seed samples one key in 12,
    /// unless a `NOT NULL` enforcer can drop rows of your files.
    Auto,
    /// All keys, however long the input is.
    #[default]
    All,
    /// Samples and checksums as for a long input, however short the input is.
    Sample,
}

impl AuditScope {
    /// Largest number of records for which [`AuditScope::Auto`] audits all keys.
    pub const MAX_UNSAMPLED_RECORDS: u64 = 100_000;
}
