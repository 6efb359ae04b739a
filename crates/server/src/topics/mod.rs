//! Topic logic that the handlers in `native/` and `kafka/` share: settings, their defaults, and trims.

pub(crate) mod configs;
pub(crate) mod defaults;
pub(crate) mod trim;
