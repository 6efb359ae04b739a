//! `seedlog topic`: creates, lists, describes, changes and deletes topics.

pub mod defaults;
pub mod delete;
pub mod delete_key;
mod local_limits;
mod lookup;
mod loss;
pub mod settings;
pub mod show;
