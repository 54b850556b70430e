//! The text exposition format of Prometheus.

use std::fmt::Write;

/// Metrics as text. Each name gets the prefix `stormglass_`.
#[derive(Debug)]
pub struct MetricsWriter {
    pub text: String,
    /// Labels attached to every sample, already formatted.
    common_labels: String,
}

impl MetricsWriter {
    pub fn new(common_labels: &[(&str, &str)]) -> MetricsWriter {
        MetricsWriter { text: String::new(), common_labels: format_labels(common_labels) }
    }

    pub fn family(&mut self, name: &str, kind: &str, help: &str) {
        let help = help.replace('\\', "\\\\").replace('\n', "\\n");
        let _ = writeln!(self.text, "# HELP stormglass_{name} {help}");
        let _ = writeln!(self.text, "# TYPE stormglass_{name} {kind}");
    }

    pub fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: &str) {
        let comma = if labels.is_empty() { "" } else { "," };
        let labels = format!("{}{comma}{}", self.common_labels, format_labels(labels));
        let _ = writeln!(self.text, "stormglass_{name}{{{labels}}} {value}");
    }

    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.family(name, "counter", help);
        self.sample(name, &[], &value.to_string());
    }

    pub fn gauge(&mut self, name: &str, help: &str, value: &str) {
        self.family(name, "gauge", help);
        self.sample(name, &[], value);
    }

    pub fn counters(&mut self, name: &str, help: &str, label: &str, counts: &[(&str, u64)]) {
        if !counts.is_empty() {
            self.family(name, "counter", help);
        }
        for (label_value, count) in counts {
            self.sample(name, &[(label, label_value)], &count.to_string());
        }
    }
}

/// Formats labels as `name="value"` pairs, with escaping.
pub fn format_labels(labels: &[(&str, &str)]) -> String {
    let escaped =
        |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    let pairs = labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value)));
    pairs.collect::<Vec<_>>().join(",")
}
