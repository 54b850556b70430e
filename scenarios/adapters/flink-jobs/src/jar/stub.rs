//! Builds a stub for a script that only Flink can plan. The stub reads and writes the same tables,
//! so that the job gets rows, topics and sinks. Its queries never run.

use stormglass_flink_host::graph::{JobGraph, ScriptColumn, ScriptTable};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_sql_plan::{Script, parse_type};
use stormglass_sql_syntax::Statement;

/// Returns the text of the stub: the script's `SET` statements outside `table.*`, and for each
/// table a declaration and a trivial insert or query.
pub(super) fn script(original: &str, graph: &JobGraph) -> String {
    let parsed = stormglass_sql_syntax::parse(original, None, &[]).into_iter();
    let sets = parsed.filter_map(|parsed| match parsed.statement {
        Ok(Statement::Set(set)) if !set.key.starts_with("table.") => {
            Some(format!("SET {};\n", option(&set.key, &set.value)))
        }
        _ => None,
    });
    let mut text: String = sets.filter(|set| is_valid(set)).collect();
    let mut queries = String::new();
    for table in &graph.tables {
        // Rows are generated from the most complete declaration that the SQL engine accepts.
        let mut forms = Vec::new();
        for has_all_options in [true, false] {
            for has_watermark in [true, false] {
                let declared = declaration(table, has_watermark, has_all_options) + &insert(table);
                forms.extend(
                    ["DISTINCT *", "*"].map(|columns| (declared.clone(), query(table, columns))),
                );
            }
        }
        let valid = forms.iter().find(|(declared, query)| is_valid(&format!("{declared}{query}")));
        let (declared, query) = valid.unwrap_or(&forms[0]);
        text += declared;
        queries += query;
    }
    // These come last, so that the results of the script's own queries keep their names.
    text + &queries
}

fn is_valid(text: &str) -> bool {
    Script::parse(text, &FlinkOptions::default().for_script()).is_ok()
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn option(key: &str, value: &str) -> String {
    [key, value].map(|text| format!("'{}'", text.replace('\'', "''"))).join(" = ")
}

/// Returns the type of a column, or `STRING` if the built-in engine does not know it.
fn known_type(column: &ScriptColumn) -> &str {
    if parse_type(&column.data_type).is_ok() { &column.data_type } else { "STRING" }
}

fn is_query_result(table: &ScriptTable) -> bool {
    table.connector.is_empty() && !table.is_streamed && !table.is_looked_up
}

/// Returns the `CREATE TABLE` of a table. Of the computed columns, only the watermark's is kept.
fn declaration(table: &ScriptTable, has_watermark: bool, has_all_options: bool) -> String {
    if is_query_result(table) {
        return String::new();
    }
    let watermark = table.watermark.as_ref().filter(|_| has_watermark);
    let (name, mut parts) = (|index: &usize| quoted(&table.columns[*index].name), Vec::new());
    for (index, column) in table.columns.iter().enumerate() {
        let definition = match (&column.expression, &column.metadata) {
            (Some(_), _) if watermark.is_none_or(|(time_column, _)| *time_column != index) => {
                continue;
            }
            (Some(expression), _) => format!("AS {expression}"),
            (None, Some(key)) => {
                let end = if column.is_written { "" } else { " VIRTUAL" };
                format!("{} METADATA FROM '{key}'{end}", known_type(column))
            }
            (None, None) => known_type(column).to_string(),
        };
        parts.push(format!("{} {definition}", name(&index)));
    }
    parts.extend(
        watermark
            .map(|(time_column, value)| format!("WATERMARK FOR {} AS {value}", name(time_column))),
    );
    let key = Vec::from_iter(table.key.iter().map(name)).join(", ");
    if !key.is_empty() {
        parts.push(format!("PRIMARY KEY ({key}) NOT ENFORCED"));
    }
    let mut options = table.options.clone();
    options.insert("connector".into(), table.connector.clone());
    let needed = ["connector", "format", "topic", "path", "url", "table-name", "guarantee"];
    options.retain(|key, _| has_all_options || needed.iter().any(|end| key.ends_with(end)));
    let options = Vec::from_iter(options.iter().map(|(key, value)| option(key, value))).join(", ");
    format!("CREATE TABLE {} ({}) WITH ({options});\n", quoted(&table.name), parts.join(", "))
}

/// Returns a statement that writes a row of nulls to the table, if the script writes to it.
fn insert(table: &ScriptTable) -> String {
    let nulls = table.columns.iter().filter(|column| column.is_written).map(|column| {
        let nullable = known_type(column).trim_end_matches(" NOT NULL");
        format!("CAST(NULL AS {nullable}) AS {}", quoted(&column.name))
    });
    let nulls = Vec::from_iter(nulls).join(", ");
    match table.is_written {
        true if is_query_result(table) => format!("SELECT {nulls};\n"),
        true => format!("INSERT INTO {} SELECT {nulls};\n", quoted(&table.name)),
        false => String::new(),
    }
}

/// With `DISTINCT`, the generated values repeat, so that groups and joins have several rows.
fn query(table: &ScriptTable, columns: &str) -> String {
    match table.is_streamed || table.is_looked_up {
        true => format!("SELECT {columns} FROM {};\n", quoted(&table.name)),
        false => String::new(),
    }
}
