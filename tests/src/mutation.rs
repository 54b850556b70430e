//! Generates mutants: small changes to Rust code that a switch turns on at run time (mutant
//! schemata; Untch, Offutt and Harrold, 1993). `cargo-mutants` needs one build per mutant, which
//! takes minutes here.

use std::ops::Range;

use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Block, Expr, ImplItem, Item, Stmt};

/// A change of one expression, or of one or two statements.
#[derive(Clone, Debug)]
pub struct Mutant {
    /// The mutation operator, such as "off by one".
    pub kind: &'static str,
    /// Line number, counted from 1.
    pub line: usize,
    /// Byte range of the original code in its file.
    pub bytes: Range<usize>,
    /// The mutated code, for reports.
    pub replacement: String,
    /// Replacement for `bytes` that behaves as the mutant if [`SWITCH`] is true. A condition
    /// evaluates the switch only if that changes its value, so that runs which never hit this case
    /// need not be repeated.
    schema: String,
}

const SWITCH: &str = "MUTANT_SWITCH";
/// Prefix of the functions that only check invariants.
const ASSERTION: &str = "assert_";

impl Mutant {
    /// Returns the code for `bytes`, which is changed if the expression `switch` is true.
    pub fn switched(&self, switch: &str) -> String {
        self.schema.replace(SWITCH, switch)
    }
}

/// Returns all mutants of a file, except in tests, constants, macros, assertions, formatting and
/// planted bugs.
///
/// # Errors
/// If the text is not Rust.
pub fn mutants_of(text: &str) -> syn::Result<Vec<Mutant>> {
    let mut finder = Finder { text, found: Vec::new() };
    finder.visit_file(&syn::parse_file(text)?);
    Ok(finder.found)
}

/// Returns the bytes of a file that valid jobs without planted bugs need not execute: first the
/// planted bugs, then formatting and the paths that only build or pass on an error.
///
/// # Errors
/// If the text is not Rust.
pub fn exempt_ranges(text: &str) -> syn::Result<[Vec<Range<usize>>; 2]> {
    let mut finder = ExemptCode { text, planted: Vec::new(), diagnostics: Vec::new() };
    finder.visit_file(&syn::parse_file(text)?);
    Ok([finder.planted, finder.diagnostics])
}

struct ExemptCode<'a> {
    text: &'a str,
    planted: Vec<Range<usize>>,
    diagnostics: Vec<Range<usize>>,
}

impl ExemptCode<'_> {
    fn is_error(&self, node: &impl Spanned) -> bool {
        let code = self.text[node.span().byte_range()].trim_start_matches("return ");
        ["Err(", "error_at(", "fail_at(", "refuse("].iter().any(|start| code.starts_with(start))
    }
}

impl<'ast> Visit<'ast> for ExemptCode<'_> {
    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        if item.sig.ident == "fmt" {
            self.diagnostics.push(item.span().byte_range());
        }
        visit::visit_impl_item_fn(self, item);
    }

    fn visit_block(&mut self, block: &'ast Block) {
        if let Some((last, before)) = block.stmts.split_last()
            && self.is_error(last)
            && before.iter().all(|statement| matches!(statement, Stmt::Local(_)))
        {
            self.diagnostics.push(block.span().byte_range());
        }
        visit::visit_block(self, block);
    }

    fn visit_expr(&mut self, expression: &'ast Expr) {
        match expression {
            Expr::If(branch) if is_planted(&self.text[branch.cond.span().byte_range()]) => {
                self.planted.push(branch.then_branch.span().byte_range())
            }
            Expr::Try(attempt) => self.diagnostics.push(attempt.question_token.span.byte_range()),
            Expr::MethodCall(call) if call.method == "map_err" || call.method == "ok_or_else" => {
                self.diagnostics.push(call.args.span().byte_range())
            }
            Expr::Call(_) | Expr::Return(_) if self.is_error(expression) => {
                self.diagnostics.push(expression.span().byte_range())
            }
            _ => {}
        }
        visit::visit_expr(self, expression);
    }
}

struct Finder<'a> {
    text: &'a str,
    found: Vec<Mutant>,
}

