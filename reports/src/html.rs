//! Renders a run as one self-contained HTML file that needs no server or network.
//!
//! `page` writes the text and tables as plain HTML. `data` collects the chart data as compact JSON,
//! and `causes` the events that led to each observation. `script.js` draws the chart. `style.css`
//! defines the colours, each with one meaning: the colour-blind-safe Okabe-Ito palette, with shades
//! for related items.

mod causes;
mod data;
mod page;
#[cfg(test)]
mod tests;

pub use page::page;
