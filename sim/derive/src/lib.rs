//! What the engine derives from the definition of a type, so that no field is listed twice.
//!
//! * [`Encode`](macro@Encode): all fields in order, for digests and encodings.
//! * [`Decode`](macro@Decode): the way back from bytes.
//! * [`Words`](macro@Words): the names of an enum's variants.
//! * [`Handled`](macro@Handled): who takes which messages, so that none is forgotten.
//! * [`Facts`](macro@Facts): the kinds of observations, with their names, descriptions and fields.
//!
//! A type is a struct or an enum without generics. This crate parses it itself: a parser for all of
//! Rust would be most of the time until the engine can be built.

use proc_macro::{Delimiter, TokenStream, TokenTree};

/// A type.
struct Type {
    name: String,
    /// One for a struct, without a name.
    variants: Vec<Variant>,
    is_enum: bool,
    /// Of the names of its variants: `#[name = "raft-"]`.
    prefix: String,
    /// Digests of it are made all the time.
    hot: bool,
}

struct Variant {
    name: String,
    fields: Vec<Field>,
    is_tuple: bool,
    attributes: Attributes,
}

struct Field {
    /// Empty in tuples.
    name: String,
    of: String,
    attributes: Attributes,
}

#[derive(Default)]
struct Attributes {
    doc: String,
    /// `#[name = "..."]`
    name: Option<String>,
    /// `#[text = "..."]`
    text: Option<String>,
    /// `#[hex]`
    hex: bool,
    /// `#[hot]`
    hot: bool,
    /// `#[to(..., ...)]`
    to: Vec<String>,
}

/// Tokens of a type or a body, one after the other.
struct Tokens(std::iter::Peekable<proc_macro::token_stream::IntoIter>);

impl Tokens {
    fn new(stream: TokenStream) -> Self {
        Tokens(stream.into_iter().peekable())
    }

    fn is(&mut self, text: &str) -> bool {
        self.0.peek().is_some_and(|token| token.to_string() == text)
    }

    fn attributes(&mut self) -> Attributes {
        let mut found = Attributes::default();
        while self.is("#") {
            self.0.next();
            let Some(TokenTree::Group(group)) = self.0.next() else { break };
            let inner: Vec<TokenTree> = group.stream().into_iter().collect();
            let text = |at: usize| inner.get(at).map_or(String::new(), unquoted);
            match inner.first().map(ToString::to_string).as_deref() {
                Some("doc") => found.doc += &text(2),
                Some("name") => found.name = Some(text(2)),
                Some("text") => found.text = Some(text(2)),
                Some("hex") => found.hex = true,
                Some("hot") => found.hot = true,
                Some("to") => {
                    let Some(TokenTree::Group(list)) = inner.get(1) else { continue };
                    let words = list.stream().into_iter().map(|word| word.to_string());
                    found.to = words.filter(|word| word != ",").collect();
                }
                _ => {}
            }
        }
        found
    }

    fn skip_visibility(&mut self) {
        if self.is("pub") {
            self.0.next();
            if let Some(TokenTree::Group(group)) = self.0.peek()
                && group.delimiter() == Delimiter::Parenthesis
            {
                self.0.next();
            }
        }
    }

    fn word(&mut self) -> String {
        self.0.next().map_or(String::new(), |token| token.to_string())
    }

    /// Everything up to a comma outside of angle brackets, which is skipped.
    fn until_comma(&mut self) -> String {
        let (mut depth, mut out) = (0, TokenStream::new());
        for token in self.0.by_ref() {
            match token.to_string().as_str() {
                "<" => depth += 1,
                ">" => depth -= 1,
                "," if depth == 0 => break,
                _ => {}
            }
            out.extend([token]);
        }
        out.to_string()
    }

    fn fields(stream: TokenStream, named: bool) -> Vec<Field> {
        let (mut tokens, mut fields) = (Tokens::new(stream), Vec::new());
        while tokens.0.peek().is_some() {
            let attributes = tokens.attributes();
            tokens.skip_visibility();
            let name = if named { tokens.word() } else { String::new() };
            if named {
                tokens.0.next();
            }
            fields.push(Field { name, of: tokens.until_comma(), attributes });
        }
        fields
    }

    /// What follows the name of a struct or of a variant.
    fn body(&mut self) -> (Vec<Field>, bool) {
        match self.0.peek() {
            Some(TokenTree::Group(group)) => {
                let tuple = group.delimiter() == Delimiter::Parenthesis;
                let fields = Tokens::fields(group.stream(), !tuple);
                self.0.next();
                (fields, tuple)
            }
            _ => (Vec::new(), false),
        }
    }
}

/// The text of a string literal, which may go on behind a backslash at the end of a line.
fn unquoted(token: &TokenTree) -> String {
    let text = token.to_string();
    let text: String = text.split("\\\n").map(str::trim_start).collect();
    let inner = text.find('"').and_then(|from| Some(&text[from + 1..text.rfind('"')?]));
    inner.unwrap_or_default().replace("\\\"", "\"").replace("\\\\", "\\")
}

