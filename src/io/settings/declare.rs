//! The macro that declares the settings, and the unparsed value of one setting.

use super::ConfigError;

/// The origin of a value that nobody has set.
pub(super) const DEFAULT: &str = "default";

/// The text of one setting, and the file, environment variable or option that supplied it.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a> {
    pub(super) name: &'static str,
    /// The file, environment variable or option.
    pub place: &'a str,
    /// Without surrounding whitespace.
    pub text: &'a str,
}

impl<'a> Value<'a> {
    /// Whether the text is not empty.
    pub(super) const fn is_set(self) -> bool {
        !self.text.is_empty()
    }

    /// Whether no file, environment variable or option has specified this setting.
    pub fn is_default(self) -> bool {
        self.place == DEFAULT
    }

    /// Parses the text with the function `read`. An error names the setting and its origin.
    pub fn read<T>(
        self,
        read: impl FnOnce(&'a str) -> Result<T, String>,
    ) -> Result<T, ConfigError> {
        read(self.text).map_err(|why| ConfigError::Value {
            place: self.place.to_owned(),
            name: self.name.to_owned(),
            why,
        })
    }
}

/// Makes `NAMES`, `Values` and `ServeSettings` from a table. An entry has one of two forms:
///
/// * `"name" = "default", "description" => field: Type = parser;` becomes a field of
///   `ServeSettings`. The parser gets the text, and can use the fields above it.
/// * `"name" = "default", "description" => field;` is only a field of `Values`. The expressions in
///   `combined` read it, together with the settings that it depends on. If none does, the crate
///   does not compile.
macro_rules! settings {
    (
        fn parse($values:ident $(, $argument:ident: $argument_type:ty)*);
        $(
            $(#[$attribute:meta])*
            $name:literal = $default:literal, $description:literal
                => $field:ident $(: $type:ty = $parser:expr)?;
        )*
        combined {
            $($(#[$doc:meta])* $combined:ident: $combined_type:ty = $expression:expr;)*
        }
    ) => {
        /// Every setting, as a tuple of its name, its default value, and the description shown by
        /// `tern serve --help`.
        pub const NAMES: &[(&str, &str, &str)] = &[$(($name, $default, $description)),*];

        /// The unparsed value of every setting.
        #[deny(dead_code)]
        pub(super) struct Values<'a> {
            $($(#[$attribute])* pub(super) $field: Value<'a>,)*
        }

        impl<'a> Values<'a> {
            pub(super) fn of(source: &'a RawSettings) -> Self {
                Self { $($field: source.value($name),)* }
            }
        }

        /// The settings of a node.
        #[derive(Clone, Debug)]
        pub struct ServeSettings {
            $($(
                #[doc = concat!("From `", $name, "`: ", $description, ".")]
                pub $field: $type,
            )?)*
            $($(#[$doc])* pub $combined: $combined_type,)*
        }

        impl ServeSettings {
            pub(super) fn parse(
                $values: &Values<'_>,
                $($argument: $argument_type,)*
            ) -> Result<Self, ConfigError> {
                $($(let $field: $type = $values.$field.read($parser)?;)?)*
                $(let $combined = $expression;)*
                // The type is named because a macro must use it to know which entries have one.
                Ok(Self { $($($field: std::convert::identity::<$type>($field),)?)* $($combined,)* })
            }
        }
    };
}

pub(super) use settings;
