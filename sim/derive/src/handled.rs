//! Derives `Handled`, which generates patterns for the messages that each handler must match.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::quote;
use syn::punctuated::Punctuated;
use syn::{DeriveInput, Error, Ident, Result, Token};

use crate::input::{find, variants};

pub(crate) fn derive(input: &DeriveInput) -> Result<TokenStream> {
    let name = &input.ident;
    let mut messages = Vec::new();
    for variant in variants(input)? {
        let ident = &variant.ident;
        let to = find(&variant.attrs, "to").ok_or_else(|| {
            Error::new_spanned(ident, "add `#[to(..)]` with the handlers of this message")
        })?;
        let handlers =
            to.parse_args_with(Punctuated::<Ident, Token![,]>::parse_separated_nonempty)?;
        messages.push((quote!($crate::message::#name::#ident { .. }), handlers));
    }
    let handlers: BTreeSet<&Ident> = messages.iter().flat_map(|(_, handlers)| handlers).collect();
    // Returns one macro rule per handler, which expands to a pattern of all messages that it
    // handles, or of all that it does not.
    let rules = |is_handled: bool| -> TokenStream {
        let rules = handlers.iter().map(|&handler| {
            let patterns = messages
                .iter()
                .filter(|(_, handlers)| handlers.iter().any(|to| to == handler) == is_handled)
                .map(|(pattern, _)| pattern);
            quote!((#handler) => { #(#patterns)|* };)
        });
        rules.collect()
    };
    let (to, not_to) = (rules(true), rules(false));
    Ok(quote! {
        #[doc(hidden)]
        #[macro_export]
        macro_rules! messages_to { #to }
        #[doc(hidden)]
        #[macro_export]
        macro_rules! messages_not_to { #not_to }
        pub use {messages_not_to as not_to, messages_to as to};
    })
}
