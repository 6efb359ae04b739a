//! The macro [`settings`]: the flag, the environment variable, the key in a file, the help and the row in
//! docs/reference/configuration.md all follow from one declaration of a setting.

use super::value::{SettingValue, ValueKind};

/// The metadata of a setting, from which its flag and its documentation are generated.
pub struct SettingDeclaration {
    /// The name of the flag and of the key in a configuration file, such as `data-dir`.
    pub name: String,
    /// The name of the environment variable.
    pub variable: String,
    pub heading: &'static str,
    pub help: String,
    pub value_name: &'static str,
    pub kind: ValueKind,
    /// The default value, in command-line syntax.
    pub default: Option<String>,
    /// All nodes of a cluster should have the same value.
    pub is_cluster_wide: bool,
}

impl SettingDeclaration {
    pub fn new<T: SettingValue>(
        field: &str,
        heading: &'static str,
        doc: &str,
        default: Option<T>,
        is_cluster_wide: bool,
    ) -> SettingDeclaration {
        let same = if is_cluster_wide { ". Use the same value on all nodes" } else { "" };
        let (meaning, rest) = doc.split_at(doc.find(" [default: ").unwrap_or(doc.len()));
        SettingDeclaration {
            name: field.replace('_', "-"),
            variable: variable(field),
            heading,
            help: format!("{}{same}{rest}", meaning.trim()),
            value_name: T::NAME,
            kind: T::KIND,
            default: default.map(|value| value.text()),
            is_cluster_wide,
        }
    }

    /// Splits help text that ends in `[default: ...]` into the explanation and the default. Defaults are described like
    /// this if they depend on the machine or on other settings.
    pub fn described_default(&self) -> Option<(&str, &str)> {
        self.help.strip_suffix(']')?.split_once(" [default: ")
    }
}

pub fn variable(name: &str) -> String {
    format!("SEEDLOG_{}", name.replace('-', "_").to_uppercase())
}

/// Generates the struct `Settings`, its constructor `from_layers`, and the list `ALL_SETTINGS`.
///
/// A setting is written `name: Setting<T> = default` or `name: Option<Setting<T>>`. The suffix `, same` marks one that
/// should be equal on all nodes. The doc comment becomes the help text.
macro_rules! settings {
    ($($heading:literal {
        $($(#[doc = $doc:literal])+ $name:ident: $type:ty $(= $default:expr)? $(, $same:ident)?;)+
    })+) => {
        pub struct Settings {
            $($(pub $name: $type,)+)+
            pub printable: Vec<PrintableSetting>,
        }

        pub static ALL_SETTINGS: LazyLock<Vec<SettingDeclaration>> = LazyLock::new(|| vec![$($(
            SettingDeclaration::new::<<$type as SettingField>::Value>(
                stringify!($name),
                $heading,
                concat!($($doc),+),
                None $(.or(Some($default)))?,
                concat!($(stringify!($same))?) == "same",
            ),
        )+)+]);

        impl Settings {
            fn from_layers(mut layers: SettingLayers<'_>) -> Result<Settings, SettingError> {
                let mut names = ALL_SETTINGS.iter().map(|declared| &*declared.name);
                let mut name = || names.next().expect("the list has the same order");
                Ok(Settings { $($($name: SettingField::from_option(layers.read(name())?),)+)+ printable: layers.printable })
            }
        }
    };
}

pub(super) use settings;
