//! Derives `Encode` and `Decode`, the binary encoding of structs and enums.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Data, DeriveInput, Error, Fields, Result};

use crate::input::{binding, find, impl_header, pattern, variants};

/// A struct, or one variant of an enum.
struct Layout<'a> {
    /// Index of the variant; `None` for a struct.
    tag: Option<u64>,
    path: TokenStream,
    fields: &'a Fields,
}

fn layouts(input: &DeriveInput) -> Result<Vec<Layout<'_>>> {
    if let Data::Struct(data) = &input.data {
        return Ok(vec![Layout { tag: None, path: quote!(Self), fields: &data.fields }]);
    }
    let variants = variants(input)?;
    if let Some(variant) = variants.get(256) {
        return Err(Error::new_spanned(variant, "the tag is one byte: at most 256 variants fit"));
    }
    let layouts = variants.into_iter().zip(0..).map(|(variant, tag)| {
        let name = &variant.ident;
        Layout { tag: Some(tag), path: quote!(Self::#name), fields: &variant.fields }
    });
    Ok(layouts.collect())
}

/// Generates `Encode`: a one-byte tag for a variant, then the fields in order.
pub(crate) fn encode(input: &DeriveInput) -> Result<TokenStream> {
    let encode = quote!(stormglass_api::codec::Encode);
    let layouts = layouts(input)?;
    // The tag is computed in a separate `match`, which compiles without a jump. All variants then
    // share the code that writes it.
    let tags = layouts.iter().map(|Layout { tag, path, .. }| quote!(#path { .. } => #tag,));
    let has_tags = layouts.iter().any(|layout| layout.tag.is_some());
    let tag = has_tags.then(|| quote!(to.number(match *self { #(#tags)* }, 1);));
    let arms = layouts.iter().map(|Layout { path, fields, .. }| {
        let pattern = pattern(path, fields, &quote!(ref));
        let puts = fields.iter().enumerate().map(|(index, field)| {
            let (ty, value) = (&field.ty, binding(index));
            let put = quote_spanned!(ty.span()=> <#ty as #encode>::put);
            quote!(#put(#value, to);)
        });
        quote!(#pattern => { #(#puts)* })
    });
    let header = impl_header(input, Some(&encode), &encode);
    let always = find(&input.attrs, "hot").map(|_| quote!((always)));
    Ok(quote! {
        #header {
            #[inline #always]
            fn put(&self, to: &mut impl stormglass_api::codec::Sink) {
                #tag
                match *self { #(#arms)* }
            }
        }
    })
}

/// Generates `Decode`, which returns `None` for an unknown tag.
pub(crate) fn decode(input: &DeriveInput) -> Result<TokenStream> {
    let decode = quote!(stormglass_api::codec::Decode);
    let option = quote!(::core::option::Option);
    let layouts = layouts(input)?;
    // Rust evaluates the fields of a struct expression in the order in which they are written.
    let values = layouts.iter().map(|Layout { path, fields, .. }| {
        let members = fields.members();
        let takes = fields.iter().map(|field| {
            let ty = &field.ty;
            quote_spanned!(ty.span()=> <#ty as #decode>::take)
        });
        quote!(#option::Some(#path { #(#members: #takes(reader)?),* }))
    });
    let tags = layouts.iter().map(|layout| layout.tag);
    let body = match input.data {
        Data::Struct(_) => quote!(#(#values)*),
        _ => quote!(match reader.number(1)? { #(#tags => #values,)* _ => #option::None }),
    };
    let header = impl_header(input, Some(&decode), &decode);
    Ok(quote! {
        #header {
            fn take(reader: &mut stormglass_api::codec::Reader<'_>) -> #option<Self> {
                #body
            }
        }
    })
}
