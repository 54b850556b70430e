//! Derives `Facts` and `IsFact`, which expose the fields of an observation by name, for reports and
//! schemas.
//!
//! An observation is an event that a simulated process reports to the checkers. A fact is one of
//! its fields.

use proc_macro2::TokenStream;
use quote::quote;
use syn::ext::IdentExt;
use syn::{DeriveInput, Error, Fields, Result, Variant};

use crate::input::{binding, doc, find, impl_header, name_of, pattern, string, variants};

/// Returns a variant's `#[text]`, or else its name with spaces.
fn text_of(variant: &Variant) -> Result<String> {
    Ok(string(&variant.attrs, "text")?.unwrap_or(name_of(variant)?.replace('-', " ")))
}

/// Derives `Facts` for an enum of observations: a table that describes each variant, and a visitor
/// of its fields.
pub(crate) fn facts(input: &DeriveInput) -> Result<TokenStream> {
    let fact = quote!(stormglass_cluster::observation::fact);
    let prefix = string(&input.attrs, "name")?.unwrap_or_default();
    let (mut kinds, mut inner_kinds) = (Vec::new(), Vec::new());
    let (mut kind_arms, mut facts_arms) = (Vec::new(), Vec::new());
    for variant in variants(input)? {
        let ident = &variant.ident;
        // A tuple variant wraps another enum of observations, and delegates to it.
        if let Fields::Unnamed(fields) = &variant.fields {
            if fields.unnamed.len() != 1 {
                let message = "name these fields, or wrap one enum that derives `Facts`";
                return Err(Error::new_spanned(fields, message));
            }
            let ty = &fields.unnamed[0].ty;
            inner_kinds.push(quote!(<#ty>::KINDS));
            kind_arms.push(quote!(Self::#ident(ref inner) => inner.kind()));
            facts_arms.push(quote!(Self::#ident(ref inner) => inner.facts(visit)));
            continue;
        }
        let (mut schema, mut visits) = (Vec::new(), Vec::new());
        for (index, field) in variant.fields.iter().enumerate() {
            let ident = field.ident.as_ref().map(|ident| ident.unraw().to_string());
            let name = string(&field.attrs, "name")?.or(ident);
            let (ty, value) = (&field.ty, binding(index));
            let (ty, value) = match find(&field.attrs, "hex") {
                Some(_) => (quote!(#fact::Hex), quote!(&#fact::Hex(*#value))),
                None => (quote!(#ty), quote!(#value)),
            };
            let ty = quote!(<#ty as #fact::IsFact>);
            schema.push(quote! {
                #fact::FactKind {
                    name: #name,
                    form: #ty::FORM,
                    optional: #ty::OPTIONAL,
                    words: #ty::WORDS,
                }
            });
            visits.push(quote!(visit(#name, #ty::fact(#value));));
        }
        let (name, text) = (prefix.clone() + &name_of(variant)?, text_of(variant)?);
        let doc = doc(&variant.attrs);
        // The first sentence of the docstring describes the kind.
        let says = doc.split(". ").next().unwrap_or_default().trim_end_matches('.');
        let index = kinds.len();
        kinds.push(quote! {
            #fact::ObservationKind { name: #name, says: #says, text: #text, facts: &[#(#schema),*] }
        });
        kind_arms.push(quote!(Self::#ident { .. } => &Self::KINDS[#index]));
        let pattern = pattern(&quote!(Self::#ident), &variant.fields, &quote!(ref));
        facts_arms.push(quote!(#pattern => { #(#visits)* }));
    }
    let header = impl_header(input, None, &quote!(#fact::IsFact));
    Ok(quote! {
        #header {
            /// Kinds of the variants that do not wrap another enum.
            pub const KINDS: &'static [#fact::ObservationKind] = &[#(#kinds),*];
            /// Kinds of the wrapped enums.
            pub const INNER: &'static [&'static [#fact::ObservationKind]] = &[#(#inner_kinds),*];
            /// Returns the kind of this observation.
            pub fn kind(&self) -> &'static #fact::ObservationKind {
                match *self { #(#kind_arms,)* }
            }
            /// Calls `visit` with the name and value of each field, in order.
            pub fn facts(&self, visit: &mut dyn FnMut(&'static str, #fact::Fact)) {
                match *self { #(#facts_arms,)* }
            }
        }
    })
}

/// Derives `IsFact` for an enum without fields, so that it can be a field of an observation.
pub(crate) fn is_fact(input: &DeriveInput) -> Result<TokenStream> {
    let fact = quote!(stormglass_cluster::observation::fact);
    let name = &input.ident;
    let form = string(&input.attrs, "form")?.ok_or_else(|| {
        Error::new_spanned(name, "add `#[form = \"..\"]`, the name of this type in schemas")
    })?;
    let variants = variants(input)?;
    let idents = variants.iter().map(|variant| &variant.ident);
    let texts = variants.iter().copied().map(text_of).collect::<Result<Vec<_>>>()?;
    Ok(quote! {
        impl #name {
            /// Returns the text for people.
            pub const fn text(self) -> &'static str {
                match self { #(Self::#idents => #texts,)* }
            }
        }
        #[automatically_derived]
        impl #fact::IsFact for #name {
            const FORM: &'static str = #form;
            const WORDS: &'static [&'static str] = Self::NAMES;
            fn fact(&self) -> #fact::Fact {
                #fact::Fact::Word(self.name(), self.text())
            }
        }
    })
}
