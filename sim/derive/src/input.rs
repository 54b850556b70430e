//! Helpers that read the variants, attributes and generics of a macro's input type.

use proc_macro2::TokenStream;
use quote::{ToTokens, format_ident, quote};
use syn::ext::IdentExt;
use syn::{Attribute, Data, DeriveInput, Error, Fields, Ident, LitStr, Result, Variant};

/// Returns the variants of an enum, or an error for any other type.
pub(crate) fn variants(input: &DeriveInput) -> Result<Vec<&Variant>> {
    match &input.data {
        Data::Enum(data) => Ok(data.variants.iter().collect()),
        _ => Err(Error::new_spanned(&input.ident, "this derive needs an enum")),
    }
}

/// Returns `impl<..> Trait for Type<..> where ..`, or an inherent header if there is no trait. Each
/// type parameter gets `bound`.
pub(crate) fn impl_header(
    input: &DeriveInput,
    implemented: Option<&TokenStream>,
    bound: &TokenStream,
) -> TokenStream {
    let mut generics = input.generics.clone();
    for parameter in input.generics.type_params() {
        let name = &parameter.ident;
        generics.make_where_clause().predicates.push(syn::parse_quote!(#name: #bound));
    }
    let (parameters, arguments, bounds) = generics.split_for_impl();
    let name = &input.ident;
    match implemented {
        Some(path) => {
            quote!(#[automatically_derived] impl #parameters #path for #name #arguments #bounds)
        }
        None => quote!(impl #parameters #name #arguments #bounds),
    }
}

/// Returns the variable that [`pattern`] binds to the field with this index.
pub(crate) fn binding(index: usize) -> Ident {
    format_ident!("field_{index}")
}

/// Returns a pattern that binds all fields of a struct or variant with `mode`: `ref` or `ref mut`.
pub(crate) fn pattern(path: &TokenStream, fields: &Fields, mode: &TokenStream) -> TokenStream {
    let (members, bindings) = (fields.members(), (0..fields.len()).map(binding));
    quote!(#path { #(#members: #mode #bindings),* })
}

pub(crate) fn find<'a>(attributes: &'a [Attribute], name: &str) -> Option<&'a Attribute> {
    attributes.iter().find(|attribute| attribute.path().is_ident(name))
}

/// Returns the value of `#[name = "value"]`.
pub(crate) fn string(attributes: &[Attribute], name: &str) -> Result<Option<String>> {
    find(attributes, name).map(string_value).transpose()
}

fn string_value(attribute: &Attribute) -> Result<String> {
    let value = attribute.meta.require_name_value()?.value.to_token_stream();
    Ok(syn::parse2::<LitStr>(value)?.value())
}

/// Returns the documentation comment as one line.
pub(crate) fn doc(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter(|attribute| attribute.path().is_ident("doc"));
    lines.filter_map(|line| string_value(line).ok()).collect::<String>().trim().to_string()
}

/// Converts `CamelCase` or `snake_case` to `kebab-case`.
pub(crate) fn kebab_case(ident: &Ident) -> String {
    let mut name = String::new();
    for letter in ident.unraw().to_string().replace('_', "-").chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push('-');
        }
        name.extend(letter.to_lowercase());
    }
    name
}

/// Returns a variant's `#[name]`, or else its identifier in kebab-case.
pub(crate) fn name_of(variant: &Variant) -> Result<String> {
    Ok(string(&variant.attrs, "name")?.unwrap_or_else(|| kebab_case(&variant.ident)))
}