impl<'a> Finder<'a> {
    fn code(&self, node: &impl Spanned) -> &'a str {
        &self.text[node.span().byte_range()]
    }

    fn add(&mut self, kind: &'static str, nodes: &[impl Spanned], replacement: &str) {
        self.add_with_schema(kind, nodes, replacement, |original| {
            let both = format!("if {SWITCH} {{ {replacement} }} else {{ {original} }}");
            if original.ends_with(';') { both } else { format!("({both})") }
        });
    }

    fn add_with_schema(
        &mut self,
        kind: &'static str,
        nodes: &[impl Spanned],
        replacement: &str,
        schema: impl Fn(&str) -> String,
    ) {
        let (first, last) = (nodes[0].span(), nodes[nodes.len() - 1].span());
        let bytes = first.byte_range().start..last.byte_range().end;
        if ![".bug(", ASSERTION].iter().any(|call| self.text[bytes.clone()].contains(call)) {
            self.found.push(Mutant {
                kind,
                line: first.start().line,
                schema: schema(&self.text[bytes.clone()]),
                bytes,
                replacement: replacement.into(),
            });
        }
    }

    /// Replaces a condition other than `let`, `&&` or `||` with a constant.
    fn drop_condition(&mut self, condition: &Expr, constant: &str) {
        match condition {
            Expr::Let(_) => {}
            Expr::Binary(binary) if matches!(binary.op, BinOp::And(_) | BinOp::Or(_)) => {}
            _ => self.add_with_schema("condition dropped", &[condition], constant, |original| {
                format!("((({original}) == {constant} || {SWITCH}) == {constant})")
            }),
        }
    }

    fn change_comparison(&mut self, binary: &syn::ExprBinary, changed: &str) {
        let (left, operator, right) =
            (self.code(&binary.left), self.code(&binary.op), self.code(&binary.right));
        let replacement = format!("({left}) {changed} {right}");
        self.add_with_schema("comparison changed", &[binary], &replacement, |_| {
            let (old, new) = (format!("(*a {operator} *b)"), format!("(*a {changed} *b)"));
            let value = format!("{old} != ({old} != {new} && {SWITCH})");
            format!("(match (&({left}), &({right})) {{ (a, b) => {value} }})")
        });
    }

    fn is_test(&self, attributes: &[Attribute]) -> bool {
        attributes.iter().any(|attribute| self.code(attribute) == "#[cfg(test)]")
    }
}

fn is_mutable(function: &syn::Signature) -> bool {
    let name = function.ident.to_string();
    function.constness.is_none() && name != "fmt" && !name.starts_with(ASSERTION)
}

fn is_effect(statement: &Stmt) -> bool {
    matches!(
        statement,
        Stmt::Expr(
            Expr::MethodCall(_) | Expr::Call(_) | Expr::Assign(_) | Expr::Binary(_) | Expr::Try(_),
            Some(_)
        )
    )
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_item(&mut self, item: &'ast Item) {
        let attributes = match item {
            Item::Fn(inner) if is_mutable(&inner.sig) => &inner.attrs,
            Item::Mod(inner) => &inner.attrs,
            Item::Impl(inner) => &inner.attrs,
            Item::Trait(inner) => &inner.attrs,
            _ => return,
        };
        if !self.is_test(attributes) {
            visit::visit_item(self, item);
        }
    }

    fn visit_impl_item(&mut self, item: &'ast ImplItem) {
        if let ImplItem::Fn(function) = item
            && is_mutable(&function.sig)
            && !self.is_test(&function.attrs)
        {
            self.visit_block(&function.block);
        }
    }

    fn visit_block(&mut self, block: &'ast Block) {
        for effect in block.stmts.iter().filter(|statement| is_effect(statement)) {
            self.add("statement dropped", &[effect], "");
        }
        for two in block.stmts.windows(2).filter(|two| two.iter().all(is_effect)) {
            self.add("effects swapped", two, &[self.code(&two[1]), self.code(&two[0])].join(" "));
        }
        visit::visit_block(self, block);
    }

    fn visit_expr(&mut self, expression: &'ast Expr) {
        match expression {
            Expr::If(branch) if is_planted(self.code(&branch.cond)) => {
                if let Some((_, other)) = &branch.else_branch {
                    self.visit_expr(other);
                }
                return;
            }
            Expr::If(branch) => self.drop_condition(&branch.cond, "false"),
            Expr::Binary(binary) => {
                let (operator, right) = (self.code(&binary.op), self.code(&binary.right));
                let comparisons = ["<", "<=", ">", ">=", "==", "!="];
                if let Some(at) = comparisons.iter().position(|other| *other == operator) {
                    self.change_comparison(binary, comparisons[at ^ 1]);
                } else if matches!(operator, "&&" | "||") {
                    let neutral = (operator == "&&").to_string();
                    [&binary.left, &binary.right]
                        .into_iter()
                        .for_each(|side| self.drop_condition(side, &neutral));
                } else if matches!(operator, "+" | "-" | "+=" | "-=")
                    && let Ok(number) = right.parse::<u64>()
                {
                    self.add("off by one", &[&binary.right], &(number + 1).to_string());
                }
            }
            _ => {}
        }
        visit::visit_expr(self, expression);
    }
}

/// Whether a condition can hold only with a planted bug.
fn is_planted(condition: &str) -> bool {
    !condition.contains("||")
        && condition.split("&&").any(|part| part.contains(".bug(") && !part.trim().starts_with('!'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_found_and_gives_valid_code() {
        let text =
            "fn f() { if a < b && let Some(_) = c { x(); y = z + 1; } if cx.bug(B) { w(); } }
            const fn g() { x(); } #[cfg(test)] mod tests { fn h() { x(); } }";
        let all = mutants_of(text).unwrap();
        let changes = all
            .iter()
            .map(|mutant| format!("{} -> {}", &text[mutant.bytes.clone()], mutant.replacement));
        let expected = [
            "a < b -> true",
            "a < b -> (a) <= b",
            "x(); -> ",
            "y = z + 1; -> ",
            "x(); y = z + 1; -> y = z + 1; x();",
            "1 -> 2",
        ];
        assert_eq!(Vec::from_iter(changes), expected);
        for mutant in &all {
            let mut changed = text.to_string();
            changed.replace_range(mutant.bytes.clone(), &mutant.switched("on()"));
            assert!(syn::parse_file(&changed).is_ok(), "{changed}");
        }
    }
}
