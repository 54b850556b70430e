//! Derive macros of Stormglass. Each is re-exported beside the trait that it implements.
//!
//! * `codec`: [`Encode`](macro@Encode) and [`Decode`](macro@Decode), for bytes and digests.
//! * `facts`: [`Facts`](macro@Facts) and [`IsFact`](macro@IsFact), for reflection on observations.
//! * `names`: [`Names`](macro@Names), for the names of an enum's variants.
//! * `settings`: [`settings`](macro@settings), for the keys and defaults of settings.
//! * `handled`: [`Handled`](macro@Handled), for exhaustive patterns in message handlers.
//! * `input`: helpers that read the annotated type.
//!
//! Generated code refers to `stormglass_sim`, `stormglass_api` and `stormglass_cluster`. A crate
//! that has them under other names imports them: `use stormglass::api as stormglass_api;`.

#![warn(missing_docs)]

use proc_macro::TokenStream;
use syn::{DeriveInput, Error, Result};

mod codec;
mod facts;
mod handled;
mod input;
mod names;
mod settings;

fn expand(
    input: TokenStream,
    derive: fn(&DeriveInput) -> Result<proc_macro2::TokenStream>,
) -> TokenStream {
    let code = syn::parse(input).and_then(|input| derive(&input));
    code.unwrap_or_else(Error::into_compile_error).into()
}

/// Implements `Encode`: all fields in order, for an enum after one byte with the variant's index.
///
/// `#[hot]` on the type forces inlining, so that a digest knows the widths of all fields at compile
/// time.
#[proc_macro_derive(Encode, attributes(hot))]
pub fn encode(input: TokenStream) -> TokenStream {
    expand(input, codec::encode)
}

/// Implements `Decode`, which reads what [`Encode`](macro@Encode) writes.
#[proc_macro_derive(Decode)]
pub fn decode(input: TokenStream) -> TokenStream {
    expand(input, codec::decode)
}

/// Adds `KINDS`, `INNER`, `kind()` and `facts()` to an enum of observations. A tuple variant wraps
/// another such enum and stands for its kinds.
///
/// * On the enum: `#[name = "raft-"]` is a prefix for the names of all kinds.
/// * On a variant: `#[name = ".."]` replaces its name in kebab-case, and `#[text = ".."]` is the
///   template for people. The first sentence of the documentation describes the kind.
/// * On a field: `#[name = ".."]` renames it, and `#[hex]` marks a `u64` as a fingerprint.
#[proc_macro_derive(Facts, attributes(name, hex, text))]
pub fn facts(input: TokenStream) -> TokenStream {
    expand(input, facts::facts)
}

/// Implements `IsFact` for an enum that derives [`Names`](macro@Names), and adds `text()`.
///
/// `#[form = ".."]` on the enum is its name in schemas. `#[text = ".."]` on a variant is the text
/// for people; the default is its name with spaces.
#[proc_macro_derive(IsFact, attributes(form, text))]
pub fn is_fact(input: TokenStream) -> TokenStream {
    expand(input, facts::is_fact)
}

/// Adds `ALL`, `NAMES`, `DOCS` and `name()` to a `Copy` enum without fields. A variant's name is in
/// kebab-case, unless `#[name = ".."]` gives another. An enum with fields gets only `NAMES` and
/// `name()`.
///
/// An enum whose names users type has `#[names(what = "a scope", plural = "scopes")]`, the nouns
/// for error messages. It also implements `Name`, `Text`, `Display`, `Serialize` and `Deserialize`.
#[proc_macro_derive(Names, attributes(names, name))]
pub fn names(input: TokenStream) -> TokenStream {
    expand(input, names::derive)
}

/// Derives `Serialize`, `Deserialize` and `JsonSchema` for settings, with keys in kebab-case.
/// Unknown keys are errors. `#[settings(no_schema)]` leaves out `JsonSchema`.
///
/// A struct gets `KEYS`, and `Default` if all its fields have defaults. An enum is a table with one
/// key, which selects the variant; it gets `NAMES` and `name()`.
///
/// Options of a field, in `#[setting(..)]`:
///
/// * `default = expression`, or `default` for that of the type. A field without one is required.
///   An optional `Option`, `Vec` or `BTreeMap` is not written if it is empty.
/// * `key = "for"` replaces its name, or that of a variant.
/// * `range = 1..=7`, or `1..`: the values that `Ranges::check_ranges` accepts. A scenario checks
///   its own keys; a connector or a topology calls that method itself.
/// * `skip`: it has no key, and starts with its default.
///
/// Further options tell the generator of jobs how to draw a key of a scenario. The schema has them
/// under `x-drawing`, and the name of each struct under `x-struct`.
///
/// * `draw = "'1ms'|'400ms'"`: values in TOML. They move a limit to where a short run reaches it,
///   but neither overload a job nor weaken its guarantee. A struct's flags and names need no list.
/// * `when = "fault, backend=log|embedded, !wire.thrift"`: the key or table is drawn only if each
///   of these keys is set, or has one of these values. `!` negates. A key is looked up beside the
///   field, and then from the top.
/// * `structural`: a flag or name that needs other keys, so that only an alternative sets it.
/// * `not_drawn = "reason"`: no job has the key or anything in it. With `values = "a|b"`, only
///   these names are meant.
#[proc_macro_attribute]
pub fn settings(argument: TokenStream, input: TokenStream) -> TokenStream {
    let argument = syn::parse_macro_input!(argument as Option<syn::Ident>);
    let input = syn::parse_macro_input!(input as DeriveInput);
    settings::expand(argument, input).unwrap_or_else(Error::into_compile_error).into()
}

/// Defines the patterns `to!(handler)` and `not_to!(handler)` for the enum in the crate's module
/// `message`, whose variants list their handlers in `#[to(..)]`. A `match` that ends with
/// `not_to!(handler)` compiles only if it has an arm for each message to that handler.
#[proc_macro_derive(Handled, attributes(to))]
pub fn handled(input: TokenStream) -> TokenStream {
    expand(input, handled::derive)
}
