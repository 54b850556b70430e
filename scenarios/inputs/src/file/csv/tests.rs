//! Files as real programs write them.

use stormglass_api::component::csv::RecordLayout;

use super::{CsvFile, CsvParser};
use crate::file::fields::RecordFields;
use crate::file::{FileRecords, InputFile};

/// Returns the records joined by `|`, or the place and the message of the error.
fn read(text: &str, layout: Option<&RecordLayout>) -> String {
    read_named(text, layout, RecordFields::default())
}

fn read_named(text: &str, layout: Option<&RecordLayout>, named: RecordFields<'_>) -> String {
    let layout = layout.cloned();
    let parser = CsvParser {
        name: "in.csv",
        layout,
        delimiter: b',',
        named,
        is_lenient: false,
        is_by_position: false,
        columns: None,
    };
    let reader = InputFile::from_text(text.to_string()).reader;
    match FileRecords::new("in.csv", reader, parser, usize::MAX).collect::<Result<Vec<_>, _>>() {
        Ok(batches) => {
            let records = batches.iter().flat_map(|batch| &batch.records);
            Vec::from_iter(records.map(|record| record.text.to_string())).join("|")
        }
        Err(problem) => {
            let place = problem.location.expect("it points into the file");
            assert!(problem.source == "in.csv" && problem.help.is_some());
            format!("{}:{}: {}", place.line, place.column, problem.message)
        }
    }
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

#[test]
fn columns_are_found_by_name() {
    let layout = RecordLayout::Columns(names(&["k", "s"]));
    for (file, records) in [
        // Excel, pandas, R and psql.
        (
            "\u{feff}K,S\r\n1,\"a\r\nb\"\r\n2,\"\"\"c\"\", d\"\r\n\r\n",
            "1,\"a\r\nb\"|2,\"\"\"c\"\", d\"",
        ),
        (",k,s\n0,1,a\n1,2,\n", "1,a|2,"),
        ("\"\",\"s\",\"k\"\n\"1\",\"a,b\",7", "7,\"a,b\""),
        ("s,extra,k\n\"\",x,1\n\n,y,\"2\"", "1,\"\"|\"2\","),
        ("k,s\n1,5\" disk\n2,b\n", "1,5\" disk|2,b"),
        ("k,s\r1,\"a\rb\"\r", "1,\"a\nb\""),
        ("k,s\n1,\"a\rb\"\n", "1,\"a\rb\""),
        ("k,s\n1,a\n  \n2,b\n", "1,a|2,b"),
        // Other delimiters.
        ("k;s\n1;a,b\n2;\"c;\"\n", "1,\"a,b\"|2,\"c;\""),
        ("s\tx, y\tk\n5\", a\t\t1\n", "1,\"5\"\", a\""),
        // The notices of Excel and PowerShell.
        ("sep=|\nk|s\n1,5|a\n", "\"1,5\",a"),
        ("#TYPE Selected.System.Object\n\"k\",\"s\"\n\"1\",\"a\"\n", "\"1\",\"a\""),
        // A row of nulls.
        ("k,s\n,\n1,a\n", ",|1,a"),
        // No names.
        ("record\n1,a\n", "1,a"),
        // Errors.
        ("k\n1\n", "1:2: there is no column `s`"),
        ("k,s\n1,a\n,\n,\n\n", "4:1: the last row has no values"),
        ("text,k\na,1\n", "1:7: there is no column `s`"),
        ("alice,login\nbob,logout\n", "1:12: there is no column `k`"),
        ("k,s\n1,\"a\n2,\"b\n", "2:3: this quote is not closed"),
        (",s\n0,a\n", "1:3: there is no column `k`"),
        ("k, s\n1, a\n", "1:3: a space follows each delimiter"),
        ("k,text\n1,a\n", "1:7: there is no column `s`"),
        ("Orders\nk,s\n1,a\n", "1:7: there is no column `k`"),
        ("k,s\n1,a\nk,s\n2,b\nand more than a block,c\n", "3:1: this line repeats the header"),
        ("k,s,k\n1,a,2\n", "1:5: the header has the column `k` twice"),
        ("1,a\n2,b\n", "1:1: the header has the value `1` instead of a column name"),
        ("k,s\n1,\"a\nb\"\n2\n", "4:2: line 4 has the wrong number of values: 1 instead of 2"),
        ("k,s\n1,a,b\n", "2:5: line 2 has the wrong number of values: 3 instead of 2"),
        ("k,s\n1,\"a\n2,b\n", "2:3: this quote is not closed"),
        ("k,s\n1,\"a\n2,\"b\"\n", "2:3: this quote is not closed"),
    ] {
        assert_eq!(read(file, Some(&layout)), records, "{file:?}");
    }
}

#[test]
fn a_row_can_be_longer_than_the_buffers() {
    let row = format!("{}\"{}\n\"", ",".repeat(100), "é".repeat(1_000));
    assert_eq!(read(&format!("header\n{row}\n{row}"), None), format!("{row}|{row}"));
}

#[test]
fn an_empty_line_is_null_in_a_single_column() {
    assert_eq!(read("k\n1\n\n2\n\n", Some(&RecordLayout::Columns(names(&["k"])))), "1||2|");
}

#[test]
fn a_first_row_is_not_taken_for_a_header() {
    let layout = RecordLayout::Columns(names(&["name"]));
    assert_eq!(read("alice\nbob\n", Some(&layout)), "1:6: there is no column `name`");
    assert_eq!(
        read("a,1\nb,2\n", None),
        "1:3: the header has the value `1` instead of a column name"
    );
    let twice = "1:6: the header has the column `name` twice";
    assert_eq!(read("Name,NAME\na,b\n", Some(&layout)), twice);
}

#[test]
fn malformed_rows_reach_a_spout_that_handles_them() {
    let file = "s,k\na,1\n\n\"broken\nb,2\n\n";
    assert_eq!(read(file, None), "a,1||\"broken|b,2");
    let layout = RecordLayout::UncheckedColumns(names(&["k", "s"]));
    assert_eq!(read(file, Some(&layout)), "1,a||\"broken|2,b");
}

#[test]
fn a_row_of_no_table_is_refused() {
    let layout = RecordLayout::Tables(names(&["a", "b"]));
    assert_eq!(read("record\na,1\n\"b\",1,2\n\n", Some(&layout)), "a,1|\"b\",1,2");
    assert_eq!(
        read("a,1\nb,2\n", Some(&layout)),
        "1:1: the first line is a data row, not a header"
    );
    let refusal = "2:1: several tables read this file, but none is named `A`";
    assert_eq!(read("record\nA,1\n", Some(&layout)), refusal);
}

#[test]
fn chunks_have_no_visible_borders() {
    let layout = RecordLayout::UncheckedColumns(names(&["a", "b"]));
    let rows = ["1,\"ä\n\nö\"", "", "", "2,\"\"\"\"", "3,€"];
    // The end of the first chunk falls on each byte of these rows.
    for length in 65_490..65_540 {
        let first = format!("0,{}", "x".repeat(length));
        let text = format!("a,b\r\n{first}\r\n{}\r\n\r\n", rows.join("\r\n"));
        assert!(read(&text, Some(&layout)) == format!("{first}|{}", rows.join("|")), "{length}");
        let open = read(
            &format!("{text}4,\"\n{first}\n"),
            Some(&RecordLayout::Columns(names(&["a", "b"]))),
        );
        assert_eq!(open, "11:3: this quote is not closed");
    }
}

proptest::proptest! {
    /// Naming a column disables the fast path, so the parser splits each row.
    #[test]
    fn plain_rows_are_read_like_all_others(
        rows in r#"(([a-cä]{0,11},[a-c]{0,9}\r?\n){0,4}[a,"\r\n]{0,2}){0,4}"#,
    ) {
        let text = format!("k,s\n{rows}");
        let named = RecordFields { key: Some("k"), ..RecordFields::default() };
        for layout in [None, Some(&RecordLayout::Columns(names(&["k", "s"])))] {
            assert_eq!(read(&text, layout), read_named(&text, layout, named));
        }
    }
}

#[test]
fn a_header_of_only_text_must_differ_from_its_rows() {
    for (file, suspect) in [
        ("user,action\nalice,login\nbob,logout\n", None),
        ("address1,sha256\n12 Main St,7f\n", None),
        ("record\nrecord\n", None),
        ("word,count\nthe,5\nword,2\n", None),
        ("alice,login\nbob,logout\ncarol,login\n", Some("login")),
        ("user-1,login\nuser-22,logout\n", Some("user-1")),
        ("ann@shop.example\nbob@post.example\n", Some("ann@shop.example")),
        ("a,2026-01-31T10:00:00Z\nb,2026-01-31T10:00:01Z\n", Some("2026-01-31T10:00:00Z")),
    ] {
        let problem = CsvFile::new("in.csv", file).unwrap().check_unlike_rows().err();
        let found = problem.as_ref().map(|problem| problem.message.split('`').nth(1).unwrap());
        assert_eq!(found, suspect, "{file}");
    }
}
