//! Questions about Apache Flink as a product. Nothing here reads a file or prints.
//!
//! * [`import`]: the scenario of a running job, from the replies of its REST API.

pub mod import;
