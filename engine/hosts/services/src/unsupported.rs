//! Takes the place of `postgres` on systems without Unix sockets and signals.

use crate::budget::Budget;
use crate::service::Service;

#[derive(Debug)]
pub struct Postgres;

impl Postgres {
    pub fn is_installed() -> bool {
        false
    }

    pub fn create(_: &str, _: &str) -> Result<Postgres, String> {
        Err("a database needs Linux or macOS".into())
    }

    pub fn start(&self, _: u64, _: Budget) -> Result<Box<dyn Service>, String> {
        unreachable!("no value of this type is created")
    }
}
