//! Tests that no cell starts a formula.

use super::to_csv;

#[test]
fn a_formula_becomes_text_and_a_number_stays() {
    let written = |cell: &str| String::from_utf8(to_csv(vec![vec![cell.into()]])).unwrap();
    for formula in ["=1+1", "+A1", "-1+1", "@SUM(A1)", "\t=1", " =1", "-inf", "＝1"] {
        assert_eq!(written(formula), format!("'{formula}\n"));
    }
    for plain in ["-5", "-0.25", "-1e-3", "+3", "a=1", "word-count"] {
        assert_eq!(written(plain), format!("{plain}\n"));
    }
    assert_eq!(written("=F(1,2)"), "\"'=F(1,2)\"\n");
}
