//! Report sections on a SQL script.

use stormglass_flink_rules::explanations;

use super::report::Report;
use crate::page::labelled;
use crate::summary::script_notes;

impl Report<'_> {
    /// Renders the notes on the script, and the output of statements such as `EXPLAIN`.
    pub(super) fn script_section(&self) -> String {
        let Some(parsed) = self.scenario.origin.script() else { return String::new() };
        let (mut out, mut previous) = (self.heading(&format!("Script {}", parsed.file)), "");
        for (label, text) in script_notes::lines(self.scenario) {
            let is_repeated = std::mem::replace(&mut previous, label) == label;
            out += &labelled(if is_repeated { "" } else { label }, &text, 2, 14, self.terminal);
        }
        out + &self.statement_outputs()
    }

    pub(super) fn statement_outputs(&self) -> String {
        let Some(parsed) = self.scenario.origin.script() else { return String::new() };
        let mut out = String::new();
        for (statement, text) in &explanations(parsed.script()) {
            out += &format!("\n{}", self.heading(&format!("Output of statement {statement}")));
            out.extend(text.lines().map(|line| format!("  {line}").trim_end().to_string() + "\n"));
        }
        out
    }
}
