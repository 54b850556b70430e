//! The HDFS connector, for input files that grow while they are read. [`name_node`] holds the
//! namespace and the leases, a [`writer`] appends records, and `source` reads them. The checkpoint
//! stores act as DataNodes.

#[doc(hidden)]
pub mod bugs;
mod checker;
pub mod name_node;
mod source;
pub mod writer;
