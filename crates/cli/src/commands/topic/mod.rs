//! `seedlog topic`: creates, lists, describes, changes and deletes topics.

pub mod delete;
mod named;
pub mod settings;
pub mod show;

pub use named::{name, numbered, partition};
