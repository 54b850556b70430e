//! The macros that declare settings.

/// Converts a field name to its key by replacing underscores with hyphens.
#[doc(hidden)]
pub const fn kebab<const N: usize>(name: &str) -> [u8; N] {
    let (name, mut key, mut at) = (name.as_bytes(), [b'-'; N], 0);
    while at < N {
        if name[at] != b'_' {
            key[at] = name[at];
        }
        at += 1;
    }
    key
}

/// Re-exports from `alloc` for use in macro expansions.
#[doc(hidden)]
pub mod parts {
    pub use alloc::format;
    pub use alloc::string::{String, ToString};
    pub use alloc::vec::Vec;
}

/// Expands to the explicit key of a field, or else to its name in kebab-case.
#[doc(hidden)]
#[macro_export]
macro_rules! settings_key {
    ($field:ident) => {
        const {
            const KEY: [u8; stringify!($field).len()] = $crate::settings::kebab(stringify!($field));
            match core::str::from_utf8(&KEY) {
                Ok(key) => key,
                Err(_) => stringify!($field),
            }
        }
    };
    ($field:ident $key:literal) => {
        $key
    };
}

/// Expands to the default of a field, or else to the blank value of its type.
#[doc(hidden)]
#[macro_export]
macro_rules! settings_default {
    ($type:ty) => {
        <$type as $crate::settings::SettingsValue>::blank()
    };
    ($type:ty, $default:expr) => {
        $default
    };
}

/// Expands to whether a field is required, which it is if it has no default.
#[doc(hidden)]
#[macro_export]
macro_rules! settings_required {
    () => {
        true
    };
    ($default:expr) => {
        false
    };
}