fn parse(input: TokenStream) -> Type {
    let mut tokens = Tokens::new(input);
    let attributes = tokens.attributes();
    tokens.skip_visibility();
    let is_enum = tokens.word() == "enum";
    let (name, hot) = (tokens.word(), attributes.hot);
    if !is_enum {
        let (fields, is_tuple) = tokens.body();
        let variants = vec![Variant { name: String::new(), fields, is_tuple, attributes }];
        return Type { name, variants, is_enum, prefix: String::new(), hot };
    }
    let mut variants = Vec::new();
    if let Some(TokenTree::Group(group)) = tokens.0.next() {
        let mut tokens = Tokens::new(group.stream());
        while tokens.0.peek().is_some() {
            let (attributes, name) = (tokens.attributes(), tokens.word());
            let (fields, is_tuple) = tokens.body();
            tokens.until_comma();
            variants.push(Variant { name, fields, is_tuple, attributes });
        }
    }
    Type { name, variants, is_enum, prefix: attributes.name.unwrap_or_default(), hot }
}

impl Type {
    /// A variant as a pattern or an expression, its fields bound by their names or `f0`, `f1`.
    fn shape(&self, variant: &Variant) -> String {
        let Variant { name, fields, is_tuple, .. } = variant;
        let path = if self.is_enum { format!("Self::{name}") } else { "Self".to_string() };
        let names: Vec<String> = variant.bound();
        match (fields.is_empty(), is_tuple) {
            (true, false) => path,
            (_, true) => format!("{path}({})", names.join(", ")),
            (_, false) => format!("{path} {{ {} }}", names.join(", ")),
        }
    }
}

impl Variant {
    fn bound(&self) -> Vec<String> {
        let name = |(at, field): (usize, &Field)| match field.name.is_empty() {
            true => format!("f{at}"),
            false => field.name.clone(),
        };
        self.fields.iter().enumerate().map(name).collect()
    }

    /// Its name in kebab-case, or the one that it is given.
    fn called(&self) -> String {
        if let Some(name) = &self.attributes.name {
            return name.clone();
        }
        let mut out = String::new();
        for letter in self.name.chars() {
            if letter.is_uppercase() && !out.is_empty() {
                out.push('-');
            }
            out.extend(letter.to_lowercase());
        }
        out
    }

    /// Its text, or its name in words.
    fn text(&self) -> String {
        self.attributes.text.clone().unwrap_or_else(|| self.called().replace('-', " "))
    }

    /// The first sentence of its documentation, without the full stop.
    fn says(&self) -> String {
        let doc = self.attributes.doc.trim();
        let end = doc.find(". ").unwrap_or(doc.len());
        doc[..end].trim_end_matches('.').to_string()
    }
}

fn code(text: &str) -> TokenStream {
    text.parse().expect("derived code is Rust")
}

/// All fields in order; of an enum the place of the variant first. Where the type is `#[hot]`, a
/// digest knows the widths of all fields when it is compiled.
#[proc_macro_derive(Encode, attributes(hot))]
pub fn fields(input: TokenStream) -> TokenStream {
    let of = parse(input);
    let arms = of.variants.iter().enumerate().map(|(tag, variant)| {
        let tag = if of.is_enum { format!("to_.number({tag}, 1);") } else { String::new() };
        let put = |name: &String| format!("crate::model::codec::Encode::put({name}, to_);");
        let puts: String = variant.bound().iter().map(put).collect();
        format!("{} => {{ {tag} {puts} }}", of.shape(variant))
    });
    code(&format!(
        "#[automatically_derived] impl crate::model::codec::Encode for {} {{
            {}
            fn put(&self, to_: &mut impl crate::model::codec::Sink) {{ match self {{ {} }} }}
        }}",
        of.name,
        if of.hot { "#[inline(always)]" } else { "#[inline]" },
        arms.collect::<Vec<_>>().join("\n")
    ))
}

/// Reads what [`Encode`](macro@Encode) has written.
#[proc_macro_derive(Decode)]
pub fn stored(input: TokenStream) -> TokenStream {
    let of = parse(input);
    let make = |variant: &Variant| {
        let take =
            |name: String| format!("let {name} = crate::model::codec::Decode::take(reader_)?;");
        let takes: String = variant.bound().into_iter().map(take).collect();
        format!("{{ {takes} {} }}", of.shape(variant))
    };
    let body = match of.is_enum {
        false => make(&of.variants[0]),
        true => {
            let arms = of.variants.iter().enumerate();
            let arms: String =
                arms.map(|(tag, variant)| format!("{tag} => {},", make(variant))).collect();
            format!("match reader_.number(1)? {{ {arms} _ => return None }}")
        }
    };
    code(&format!(
        "#[automatically_derived] impl crate::model::codec::Decode for {} {{
            fn take(reader_: &mut crate::model::codec::Reader<'_>) -> Option<Self> {{
                Some({body})
            }}
        }}",
        of.name
    ))
}

