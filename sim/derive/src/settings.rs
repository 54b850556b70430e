//! The `settings` attribute macro. It translates `#[setting(..)]` to serde attributes, because
//! serde's own `default` cannot be an expression.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{
    Attribute, Data, DeriveInput, Error, Expr, ExprRange, Field, Ident, LitStr, Result, Token,
    Type, parse_quote,
};

use crate::input::kebab_case;

const USAGE: &str = "options are `key`, `default`, `range`, `skip`, `draw`, `when`, \
    `structural`, `not_drawn` and `values`";

/// Contents of `#[setting(..)]`.
#[derive(Default)]
struct Options {
    key: Option<String>,
    default: Option<Expr>,
    has_default: bool,
    range: Option<Expr>,
    skip: bool,
    /// Options for the random job generator, as entries of a JSON object.
    drawing: Vec<TokenStream>,
}

impl Options {
    /// Parses the options of a field or variant, and removes their attribute.
    fn take(attributes: &mut Vec<Attribute>) -> Result<Options> {
        let mut options = Options::default();
        for attribute in attributes.extract_if(.., |found| found.path().is_ident("setting")) {
            attribute.parse_nested_meta(|option| {
                match option.path.require_ident()?.to_string().as_str() {
                    "key" => options.key = Some(option.value()?.parse::<LitStr>()?.value()),
                    "default" if option.input.peek(Token![=]) => {
                        options.default = Some(option.value()?.parse()?);
                    }
                    "default" => options.has_default = true,
                    "range" => options.range = Some(option.value()?.parse()?),
                    "skip" => options.skip = true,
                    "structural" => options.drawing.push(quote!("structural": true)),
                    name @ ("draw" | "when" | "not_drawn" | "values") => {
                        let text: LitStr = option.value()?.parse()?;
                        options.drawing.push(quote!(#name: #text));
                    }
                    _ => return Err(option.error(USAGE)),
                }
                Ok(())
            })?;
        }
        Ok(options)
    }
}

/// Returns the function that tells whether an optional value of this type is left out on writing.
fn absence_test(ty: &Type) -> Option<&'static str> {
    let Type::Path(path) = ty else { return None };
    match path.path.segments.last()?.ident.to_string().as_str() {
        "Option" => Some("Option::is_none"),
        "Vec" => Some("Vec::is_empty"),
        "BTreeMap" => Some("BTreeMap::is_empty"),
        _ => None,
    }
}

/// Whether the type is or contains an integer that a mistyped number can overflow.
fn is_narrow_integer(ty: &Type) -> bool {
    let text = quote!(#ty).to_string();
    text.contains("u16") || text.contains("u32")
}

/// The keys of one type's fields, and the functions that read them or return their defaults.
#[derive(Default)]
struct Fields {
    owner: String,
    keys: Vec<String>,
    functions: Vec<TokenStream>,
    /// Statements that check the ranges of the fields.
    checks: Vec<TokenStream>,
}

impl Fields {
    /// Adds serde attributes to a field, and records its key and its range check. Returns its
    /// default; `None` if it is required. `variant` is `Self` or the path of a variant, whose key
    /// is `table`.
    fn translate(
        &mut self,
        field: &mut Field,
        variant: &TokenStream,
        table: &str,
    ) -> Result<Option<Expr>> {
        let Options { key, default, has_default, range, skip, drawing } =
            Options::take(&mut field.attrs)?;
        let is_type_default = default.is_none();
        let type_default = (has_default || skip).then(|| parse_quote!(Default::default()));
        let default: Option<Expr> = default.or(type_default);
        let Some(ident) = &field.ident else { return Ok(None) };
        let key = key.unwrap_or_else(|| kebab_case(ident));
        let mut options = vec![if skip { quote!(skip) } else { quote!(rename = #key) }];
        if let Some(default) = &default {
            let ty = &field.ty;
            // Serde needs the path of a function, so generate one for a default that is an
            // expression.
            let path = if is_type_default {
                format!("<{}>::default", quote!(#ty))
            } else {
                let name = format_ident!("default_{}", self.functions.len());
                self.functions.push(quote!(#[inline] fn #name() -> #ty { #default }));
                format!("{}::{name}", self.owner)
            };
            options.push(quote!(default = #path));
            let is_absent = absence_test(&field.ty).filter(|_| !skip);
            options.extend(is_absent.map(|is_absent| quote!(skip_serializing_if = #is_absent)));
        }
        if let Some(Expr::Range(ExprRange { start: Some(min), end: Some(max), .. })) = &range
            && is_narrow_integer(&field.ty)
        {
            let ty = &field.ty;
            let name = format_ident!("read_{}", self.functions.len());
            let settings = quote!(stormglass_sim::settings);
            self.functions.push(quote! {
                fn #name<'de, D: #settings::serde::Deserializer<'de>>(
                    from: D,
                ) -> ::core::result::Result<#ty, D::Error> {
                    #settings::read_bounded(from, (#min) as _, (#max) as _)
                }
            });
            let path = format!("{}::{name}", self.owner);
            options.push(quote!(deserialize_with = #path));
        }
        field.attrs.push(parse_quote!(#[serde(#(#options),*)]));
        if !drawing.is_empty() {
            field.attrs.push(parse_quote!(#[schemars(extend("x-drawing" = { #(#drawing),* }))]));
        }
        // The keys of a skipped field appear in the parent table, so its path is empty.
        let path = if skip { "" } else { &key };
        let mut check = quote!(stormglass_sim::settings::NestedField(value).check(#path));
        let mut value = quote!(value);
        if let Some(range) = range {
            check.extend(quote!(.and(stormglass_sim::settings::check_range(#key, *value, #range))));
            if absence_test(&field.ty).is_some() {
                value = quote!(Some(value));
            }
        }
        self.checks.push(quote! {
            if let #variant { #ident: #value, .. } = self && let Err(wrong) = #check {
                return Err(wrong.under(#table));
            }
        });
        if !skip {
            self.keys.push(key);
        }
        Ok(default)
    }
}

/// Expands `#[settings]`: derives serde and the JSON schema, and generates the list of keys, the
/// range checks and, if all fields of a struct have defaults, `Default`.
pub(crate) fn expand(argument: Option<Ident>, mut input: DeriveInput) -> Result<TokenStream> {
    let name = input.ident.clone();
    let (parameters, arguments, bounds) = input.generics.split_for_impl();
    let mut fields = Fields { owner: name.to_string(), ..Fields::default() };
    let mut default = None;
    let vis = &input.vis;
    let methods = match &mut input.data {
        Data::Struct(data) => {
            let mut values = Vec::new();
            for field in &mut data.fields {
                let member = field.ident.clone();
                values.push(
                    fields
                        .translate(field, &quote!(Self), "")?
                        .map(|value| quote!(#member: #value)),
                );
            }
            default = values.into_iter().collect::<Option<Vec<_>>>().map(|values| {
                quote!(impl #parameters Default for #name #arguments #bounds {
                    fn default() -> Self { Self { #(#values),* } }
                })
            });
            let keys = &fields.keys;
            quote! {
                /// Keys of all fields.
                #vis const KEYS: &'static [&'static str] = &[#(#keys),*];
            }
        }
        Data::Enum(data) => {
            let mut keys = Vec::new();
            for variant in &mut data.variants {
                let key = Options::take(&mut variant.attrs)?.key;
                let key = key.unwrap_or_else(|| kebab_case(&variant.ident));
                variant.attrs.push(parse_quote!(#[serde(rename = #key)]));
                let ident = &variant.ident;
                for field in &mut variant.fields {
                    fields.translate(field, &quote!(Self::#ident), &key)?;
                }
                keys.push(key);
            }
            let variants = data.variants.iter().map(|variant| &variant.ident);
            quote! {
                /// Keys of all variants.
                #vis const NAMES: &'static [&'static str] = &[#(#keys),*];
                /// Returns the key of this variant.
                #vis const fn name(&self) -> &'static str {
                    match self { #(Self::#variants { .. } => #keys,)* }
                }
            }
        }
        Data::Union(_) => return Err(Error::new_spanned(name, "settings cannot be a union")),
    };
    let settings = quote!(stormglass_sim::settings);
    let owner = &fields.owner;
    let owner = matches!(input.data, Data::Struct(_))
        .then(|| quote!(#[schemars(extend("x-struct" = #owner))]));
    let schema = match argument {
        Some(argument) if argument == "no_schema" => None,
        Some(other) => return Err(Error::new_spanned(other, "the only argument is `no_schema`")),
        None => Some(quote! {
            #[derive(#settings::JsonSchema)]
            #[schemars(crate = "stormglass_sim::settings::schemars")]
            #owner
        }),
    };
    let Fields { functions, checks, .. } = fields;
    Ok(quote! {
        #[derive(#settings::serde::Serialize, #settings::serde::Deserialize)]
        #[serde(crate = "stormglass_sim::settings::serde", deny_unknown_fields)]
        #schema
        #input
        #[allow(dead_code)]
        impl #parameters #name #arguments #bounds { #methods #(#functions)* }

        #[allow(irrefutable_let_patterns, unused_imports)]
        impl #parameters #settings::Ranges for #name #arguments #bounds {
            #[inline]
            fn check_ranges(&self) -> ::core::result::Result<(), #settings::InvalidValue> {
                use #settings::PlainField as _;
                #(#checks)*
                Ok(())
            }
        }
        #default
    })
}
