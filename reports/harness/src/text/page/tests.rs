//! Tests of terminal layout.

use super::{Align, Style, Table, Terminal, WIDTH, labelled, wrap};

#[test]
fn columns_are_aligned_and_lines_do_not_end_in_blanks() {
    let mut table = Table::new(&[("who", Align::Left), ("n", Align::Right), ("why", Align::Left)]);
    table.row(["worker-1", "7", "crash"].map(String::from));
    table.row(["store", "1,024", ""].map(String::from));
    let text = table.render(2, Terminal::NONE);
    assert_eq!(text, "  who           n  why\n  worker-1      7  crash\n  store     1,024\n");
}

#[test]
fn on_a_narrow_terminal_the_last_columns_stand_below() {
    let mut table = Table::new(&[("who", Align::Left), ("what", Align::Left), ("n", Align::Right)]);
    table.row(["worker-1", "a text of 24 characters.", "17"].map(String::from));
    table.row(["store", "", ""].map(String::from));
    let text = table.render(2, Terminal { colours: false, width: 38, ..Terminal::NONE });
    let lines = ["  who       what", "       n", "  worker-1  a text of 24 characters."];
    assert_eq!(text, lines.join("\n") + "\n      17\n  store\n");
}

#[test]
fn wide_and_combining_characters_keep_columns_aligned() {
    let mut table = Table::new(&[("city", Align::Left), ("n", Align::Right)]);
    table.row(["東京都", "1"].map(String::from));
    table.row(["Ko\u{308}ln", "2"].map(String::from));
    assert_eq!(table.render(0, Terminal::NONE), "city    n\n東京都  1\nKo\u{308}ln    2\n");
}

#[test]
fn colours_change_no_column() {
    let mut table = Table::new(&[("a", Align::Right), ("b", Align::Left)]);
    table.styled_row([("1".to_string(), Style::Red), ("long".to_string(), Style::Green)]);
    let colourful = table.render(0, Terminal { colours: true, width: WIDTH, ..Terminal::NONE });
    let mut plain = colourful.replace("\x1b[0m", "");
    for code in ["\x1b[2m", "\x1b[1;31m", "\x1b[1;32m"] {
        assert!(plain.contains(code));
        plain = plain.replace(code, "");
    }
    assert_eq!(plain, table.render(0, Terminal::NONE));
}

#[test]
fn text_is_broken_at_blanks_and_a_long_word_stays_whole() {
    assert_eq!(wrap("one two three", 7), ["one two", "three"]);
    assert_eq!(wrap("a verylongword b", 4), ["a", "verylongword", "b"]);
    assert_eq!(wrap("", 4), [""]);
}

#[test]
fn what_has_a_label_is_indented_to_its_right() {
    let text = "word ".repeat(30);
    let page = labelled("label", &text, 2, 8, Terminal::NONE);
    let lines: Vec<&str> = page.lines().collect();
    assert!(lines[0].starts_with("  label   word"));
    assert!(lines[1].starts_with("          word"));
    assert!(lines.iter().all(|line| line.len() <= WIDTH));
}

#[test]
fn invisible_characters_are_escaped_and_all_scripts_stay() {
    for hidden in ['\x1b', '\r', '\u{85}', '\u{ad}', '\u{200b}', '\u{202e}', '\u{2066}', '\u{feff}']
    {
        assert_eq!(
            super::printable(&format!("a{hidden}")),
            format!("a{}", hidden.escape_unicode())
        );
    }
    assert_eq!(super::for_terminal("\u{202e}\u{e0041}\x1b[8m"), r"\u202e\udb40\udc41\u001b[8m");
    let plain = "订单\u{3000}e\u{301} नमस्ते שלום ❤\u{fe0f}\u{a0}…\t'\"\\\n";
    assert_eq!(super::printable(plain), plain);
    assert_eq!(super::for_terminal(plain), plain);
}
