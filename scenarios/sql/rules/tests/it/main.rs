//! Tests of scripts under Flink's options, from their text to the rows that they publish.

mod defects;
mod queries;
mod scripts;
mod statements;
