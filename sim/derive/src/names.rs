//! Derives `Names`, which gives the variants of an enum kebab-case names that can be listed,
//! printed and parsed.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Attribute, DeriveInput, Error, Fields, Ident, LitStr, Result};

use crate::input::{doc, find, name_of, variants};

pub(crate) fn derive(input: &DeriveInput) -> Result<TokenStream> {
    let (mut idents, mut names) = (Vec::new(), Vec::new());
    for variant in variants(input)? {
        if variant.discriminant.is_some() {
            let message = "`Names` needs variants without discriminants";
            return Err(Error::new_spanned(variant, message));
        }
        let name = name_of(variant)?;
        if names.contains(&name) {
            return Err(Error::new_spanned(variant, format!("the name `{name}` is used twice")));
        }
        idents.push(&variant.ident);
        names.push(name);
    }
    let ty = &input.ident;
    if variants(input)?.iter().any(|variant| !matches!(variant.fields, Fields::Unit)) {
        return Ok(quote! {
            impl #ty {
                /// Names of all variants, in declaration order.
                pub const NAMES: &'static [&'static str] = &[#(#names),*];
                /// Returns the name of this variant.
                pub const fn name(&self) -> &'static str {
                    match self { #(Self::#idents { .. } => #names,)* }
                }
            }
        });
    }
    let docs = variants(input)?.into_iter().map(|variant| doc(&variant.attrs));
    let traits = find(&input.attrs, "names").map(|nouns| traits(ty, nouns)).transpose()?;
    Ok(quote! {
        impl #ty {
            /// All variants, in declaration order.
            pub const ALL: &'static [Self] = &[#(Self::#idents),*];
            /// Names of all variants, in declaration order.
            pub const NAMES: &'static [&'static str] = &[#(#names),*];
            /// Documentation comments of all variants, in declaration order.
            pub const DOCS: &'static [&'static str] = &[#(#docs),*];
            /// Returns the name of this variant.
            pub const fn name(self) -> &'static str {
                Self::NAMES[self as usize]
            }
        }
        #traits
    })
}

/// Implements the traits of names that users type.
fn traits(ty: &Ident, nouns: &Attribute) -> Result<TokenStream> {
    const USAGE: &str = "write `#[names(what = \"a scope\", plural = \"scopes\")]`";
    let (mut what, mut plural) = (None, None);
    nouns.parse_nested_meta(|option| {
        let noun = match option.path.require_ident()?.to_string().as_str() {
            "what" => &mut what,
            "plural" => &mut plural,
            _ => return Err(option.error(USAGE)),
        };
        *noun = Some(option.value()?.parse::<LitStr>()?);
        Ok(())
    })?;
    let (what, plural) = what.zip(plural).ok_or_else(|| Error::new_spanned(nouns, USAGE))?;
    let (units, result) = (quote!(stormglass_sim::units), quote!(::core::result::Result));
    Ok(quote! {
        #[automatically_derived]
        impl stormglass_sim::node::Name for #ty {
            const ALL: &'static [Self] = #ty::ALL;
            fn index(self) -> usize {
                self as usize
            }
            fn name(self) -> &'static str {
                #ty::name(self)
            }
        }
        #[automatically_derived]
        impl ::core::fmt::Display for #ty {
            fn fmt(&self, f: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {
                f.write_str(#ty::name(*self))
            }
        }
        #[automatically_derived]
        impl #units::Text for #ty {
            const WHAT: &'static str = #what;
            const EXAMPLE: &'static str = #ty::NAMES[0];
            const PATTERN: &'static str = "^[a-z-]+$";
            const NAMES: &'static [&'static str] = #ty::NAMES;
            fn parse(text: &str) -> #result<Self, #units::UnitError> {
                #units::find_name(text, #ty::NAMES, #what, #plural).map(|index| #ty::ALL[index])
            }
            fn print(&self) -> stormglass_sim::settings::parts::String {
                #ty::name(*self).into()
            }
        }
        stormglass_sim::serde_as_text!(#ty);
    })
}
