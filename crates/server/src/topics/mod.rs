//! What the handlers in `native/` and `kafka/` share about topics: settings, their defaults, and trims.

pub(crate) mod configs;
pub(crate) mod defaults;
pub(crate) mod trim;
