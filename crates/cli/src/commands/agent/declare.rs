//! The macro [`settings`]: the flag, the environment variable, the key in a file, the help and the row in
//! docs/reference/configuration.md all follow from one declaration of a setting.

use super::value::{Kind, Value};

/// What the declaration of a setting says.
pub struct Declared {
    /// With hyphens: the flag, and the key in a file.
    pub name: String,
    pub variable: String,
    pub heading: &'static str,
    pub help: String,
    pub value_name: &'static str,
    pub kind: Kind,
    /// As a flag would have it.
    pub default: Option<String>,
    /// All nodes of a cluster should have the same value.
    pub is_same: bool,
}

impl Declared {
    pub fn new<T: Value>(field: &str, heading: &'static str, doc: &str, default: Option<T>, is_same: bool) -> Declared {
        let same = if is_same { ". Use the same value on all nodes" } else { "" };
        let (meaning, rest) = doc.split_at(doc.find(" [default: ").unwrap_or(doc.len()));
        Declared {
            name: field.replace('_', "-"),
            variable: variable(field),
            heading,
            help: format!("{}{same}{rest}", meaning.trim()),
            value_name: T::NAME,
            kind: T::KIND,
            default: default.map(|value| value.text()),
            is_same,
        }
    }

    /// The help, and its description of a default that depends on the machine or on other settings.
    pub fn described_default(&self) -> Option<(&str, &str)> {
        self.help.strip_suffix(']')?.split_once(" [default: ")
    }
}

pub fn variable(name: &str) -> String {
    format!("SEEDLOG_{}", name.replace('-', "_").to_uppercase())
}

/// Declares the struct `Settings`, its function `of_layers`, and the list `ALL`. A setting is `name: Set<T> = default`
/// or `name: Option<Set<T>>`, perhaps followed by `, same`. Its doc comment is its help.
macro_rules! settings {
    ($($heading:literal {
        $($(#[doc = $doc:literal])+ $name:ident: $type:ty $(= $default:expr)? $(, $same:ident)?;)+
    })+) => {
        pub struct Settings {
            $($(pub(super) $name: $type,)+)+
            pub shown: Vec<Shown>,
        }

        pub static ALL: LazyLock<Vec<Declared>> = LazyLock::new(|| vec![$($(
            Declared::new::<<$type as Field>::Value>(
                stringify!($name),
                $heading,
                concat!($($doc),+),
                None $(.or(Some($default)))?,
                concat!($(stringify!($same))?) == "same",
            ),
        )+)+]);

        impl Settings {
            fn of_layers(mut layers: Layers<'_>) -> Result<Settings, BadSetting> {
                let mut names = ALL.iter().map(|declared| &*declared.name);
                let mut name = || names.next().expect("the list has the same order");
                Ok(Settings { $($($name: Field::of(layers.read(name())?),)+)+ shown: layers.shown })
            }
        }
    };
}

pub(super) use settings;
