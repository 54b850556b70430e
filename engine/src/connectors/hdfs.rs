//! HDFS: input files that grow. [`name_node`] has the namespace and the leases, and a [`writer`]
//! appends records. Blocks are kept by the [checkpoint store](crate::checkpoint_store).

#[doc(hidden)]
pub mod bugs;
pub mod name_node;
pub mod writer;
