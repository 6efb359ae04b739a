//! The [`errors`] macro, which generates `ApiError` and its accessors from the table in `error.rs`.
//!
//! An error is sent as a reason, such as `OFFSET_OUT_OF_RANGE`, and the names and values of its fields, called its
//! *facts*. A client rebuilds the error from these.

use crate::v1::Bookmark;
use std::fmt;

/// The value of a field of an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    Number(u64),
    Text(String),
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fact::Number(number) => number.fmt(f),
            Fact::Text(text) => text.fmt(f),
        }
    }
}

/// A type that the fields of an error can have.
pub trait ErrorField: Sized {
    /// Returns the value to send, or `None` to omit the field.
    fn fact(&self) -> Option<Fact>;

    /// Parses a received value. Returns `None` if a required value is missing or invalid.
    fn parse(text: Option<&String>) -> Option<Self>;
}

macro_rules! fields {
    ($($type:ty: |$value:ident| $fact:expr;)+) => {$(
        impl ErrorField for $type {
            fn fact(&self) -> Option<Fact> {
                let $value = self;
                Some($fact)
            }

            fn parse(text: Option<&String>) -> Option<Self> {
                text?.parse().ok()
            }
        }
    )+};
}

fields! {
    u32: |number| Fact::Number((*number).into());
    u64: |number| Fact::Number(*number);
    usize: |number| Fact::Number(*number as u64);
    Bookmark: |bookmark| Fact::Text(bookmark.to_string());
    String: |text| Fact::Text(text.clone());
}

impl<T: ErrorField> ErrorField for Option<T> {
    fn fact(&self) -> Option<Fact> {
        self.as_ref()?.fact()
    }

    fn parse(text: Option<&String>) -> Option<Self> {
        Some(T::parse(text))
    }
}

/// Declares `ApiError`. An error is `Name { fields } = "REASON", gRPC code, HTTP status;`.
macro_rules! errors {
    ($(
        $(#[doc = $doc:literal])+
        #[error $message:tt]
        $name:ident $({ $($field:ident: $type:ty),+ })? = $reason:literal, $code:ident, $http:literal;
    )+) => {
        #[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
        pub enum ApiError {
            $($(#[doc = $doc])+ #[error $message] $name $({ $($field: $type),+ })?,)+
        }

        impl ApiError {
            /// The name of the error, as it is sent, such as `NO_LEADER`.
            pub fn reason(&self) -> &'static str {
                match self { $(ApiError::$name { .. } => $reason,)+ }
            }

            pub fn code(&self) -> Code {
                match self { $(ApiError::$name { .. } => Code::$code,)+ }
            }

            pub fn http_status(&self) -> u16 {
                match self { $(ApiError::$name { .. } => $http,)+ }
            }

            /// What this kind of error means: its doc comment.
            pub fn meaning(&self) -> &'static str {
                match self { $(ApiError::$name { .. } => concat!($($doc),+).trim_start(),)+ }
            }

            /// The names of all fields, including the optional ones.
            pub fn field_names(&self) -> &'static [&'static str] {
                match self { $(ApiError::$name { .. } => &[$($(stringify!($field)),+)?],)+ }
            }

            /// The fields by name, as they are sent.
            pub fn facts(&self) -> Vec<(&'static str, Fact)> {
                let all = match self {
                    $(ApiError::$name { $($($field),+)? } => vec![$($((stringify!($field), $field.fact())),+)?],)+
                };
                all.into_iter().filter_map(|(name, fact)| Some((name, fact?))).collect()
            }

            /// One error of each kind, for tests and documents. Each field has another number as its value.
            pub fn examples() -> Vec<ApiError> {
                let mut numbers = (1..).map(|number: u32| number.to_string());
                vec![$(
                    ApiError::$name { $($($field: ErrorField::parse(numbers.next().as_ref()).expect("it is a number")),+)? }
                ),+]
            }

            fn from_facts(reason: &str, facts: &BTreeMap<String, String>) -> Option<ApiError> {
                Some(match reason {
                    $($reason => ApiError::$name { $($($field: ErrorField::parse(facts.get(stringify!($field)))?),+)? },)+
                    _ => return None,
                })
            }
        }
    };
}

pub(crate) use errors;
