//! Topic logic that the handlers in `native/` and `kafka/` share: automatic creation, settings and name suggestions.

pub(crate) mod auto_create;
pub(crate) mod configs;
pub(crate) mod defaults;
pub(crate) mod similar_names;
