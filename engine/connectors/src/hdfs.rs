//! HDFS: input files that grow. [`name_node`] has the namespace and the leases, a [`writer`]
//! appends records, and `source` reads them. Blocks are kept by the checkpoint store.

#[doc(hidden)]
pub mod bugs;
mod checker;
pub mod name_node;
mod source;
pub mod writer;
