//! The entries of the census: the declared features that generated jobs must cover.

/// A key, value, option, construct or fault that the product declares.
pub(crate) struct Declared {
    pub name: String,
    /// The reason, from the declaration, why no generated job has it.
    pub exemption: Option<String>,
}