/// Declares a struct of settings: each field with its documentation, its type and its default.
///
/// A field without a default is required. If all fields have one, the struct implements `Default`.
/// The key of a field is its name in kebab-case, unless another is written after it: `pub lasting
/// "for": Span`.
#[macro_export]
macro_rules! settings {
    (
        $(#[doc = $doc:literal])+
        $(#[derive($($derive:ident),+)])?
        $vis:vis struct $name:ident {
            $(
                $(#[doc = $field_doc:literal])+
                $field_vis:vis $field:ident $($key:literal)?: $type:ty = $default:expr,
            )*
        }
    ) => {
        $crate::settings! { @struct
            $(#[doc = $doc])+
            $(#[derive($($derive),+)])?
            $vis struct $name {
                $(
                    $(#[doc = $field_doc])+
                    $field_vis $field $($key)?: $type = $default,
                )*
            }
        }
        impl Default for $name {
            fn default() -> Self {
                <Self as $crate::settings::SettingsValue>::blank()
            }
        }
    };
    (
        $(#[doc = $doc:literal])+
        $(#[derive($($derive:ident),+)])?
        $vis:vis struct $name:ident { $($fields:tt)* }
    ) => {
        $crate::settings! { @struct
            $(#[doc = $doc])+
            $(#[derive($($derive),+)])?
            $vis struct $name { $($fields)* }
        }
    };
    (@struct
        $(#[doc = $doc:literal])+
        $(#[derive($($derive:ident),+)])?
        $vis:vis struct $name:ident {
            $(
                $(#[doc = $field_doc:literal])+
                $field_vis:vis $field:ident $($key:literal)?: $type:ty $(= $default:expr)?,
            )*
        }
    ) => {
        $(#[doc = $doc])+
        #[derive(Clone, PartialEq, Debug $($(, $derive)+)?)]
        $vis struct $name {
            $(
                $(#[doc = $field_doc])+
                $field_vis $field: $type,
            )*
        }
        impl $name {
            /// Returns the fields in declaration order.
            $vis fn fields(&mut self) -> $crate::settings::parts::Vec<$crate::settings::Field<'_>> {
                $crate::settings::parts::Vec::from([
                    $($crate::settings::Field {
                        key: $crate::settings_key!($field $($key)?),
                        doc: concat!($($field_doc),+).trim_ascii(),
                        required: $crate::settings_required!($($default)?),
                        slot: $crate::settings::Slot::Value(&mut self.$field),
                    },)*
                ])
            }
        }
        impl $crate::settings::SettingsValue for $name {
            fn blank() -> Self {
                $name { $($field: $crate::settings_default!($type $(, $default)?),)* }
            }
            fn read(
                &mut self,
                from: &$crate::settings::TreeNode,
            ) -> Result<(), $crate::settings::SettingsError> {
                $crate::settings::read_table(&mut self.fields(), from)
            }
            fn write(&self) -> $crate::settings::TreeNode {
                $crate::settings::write_table(self.clone().fields())
            }
            fn schema(&self) -> $crate::settings::Schema {
                let doc = concat!($($doc),+).trim_ascii();
                let mut blank = <Self as $crate::settings::SettingsValue>::blank();
                $crate::settings::describe(doc, blank.fields())
            }
        }
    };
}

/// Declares an enum of tables: each variant under a key of its own, with fields as in
/// [`settings!`](crate::settings!). A field with the key `""` is the whole table.
#[macro_export]
macro_rules! choices {
    (
        $(#[doc = $doc:literal])+
        $(#[derive($($derive:ident),+)])?
        $vis:vis enum $name:ident {
            $(
                $(#[doc = $variant_doc:literal])+
                $variant:ident $text:literal {
                    $(
                        $(#[doc = $field_doc:literal])+
                        $field:ident $($key:literal)?: $type:ty $(= $default:expr)?,
                    )*
                },
            )+
        }
    ) => {
        $(#[doc = $doc])+
        #[derive(Clone, PartialEq, Debug $($(, $derive)+)?)]
        $vis enum $name {
            $(
                $(#[doc = $variant_doc])+
                $variant {
                    $(
                        $(#[doc = $field_doc])+
                        $field: $type,
                    )*
                },
            )+
        }
        impl $name {
            /// Keys of all variants.
            $vis const NAMES: &'static [&'static str] = &[$($text),+];
            /// Returns the key of this variant.
            $vis const fn name(&self) -> &'static str {
                match self {
                    $($name::$variant { .. } => $text,)+
                }
            }
            /// Returns the variant with this key, filled with its defaults.
            $vis fn blank_of(name: &str) -> Option<Self> {
                match name {
                    $($text => Some($name::$variant {
                        $($field: $crate::settings_default!($type $(, $default)?),)*
                    }),)+
                    _ => None,
                }
            }
            /// Returns the fields in declaration order.
            $vis fn fields(&mut self) -> $crate::settings::parts::Vec<$crate::settings::Field<'_>> {
                match self {
                    $($name::$variant { $($field),* } => $crate::settings::parts::Vec::from([
                        $($crate::settings::Field {
                            key: $crate::settings_key!($field $($key)?),
                            doc: concat!($($field_doc),+).trim_ascii(),
                            required: $crate::settings_required!($($default)?),
                            slot: $crate::settings::Slot::Value($field),
                        },)*
                    ]),)+
                }
            }
            /// Returns the key and schema of each variant.
            $vis fn known() -> $crate::settings::parts::Vec<$crate::settings::KeySchema> {
                let docs = [$(concat!($($variant_doc),+).trim_ascii()),+];
                let known = Self::NAMES.iter().zip(docs).filter_map(|(name, doc)| {
                    let schema = $crate::settings::describe(doc, Self::blank_of(name)?.fields());
                    Some($crate::settings::KeySchema::table(name, doc, schema))
                });
                known.collect()
            }
            /// Reads the variant that the entry's key names.
            ///
            /// # Errors
            /// If the key names no variant, or the table is invalid.
            $vis fn under(
                entry: &$crate::settings::TreeEntry,
            ) -> Result<Self, $crate::settings::SettingsError> {
                let mut value =
                    Self::blank_of(&entry.key).ok_or_else(|| entry.unknown(Self::NAMES))?;
                $crate::settings::read_table(&mut value.fields(), &entry.value)?;
                Ok(value)
            }
        }
        impl $crate::settings::SettingsValue for $name {
            fn blank() -> Self {
                Self::blank_of(Self::NAMES[0]).expect("it is one of the names")
            }
            fn read(
                &mut self,
                from: &$crate::settings::TreeNode,
            ) -> Result<(), $crate::settings::SettingsError> {
                *self = Self::under($crate::settings::only(from, Self::NAMES)?)?;
                Ok(())
            }
            fn write(&self) -> $crate::settings::TreeNode {
                let table = $crate::settings::write_table(self.clone().fields());
                let entry = $crate::settings::TreeEntry::new(self.name(), table);
                $crate::settings::TreeNode::table($crate::settings::parts::Vec::from([entry]))
            }
            fn schema(&self) -> $crate::settings::Schema {
                $crate::settings::Schema::Table(concat!($($doc),+).trim_ascii(), Self::known())
            }
        }
    };
}
