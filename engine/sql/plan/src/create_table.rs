//! Reads `CREATE TABLE`. `declare` handles columns, key and watermark, and `connector` the options.
//! [`datagen`] and [`file_policy`] read the options of generators and file sinks.

pub use self::connector::{
    CONNECTORS, Declaration, FORMATS, RECORD_KEY, TopicFormats, connector_options, is_address,
    is_equivalent, takes_effect,
};
pub(crate) use self::connector::{have_same_rows, share_upserts};
pub use self::declare::{bind_over_columns, column_index, connect_table, declare_table};

mod connector;
pub mod datagen;
mod declare;
pub mod file_policy;
