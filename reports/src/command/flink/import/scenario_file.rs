//! The scenario of an imported job as TOML, with the origin of each value as a comment.

use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_flink::import::{JobModel, ModelSetting};
use stormglass_sim::settings::SettingsValue;

use crate::page::wrap;

/// Renders the settings of `model`, grouped into TOML tables.
pub(super) fn text(model: &JobModel) -> String {
    let default_strategy =
        RestartStrategy::named("exponential-delay").map(|strategy| strategy.write());
    // Name and text of each table; the top level comes first.
    let mut tables = vec![("", String::new())];
    for ModelSetting { path, value, origin, is_assumed } in &model.settings {
        let (table, key) = path.rsplit_once('.').unwrap_or(("", path));
        // The default restart strategy is written by name, without its parameters.
        let setting = match default_strategy.as_ref() == Some(value) {
            true => format!("{key}.exponential-delay = {{}}"),
            false => format!("{key} = {value}"),
        };
        let comment = format!("{}{origin}", if *is_assumed { "assumed: " } else { "" });
        let mut line = format!("{setting:<32} # {comment}\n");
        // Beyond 100 columns and the newline, the comment goes above the setting.
        if line.len() > 101 {
            line = format!("# {}\n{setting}\n", wrap(&comment, 98).join("\n# "));
        }
        match tables.iter_mut().find(|(name, _)| *name == table) {
            Some((_, lines)) => *lines += &line,
            None => tables.push((table, format!("\n[{table}]\n{line}"))),
        }
    }
    let tables: String = tables.into_iter().map(|(_, lines)| lines).collect();
    format!(
        "# The job {}, as its REST API shows it. Check the values that are assumed.\n\n{tables}",
        model.title
    )
}
