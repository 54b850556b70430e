//! Text for people: numbers in [`words`], the layout of a [`page`], events as [`lines`], and the
//! results of [`forks`].

pub mod forks;
pub mod lines;
pub mod page;
pub mod words;
