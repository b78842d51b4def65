//! The schema of the configuration. Each section is declared once with `section!`, and each enumeration with `choice!`.
//! Types, defaults, the example file, the option reference, the checks of types and ranges, and the options that a reload
//! applies all come from these declarations.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::rules::Rules;

/// The type of an option.
#[derive(Debug, Clone, PartialEq)]
pub enum Shape {
    /// True or false.
    Switch,
    /// A whole number with this maximum.
    Number(u64),
    Text,
    /// A text, or a list of texts. Unlike in a `List`, a single text is not split at commas.
    AnyOf,
    /// The value of a field in a data form: a text, a number, true or false, or a list. It becomes a list of texts.
    FormValue,
    /// An address or a network.
    Network,
    /// A path. In a file, a relative path starts from that file's directory.
    Path,
    /// A string that is never shown. It can also come from `<key>_file` or a systemd credential.
    Secret,
    /// One of these words, each with its meaning.
    Choice(Vec<(&'static str, String)>),
    /// A list of plain values.
    List(Box<Shape>),
    /// A section.
    Table(Vec<Field>),
    /// A list of sections: `[[name]]`.
    Tables(Vec<Field>),
    /// Named plain values.
    Map(Box<Shape>),
}

impl Shape {
    /// A short description of the type, for messages and the option reference.
    pub fn words(&self) -> String {
        match self {
            Self::Switch => "true | false".to_owned(),
            Self::Number(_) => "number".to_owned(),
            Self::Text => "text".to_owned(),
            Self::AnyOf => "text, or list of text".to_owned(),
            Self::FormValue => "text, number, true | false, or list".to_owned(),
            Self::Network => "address or network".to_owned(),
            Self::Path => "path".to_owned(),
            Self::Secret => "secret text".to_owned(),
            Self::Choice(choices) => {
                let words: Vec<_> = choices
                    .iter()
                    .map(|(word, _)| format!("\"{word}\""))
                    .collect();
                words.join(" | ")
            }
            Self::List(of) => format!("list of {}", of.words()),
            Self::Table(_) => "section".to_owned(),
            Self::Tables(_) => "list of sections".to_owned(),
            Self::Map(of) => format!("table of {}", of.words()),
        }
    }

    /// The keys of a section, or of each entry in a list of sections. Other types have none.
    pub fn fields(&self) -> &[Field] {
        match self {
            Self::Table(fields) | Self::Tables(fields) => fields,
            _ => &[],
        }
    }
}

/// One key of a section.
#[derive(Debug, Clone, PartialEq)]
pub struct Field {
    /// The key as written in TOML.
    pub name: &'static str,
    /// The documentation of the field, lines joined by newlines.
    pub doc: String,
    /// The type of the value.
    pub shape: Shape,
    /// The default, or `None` if the key is unset by default.
    pub default: Option<toml::Value>,
    /// The rules from its `#[option(…)]` line.
    pub rules: Rules,
}

impl Field {
    /// Describes an option or a section. `doc` has the lines of its doc comment.
    pub fn new<T: Describe + serde::Serialize>(
        name: &'static str,
        doc: &[&str],
        default: &T,
        rules: Rules,
    ) -> Self {
        let mut field = Self {
            name,
            doc: join_doc(doc),
            shape: T::shape(),
            default: toml::Value::try_from(default).ok(),
            rules,
        };
        if field.rules.needs_restart {
            field.require_restart();
        }
        field
    }

    /// Marks this field and everything in it as needing a restart.
    fn require_restart(&mut self) {
        self.rules.needs_restart = true;
        if let Shape::Table(below) | Shape::Tables(below) = &mut self.shape {
            below.iter_mut().for_each(Self::require_restart);
        }
    }
}

/// A type that an option can have.
pub trait Describe {
    /// What a value of this type looks like in TOML.
    fn shape() -> Shape;

    /// What a list of this type looks like in TOML.
    fn list_shape() -> Shape {
        match Self::shape() {
            Shape::Table(fields) => Shape::Tables(fields),
            other => Shape::List(Box::new(other)),
        }
    }

    /// The keys of this type, if it is a section.
    fn fields() -> Vec<Field> {
        match Self::shape() {
            Shape::Table(fields) => fields,
            _ => Vec::new(),
        }
    }

    /// If this is a section, takes its options that need a restart from `running`.
    fn keep_startup_options(&mut self, _running: &Self) {}
}

macro_rules! single {
    ($($ty:ty => $shape:expr),* $(,)?) => {
        $(impl Describe for $ty {
            fn shape() -> Shape {
                $shape
            }
        })*
    };
}

single! {
    bool => Shape::Switch,
    u16 => Shape::Number(u16::MAX.into()),
    u32 => Shape::Number(u32::MAX.into()),
    u64 => Shape::Number(i64::MAX.unsigned_abs()),
    String => Shape::Text,
    crate::sources::AnyOf => Shape::AnyOf,
    ipnet::IpNet => Shape::Network,
}

impl Describe for PathBuf {
    fn shape() -> Shape {
        Shape::Path
    }
}

impl<T: Describe> Describe for Option<T> {
    fn shape() -> Shape {
        T::shape()
    }
}

impl<T: Describe> Describe for Vec<T> {
    fn shape() -> Shape {
        T::list_shape()
    }
}

impl<T: Describe> Describe for BTreeMap<String, T> {
    fn shape() -> Shape {
        Shape::Map(Box::new(T::shape()))
    }
}

/// Joins the lines of a doc comment, and removes the leading space of each.
pub fn join_doc(lines: &[&str]) -> String {
    let lines: Vec<_> = lines
        .iter()
        .map(|l| l.strip_prefix(' ').unwrap_or(l))
        .collect();
    lines.join("\n")
}

/// Declares a section of the configuration: a struct with documentation and a default for each field. It rejects unknown keys and
/// implements [`Describe`]. Fields under `derived` are not options: the loader fills them in.
///
/// An optional line such as `#[option(restart, range(1..=60))]` follows a field's doc comment. It becomes
/// `Rules::default().restart().range(1..=60)`; see [`Rules`].
macro_rules! section {
    (
        $(#[doc = $doc:expr])*
        pub struct $name:ident {
            $(
                $(#[doc = $field_doc:expr])+
                $(#[option( $( $rule:ident $(($argument:expr))? ),+ )])?
                pub $field:ident : $ty:ty = $default:expr
            ),* $(,)?
        }
        $( derived { $( $(#[doc = $derived_doc:expr])+ pub $derived:ident : $derived_ty:ty, )+ } )?
    ) => {
        $(#[doc = $doc])*
        #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct $name {
            $( $(#[doc = $field_doc])+ pub $field: $ty, )*
            $( $( $(#[doc = $derived_doc])+ #[serde(skip)] pub $derived: $derived_ty, )+ )?
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $( $field: $default, )* $( $( $derived: Default::default(), )+ )? }
            }
        }

        impl $crate::schema::Describe for $name {
            fn shape() -> $crate::schema::Shape {
                let defaults = Self::default();
                $crate::schema::Shape::Table(vec![
                    $( $crate::schema::Field::new(
                        stringify!($field),
                        &[$($field_doc),+],
                        &defaults.$field,
                        $crate::rules::Rules::default() $($( .$rule($($argument)?) )+)?,
                    ), )*
                ])
            }

            fn keep_startup_options(&mut self, running: &Self) {
                $(
                    let rules = $crate::rules::Rules::default() $($( .$rule($($argument)?) )+)?;
                    $crate::rules::keep_startup_value(&rules, &mut self.$field, &running.$field);
                )*
            }
        }
    };
}

/// Declares a value that is one of a few words.
macro_rules! choice {
    (
        $(#[doc = $doc:expr])*
        pub enum $name:ident {
            $( $(#[doc = $variant_doc:expr])+ $variant:ident = $word:tt ),* $(,)?
        }
    ) => {
        $(#[doc = $doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[derive(serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
        pub enum $name {
            $( $(#[doc = $variant_doc])+ #[serde(rename = $word)] $variant, )*
        }

        impl $name {
            /// The word that stands for it in the configuration.
            pub fn as_str(self) -> &'static str {
                match self {
                    $( Self::$variant => $word, )*
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl $crate::schema::Describe for $name {
            fn shape() -> $crate::schema::Shape {
                $crate::schema::Shape::Choice(vec![
                    $( ($word, $crate::schema::join_doc(&[$($variant_doc),+])), )*
                ])
            }
        }
    };
}

pub(crate) use choice;
pub(crate) use section;
