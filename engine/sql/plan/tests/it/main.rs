//! Tests of scripts, from their text to the rows that they publish.

mod queries;
mod records;
mod scripts;
