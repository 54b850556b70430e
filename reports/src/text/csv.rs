//! The writer of all CSV files.

#[cfg(test)]
mod tests;

/// Formats lines of cells. A cell that a spreadsheet would run as a formula gets an apostrophe.
pub(crate) fn to_csv(lines: Vec<Vec<String>>) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for line in lines {
        writer
            .write_record(line.into_iter().map(as_text))
            .expect("all lines have the same columns");
    }
    writer.into_inner().expect("a vector takes any record")
}

fn as_text(cell: String) -> String {
    let is_formula = cell.starts_with(['\t', '\r'])
        || cell.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula && !cell.parse().is_ok_and(f64::is_finite) { format!("'{cell}") } else { cell }
}
