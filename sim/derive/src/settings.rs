//! `Settings`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Attribute, Data, DeriveInput, Error, Expr, Fields, Ident, LitStr, Result, Token};

use crate::input::{binding, doc, impl_header, kebab_case, pattern, variants};

/// Contents of `#[setting(..)]`.
#[derive(Default)]
struct Options {
    key: Option<String>,
    default: Option<TokenStream>,
    merge: Option<Ident>,
    skip: bool,
    manual: bool,
}

impl Options {
    fn parse(attributes: &[Attribute], allowed: &[&str]) -> Result<Options> {
        let mut options = Options::default();
        for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("setting"))
        {
            attribute.parse_nested_meta(|option| {
                let name = option.path.require_ident()?.to_string();
                match allowed.iter().copied().find(|allowed| *allowed == name) {
                    Some("key") => options.key = Some(option.value()?.parse::<LitStr>()?.value()),
                    Some("default") if option.input.peek(Token![=]) => {
                        let value: Expr = option.value()?.parse()?;
                        options.default = Some(quote!(#value));
                    }
                    Some("default") => options.default = Some(type_default()),
                    Some("merge") => options.merge = Some(option.value()?.parse()?),
                    Some("skip") => options.skip = true,
                    Some("manual") => options.manual = true,
                    _ => {
                        let message = format!("unknown option; allowed here: {allowed:?}");
                        return Err(option.error(message));
                    }
                }
                Ok(())
            })?;
        }
        Ok(options)
    }
}

fn type_default() -> TokenStream {
    quote!(::core::default::Default::default())
}

/// Code for a struct, or for one variant of an enum.
struct Table {
    /// Expression that creates it with its defaults.
    blank: TokenStream,
    /// Match arm that lists its keys.
    fields_arm: TokenStream,
    has_required_key: bool,
}

fn table(path: &TokenStream, fields: &Fields) -> Result<Table> {
    let settings = quote!(stormglass_sim::settings);
    let (mut values, mut keys, mut has_required_key) = (Vec::new(), Vec::new(), false);
    for (index, field) in fields.iter().enumerate() {
        let Some(ident) = &field.ident else {
            return Err(Error::new_spanned(field, "a setting needs a name, which is its key"));
        };
        let options = Options::parse(&field.attrs, &["key", "default", "merge", "skip"])?;
        let (ty, value) = (&field.ty, binding(index));
        let default = options.default.or_else(|| options.skip.then(type_default));
        let required = default.is_none();
        has_required_key |= required;
        let initial = default.unwrap_or(quote!(<#ty as #settings::SettingsValue>::blank()));
        values.push(quote!(#ident: #initial));
        if options.skip {
            continue;
        }
        let key = options.key.unwrap_or_else(|| kebab_case(ident));
        let doc = doc(&field.attrs);
        let (doc, slot) = match options.merge {
            None => (doc.as_str(), quote!(#settings::Slot::Value(#value))),
            Some(other) => {
                let index = fields.iter().position(|field| field.ident.as_ref() == Some(&other));
                let other = binding(index.ok_or(Error::new_spanned(&other, "no such field"))?);
                let merged = quote!(#value.fields().into_iter().chain(#other.fields()).collect());
                ("", quote!(#settings::Slot::Table(#doc, #merged)))
            }
        };
        keys.push(quote! {
            #settings::Field { key: #key, doc: #doc, required: #required, slot: #slot }
        });
    }
    let pattern = pattern(path, fields, &quote!(ref mut));
    Ok(Table {
        blank: quote!(#path { #(#values),* }),
        fields_arm: quote!(#pattern => #settings::parts::Vec::from([#(#keys),*])),
        has_required_key,
    })
}

pub(crate) fn derive(input: &DeriveInput) -> Result<TokenStream> {
    match &input.data {
        Data::Struct(data) => derive_struct(input, &data.fields),
        _ => derive_enum(input),
    }
}

fn header(input: &DeriveInput, implemented: Option<&TokenStream>) -> TokenStream {
    let bound = quote!(stormglass_sim::settings::SettingsValue + ::core::clone::Clone);
    impl_header(input, implemented, &bound)
}

fn derive_struct(input: &DeriveInput, fields: &Fields) -> Result<TokenStream> {
    let (settings, result) = (quote!(stormglass_sim::settings), quote!(::core::result::Result));
    let Table { blank, fields_arm, has_required_key } = table(&quote!(Self), fields)?;
    let (vis, doc, inherent) = (&input.vis, doc(&input.attrs), header(input, None));
    let methods = quote! {
        #inherent {
            /// Returns the keys in declaration order.
            #vis fn fields(&mut self) -> #settings::parts::Vec<#settings::Field<'_>> {
                match *self { #fields_arm }
            }
            fn with_defaults() -> Self {
                #blank
            }
        }
    };
    if Options::parse(&input.attrs, &["manual"])?.manual {
        return Ok(methods);
    }
    let default = (!has_required_key).then(|| {
        let header = header(input, Some(&quote!(::core::default::Default)));
        quote!(#header { fn default() -> Self { Self::with_defaults() } })
    });
    let header = header(input, Some(&quote!(#settings::SettingsValue)));
    Ok(quote! {
        #methods
        #default
        #header {
            fn blank() -> Self {
                Self::with_defaults()
            }
            fn read(
                &mut self,
                from: &#settings::TreeNode,
            ) -> #result<(), #settings::SettingsError> {
                #settings::read_table(&mut self.fields(), from)
            }
            fn write(&self) -> #settings::TreeNode {
                #settings::write_table(self.clone().fields())
            }
            fn schema(&self) -> #settings::Schema {
                #settings::describe(#doc, Self::with_defaults().fields())
            }
        }
    })
}

fn derive_enum(input: &DeriveInput) -> Result<TokenStream> {
    let (settings, result) = (quote!(stormglass_sim::settings), quote!(::core::result::Result));
    let option = quote!(::core::option::Option);
    Options::parse(&input.attrs, &[])?;
    let variants = variants(input)?;
    let (mut keys, mut blanks, mut fields_arms) = (Vec::new(), Vec::new(), Vec::new());
    for variant in &variants {
        let ident = &variant.ident;
        let table = table(&quote!(Self::#ident), &variant.fields)?;
        keys.push(Options::parse(&variant.attrs, &["key"])?.key.unwrap_or(kebab_case(ident)));
        blanks.push(table.blank);
        fields_arms.push(table.fields_arm);
    }
    let first = blanks.first().ok_or(Error::new_spanned(&input.ident, "add a variant"))?;
    let idents = variants.iter().map(|variant| &variant.ident);
    let docs = variants.iter().map(|variant| doc(&variant.attrs));
    let (vis, doc, inherent) = (&input.vis, doc(&input.attrs), header(input, None));
    let header = header(input, Some(&quote!(#settings::SettingsValue)));
    Ok(quote! {
        #inherent {
            /// Keys of all variants.
            #vis const NAMES: &'static [&'static str] = &[#(#keys),*];
            /// Returns the key of this variant.
            #vis const fn name(&self) -> &'static str {
                match self { #(Self::#idents { .. } => #keys,)* }
            }
            /// Returns the variant with this key, filled with its defaults.
            #vis fn blank_of(name: &str) -> #option<Self> {
                match name { #(#keys => #option::Some(#blanks),)* _ => #option::None }
            }
            /// Returns the keys of this variant's table in declaration order.
            #vis fn fields(&mut self) -> #settings::parts::Vec<#settings::Field<'_>> {
                match *self { #(#fields_arms,)* }
            }
            /// Returns the key and schema of each variant.
            #vis fn known() -> #settings::parts::Vec<#settings::KeySchema> {
                let known = Self::NAMES.iter().zip([#(#docs),*]).filter_map(|(name, doc)| {
                    let schema = #settings::describe(doc, Self::blank_of(name)?.fields());
                    #option::Some(#settings::KeySchema::table(name, doc, schema))
                });
                known.collect()
            }
            /// Reads the variant that the entry's key names.
            ///
            /// # Errors
            /// If the key names no variant, or the table is invalid.
            #vis fn under(entry: &#settings::TreeEntry) -> #result<Self, #settings::SettingsError> {
                let value = Self::blank_of(&entry.key);
                let mut value = value.ok_or_else(|| entry.unknown(Self::NAMES))?;
                #settings::read_table(&mut value.fields(), &entry.value).map(|()| value)
            }
        }
        #header {
            fn blank() -> Self {
                #first
            }
            fn read(
                &mut self,
                from: &#settings::TreeNode,
            ) -> #result<(), #settings::SettingsError> {
                Self::under(#settings::only(from, Self::NAMES)?).map(|value| *self = value)
            }
            fn write(&self) -> #settings::TreeNode {
                let table = #settings::write_table(self.clone().fields());
                #settings::TreeNode::table([#settings::TreeEntry::new(self.name(), table)].into())
            }
            fn schema(&self) -> #settings::Schema {
                #settings::Schema::Table(#doc, Self::known())
            }
        }
    })
}