/// The names of an enum's variants without fields, in kebab-case, and their texts.
#[proc_macro_derive(Words, attributes(name, text))]
pub fn words(input: TokenStream) -> TokenStream {
    let of = parse(input);
    let all: String =
        of.variants.iter().map(|variant| format!("Self::{},", variant.name)).collect();
    let names: String =
        of.variants.iter().map(|variant| format!("{:?},", variant.called())).collect();
    let texts: String =
        of.variants.iter().map(|variant| format!("{:?},", variant.text())).collect();
    code(&format!(
        "#[automatically_derived] impl {0} {{
            /// All variants.
            pub const ALL: &'static [Self] = &[{all}];
            /// Their names.
            pub const NAMES: &'static [&'static str] = &[{names}];
            /// Its name.
            pub const fn name(self) -> &'static str {{ Self::NAMES[self as usize] }}
            /// What people read.
            pub const fn text(self) -> &'static str {{ [{texts}][self as usize] }}
        }}",
        of.name
    ))
}

/// Patterns for the messages that a handler takes, and for all others: `to!(handler)` and
/// `not_to!(handler)`. A handler that ends with the latter does not compile until it has an arm for
/// each of its own.
#[proc_macro_derive(Handled, attributes(to))]
pub fn handled(input: TokenStream) -> TokenStream {
    let of = parse(input);
    let mut handlers: Vec<&String> =
        of.variants.iter().flat_map(|one| &one.attributes.to).collect();
    handlers.sort();
    handlers.dedup();
    let nobody = of.variants.iter().find(|one| one.attributes.to.is_empty());
    if let Some(Variant { name, .. }) = nobody {
        return code(&format!("compile_error!(\"`{name}` needs `#[to(...)]`: who takes it?\");"));
    }
    let arms = |theirs: bool| -> String {
        let arm = |handler: &&String| {
            let those =
                of.variants.iter().filter(|one| one.attributes.to.contains(handler) == theirs);
            let patterns: Vec<String> = those
                .map(|one| format!("crate::message::{}::{} {{ .. }}", of.name, one.name))
                .collect();
            format!("({handler}) => {{ {} }};", patterns.join(" | "))
        };
        handlers.iter().map(arm).collect()
    };
    code(&format!(
        "macro_rules! to {{ {} }} pub(crate) use to;
         macro_rules! not_to {{ {} }} pub(crate) use not_to;",
        arms(true),
        arms(false)
    ))
}

/// The kinds of an enum of observations. A variant around another such enum stands for its kinds.
#[proc_macro_derive(Facts, attributes(name, hex, text))]
pub fn facts(input: TokenStream) -> TokenStream {
    let of = parse(input);
    let (mut kinds, mut inner) = (String::new(), String::new());
    let (mut kind_of, mut facts_of) = (String::new(), String::new());
    let mut number = 0;
    for variant in &of.variants {
        if variant.is_tuple {
            let of = &variant.fields[0].of;
            inner += &format!("<{of}>::KINDS,");
            kind_of += &format!("Self::{}(inner) => inner.kind(),", variant.name);
            facts_of += &format!("Self::{}(inner) => inner.facts(see_),", variant.name);
            continue;
        }
        let (mut schema, mut sees) = (String::new(), String::new());
        for field in &variant.fields {
            let name = field.attributes.name.as_ref().unwrap_or(&field.name);
            let of = match field.attributes.hex {
                true => "crate::observation::fact::Hex".to_string(),
                false => field.of.clone(),
            };
            let value = match field.attributes.hex {
                true => format!("&crate::observation::fact::Hex(*{})", field.name),
                false => field.name.clone(),
            };
            schema += &format!(
                "crate::observation::fact::FactKind {{
                    name: {name:?},
                    form: <{of} as crate::observation::fact::IsFact>::FORM,
                    optional: <{of} as crate::observation::fact::IsFact>::OPTIONAL,
                    words: <{of} as crate::observation::fact::IsFact>::WORDS,
                }},"
            );
            sees += &format!("see_({name:?}, crate::observation::fact::IsFact::fact({value}));");
        }
        kinds += &format!(
            "crate::observation::fact::ObservationKind {{
                name: {:?}, says: {:?}, text: {:?}, facts: &[{schema}]
            }},",
            of.prefix.clone() + &variant.called(),
            variant.says(),
            variant.text()
        );
        let pattern = of.shape(variant);
        kind_of += &format!("Self::{} {{ .. }} => &Self::KINDS[{number}],", variant.name);
        facts_of += &format!("{pattern} => {{ {sees} }}");
        number += 1;
    }
    code(&format!(
        "#[automatically_derived] impl {} {{
            /// Kinds that are not in an enum of their own.
            pub const KINDS: &'static [crate::observation::fact::ObservationKind] = &[{kinds}];
            /// Kinds in enums of their own.
            pub const INNER: &'static [&'static [crate::observation::fact::ObservationKind]] =
                &[{inner}];
            /// Its kind.
            pub fn kind(&self) -> &'static crate::observation::fact::ObservationKind {{
                match self {{ {kind_of} }}
            }}
            /// Shows its facts, in order.
            pub fn facts(
                &self,
                see_: &mut dyn FnMut(&'static str, crate::observation::fact::Fact),
            ) {{
                match self {{ {facts_of} }}
            }}
        }}",
        of.name
    ))
}
